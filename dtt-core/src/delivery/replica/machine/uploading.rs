//! How a node's own messages get into a keeper's log, and how `sync` knows that they are there now.
//!
//! A receipt shows only that some keeper once had a message. That keeper's disk may have been replaced since. So a node with a log offers
//! all that it holds on each watch, and `sync` waits for the word of a keeper that is connected: [`Upload::Complete`] for the messages from
//! before the watch, and acknowledgments for those of the present session.

use super::{Replica, SyncCall};
use crate::{
    base::{ids::PeerId, timeline::Millis},
    delivery::replica::{
        io::Stamp,
        ledger,
        links::{Link, Subject, Upload},
    },
    wire::v2::replication::Have,
};

/// Whom a call asks. There is one rule: a call that has waited in vain for [`Replica::neighbor_patience`] asks all keepers.
impl Replica {
    /// This leaf's oldest host that is a keeper or may be one, unless the leaf takes messages.
    pub(super) fn keeping_host(&self) -> Option<(&PeerId, &Link)> {
        if self.takes_messages() {
            return None;
        }

        let may_keep = |link: &Link| !link.is_failing() && (link.is_keeper() || !link.is_connected());
        let hosts = self.links.active_remote().filter(|(_, link)| link.kind().is_host() && may_keep(link));
        hosts.min_by_key(|(_, link)| link.source_for(Stamp::MAX))
    }

    /// The keepers in `delivery.keepers` that a call asks from its start. A host that is named itself stands for the others.
    pub(super) fn named_keepers_to_ask(&self) -> Vec<PeerId> {
        match self.keeping_host() {
            Some((host, _)) if self.links.required.contains(host) && !self.demand.awaits_keepers => vec![*host],
            _ => self.links.required.clone(),
        }
    }

    /// Is called before the ledger takes a peer's Have in.
    pub(super) fn note_stored_by(&mut self, peer: &PeerId, have: &Have) {
        let Some((_, host)) = self.keeping_host().filter(|(host, _)| *host == peer) else { return };
        if !ledger::unacknowledged(host, &have.id, &have.confirmed).is_empty() {
            self.upload_seen_at = self.now;
        }
    }

    /// A call does not wait in vain while a keeper is fetching a backlog. Further keepers would only share this node's uplink.
    pub(super) fn has_waited_in_vain(&self, since: Millis) -> bool {
        self.now >= since.max(self.upload_seen_at) + self.neighbor_patience()
    }

    pub(super) fn ask_all_keepers(&mut self) {
        self.directory.link_to_all(self.now, &mut self.links);
        for keeper in self.links.required.clone() {
            self.links.need(self.now, keeper);
        }
    }
}

/// What a call waits for.
impl Replica {
    /// Whether this node is an outbox whose log holds messages of other node ids. They count as its own, since a rebuilt log cannot tell.
    pub(super) fn has_earlier_ids(&self) -> bool {
        let own = self.index.own.author;
        self.ledger.is_outbox
            && self
                .index
                .store
                .read_log(|held| held.sessions.iter().any(|(id, it)| id.author != own && !it.numbers.is_empty()))
    }

    /// Whether the host may still be fetching the messages of earlier ids. A run that only publishes would otherwise end too soon for that.
    pub(super) fn is_refilling_host(&self) -> bool {
        let is_awaited = self.keeping_host().is_some_and(|(_, host)| host.upload() == Upload::Awaited);
        is_awaited && self.links.uploaded == 0 && self.has_earlier_ids()
    }

    /// `None` while a connected keeper has yet to take a message that the log holds. Otherwise, false if such a keeper has gone away.
    pub(super) fn end_of_upload(&mut self, sync: &mut SyncCall) -> Option<bool> {
        let has_uploaded = self.links.uploaded >= sync.stamp;
        let mut keepers = self.keepers_without_present_session(sync);
        sync.has_met_lacking_keeper |= !keepers.is_empty();
        if !has_uploaded {
            keepers.extend(self.links.active_peers(|link| link.upload() == Upload::Awaited));
        }

        if !keepers.is_empty() && self.has_waited_in_vain(sync.since) {
            self.ask_all_keepers();
        }

        if keepers.is_empty() {
            let has_broken_off = !has_uploaded && self.links.upload_broke_off >= sync.stamp;
            let has_left_lacking = sync.has_met_lacking_keeper && !sync.unacknowledged.is_empty();
            return Some(!has_broken_off && !has_left_lacking);
        }

        for keeper in keepers {
            self.links.need(self.now, keeper);
        }
        None
    }

    /// Takes what the answering keepers have stored or declined off the call's list. Returns those keepers if anything is left.
    fn keepers_without_present_session(&self, sync: &mut SyncCall) -> Vec<PeerId> {
        let id = sync.session;
        // The log may have trimmed some messages during the call.
        sync.unacknowledged = self.index.store.logged(&id, |it| sync.unacknowledged.within(&it.numbers));

        let mut keepers = Vec::new();
        for (peer, link) in self.links.active_remote() {
            let has_answered = link.is_keeper() && link.has_answered(Subject::Messages, sync.stamp);
            let sends_acks = link.accepts(&id) && !self.ledger.has_conflict(id, *peer);
            if !has_answered || !sends_acks || !self.links.counts_for_sync(peer) {
                continue;
            }

            sync.unacknowledged = ledger::unacknowledged(link, &id, &sync.unacknowledged);
            if let Some(ack) = link.ack(&id) {
                sync.unacknowledged = sync.unacknowledged.without(&ack.declined);
            }
            keepers.push(*peer);
        }
        if sync.unacknowledged.is_empty() { Vec::new() } else { keepers }
    }
}
