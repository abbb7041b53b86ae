//! One member's replica of a topic: the state machine of replication. Time is an input, and it does no I/O.
//!
//! Peers' Haves come in over `links` and go into the `index`. The `scheduler` requests what that lacks, and `watchers` get this node's
//! own Haves. Gaps, tail loss, history and catching up are all the same case: known, not held, above the floor.

mod acks;
mod backlog;
mod directory;
mod index;
mod keepers;
mod legacy;
mod links;
mod receiving;
mod reconcile;
mod scheduler;
mod serving;
mod session;
mod startup;
#[cfg(test)]
mod tests;
mod waiters;
mod watchers;
mod watching;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use tokio::sync::oneshot;

use self::{
    acks::Acks,
    directory::Directory,
    index::Index,
    links::{Link, Links, OpenWant},
    scheduler::Scheduler,
    startup::Startup,
    waiters::Waiters,
    watchers::Watchers,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        now::Now,
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    config::TopicConfig,
    delivery::timers::{self, ms},
    events::Event,
    gossip::Flow,
    stats::TopicStats,
    store::{Log, Store, Stored},
    wire::{
        TopicId,
        v2::{
            Detached,
            replication::{Capacity, MAX_AUTHOR_ADDRESS},
        },
    },
};

pub(crate) use self::{
    links::{TaskId, WantEnd},
    reconcile::{Reconciler, Summary},
    watchers::Wakeups,
};

/// What the driver has to do.
#[derive(Debug)]
pub(crate) enum Action {
    Watch {
        task: TaskId,
        is_neighbor: bool,
    },
    /// A request to this node's own id reads its log.
    Want {
        task: TaskId,
        sessions: BTreeMap<SessionId, Ranges>,
        timeout: Duration,
        is_legacy: bool,
    },
    /// Ends the task with this number.
    Cancel(u64),
    /// A keeper has advertised this address.
    Address(PeerId, Vec<u8>),
    /// Changes how gossip treats a neighbor.
    Flow(PeerId, Flow),
    /// Ends a call, once the events before it are delivered.
    Done(oneshot::Sender<()>),
}

/// How a message came.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Arrival {
    Gossip,
    Response(TaskId),
    /// Its envelope came earlier, and now its payload has.
    Payload,
}

#[derive(Debug)]
pub(crate) struct Replica {
    index: Index,
    links: Links,
    watchers: Watchers,
    directory: Directory,
    acks: Acks,
    waiters: Waiters,
    actions: VecDeque<Action>,
    /// Set if this node keeps messages for others.
    capacity: Option<Capacity>,
    accepts_unsigned: bool,
    now: Millis,
    /// Turns Unix time into this replica's.
    offset: Millis,
    /// The same when a peer last accepted this node's clock. The log's sessions are read then.
    confirmed_offset: Option<Millis>,
    run_at: Option<Millis>,
    awake_since: Millis,
    isolated_since: Option<Millis>,
    /// What a newcomer waits for.
    startup: Startup,
    is_mixed: bool,
    was_at_border: bool,
    /// When this keeper advertises itself next.
    advertise_at: Option<Millis>,
    has_conflict: bool,
    /// The last message of a session that has ended in a conflict. The next `sync` waits for it too, and so shows the loss.
    shadowed: Option<(SessionId, u64)>,
    is_closing: bool,
    reported_lag: Option<SessionId>,
    tasks: u64,
}

impl Replica {
    pub(crate) fn new(
        topic: TopicId,
        key: SigningKey,
        own: SessionId,
        config: &TopicConfig,
        log: Option<Arc<Log>>,
    ) -> Self {
        let delivery = config.delivery();
        let index = Index::new(0, own, delivery, log);
        let capacity = [config.log().size() as u64, config.log().keep().as_secs(), delivery.max_payload() as u64];
        // The log is a source too: of what live subscribers get after a restart, or after another process has written it.
        let local = index.has_log().then(|| (own.author, Link { is_synced: true, ..Link::default() }));
        Self {
            links: local.into_iter().collect(),
            watchers: Watchers::default(),
            directory: Directory::new(topic, key),
            acks: Acks::new(),
            waiters: Waiters::new(&index),
            actions: VecDeque::new(),
            capacity: (index.has_log() && !delivery.publish_only()).then_some(capacity),
            accepts_unsigned: config.unsigned_messages(),
            now: 0,
            offset: 0,
            confirmed_offset: None,
            run_at: None,
            awake_since: 0,
            isolated_since: None,
            startup: Startup::new(delivery.history()),
            is_mixed: !index.has_log(),
            was_at_border: false,
            advertise_at: None,
            has_conflict: false,
            shadowed: None,
            is_closing: false,
            reported_lag: None,
            tasks: 0,
            index,
        }
    }

    /// Applies an input at a time. Returns its result, and whether the driver has more to do than before.
    pub(crate) fn apply<T>(&mut self, now: Now, input: impl FnOnce(&mut Self) -> T) -> (T, bool) {
        let deadline = self.deadline();
        self.now = ms(now.mono);
        self.offset = self.now - ms(now.unix);
        let result = input(self);
        self.watchers.distribute(&mut self.index);
        if !self.index.active.is_empty() {
            self.run_by(self.now + ms(timers::TICK));
        }
        self.index.backlog.interval().into_iter().for_each(|interval| self.run_by(self.now + interval));
        (result, !self.actions.is_empty() || !self.index.events.is_empty() || self.deadline() < deadline)
    }

    /// When [`Replica::run`] is due.
    pub(crate) fn deadline(&self) -> Duration {
        self.run_at
            .into_iter()
            .chain(self.index.store.memory.deadline())
            .min()
            .map_or(Duration::MAX, |at| Duration::from_millis(at.max(0) as u64))
    }

    pub(crate) fn take_actions(&mut self) -> VecDeque<Action> {
        std::mem::take(&mut self.actions)
    }

    pub(crate) fn take_events(&mut self, most: usize) -> Vec<Event> {
        self.index.events.drain(..most.min(self.index.events.len())).collect()
    }

    pub(crate) fn own(&self) -> SessionId {
        self.index.own
    }

    pub(crate) fn store(&self) -> &Store {
        &self.index.store
    }

    pub(crate) fn fill_stats(&self, stats: &mut TopicStats) {
        (stats.missed, stats.contradictions) = (self.index.missed, self.index.contradictions);
        (stats.held_back, stats.log_bytes) = (self.index.held_back() as u64, self.index.store.memory.bytes() as u64);
    }

    // Inputs from this node

    pub(crate) fn publish(&mut self, id: SessionId, number: u64, message: Stored) {
        self.index.publish(self.now, id, number, message);
        if number == 0 {
            self.share_address();
        }
    }

    /// Whether the neighbors have acknowledged enough for another message.
    pub(crate) fn may_publish(&self) -> bool {
        self.index.backlog.may_publish(self.now, &self.index.own)
    }

    /// Whether a neighbor is still fetching this node's messages.
    pub(crate) fn is_fetched(&self) -> bool {
        self.index.backlog.is_fetched(self.now, &self.index.own)
    }

    /// Whether payloads need not wait in their cache for this neighbor.
    pub(crate) fn is_left_behind(&self, peer: &PeerId) -> bool {
        self.index.backlog.is_left_behind(peer)
    }

    /// Takes what is retained for a neighbor out of `wanted`. Also returns the bytes of all live messages so far.
    pub(crate) fn read_backlog(&self, peer: &PeerId, wanted: &mut BTreeMap<SessionId, Ranges>) -> (Vec<Stored>, u64) {
        (self.index.backlog.read(peer, wanted), self.index.backlog.total)
    }

    pub(crate) fn retained_payload(&self, payload: &Detached) -> Option<(PeerId, Bytes)> {
        self.index.backlog.payload(payload)
    }

    /// Whether a peer has shown that this node's session was used before, since the last call.
    pub(crate) fn take_conflict(&mut self) -> bool {
        if self.has_conflict {
            self.shadowed = self.index.last_published().filter(|(id, _)| *id == self.index.own);
        }
        std::mem::take(&mut self.has_conflict)
    }

    /// Whether the first neighbor is about to show if this node's session was used before, and nothing was published in it yet.
    pub(crate) fn awaits_first_index(&self) -> bool {
        self.index.window.met == Millis::MAX
            && self.has_neighbors()
            && !self.index.sessions.contains_key(&self.index.own)
    }

    pub(crate) fn set_address(&mut self, address: Vec<u8>) {
        self.directory.address = address;
        self.share_address();
        self.run_by(self.now);
    }

    fn share_address(&mut self) {
        if self.directory.address.len() <= MAX_AUTHOR_ADDRESS {
            self.index.sessions.entry(self.index.own).and_modify(|own| own.address.clone_from(&self.directory.address));
        }
    }

    /// Where an author is, as its Haves have said.
    pub(crate) fn address_of(&self, author: &PeerId) -> Option<Vec<u8>> {
        self.index.address_of(*author)
    }

    pub(crate) fn set_neighbor(&mut self, peer: PeerId, is_neighbor: bool) {
        let now = self.now;
        self.run_by(now);
        if !is_neighbor {
            self.restart(peer);
            self.links.remove(&peer);
            self.index.backlog.remove_neighbor(&peer);
            self.isolated_since = (!self.has_neighbors()).then_some(now);
            return;
        }
        self.load();
        self.startup.begin(now);
        self.index.window.connected = self.index.window.connected.min(now);
        self.awake_since = self.awake_since.min(now);
        // It may be the way to members that were cut off.
        self.links
            .values_mut()
            .filter(|link| link.watch.is_none())
            .for_each(|link| link.failing = link.failing.map(|(_, last)| (last, last)));
        if self.links.get(&peer).is_some_and(|link| !link.is_neighbor) {
            self.restart(peer);
        }
        self.links.entry(peer).or_default().is_neighbor = true;
        // Neighbors that joined meanwhile know nothing of the start of a long absence.
        if self.isolated_since.take().is_some_and(|since| now - since > ms(timers::RELAY_HORIZON))
            && !self.index.has_log()
        {
            self.visit_keepers();
        }
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.awake_since = self.now + if self.has_neighbors() { 0 } else { ms(timers::RESUME_WAIT) };
        self.run_by(self.now);
        for link in self.links.values_mut().filter(|_| is_paused) {
            self.actions.extend(link.want.take().map(|want| Action::Cancel(want.number)));
        }
        let far = self.remote_links().filter(|(_, link)| is_paused && !link.is_neighbor).map(|(peer, _)| *peer);
        far.collect::<Vec<_>>().into_iter().for_each(|peer| self.restart(peer));
    }

    /// The log has committed, trimmed, reloaded or found damage.
    pub(crate) fn log_changed(&mut self) {
        let Some(changes) = self.index.store.log.as_ref().map(|log| log.take_changes()) else { return };
        if let Some(offset) = self.confirmed_offset {
            changes.sessions.into_iter().for_each(|id| self.index.import(self.now, offset, id));
        }
        if changes.has_damage {
            self.reconcile_again();
            self.visit_keepers();
        }
    }

    // Calls that wait

    /// Tells `done` when this node has what its links have, and its last message is confirmed.
    pub(crate) fn sync(&mut self, done: oneshot::Sender<()>) {
        self.reconcile_again();
        if self.was_at_border {
            self.visit_keepers();
        }
        let messages = self.shadowed.take().into_iter().chain(self.index.last_published());
        self.waiters.sync(self.now, messages.collect(), done);
    }

    /// Tells `done` when so many keepers hold a message of this node: see [`Acks::confirm`]. Returns false if there is no such message.
    pub(crate) fn confirm(&mut self, session: u64, number: u64, stores: usize, done: oneshot::Sender<()>) -> bool {
        let end = |id: &SessionId| {
            self.index.sessions.get(id).map_or(0, |it| it.proven).max(self.index.store.logged(id, |it| it.stored_end()))
        };
        let Some(id) = [true, false]
            .map(|signed| SessionId { session, signed, ..self.index.own })
            .into_iter()
            .find(|id| number < end(id))
        else {
            return false;
        };
        if id != self.index.own && !self.acks.is_stored((id, number), stores, &self.index) {
            self.reconcile_again();
        }
        self.waiters.confirm(self.now, (id, number), stores, done);
        self.run_by(self.now);
        true
    }

    // What is due

    /// A paused node watches its neighbors, but requests nothing, dials nobody and gives nothing up.
    pub(crate) fn run(&mut self, is_paused: bool) {
        let now = self.now;
        let is_blocked = is_paused || !self.index.store.has_capacity();
        if self.run_at.take().is_some_and(|at| now > at + ms(timers::MAX_TICK_DELAY)) || is_blocked {
            self.awake_since = self.awake_since.max(now);
        }
        self.index.store.memory.trim(now);
        self.actions.extend(self.index.backlog.run(now).into_iter().map(|(peer, flow)| Action::Flow(peer, flow)));
        if !is_paused {
            self.advertise();
        }
        if self.startup.run(now, &mut self.index, &mut self.links, &self.directory) {
            self.run_by(now + ms(timers::TICK));
        }
        if !is_blocked {
            self.schedule();
            self.serve_waiters();
        } else if !is_paused {
            self.run_by(now + ms(timers::FAR_WAIT));
        }
        self.maintain_links(is_paused);
    }

    fn schedule(&mut self) {
        let now = self.now;
        for link in self.links.values_mut() {
            if link.retry_at.take_if(|at| *at <= now).is_some() {
                link.retries += 1;
                let retried = link
                    .offers
                    .iter_mut()
                    .filter_map(|(id, offer)| (!std::mem::take(&mut offer.failed).is_empty()).then_some(*id));
                self.index.active.extend(retried.filter(|id| self.index.sessions.contains_key(id)));
            }
        }
        let mut scheduler = Scheduler {
            now,
            offset: self.offset,
            has_unread_haves: self.links.values().any(|link| link.is_backlogged() && link.is_credible()),
            index: &mut self.index,
            links: &mut self.links,
            keepers: self.directory.others().collect(),
            awake_since: self.awake_since,
            is_mixed: self.is_mixed,
            wants: BTreeMap::new(),
            authors: BTreeSet::new(),
        };
        scheduler.run();
        for (peer, sessions) in scheduler.wants {
            let Some(link) = self.links.get_mut(&peer) else { continue };
            if !link.is_neighbor {
                probe::reached(if peer == self.index.own.author { "fetched_locally" } else { "fetched_far" });
            }
            self.tasks += 1;
            link.want = Some(OpenWant { number: self.tasks, sessions: sessions.clone(), has_progress: false });
            self.actions.push_back(Action::Want {
                task: TaskId { peer, number: self.tasks },
                sessions,
                timeout: timers::WANT_TIMEOUT.delay(link.timeouts),
                is_legacy: link.is_legacy,
            });
        }
        self.links.values().filter_map(|link| link.retry_at).min().into_iter().for_each(|at| self.run_by(at));
    }

    fn serve_waiters(&mut self) {
        if self.waiters.need_keepers(self.now, &self.index, &self.links, &self.acks) {
            self.directory.link_to_all(self.now, &mut self.links);
        }
        let done = self.waiters.run(self.now, &mut self.index, &self.links, &self.acks);
        self.actions.extend(done.into_iter().map(Action::Done));
        if self.waiters.has_calls() {
            self.run_by(self.now + ms(timers::FAR_WAIT));
        }
    }

    /// Reads the log's sessions. Their times need a wall clock, so this waits for the first peer, which has checked it.
    fn load(&mut self) {
        if self.confirmed_offset.is_none() {
            self.confirmed_offset = Some(self.offset);
            let ids: Vec<SessionId> = self
                .index
                .store
                .log
                .iter()
                .flat_map(|log| log.index(|held| held.sessions.keys().copied().collect::<Vec<_>>()))
                .collect();
            ids.into_iter().for_each(|id| self.index.import(self.now, self.offset, id));
            self.index.changed.clear();
        }
    }

    fn evict(&mut self) {
        for id in self.index.evict(self.now) {
            self.links.values_mut().for_each(|link| drop(link.offers.remove(&id)));
        }
    }

    fn remote_links(&self) -> impl Iterator<Item = (&PeerId, &Link)> {
        self.links.iter().filter(|(peer, _)| **peer != self.index.own.author)
    }

    fn has_neighbors(&self) -> bool {
        self.links.values().any(|link| link.is_neighbor)
    }

    /// The wall clock as the first peer accepted it. Later steps of the clock do not count.
    fn unix_ms(&self) -> u64 {
        (self.now - self.confirmed_offset.unwrap_or(self.offset)) as u64
    }

    fn run_by(&mut self, at: Millis) {
        self.run_at = Some(self.run_at.map_or(at, |due| due.min(at)));
    }
}
