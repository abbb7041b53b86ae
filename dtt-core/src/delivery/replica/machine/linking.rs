//! Opens and closes links: for neighbors, and for each other [`Reason`].

use super::Replica;
use crate::{
    base::{ids::PeerId, probe},
    delivery::{
        replica::{
            catch_up::CatchUp,
            index::Index,
            io::{Action, Departure},
            links::{Link, LinkState, Reason, Reasons},
            session::Slot,
        },
        timers::{self, ms},
    },
    gossip::NeighborKind,
};

impl Replica {
    pub(crate) fn add_neighbor(&mut self, peer: PeerId) {
        probe::reached("neighbor added");
        let now = self.now;
        self.load();
        self.startup.begin(now);
        self.index.window.connected = self.index.window.connected.min(now);
        self.awake_since = self.awake_since.min(now);
        // The new neighbor may be the way to members that were cut off.
        for link in self.links.active_mut() {
            link.shorten_backoff();
        }
        if self.links.get(&peer).is_some_and(|link| !link.is_neighbor()) {
            self.restart_as_neighbor(peer);
        }
        let stamp = self.links.tick();
        self.links.open(peer).become_neighbor(stamp);
        self.retain_messages_for(peer);
        self.may_refute = true;
        // Neighbors that joined meanwhile know nothing of the start of a long absence.
        let was_long_away = self.isolated_since.take().is_some_and(|since| now - since > ms(timers::RELAY_HORIZON));
        if was_long_away && !self.index.has_log() {
            self.visit_keepers();
        }
        self.run_by(now);
    }

    #[cfg(feature = "net")]
    pub(crate) fn is_neighbor(&self, peer: &PeerId) -> bool {
        self.links.get(peer).is_some_and(Link::is_neighbor)
    }

    /// On a weak link, the answers that are under way are kept. New ones would wait behind them, and a short `sync` has no time for that.
    fn restart_as_neighbor(&mut self, peer: PeerId) {
        if !self.routes.own_link.is_weak {
            return self.restart(peer);
        }

        let link = self.links.open(peer);
        let is_connecting = link.is_connecting();
        if let Some(watch) = link.watch_mut().filter(|_| is_connecting) {
            watch.is_provisional = true;
        } else {
            self.renew_watch(peer);
            self.links.begin_generation(&peer);
        }
    }

    pub(crate) fn remove_neighbor(&mut self, peer: PeerId, departure: Departure) {
        let clock = self.links.clock();
        let was_sending_leaf = self.links.get(&peer).is_some_and(|link| link.kind() == NeighborKind::Leaf);
        if let Some(link) = self.links.get_mut(&peer) {
            link.end_neighborhood(clock);
        }

        let reasons = self.reasons(&peer);
        let is_source = reasons.contains(Reason::Source);
        match departure {
            // It has another host, which fetches its messages.
            Departure::Evicted if was_sending_leaf && self.is_keeper() && !is_source => {
                self.watchers.end(&peer);
                self.close_link(peer);
            }
            // The watch goes on over the same connection, so an eviction causes no dial.
            Departure::Evicted if !self.is_paused && (is_source || reasons.contains(Reason::Fetch)) => {}
            Departure::Evicted | Departure::Disconnected if is_source => self.redial(peer),
            _ if reasons.contains(Reason::Visit) || self.is_keeper_worth_a_dial(&peer) => self.redial(peer),
            _ => self.close_link(peer),
        }

        if departure == Departure::Dead && self.catch_ups().any(CatchUp::is_asking) {
            if let Some(link) = self.links.get_mut(&peer) {
                link.declare_dead(clock);
            }
            self.suspect(peer);
        }
        if departure == Departure::Left {
            self.directory.note_left(&peer);
            self.announce_departure(peer);
        }

        self.remove_reader(&peer, departure);
        self.isolated_since = (!self.has_neighbors()).then_some(self.now);
        // A paused node without neighbors sets no timer.
        self.answer_confirms();
        self.run_by(self.now);
    }

    /// A peer has answered a dial, while the connection that its watches use is silent. The watches move to the new connection.
    pub(crate) fn note_restart(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.declare_alive();
        self.directory.note_response(&peer);
        self.redial(peer);
    }

    /// All reasons for which a link is open.
    fn reasons(&self, peer: &PeerId) -> Reasons {
        let Some(link) = self.links.get(peer) else { return Reasons::default() };
        let is_listed = self.directory.get(peer).is_some();
        let mut reasons = link.stored_reasons();
        let is_gone = || link.is_failing() && self.directory.has_left(peer);
        if !is_listed || is_gone() {
            reasons.remove(Reason::Visit);
        }
        if self.catch_ups().any(|catch_up| catch_up.counts_on(link)) {
            reasons.insert(Reason::Source);
        }
        let has_backlog = link.is_reconciled() && !link.fetch.backlog.is_empty();
        if link.fetch.want.is_some() || has_backlog || offers_incomplete(link, &self.index) {
            reasons.insert(Reason::Fetch);
        }
        if link.is_needed(self.now) || self.demand.writers.contains(peer) {
            reasons.insert(Reason::Call);
        }
        // On a weak link, a dial may still be waiting for its turn, and costs more than its result is worth.
        let is_costly = self.routes.own_link.is_weak && link.state() == LinkState::Dialing;
        if link.is_connecting() && !is_costly {
            reasons.insert(Reason::Dial);
        }
        reasons
    }

    /// Closes the links that have no reason left, and begins the watches that are due.
    pub(super) fn maintain_links(&mut self) {
        let now = self.now;
        let is_outdated = |link: &Link| link.is_reconciled() && link.watch().is_some_and(|it| it.is_provisional);
        for peer in self.links.active_peers(is_outdated) {
            self.renew_watch(peer);
        }

        let is_steady = |link: &Link| link.is_neighbor() && link.watch().is_some() && link.fetch.want.is_none();
        for peer in self.links.active_peers(|link| !is_steady(link) && (link.is_neighbor() || !self.is_paused)) {
            if self.reasons(&peer).is_empty() {
                self.close_link(peer);
                continue;
            }

            let is_dialing = self.links.get(&peer).is_some_and(|it| it.watch().is_some() && !it.is_connected());
            if is_dialing && self.routes.own_link.is_full && self.can_wait(&peer) {
                self.renew_watch(peer);
            }

            let link = self.links.open(peer);
            if link.fetch.want.is_some() {
                link.need(now);
            }

            let is_neighbor = link.is_neighbor();
            if link.watch().is_none() {
                let watch_at = link.watch_at(now);
                if now < watch_at {
                    self.run_by(watch_at);
                    continue;
                }
                if self.postpones_dial(&peer) {
                    self.run_by(now + ms(timers::REVISIT_INTERVAL));
                    continue;
                }
                let task = self.new_task(peer);
                let round = self.links.clock();
                self.links.open(peer).dial(task.number, round);
                self.actions.push_back(Action::Watch { task, is_neighbor });
            }
            if !is_neighbor {
                self.run_by(now + ms(timers::LINK_LINGER));
            }
        }
    }

    /// A dial that can wait begins only while this node's link has room. On a weak link, such dials begin one after the other. Nor
    /// does one begin while the peer's own messages are late, since the peer's link is probably full then.
    pub(super) fn postpones_dial(&self, peer: &PeerId) -> bool {
        let own_link = self.routes.own_link;
        let is_dialing = |link: &Link| link.watch().is_some() && link.is_connecting();
        let is_busy = own_link.is_full || (own_link.is_weak && self.links.any_active(is_dialing));
        let is_peer_busy = self.routes.announced.iter().any(|(id, route)| id.author == *peer && route.hops > 0);
        (is_busy || is_peer_busy) && self.can_wait(peer)
    }

    /// Whether no call, gap or subscriber needs a peer. A log reconciles with each keeper at some time, for example.
    fn can_wait(&self, peer: &PeerId) -> bool {
        let has_calls = !self.confirms.is_empty() || !self.syncs.is_empty() || !self.value_calls.is_empty();
        let has_demand =
            self.demand.awaits_keepers || self.demand.awaits_named_keepers || self.demand.writers.contains(peer);
        let lacks_history = self.history.as_ref().is_some_and(|it| it.needs_listed_keepers(&self.sources()));
        let is_reading = lacks_history || self.search.is_running() || self.scheduler.is_asking_far();
        let is_neighbor = self.links.get(peer).is_some_and(Link::is_neighbor);
        !(has_calls || has_demand || is_reading || is_neighbor)
    }

    /// The watch of a peer's messages has ended, or is given up.
    pub(super) fn begin_backoff(&mut self, peer: PeerId) {
        let link = self.links.open(peer);
        let has_backlog = !link.fetch.backlog.is_empty();
        let was_dialing = link.state() == LinkState::Dialing;
        self.drop_offers(peer);
        self.links.back_off(self.now, &peer);
        // What the peer still offered has to be fetched when it is back.
        if has_backlog {
            self.links.open(peer).await_reconciliation(Reason::Visit);
        }
        if was_dialing {
            self.suspect(peer);
        }
        self.search.note_tried(peer);
        self.run_by(self.now);
    }

    /// Forgets what a peer has offered. The sessions that have counted on the peer note the loss.
    fn drop_offers(&mut self, peer: PeerId) {
        self.index.backlog.set_gossip_paused(&peer, false);
        let Some(link) = self.links.get_mut(&peer) else { return };
        let mut broken = Vec::new();
        for id in link.fetch.offers.keys() {
            let lacking = self.index.lacking(id, Slot::is_complete);
            if link.has_promised(id, &lacking) {
                broken.push(*id);
            }
            if link.is_uploading(id, &lacking) {
                self.index.note_contact(self.now, id);
            }
        }
        link.fetch.clear_offers();
        for id in broken {
            self.index.break_offer(self.now, id);
        }
    }

    fn close_link(&mut self, peer: PeerId) {
        self.drop_offers(peer);
        self.restart(peer);
        self.links.remove(&peer);
    }

    fn redial(&mut self, peer: PeerId) {
        self.drop_offers(peer);
        self.restart(peer);
    }

    /// Ends a link's tasks and its backoff. The next run begins another watch.
    pub(super) fn restart(&mut self, peer: PeerId) {
        self.cancel_want(&peer);
        self.renew_watch(peer);
        self.links.begin_generation(&peer);
    }

    /// Begins the watch of a peer's messages anew. The peer's earlier answers still count.
    pub(super) fn renew_watch(&mut self, peer: PeerId) {
        self.actions.extend(self.links.renew(&peer).map(Action::Cancel));
        self.run_by(self.now);
    }

    /// Begins these watches anew, which shows what their peers have now.
    pub(super) fn renew_watches(&mut self, condition: impl Fn(&Link) -> bool) {
        for peer in self.links.peers(condition) {
            self.renew_watch(peer);
        }
        self.run_by(self.now);
    }

    pub(crate) fn reconcile_again(&mut self) {
        self.renew_watches(|link| link.state() != LinkState::Unreachable);
    }
}

/// Whether a peer offers a message whose payload is being fetched. If that fetch fails, the link has to remember it. Otherwise, the same offer
/// would come with the next link, and keep the gap open for good.
fn offers_incomplete(link: &Link, index: &Index) -> bool {
    link.fetch.claims.iter().any(|id| {
        let incomplete = index.sessions.get(id).map(|session| session.arrived(|slot| !slot.is_complete()));
        incomplete
            .zip(link.fetch.offers.get(id))
            .is_some_and(|(numbers, offer)| !numbers.within(&offer.held).is_empty())
    })
}
