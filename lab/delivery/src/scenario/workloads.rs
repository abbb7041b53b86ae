//! What the programs do.

use std::{collections::BTreeSet, time::Duration};

use rand::RngExt;

use super::{Feature, Log, Member, PATIENT, Plan, Step, Which, WritePlan, draft::Draft, faults, fleets, teams};

const MINUTE: u64 = 60_000;

type Workload = fn(&mut Draft);

const WORKLOADS: [(Feature, Workload); 24] = [
    (Feature::LargePayloads, large_payloads),
    (Feature::Jobs, jobs),
    (Feature::Extension, extension),
    (Feature::Unsigned, unsigned),
    (Feature::Outbox, outbox),
    (Feature::Absence, absence),
    (Feature::Flood, flood),
    (Feature::PassingLogs, passing_logs),
    (Feature::Hours, hours),
    (Feature::Newcomers, newcomers),
    (Feature::Confirm, confirmations),
    (Feature::Sync, syncs),
    (Feature::ManyTopics, many_topics),
    (Feature::Requests, requests),
    (Feature::RequestAny, requests_to_any),
    (Feature::Together, together),
    (Feature::OverlappingSyncs, overlapping_syncs),
    (Feature::Sensors, sensors),
    (Feature::LostKeepers, lost_keepers),
    (Feature::ReadingLeaves, reading_leaves),
    (Feature::Visitor, visitor),
    (Feature::Fleets, fleets::workload),
    (Feature::Teams, teams::workload),
    (Feature::Backlog, backlog),
];

pub(super) fn add(draft: &mut Draft) {
    for _ in draft.times(6..18) {
        let who = draft.anyone();
        draft.at += draft.rng.random_range(0..3000);
        if draft.chance(0.15) {
            draft.after(&[0], [Step::Start(who)]);
        } else if draft.chance(0.1) {
            draft.after(&[0], [Step::Flush(who)]);
        } else {
            draft.publish(&[0], who);
        }
    }
    for (feature, workload) in WORKLOADS {
        if draft.has(feature) {
            draft.go_anywhere();
            workload(draft);
        }
    }
}

fn large_payloads(draft: &mut Draft) {
    for _ in 0..2 {
        draft.go_anywhere();
        let (author, size) = (draft.anyone(), draft.pick(&[40_000, 131_072, 131_073, 400_000, 1 << 20]));
        draft.after(&[0], [Step::Publish(author, vec![size, 20])]);
    }
}

fn add_job(draft: &mut Draft) -> usize {
    let keeps_key = draft.chance(0.4);
    draft.add(Member { keeps_key, only_publishes: true, ..Member::default() })
}

fn run_job(job: usize, sizes: Vec<usize>, stores: usize) -> [Step; 4] {
    [Step::Start(job), Step::Publish(job, sizes), Step::Confirm(job, stores, Which::Last), Step::Close(job)]
}

/// Two machines run jobs at about the same time.
fn jobs(draft: &mut Draft) {
    let jobs = [add_job(draft), add_job(draft)];
    for _ in draft.times(2..6) {
        draft.at += draft.pick(&[3000, 6000, 25_000]);
        for job in jobs {
            let stores = draft.stores();
            // The obvious job confirms nothing, and relies on closing.
            let is_obvious = stores == 0 && job == jobs[1];
            let steps = run_job(job, vec![20], stores).into_iter();
            draft.after(&[0, 30], steps.filter(|step| !(is_obvious && matches!(step, Step::Confirm(..)))));
        }
    }
    // The readers exit as soon as they have a message, like `dtt sub --count 1`.
    if draft.chance(0.3) {
        draft.after(&[25_000], [Step::Publish(0, vec![20]), Step::Confirm(0, 0, Which::Last)]);
        draft.after(&[draft.scenario.delay.as_millis() as u64 + 5], (1..draft.count).map(Step::Close));
        draft.after(&[25_000], (0..draft.count).map(Step::Start));
    }
}

fn extension(draft: &mut Draft) {
    let phone = draft.anyone_with_log();
    draft.scenario.members[phone].keeps_key = true;
    for _ in draft.times(1..3) {
        draft.after(&[0], [Step::Start(phone)]);
        draft.publish(&[0, 2000, 5000], phone);
        let sync = draft.chance(0.5).then_some(Step::Sync(phone));
        draft.after(&[0, 15, 1000], sync.into_iter().chain([Step::Suspend(phone)]));
        for _ in 0..draft.pick(&[1, 2, 6]) {
            let step = if draft.chance(0.8) { Step::Extension(phone) } else { Step::Sync(phone) };
            draft.after(&[4000], [step]);
        }
        draft.after(&[50, 3000], [Step::Start(phone)]);
        draft.publish(&[0, 1000], phone);
    }
}

fn unsigned(draft: &mut Draft) {
    let log = Some(Log::default());
    let who = draft.add(Member { log, keeps_key: true, begins_unsigned: true, ..Member::default() });
    draft.after(&[0], [Step::Start(who), Step::Publish(who, vec![20, 5000])]);
    draft.after(&[3000], [Step::Close(who)]);
    draft.after(&[3000], [Step::Start(who)]);
    draft.publish(&[0, 3000], who);
}

fn outbox(draft: &mut Draft) {
    let who = draft.anyone_with_log();
    draft.after(&[0], [Step::Start(who), Step::Partition([who].into())]);
    let sizes = vec![draft.pick(&[1500, 5000]); 40];
    draft.after(&[1000, 20_000], [Step::Publish(who, sizes)]);
    if draft.chance(0.5) {
        let end = if draft.chance(0.5) { Step::Close(who) } else { Step::Kill(who) };
        draft.after(&[1000], [end]);
        draft.after(&[3000], [Step::Start(who)]);
    }
    draft.after(&[1000, 10_000], [Step::Partition(BTreeSet::new())]);
    draft.after(&[0, 15_000], [Step::Sync(who), Step::Sync(who)]);
}

/// The backlog takes half of the keeper's log, which is more than the reserve for quiet authors.
fn backlog(draft: &mut Draft) {
    let tablet = draft.anyone_with_log();
    let keeper = draft.anyone_but(tablet);
    let busy = draft.anyone_but(tablet);
    draft.scenario.members[tablet].keeps_key = true;
    draft.scenario.members[keeper].log.get_or_insert_default().size = Some(64_000);

    draft.go_to_end();
    draft.after(&[0], [tablet, keeper, busy].map(Step::Start));
    draft.after(&[3000], [Step::Partition([tablet].into())]);
    draft.after(&[1000, 20_000], [Step::Publish(tablet, vec![3000; 10])]);
    draft.after(&[3000], [Step::Publish(busy, vec![3000; 25])]);
    draft.after(&[5000], [Step::Partition(BTreeSet::new())]);
    for _ in 0..4 {
        draft.after(&[0, 10_000], [Step::Confirm(tablet, 1, Which::Any)]);
    }
}

fn absence(draft: &mut Draft) {
    let (reader, job) = (draft.anyone_with_log(), add_job(draft));
    draft.go_to_end();
    draft.after(&[0], (0..draft.count).map(Step::Start));
    draft.after(&[10_000], [Step::Close(reader)]);
    for _ in draft.times(3..7) {
        draft.after(&[4000], run_job(job, vec![3900, 9000], 0));
    }
    // A restart empties a member's cache.
    let restarted: Vec<usize> = (0..draft.count).filter(|_| draft.rng.random_bool(0.8)).collect();
    draft.after(&[4000], restarted.iter().copied().map(Step::Close));
    draft.after(&[3000], restarted.iter().copied().filter(|who| *who != reader).map(Step::Start));
    draft.after(&[1000, 20_000], [Step::Start(reader)]);
}

fn flood(draft: &mut Draft) {
    let reader = draft.anyone();
    let [quiet, busy] = [(); 2].map(|()| draft.anyone_but(reader));
    draft.go_to_end();
    draft.after(&[0], (0..draft.count).map(Step::Start));
    draft.after(&[10_000], [Step::Partition([reader].into()), Step::Publish(quiet, vec![20])]);
    let sizes = if draft.chance(0.5) { vec![3900; 300] } else { vec![40_000; 30] };
    draft.after(&[100, 7000], [Step::Publish(busy, sizes)]);
    draft.after(&[7000, 20_000], [Step::Partition(BTreeSet::new())]);
}

/// One machine has a new key at each start.
fn passing_logs(draft: &mut Draft) {
    let (laptop, job) = (draft.add(Member { log: Some(Log::default()), ..Member::default() }), add_job(draft));
    for _ in 0..10 {
        draft.after(&[2500], [Step::Start(laptop)]);
        let end = if draft.chance(0.5) { Step::Close(laptop) } else { Step::Kill(laptop) };
        draft.after(&[2000], [end]);
    }
    draft.after(&[2500], [Step::Depart(laptop)]);
    draft.after(&[20_000], run_job(job, vec![20], 1));
    draft.after(&[21_000], [Step::Start(0)]);
}

/// Absences on both sides of `delivery.log_age`, and across the periods of the keys.
fn hours(draft: &mut Draft) {
    let job = (draft.chance(0.5) || draft.has(Feature::ShortKeep)).then(|| add_job(draft));
    draft.go_to_end();
    for minutes in [&[3, 9, 11][..], &[11, 35, 35, 125]] {
        let fault = draft.pick(&[Feature::Partition, Feature::Stop, Feature::Close, Feature::Suspension]);
        let who = draft.anyone();
        let (begins, ends) = faults::interruption(draft, fault, who);
        let (other, author) = (draft.anyone_but(who), draft.anyone());
        draft.after(&[20_000], [begins]);
        draft.publish(&[100, 20_000], other);
        let absence = draft.pick(minutes) * MINUTE;
        for _ in 0..5 {
            draft.after(&[absence / 5], job.into_iter().flat_map(|job| run_job(job, vec![20], 0)));
        }
        draft.publish(&[0], author);
        draft.after(&[100, 20_000], [ends]);
    }
}

fn newcomers(draft: &mut Draft) {
    let log = (!draft.has(Feature::NoLogs)).then(Log::default);
    draft.go_to_end();
    for log in [None, log] {
        let newcomer = draft.add(Member { wants_history: log.is_none(), log, ..Member::default() });
        draft.after(&[1000, 15_000], [Step::Start(newcomer)]);
    }
}

/// It comes early, so that many seeds have had no fault yet.
fn together(draft: &mut Draft) {
    let keeper = draft.anyone_with_log();
    draft.at = 0;
    draft.after(&[0], [Step::Start(keeper), Step::Publish(keeper, vec![20, 20, 20])]);
    let pair = [(); 2].map(|()| {
        let log = draft.chance(0.6).then(Log::default);
        draft.add(Member { wants_history: log.is_none(), log, ..Member::default() })
    });
    draft.scenario.remote_site = (pair.into(), Duration::from_millis(draft.pick(&[0, 100, 200])));
    draft.after(&[10_000, 15_000], pair.map(Step::Start));
    // Otherwise only the DHT leads to the keeper.
    if draft.chance(0.5) {
        draft.after(&[0], pair.map(|who| Step::Name(who, keeper)));
    }
    draft.after(&[0], [Step::Name(pair[0], pair[1]), Step::Sync(pair[0])]);
    if draft.has(Feature::Values) {
        draft.after(&[0], [Step::Values(pair[1])]);
    }
}

fn overlapping_syncs(draft: &mut Draft) {
    for _ in draft.times(1..3) {
        let who = draft.anyone();
        let count = draft.pick(&[3, 10]);
        draft.go_anywhere();
        draft.after(&[0], [Step::OverlapSyncs(who, count)]);
    }
}

fn sensors(draft: &mut Draft) {
    let sensors: Vec<usize> = (0..20).map(|_| add_job(draft)).collect();
    draft.go_to_end();
    for sensor in &sensors {
        draft.after(&[500], [Step::Start(*sensor)]);
    }
    // A first write dials the keepers. The second one has only the neighbors.
    for _ in 0..2 {
        draft.at += 8000;
        for sensor in sensors.iter().rev().take(4) {
            draft.after(&[100], [Step::Write(*sensor, WritePlan::PLAIN)]);
        }
    }
}

fn lost_keepers(draft: &mut Draft) {
    let members = draft.scenario.members.iter().enumerate();
    let keepers: BTreeSet<usize> = members.filter(|(_, member)| member.is_keeper()).map(|(who, _)| who).collect();
    let stores = keepers.len().min(2);
    let [caller, bystander] = [(); 2].map(|()| draft.add(Member::default()));
    draft.go_to_end();
    draft.after(&[0], (0..draft.count).chain([caller, bystander]).map(Step::Start));
    draft.after(&[10_000], [Step::Publish(caller, vec![20])]);
    draft.after(&[2000], [Step::Partition(keepers)]);
    draft.after(&[0, 500], [Step::Sync(caller)]);
    if draft.has(Feature::Values) {
        draft.after(&[0], [Step::Values(bystander)]);
    }
    // By now, the connections to the keepers have timed out.
    draft.after(&[21_000], [Step::Confirm(caller, stores, Which::Last)]);
    draft.after(&[21_000], [Step::Partition(BTreeSet::new())]);
}

fn reading_leaves(draft: &mut Draft) {
    for _ in draft.times(1..3) {
        let has_log = !draft.has(Feature::NoLogs) && draft.chance(0.3);
        let log = has_log.then(Log::default);
        let leaf = Member { log, keeps_key: has_log, only_publishes: true, is_reading_leaf: true, ..Member::default() };
        let leaf = draft.add(leaf);

        draft.go_anywhere();
        draft.after(&[0], [Step::Start(leaf)]);
        draft.publish(&[0, 5000], leaf);
        draft.after(&[0, 2000], [Step::Sync(leaf)]);
    }
}

/// The call afterward dials the visitor in vain, and so makes all members suspect it.
fn visitor(draft: &mut Draft) {
    let laptop = draft.add(Member { log: Some(Log::default()), ..Member::default() });
    draft.after(&[0], [Step::Start(laptop)]);

    let end = if draft.chance(0.7) { Step::Close(laptop) } else { Step::Kill(laptop) };
    draft.after(&[3000, 15_000], [end]);
    draft.after(&[2500], [Step::Depart(laptop)]);

    let caller = draft.anyone();
    draft.after(&[1000], [Step::Sync(caller)]);

    // The swarm has to calm down, although it may never see a keeper again.
    draft.go_to_end();
    draft.publish(&[180_000], caller);
}

fn confirmations(draft: &mut Draft) {
    for _ in draft.times(1..5) {
        let (who, stores, which) = (draft.anyone(), draft.stores(), draft.pick(&[Which::Last, Which::Any]));
        draft.go_anywhere();
        draft.publish(&[0], who);
        draft.after(&[0, 0, 2000], [Step::Confirm(who, stores, which)]);
    }
}

fn syncs(draft: &mut Draft) {
    for _ in draft.times(1..5) {
        let who = draft.anyone();
        draft.go_anywhere();
        draft.publish(&[0], who);
        draft.after(&[0, 0, 2000], [Step::Sync(who)]);
    }
}

fn many_topics(draft: &mut Draft) {
    draft.scenario.topics = if draft.scenario.members.len() == 2 { 70 } else { 3 };
}

fn plan(draft: &mut Draft) -> Plan {
    draft.scenario.topics = draft.scenario.topics.max(1);
    Plan {
        topic: if draft.chance(0.5) { 0 } else { draft.rng.random_range(0..draft.scenario.topics) },
        size: draft.pick(&[8, 8, 9000]),
        work: Duration::from_millis(draft.pick(&[0, 0, 100, 4000])),
        timeout: draft.pick(&[Duration::from_millis(500), PATIENT, PATIENT]),
        refuses: draft.chance(0.2),
        depth: 0,
        is_to_any: false,
    }
}

/// Plain requests, nested ones, and closes of a caller or its member while requests are open.
fn requests(draft: &mut Draft) {
    for _ in draft.times(4..12) {
        let who = draft.anyone();
        let (whom, count, plan) = (draft.anyone_but(who), draft.pick(&[1, 1, 5, 5, 70]), plan(draft));
        draft.go_anywhere();
        match draft.rng.random_range(0..10) {
            0..6 => draft.after(&[0], [Step::Call(who, whom, count, plan)]),
            6..8 => {
                let (work, depth) = (Duration::from_millis(draft.pick(&[0, 100])), draft.pick(&[1, 1, 2, 5]));
                draft.after(&[0], [Step::Call(who, whom, count, Plan { work, depth, ..plan })]);
            }
            _ => {
                // Handlers end before the close, while it drains, and too late.
                let work = Duration::from_millis(draft.pick(&[100, 600, 600, 900, 4000]));
                let call = Step::Call(who, whom, count, Plan { work, timeout: PATIENT, ..plan });
                let closer = draft.pick(&[whom, whom, whom, who]);
                draft.after(&[0], [call.clone()]);
                draft.after(&[0, 15, 100, 390], [Step::Close(closer)]);
                draft.after(&[1], [call]);
                draft.after(&[2500, 5000], [Step::Start(closer)]);
            }
        }
    }
}

fn requests_to_any(draft: &mut Draft) {
    for _ in draft.times(4..12) {
        let (who, count) = (draft.anyone(), draft.pick(&[1, 1, 5, 20]));
        let timeout = Duration::from_millis(draft.pick(&[500, 3000, 20_000]));
        let plan = Plan { timeout, is_to_any: true, ..plan(draft) };
        draft.go_anywhere();
        draft.after(&[0], [Step::Call(who, who, count, plan)]);
    }
}
