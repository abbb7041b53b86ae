//! The inputs of flow control: who reads, how far each reader has come, and whether this node may publish.

use std::collections::BTreeSet;

use super::Replica;
use crate::{
    base::ids::{PeerId, SessionId},
    delivery::replica::{backlog::Retained, io::Departure, links::Link},
    gossip::NeighborKind,
    wire::v2::Detached,
};

/// A long catch-up has thousands of active sessions, and no run may visit them all.
const MAX_SCANNED: usize = 64;

impl Replica {
    /// Whether the neighbors have acknowledged enough for another message.
    pub(crate) fn may_publish(&self) -> bool {
        self.index.backlog.may_publish(self.now, &self.index.own)
    }

    /// Whether a neighbor is still fetching this node's messages.
    pub(crate) fn is_fetched(&self) -> bool {
        self.index.backlog.is_fetched(self.now, &self.index.own) || self.is_refilling_host()
    }

    /// Whether this node has a neighbor that reads, and none has acknowledged all of this node's messages.
    pub(crate) fn has_messages_under_way(&self) -> bool {
        self.index.backlog.has_neighbors() && !self.unreceived.is_empty()
    }

    /// A peer has been sent so many bytes of a payload.
    pub(crate) fn note_download(&mut self, peer: &PeerId, bytes: usize) {
        if self.counts_downloads_of(peer) {
            self.note_bytes_to(peer);
            self.index.backlog.note_download(self.now, peer, bytes as u64);
        }
    }

    /// A peer says that it has received so many bytes.
    pub(super) fn note_download_report(&mut self, peer: &PeerId, bytes: u32) {
        if self.counts_downloads_of(peer) {
            self.note_bytes_to(peer);
            self.index.backlog.note_report(self.now, peer, bytes.into());
        }
    }

    /// The downloads of a peer whose disk is full free nothing that is retained for it. They would renew the wait for that peer without end.
    fn counts_downloads_of(&self, peer: &PeerId) -> bool {
        let watch = self.links.get(peer).and_then(Link::watch);
        !watch.is_some_and(|watch| watch.skips_log)
    }

    /// Whether a new payload of this length leaves those in memory that a silent neighbor may come back for.
    pub(crate) fn has_room_for_payload(&self, length: usize) -> bool {
        let protected = self.unreceived.protected_from(self.now);
        self.index.has_log() || protected.is_none_or(|first| !self.index.would_evict_own(first, length))
    }

    /// Tells the neighbors this node's rate while it lacks new messages. It has received `total` bytes from all peers together.
    pub(crate) fn report_downloads(&mut self, total: u64) {
        if self.download_reports.deadline().is_none_or(|at| at <= self.now) {
            let authors: BTreeSet<PeerId> = self.awaited_sessions().iter().map(|id| id.author).collect();
            let bytes = self.download_reports.measure(self.now, total, !authors.is_empty());
            if bytes > 0 {
                self.send_download_report(authors, bytes);
            }
        }

        if let Some(at) = self.download_reports.deadline() {
            self.run_by(at);
        }
    }

    /// The subscribers are still busy with the start of their history. Giving up its rest would gain nothing, and its source may return.
    pub(crate) fn note_enough_history(&mut self) {
        if !self.is_sync_waiting() {
            self.index.history_unneeded_at = self.now;
        }
    }

    /// The sessions with missing messages from after the join. No author waits for a node that is reading its history.
    fn awaited_sessions(&self) -> Vec<SessionId> {
        self.pending_sessions(|id, next| !self.is_replayed(id, next))
    }

    /// The sessions whose sources are chosen. Beside the awaited ones, those are the ones whose author is a neighbor. Their messages may
    /// be history for this node, and yet new for members that have joined earlier. Those members need this node's route.
    pub(super) fn routed_sessions(&self) -> Vec<SessionId> {
        self.pending_sessions(|id, next| {
            !self.is_replayed(id, next) || self.links.get(&id.author).is_some_and(Link::is_neighbor)
        })
    }

    /// The sessions with missing messages that meet a condition on their next number.
    fn pending_sessions(&self, counts: impl Fn(&SessionId, u64) -> bool) -> Vec<SessionId> {
        if self.is_paused || !self.takes_messages() || self.isolated_since.is_some() {
            return Vec::new();
        }

        let is_awaited = |id: &&SessionId| {
            let session = &self.index.sessions[*id];
            session.is_pending() && counts(id, session.positions.next())
        };
        self.index.active.iter().take(MAX_SCANNED).filter(is_awaited).copied().collect()
    }

    fn send_download_report(&mut self, mut receivers: BTreeSet<PeerId>, bytes: u64) {
        receivers.extend(self.links.active_peers(|link| link.is_neighbor() && !link.is_leaf()));
        for peer in &receivers {
            if let Some(watcher) = self.watchers.of_peer(peer) {
                watcher.note_download(bytes);
            }
        }
    }

    pub(super) fn note_settled(&mut self, peer: &PeerId, id: SessionId, settled: u64) {
        self.index.backlog.acknowledge(self.now, peer, id, settled);
        if id == self.index.own && self.index.backlog.has_neighbor(peer) {
            self.unreceived.acknowledge(self.now, settled);
        }
    }

    /// A neighbor whose watch has not connected sends no Haves. The end of a payload's transfer then settles that payload's message. If
    /// such a neighbor gets the payload elsewhere, the backlog keeps the message for the time that it grants any silent neighbor.
    pub(crate) fn payload_taken(&mut self, peer: &PeerId, payload: &Detached) {
        let sends_haves = self.links.get(peer).is_some_and(|link| link.is_connected());
        if !sends_haves && let Some((id, settled)) = self.index.backlog.after_payload(peer, payload) {
            self.note_settled(peer, id, settled);
        }
    }

    /// Keeps a backlog for a peer that is a neighbor and takes messages.
    pub(super) fn retain_messages_for(&mut self, peer: PeerId) {
        let Some(link) = self.links.get(&peer).filter(|link| link.is_neighbor()) else { return };
        if link.kind() == NeighborKind::Leaf {
            return self.index.backlog.remove_neighbor(&peer);
        }

        let can_fetch = link.is_connected() && self.index.config.log_size() > 0;
        self.index.backlog.add_neighbor(peer, if can_fetch { Retained::All } else { Retained::Payloads });
    }

    /// A peer has answered a watch.
    pub(super) fn note_reader(&mut self, peer: PeerId, reports_downloads: bool) {
        self.retain_messages_for(peer);
        if self.index.backlog.has_neighbor(&peer) {
            self.index.backlog.set_reporting(&peer, reports_downloads);
            self.unreceived.note_return(self.now);
        }
    }

    pub(super) fn remove_reader(&mut self, peer: &PeerId, departure: Departure) {
        let was_reader = self.index.backlog.has_neighbor(peer);
        self.index.backlog.remove_neighbor(peer);
        if !was_reader || self.index.backlog.has_neighbors() {
            return;
        }

        match departure {
            Departure::Left | Departure::Evicted => self.unreceived.release(),
            Departure::Dead | Departure::Disconnected => self.unreceived.note_vanished(self.now),
        }
    }
}
