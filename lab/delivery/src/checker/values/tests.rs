//! Each oracle of retained values fails a trace that breaks its rule.

use std::{ops::Range, rc::Rc, time::Duration};

use dtt_core::{EndpointId, ErrorKind, KeptHistory, MessageId, Role, SecretKey};

use crate::{
    checker::{cost, model::Model, tests::contact},
    disks::{Audit, Contents, Has, Table},
    machine::Failure,
    scenario::{Log, Member, Scenario, Step},
    trace::{Operation, OperationKind, Outcome, Process, Removal, Report, Sample, Trace},
    values::{Change, KEYS, Occasion, Reading, Snapshot, Stamp, Write},
};

const NONE: [&str; 0] = [];
const KEY: &str = "slow/lamp";

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn key(member: usize) -> EndpointId {
    SecretKey::from_bytes(&[member as u8; 32]).public()
}

/// Two members are neighbors for 100 s. Each has one process, and a disk that holds a write from some time on.
struct Run {
    scenario: Scenario,
    trace: Trace,
    stored: Vec<(usize, Duration, usize)>,
}

impl Run {
    fn new() -> Self {
        let process = |member| Process { member, id: Some(key(member)), reads_live: true, ..Process::default() };
        let sample = |at| Sample {
            at: seconds(at),
            components: [(0, 0), (1, 0)].into(),
            neighbors: [(0, 1)].into(),
            ..Sample::default()
        };
        let (processes, samples) = (vec![process(0), process(1)], (0..=100).map(sample).collect());
        let contacts = vec![contact(0, 1, 0), contact(1, 0, 0)];
        let trace = Trace { processes, samples, contacts, settled: seconds(100), ..Trace::default() };
        let member = Member { log: Some(Log::default()), ..Member::default() };
        Self { scenario: Scenario { members: vec![member; 2], ..Scenario::default() }, trace, stored: Vec::new() }
    }

    /// The first member writes at 10 s, and the second one sees that a second later.
    fn written() -> Self {
        Self::new().write(0, 10, Some(b"a")).sees(1, 11, 0)
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// The members never meet.
    fn apart(mut self) -> Self {
        for sample in &mut self.trace.samples {
            (sample.components, sample.neighbors) = ([(0, 0), (1, 1)].into(), [].into());
        }
        self
    }

    fn wrong_clock(self) -> Self {
        self.with(|run| run.scenario.steps.push((Duration::ZERO, Step::SetClock(0, 300))))
    }

    fn write(mut self, process: usize, at: u64, content: Option<&[u8]>) -> Self {
        self.trace.values.writes.push(Write {
            process,
            stamp: Stamp::new(KEY, key(process), content),
            stores: None,
            earlier_operations: self.trace.operations.len(),
            time: seconds(at)..seconds(at),
            outcome: Some(Outcome::Done),
            has_happened: Some(true),
            flushed: false,
            may_be_lost: false,
        });
        let number = self.trace.values.writes.len() - 1;
        self.sees(process, at, number)
    }

    /// Both watches yield a write.
    fn sees(mut self, process: usize, at: u64, write: usize) -> Self {
        let change =
            |is_slow| Change { process, is_slow, is_replayed: false, at: seconds(at), stamp: self.stamp(write) };
        let changes = [false, true].map(change);
        self.trace.values.changes.extend(changes);
        self
    }

    fn reads(mut self, process: usize, at: u64, occasion: Occasion, write: Option<usize>) -> Self {
        let table = self.table(write);
        self.trace.values.readings.push(Reading { process, at: seconds(at), occasion, table });
        self
    }

    fn settles(self, writes: [Option<usize>; 2]) -> Self {
        self.reads(0, 100, Occasion::Settled, writes[0]).reads(1, 100, Occasion::Settled, writes[1])
    }

    fn calls(mut self, kind: OperationKind, time: Range<u64>, outcome: Outcome) -> Self {
        let time = seconds(time.start)..seconds(time.end);
        self.trace.operations.push(Operation { process: 0, kind, time, outcome });
        self
    }

    fn stores(self, member: usize, at: u64) -> Self {
        self.with(|run| run.stored.push((member, seconds(at), 0)))
    }

    /// A third process starts at 50 s.
    fn starting(self, member: usize) -> Self {
        let process = Process { member, started: seconds(50), reads_live: true, ..Process::default() };
        self.with(|run| run.trace.processes.push(process))
    }

    fn stamp(&self, write: usize) -> Stamp {
        self.trace.values.writes[write].stamp.clone()
    }

    fn table(&self, write: Option<usize>) -> Snapshot {
        let stamp = write.map(|write| self.stamp(write));
        let bytes = stamp.as_ref().map_or(0, Stamp::size);
        Snapshot::new(Vec::from_iter(stamp.filter(|it| it.content.is_some())), bytes)
    }

    fn violated(&self) -> Vec<String> {
        let model = Model::new(&self.scenario, &self.trace, self);
        let all = super::check(&model).into_iter().chain(cost::check(&model));
        let mut kinds: Vec<_> = all.map(|it| it.split(':').next().unwrap().to_owned()).collect();
        kinds.sort();
        kinds.dedup();
        kinds
    }
}

impl Audit for Run {
    fn log(&self, _: usize, _: Duration) -> Contents {
        Contents::default()
    }

    fn values(&self, member: usize, at: Duration) -> Table {
        let stored = self.stored.iter().rfind(|(holder, since, _)| *holder == member && *since <= at);
        Rc::new(self.table(stored.map(|(.., write)| *write)))
    }

    fn had_but_for_damage(&self, _: usize, _: Duration, _: Range<Duration>, _: Has<'_>) -> bool {
        false
    }

    fn ever_had(&self, _: usize, _: &MessageId, _: Range<Duration>, _: Duration) -> bool {
        false
    }

    fn backup(&self, _: usize, _: Duration) -> Contents {
        Contents::default()
    }
}

#[test]
fn a_value_has_to_be_genuine() {
    assert_eq!(Run::written().settles([Some(0); 2]).violated(), NONE);
    assert_eq!(
        Run::written().apart().with(|run| run.trace.values.changes[2].stamp.author = key(1)).violated(),
        ["values"]
    );
    let refused = Run::written().apart().with(|run| run.trace.values.writes[0].has_happened = Some(false));
    assert_eq!(refused.violated(), ["values"]);
}

#[test]
fn connected_members_converge_within_seconds() {
    let written = || Run::new().write(0, 10, Some(b"a"));
    assert_eq!(written().sees(1, 40, 0).violated(), ["values 1"]);
    assert_eq!(written().apart().sees(1, 40, 0).violated(), NONE);
    let conflict = || written().write(1, 10, Some(b"b"));
    assert_eq!(conflict().sees(0, 11, 1).settles([Some(1); 2]).violated(), NONE);
    assert_eq!(conflict().settles([Some(0), Some(1)]).violated(), ["values 1"]);
}

#[test]
fn a_write_beats_what_its_node_has_seen() {
    let run = || Run::written().wrong_clock().write(1, 20, Some(b"b")).sees(0, 21, 1);
    assert_eq!(run().reads(1, 20, Occasion::AfterWrite(1), Some(1)).violated(), NONE);
    assert_eq!(run().reads(1, 20, Occasion::AfterWrite(1), Some(0)).violated(), ["values 2"]);
}

#[test]
fn the_later_write_wins_if_the_clocks_are_right() {
    let run = || Run::new().apart().write(0, 10, Some(b"a")).write(1, 20, Some(b"b"));
    assert_eq!(run().sees(0, 30, 1).violated(), NONE);
    assert_eq!(run().sees(1, 30, 0).violated(), ["values 4"]);
    assert_eq!(run().wrong_clock().sees(1, 30, 0).violated(), NONE);
    // Whatever the clocks show, the same write wins everywhere.
    assert_eq!(run().wrong_clock().sees(1, 30, 0).sees(0, 30, 1).violated(), ["values 4"]);
}

#[test]
fn a_table_never_goes_back() {
    let run = || Run::written().write(0, 20, Some(b"b")).sees(1, 21, 1);
    assert_eq!(run().reads(1, 30, Occasion::BeforeRemoval, Some(1)).violated(), NONE);
    assert_eq!(run().reads(1, 30, Occasion::BeforeRemoval, Some(0)).violated(), ["values 4"]);
    assert_eq!(run().reads(1, 30, Occasion::BeforeRemoval, None).violated(), ["values 4"]);
}

#[test]
fn a_deleted_value_stays_away() {
    let run = || Run::written().apart().write(0, 20, None).sees(1, 21, 1);
    assert_eq!(run().settles([Some(1); 2]).violated(), NONE);
    assert_eq!(run().sees(1, 30, 0).violated(), ["values 5"]);
    assert_eq!(run().reads(1, 30, Occasion::NewKey, None).violated(), ["values 4"]);
}

#[test]
fn the_size_of_a_table_tells_which_keys_are_deleted() {
    for set in 0..1 << KEYS.len() {
        let deleted = Vec::from_iter((0..KEYS.len()).filter(|at| set >> at & 1 == 1).map(|at| KEYS[at]));
        assert_eq!(Snapshot::new(Vec::new(), deleted.iter().map(|key| key.len() + 256).sum()).deleted, deleted);
    }
    let sized = |bytes| {
        let run = Run::new().reads(0, 20, Occasion::NewKey, None);
        run.with(|run| run.trace.values.readings[0].table = Snapshot::new(Vec::new(), bytes)).violated()
    };
    assert_eq!([0, 100, 260].map(sized), [&NONE[..], &["values limits"], &["values"]]);
}

#[test]
fn a_deletion_that_no_watch_yields_has_to_spread_and_to_last() {
    let deleted = || Run::new().write(0, 10, None);
    assert_eq!(deleted().reads(1, 11, Occasion::NewKey, Some(0)).settles([Some(0); 2]).violated(), NONE);
    assert_eq!(deleted().reads(1, 40, Occasion::NewKey, Some(0)).violated(), ["values 1"]);
    assert_eq!(deleted().apart().settles([Some(0), None]).violated(), ["values 1"]);
    assert_eq!(deleted().apart().starting(0).reads(2, 50, Occasion::Start, None).violated(), ["values 6"]);
    assert_eq!(deleted().sees(1, 11, 0).violated(), ["values 7"]);
    // The third member has one of two deletions, and each of them ranks above the value.
    let third = || {
        let run = Run::written().apart().write(0, 20, None).write(1, 20, None).starting(2);
        run.with(|run| run.scenario.members.push(Member::default())).reads(2, 51, Occasion::NewKey, Some(1))
    };
    assert_eq!(third().reads(2, 60, Occasion::NewKey, Some(2)).violated(), NONE);
    assert_eq!(third().reads(2, 60, Occasion::NewKey, Some(0)).violated(), ["values 5"]);
}

#[test]
fn a_reader_is_refused_and_nobody_has_its_writes() {
    let by_reader = |outcome, has_happened| {
        Run::written().apart().with(|run| {
            run.scenario.members[0].role = Role::Reader;
            (run.trace.values.writes[0].outcome, run.trace.values.writes[0].has_happened) = (outcome, has_happened);
        })
    };
    let unseen = |run: Run| run.with(|run| run.trace.values.changes.clear());
    assert_eq!(unseen(by_reader(Some(Outcome::Failed(ErrorKind::Refused)), Some(false))).violated(), NONE);
    assert_eq!(unseen(by_reader(Some(Outcome::Done), Some(true))).violated(), ["values 9"]);
    assert_eq!(by_reader(None, None).violated(), ["values 9"]);
}

#[test]
fn a_node_that_closes_early_has_handed_its_writes_over() {
    let closed = |run: Run, at| {
        run.with(|run| {
            (run.trace.processes[0].closing, run.trace.processes[0].closed) = (Some(seconds(20)), Some(seconds(at)))
        })
    };
    let seen = |at| Run::new().write(0, 20, Some(b"a")).sees(1, at, 0);
    assert_eq!(closed(seen(20), 20).violated(), NONE);
    assert_eq!(closed(seen(23), 20).violated(), ["values answers"]);
    assert_eq!(closed(seen(23), 22).violated(), NONE);
    assert_eq!(closed(seen(23).apart(), 20).violated(), NONE);
}

#[test]
fn a_log_keeps_its_own_writes_and_what_it_has_flushed() {
    let restarted = |member, write| Run::written().starting(member).reads(2, 50, Occasion::Start, write);
    assert_eq!(restarted(0, Some(0)).violated(), NONE);
    assert_eq!(restarted(0, None).violated(), ["values 6"]);
    assert_eq!(restarted(0, None).with(|run| run.trace.values.writes[0].may_be_lost = true).violated(), NONE);
    assert_eq!(restarted(1, None).violated(), NONE);
    let flushed = |run: Run| run.calls(OperationKind::Flush, 20..21, Outcome::Done);
    let by_second = flushed(restarted(1, None)).stores(1, 21).with(|run| run.trace.operations[0].process = 1);
    assert_eq!(by_second.violated(), ["values 4"]);
    assert_eq!(flushed(Run::written()).stores(0, 21).violated(), NONE);
    assert_eq!(flushed(Run::written()).stores(0, 22).violated(), ["values 6"]);
    let at_once = |run: Run| run.apart().calls(OperationKind::Flush, 10..10, Outcome::Done);
    assert_eq!(at_once(Run::new().write(0, 10, None)).violated(), ["values 6"]);
    assert_eq!(at_once(Run::new()).write(0, 10, None).violated(), NONE);
}

#[test]
fn a_watch_gets_the_last_value_and_no_earlier_deletion() {
    let run = || Run::written().write(0, 20, Some(b"b")).sees(1, 21, 1).settles([Some(1); 2]);
    assert_eq!(run().with(|run| _ = run.trace.values.changes.remove(3)).violated(), NONE);
    assert_eq!(run().with(|run| _ = run.trace.values.changes.pop()).violated(), ["values 7"]);
    let deleted = || Run::written().write(0, 20, None).sees(1, 21, 1).starting(2);
    let newcomer = || deleted().with(|run| run.scenario.members.push(Member::default()));
    assert_eq!(newcomer().violated(), NONE);
    assert_eq!(newcomer().sees(2, 51, 1).violated(), ["values 7"]);
}

#[test]
fn values_cost_little_and_nothing_while_idle() {
    let sending = |from: usize, bytes| {
        Run::written().with(|run| run.trace.samples[from..].iter_mut().for_each(|it| it.traffic.values = bytes))
    };
    assert_eq!(sending(11, 1000).violated(), NONE);
    assert_eq!(sending(11, 20_000).violated(), ["values 8"]);
    assert_eq!(sending(95, 10).violated(), ["values 8"]);
}

#[test]
fn a_removal_keeps_what_the_owner_had_and_ends_the_writing() {
    let removed = || {
        let run = Run::new().apart().write(1, 10, Some(b"a")).sees(0, 11, 0);
        let (history, began) = (KeptHistory::OwnerOnly, seconds(20));
        let report = Some((began, Report::default()));
        let removal = Removal { member: 1, key: key(1), history, process: 0, began, report };
        run.reads(0, 20, Occasion::BeforeRemoval, Some(0)).with(|run| run.trace.removal = Some(removal))
    };
    let late = || removed().write(1, 30, Some(b"b"));
    assert_eq!(late().reads(0, 100, Occasion::Settled, Some(0)).violated(), NONE);
    assert_eq!(late().sees(0, 31, 1).reads(0, 100, Occasion::Settled, Some(1)).violated(), ["values 9"]);
    assert_eq!(late().reads(0, 100, Occasion::Settled, None).violated(), ["values 7", "values 9"]);
    assert_eq!(late().with(|run| run.trace.processes[1].knows_removal = Some(seconds(25))).violated(), ["values 9"]);
}

#[test]
fn a_confirmed_write_is_on_a_keepers_disk() {
    let confirmed = |stores| {
        Run::written().with(|run| {
            let write = &mut run.trace.values.writes[0];
            (write.stores, write.time.end) = (Some(stores), seconds(12));
        })
    };
    for stores in [0, 1] {
        assert_eq!(confirmed(stores).stores(1, 12).violated(), NONE);
        assert_eq!(confirmed(stores).stores(1, 13).violated(), ["values answers"]);
    }
    assert_eq!(confirmed(2).stores(1, 12).violated(), ["values answers"]);
    assert_eq!(confirmed(0).with(|run| run.scenario.members[1].log = None).violated(), NONE);
    let synced = || Run::written().calls(OperationKind::Sync, 20..21, Outcome::Done);
    assert_eq!(synced().stores(1, 21).violated(), NONE);
    assert_eq!(synced().violated(), ["values answers"]);
}

#[test]
fn a_catch_up_brings_what_the_neighbors_had() {
    for occasion in [Occasion::Values, Occasion::Sync] {
        let run =
            |began| Run::new().write(0, 10, Some(b"a")).reads(1, 12, occasion(seconds(began)), None).sees(1, 13, 0);
        assert_eq!(run(9).violated(), NONE);
        assert_eq!(run(11).violated(), ["values answers"]);
    }
}

/// replication.md: a catch-up ends when "One source has answered, and every other one has answered or failed."
#[test]
fn an_evicted_neighbor_stays_a_source_until_a_dial_fails() {
    let evicting = |millis| {
        let mut run = Run::new().write(0, 10, Some(b"a")).reads(1, 12, Occasion::Sync(seconds(11)), None);
        run.trace.processes[1].neighbor_downs.push((Duration::from_millis(millis), key(0)));
        run.trace.samples[12].neighbors.clear();
        run.sees(1, 13, 0)
    };
    assert_eq!(evicting(11_500).violated(), ["values answers"]);
    assert_eq!(evicting(11_000).violated(), NONE);
    let failure = Failure { machine: 1, peer: key(0), time: seconds(12)..seconds(12) };
    assert_eq!(evicting(11_500).with(|run| run.trace.failures.push(failure)).violated(), NONE);

    let silent =
        |time| evicting(11_500).with(|run| run.trace.silences.push(Failure { machine: 1, peer: key(0), time }));
    assert_eq!(silent(seconds(10)..seconds(13)).violated(), NONE);
    assert_eq!(silent(seconds(10)..Duration::from_millis(11_200)).violated(), ["values answers"]);
}

#[test]
fn no_call_fails_without_a_reason() {
    let timed_out = || Run::written().calls(OperationKind::Values, 20..40, Outcome::Failed(ErrorKind::Timeout));
    assert_eq!(timed_out().violated(), ["values progress"]);
    assert_eq!(timed_out().apart().violated(), NONE);
}

#[test]
fn a_table_keeps_its_limits_and_refuses_nothing_within_them() {
    // The first write takes 266 bytes.
    let limited = |limit| Run::written().with(|run| run.scenario.members[0].values_size = Some(limit));
    let written = |limit| limited(limit).reads(0, 10, Occasion::AfterWrite(0), Some(0));
    assert_eq!([266, 265].map(|it| written(it).violated()), [&NONE[..], &["values limits"]]);
    let held = |limit| limited(limit).reads(0, 20, Occasion::NewKey, Some(0));
    assert_eq!([133, 132].map(|it| held(it).violated()), [&NONE[..], &["values limits"]]);
    let refused = |limit, content: &[u8]| {
        let run = limited(limit).write(0, 20, Some(content)).reads(0, 20, Occasion::AfterWrite(1), Some(0));
        run.with(|Run { trace: Trace { values, .. }, .. }| {
            values.changes.truncate(4);
            (values.writes[1].outcome, values.writes[1].has_happened) =
                (Some(Outcome::Failed(ErrorKind::Refused)), Some(false));
        })
    };
    assert_eq!(refused(266, b"bb").violated(), NONE);
    assert_eq!(refused(267, b"bb").violated(), ["values progress"]);
    assert_eq!(refused(200, b"b").violated(), ["values progress"]);
    let failed = |limit| limited(limit).calls(OperationKind::Values, 20..21, Outcome::Failed(ErrorKind::Refused));
    assert_eq!([132, 133].map(|it| failed(it).violated()), [&NONE[..], &["values progress"]]);
}

impl Run {
    /// The second member is a leaf without a log.
    fn leaf(mut self, value_filters: &'static [&'static str]) -> Self {
        self.scenario.members[1] = Member { only_publishes: true, value_filters, ..Member::default() };
        self.trace.processes[1].reads_live = false;
        self
    }
}

#[test]
fn a_leaf_gets_the_values_of_its_filters_and_no_others() {
    let unseen = || Run::new().write(0, 10, Some(b"a"));
    assert_eq!(Run::written().leaf(&["slow/+"]).violated(), NONE);
    assert_eq!(unseen().leaf(&["slow/+"]).violated(), ["values leaves"]);
    assert_eq!(unseen().leaf(&["door"]).violated(), NONE);
    assert_eq!(Run::written().leaf(&["door"]).violated(), ["values leaves"]);
    assert_eq!(Run::written().leaf(&[]).violated(), ["values leaves"]);
}

#[test]
fn a_leaf_with_filters_is_a_source_for_a_keeper_and_none_for_a_member_that_awaits_its_keeper() {
    let asking = |outcome| Run::written().leaf(&["slow/#"]).calls(OperationKind::Values, 20..40, outcome);
    assert_eq!(asking(Outcome::Failed(ErrorKind::Timeout)).violated(), ["values progress"]);
    assert_eq!(asking(Outcome::Done).violated(), NONE);

    let awaits_keeper = |run: &mut Run| {
        let log = run.scenario.members[0].log.take();
        run.scenario.members.push(Member { log, ..Member::default() });
        run.scenario.ticket_members = vec![2];
    };
    assert_eq!(asking(Outcome::Failed(ErrorKind::Timeout)).with(awaits_keeper).violated(), NONE);
    assert_eq!(asking(Outcome::Done).with(awaits_keeper).violated(), ["values answers"]);

    // A keeper that has never caught up waits too.
    let awaits_other_keeper = |run: &mut Run| {
        run.scenario.members.push(Member { log: run.scenario.members[0].log, ..Member::default() });
        run.scenario.ticket_members = vec![2];
    };
    assert_eq!(asking(Outcome::Failed(ErrorKind::Timeout)).with(awaits_other_keeper).violated(), NONE);
    let with_full_member = Run::written().calls(OperationKind::Values, 20..40, Outcome::Failed(ErrorKind::Timeout));
    assert_eq!(with_full_member.with(awaits_other_keeper).violated(), ["values progress"]);
}

#[test]
fn values_may_wait_only_for_a_member_of_the_ticket_that_is_down_or_out_of_reach() {
    let waiting = |running_since: usize| {
        let timeout = Outcome::Failed(ErrorKind::Timeout);
        let mut run = Run::written().leaf(&["slow/#"]).calls(OperationKind::Values, 20..40, timeout);
        run.scenario.members.push(Member::default());
        run.scenario.ticket_members = vec![2];
        run.trace.processes.push(Process { member: 2, id: Some(key(2)), ..Process::default() });
        for sample in &mut run.trace.samples[running_since..] {
            sample.components.insert(2, 2);
        }
        run
    };
    assert_eq!(waiting(0).violated(), ["values progress"]);
    assert_eq!(waiting(15).violated(), NONE);

    let failure = Failure { machine: 0, peer: key(2), time: seconds(21)..seconds(31) };
    assert_eq!(waiting(0).with(|run| run.trace.failures.push(failure)).violated(), NONE);
}

#[test]
fn sync_refreshes_the_keys_that_a_leaf_has_written() {
    let overwritten = || Run::new().leaf(&[]).write(1, 10, Some(b"a")).sees(0, 11, 0).write(0, 20, Some(b"b"));
    let syncing = |write| overwritten().reads(1, 31, Occasion::Sync(seconds(30)), Some(write)).violated();
    assert_eq!(syncing(1), NONE);
    assert_eq!(syncing(0), ["values leaves"]);
}

#[test]
fn only_the_first_write_of_a_leaf_waits_for_a_host() {
    let timing_out = |run: Run| {
        let mut run = run.leaf(&[]).apart().write(1, 20, Some(b"b"));
        run.trace.contacts.clear();
        run.trace.values.changes.clear();
        let write = run.trace.values.writes.last_mut().unwrap();
        write.outcome = Some(Outcome::Failed(ErrorKind::Timeout));
        write.has_happened = Some(false);
        run.violated()
    };
    assert_eq!(timing_out(Run::new()), NONE);
    assert_eq!(timing_out(Run::new().write(1, 10, Some(b"a"))), ["values leaves"]);
}

#[test]
fn an_old_value_may_lack_the_flag_replayed_only_if_it_was_in_transit_at_the_start() {
    // The newcomer starts at 50 s, and its ticket names the writer.
    let run = |size: usize, arrival: u64| {
        let run = Run::new().with(|run| {
            run.scenario.members.push(Member::default());
            run.scenario.ticket_members.push(0);
        });
        run.starting(2).write(0, 48, Some(&vec![0; size])).stores(0, 48).sees(1, arrival, 0).sees(2, 52, 0)
    };
    let is_reported = |run: Run| run.violated().iter().any(|kind| kind == "values replayed");

    assert!(!is_reported(run(4096, 51)));
    assert!(is_reported(run(4097, 51)), "a large value is fetched");
    assert!(is_reported(run(4096, 49)), "it had arrived before the start");
    assert!(is_reported(run(4096, 53)), "the newcomer had it first");
    assert!(is_reported(run(4096, 51).apart()), "the other member has fetched it");
}
