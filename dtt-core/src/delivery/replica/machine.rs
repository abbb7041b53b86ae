//! The replica's state, the inputs that come from this node itself, and the work that is due at a time.
//!
//! The modules below have the other inputs: messages, both sides of a watch, and the calls that wait.

mod ack_mode;
mod answering;
mod confirming;

mod flow;
mod keepers;
mod leaves;
mod linking;
mod marks;
mod newest;
mod receiving;
mod routing;
mod searching;
mod serving;
mod uploading;
mod values;
mod voided;
mod watching;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use self::{newest::Newest, values::Replay};
use super::{
    catch_up::{CatchUp, Scope, Sources},
    directory::Directory,
    download_reports::DownloadReports,
    index::Index,
    io::{Action, CallId, Demand, Output, Stamp, TableKind, TaskId, UnansweredMessages},
    ledger::{Ledger, Query},
    links::{Link, Links, OpenWant},
    routes::Routes,
    scheduler::{Run, Scheduler},
    search::Search,
    startup::Startup,
    unreceived::Unreceived,
    watchers::Watchers,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        now::Now,
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    config::TopicConfig,
    delivery::timers::{self, ms},
    store::{LogIndex, Store, Stored},
    wire::{
        TopicId,
        v2::{
            Detached,
            replication::{AckMode, Capacity, MAX_AUTHOR_ADDRESS},
        },
    },
};

#[derive(Debug)]
pub(crate) struct Replica {
    index: Index,
    links: Links,
    scheduler: Scheduler,
    watchers: Watchers,
    directory: Directory,
    ledger: Ledger,
    /// When a keeper last seemed to be fetching this node's messages: this leaf's host stored one, or the link was full.
    upload_seen_at: Millis,
    unreceived: Unreceived,
    newest: Newest,
    download_reports: DownloadReports,
    routes: Routes,
    startup: Startup,
    search: Search,
    demand: Demand,
    /// The calls that wait for their answers.
    confirms: BTreeMap<CallId, ConfirmCall>,
    syncs: BTreeMap<CallId, SyncCall>,
    ack_mode: AckMode,
    /// Whether the program has published since it last waited for an acknowledgment.
    has_unawaited_message: bool,
    /// The keepers that are being asked about one message, each with the call that has asked.
    queries: BTreeMap<PeerId, CallId>,
    value_calls: BTreeMap<CallId, CatchUp>,
    replay: Replay,
    /// The catch-ups that end in `HistoryEnd`: for live subscribers, and for readers of the log.
    history: Option<CatchUp>,
    log_history: Option<CatchUp>,
    actions: VecDeque<Action>,

    /// Set if this node is a keeper.
    capacity: Option<Capacity>,
    table: TableKind,
    accepts_unsigned: bool,

    now: Millis,
    /// Turns Unix time into this replica's.
    offset: Millis,
    /// The offset when a peer first accepted this node's clock, and when one last did.
    confirmed_offset: Option<Millis>,
    latest_offset: Option<Millis>,
    run_at: Option<Millis>,
    /// No wait for a gap began before this time, so a node that has stood still gives nothing up for that.
    awake_since: Millis,
    /// When the last neighbor left.
    isolated_since: Option<Millis>,
    /// When this keeper advertises itself next.
    advertise_at: Option<Millis>,
    /// The sessions with fetched messages that wait behind a gap. Other logs can get those only once this log has stored them.
    unadvertised: BTreeSet<SessionId>,

    is_paused: bool,
    /// Whether a member without a log has been seen.
    is_mixed: bool,
    /// Whether this node has a log, and a neighbor that would not pass on all that the log holds or wants.
    has_weaker_neighbor: bool,
    /// Whether this keeper would answer a suspicion. It does so once for each new neighbor, or a member that can never reach it would keep an
    /// idle topic busy.
    may_refute: bool,
    /// Whether a peer has shown that the present session was used before.
    has_conflict: bool,
    /// The dropped session for which live subscribers last got `Lagged`.
    reported_lag: Option<SessionId>,
    /// The number of the last task.
    tasks: u64,
}

/// A call of `confirm`.
#[derive(Debug)]
struct ConfirmCall {
    since: Millis,
    id: SessionId,
    number: u64,
    stores: usize,
    /// `None` until the keepers without a link are asked.
    query: Option<Query>,
}

/// A call of `sync`.
#[derive(Debug)]
struct SyncCall {
    /// `None` if the call waits only for acknowledgments.
    catch_up: Option<CatchUp>,
    since: Millis,
    stamp: Stamp,
    /// The sessions that the call answers for, as far as a keeper's receipt may be missing.
    unstored: UnansweredMessages,
    /// The present session, and those of its messages in the log that no keeper has acknowledged since it has answered the call.
    session: SessionId,
    unacknowledged: Ranges,
    /// Whether a keeper has answered, and has lacked some of them.
    has_met_lacking_keeper: bool,
}

/// The replica's share of a topic's statistics.
#[derive(Debug)]
pub(crate) struct Counts {
    pub(crate) missed: u64,
    pub(crate) contradictions: u64,
    pub(crate) held_back: u64,
    pub(crate) memory_bytes: u64,
    pub(crate) unconfirmed_messages: u64,
    pub(crate) unconfirmed_bytes: u64,
}

impl Replica {
    /// The replica's time begins at 0.
    pub(crate) fn new(
        topic: TopicId,
        key: SigningKey,
        own: SessionId,
        config: &TopicConfig,
        log: Option<Arc<dyn LogIndex>>,
    ) -> Self {
        let delivery = config.delivery();
        let index = Index::new(0, own, delivery, log);
        let capacity = Capacity {
            log_size: config.log().size() as u64,
            keep_secs: config.log().keep().as_secs(),
            max_payload: delivery.max_payload() as u64,
        };
        let required = delivery.keepers().iter().map(|keeper| *keeper.as_bytes()).collect();
        let table = if !delivery.publish_only() {
            TableKind::Whole
        } else if config.values().keys().is_empty() {
            TableKind::OfLeaf
        } else {
            TableKind::Filtered
        };

        Self {
            links: Links::new(own.author, index.has_log(), required),
            scheduler: Scheduler::default(),
            watchers: Watchers::default(),
            directory: Directory::new(topic, key),
            ledger: Ledger::new(config),
            upload_seen_at: 0,
            unreceived: Unreceived::default(),
            newest: Newest::default(),
            download_reports: DownloadReports::default(),
            routes: Routes::default(),
            startup: Startup::new(delivery.history()),
            search: Search::new(),
            demand: Demand::default(),
            confirms: BTreeMap::new(),
            syncs: BTreeMap::new(),
            // A job waits for its first message, and must not spend a round trip on saying so.
            ack_mode: AckMode::Prompt,
            has_unawaited_message: false,
            queries: BTreeMap::new(),
            value_calls: BTreeMap::new(),
            replay: Replay::new(delivery),
            history: index.wants_history().then(|| CatchUp::new(Links::START, Scope::History)),
            log_history: index.has_log().then(|| CatchUp::new(Links::START, Scope::Messages)),
            actions: VecDeque::new(),
            capacity: (index.has_log() && !delivery.publish_only()).then_some(capacity),
            table,
            accepts_unsigned: config.unsigned_messages(),
            now: 0,
            offset: 0,
            confirmed_offset: None,
            latest_offset: None,
            run_at: None,
            awake_since: 0,
            isolated_since: None,
            advertise_at: None,
            unadvertised: BTreeSet::new(),
            is_paused: false,
            is_mixed: !index.has_log(),
            has_weaker_neighbor: false,
            may_refute: false,
            has_conflict: false,
            reported_lag: None,
            tasks: 0,
            index,
        }
    }

    /// Applies an input at a time. Returns its result, and whether the driver has more to do than before.
    pub(crate) fn apply<T>(&mut self, now: Now, input: impl FnOnce(&mut Self) -> T) -> (T, bool) {
        let deadline = self.deadline();
        self.now = ms(now.mono);
        self.offset = self.now - ms(now.unix);
        let result = input(self);
        self.watchers.distribute(&mut self.index);
        // The scheduler takes the changes of a burst together.
        if !self.index.dirty.is_empty() && !self.is_paused {
            self.run_by(self.now + ms(timers::TICK));
        }
        if let Some(interval) = self.index.backlog.interval() {
            self.run_by(self.now + interval);
        }
        if cfg!(debug_assertions) {
            self.assert_invariants();
        }
        (result, !self.actions.is_empty() || !self.index.outputs.is_empty() || self.deadline() < deadline)
    }

    /// An idle link has not changed since it was last checked.
    fn assert_invariants(&self) {
        for (_, link) in self.links.active_remote() {
            link.assert_invariants(self.links.clock());
            if self.is_paused {
                assert!(link.fetch.want.is_none(), "a paused node requests nothing");
                assert!(link.is_neighbor() || link.watch().is_none(), "a paused node watches only its neighbors");
            }
            assert!(!link.is_neighbor() || self.isolated_since.is_none(), "a node with a neighbor is not isolated");
        }
        assert!(!self.is_paused || !self.search.is_running(), "a paused node does not search");
        assert!(self.catch_ups().all(|catch_up| catch_up.since <= self.links.clock()), "no round would count");
        assert!(self.syncs.is_empty() || self.run_at.is_some(), "a call of sync would never end");
    }

    /// When [`Replica::run`] is due.
    pub(crate) fn deadline(&self) -> Duration {
        let due = self.run_at.into_iter().chain(self.index.store.memory.deadline()).min();
        due.map_or(Duration::MAX, |at| Duration::from_millis(at.max(0) as u64))
    }

    /// The time of the last input.
    pub(super) fn elapsed(&self) -> Duration {
        Duration::from_millis(self.now as u64)
    }

    pub(crate) fn take_actions(&mut self) -> VecDeque<Action> {
        std::mem::take(&mut self.actions)
    }

    pub(crate) fn take_outputs(&mut self, most: usize) -> impl Iterator<Item = Output> {
        self.index.outputs.drain(..most.min(self.index.outputs.len()))
    }

    pub(crate) fn own(&self) -> SessionId {
        self.index.own
    }

    pub(crate) fn store(&self) -> &Store {
        &self.index.store
    }

    pub(crate) fn counts(&self) -> Counts {
        let unstored = self.index.store.unstored();
        Counts {
            missed: self.index.missed,
            contradictions: self.index.contradictions,
            held_back: self.index.held_back() as u64,
            memory_bytes: self.index.store.memory.bytes() as u64,
            unconfirmed_messages: unstored.messages,
            unconfirmed_bytes: unstored.bytes,
        }
    }

    // Inputs from this node

    pub(crate) fn publish(&mut self, id: SessionId, number: u64, message: Stored) {
        self.index.publish(self.now, id, number, message);
        self.unreceived.note_published(self.now, number, self.index.backlog.has_neighbors());
        self.note_publication();
        self.note_newest();
        if number == 0 {
            self.share_address();
        }
    }

    /// The bytes of all live messages so far.
    pub(crate) fn carried_bytes(&self) -> u64 {
        self.index.backlog.total
    }

    /// Takes the messages that are retained for a neighbor out of `wanted`.
    pub(crate) fn read_backlog(&self, peer: &PeerId, wanted: &mut BTreeMap<SessionId, Ranges>) -> Vec<Stored> {
        self.index.backlog.read(peer, wanted)
    }

    pub(crate) fn retained_payload(&self, payload: &Detached) -> Option<Bytes> {
        self.index.store.memory.payload(payload).or_else(|| self.index.backlog.payload(payload))
    }

    /// Whether a peer has shown, since the last call, that this node's session was used before.
    pub(crate) fn take_conflict(&mut self) -> bool {
        std::mem::take(&mut self.has_conflict)
    }

    /// Whether this node has published nothing yet, and its first neighbor is about to show if the session was used before.
    pub(crate) fn awaits_first_index(&self) -> bool {
        self.index.window.met == Millis::MAX
            && self.has_neighbors()
            && !self.index.sessions.contains_key(&self.index.own)
    }

    pub(crate) fn set_address(&mut self, address: Vec<u8>) {
        self.directory.address = address;
        self.share_address();
        self.run_by(self.now);
    }

    fn share_address(&mut self) {
        if self.directory.address.len() <= MAX_AUTHOR_ADDRESS
            && let Some(own) = self.index.sessions.get_mut(&self.index.own)
        {
            own.address.clone_from(&self.directory.address);
        }
    }

    /// Where an author is, as its Haves have said.
    pub(crate) fn address_of(&self, author: &PeerId) -> Option<Vec<u8>> {
        self.index.address_of(*author)
    }

    /// A paused node watches its neighbors, but requests nothing, dials nobody and gives nothing up.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        self.awake_since = self.now + if self.has_neighbors() { 0 } else { ms(timers::RESUME_WAIT) };
        self.run_by(self.now);
        if !is_paused {
            return;
        }
        self.end_search(None);
        for peer in Vec::from_iter(self.links.by_peer.active().map(|(peer, _)| *peer)) {
            self.cancel_want(&peer);
        }
        for peer in self.links.peers(|link| !link.is_neighbor()) {
            self.restart(peer);
        }
        self.answer_confirms();
    }

    /// The log has committed, trimmed, reloaded or found damage.
    pub(crate) fn log_changed(&mut self) {
        let Some(log) = &self.index.store.log else { return };
        let changes = log.take_changes();
        self.index.follow_disk(self.now);
        self.index.forget_written();
        self.advertise_stored(&changes.sessions);
        if let Some(offset) = self.confirmed_offset {
            self.index.read_horizon(self.now, offset);
            for id in changes.sessions {
                self.index.import(self.now, offset, id);
            }
        }
        if changes.has_damage {
            self.reconcile_again();
            self.visit_keepers();
        }
        self.tell_caught_up();
    }

    // What is due

    pub(crate) fn run(&mut self) {
        let now = self.now;
        self.index.follow_disk(self.now);
        let is_blocked = self.is_paused || self.index.waits_for_disk();
        let has_stood_still = self.run_at.take().is_some_and(|at| now > at + ms(timers::MAX_TICK_DELAY));
        if is_blocked || has_stood_still {
            self.awake_since = self.awake_since.max(now);
        }

        self.index.store.memory.trim(now);
        for (peer, flow) in self.index.backlog.run(now) {
            self.actions.push_back(Action::Flow(peer, flow));
        }

        self.run_search();
        if !self.is_paused {
            self.advertise();
            self.link_to_sources();
            self.link_to_marked_keepers();
        }
        if self.startup.run(now, &mut self.index, &self.links, self.search.is_running()) {
            self.run_by(now + ms(timers::TICK));
        }

        if !is_blocked {
            self.schedule();
            self.end_live_history();
        }
        // These answers say that the log has caught up.
        if !is_blocked && !self.index.skips_log {
            self.end_log_history();
            self.answer_syncs();
        }
        self.answer_confirms();
        self.answer_value_calls();
        if let Some(at) = self.catch_ups().filter_map(CatchUp::deadline).filter(|at| now < *at).min() {
            self.run_by(at);
        }

        self.send_ack_mode();
        self.begin_rounds();
        self.tell_caught_up();

        // The next run sees whether the disk has recovered, or whether a silent peer is still waited for.
        let waits_for_disk = is_blocked && !self.is_paused;
        let has_open_calls = !self.confirms.is_empty() || !self.syncs.is_empty();
        let is_waiting = waits_for_disk || has_open_calls;
        if is_waiting {
            self.run_by(now + ms(timers::REVISIT_INTERVAL));
        }

        self.maintain_links();
        self.links.set_idle_aside();
    }

    fn scheduler_run(&mut self) -> Run<'_> {
        Run {
            scheduler: &mut self.scheduler,
            index: &mut self.index,
            links: &mut self.links,
            directory: &self.directory,
            routes: &self.routes,
            now: self.now,
            offset: self.offset,
            awake_since: self.awake_since,
            is_mixed: self.is_mixed,
            is_searching: self.search.is_running(),
        }
    }

    fn schedule(&mut self) {
        for (peer, sessions) in self.scheduler_run().run() {
            self.begin_want(peer, sessions);
        }
        let retries = self.links.active().filter_map(|link| link.fetch.retry_at);
        let has_queue = |link: &&Link| link.fetch.want.is_none() && !link.fetch.queue.is_empty();
        let backoffs = self.links.active().filter(has_queue).map(|link| link.fetch.want_at);
        if let Some(at) = retries.chain(backoffs).chain(self.scheduler.deadline()).min() {
            self.run_by(at);
        }
    }

    fn begin_want(&mut self, peer: PeerId, sessions: BTreeMap<SessionId, Ranges>) {
        let task = self.new_task(peer);
        let link = self.links.open(peer);
        if !link.is_neighbor() {
            probe::reached(if peer == self.index.own.author { "fetched_locally" } else { "fetched_far" });
        }
        link.fetch.want = Some(OpenWant { number: task.number, sessions: sessions.clone(), has_progress: false });
        let timeout = timers::WANT_TIMEOUT.delay(link.fetch.timeouts);
        self.actions.push_back(Action::Want { task, sessions, timeout });
    }

    fn cancel_want(&mut self, peer: &PeerId) {
        if let Some(want) = self.links.get_mut(peer).and_then(|link| link.fetch.want.take()) {
            self.actions.push_back(Action::Cancel(want.number));
            for id in want.sessions.into_keys() {
                self.index.touch(id);
            }
        }
    }

    /// Reads the log's sessions. Their times need a wall clock, so this waits for the first peer, which has checked the clock.
    fn load(&mut self) {
        if self.confirmed_offset.is_none() {
            self.confirmed_offset = Some(self.offset);
            self.index.load(self.now, self.offset);
        }
    }

    fn evict(&mut self) {
        for id in self.index.evict(self.now, |id| self.watchers.is_unsent(id)) {
            for link in self.links.active_mut() {
                link.fetch.offers.remove(&id);
            }
        }
    }

    /// Every catch-up that is under way.
    fn catch_ups(&self) -> impl Iterator<Item = &CatchUp> {
        self.message_catch_ups().chain(self.value_calls.values()).chain(self.replay.observed())
    }

    fn message_catch_ups(&self) -> impl Iterator<Item = &CatchUp> {
        let syncs = self.syncs.values().filter_map(|sync| sync.catch_up.as_ref());
        self.history.iter().chain(&self.log_history).chain(syncs)
    }

    fn sources(&self) -> Sources<'_> {
        Sources {
            now: self.now,
            is_keeper: self.is_keeper(),
            has_caught_up_before: self.is_keeper()
                && self.index.store.log.as_ref().is_some_and(|log| log.has_caught_up_on_values()),
            needs_keeper: self.needs_keeper(),
            table: self.table,
            reads_values: !matches!(self.replay, Replay::NotBegun),
            relies_on_host: self.keeping_host().is_some(),
            links: &self.links,
            directory: &self.directory,
            is_searching: self.search.is_running(),
            is_history_short: self.startup.is_short(&self.index, &self.links),
            is_paused: self.is_paused,
        }
    }

    fn new_task(&mut self, peer: PeerId) -> TaskId {
        self.tasks += 1;
        TaskId { peer, number: self.tasks }
    }

    fn has_neighbors(&self) -> bool {
        self.links.any_remote(|link| link.is_neighbor())
    }

    /// A time by the wall clock as the first peer accepted it. Later steps of the clock do not count.
    fn to_unix(&self, at: Millis) -> Millis {
        at - self.confirmed_offset.unwrap_or(self.offset)
    }

    fn run_by(&mut self, at: Millis) {
        self.run_at = Some(self.run_at.map_or(at, |due| due.min(at)));
    }
}

#[cfg(any(test, feature = "fuzzing"))]
impl Replica {
    /// How many sessions the index has.
    #[cfg(test)]
    pub(crate) fn session_count(&self) -> usize {
        self.index.sessions.len()
    }

    /// Has the next run visit every active session. Right after a run, a test checks with this that the scheduler has overlooked no work.
    pub(crate) fn rescan(&mut self) {
        self.index.dirty.extend(self.index.active.iter().copied());
    }
}
