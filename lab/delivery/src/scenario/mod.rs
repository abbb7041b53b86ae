//! What a seed draws: the members, their limits, the workload and the faults.

mod themes;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

pub(crate) use self::themes::Theme;
use crate::machine::{EPOCH, Nat};

const DAY: i64 = 24 * 3600;
const YEAR: i64 = 365 * DAY;
/// The delay in milliseconds where faults interrupt messages: they begin after one has arrived, and before its payload has.
const INTERRUPTED_DELAY: u64 = 10;
/// Odd seeds from this one on have requests and presence, too. Lower ones stay what they were when they found a bug.
const FIRST_WITH_SERVICE: u64 = 1000;
/// From this one on, they also nest requests and close members that have open ones.
const FIRST_WITH_DRAINS: u64 = 1100;
/// From this seed on, two of five have all members but the first behind NATs, or some of them.
const FIRST_WITH_NAT: u64 = 2000;
/// From this seed on, six of seven have a [`Theme`].
pub(crate) const FIRST_WITH_THEME: u64 = 1_000_000;
/// `delivery.log_size` of a member with a small cache.
pub(crate) const SMALL_CACHE: usize = 8000;
/// The timeout of a caller that does not give up.
pub(crate) const PATIENT: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(crate) struct Scenario {
    pub(crate) theme: Option<Theme>,
    /// One way.
    pub(crate) delay: Duration,
    pub(crate) members: Vec<Member>,
    /// Each step follows the one before after a pause.
    pub(crate) steps: Vec<(Duration, Step)>,
    /// The topics on which the programs serve requests and list members. The first one has the messages.
    pub(crate) topics: usize,
    /// The NAT of each member, if any has one.
    pub(crate) nats: Vec<Option<Nat>>,
    /// The engine's internal limits that differ from their defaults.
    pub(crate) limits: BTreeMap<&'static str, usize>,
    /// Members that share one link to the others, and its bytes per second.
    pub(crate) slow_link: Option<(BTreeSet<usize>, u32)>,
    /// Whether the programs list the members once a second.
    pub(crate) lists_members: bool,
}

/// What a request asks of its handler, and how long its caller waits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) topic: usize,
    pub(crate) size: usize,
    pub(crate) work: Duration,
    pub(crate) timeout: Duration,
    pub(crate) refuses: bool,
    /// Unless it is 0, the handler first asks its caller, with a depth of one less.
    pub(crate) depth: u8,
}

#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) log: Option<Log>,
    /// Whether each of its processes has the same key.
    pub(crate) keeps_key: bool,
    pub(crate) starts_first: bool,
    pub(crate) small_cache: bool,
    pub(crate) max_payload: usize,
    pub(crate) wants_history: bool,
    pub(crate) only_publishes: bool,
    /// Whether its first process sets `unsigned_messages`.
    pub(crate) begins_unsigned: bool,
    /// Whether its first process tampers with what it sends.
    pub(crate) is_faulty: bool,
}

impl Default for Member {
    fn default() -> Self {
        Self {
            log: None,
            keeps_key: false,
            starts_first: false,
            small_cache: false,
            max_payload: 1 << 20,
            wants_history: false,
            only_publishes: false,
            begins_unsigned: false,
            is_faulty: false,
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Log {
    pub(crate) size: Option<usize>,
    pub(crate) keep: Option<Duration>,
    pub(crate) slow_reader: bool,
}

impl Log {
    /// Whether the workload reaches none of its limits.
    pub(crate) fn is_ample(&self) -> bool {
        self.size.is_none() && self.keep.is_none()
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Step {
    /// Messages of these sizes.
    Publish(usize, Vec<usize>),
    Flush(usize),
    /// Waits until so many logs hold the member's last message.
    Confirm(usize, usize),
    Sync(usize),
    Suspend(usize),
    /// Another process publishes with the key and the log of a suspended member, syncs and closes.
    Extension(usize),
    /// Kills these members at the moment when the first one has done its earlier steps.
    Halt(usize, Range<usize>),
    /// One member sends another one so many requests at once.
    Call(usize, usize, usize, Plan),
    /// Starts a member, or lets a stopped or suspended one go on.
    Start(usize),
    Close(usize),
    Kill(usize),
    Stop(usize),
    LosePower(usize),
    Partition(BTreeSet<usize>),
    Loss(f64),
    /// How many seconds the clock is off.
    SetClock(usize, i64),
    FullDisk(usize, bool),
    SlowDisk(usize, bool),
    FlipBit(usize),
    Backup(usize),
    Restore(usize),
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Close,
    Kill,
    Stop,
    Power,
    Partition,
    Loss,
    Clock,
    FullDisk,
    SlowDisk,
    FlipBit,
    Restore,
}

impl Scenario {
    pub(crate) fn draw(seed: u64) -> Self {
        use Fault::*;
        let rng = &mut StdRng::seed_from_u64(seed);
        if seed >= FIRST_WITH_THEME && !seed.is_multiple_of(7) {
            return themes::draw(rng);
        }
        let count = match rng.random_range(0..100) {
            0..70 => rng.random_range(2..=5),
            70..96 => rng.random_range(6..=12),
            _ => rng.random_range(13..=30),
        };
        let (logs, limits) = (pick(rng, &[0.0, 0.2, 0.5, 1.0, 1.0]), pick(rng, &[0.0, 0.3]));
        // Faults rarely hit a message on its way by chance. In two of ten seeds they do, and in one of them every member keeps all.
        let (interrupts, all_keep) = (matches!(seed % 10, 4 | 6), seed % 10 == 4);
        let (logs, limits) = if all_keep { (1.0, 0.0) } else { (logs, limits) };
        let members = (0..count).map(|_| Member::draw(rng, logs, limits)).collect();
        // Few kinds of faults at a time leave the checker few excuses.
        let faults: Vec<Fault> = Fault::ALL.into_iter().filter(|_| rng.random_bool(0.3)).collect();
        let faults = if all_keep { vec![Kill, Stop, Partition] } else { faults };
        let (mut steps, end) = workload(rng, count, &faults, interrupts, 10..40);
        let has_service = seed >= FIRST_WITH_SERVICE && seed % 2 == 1;
        let topics = if has_service { pick(rng, if count == 2 { &[1, 70] } else { &[1, 1, 3] }) } else { 0 };
        for _ in 0..if has_service { rng.random_range(5..20) } else { 0 } {
            let who = rng.random_range(0..count);
            let (whom, at) = ((who + rng.random_range(1..count)) % count, rng.random_range(0..=end));
            steps.push((at, Step::Call(who, whom, pick(rng, &[1, 1, 5, 70]), Plan::draw(rng, topics))));
        }
        if has_service && seed >= FIRST_WITH_DRAINS {
            steps.extend(drains(rng, count, topics, end));
        }
        Self {
            delay: Duration::from_millis(if interrupts { INTERRUPTED_DELAY } else { pick(rng, &[1, 10, 50]) }),
            members,
            steps: pauses(steps),
            topics,
            nats: if seed >= FIRST_WITH_NAT && seed % 5 < 2 { nats(rng, count) } else { Vec::new() },
            ..Self::default()
        }
    }

    pub(crate) fn has_wrong_clock(&self) -> bool {
        self.steps.iter().any(|(_, step)| matches!(step, Step::SetClock(..)))
    }

    pub(crate) fn has_faulty_member(&self) -> bool {
        self.theme == Some(Theme::Faulty)
    }
}

/// Random messages and faults, each with its time in milliseconds, and when the last one begins.
fn workload(
    rng: &mut StdRng,
    count: usize,
    faults: &[Fault],
    interrupts: bool,
    length: Range<i32>,
) -> (Vec<(u64, Step)>, u64) {
    let (mut steps, mut end) = (Vec::new(), 0);
    for _ in 0..rng.random_range(length) {
        end += rng.random_range(0..3000);
        let who = rng.random_range(0..count);
        match faults.choose(rng).filter(|_| rng.random_bool(0.3)) {
            Some(fault) => {
                if interrupts {
                    steps.push((end, Step::Publish(who, burst(rng))));
                    end += rng.random_range(INTERRUPTED_DELAY..4 * INTERRUPTED_DELAY);
                }
                let (begins, ends) = fault.draw(rng, who, count);
                let longest = pick(rng, &[1000, 10_000, 30_000]);
                steps.extend([(end, begins), (end + rng.random_range(1..longest), ends)]);
            }
            None if rng.random_bool(0.15) => steps.push((end, Step::Start(who))),
            None if rng.random_bool(0.1) => steps.push((end, Step::Flush(who))),
            None => steps.push((end, Step::Publish(who, burst(rng)))),
        }
    }
    (steps, end)
}

fn pauses(mut steps: Vec<(u64, Step)>) -> Vec<(Duration, Step)> {
    steps.sort_by_key(|(at, _)| *at);
    let mut last = 0;
    steps.into_iter().map(|(at, step)| (Duration::from_millis(at - std::mem::replace(&mut last, at)), step)).collect()
}

/// Steps with nested requests, and with closes of a caller or its member while requests are open. Times are milliseconds up to `end`.
fn drains(rng: &mut StdRng, members: usize, topics: usize, end: u64) -> Vec<(u64, Step)> {
    let mut steps = Vec::new();
    for _ in 0..rng.random_range(3..8) {
        let who = rng.random_range(0..members);
        let (whom, at) = ((who + rng.random_range(1..members)) % members, rng.random_range(0..=end));
        let (count, plan) = (pick(rng, &[1, 5, 70]), Plan::draw(rng, topics));
        if rng.random_bool(0.6) {
            let work = Duration::from_millis(pick(rng, &[0, 100]));
            steps.push((at, Step::Call(who, whom, count, Plan { work, depth: pick(rng, &[1, 1, 2, 5]), ..plan })));
            continue;
        }
        // Handlers end before the close, while it drains, and too late.
        let work = Duration::from_millis(pick(rng, &[100, 600, 600, 900, 4000]));
        let (closer, closes) = (pick(rng, &[whom, whom, whom, who]), at + rng.random_range(0..400));
        let call = Step::Call(who, whom, count, Plan { work, timeout: PATIENT, ..plan });
        steps.extend([(at, call.clone()), (closes, Step::Close(closer)), (closes + 1, call)]);
        steps.push((closes + rng.random_range(2500..5000), Step::Start(closer)));
    }
    steps
}

/// The first member is reachable, so that all pairs have to be.
fn nats(rng: &mut StdRng, count: usize) -> Vec<Option<Nat>> {
    let all = [Some(Nat::Symmetric), Some(Nat::KeepsPorts), None];
    let kinds = &all[..rng.random_range(1..=all.len())];
    std::iter::once(None).chain((1..count).map(|_| pick(rng, kinds))).collect()
}

impl Plan {
    fn draw(rng: &mut StdRng, topics: usize) -> Self {
        Self {
            topic: if rng.random_bool(0.5) { 0 } else { rng.random_range(0..topics) },
            size: pick(rng, &[8, 8, 9000]),
            work: Duration::from_millis(pick(rng, &[0, 0, 100, 4000])),
            timeout: pick(rng, &[Duration::from_millis(500), PATIENT, PATIENT]),
            refuses: rng.random_bool(0.2),
            depth: 0,
        }
    }
}

impl Member {
    fn draw(rng: &mut StdRng, logs: f64, limits: f64) -> Self {
        let log = rng.random_bool(logs).then(|| Log {
            size: rng.random_bool(limits).then(|| rng.random_range(20_000..200_000)),
            keep: rng.random_bool(limits / 3.0).then_some(Duration::from_secs(10)),
            slow_reader: rng.random_bool(limits),
        });
        Self {
            log,
            keeps_key: rng.random_bool(if log.is_some() { 0.8 } else { 0.5 }),
            starts_first: rng.random_bool(0.8),
            small_cache: rng.random_bool(limits),
            max_payload: if rng.random_bool(limits / 2.0) { 10_000 } else { 1 << 20 },
            ..Self::default()
        }
    }
}

impl Fault {
    const ALL: [Self; 11] = {
        use Fault::*;
        [Close, Kill, Stop, Power, Partition, Loss, Clock, FullDisk, SlowDisk, FlipBit, Restore]
    };

    /// The steps with which it begins and ends.
    fn draw(self, rng: &mut StdRng, who: usize, count: usize) -> (Step, Step) {
        match self {
            Self::Close => (Step::Close(who), Step::Start(who)),
            Self::Kill => (Step::Kill(who), Step::Start(who)),
            Self::Stop => (Step::Stop(who), Step::Start(who)),
            Self::Power => (Step::LosePower(who), Step::Start(who)),
            Self::Partition => {
                let share = pick(rng, &[0.0, 0.5]);
                let side = (0..count).filter(|other| *other == who || rng.random_bool(share)).collect();
                (Step::Partition(side), Step::Partition(BTreeSet::new()))
            }
            Self::Loss => (Step::Loss(pick(rng, &[0.01, 0.1])), Step::Loss(0.0)),
            // Two clocks that are wrong in the same way would confirm each other.
            Self::Clock => (
                Step::SetClock(
                    who,
                    pick(rng, &[who as i64 * DAY - EPOCH.as_secs() as i64, -300, -5, 5, 300, YEAR + who as i64 * DAY]),
                ),
                Step::SetClock(who, 0),
            ),
            Self::FullDisk => (Step::FullDisk(who, true), Step::FullDisk(who, false)),
            Self::SlowDisk => (Step::SlowDisk(who, true), Step::SlowDisk(who, false)),
            Self::FlipBit => (Step::FlipBit(who), Step::Start(who)),
            Self::Restore => (Step::Backup(who), Step::Restore(who)),
        }
    }
}

fn burst(rng: &mut StdRng) -> Vec<usize> {
    let count = pick(rng, &[1, 1, 2, 5, 20]);
    (0..count).map(|_| pick(rng, &[20, 20, 20, 1500, 1500, 3000, 3000, 5000, 40_000])).collect()
}

fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    *values.choose(rng).expect("there are values")
}
