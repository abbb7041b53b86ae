//! The checker fails traces that break a guarantee.

use std::{collections::BTreeSet, ops::Range, rc::Rc, time::Duration};

use dtt_core::{EndpointId, ErrorKind, KeptHistory, MessageId, SecretKey, Ticket};

use crate::{
    disks::{Audit, Contents, Has, Table},
    machine::{Contact, Failure, Lookup},
    redials::Redials,
    scenario::{Conduct, Invitation, Log, Member, Scenario, Step},
    trace::{
        Answers, Harm, Incident, List, Operation, OperationKind, Outcome, Process, Published, Removal, Sample, Seen,
        Trace,
    },
};

const NONE: [&str; 0] = [];

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn key(member: usize) -> EndpointId {
    SecretKey::from_bytes(&[member as u8; 32]).public()
}

fn id(number: u64) -> MessageId {
    MessageId::new(key(0), 1, number)
}

fn message(number: u64) -> Seen {
    Seen::Message { id: id(number), hash: blake3::hash(b""), late: false, from: key(0), is_fetched: false }
}

/// A connection that stays open.
pub(super) fn contact(machine: usize, peer: usize, opened: u64) -> Contact {
    Contact { machine, peer, open: seconds(opened)..Duration::MAX }
}

/// Two members without logs are neighbors for 100 s. At 10 s, the first one publishes three messages.
struct Run(Scenario, Trace);

impl Run {
    /// The second one sees these events at this time.
    fn new(at: u64, events: impl IntoIterator<Item = Seen>) -> Self {
        let (began, hash) = (seconds(10), blake3::hash(b""));
        let published =
            || Published { process: 0, began, at: began, size: 0, hash, flushed: false, may_be_lost: false };
        let process = |member| Process {
            member,
            id: Some(key(member)),
            reads_live: true,
            joined: Some(seconds(1)),
            ..Process::default()
        };
        let sample = |at| Sample {
            at: seconds(at),
            components: [(0, 0), (1, 0)].into(),
            neighbors: [(0, 1)].into(),
            ..Sample::default()
        };
        let plain = events.into_iter().map(|seen| (seconds(at), seen)).collect();
        let trace = Trace {
            published: (0..3).map(|number| (id(number), published())).collect(),
            processes: vec![process(0), Process { plain, ..process(1) }],
            samples: (0..=100).map(sample).collect(),
            contacts: vec![contact(0, 1, 0), contact(1, 0, 0)],
            settled: seconds(100),
            ..Trace::default()
        };
        Self(Scenario { members: vec![Member::default(); 2], ..Scenario::default() }, trace)
    }

    fn correct() -> Self {
        Self::new(12, (0..3).map(message))
    }

    fn with(mut self, change: impl FnOnce(&mut Trace)) -> Self {
        change(&mut self.1);
        self
    }

    /// The first member makes a call at 10 s.
    fn calling(self, kind: OperationKind, end: u64, outcome: Outcome) -> Self {
        self.with(|trace| {
            trace.operations.push(Operation { process: 0, kind, time: seconds(10)..seconds(end), outcome })
        })
    }

    fn with_keeper(mut self) -> Self {
        self.0.members[1].log = Some(Log::default());
        self
    }

    /// It hits the second member, whose process runs on or has ended.
    fn with_incident(self, at: u64, harm: Harm, process: Option<usize>) -> Self {
        self.with(|trace| trace.incidents.push(Incident { member: 1, at: seconds(at), harm, process, next_process: 2 }))
    }

    /// The second member starts again at 50 s.
    fn restarting(self, process: Process) -> Self {
        let at = seconds(50);
        self.with(|trace| trace.processes.push(Process { member: 1, started: at, opened: Some(at), ..process }))
    }

    fn violated(&self) -> Vec<String> {
        let mut kinds: Vec<_> =
            super::check(&self.0, &self.1, self).iter().map(|it| it.split(':').next().unwrap().to_owned()).collect();
        kinds.dedup();
        kinds
    }
}

/// A log has each message on its disk two seconds after its process has delivered it, until the file is replaced.
impl Audit for Run {
    fn log(&self, member: usize, at: Duration) -> Contents {
        let events = self.1.processes[member].plain.iter().filter(|(seen, _)| *seen + seconds(2) <= at);
        let kept = events.filter(|_| !self.1.is_detached(member, at));
        Rc::new(BTreeSet::from_iter(super::model::ids(kept.map(|(_, seen)| seen))))
    }

    fn values(&self, _: usize, _: Duration) -> Table {
        Table::default()
    }

    fn had_but_for_damage(&self, member: usize, _: Duration, time: Range<Duration>, has: Has<'_>) -> bool {
        let mut flushes = self.1.processes[member].plain.iter().map(|(seen, _)| *seen + seconds(2));
        flushes.any(|at| time.start < at && at <= time.end && has(&self.log(member, at), &Table::default()))
    }

    fn ever_had(&self, member: usize, id: &MessageId, time: Range<Duration>, _: Duration) -> bool {
        self.log(member, time.end).contains(id)
    }

    fn backup(&self, member: usize, at: Duration) -> Contents {
        self.log(member, at)
    }
}

#[test]
fn duplicates_forgeries_disorder_and_silent_gaps_are_found() {
    let violated = |numbers: &[u64]| Run::new(12, numbers.iter().copied().map(message)).violated();
    assert_eq!(violated(&[0, 1, 2]), NONE);
    assert_eq!(violated(&[0, 1, 1, 2]), ["guarantee 1"]);
    assert_eq!(violated(&[0, 1, 2, 3]), ["guarantee 1"]);
    assert_eq!(violated(&[0, 2, 1]), ["guarantee 2"]);
    assert_eq!(violated(&[0, 2]), ["guarantee 3", "guarantee 4"]);
}

#[test]
fn an_old_message_is_excused_only_for_a_log_whose_source_cannot_reach_the_measured_age() {
    for (is_reachable, has_log, is_excused) in [(false, true, true), (true, true, false), (false, false, false)] {
        let mut run = Run::correct();
        let logged = Member { log: Some(Log::default()), ..Member::default() };
        run.0.members.extend([logged.clone(), if has_log { logged } else { Member::default() }]);
        for (member, started) in [(2, 20), (3, 90)] {
            run.1.processes.push(Process { member, started: seconds(started), ..Process::default() });
        }
        run.1.processes[3].plain.push((seconds(91), message(0)));
        for sample in &mut run.1.samples[20..] {
            sample.components.insert(2, if is_reachable { 0 } else { 2 });
        }
        assert_eq!(super::model::Model::new(&run.0, &run.1, &run).is_before_floor(3, &id(0)), !is_excused);
    }
}

/// The extension runs from 9 s to 11 s, and the app is resumed at 20 s.
#[test]
fn an_extensions_message_looks_older_only_by_what_its_clock_gains_until_the_app_reads_it() {
    let extra_age = |publisher: usize, settings: &[(u64, usize, i64)]| {
        let mut run = Run::correct();
        let mut steps = vec![(20, Step::Start(0)), (90, Step::Start(1))];
        steps.extend(settings.iter().map(|(at, member, offset)| (*at, Step::SetClock(*member, *offset))));
        steps.sort_by_key(|(at, _)| *at);
        let mut now = 0;
        for (at, step) in steps {
            run.0.steps.push((seconds(at - std::mem::replace(&mut now, at)), step));
        }

        let extension = Process { member: 0, started: seconds(9), closed: Some(seconds(11)), ..Process::default() };
        run.1.processes.push(extension);
        run.1.published.get_mut(&id(0)).unwrap().process = publisher;
        super::model::Model::new(&run.0, &run.1, &run).extra_age(&id(0)).as_secs()
    };
    assert_eq!(extra_age(2, &[(5, 0, -300), (15, 0, 0)]), 300);
    assert_eq!(extra_age(2, &[(15, 0, 5)]), 5);
    assert_eq!(extra_age(0, &[(5, 0, -300), (15, 0, 0)]), 0, "the app itself has published");
    assert_eq!(extra_age(2, &[(5, 1, -300), (15, 1, 0)]), 0, "another machine's clock");
    assert_eq!(extra_age(2, &[(5, 0, -300), (8, 0, 0)]), 0, "it is corrected before the extension starts");
    assert_eq!(extra_age(2, &[(5, 0, -300), (30, 0, 0)]), 0, "it is corrected after the app has read the message");
    assert_eq!(extra_age(2, &[(15, 0, -300)]), 0, "it is set back");
}

#[test]
fn a_calm_swarm_evicts_only_for_a_member_that_wants_more_neighbors_or_misses_one() {
    let violated = |change: fn(&mut Trace)| {
        let mut run = Run::correct().with(change);
        run.0.steps.push((seconds(100), Step::Start(0)));
        run.1.processes[0].neighbor_downs.push((seconds(95), key(2)));
        run.1.processes[1].neighbor_ups.push(seconds(95));
        run.violated()
    };
    fn lookup(machine: usize, at: u64) -> Lookup {
        Lookup { machine, began: seconds(at), publishers: Vec::new() }
    }
    fn failure(peer: usize, at: u64) -> Failure {
        Failure { machine: 1, peer: key(peer), time: seconds(at)..seconds(at) }
    }

    assert_eq!(violated(|_| ()), ["dialing"]);
    assert_eq!(violated(|trace| trace.lookups.push(lookup(1, 94))), NONE);
    assert_eq!(violated(|trace| trace.lookups.extend([lookup(1, 90), lookup(0, 94)])), ["dialing"]);
    assert_eq!(violated(|trace| trace.failures.push(failure(0, 5))), NONE);
    assert_eq!(violated(|trace| trace.failures.extend([failure(0, 4), failure(4, 94)])), ["dialing"]);
}

#[test]
fn a_subscriber_without_order_is_still_owed_each_message_once() {
    let violated = |numbers: &[u64]| {
        let mut run = Run::new(12, numbers.iter().copied().map(message));
        run.0.members[1].is_unordered = true;
        run.violated()
    };
    assert_eq!(violated(&[0, 2, 1]), NONE);
    assert_eq!(violated(&[0, 2, 1, 2]), ["guarantee 1"]);
    assert_eq!(violated(&[0, 2]), ["guarantee 4"]);
}

#[test]
fn a_history_has_the_messages_of_its_age_and_no_older_ones() {
    let violated = |age, count| {
        let mut run = Run::new(61, (0..count).map(message).chain([Seen::HistoryEnd])).with(|trace| {
            let (newcomer, at) = (&mut trace.processes[1], seconds(60));
            (newcomer.started, newcomer.opened, newcomer.joined) = (at, Some(at), Some(at));
            trace.samples[..60].iter_mut().for_each(|it| it.components = [(0, 0)].into());
        });
        run.0.members[1].history_age = Some(seconds(age));
        run.violated()
    };
    assert_eq!(violated(55, 3), NONE);
    assert_eq!(violated(55, 0), ["guarantee 7"]);
    assert_eq!(violated(20, 0), NONE);
    assert_eq!(violated(20, 3), ["guarantee 6"]);
}

#[test]
fn what_a_reachable_cache_holds_is_owed_in_time() {
    let missed = Seen::Gap { author: key(0), session: 1, numbers: 0..3 };
    for run in [Run::new(20, [missed]), Run::new(40, (0..3).map(message)), Run::new(0, [])] {
        assert_eq!(run.violated(), ["guarantee 4"]);
        let apart = run.with(|trace| trace.samples.iter_mut().for_each(|it| it.components = [(0, 0), (1, 1)].into()));
        assert_eq!(apart.violated(), NONE);
    }
}

#[test]
fn a_run_without_messages_fails() {
    assert_eq!(Run::new(0, []).with(|trace| trace.published.clear()).violated(), ["progress"]);
}

#[test]
fn a_history_does_not_end_before_the_first_neighbor() {
    let run = Run::correct().with(|trace| trace.processes[1].plain.insert(0, (seconds(0), Seen::HistoryEnd)));
    assert_eq!(run.violated(), ["guarantee 7"]);
}

#[test]
fn untrue_results_of_calls_are_found() {
    let violated = |kind, end, outcome| Run::correct().calling(kind, end, outcome).violated();
    let timeout = Outcome::Failed(ErrorKind::Timeout);
    assert_eq!(violated(OperationKind::Sync, 13, Outcome::Done), NONE);
    assert_eq!(violated(OperationKind::Sync, 11, Outcome::Done), ["guarantee 7"]);
    assert_eq!(violated(OperationKind::Confirm(id(2), 1), 13, Outcome::Done), ["guarantee 7"]);
    assert_eq!(violated(OperationKind::Confirm(id(2), 0), 30, timeout), ["progress"]);
    assert_eq!(violated(OperationKind::Publish, 15, timeout), ["progress"]);
}

/// Late gossip brings messages from before the join. From the first of them on, the others are owed.
#[test]
fn sync_answers_for_a_message_from_before_the_join_once_an_earlier_one_has_come() {
    for (first_at, is_violated) in [(12, true), (14, false)] {
        let mut run = Run::new(14, (1..3).map(message));
        run.1.processes[1].joined = Some(seconds(11));
        run.1.processes[1].plain.insert(0, (seconds(first_at), message(0)));
        let (kind, time, outcome) = (OperationKind::Sync, seconds(12)..seconds(13), Outcome::Done);
        run.1.operations.push(Operation { process: 1, kind, time, outcome });
        assert_eq!(run.violated() == ["guarantee 7"], is_violated, "{:?}", run.violated());
    }
}

#[test]
fn a_report_stands_for_a_message_that_all_others_hold_only_if_the_caller_has_a_fault() {
    let missed = Seen::Gap { author: key(0), session: 1, numbers: 2..3 };
    for (has_fault, report, is_violated) in
        [(true, Some(&missed), false), (false, Some(&missed), true), (true, None, true)]
    {
        let mut run = Run::new(12, (0..2).map(message).chain(report.cloned())).with_keeper();
        for sample in run.1.samples[11..30].iter_mut().filter(|_| has_fault) {
            sample.components.remove(&1);
            sample.neighbors.clear();
        }
        let (kind, time, outcome) = (OperationKind::Sync, seconds(20)..seconds(21), Outcome::Done);
        run.1.operations.push(Operation { process: 1, kind, time, outcome });
        let violations = super::check(&run.0, &run.1, &run);
        assert_eq!(violations.iter().any(|it| it.contains("is missing after sync")), is_violated);
    }
}

#[test]
fn sync_may_time_out_after_convergence_only_on_a_congested_link() {
    for is_congested in [false, true] {
        let mut run = Run::correct();
        run.1.samples[100].is_congested = is_congested;
        let (time, outcome) = (seconds(100)..seconds(120), Outcome::Failed(ErrorKind::Timeout));
        run.1.operations.push(Operation { process: 1, kind: OperationKind::Sync, time, outcome });
        assert_eq!(run.violated().is_empty(), is_congested);
    }
}

#[test]
fn a_store_counts_when_the_disk_has_it() {
    let violated = |stores, end| {
        Run::correct().with_keeper().calling(OperationKind::Confirm(id(2), stores), end, Outcome::Done).violated()
    };
    assert_eq!(violated(1, 14), NONE);
    assert_eq!(violated(0, 13), ["guarantee 7"]);
    assert_eq!(violated(1, 13), ["guarantee 7"]);
    assert_eq!(violated(2, 14), ["guarantee 7"]);
}

#[test]
fn a_full_or_damaged_log_confirms_only_what_it_has_written() {
    for (end, expected) in [(14, &NONE[..]), (13, &["guarantee 7"])] {
        let confirming = || Run::correct().with_keeper().calling(OperationKind::Confirm(id(2), 1), end, Outcome::Done);
        assert_eq!(confirming().with_incident(5, Harm::Entry, None).violated(), expected);
        let mut full = confirming();
        full.0.members[1].log = Some(Log { size: Some(1), ..Log::default() });
        assert_eq!(full.violated(), expected);
    }
}

#[test]
fn a_full_log_holds_its_newest_messages() {
    let mut run = Run::correct();
    run.1.published.values_mut().for_each(|it| it.size = 4000);
    run.0.members[0].log = Some(Log { size: Some(13_000), ..Log::default() });
    let model = super::model::Model::new(&run.0, &run.1, &run);
    assert_eq!([0, 1, 2].map(|number| model.holds(0, &id(number), seconds(20)..seconds(30))), [false, true, true]);
}

#[test]
fn a_keeper_counts_for_one_second_after_its_connection() {
    let run = Run::correct().with(|trace| trace.contacts[0].open.end = seconds(20));
    let model = super::model::Model::new(&run.0, &run.1, &run);
    assert_eq!([21, 22].map(|at| model.may_seem_connected(0, 1, seconds(at)..seconds(at))), [true, false]);
}

#[test]
fn only_a_failure_to_reach_the_keeper_itself_excuses_it() {
    for (unreached, expected) in [(2, &[1][..]), (1, &[])] {
        let mut run = Run::correct().with_keeper();
        run.1.samples[5].has_fault = true;
        run.1.failures.push(Failure { machine: 0, peer: key(unreached), time: seconds(5)..seconds(6) });
        let model = super::model::Model::new(&run.0, &run.1, &run);
        assert_eq!(model.reachable_keepers(0, seconds(30)..seconds(31)), expected);
    }
}

#[test]
fn a_silent_keeper_holds_up_a_call_that_began_before_its_eviction() {
    for (evicted, expected) in [(33, &["guarantee 7"][..]), (30, &NONE)] {
        let mut run = Run::correct().with_keeper();
        for sample in &mut run.1.samples[30..40] {
            sample.neighbors.clear();
            sample.cut_off.insert(1);
        }
        run.1.processes[0].neighbor_downs.push((seconds(evicted), key(1)));
        let time = seconds(31)..seconds(34);
        run.1.operations.push(Operation { process: 0, kind: OperationKind::Sync, time, outcome: Outcome::Done });
        assert_eq!(run.violated(), expected);
    }
}

#[test]
fn sync_answers_for_each_message_and_reports_a_loss_once() {
    let violated = |outcomes: &[Outcome]| {
        let missed = Seen::Gap { author: key(0), session: 1, numbers: 1..2 };
        let mut run = Run::new(12, [message(0), missed, message(2)]);
        for (at, outcome) in (20..).map(seconds).zip(outcomes.iter().copied()) {
            run.1.operations.push(Operation { process: 0, kind: OperationKind::Sync, time: at..at, outcome });
        }
        run.violated()
    };
    assert_eq!(violated(&[Outcome::Loss, Outcome::Done]), NONE);
    assert_eq!(violated(&[Outcome::Done]), ["guarantee 7"]);
    assert_eq!(violated(&[Outcome::Failed(ErrorKind::Timeout), Outcome::Done]), ["guarantee 7"]);
    assert_eq!(violated(&[Outcome::Loss, Outcome::Loss]), ["guarantee 7"]);
}

#[test]
fn sync_may_report_another_loss_only_after_a_restore_that_has_left_the_side_files() {
    let violated = |restores: &[(usize, u64)]| {
        let missed = Seen::Gap { author: key(0), session: 1, numbers: 1..2 };
        let mut run = Run::new(12, [message(0), missed, message(2)]);
        run.1.restores_beside_side_files = restores.iter().map(|(member, at)| (*member, seconds(*at))).collect();
        for at in [20, 30].map(seconds) {
            let outcome = Outcome::Loss;
            run.1.operations.push(Operation { process: 0, kind: OperationKind::Sync, time: at..at, outcome });
        }
        run.violated()
    };
    assert_eq!(violated(&[(0, 25)]), NONE);
    assert_eq!(violated(&[]), ["guarantee 7"]);
    assert_eq!(violated(&[(1, 25)]), ["guarantee 7"], "it is another member's log");
    assert_eq!(violated(&[(0, 15)]), ["guarantee 7"], "the first call has reported that loss");
}

#[test]
fn a_report_without_a_loss_is_found() {
    for report in [Seen::Gap { author: key(0), session: 1, numbers: 0..1 }, Seen::Lagged, Seen::Overflow] {
        assert_eq!(Run::new(12, (0..3).map(message).chain([report])).violated(), ["guarantee 3"]);
    }
}

#[test]
fn what_a_neighbor_knows_is_reported_also_if_nobody_holds_it() {
    let violated = |events| {
        let mut run = Run::new(12, events).with(|trace| trace.processes[1].last = Some(Default::default()));
        run.0.members[0].log = Some(Log { size: Some(1), ..Log::default() });
        run.violated()
    };
    assert_eq!(violated(vec![Seen::Gap { author: key(0), session: 1, numbers: 0..3 }]), NONE);
    assert_eq!(violated(Vec::new()), ["guarantee 3"]);
}

#[test]
fn a_log_has_its_durable_messages_before_it_meets_anybody() {
    for (count, expected) in [(3, &NONE[..]), (2, &["guarantee 5"])] {
        let recovered = Some((0..count).map(message).collect());
        let mut run = Run::correct()
            .with(|trace| trace.processes.push(Process { recovered, started: seconds(50), ..Process::default() }));
        run.0.members[0].log = Some(Log { slow_reader: true, ..Log::default() });
        assert_eq!(run.violated(), expected);
    }
}

#[test]
fn a_log_trims_the_messages_of_an_author_in_the_order_of_their_arrival() {
    // The log has 10,000 bytes, and has trimmed message 1.
    let is_found = |order: [u64; 3]| {
        let mut run = Run::correct().with_keeper().with(|trace| {
            for (number, size) in [(0, 1000), (1, 3000), (2, 8000)] {
                trace.published.get_mut(&id(number)).unwrap().size = size;
            }
            let process = &mut trace.processes[1];
            process.reads_log = true;
            process.cursor = (12..).map(seconds).zip(order.map(message)).collect();
            process.last = Some(Answers { stored: vec![message(0), message(2)], ..Answers::default() });
        });
        run.0.members[1].log = Some(Log { size: Some(10_000), ..Log::default() });
        run.violated().contains(&"guarantee 8".to_owned())
    };
    assert!(is_found([0, 1, 2]));
    assert!(!is_found([1, 2, 0]));
}

#[test]
fn needless_traffic_and_work_are_found() {
    assert_eq!(Run::correct().with(|trace| trace.reached = [("index step", 100_000)].into()).violated(), ["work"]);
    assert_eq!(Run::correct().with(|trace| trace.samples[100].traffic.gossip = 100_000).violated(), ["traffic"]);
    assert_eq!(Run::correct().with(|trace| trace.samples[100].traffic.replication = 1).violated(), ["traffic"]);
    assert_eq!(Run::correct().with(|trace| trace.samples[100].traffic.leaked = 1).violated(), ["membership"]);
}

#[test]
fn an_idle_topic_may_renew_its_watches_only_after_a_clock_was_far_off() {
    let violated = |offset, bytes| {
        let mut run = Run::correct().with(|trace| trace.samples[100].traffic.replication = bytes);
        run.0.steps.push((seconds(40), Step::SetClock(0, offset)));
        run.violated()
    };
    assert_eq!(violated(901, 200), NONE);
    assert_eq!(violated(900, 200), ["traffic"]);
    assert_eq!(violated(901, 10_000), ["traffic"]);
}

#[test]
fn a_wrong_clock_excuses_only_the_watches_of_its_member_and_only_for_a_minute() {
    let violated = |member, corrected_at: u64| {
        let mut run = Run::correct().with(|trace| trace.samples[100].traffic.replication = 200);
        run.0.members.push(Member::default());
        run.0.steps.push((seconds(1), Step::SetClock(member, 901)));
        run.0.steps.push((seconds(corrected_at - 1), Step::SetClock(member, 0)));
        run.0.steps.push((seconds(20), Step::Start(member)));
        run.violated()
    };
    assert_eq!(violated(0, 40), NONE);
    assert_eq!(violated(0, 5), ["traffic"]);
    assert_eq!(violated(2, 40), ["traffic"]);
}

#[test]
fn close_may_report_the_rest_of_a_history_only_after_8_mib() {
    let violated = |size| {
        let mut run = Run::new(12, [message(0), message(1), Seen::Overflow]).with_keeper();
        run.0.members[1].wants_history = true;
        run.0.members[1].max_payload = size;
        run.1.processes[1].closing = Some(seconds(11));
        run.1.published.values_mut().for_each(|it| it.size = size);
        run.violated()
    };
    assert_eq!(violated(4 << 20), NONE);
    assert_eq!(violated(3 << 20), ["guarantee 3"]);
}

#[test]
fn a_deleted_log_confirms_nothing_more_and_withdraws_the_rest() {
    let violated = |deleted, stores, end| {
        let run = Run::correct().with_keeper().with_incident(deleted, Harm::Replaced, Some(1));
        let run = run.calling(OperationKind::Confirm(id(2), stores), end, Outcome::Done);
        run.with(|trace| {
            trace.samples[deleted as usize..].iter_mut().for_each(|it| it.detached_neighbors = [(1, 0)].into())
        })
        .violated()
    };
    assert_eq!(violated(15, 1, 20), NONE);
    assert_eq!(violated(13, 1, 20), ["guarantee 7"]);
    assert_eq!(violated(15, 1, 60), ["guarantee 7"]);
}

#[test]
fn a_rebuild_needs_damage_and_ends_the_confirmations_of_what_was_lost() {
    let rebuild = |trace: &mut Trace| trace.rebuilds.push((1, seconds(20)));
    let confirming = |end| {
        let run = Run::correct().with_keeper().with_incident(15, Harm::Page, Some(1));
        run.calling(OperationKind::Confirm(id(2), 1), end, Outcome::Done)
    };
    let is_false = |run: Run| run.violated().contains(&"guarantee 7".to_owned());
    assert!(!is_false(confirming(60)));
    assert!(!is_false(confirming(21).with(rebuild)));
    assert!(is_false(confirming(60).with(rebuild)));
    assert_eq!(Run::correct().with_keeper().with(rebuild).violated(), ["files"]);
}

#[test]
fn a_flush_behind_damage_stores_only_what_it_has_written() {
    let is_false = |number| {
        let run = Run::new(12, (0..2).map(message)).with_keeper().with_incident(11, Harm::SideFileDamaged, Some(1));
        let run = run.calling(OperationKind::Confirm(id(number), 1), 20, Outcome::Done);
        run.violated().contains(&"guarantee 7".to_owned())
    };
    assert_eq!([1, 2].map(is_false), [false, true]);
}

#[test]
fn the_loss_of_a_side_file_is_reported_where_it_can_be_noticed() {
    let violated = |harm, recovered: &[Seen], damage_at_start| {
        let process = Process { recovered: Some(recovered.to_vec()), damage_at_start, ..Process::default() };
        Run::correct().with_keeper().with_incident(40, harm, None).restarting(process).violated()
    };
    let missed = Seen::Gap { author: key(0), session: 1, numbers: 1..3 };
    assert_eq!(violated(Harm::SideFileGone, &[message(0), Seen::Lagged], 1), NONE);
    assert_eq!(violated(Harm::SideFileDamaged, &[message(0), missed], 1), NONE);
    assert_eq!(violated(Harm::SideFileShortened, &[message(0)], 0), NONE);
    assert_eq!(violated(Harm::SideFileGone, &[message(0)], 1), ["guarantee 3"]);
    assert_eq!(violated(Harm::SideFileGone, &[message(0), Seen::Lagged], 0), ["guarantee 3"]);
    assert_eq!(violated(Harm::State, &[], 1), ["files"]);
}

#[test]
fn an_extension_answers_only_for_what_its_app_has_published_before() {
    for (at, is_violated) in [(45, true), (55, false)] {
        let extension = Process { recovered: Some((0..3).map(message).collect()), ..Process::default() };
        let mut run = Run::correct().with_keeper().with_incident(40, Harm::SideFileGone, Some(1)).restarting(extension);
        let (at, hash) = (seconds(at), blake3::hash(b""));
        let published = Published { process: 1, began: at, at, size: 0, hash, flushed: false, may_be_lost: false };
        run.1.published.insert(MessageId::new(key(1), 1, 0), published);
        let violations = super::check(&run.0, &run.1, &run);
        assert_eq!(violations.iter().any(|it| it.contains("lost with a side file")), is_violated);
    }
}

#[test]
fn the_messages_of_a_damaged_page_are_reported() {
    let violated = |recovered: &[Seen]| {
        let process = Process { recovered: Some(recovered.to_vec()), ..Process::default() };
        Run::correct().with_keeper().with_incident(40, Harm::Page, None).restarting(process).violated()
    };
    assert_eq!(violated(&[message(0), Seen::Gap { author: key(0), session: 1, numbers: 1..2 }, message(2)]), NONE);
    assert_eq!(violated(&[message(0), message(2)]), ["guarantee 3"]);
}

#[test]
fn after_damage_to_its_index_a_log_may_repeat_some_messages_behind_lagged() {
    let violations = |harm, lagged: Option<Seen>| {
        let cursor = lagged.into_iter().chain([message(2), Seen::HistoryEnd]).map(|seen| (seconds(55), seen)).collect();
        let process = Process { cursor, reads_log: true, joined: Some(seconds(51)), ..Process::default() };
        let mut run = Run::correct().with_keeper().with_incident(40, harm, None).restarting(process);
        let first = &mut run.1.processes[1];
        (first.reads_log, first.cursor, first.killed) = (true, first.plain.clone(), Some(seconds(39)));
        super::check(&run.0, &run.1, &run).join("; ")
    };
    assert_eq!(violations(Harm::Page, Some(Seen::Lagged)), "");
    assert!(violations(Harm::Page, None).contains("comes twice"));
    assert!(violations(Harm::Entry, Some(Seen::Lagged)).contains("comes twice"));
}

#[test]
fn a_side_file_that_is_lost_during_the_join_may_make_the_cursor_unknown() {
    for (opened, is_violated) in [(53, false), (51, true)] {
        let cursor = [Seen::Lagged, message(2), Seen::HistoryEnd].map(|seen| (seconds(55), seen)).into();
        let process = Process { cursor, reads_log: true, joined: Some(seconds(54)), ..Process::default() };
        let mut run = Run::correct().with_keeper().with_incident(52, Harm::SideFileGone, Some(2)).restarting(process);
        run.1.incidents[0].next_process = 3;
        run.1.processes[2].opened = Some(seconds(opened));
        let first = &mut run.1.processes[1];
        (first.reads_log, first.cursor, first.killed) = (true, first.plain.clone(), Some(seconds(39)));
        let violations = super::check(&run.0, &run.1, &run);
        assert_eq!(violations.iter().any(|it| it.contains("comes twice")), is_violated);
    }
}

#[test]
fn only_a_paused_author_may_wait_for_the_keeper_that_it_was_under_another_key() {
    for (is_paused, earlier_key, is_violated) in [(true, 2, false), (false, 2, true), (true, 0, true)] {
        let mut run = Run::correct().calling(OperationKind::Confirm(id(2), 0), 30, Outcome::Failed(ErrorKind::Timeout));
        run.0.members[0].log = Some(Log::default());
        run.1.processes.push(Process { id: Some(key(earlier_key)), killed: Some(seconds(0)), ..Process::default() });
        if is_paused {
            for sample in &mut run.1.samples[10..40] {
                sample.paused_neighbors = std::mem::take(&mut sample.neighbors);
            }
        }
        let violations = super::check(&run.0, &run.1, &run);
        assert_eq!(violations.iter().any(|it| it.contains("is not confirmed")), is_violated);
    }
}

#[test]
fn sync_waits_for_a_keeper_to_take_earlier_messages_unless_its_file_is_gone() {
    for (harm, is_violated) in [(Harm::State, true), (Harm::Overwritten, false)] {
        let mut run = Run::new(12, []).with_keeper().with_incident(5, harm, Some(1));
        run.0.members[0].log = Some(Log::default());
        run.1.processes[0].killed = Some(seconds(20));
        let recovered = Some((0..3).map(message).collect());
        run.1.processes.push(Process { id: Some(key(0)), started: seconds(30), recovered, ..Process::default() });
        run.1.contacts.push(contact(0, 1, 30));
        for sample in &mut run.1.samples[30..] {
            sample.components = [(1, 1), (2, 1)].into();
            sample.neighbors = [(1, 2)].into();
        }
        for (at, outcome) in [(50, Outcome::Loss), (60, Outcome::Done)] {
            let time = seconds(at)..seconds(at + 1);
            run.1.operations.push(Operation { process: 2, kind: OperationKind::Sync, time, outcome });
        }
        let violations = super::check(&run.0, &run.1, &run);
        assert_eq!(violations.iter().any(|it| it.contains("leaves the keepers without it")), is_violated);
    }
}

#[test]
fn a_log_without_its_list_serves_nobody_until_the_owner_supplies_one() {
    let restarted = |harm, process| {
        let process = Process { recovered: Some((0..3).map(message).collect()), ..process };
        Run::correct().with_keeper().with_incident(40, harm, None).restarting(process)
    };
    let waiting = || Process { lacks_list_until: Some(seconds(60)), ..Process::default() };
    let supplied = || restarted(Harm::List, Process { joined: Some(seconds(61)), ..waiting() });
    assert_eq!(supplied().violated(), NONE);
    assert_eq!(supplied().with(|trace| trace.processes[0].killed = Some(seconds(45))).violated(), ["files"]);
    assert_eq!(restarted(Harm::List, Process { serves_without_list: true, ..waiting() }).violated(), ["files"]);
    assert_eq!(restarted(Harm::List, Process::default()).violated(), ["files"]);
    assert_eq!(restarted(Harm::State, waiting()).violated(), ["files"]);
    let publishing = supplied().with(|trace| trace.published.values_mut().for_each(|it| it.process = 2));
    assert!(publishing.violated().contains(&"files".to_owned()));
}

#[test]
fn a_log_opens_without_its_side_files_and_closes_as_one_file() {
    let refused = |harm| {
        let join_error = Some((ErrorKind::InvalidArgument, "log.path: it is damaged".to_owned()));
        Run::correct().with_incident(40, harm, None).restarting(Process { join_error, ..Process::default() }).violated()
    };
    assert_eq!(refused(Harm::Overwritten), NONE);
    assert_eq!(refused(Harm::SideFileGone), ["files"]);
    let (closing, closed) = (Some(seconds(60)), Some(seconds(61)));
    let scattered = || Process { closing, closed, leaves_side_files: true, ..Process::default() };
    assert_eq!(Run::correct().restarting(scattered()).violated(), ["files"]);
    let after = |harm| Run::correct().with_incident(40, harm, None).restarting(scattered()).violated();
    assert_eq!(after(Harm::Entry), ["files"]);
    assert_eq!(after(Harm::Structure), ["files"]);
}

#[test]
fn a_guest_may_fail_for_a_full_disk_only_if_that_is_the_owners() {
    let violated = |full: usize| {
        let join_error = Some((ErrorKind::System, "the owner's disk does not take the change".to_owned()));
        let mut run = Run::correct().restarting(Process { join_error, ..Process::default() });
        run.0.members[1].conduct = Conduct::Guest;
        run.0.steps.push((seconds(40), Step::FullDisk(full, true)));
        run.violated()
    };
    assert_eq!(violated(0), NONE);
    assert_eq!(violated(1), ["files"]);
}

#[test]
fn a_session_may_count_as_earlier_only_if_its_author_has_lost_its_log_and_its_clock() {
    let is_disordered = |has_lost_log: bool, wrong_clock: usize| {
        let lower = MessageId::new(key(0), 0, 0);
        let mut run = Run::correct().restarting(Process::default());
        run.0.members[0].log = Some(Log::default());
        run.0.steps.push((seconds(40), Step::SetClock(wrong_clock, -3600)));
        let trace = &mut run.1;
        trace.processes[2].member = 0;
        let (at, hash) = (seconds(60), blake3::hash(b""));
        let published = Published { process: 2, began: at, at, size: 0, hash, flushed: false, may_be_lost: false };
        trace.published.insert(lower, published);
        trace.processes[1]
            .plain
            .push((at, Seen::Message { id: lower, hash, late: false, from: key(0), is_fetched: false }));
        if has_lost_log {
            let harm = Harm::Replaced;
            trace.incidents.push(Incident { member: 0, at: seconds(40), harm, process: None, next_process: 2 });
        }
        run.violated().contains(&"guarantee 2".to_owned())
    };
    assert_eq!([is_disordered(true, 0), is_disordered(false, 0), is_disordered(true, 1)], [false, true, true]);
}

#[test]
fn no_damage_lets_a_log_exceed_its_limits() {
    let exceeds = |log, harm| {
        let mut run = Run::correct().with_incident(40, harm, None);
        run.0.members[1].log = Some(log);
        run.1.published.values_mut().for_each(|it| it.size = 1);
        let keeper = &mut run.1.processes[1];
        keeper.cursor = (0..3).map(|number| (seconds(12), message(number))).collect();
        keeper.reads_log = true;
        keeper.last = Some(Answers { stored: (0..3).map(message).collect(), ..Answers::default() });
        run.violated().contains(&"guarantee 8".to_owned())
    };
    for log in [Log { size: Some(2), ..Log::default() }, Log { keep: Some(seconds(5)), ..Log::default() }] {
        assert_eq!([Harm::Entry, Harm::Page].map(|harm| exceeds(log, harm)), [true, true]);
    }
}

#[test]
fn a_message_that_the_log_has_reported_is_owed_after_a_restart() {
    let is_late = |reported: Range<u64>, are_neighbors: bool| {
        let plain = vec![(seconds(51), message(0)), (seconds(90), message(1)), (seconds(90), message(2))];
        let restarted =
            Process { id: Some(key(1)), reads_live: true, joined: Some(seconds(51)), plain, ..Process::default() };
        let mut run = Run::correct().with_keeper().restarting(restarted);
        run.1.processes[1].killed = Some(seconds(49));
        run.1.processes[1].cursor = vec![(seconds(12), Seen::Gap { author: key(0), session: 1, numbers: reported })];
        for sample in &mut run.1.samples[50..] {
            sample.components = [(0, 0), (2, 0)].into();
            sample.neighbors = are_neighbors.then_some((0, 2)).into_iter().collect();
        }
        super::check(&run.0, &run.1, &run).iter().any(|it| it.contains("does not come"))
    };
    assert_eq!([is_late(1..3, false), is_late(1..3, true), is_late(1..2, false)], [true; 3]);
}

#[test]
fn a_backup_has_what_the_log_had_when_the_call_began() {
    let violated = |end| {
        let (kind, time) = (OperationKind::Backup, seconds(13)..seconds(end));
        let call = Operation { process: 1, kind, time, outcome: Outcome::Done };
        let stored = (0..3).map(|number| (seconds(12), message(number))).collect();
        let run = Run::correct().with_keeper().with(|trace| trace.processes[1].cursor = stored);
        run.with(|trace| trace.operations.push(call)).violated()
    };
    assert_eq!(violated(14), NONE);
    assert_eq!(violated(13), ["guarantee 5"]);
}

#[test]
fn a_removal_is_enforced_and_remembered() {
    let removing = |member: usize, knower: usize, at| {
        let (history, began) = (KeptHistory::Reachable, seconds(at));
        Run::correct().with_keeper().with(|trace| {
            trace.removal = Some(Removal { member, key: key(member), history, process: 0, began, report: None });
            trace.processes[knower].knows_removal = Some(began);
        })
    };
    assert_eq!(removing(1, 0, 11).violated(), NONE);
    assert_eq!(removing(1, 0, 9).violated(), ["access 3", "access 4"]);
    let kinds = |history| {
        let mut run = removing(0, 1, 9);
        run.1.removal.as_mut().unwrap().history = history;
        for (_, seen) in &mut run.1.processes[1].plain {
            if let Seen::Message { from, .. } = seen {
                *from = key(2);
            }
        }
        run.violated()
    };
    assert_eq!(removing(0, 1, 9).violated(), ["access 3"]);
    assert_eq!(kinds(KeptHistory::OwnerOnly), ["access 5"]);
    assert_eq!(kinds(KeptHistory::Reachable), NONE, "the owner has not collected");
    let restarted = |knows_removal| removing(2, 1, 20).restarting(Process { knows_removal, ..Process::default() });
    assert_eq!(restarted(Some(seconds(50))).violated(), NONE);
    assert_eq!(restarted(Some(seconds(51))).violated(), ["access 6"]);
    assert_eq!(restarted(None).with_incident(40, Harm::SideFileGone, None).violated(), ["access 6"]);
    assert_eq!(restarted(None).with_incident(40, Harm::Replaced, None).violated(), NONE);
}

#[test]
fn a_stranger_gets_no_message_and_is_no_neighbor() {
    let with_stranger = |mut run: Run| {
        run.0.members[1].conduct = Conduct::Stranger;
        run.1.processes[1].is_faulty = true;
        run.violated()
    };
    assert_eq!(with_stranger(Run::new(12, [])), NONE);
    assert_eq!(with_stranger(Run::correct()), ["access 1"]);
    let admitted = Run::new(12, []).with(|trace| trace.processes[0].neighbors = [key(1)].into());
    assert_eq!(with_stranger(admitted), ["access 1"]);
}

#[test]
fn lists_that_go_back_or_admit_a_guest_without_an_invitation_are_found() {
    let violated = |invitation, versions: [u64; 2]| {
        let mut run = Run::correct();
        run.0.members[1].conduct = Conduct::Guest;
        run.1.invitation = Some((invitation, Ticket::random()));
        let list = |version| List { version, members: vec![key(1)], ..List::default() };
        run.1.processes[0].lists = versions.map(list).into();
        run.violated()
    };
    assert_eq!(violated(Invitation::Valid, [1, 2]), NONE);
    assert_eq!(violated(Invitation::Valid, [2, 1]), ["access 6"]);
    assert_eq!(violated(Invitation::Expired, [1, 2]), ["access 8"]);
    assert_eq!(violated(Invitation::Canceled, [1, 2]), ["access 8"]);
}

/// The author has gone, and the only holder delivers the message at 12 s. A member with a log joins at 50 s.
#[test]
fn a_log_may_deliver_an_old_message_whose_age_is_from_a_reopened_log() {
    let is_too_old = |recovered: Vec<Seen>| {
        let run = Run::correct().with_keeper().restarting(Process::default()).with(|trace| {
            trace.processes[0].killed = Some(seconds(11));
            trace.processes[1].recovered = Some(recovered);
        });
        super::model::Model::new(&run.0, &run.1, &run).is_before_floor(2, &id(0))
    };
    assert!(is_too_old(Vec::new()));
    assert!(!is_too_old(vec![message(0)]));
}

/// A leaf and two keepers that run for 1,000 s. `links` has the neighbors in each second. The last process starts at `start`.
fn fleet(start: u64, links: impl Fn(u64) -> Vec<(usize, usize)>) -> Run {
    let keeper = Member { log: Some(Log::default()), ..Member::default() };
    let members = vec![Member { only_publishes: true, ..Member::default() }, keeper.clone(), keeper];
    let process = |member| Process { member, id: Some(key(member)), ..Process::default() };
    let processes = vec![process(0), process(1), Process { started: seconds(start), ..process(2) }];
    let sample = |at| {
        let running = if at < start { 0..2 } else { 0..3 };
        let mut sample =
            Sample { at: seconds(at), components: running.map(|it| (it, it)).collect(), ..Sample::default() };
        for (one, other) in links(at) {
            sample.neighbors.insert((one, other));
            sample.components.insert(other, sample.components[&one]);
        }
        sample
    };
    let trace =
        Trace { processes, samples: (0..=1000).map(sample).collect(), settled: seconds(1000), ..Trace::default() };
    Run(Scenario { members, ..Scenario::default() }, trace)
}

fn breaks_rule_of_leaves(run: Run) -> bool {
    run.violated().iter().any(|kind| kind == "leaves")
}

#[test]
fn a_leaf_has_90_seconds_to_reach_a_keeper_of_its_ticket() {
    let unnamed = |returns, hosts| fleet(returns, |at| if at < hosts { vec![] } else { vec![(0, 2)] });
    let named = |returns, hosts| unnamed(returns, hosts).with(|trace| trace.processes[0].first_contacts = vec![key(2)]);
    assert!(!breaks_rule_of_leaves(named(600, 690)));
    assert!(breaks_rule_of_leaves(named(600, 692)));
    assert!(!breaks_rule_of_leaves(unnamed(600, 692)));
    assert!(!breaks_rule_of_leaves(named(700, 900)));
}

#[test]
fn a_leaf_has_to_move_to_a_keeper_of_its_directory() {
    let moving = |hosted: u64| {
        let links = |at| match at {
            ..50 => vec![(0, 1), (1, 2)],
            _ if at < hosted => vec![],
            _ => vec![(0, 2)],
        };
        fleet(0, links).with(|trace| trace.processes[1].killed = Some(seconds(49)))
    };
    assert!(!breaks_rule_of_leaves(moving(140)));
    assert!(breaks_rule_of_leaves(moving(142)));
}

#[test]
fn a_settled_leaf_has_a_further_host_only_if_that_has_no_other_neighbor() {
    assert!(!breaks_rule_of_leaves(fleet(0, |_| vec![(0, 1), (1, 2)])));
    assert!(!breaks_rule_of_leaves(fleet(0, |_| vec![(0, 1), (0, 2)])));
    assert!(breaks_rule_of_leaves(fleet(0, |_| vec![(0, 1), (0, 2), (1, 2)])));
}

#[test]
fn a_keeper_beside_a_leaf_has_to_redial_the_other_one_for_15_minutes() {
    let due = |split: u64| {
        let Run(scenario, trace) = &fleet(0, |at| if at < split { vec![(0, 1), (1, 2)] } else { vec![(0, 1)] });
        Redials { scenario, trace }.across_split()
    };
    assert_eq!(due(900), Some((1, 2)));
    assert_eq!(due(50), None);
    assert_eq!(due(0), None);
}

#[test]
fn a_calm_swarm_evicts_nobody() {
    for (at, is_violation) in [(80, false), (95, true)] {
        let mut run = Run::new(11, (0..3).map(message));
        run.0.steps.push((seconds(100), Step::Sync(0)));
        run.1.processes[0].neighbor_downs.push((seconds(at), key(1)));

        assert_eq!(run.violated().iter().any(|it| it.contains("dialing")), is_violation);
    }
}
