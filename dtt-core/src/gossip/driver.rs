//! The gossip driver of one topic: it runs HyParView and PlumTree, and owns the streams that carry their messages.
//!
//! Each topic has its own task, so slow neighbors or readers block no other topic. While connections stay up, no message is lost here, and
//! all queues are bounded:
//!
//! - While a reader's queue is full, no neighbor is read.
//! - While a neighbor's send queue is full, the *other* neighbors are not read. What the slow neighbor sends itself
//!   is still read, or two neighbors that send to each other would wait forever. Messages spread along a tree, so each
//!   wait ends at a neighbor that reads.
//! - This node's own broadcasts have a smaller share of each link. When it is used up, the callers of `broadcast` wait.
//! - A neighbor that can fetch what it lacks makes nobody wait unless it is the fastest: see [`Flow`].
//! - A neighbor that reads little or nothing for half a minute is evicted, and notified.

mod broadcasting;
mod epochs;
mod eviction;
mod leaving;
mod weak_link;

use std::{
    collections::{BTreeSet, HashSet},
    future::poll_fn,
    sync::Arc,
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
    access::Access,
    channel::{Inbox, Instruction, Sender},
    flow::Flow,
    frame::{self, Incoming, Message},
    hyparview::{Output, Overlay, Role, Swarm},
    link::Link,
    neighbor_kind::NeighborKind,
    peer_data,
    plumtree::{Gossip, Message as Tree, Plumtree, Scope},
    readers::Readers,
    readiness::Readiness,
    timers,
    topics::Topics,
    validation::{Batch, Received, admit},
};
use crate::{
    base::{
        active_map::ActiveMap,
        overload::SteppedClock,
        random,
        time::{Instant, Timer},
        timer_queue::Timers,
    },
    config::AddressHints,
    peers::{PeerUsage, Peers},
    transport::Addresses,
    wire::{
        AddressHint,
        v2::{Envelope, Epoch},
    },
};

/// Rounds per poll before the task yields, and messages and broadcasts per round.
const ROUNDS_PER_POLL: usize = 8;
const MESSAGES_PER_ROUND: usize = 16;
const BROADCASTS_PER_ROUND: usize = 64;
/// Peers whose addresses HyParView may hold.
const MAX_KNOWN_PEERS: usize = 256;

#[derive(Debug)]
enum Due {
    /// A timer of HyParView, and its time on the stepped clock.
    Protocol(topic::Timer<EndpointId>, Instant),
    Tree,
    EndOfEpoch(Epoch),
    /// Evict stalled neighbors.
    StallCheck,
    /// Forget old messages and connections.
    Cleanup,
    /// Renew the proofs of membership, and evict peers whose proofs have expired.
    ProofCheck,
}

/// What the drivers of a node share. Cheap to clone.
#[derive(Clone)]
pub(super) struct Common {
    pub(super) peers: Peers,
    pub(super) topics: Topics,
    pub(super) addresses: Addresses,
    pub(super) usage: PeerUsage,
    pub(super) max_message_size: usize,
    pub(super) swarm: Config,
    pub(super) close_timeout: Duration,
    pub(super) token: CancellationToken,
}

pub(super) struct GossipDriver {
    topic: TopicId,
    access: Access,
    policy: AddressHints,
    common: Common,
    overlay: Overlay<EndpointId>,
    overlay_clock: SteppedClock,
    tree: Plumtree<EndpointId>,
    /// The last epoch whose end was scheduled.
    ending_epoch: Option<Epoch>,
    broadcasts: u64,
    /// The origin of PlumTree's clock, and its next scheduled timeout.
    begin: Instant,
    tree_wakes: Option<Duration>,
    inbox: Inbox,
    batch: Batch,
    readers: Readers,
    neighbors: HashSet<EndpointId>,
    /// Neighbors that were evicted as unresponsive, while their connections stay open.
    evicted_suspects: HashSet<EndpointId>,
    /// A link is idle while its queue is empty, and nothing has woken it.
    links: ActiveMap<EndpointId, Link>,
    readiness: Arc<Readiness>,
    /// The peers whose streams may have a message.
    readable: BTreeSet<EndpointId>,
    /// The peer whose messages were taken last. The next round begins with the peer after it.
    last: Option<EndpointId>,
    timers: Timers<Due>,
    is_stall_check_scheduled: bool,
    /// Peers whose addresses HyParView holds, with the address hints that may be republished for them.
    known_peers: LruCache<EndpointId, Vec<AddressHint>>,
    /// A test of this node's own link that is under way.
    link_test: Option<BoxFuture<'static, ()>>,
    closing: BoxFuture<'static, ()>,
    /// Set on leaving: the deadline for draining the links.
    leaving: Option<Timer>,
    /// Whether the `Disconnect` has been queued.
    has_quit: bool,
    /// Unsent bytes when that deadline was last extended.
    unsent: usize,
    /// Set when the node closes: the time, and the last count of acknowledgments.
    closes: Option<(Instant, u64)>,
}

impl GossipDriver {
    pub(super) fn new(
        topic: TopicId,
        access: Access,
        own: &EndpointAddr,
        policy: AddressHints,
        common: Common,
    ) -> (Self, Sender) {
        let (sender, inbox) = Sender::new();
        let config = common.swarm.clone();

        let mut timers = Timers::new();
        timers.insert(Instant::now() + timers::CLEANUP_INTERVAL, Due::Cleanup);
        if access.is_v2() {
            timers.insert(Instant::now() + timers::PROOF_CHECK_INTERVAL, Due::ProofCheck);
        }

        let own_data = peer_data::encode(own, policy, common.max_message_size);
        let swarm = Swarm::new(common.peers.endpoint().id(), own_data, config, random::any());
        let driver = Self {
            overlay: Overlay::new(swarm, access.is_v2().then_some(Role::Member)),
            overlay_clock: SteppedClock::default(),
            tree: Plumtree::new(access.is_v2(), common.max_message_size),
            begin: Instant::now(),
            tree_wakes: None,
            topic,
            access,
            policy,
            inbox,
            batch: Batch::default(),
            readers: Readers::default(),
            neighbors: HashSet::new(),
            evicted_suspects: HashSet::new(),
            links: ActiveMap::default(),
            readiness: Arc::default(),
            readable: BTreeSet::new(),
            last: None,
            timers,
            is_stall_check_scheduled: false,
            known_peers: LruCache::unbounded(),
            link_test: None,
            closing: common.token.clone().cancelled_owned().boxed(),
            leaving: None,
            has_quit: false,
            ending_epoch: None,
            broadcasts: 0,
            unsent: 0,
            closes: None,
            common,
        };
        (driver, sender)
    }

    /// Runs until the last reader has gone or the node closes, and the neighbors know.
    pub(super) async fn run(mut self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..ROUNDS_PER_POLL {
            for peer in self.readiness.take(cx) {
                if self.links.get_mut(&peer).is_some() {
                    self.readable.insert(peer);
                }
            }
            let mut progressed = self.poll_controls(cx) | self.poll_timers(cx) | self.poll_link_test(cx);
            self.readers.poll(cx);
            progressed |= self.poll_messages(cx) | self.poll_broadcasts(cx) | self.poll_links();
            progressed |= self.poll_leaving(cx);
            if self.has_left(cx) {
                return Poll::Ready(());
            }
            if !progressed {
                return Poll::Pending;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn poll_controls(&mut self, cx: &mut Context<'_>) -> bool {
        let mut progressed = false;
        while let Poll::Ready(Some(control)) = self.inbox.controls.poll_recv(cx) {
            progressed = true;
            self.control(control);
        }
        progressed
    }

    fn control(&mut self, control: Instruction) {
        match control {
            Instruction::Subscribe(id, events, validator) => {
                self.batch.set_validator(validator);
                for link in self.links.values_mut() {
                    link.flow = Flow::default();
                }

                // A new reader starts with the current neighbors.
                let present = self.neighbors.iter().map(|peer| api::Event::NeighborUp(*peer));
                self.readers.add(id, events, present);
            }
            Instruction::Unsubscribe(id) => self.readers.remove(id),
            Instruction::Join(_) if self.leaving.is_some() => {}
            Instruction::Join(peers) => {
                self.follow_own_link();
                self.handle(InEvent::Command(Command::Join(peers)));
            }
            Instruction::Stream(incoming) if self.leaving.is_none() => self.receive_from(*incoming),
            Instruction::Stream(incoming) => self.common.topics.dispatch(*incoming),
            Instruction::Verdict(verdict) if self.leaving.is_none() => self.apply_verdict(verdict),
            Instruction::Verdict(_) => {}
            Instruction::MaxPush(bytes) => self.step_tree(None, |tree, _, out| tree.set_max_push(bytes, out)),
            Instruction::Role(_) if self.leaving.is_some() => {}
            Instruction::Role(role) => {
                self.overlay.set_role(role);
                self.execute();
            }
            Instruction::Preferences(preferences) => self.overlay.preferences = preferences,
            Instruction::Flow(peer, flow) if self.neighbors.contains(&peer) => {
                let peers = self.common.peers.clone();
                self.link(peer).set_flow(flow, &peers);
            }
            Instruction::Flow(..) => {}
            Instruction::OwnAddress(own) => {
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
        while self.overlay_clock.poll(cx).is_ready() {}

        let mut progressed = false;
        while let Poll::Ready(due) = self.timers.poll(cx) {
            progressed = true;
            match due {
                // It would look for new neighbors in place of those that were left.
                Due::Protocol(..) if self.leaving.is_some() => {}
                Due::Protocol(_, at) if self.overlay_clock.now() < at => {
                    self.timers.insert(at + self.overlay_clock.behind(), due);
                }
                Due::Protocol(timer, _) => self.handle(InEvent::TimerExpired(timer)),
                Due::Tree => {
                    self.tree_wakes.take_if(|at| *at <= self.begin.elapsed());
                    self.step_tree(None, Plumtree::handle_timeout);
                }
                Due::EndOfEpoch(epoch) => self.end_epoch(epoch),
                Due::StallCheck => self.evict_stalled(),
                Due::ProofCheck => self.renew_proofs(),
                Due::Cleanup => {
                    let peers = &self.common.peers;
                    self.evicted_suspects.retain(|peer| peers.connection_to(peer).is_some());
                    self.tree.expire(self.begin.elapsed());
                    self.timers.insert(Instant::now() + timers::CLEANUP_INTERVAL, Due::Cleanup);
                }
            }
        }
        progressed
    }

    fn receive_from(&mut self, incoming: Incoming) {
        let Incoming { peer, connection, .. } = incoming;
        let max_message_size = self.common.max_message_size;
        self.readable.insert(peer);
        if !self.link(peer).receive_from(incoming, max_message_size) {
            self.common.peers.refuse_more(&peer, connection);
        }
    }

    /// Reads messages from the peers, round-robin.
    fn poll_messages(&mut self, cx: &mut Context<'_>) -> bool {
        let mut progressed = false;
        let mut left = MESSAGES_PER_ROUND;
        let later = self.readable.iter().copied().filter(|peer| Some(*peer) > self.last);
        let earlier = self.readable.iter().copied().filter(|peer| Some(*peer) <= self.last);
        let order: Vec<EndpointId> = later.chain(earlier).collect();
        let mut congested = self.congested_neighbors();
        let received_bytes = self.inbox.neighborhood.borrow().received_bytes.clone();

        for peer in order {
            while left > 0
                && self.batch.has_capacity()
                && self.readers.have_capacity()
                && congested.iter().all(|other| *other == peer)
            {
                let Common { peers, max_message_size, .. } = &self.common;
                let polled =
                    self.links.get_mut(&peer).map(|link| link.poll_message(peers, *max_message_size, &received_bytes));
                let Some(Poll::Ready(message)) = polled else {
                    self.readable.remove(&peer);
                    self.note_arriving(peer);
                    break;
                };

                progressed = true;
                self.last = Some(peer);
                if let Some(received) = self.batch.push(peer, message, &self.tree) {
                    left -= 1;
                    self.receive(received, cx);
                    congested = self.congested_neighbors();
                }
            }
        }

        if let Poll::Ready(passed) = self.batch.poll(cx) {
            progressed = true;
            for received in passed {
                self.receive(received, cx);
            }
        }
        progressed
    }

    fn receive(&mut self, Received { from, message, is_duplicate }: Received, cx: &mut Context<'_>) {
        if frame::is_leave(&message) {
            self.access.on_leave(from);
        }
        match message {
            Message::Membership(message) => self.handle(InEvent::RecvMessage(from, message)),
            Message::Epoch(epoch) => self.receive_epoch(from, epoch),
            Message::WithRole(message, role) => {
                self.overlay.receive(from, message, role, self.overlay_clock.now().into_inner());
                self.execute();
            }
            Message::Tree(message) => {
                if let Tree::Push(push) = &message
                    && self.tree.has_seen(&message)
                {
                    self.note_unused_push(push.content.clone());
                }
                self.step_tree(None, |tree, now, out| admit(tree, now, from, message, is_duplicate, out))
            }
        }
        self.readers.poll(cx);
    }

    /// While a neighbor's queue is full, the other peers are not read.
    fn congested_neighbors(&self) -> Vec<EndpointId> {
        let congested =
            self.links.active().filter(|(peer, link)| !link.can_forward() && self.neighbors.contains(*peer));
        congested.map(|(peer, _)| *peer).collect()
    }

    /// The fastest neighbor sets the pace, but not one that gets only announcements or envelopes.
    fn can_broadcast(&self) -> bool {
        let links = self.links.iter().filter(|(peer, _)| self.neighbors.contains(*peer)).map(|(_, link)| link);
        let fastest = || links.clone().filter(|it| !it.skips()).map(|it| (it.last_broadcast, it.can_broadcast())).max();
        let may_follow_fastest =
            || links.clone().all(|link| link.allows_broadcast()) && fastest().is_none_or(|(_, has_room)| has_room);
        self.links.active().all(|(_, link)| link.can_broadcast()) || may_follow_fastest()
    }

    fn poll_broadcasts(&mut self, cx: &mut Context<'_>) -> bool {
        let mut progressed = false;
        for _ in 0..BROADCASTS_PER_ROUND {
            if !self.can_broadcast() {
                break;
            }
            let Poll::Ready(Some(broadcast)) = self.inbox.broadcasts.poll_recv(cx) else { break };
            progressed = true;
            self.broadcast(broadcast);
        }
        progressed
    }

    /// Writes the send queues, and drops unreachable peers. Returns whether there was progress.
    fn poll_links(&mut self) -> bool {
        let queued = |links: &ActiveMap<EndpointId, Link>| links.active().map(|(_, link)| link.queued()).sum::<usize>();
        let before = queued(&self.links);
        let mut progressed = false;
        // On leaving, all pending broadcasts move into the links, which may exceed their limit until the deadline.
        let is_leaving = self.leaving.is_some();

        // The loss of one peer may give others something to send.
        loop {
            let peers = &self.common.peers;
            let lost = self.links.active_mut().filter_map(|(peer, link)| {
                let ends = link.poll_send(peers).is_ready();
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

            progressed = true;
            for peer in lost {
                self.disconnect(peer);
            }
        }

        let unused = self.links.active().filter(|(peer, link)| link.is_unused() && !self.neighbors.contains(*peer));
        for peer in Vec::from_iter(unused.map(|(peer, _)| *peer)) {
            self.links.remove(&peer);
        }
        self.links.set_aside(|_, link| !link.is_unsent() && !link.waits_for_a_stream());
        progressed || queued(&self.links) < before
    }

    fn link(&mut self, peer: EndpointId) -> &mut Link {
        self.links
            .get_or_insert_with(peer, || Link::new(self.topic, self.access.clone(), peer, self.readiness.waker(peer)))
    }

    /// Passes an event to the state machine, and does what the state machine asks for.
    fn handle(&mut self, event: InEvent<EndpointId>) {
        self.overlay.handle(event, self.overlay_clock.now().into_inner());
        self.execute();
    }

    fn execute(&mut self) {
        let now = Instant::now();
        let mut new = Vec::new();
        for output in self.overlay.take_outputs() {
            let event = match output {
                Output::Swarm(event) => event,
                Output::Send(to, message, role) => {
                    self.send_membership(to, message, Some(role));
                    continue;
                }
                Output::SendRepairable(to, message, role) => {
                    self.send_repairable(to, &Message::WithRole(message, role));
                    continue;
                }
                Output::TestLink(peer) => {
                    self.test_link(peer);
                    continue;
                }
                Output::Kind(peer, kind) => {
                    self.inbox.neighborhood.send_modify(|it| _ = it.kinds.insert(peer, kind));
                    new.push(peer);
                    continue;
                }
            };

            match event {
                OutEvent::SendMessage(to, message) => self.send_membership(to, message, None),
                OutEvent::EmitEvent(event) => {
                    if let Event::NeighborUp(peer) = event {
                        new.push(peer);
                    }
                    self.emit(event);
                }
                // iroh-gossip's own PlumTree is unused.
                OutEvent::ScheduleTimer(_, topic::Timer::Gossip(_)) => {}
                OutEvent::ScheduleTimer(after, timer) => {
                    // A request to a peer, and not the next shuffle.
                    if after <= self.common.swarm.membership.neighbor_request_timeout {
                        self.overlay_clock.note_activity();
                    }
                    self.timers.insert(now + after, Due::Protocol(timer, self.overlay_clock.now() + after));
                }
                OutEvent::DisconnectPeer(peer) => {
                    if let Some(link) = self.links.get_mut(&peer) {
                        link.finish();
                    }
                }
                OutEvent::PeerData(peer, data) => {
                    let (address, hints) = peer_data::decode(peer, &data);
                    if let Some(address) = address {
                        self.common.addresses.learn_second_hand(address);
                    }
                    self.remember(peer, hints);
                }
            }
        }

        // A new neighbor first gets the message that makes this node its neighbor.
        let new_neighbor = new.last().copied();
        let has_new_anchor = self.overlay.has_anchor() && !self.inbox.neighborhood.borrow().has_anchor;
        self.add_to_tree(new);
        self.publish_overlay_state();
        if let Some(neighbor) = new_neighbor {
            self.meet_over_own_link(neighbor);
        }
        if has_new_anchor {
            self.take_anchor();
        }
        if new_neighbor.is_some() || has_new_anchor {
            self.give_up_joins();
        }
    }

    fn add_to_tree(&mut self, mut new: Vec<EndpointId>) {
        new.retain(|peer| self.neighbors.contains(peer));
        new.dedup();
        for peer in new {
            if self.kind_of(&peer) == NeighborKind::Leaf {
                self.tree.neighbor_down(peer);
            } else {
                self.step_tree(None, |tree, _, out| tree.neighbor_up(peer, out));
                self.send_epoch(peer);
            }
        }
    }

    fn publish_overlay_state(&self) {
        let state = (self.overlay.must_forward(), self.overlay.is_refused());
        self.inbox.neighborhood.send_if_modified(|it| {
            let before = (it.must_forward, it.is_refused);
            (it.must_forward, it.is_refused) = state;
            it.has_anchor = self.overlay.has_anchor();
            self.overlay.weak_peers().clone_into(&mut it.weak_peers);
            self.overlay.refusals().clone_into(&mut it.refusals);
            before != state
        });
    }

    fn kind_of(&self, neighbor: &EndpointId) -> NeighborKind {
        self.inbox.neighborhood.borrow().kind_of(neighbor)
    }

    fn send_membership(&mut self, to: EndpointId, message: topic::Message<EndpointId>, role: Option<Role>) {
        tracing::trace!(target: "dtt::swarm", topic = ?self.topic, to = %to.fmt_short(), neighbors = self.neighbors.len(), ?message);
        match role {
            Some(role) => self.send(to, &Message::WithRole(message, role)),
            None => self.send(to, &Message::Membership(message)),
        }
    }

    fn send(&mut self, to: EndpointId, message: &Message) {
        let Some(frame) = frame::encode(message, self.common.max_message_size) else {
            tracing::debug!(target: "dtt::topic", "a message is longer than peers read");
            return;
        };
        self.common.peers.note_sending();

        let broadcasts = self.broadcasts;
        let is_v2 = self.access.is_v2();
        let link = self.link(to);
        match message {
            // A copy that has reached this node by another way must not load its author's link.
            Message::Tree(Tree::Gossip(it) | Tree::Push(it)) if is_v2 && is_author(&to, &it.content) => return,
            // The peer can request a retransmission, except of a message to neighbors only.
            Message::Tree(Tree::Gossip(Gossip { scope: Scope::Swarm(_), .. })) if link.skips() => {
                return link.skip(frame);
            }
            Message::Tree(Tree::IHave(list)) if link.flow != Flow::Blocking && link.skips() && !list.is_empty() => {
                return;
            }
            Message::Tree(Tree::Gossip(it) | Tree::Push(it)) if matches!(it.scope, Scope::Swarm(1..)) => {
                link.forward(frame)
            }
            Message::Tree(Tree::Gossip(it) | Tree::Push(it)) => {
                link.last_broadcast = (broadcasts, frame.len());
                if it.scope == Scope::Neighbors { link.send(frame) } else { link.send_repairable(frame) }
            }
            // Each of these is repeated when the next message shows that it was lost.
            Message::Tree(Tree::Prune | Tree::PruneAuthor(_) | Tree::Graft(..)) => link.send_repairable(frame),
            Message::Tree(Tree::IHave(list)) if !list.is_empty() => link.send_repairable(frame),
            _ => link.send(frame),
        }
        self.schedule_stall_check();
    }

    /// Records a peer's hints, and evicts the least recently seen peer from HyParView, whose address map is otherwise unbounded.
    fn remember(&mut self, peer: EndpointId, hints: Vec<AddressHint>) {
        self.known_peers.put(peer, hints);
        if self.known_peers.len() > MAX_KNOWN_PEERS
            && let Some((oldest, _)) = self.known_peers.pop_lru()
            && !self.links.contains_key(&oldest)
            && !self.neighbors.contains(&oldest)
        {
            self.handle(InEvent::PeerDisconnected(oldest));
        }
    }

    fn emit(&mut self, event: Event<EndpointId>) {
        self.overlay_clock.note_activity();

        match &event {
            Event::NeighborUp(peer) if self.neighbors.insert(*peer) => {
                self.common.usage.add(*peer);
                self.access.on_neighbor_up(peer);
                // The peer's own message made it a neighbor, so these hints are first-hand.
                if let Some(hints) = self.known_peers.peek(peer) {
                    self.common.addresses.note_advertised(peer, self.topic.as_bytes(), hints);
                }
                let peers = self.common.peers.clone();
                self.link(*peer).keep(&peers);
            }
            Event::NeighborDown(peer) if self.neighbors.remove(peer) => {
                self.common.usage.remove(peer);
                self.inbox.neighborhood.send_if_modified(|it| {
                    it.arriving.remove(peer);
                    it.kinds.remove(peer).is_some()
                });
                self.tree.neighbor_down(*peer);
                self.plan_epoch(peer);
                if let Some(link) = self.links.get_mut(peer) {
                    // The peer has given this node up, and gets the rest from its other neighbors.
                    if link.flow != Flow::Blocking && !self.has_quit && link.is_congested(&self.common.peers) {
                        link.set_flow(Flow::Paused, &self.common.peers);
                    }
                    link.flow = Flow::default();
                }
            }
            _ => {}
        }

        self.readers.publish(&event.into());
    }
}

fn is_author(peer: &EndpointId, envelope: &[u8]) -> bool {
    Envelope::claimed_author(envelope).is_some_and(|author| author == peer.as_bytes())
}

/// Releases the neighbors however the task ends, including a runtime shutdown.
impl Drop for GossipDriver {
    fn drop(&mut self) {
        for peer in &self.neighbors {
            self.common.usage.remove(peer);
        }
    }
}
