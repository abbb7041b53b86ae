//! Which positions a log has assigned.
//!
//! Positions are consecutive while a process runs, and jump by a random distance with the next one. So a cursor of another file, or
//! from the time after the backup from which this file was restored, is not mistaken for one of this log.
//!
//! Positions stay below 2⁵³, so a cursor survives a double, such as a number of JSON. Logs of earlier releases began above that.

use serde::{Deserialize, Serialize};

use crate::base::random;

/// A double has every integer up to this one.
const MAX_EXACT: u64 = 1 << 53;
/// The longest jump of a log that is beyond [`MAX_EXACT`]. Its positions stay below 2⁶³ for a hundred million starts.
const MAX_JUMP: u64 = 1 << 36;
/// A jump takes at most one part in so many of the positions that are left below [`MAX_EXACT`]: at first, 2²⁸ or more. That leaves
/// 2⁴³ positions after two hundred million starts.
const JUMP_DIVISOR: u64 = 1 << 24;
/// Beyond this many runs, the oldest are merged. Then every position between them counts as assigned.
const MAX_RUNS: usize = 4096;

/// The first and the last position of each run, the oldest first.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Runs(Vec<(u64, u64)>);

impl Runs {
    /// Every position up to this one.
    pub(super) fn up_to(last: u64) -> Self {
        Self(if last == 0 { Vec::new() } else { vec![(1, last)] })
    }

    /// 0 if there is none.
    pub(super) fn last(&self) -> u64 {
        self.0.last().map_or(0, |(_, last)| *last)
    }

    /// Extends the last run, which may have grown since it was stored.
    pub(super) fn extend_to(&mut self, position: u64) {
        if let Some((_, last)) = self.0.last_mut() {
            *last = position.max(*last);
        }
    }

    /// Assigns the next position.
    pub(super) fn next(&mut self, begins_run: bool) -> u64 {
        if begins_run {
            let first = self.last() + 2 + random::any::<u64>() % self.longest_jump();
            self.0.push((first, first));
            if self.0.len() > MAX_RUNS {
                self.0[0].1 = self.0.remove(1).1;
            }
        } else {
            self.extend_to(self.last() + 1);
        }
        self.last()
    }

    fn longest_jump(&self) -> u64 {
        match self.last() {
            // The start of a new log tells it from other logs.
            0 => MAX_EXACT / 2,
            MAX_EXACT.. => MAX_JUMP,
            last => ((MAX_EXACT - last) / JUMP_DIVISOR).max(1),
        }
    }

    pub(super) fn has(&self, cursor: u64) -> bool {
        cursor == 0 || self.0.iter().any(|(first, last)| (first - 1..=*last).contains(&cursor))
    }

    /// The positions after `after` and up to `last` that certainly had an entry. That is unknown for a merged run and for [`Runs::up_to`].
    pub(super) fn between(&self, after: u64, last: u64) -> impl Iterator<Item = u64> {
        let is_inexact = self.0.len() == MAX_RUNS || self.0.first().is_some_and(|(first, _)| *first == 1);
        self.0.iter().skip(is_inexact.into()).flat_map(move |run| run.0.max(after + 1)..=run.1.min(last))
    }

    /// The cursor after which `count` positions follow, up to `cursor`.
    pub(super) fn before(&self, cursor: u64, mut count: u64) -> u64 {
        for &(first, last) in self.0.iter().rev().filter(|(first, _)| *first <= cursor) {
            let last = last.min(cursor);
            if count <= last - first {
                return last - count;
            }
            count -= last - first + 1;
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_counted_across_runs_and_those_between_are_unknown() {
        let mut runs = Runs::default();
        let positions = [true, false, false, true, false].map(|begins_run| runs.next(begins_run));
        let before: Vec<u64> = (0..7).map(|count| runs.before(u64::MAX, count)).collect();
        assert_eq!(before, [positions[4], positions[3], positions[2], positions[1], positions[0], 0, 0]);
        assert_eq!(runs.before(positions[3] - 1, 1), positions[1]);
        assert!(positions.iter().all(|position| runs.has(*position)));
        assert!(!runs.has(positions[4] + 1) && !runs.has(100));
    }

    #[test]
    fn a_cursor_survives_a_double_after_many_starts_and_is_unknown_to_another_log() {
        let mut runs = Runs(vec![(MAX_EXACT / 2, MAX_EXACT / 2)]);
        let mut other = Runs::default();
        for _ in 0..20_000 {
            for cursor in [runs.next(true), other.next(true)] {
                assert_eq!(cursor as f64 as u64, cursor);
            }
        }
        assert!(runs.last() < MAX_EXACT / 2 + MAX_EXACT / 1000);
        let mut new = Runs::default();
        new.next(true);
        assert!(!new.has(other.last()));
    }

    #[test]
    fn a_log_of_an_earlier_release_goes_on_above_its_cursors() {
        let mut runs = Runs(vec![(1 << 60, (1 << 60) + 5)]);
        assert!(runs.next(true) > (1 << 60) + 6);
        assert!(runs.has((1 << 60) + 3));
    }

    #[test]
    fn the_oldest_runs_are_merged_and_their_cursors_stay_valid() {
        let mut runs = Runs::default();
        let positions: Vec<u64> = (0..MAX_RUNS + 10).map(|_| runs.next(true)).collect();
        assert_eq!(runs.0.len(), MAX_RUNS);
        assert!(positions.iter().all(|position| runs.has(*position)));
    }
}
