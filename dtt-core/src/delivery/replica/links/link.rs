//! One link. Only the transitions in this file change its state, and each state owns the data that ends with it.

use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

use super::{
    ack::Ack,
    fetch::Fetch,
    reasons::{Reason, Reasons},
};
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::{
        replica::io::{Stamp, TableKind},
        timers::{self, ms},
    },
    gossip::NeighborKind,
    wire::v2::replication::{AckMode, Capacity, Hello, Route, SearchStatus},
};

#[derive(Debug, Default)]
pub(crate) struct Link {
    state: State,
    reasons: Reasons,
    /// When a gap or a call last waited for the peer.
    needed_at: Option<Millis>,
    kind: NeighborKind,
    /// When the peer was a source of catch-ups even without a log: as a neighbor, or as a member that the search has reached.
    source: Option<RangeInclusive<Stamp>>,
    profile: Profile,
    /// Changes when the link fails or begins anew, since its next watches may reach another process.
    generation: Stamp,
    rounds: Rounds,
    values: ValueRounds,
    /// When a watch last failed before the peer had reconciled, unless the peer has responded since.
    failed_at: Stamp,
    pub(crate) fetch: Fetch,
}

#[derive(Debug)]
enum State {
    /// The next watch is due at once, or after the backoff of an outage.
    Waiting(Option<Outage>),
    Dialing(Watch, Option<Outage>),
    Reconciling(Watch),
    Reconciled(Watch, Millis),
    /// The link to this node's own log.
    Local,
}

impl Default for State {
    fn default() -> Self {
        Self::Waiting(None)
    }
}

/// What lasts as long as one watch of the peer's messages. The next watch may reach another log.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    pub(crate) number: u64,
    pub(crate) requested_at: Option<Millis>,
    /// When the round began that is under way.
    pub(crate) round: Option<Stamp>,
    /// The watch acknowledges this node's sessions from this one on. `None` until the request is made.
    pub(crate) own_from: Option<u64>,
    /// Whether it leaves out earlier sessions that lack a keeper's receipt, because the peer was not known to be a keeper.
    pub(crate) omits_receipts: bool,
    pub(crate) acks: BTreeMap<SessionId, Ack>,
    /// See [`Link::only_relays`]. The peer's Haves state it.
    pub(crate) only_relays: bool,
    /// The mode that the peer was last sent.
    pub(crate) ack_mode: AckMode,
    pub(crate) upload: Upload,
    /// Whether it began before the peer became a neighbor, and has to be renewed when it has reconciled.
    pub(crate) is_provisional: bool,
    /// Whether the log had no message of this node when the request was made.
    pub(crate) has_nothing_to_upload: bool,
    /// Whether the peer's disk is full, so that it downloads messages without settling them.
    pub(crate) skips_log: bool,
    /// The late sessions that are on their way to the peer.
    pub(crate) routes: BTreeMap<SessionId, Route>,
}

/// The watches that have ended since the peer last responded.
#[derive(Debug, Clone, Copy)]
struct Outage {
    first_at: Millis,
    last_at: Millis,
    last: WatchEnd,
}

/// Every watch ends after some time, so the end of a reconciled one is no failure yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WatchEnd {
    /// The watch of the peer's values goes on. A closing peer still hands values over.
    OfMessages,
    OfBoth,
    /// The peer had not reconciled.
    Failure,
}

/// What the peer's last Hello has said.
#[derive(Debug, Default)]
struct Profile {
    keeper: Option<Capacity>,
    accepts_unsigned: bool,
    forgotten_at: Option<Millis>,
}

/// The rounds of messages that the peer has completed. They outlast a watch that this node renews.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    /// When the latest one began.
    answered: Stamp,
    /// When the first one ended.
    pub(crate) met_at: Stamp,
    /// What the peer last said of its search, and when.
    pub(crate) search: Option<(Millis, SearchStatus)>,
    /// Whether one came after the peer's search.
    pub(crate) has_searched: bool,
}

/// The rounds of values that the peer has completed in this generation.
#[derive(Debug, Default)]
struct ValueRounds {
    /// When the latest one began.
    answered: Stamp,
    table: TableKind,
}

/// How far the watch of a peer has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkState {
    Dialing,
    /// The peer has responded, and is sending the entries in which the two indexes differ.
    Reconciling,
    /// This node knows the peer's index, and follows its changes.
    Reconciled,
    /// The last watch has failed. No answer waits for the peer until it responds again.
    Unreachable,
}

/// What a round reconciles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    Messages,
    Values,
}

/// Whether a keeper has taken all of this node's messages that this node's log holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Upload {
    /// The peer is no keeper, or will not say so.
    #[default]
    Untracked,
    Awaited,
    Complete,
}

/// Transitions.
impl Link {
    pub(super) fn new(generation: Stamp) -> Self {
        Self { generation, ..Self::default() }
    }

    pub(super) fn local() -> Self {
        Self { state: State::Local, ..Self::default() }
    }

    pub(crate) fn dial(&mut self, number: u64, round: Stamp) {
        if let State::Waiting(outage) = self.state {
            self.state = State::Dialing(Watch { number, round: Some(round), ..Watch::default() }, outage);
        }
    }

    /// The peer has responded to the present watch.
    pub(crate) fn connect(&mut self, stamp: Stamp, hello: &Hello, forgotten_at: Option<Millis>) {
        let Some(mut watch) = self.watch_mut().map(std::mem::take) else { return };
        self.profile = Profile { keeper: hello.keeper, accepts_unsigned: hello.accepts_unsigned, forgotten_at };
        self.failed_at = 0;
        self.fetch.allow_another_try();
        if self.reasons.contains(Reason::Search) {
            self.become_source(stamp);
        }
        watch.upload = match self.is_keeper() {
            true if hello.sends_caught_up => Upload::Awaited,
            true if watch.has_nothing_to_upload => Upload::Complete,
            _ => Upload::Untracked,
        };
        self.state = State::Reconciling(watch);
    }

    /// The peer has completed the round of messages that is under way, if there is one.
    pub(crate) fn end_round(&mut self, now: Millis, stamp: Stamp, search: Option<SearchStatus>) {
        let Some(round) = self.watch_mut().and_then(|watch| watch.round.take()) else { return };
        self.rounds.answered = self.rounds.answered.max(round);
        // A responder begins a later round only when its search has ended.
        self.rounds.has_searched = self.is_reconciled() || search != Some(SearchStatus::Running);
        self.rounds.search = search.map(|status| (now, status));
        if self.rounds.met_at == 0 {
            self.rounds.met_at = stamp;
        }
        if let State::Dialing(watch, _) | State::Reconciling(watch) = &mut self.state {
            self.state = State::Reconciled(std::mem::take(watch), now);
            self.reasons.remove(Reason::Search);
            self.reasons.remove(Reason::Visit);
            self.needed_at = Some(now);
        }
    }

    pub(crate) fn end_round_of_values(&mut self, round: Stamp, table: TableKind) {
        self.values.table = table;
        self.values.answered = self.values.answered.max(round);
    }

    /// The watch of the peer's messages has ended, or is given up.
    pub(super) fn back_off(&mut self, now: Millis, stamp: Stamp) {
        let last = if self.is_reconciled() { WatchEnd::OfMessages } else { WatchEnd::Failure };
        let first_at = self.outage().map_or(now, |outage| outage.first_at);
        self.state = State::Waiting(Some(Outage { first_at, last_at: now, last }));
        self.rounds = Rounds::default();
        self.reasons.remove(Reason::Search);
        if last == WatchEnd::Failure {
            self.begin_generation(stamp);
            self.failed_at = stamp;
        }
    }

    /// Ends the watch of the peer's messages, and any backoff. Returns the watch's number.
    pub(super) fn renew(&mut self) -> Option<u64> {
        let number = self.watch_number();
        self.state = State::Waiting(None);
        number
    }

    /// Forgets the peer's answers, and ends the watch of its values.
    pub(super) fn begin_generation(&mut self, stamp: Stamp) {
        self.generation = stamp;
        self.rounds = Rounds::default();
        self.values = ValueRounds::default();
        if let State::Waiting(Some(outage)) | State::Dialing(_, Some(outage)) = &mut self.state
            && outage.last == WatchEnd::OfMessages
        {
            outage.last = WatchEnd::OfBoth;
        }
    }

    /// A link that waits goes on as after its first failure.
    pub(crate) fn shorten_backoff(&mut self) {
        if let State::Waiting(Some(outage)) = &mut self.state {
            outage.first_at = outage.last_at;
        }
    }

    /// The failure detector's verdict counts as a failed dial.
    pub(crate) fn declare_dead(&mut self, stamp: Stamp) {
        self.failed_at = stamp;
    }

    /// Another process of the peer has answered, so the failures of its earlier process no longer count.
    pub(crate) fn declare_alive(&mut self) {
        self.failed_at = 0;
    }

    pub(crate) fn become_neighbor(&mut self, stamp: Stamp) {
        self.reasons.insert(Reason::Neighbor);
        self.become_source(stamp);
    }

    fn become_source(&mut self, stamp: Stamp) {
        let since = self.source.as_ref().map_or(stamp, |source| *source.start());
        self.source = Some(since..=Stamp::MAX);
    }

    /// The peer stays a source of the catch-ups that have begun by now.
    pub(crate) fn end_neighborhood(&mut self, stamp: Stamp) {
        self.reasons.remove(Reason::Neighbor);
        self.kind = NeighborKind::default();
        self.source = self.source.as_ref().map(|source| *source.start()..=stamp);
    }

    pub(crate) fn set_kind(&mut self, kind: NeighborKind) {
        self.kind = kind;
    }

    /// Keeps the link open for one of the reasons that a reconciliation ends.
    pub(crate) fn await_reconciliation(&mut self, reason: Reason) {
        debug_assert!(matches!(reason, Reason::Search | Reason::Visit));
        if !self.is_reconciled() {
            self.reasons.insert(reason);
        }
    }

    pub(crate) fn need(&mut self, now: Millis) {
        self.needed_at = Some(now);
    }

    /// The peer was asked for these numbers, and has not sent them.
    pub(crate) fn fail(&mut self, now: Millis, id: SessionId, numbers: &Ranges) {
        let offer = self.fetch.offers.entry(id).or_default();
        offer.failed = offer.failed.with(numbers);
        // Memory does not get back what it has dropped, but a disk or a rate limit recovers.
        let may_be_logged = !numbers.without(&offer.unlogged).is_empty();
        if self.is_keeper() && may_be_logged {
            self.fetch.retry_at.get_or_insert(now + ms(timers::OFFER_BACKOFF.delay(self.fetch.retries)));
        }
    }
}

/// The state.
impl Link {
    pub(crate) fn state(&self) -> LinkState {
        match self.state {
            State::Reconciling(_) => LinkState::Reconciling,
            State::Reconciled(..) | State::Local => LinkState::Reconciled,
            State::Waiting(outage) | State::Dialing(_, outage) => match outage {
                // Only a keeper is waited for until its next watch has ended too.
                Some(outage) if outage.last == WatchEnd::Failure || !self.is_keeper() => LinkState::Unreachable,
                _ => LinkState::Dialing,
            },
        }
    }

    /// Whether the peer has yet to say what it holds, and has not failed to.
    pub(crate) fn is_connecting(&self) -> bool {
        matches!(self.state(), LinkState::Dialing | LinkState::Reconciling)
    }

    /// Whether a neighbor's index is still to come. On a congested path, a watch that has timed out says nothing about the neighbor.
    pub(crate) fn is_meeting(&self, now: Millis) -> bool {
        let is_held_up = !self.is_reconciled() && self.fetch.path.is_congested(now);
        self.is_neighbor() && (self.is_connecting() || is_held_up)
    }

    /// Whether the peer has responded to the present watch.
    pub(crate) fn is_connected(&self) -> bool {
        matches!(self.state(), LinkState::Reconciling | LinkState::Reconciled)
    }

    pub(crate) fn is_reconciled(&self) -> bool {
        self.state() == LinkState::Reconciled
    }

    pub(crate) fn reconciled_at(&self) -> Option<Millis> {
        if let State::Reconciled(_, at) = self.state { Some(at) } else { None }
    }

    pub(crate) fn watch(&self) -> Option<&Watch> {
        match &self.state {
            State::Dialing(watch, _) | State::Reconciling(watch) | State::Reconciled(watch, _) => Some(watch),
            State::Waiting(_) | State::Local => None,
        }
    }

    pub(crate) fn watch_mut(&mut self) -> Option<&mut Watch> {
        match &mut self.state {
            State::Dialing(watch, _) | State::Reconciling(watch) | State::Reconciled(watch, _) => Some(watch),
            State::Waiting(_) | State::Local => None,
        }
    }

    pub(crate) fn watch_number(&self) -> Option<u64> {
        self.watch().map(|watch| watch.number)
    }

    pub(crate) fn is_in_round(&self) -> bool {
        self.watch().is_some_and(|watch| watch.round.is_some())
    }

    pub(crate) fn ack(&self, id: &SessionId) -> Option<&Ack> {
        self.watch()?.acks.get(id)
    }

    /// Whether the peer has responded to a watch that does not acknowledge this session.
    pub(crate) fn omits_acks_of(&self, session: u64) -> bool {
        self.is_connected() && self.watch().is_some_and(|watch| watch.own_from > Some(session))
    }

    /// Whether the peer is known to take a session of this node. An acknowledgment shows that too, whatever its Hello has said.
    pub(crate) fn accepts(&self, id: &SessionId) -> bool {
        id.signed || self.profile.accepts_unsigned || self.ack(id).is_some()
    }

    pub(crate) fn upload(&self) -> Upload {
        self.watch().map_or(Upload::Untracked, |watch| watch.upload)
    }

    fn outage(&self) -> Option<Outage> {
        if let State::Waiting(outage) | State::Dialing(_, outage) = self.state { outage } else { None }
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.outage().is_some()
    }

    pub(crate) fn carries_only_values(&self) -> bool {
        self.outage().is_some_and(|outage| outage.last == WatchEnd::OfMessages)
    }

    /// When the next watch may begin.
    pub(crate) fn watch_at(&self, now: Millis) -> Millis {
        let Some(Outage { first_at, last_at, .. }) = self.outage() else { return now };
        let delay = timers::LINK_BACKOFF.after_failing_for(Duration::from_millis((last_at - first_at) as u64 / 4));
        let is_urgent = self.is_neighbor() || self.is_needed(now);
        last_at + ms(if is_urgent { delay.min(timers::URGENT_LINK_BACKOFF) } else { delay })
    }

    pub(crate) fn assert_invariants(&self, clock: Stamp) {
        let latest = self.rounds.answered.max(self.values.answered).max(self.generation).max(self.failed_at);
        assert!(latest <= clock, "a stamp of the future would answer a later call: {self:?}");
        if self.is_neighbor() {
            assert!(self.source_for(clock).is_some(), "each neighbor is a source: {self:?}");
        } else {
            assert_eq!(self.kind, NeighborKind::default(), "only a neighbor has a kind");
        }
        let awaits_reconciliation = self.reasons.contains(Reason::Search) || self.reasons.contains(Reason::Visit);
        assert!(!awaits_reconciliation || !self.is_reconciled(), "the link would never close: {self:?}");
        assert!(!self.is_failing() || !self.rounds.has_searched, "an outage takes the answers back: {self:?}");
        assert!(self.upload() == Upload::Untracked || self.is_keeper(), "only a keeper takes an upload: {self:?}");
        assert!(self.fetch.backlog.len() <= self.fetch.claims.len(), "the backlog is a part of the claims");
    }
}

/// The peer.
impl Link {
    pub(crate) fn stored_reasons(&self) -> Reasons {
        self.reasons
    }

    pub(crate) fn is_neighbor(&self) -> bool {
        self.reasons.contains(Reason::Neighbor)
    }

    pub(crate) fn is_needed(&self, now: Millis) -> bool {
        self.needed_at.is_some_and(|at| now < at + ms(timers::LINK_LINGER))
    }

    pub(crate) fn kind(&self) -> NeighborKind {
        self.kind
    }

    /// Whether the peer is a neighbor that acknowledges nothing.
    pub(crate) fn is_leaf(&self) -> bool {
        self.kind.is_leaf()
    }

    /// Whether the peer has reconciled, and could acknowledge anything. A peer that is no neighbor may be a leaf.
    pub(crate) fn can_acknowledge(&self) -> bool {
        let is_full_neighbor = self.is_neighbor() && !self.is_leaf();
        self.is_reconciled() && (self.is_keeper() || is_full_neighbor)
    }

    /// Whether the peer's program reads nothing, so that the peer only passes confirmations on.
    pub(crate) fn only_relays(&self) -> bool {
        self.watch().is_some_and(|watch| watch.only_relays)
    }

    pub(crate) fn capacity(&self) -> Option<Capacity> {
        self.profile.keeper
    }

    pub(crate) fn is_keeper(&self) -> bool {
        self.profile.keeper.is_some()
    }

    /// Whether the peer is being dialed or is reconciling, and is not known to lack a log.
    pub(crate) fn may_be_keeper(&self) -> bool {
        self.is_connecting() && (self.is_keeper() || self.rounds.met_at == 0)
    }

    /// When the newest session published that the peer has dropped, if this node has never heard of that session.
    pub(crate) fn forgotten_at(&self) -> Option<Millis> {
        self.profile.forgotten_at
    }

    /// Whether the peer is a leaf of this node that takes no messages, has reconciled, and has not failed since.
    pub(crate) fn is_healthy_leaf(&self) -> bool {
        let is_leaf = self.kind == NeighborKind::Leaf && !self.is_keeper();
        is_leaf && self.is_reconciled() && self.fetch.strikes == 0 && self.fetch.timeouts == 0
    }

    pub(super) fn is_idle(&self) -> bool {
        self.is_healthy_leaf() && self.rounds.has_searched && !self.is_in_round() && self.fetch.is_idle()
    }

    pub(crate) fn generation(&self) -> Stamp {
        self.generation
    }

    pub(crate) fn rounds(&self) -> &Rounds {
        &self.rounds
    }

    /// Since when the peer is a source, with or without a log, of a catch-up that began at this stamp.
    pub(crate) fn source_for(&self, began: Stamp) -> Option<Stamp> {
        self.source.as_ref().filter(|source| began <= *source.end()).map(|source| *source.start())
    }

    /// When the latest round began that the peer has completed.
    pub(crate) fn answered(&self, subject: Subject) -> Stamp {
        match subject {
            Subject::Messages => self.rounds.answered,
            Subject::Values => self.values.answered,
        }
    }

    /// A newcomer's answer counts only when its own search has ended.
    pub(crate) fn has_answered(&self, subject: Subject, since: Stamp) -> bool {
        self.rounds.has_searched && self.answered(subject) >= since
    }

    /// Whether this keeper's log differs from the logs of the other keepers for which this holds.
    ///
    /// A keeper may restart with its log and a new node id, while the link to its killed process still seems to work. But a log is open
    /// in one process at a time. So keepers have separate logs if each one has answered a round that began after all of them were met.
    pub(crate) fn has_separate_log(&self, newest_keeper_met_at: Stamp) -> bool {
        self.is_keeper() && self.rounds.met_at > 0 && self.rounds.answered >= newest_keeper_met_at
    }

    /// Whether the peer has answered both before and after this stamp.
    pub(crate) fn was_running_at(&self, stamp: Stamp) -> bool {
        (1..=stamp).contains(&self.rounds.met_at) && self.rounds.answered >= stamp
    }

    /// What the peer's last round of values has covered. A keeper whose disk fails acknowledges as little as a leaf, but has all values.
    pub(crate) fn table(&self) -> TableKind {
        if self.is_keeper() { TableKind::Whole } else { self.values.table }
    }

    pub(crate) fn has_failed(&self, since: Stamp) -> bool {
        self.failed_at >= since
    }

    /// Those of the `wanted` numbers that the peer is worth asking for.
    pub(crate) fn offered(&self, id: &SessionId, wanted: &Ranges) -> Ranges {
        match self.fetch.offers.get(id) {
            _ if self.is_failing() => Ranges::default(),
            Some(offer) => wanted.within(&offer.held).without(&offer.failed),
            None => Ranges::default(),
        }
    }

    pub(crate) fn has_route(&self, id: &SessionId) -> bool {
        self.watch().is_some_and(|watch| watch.routes.contains_key(id))
    }

    /// The peer's route for a session, unless the peer has gone past this number and cannot send that message.
    pub(crate) fn route_to(&self, id: &SessionId, number: u64) -> Option<Route> {
        let route = self.watch()?.routes.get(id)?;
        let has_passed = self.fetch.offers.get(id).is_some_and(|offer| offer.settled > number);
        let is_useful = !has_passed || self.has_promised(id, &Ranges::of(number, number.saturating_add(1)));
        (is_useful && self.fetch.is_credible()).then_some(*route)
    }

    /// Whether the peer has published this session, and has said that it holds any of these numbers.
    pub(crate) fn is_uploading(&self, id: &SessionId, numbers: &Ranges) -> bool {
        self.fetch.offers.get(id).is_some_and(|offer| offer.is_own) && self.has_promised(id, numbers)
    }

    /// Whether the peer has said that it holds any of these numbers, and has not taken that back.
    pub(crate) fn has_promised(&self, id: &SessionId, numbers: &Ranges) -> bool {
        !self.offered(id, numbers).is_empty()
    }
}
