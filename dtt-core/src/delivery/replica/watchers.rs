//! The peers that watch this node's index, and what each has not been sent yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroUsize,
    sync::Arc,
};

use lru::LruCache;
use tokio::sync::Notify;

use super::{
    index::Index,
    reconcile::{Reconciler, Summary},
    session::Slot,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        timeline::Millis,
    },
    wire::v2::replication::{Advertisement, Have, MAX_PARTS, Watch, hash64},
};

/// Haves in one frame. The largest ones still fit.
const BATCH: usize = 40;
/// Sessions of which a watcher gets only the new marks.
const MAX_SENT: NonZeroUsize = NonZeroUsize::new(256).unwrap();

#[derive(Debug, Default)]
pub(super) struct Watchers {
    pub(super) by_peer: BTreeMap<PeerId, Watcher>,
}

/// Wakes the task that serves a watcher.
#[derive(Debug, Default)]
pub(crate) struct Wakeups {
    pub(crate) changed: Notify,
    /// Ends the wait for further changes.
    pub(crate) urgent: Notify,
}

#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) wakeups: Arc<Wakeups>,
    /// The directory as it was sent last.
    directory: Vec<(PeerId, u64)>,
    has_log: bool,
    is_neighbor: bool,
    horizon: Millis,
    own_from: u64,
    /// Sorted by session number, so that an author's earlier sessions are known first.
    unsent: BTreeSet<(u64, SessionId)>,
    /// The end that was sent last, and whether its ages were measured.
    sent: LruCache<SessionId, (u64, bool)>,
}

impl Watchers {
    /// Replaces the peer's earlier watch.
    pub(super) fn add(
        &mut self,
        now: Millis,
        peer: PeerId,
        watch: &Watch,
        index: &Index,
    ) -> (Arc<Wakeups>, Reconciler) {
        let mut watcher = Watcher {
            wakeups: Arc::default(),
            directory: Vec::new(),
            has_log: watch.has_log,
            is_neighbor: watch.is_neighbor,
            horizon: now - watch.horizon_ms as Millis,
            own_from: watch.own_from,
            unsent: BTreeSet::new(),
            sent: LruCache::sparse(MAX_SENT),
        };
        let own = SessionId { author: peer, session: watch.own_from, signed: false }..=SessionId {
            author: peer,
            session: u64::MAX,
            signed: true,
        };
        watcher.queue(index.sessions.range(own).map(|(id, _)| *id));
        watcher.queue(index.newest(watch.history.into(), |id, _| index.store.held(id)).into_keys());
        let reconciler =
            Reconciler::new(summary(index, watch.has_log, |id| watcher.needs(&peer, id, index)), watch.digest);
        let wakeups = watcher.wakeups.clone();
        self.by_peer.insert(peer, watcher).iter().for_each(|replaced| replaced.wake(true));
        (wakeups, reconciler)
    }

    /// `None` if another watch has replaced this one.
    pub(super) fn get(&mut self, peer: &PeerId, wakeups: &Arc<Wakeups>) -> Option<&mut Watcher> {
        self.by_peer.get_mut(peer).filter(|it| Arc::ptr_eq(&it.wakeups, wakeups))
    }

    /// Hands the index's changes to the watchers that need them.
    pub(super) fn distribute(&mut self, index: &mut Index) {
        let is_urgent = std::mem::take(&mut index.has_urgent_change);
        while let Some(id) = index.changed.pop_first() {
            if index.may_have_dropped(&id) {
                continue;
            }
            for (peer, watcher) in &mut self.by_peer {
                let is_queued = watcher.unsent.contains(&(id.session, id));
                if (is_urgent || !is_queued) && watcher.needs(peer, &id, index) {
                    watcher.queue([id]);
                    watcher.wake(is_urgent);
                }
            }
        }
    }

    pub(super) fn directory_changed(&self) {
        self.by_peer.values().filter(|it| it.is_neighbor).for_each(|watcher| watcher.wake(true));
    }
}

impl Watcher {
    pub(super) fn queue(&mut self, sessions: impl IntoIterator<Item = SessionId>) {
        self.unsent.extend(sessions.into_iter().map(|id| (id.session, id)));
    }

    pub(super) fn wake(&self, is_urgent: bool) {
        self.wakeups.changed.notify_one();
        if is_urgent {
            self.wakeups.urgent.notify_one();
        }
    }

    /// Those of the directory's entries that were not sent yet.
    pub(super) fn next_advertisements(&mut self, entries: &[Advertisement]) -> Vec<Advertisement> {
        let sent = std::mem::replace(&mut self.directory, entries.iter().map(|it| (it.keeper, it.version)).collect());
        entries.iter().filter(|it| self.is_neighbor && !sent.contains(&(it.keeper, it.version))).cloned().collect()
    }

    /// Empty if all was sent.
    pub(super) fn next_haves(&mut self, now: Millis, peer: &PeerId, index: &Index) -> Vec<Have> {
        let mut haves = Vec::new();
        while haves.len() < BATCH
            && let Some((_, id)) = self.unsent.pop_first()
        {
            let Some(session) = index.sessions.get(&id).filter(|it| it.is_announced) else { continue };
            let sent =
                self.sent.put(id, (session.end(), session.is_measured)).filter(|sent| sent.1 == session.is_measured);
            let (have, retained) =
                (index.have(now, &id, sent.map_or(0, |(end, _)| end)), index.backlog.held_for(peer, &id));
            haves.extend(have.map(|have| Have { held: have.held.with(&retained).coarsened(MAX_PARTS), ..have }));
        }
        haves
    }

    pub(super) fn is_flushed(&self) -> bool {
        self.unsent.is_empty()
    }

    fn needs(&self, peer: &PeerId, id: &SessionId, index: &Index) -> bool {
        index.sessions.get(id).is_some_and(|it| {
            it.is_announced
                && (it.timeline.last() >= Some(self.horizon)
                    || id.author == *peer && id.session >= self.own_from
                    || self.has_log && (it.is_pending() || !index.store.held(id).is_empty()))
        })
    }
}

/// Two members that know the same end of a session and lack the same numbers have nothing to tell each other about it. One without a
/// log also needs measured ages.
pub(super) fn summary(index: &Index, for_log: bool, counts: impl Fn(&SessionId) -> bool) -> Summary {
    let entries = index.sessions.iter().filter(|(id, it)| it.is_announced && counts(id)).map(|(id, it)| {
        let state =
            (id, it.end(), index.lacking(id, |slot| !matches!(slot, Slot::Incomplete)), for_log || it.is_measured);
        (*id, hash64(&postcard::to_allocvec(&state).unwrap_or_default()))
    });
    Summary::new(entries.collect())
}
