//! The routing table. It learns passively, and sends no refresh queries.

use std::{
    collections::{HashMap, VecDeque},
    net::SocketAddr,
    num::NonZeroUsize,
    time::Duration,
};

use lru::LruCache;

use super::{
    id::Id,
    search::{CLOSER, NEAREST},
};
use crate::dht::timers;

/// Nodes that are remembered.
const MAX_NODES: usize = 512;
const MAX_RESERVE: NonZeroUsize = NonZeroUsize::new(MAX_NODES).unwrap();
const MAX_SILENT: NonZeroUsize = NonZeroUsize::new(2048).unwrap();
/// Searches from which the DHT's size is estimated. An attacker must influence most of them to inflate it.
const SIZE_SAMPLES: usize = 8;
/// No DHT has more than 2 to the power of this many nodes.
const MAX_SIZE_BITS: u32 = 27;
/// Query outcomes that are kept for diagnosis.
const OUTCOMES: usize = 128;

#[derive(Debug, Clone, Copy)]
struct NodeEntry {
    id: Id,
    answered: Duration,
    is_unlimited: bool,
}

/// The outcome of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The node answered.
    Answered,
    /// It did not, and has answered before.
    FellSilent,
    /// It has never answered.
    Silent,
    /// No node has answered this query or a later one, so the fault may lie with this machine's link.
    AllSilent,
}

#[derive(Debug)]
pub(super) struct Table {
    nodes: HashMap<SocketAddr, NodeEntry>,
    silent: LruCache<SocketAddr, Duration>,
    /// Nodes that have ever responded. They survive resets and timeouts, as a fallback while the bootstrap nodes are
    /// down.
    reserve: LruCache<SocketAddr, ()>,
    /// How many bits the last of the nearest nodes had in common with the target.
    depths: VecDeque<u32>,
    outcomes: VecDeque<(Duration, Outcome)>,
    /// When the latest query was sent that has got a response.
    link_worked: Option<Duration>,
}

impl Default for Table {
    fn default() -> Self {
        let silent = LruCache::sparse(MAX_SILENT);
        let reserve = LruCache::sparse(MAX_RESERVE);
        Self {
            nodes: HashMap::new(),
            silent,
            reserve,
            depths: VecDeque::new(),
            outcomes: VecDeque::new(),
            link_worked: None,
        }
    }
}

impl Table {
    /// Forgets everything but the reserve, and adds these nodes to it.
    pub(super) fn doubt(&mut self, others: impl Iterator<Item = SocketAddr>) {
        self.reserve = std::mem::take(self).reserve;
        for address in others {
            self.reserve.put(address, ());
        }
    }

    pub(super) fn reserve(&self) -> impl Iterator<Item = SocketAddr> {
        self.reserve.iter().map(|(address, ())| *address)
    }

    /// The addresses of all nodes, those that answered last first.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        let mut nodes: Vec<_> = self.nodes.iter().map(|(address, known)| (known.answered, *address)).collect();
        nodes.sort_unstable_by(|one, other| other.cmp(one));
        nodes.into_iter().map(|(_, address)| address).collect()
    }

    pub(super) fn answered(&mut self, id: Id, address: SocketAddr, is_unlimited: bool, now: Duration) {
        self.silent.pop(&address);
        self.reserve.put(address, ());
        self.note(Outcome::Answered, now);
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(&address) {
            let oldest = self.nodes.iter().min_by_key(|(_, known)| known.answered).map(|(address, _)| *address);
            oldest.map(|address| self.nodes.remove(&address));
        }
        self.nodes.insert(address, NodeEntry { id, answered: now, is_unlimited });
    }

    /// Notes a response of any kind to a query that was sent at the time `asked`.
    pub(super) fn note_link_worked(&mut self, asked: Duration) {
        self.link_worked = self.link_worked.max(Some(asked));
    }

    /// Notes that a query which was sent at the time `asked` has timed out.
    pub(super) fn fell_silent(&mut self, address: SocketAddr, asked: Duration, now: Duration) {
        let outcome = if self.link_worked.is_none_or(|worked| worked < asked) {
            Outcome::AllSilent
        } else if self.nodes.contains_key(&address) {
            Outcome::FellSilent
        } else {
            Outcome::Silent
        };
        self.note(outcome, now);
        self.distrust(address, now);
    }

    /// Penalizes a node for an invalid response: it is queried last for a while.
    pub(super) fn distrust(&mut self, address: SocketAddr, now: Duration) {
        self.nodes.remove(&address);
        self.silent.put(address, now);
    }

    pub(super) fn note(&mut self, outcome: Outcome, now: Duration) {
        self.outcomes.push_back((now, outcome));
        if self.outcomes.len() > OUTCOMES {
            self.outcomes.pop_front();
        }
    }

    pub(super) fn outcomes(&self, now: Duration) -> Vec<Outcome> {
        let recent = self.outcomes.iter().filter(|(at, _)| now.saturating_sub(*at) < timers::OUTCOME_TTL);
        recent.map(|(_, outcome)| *outcome).collect()
    }

    pub(super) fn is_suspected(&self, address: &SocketAddr, now: Duration) -> bool {
        self.silent.peek(address).is_some_and(|at| now.saturating_sub(*at) < timers::UNRESPONSIVE_PENALTY)
    }

    pub(super) fn has_answered(&self, address: &SocketAddr) -> bool {
        self.reserve.contains(address)
    }

    /// Whether a node has no rate limit.
    pub(super) fn is_unlimited(&self, address: &SocketAddr) -> bool {
        self.nodes.get(address).is_some_and(|known| known.is_unlimited)
    }

    /// The nodes nearest to a target.
    pub(super) fn nearest(&self, target: &Id, now: Duration) -> Vec<(Id, SocketAddr)> {
        let fresh = self.nodes.iter().filter(|(_, known)| now.saturating_sub(known.answered) < timers::NODE_TTL);
        let rank = |address: &SocketAddr, id: &Id| (!id.fits(address.ip()), id.distance(target));
        let mut nodes: Vec<_> = fresh.map(|(address, known)| (rank(address, &known.id), known.id, *address)).collect();
        nodes.sort_unstable();
        nodes.truncate(NEAREST);
        nodes.into_iter().map(|(_, id, address)| (id, address)).collect()
    }

    /// Notes how near the nodes nearest to a target are.
    pub(super) fn measured(&mut self, depth: u32) {
        self.depths.push_back(depth);
        if self.depths.len() > SIZE_SAMPLES {
            self.depths.pop_front();
        }
    }

    /// How many bits an honest node may have in common with a target.
    pub(super) fn plausible(&self) -> u32 {
        let mut depths: Vec<u32> = self.depths.iter().copied().collect();
        depths.sort_unstable();
        depths.get(1).or(depths.first()).map_or(MAX_SIZE_BITS, |depth| (depth + CLOSER).min(MAX_SIZE_BITS))
    }
}
