//! Makes the [choice of sources](crate::delivery::replica::routes) while messages are late, and carries it out.

use std::collections::BTreeMap;

use super::Replica;
use crate::{
    base::{
        congestion::{Congestion, LinkState, slow_time},
        ids::{PeerId, SessionId},
        probe,
    },
    delivery::{
        replica::{
            io::{Action, TaskId},
            links::Link,
            routes::Choice,
        },
        timers::{self, ms},
    },
    wire::v2::replication::{Fetcher, Route},
};

/// Several slow sources together can exceed the rate of one.
const FAST_FACTOR: u32 = 3;

impl Replica {
    /// The peers whose paths the driver has to measure before [`Replica::choose_sources`]. The node has received `total` bytes so far.
    pub(crate) fn paths_to_measure(&self, total: u64) -> Vec<PeerId> {
        let Some((due_at, before)) = self.routes.interval else { return Vec::new() };
        let is_due = due_at <= self.now || self.routes.has_news;
        // A node that receives so fast has no use for another source.
        let is_fast = slow_time((total - before) as usize) >= FAST_FACTOR * timers::DOWNLOAD_REPORT_INTERVAL;
        if !is_due || self.is_paused || is_fast {
            return Vec::new();
        }
        self.links.active_peers(|link| !link.is_leaf() || !link.fetch.claims.is_empty())
    }

    /// A node can wait minutes for an absent author, so it probes only while bytes arrive. But it also probes a peer that has a route: if
    /// that peer has died, nothing else would end the wait before the connection times out.
    pub(crate) fn is_worth_a_probe(&self, peer: &PeerId, total: u64) -> bool {
        let has_routes = || self.links.get(peer).and_then(Link::watch).is_some_and(|watch| !watch.routes.is_empty());
        self.is_receiving(total) || (!self.routes.announced.is_empty() && has_routes())
    }

    fn is_receiving(&self, total: u64) -> bool {
        self.routes.interval.is_some_and(|(_, before)| total > before)
    }

    pub(crate) fn note_path(&mut self, peer: &PeerId, congestion: Congestion) {
        if let Some(link) = self.links.get_mut(peer) {
            link.fetch.path.note(self.now, congestion);
        }
    }

    /// Chooses at the end of each interval, and whenever a peer's routes have changed.
    pub(crate) fn choose_sources(&mut self, total: u64) {
        let has_news = std::mem::take(&mut self.routes.has_news);
        let is_due = self.routes.interval.is_some_and(|(due_at, _)| due_at <= self.now);
        if is_due || (has_news && self.routes.interval.is_some()) {
            self.choose();
        }

        if is_due || self.routes.interval.is_none() {
            let is_idle = is_due && !self.is_receiving(total);
            let has_download = !is_idle && self.links.any_active(|link| link.fetch.want.is_some());
            let is_limited = |link: &Link| link.fetch.path.has_paused_gossip || link.fetch.path.is_congested(self.now);
            let has_choices = !self.routes.announced.is_empty() || self.links.any_active(is_limited);
            let goes_on = has_download || has_choices || !self.routed_sessions().is_empty();
            self.routes.interval = goes_on.then_some((self.now + ms(timers::DOWNLOAD_REPORT_INTERVAL), total));
        }
        if let Some((due_at, _)) = self.routes.interval {
            self.run_by(due_at);
        }
    }

    /// Asks for a burst if another peer seems to be a better source than a congested one.
    fn test_own_link(&mut self) {
        let now = self.now;
        let authors = Vec::from_iter(self.routed_sessions().iter().map(|id| id.author));
        let has_congested_author =
            authors.iter().filter_map(|author| self.links.get(author)).any(|link| link.fetch.path.is_congested(now));
        let is_congested_source = |link: &Link| link.fetch.path.is_congested(now) && !link.fetch.claims.is_empty();
        if self.routes.own_link.is_weak || !(has_congested_author || self.links.any_active(is_congested_source)) {
            return;
        }

        let is_clear = |link: &Link| link.fetch.path.is_clear(now) && !link.is_leaf();
        if let Some(peer) = self.links.active_peers(is_clear).pop() {
            let task = self.new_task(peer);
            self.actions.push_back(Action::Burst(task));
        }
    }

    pub(crate) fn set_own_link(&mut self, own_link: LinkState) {
        let before = std::mem::replace(&mut self.routes.own_link, own_link);
        if own_link.is_fast && !before.is_fast {
            self.routes.has_news = true;
            self.run_by(self.now);
        }
        self.index.note_own_link(own_link.is_congested);
        if own_link.is_full {
            self.routes.full_at = Some(self.now);
        }
        if own_link.is_full && self.links.has_reconciled_keeper() {
            self.upload_seen_at = self.now;
        }
    }

    fn choose(&mut self) {
        let now = self.now;
        self.test_own_link();

        // A node that waits for its disk fetches nothing, so nobody must wait for that node.
        let pending = if self.index.waits_for_disk() { Vec::new() } else { self.routed_sessions() };
        let own = Fetcher { lacks_log: !self.is_keeper(), id: self.index.own.author };
        let choice = Choice { now, own, index: &self.index, links: &self.links, before: &self.routes };
        let routes = choice.routes(&pending);
        let superfluous_gossip = choice.superfluous_gossip(&pending, &routes);
        let superfluous_wants = choice.superfluous_wants(&routes);

        // Without the gossip of its only neighbor, this node would have to request each message.
        let has_other_gossip = self.has_several_neighbors();
        let mut toggled = Vec::new();
        for (peer, link) in self.links.by_peer.active_mut() {
            let path = &mut link.fetch.path;
            if let Some(watcher) = self.watchers.of_peer(peer) {
                watcher.is_congested = path.is_congested(now);
            }
            let stays_paused = path.has_paused_gossip && has_other_gossip && path.is_congested(now) && !self.is_paused;
            let is_paused = stays_paused || superfluous_gossip.contains(peer);
            if is_paused != std::mem::replace(&mut path.has_paused_gossip, is_paused) {
                toggled.push(*peer);
            }
        }
        let has_changed = routes != self.routes.announced || !toggled.is_empty();
        self.routes.announced = routes;
        self.note_weak_authors();
        for peer in &superfluous_wants {
            self.cancel_want(peer);
        }

        if has_changed {
            tracing::debug!(
                target: "dtt::topic",
                hops = ?Vec::from_iter(self.routes.announced.values().map(|route| route.hops)),
                paused = self.links.active().filter(|link| link.fetch.path.has_paused_gossip).count(),
                "the sources of late messages have changed"
            );
            for id in pending {
                self.index.touch(id);
            }
            for peer in self.watchers.readers() {
                self.tell_routes(peer);
            }
        }
        // A leaf that only publishes is no reader.
        for peer in toggled {
            self.tell_routes(peer);
        }
        if has_changed || !superfluous_wants.is_empty() {
            self.run_by(now);
        }
    }

    /// The member that fetches from a weak author gives that author as much time to come back as the members behind it do.
    fn note_weak_authors(&mut self) {
        for id in self.routes.announced.keys() {
            let is_weak = self.links.get(&id.author).is_some_and(|link| link.fetch.path.is_congested(self.now));
            if let Some(session) = self.index.sessions.get_mut(id).filter(|_| is_weak) {
                session.expectation.note_route(self.now);
            }
        }
    }

    fn has_several_neighbors(&self) -> bool {
        self.links.remote().filter(|(_, link)| link.is_neighbor()).nth(1).is_some()
    }

    pub(super) fn tell_routes(&mut self, peer: PeerId) {
        let link = self.links.get(&peer);
        let pauses_gossip = link.is_some_and(|link| link.fetch.path.has_paused_gossip);
        // Nobody should depend on a leaf, which is often a small device. A weak member's only neighbor has everything first.
        let is_anchored =
            self.routes.own_link.is_weak && link.is_some_and(Link::is_neighbor) && !self.has_several_neighbors();
        let is_relay = !self.index.config.publish_only() && !is_anchored;
        let announced = self.routes.announced.iter().filter(|(id, _)| is_relay && id.author != peer);
        if let Some(watcher) = self.watchers.of_peer(&peer) {
            watcher.set_routes(announced.map(|(id, route)| (*id, *route)).collect(), pauses_gossip);
        }
    }

    pub(super) fn take_routes(&mut self, task: TaskId, routes: Vec<(SessionId, Route)>, pauses_gossip: bool) {
        let Some(watch) = self.watched(task).and_then(Link::watch_mut) else { return };
        let former = std::mem::replace(&mut watch.routes, BTreeMap::from_iter(routes));
        for id in former.into_keys() {
            self.index.touch(id);
        }
        self.routes.has_news = true;

        if pauses_gossip {
            probe::reached("gossip_paused");
        }
        self.index.backlog.set_gossip_paused(&task.peer, pauses_gossip);
    }
}
