mod background;
mod closing;
mod log;
mod members;
mod requests;
mod weak;

use std::{
    collections::HashSet,
    fmt,
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use futures_util::FutureExt;
use iroh::{EndpointAddr, EndpointId, TransportAddr};
use iroh_gossip::proto::Scope;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::weak::WeakTopic;
use super::{
    context::Context,
    delivery::{anti_entropy::AntiEntropy, inbox::Inbox, outbox::Outbox, verifier::Verifier},
    discovery::{
        machine::Machine,
        other_slots::OtherSlots,
        why_alone::{Known, why_alone},
    },
    driver::Driver,
    events::{Events, Keep, Queue},
    hub::{Hub, Status},
    keys::Keys,
};
use crate::{
    config::{AddressHints, Protocol},
    error::{Error, Result},
    net::{
        choice,
        dht::Dht,
        gossip::{Door, Layer, Private},
        host,
        lan::Nearby,
        log::Log,
        stats::{DhtHealth, FoundBy, TopicStats},
    },
    plumtree::MAX_PUSH,
    sync::Unpoisoned,
    tracker::{MessageHash, TopicState},
    wire::{TopicId, v2::Ticket},
};

/// The most bytes that a message's frame needs, if its length takes two bytes. From `TWO_BYTES` on, the length takes
/// three.
const FRAME: usize = 39;
const TWO_BYTES: usize = 1 << 14;

/// The most bytes of content that a gossip message of this size carries.
fn limit(max_message_size: usize) -> usize {
    let limit = max_message_size.saturating_sub(FRAME);
    limit - usize::from(limit >= TWO_BYTES)
}

/// A topic that has been joined. Cheap to clone, and usable from any thread.
///
/// It lives as long as any of its handles, senders, receivers or event queues. Then its background work ends.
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
    context: Arc<Context>,
    hub: Arc<Hub>,
    other_slots: Arc<OtherSlots>,
    /// Topics of version 1 have none: their messages say nothing of their author.
    outbox: Option<Arc<Outbox>>,
    /// What opens the streams of a private topic.
    door: Option<Door>,
    token: CancellationToken,
    /// The node that the topic runs on, if it runs on a [`crate::Node`].
    _keep: Option<Keep>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.token.cancel();
    }
}

/// Subscribes to the gossip topic and starts the task that drives it. The task ends when `token` is cancelled. The topic
/// keeps `keep` alive. It starts paused if `paused` is set.
pub(crate) async fn spawn_topic(
    mut context: Context,
    token: CancellationToken,
    keep: Option<Keep>,
    paused: bool,
) -> Result<Topic> {
    context.config.validate()?;
    // A ticket, a topic id and the names of the peer implementation decide the version, whatever the option says.
    context.config = context.config.speaking(context.keys.protocol());
    let (topic, policy) = (*context.topic_id(), context.config.address_hints());
    let (key, earlier) = (context.signing_key.clone(), context.earlier_session);
    let (outbox, private) = match &context.keys {
        Keys::V1(_) => (None, None),
        Keys::V2(keys) => {
            let room = limit(context.gossip.max_message_size());
            let log = Log::open(context.config.log(), keys.log_key()).await?;
            let outbox = Outbox::new(topic, key, earlier, &context.config, room, log);
            let private = Private {
                door: Door::new(keys.clone(), context.config.delivery().log_size() > 0),
                answers: outbox.clone(),
            };
            (Some(outbox), Some(private))
        }
    };
    let door = private.as_ref().map(|private| private.door.clone());
    let subscribed = context.gossip.subscribe(topic, policy, private.as_ref()).await;
    if let Some(log) = outbox.as_ref().and_then(|outbox| outbox.log.as_ref()).filter(|_| subscribed.is_err()) {
        log.close().await;
    }
    let (sender, events) = subscribed?;
    let (capacity, same_key) = (context.config.event_capacity(), context.same_key().cloned());
    let hub = Hub::new(sender, capacity, paused, same_key, outbox.clone());
    let inbox = match (&context.gossip, private, &outbox) {
        (Layer::Own(gossip), Some(private), Some(outbox)) => {
            let verifier = Verifier::new(topic, &context.config);
            let dht = context.dht.clone();
            let (anti_entropy, synced) =
                AntiEntropy::new(outbox.clone(), gossip.clone(), private.door.clone(), topic, &context.config);
            host::spawn(token.clone().run_until_cancelled_owned(anti_entropy.run()));
            Some(Inbox::new(outbox.clone(), verifier, gossip.clone(), private.door, hub.clone(), dht, synced))
        }
        _ => None,
    };
    let context = Arc::new(context);
    let closes = CloseOnDrop(hub.clone(), context.nearby.clone(), outbox.clone());
    let driver = Box::new(Driver::new(context.clone(), inbox, events, hub.clone()));
    let (other_slots, token_of_topic) = (Arc::default(), token.clone());
    let inner = Inner { context, hub, other_slots, outbox, door, token: token_of_topic, _keep: keep };
    if let (Layer::Own(gossip), Some(door), Some(outbox)) = (&inner.context.gossip, &inner.door, &inner.outbox) {
        let (presence, hub) = (outbox.presence.clone(), inner.hub.clone());
        host::spawn(presence.run(gossip.clone(), door.clone(), hub, policy, token.clone()));
    }
    let log = inner.outbox.as_ref().and_then(|outbox| outbox.log.clone());
    let topic = Topic::new_handle(Arc::new(inner));
    host::spawn(async move {
        let _closes = closes;
        // A rotation that the application provides may panic. Then this topic closes, and nothing else does.
        let drive = async move { driver.run(token).await };
        if AssertUnwindSafe(drive).catch_unwind().await.is_err() {
            tracing::error!(target: "dtt::topic", "the topic's task panicked; the topic is closed");
        }
        if let Some(log) = log {
            log.close().await;
        }
    });
    Ok(topic)
}

/// Closes the topic however its task ends, also when its runtime shuts down. Otherwise callers could wait forever.
struct CloseOnDrop(Arc<Hub>, Option<Arc<Nearby>>, Option<Arc<Outbox>>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        // First, since the hub ends the wait of whoever closes the topic.
        if let Some(outbox) = &self.2 {
            outbox.requests.close();
            outbox.presence.leave();
        }
        self.0.close();
        self.1.iter().for_each(|nearby| nearby.close());
    }
}

impl Topic {
    fn new_handle(inner: Arc<Inner>) -> Self {
        let first = inner.hub.subscribe_unclaimed();
        Self { inner, first: Arc::new(Mutex::new(Some(first))) }
    }

    /// The topic's id. On a private topic it follows from the secret, and nobody can get in with it.
    pub fn id(&self) -> &TopicId {
        self.inner.context.keys.topic_id()
    }

    /// A number that identifies this topic within the process. All of its handles have the same number. A topic that is
    /// joined again after it was closed has another one.
    pub fn instance(&self) -> u64 {
        self.inner.hub.instance()
    }

    /// Sends a message to the whole swarm. It takes at most [`Topic::max_message_size`] bytes.
    ///
    /// Members receive it in order, each once. If gossip loses it, they fetch it from each other, and a member that comes
    /// later can do the same (`delivery.log_size`, `delivery.history`). A content of more than 128 KiB is
    /// fetched by the members, too.
    ///
    /// With a log, the message survives the death of the process once this has returned, and a loss of power after
    /// [`Topic::flush`]. The call waits for a slow disk, and fails with `SYSTEM` if the disk is full. Then nothing was sent.
    ///
    /// On a topic of protocol version 1, there is none of that. Without neighbors a message goes nowhere, and a payload that
    /// was sent within about 90 s before is dropped as a duplicate.
    ///
    /// The call waits until the gossip layer takes the message, and the gossip layer waits for the neighbors. So a
    /// caller that sends in a loop is slowed down to what its neighbors take, and no message is lost on the way to a
    /// reader that keeps up. The call fails if the gossip layer does not take the message within `broadcast_timeout`.
    /// On a gossip layer that the program brings ([`crate::AutoDiscoveryGossip`]), a receiver may lose messages that
    /// come faster than the machine can handle. [`crate::Event::Lagged`] tells the receiver.
    pub async fn broadcast(&self, content: impl Into<Bytes>) -> Result<()> {
        let limit = self.inner.context.config.timeouts().broadcast_timeout();
        let (sent, _) = in_time("broadcast", limit, pin!(self.send(content.into(), Scope::Swarm))).await?;
        self.inner.hub.note_sent(sent);
        Ok(())
    }

    /// Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and
    /// 4,057 on a topic of protocol version 1. Otherwise this is like [`Topic::broadcast`].
    pub async fn broadcast_neighbors(&self, content: impl Into<Bytes>) -> Result<()> {
        let limit = self.inner.context.config.timeouts().broadcast_neighbors_timeout();
        in_time("broadcast_neighbors", limit, pin!(self.send(content.into(), Scope::Neighbors))).await?;
        self.inner.hub.counters.sent.add(1);
        Ok(())
    }

    /// Hands a message to the gossip layer when that has room. Returns the bytes that the gossip layer got, and the message's number.
    async fn send(&self, content: Bytes, scope: Scope) -> Result<(Bytes, u64)> {
        let limit = if matches!(scope, Scope::Swarm) { self.max_message_size() } else { self.room() };
        let size = content.len();
        if size > limit {
            return Err(Error::TooLarge { size, limit });
        }
        self.resumed().await;
        let sender = self.inner.hub.sender()?;
        match &self.inner.outbox {
            Some(outbox) => {
                let payload = match size > self.room() {
                    true => Some(outbox.payloads.offer(content.clone(), || self.inner.hub.neighbor_ids()).await),
                    false => None,
                };
                if let Some(log) = outbox.log.as_ref().filter(|_| matches!(scope, Scope::Swarm)) {
                    log.room().await?;
                }
                // A caller that gives up while it waits has used no number.
                let room = sender.room(scope).await?;
                outbox.send(&content, payload, scope, |message| match payload.filter(|_| size <= MAX_PUSH) {
                    Some(payload) => {
                        let outbox = outbox.clone();
                        room.push(
                            &message,
                            &content,
                            Box::new(move |to| outbox.payloads.pushed(&payload, *to.as_bytes())),
                        );
                    }
                    None => room.send(message),
                })
            }
            None => {
                sender.broadcast(content.clone(), scope).await?;
                Ok((content, 0))
            }
        }
    }

    /// Joins peers that the application knows, by id or by id and addresses. As long as the topic has no neighbor, it tries them
    /// again.
    ///
    /// Each join may make the peer drop a random neighbor of its own, so do not repeat it in a loop.
    pub async fn join_peers<P: Into<EndpointAddr>>(&self, peers: impl IntoIterator<Item = P>) -> Result<()> {
        let mut ids = Vec::new();
        for peer in peers {
            let peer: EndpointAddr = peer.into();
            ids.push(peer.id);
            self.inner.context.clear_backoff(&peer.id);
            if !self.inner.hub.neighbors().contains(&peer.id) {
                self.inner.context.known_peers.give(peer.clone());
            }
            if let Some(addresses) = self.inner.context.addresses.as_ref().filter(|_| !peer.is_empty()) {
                addresses.add(peer);
            }
        }
        let (sender, limit) = (self.inner.hub.sender()?, self.inner.context.config.timeouts().join_peer_timeout());
        for peer in &ids {
            self.inner.hub.note_found(*peer, FoundBy::Given);
            let connector = self.inner.context.connector.as_ref();
            let rest = connector.and_then(|connector| connector.look_after(*peer, &self.inner.hub, false));
            if let Some(rest) = rest {
                host::spawn(self.inner.token.clone().run_until_cancelled_owned(rest));
            }
        }
        in_time("join_peers", limit, sender.join(ids)).await
    }

    /// The current direct neighbors.
    pub fn neighbors(&self) -> HashSet<EndpointId> {
        self.inner.hub.neighbors()
    }

    /// Whether there is a neighbor now.
    pub fn is_joined(&self) -> bool {
        self.state() == Some(TopicState::Joined)
    }

    /// The state of the topic; `None` when it is closed.
    pub fn state(&self) -> Option<TopicState> {
        match *self.inner.hub.status().borrow() {
            Status::Open(state) => Some(state),
            Status::Closing | Status::Closed => None,
        }
    }

    /// Waits until there is a neighbor, without a limit. Fails when the topic closes.
    pub async fn joined(&self) -> Result<()> {
        let mut status = self.inner.hub.status();
        let settled =
            status.wait_for(|status| matches!(status, Status::Open(TopicState::Joined) | Status::Closed)).await;
        match settled.map(|status| *status) {
            Ok(Status::Open(_)) => Ok(()),
            _ => Err(Error::Closed("the topic")),
        }
    }

    /// [`Topic::joined`] with a limit. After the limit, the topic goes on looking for neighbors.
    ///
    /// The error says how far joining came: whether the DHT answers, which records were found, and what came of the
    /// dials. If a wait of 2 s or longer for a first neighbor finds no record, the topic also looks for signs that a clock
    /// is off, at most every five minutes: clocks that differ by more than 15 minutes keep members apart. On a topic of
    /// protocol version 1, one minute is enough.
    pub async fn joined_within(&self, limit: Duration) -> Result<()> {
        let (since, inner) = (Instant::now(), &self.inner);
        let _look = inner.other_slots.look(
            limit,
            inner.hub.clone(),
            inner.context.me(),
            &inner.context.dht,
            &inner.context.keys,
        );
        let mut fault = None;
        let probe = async {
            // By then a relay that works is connected, and is not probed.
            sleep(limit / 2).await;
            if let Some(addresses) = inner.context.addresses.as_ref().filter(|_| !inner.hub.is_paused()) {
                fault = Box::pin(addresses.endpoint().relay_fault()).await;
            }
            std::future::pending().await
        };
        let joined = tokio::select! {
            biased;
            joined = timeout(limit, self.joined()) => joined,
            never = probe => never,
        };
        match joined {
            Ok(joined) => joined,
            Err(_) => {
                let stats = self.stats();
                let clock = if stats.joined == 0 { inner.other_slots.clock_doubt() } else { None };
                let why = why_alone(&Known {
                    stats,
                    clock,
                    search: inner.hub.search.summary(),
                    near: inner.context.nearby.as_ref().map(|_| inner.hub.search.near()),
                    machine: Machine::now(
                        inner.context.addresses.as_ref(),
                        inner.context.config.dht_config().bootstrap().as_deref(),
                        inner.context.dht.outside(),
                        fault,
                    )
                    .await,
                    paused: inner.hub.is_paused(),
                    key_in_use: inner.hub.is_key_in_use(),
                    dht_answers: inner.context.dht.answers(since.elapsed()),
                    trouble: inner.context.dht.trouble(),
                    has_accents: inner.context.has_accents,
                });
                Err(Error::NotJoined { after: limit, why })
            }
        }
    }

    /// Takes an event queue for the caller alone.
    ///
    /// The first call on a handle (and its clones) returns the queue that has been filling since the topic was joined,
    /// so no event is missed in between. That queue keeps at most the last 4 MiB of messages until it is taken. Each
    /// further call returns a new queue, which begins with the present state and neighbors. When the topic is closed, a
    /// queue ends after everything in it has been read.
    pub fn subscribe(&self) -> Events {
        let first = self.first.lock().unpoisoned().take();
        self.events(first.unwrap_or_else(|| self.inner.hub.subscribe()))
    }

    /// Like a further call of [`Topic::subscribe`], also if there was no first one: for a library that reads beside the program.
    pub fn subscribe_beside(&self) -> Events {
        self.events(self.inner.hub.subscribe())
    }

    fn events(&self, queue: Arc<Queue>) -> Events {
        queue.claim();
        Events::new(queue, Some(self.inner.clone()))
    }

    /// The most bytes that [`Topic::broadcast`] takes: `delivery.max_payload`, which is 1 MiB by default. On a topic of
    /// protocol version 1 it is what one gossip message carries: 4,057 bytes by default.
    pub fn max_message_size(&self) -> usize {
        self.room().max(self.inner.outbox.as_ref().map_or(0, |outbox| outbox.payloads.max()))
    }

    /// The most bytes that one gossip message carries. With gossip's default message size of 4,096 bytes, that is 3,935
    /// bytes, and 3,999 bytes without a signature.
    ///
    /// Not for programs: the C library refuses what is longer before it looks at the bytes.
    #[doc(hidden)]
    pub fn room(&self) -> usize {
        let overhead = self.inner.outbox.as_ref().map_or(0, |outbox| outbox.overhead());
        limit(self.inner.context.gossip.max_message_size()).saturating_sub(overhead)
    }

    /// The version of the protocol that the topic speaks.
    pub fn protocol(&self) -> Protocol {
        self.inner.context.keys.protocol()
    }

    /// A ticket for the topic, which lets others in without its name and secret. It is as secret as the secret.
    ///
    /// With `addresses`, it names this node and where the node can be reached now, and up to 7 of its neighbors, as far as
    /// these let others name their addresses. A newcomer dials them at once, beside looking in the DHT. With the option
    /// `address_hints` at `relay_only`, the ticket names no IP address of this node, and with `off` no address at all.
    ///
    /// Fails on a topic of protocol version 1.
    pub fn ticket(&self, addresses: bool) -> Result<Ticket> {
        let ticket = self.inner.context.ticket()?;
        let Some(book) = self.inner.context.addresses.as_ref().filter(|_| addresses) else { return Ok(ticket) };
        let mut neighbors: Vec<_> =
            self.neighbors().into_iter().map(|neighbor| book.address_of(neighbor, &self.id().hash())).collect();
        let mut own = book.endpoint().addr();
        match self.inner.context.config.address_hints() {
            AddressHints::RelayOnly => own.addrs.retain(TransportAddr::is_relay),
            AddressHints::Off => own.addrs.clear(),
            AddressHints::Auto | AddressHints::All => {}
        }
        // A ticket keeps the first addresses of each node, whatever they are worth.
        own.addrs = choice::own(own.addrs).into_iter().take(Ticket::MAX_ADDRESSES).collect();
        for neighbor in &mut neighbors {
            neighbor.addrs =
                choice::of_peer(std::mem::take(&mut neighbor.addrs), Ticket::MAX_ADDRESSES).into_iter().collect();
        }
        let nodes = std::iter::once(own).chain(neighbors);
        ticket.with_nodes(nodes.filter(|node| !node.is_empty()).take(Ticket::MAX_NODES))
    }

    /// What the topic has done so far. [`TopicStats`] says how to read the numbers.
    pub fn stats(&self) -> TopicStats {
        self.inner.hub.stats()
    }

    /// The state of the DHT client. The call may take a moment, since it asks the client.
    pub async fn dht_health(&self) -> DhtHealth {
        self.inner.context.dht.health().await
    }

    pub(in crate::net) fn network_changed(&self) {
        self.inner.hub.network_changed();
    }

    pub(in crate::net) fn set_paused(&self, paused: bool) {
        self.inner.hub.set_paused(paused);
    }

    pub(in crate::net) fn dht(&self) -> &Dht {
        &self.inner.context.dht
    }

    /// Whether the topic would look for this peer if it lost all neighbors.
    #[cfg(test)]
    pub(in crate::net) fn remembers(&self, peer: &EndpointId) -> bool {
        self.inner.context.known_peers.newest_first().iter().any(|known| known.id == *peer)
    }

    /// Hashes of the last messages received, oldest first.
    pub(crate) fn last_received(&self) -> std::collections::VecDeque<MessageHash> {
        self.inner.hub.last_received()
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.inner.context.keys
    }

    /// Another handle with a queue of its own, if the topic is still open.
    pub(crate) fn another(&self) -> Option<Self> {
        self.state().map(|_| Self::new_handle(self.inner.clone()))
    }

    /// The session of this node's messages. Topics of version 1 have none.
    pub(crate) fn session(&self) -> Option<u64> {
        self.inner.outbox.as_ref().map(|outbox| outbox.session())
    }
}

/// Runs a call of the gossip layer within a limit.
/// Publishing runs on the caller's stack, which may be small. So it passes a pinned call, which is not copied.
async fn in_time<T>(what: &'static str, limit: Duration, call: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, call).await.unwrap_or(Err(Error::Timeout { what, after: limit }))
}
