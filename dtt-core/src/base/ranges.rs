use serde::{Deserialize, Serialize};

/// A set of numbers as sorted half-open ranges, which neither touch nor overlap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ranges(Vec<(u64, u64)>);

impl Ranges {
    /// The numbers from `first` to before `end`.
    pub(crate) fn of(first: u64, end: u64) -> Self {
        Self::of_all([(first, end)])
    }

    /// The union.
    pub(crate) fn with(&self, others: &Self) -> Self {
        Self::of_all(self.iter().chain(others.iter()))
    }

    /// The numbers of ranges in any order.
    pub(crate) fn of_all(ranges: impl IntoIterator<Item = (u64, u64)>) -> Self {
        let mut all: Vec<_> = ranges.into_iter().filter(|(first, end)| first < end).collect();
        all.sort_unstable();
        all.dedup_by(|next, before| {
            let touches = next.0 <= before.1;
            if touches {
                before.1 = before.1.max(next.1);
            }
            touches
        });
        Self(all)
    }

    /// Validates ranges from a peer. `None` if they are not sorted.
    pub fn checked(self) -> Option<Self> {
        let is_range = self.0.iter().all(|(first, end)| first < end);
        (is_range && self.0.windows(2).all(|pair| pair[0].1 < pair[1].0)).then_some(self)
    }

    /// Adds a number. Returns false if it is there already.
    pub fn insert(&mut self, number: u64) -> bool {
        let place = self.0.partition_point(|(first, _)| *first <= number);
        let before = place.checked_sub(1).map(|before| self.0[before]);
        if before.is_some_and(|(_, end)| number < end) || number == u64::MAX {
            return false;
        }
        let joins_before = before.is_some_and(|(_, end)| end == number);
        let joins_next = self.0.get(place).is_some_and(|(first, _)| *first == number + 1);
        match (joins_before, joins_next) {
            (true, true) => self.0[place - 1].1 = self.0.remove(place).1,
            (true, false) => self.0[place - 1].1 = number + 1,
            (false, true) => self.0[place].0 = number,
            (false, false) => self.0.insert(place, (number, number + 1)),
        }
        true
    }

    /// Adds all numbers from `first` to before `end`.
    pub fn insert_range(&mut self, first: u64, end: u64) {
        *self = self.with(&Self::of(first, end));
    }

    /// The ranges.
    pub fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        self.0.iter().copied()
    }

    /// Takes a number out. Returns false if it is not there.
    pub fn remove(&mut self, number: u64) -> bool {
        let Some(place) = self.0.partition_point(|(first, _)| *first <= number).checked_sub(1) else { return false };
        let (first, end) = self.0[place];
        if number >= end {
            return false;
        }
        let rest = [(first, number), (number + 1, end)];
        self.0.splice(place..=place, rest.into_iter().filter(|(first, end)| first < end));
        true
    }

    /// Whether a number is there.
    pub fn contains(&self, number: u64) -> bool {
        let before = self.0.partition_point(|(first, _)| *first <= number);
        before.checked_sub(1).is_some_and(|before| number < self.0[before].1)
    }

    /// The set difference.
    pub fn without(&self, others: &Self) -> Self {
        let mut left = Vec::new();
        let mut others = others.0.iter().peekable();
        for &(mut first, end) in &self.0 {
            while others.next_if(|(_, other)| *other <= first).is_some() {}
            while let Some(&&(from, to)) = others.peek().filter(|(from, _)| *from < end) {
                if first < from {
                    left.push((first, from));
                }
                first = to;
                if to >= end {
                    break;
                }
                others.next();
            }
            if first < end {
                left.push((first, end));
            }
        }
        Self(left)
    }

    /// What is here and in `others`.
    pub(crate) fn within(&self, others: &Self) -> Self {
        self.without(&self.without(others))
    }

    /// A superset in at most `parts` ranges: the last one covers the rest.
    #[cfg(any(feature = "net", feature = "fuzzing"))]
    pub(crate) fn coarsened(mut self, parts: usize) -> Self {
        if let Some(end) = self.end().filter(|_| self.0.len() > parts) {
            self.0.truncate(parts);
            self.0[parts - 1].1 = end;
        }
        self
    }

    /// The last `parts` ranges.
    #[cfg(any(feature = "net", feature = "fuzzing"))]
    pub(crate) fn newest(mut self, parts: usize) -> Self {
        self.0.drain(..self.0.len().saturating_sub(parts));
        self
    }

    /// What is missing between the ranges.
    pub fn holes(&self) -> impl Iterator<Item = (u64, u64)> {
        self.0.windows(2).map(|pair| (pair[0].1, pair[1].0))
    }

    /// The first number.
    pub fn first(&self) -> Option<u64> {
        self.0.first().map(|(first, _)| *first)
    }

    /// The number after the last one.
    pub fn end(&self) -> Option<u64> {
        self.0.last().map(|(_, end)| *end)
    }

    /// How many numbers there are.
    pub fn count(&self) -> u64 {
        self.0.iter().map(|(first, end)| end - first).sum()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How many ranges there are.
    pub fn parts(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn ranges(numbers: &BTreeSet<u64>) -> Ranges {
        let mut ranges = Ranges::default();
        numbers.iter().rev().for_each(|number| assert!(ranges.insert(*number)));
        ranges
    }

    proptest! {
        #[test]
        fn ranges_are_sets(
            one in prop::collection::btree_set(0u64..60, 0..40), other in prop::collection::btree_set(0u64..60, 0..40)
        ) {
            let (mut these, those) = (ranges(&one), ranges(&other));
            prop_assert_eq!(these.clone().checked(), Some(these.clone()));
            prop_assert_eq!(these.count(), one.len() as u64);
            prop_assert_eq!(these.first(), one.first().copied());
            prop_assert_eq!(these.end(), one.last().map(|last| last + 1));
            prop_assert_eq!(these.without(&those), ranges(&one.difference(&other).copied().collect()));
            prop_assert_eq!(these.with(&those), ranges(&one.union(&other).copied().collect()));
            let holes: Vec<u64> = these.holes().flat_map(|(first, end)| first..end).collect();
            let inside = one.first().copied().unwrap_or(0)..one.last().copied().unwrap_or(0);
            prop_assert_eq!(holes, inside.filter(|number| !one.contains(number)).collect::<Vec<_>>());
            for number in 0..60 {
                prop_assert_eq!(these.contains(number), one.contains(&number));
                prop_assert_eq!(these.remove(number), one.contains(&number));
            }
            prop_assert!(these.is_empty());
        }
    }

    #[test]
    fn ranges_of_others_are_checked() {
        for wrong in [vec![(1, 1)], vec![(2, 1)], vec![(1, 3), (3, 4)], vec![(5, 6), (1, 2)]] {
            assert_eq!(Ranges(wrong).checked(), None);
        }
        assert!(!Ranges::default().insert(u64::MAX));
    }
}
