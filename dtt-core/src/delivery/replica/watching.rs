//! The opener's side of a watch: which peers are watched, and what their frames change.

use super::{
    Action, Replica, Summary, TaskId,
    index::{Phase, age},
    links::Link,
    watchers,
};
use crate::{
    base::{ids::PeerId, timeline::Millis},
    delivery::timers::{self, ms},
    events::Event,
    wire::v2::replication::{Have, Hello, Update, Watch},
};

impl Replica {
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

    /// Opens the watches that are needed, and closes the others.
    pub(super) fn maintain_links(&mut self, is_paused: bool) {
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

    /// Ends a link's tasks. The next run begins another watch.
    pub(super) fn restart(&mut self, peer: PeerId) {
        if let Some(link) = self.links.get_mut(&peer) {
            let tasks = link.watch.take().into_iter().chain(link.want.take().map(|want| want.number));
            self.actions.extend(tasks.map(Action::Cancel));
            (link.is_synced, link.failing) = (false, None);
            self.run_by(self.now);
        }
    }

    /// Begins each watch anew, which shows what its peer has now.
    pub(super) fn reconcile_again(&mut self) {
        for link in self.links.values_mut() {
            if let Some(watch) = link.watch.take_if(|_| link.failing.is_none()) {
                link.is_synced = false;
                self.actions.push_back(Action::Cancel(watch));
            }
        }
        self.run_by(self.now);
    }
}
