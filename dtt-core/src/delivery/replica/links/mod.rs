//! The link table: the peers whose messages and values this node watches. It has each link's state and backoff, what the peer offers and
//! acknowledges, and which rounds the peer has answered.
//!
//! A *round* is a reconciliation. When a round is complete, this node knows all that the peer had when the round began.

mod ack;
mod fetch;
mod link;
mod path;
mod reasons;

use std::collections::BTreeSet;

#[cfg(test)]
pub(super) use self::fetch::{Fetch, Offer};
pub(super) use self::{
    ack::Ack,
    fetch::OpenWant,
    link::{Link, LinkState, Subject, Upload},
    reasons::{Reason, Reasons},
};
use super::io::Stamp;
use crate::base::{active_map::ActiveMap, ids::PeerId, timeline::Millis};

/// When the latest round on one subject began that a keeper has completed. These facts outlast the links.
#[derive(Debug, Clone, Copy, Default)]
struct KeeperFacts {
    answered: Stamp,
    /// The same among the keepers in `delivery.keepers`.
    required_answered: Stamp,
}

/// The links by peer. A node with a log also has a link to itself, since live subscribers get messages from the log after a restart.
#[derive(Debug)]
pub(super) struct Links {
    own: PeerId,
    pub(super) by_peer: ActiveMap<PeerId, Link>,
    /// The links that were closed or set aside since the values last got their view.
    pub(super) deactivated: BTreeSet<PeerId>,
    /// The option `delivery.keepers`. It is empty if it names this node.
    pub(super) required: Vec<PeerId>,
    clock: Stamp,
    facts: [KeeperFacts; 2],
    /// When the link to a keeper was last interrupted.
    keeper_broke_off: Stamp,
    /// When the latest round began that a keeper has completed with a complete [`Upload`].
    pub(super) uploaded: Stamp,
    /// When a watch last ended with an awaited [`Upload`].
    pub(super) upload_broke_off: Stamp,
}

impl Links {
    /// The clock's first reading.
    pub(super) const START: Stamp = 1;

    pub(super) fn new(own: PeerId, has_log: bool, required: Vec<PeerId>) -> Self {
        let mut by_peer = ActiveMap::default();
        if has_log {
            by_peer.insert(own, Link::local());
        }
        Self {
            own,
            by_peer,
            deactivated: BTreeSet::new(),
            required: if required.contains(&own) { Vec::new() } else { required },
            clock: Self::START,
            facts: Default::default(),
            keeper_broke_off: 0,
            uploaded: 0,
            upload_broke_off: 0,
        }
    }

    pub(super) fn clock(&self) -> Stamp {
        self.clock
    }

    /// A stamp that is later than all earlier ones.
    pub(super) fn tick(&mut self) -> Stamp {
        self.clock += 1;
        self.clock
    }

    pub(super) fn has_keeper_answered(&self, subject: Subject, since: Stamp) -> bool {
        self.facts[subject as usize].answered >= since
    }

    /// Whether one of the keepers in `delivery.keepers` has answered, if that option names any.
    pub(super) fn has_required_answer(&self, subject: Subject, since: Stamp) -> bool {
        self.required.is_empty() || self.facts[subject as usize].required_answered >= since
    }

    /// Whether a keeper was linked at this stamp or later, and neither it nor another keeper has answered.
    pub(super) fn has_lost_keeper(&self, subject: Subject, since: Stamp) -> bool {
        self.keeper_broke_off >= since && !self.has_keeper_answered(subject, since)
    }

    /// When the linked keeper that came last completed its first round. A single keeper shares its log with nobody, so that gives 0.
    pub(super) fn newest_keeper_met_at(&self) -> Stamp {
        let keepers = self.active_remote().filter(|(_, link)| link.is_keeper());
        let mut stamps = keepers.map(|(_, link)| link.rounds().met_at).filter(|met_at| *met_at > 0);
        let first = stamps.next().unwrap_or(0);
        stamps.max().map_or(0, |latest_other| latest_other.max(first))
    }

    /// Whether no member has reconciled that could acknowledge anything.
    pub(super) fn is_isolated(&self) -> bool {
        !self.any_active(Link::can_acknowledge)
    }

    pub(super) fn has_reconciled_keeper(&self) -> bool {
        self.any_active(|link| link.is_keeper() && link.is_reconciled())
    }

    /// Whether `delivery.keepers` names a keeper, or names none.
    pub(super) fn counts_for_sync(&self, keeper: &PeerId) -> bool {
        self.required.is_empty() || self.required.contains(keeper)
    }

    /// Copies a keeper's answers into the facts that outlast its link.
    pub(super) fn note_keeper_facts(&mut self, peer: PeerId) {
        let Some(link) = self.by_peer.get(&peer).filter(|link| link.is_keeper()) else { return };
        for subject in [Subject::Messages, Subject::Values] {
            let facts = &mut self.facts[subject as usize];
            facts.answered = facts.answered.max(link.answered(subject));
            if self.required.contains(&peer) {
                facts.required_answered = facts.required_answered.max(link.answered(subject));
            }
        }

        if self.counts_for_sync(&peer) && link.upload() == Upload::Complete && link.is_reconciled() {
            self.uploaded = self.uploaded.max(link.answered(Subject::Messages));
        }
    }

    /// The link whose watch of messages is about to end. Notes what a keeper leaves unfinished.
    fn interrupt(&mut self, peer: &PeerId) -> Option<&mut Link> {
        let link = self.by_peer.get_mut(peer)?;
        // A keeper whose watch is being renewed has kept its answers.
        if link.is_keeper() && (link.is_connected() || link.rounds().met_at > 0) {
            self.keeper_broke_off = self.clock;
        }
        if link.upload() == Upload::Awaited {
            self.upload_broke_off = self.clock;
        }
        Some(link)
    }

    /// See [`Link::back_off`].
    pub(super) fn back_off(&mut self, now: Millis, peer: &PeerId) {
        let stamp = self.tick();
        if let Some(link) = self.interrupt(peer) {
            link.back_off(now, stamp);
        }
    }

    /// See [`Link::renew`].
    pub(super) fn renew(&mut self, peer: &PeerId) -> Option<u64> {
        self.interrupt(peer)?.renew()
    }

    /// See [`Link::begin_generation`].
    pub(super) fn begin_generation(&mut self, peer: &PeerId) {
        let stamp = self.tick();
        if let Some(link) = self.by_peer.get_mut(peer) {
            link.begin_generation(stamp);
        }
    }

    pub(super) fn get(&self, peer: &PeerId) -> Option<&Link> {
        self.by_peer.get(peer)
    }

    pub(super) fn is_reconciled(&self, peer: &PeerId) -> bool {
        self.get(peer).is_some_and(Link::is_reconciled)
    }

    pub(super) fn get_mut(&mut self, peer: &PeerId) -> Option<&mut Link> {
        self.by_peer.get_mut(peer)
    }

    /// The link to a peer, which is made if there is none.
    pub(super) fn open(&mut self, peer: PeerId) -> &mut Link {
        self.by_peer.get_or_insert_with(peer, || {
            self.clock += 1;
            Link::new(self.clock)
        })
    }

    /// Opens a link, or keeps it open, because something waits for the peer.
    pub(super) fn need(&mut self, now: Millis, peer: PeerId) {
        self.open(peer).need(now);
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.by_peer.remove(peer);
        self.deactivated.insert(*peer);
    }

    pub(super) fn set_idle_aside(&mut self) {
        self.by_peer.set_aside(|peer, link| {
            let is_idle = link.is_idle();
            if is_idle {
                self.deactivated.insert(*peer);
            }
            is_idle
        });
    }

    /// All links, the local one included, apart from some that are [idle](Link::is_idle).
    pub(super) fn active(&self) -> impl Iterator<Item = &Link> {
        self.by_peer.active().map(|(_, link)| link)
    }

    pub(super) fn active_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.by_peer.active_mut().map(|(_, link)| link)
    }

    pub(super) fn active_remote(&self) -> impl Iterator<Item = (&PeerId, &Link)> {
        self.by_peer.active().filter(|(peer, _)| **peer != self.own)
    }

    /// [`Links::peers`] for a condition that no idle link meets.
    pub(super) fn active_peers(&self, condition: impl Fn(&Link) -> bool) -> Vec<PeerId> {
        self.active_remote().filter(|(_, link)| condition(link)).map(|(peer, _)| *peer).collect()
    }

    /// [`Links::any_remote`] for a condition that no idle link meets.
    pub(super) fn any_active(&self, condition: impl Fn(&Link) -> bool) -> bool {
        self.active_remote().any(|(_, link)| condition(link))
    }

    /// The links to other members.
    pub(super) fn remote(&self) -> impl Iterator<Item = (&PeerId, &Link)> {
        self.by_peer.iter().filter(|(peer, _)| **peer != self.own)
    }

    /// The other members whose links meet a condition.
    pub(super) fn peers(&self, condition: impl Fn(&Link) -> bool) -> Vec<PeerId> {
        self.remote().filter(|(_, link)| condition(link)).map(|(peer, _)| *peer).collect()
    }

    pub(super) fn any_remote(&self, condition: impl Fn(&Link) -> bool) -> bool {
        self.remote().any(|(_, link)| condition(link))
    }
}
