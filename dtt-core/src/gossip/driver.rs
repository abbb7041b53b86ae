//! This node as a member of one topic's swarm: the state machines of membership and broadcast, and the streams that carry their messages.
//!
//! One task does all the work of a topic, so a topic with slow neighbors or readers holds up no other topic. As long as
//! connections stand, no message is lost here, and what waits has a bound:
//!
//! - If a reader has no room, nothing is taken from the neighbors.
//! - If a neighbor takes too little, nothing is taken from the *other* neighbors. What the slow neighbor sends itself
//!   is still taken, or two neighbors that send to each other would wait forever. Messages spread along a tree, so each
//!   wait ends at a neighbor that takes something.
//! - This node's own broadcasts have a smaller share of each link. When it is used up, the callers of `broadcast` wait.
//! - A neighbor that takes nothing, or very little, for half a minute is let go, and is told so.

mod broadcasting;
mod eviction;
mod leaving;

use std::{
    collections::{BTreeMap, HashSet},
    future::poll_fn,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use iroh::{EndpointAddr, EndpointId};
use iroh_gossip::{
    api,
    proto::{
        Command, Config, Event, TopicId,
        topic::{self, InEvent, OutEvent},
    },
};
use lru::LruCache;
use tokio_util::sync::CancellationToken;

use super::{
    channel::{Order, Orders, Sender},
    frame::{self, Incoming, Message},
    hyparview::Swarm,
    link::Link,
    peer_data,
    plumtree::{Gossip, Message as Tree, Plumtree, Scope},
    readers::Readers,
    topics::Topics,
};
use crate::{
    base::{
        random,
        time::{Instant, Timer},
        timer_queue::Timers,
    },
    config::AddressHints,
    peers::{PeerUsage, Peers, StreamAuth},
    transport::Addresses,
    wire::AddressHint,
};

/// Rounds of one turn, and messages and broadcasts of one round. The task then yields to other topics.
const ROUNDS: usize = 8;
const MESSAGES: usize = 16;
const BROADCASTS: usize = 8;
/// How often a quiet topic frees the memory of old messages, and for how many peers the state machine may know addresses.
const TIDY: Duration = Duration::from_secs(60);
const KNOWN: usize = 256;
/// How often a member of a private topic looks whether a period has begun.
const PROVE: Duration = Duration::from_millis(if cfg!(test) { 50 } else { 60_000 });

#[derive(Debug)]
enum Due {
    Protocol(topic::Timer<EndpointId>),
    Tree,
    /// Look for neighbors that take nothing.
    Look,
    /// Forget old messages and connections.
    Tidy,
    /// Prove membership anew, and look for neighbors that do not.
    Prove,
}

/// What the members of a node share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Common {
    pub(crate) peers: Peers,
    pub(crate) topics: Topics,
    pub(crate) addresses: Addresses,
    pub(crate) usage: PeerUsage,
    pub(crate) max_message_size: usize,
    pub(crate) swarm: Config,
    pub(crate) close_timeout: Duration,
    pub(crate) token: CancellationToken,
}

pub(crate) struct Member {
    topic: TopicId,
    auth: Option<StreamAuth>,
    policy: AddressHints,
    common: Common,
    swarm: Swarm<EndpointId>,
    tree: Plumtree<EndpointId>,
    /// When the tree's time began, and when it is woken next.
    begin: Instant,
    tree_wakes: Option<Duration>,
    orders: Orders,
    readers: Readers,
    neighbors: HashSet<EndpointId>,
    /// Neighbors that were let go because they answered nothing, as long as their connections stand.
    left_silent: HashSet<EndpointId>,
    /// Boxed, since a map makes room for eleven at once.
    links: BTreeMap<EndpointId, Box<Link>>,
    /// The peer whose messages were taken last. The next round begins with the peer after it.
    last: Option<EndpointId>,
    timers: Timers<Due>,
    looks: bool,
    /// Peers whose addresses the state machine remembers, and what their records would say.
    known: LruCache<EndpointId, Vec<AddressHint>>,
    closing: BoxFuture<'static, ()>,
    /// Set when the topic has been left: the end of the time for the farewell.
    leaving: Option<Timer>,
    /// Whether the farewell has been queued.
    has_quit: bool,
    /// Bytes that still waited when that time began.
    unsent: usize,
    /// Set when the node closes: since when, and what the remaining peers have confirmed.
    closes: Option<(Instant, u64)>,
}

impl Member {
    pub(crate) fn new(
        topic: TopicId,
        auth: Option<StreamAuth>,
        own: &EndpointAddr,
        policy: AddressHints,
        common: Common,
    ) -> (Self, Sender) {
        let (sender, orders) = Sender::new();
        let config = common.swarm.clone();
        let mut timers = Timers::new();
        timers.insert(Instant::now() + TIDY, Due::Tidy);
        if auth.is_some() {
            timers.insert(Instant::now() + PROVE, Due::Prove);
        }
        let own_data = peer_data::encode(own, policy, common.max_message_size);
        let member = Self {
            tree: Plumtree::new(auth.is_some(), common.max_message_size),
            begin: Instant::now(),
            tree_wakes: None,
            topic,
            auth,
            policy,
            swarm: Swarm::new(common.peers.endpoint().id(), own_data, config, random::any()),
            orders,
            readers: Readers::default(),
            neighbors: HashSet::new(),
            left_silent: HashSet::new(),
            links: BTreeMap::new(),
            last: None,
            timers,
            looks: false,
            known: LruCache::unbounded(),
            closing: common.token.clone().cancelled_owned().boxed(),
            leaving: None,
            has_quit: false,
            unsent: 0,
            closes: None,
            common,
        };
        (member, sender)
    }

    /// Runs until the last reader has gone or the node closes, and the neighbors know.
    pub(crate) async fn run(mut self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..ROUNDS {
            let mut moves = self.poll_controls(cx) | self.poll_timers(cx);
            self.readers.poll(cx);
            moves |= self.poll_messages(cx) | self.poll_broadcasts(cx) | self.poll_links(cx);
            moves |= self.poll_leaving(cx);
            if self.has_left(cx) {
                return Poll::Ready(());
            }
            if !moves {
                return Poll::Pending;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn poll_controls(&mut self, cx: &mut Context<'_>) -> bool {
        let mut moves = false;
        while let Poll::Ready(Some(control)) = self.orders.controls.poll_recv(cx) {
            moves = true;
            self.control(control);
        }
        moves
    }

    fn control(&mut self, control: Order) {
        match control {
            Order::Subscribe(id, events) => {
                // A new reader first hears which neighbors are present.
                let present = self.neighbors.iter().map(|peer| api::Event::NeighborUp(*peer));
                self.readers.add(id, events, present);
            }
            Order::Unsubscribe(id) => self.readers.remove(id),
            Order::Join(_) if self.leaving.is_some() => {}
            Order::Join(peers) => self.handle(InEvent::Command(Command::Join(peers))),
            Order::Stream(incoming) if self.leaving.is_none() => self.receive_from(*incoming),
            Order::Stream(incoming) => self.common.topics.hand_over(*incoming),
            Order::Verdict(verdict) if self.leaving.is_none() => self.take_verdict(verdict),
            Order::Verdict(_) => {}
            Order::MaxPush(bytes) => self.step_tree(None, |tree, _, out| tree.set_max_push(bytes, out)),
            Order::OwnAddress(own) => {
                let own_data = peer_data::encode(&own, self.policy, self.common.max_message_size);
                self.handle(InEvent::UpdatePeerData(own_data));
            }
        }
    }

    fn poll_timers(&mut self, cx: &mut Context<'_>) -> bool {
        // The node's new address wakes this task when the node resumes.
        if self.common.peers.endpoint().mode().is_suspended() {
            return false;
        }
        let mut moves = false;
        while let Poll::Ready(due) = self.timers.poll(cx) {
            moves = true;
            match due {
                // It would look for new neighbors in place of those that were left.
                Due::Protocol(_) if self.leaving.is_some() => {}
                Due::Protocol(timer) => self.handle(InEvent::TimerExpired(timer)),
                Due::Tree => {
                    self.tree_wakes.take_if(|at| *at <= self.begin.elapsed());
                    self.step_tree(None, Plumtree::handle_timeout);
                }
                Due::Look => self.look(),
                Due::Prove => self.prove(),
                Due::Tidy => {
                    let peers = &self.common.peers;
                    self.left_silent.retain(|peer| peers.connection_to(peer).is_some());
                    self.tree.expire(self.begin.elapsed());
                    self.timers.insert(Instant::now() + TIDY, Due::Tidy);
                }
            }
        }
        moves
    }

    fn receive_from(&mut self, incoming: Incoming) {
        let (peer, connection) = (incoming.peer, incoming.connection);
        let max_message_size = self.common.max_message_size;
        if !self.link(peer).receive_from(incoming, max_message_size) {
            self.common.peers.refuse_more(&peer, connection);
        }
    }

    /// Takes messages in, from one peer after the other.
    fn poll_messages(&mut self, cx: &mut Context<'_>) -> bool {
        let (mut moves, mut left) = (false, MESSAGES);
        let later = self.links.keys().copied().filter(|peer| Some(*peer) > self.last);
        let order: Vec<EndpointId> =
            later.chain(self.links.keys().copied().filter(|peer| Some(*peer) <= self.last)).collect();
        for peer in order {
            while left > 0 && self.readers.have_room() && self.others_have_room(&peer) {
                let Some(link) = self.links.get_mut(&peer) else { break };
                let Common { peers, max_message_size, .. } = &self.common;
                let Poll::Ready(message) = link.poll_message(peers, *max_message_size, cx) else { break };
                (moves, self.last) = (true, Some(peer));
                left -= 1;
                if frame::is_farewell(&message) {
                    self.auth.iter().for_each(|auth| auth.leaves(peer));
                }
                match message {
                    Message::Membership(message) => self.handle(InEvent::RecvMessage(peer, message)),
                    Message::Tree(message) => {
                        self.step_tree(None, |tree, now, out| tree.receive(now, peer, message, out))
                    }
                }
                self.readers.poll(cx);
            }
        }
        moves
    }

    fn others_have_room(&self, peer: &EndpointId) -> bool {
        // Ids are compared last: that runs in constant time, which is slow, and this is called for each link.
        self.links
            .iter()
            .all(|(other, link)| link.has_room_for_others() || other == peer || !self.neighbors.contains(other))
    }

    fn poll_broadcasts(&mut self, cx: &mut Context<'_>) -> bool {
        let mut moves = false;
        for _ in 0..BROADCASTS {
            if self.links.iter().any(|(peer, link)| !link.has_room_for_broadcasts() && self.neighbors.contains(peer)) {
                break;
            }
            let Poll::Ready(Some(broadcast)) = self.orders.broadcasts.poll_recv(cx) else { break };
            moves = true;
            self.broadcast(broadcast);
        }
        moves
    }

    /// Sends what waits, and forgets peers that can no longer be reached. Returns whether there is more room than
    /// before, or more to do.
    fn poll_links(&mut self, cx: &mut Context<'_>) -> bool {
        let queued = |links: &BTreeMap<EndpointId, Box<Link>>| links.values().map(|link| link.queued()).sum::<usize>();
        let (before, mut moves) = (queued(&self.links), false);
        // At the end, all that waits is in the links, and has its own time limit.
        let is_leaving = self.leaving.is_some();
        // The loss of one peer may give others something to send.
        loop {
            let peers = &self.common.peers;
            let lost = self.links.iter_mut().filter_map(|(peer, link)| {
                let ends = link.poll_send(peers, cx).is_ready();
                if !is_leaving && link.is_overfull() {
                    tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), "a peer asks for more than it takes");
                    link.take_incoming();
                    return Some(*peer);
                }
                ends.then_some(*peer)
            });
            let lost: Vec<EndpointId> = lost.collect();
            if lost.is_empty() {
                break;
            }
            moves = true;
            lost.into_iter().for_each(|peer| self.lose(peer));
        }
        self.links.retain(|peer, link| !link.is_idle() || self.neighbors.contains(peer));
        moves || queued(&self.links) < before
    }

    fn link(&mut self, peer: EndpointId) -> &mut Link {
        self.links.entry(peer).or_insert_with(|| Link::new(self.topic, self.auth.clone(), peer).into())
    }

    /// Passes an event to the state machine, and does what the state machine asks for.
    fn handle(&mut self, event: InEvent<EndpointId>) {
        let now = Instant::now();
        let mut new = Vec::new();
        for event in self.swarm.handle(event, now.into_inner()) {
            match event {
                OutEvent::SendMessage(to, message) => {
                    tracing::trace!(target: "dtt::swarm", topic = ?self.topic, to = %to.fmt_short(), neighbors = self.neighbors.len(), ?message);
                    self.send(to, &Message::Membership(message));
                }
                OutEvent::EmitEvent(event) => {
                    if let Event::NeighborUp(peer) = event {
                        new.push(peer);
                    }
                    self.emit(event);
                }
                // That of iroh-gossip's PlumTree, which gets no message.
                OutEvent::ScheduleTimer(_, topic::Timer::Gossip(_)) => {}
                OutEvent::ScheduleTimer(after, timer) => self.timers.insert(now + after, Due::Protocol(timer)),
                OutEvent::DisconnectPeer(peer) => {
                    if let Some(link) = self.links.get_mut(&peer) {
                        link.finish();
                    }
                }
                OutEvent::PeerData(peer, data) => {
                    let (address, hints) = peer_data::decode(peer, &data);
                    address.into_iter().for_each(|address| self.common.addresses.learn_second_hand(address));
                    self.remember(peer, hints);
                }
            }
        }
        // A new neighbor first gets the message that makes this node its neighbor.
        new.retain(|peer| self.neighbors.contains(peer));
        new.into_iter().for_each(|peer| self.step_tree(None, |tree, _, out| tree.neighbor_up(peer, out)));
    }

    fn send(&mut self, to: EndpointId, message: &Message) {
        let Some(frame) = frame::encode(message, self.common.max_message_size) else {
            tracing::debug!(target: "dtt::topic", "a message is longer than peers read");
            return;
        };
        self.common.peers.note_sending();
        let link = self.link(to);
        match message {
            // The peer asks for it later. Nobody can ask for a message to neighbors only.
            Message::Tree(Tree::Gossip(Gossip { scope: Scope::Swarm(_), .. })) if link.lags() => {
                return link.leave_out(frame);
            }
            Message::Tree(Tree::Gossip(it) | Tree::Push(it)) if matches!(it.scope, Scope::Swarm(1..)) => {
                link.forward(frame)
            }
            _ => link.send(frame),
        }
        self.look_later();
    }

    /// Makes the state machine forget the addresses of the peer that it heard of longest ago. Otherwise it would keep
    /// the addresses of every peer that others invent.
    fn remember(&mut self, peer: EndpointId, hints: Vec<AddressHint>) {
        self.known.put(peer, hints);
        if self.known.len() > KNOWN
            && let Some((oldest, _)) = self.known.pop_lru()
            && !self.links.contains_key(&oldest)
            && !self.neighbors.contains(&oldest)
        {
            self.handle(InEvent::PeerDisconnected(oldest));
        }
    }

    fn emit(&mut self, event: Event<EndpointId>) {
        match &event {
            Event::NeighborUp(peer) if self.neighbors.insert(*peer) => {
                self.common.usage.add(*peer);
                self.auth.iter().for_each(|auth| auth.comes(peer));
                // The peer's own message has made it a neighbor, so this is what the peer itself said last.
                if let Some(hints) = self.known.peek(peer) {
                    self.common.addresses.neighbor_said(peer, self.topic.as_bytes(), hints);
                }
                let peers = self.common.peers.clone();
                self.link(*peer).keep(&peers);
            }
            Event::NeighborDown(peer) if self.neighbors.remove(peer) => {
                self.common.usage.remove(peer);
                self.tree.neighbor_down(*peer);
            }
            _ => {}
        }
        self.readers.tell(&event.into());
    }
}

/// However the task ends, nothing counts on its neighbors anymore. It may end because its runtime shuts down.
impl Drop for Member {
    fn drop(&mut self) {
        self.neighbors.iter().for_each(|peer| self.common.usage.remove(peer));
    }
}
