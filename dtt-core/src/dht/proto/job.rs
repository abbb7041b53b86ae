//! What is to be searched or stored, and what comes of it.

use std::{net::SocketAddr, time::Duration};

use sha1_smol::Sha1;

use super::{
    budget::Share,
    id::Id,
    packet::Item,
    put::{Put, Refusal},
    search::{Aim, Search},
};

/// Where an item stands: at its key and its salt.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Place {
    /// The public key that signs the item.
    pub key: [u8; 32],
    /// The salt, which may be empty.
    pub salt: Vec<u8>,
}

impl Place {
    /// The id next to which the item is kept.
    pub fn target(&self) -> Id {
        let mut hash = Sha1::from(self.key);
        hash.update(&self.salt);
        Id(hash.digest().bytes())
    }
}

/// How soon a search or a store has its turn, if others wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// A store of a node without neighbors, which nobody can find before.
    Lonely,
    /// The first look for a topic, or the first one in a new slot while nobody else is there. These have their turns in any order. If
    /// two nodes that open the same topics looked for them in the same order, each would look for every topic just before the other one
    /// stores its record.
    First,
    /// Everything else, in the order in which it came.
    Rest,
}

/// How much a reader asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// Until it has found something, or all nodes next to the slot have answered.
    Full,
    /// Until a few of them have answered: the slot is most likely empty.
    Little,
}

/// What comes out. The numbers are those that [`Kad::read`](super::Kad::read) and [`Kad::store`](super::Kad::store) gave.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// A packet to send.
    Send(SocketAddr, Vec<u8>),
    /// A search or a store has its turn.
    Begun(u64),
    /// It waits so long, since nodes next to the target have been asked too often.
    Waits(u64, Duration),
    /// An item was found. Each comes once.
    Found(u64, Item),
    /// A search is over, and so many nodes have answered.
    Searched(u64, usize),
    /// So many nodes have acknowledged an item by now, which is enough.
    Stored(u64, usize),
    /// An item is not stored.
    NotStored(u64, Refusal),
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) place: Place,
    pub(super) urgency: Urgency,
    pub(super) aim: Aim,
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
