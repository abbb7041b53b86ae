//! The responder's side of a watch.

use std::collections::BTreeSet;

use super::{Handle, Machine};
use crate::{
    base::ids::PeerId,
    values::proto::{Interest, feed::Feed},
    wire::v2::values::{Request, Role, Status, Update, WatchValues},
};

impl Machine {
    /// Replaces the peer's earlier watch.
    pub(crate) fn add_feed(&mut self, peer: PeerId, watch: WatchValues) -> Handle {
        let number = self.next_number();
        self.end_feed(peer);
        let feed = Feed::new(number, watch);
        self.followers.add(peer, feed.prefixes());
        self.feeds.insert(peer, feed);
        self.is_changed = true;
        Handle { peer, number }
    }

    pub(crate) fn has_feed(&self, feed: Handle) -> bool {
        self.feeds.get(&feed.peer).is_some_and(|it| it.number == feed.number)
    }

    pub(crate) fn remove_feed(&mut self, feed: Handle) {
        if self.has_feed(feed) {
            self.end_feed(feed.peer);
            self.is_changed = true;
        }
    }

    /// A request that breaks the protocol ends the watch.
    pub(crate) fn request(&mut self, handle: Handle, request: Request) {
        let declined = match &request {
            Request::Confirm(writes) => writes.iter().filter_map(|(key, _)| self.declined_record(key)).collect(),
            _ => Vec::new(),
        };

        let Some(feed) = self.feeds.get_mut(&handle.peer).filter(|feed| feed.number == handle.number) else { return };
        if let Request::Track(writes) = &request
            && feed.is_filtered()
        {
            self.followers.add(handle.peer, writes.iter().map(|(key, _)| *key));
        }
        let is_valid = feed.request(request, &self.table, self.serial);
        for write in declined {
            feed.note_declined(write);
        }
        if !is_valid {
            self.end_feed(handle.peer);
        }
        self.is_changed = true;
    }

    fn end_feed(&mut self, peer: PeerId) {
        if let Some(feed) = self.feeds.remove(&peer) {
            self.followers.remove(peer, feed.prefixes());
            self.ended_feeds.push(Handle { peer, number: feed.number });
        }
    }

    /// The next frames of a watch. Empty if all was sent, and `None` if the watch has ended.
    pub(crate) fn next_updates(&mut self, handle: Handle) -> Option<Vec<Update>> {
        let feed = self.feeds.get_mut(&handle.peer).filter(|feed| feed.number == handle.number)?;
        if feed.has_ended() {
            return None;
        }

        let mut updates = Vec::new();
        if std::mem::take(&mut feed.is_status_due) {
            let digest = self.table.select(&feed.watch.filters).digest();
            let coverage = Some(self.interest.coverage());
            updates.push(Update::Status(Status {
                role: self.role,
                is_full: self.was_full,
                digest,
                coverage,
                names_declined: !self.has_unlisted_declines,
            }));
        }
        feed.next_updates(&self.table, &mut updates);
        updates.extend(match self.role {
            Role::Keeper => feed.next_acks(self.durable),
            Role::Member => feed.next_acks(self.serial),
            Role::Passive if feed.watch.wants_receipts && self.interest != Interest::OwnKeys => {
                feed.next_acks(self.serial)
            }
            Role::Passive => None,
        });
        updates.extend(feed.next_declined());
        Some(updates)
    }

    /// This node closes, and a writer's own closing may depend on its acknowledgments. Returns the watches that end after sending those.
    pub(crate) fn close(&mut self) -> BTreeSet<Handle> {
        let mut ending = BTreeSet::new();
        for (peer, feed) in self.feeds.iter_mut() {
            if feed.close(self.serial) {
                ending.insert(Handle { peer: *peer, number: feed.number });
            }
        }
        self.is_changed = true;
        ending
    }

    /// A keeper is passive while its disk fails.
    pub(crate) fn set_role(&mut self, role: Role) {
        if std::mem::replace(&mut self.role, role) != role {
            self.send_status();
        }
    }

    /// If an acknowledgment waits for the disk: the number to pass to [`Machine::flushed`] after the next flush.
    pub(crate) fn flush_due(&self) -> Option<u64> {
        let is_due = self.role == Role::Keeper && self.feeds.active().any(|(_, feed)| feed.awaits_disk(self.durable));
        is_due.then_some(self.serial)
    }

    pub(crate) fn flushed(&mut self, serial: u64) {
        self.durable = serial;
        self.is_changed = true;
    }

    /// Sends the table's digest in place of the changes that were too many to announce.
    pub(super) fn announce_digest(&mut self) {
        if std::mem::take(&mut self.has_unannounced) {
            self.send_status();
        }
    }

    pub(super) fn send_status(&mut self) {
        for feed in self.feeds.values_mut() {
            feed.is_status_due = true;
        }
        self.is_changed = true;
    }
}
