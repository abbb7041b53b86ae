//! Whom a topic dials, and when. "Dialing" in `spec/connectivity.md` states these rules.
//!
//! Having a neighbor does not mean having reached the topic, so a node also looks for its keepers and its ticket's members. But each join
//! evicts somebody, and each dial costs a departed device traffic.

use std::{cmp::Reverse, time::Duration};

use iroh::{EndpointAddr, EndpointId};
use rand::{Rng, RngExt};

use super::table::{Entry, LastContact, Listing, Retry, Table};
use crate::{
    base::{backoff::Backoff, time::Instant},
    discovery::{
        findings::{Origin, PeerKind},
        timers,
    },
};

/// So many of the best candidates have a backoff each, and the others share as many. Most programs have another key at each start, so
/// many former neighbors are gone for good.
const RETRIED_PEERS: u32 = 2;

/// Why a peer is dialed. The more urgent needs come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// The node needs this very peer.
    Contact,
    /// The same, but the peer is a keeper that nobody names, and that is suspected or has left. Readers with a log leave many such ids behind.
    DoubtfulKeeper,
    /// The node lacks neighbors, and any member would do.
    Candidate,
    /// The same, but the peer is a leaf, or has closed before. If it runs, it dials by itself.
    Fallback,
    /// Like the next one. But it may return with an empty disk, and must not wait behind the commands that have ended.
    DepartedKeeper,
    /// The peer has closed in order, and dials when it returns.
    Departed,
}

impl Need {
    pub(crate) fn is_contact(self) -> bool {
        matches!(self, Self::Contact | Self::DoubtfulKeeper)
    }

    fn shares_backoff_with(self, other: Self) -> bool {
        self == other || (self.is_contact() && other.is_contact())
    }
}

#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) address: EndpointAddr,
    pub(crate) origin: Origin,
    pub(crate) need: Need,
    pub(crate) at: Instant,
    /// Whether a call waits for a neighbor, and this peer is among the likeliest.
    pub(crate) is_awaited: bool,
}

/// What the rules ask of the node as a whole.
struct Situation {
    lacks_neighbors: bool,
    knows_keeper: bool,
    /// The greatest [`Table::preference`] among the keepers that it reaches. A leaf reaches only its host.
    best_keeper: Option<u8>,
}

impl Table {
    /// The next attempt on each peer that is worth one. The most urgent comes first.
    pub(crate) fn plan(&mut self, now: Instant, rng: &mut impl Rng) -> Vec<Attempt> {
        let situation = self.situation();
        let mut wanted = Vec::new();
        for (id, entry) in &self.entries {
            if let Some(need) = self.need(&situation, id, entry) {
                let is_cached = !matches!(entry.origin, Origin::Lan | Origin::Named);
                wanted.push((need, Reverse(self.preference(id)), is_cached, Reverse(entry.worth()), *id));
            }
        }
        wanted.sort_unstable();

        // A contact that is needed again begins with a short delay. A leaf that has another host is a neighbor for a moment after each dial.
        for (id, entry) in &mut self.entries {
            let is_contact = entry.is_in_ticket || entry.kind == PeerKind::Keeper;
            let is_leaf_neighbor = self.leaf_neighbors.contains(id);
            if is_contact && !is_leaf_neighbor && wanted.iter().all(|(.., other)| other != id) {
                entry.retry = None;
            }
        }

        let has_neighbors = self.has_neighbors();
        let is_in_swarm = self.is_in_swarm();
        let waits_since = self.awaits_neighbor_since();
        let mut attempts = Vec::new();
        for group in wanted.chunk_by(|one, other| one.0.shares_backoff_with(other.0)) {
            for (place, (need, .., id)) in (0..).zip(group) {
                let Some(entry) = self.entries.get_mut(id) else { continue };
                let pace = Pace { need: *need, has_neighbors, is_in_swarm, place, peers: group.len() as u32 };
                let usual = pace.next_dial(entry, now, rng);
                let for_call = waits_since.and_then(|since| pace.next_dial_for_call(entry, since));
                attempts.push(Attempt {
                    address: entry.address(),
                    origin: entry.origin,
                    need: *need,
                    at: for_call.map_or(usual, |at| at.min(usual)),
                    is_awaited: for_call.is_some(),
                });
            }
        }
        attempts
    }

    pub(crate) fn note_dial(&mut self, id: &EndpointId, now: Instant, rng: &mut impl Rng) {
        if let Some(retry) = self.entries.get_mut(id).and_then(|entry| entry.retry.as_mut()) {
            retry.last_dial = Some(now);
            retry.jitter = jitter(rng);
        }
    }

    fn situation(&self) -> Situation {
        let keepers = || self.entries.iter().filter(|(_, entry)| entry.kind == PeerKind::Keeper);
        let wanted_neighbors = if self.is_weak { 0 } else { self.profile.wanted_neighbors };
        Situation {
            lacks_neighbors: !self.has_neighbors() || self.full_neighbors.len() < wanted_neighbors,
            knows_keeper: keepers().next().is_some(),
            best_keeper: keepers().filter(|(_, entry)| self.reaches(entry)).map(|(id, _)| self.preference(id)).max(),
        }
    }

    fn is_in_swarm(&self) -> bool {
        self.profile.kind != PeerKind::Leaf && !self.full_neighbors.is_empty()
    }

    /// Whether a keeper is in this node's swarm, as far as the node knows. Only becoming a neighbor shows that a lost one is back.
    fn reaches(&self, keeper: &Entry) -> bool {
        let is_in_swarm = self.is_in_swarm();
        match keeper.last_contact {
            LastContact::Neighbor => true,
            LastContact::Answered => is_in_swarm,
            // The program has asked for this very neighbor.
            LastContact::None if keeper.origin == Origin::Named => false,
            LastContact::None | LastContact::ClosedEarlier => is_in_swarm && keeper.listing == Listing::Listed,
            LastContact::Lost | LastContact::Closed => false,
        }
    }

    fn need(&self, situation: &Situation, id: &EndpointId, entry: &Entry) -> Option<Need> {
        if entry.last_contact == LastContact::Neighbor {
            return None;
        }

        if !self.has_neighbors() && self.last_named.contains(id) {
            return Some(Need::Contact);
        }

        let is_contact = match entry.kind {
            PeerKind::Keeper => self.needs_keeper(situation, id, entry),
            _ => entry.is_in_ticket && self.needs_ticket_member(situation, entry),
        };
        let lacks_keeper = self.profile.kind != PeerKind::Keeper && situation.best_keeper.is_none();
        let has_departed = entry.last_contact == LastContact::Closed && !self.is_named(id, entry);
        if is_contact && (lacks_keeper || !entry.has_closed() || self.is_named(id, entry)) {
            let is_doubtful = (entry.is_probably_gone || entry.has_closed()) && !self.is_named(id, entry);
            return Some(if is_doubtful { Need::DoubtfulKeeper } else { Need::Contact });
        }

        let is_hosted_here = entry.kind == PeerKind::Leaf && self.profile.kind != PeerKind::Leaf;
        let is_spared = self.weak_peers.contains(id) && !self.full_neighbors.is_empty();
        if !is_contact && (!situation.lacks_neighbors || is_spared) {
            None
        } else if has_departed && entry.kind == PeerKind::Keeper {
            Some(Need::DepartedKeeper)
        } else if has_departed {
            Some(Need::Departed)
        } else if is_hosted_here || entry.last_contact == LastContact::ClosedEarlier {
            Some(Need::Fallback)
        } else {
            Some(Need::Candidate)
        }
    }

    fn needs_keeper(&self, situation: &Situation, id: &EndpointId, keeper: &Entry) -> bool {
        match self.profile.kind {
            PeerKind::Leaf => situation.best_keeper < Some(self.preference(id)),
            // The devices that start later go to that keeper, and would form a second swarm around it.
            PeerKind::Keeper => !self.reaches(keeper),
            _ => !self.reaches(keeper) && (situation.best_keeper.is_none() || self.is_named(id, keeper)),
        }
    }

    /// For a member that is not known to be a keeper.
    fn needs_ticket_member(&self, situation: &Situation, member: &Entry) -> bool {
        if self.full_neighbors.is_empty() {
            return true;
        }

        let has_lost_keepers = situation.knows_keeper && situation.best_keeper.is_none();
        match member.last_contact {
            // It may be the keeper for which the ticket was made.
            LastContact::None => situation.best_keeper.is_none_or(|preference| preference == 0),
            LastContact::Answered => has_lost_keepers && member.event < self.keeper_lost,
            _ => has_lost_keepers,
        }
    }
}

/// What the delays of a peer depend on.
struct Pace {
    need: Need,
    has_neighbors: bool,
    is_in_swarm: bool,
    /// Its place among so many peers with the same need.
    place: u32,
    peers: u32,
}

impl Pace {
    fn next_dial(&self, entry: &mut Entry, now: Instant, rng: &mut impl Rng) -> Instant {
        let retry = *entry.retry.get_or_insert_with(|| Retry { since: now, last_dial: None, jitter: jitter(rng) });

        // All leaves of a host that has failed would turn to the listed keepers at the same moment.
        let is_only_listed = entry.origin == Origin::Directory && entry.listing != Listing::Unlisted;
        if retry.last_dial.is_none() && !self.has_neighbors && !is_only_listed && self.need < Need::DepartedKeeper {
            return retry.since;
        }

        // One member's failed dial may only have waited for its turn at a weak keeper. The dials of all the others would fill that link.
        let is_rumor = entry.listing == Listing::Suspected && entry.last_contact == LastContact::None;
        if retry.last_dial.is_none() && is_rumor && self.is_in_swarm {
            return retry.since + timers::REFUTATION_WAIT.mul_f64(retry.jitter);
        }

        let last = retry.last_dial.unwrap_or(retry.since);
        last + self.delay(last - retry.since).mul_f64(retry.jitter)
    }

    /// When to dial for calls that have waited `since` then. `None` if the peer is not worth more than its usual dials.
    fn next_dial_for_call(&self, entry: &Entry, since: Instant) -> Option<Instant> {
        // A keeper that has closed dials when it returns, but cannot reach a node behind a router.
        let may_be_back = self.need <= Need::Candidate || entry.kind == PeerKind::Keeper;
        let is_likely = self.need == Need::Contact || (may_be_back && self.place < RETRIED_PEERS);
        let retry = entry.retry.filter(|_| is_likely)?;

        let last = retry.last_dial.unwrap_or(retry.since);
        let delay = if last < since { timers::CONTACT_BACKOFF.first } else { timers::AWAITED_DIAL_INTERVAL };
        Some(last + delay.mul_f64(retry.jitter))
    }

    fn delay(&self, failing_for: Duration) -> Duration {
        let long = Backoff::doubling(timers::CONTACT_BACKOFF.max, timers::GONE_CONTACT_INTERVAL * self.peers);
        let overdue = failing_for.checked_sub(timers::REJOIN_TIMEOUT);
        let short = timers::CONTACT_BACKOFF.after_failing_for(failing_for);
        let sharing = if self.place < RETRIED_PEERS { 1 } else { (self.peers - RETRIED_PEERS).div_ceil(RETRIED_PEERS) };

        match (self.need, overdue) {
            (Need::DepartedKeeper | Need::Departed, _) | (Need::Fallback, Some(_)) => long.max,
            (Need::Contact | Need::DoubtfulKeeper, Some(overdue)) if self.has_neighbors => {
                long.after_failing_for(overdue)
            }
            (Need::Contact | Need::DoubtfulKeeper, _) => short,
            _ if self.has_neighbors => timers::FEW_NEIGHBORS_BACKOFF.after_failing_for(failing_for) * sharing,
            _ => short * sharing,
        }
    }
}

fn jitter(rng: &mut impl Rng) -> f64 {
    rng.random_range(0.5..1.0)
}
