//! Reachability in the graph of neighbors.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::{base::ids::PeerId, wire::v2::Card as PresenceRecord};

/// The members reachable from this node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Reached {
    /// Members with a record.
    pub(super) members: HashSet<PeerId>,
    /// Members without one, whom others name as neighbors.
    pub(super) recordless: BTreeSet<PeerId>,
    /// Neighbors that are not reachable by the published records alone.
    pub(super) unnamed: BTreeSet<PeerId>,
}

/// For each member with more neighbors than a record names whole: the members whose ids begin as its further ones do.
pub(super) type FurtherNeighbors = HashMap<PeerId, Vec<PeerId>>;

/// Follows the neighbors from this node on. Two members with records are neighbors if each names the other: the record of a killed one
/// still names those who have noticed its end.
///
/// In a topic of thousands, this is most of what the list costs. So it uses hash tables.
pub(super) fn reached(
    own: &PeerId,
    neighbors: &BTreeSet<PeerId>,
    records: &HashMap<&PeerId, &PresenceRecord>,
    further: &FurtherNeighbors,
    is_lost: impl Fn(&PresenceRecord) -> bool,
) -> Reached {
    let mut reached = Reached { members: HashSet::with_capacity(records.len()), ..Reached::default() };
    let follow = |reached: &mut Reached, first: &PeerId, is_neighbor: bool| {
        let mut next = vec![(*own, *first)];
        while let Some((from, id)) = next.pop() {
            if id == *own || reached.members.contains(&id) {
                continue;
            }
            let is_own_neighbor = is_neighbor && from == *own;
            let confirms_link = |record: &PresenceRecord| names(record, &from) && !is_lost(record);
            match records.get(&id) {
                Some(record) if !record.left && (is_own_neighbor || confirms_link(record)) => {
                    reached.members.insert(id);
                    let all = record.neighbors.iter().chain(further.get(&id).into_iter().flatten());
                    next.extend(all.map(|neighbor| (id, *neighbor)));
                }
                Some(_) => {}
                None => drop(reached.recordless.insert(id)),
            }
        }
    };

    let named = records.get(own).into_iter().flat_map(|record| &record.neighbors);
    for neighbor in named.chain(further.get(own).into_iter().flatten()) {
        follow(&mut reached, neighbor, false);
    }

    for neighbor in neighbors {
        if !reached.members.contains(neighbor) {
            reached.unnamed.insert(*neighbor);
            follow(&mut reached, neighbor, true);
        }
    }
    reached
}

/// A member with too many neighbors cannot name all.
fn names(record: &PresenceRecord, neighbor: &PeerId) -> bool {
    record.neighbors.contains(neighbor) || record.neighbors.len() == PresenceRecord::MAX_NEIGHBORS
}
