//! When this node advertises itself as a keeper, and when it visits the other keepers. A visit is one reconciliation with a member that is
//! no neighbor.

use std::collections::BTreeSet;

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        timeline::Millis,
    },
    delivery::{
        replica::{
            catch_up::{CatchUp, Scope},
            io::{Action, Stamp, TableKind, UnansweredMessages},
            links::{Link, LinkState, Reason},
        },
        timers::{self, ms},
    },
    discovery::findings::KnownKeeper,
    gossip::NeighborKind,
    wire::v2::replication::{Advertisement, Capacity},
};

impl Replica {
    /// The keepers that are not known to be out of reach.
    #[cfg(test)]
    pub(crate) fn keepers(&self) -> BTreeSet<PeerId> {
        let known = self.links.active_peers(Link::is_keeper).into_iter().chain(self.directory.others());
        known.filter(|peer| self.links.get(peer).is_none_or(|link| !link.is_failing())).collect()
    }

    /// The limits of the connected keepers whose word counts for `sync`.
    pub(crate) fn connected_keepers(&self) -> Vec<Capacity> {
        let counts = |(peer, link): &(&PeerId, &Link)| link.is_connected() && self.links.counts_for_sync(peer);
        self.links.active_remote().filter(counts).filter_map(|(_, link)| link.capacity()).collect()
    }

    /// A linked keeper that has been too small for a file with a piece among these messages. It comes with its `log.size`, unless that
    /// has been raised far enough since.
    pub(crate) fn small_keeper(&self, messages: &UnansweredMessages) -> Option<(PeerId, Option<u64>)> {
        let is_small = |link: &Link| {
            let mut acks = messages.iter().filter_map(|(id, numbers)| Some((link.ack(id)?, numbers)));
            acks.any(|(ack, numbers)| !ack.unheld_pieces.within(numbers).is_empty())
        };
        let (keeper, link) = self.links.active_remote().find(|(_, link)| is_small(link))?;

        let log_size = link.capacity()?.log_size;
        let is_still_small = messages.iter().any(|(id, numbers)| {
            let pieces = self.index.store.logged(id, |it| it.pieces(|file| file.needed_log_size() > log_size));
            !pieces.within(numbers).is_empty()
        });
        Some((*keeper, is_still_small.then_some(log_size)))
    }

    /// Brings discovery's list of the other keepers up to date. Returns whether it has changed.
    pub(crate) fn update_known_keepers(&self, known: &mut Vec<KnownKeeper>) -> bool {
        let listed = self.directory.other_entries();
        let listed = listed.map(|entry| {
            (entry.advertisement.keeper, entry.advertisement.version, entry.is_suspected, entry.has_departed)
        });
        let keepers = listed.chain(self.unlisted_keeping_hosts().map(|host| (host, 0, false, false)));
        if keepers.eq(known.iter().map(|keeper| (keeper.id, keeper.version, keeper.is_suspected, keeper.has_departed)))
        {
            return false;
        }

        known.clear();
        for entry in self.directory.other_entries() {
            let Advertisement { keeper, address, version, .. } = entry.advertisement.clone();
            known.push(KnownKeeper {
                id: keeper,
                address,
                version,
                is_suspected: entry.is_suspected,
                has_departed: entry.has_departed,
            });
        }
        for id in self.unlisted_keeping_hosts() {
            known.push(KnownKeeper { id, address: Vec::new(), version: 0, is_suspected: false, has_departed: false });
        }
        true
    }

    /// This leaf's hosts that are keepers, and for which the directory has no room. Discovery would go on dialing other keepers without them.
    fn unlisted_keeping_hosts(&self) -> impl Iterator<Item = PeerId> {
        let may_have_one = self.index.config.publish_only() && self.directory.is_full();
        let links = self.links.active_remote().take_while(move |_| may_have_one);
        let hosts = links.filter(|(_, link)| link.is_neighbor() && link.kind().is_host() && link.is_keeper());
        hosts.map(|(peer, _)| *peer).filter(|peer| self.directory.get(peer).is_none())
    }

    /// A watch has begun, so its two ends agree on the time.
    pub(super) fn note_accepted_clock(&mut self) {
        self.latest_offset = Some(self.offset);
        self.directory.expire(self.unix_ms());
    }

    /// The time by the wall clock as a peer last accepted it.
    fn unix_ms(&self) -> u64 {
        (self.now - self.latest_offset.unwrap_or(self.offset)) as u64
    }

    pub(super) fn advertise(&mut self) {
        let now = self.now;
        // Logs that are connected only through weaker members have to exchange their messages directly.
        let has_weaker_neighbor = self.index.fills_log()
            && self.takes_messages()
            && self.links.any_active(|link| self.is_weaker_neighbor(link));
        let had_weaker_neighbor = std::mem::replace(&mut self.has_weaker_neighbor, has_weaker_neighbor);
        if has_weaker_neighbor && !had_weaker_neighbor {
            let keepers = self.directory.others().filter(|keeper| !self.directory.has_left(keeper));
            for keeper in keepers.collect::<Vec<_>>() {
                self.visit(keeper);
            }
            self.advertise_by(now);
        }
        if self.has_reconciled_neighbor() {
            self.renew_entry();
        }
    }

    /// A watcher takes the end of this node's search to mean that the directory is complete. So a keeper lists itself first, even if no
    /// neighbor has reconciled.
    pub(in crate::delivery::replica) fn list_itself(&mut self) {
        if !self.is_paused && !self.search.is_running() {
            self.renew_entry();
        }
    }

    fn renew_entry(&mut self) {
        let now = self.now;
        if self.capacity.is_none() {
            return;
        }
        // A weak keeper lets dials wait, so it is suspected again and again without gaining a neighbor.
        let may_refute = self.may_refute || self.routes.own_link.is_weak;
        let refutes = may_refute && self.directory.suspects_own_entry();
        if refutes {
            self.may_refute = false;
        }
        if refutes || self.directory.lacks_own_entry() || self.advertise_at.is_some_and(|at| at <= now) {
            self.advertise_at = Some(now + ms(timers::ADVERTISEMENT_LIFETIME) / 2);
            if self.directory.advertise(self.unix_ms()) {
                self.watchers.directory_changed();
            }
        }
        if let Some(at) = self.advertise_at {
            self.run_by(at);
        }
    }

    /// Whether a neighbor has no log, or one with a lower limit than this node's.
    fn is_weaker_neighbor(&self, link: &Link) -> bool {
        let own = self.capacity.unwrap_or_default();
        let keeps_as_much = link.capacity().is_some_and(|theirs| theirs.covers(own));
        // A neighbor of which nothing is known yet leaves the verdict as it is.
        let is_known = link.is_reconciled() || self.has_weaker_neighbor;
        link.is_neighbor() && link.kind() != NeighborKind::Leaf && is_known && !keeps_as_much
    }

    pub(super) fn has_reconciled_neighbor(&self) -> bool {
        self.links.any_remote(|link| link.is_neighbor() && link.is_reconciled())
    }

    pub(super) fn advertise_by(&mut self, at: Millis) {
        self.advertise_at = Some(self.advertise_at.map_or(at, |due| due.min(at)));
        self.run_by(at);
    }

    /// Advertises again when a commit may have brought messages to the disk that were fetched earlier.
    pub(super) fn advertise_stored(&mut self, written: &BTreeSet<SessionId>) {
        if self.unadvertised.is_disjoint(written) {
            return;
        }
        let is_waiting = |id: &SessionId| self.index.sessions.get(id).is_some_and(|it| !it.waiting.is_empty());
        self.unadvertised.retain(|id| !written.contains(id) || is_waiting(id));
        self.advertise_by(self.now + ms(timers::ADVERTISEMENT_DELAY));
    }

    /// Takes in a neighbor's changes of the directory.
    pub(super) fn merge_directory(&mut self, advertisements: Vec<Advertisement>, suspected: Vec<(PeerId, u64)>) {
        let mut new_keepers = Vec::new();
        for new in advertisements {
            // The clock may have been corrected since a peer last accepted it, or may have gone wrong.
            let present_ms = (self.now - self.offset) as u64;
            if self.directory.merge(present_ms, &new) || self.directory.merge(self.unix_ms(), &new) {
                self.watchers.directory_changed();
                if new.keeper != self.index.own.author {
                    new_keepers.push(new.keeper);
                    self.actions.push_back(Action::Address(new.keeper, new.address));
                }
            }
        }
        for (keeper, version) in suspected {
            if self.directory.merge_suspicion(keeper, version) {
                self.watchers.directory_changed();
            }
        }
        // A visit outlasts the weaker neighbor that caused it, and its backoff grows to an hour.
        let has_failed_visit = |link: &Link| link.is_failing() && link.stored_reasons().contains(Reason::Visit);
        for keeper in new_keepers {
            if self.has_weaker_neighbor || self.links.get(&keeper).is_some_and(has_failed_visit) {
                self.visit(keeper);
            }
        }
    }

    pub(super) fn merge_departure(&mut self, keeper: PeerId, version: u64) {
        if self.directory.merge_departure(keeper, version) {
            self.watchers.directory_changed();
        }
    }

    /// A neighbor has left cleanly. If only leaves remain, a member that joins later would wait for that keeper until its entry expires.
    ///
    /// A leaf that names the keeper expects it back, and a leaf with filters cannot answer in its place.
    pub(super) fn announce_departure(&mut self, peer: PeerId) {
        let Some(version) = self.directory.get(&peer).map(|listed| listed.version) else { return };
        let is_in_ticket = self.directory.ticket_members().any(|member| member.id == peer);
        let is_named = is_in_ticket || self.links.required.contains(&peer);
        if self.table == TableKind::OfLeaf && !is_named {
            self.merge_departure(peer, version);
        }
    }

    /// A dial has failed. Only a member that reaches others may blame the peer for that.
    pub(super) fn suspect(&mut self, peer: PeerId) {
        self.directory.note_failure(&peer);
        if self.has_reconciled_neighbor() && self.directory.suspect(self.now, peer) {
            self.watchers.directory_changed();
        }
    }

    /// Begins the catch-up of a `sync` or `values`. The call waits only briefly for a keeper that does not respond. That keeper may have
    /// just restarted, so no backoff, earlier dial or connection to its killed process may delay the question.
    pub(super) fn catch_up_for_call(&mut self, since: Stamp, scope: Scope) -> CatchUp {
        let catch_up = CatchUp::of_call(since, scope);
        if self.is_paused || !catch_up.needs_listed_keepers(&self.sources()) {
            return catch_up;
        }

        for keeper in self.directory.others().collect::<Vec<_>>() {
            if self.links.get(&keeper).is_some_and(Link::is_failing) {
                self.restart(keeper);
            }
            let task = self.new_task(keeper);
            self.actions.push_back(Action::Dial(task));
        }
        catch_up
    }

    /// Whether a former neighbor is a keeper that is dialed once more.
    pub(super) fn is_keeper_worth_a_dial(&self, peer: &PeerId) -> bool {
        let Some(link) = self.links.get(peer) else { return false };
        let is_unfinished =
            link.is_keeper() && (link.state() == LinkState::Reconciling || !link.fetch.backlog.is_empty());
        // If such a keeper is gone, its entry must not keep living keepers out of the directory.
        let may_displace = self.directory.has_enough_keepers() && self.directory.unsuspected().any(|it| it == *peer);
        is_unfinished || may_displace
    }

    /// Has a keeper's index seen once more. A neighbor's index is followed anyway.
    fn visit(&mut self, keeper: PeerId) {
        let link = self.links.open(keeper);
        link.await_reconciliation(Reason::Visit);
        if link.is_reconciled() {
            link.need(self.now);
        }
        if link.is_failing() {
            self.restart(keeper);
        }
        self.run_by(self.now);
    }

    pub(super) fn visit_keepers(&mut self) {
        for keeper in self.directory.others().collect::<Vec<_>>() {
            self.visit(keeper);
        }
    }
}
