//! When this node advertises itself as a keeper, and when it visits the others.

use super::{Replica, links::Link};
use crate::{
    base::{ids::PeerId, timeline::Millis},
    delivery::timers::{self, ms},
    wire::v2::replication::MAX_KEEPERS,
};
use std::collections::BTreeSet;

impl Replica {
    /// The keepers that are not known to be out of reach.
    pub(crate) fn keepers(&self) -> BTreeSet<PeerId> {
        let linked = self.links.iter().filter(|(_, link)| link.keeper.is_some()).map(|(peer, _)| *peer);
        linked
            .chain(self.directory.others())
            .filter(|peer| self.links.get(peer).is_none_or(|link| link.failing.is_none()))
            .collect()
    }

    /// A log whose neighbors would not pass on all that it holds or wants is at a border. Such logs visit each other.
    pub(super) fn advertise(&mut self) {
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

    pub(super) fn advertise_by(&mut self, at: Millis) {
        self.advertise_at = Some(self.advertise_at.map_or(at, |due| due.min(at)));
        self.run_by(at);
    }

    /// Has a keeper's index seen once more. A neighbor's is followed anyway.
    pub(super) fn visit(&mut self, keeper: PeerId) {
        let link = self.links.entry(keeper).or_default();
        link.is_due = !link.is_synced;
        link.needed_at = link.needed_at.map(|_| self.now).filter(|_| link.is_synced);
        if link.failing.is_some() {
            self.restart(keeper);
        }
        self.run_by(self.now);
    }

    pub(super) fn visit_keepers(&mut self) {
        self.directory.others().collect::<Vec<_>>().into_iter().for_each(|keeper| self.visit(keeper));
    }
}
