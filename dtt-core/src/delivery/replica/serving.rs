//! The responder's side of a watch, and of requests for a confirmation.

use super::{Reconciler, Replica, Wakeups, index::age};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    delivery::timers::{self, ms},
    wire::v2::replication::{Have, Hello, Update, Watch},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Links that other members can make this node open.
const MAX_LINKS: usize = 64;

impl Replica {
    pub(crate) fn add_watcher(&mut self, peer: PeerId, watch: &Watch) -> (Hello, Arc<Wakeups>, Reconciler) {
        self.load();
        self.is_mixed |= !watch.has_log;
        // Whoever comes from afar may have what this log lacks.
        if self.capacity.is_some()
            && self.links.len() < MAX_LINKS
            && self.links.get(&peer).is_none_or(|link| link.failing.is_some())
        {
            self.links.entry(peer).or_default().needed_at = Some(self.now);
            self.restart(peer);
        }
        let (wakeups, reconciler) = self.watchers.add(self.now, peer, watch, &self.index);
        (
            Hello {
                keeper: self.capacity,
                forgotten: self.index.forgotten.map(|(id, end, at)| (id, end, age(self.now, at))),
            },
            wakeups,
            reconciler,
        )
    }

    pub(crate) fn reconciled(&mut self, peer: &PeerId, wakeups: &Arc<Wakeups>, reconciler: Reconciler) {
        if let Some(watcher) = self.watchers.get(peer, wakeups) {
            watcher.queue(reconciler.finish());
        }
    }

    /// A watcher's next frame, and whether another one is ready.
    pub(crate) fn next_update(&mut self, peer: &PeerId, wakeups: &Arc<Wakeups>) -> Option<(Update, bool)> {
        let watcher = self.watchers.get(peer, wakeups)?;
        let advertisements = watcher.next_advertisements(&self.directory.entries);
        let update = if !advertisements.is_empty() {
            Update::Keepers(advertisements)
        } else {
            Update::Haves(Some(watcher.next_haves(self.now, peer, &self.index)).filter(|haves| !haves.is_empty())?)
        };
        Some((update, !watcher.is_flushed()))
    }

    /// Whether a watch goes on once all is sent.
    pub(crate) fn is_watched_by(&mut self, peer: &PeerId, wakeups: &Arc<Wakeups>) -> bool {
        !self.is_closing && self.watchers.get(peer, wakeups).is_some()
    }

    pub(crate) fn remove_watcher(&mut self, peer: &PeerId, wakeups: &Arc<Wakeups>) {
        if self.watchers.get(peer, wakeups).is_some() {
            self.watchers.by_peer.remove(peer);
        }
    }

    /// Memory drops messages without a Have. A peer that asks for one gets the present Have, or it would ask again and again.
    pub(crate) fn correct_offers(&mut self, peer: &PeerId, wanted: &BTreeMap<SessionId, Ranges>) {
        let Some(watcher) = self.watchers.by_peer.get_mut(peer) else { return };
        for (id, numbers) in wanted {
            if self.index.sessions.contains_key(id) && !numbers.without(&self.index.store.held(id)).is_empty() {
                watcher.queue([*id]);
                watcher.wake(false);
            }
        }
    }

    /// Ends each watch after its last Haves. Returns the peers that may lack a Have which matters to them.
    pub(crate) fn close(&mut self) -> BTreeSet<PeerId> {
        self.log_changed();
        self.watchers.distribute(&mut self.index);
        self.is_closing = true;
        self.watchers.by_peer.values().for_each(|watcher| watcher.wake(true));
        let is_recent = self.index.sessions.values().any(|it| {
            it.proven > 0 && it.active_at.max(it.timeline.last().unwrap_or(0)) > self.now - ms(timers::LINK_LINGER)
        });
        let neighbors =
            self.links.iter().filter(|(_, link)| link.is_neighbor && !link.is_legacy && link.failing.is_none());
        neighbors.map(|(peer, _)| peer).chain(self.watchers.by_peer.keys()).copied().filter(|_| is_recent).collect()
    }

    /// This node's Have, if it confirms the message.
    pub(crate) fn confirming(&mut self, id: &SessionId, number: u64) -> Option<Have> {
        self.load();
        let have = self.index.have(self.now, id, u64::MAX)?;
        let is_confirmed =
            have.confirmed.contains(number) || self.capacity.is_some() && self.index.store.durable(id).contains(number);
        is_confirmed.then(|| Have { confirmed: Ranges::of(number, number + 1), ..have })
    }

    pub(crate) fn conflicts_with(&mut self, peer: PeerId, have: &Have) -> bool {
        have.id.author == self.index.own.author && self.acks.entry(have.id, peer).conflicts
            || self.index.conflicts_with(have)
    }
}
