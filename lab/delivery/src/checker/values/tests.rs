//! Each oracle of retained values fails a trace that breaks its rule.

use std::{ops::Range, rc::Rc, time::Duration};

use dtt_core::{EndpointId, ErrorKind, KeptHistory, SecretKey};

use crate::{
    checker::{cost, model::Model},
    disks::{Audit, Contents, Table},
    scenario::{Log, Member, Scenario, Step},
    trace::{Operation, OperationKind, Outcome, Process, Removal, Report, Sample, Trace},
    values::{Change, Occasion, Reading, Stamp, Write},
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
        let trace = Trace { processes, samples, settled: seconds(100), ..Trace::default() };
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
        let change = |is_slow| Change { process, is_slow, at: seconds(at), stamp: self.stamp(write) };
        let changes = [false, true].map(change);
        self.trace.values.changes.extend(changes);
        self
    }

    fn reads(mut self, process: usize, at: u64, occasion: Occasion, write: Option<usize>) -> Self {
        let table = Vec::from_iter(write.map(|write| self.stamp(write)));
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
        let stored = self.stored.iter().filter(|(holder, since, _)| *holder == member && *since <= at);
        Rc::new(stored.map(|(.., write)| self.stamp(*write)).collect())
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
    assert_eq!(run().settles([None; 2]).violated(), NONE);
    assert_eq!(run().sees(1, 30, 0).violated(), ["values 5"]);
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

#[test]
fn no_call_fails_without_a_reason() {
    let timed_out = || Run::written().calls(OperationKind::Values, 20..40, Outcome::Failed(ErrorKind::Timeout));
    assert_eq!(timed_out().violated(), ["values progress"]);
    assert_eq!(timed_out().apart().violated(), NONE);
    let refused = |limit| {
        Run::written().with(|run| {
            run.scenario.members[0].values_size = Some(limit);
            run.trace.values.writes[0].outcome = Some(Outcome::Failed(ErrorKind::Refused));
        })
    };
    assert_eq!(refused(200).violated(), NONE);
    assert_eq!(refused(1024).violated(), ["values progress"]);
    assert_eq!(refused(100).reads(0, 20, Occasion::BeforeRemoval, Some(0)).violated(), ["values limits"]);
}
