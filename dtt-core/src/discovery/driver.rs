//! Runs a topic's tracker: its lookups, stores and dials. The topic's task polls it.

use std::{future::poll_fn, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::{self, BoxStream, FuturesUnordered, SelectAll},
};
use iroh::EndpointId;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::{
    announce::StoreJob,
    context::Context,
    dialer::{Dialer, dial_lan_members},
    finder::Finder,
    findings::{Findings, KnownKeeper, PeerKind},
    known_peers::LastContact,
    own_address::own_address,
    proto::{Action, Input, JoinReason, SeenRecord, TopicState, Tracker},
    record_size::with_implied_relays,
    service::Discovery,
    slots::{Slots, Verified},
    timers,
};
use crate::{
    base::{
        clock::{Clock, unix_seconds},
        ids::PeerId,
        now::Now,
        overload::SteppedClock,
        random,
        task::Lane,
        time::{Instant, Timer, timeout},
        token_bucket::TokenBucket,
    },
    dht::{Effort, Found, Urgency},
    gossip::NeighborKind,
    peers::DialPriority,
    stats::FoundBy,
    transport::Poller,
    wire::{GossipRecordContent, MAX_MESSAGE_HASHES, Record, message_hash},
};

/// Messages that may be hashed per second, and at once. The window of the overlap merge holds what comes in a minute at
/// this rate. Messages of faster topics cannot be compared, and hashing them would cost a fifth of a core.
const HASHES_PER_SECOND: f64 = 500.0;
const HASH_BURST: f64 = 2000.0;

pub(crate) struct DiscoveryDriver {
    discovery: Arc<Discovery>,
    timer: Timer,
    me: PeerId,
    clock: Clock,
    steps: SteppedClock,
    tracker: Tracker,
    slots: Slots,
    finder: Finder,
    /// The join of the member that has ended the search. The next record waits for it, so that the record names that member.
    witness_join: OptionFuture<BoxFuture<'static, ()>>,
    lookups: SelectAll<BoxStream<'static, (u64, Found)>>,
    store: OptionFuture<BoxFuture<'static, (u64, bool)>>,
    /// Work in the background. It may find that a peer cannot be reached.
    joins: FuturesUnordered<BoxFuture<'static, Option<EndpointId>>>,
    /// Ends the dials of the joins so far, if this node has a neighbor and its link has no room for more.
    open_joins: CancellationToken,
    dialer: Dialer,
    /// Dials of members on the local network.
    nearby: OptionFuture<BoxFuture<'static, ()>>,
    own_address: BoxStream<'static, ()>,
    gained_network: watch::Receiver<()>,
    /// Held while newcomers can reach neither this node nor a neighbor.
    poller: Option<Poller>,
    budget: TokenBucket<Instant>,
}

impl DiscoveryDriver {
    pub(crate) fn new(discovery: Arc<Discovery>) -> Self {
        let clock = Clock::start();
        let context = &discovery.context;
        let config = &context.config;
        let me = context.me();
        debug_assert_eq!(config.protocol(), context.keys.protocol());

        let wait = config.bootstrap_config().address_wait();
        let dialer = Dialer::new(discovery.clone());
        let mut finder = Finder::default();
        finder.restart(context);

        Self {
            finder,
            witness_join: None.into(),
            tracker: Tracker::new(me, config, random::any(), clock.now()),
            slots: Slots::new(context.keys.clone(), Instant::now()),
            own_address: own_address(context.addresses.as_ref(), config.address_hints(), wait),
            gained_network: context.dht.gained_network(),
            nearby: Some(dial_lan_members(discovery.clone()).boxed()).into(),
            dialer,
            discovery,
            timer: Timer::after(Duration::ZERO),
            poller: None,
            me,
            clock,
            steps: SteppedClock::default(),
            lookups: SelectAll::new(),
            store: None.into(),
            joins: FuturesUnordered::new(),
            open_joins: CancellationToken::new(),
            budget: TokenBucket::new(HASHES_PER_SECOND, HASH_BURST, Instant::now()),
        }
    }

    /// Waits for the next result or deadline, and passes it to the tracker. Cancel-safe.
    pub(crate) async fn step(&mut self) {
        let wanted = self.tracker.next_deadline().map(|at| self.clock.instant(at + self.steps.behind()));
        // A timer that fires a little early is cheaper than one that is set again for every message.
        if self.timer.is_elapsed() || wanted.is_some_and(|wanted| wanted != self.timer.deadline()) {
            self.timer.reset(wanted.unwrap_or_else(|| Instant::now() + timers::IDLE_POLL_INTERVAL));
        }

        tokio::select! {
            Some((slot, found)) = self.lookups.next() => self.found(slot, found),
            Some((slot, stored)) = &mut self.store => {
                self.store = None.into();
                if stored {
                    self.slots.stored(slot);
                }
                self.input(Input::StoreDone { slot, stored });
            }
            Some(failed) = self.joins.next() => {
                if let Some(peer) = failed {
                    self.unreachable(peer);
                }
            }
            () = self.dialer.step() => {}
            Some(()) = &mut self.nearby => self.nearby = None.into(),
            Some(()) = &mut self.witness_join => {
                self.witness_join = None.into();
                self.tracker.set_searching(self.now(), false);
            }
            () = self.discovery.named.notified() => {
                self.finder.members_named(&self.discovery.context);
                self.follow_known_peers();
            }
            () = self.finder.lan_responded(&self.discovery.context) => {}
            Some(()) = self.own_address.next() => {
                self.input(Input::AddressChanged);
                self.discovery.context.known_peers.table().reset_backoff();
                self.dialer.plan();
            }
            Ok(()) = self.gained_network.changed() => self.input(Input::NetworkChanged),
            () = poll_fn(|cx| self.steps.poll(cx)), if !self.tracker.is_paused() => {}
            () = &mut self.timer, if !self.tracker.is_paused() => {
                self.read_epoch();
                self.read_own_link();
                self.tracker.handle_timeout(self.now());
            }
        }
    }

    /// The tracker's timeouts lead to further dials, so its monotonic clock is counted in steps.
    fn now(&self) -> Now {
        let now = self.clock.now();
        Now { mono: now.mono.saturating_sub(self.steps.behind()), ..now }
    }

    /// Gives up everything that would send packets unprompted.
    pub(crate) fn pause(&mut self) {
        self.lookups.clear();
        self.finder.lookups_abandoned();
        self.store = None.into();
        self.joins.clear();
        self.dialer.cancel();
        self.input(Input::Paused);
    }

    /// Ends a pause, or reacts to a change of the network.
    pub(crate) fn resume(&mut self) {
        self.finder.restart(&self.discovery.context);
        self.input(if self.tracker.is_paused() { Input::Resumed } else { Input::NetworkChanged });
        self.dialer.cancel();
        self.discovery.context.known_peers.table().note_new_network();
        self.follow_known_peers();
    }

    /// `None` if nothing has changed since the last call.
    pub(crate) fn take_findings(&mut self) -> Option<&Findings> {
        self.finder.take_changed()
    }

    pub(crate) fn search_began(&mut self) {
        self.witness_join = None.into();
        self.tracker.set_searching(self.now(), true);
    }

    /// `witness`: the member whose word has ended the search, if that member is no neighbor.
    pub(crate) fn search_ended(&mut self, witness: Option<PeerId>) {
        match witness.and_then(|id| EndpointId::from_bytes(&id).ok()) {
            Some(witness) => {
                let discovery = self.discovery.clone();
                self.witness_join = Some(async move { discovery.join_connected(witness).await }.boxed()).into();
            }
            None => self.tracker.set_searching(self.now(), false),
        }
    }

    /// A neighbor has come or gone, and subscribers do not know yet. `is_member` is false for one that lacks the present secret.
    pub(crate) fn remember(&self, peer: EndpointId, is_neighbor: bool, is_member: bool) {
        if is_member {
            self.save_address(peer)
        } else {
            self.discovery.context.known_peers.forget(&peer)
        }
        if let Some(connector) = self.discovery.context.connector.clone().filter(|_| !is_neighbor) {
            if connector.is_connected(&peer) {
                self.discovery.joins.has_left(peer);
            }
            self.joins.push(async move { connector.is_gone(peer).await.then_some(peer) }.boxed());
        }
    }

    /// Enters a new neighbor into the table, before a subscriber can react by closing the node.
    pub(crate) fn add_known_peer(&self, peer: EndpointId) {
        let Context { addresses, connector, known_peers, .. } = &self.discovery.context;
        let topic = self.discovery.context.topic_id().hash();
        let address = match (addresses, connector) {
            (Some(addresses), Some(connector)) => connector.reached(addresses.address_of(peer, &topic)),
            _ => peer.into(),
        };

        let is_leaf = self.discovery.membership.kind_of(&peer).is_leaf();
        let kind = if is_leaf { PeerKind::Leaf } else { PeerKind::FullMember };
        known_peers.update(|table| table.add_neighbor(address, kind, unix_seconds()));
    }

    /// `has_left`: whether the neighbor has said that it leaves the topic.
    pub(crate) fn end_contact(&self, peer: &EndpointId, has_left: bool) {
        let Context { connector, known_peers, .. } = &self.discovery.context;
        let end = match connector {
            _ if has_left => LastContact::Closed,
            Some(connector) if connector.peers().is_responsive(peer) => LastContact::Answered,
            _ => LastContact::Lost,
        };
        known_peers.update(|table| table.remove_neighbor(peer, end, unix_seconds()));
    }

    /// The same change has been applied to the topic's membership.
    pub(crate) fn neighbor_changed(&mut self, peer: &EndpointId, is_neighbor: bool, kind: NeighborKind) {
        tracing::info!(target: "dtt::topic", peer = %peer.fmt_short(), "neighbor {}", if is_neighbor { "up" } else { "down" });
        if is_neighbor {
            self.discovery.joins.neighbor_up(peer);
            self.read_epoch();
            self.tracker.add_neighbor(self.now(), *peer.as_bytes(), kind);
            self.read_own_link();
        } else {
            self.input(Input::NeighborDown(*peer.as_bytes()));
            if !self.tracker.is_joined() {
                self.dialer.note_isolation();
            }
        }
        self.follow_known_peers();
    }

    pub(crate) fn set_keepers(&mut self, keepers: &[KnownKeeper]) {
        self.discovery.context.known_peers.update(|table| table.set_keepers(keepers));
        self.follow_known_peers();
    }

    /// Acts on the present state of the table.
    pub(crate) fn follow_known_peers(&mut self) {
        self.dialer.plan();
        self.finder.set_contacts(self.discovery.context.known_peers.table().contacts(unix_seconds()));
    }

    /// The gossip layer has dropped messages.
    pub(crate) fn lagged(&mut self) {
        self.input(Input::Missed);
    }

    fn unreachable(&mut self, peer: EndpointId) {
        if self.discovery.context.connector.as_ref().is_some_and(|connector| connector.peers().is_lost(&peer)) {
            self.tracker.neighbor_failed(self.now(), *peer.as_bytes());
        }
        self.input(Input::Unreachable(*peer.as_bytes()));
    }

    fn input(&mut self, input: Input) {
        if !matches!(input, Input::Received(_) | Input::Sent(_) | Input::Missed) {
            self.read_epoch();
            self.read_own_link();
        }
        self.tracker.handle(self.now(), input);
    }

    fn read_own_link(&mut self) {
        let Some(connector) = &self.discovery.context.connector else { return };
        let link = connector.peers().own_link().state();
        let has_anchor = link.is_weak && self.discovery.membership.sender().is_ok_and(|sender| sender.has_anchor());
        let spares_link = has_anchor || link.is_full;
        self.tracker.set_own_link(link.is_weak, spares_link);
        if spares_link && self.tracker.is_joined() {
            std::mem::take(&mut self.open_joins).cancel();
        }
    }

    fn read_epoch(&mut self) {
        if let Ok(Some((epoch, since))) = self.discovery.membership.sender().map(|sender| sender.epoch()) {
            self.tracker.set_epoch(self.now(), epoch, since.elapsed());
        }
    }

    /// Saves a neighbor's addresses when it connects, and again when it leaves, since paths change.
    fn save_address(&self, peer: EndpointId) {
        let context = &self.discovery.context;
        let Some(addresses) = context.addresses.clone() else { return };
        let topic = context.topic_id().hash();
        let known_peers = context.known_peers.clone();

        self.in_background(async move {
            let address = addresses.met(peer, &topic).await;
            known_peers.update(|table| table.set_address(address));
        });
    }

    fn in_background(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.joins.push(work.map(|()| None).boxed());
    }

    /// Hashes what was received, for the records and the overlap merge. If more came than the merge could remember,
    /// hashing all of it is not worth the time: then only the last messages count, which the next record names.
    pub(crate) fn hash(&mut self, mut contents: Vec<Bytes>) {
        if !self.budget.try_take(contents.len(), Instant::now()) {
            self.input(Input::Missed);
            contents.drain(..contents.len().saturating_sub(MAX_MESSAGE_HASHES));
        }
        for content in contents {
            self.input(Input::Received(message_hash(&content)));
        }
        self.discovery.samples.set_last_received(self.tracker.last_message_hashes());
    }

    pub(crate) fn found(&mut self, slot: u64, found: Found) {
        self.observe_nat();

        match found {
            Found::Value(value, seq) => {
                self.slots.saw(slot, seq);
                match self.slots.verify(slot, &value, unix_seconds(), Instant::now()) {
                    Verified::New(record) => self.record(slot, &record, true),
                    Verified::Known(record) => self.record(slot, &record, false),
                    Verified::Refused(error) => {
                        self.discovery.counters.refused(error);
                        tracing::debug!(target: "dtt::topic", slot, %error, "value refused");
                    }
                    Verified::Ignored => {}
                }
            }
            Found::End { answered } => {
                self.finder.lookup_ended(answered);
                let counters = &self.discovery.counters;
                let counter = if answered { &counters.lookups_answered } else { &counters.lookups_unanswered };
                counter.add(1);

                if answered && !self.tracker.is_joined() && self.slots.is_hidden(slot) {
                    self.discovery.context.dht.doubt();
                }
                self.input(Input::LookupDone { slot, answered });
            }
        }
    }

    /// Passes on what the DHT's answers have shown, before a record or a join names this node's addresses.
    fn observe_nat(&mut self) {
        let Some((addresses, nat)) = self.discovery.context.addresses.as_ref().and_then(|it| Some((it, it.nat()?)))
        else {
            return;
        };
        nat.observe(self.discovery.context.dht.outside());
        let topic = self.discovery.context.topic_id().hash();
        let polls = nat.is_unreachable()
            && !self.discovery.membership.neighbors().iter().any(|peer| addresses.is_reachable(peer, &topic));
        self.poller = polls.then(|| self.poller.take().unwrap_or_else(|| nat.poller()));
        self.tracker.set_poll_interval(self.poller.as_ref().map(Poller::interval));
    }

    fn record(&mut self, slot: u64, record: &Record, new: bool) {
        let own = record.pub_key() == self.me;
        // A content of another format names no nodes.
        let content: GossipRecordContent = record.content().unwrap_or_default();

        if new {
            tracing::debug!(
                target: "dtt::topic",
                minute = record.unix_minute(),
                publisher = short(&record.pub_key()),
                peers = ?content.peers().map(short).collect::<Vec<String>>(),
                own,
                "record found"
            );

            // The addresses come first: the dial that follows needs them.
            let well_formed = self.discovery.context.addresses.as_ref().is_none_or(|addresses| {
                let extension = record.content_bytes().get(GossipRecordContent::BYTES..).unwrap_or_default();
                let Ok(hints) = self.discovery.context.keys.decode_hints(extension) else { return false };
                addresses.learn(record, &content, with_implied_relays(hints));
                true
            });
            if !own {
                if let Ok(peer) = EndpointId::from_bytes(&record.pub_key()) {
                    self.discovery.context.clear_backoff(&peer);
                }
                self.discovery.counters.accepted();
                self.discovery.counters.hints_malformed.add(u64::from(!well_formed));
            }
        }

        let seen = SeenRecord::new(slot, record, &content);
        self.finder.record_found(&seen);
        if !own && !self.tracker.is_joined() {
            self.discovery.search.found(&seen);
        }
        self.input(Input::Record(seen));
    }

    pub(crate) fn execute(&mut self, on_state: impl Fn(TopicState)) {
        let (sent, more) = self.discovery.samples.take_sent();
        if more || !self.budget.try_take(sent.len(), Instant::now()) {
            self.input(Input::Missed);
        } else {
            for content in &sent {
                self.input(Input::Sent(message_hash(content)));
            }
        }

        while let Some(action) = self.tracker.next_action() {
            match action {
                Action::Lookup { slot } => self.begin_lookup(slot),
                Action::Store { slot, content } => self.begin_store(slot, *content),
                Action::Join { peers, reason } => self.dial(&peers, reason),
                Action::State(state) => {
                    match state {
                        TopicState::LookingUp => continue,
                        TopicState::Joined => {
                            let found_by = self.discovery.joins.take_found();
                            if self.discovery.counters.joined() {
                                self.discovery.context.found.note(found_by);
                            }
                            self.discovery.search.reset();
                        }
                        TopicState::Alone => {
                            self.discovery.counters.alone.add(1);
                        }
                    }
                    tracing::info!(target: "dtt::topic", %state);
                    on_state(state);
                }
            }
        }
    }

    fn begin_lookup(&mut self, slot: u64) {
        self.discovery.counters.lookups.add(1);
        self.finder.lookup_began();

        let now = unix_seconds();
        let is_joined = self.tracker.is_joined();
        let is_urgent = self.slots.looks_up(slot, now) && !is_joined;
        let effort = if is_joined { Effort::Full } else { self.slots.effort(slot, now) };
        if self.tracker.is_misled() {
            self.discovery.context.dht.doubt();
        }

        let place = self.slots.keys(slot).place();
        let urgency = if is_urgent { Urgency::First } else { Urgency::Rest };
        let lane = if is_joined { Lane::Maintenance } else { Lane::Joining };
        let found = self.discovery.context.dht.lookup(place, urgency, effort, lane);
        self.lookups.push(found.map(move |found| (slot, found)).boxed());
    }

    /// Counts the dials that the tracker asks for, and begins their join.
    fn dial(&mut self, peers: &[PeerId], reason: JoinReason) {
        let ids = peers.iter().filter_map(|peer| EndpointId::from_bytes(peer).ok()).collect::<Vec<_>>();
        let counters = &self.discovery.counters;
        let counter = match reason {
            JoinReason::Bootstrap => &counters.dials_bootstrap,
            JoinReason::Bubble => &counters.dials_bubble,
            JoinReason::Overlap => &counters.dials_overlap,
        };
        counters.dialed(counter, ids.len());

        if reason == JoinReason::Bootstrap {
            self.discovery.search.dialed(&ids);
            for id in &ids {
                self.discovery.joins.note_found(*id, FoundBy::Dht);
            }
        }

        tracing::debug!(
            target: "dtt::topic",
            ?reason,
            peers = ?peers.iter().map(short).collect::<Vec<String>>(),
            "dialing"
        );
        self.begin_join(ids, reason);
    }

    fn begin_store(&mut self, slot: u64, content: GossipRecordContent) {
        let place = self.unblocked(slot);
        let (found, mut replaced) = mpsc::unbounded_channel();
        self.lookups.push(stream::poll_fn(move |cx| replaced.poll_recv(cx)).map(move |found| (place, found)).boxed());
        let job = StoreJob {
            discovery: self.discovery.clone(),
            slot: place,
            keys: self.slots.keys(place),
            highest: self.slots.highest(place),
            is_spare: self.tracker.is_storing_spare(),
            content,
            found,
        };
        self.store = Some(async move { (slot, job.run().await) }.boxed()).into();
    }

    /// The slot itself, or another one that newcomers read if a member has blocked it.
    fn unblocked(&mut self, slot: u64) -> u64 {
        let spare = self.discovery.context.keys.slots_at(unix_seconds()).into_iter().filter(|spare| *spare != slot);
        let mut all = std::iter::once(slot).chain(spare);
        all.find(|slot| {
            let highest = self.slots.highest(*slot);
            !self.slots.keys(*slot).is_blocked(highest)
        })
        .unwrap_or(slot)
    }

    fn begin_join(&mut self, mut peers: Vec<EndpointId>, reason: JoinReason) {
        let Ok(sender) = self.discovery.membership.sender() else { return };
        // A weak member would leave this node again, and that loss would cause the next join. Its record also names its anchor.
        if reason != JoinReason::Bootstrap {
            let weak_peers = sender.weak_peers();
            peers.retain(|peer| !weak_peers.contains(peer));
        }
        self.steps.note_activity();
        let limit = self.discovery.context.config.timeouts().join_peer_timeout();

        for peer in &peers {
            if let Some(rest) = self.discovery.supervise(*peer, reason == JoinReason::Bootstrap) {
                self.in_background(self.open_joins.clone().run_until_cancelled_owned(rest).map(drop));
            }
        }

        let dialed = peers.clone();
        let join = async move {
            match timeout(limit, sender.join(peers)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::debug!(target: "dtt::topic", %error, "a join failed"),
                Err(_) => tracing::warn!(target: "dtt::topic", "the gossip layer did not take a join in time"),
            }
        };
        self.in_background(join);
        if reason == JoinReason::Bootstrap {
            self.watch_dials(&dialed);
        }
    }

    /// If a dial fails at once, the next one should not wait.
    fn watch_dials(&self, peers: &[EndpointId]) {
        let Some(connector) = &self.discovery.context.connector else { return };
        for peer in peers.iter().copied() {
            let dial = connector.peers().dial(peer, DialPriority::Waiting);
            let dial = self.open_joins.clone().run_until_cancelled_owned(dial);
            self.joins.push(async move { (dial.await == Some(false)).then_some(peer) }.boxed());
        }
    }
}

/// The beginning of an id, as the logs have it.
fn short(peer: &PeerId) -> String {
    data_encoding::HEXLOWER.encode(&peer[..5])
}
