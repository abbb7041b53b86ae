//! A scenario while it is drawn: its members first, then the steps, and last the options.

use std::{ops::Range, time::Duration};

use dtt_core::simulation::LIMITS;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{Feature, LimitSource, Log, Member, Scenario, Step};
use crate::machine::Nat;

/// Times are milliseconds.
pub(super) struct Draft {
    pub(super) rng: StdRng,
    pub(super) scenario: Scenario,
    steps: Vec<(u64, Step)>,
    /// Where the next step goes.
    pub(super) at: u64,
    /// The number of regular members. They come first, publish at random times, and suffer the faults.
    pub(super) count: usize,
}

impl Draft {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let scenario = Scenario { features: Feature::draw(seed), ..Scenario::default() };
        let count = if scenario.has(Feature::Crowd) { rng.random_range(6..=16) } else { rng.random_range(2..=5) };
        // Each member stores the whole album, which takes seconds.
        let count = if scenario.has(Feature::Albums) { 2 } else { count };
        let mut draft = Self { rng, scenario, steps: Vec::new(), at: 0, count };
        draft.scenario.delay = Duration::from_millis(draft.pick(&[1, 10, 10, 50]));
        let (share, first_log) = (draft.pick(&[0.0, 0.3, 0.6]), draft.anyone());
        for who in 0..count {
            let has_log = who == first_log || draft.has(Feature::OnlyLogs) || draft.chance(share);
            let log = (has_log && !draft.has(Feature::NoLogs)).then(Log::default);
            let keeps_key = draft.chance(if log.is_some() { 0.8 } else { 0.5 });
            let starts_first = draft.chance(0.8);
            draft.add(Member { log, keeps_key, starts_first, ..Member::default() });
        }
        draft
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.scenario.has(feature)
    }

    pub(super) fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        *values.choose(&mut self.rng).expect("there are values")
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    pub(super) fn times(&mut self, count: Range<usize>) -> Range<usize> {
        0..self.rng.random_range(count)
    }

    pub(super) fn anyone(&mut self) -> usize {
        self.rng.random_range(0..self.count)
    }

    pub(super) fn anyone_but(&mut self, who: usize) -> usize {
        (who + self.rng.random_range(1..self.count)) % self.count
    }

    pub(super) fn anyone_with_log(&mut self) -> usize {
        let logs: Vec<usize> = (0..self.count).filter(|who| self.scenario.members[*who].log.is_some()).collect();
        self.pick(&logs)
    }

    /// A number of stores for `confirm`. It may be more than there are.
    pub(super) fn stores(&mut self) -> usize {
        let keepers = self.scenario.members.iter().filter(|member| member.is_keeper()).count();
        self.pick(&[0, 0, 1, 1, 2]).min(keepers)
    }

    /// Adds a member that only its own steps concern.
    pub(super) fn add(&mut self, member: Member) -> usize {
        self.scenario.members.push(member);
        self.scenario.members.len() - 1
    }

    fn end(&self) -> u64 {
        self.steps.iter().map(|(at, _)| *at).max().unwrap_or(0)
    }

    pub(super) fn go_to_end(&mut self) {
        self.at = self.end();
    }

    /// Goes to the time of a random step, or shortly after it. So faults hit where something happens.
    pub(super) fn go_anywhere(&mut self) {
        let step = self.steps.choose(&mut self.rng).map_or(0, |(at, _)| *at);
        self.at = step + self.rng.random_range(0..3000);
    }

    /// Adds steps after one of these pauses.
    pub(super) fn after(&mut self, pauses: &[u64], steps: impl IntoIterator<Item = Step>) {
        self.at += self.pick(pauses);
        self.steps.extend(steps.into_iter().map(|step| (self.at, step)));
    }

    pub(super) fn publish(&mut self, pauses: &[u64], who: usize) {
        let count = self.pick(&[1, 1, 2, 5, 12]);
        let sizes = (0..count).map(|_| self.pick(&[20, 20, 20, 20, 1500, 1500, 3000, 5000, 15_000])).collect();
        self.after(pauses, [Step::Publish(who, sizes)]);
    }

    pub(super) fn draw_settings(&mut self) {
        if self.has(Feature::Managed) {
            self.make_managed();
        }
        self.draw_options();
        self.draw_network();
        for (name, least) in LIMITS {
            if self.has(Feature::Limit(name)) {
                self.scenario.limits.insert(name, self.rng.random_range(*least..=2 * least));
            }
        }
    }

    /// Takes no random number, so it changes no step and no other option.
    pub(super) fn appoint_committing_readers(&mut self) {
        let commits = self.has(Feature::Commits);
        let readers = self.scenario.members[..self.count].iter_mut().filter(|member| member.steady_pace.is_none());
        for log in readers.filter_map(|member| member.log.as_mut()) {
            log.commits = commits;
        }
    }

    /// Takes no random number either.
    pub(super) fn choose_limit_sources(&mut self) {
        let has_small_defaults = self.has(Feature::SmallDefaults);
        let saves_limits = self.has(Feature::SavedLimits);
        for (who, member) in self.scenario.members.iter_mut().enumerate() {
            let Some(log) = &mut member.log else { continue };
            let may_lose_limits = self.steps.iter().any(|(_, step)| may_cost_saved_limits(step, who));
            if has_small_defaults && !log.is_ample() {
                log.source = LimitSource::Defaults;
            } else if saves_limits && log.is_ample() && !may_lose_limits {
                log.source = LimitSource::FirstRun;
            }
        }
    }

    pub(super) fn finish(mut self) -> Scenario {
        self.steps.sort_by_key(|(at, _)| *at);
        let mut last = 0;
        for (at, step) in self.steps {
            self.scenario.steps.push((Duration::from_millis(at - last), step));
            last = at;
        }
        self.scenario
    }

    /// Puts the steps that `before` returns in front of each step, at the same time.
    pub(super) fn insert_before_each(&mut self, before: fn(&mut Self, &Step) -> Vec<Step>) {
        for (at, step) in std::mem::take(&mut self.steps) {
            let earlier = before(self, &step);
            self.steps.extend(earlier.into_iter().chain([step]).map(|step| (at, step)));
        }
    }

    pub(super) fn make_first_member_a_keeper(&mut self) {
        let first = &mut self.scenario.members[0];
        first.log.get_or_insert_default();
        first.keeps_key = true;
    }

    /// Each member of a managed topic needs a lasting key, and a log or a `state_dir` for the access list. The owner needs a log.
    fn make_managed(&mut self) {
        self.scenario.members[0].starts_first = true;
        self.scenario.members[0].log.get_or_insert_default();
        for who in 0..self.scenario.members.len() {
            let has_both = self.chance(0.5);
            let member = &mut self.scenario.members[who];
            member.keeps_key = true;
            member.has_state_dir = member.log.is_none() || has_both;
        }
    }

    fn draw_options(&mut self) {
        for member in self.members_with(Feature::SmallLog) {
            let size = self.pick(&[20_000, 20_000, 60_000, 200_000]);
            self.log(member).size = Some(size);
        }
        for member in self.members_with(Feature::ShortKeep) {
            self.log(member).keep = Some(Duration::from_secs(10));
        }
        for member in self.members_with(Feature::SlowReader) {
            self.log(member).slow_reader = true;
        }
        for member in self.members_with(Feature::SmallQueue) {
            self.log(member).small_queue = true;
        }
        self.set(Feature::SmallCache, |member| member.small_cache = true);
        self.set(Feature::SmallMaxPayload, |member| member.max_payload = 10_000);
        self.set(Feature::Light, |member| member.is_light = true);
        self.set(Feature::Skip, |member| member.skips = true);
        self.set(Feature::SingleSignatures, |member| member.batches = false);
        self.set(Feature::History, |member| member.wants_history = true);
        self.set(Feature::Unordered, |member| member.is_unordered = true);
        for member in self.members_with(Feature::HistoryAge) {
            let age = Duration::from_secs(self.pick(&[1, 15, 40, 3600]));
            self.scenario.members[member].history_age = Some(age);
        }

        for member in self.members_with(Feature::NamedKeepers) {
            let other = self.anyone_with_log();
            let mut named = vec![0];
            if other != 0 && self.scenario.members[other].keeps_key {
                named.push(other);
            }
            self.scenario.members[member].named_keepers = named;
        }
    }

    /// If an option was drawn: one member that can have it, about half of them, or all.
    pub(super) fn members_with(&mut self, option: Feature) -> Vec<usize> {
        if !self.has(option) {
            return Vec::new();
        }
        let members = self.scenario.members.iter().enumerate();
        let able = members.filter(|(_, member)| member.log.is_some() || !option.needs_log());
        let mut able: Vec<usize> = able.map(|(who, _)| who).collect();
        let (first, share) = (self.pick(&able), self.pick(&[0.0, 0.5, 1.0]));
        able.retain(|who| *who == first || self.chance(share));
        able
    }

    fn set(&mut self, option: Feature, change: fn(&mut Member)) {
        for member in self.members_with(option) {
            change(&mut self.scenario.members[member]);
        }
    }

    fn log(&mut self, member: usize) -> &mut Log {
        self.scenario.members[member].log.as_mut().expect("only members with a log get its options")
    }

    fn draw_network(&mut self) {
        if self.has(Feature::Nat) || self.has(Feature::Teams) && self.chance(0.5) {
            let all = [Some(Nat::Symmetric), Some(Nat::KeepsPorts), None];
            let kinds = &all[..self.rng.random_range(1..=all.len())];
            // The first member is reachable, so that all pairs have to be.
            let others: Vec<_> = (1..self.scenario.members.len()).map(|_| self.pick(kinds)).collect();
            self.scenario.nats = [vec![None], others].concat();
        }
        if self.has(Feature::SlowLink) {
            let behind = self.times(1..self.count).collect();
            self.scenario.slow_link = Some((behind, self.pick(&[32_000, 125_000])));
        }
    }
}

/// Whether a step may keep a member's log from saving its limits, or may take them away.
fn may_cost_saved_limits(step: &Step, member: usize) -> bool {
    match step {
        Step::FullDisk(who, _)
        | Step::FlipBit(who)
        | Step::Restore(who)
        | Step::Harm(who, ..)
        | Step::DamagePage(who)
        | Step::DamageIndex(who)
        | Step::DamageList(who)
        | Step::ReplaceDisk(who)
        | Step::MoveLog(who, _) => *who == member,
        _ => false,
    }
}
