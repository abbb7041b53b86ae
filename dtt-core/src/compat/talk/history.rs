//! What was said before this node joined, if its program asks for that.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use super::{Body, Heard, Voice, authors::order_sessions};
use crate::{base::ids::PeerId, compat::talk::timers, wire::v2::Wanted};

/// How many neighbors are asked, one after the other, if the first ones have too little.
const ASKS: u32 = 3;
/// The most messages that wait for the history.
const MAX_LIVE: usize = 4096;
/// The most messages that one answer may have, and the most bytes of them and of payloads that wait.
const MAX_REPLAYED: usize = 1 << 16;
const MAX_BYTES: usize = 64 << 20;

/// Messages, and what there is of each for the program.
type Messages<M> = Vec<(Heard, Body<M>)>;

/// What was heard while the history was still to come.
#[derive(Debug)]
pub(super) enum Live<M> {
    /// A message to the whole swarm, and who delivered it.
    Swarm(PeerId, Heard, Body<M>),
    /// A message to its author's neighbors: its author, number and time.
    Direct(Voice, u64, u64, M),
}

impl<M> Live<M> {
    fn message_mut(&mut self) -> Option<(&mut Heard, &mut Body<M>)> {
        match self {
            Self::Swarm(_, heard, body) => Some((heard, body)),
            Self::Direct(..) => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct History<M> {
    last: u32,
    age: Duration,
    recent: Duration,
    /// When the node began to look for neighbors.
    begin: Duration,
    asks_left: u32,
    asked: Vec<PeerId>,
    /// Whether a neighbor was asked that has not answered yet.
    is_asking: bool,
    /// Until when new messages wait, and the latest time to which that may be put off.
    until: Option<Duration>,
    latest: Duration,
    /// How many messages had come when a neighbor was asked, or when the time was over last.
    looked_at: usize,
    live: VecDeque<Live<M>>,
    replayed: Messages<M>,
    /// The places of the messages in `replayed`.
    known: HashMap<(Voice, u64), usize>,
    /// Where each of them belongs. What only a later answer has follows what it follows there: the rank in `follows`.
    ranks: Vec<usize>,
    follows: Option<usize>,
    bytes: usize,
    /// The last number of each session in the first history that came, until all of that has been told.
    untold: Option<HashMap<Voice, u64>>,
    has_come: bool,
}

impl<M> History<M> {
    /// `last` and `age` are what the program asks for. If it asks for nothing, it gets what is `recent`.
    pub(super) fn new(last: usize, age: Duration, recent: Duration, begin: Duration) -> Self {
        let wants = last > 0 || !age.is_zero() || !recent.is_zero();
        Self {
            last: u32::try_from(last).unwrap_or(u32::MAX),
            age,
            recent,
            begin,
            asks_left: if wants { ASKS } else { 0 },
            asked: Vec::new(),
            is_asking: false,
            until: None,
            latest: Duration::ZERO,
            looked_at: 0,
            live: VecDeque::new(),
            replayed: Vec::new(),
            known: HashMap::new(),
            ranks: Vec::new(),
            follows: None,
            bytes: 0,
            untold: None,
            has_come: false,
        }
    }

    /// Whether the program asked for a history.
    pub(super) fn is_asked_for(&self) -> bool {
        self.last > 0 || !self.age.is_zero()
    }

    /// How far back from now messages are recent. Nothing if the program does not want them.
    pub(super) fn recent(&self, now: Duration) -> Option<Duration> {
        let search = now.saturating_sub(self.begin).min(timers::MAX_RECENT_SEARCH);
        Some(self.recent).filter(|recent| !recent.is_zero()).map(|recent| recent.saturating_add(search))
    }

    fn wait(&self) -> Duration {
        if self.is_asked_for() { timers::HISTORY_WAIT } else { timers::RECENT_WAIT }
    }

    /// What this neighbor is asked, if there is something to ask.
    pub(super) fn ask(&mut self, now: Duration, peer: PeerId) -> Option<Wanted> {
        if self.asks_left == 0 || self.is_asking {
            return None;
        }

        let until = now + self.wait();
        if self.asks_left == ASKS || self.until.is_some_and(|later| later > until) {
            // Over a slow path, what was said just before may take seconds to come. Whatever is late follows like a missed message.
            self.latest = if self.is_asked_for() { now + timers::MAX_HISTORY_WAIT } else { until };
            self.until = Some(until);
        } else {
            // Each neighbor has the same time.
            self.until = self.until.map(|_| until.min(self.latest));
        }

        self.asks_left -= 1;
        self.is_asking = true;
        self.looked_at = self.replayed.len();
        self.asked.push(peer);

        let age = if self.is_asked_for() { self.age } else { self.recent(now).unwrap_or_default() };
        let last_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        Some(Wanted { last: self.last, last_ms, ..Wanted::default() })
    }

    /// The neighbor that was asked does not answer. New messages wait until one is asked again.
    pub(super) fn takes_back(&mut self) {
        if std::mem::take(&mut self.is_asking) {
            self.asks_left += 1;
            self.asked.pop();
            self.until = self.until.map(|_| Duration::MAX);
        }
    }

    /// After a pause, new messages wait for a neighbor that can be asked, but not forever.
    pub(super) fn resume(&mut self, now: Duration) {
        self.until = self.until.map(|until| until.min(now + timers::RESUME_WAIT));
    }

    /// Whether new messages wait for it now.
    pub(super) fn is_awaited(&self) -> bool {
        self.until.is_some()
    }

    /// Whether no further message can wait for the history.
    pub(super) fn is_full(&self) -> bool {
        self.live.len() >= MAX_LIVE
    }

    /// Keeps a new message back while the history is still to come. Otherwise it returns the message.
    pub(super) fn hold(&mut self, from: PeerId, heard: Heard, body: Body<M>) -> Option<(Heard, Body<M>)> {
        if self.until.is_none() {
            return Some((heard, body));
        }
        self.live.push_back(Live::Swarm(from, heard, body));
        None
    }

    /// The same for a message to its author's neighbors.
    pub(super) fn hold_direct(&mut self, voice: Voice, number: u64, sent_ms: u64, message: M) -> Option<M> {
        if self.until.is_none() || self.is_full() {
            return Some(message);
        }
        self.live.push_back(Live::Direct(voice, number, sent_ms, message));
        None
    }

    /// Takes a message in. Returns false if it has come before, since two neighbors have mostly the same, or if there is no room.
    pub(super) fn came(&mut self, heard: Heard, body: Body<M>) -> bool {
        let has_room = self.replayed.len() < MAX_REPLAYED && self.bytes + heard.bytes.len() < MAX_BYTES;
        let key = (heard.voice, heard.number);
        let place = self.known.get(&key);
        self.follows = self.follows.map(|before| place.map_or(before, |place| self.ranks[*place]));
        let is_new = has_room && place.is_none();
        if is_new {
            self.known.insert(key, self.replayed.len());
            self.ranks.push(self.follows.unwrap_or(self.replayed.len() + 1));
            self.bytes += heard.bytes.len();
            self.replayed.push((heard, body));
        }
        is_new
    }

    /// Whether another neighbor has sent a different message with the same number.
    pub(super) fn contradicts(&self, heard: &Heard) -> bool {
        let place = self.known.get(&(heard.voice, heard.number));
        place.is_some_and(|place| self.replayed[*place].0.bytes != heard.bytes)
    }

    /// The payload of a message that waits here has come, or cannot be had. The same message may have come twice.
    pub(super) fn fetched(&mut self, voice: &Voice, number: u64, fetched: Option<(M, usize)>) {
        let is_it = |heard: &Heard| heard.voice == *voice && heard.number == number;
        // Of the two, the one of the history is told.
        let replayed = self.replayed.iter_mut().map(|(heard, body)| (heard, body));
        let mut all = replayed.chain(self.live.iter_mut().filter_map(Live::message_mut));
        if let Some((_, body)) = all.find(|(heard, body)| is_it(heard) && matches!(body, Body::Expected)) {
            self.bytes += fetched.as_ref().map_or(0, |(_, size)| *size);
            let fetched = fetched.filter(|_| self.bytes < MAX_BYTES);
            *body = fetched.map_or(Body::Lost, |(message, size)| Body::Fetched(message, size));
        }
    }

    /// A neighbor has answered, or its answer has ended early. Returns whether another one may have more.
    pub(super) fn answered(&mut self) -> bool {
        self.is_asking = false;
        self.follows = Some(0);

        let has_none = self.replayed.is_empty();
        let has_few = self.replayed.len() < self.last as usize;
        // What was said just before is not worth a wait for another answer. Otherwise, the neighbor may have come a moment ago, too.
        // How old its messages are does not show that.
        let wants_more = self.until.is_some() && (has_few || !self.age.is_zero());
        self.is_asked_for() && (has_none || wants_more)
    }

    /// The neighbors that were asked.
    pub(super) fn asked(&self) -> &[PeerId] {
        &self.asked
    }

    /// Waits a moment for a second neighbor, if the first one has sessions without their beginning.
    pub(super) fn waits_for_another(&mut self, now: Duration) -> bool {
        let has_beginning = |heard: &Heard| self.known.contains_key(&(heard.voice, 0));
        let waits = self.asks_left == ASKS - 1 && !self.replayed.iter().all(|(heard, _)| has_beginning(heard));
        if waits {
            self.until = self.until.map(|until| until.min(now + timers::SECOND_NEIGHBOR_WAIT));
        }
        waits && self.until.is_some()
    }

    /// The history in the order in which others got it, but with each author's sessions in order, and the first number of each session
    /// in it. Messages that were also heard meanwhile are new, so they are not in it, and neither are later ones.
    pub(super) fn take_replayed(&mut self) -> (Messages<M>, HashMap<Voice, u64>) {
        self.bytes = 0;
        self.known = HashMap::new();
        if !self.replayed.is_empty() {
            self.asks_left = 0;
        }

        let mut ranked: Vec<_> = std::mem::take(&mut self.ranks).into_iter().zip(self.replayed.drain(..)).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut replayed: Messages<M> =
            order_sessions(ranked, |(_, (heard, _))| heard.voice).map(|(_, message)| message).collect();

        let mut first = HashMap::new();
        let mut live = HashMap::new();
        let mut last = HashMap::new();
        let least = |numbers: &mut HashMap<Voice, u64>, heard: &Heard| {
            numbers.entry(heard.voice).and_modify(|least| *least = heard.number.min(*least)).or_insert(heard.number);
        };
        for (heard, _) in &replayed {
            least(&mut first, heard);
        }
        for (heard, _) in self.live.iter_mut().filter_map(Live::message_mut) {
            least(&mut live, heard);
        }

        replayed.retain(|(heard, _)| live.get(&heard.voice).is_none_or(|live| heard.number < *live));
        for (Heard { voice, number, .. }, _) in &replayed {
            last.entry(*voice).and_modify(|last| *last = *number.max(last)).or_insert(*number);
        }
        for (voice, first) in &mut first {
            *first = live.get(voice).map_or(*first, |live| *live.min(first));
        }

        if !std::mem::replace(&mut self.has_come, true) && self.is_asked_for() {
            self.untold = Some(last);
        }
        (replayed, first)
    }

    /// Whether all of the history has been told by now, which is so once. `waits`: whether something up to this number of a
    /// session still waits. What another neighbor has may follow, and has no end of its own.
    pub(super) fn ends(&mut self, waits: impl Fn(&Voice, u64) -> bool) -> bool {
        let is_told = |untold: &mut HashMap<Voice, u64>| {
            untold.retain(|voice, last| waits(voice, *last));
            untold.is_empty()
        };
        self.untold.take_if(is_told).is_some()
    }

    /// What was heard meanwhile. From now on, nothing waits.
    pub(super) fn take_live(&mut self) -> VecDeque<Live<M>> {
        self.until = None;
        std::mem::take(&mut self.live)
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.until.filter(|until| *until < Duration::MAX)
    }

    /// Whether new messages have waited long enough. An answer that is still coming gets more time.
    pub(super) fn is_over(&mut self, now: Duration) -> bool {
        if self.until.is_none_or(|until| now < until) {
            return false;
        }
        let grows = self.replayed.len() > std::mem::replace(&mut self.looked_at, self.replayed.len());
        let goes_on = self.is_asking && grows && now < self.latest;
        if goes_on {
            self.until = Some(now + self.wait());
        }
        !goes_on
    }

    pub(super) fn len(&self) -> usize {
        self.live.len()
    }
}
