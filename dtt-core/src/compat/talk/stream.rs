//! The messages of one session of an author: which numbers are missing, and what waits for its turn.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{base::ids::PeerId, compat::talk::timers};

/// Numbers that are missing in one session, in ranges, at most. If there are more, the first range is given up.
pub(super) const MAX_HOLES: usize = 256;

/// Numbers that are missing: from the key in the map to `end`, which is not one of them.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hole {
    pub(super) end: u64,
    /// When it was found, or last became smaller.
    pub(super) since: Duration,
    /// When a neighbor is asked for it, and how often that has happened.
    pub(super) ask_at: Duration,
    pub(super) asked: u32,
    /// The neighbor that was asked last, and when.
    pub(super) last_asked: Option<(PeerId, Duration)>,
    /// Who delivered the later message that showed it, and whether that member was asked. It has the missing one most likely.
    pub(super) shown_by: PeerId,
    pub(super) asked_it: bool,
    /// How many members that are no neighbors were asked: first the author, then others that spoke lately.
    pub(super) asked_far: usize,
    /// Counts through the neighbors.
    pub(super) turn: usize,
}

/// What a message counts for whose payload is being fetched, in bytes: whoever fetches it has some state.
const ANNOUNCED: usize = 1024;

/// What waits for its turn.
#[derive(Debug)]
enum Waiting<M> {
    Message(M, usize),
    /// So many messages from here on were given up.
    Missed(u64),
}

impl<M> Waiting<M> {
    fn size(&self) -> usize {
        if let Self::Message(_, size) = self { *size } else { 0 }
    }
}

/// What a stream gives out.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Out<M> {
    Message(M),
    Missed { first: u64, count: u64 },
}

#[derive(Debug)]
pub(super) struct Stream<M> {
    /// Every number from here on is unknown. Those below have come, are missing, or were never expected.
    pub(super) next: u64,
    /// When a message of it came last.
    pub(super) heard_at: Duration,
    /// When one came by gossip last, new or not.
    pub(super) gossiped_at: Option<Duration>,
    /// The lowest number that was expected. While the stream opens, a lower one may still come.
    pub(super) first: u64,
    /// A session that was met in its middle is held back until then, or until it is known where it begins for this node.
    pub(super) opening: Option<Duration>,
    /// Whether the numbers before `first` existed when this node joined, whatever times they claim.
    pub(super) begins_at_join: bool,
    pub(super) holes: BTreeMap<u64, Hole>,
    waiting: BTreeMap<u64, Waiting<M>>,
    /// The messages whose payloads are being fetched. They stand apart, since others may pass them by if the order does not
    /// matter.
    fetching: BTreeSet<u64>,
    /// Bytes of the messages that wait.
    pub(super) bytes: usize,
}

impl<M> Stream<M> {
    /// A stream whose first message has this number.
    pub(super) fn new(first: u64, opening: Option<Duration>) -> Self {
        Self {
            next: first,
            heard_at: Duration::ZERO,
            gossiped_at: None,
            first,
            opening,
            begins_at_join: false,
            holes: BTreeMap::new(),
            waiting: BTreeMap::new(),
            fetching: BTreeSet::new(),
            bytes: 0,
        }
    }

    /// Notes that a number has come. Returns false if it is not new, or too late. `new_hole` is what a hole that it shows
    /// looks like.
    pub(super) fn note(&mut self, number: u64, now: Duration, new_hole: Hole) -> bool {
        if number >= self.next {
            if number > self.next {
                self.holes.insert(self.next, Hole { end: number, ..new_hole });
            }
            // The highest number of all is refused before.
            self.next = number.saturating_add(1);
            return true;
        }

        if number < self.first {
            if self.opening.is_none() {
                return false;
            }
            self.begin(number + 1, new_hole);
            self.first = number;
            // Nothing is earlier than the first message of all.
            if number == 0 {
                self.opening = None;
            }
            return true;
        }

        let Some((&start, &hole)) = self.holes.range(..=number).next_back().filter(|(_, hole)| number < hole.end)
        else {
            return false;
        };
        self.holes.remove(&start);
        let rest = Hole { since: now, ask_at: hole.ask_at.max(now + timers::MAX_GAP_BACKOFF), ..hole };
        if start < number {
            self.holes.insert(start, Hole { end: number, ..rest });
        }
        if number + 1 < hole.end {
            self.holes.insert(number + 1, rest);
        }
        true
    }

    /// A member says with which number the session begins for this node. Returns false if that does not end the opening.
    pub(super) fn begins_with(&mut self, number: u64, new_hole: Hole) -> bool {
        let opens = self.opening.take_if(|_| number <= self.first).is_some();
        if opens {
            self.begin(number, new_hole);
        }
        opens
    }

    /// The session begins with this number, if that is earlier than what came first.
    fn begin(&mut self, number: u64, new_hole: Hole) {
        if number < self.first {
            self.holes.insert(number, Hole { end: self.first, ..new_hole });
            self.first = number;
        }
    }

    /// A message comes after later ones were given out as the first of their session. Returns how many are lost from it on.
    pub(super) fn lose_beginning(&mut self, number: u64) -> Option<u64> {
        let is_earlier = self.opening.is_none() && number < self.first;
        is_earlier.then(|| std::mem::replace(&mut self.first, number) - number)
    }

    fn wait(&mut self, number: u64, waiting: Waiting<M>) {
        if self.fetching.remove(&number) {
            self.bytes -= ANNOUNCED;
        }
        self.bytes += waiting.size();
        self.waiting.insert(number, waiting);
    }

    /// A message waits for its turn, with its payload if it has one apart.
    pub(super) fn put(&mut self, number: u64, message: M, size: usize) {
        self.wait(number, Waiting::Message(message, size));
    }

    /// A message waits for its payload.
    pub(super) fn expect_payload(&mut self, number: u64) {
        self.fetching.insert(number);
        self.bytes += ANNOUNCED;
    }

    /// Whether a message waits for its payload.
    pub(super) fn expects_payload(&self, number: u64) -> bool {
        self.fetching.contains(&number)
    }

    /// A payload cannot be had.
    pub(super) fn lose_payload(&mut self, number: u64) {
        self.wait(number, Waiting::Missed(1));
    }

    /// Gives a hole up: nobody has what is missing there.
    pub(super) fn give_up(&mut self, start: u64) {
        if let Some(hole) = self.holes.remove(&start) {
            self.wait(start, Waiting::Missed(hole.end - start));
        }
    }

    /// Gives up what holds the others back: the first hole, or a payload that is being fetched.
    pub(super) fn give_up_first(&mut self) {
        self.opening = None;
        match (self.first_hole(), self.fetching.first().copied()) {
            (hole, Some(number)) if hole.is_none_or(|hole| number < hole) => self.lose_payload(number),
            (Some(hole), _) => self.give_up(hole),
            (None, _) => {}
        }
    }

    fn first_hole(&self) -> Option<u64> {
        self.holes.first_key_value().map(|(start, _)| *start)
    }

    /// The first number that others wait for: one that is missing, or whose payload is being fetched.
    fn first_open(&self) -> Option<u64> {
        self.first_hole().into_iter().chain(self.fetching.first().copied()).min()
    }

    /// Whether something up to this number has not been given out.
    pub(super) fn waits_up_to(&self, last: u64) -> bool {
        let first = self.first_open().into_iter().chain(self.waiting.keys().next().copied()).min();
        self.opening.is_some() || first.is_some_and(|first| first <= last)
    }

    /// How many messages wait for those before them, or for their payload.
    pub(super) fn held_back(&self) -> usize {
        self.waiting.len() + self.fetching.len()
    }

    /// Whether nothing is missing and nothing waits.
    pub(super) fn is_at_rest(&self) -> bool {
        self.held_back() == 0 && self.holes.is_empty() && self.opening.is_none()
    }

    /// Gives out what has its turn. If the order does not matter, that is everything that is there.
    pub(super) fn release(&mut self, in_order: bool, out: &mut impl FnMut(Out<M>)) {
        if in_order && self.opening.is_some() {
            return;
        }
        let turn = self.first_open().filter(|_| in_order).unwrap_or(u64::MAX);
        while let Some(first) = self.waiting.first_entry().filter(|first| *first.key() < turn) {
            let (number, waiting) = first.remove_entry();
            self.bytes -= waiting.size();
            out(match waiting {
                Waiting::Message(message, _) => Out::Message(message),
                Waiting::Missed(count) => Out::Missed { first: number, count },
            });
        }
    }
}
