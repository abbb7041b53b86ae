//! Whom to ask for what is missing, and when to give it up.

use std::{
    collections::{BTreeMap, HashMap},
    num::NonZeroUsize,
    time::Duration,
};

use lru::LruCache;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{
    Voice,
    stream::{Hole, Stream},
};
use crate::{
    base::{backoff::Backoff, ids::PeerId},
    compat::talk::timers,
    wire::v2::{Known, Question, Wanted},
};

/// The most members that are no neighbors and are asked for the same.
pub(super) const FAR: usize = 4;
/// How many times at once a member may be asked for the beginning of a session.
const OPENS_AT_ONCE: u32 = 50;
/// Peers whose questions are remembered, and sessions whose places others told.
pub(super) const MAX_PEERS: NonZeroUsize = NonZeroUsize::new(256).unwrap();
const MAX_TOLD: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
/// The most ranges of one session, and the most bytes of sessions in a question.
pub(super) const MAX_RANGES: usize = 16;
const MAX_SESSION_BYTES: usize = Question::MAX_BYTES - 64;
/// The most bytes of a session without its ranges, and of a range.
const SESSION: usize = 32 + 10 + 1 + 1 + 11;
const RANGE: usize = 20;

#[derive(Debug)]
pub(super) struct Repair {
    wait: Duration,
    rng: StdRng,
    neighbors: Vec<PeerId>,
    /// Counts through the neighbors for the comparisons.
    turn: usize,
    first_neighbor: Option<Duration>,
    /// Neighbors that were asked for what is missing, and when.
    asked: HashMap<PeerId, Duration>,
    /// How many questions each member has not answered yet.
    open: LruCache<PeerId, u32>,
    /// When the holes need care again.
    look_at: Option<Duration>,
    /// When something was said last, and when a neighbor is asked for everything.
    said: Option<Duration>,
    compare_at: Option<Duration>,
    compared: LruCache<PeerId, Duration>,
    /// Until when each member has been asked for enough beginnings of sessions, at one each [`timers::SESSION_START_INTERVAL`].
    opened: LruCache<PeerId, Duration>,
    /// What members said of where authors stand.
    told: LruCache<Voice, u64>,
}

impl Repair {
    pub(super) fn new(wait: Duration, seed: u64) -> Self {
        Self {
            wait,
            rng: StdRng::seed_from_u64(seed),
            neighbors: Vec::new(),
            turn: 0,
            first_neighbor: None,
            asked: HashMap::new(),
            open: LruCache::sparse(MAX_PEERS),
            look_at: None,
            said: None,
            compare_at: None,
            compared: LruCache::sparse(MAX_PEERS),
            opened: LruCache::sparse(MAX_PEERS),
            told: LruCache::sparse(MAX_TOLD),
        }
    }

    pub(super) fn neighbor_up(&mut self, now: Duration, peer: PeerId) {
        self.first_neighbor.get_or_insert(now);
        if !self.neighbors.contains(&peer) {
            self.neighbors.push(peer);
        }
    }

    pub(super) fn neighbors(&self) -> &[PeerId] {
        &self.neighbors
    }

    pub(super) fn has_neighbor(&self, peer: &PeerId) -> bool {
        self.neighbors.contains(peer)
    }

    pub(super) fn neighbor_down(&mut self, peer: &PeerId) {
        self.neighbors.retain(|neighbor| neighbor != peer);
        self.asked.remove(peer);
    }

    /// Whether this node has just come. What was said before is not for it.
    pub(super) fn is_newcomer(&self, now: Duration) -> bool {
        self.first_neighbor.is_none_or(|first| now < first + timers::NEWCOMER_PERIOD)
    }

    /// Gaps are looked at again at this time. The time until then does not count for them.
    pub(super) fn postpone(&mut self, until: Duration) {
        self.look_at = Some(until);
    }

    /// A member is asked.
    pub(super) fn asks(&mut self, peer: PeerId) {
        *self.open.get_or_insert_mut(peer, || 0) += 1;
    }

    pub(super) fn open_questions(&self, peer: &PeerId) -> u32 {
        self.open.peek(peer).copied().unwrap_or(0)
    }

    /// A member has answered.
    pub(super) fn answered(&mut self, peer: &PeerId) {
        self.asked.remove(peer);
        if let Some(open) = self.open.peek_mut(peer) {
            *open = open.saturating_sub(1);
        }
    }

    /// Nobody answers anymore.
    pub(super) fn forget_questions(&mut self) {
        self.asked.clear();
        self.open.clear();
        self.compared.clear();
    }

    /// A neighbor that is none of these.
    pub(super) fn another_neighbor(&mut self, asked: &[PeerId]) -> Option<PeerId> {
        let others: Vec<_> = self.neighbors.iter().filter(|neighbor| !asked.contains(neighbor)).collect();
        others.choose(&mut self.rng).map(|neighbor| **neighbor)
    }

    pub(super) fn something_was_said(&mut self, now: Duration) {
        self.said = Some(now);
        if self.compare_at.is_none() {
            // The nodes of a topic should not ask all at once.
            self.compare_at = Some(now + timers::COMPARE_INTERVAL.mul_f64(self.rng.random_range(0.5..1.0)));
        }
    }

    pub(super) fn gap_wait(&self) -> Duration {
        self.wait
    }

    /// What a hole looks like that a message of this peer shows.
    pub(super) fn new_hole(&self, now: Duration, shown_by: PeerId) -> Hole {
        Hole {
            end: 0,
            since: now,
            ask_at: now + timers::REORDER_WAIT,
            asked: 0,
            last_asked: None,
            shown_by,
            asked_it: false,
            asked_far: 0,
            turn: self.turn,
        }
    }

    /// Makes sure that a stream is looked at when it needs care.
    pub(super) fn look_at<M>(&mut self, now: Duration, stream: &Stream<M>) {
        let holes = stream.holes.values().map(|hole| hole.ask_at.min(hole.since.saturating_add(self.wait)));
        if let Some(at) = holes.chain(stream.opening).min() {
            self.wake_at(now, at);
        }
    }

    pub(super) fn wake_at(&mut self, now: Duration, at: Duration) {
        let at = at.max(now + timers::GAP_BATCH_INTERVAL);
        self.look_at = Some(self.look_at.map_or(at, |before| before.min(at)));
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        [self.look_at, self.compare_at].into_iter().flatten().min()
    }

    /// If the holes need care now, how late that is.
    pub(super) fn is_due(&mut self, now: Duration) -> Option<Duration> {
        self.look_at.take_if(|at| *at <= now).map(|at| now - at)
    }

    /// Whom to ask beside the neighbors, the likeliest first. All neighbors may be gone without anybody knowing yet, while the author
    /// has everything and members that spoke a moment ago live. `alive`: those members.
    fn far(&self, author: PeerId, alive: &[PeerId]) -> Vec<PeerId> {
        let others = alive.iter().copied().filter(|peer| *peer != author).take(FAR - 1);
        std::iter::once(author).chain(others).filter(|peer| !self.has_neighbor(peer)).collect()
    }

    /// Gives up the holes whose time is over, and asks for the others. `late`: how late this call is. `alive`: members that spoke
    /// lately.
    pub(super) fn care_for<M>(
        &mut self,
        now: Duration,
        late: Duration,
        voice: &Voice,
        stream: &mut Stream<M>,
        alive: &[PeerId],
        asks: &mut Asks,
    ) {
        let mut over = Vec::new();
        let far = self.far(voice.author, alive);
        for (start, hole) in &mut stream.holes {
            // If the process was stopped, or the machine slept, answers still wait to be read.
            hole.since = (hole.since + late).min(now.max(hole.since));
            let has_nobody_to_ask = self.neighbors.is_empty() && far.is_empty();
            let has_asked = hole.asked > 0 || self.wait <= timers::REORDER_WAIT || has_nobody_to_ask;
            // On a slow way, the answer may take longer than the time for all of it.
            let is_open = |(peer, at): (PeerId, Duration)| {
                self.asked.get(&peer) == Some(&at) && now < at + timers::GAP_ANSWER_TIMEOUT
            };

            if has_asked && hole.since.saturating_add(self.wait) <= now {
                if !hole.last_asked.is_some_and(is_open) {
                    over.push(*start);
                }
            } else if hole.ask_at <= now {
                let is_free = |peer: &&PeerId| {
                    self.asked.get(*peer).is_none_or(|at| *at == now || *at + timers::GAP_ANSWER_TIMEOUT < now)
                };
                let free: Vec<&PeerId> = self.neighbors.iter().filter(is_free).collect();
                let first = free.iter().find(|peer| ***peer == hole.shown_by && !hole.asked_it).copied();
                // Every other question goes further.
                let next_far =
                    far.get(hole.asked_far).filter(|_| hole.asked % 2 == 1 || free.is_empty()).filter(is_free);
                // Nothing waits longer for somebody who may be gone.
                let is_far = first.is_none() && next_far.is_some();
                hole.asked_far += usize::from(is_far);
                let chosen = first.or(next_far).or_else(|| {
                    hole.turn += 1;
                    free.get(hole.turn % free.len().max(1)).copied()
                });
                let Some(peer) = chosen.copied() else {
                    hole.ask_at = now + timers::GAP_BATCH_INTERVAL;
                    continue;
                };

                hole.ask_at = now + Backoff::doubling(timers::GAP_BACKOFF, timers::MAX_GAP_BACKOFF).delay(hole.asked);
                hole.asked += 1;
                hole.asked_it |= peer == hole.shown_by;
                if !is_far {
                    hole.since = hole.since.min(now);
                    hole.last_asked = Some((peer, now));
                }
                self.asked.insert(peer, now);
                asks.add(peer, voice, *start, hole.end - start);
            }
        }

        for start in over {
            stream.give_up(start);
        }
    }

    /// Whether a member may be asked for everything. If it was asked a moment ago, some neighbor is asked a little later:
    /// the question may have been lost with its connection.
    pub(super) fn may_compare(&mut self, now: Duration, peer: PeerId) -> bool {
        let Some(again) =
            self.compared.get(&peer).map(|was| *was + timers::MIN_COMPARE_INTERVAL).filter(|again| now < *again)
        else {
            self.compared.put(peer, now);
            return true;
        };
        self.said = Some(now);
        self.compare_at = Some(self.compare_at.map_or(again, |at| at.min(again)));
        false
    }

    /// Whether a member may be asked for the beginning of a session. Somebody may begin ever new ones in their middle, and
    /// the member answers other questions, too.
    pub(super) fn may_open(&mut self, now: Duration, peer: PeerId) -> bool {
        let until = self.opened.get(&peer).copied().unwrap_or_default().max(now);
        let may = until < now + timers::SESSION_START_INTERVAL * OPENS_AT_ONCE;
        if may {
            self.opened.put(peer, until + timers::SESSION_START_INTERVAL);
        }
        may
    }

    /// The neighbor that is asked for everything now.
    pub(super) fn compares_with(&mut self, now: Duration) -> Option<PeerId> {
        self.compare_at.filter(|at| *at <= now)?;
        let is_active = self.said.is_some_and(|said| now.saturating_sub(said) < timers::COMPARE_PERIOD);
        self.compare_at = is_active.then(|| now + timers::COMPARE_INTERVAL);
        self.turn += 1;
        let next = self.neighbors.get(self.turn % self.neighbors.len().max(1)).copied();
        next.filter(|_| is_active)
    }

    /// Remembers where authors stand whom this node has not heard, as another member says. `has_heard` tells whether it has.
    /// For what lies can do, see `told_first`.
    pub(super) fn learn(&mut self, wanted: &Wanted, mut has_heard: impl FnMut(&Voice) -> bool) {
        for known in &wanted.sessions {
            let voice = Voice { author: known.author, session: known.session, signed: known.signed };
            if let Some(next) = known.next.filter(|_| !self.told.contains(&voice) && !has_heard(&voice)) {
                self.told.put(voice, next);
            }
        }
    }

    /// With which message a session goes on for this node, as members say, if this message of it is the first that comes.
    ///
    /// Only a message of the author itself begins a session here, so a lie shuts nothing out. At most, this node looks for
    /// messages in vain, and tells its program that they are missing.
    pub(super) fn told_first(&self, voice: &Voice, number: u64) -> Option<u64> {
        self.told.peek(voice).copied().filter(|next| *next <= number)
    }

    /// What members said of authors that this node has not heard itself.
    pub(super) fn told(&self) -> impl Iterator<Item = (Voice, u64)> {
        self.told.iter().map(|(voice, next)| (*voice, *next))
    }

    pub(super) fn has_heard(&mut self, voice: &Voice) {
        self.told.pop(voice);
    }
}

/// Questions for what is missing, one for each neighbor.
#[derive(Debug, Default)]
pub(super) struct Asks(BTreeMap<PeerId, Missing>);

/// What one neighbor is asked for, and how many bytes the question has at most.
#[derive(Debug, Default)]
struct Missing {
    bytes: usize,
    sessions: BTreeMap<Voice, Vec<(u64, u64)>>,
}

impl Asks {
    fn add(&mut self, peer: PeerId, voice: &Voice, first: u64, count: u64) {
        let Missing { bytes, sessions } = self.0.entry(peer).or_default();
        let cost = RANGE + if sessions.contains_key(voice) { 0 } else { SESSION };
        let ranges = sessions.get(voice).map_or(0, Vec::len);
        if *bytes + cost <= MAX_SESSION_BYTES && ranges < MAX_RANGES {
            *bytes += cost;
            sessions.entry(*voice).or_default().push((first, count));
        }
    }

    pub(super) fn into_questions(self) -> impl Iterator<Item = (PeerId, Wanted)> {
        self.0.into_iter().map(|(peer, missing)| {
            let sessions = missing.sessions.into_iter().map(|(voice, missing)| known(&voice, missing, None)).collect();
            (peer, Wanted { sessions, ..Wanted::default() })
        })
    }
}

fn known(voice: &Voice, missing: Vec<(u64, u64)>, next: Option<u64>) -> Known {
    Known { author: voice.author, session: voice.session, signed: voice.signed, missing, next }
}

/// The question for everything that a node lacks. `told`: the next number of sessions that have no stream here. `begin`: since
/// when the node has been a member and remembers everybody who has spoken.
pub(super) fn everything<'a, M: 'a>(
    now: Duration,
    own: Option<(Voice, u64)>,
    streams: impl Iterator<Item = (Voice, &'a Stream<M>)>,
    told: impl Iterator<Item = (Voice, u64)>,
    begin: Duration,
) -> Wanted {
    let whole = |(voice, next)| (Duration::ZERO, known(&voice, Vec::new(), Some(next)));
    // Of a session that opens, everything is wanted that was said since this node joined.
    let others = streams.filter(|(_, stream)| stream.opening.is_none()).map(|(voice, stream)| {
        let holes = stream.holes.iter().take(MAX_RANGES).map(|(start, hole)| (*start, hole.end - start));
        (stream.heard_at, known(&voice, holes.collect(), Some(stream.next)))
    });

    let mut sessions = Vec::new();
    let mut bytes = 0;
    let mut left_out = Duration::ZERO;
    for (heard_at, known) in own.into_iter().map(whole).chain(others).chain(told.map(whole)) {
        bytes += SESSION + RANGE * known.missing.len();
        if bytes <= MAX_SESSION_BYTES {
            sessions.push(known);
        } else {
            left_out = left_out.max(heard_at);
        }
    }

    // Of a session that is not listed, everything is wanted that was said since then. What this node knows should not come again.
    let since = now.saturating_sub(begin.max(left_out)) + timers::QUESTION_DELAY;
    let since_ms = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
    Wanted { sessions, since_ms, ..Wanted::default() }
}
