//! Whether any member has this node's newest message. Closing a topic without a log waits for that.
//!
//! The ledger has the receipts of keepers and other full members. A leaf confirms nothing, since `confirm` and `sync` promise a copy that
//! lasts. But a leaf that reads is often the one for whom a message was meant, and its Haves show what it has got.

use std::time::Duration;

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::replica::ledger,
    wire::v2::replication::Have,
};

#[derive(Debug, Default)]
pub(super) struct Newest {
    /// The newest of this node's messages that a member without a receipt was seen to have.
    seen: Option<(SessionId, u64)>,
    /// When this node last published, or saw bytes move toward a member that lacks the newest message.
    active_at: Millis,
}

impl Replica {
    /// The session and the number of the newest message, unless a member has acknowledged it whose word counts.
    pub(crate) fn unacknowledged_newest(&self) -> Option<(u64, u64)> {
        let id = self.index.own;
        let number = self.newest_number()?;
        let evidence = self.evidence();
        let unstored = evidence.unstored(&id, &Ranges::of(number, number + 1));
        let has_receipt = evidence.undelivered(&id, &unstored).is_empty();
        let is_read = self.newest.seen == Some((id, number)) && !self.needs_keeper();
        (!has_receipt && !is_read).then_some((id.session, number))
    }

    /// For how long nothing has happened that could bring the newest message to a member.
    pub(crate) fn newest_silence(&self) -> Duration {
        Duration::from_millis((self.now - self.newest.active_at).max(0) as u64)
    }

    fn newest_number(&self) -> Option<u64> {
        ledger::published_end(&self.index, &self.index.own).checked_sub(1)
    }

    pub(super) fn note_newest(&mut self) {
        self.newest.active_at = self.now;
    }

    /// A peer is downloading. One that has passed the newest message, or has given it up, must not prolong the wait with other traffic.
    pub(super) fn note_bytes_to(&mut self, peer: &PeerId) {
        if self.settled_by(peer) <= self.newest_number() {
            self.newest.active_at = self.now;
        }
    }

    fn settled_by(&self, peer: &PeerId) -> Option<u64> {
        Some(self.links.get(peer)?.ack(&self.index.own)?.settled)
    }

    /// Is called before the ledger takes in a Have of the present session. `read` has what a subscriber or a log has got.
    pub(super) fn note_own_have(&mut self, peer: &PeerId, have: &Have, read: &Ranges) {
        let Some(number) = self.newest_number() else { return };
        if self.settled_by(peer).is_some_and(|before| before < have.settled) {
            self.newest.active_at = self.now;
        }

        if read.contains(number) && !self.index.conflicts_with(have) && !self.ledger.has_conflict(have.id, *peer) {
            self.newest.seen = Some((have.id, number));
        }
    }
}
