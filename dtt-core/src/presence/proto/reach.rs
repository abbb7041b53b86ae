//! Who is there: whoever a chain of neighbors leads to.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::{base::ids::PeerId, wire::v2::Card};

/// Whom the chains of neighbors lead to.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Reached {
    /// Members with a card.
    pub(super) members: HashSet<PeerId>,
    /// Members without one, whom others name as neighbors.
    pub(super) cardless: BTreeSet<PeerId>,
    /// Neighbors to whom no chain of cards leads from this node.
    pub(super) unnamed: BTreeSet<PeerId>,
}

/// Follows the neighbors from this node on. Two members with cards are neighbors if each names the other: the card of a killed one
/// still names those who have noticed its end.
///
/// In a topic of thousands, this is most of what the list costs. So it asks no sorted tree.
pub(super) fn reached(
    own: &PeerId,
    neighbors: &BTreeSet<PeerId>,
    cards: &HashMap<&PeerId, &Card>,
    is_lost: impl Fn(&Card) -> bool,
) -> Reached {
    let mut reached = Reached { members: HashSet::with_capacity(cards.len()), ..Reached::default() };
    let follow = |reached: &mut Reached, first: &PeerId, is_neighbor: bool| {
        let mut next = vec![(*own, *first)];
        while let Some((from, id)) = next.pop() {
            if id == *own || reached.members.contains(&id) {
                continue;
            }
            match cards.get(&id) {
                Some(card) if !card.left && (is_neighbor && from == *own || names(card, &from) && !is_lost(card)) => {
                    reached.members.insert(id);
                    next.extend(card.neighbors.iter().map(|neighbor| (id, *neighbor)));
                }
                Some(_) => {}
                None => drop(reached.cardless.insert(id)),
            }
        }
    };
    let named = cards.get(own).into_iter().flat_map(|card| &card.neighbors);
    named.for_each(|neighbor| follow(&mut reached, neighbor, false));
    for neighbor in neighbors {
        if !reached.members.contains(neighbor) {
            reached.unnamed.insert(*neighbor);
            follow(&mut reached, neighbor, true);
        }
    }
    reached
}

/// A member with too many neighbors cannot name all.
fn names(card: &Card, neighbor: &PeerId) -> bool {
    card.neighbors.contains(neighbor) || card.neighbors.len() == Card::MAX_NEIGHBORS
}
