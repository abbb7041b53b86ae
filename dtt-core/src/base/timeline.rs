//! When the messages of one session were published, in constant space.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use serde::{Deserialize, Serialize};

/// A point in time in milliseconds, on the clock of whoever keeps it. It may lie before that clock's start.
pub(crate) type Millis = i64;

pub(crate) const MAX_MARKS: usize = 32;
/// Marks that are younger than this are thinned evenly, and older ones in proportion to their age.
const RESOLUTION: Millis = 1000;

/// The messages before `end` existed at `at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Mark {
    end: u64,
    at: Millis,
    /// How much earlier the marks were that it has absorbed.
    span: Millis,
}

/// The messages from one mark to the next. They count as spread evenly over the `duration` before `at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span {
    pub(crate) first: u64,
    pub(crate) end: u64,
    at: Millis,
    duration: Millis,
}

impl Span {
    /// When a message was probably published.
    pub(crate) fn estimate(&self, number: u64) -> Millis {
        let later = i128::from(self.end - 1 - number);
        self.at - (i128::from(self.duration) * later / i128::from(self.end - self.first)) as Millis
    }

    /// The first message that was probably published at this time or later. The time is not after the span's last message.
    pub(crate) fn first_since(&self, time: Millis) -> u64 {
        let reach = self.at.saturating_sub(time);
        if reach >= self.duration {
            return self.first;
        }
        self.end - 1 - (i128::from(reach) * i128::from(self.end - self.first) / i128::from(self.duration)) as u64
    }
}

/// Marks that ascend in both number and time. Each is an upper bound, so merging keeps the earliest, in any order. Latency and
/// thinning can make a message look younger, but never older.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timeline(Vec<Mark>);

impl Timeline {
    /// Notes that the messages before `end` existed at `at`.
    pub(crate) fn note(&mut self, end: u64, at: Millis) {
        if end == 0 || self.time_of(end - 1).is_some_and(|known| known <= at) {
            return;
        }
        let implied = self.0.partition_point(|mark| mark.at < at)..self.0.partition_point(|mark| mark.end <= end);
        let span = self.0[implied.clone()].first().map_or(0, |mark| (mark.span - (mark.at - at)).max(0));
        self.0.reserve_exact(1);
        self.0.splice(implied, [Mark { end, at, span }]);
        if self.0.len() > MAX_MARKS {
            self.thin();
        }
    }

    /// Merges the two marks whose span is the smallest for their age.
    fn thin(&mut self) {
        let marks = &self.0;
        let newest = marks[marks.len() - 1].at;
        let span = |first: usize| marks[first + 1].at - marks[first].at + marks[first].span;
        let error = |first: &usize| span(*first).saturating_mul(1024) / (newest - marks[first + 1].at + RESOLUTION);
        if let Some(first) = (0..marks.len() - 1).min_by_key(error) {
            self.0[first + 1].span = span(first);
            self.0.remove(first);
        }
    }

    /// The number after the highest known one.
    pub(crate) fn end(&self) -> u64 {
        self.0.last().map_or(0, |mark| mark.end)
    }

    /// When the last message was published.
    pub(crate) fn last(&self) -> Option<Millis> {
        self.0.last().map(|mark| mark.at)
    }

    pub(crate) fn time_of(&self, number: u64) -> Option<Millis> {
        self.0.get(self.0.partition_point(|mark| mark.end <= number)).map(|mark| mark.at)
    }

    /// The first number that was not published by `time`.
    pub(crate) fn end_at(&self, time: Millis) -> u64 {
        self.0[..self.0.partition_point(|mark| mark.at <= time)].last().map_or(0, |mark| mark.end)
    }

    /// Each mark's end and time.
    pub(crate) fn marks(&self) -> impl Iterator<Item = (u64, Millis)> {
        self.0.iter().map(|mark| (mark.end, mark.at))
    }

    /// A mark may stand for a burst, or for the marks that thinning has merged into it. Thinning takes the cheapest merge, so no merged
    /// span is longer, for its age, than the cheapest merge that is left.
    pub(crate) fn spans(&self) -> impl Iterator<Item = Span> {
        let newest = self.last().unwrap_or(0);
        let weight = move |at: Millis| (newest - at + RESOLUTION) as f64;
        let merges = self.0.windows(3).map(|marks| (marks[2].at - marks[0].at) as f64 / weight(marks[2].at));
        let may_be_thinned = self.0.len() > MAX_MARKS / 2;
        let cheapest = if may_be_thinned { merges.fold(f64::MAX, f64::min) } else { 0.0 };
        self.0.iter().enumerate().map(move |(place, mark)| {
            let before = place.checked_sub(1).map(|before| self.0[before]);
            let longest = (cheapest * weight(mark.at)) as Millis;
            let duration = match before {
                Some(before) => longest.min(mark.at - before.at),
                None => longest.min(self.0.get(1).map_or(0, |next| next.at - mark.at)),
            };
            Span { first: before.map_or(0, |before| before.end), end: mark.end, at: mark.at, duration }
        })
    }

    /// Keeps the marks with these ends.
    pub(crate) fn retain(&mut self, keeps: impl Fn(u64) -> bool) {
        self.0.retain(|mark| keeps(mark.end));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_merge_to_the_earliest_in_any_order() {
        let mut facts = [(5, 50), (9, 40), (2, 10), (9, 90), (12, 95), (1, 10)];
        for _ in 0..facts.len() {
            facts.rotate_left(1);
            let mut timeline = Timeline::default();
            facts.iter().for_each(|(end, at)| timeline.note(*end, *at));
            assert_eq!(timeline.marks().collect::<Vec<_>>(), [(2, 10), (9, 40), (12, 95)]);
            assert_eq!([9, 10, 94, 95].map(|time| timeline.end_at(time)), [0, 2, 9, 12]);
        }
    }

    #[test]
    fn estimates_follow_a_steady_flow_and_keep_a_burst_out_of_the_silence_before_it() {
        for (pause, tolerance) in [(0, 50), (3_600_000, 2000)] {
            let time = |number: u64| number as Millis * 100 + if number >= 200 { pause } else { 0 };
            let mut timeline = Timeline::default();
            for number in 0..400 {
                timeline.note(number + 1, time(number));
            }
            for span in timeline.spans().filter(|span| {
                let is_steady = pause == 0 && span.first > 0;
                is_steady || span.first >= 200
            }) {
                for number in span.first..span.end {
                    assert!((span.estimate(number) - time(number)).abs() <= tolerance, "{number}");
                    assert_eq!(span.first_since(span.estimate(number) - 1), number);
                }
            }
        }
    }

    #[test]
    fn a_day_of_messages_never_looks_older_nor_less_than_a_third_as_old() {
        const DAY: i64 = 86_400;
        let mut timeline = Timeline::default();
        (0..DAY).for_each(|second| timeline.note(second as u64 + 1, second * 1000));
        assert_eq!(timeline.marks().count(), MAX_MARKS);
        for second in 0..DAY {
            let (age, seen) = (DAY - second, DAY - timeline.time_of(second as u64).unwrap() / 1000);
            assert!((age / 3..=age).contains(&seen), "{age} s look like {seen} s");
        }
    }
}
