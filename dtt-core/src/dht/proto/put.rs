//! Sends one item to its storing nodes.

use std::{fmt, net::SocketAddr};

use super::{
    packet::{Item, Method, Query},
    search::{Next, State, StoringNode},
};

/// An item is stored when this many nodes have acknowledged it. All nodes nearest to the target get it.
const WRITE_QUORUM: usize = 4;
/// Errors by which nodes say that they keep another item (BEP 44).
const OTHER_ITEM: [i64; 2] = [301, 302];

/// Why an item is not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// No node is known that could keep it.
    NoNode,
    /// No node has acknowledged it.
    Silence,
    /// The nodes keep a newer item.
    Newer,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoNode => "no DHT node answered",
            Self::Silence => "no DHT node acknowledged the item",
            Self::Newer => "DHT nodes keep a newer item there",
        })
    }
}

#[derive(Debug)]
pub(super) struct Put {
    item: Item,
    compare: Option<i64>,
    /// The nodes, the nearest ones first.
    storers: Vec<(StoringNode, State)>,
    near: usize,
}

impl Put {
    pub(super) fn new(item: Item, compare: Option<i64>) -> Self {
        Self { item, compare, storers: Vec::new(), near: 0 }
    }

    /// Begins to store. The first `near` nodes get the item, and others if these do not want it.
    pub(super) fn begin<'a>(&mut self, storers: impl Iterator<Item = &'a StoringNode>, near: usize) {
        self.storers = storers.map(|storer| (storer.clone(), State::NotQueried)).collect();
        self.near = near;
    }

    fn count(&self, is: impl Fn(State) -> bool) -> usize {
        self.storers.iter().filter(|(_, state)| is(*state)).count()
    }

    pub(super) fn next(&self) -> Next {
        let [acknowledged, hoped, late] =
            [State::Answered, State::Asked, State::Late].map(|state| self.count(|other| other == state));
        let next = self.storers.iter().enumerate().find(|(_, (_, state))| *state == State::NotQueried);
        match next {
            Some((at, (storer, _))) if at < self.near || acknowledged + hoped < WRITE_QUORUM => {
                Next::Ask(storer.address, Method::Put)
            }
            _ if acknowledged >= WRITE_QUORUM || hoped + late == 0 => Next::End,
            _ => Next::Wait,
        }
    }

    pub(super) fn query<'a>(&'a self, to: &SocketAddr, salt: &'a [u8]) -> Query<'a> {
        let storer = self.storers.iter().find(|(storer, _)| storer.address == *to);
        let token = storer.and_then(|(storer, _)| storer.token.as_ref()).map_or(&[][..], |(token, _)| token);
        Query::Put { item: &self.item, salt, token, compare: self.compare }
    }

    pub(super) fn set(&mut self, node: &SocketAddr, to: State) {
        if let Some((_, state)) = self.storers.iter_mut().find(|(storer, _)| storer.address == *node) {
            *state = to;
        }
    }

    pub(super) fn outcome(&self) -> Result<usize, Refusal> {
        let acknowledged = self.count(|state| state == State::Answered);
        let newer = self.count(|state| matches!(state, State::Failed(Some(error)) if OTHER_ITEM.contains(&error)));
        match acknowledged {
            _ if self.storers.is_empty() => Err(Refusal::NoNode),
            _ if newer > self.storers.len() / 2 => Err(Refusal::Newer),
            0 if newer > 0 => Err(Refusal::Newer),
            0 => Err(Refusal::Silence),
            nodes => Ok(nodes),
        }
    }
}
