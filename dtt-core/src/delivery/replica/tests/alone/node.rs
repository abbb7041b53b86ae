//! One replica that runs at its deadlines, against peers that a test plays. It keeps a trace of all that the replica does.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::fixtures::*;
use crate::{
    SyncOutcome, TopicConfig,
    base::now::Now,
    delivery::{
        harness::MemoryLog,
        replica::{
            Action, Arrival, CallId, Departure, Replica, SearchEvent, TaskId, UnansweredMessages, Verified, WantEnd,
        },
    },
    gossip::Flow,
    wire::v2::replication::{Capacity, Hello, SearchStatus, Update, Watch, WatchRequest},
};

pub(super) const PLAIN: Hello = Hello {
    keeper: None,
    forgotten: None,
    sends_caught_up: false,
    takes_ack_mode: true,
    reports_downloads: false,
    accepts_unsigned: false,
};
pub(super) const KEEPER: Hello = Hello { keeper: Some(Capacity::UNLIMITED), ..PLAIN };

/// The search of a member that has long been there.
pub(super) const ESTABLISHED: SearchStatus = SearchStatus::Ended { age_ms: 3_600_000, has_reached_dht: true };

pub(super) struct Node {
    pub(super) replica: Replica,
    pub(super) log: Option<Arc<MemoryLog>>,
    /// The replica's time, and the one from which a test counts.
    now: Millis,
    origin: Millis,
    /// How far the wall clock has stepped.
    pub(super) clock_step: Millis,
    trace: Vec<String>,
    /// The last watch and the last Want to each peer.
    watches: BTreeMap<u8, (TaskId, bool)>,
    wants: BTreeMap<u8, (TaskId, BTreeMap<SessionId, Ranges>, Duration)>,
    /// The last question about one message to each keeper. If `None`, the keepers give no answer to those.
    pub(super) queries: Option<BTreeMap<u8, TaskId>>,
    keepers: BTreeMap<u8, bool>,
    tasks: BTreeMap<u64, String>,
    /// What each call of `sync` answers for.
    outboxes: BTreeMap<u64, UnansweredMessages>,
    pub(super) flows: Vec<(u8, Flow)>,
    pub(super) addresses: Vec<(u8, Vec<u8>)>,
}

impl Node {
    /// It has no neighbor yet.
    pub(super) fn alone(delivery: DeliveryConfig, log: Option<Arc<MemoryLog>>) -> Self {
        let config = TopicConfig::builder().delivery(delivery).build();
        Self {
            replica: Replica::new(topic(), key(0), session(0), &config, log.clone().map(|log| log as _)),
            log,
            now: 0,
            origin: 0,
            clock_step: 0,
            trace: Vec::new(),
            watches: BTreeMap::new(),
            wants: BTreeMap::new(),
            queries: None,
            keepers: BTreeMap::new(),
            tasks: BTreeMap::new(),
            outboxes: BTreeMap::new(),
            flows: Vec::new(),
            addresses: Vec::new(),
        }
    }

    /// Peer 1 has been its neighbor for 10 s. The test's time begins then.
    pub(super) fn joined(delivery: DeliveryConfig, log: Option<Arc<MemoryLog>>, neighbor: Hello) -> Self {
        let mut node = Self::alone(delivery, log);
        node.meet(1, neighbor);
        node.until(10_000);
        node.commit();
        node.restart_time();
        node
    }

    /// Neither it nor its neighbor has a log.
    pub(super) fn plain() -> Self {
        Self::joined(defaults(), None, PLAIN)
    }

    /// Both are keepers.
    pub(super) fn keeper() -> Self {
        Self::joined(defaults(), Some(new_log()), KEEPER)
    }

    /// Counts the time from 0 again, with an empty trace.
    pub(super) fn restart_time(&mut self) {
        self.origin = self.now;
        self.trace.clear();
    }

    pub(super) fn unix_ms(&self) -> u64 {
        (EPOCH + self.now + self.clock_step) as u64
    }

    /// Gives the replica an input, and runs nothing. Also returns whether its driver has more to do.
    pub(super) fn apply<T>(&mut self, input: impl FnOnce(&mut Replica) -> T) -> (T, bool) {
        if let Some(log) = &self.log {
            log.set_time(self.unix_ms() as Millis);
        }
        let now = Now { mono: Duration::from_millis(self.now as u64), unix: Duration::from_millis(self.unix_ms()) };
        let result = self.replica.apply(now, input);
        let mut entries: Vec<String> = self.replica.take_outputs(usize::MAX).map(output_text).collect();
        for action in self.replica.take_actions() {
            entries.extend(self.carry_out(action));
        }
        let time = self.now - self.origin;
        self.trace.extend(entries.into_iter().map(|entry| format!("{time} {entry}")));
        result
    }

    /// Gives the replica an input, and runs it if that is due.
    pub(super) fn input<T>(&mut self, input: impl FnOnce(&mut Replica) -> T) -> T {
        let (result, _) = self.apply(input);
        self.until(self.now - self.origin);
        result
    }

    fn carry_out(&mut self, action: Action) -> Option<String> {
        match action {
            Action::Watch { task, is_neighbor } => {
                let name = name_of(&task.peer);
                self.watches.insert(name, (task, is_neighbor));
                self.tasks.insert(task.number, format!("watch {name}"));
                Some(format!("watch {name}"))
            }
            Action::Want { task, sessions, timeout, .. } => {
                let name = name_of(&task.peer);
                let text = format!("want {name}: {}", ranges_text(&sessions));
                self.wants.insert(name, (task, sessions, timeout));
                self.tasks.insert(task.number, format!("want {name}"));
                Some(text)
            }
            Action::AwaitStored { task, number, .. } => {
                let Some(queries) = &mut self.queries else {
                    self.replica.query_ended(task, None);
                    return None;
                };
                queries.insert(name_of(&task.peer), task);
                Some(format!("ask {} about {number}", name_of(&task.peer)))
            }
            Action::Cancel(number) => Some(format!("end {}", self.tasks[&number])),
            Action::Request(task, WatchRequest::Round) => Some(format!("round {}", name_of(&task.peer))),
            Action::Request(task, WatchRequest::SetAckMode(mode)) => {
                Some(format!("acks {} {mode:?}", name_of(&task.peer)))
            }
            Action::Search(SearchEvent::Began) => Some("search".to_owned()),
            Action::Search(SearchEvent::Ended { distant_witness: None }) => Some("end search".to_owned()),
            Action::Search(SearchEvent::Ended { distant_witness: Some(witness) }) => {
                Some(format!("end search by {}", name_of(&witness)))
            }
            Action::Answer(call, answer) => {
                if let Some(outbox) = self.outboxes.remove(&call.0) {
                    self.replica.note_answered(&outbox);
                }
                Some(format!("call {} {}", call.0, answer == SyncOutcome::Complete))
            }
            Action::Address(keeper, address) => {
                self.addresses.push((name_of(&keeper), address));
                None
            }
            Action::Dial(_) => None,
            Action::Burst(task) => Some(format!("burst {}", name_of(&task.peer))),
            Action::Flow(neighbor, flow) => {
                self.flows.push((name_of(&neighbor), flow));
                None
            }
        }
    }

    /// The time of the next run.
    pub(super) fn deadline(&self) -> Option<Millis> {
        Millis::try_from(self.replica.deadline().as_millis()).ok().map(|at| at - self.origin)
    }

    pub(super) fn until(&mut self, time: Millis) -> &mut Self {
        for _ in 0..5000 {
            let Some(due) = self.deadline().filter(|due| *due <= time) else {
                self.now = self.origin + time;
                return self;
            };
            self.now = self.now.max(self.origin + due);
            self.apply(Replica::run);
        }
        panic!("the replica does not come to rest");
    }

    /// The process stands still.
    pub(super) fn freeze_until(&mut self, time: Millis) -> &mut Self {
        self.now = self.origin + time;
        self
    }

    /// What has happened since the last call, each entry with its time.
    pub(super) fn trace(&mut self) -> String {
        std::mem::take(&mut self.trace).join(", ")
    }

    /// The same for the entries that contain one of these words.
    pub(super) fn trace_of(&mut self, words: &[&str]) -> String {
        self.trace.retain(|entry| words.iter().any(|word| entry.contains(word)));
        self.trace()
    }

    /// Returns what the log's readers get.
    pub(super) fn commit(&mut self) -> String {
        let events = self.log.as_deref().map(commit).unwrap_or_default();
        self.input(Replica::log_changed);
        events
    }

    // Watches

    pub(super) fn set_neighbor(&mut self, name: u8, is_neighbor: bool) -> &mut Self {
        if !is_neighbor {
            return self.lose(name, Departure::Left);
        }
        self.input(|replica| replica.add_neighbor(peer(name)));
        self
    }

    pub(super) fn lose(&mut self, name: u8, departure: Departure) -> &mut Self {
        self.input(|replica| replica.remove_neighbor(peer(name), departure));
        self
    }

    pub(super) fn watch(&self, name: u8) -> TaskId {
        self.watches[&name].0
    }

    /// Makes the request of the last watch.
    pub(super) fn request(&mut self, name: u8) -> Watch {
        let (task, is_neighbor) = self.watches[&name];
        self.input(|replica| replica.begin_watch(task, is_neighbor).0)
    }

    pub(super) fn send(&mut self, name: u8, update: Update) -> &mut Self {
        let (task, is_keeper) = (self.watch(name), self.keepers.get(&name) == Some(&true));
        self.input(|replica| replica.update(task, is_keeper, update));
        self
    }

    pub(super) fn hello(&mut self, name: u8, hello: Hello) -> &mut Self {
        self.keepers.insert(name, hello.keeper.is_some());
        self.request(name);
        self.send(name, Update::Hello(hello))
    }

    /// The peer ends a round, and says nothing of its search, so it is no witness.
    pub(super) fn synced(&mut self, name: u8) -> &mut Self {
        self.send(name, Update::Synced(None))
    }

    /// The peer ends a round, and states its search.
    pub(super) fn answer(&mut self, name: u8, search: SearchStatus) -> &mut Self {
        self.send(name, Update::Synced(Some(search)))
    }

    pub(super) fn meet_current(&mut self, name: u8, hello: Hello, search: SearchStatus) -> &mut Self {
        self.set_neighbor(name, true).hello(name, hello).answer(name, search)
    }

    /// The peer answers the last watch, and has nothing to tell.
    pub(super) fn reconcile(&mut self, name: u8, hello: Hello) -> &mut Self {
        self.hello(name, hello).synced(name)
    }

    pub(super) fn meet(&mut self, name: u8, hello: Hello) -> &mut Self {
        self.set_neighbor(name, true).reconcile(name, hello)
    }

    pub(super) fn have(&mut self, name: u8, have: Have) -> &mut Self {
        self.send(name, Update::Haves(vec![have], Default::default(), Default::default(), Default::default()))
    }

    /// Peer 1 lists these keepers.
    pub(super) fn list(&mut self, keepers: impl IntoIterator<Item = u8>) -> &mut Self {
        let version = self.unix_ms();
        let listed = keepers.into_iter().map(|keeper| advertisement(keeper, version + u64::from(keeper))).collect();
        self.send(1, Update::Keepers(listed, Vec::new(), Vec::new()))
    }

    pub(super) fn end_watch(&mut self, name: u8) -> &mut Self {
        let task = self.watch(name);
        self.input(|replica| replica.watch_ended(task));
        self
    }

    // Messages

    pub(super) fn verified(&self, id: SessionId, number: u64) -> Verified {
        let message = message(id, number);
        Verified { id, number, sent_ms: self.unix_ms(), message, is_for_neighbors: false, payload: None }
    }

    /// Returns whether the message is new.
    pub(super) fn receive(&mut self, verified: &Verified, arrival: Arrival) -> bool {
        self.input(|replica| replica.receive(verified, arrival))
    }

    pub(super) fn gossip(&mut self, id: SessionId, number: u64) -> &mut Self {
        self.gossip_sized(id, number, 0)
    }

    pub(super) fn gossip_sized(&mut self, id: SessionId, number: u64, size: usize) -> &mut Self {
        let mut verified = self.verified(id, number);
        verified.message.content = zeros(size);
        self.receive(&verified, Arrival::Gossip);
        self
    }

    pub(super) fn want(&self, name: u8) -> &(TaskId, BTreeMap<SessionId, Ranges>, Duration) {
        &self.wants[&name]
    }

    /// One message of the response to the last Want.
    pub(super) fn respond(&mut self, name: u8, id: SessionId, number: u64) -> &mut Self {
        self.receive(&self.verified(id, number), Arrival::Response(self.want(name).0));
        self
    }

    pub(super) fn end_want(&mut self, name: u8, end: WantEnd) -> &mut Self {
        let task = self.want(name).0;
        self.input(|replica| replica.want_ended(task, end));
        self
    }

    pub(super) fn publish(&mut self, number: u64) -> &mut Self {
        let message = stored(session(0), number);
        if let Some(log) = &self.log {
            log.publish(message.clone());
        }
        self.input(|replica| replica.publish(session(0), number, message));
        self
    }

    // Calls

    /// The call has the number 1.
    pub(super) fn confirm(&mut self, id: SessionId, number: u64, stores: usize) -> &mut Self {
        assert!(self.input(|replica| replica.confirm(CallId(1), id.session, number, stores)));
        self
    }

    /// The call has the number 2.
    pub(super) fn sync(&mut self) -> &mut Self {
        self.sync_as(2)
    }

    pub(super) fn sync_as(&mut self, call: u64) -> &mut Self {
        let (outbox, _) = self.apply(|replica| replica.sync(CallId(call)));
        self.outboxes.insert(call, outbox);
        self.input(|_| ());
        self
    }

    pub(super) fn set_paused(&mut self, is_paused: bool) -> &mut Self {
        self.input(|replica| replica.set_paused(is_paused));
        self
    }

    // Watchers

    /// A peer watches this node. The reconciliation is over at once.
    pub(super) fn serve(&mut self, name: u8, watch: &Watch) -> (TaskId, Hello, Arc<Wakeups>) {
        let wakeups = Arc::new(Wakeups::default());
        self.input(|replica| {
            let (task, hello, reconciler) = replica.add_watcher(peer(name), watch, wakeups.clone());
            replica.reconciled(task, reconciler);
            (task, hello, wakeups)
        })
    }

    /// The frames that are ready for a watcher.
    pub(super) fn frames(&mut self, task: TaskId) -> Vec<Update> {
        self.input(|replica| std::iter::from_fn(|| Some(replica.next_update(task)?.0)).take(100).collect())
    }

    pub(super) fn haves(&mut self, task: TaskId) -> Vec<Have> {
        self.frames(task).into_iter().flat_map(|it| if let Update::Haves(it, ..) = it { it } else { vec![] }).collect()
    }
}

/// The watch of a neighbor without a log that knows nothing, and wants the last minute.
pub(super) fn watch() -> Watch {
    Watch {
        has_log: false,
        horizon_ms: 60_000,
        history: 0,
        own_from: u64::MAX,
        is_neighbor: true,
        digest: None,
        own_end: None,
        only_authors: None,
        first_reserved: false,
        wants_downloads: false,
        has_earlier_ids: false,
        second_reserved: false,
        serial: None,
        wants_routes: false,
        ack_mode: Default::default(),
    }
}
