//! How far a member has come in one session. Each position is a message number, and only these methods move one.

use crate::{base::ranges::Ranges, wire::v2::replication::MAX_PARTS};

#[derive(Debug, Default)]
pub(super) struct Positions {
    /// The number after the highest one that a verified envelope has shown.
    proven: u64,
    /// The member waits for the numbers before this one, even if peers have only claimed them.
    awaited: u64,
    /// The first number that live subscribers get.
    floor: u64,
    /// Whether live subscribers have got a message or a report. From then on, no claim raises the floor.
    has_emitted: bool,
    /// The floor is not above this number: the first message that gossip brought, or that the history needs.
    pinned: Option<u64>,
    /// The floor is not below this number, since nobody held the messages before it.
    skipped: u64,
    first_gossiped: Option<u64>,
    /// The next number to deliver.
    next: u64,
    /// The member has stopped waiting for the numbers before this one.
    abandoned: u64,
    /// The gaps that live subscribers were told of. Until the first delivery, the floor may still fall below them.
    reported: Ranges,
    /// The newest ranges that live subscribers have got.
    delivered: Ranges,
    /// The numbers that were decided for live subscribers before the session went back for its log.
    served: Ranges,
}

impl Positions {
    /// For a session of which the log has messages before `stored`, and messages or gaps before `settled`. It goes on at `next`.
    pub(super) fn of_log(next: u64, stored: u64, settled: u64) -> Self {
        Self { proven: stored, next, abandoned: settled, ..Self::default() }
    }

    pub(super) fn proven(&self) -> u64 {
        self.proven
    }

    pub(super) fn floor(&self) -> u64 {
        self.floor
    }

    pub(super) fn next(&self) -> u64 {
        self.next
    }

    pub(super) fn has_emitted(&self) -> bool {
        self.has_emitted
    }

    pub(super) fn first_gossiped(&self) -> Option<u64> {
        self.first_gossiped
    }

    pub(super) fn delivered(&self) -> &Ranges {
        &self.delivered
    }

    /// All numbers before this one are delivered or given up.
    pub(super) fn settled(&self) -> u64 {
        self.next.max(self.abandoned)
    }

    /// The number that the session waits for next. An abandoned claim is awaited once more when a later envelope has proven that claim.
    pub(super) fn first_awaited(&self) -> u64 {
        if self.proven > self.next { self.next } else { self.settled() }
    }

    /// Live subscribers need no number before this one. Until they have got anything, the floor is only a guess.
    pub(super) fn decided_end(&self) -> u64 {
        if self.has_emitted { self.settled().max(self.floor) } else { self.abandoned }
    }

    /// The awaited numbers that are neither delivered nor given up, as the first one and the end.
    pub(super) fn open_claims(&self) -> (u64, u64) {
        (self.settled(), self.awaited)
    }

    /// Live subscribers get the numbers from this one on, whatever their age.
    pub(super) fn included_from(&self) -> u64 {
        let pinned = self.pinned.unwrap_or(u64::MAX);
        if self.has_emitted { pinned.min(self.floor) } else { pinned }
    }

    /// Whether live subscribers get this message when it has its turn.
    pub(super) fn is_live(&self, number: u64) -> bool {
        number >= self.next && number >= self.floor && !self.served.contains(number)
    }

    /// Whether the session has gone back for its log, and has not caught up with live subscribers yet.
    pub(super) fn is_rewound(&self) -> bool {
        Some(self.next) < self.served.end()
    }

    pub(super) fn was_reported(&self, number: u64) -> bool {
        Some(number) < self.reported.end()
    }

    pub(super) fn prove(&mut self, end: u64) {
        self.proven = self.proven.max(end);
    }

    pub(super) fn await_until(&mut self, end: u64) {
        self.awaited = self.awaited.max(end);
    }

    pub(super) fn pin(&mut self, number: u64) {
        self.pinned = Some(self.pinned.map_or(number, |pinned| pinned.min(number)));
    }

    pub(super) fn note_gossip(&mut self, number: u64) {
        self.pin(number);
        self.first_gossiped = Some(self.first_gossiped.map_or(number, |first| first.min(number)));
    }

    /// Sets the floor before the first delivery. `by_age` is the first message that is young enough for live subscribers.
    pub(super) fn set_floor(&mut self, by_age: u64, has_log: bool) {
        debug_assert!(!self.has_emitted);
        self.floor = by_age.min(self.pinned.unwrap_or(u64::MAX)).max(self.skipped);
        // A log also takes the messages below the floor.
        self.next = if has_log { self.next.min(self.floor) } else { self.floor };
        self.check();
    }

    /// The log takes no message before `end`.
    pub(super) fn pass_forgotten(&mut self, end: u64) {
        self.next = self.next.max(end.min(self.floor));
        self.check();
    }

    /// Passes over the next numbers as far as only the log would take them.
    pub(super) fn pass_to_live(&mut self) {
        self.next = self.next.max(self.floor);
        if let Some((_, end)) = self.served.iter().find(|(first, end)| (*first..*end).contains(&self.next)) {
            self.next = end;
        }
        self.check();
    }

    /// Goes back to `first` for the log. Live subscribers get nothing a second time, including the messages that were delivered `early`.
    pub(super) fn rewind(&mut self, first: u64, early: &Ranges) {
        if self.has_emitted {
            self.served = self.served.with(&Ranges::of(0, self.next)).with(early);
        }
        self.next = self.next.min(first);
        self.reopen_claims();
    }

    /// Live subscribers should have got the numbers from `first` on, but later ones came first. Returns the earlier floor.
    pub(super) fn lower_floor(&mut self, first: u64) -> u64 {
        debug_assert!(self.has_emitted && first <= self.floor);
        self.reported = self.reported.with(&Ranges::of(0, self.floor));
        std::mem::replace(&mut self.floor, first)
    }

    /// A message has had its turn.
    pub(super) fn pass(&mut self, number: u64) {
        debug_assert!(number <= self.next, "no number is passed over without a decision");
        self.next = self.next.max(number + 1);
        self.check();
    }

    pub(super) fn note_delivered(&mut self, number: u64) {
        debug_assert!((self.floor..self.proven).contains(&number));
        let is_new = self.delivered.insert(number);
        debug_assert!(is_new, "no message is delivered twice");
        self.delivered = std::mem::take(&mut self.delivered).newest(MAX_PARTS);
        self.has_emitted = true;
    }

    /// A message that live subscribers would have got is too large for this node.
    pub(super) fn note_declined(&mut self) {
        self.has_emitted = true;
    }

    /// This node has published a message.
    pub(super) fn note_published(&mut self, number: u64) {
        self.proven = number + 1;
        self.next = number + 1;
        self.delivered.insert(number);
        self.has_emitted = true;
        self.check();
    }

    /// Records that live subscribers are told of a gap. Returns the parts of it that they were not told of before.
    pub(super) fn report(&mut self, first: u64, end: u64) -> Ranges {
        let decided_end = self.reported.end().unwrap_or(0).min(self.next);
        let unreported = Ranges::of(first.max(decided_end), end).without(&self.reported).without(&self.served);
        if unreported.is_empty() {
            return unreported;
        }

        debug_assert!(unreported.within(&self.delivered).is_empty(), "a report names no delivered message");
        self.reported = self.reported.with(&unreported).with(&Ranges::of(0, self.skipped)).coarsened(MAX_PARTS);
        self.has_emitted |= end <= self.proven;
        unreported
    }

    /// Stops waiting for the numbers before `end`. A mere claim leaves the next number alone, so a false claim drops no message.
    pub(super) fn abandon(&mut self, end: u64) {
        self.abandoned = self.abandoned.max(end);
        if end <= self.proven {
            self.next = end;
            self.skipped = end;
        }
        self.check();
    }

    /// Waits again for the claims that were given up.
    pub(super) fn reopen_claims(&mut self) {
        self.abandoned = self.abandoned.min(self.next);
    }

    fn check(&self) {
        debug_assert!(self.next <= self.proven.max(self.floor), "only an envelope or the floor advances: {self:?}");
        debug_assert!(self.skipped <= self.proven, "only an envelope ends a gap for good: {self:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_that_were_overtaken_count_as_reported() {
        let mut positions = Positions::default();
        positions.prove(3);
        positions.set_floor(2, true);
        positions.note_delivered(2);
        positions.lower_floor(0);
        assert_eq!([0, 1, 2].map(|number| positions.was_reported(number)), [true, true, false]);
        assert!(positions.report(0, 2).is_empty());
    }

    #[test]
    fn a_gap_below_a_reported_claim_is_reported_once() {
        let mut positions = Positions::default();
        positions.set_floor(12, false);
        assert_eq!(positions.report(12, 18), Ranges::of(12, 18));

        positions.pin(0);
        positions.set_floor(12, false);
        assert_eq!(positions.report(2, 3), Ranges::of(2, 3));
        assert_eq!(positions.report(2, 20), Ranges::of(3, 12).with(&Ranges::of(18, 20)));
    }
}
