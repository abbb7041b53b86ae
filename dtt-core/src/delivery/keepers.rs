//! What a private topic knows of members with a log, and what anti-entropy has to do.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroUsize,
    sync::{Mutex, MutexGuard},
};

use lru::LruCache;
use tokio::sync::{Notify, oneshot};

use super::{proto::Consult, timers};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned, time::Instant},
    store::{Capacity, Directory, Keeper, MAX_ADDRESS},
};

/// Members of which is remembered what they had when they asked last, and whether they have a log.
const MAX_ASKERS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

#[derive(Debug)]
pub(crate) struct Keepers {
    own: PeerId,
    state: Mutex<State>,
    /// Notified when there is work.
    pub(crate) changed: Notify,
}

#[derive(Debug)]
struct State {
    directory: Directory,
    /// Each neighbor, and its log, once it has sent its directory.
    neighbors: BTreeMap<PeerId, Option<Option<Capacity>>>,
    unreachable: BTreeMap<PeerId, Instant>,
    /// A digest of what each member had and this node lacked.
    lacked: LruCache<PeerId, blake3::Hash>,
    has_log: LruCache<PeerId, bool>,
    work: Work,
}

/// What is to be done.
#[derive(Debug, Default)]
pub(crate) struct Work {
    /// Neighbors that get the directory.
    pub(crate) inform: BTreeSet<PeerId>,
    /// Members with whom to compare logs.
    pub(crate) sync: BTreeSet<PeerId>,
    /// Sessions that wait for their authors' logs.
    pub(crate) sessions: Vec<Consult>,
    /// Keepers whose addresses are new.
    pub(crate) learned: Vec<Keeper>,
    /// Programs that wait for a sync.
    pub(crate) on_demand: Vec<oneshot::Sender<()>>,
}

impl Keepers {
    pub(crate) fn new(own: PeerId, log: Option<Capacity>) -> Self {
        let state = State {
            directory: Directory { log, keepers: Vec::new(), is_mixed: log.is_none() },
            neighbors: BTreeMap::new(),
            unreachable: BTreeMap::new(),
            lacked: LruCache::sparse(MAX_ASKERS),
            has_log: LruCache::sparse(MAX_ASKERS),
            work: Work::default(),
        };
        Self { own, state: state.into(), changed: Notify::new() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }

    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.lock());
        self.changed.notify_one();
        result
    }

    pub(crate) fn take_work(&self) -> Work {
        std::mem::take(&mut self.lock().work)
    }

    pub(crate) fn neighbor(&self, peer: PeerId, is_neighbor: bool) {
        self.update(|state| {
            if !is_neighbor {
                state.neighbors.remove(&peer);
                return;
            }
            state.neighbors.insert(peer, None);
            // Where nobody has a log, there is nothing to say.
            state
                .work
                .inform
                .extend((state.directory.log.is_some() || !state.directory.keepers.is_empty()).then_some(peer));
            // A new neighbor may be the way to keepers that were cut off.
            let cut_off = std::mem::take(&mut state.unreachable).into_keys();
            state.work.sync.extend(cut_off.chain([peer]).filter(|_| state.directory.log.is_some()));
        });
    }

    pub(crate) fn directory(&self) -> Directory {
        self.lock().directory.clone()
    }

    /// A neighbor has sent its directory.
    pub(crate) fn merge(&self, from: PeerId, theirs: Directory) {
        self.update(|state| {
            state.neighbors.entry(from).and_modify(|log| *log = Some(theirs.log));
            state.has_log.put(from, theirs.log.is_some());
            let was_mixed = state.directory.is_mixed;
            state.directory.is_mixed |= theirs.is_mixed || theirs.log.is_none();
            let was_named = state.directory.names(&self.own);
            let mut new = state.directory.merge(theirs.keepers);
            if !new.is_empty() || was_mixed != state.directory.is_mixed {
                state.work.inform.extend(state.neighbors.keys().filter(|neighbor| **neighbor != from));
            }
            new.retain(|keeper| keeper.id != self.own);
            state.unreachable.retain(|id, _| state.directory.names(id) && !new.iter().any(|keeper| keeper.id == *id));
            if state.directory.log.is_some() && state.is_at_border() {
                // Whoever is pushed out finds out whether those that have taken its place are still there.
                let is_pushed_out = was_named && !state.directory.names(&self.own);
                let others = if is_pushed_out { &state.directory.keepers } else { &new };
                state.work.sync.extend(others.iter().map(|keeper| keeper.id));
            }
            state.work.learned.extend(new);
        });
    }

    /// Advertises this node's log if others would not find it otherwise, or if it has news for them. Among logs with the same
    /// limits, anti-entropy needs no directory.
    pub(crate) fn advertise(&self, has_news: bool, address: &[u8]) {
        let state = &mut *self.lock();
        let is_named = state.directory.keepers.iter().any(|keeper| keeper.id == self.own && keeper.address == address);
        let is_needed =
            !is_named && state.directory.keepers.len() - state.unreachable.len() <= crate::store::MAX_KEEPERS / 2;
        if state.directory.log.is_some()
            && state.is_at_border()
            && (has_news || is_needed)
            && address.len() <= MAX_ADDRESS
        {
            let version = state.directory.keepers.first().map_or(0, |first| first.version.saturating_add(1));
            if !state.directory.merge(vec![Keeper { version, id: self.own, address: address.to_vec() }]).is_empty() {
                state.unreachable.retain(|id, _| state.directory.names(id));
                state.work.inform.extend(state.neighbors.keys());
                self.changed.notify_one();
            }
        }
    }

    pub(crate) fn is_at_border(&self) -> bool {
        self.lock().is_at_border()
    }

    pub(crate) fn is_neighbor(&self, peer: &PeerId) -> bool {
        self.lock().neighbors.contains_key(peer)
    }

    /// Each neighbor, and whether it has sent its directory.
    pub(crate) fn neighbors(&self) -> Vec<(PeerId, bool)> {
        self.lock().neighbors.iter().map(|(peer, has_log)| (*peer, has_log.is_some())).collect()
    }

    /// Whether a member is known to have a log.
    pub(crate) fn is_keeper(&self, peer: &PeerId) -> bool {
        let state = self.lock();
        state.neighbors.get(peer).copied().flatten().map_or_else(|| state.directory.names(peer), |log| log.is_some())
    }

    /// A comparison has shown whether a member has a log.
    pub(crate) fn set_has_log(&self, peer: PeerId, has_log: bool) {
        self.lock().has_log.put(peer, has_log);
    }

    /// Whether an author that is out of reach had a log while this node was a member, as far as can be told.
    pub(crate) fn had_log(&self, author: &PeerId) -> bool {
        let state = self.lock();
        // Advertisements outlive their members. At a border, each keeper is dialed, so one that never answered has left earlier.
        let is_advertised = state.directory.names(author) && !state.is_at_border();
        *author != self.own && state.has_log.peek(author).copied().unwrap_or(!state.directory.is_mixed || is_advertised)
    }

    /// The keepers that are worth asking.
    pub(crate) fn reachable(&self) -> Vec<PeerId> {
        let state = self.lock();
        let is_due =
            |id: &PeerId| state.unreachable.get(id).is_none_or(|since| since.elapsed() > timers::KEEPER_BACKOFF);
        let far = state.directory.keepers.iter().map(|keeper| keeper.id).filter(|id| *id != self.own && is_due(id));
        let near = state.neighbors.iter().filter(|(_, log)| log.flatten().is_some()).map(|(id, _)| *id);
        near.chain(far.filter(|id| !state.neighbors.contains_key(id))).collect()
    }

    pub(crate) fn set_reachable(&self, peer: PeerId, is_reachable: bool) {
        let state = &mut *self.lock();
        if is_reachable || !state.directory.names(&peer) {
            state.unreachable.remove(&peer);
        } else {
            state.unreachable.insert(peer, Instant::now());
        }
    }

    /// The neighbors, and at a border the keepers of the directory.
    pub(crate) fn partners(&self) -> Vec<PeerId> {
        let state = self.lock();
        let far = state.directory.keepers.iter().map(|keeper| keeper.id).filter(|_| state.is_at_border());
        state
            .neighbors
            .keys()
            .copied()
            .chain(far.filter(|id| *id != self.own && !state.neighbors.contains_key(id)))
            .collect()
    }

    pub(crate) fn sync_with(&self, peer: PeerId) {
        self.update(|state| state.work.sync.insert(peer));
    }

    /// The log lacks something, or has something new.
    pub(crate) fn sync_with_all(&self) {
        let partners = self.partners();
        self.update(|state| state.work.sync.extend(partners.into_iter().filter(|_| state.directory.log.is_some())));
    }

    /// A member that asks has something that this log lacks. It is asked in turn, unless that was in vain for the same before: it may
    /// have trimmed those messages.
    pub(crate) fn sync_back(&self, peer: PeerId, lacked: blake3::Hash) {
        self.update(|state| state.work.sync.extend((state.lacked.put(peer, lacked) != Some(lacked)).then_some(peer)));
    }

    pub(crate) fn sync_on_demand(&self, done: oneshot::Sender<()>) {
        self.update(|state| state.work.on_demand.push(done));
    }

    pub(crate) fn consult(&self, consult: Consult) {
        self.update(|state| state.work.sessions.push(consult));
    }
}

impl State {
    /// Whether a neighbor has no log, or a smaller one. It would not pass on all that this log holds or wants.
    fn is_at_border(&self) -> bool {
        let passes_on = |log: &Capacity| self.directory.log.is_none_or(|own| log.covers(&own));
        self.neighbors.values().flatten().any(|log| !log.as_ref().is_some_and(passes_on))
    }
}
