//! Finds a first neighbor: rounds of lookups, and staggered dials of the nodes that they return.

use std::{cmp::Reverse, collections::HashMap, time::Duration};

use rand::{RngExt, seq::SliceRandom};

use super::{Action, Core, JoinReason, SeenRecord};
use crate::{
    base::{backoff::Backoff, ids::PeerId, now::Now},
    discovery::timers,
};

/// The first delay is `no_peers_retry_interval` divided by this, so that two nodes that start together meet soon.
const FIRST_PAUSE_PART: u32 = 8;
/// If no DHT node has answered by the end of this many rounds, the node stores its record without having read the slot.
const SILENT_ROUNDS: u32 = 3;
/// Every this many rounds, the adjacent slot is read too, for writers with clock skew.
const OTHER_EVERY: u32 = 4;
/// Backoff factors. Rereading an empty slot gains little, since a newcomer finds this node by its record.
const GROWTH_EMPTY: u32 = 4;
const GROWTH_FOUND: u32 = 2;
/// Dials speed up by this factor after the first few have failed, since the records are then probably stale.
const DIAL_SPEEDUP: u32 = 2;
/// One dial in this many goes to a peer that was dialed without success before and that a record names again. A member's first
/// dial may fail, and without this, an attacker that keeps inventing nodes would take every further dial.
const REDIAL_EVERY: usize = 4;
/// The most peers that are remembered as dialed.
const MAX_DIALED: usize = 512;
/// How many dials of one round may be followed by the next one at once because they failed. Records can name any number
/// of nodes without an address.
const MAX_FAILED: usize = 32;
/// The most candidates of one round, which is more than a round could dial.
const MAX_CANDIDATES: usize = 256;
/// The most publishers of one round whose choices are counted.
const MAX_PUBLISHERS: usize = 256;

/// The most peers and candidates that are remembered.
pub(super) const FOOTPRINT: usize = MAX_DIALED + MAX_CANDIDATES + MAX_PUBLISHERS;

#[derive(Debug, Default)]
pub(super) struct Bootstrap {
    /// Rounds that ended without a neighbor since the last start.
    attempt: u32,
    round: Option<Round>,
    next_round: Option<Duration>,
    dialed: HashMap<PeerId, Dialed>,
    /// The slot of the last round in which nodes store by this node's clock.
    last_slot: Option<u64>,
    started_before: bool,
    /// Whether the last round found records of others, and none of their nodes became a neighbor.
    led_nowhere: bool,
    /// When the DHT last answered after a time of silence.
    back_at: Option<Duration>,
    /// When the first of the present neighbors came.
    joined_at: Duration,
    /// When the next round was due at that time. A neighbor that comes and goes does not postpone it.
    next_round_before_join: Option<Duration>,
}

#[derive(Debug)]
struct Round {
    began: Duration,
    slots: Vec<u64>,
    candidates: Vec<Candidate>,
    /// How many candidates each publisher has named.
    choices: HashMap<PeerId, usize>,
    found_records: bool,
    /// Whether one of the records names a node that was never dialed.
    found_news: bool,
    dials: usize,
    /// The last dial that has not failed, and when it began; when the one before it began; and how many have failed.
    last: Option<(PeerId, Duration)>,
    before: Option<Duration>,
    failed: usize,
    /// No further dial before this.
    settle_until: Duration,
    settled: bool,
}

#[derive(Debug, Clone, Copy)]
struct Candidate {
    peer: PeerId,
    /// How often the peer was dialed without success. Peers that were not tried yet come first.
    times: u32,
    /// Whether a record that was read in this round names the peer.
    named: bool,
    /// The peer's place among the choices of its publisher: the first choices of all publishers come before any second
    /// one. So a member that publishes any number of records shuts no other out.
    rank: usize,
    /// The minute of the record. Of equal choices, the newer one comes first.
    minute: u64,
}

#[derive(Debug, Clone, Copy)]
struct Dialed {
    times: u32,
    not_before: Duration,
}

impl Round {
    /// Whether it is time for a new lookup, even if candidates are left.
    fn is_over(&self, now: Now) -> bool {
        now.mono.saturating_sub(self.began) >= timers::ROUND_TIMEOUT
    }

    /// The index of the candidate to dial next.
    fn best_candidate(&self) -> Option<usize> {
        let least = |take: fn(&Candidate) -> bool| {
            let places = (0..self.candidates.len()).filter(|at| take(&self.candidates[*at]));
            places.min_by_key(|at| {
                let candidate = &self.candidates[*at];
                (candidate.times, !candidate.named, candidate.rank, Reverse(candidate.minute))
            })
        };
        let again = if self.dials % REDIAL_EVERY == REDIAL_EVERY - 1 {
            least(|candidate| candidate.named && candidate.times > 0)
        } else {
            None
        };
        again.or_else(|| least(|_| true))
    }
}

impl Bootstrap {
    /// Begins to search at once, with short delays first.
    pub(super) fn start(&mut self, core: &mut Core, now: Now) {
        self.attempt = 0;
        self.next_round = None;
        self.begin_round(core, now);
    }

    /// Ends the search, since there is a neighbor.
    pub(super) fn stop(&mut self, core: &mut Core, now: Now) {
        if let Some(round) = &self.round {
            let found_most = round.found_records.then_some(timers::MAX_DELAY_AFTER_RECORDS);
            self.pause(core, now, found_most, false);
        }
        self.next_round_before_join = self.next_round.take();
        self.joined_at = now.mono;
        self.led_nowhere = false;
        self.dialed.retain(|_, dialed| dialed.not_before > now.mono);
    }

    /// Goes on with the search, since the last neighbor is gone.
    pub(super) fn resume(&mut self, core: &mut Core, now: Now) {
        if now.mono.saturating_sub(self.joined_at) >= timers::STABLE_JOIN_AGE {
            self.start(core, now);
        } else {
            self.next_round = self.next_round_before_join.take().or(Some(now.mono)).map(|at| at.max(now.mono));
        }
    }

    /// Whether the records that were found led to no neighbor.
    pub(super) fn records_led_nowhere(&self) -> bool {
        self.led_nowhere
    }

    /// Whether the nodes of the slots are still being dialed, or the slots are being read for the first time. This ends
    /// with the round at the latest, since a slot may name more dead nodes than can be dialed in a round.
    ///
    /// `silent`: no DHT node has answered the last lookup. This process may just have stalled, so it reads the slots again
    /// first, for a few rounds.
    pub(super) fn is_trying(&self, now: Now, silent: bool) -> bool {
        if silent && self.attempt < SILENT_ROUNDS {
            return true;
        }
        let Some(round) = &self.round else { return false };
        let tries = self.attempt == 0 || round.dials > 0 || !round.candidates.is_empty();
        tries && !round.is_over(now)
    }

    /// Starts over with short delays, since the DHT answers after a time of silence: the delays grew because the
    /// network was down, and not because nobody is there. Returns false if this happened a moment ago.
    pub(super) fn dht_is_back(&mut self, core: &Core, now: Now) -> bool {
        if self.back_at.is_some_and(|at| now.mono.saturating_sub(at) < timers::RESTART_INTERVAL) {
            return false;
        }
        self.back_at = Some(now.mono);
        self.attempt = 0;
        // Nobody could answer a dial either.
        self.dialed.clear();
        if !core.is_joined() && self.round.is_none() {
            self.next_round = self.next_round.map(|_| now.mono);
        }
        true
    }

    /// How many peers and candidates are remembered.
    pub(super) fn footprint(&self) -> usize {
        self.dialed.len() + self.round.as_ref().map_or(0, |round| round.candidates.len() + round.choices.len())
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        // When the settle time is over, no call is needed: every possible dial has been made, and only an input changes
        // that.
        let settling = self.round.as_ref().filter(|round| !round.settled).map(|round| round.settle_until);
        settling.into_iter().chain(self.next_round).min()
    }

    /// Makes the nodes of a record that was found candidates.
    pub(super) fn record(&mut self, core: &mut Core, now: Now, record: &SeenRecord) {
        self.consider(core, now, record, true);
    }

    /// `named`: the record was read just now, and not remembered from before.
    fn consider(&mut self, core: &mut Core, now: Now, record: &SeenRecord, named: bool) {
        let Some(round) = &mut self.round else { return };
        // Our own records are no sign that others are here now.
        let current = (named || round.slots.contains(&record.slot)) && record.publisher != core.me;
        round.found_records |= current;

        let choices = std::iter::once(record.publisher).chain(record.peers.iter().copied());
        let mut choices: Vec<PeerId> = choices.filter(|peer| *peer != core.me).collect();
        // Any node of a swarm will do. The shuffle spreads newcomers over the swarm.
        choices.shuffle(&mut core.rng);
        // The publisher was there when it published, but its neighbors may be gone: many newcomers that are killed again
        // were neighbors for a moment. So the publisher is the second choice at the latest.
        if let Some(at) = choices.iter().position(|peer| *peer == record.publisher).filter(|at| *at > 1) {
            choices.swap(1, at);
        }

        let earlier = round.choices.get(&record.publisher).copied().unwrap_or_default();
        let mut new = 0;
        for (place, peer) in choices.into_iter().enumerate() {
            if let Some(known) = round.candidates.iter_mut().find(|candidate| candidate.peer == peer) {
                known.named |= named;
                continue;
            }

            let dialed = self.dialed.get(&peer);
            round.found_news |= current && dialed.is_none();
            let waits = dialed.is_some_and(|dialed| dialed.not_before > now.mono);
            if waits {
                continue;
            }

            let times = dialed.map_or(0, |dialed| dialed.times);
            let candidate = Candidate { peer, times, named, rank: earlier + place, minute: record.minute };
            new += 1;
            if round.candidates.len() < MAX_CANDIDATES {
                round.candidates.push(candidate);
            } else {
                round.candidates[core.rng.random_range(..MAX_CANDIDATES)] = candidate;
            }
        }

        if round.choices.len() < MAX_PUBLISHERS || round.choices.contains_key(&record.publisher) {
            round.choices.insert(record.publisher, earlier + new);
        }
    }

    pub(super) fn advance(&mut self, core: &mut Core, now: Now) {
        if core.is_joined() {
            return;
        }
        if self.next_round.is_some_and(|at| at <= now.mono) {
            self.next_round = None;
            self.begin_round(core, now);
        }
        self.dial(core, now);
        self.end_round(core, now);
    }

    fn begin_round(&mut self, core: &mut Core, now: Now) {
        let mut slots = if core.times.newest_wins() { self.periods(core, now) } else { self.minutes(core, now) };
        // Lookups may have to wait for each other. So the slot comes first that is likely to have records.
        let own = core.slot(now);
        if core.times.is_new(now) && slots.starts_with(&[own, own.saturating_sub(1)]) {
            slots.swap(0, 1);
        }

        for slot in &slots {
            // A lookup that is in progress serves as well. A lookup that has ended is repeated.
            if core.slots.begin(*slot, now) {
                core.act(Action::Lookup { slot: *slot });
            }
        }

        let round = Round {
            began: now.mono,
            slots,
            candidates: Vec::new(),
            choices: HashMap::new(),
            found_records: false,
            found_news: false,
            dials: 0,
            last: None,
            before: None,
            failed: 0,
            settle_until: now.mono,
            settled: true,
        };

        // The nodes that an earlier lookup showed can be dialed before the new lookup ends, or if there is none: the
        // only record may be one of the minute before.
        let mut shown = round.slots.clone();
        if let Some(before) = self.last_slot.map(|newest| newest.saturating_sub(1))
            && !round.slots.contains(&before)
        {
            shown.push(before);
        }
        let of = |slot: &u64| core.slots.records(*slot).iter().chain(core.slots.own_record(*slot)).cloned();
        let known: Vec<SeenRecord> = shown.iter().flat_map(of).collect();

        self.round = Some(round);
        for record in known {
            self.consider(core, now, &record, false);
        }
    }

    /// The slots that a round of version 1 reads.
    fn minutes(&mut self, core: &Core, now: Now) -> Vec<u64> {
        let older = !self.started_before && core.config.bootstrap_config().check_older_records_first_on_startup();
        self.started_before = true;
        let newest = now.minute().saturating_sub(u64::from(older));
        let mut minutes = vec![newest];
        // Little changes in a slot whose minute is over. It is read once, and once more when the minute has just ended.
        if self.attempt == 0 || self.last_slot != Some(newest) {
            minutes.push(newest.saturating_sub(1));
        }
        // A minute may have no record, and the present minute may have only records of nodes that are gone.
        if self.attempt == 1 {
            minutes.push(newest.saturating_sub(2));
        }
        if self.attempt % OTHER_EVERY == OTHER_EVERY - 1 {
            minutes.push(now.minute() + 1);
        }
        self.last_slot = Some(newest);
        minutes
    }

    /// The slots that a round of version 2 reads. The other one is of use if a writer's clock differs, if the slot is blocked,
    /// or if the period has just begun. So it can wait for the second round, which most nodes do not need.
    fn periods(&mut self, core: &Core, now: Now) -> Vec<u64> {
        let mut periods = core.times.to_read(now);
        let reads_all = if self.attempt == 0 { core.times.is_new(now) } else { self.attempt % 2 == 1 };
        periods.truncate(if reads_all { periods.len() } else { 1 });
        self.last_slot = Some(core.slot(now));
        periods
    }

    /// Dials the next candidate whenever the one before has had its time to answer.
    fn dial(&mut self, core: &mut Core, now: Now) {
        while let Some(peer) = self.next_candidate(core, now) {
            self.remember_dial(peer, now);
            core.act(Action::Join { peers: vec![peer], reason: JoinReason::Bootstrap });
        }
    }

    fn next_candidate(&mut self, core: &Core, now: Now) -> Option<PeerId> {
        let round = self.round.as_mut().filter(|round| round.settle_until <= now.mono && !round.is_over(now))?;
        let Candidate { peer, .. } = round.candidates.remove(round.best_candidate()?);
        round.dials += 1;
        let bootstrap = core.config.bootstrap_config();
        let a_few = core.config.max_join_peer_count();
        let pause = if round.dials == a_few || round.candidates.is_empty() {
            bootstrap.join_confirmation_wait_time()
        } else if round.dials < a_few {
            bootstrap.per_peer_join_settle_time()
        } else {
            bootstrap.per_peer_join_settle_time() / DIAL_SPEEDUP
        };
        round.settle_until = now.mono + pause;
        round.settled = false;
        round.before = round.last.map(|(_, at)| at).or(round.before);
        round.last = Some((peer, now.mono));
        Some(peer)
    }

    /// The dial of a peer has failed. If it is the one that is waited for, the next candidate's turn has come. If there is
    /// none, or a delay is due, the dial before gets its time to answer.
    pub(super) fn unreachable(&mut self, core: &Core, peer: PeerId, now: Now) {
        let Some(round) = &mut self.round else { return };
        if round.last.is_none_or(|(last, _)| last != peer) || round.failed >= MAX_FAILED {
            return;
        }
        round.last = None;
        round.failed += 1;
        let pauses = round.candidates.is_empty() || round.dials == core.config.max_join_peer_count();
        let before = round.before.filter(|_| pauses);
        let until = before.map_or(now.mono, |at| at + core.config.bootstrap_config().join_confirmation_wait_time());
        round.settle_until = round.settle_until.min(until.max(now.mono));
    }

    /// Makes sure that a peer that has just left is not dialed at once.
    pub(super) fn has_left(&mut self, peer: PeerId, now: Now) {
        self.evict(now);
        self.dialed.entry(peer).or_insert(Dialed { times: 0, not_before: now.mono }).not_before =
            now.mono + timers::REDIAL_BACKOFF.first;
    }

    fn remember_dial(&mut self, peer: PeerId, now: Now) {
        self.evict(now);
        let dialed = self.dialed.entry(peer).or_insert(Dialed { times: 0, not_before: now.mono });
        let pause = timers::REDIAL_BACKOFF.delay(dialed.times);
        *dialed = Dialed { times: dialed.times + 1, not_before: now.mono + pause };
    }

    fn evict(&mut self, now: Now) {
        if self.dialed.len() >= MAX_DIALED {
            self.dialed.retain(|_, dialed| dialed.not_before > now.mono);
        }
        if self.dialed.len() >= MAX_DIALED {
            self.dialed.clear();
        }
    }

    /// Ends a round whose lookups are over and whose dials brought no neighbor.
    fn end_round(&mut self, core: &mut Core, now: Now) {
        let Some(round) = &mut self.round else { return };
        round.settled = round.settle_until <= now.mono;
        if !round.settled || round.slots.iter().any(|slot| core.slots.is_looking(*slot)) {
            return;
        }
        if !round.candidates.is_empty() && !round.is_over(now) {
            return;
        }
        let answered = round.slots.iter().any(|slot| core.slots.was_answered(*slot));
        let found_records = round.found_records;
        let has_more = round.found_news && !round.candidates.is_empty();
        let most = if has_more { timers::NEXT_ROUND_DELAY } else { timers::MAX_DELAY_AFTER_RECORDS };
        self.led_nowhere = found_records;
        self.pause(core, now, found_records.then_some(most), answered);
    }

    /// Plans the next round after a delay, which grows with the number of rounds. `found_most`: the longest delay, if
    /// records were found.
    fn pause(&mut self, core: &mut Core, now: Now, found_most: Option<Duration>, answered: bool) {
        let config = core.config.bootstrap_config();
        let grow = |first: Duration, growth: u32| {
            Backoff::exponential(first, growth, Duration::MAX).delay(self.attempt.min(12))
        };
        let mut grown = grow(config.no_peers_retry_interval() / FIRST_PAUSE_PART, GROWTH_EMPTY);
        if found_most.is_some() {
            // Records of nodes that are gone are as good as none: another node may begin at this moment, too.
            grown = grown.min(grow(config.discovery_poll_interval(), GROWTH_FOUND));
        }
        let most =
            found_most.unwrap_or(Duration::MAX).min(if answered { Duration::MAX } else { timers::MAX_DELAY_OFFLINE });
        let most = most.min(config.max_retry_interval()).min(core.poll.unwrap_or(Duration::MAX));
        // Up to a quarter less or more, so that nodes that began together drift apart.
        let pause = grown.min(most).mul_f64(0.75 + core.rng.random::<f64>() / 2.0);
        self.round = None;
        self.attempt = self.attempt.saturating_add(1);
        self.next_round = Some(now.mono + pause);
    }
}
