//! The members that read the cards of this node, and what each of them has not read yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::base::ids::PeerId;

/// Cards that a reader gets at once.
const BATCH: usize = 64;
/// What comes within this time goes to a reader together, and within so much more with each member: in a large swarm, somebody always
/// changes.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_PER_MEMBER: Duration = Duration::from_micros(300);
const MAX_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Reader {
    peer: PeerId,
    until: Duration,
    unread: BTreeSet<PeerId>,
    /// What it has most likely read elsewhere, and from when on it gets that, too.
    reread: BTreeSet<PeerId>,
    rereads: Duration,
    /// Whether it is a neighbor. Others have neighbors of their own from whom they read.
    is_neighbor: bool,
    /// When it gets something again.
    next: Duration,
}

/// Each reading has a number: a member may begin anew before its last reading has ended.
#[derive(Debug, Default)]
pub(super) struct Readers {
    readers: BTreeMap<u64, Reader>,
    last: u64,
}

impl Readers {
    /// A member begins to read, until this time. It gets the cards of `everybody` from `rereads` on.
    pub(super) fn add(
        &mut self,
        peer: PeerId,
        until: Duration,
        everybody: impl Iterator<Item = PeerId>,
        rereads: Duration,
        is_neighbor: bool,
    ) -> u64 {
        let reread = everybody.filter(|member| *member != peer).collect();
        let (unread, next) = (BTreeSet::new(), Duration::ZERO);
        self.last += 1;
        self.readers.insert(self.last, Reader { peer, until, unread, reread, rereads, is_neighbor, next });
        self.last
    }

    /// A reader wants to go on, and gets the card of `own` in any case.
    pub(super) fn prolong(&mut self, reader: u64, until: Duration, own: PeerId) {
        if let Some(known) = self.readers.get_mut(&reader) {
            (known.until, known.next) = (until, Duration::ZERO);
            known.unread.insert(own);
        }
    }

    /// A member has become a neighbor, and gets from then on what it may have read elsewhere; or it is none anymore.
    pub(super) fn is_neighbor(&mut self, peer: &PeerId, rereads: Option<Duration>) {
        for known in self.readers.values_mut().filter(|known| known.peer == *peer) {
            known.is_neighbor = rereads.is_some();
            known.rereads = rereads.unwrap_or_default();
        }
    }

    /// A member has begun anew, and has read nothing.
    pub(super) fn has_begun(&mut self, peer: &PeerId) {
        self.readers.values_mut().filter(|known| known.peer == *peer).for_each(|known| known.rereads = Duration::ZERO);
    }

    /// A member gets its own card.
    pub(super) fn send_back(&mut self, peer: &PeerId) {
        self.readers.values_mut().filter(|known| known.peer == *peer).for_each(|known| _ = known.unread.insert(*peer));
    }

    /// What is unread goes out at once.
    pub(super) fn end_pauses(&mut self) {
        self.readers.values_mut().for_each(|known| known.next = Duration::ZERO);
    }

    pub(super) fn remove(&mut self, reader: u64) {
        self.readers.remove(&reader);
    }

    pub(super) fn clear(&mut self) {
        self.readers.clear();
    }

    /// A member has a new card. Whoever brought it has read it.
    pub(super) fn has_new(&mut self, member: &PeerId, from: Option<&PeerId>) {
        for reader in self.readers.values_mut().filter(|reader| Some(&reader.peer) != from && reader.peer != *member) {
            if reader.is_neighbor { &mut reader.unread } else { &mut reader.reread }.insert(*member);
        }
    }

    /// A reader has the card of this member.
    pub(super) fn has_read(&mut self, reader: &PeerId, member: &PeerId) {
        for known in self.readers.values_mut().filter(|known| known.peer == *reader) {
            known.unread.remove(member);
            known.reread.remove(member);
        }
    }

    /// The members whose cards a reader gets now, and when to look again.
    pub(super) fn next(&mut self, now: Duration, reader: u64, members: usize) -> Option<(Vec<PeerId>, Duration)> {
        let known = self.readers.get_mut(&reader)?;
        if now >= known.until {
            self.readers.remove(&reader);
            return None;
        }
        if known.is_neighbor && now >= known.rereads {
            known.unread.append(&mut known.reread);
        }
        if known.unread.is_empty() {
            let waits = known.is_neighbor && !known.reread.is_empty();
            return Some((Vec::new(), if waits { known.rereads.min(known.until) } else { known.until }));
        }
        if now < known.next {
            return Some((Vec::new(), known.next));
        }
        let batch: Vec<PeerId> = std::iter::from_fn(|| known.unread.pop_first()).take(BATCH).collect();
        // What was known when the reader came goes without a pause.
        if known.unread.is_empty() {
            known.next = now + (PAUSE + PAUSE_PER_MEMBER * members as u32).min(MAX_PAUSE);
        }
        Some((batch, now))
    }
}
