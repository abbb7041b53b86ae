//! The messages of one session of an author: which numbers are missing, and what waits for its turn.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    base::{ids::PeerId, ranges::Ranges},
    compat::talk::timers,
};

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
    /// Whether its time is over, and it waits only for its author's log.
    pub(super) is_deferred: bool,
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
    Message(u64, M),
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
    /// The lowest number for subscribers without a cursor. A log also takes those before it.
    pub(super) live_from: u64,
    /// A session that was met in its middle is held back until then, or until it is known where it begins for this node.
    pub(super) opening: Option<Duration>,
    /// Whether the numbers before `first` existed when this node joined, whatever times they claim.
    pub(super) begins_at_join: bool,
    /// Whether the author's earlier sessions may still come.
    pub(super) awaits_predecessors: bool,
    /// Until when the author's log is worth waiting for. Without a log of this node, it never is.
    pub(super) author_until: Duration,
    /// Numbers below this one do not wait for the author's log: it was compared, it is out of reach, or another log has gone past them.
    confirmed: u64,
    /// The author's log was asked for the numbers below this one.
    consulted: u64,
    /// Whether something was given out.
    pub(super) has_begun: bool,
    /// The last numbers that were given up.
    abandoned: Ranges,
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
            live_from: 0,
            opening,
            begins_at_join: false,
            awaits_predecessors: false,
            author_until: Duration::ZERO,
            confirmed: 0,
            consulted: 0,
            has_begun: false,
            abandoned: Ranges::default(),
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
            self.opening.take_if(|_| number == 0);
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
        let count = is_earlier.then(|| std::mem::replace(&mut self.first, number) - number)?;
        self.abandon(number, count);
        Some(count)
    }

    fn abandon(&mut self, first: u64, count: u64) {
        self.abandoned.insert_range(first, first + count);
        if self.abandoned.parts() > MAX_HOLES {
            // What is forgotten counts as given up.
            let between = self.abandoned.holes().next();
            between.into_iter().for_each(|(first, end)| self.abandoned.insert_range(first, end));
        }
    }

    /// Drops the last message that waits, which then is missing again. Returns false if there is none.
    pub(super) fn drop_last(&mut self, new_hole: Hole) -> bool {
        let last = self.waiting.iter().rev().find(|(_, waiting)| matches!(waiting, Waiting::Message(..)));
        let Some(number) = last.map(|(number, _)| *number) else { return false };
        self.bytes -= self.waiting.remove(&number).map_or(0, |waiting| waiting.size());
        self.reopen(number, new_hole);
        true
    }

    fn reopen(&mut self, number: u64, new_hole: Hole) {
        let end = self.holes.remove(&(number + 1)).map_or(number + 1, |next| next.end);
        match self.holes.range_mut(..number).next_back().filter(|(_, before)| before.end == number) {
            Some((_, before)) => before.end = end,
            None => drop(self.holes.insert(number, Hole { end, ..new_hole })),
        }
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

    /// Whether the author's log may still bring the numbers before `end`.
    fn waits_for_author(&self, end: u64, now: Duration) -> bool {
        end > self.confirmed && now < self.author_until
    }

    /// No member has a payload. It is missing again if the author's log may still bring it.
    #[cfg(feature = "net")]
    pub(super) fn fail_payload(&mut self, number: u64, now: Duration, new_hole: Hole) {
        if !self.waits_for_author(number + 1, now) {
            return self.lose_payload(number);
        }
        self.fetching.remove(&number);
        self.bytes -= ANNOUNCED;
        self.reopen(number, Hole { is_deferred: true, ..new_hole });
    }

    /// The time of a hole is over. It is given up unless the author's log may still fill it.
    pub(super) fn expire(&mut self, start: u64, now: Duration) {
        match self.holes.get(&start).filter(|hole| self.waits_for_author(hole.end, now)).copied() {
            Some(hole) => drop(self.holes.insert(start, Hole { since: now, is_deferred: true, ..hole })),
            None => self.give_up(start),
        }
    }

    /// The number up to which the author's log has to be asked, if a hole waits for that and it was not asked yet.
    pub(super) fn consult(&mut self) -> Option<u64> {
        let is_new = self.holes.values().any(|hole| hole.is_deferred && hole.end > self.consulted.max(self.confirmed));
        is_new.then(|| {
            self.consulted = self.next;
            self.next
        })
    }

    /// Whether the predecessors, or numbers before `end`, wait for the author's log.
    #[cfg(feature = "net")]
    pub(super) fn awaits_author(&self, end: u64) -> bool {
        self.awaits_predecessors || self.confirmed < end && self.first_open().is_some_and(|first| first < end)
    }

    /// The numbers before `end` wait for the author's log no longer.
    pub(super) fn confirm(&mut self, end: u64) {
        self.confirmed = self.confirmed.max(end);
        let over = self.holes.range(..end).filter(|(_, hole)| hole.is_deferred && hole.end <= end);
        over.map(|(start, _)| *start).collect::<Vec<_>>().into_iter().for_each(|start| self.give_up(start));
    }

    /// Gives a hole up: nobody has what is missing there.
    fn give_up(&mut self, start: u64) {
        if let Some(hole) = self.holes.remove(&start) {
            self.wait(start, Waiting::Missed(hole.end - start));
        }
    }

    /// Gives up what holds the others back: the first hole, or a payload that is being fetched.
    pub(super) fn give_up_first(&mut self) {
        (self.opening, self.awaits_predecessors) = (None, false);
        match (self.first_hole(), self.fetching.first().copied()) {
            (hole, Some(number)) if hole.is_none_or(|hole| number < hole) => self.lose_payload(number),
            (hole, _) => hole.into_iter().for_each(|hole| self.give_up(hole)),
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

    /// Whether a message has come, and waits for its turn.
    #[cfg(feature = "net")]
    pub(super) fn is_waiting(&self, number: u64) -> bool {
        self.waiting.contains_key(&number)
    }

    /// Whether a message was given out.
    #[cfg(feature = "net")]
    pub(super) fn has_given_out(&self, number: u64) -> bool {
        self.first <= number && number < self.next && !self.waits_up_to(number) && !self.abandoned.contains(number)
    }

    /// How many messages wait for those before them, or for their payload.
    pub(super) fn held_back(&self) -> usize {
        self.waiting.len() + self.fetching.len()
    }

    /// Whether nothing is missing and nothing waits.
    pub(super) fn is_at_rest(&self) -> bool {
        self.held_back() == 0 && self.holes.is_empty() && self.opening.is_none() && !self.awaits_predecessors
    }

    /// Gives out what has its turn. If the order does not matter, that is everything that is there.
    pub(super) fn release(&mut self, in_order: bool, out: &mut impl FnMut(Out<M>)) {
        if in_order && (self.opening.is_some() || self.awaits_predecessors) {
            return;
        }
        let turn = self.first_open().filter(|_| in_order).unwrap_or(u64::MAX);
        while let Some(first) = self.waiting.first_entry().filter(|first| *first.key() < turn) {
            let (number, waiting) = first.remove_entry();
            self.bytes -= waiting.size();
            self.has_begun = true;
            out(match waiting {
                Waiting::Message(message, _) => Out::Message(number, message),
                Waiting::Missed(count) => {
                    self.abandon(number, count);
                    Out::Missed { first: number, count }
                }
            });
        }
    }
}
