//! What a member knows of one session, and how far it has delivered it.

use std::collections::BTreeMap;

use crate::{
    base::{
        ids::PeerId,
        ranges::Ranges,
        timeline::{Millis, Timeline},
    },
    events::Message,
};

/// What a waiting message costs beside its bytes.
const SLOT_OVERHEAD: usize = 512;

/// A message that has arrived and waits for its turn.
#[derive(Debug)]
pub(super) enum Slot {
    Ready(Box<Message>),
    /// Its payload is being fetched.
    Incomplete,
    /// Its payload is too large for this node.
    Declined,
    /// It was delivered on arrival, since `delivery.in_order` is off.
    Delivered,
}

impl Slot {
    pub(super) fn size(&self) -> usize {
        SLOT_OVERHEAD + if let Self::Ready(message) = self { message.content.len() } else { 0 }
    }
}

/// The times from which live subscribers get messages.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    /// What is younger is delivered, as far as somebody holds it.
    pub(super) since: Millis,
    pub(super) joined: Millis,
    /// When the first neighbor came. Gossip brings what is younger.
    pub(super) connected: Millis,
    /// When the first peer responded. What is younger is delivered or reported.
    pub(super) met: Millis,
}

#[derive(Debug, Default)]
pub(super) struct Session {
    /// Its end is the highest number that anybody has claimed.
    pub(super) timeline: Timeline,
    pub(super) is_measured: bool,
    /// Whether a Have has told its age and what precedes it. Until then it is neither delivered nor passed on.
    pub(super) is_announced: bool,
    pub(super) author_has_log: Option<bool>,
    pub(super) previous: Option<(u64, u64)>,
    /// Where its author was at first. In a large swarm, nothing else may tell a member that.
    pub(super) address: Vec<u8>,
    /// The highest accepted number, and a hash of that envelope.
    pub(super) last: Option<(u64, u64)>,
    /// Whether its author has signed two messages with one number. Then `last` stays at that number, for the author to see.
    pub(super) is_forked: bool,
    /// The number after the highest one that a verified envelope has shown.
    pub(super) proven: u64,
    /// When its newest message was published, as known when that was accepted. Later claims cannot make the index drop it early.
    pub(super) published_at: Option<Millis>,
    /// Claims before this number are worth waiting for.
    pub(super) sought: u64,

    /// The first number that live subscribers get. It is fixed once they have got anything.
    pub(super) floor: u64,
    pub(super) has_emitted: bool,
    /// The floor is not above this: the first message that came by gossip, or that the history needs.
    pub(super) pinned: Option<u64>,
    /// The floor is not below this: nobody held what is before.
    pub(super) skipped: u64,
    pub(super) first_gossiped: Option<u64>,
    /// The next number to deliver. Only proven numbers advance it, so a false claim makes nobody drop a message.
    pub(super) next: u64,
    /// Nothing waits for claims before this number anymore, and live subscribers were told of gaps before `reported`.
    pub(super) abandoned: u64,
    pub(super) reported: u64,
    /// Each with its time of arrival.
    pub(super) waiting: BTreeMap<u64, (Millis, Slot)>,
    pub(super) delivered: Ranges,
    pub(super) declined: Ranges,
    /// Messages to neighbors have numbers of their own.
    pub(super) next_direct: u64,

    /// When it last made progress, or began to wait.
    pub(super) active_at: Millis,
    /// Until then, what is missing is left to gossip.
    pub(super) request_at: Millis,
    /// When gossip last brought its next message, and from whom.
    pub(super) gossiped_at: Option<Millis>,
    pub(super) source: PeerId,
    /// Since when no link offers its next message.
    pub(super) stuck_since: Option<Millis>,
}

impl Session {
    pub(super) fn end(&self) -> u64 {
        self.timeline.end()
    }

    pub(super) fn pin(&mut self, number: u64) {
        self.pinned = Some(self.pinned.map_or(number, |pinned| pinned.min(number)));
    }

    /// The messages before this number are from before the join.
    pub(super) fn replay_end(&self, window: &Window) -> u64 {
        self.timeline.end_at(window.met).min(self.first_gossiped.unwrap_or(u64::MAX))
    }

    /// From this number on, live subscribers are told of gaps.
    pub(super) fn owed(&self, window: &Window) -> u64 {
        let is_whole = self.has_emitted || self.timeline.end_at(window.joined) == 0;
        if is_whole { self.floor } else { self.replay_end(window).max(self.floor) }
    }

    /// The missing numbers that hold the session up, and since when they do.
    pub(super) fn gap(&self) -> Option<(u64, u64, Millis)> {
        let (first, end, since) = match self.waiting.range(self.next..).next() {
            Some((number, (arrived, _))) => (self.next, *number, *arrived),
            None if self.proven > self.next => (self.next, self.proven, self.active_at),
            None => (self.next.max(self.abandoned), self.sought, self.active_at),
        };
        (first < end).then_some((first, end, since))
    }

    /// Whether it has something left to deliver or to report.
    pub(super) fn is_pending(&self) -> bool {
        self.waiting.range(self.next..).next().is_some() || self.gap().is_some()
    }

    /// The waiting numbers with slots of some kind.
    pub(super) fn arrived(&self, counts: impl Fn(&Slot) -> bool) -> Ranges {
        Ranges::of_all(
            self.waiting.iter().filter(|(_, (_, slot))| counts(slot)).map(|(number, _)| (*number, number + 1)),
        )
    }
}
