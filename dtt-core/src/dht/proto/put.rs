//! One item on its way to the nodes that are to keep it.

use std::{fmt, net::SocketAddr};

use super::{
    packet::{Item, Method, Question},
    search::{Keeper, Next, State},
};

/// An item is stored when so many nodes have acknowledged it. All nodes next to the target get it.
const ENOUGH: usize = 4;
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
    keepers: Vec<(Keeper, State)>,
    near: usize,
}

impl Put {
    pub(super) fn new(item: Item, compare: Option<i64>) -> Self {
        Self { item, compare, keepers: Vec::new(), near: 0 }
    }

    /// Begins to store. The first `near` nodes get the item, and others if these do not want it.
    pub(super) fn begin<'a>(&mut self, keepers: impl Iterator<Item = &'a Keeper>, near: usize) {
        self.keepers = keepers.map(|keeper| (keeper.clone(), State::Heard)).collect();
        self.near = near;
    }

    fn count(&self, is: impl Fn(State) -> bool) -> usize {
        self.keepers.iter().filter(|(_, state)| is(*state)).count()
    }

    pub(super) fn next(&self) -> Next {
        let [acknowledged, hoped, late] =
            [State::Answered, State::Asked, State::Late].map(|state| self.count(|other| other == state));
        let next = self.keepers.iter().enumerate().find(|(_, (_, state))| *state == State::Heard);
        match next {
            Some((at, (keeper, _))) if at < self.near || acknowledged + hoped < ENOUGH => {
                Next::Ask(keeper.address, Method::Put)
            }
            _ if acknowledged >= ENOUGH || hoped + late == 0 => Next::End,
            _ => Next::Wait,
        }
    }

    pub(super) fn question<'a>(&'a self, to: &SocketAddr, salt: &'a [u8]) -> Question<'a> {
        let keeper = self.keepers.iter().find(|(keeper, _)| keeper.address == *to);
        let token = keeper.and_then(|(keeper, _)| keeper.token.as_ref()).map_or(&[][..], |(token, _)| token);
        Question::Put { item: &self.item, salt, token, compare: self.compare }
    }

    pub(super) fn set(&mut self, node: &SocketAddr, to: State) {
        if let Some((_, state)) = self.keepers.iter_mut().find(|(keeper, _)| keeper.address == *node) {
            *state = to;
        }
    }

    pub(super) fn outcome(&self) -> Result<usize, Refusal> {
        let acknowledged = self.count(|state| state == State::Answered);
        let newer = self.count(|state| matches!(state, State::Failed(Some(error)) if OTHER_ITEM.contains(&error)));
        match acknowledged {
            _ if self.keepers.is_empty() => Err(Refusal::NoNode),
            _ if newer > self.keepers.len() / 2 => Err(Refusal::Newer),
            0 if newer > 0 => Err(Refusal::Newer),
            0 => Err(Refusal::Silence),
            nodes => Ok(nodes),
        }
    }
}
