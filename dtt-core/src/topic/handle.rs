mod access;
mod background;
mod barrier;
mod closing;
mod files;
mod keepers;
mod log;
mod members;
mod publishing;
mod requests;
mod starting;
mod syncing;
mod values;
mod weak;

use std::{
    collections::{BTreeSet, HashSet},
    fmt,
    sync::{Arc, Mutex},
    time::Duration,
};

use iroh::{EndpointAddr, EndpointId, TransportAddr};
use tracing::Instrument;

use super::{closer::Closer, parts::Parts, send_order::SendOrder, version::Outbound};
use crate::{
    access::Access,
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
        task::Spawner,
        time::timeout,
    },
    config::{AddressHints, Protocol},
    delivery::Resumer,
    dht::Dht,
    discovery::{Context, Keys, MessageHash, TopicState},
    events::{Events, Feed, Queue, Status},
    stats::{DhtHealth, TopicStats},
    transport::address_ranking,
    wire::{TopicId, v2::Ticket},
};

pub(crate) use self::{syncing::TopicSync, weak::WeakTopic};

/// A topic that has been joined. Cheap to clone, and usable from any thread.
///
/// It lives as long as any of its handles, senders, receivers or event queues. Then it closes in the background.
///
/// The calls list their errors by [`ErrorKind`](crate::ErrorKind). In the examples, `alice` and `bob` are two nodes,
/// started as in [`Node::join`](crate::Node::join).
///
/// # Protocol version 1
///
/// Version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical payload
/// within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their calls
/// fail with `InvalidArgument`. For [`Node::sync_report`](crate::Node::sync_report), such a topic is complete when it
/// has a neighbor.
///
/// On a gossip layer that the program brings ([`crate::AutoDiscoveryGossip`]), calls can also fail with `Gossip`, and a
/// receiver may lose messages that come faster than it can handle them. It then gets [`Lagged`](crate::Event::Lagged).
#[derive(Clone)]
pub struct Topic {
    inner: Arc<Inner>,
    /// The queue that has been filling since this handle was made, until somebody takes it.
    first: Arc<Mutex<Option<Arc<Queue>>>>,
}

/// Shows the topic's id and state.
impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topic").field("id", self.id()).field("state", &self.state()).finish_non_exhaustive()
    }
}

struct Inner {
    parts: Parts,
    outbound: Arc<dyn Outbound>,
    send_order: SendOrder,
    instance: u64,
    name: Option<String>,
    close_timeout: Duration,
    closer: Closer,
    runtime: Spawner,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.closer.requested.cancel();
    }
}

impl Topic {
    fn new_handle(inner: Arc<Inner>) -> Self {
        let first = inner.parts.subscribers.subscribe_unclaimed();
        Self { inner, first: Arc::new(Mutex::new(Some(first))) }
    }

    /// The topic's id. In protocol version 2 it derives from the secret, but does not suffice to join.
    pub fn id(&self) -> &TopicId {
        self.context().keys.topic_id()
    }

    /// A number that identifies this topic within the process. All of its handles have the same number. A topic that is
    /// joined again after it was closed has another one.
    pub fn instance(&self) -> u64 {
        self.inner.instance
    }

    /// Joins peers that the application knows, by id or by id and addresses. As long as the topic has no neighbor, it tries them
    /// again.
    ///
    /// Each join may make the peer drop a random neighbor of its own, so do not repeat it in a loop.
    pub async fn join_peers<P: Into<EndpointAddr>>(&self, peers: impl IntoIterator<Item = P>) -> Result<()> {
        let peers = peers.into_iter().map(Into::into).collect();
        let limit = self.context().config.timeouts().join_peer_timeout();
        let Parts { discovery, token, span, .. } = &self.inner.parts;
        in_time("join_peers", limit, discovery.join_peers(peers, token)).instrument(span.clone()).await
    }

    /// The current direct neighbors.
    pub fn neighbors(&self) -> HashSet<EndpointId> {
        self.inner.parts.membership.neighbors()
    }

    /// Whether there is a neighbor now.
    pub fn is_joined(&self) -> bool {
        self.state() == Some(TopicState::Joined)
    }

    /// The state of the topic; `None` when it is closed. That is from the moment at which closing makes calls fail, so the log may still
    /// be open. [`Topic::close`] waits for the log.
    pub fn state(&self) -> Option<TopicState> {
        match *self.inner.parts.subscribers.status().borrow() {
            Status::Open(state) if !self.inner.parts.token.is_cancelled() => Some(state),
            _ => None,
        }
    }

    /// Whether the topic's task has ended, and its log is closed.
    fn has_ended(&self) -> bool {
        !matches!(*self.inner.parts.subscribers.status().borrow(), Status::Open(_))
    }

    /// Waits until there is a neighbor, without a limit. Fails when the topic closes.
    pub async fn joined(&self) -> Result<()> {
        let mut status = self.inner.parts.subscribers.status();
        let settled =
            status.wait_for(|status| matches!(status, Status::Open(TopicState::Joined) | Status::Closed)).await;
        match settled.map(|status| *status) {
            Ok(Status::Open(_)) => Ok(()),
            _ => self.own_access().map_or(Ok(()), Access::ensure_not_removed).and(Err(Error::Closed("the topic"))),
        }
    }

    /// [`Topic::joined`] with a limit. After the limit, the topic goes on looking for neighbors.
    ///
    /// The error says how far joining came: whether the DHT answers, which records were found, and what came of the
    /// dials. If a wait of 2 s or longer for a first neighbor finds no record, the topic also looks for signs that a clock
    /// is off, at most every five minutes: clocks that differ by more than 15 minutes keep members apart. On a topic of
    /// protocol version 1, one minute is enough.
    pub async fn joined_within(&self, limit: Duration) -> Result<()> {
        let mut result = self.inner.parts.discovery.explain_timeout(limit, self.joined()).await;
        if let Err(Error::NotJoined { why, .. }) = &mut result
            && self.own_access().is_some_and(|access| !access.is_listed())
        {
            why.insert_str(0, "the topic is managed, and no member has shown that this node is on its list; ");
        }
        result
    }

    /// Creates a subscriber with its own event queue.
    ///
    /// It returns at once, and cannot fail. Read the events with [`Events::next`]. When the topic closes, the queue
    /// ends after the events in it.
    ///
    /// The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
    /// further one begins with the present state and neighbors. This node's own broadcasts do not come back.
    ///
    /// A subscriber that falls behind by more than `event_capacity` events loses the oldest ones, and gets
    /// [`Lagged`](crate::Event::Lagged).
    ///
    /// With a log, the topic's first subscriber resumes. It gets what the last run has left unhandled and what was published meanwhile,
    /// flagged [`replayed`](crate::Message::replayed), and it reads from the log when it falls behind. An event counts as handled when
    /// the program asks for the next one, or calls [`Events::mark_handled`]. So a message may come again, but none is skipped.
    ///
    /// With the option `log.reader`, each subscriber is instead like one of [`Topic::subscribe_after`], and begins after
    /// the cursor of the last [`Topic::commit`].
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # use dtt_core::*;
    /// # let testnet = Testnet::new()?;
    /// # let alice = Node::spawn(testnet.node_config()).await?;
    /// # let bob = Node::spawn(testnet.node_config()).await?;
    /// let hers = alice.join("home", "our secret", JoinOptions::default()).await?;
    /// let his = bob.join("home", "our secret", JoinOptions::default()).await?;
    /// let mut events = his.subscribe();
    /// hers.broadcast("door open").await?;
    ///
    /// while let Some(event) = events.next().await {
    ///     match event {
    ///         Event::Received(message) => {
    ///             assert_eq!(message.content, "door open");
    ///             break;
    ///         }
    ///         Event::Missed { .. } | Event::Lagged { .. } => eprintln!("messages may be missing"),
    ///         _ => {}
    ///     }
    /// }
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # Ok(()) }
    /// ```
    pub fn subscribe(&self) -> Events {
        let first = self.first.lock().unpoisoned().take();
        if let Some(events) = self.subscribe_as_reader().or_else(|| self.subscribe_and_resume()) {
            return events;
        }
        self.events(first.unwrap_or_else(|| self.inner.parts.subscribers.subscribe()))
    }

    /// Like a further call of [`Topic::subscribe`], also if there was no first one: for a library that reads beside the program.
    /// It ignores `log.reader`, and never resumes.
    pub fn subscribe_beside(&self) -> Events {
        self.events(self.inner.parts.subscribers.subscribe())
    }

    /// `None` unless the topic has a log, and this is its first subscriber.
    fn subscribe_and_resume(&self) -> Option<Events> {
        let resumer = self.inner.outbound.features()?.resumer.clone().filter(Resumer::claim)?;
        Some(self.events(resumer.queue().clone()).with_feed(resumer))
    }

    fn events(&self, queue: Arc<Queue>) -> Events {
        queue.claim();
        self.begin_reading();
        Events::new(queue, Some(self.inner.clone()))
    }

    /// A member with `delivery.publish_only` takes the messages of others only from its first read on. Any other member
    /// without a log confirms them from then on.
    fn begin_reading(&self) {
        if let Some(features) = self.inner.outbound.features() {
            features.delivery.begin_reading(&features.sender);
            features.values.note_reader();
        }
    }

    /// The version of the protocol that the topic speaks.
    pub fn protocol(&self) -> Protocol {
        self.context().keys.protocol()
    }

    /// A ticket for the topic, which lets others in without its name and secret. It is as secret as the secret.
    ///
    /// With `addresses`, it names this node and where the node can be reached now, and up to 7 of its neighbors, as far as
    /// these let others name their addresses. A newcomer dials them at once, beside looking in the DHT. With the option
    /// `address_hints` at `relay_only`, the ticket names no IP address of this node, and with `off` no address at all.
    ///
    /// Such a ticket also marks the keepers in `delivery.keepers`, and the neighbors that this node's own ticket marks. Its
    /// recipients let no member without a log stand in for a keeper.
    ///
    /// Fails on a topic of protocol version 1.
    pub fn ticket(&self, addresses: bool) -> Result<Ticket> {
        let features = self
            .inner
            .outbound
            .features()
            .ok_or_else(|| Error::argument("protocol", "v1, but only topics of v2 have tickets"))?;
        let ticket = Ticket::new(features.keys.root().clone());
        let ticket = match &self.inner.name {
            Some(name) => ticket.with_name(name)?,
            None => ticket,
        };

        let Some(book) = self.context().addresses.as_ref().filter(|_| addresses) else { return Ok(ticket) };
        let is_full_member = |neighbor: &EndpointId| !self.inner.parts.membership.kind_of(neighbor).is_leaf();
        let keepers = self.keepers_to_mark(features);
        let mut members: BTreeSet<_> = self.neighbors().into_iter().filter(is_full_member).collect();
        members.extend(&keepers);
        members.remove(&features.control.id());
        let mut neighbors: Vec<_> = members.into_iter().map(|id| book.address_of(id, &self.id().hash())).collect();
        neighbors.sort_by_key(|node| !keepers.contains(&node.id));
        let mut own = book.endpoint().expected_addr();
        match self.context().config.address_hints() {
            AddressHints::RelayOnly => own.addrs.retain(TransportAddr::is_relay),
            AddressHints::Off => own.addrs.clear(),
            AddressHints::Auto | AddressHints::All => {}
        }

        // A ticket keeps the first addresses of each node, whatever they are worth.
        let room = |node: &EndpointAddr| Ticket::MAX_ADDRESSES - usize::from(keepers.contains(&node.id));
        let own_room = room(&own);
        own.addrs = address_ranking::own(own.addrs).into_iter().take(own_room).collect();
        for neighbor in &mut neighbors {
            let room = room(neighbor);
            neighbor.addrs = address_ranking::of_peer(std::mem::take(&mut neighbor.addrs), room).into_iter().collect();
        }
        let nodes = std::iter::once(own).chain(neighbors);
        let nodes = nodes.filter(|node| !node.is_empty() || keepers.contains(&node.id));
        Ok(ticket.with_nodes(nodes.take(Ticket::MAX_NODES))?.with_keepers(keepers))
    }

    /// What the topic has done so far. [`TopicStats`] says how to read the numbers.
    pub fn stats(&self) -> TopicStats {
        let mut stats = self.inner.parts.counters.snapshot();
        self.inner.parts.subscribers.fill_stats(&mut stats);
        self.inner.outbound.fill_stats(&mut stats);
        stats
    }

    /// The state of the DHT client. The call may take a moment, since it asks the client.
    pub async fn dht_health(&self) -> DhtHealth {
        self.context().dht.health().await
    }

    pub(crate) fn dht(&self) -> &Dht {
        &self.context().dht
    }

    /// Whether the topic would look for this peer if it lost all neighbors.
    #[cfg(test)]
    pub(crate) fn remembers(&self, peer: &EndpointId) -> bool {
        self.context().known_peers.newest_first().iter().any(|known| known.id == *peer)
    }

    /// Hashes of the last messages received, oldest first.
    pub(crate) fn last_received(&self) -> std::collections::VecDeque<MessageHash> {
        self.inner.parts.discovery.samples.last_received()
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.context().keys
    }

    fn context(&self) -> &Context {
        &self.inner.parts.discovery.context
    }

    /// Another handle with a queue of its own, if the topic is still open.
    pub(crate) fn another(&self) -> Option<Self> {
        self.state().map(|_| Self::new_handle(self.inner.clone()))
    }

    /// The session of this node's messages. Topics of version 1 have none.
    pub(crate) fn session(&self) -> Option<u64> {
        Some(self.inner.outbound.features()?.delivery.replica().own().session)
    }
}

/// Runs a call of the gossip layer within a limit.
/// Publishing runs on the caller's stack, which may be small. So it passes a pinned call, which is not copied.
async fn in_time<T>(what: &'static str, limit: Duration, call: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, call).await.unwrap_or(Err(Error::Timeout { what, after: limit }))
}
