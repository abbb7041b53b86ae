//! How long entries have been in a log. No single reading of the wall clock makes them older.
//!
//! The time for which the log was open counts in any case. The time between two processes counts once another member has confirmed the
//! clock: it accepts a stream only from a node whose clock agrees with its own, unless the topic's rotation ignores the time.

use serde::{Deserialize, Serialize};

/// Entries that were stored within this fraction of `log.keep` expire together.
pub(super) const EXPIRY_BUCKETS: u64 = 16;

/// A point in time, in milliseconds.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Time {
    /// For how long the log has been open, over all processes.
    pub(super) open_ms: u64,
    /// The unix time, if the clock was confirmed.
    pub(super) unix_ms: Option<u64>,
}

impl Time {
    fn since(&self, earlier: &Self) -> u64 {
        let by_clock = self.unix_ms.zip(earlier.unix_ms).map_or(0, |(now, then)| now.saturating_sub(then));
        self.open_ms.saturating_sub(earlier.open_ms).max(by_clock)
    }
}

/// The entries after the previous mark, up to `position`, were stored between `first` and `last`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Mark {
    position: u64,
    first: Time,
    last: Time,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Retention {
    marks: Vec<Mark>,
    #[serde(skip)]
    pub(super) trimmed_at_start: TrimmedAtStart,
}

/// How many messages this process has trimmed because they were beyond a limit when the log was opened.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TrimmedAtStart {
    pub(super) by_age: u64,
    pub(super) by_size: u64,
}

impl Retention {
    /// Records when an entry was stored.
    pub(super) fn note(&mut self, position: u64, now: Time, keep_ms: u64) {
        let is_alike = |mark: &Mark| mark.first.unix_ms.is_some() == now.unix_ms.is_some();
        match self.marks.last_mut().filter(|mark| is_alike(mark) && now.since(&mark.first) < keep_ms / EXPIRY_BUCKETS) {
            Some(mark) => {
                mark.position = position;
                mark.last = now;
            }
            None => self.marks.push(Mark { position, first: now, last: now }),
        }
    }

    /// The clock was confirmed. What was stored while it was not counts as stored now, at the latest.
    pub(super) fn confirm(&mut self, unix_ms: u64) {
        let times = self.marks.iter_mut().flat_map(|mark| [&mut mark.first, &mut mark.last]);
        for time in times {
            time.unix_ms.get_or_insert(unix_ms);
        }
    }

    /// The wall clock has stepped forward by this much. The entries keep their ages.
    pub(super) fn postpone(&mut self, step_ms: u64) {
        let times = self.marks.iter_mut().flat_map(|mark| [&mut mark.first, &mut mark.last]);
        for time in times {
            time.unix_ms = time.unix_ms.map(|unix_ms| unix_ms.saturating_add(step_ms));
        }
    }

    /// The position up to which entries are too old.
    pub(super) fn expired(&self, now: Time, keep_ms: u64) -> Option<u64> {
        self.marks.iter().take_while(|mark| now.since(&mark.last) >= keep_ms).last().map(|mark| mark.position)
    }

    /// No entry before this position is left.
    pub(super) fn forget_before(&mut self, position: u64) {
        self.marks.retain(|mark| mark.position >= position);
    }

    /// The age of the oldest entry, at most.
    pub(super) fn oldest_ms(&self, now: Time) -> Option<u64> {
        self.marks.first().map(|mark| now.since(&mark.first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEEP: u64 = 1600;

    #[test]
    fn time_between_processes_counts_only_with_a_confirmed_clock() {
        let at = |open_ms, unix_ms| Time { open_ms, unix_ms };
        let mut retention = Retention::default();
        retention.note(1, at(0, Some(5000)), KEEP);
        // Much later, and offline.
        retention.note(2, at(10, None), KEEP);
        assert_eq!(retention.expired(at(20, None), KEEP), None);
        retention.confirm(9000);
        assert_eq!(retention.expired(at(30, Some(9000)), KEEP), Some(1), "what was written offline stays");
        assert_eq!(retention.expired(at(10 + KEEP, None), KEEP), Some(2));
    }

    #[test]
    fn marks_do_not_grow_with_the_entries() {
        let mut retention = Retention::default();
        (0..KEEP).for_each(|ms| retention.note(ms, Time { open_ms: ms, unix_ms: None }, KEEP));
        assert_eq!(retention.marks.len() as u64, EXPIRY_BUCKETS);
    }
}
