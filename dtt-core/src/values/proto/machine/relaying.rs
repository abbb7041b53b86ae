//! What a member without a log acknowledges while its program reads nothing.
//!
//! Such a member may be a job that is about to exit, so its copy proves nothing. But it may be the writer's only neighbor. So it passes
//! each request for an acknowledgment on to its neighbors, and answers that request once one of them has.
//!
//! The request thereby comes back to the writer, whose own copy proves nothing either. So the writer treats it in the same way.

use super::Machine;
use crate::{
    base::ids::PeerId,
    values::proto::Interest,
    wire::v2::values::{Role, Write},
};

impl Machine {
    /// The node only passes the acknowledgments of others on, until [`Machine::note_reader`].
    pub(crate) fn await_reader(&mut self) {
        self.has_reader = false;
    }

    /// The program reads messages or values.
    pub(crate) fn note_reader(&mut self) {
        if std::mem::replace(&mut self.has_reader, true) {
            return;
        }
        for (_, feed) in self.feeds.active_mut() {
            for write in feed.withheld().collect::<Vec<_>>() {
                feed.release(write, self.serial);
            }
        }
        self.is_changed = true;
    }

    /// A leaf that follows no values acknowledges nothing anyway.
    fn may_withhold(&self) -> bool {
        self.role == Role::Member || (!self.has_reader && self.interest != Interest::OwnKeys)
    }

    /// Holds back the due acknowledgments that need another member's first, and asks the neighbors for those.
    pub(super) fn relay_requests(&mut self) {
        if !self.may_withhold() {
            return;
        }
        let needs_other_member = |(key, rank): &Write| {
            let is_own = self.receipts.get(key).is_some_and(|receipt| receipt.written == *rank);
            (is_own || !self.has_reader) && self.read_elsewhere.get(key) < Some(rank)
        };
        let mut writes = Vec::new();
        for (_, feed) in self.feeds.active_mut() {
            writes.extend(feed.withhold(needs_other_member));
        }
        if writes.is_empty() {
            return;
        }

        for peer in self.links.iter().map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.pass_on(peer, &writes);
        }
    }

    /// A peer has responded, and is asked for all acknowledgments that are held back.
    pub(super) fn relay_requests_to(&mut self, peer: PeerId) {
        let writes: Vec<Write> = self.feeds.active().flat_map(|(_, feed)| feed.withheld()).collect();
        self.pass_on(peer, &writes);
    }

    fn pass_on(&mut self, peer: PeerId, writes: &[Write]) {
        let Some(status) = self.links.get(&peer).filter(|link| link.is_neighbor).and_then(|link| link.status()) else {
            return;
        };
        let ignores_values = self.feeds.get(&peer).is_some_and(|feed| !feed.watch.follows);
        if writes.is_empty() || ignores_values {
            return;
        }

        // A keeper or a leaf would acknowledge its own write.
        let is_its_own =
            |write: &Write| self.table.get(&write.0).is_some_and(|it| it.write() == *write && it.author() == peer);
        let asked: Vec<Write> =
            writes.iter().copied().filter(|it| status.role == Role::Member || !is_its_own(it)).collect();
        if let Some(link) = self.links.get_mut(&peer) {
            link.watch.ask(&asked);
        }
    }

    /// A peer has acknowledged a write.
    pub(super) fn note_read_elsewhere(&mut self, write @ (key, rank): Write) {
        if !self.may_withhold() {
            return;
        }
        let highest = self.read_elsewhere.entry(key).or_insert(rank);
        *highest = rank.max(*highest);
        for (_, feed) in self.feeds.active_mut() {
            feed.release(write, self.serial);
        }
    }
}
