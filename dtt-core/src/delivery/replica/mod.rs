//! One member's replica of a topic: the state machine of replication. Time is an input, and it does no I/O.
//!
//! Peers' Haves come in over `links` and go into the `index`. The `scheduler` requests what that lacks, and `watchers` get this node's
//! own Haves. Gaps, tail loss, history and catching up are all the same case: known, not held, above the floor.

mod acks;
mod backlog;
mod directory;
mod index;
mod links;
mod reconcile;
mod scheduler;
mod session;
mod startup;
#[cfg(test)]
mod tests;
mod waiters;
mod watchers;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use iroh_gossip::proto::DeliveryScope;
use tokio::sync::oneshot;

use self::{
    acks::Acks,
    directory::Directory,
    index::{Index, Phase, age},
    links::{Link, Links, OpenWant},
    scheduler::{Scheduler, from_unix},
    session::Slot,
    startup::Startup,
    waiters::Waiters,
    watchers::Watchers,
};
use super::gate::Verified;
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
            Detached, TOLERANCE,
            replication::{Capacity, Have, Hello, MAX_AUTHOR_ADDRESS, MAX_KEEPERS, Update, Watch},
        },
    },
};

pub(crate) use self::{
    links::{TaskId, WantEnd},
    reconcile::{Reconciler, Summary},
    watchers::Wakeups,
};

/// Links that other members can make this node open.
const MAX_LINKS: usize = 64;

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

    /// The keepers that are not known to be out of reach.
    pub(crate) fn keepers(&self) -> BTreeSet<PeerId> {
        let linked = self.links.iter().filter(|(_, link)| link.keeper.is_some()).map(|(peer, _)| *peer);
        linked
            .chain(self.directory.others())
            .filter(|peer| self.links.get(peer).is_none_or(|link| link.failing.is_none()))
            .collect()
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

    // Messages

    /// Takes in a message that has passed the gate. Returns false if it is not new. If it is, and its payload is still missing, the caller
    /// fetches that.
    pub(crate) fn receive(
        &mut self,
        Verified { id, number, sent_ms, message, payload }: &Verified,
        arrival: Arrival,
    ) -> bool {
        let (now, id, number) = (self.now, *id, *number);
        if id == self.index.own {
            return false;
        }
        self.load();
        self.evict();
        if message.scope == DeliveryScope::Neighbors {
            return self.index.receive_direct(now, id, number, message.clone());
        }
        let mut published = now;
        match arrival {
            Arrival::Gossip if sent_ms.abs_diff((now - self.offset) as u64) <= TOLERANCE * 1000 => {
                self.index.note_gossip(now, id, number)
            }
            // It may be a replay of a session that the index has dropped. If it is new, a Have says so.
            Arrival::Gossip if self.index.forgotten.is_some() && !self.index.sessions.contains_key(&id) => {
                return false;
            }
            Arrival::Response(task) => {
                let Some(link) = self.links.get_mut(&task.peer) else { return false };
                let has_room = self.index.has_room_for(&id, number) || link.watch == Some(task.number);
                if let Some(want) = link.want.as_mut().filter(|want| want.number == task.number) {
                    let was_wanted = want.sessions.get_mut(&id).is_some_and(|numbers| numbers.remove(number));
                    want.has_progress |= was_wanted && has_room;
                }
                // Unlike gossip, it can be requested again, so it must not fill the buffer and force a gap. A response without progress is read to
                // its end, which shows what the peer lacks. Otherwise the same request would follow.
                if !has_room {
                    let canceled = link.want.take_if(|want| want.number == task.number && want.has_progress);
                    self.actions.extend(canceled.map(|want| Action::Cancel(want.number)));
                    return false;
                }
                if link.is_legacy && !self.index.sessions.get(&id).is_some_and(|it| it.is_measured) {
                    published = from_unix(now, self.offset, *sent_ms);
                    self.index.guess(now, id, number, from_unix(published, self.offset, id.session));
                }
            }
            Arrival::Gossip | Arrival::Payload => {}
        }
        if self.index.store.log.as_ref().is_some_and(|log| log.is_failing() && !log.has_capacity()) {
            self.index.vacate(&id, number);
            return false;
        }
        let slot = match payload {
            None => Slot::Ready(message.clone().into()),
            Some(payload) if payload.length > self.index.config.max_payload() as u64 => Slot::Declined,
            Some(_) => Slot::Incomplete,
        };
        let is_news = payload.is_none()
            && matches!(arrival, Arrival::Response(_) | Arrival::Payload)
            && self.index.store.takes(&id, number);
        let is_new = self.index.receive(now, published, (id, number), &message.envelope, slot);
        let Some(session) = self.index.sessions.get_mut(&id) else { return is_new };
        if matches!(arrival, Arrival::Gossip) {
            (session.gossiped_at, session.source) = (Some(now), *message.delivered_from.as_bytes());
        }
        // Logs behind members without one may have given this message up, or never heard of it.
        if is_new
            && is_news
            && self.was_at_border
            && session.timeline.time_of(number).is_some_and(|at| now - at > ms(timers::FAR_WAIT))
        {
            self.advertise_by(now + ms(timers::FAR_WAIT));
        }
        is_new
    }

    /// Whether the node has just joined. Until then, what gossip brings may already have come as history.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.now - ms(timers::HISTORY_WAIT) < self.index.window.met
    }

    /// Whether a message is from before the join.
    pub(crate) fn is_replayed(&self, id: &SessionId, number: u64) -> bool {
        self.index.sessions.get(id).is_some_and(|it| number < it.replay_end(&self.index.window))
    }

    /// No member had a payload. Those without a log were all asked.
    pub(crate) fn payload_failed(&mut self, id: SessionId, number: u64, source: PeerId) {
        probe::reached("payload_failed");
        self.index.vacate(&id, number);
        for (peer, link) in &mut self.links {
            let is_offered = link.is_legacy || link.offers.get(&id).is_some_and(|offer| offer.held.contains(number));
            if is_offered && (*peer == source || link.keeper.is_none()) {
                link.fail(self.now, id, &Ranges::of(number, number + 1));
            }
        }
        self.run_by(self.now);
    }

    pub(crate) fn want_ended(&mut self, task: TaskId, end: WantEnd) {
        let (now, is_complete) = (self.now, end == WantEnd::Complete);
        let Some(link) = self.links.get_mut(&task.peer) else { return };
        let Some(want) = link.want.take_if(|want| want.number == task.number) else { return };
        link.timeouts = if is_complete { 0 } else { link.timeouts + 1 };
        if want.has_progress || end == WantEnd::Resumable {
            (link.strikes, link.retries) = (0, if link.is_legacy { 0 } else { link.retries });
        } else if !(is_complete && link.is_legacy || end == WantEnd::Slow) {
            link.want_at = now + ms(timers::WANT_BACKOFF.delay(link.strikes));
            link.strikes += 1;
        }
        for (id, numbers) in want.sessions.iter().filter(|(_, numbers)| !numbers.is_empty()) {
            if is_complete {
                link.fail(now, *id, numbers);
            }
        }
        self.run_by(now);
    }

    // Watching a peer

    /// The request that begins a watch, and what the responder's digests are compared with.
    pub(crate) fn begin_watch(&mut self, is_neighbor: bool) -> (Watch, Summary) {
        let has_log = self.index.has_log();
        let summary = watchers::summary(&self.index, has_log, |_| true);
        let awaited = self.waiters.messages().chain(self.index.last_published());
        let watch = Watch {
            has_log,
            horizon_ms: age(self.now, self.index.window.since - ms(timers::RELAY_HORIZON)),
            history: self.history_wanted(),
            own_from: awaited.fold(self.index.own.session, |least, (id, _)| least.min(id.session)),
            is_neighbor,
            digest: summary.digest(),
        };
        (watch, summary)
    }

    /// How many of the newest messages a peer is asked for.
    pub(crate) fn history_wanted(&self) -> u32 {
        if self.startup.lacks_history() { self.index.config.history() as u32 } else { 0 }
    }

    /// Takes in a frame of a watch. A former neighbor's last Haves still count as acknowledgments.
    pub(crate) fn update(&mut self, task: TaskId, is_keeper: bool, update: Update) {
        let now = self.now;
        match update {
            Update::Hello(hello) => self.hello(task, hello, false),
            Update::Digests(_) => {}
            Update::Haves(haves) => {
                self.evict();
                haves.iter().for_each(|have| self.take_have(task, is_keeper, have));
            }
            Update::Keepers(advertisements) => {
                let was_listed = self.directory.get(&self.index.own.author).is_some();
                for new in advertisements {
                    if self.directory.merge(self.unix_ms(), &new) {
                        self.watchers.directory_changed();
                        if new.keeper != self.index.own.author {
                            if self.was_at_border {
                                self.visit(new.keeper);
                            }
                            self.actions.push_back(Action::Address(new.keeper, new.address));
                        }
                    }
                }
                // Whoever is pushed out finds out whether those that took its place are still there.
                if was_listed && self.was_at_border && self.directory.get(&self.index.own.author).is_none() {
                    self.visit_keepers();
                }
            }
            Update::Synced => {
                let Some(link) = self.watched(task).filter(|link| !link.is_synced) else { return };
                (link.is_synced, link.is_due, link.needed_at) = (true, false, Some(now));
                self.startup.peer_synced(now, &mut self.index, &self.links);
            }
        }
        self.run_by(now);
    }

    /// A peer has responded, and so has accepted this node's clock.
    pub(crate) fn hello(&mut self, task: TaskId, hello: Hello, is_legacy: bool) {
        let Some(link) = self.watched(task) else { return };
        (link.keeper, link.is_legacy, link.failing) = (hello.keeper, is_legacy, None);
        link.allow_another_try();
        if link.is_neighbor && !is_legacy && self.index.config.log_size() > 0 {
            self.index.backlog.add_neighbor(task.peer);
        }
        self.is_mixed |= hello.keeper.is_none();
        self.directory.expire(self.unix_ms());
        if let Some((id, end, age)) = hello.forgotten
            && self.now - age as Millis > self.index.window.met.max(self.index.window.since)
            && self.index.sessions.get(&id).is_none_or(|it| it.end() < end)
            && self.reported_lag.replace(id) != Some(id)
        {
            self.index.events.push_back(Event::Lagged(None));
        }
    }

    /// Whether the scheduler keeps up with a peer's Haves.
    pub(crate) fn takes_haves(&self, peer: &PeerId) -> bool {
        self.links
            .get(peer)
            .is_none_or(|link| !link.is_overloaded() && (self.index.phase == Phase::Joining || !link.is_backlogged()))
    }

    pub(crate) fn watch_ended(&mut self, task: TaskId) {
        let now = self.now;
        let Some(link) = self.watched(task) else { return };
        (link.watch, link.is_synced, link.failing) =
            (None, false, Some((link.failing.map_or(now, |(first, _)| first), now)));
        // What it still offered has to be fetched when it is back.
        link.is_due |= link.backlog > 0;
        link.offers.clear();
        self.run_by(now);
    }

    fn take_have(&mut self, task: TaskId, is_keeper: bool, have: &Have) {
        let (now, id) = (self.now, have.id);
        self.index.backlog.acknowledge(now, &task.peer, id, have.settled);
        if id.author == self.index.own.author {
            self.has_conflict |= self.acks.note(task.peer, is_keeper, have, &self.index) && id == self.index.own;
        }
        if id == self.index.own || !(id.signed || self.accepts_unsigned) {
            return;
        }
        let mut request_at = now + ms(timers::REORDER_WAIT);
        if let Some(link) = self.watched(task) {
            link.claims += usize::from(!link.offers.contains_key(&id));
            let offer = link.offers.entry(id).or_default();
            offer.failed = offer.failed.without(&have.held.without(&offer.held));
            (offer.held, offer.settled) = (have.held.clone(), have.settled);
            // Gossip does not bring what a peer had before the two met.
            if !link.is_synced {
                request_at = now;
            }
        }
        self.is_mixed |= have.author_has_log == Some(false);
        self.index.learn(now, have, is_keeper, request_at);
        if request_at == now {
            self.index
                .sessions
                .entry(id)
                .and_modify(|session| _ = session.gossiped_at.take_if(|at| now - *at > ms(timers::REORDER_WAIT)));
        }
    }

    fn watched(&mut self, task: TaskId) -> Option<&mut Link> {
        self.links.get_mut(&task.peer).filter(|link| link.watch == Some(task.number))
    }

    // Being watched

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

    // The index in the terms of peers that send no Haves

    /// What this node lacks of its newest sessions and where each ends, and how many milliseconds its window reaches back.
    pub(crate) fn positions(&self, most: usize) -> (Vec<(SessionId, Ranges, u64)>, u64) {
        let mut newest: Vec<_> = self.index.sessions.iter().filter(|(_, it)| it.is_announced).collect();
        newest.sort_by_key(|(_, it)| std::cmp::Reverse(it.timeline.last()));
        let since =
            newest.get(most).and_then(|(_, it)| it.timeline.last()).unwrap_or(Millis::MIN).max(self.index.window.since);
        (
            newest.into_iter().take(most).map(|(id, it)| (*id, self.index.lacking(id, |_| true), it.end())).collect(),
            age(self.now, since),
        )
    }

    /// The messages that are younger than so many milliseconds, and the `count` newest held ones.
    pub(crate) fn younger_than(&mut self, age_ms: u64, count: u64) -> BTreeMap<SessionId, Ranges> {
        self.load();
        let since = self.now - ms(Duration::from_millis(age_ms));
        let mut found = self.index.newest(count, |id, _| self.index.store.held(id));
        for (id, session) in self.index.sessions.iter().filter(|(_, it)| it.timeline.last() > Some(since)) {
            found.entry(*id).or_default().insert_range(session.timeline.end_at(since), session.end());
        }
        found
    }

    /// This node's messages that calls wait for.
    pub(crate) fn awaited(&self) -> BTreeSet<(SessionId, u64)> {
        self.waiters.messages().collect()
    }

    pub(crate) fn acknowledged(&mut self, peer: PeerId, is_keeper: bool, (id, number): (SessionId, u64)) {
        let ack = self.acks.entry(id, peer);
        ack.is_keeper = is_keeper;
        ack.confirmed.insert(number);
        ack.ever.insert(number);
        self.run_by(self.now);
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

    /// A log whose neighbors would not pass on all that it holds or wants is at a border. Such logs visit each other.
    fn advertise(&mut self) {
        let (now, own) = (self.now, self.capacity.unwrap_or_default());
        let passes_on =
            |link: &Link| link.keeper.is_some_and(|theirs| theirs.iter().zip(own).all(|(theirs, own)| *theirs >= own));
        let is_at_border = self.index.has_log()
            && self
                .links
                .values()
                .any(|link| link.is_neighbor && (link.is_synced || self.was_at_border) && !passes_on(link));
        if !std::mem::replace(&mut self.was_at_border, is_at_border) && is_at_border {
            self.visit_keepers();
            self.advertise_by(now);
        }
        if self.capacity.is_none() || !self.links.values().any(|link| link.is_neighbor && link.is_synced) {
            return;
        }
        let reachable = self
            .directory
            .others()
            .filter(|peer| self.links.get(peer).is_none_or(|link| link.failing.is_none()))
            .count();
        let is_missing = match self.directory.get(&self.index.own.author) {
            Some(listed) => listed.address != self.directory.address,
            None => reachable <= MAX_KEEPERS / 2 || self.directory.entries.len() < MAX_KEEPERS,
        };
        if is_missing || self.advertise_at.is_some_and(|at| at <= now) {
            self.advertise_at = Some(now + ms(timers::ADVERTISEMENT_LIFETIME) / 2);
            if self.directory.advertise(self.unix_ms()) {
                self.watchers.directory_changed();
            }
        }
        self.advertise_at.into_iter().for_each(|at| self.run_by(at));
    }

    /// Opens the watches that are needed, and closes the others.
    fn maintain_links(&mut self, is_paused: bool) {
        let now = self.now;
        for peer in self.remote_links().map(|(peer, _)| *peer).collect::<Vec<_>>() {
            let Some(link) = self.links.get_mut(&peer).filter(|link| link.is_neighbor || !is_paused) else { continue };
            if link.want.is_some() {
                link.needed_at = Some(now);
            }
            let is_in_use = link.is_needed(now) || link.is_connecting() || link.is_synced && link.backlog > 0;
            if !(link.is_neighbor || is_in_use || link.is_due && self.directory.get(&peer).is_some()) {
                self.restart(peer);
                self.links.remove(&peer);
                continue;
            }
            if link.watch.is_none() && link.watch_at(now) <= now {
                self.tasks += 1;
                link.watch = Some(self.tasks);
                self.actions.push_back(Action::Watch {
                    task: TaskId { peer, number: self.tasks },
                    is_neighbor: link.is_neighbor,
                });
            }
            let next = if link.watch.is_none() {
                Some(link.watch_at(now))
            } else {
                (!link.is_neighbor).then_some(now + ms(timers::LINK_LINGER))
            };
            next.into_iter().for_each(|at| self.run_by(at));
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

    /// Ends a link's tasks. The next run begins another watch.
    fn restart(&mut self, peer: PeerId) {
        if let Some(link) = self.links.get_mut(&peer) {
            let tasks = link.watch.take().into_iter().chain(link.want.take().map(|want| want.number));
            self.actions.extend(tasks.map(Action::Cancel));
            (link.is_synced, link.failing) = (false, None);
            self.run_by(self.now);
        }
    }

    /// Begins each watch anew, which shows what its peer has now.
    fn reconcile_again(&mut self) {
        for link in self.links.values_mut() {
            if let Some(watch) = link.watch.take_if(|_| link.failing.is_none()) {
                link.is_synced = false;
                self.actions.push_back(Action::Cancel(watch));
            }
        }
        self.run_by(self.now);
    }

    /// Has a keeper's index seen once more. A neighbor's is followed anyway.
    fn visit(&mut self, keeper: PeerId) {
        let link = self.links.entry(keeper).or_default();
        link.is_due = !link.is_synced;
        link.needed_at = link.needed_at.map(|_| self.now).filter(|_| link.is_synced);
        if link.failing.is_some() {
            self.restart(keeper);
        }
        self.run_by(self.now);
    }

    fn visit_keepers(&mut self) {
        self.directory.others().collect::<Vec<_>>().into_iter().for_each(|keeper| self.visit(keeper));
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

    fn advertise_by(&mut self, at: Millis) {
        self.advertise_at = Some(self.advertise_at.map_or(at, |due| due.min(at)));
        self.run_by(at);
    }

    fn run_by(&mut self, at: Millis) {
        self.run_at = Some(self.run_at.map_or(at, |due| due.min(at)));
    }
}
