//! Scenarios around one kind of use each, on top of a random workload with random faults.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::simulation::LIMITS;
use rand::{RngExt, rngs::StdRng};

use super::{Fault, Log, Member, Scenario, Step, burst, nats, pauses, pick, workload};

const MINUTE: u64 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Theme {
    /// Nothing but the random workload.
    Plain,
    /// One author and no fault, for a tight budget of traffic.
    Steady,
    /// One author overflows the caches while a reader is cut off.
    Flood,
    Hours,
    Phones,
    OneShot,
    SlowLink,
    LargePayloads,
    PowerCut,
    History,
    /// A log has entries that all other members refuse.
    Unsigned,
    Faulty,
}

/// Each with its weight. Expensive ones are rare.
const THEMES: [(Theme, usize); 12] = [
    (Theme::Plain, 5),
    (Theme::Steady, 1),
    (Theme::Flood, 1),
    (Theme::Hours, 2),
    (Theme::Phones, 5),
    (Theme::OneShot, 4),
    (Theme::SlowLink, 2),
    (Theme::LargePayloads, 1),
    (Theme::PowerCut, 3),
    (Theme::History, 3),
    (Theme::Unsigned, 1),
    (Theme::Faulty, 5),
];

/// Times are milliseconds.
struct Draft<'a> {
    rng: &'a mut StdRng,
    scenario: Scenario,
    steps: Vec<(u64, Step)>,
    /// Where the next step goes.
    at: u64,
    /// When the random workload ends.
    end: u64,
    /// The members that take part in it.
    count: usize,
}

pub(super) fn draw(rng: &mut StdRng) -> Scenario {
    let theme = pick(rng, &THEMES.map(|(theme, weight)| vec![theme; weight]).concat());
    let count = match theme {
        Theme::Steady => 6,
        Theme::Hours | Theme::Flood => 3,
        Theme::Plain => rng.random_range(4..=12),
        Theme::LargePayloads | Theme::SlowLink | Theme::PowerCut => rng.random_range(2..=4),
        _ => pick(rng, &[2, 2, 3, 3, 4, 5, 8]),
    };
    let logs = match theme {
        Theme::PowerCut => 1.0,
        Theme::Flood => 0.0,
        _ => pick(rng, &[0.0, 0.0, 0.2, 0.5, 1.0]),
    };
    let limits = if matches!(theme, Theme::Steady | Theme::Flood) { 0.0 } else { pick(rng, &[0.0, 0.0, 0.4]) };
    let members = (0..count).map(|_| Member::draw(rng, logs, limits)).collect();
    let share = if theme == Theme::Plain { 0.4 } else { pick(rng, &[0.0, 0.2]) };
    let faults: Vec<Fault> = Fault::ALL.into_iter().filter(|_| rng.random_bool(share)).collect();
    let interrupts = rng.random_bool(0.4);
    let (steps, end) = workload(rng, count, &faults, interrupts, 8..22);
    let delay = Duration::from_millis(pick(rng, &[1, 10, 10, 50]));
    let scenario = Scenario { theme: Some(theme), delay, members, ..Scenario::default() };
    let mut draft = Draft { rng, scenario, steps, at: 0, end, count };
    match theme {
        Theme::Plain => draft.scenario.lists_members = draft.rng.random_bool(0.3),
        Theme::Steady => draft.steady(),
        Theme::Flood => draft.flood(),
        Theme::Hours => draft.hours(),
        Theme::Phones => draft.phones(),
        Theme::OneShot => draft.one_shot(),
        Theme::SlowLink => draft.slow_link(),
        Theme::LargePayloads => draft.large_payloads(&[131_072, 131_073, 400_000, 1 << 20]),
        Theme::PowerCut => draft.power_cuts(),
        Theme::History => draft.history(),
        Theme::Unsigned => draft.unsigned(),
        Theme::Faulty => draft.faulty(),
    }
    let Draft { rng, mut scenario, steps, .. } = draft;
    if theme != Theme::Steady && rng.random_bool(0.4) {
        for (name, least) in LIMITS {
            scenario.limits.extend(rng.random_bool(0.6).then(|| (*name, rng.random_range(*least..=2 * least))));
        }
    }
    if matches!(theme, Theme::Plain | Theme::Phones) && rng.random_bool(0.2) {
        scenario.nats = nats(rng, scenario.members.len());
    }
    Scenario { steps: pauses(steps), ..scenario }
}

impl Draft<'_> {
    /// Adds steps after one of these pauses.
    fn after(&mut self, pauses: &[u64], steps: impl IntoIterator<Item = Step>) {
        self.at += pick(self.rng, pauses);
        self.steps.extend(steps.into_iter().map(|step| (self.at, step)));
    }

    fn publish(&mut self, pauses: &[u64], who: usize) {
        let sizes = burst(self.rng);
        self.after(pauses, [Step::Publish(who, sizes)]);
    }

    fn anyone(&mut self) -> usize {
        self.rng.random_range(0..self.count)
    }

    fn anytime(&mut self) {
        self.at = self.rng.random_range(0..=self.end);
    }

    /// Adds a member that the random workload leaves alone.
    fn add(&mut self, member: Member) -> usize {
        self.scenario.members.push(member);
        self.scenario.members.len() - 1
    }

    fn start_all(&mut self) {
        self.after(&[0], (0..self.count).map(Step::Start));
    }

    fn steady(&mut self) {
        self.steps.clear();
        self.start_all();
        self.at = 20_000;
        (0..40).for_each(|_| self.after(&[400], [Step::Publish(0, vec![3000])]));
    }

    fn flood(&mut self) {
        self.at = self.end;
        self.start_all();
        self.after(&[10_000], [Step::Partition([0].into()), Step::Publish(1, vec![20])]);
        let sizes = if self.rng.random() { vec![3900; 300] } else { vec![40_000; 30] };
        self.after(&[100, 7000], [Step::Publish(2, sizes)]);
        self.after(&[7000, 20_000], [Step::Partition(BTreeSet::new())]);
    }

    /// Absences on both sides of `delivery.log_age`, and across the periods of the keys.
    fn hours(&mut self) {
        self.at = self.end + 30_000;
        let job = self.rng.random_bool(0.5).then(|| self.add(Member { only_publishes: true, ..Member::default() }));
        self.scenario
            .limits
            .extend(LIMITS.iter().copied().filter(|(name, _)| job.is_some() && *name == "index_sessions"));
        for minutes in [&[3, 9, 11][..], &[11, 35, 35, 125]] {
            let (who, author) = (self.anyone(), self.anyone());
            let fault = pick(self.rng, &[Fault::Partition, Fault::Stop, Fault::Close]);
            let (begins, ends) = match self.rng.random_bool(0.3) {
                true => (Step::Suspend(who), Step::Start(who)),
                false => fault.draw(self.rng, who, self.count),
            };
            self.after(&[20_000], [begins]);
            self.publish(&[100, 20_000], (who + 1) % self.count);
            let absence = pick(self.rng, minutes) * MINUTE;
            // More authors come and go meanwhile than an index remembers.
            for _ in 0..5 {
                let run =
                    |job| [Step::Start(job), Step::Publish(job, vec![20]), Step::Confirm(job, 0), Step::Close(job)];
                self.after(&[absence / 5], job.into_iter().flat_map(run));
            }
            self.publish(&[0], author);
            self.after(&[100, 20_000], [ends]);
        }
    }

    fn phones(&mut self) {
        let phone = self.count - 1;
        let has_extension = self.rng.random_bool(0.7);
        if has_extension {
            self.scenario.members[phone].keeps_key = true;
            self.scenario.members[phone].log.get_or_insert_default();
        }
        for _ in 0..self.rng.random_range(1..4) {
            self.after(&[0], [Step::Start(phone)]);
            self.publish(&[0, 2000, 5000], phone);
            let sync = self.rng.random_bool(0.5).then_some(Step::Sync(phone));
            self.after(&[0, 15, 1000], sync.into_iter().chain([Step::Suspend(phone)]));
            for _ in 0..pick(self.rng, &[0, 1, 2, 6]) {
                let extends = has_extension && self.rng.random_bool(0.8);
                self.after(&[4000], [if extends { Step::Extension(phone) } else { Step::Sync(phone) }]);
            }
            let reader = self.anyone();
            self.after(&[50, 3000], [Step::Suspend(reader), Step::Start(phone)]);
            self.publish(&[0, 1000], phone);
            self.after(&[100, 8000], [Step::Sync(reader), Step::Start(reader)]);
        }
    }

    /// Two machines run jobs at about the same time, like `dtt pub`.
    fn one_shot(&mut self) {
        let keeps_key = self.rng.random_bool(0.3);
        let jobs = [0, 1].map(|_| self.add(Member { keeps_key, only_publishes: true, ..Member::default() }));
        let logs = self.scenario.members.iter().filter(|member| member.log.is_some()).count();
        for _ in 0..self.rng.random_range(2..8) {
            self.at += pick(self.rng, &[3000, 6000, 25_000]);
            for job in jobs {
                let stores = pick(self.rng, &[0, 0, 1, 2]).min(logs);
                let steps = [Step::Publish(job, vec![20]), Step::Confirm(job, stores), Step::Close(job)];
                self.after(&[0, 30], [Step::Start(job)].into_iter().chain(steps));
            }
        }
        // The readers exit as soon as they have a message, like `dtt sub --count 1`.
        self.after(&[25_000], [Step::Publish(0, vec![20]), Step::Confirm(0, 0)]);
        self.after(&[self.scenario.delay.as_millis() as u64 + 5], (1..self.count).map(Step::Close));
        self.after(&[25_000], [Step::Start(0)]);
    }

    fn slow_link(&mut self) {
        let behind = (0..self.rng.random_range(1..self.count)).collect();
        self.scenario.slow_link = Some((behind, pick(self.rng, &[32_000, 125_000])));
        self.large_payloads(&[40_000, 200_000]);
    }

    fn large_payloads(&mut self, sizes: &[usize]) {
        for _ in 0..2 {
            self.anytime();
            let (author, who, size) = (self.anyone(), self.anyone(), pick(self.rng, sizes));
            self.after(&[0], [Step::Publish(author, vec![size, 20])]);
            let fault = pick(self.rng, &[Fault::Partition, Fault::Kill, Fault::Loss]);
            let (begins, ends) = fault.draw(self.rng, who, self.count);
            self.after(&[20, 60, 300, 5000], [begins]);
            self.after(&[1000, 20_000], [ends]);
        }
    }

    /// The power fails at the moment when a message is said to be durable: at its author, or everywhere.
    fn power_cuts(&mut self) {
        for _ in 0..3 {
            let who = self.anyone();
            let (promise, victims) = match self.rng.random_range(0..4) {
                0 => (Step::Confirm(who, self.rng.random_range(1..self.count)), 0..self.count),
                1 => (Step::Sync(who), 0..self.count),
                _ => (Step::Flush(who), who..who + 1),
            };
            self.publish(&[3000, 9000], who);
            self.after(&[0], [promise, Step::Halt(who, victims.clone())]);
            self.after(&[3000], victims.flat_map(|it| [Step::LosePower(it), Step::Start(it)]));
        }
    }

    fn history(&mut self) {
        self.at = self.end;
        if self.rng.random() {
            let who = self.anyone();
            self.after(&[1000], [Step::Close(who)]);
            self.after(&[3000], [Step::Start(who)]);
        }
        let small = Log { size: Some(self.rng.random_range(20_000..60_000)), ..Log::default() };
        for log in [None, Some(small)] {
            let newcomer = self.add(Member { wants_history: log.is_none(), log, ..Member::default() });
            self.after(&[1000, 15_000], [Step::Start(newcomer)]);
        }
    }

    fn unsigned(&mut self) {
        let log = Some(Log::default());
        let who = self.add(Member { log, keeps_key: true, begins_unsigned: true, ..Member::default() });
        self.after(&[0], [Step::Start(who), Step::Publish(who, vec![20, 5000])]);
        self.after(&[3000], [Step::Close(who)]);
        self.after(&[3000], [Step::Start(who)]);
        self.publish(&[0, 3000], who);
        self.add(Member { log, ..Member::default() });
    }

    /// Members are left alone with the faulty one after an absence, so that they have to fetch from it.
    fn faulty(&mut self) {
        let log = self.rng.random_bool(0.6).then(Log::default);
        let faulty = self.add(Member { log, is_faulty: true, starts_first: true, ..Member::default() });
        self.scenario.lists_members = self.rng.random_bool(0.5);
        for _ in 0..2 {
            let who = self.anyone();
            self.publish(&[5000], faulty);
            self.after(&[5000], [Step::Partition([who].into())]);
            self.after(&[16_000], [Step::Publish((who + 1) % self.count, vec![20, 40_000, 1500])]);
            self.after(&[1000], [Step::Partition([who, faulty].into())]);
            self.after(&[12_000], [Step::Partition(BTreeSet::new())]);
        }
        self.at += 20_000;
        (0..self.count).for_each(|who| self.after(&[500], [Step::Publish(who, vec![20, 20])]));
        self.after(&[10_000], [Step::Kill(faulty)]);
    }
}
