//! A leaf that takes no messages hands its own to its host, and the other keepers get them from there. So its uplink carries them once.

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::{io::Stamp, ledger, links::Link},
        timers::{self, ms},
    },
    wire::v2::replication::Have,
};

#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// When the host last stored a message of this leaf, or downloaded a part of one.
    progress_at: Millis,
    /// Until this time, every keeper may fetch from this leaf, since the host has not sufficed for a call.
    open_until: Millis,
}

impl Replica {
    /// This leaf's oldest host that is a keeper or may be one, unless the leaf takes messages.
    fn keeping_host(&self) -> Option<(&PeerId, &Link)> {
        if self.takes_messages() {
            return None;
        }

        let may_keep = |link: &Link| !link.is_failing() && (link.is_keeper() || !link.is_connected());
        let hosts = self.links.active_remote().filter(|(_, link)| link.kind().is_host() && may_keep(link));
        hosts.min_by_key(|(_, link)| link.source_for(Stamp::MAX))
    }

    /// Whether a catch-up on messages needs no further keeper.
    pub(super) fn relies_on_host(&self) -> bool {
        self.keeping_host().is_some()
    }

    /// A host that is named itself suffices, until a call has waited for it too long.
    pub(super) fn named_keepers_to_ask(&self) -> Vec<PeerId> {
        let is_slow = self.now < self.uploads.open_until || self.demand.awaits_keepers;
        match self.keeping_host() {
            Some((host, _)) if self.links.required.contains(host) && !is_slow => vec![*host],
            _ => self.links.required.clone(),
        }
    }

    /// Whether a keeper is told to leave this leaf's messages to the host.
    pub(super) fn has_other_host(&self, keeper: &PeerId) -> bool {
        self.now >= self.uploads.open_until && self.keeping_host().is_some_and(|(host, _)| host != keeper)
    }

    /// Begins the watches anew for which that no longer holds.
    pub(super) fn reopen_uploads(&mut self) {
        let was_told = |link: &Link| link.is_keeper() && link.watch().is_some_and(|watch| watch.has_other_host);
        for keeper in self.links.active_peers(was_told) {
            if !self.has_other_host(&keeper) {
                self.restart(keeper);
            }
        }
    }

    pub(super) fn note_upload_progress(&mut self, peer: &PeerId) {
        if self.keeping_host().is_some_and(|(host, _)| host == peer) {
            self.uploads.progress_at = self.now;
        }
    }

    /// Is called before the ledger takes a peer's Have in.
    pub(super) fn note_stored_by(&mut self, peer: &PeerId, have: &Have) {
        let Some((_, host)) = self.keeping_host() else { return };
        if !ledger::unacknowledged(host, &have.id, &have.confirmed).is_empty() {
            self.note_upload_progress(peer);
        }
    }

    /// Since when a call has waited in vain. While the host is taking a backlog, no other keeper would be faster.
    pub(super) fn stalled_since(&self, began: Millis, id: &SessionId, numbers: &Ranges) -> Millis {
        if self.awaits_host(id, numbers) { began.max(self.uploads.progress_at) } else { began }
    }

    fn awaits_host(&self, id: &SessionId, numbers: &Ranges) -> bool {
        self.keeping_host().is_some_and(|(_, host)| {
            let mut open = ledger::unacknowledged(host, id, numbers);
            if let Some(ack) = host.ack(id) {
                open = open.without(&ack.declined);
            }
            !open.is_empty()
        })
    }

    /// A call still waits for these messages. If the way through the host takes too long, the other keepers may fetch them.
    pub(super) fn bypass_slow_host(&mut self, began: Millis, id: &SessionId, numbers: &Ranges) {
        // A lossy uplink often stalls for a second.
        let patience =
            if self.awaits_host(id, numbers) { ms(self.index.config.gap_wait()) } else { self.neighbor_patience() };
        if self.relies_on_host() && self.now >= self.stalled_since(began, id, numbers) + patience {
            self.uploads.open_until = self.now + ms(timers::LINK_LINGER);
            self.reopen_uploads();
        }
    }
}
