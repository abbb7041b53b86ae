//! Range-based set reconciliation, in one direction: finds the responder's entries that the opener lacks, at a cost that follows their
//! number. Entries that only the opener has cost nothing beyond the responder's own size.

use std::{collections::VecDeque, ops::Range};

use serde::{Deserialize, Serialize};

use super::probe;

/// A range that differs is split into so many. One with no more entries than that is sent whole.
const FANOUT: usize = 16;
/// Digests in one round trip.
const MAX_DIGESTS: usize = 2048;

/// What a set consists of.
pub(crate) trait Item: Copy {
    /// The order of reconciliation. It may be coarser than the items, to keep digests short.
    type Key: Ord;

    fn sort_key(&self) -> Self::Key;
}

/// Of the items from `first` to `last`, inclusive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(unreachable_pub, missing_docs)]
pub struct Digest<Key> {
    pub first: Key,
    pub last: Key,
    pub digest: u64,
}

/// Entries in sorted order, each with the exclusive or of all hashes up to its own.
#[derive(Debug)]
pub(crate) struct Summary<I>(Vec<(I, u64)>);

impl<I: Item> Summary<I> {
    pub(crate) fn new(mut entries: Vec<(I, u64)>) -> Self {
        entries.sort_unstable_by_key(|(id, _)| id.sort_key());
        let mut sum = 0;
        for (_, hash) in &mut entries {
            sum ^= *hash;
            *hash = sum;
        }
        Self(entries)
    }

    /// `None` if there is no entry.
    pub(crate) fn digest(&self) -> Option<u64> {
        self.0.last().map(|(_, sum)| *sum)
    }

    pub(crate) fn differs(&self, theirs: &Digest<I::Key>) -> bool {
        let first = self.0.partition_point(|(id, _)| id.sort_key() < theirs.first);
        self.digest_of(&(first..self.0.partition_point(|(id, _)| id.sort_key() <= theirs.last))) != theirs.digest
    }

    fn digest_of(&self, range: &Range<usize>) -> u64 {
        let before = |at: usize| at.checked_sub(1).map_or(0, |last| self.0[last].1);
        before(range.start) ^ before(range.end)
    }
}

/// The responder's side.
#[derive(Debug)]
pub(crate) struct Reconciler<I> {
    own: Summary<I>,
    open: VecDeque<Range<usize>>,
    different: Vec<I>,
}

impl<I: Item> Reconciler<I> {
    pub(crate) fn new(own: Summary<I>, theirs: Option<u64>) -> Self {
        let all = 0..own.0.len();
        let mut this = Self { own, open: VecDeque::new(), different: Vec::new() };
        match theirs {
            None => this.take(all),
            _ if theirs == this.own.digest() => {}
            _ => this.split(all),
        }
        this
    }

    /// What to send next. Empty at the end.
    pub(crate) fn digests(&self) -> Vec<Digest<I::Key>> {
        let key = |at: usize| self.own.0[at].0.sort_key();
        let digest = |range: &Range<usize>| Digest {
            first: key(range.start),
            last: key(range.end - 1),
            digest: self.own.digest_of(range),
        };
        self.open.iter().take(MAX_DIGESTS).map(digest).collect()
    }

    /// Takes the opener's verdicts on the last digests.
    pub(crate) fn narrow(&mut self, differs: &[u8]) {
        for at in 0..self.open.len().min(MAX_DIGESTS) {
            if let Some(range) = self.open.pop_front().filter(|_| differs.get(at) != Some(&0)) {
                probe::reached("digests_differ");
                self.split(range);
            }
        }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.open.is_empty()
    }

    pub(crate) fn finish(self) -> Vec<I> {
        self.different
    }

    fn split(&mut self, range: Range<usize>) {
        let fanout = probe::limit("digest_fanout", FANOUT);
        if range.len() <= fanout {
            return self.take(range);
        }
        let step = range.len().div_ceil(fanout);
        self.open.extend(range.clone().step_by(step).map(|first| first..range.end.min(first + step)));
    }

    fn take(&mut self, range: Range<usize>) {
        self.different.extend(self.own.0[range].iter().map(|(id, _)| *id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::SessionId;
    use crate::wire::v2::replication::hash64;

    /// The sessions that are sent, and how many digests that took.
    fn run(responder: Range<u64>, opener: impl Iterator<Item = u64>) -> (Vec<u64>, usize) {
        let entry =
            |session: u64| (SessionId { author: [1; 32], session, signed: true }, hash64(&session.to_le_bytes()));
        let opener = Summary::new(opener.map(entry).collect());
        let (mut reconciler, mut cost) =
            (Reconciler::new(Summary::new(responder.map(entry).collect()), opener.digest()), 0);
        loop {
            let verdicts: Vec<u8> = reconciler.digests().iter().map(|it| opener.differs(it).into()).collect();
            if verdicts.is_empty() {
                return (reconciler.finish().iter().map(|id| id.session).collect(), cost);
            }
            cost += verdicts.len();
            reconciler.narrow(&verdicts);
        }
    }

    #[test]
    fn the_cost_follows_the_difference() {
        assert_eq!(run(0..60_000, 0..60_000), (vec![], 0));
        assert_eq!(run(500..600, 0..60_000), (vec![], 15));
        let (sent, cost) = run(0..60_000, (0..60_000).filter(|session| *session != 777));
        assert!(sent.contains(&777) && sent.len() <= FANOUT && cost <= 3 * FANOUT, "{sent:?} {cost}");
        assert_eq!(run(0..60_000, (0..60_000).step_by(2)).0.len(), 60_000);
    }
}
