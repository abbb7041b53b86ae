//! Searches and stores: their parameters and outputs.

use std::{net::SocketAddr, time::Duration};

use sha1_smol::Sha1;

use super::{
    budget::Share,
    id::Id,
    packet::Item,
    put::{Put, Refusal},
    search::{Purpose, Search},
};

/// The DHT key of an item: a public key and a salt.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Place {
    /// The public key that signs the item.
    pub key: [u8; 32],
    /// The salt, which may be empty.
    pub salt: Vec<u8>,
}

impl Place {
    /// The id nearest to which the item is kept.
    pub fn target(&self) -> Id {
        let mut hash = Sha1::from(self.key);
        hash.update(&self.salt);
        Id(hash.digest().bytes())
    }
}

/// The priority of a queued search or store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// A store of an isolated node, which cannot be found until it completes.
    Lonely,
    /// A topic's first lookup, or an isolated topic's first in a new slot. These run in random order: otherwise two
    /// nodes that open the same topics would each look up every topic just before the other stores its record.
    First,
    /// Everything else, in the order in which it came.
    Rest,
}

/// When a lookup stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// Until it has found something, or all nodes nearest to the slot have answered.
    Full,
    /// Until a few of them have answered: the slot is most likely empty.
    Little,
}

/// What comes out. The numbers are those that [`Kad::read`](super::Kad::read) and [`Kad::store`](super::Kad::store) gave.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// A packet to send.
    Send(SocketAddr, Vec<u8>),
    /// A search or a store has left the queue.
    Begun(u64),
    /// The job is delayed by this long, since the nodes near the target are rate-limited.
    Waits(u64, Duration),
    /// An item was found. Each comes once.
    Found(u64, Item),
    /// A search is over, and this many nodes have answered.
    Searched(u64, usize),
    /// This many nodes have acknowledged an item by now, which is enough.
    Stored(u64, usize),
    /// An item is not stored.
    NotStored(u64, Refusal),
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) place: Place,
    pub(super) urgency: Urgency,
    pub(super) purpose: Purpose,
    pub(super) search: Option<Search>,
    pub(super) put: Option<Put>,
}

impl Job {
    pub(super) fn share(&self) -> Share {
        match (self.urgency, self.search.is_none()) {
            (Urgency::Lonely | Urgency::First, true) => Share::UrgentStore,
            (Urgency::Lonely | Urgency::First, false) => Share::Urgent,
            (Urgency::Rest, true) => Share::Store,
            (Urgency::Rest, false) => Share::Rest,
        }
    }
}
