//! Each rule fails a run that breaks it, and passes the nearest run that keeps it.

use std::{collections::BTreeSet, ops::Range, rc::Rc, time::Duration};

use dtt_core::{EndpointId, ErrorKind, MessageId, SecretKey, SyncOutcome};

use crate::{
    disks::{Audit, Contents, Has, Table},
    machine::Contact,
    scenario::{Feature, LimitSource, Log, Member, Plan, Scenario},
    trace::{
        Call, Harm, Incident, Operation, OperationKind, Outcome, Process, Published, Sample, Seen, SyncResult, Trace,
    },
    values::{Occasion, Reading, Snapshot, Stamp, Write},
};

const KEEPER: usize = 0;
const SENSOR: usize = 1;
/// A keeper that has stopped at 5 s.
const GONE: usize = 2;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn key(seed: usize) -> EndpointId {
    SecretKey::from_bytes(&[seed as u8; 32]).public()
}

/// The sensor has published it at 10 s, under an earlier key.
fn reading() -> MessageId {
    MessageId::new(key(9), 1, 0)
}

/// A sensor starts at 20 s, and is a keeper's neighbor until 100 s.
struct Run {
    scenario: Scenario,
    trace: Trace,
    /// The machines whose disks have the reading and all values.
    holders: Vec<usize>,
    /// When those disks lose the reading.
    deleted_at: Duration,
    /// Another message that those disks keep.
    kept: Option<MessageId>,
}

impl Run {
    fn new(holders: &[usize]) -> Self {
        let keeper = Member { log: Some(Log::default()), ..Member::default() };
        let sensor = Member { is_outbox: true, only_publishes: true, ..keeper.clone() };
        let members = vec![keeper.clone(), sensor, keeper];

        let process = |member| Process { member, id: Some(key(member)), ..Process::default() };
        let started = seconds(20);
        let processes = vec![
            process(KEEPER),
            Process { started, joined: Some(started), first_neighbor: Some(key(KEEPER)), ..process(SENSOR) },
            Process { killed: Some(seconds(5)), ..process(GONE) },
        ];
        let sample = |at| Sample {
            at: seconds(at),
            components: [(KEEPER, KEEPER), (SENSOR, KEEPER)].into(),
            neighbors: [(KEEPER, SENSOR)].into(),
            ..Sample::default()
        };
        let at = seconds(10);
        let hash = blake3::hash(b"");
        let published = Published { process: SENSOR, began: at, at, size: 20, hash, flushed: true, may_be_lost: false };
        let trace = Trace {
            processes,
            published: [(reading(), published)].into(),
            samples: (0..=100).map(sample).collect(),
            contacts: vec![Contact { machine: SENSOR, peer: KEEPER, open: started..Duration::MAX }],
            ..Trace::default()
        };
        Self {
            scenario: Scenario { members, ..Scenario::default() },
            trace,
            holders: holders.to_vec(),
            deleted_at: Duration::MAX,
            kept: None,
        }
    }

    /// The sensor's call begins at 40 s, and succeeds after so many seconds.
    fn calling(mut self, kind: OperationKind, took: u64) -> Self {
        let time = seconds(40)..seconds(40 + took);
        self.trace.operations.push(Operation { process: SENSOR, kind, time, outcome: Outcome::Done });
        self
    }

    fn syncing(mut self, outcome: SyncOutcome) -> Self {
        let time = seconds(40)..seconds(41);
        self.trace.syncs.push(SyncResult { process: SENSOR, time, outcome, keeper_answered: true });
        self
    }

    fn with_declining_keeper(mut self) -> Self {
        self.scenario.members[KEEPER].max_payload = 10;
        self
    }

    /// The sensor asks for the history, and reads it slowly.
    fn with_slow_reader(mut self) -> Self {
        self.scenario.members[SENSOR].wants_history = true;
        self.scenario.members[SENSOR].steady_pace = Some(seconds(1));
        self
    }

    /// Adds an earlier message that no disk has. Returns the event that delivers it.
    fn add_message(&mut self, size: usize) -> Seen {
        let id = MessageId::new(key(8), 1, 0);
        let published = Published { process: GONE, size, ..self.trace.published[&reading()] };
        self.trace.published.insert(id, published);
        self.scenario.members[SENSOR].max_payload = size;
        Seen::Message { id, hash: blake3::hash(b""), late: false, from: key(KEEPER), is_fetched: false }
    }

    fn broken_rule(&self) -> Option<u8> {
        let violations = super::check(&self.scenario, &self.trace, self);
        assert!(violations.len() <= 1, "{violations:?}");
        violations.first().map(|it| it["contract ".len()..][..1].parse().unwrap())
    }
}

impl Audit for Run {
    fn log(&self, member: usize, at: Duration) -> Contents {
        let messages = (at < self.deleted_at).then(reading).into_iter().chain(self.kept);
        Rc::new(BTreeSet::from_iter(messages.filter(|_| self.holders.contains(&member))))
    }

    fn values(&self, member: usize, _: Duration) -> Table {
        let writes = self.trace.values.writes.iter().filter(|_| self.holders.contains(&member));
        Rc::new(Snapshot::partial(writes.map(|write| write.stamp.clone()).collect(), 0))
    }

    fn ever_had(&self, member: usize, id: &MessageId, time: Range<Duration>, _: Duration) -> bool {
        self.log(member, time.start).contains(id)
    }

    fn backup(&self, _: usize, _: Duration) -> Contents {
        unreachable!("no rule concerns a backup")
    }

    fn had_but_for_damage(&self, _: usize, _: Duration, _: Range<Duration>, _: Has<'_>) -> bool {
        unreachable!("no rule covers undetected damage")
    }
}

#[test]
fn a_confirmation_needs_as_many_disks_as_stores() {
    let confirming = |holders, stores| Run::new(holders).calling(OperationKind::Confirm(reading(), stores), 1);
    assert_eq!(confirming(&[KEEPER], 1).broken_rule(), None);
    assert_eq!(confirming(&[SENSOR], 1).broken_rule(), Some(1));
    assert_eq!(confirming(&[KEEPER, SENSOR], 2).broken_rule(), Some(1));
}

#[test]
fn a_full_keeper_trims_a_confirmed_message_only_after_earlier_ones_beyond_its_reserve() {
    let trimming = |size: usize, came_first: bool| {
        let mut run = Run::new(&[KEEPER]).calling(OperationKind::Confirm(reading(), 1), 1);
        run.scenario.members[KEEPER].log = Some(Log { size: Some(4000), ..Log::default() });
        run.deleted_at = seconds(50);
        let other = run.add_message(size);
        run.kept = other.message().copied();

        let confirmed =
            Seen::Message { id: reading(), hash: blake3::hash(b""), late: false, from: key(SENSOR), is_fetched: true };
        let events = if came_first { [other, confirmed] } else { [confirmed, other] };
        run.trace.processes[KEEPER].cursor = events.map(|seen| (seconds(30), seen)).into();
        run.broken_rule()
    };
    assert_eq!([trimming(1001, true), trimming(1000, true), trimming(1001, false)], [Some(1), None, None]);
}

#[test]
fn a_run_without_limits_deletes_nothing_within_the_saved_ones() {
    for (deleted_at, rule) in [(Duration::MAX, None), (seconds(30), Some(7))] {
        let mut run = Run { deleted_at, ..Run::new(&[SENSOR]) };
        run.scenario.members[SENSOR].log = Some(Log { source: LimitSource::FirstRun, ..Log::default() });
        assert_eq!(run.broken_rule(), rule);
    }
}

#[test]
fn a_default_limit_deletes_an_own_message_only_after_an_answer_or_a_report() {
    let deleting = |source, at| {
        let mut run = Run { deleted_at: seconds(at), ..Run::new(&[SENSOR]) };
        run.scenario.members[SENSOR].log = Some(Log { keep: Some(seconds(1)), source, ..Log::default() });
        run
    };
    assert_eq!(deleting(LimitSource::Options, 50).broken_rule(), None);
    assert_eq!(deleting(LimitSource::Defaults, 50).broken_rule(), Some(9));
    assert_eq!(deleting(LimitSource::Defaults, 50).with_declining_keeper().broken_rule(), None);
    assert_eq!(deleting(LimitSource::Defaults, 15).with_declining_keeper().broken_rule(), Some(9));

    let mut reported = deleting(LimitSource::Defaults, 50).syncing(SyncOutcome::MessagesLost);
    reported.scenario.members[SENSOR].is_outbox = false;
    assert_eq!(reported.broken_rule(), None);
}

#[test]
fn a_complete_sync_needs_earlier_runs_at_a_keeper_that_has_answered() {
    let complete = |holders| Run::new(holders).syncing(SyncOutcome::Complete);
    assert_eq!(complete(&[SENSOR, KEEPER]).broken_rule(), None);
    assert_eq!(complete(&[SENSOR, GONE]).broken_rule(), Some(2));
    assert_eq!(complete(&[SENSOR]).with_declining_keeper().broken_rule(), None);
    assert_eq!(complete(&[]).broken_rule(), None);
}

#[test]
fn no_call_waits_long_beside_a_working_keeper() {
    for kind in [OperationKind::Confirm(reading(), 1), OperationKind::Sync, OperationKind::Values] {
        assert_eq!(Run::new(&[KEEPER]).calling(kind, 15).broken_rule(), None);
        assert_eq!(Run::new(&[KEEPER]).calling(kind, 18).broken_rule(), Some(3));
    }

    let mut run = Run::new(&[KEEPER]).calling(OperationKind::Sync, 18);
    run.scenario.members[SENSOR].named_keepers = vec![GONE];
    assert_eq!(run.broken_rule(), None);
}

#[test]
fn sync_may_wait_for_a_reader_only_with_an_unread_history_and_a_nearly_full_log() {
    let syncing = |stored_mib: usize, events: Vec<Seen>| {
        let mut run = Run::new(&[KEEPER, SENSOR]).calling(OperationKind::Sync, 18).with_slow_reader();
        run.scenario.members[SENSOR].log = Some(Log { size: Some(32 << 20), ..Log::default() });
        run.scenario.members.iter_mut().for_each(|member| member.max_payload = 32 << 20);
        run.trace.published.get_mut(&reading()).unwrap().size = stored_mib << 20;
        run.trace.processes[SENSOR].steady = events.into_iter().map(|seen| (seconds(30), seen)).collect();
        run.broken_rule()
    };
    assert_eq!(syncing(28, Vec::new()), None);
    assert_eq!(syncing(26, Vec::new()), Some(3));

    let message =
        Seen::Message { id: reading(), hash: blake3::hash(b""), late: false, from: key(KEEPER), is_fetched: false };
    assert_eq!(syncing(28, vec![message]), Some(3));
}

#[test]
fn sync_may_wait_for_a_reader_without_a_log_only_if_the_history_fills_its_queue() {
    for (unread_mib, rule) in [(8, None), (6, Some(3))] {
        let mut run = Run::new(&[KEEPER]).calling(OperationKind::Sync, 18).with_slow_reader();
        run.scenario.members[SENSOR].log = None;
        run.scenario.members.iter_mut().for_each(|member| member.max_payload = 8 << 20);
        let message = run.trace.published.get_mut(&reading()).unwrap();
        (message.process, message.size) = (KEEPER, unread_mib << 20);
        assert_eq!(run.broken_rule(), rule);
    }
}

#[test]
fn a_filtered_leaf_proves_no_absence_while_a_named_member_is_silent() {
    let mut run = Run::new(&[]).calling(OperationKind::Values, 1);
    let occasion = Occasion::Values(seconds(40));
    run.trace.values.readings.push(Reading { process: SENSOR, at: seconds(41), occasion, table: Snapshot::default() });
    run.scenario.members[KEEPER] = Member { only_publishes: true, value_filters: &["light"], ..Member::default() };
    assert_eq!(run.broken_rule(), None);

    run.scenario.ticket_members = vec![GONE];
    assert_eq!(run.broken_rule(), Some(4));
}

#[test]
fn no_member_without_a_log_stands_in_for_a_marked_keeper() {
    let calls = [OperationKind::Sync, OperationKind::Values, OperationKind::Confirm(reading(), 0)];
    let mut runs = Vec::from(calls.map(|call| Run::new(&[KEEPER]).calling(call, 1)));
    let mut with_history = Run::new(&[KEEPER]);
    with_history.trace.processes[SENSOR].plain.push((seconds(30), Seen::HistoryEnd));
    runs.push(with_history);

    for mut run in runs {
        run.scenario.features.insert(Feature::MarkedKeepers);
        assert_eq!(run.broken_rule(), None);
        run.scenario.members[KEEPER].log = None;
        assert_eq!(run.broken_rule(), Some(4));
        run.scenario.features.clear();
        assert_eq!(run.broken_rule(), None);
    }
}

#[test]
fn an_outbox_reports_only_what_it_has_lost_or_a_keeper_has_declined() {
    let losing = |holders| Run::new(holders).syncing(SyncOutcome::MessagesLost);
    assert_eq!(losing(&[SENSOR]).broken_rule(), Some(5));
    assert_eq!(losing(&[SENSOR]).with_declining_keeper().broken_rule(), None);
    assert_eq!(losing(&[]).broken_rule(), None);
}

#[test]
fn a_lost_side_file_excuses_one_report() {
    let mut run = Run::new(&[SENSOR]).syncing(SyncOutcome::MessagesLost);
    let harm = Harm::SideFileGone;
    run.trace.incidents.push(Incident { member: SENSOR, at: seconds(15), harm, process: None, next_process: SENSOR });
    assert_eq!(run.broken_rule(), None);

    run.trace.syncs[0].time = seconds(30)..seconds(31);
    assert_eq!(run.syncing(SyncOutcome::MessagesLost).broken_rule(), Some(5));
}

#[test]
fn a_write_on_a_connected_keepers_disk_is_not_unconfirmed() {
    for (holder, rule) in [(KEEPER, Some(5)), (GONE, None)] {
        let mut run = Run::new(&[holder]).syncing(SyncOutcome::ValuesUnconfirmed);
        run.trace.values.writes.push(Write {
            process: SENSOR,
            stamp: Stamp::new("door", key(SENSOR), Some(b"open")),
            stores: None,
            earlier_operations: 0,
            time: seconds(30)..seconds(30),
            outcome: Some(Outcome::Done),
            has_happened: Some(true),
            flushed: true,
            may_be_lost: false,
        });
        assert_eq!(run.broken_rule(), rule);
    }
}

#[test]
fn no_report_stands_for_a_message_of_the_history_that_a_neighbor_has() {
    let message =
        Seen::Message { id: reading(), hash: blake3::hash(b""), late: false, from: key(KEEPER), is_fetched: false };
    for (holder, seen, rule) in [(KEEPER, message, None), (KEEPER, Seen::Lagged, Some(6)), (GONE, Seen::Lagged, None)] {
        let mut run = Run::new(&[holder]).with_slow_reader();
        run.trace.processes[SENSOR].steady = vec![(seconds(21), seen), (seconds(22), Seen::HistoryEnd)];
        assert_eq!(run.broken_rule(), rule);
    }
}

#[test]
fn a_sleeping_reader_gets_what_its_log_has_unless_close_reports_the_rest_after_8_mib() {
    let sleeping = |holders: &[usize], seen: &Seen, closing: Option<u64>, readable_mib: usize| {
        let mut run = Run::new(holders).with_slow_reader();
        let readable = run.add_message(readable_mib << 20);
        for sample in &mut run.trace.samples[30..] {
            sample.components.remove(&SENSOR);
            sample.neighbors.clear();
        }
        run.trace.processes[SENSOR].closing = closing.map(seconds);
        let events = [readable, seen.clone(), Seen::Lagged, Seen::HistoryEnd];
        run.trace.processes[SENSOR].steady = (34..).map(seconds).zip(events).collect();
        run.broken_rule()
    };
    let missed = Seen::Gap { author: reading().author, session: 1, numbers: 0..1 };
    assert_eq!(sleeping(&[KEEPER], &missed, None, 8), None);
    assert_eq!(sleeping(&[KEEPER, SENSOR], &missed, None, 8), Some(6));
    assert_eq!(sleeping(&[KEEPER, SENSOR], &missed, Some(32), 8), Some(6));
    assert_eq!(sleeping(&[KEEPER, SENSOR], &Seen::Lagged, None, 8), Some(6));
    assert_eq!(sleeping(&[KEEPER, SENSOR], &Seen::Lagged, Some(32), 8), None);
    assert_eq!(sleeping(&[KEEPER, SENSOR], &Seen::Lagged, Some(32), 7), Some(6));
}

#[test]
fn a_member_is_not_told_of_a_loss_while_the_linked_author_holds_the_message() {
    let missing = |holders: &[usize], is_cut: bool| {
        let mut run = Run::new(holders);
        run.scenario.members[SENSOR] = run.scenario.members[KEEPER].clone();
        let message = run.trace.published.get_mut(&reading()).unwrap();
        (message.began, message.at) = (seconds(40), seconds(40));
        run.trace.samples[42].is_cut = is_cut;
        let missed = Seen::Gap { author: reading().author, session: 1, numbers: 0..1 };
        run.trace.processes[KEEPER].plain = vec![(seconds(45), missed)];
        run.broken_rule()
    };
    assert_eq!(missing(&[SENSOR], false), Some(8));
    assert_eq!(missing(&[SENSOR], true), None);
    assert_eq!(missing(&[], false), None);
}

#[test]
fn that_holds_also_for_members_that_meet_only_after_the_publication() {
    for (meeting, rule) in [(43, Some(8)), (50, None)] {
        let mut run = Run::new(&[SENSOR]);
        run.scenario.members[SENSOR] = run.scenario.members[KEEPER].clone();
        let message = run.trace.published.get_mut(&reading()).unwrap();
        (message.began, message.at) = (seconds(40), seconds(40));
        for sample in &mut run.trace.samples[..meeting] {
            sample.components.insert(SENSOR, SENSOR);
            sample.neighbors.clear();
        }
        let missed = Seen::Gap { author: reading().author, session: 1, numbers: 0..1 };
        run.trace.processes[KEEPER].plain = vec![(seconds(45), missed)];
        assert_eq!(run.broken_rule(), rule);
    }
}

#[test]
fn a_request_on_a_congested_link_ends_only_by_its_timeout() {
    for (error, rule) in [(ErrorKind::Lost, Some(8)), (ErrorKind::Timeout, None)] {
        let mut run = Run::new(&[]);
        run.scenario.members[SENSOR] = run.scenario.members[KEEPER].clone();
        run.trace.samples[50].is_congested = true;
        let timeout = seconds(30);
        let plan = Plan { topic: 0, size: 9, work: seconds(0), timeout, refuses: false, depth: 0, is_to_any: false };
        run.trace.calls.push(Call {
            from: SENSOR,
            to: KEEPER,
            began: seconds(40),
            plan,
            runs: 0,
            handled: None,
            answered: None,
            end: Some((seconds(70), Err(error))),
            is_last: false,
        });
        assert_eq!(run.broken_rule(), rule);
    }
}
