//! A queue with one place for each key.

use std::collections::{BTreeMap, VecDeque};

use crate::wire::v2::values::KeyHash;

/// A newer item takes the place of the one that is waiting. So a busy key neither grows the queue nor starves the other keys.
#[derive(Debug)]
pub(crate) struct MergingQueue<T> {
    order: VecDeque<KeyHash>,
    items: BTreeMap<KeyHash, T>,
}

impl<T> Default for MergingQueue<T> {
    fn default() -> Self {
        Self { order: VecDeque::new(), items: BTreeMap::new() }
    }
}

impl<T> MergingQueue<T> {
    pub(crate) fn push(&mut self, key: KeyHash, item: T) {
        if self.items.insert(key, item).is_none() {
            self.order.push_back(key);
        }
    }

    pub(crate) fn pop(&mut self) -> Option<(KeyHash, T)> {
        self.items.remove_entry(&self.order.pop_front()?)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_item_takes_the_place_of_the_waiting_one() {
        let mut queue = MergingQueue::default();
        [(2, "old"), (1, "other"), (2, "new")].into_iter().for_each(|(key, item)| queue.push([key; 16], item));
        for (key, item) in [(2, "new"), (1, "other")] {
            assert!(!queue.is_empty());
            assert_eq!(queue.pop(), Some(([key; 16], item)));
        }
        assert!(queue.is_empty() && queue.pop().is_none());
    }
}
