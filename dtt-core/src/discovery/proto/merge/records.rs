//! What both merges read from the records of the last minutes.

use std::time::Duration;

use rand::{RngExt, seq::SliceRandom};

use super::super::{Action, Core, JoinReason, SeenRecord};
use crate::{
    base::{ids::PeerId, now::Now},
    discovery::timers,
};

/// In a swarm of up to this many nodes, a node with its neighbors and a record almost always name a common node.
const SMALL_SWARM: usize = 12;
const MINUTE: Duration = Duration::from_secs(60);

/// 1 in a small swarm, and less in a large one, judged by how many nodes the records name.
pub(super) fn smallness(core: &Core, records: &[SeenRecord]) -> f64 {
    chance_among(core, unknown_peers(core, records.iter()).len())
}

/// Whether this node should act now. Each node decides by itself, and in a large swarm a few nodes are enough. Former
/// neighbors count, too. A slot may show a single record, and then a large swarm would look small.
pub(in super::super) fn is_my_turn(core: &mut Core, now: Now) -> bool {
    let named = unknown_peers(core, recent_records(core, now).iter());
    let former = core.neighbors.former(now).filter(|peer| !named.contains(peer)).count();
    let chance = chance_among(core, named.len() + former);
    core.rng.random_bool(chance * chance)
}

/// `others`: how many nodes are known apart from this one and its neighbors.
fn chance_among(core: &Core, others: usize) -> f64 {
    let everyone = others + core.neighbors.len() + 1;
    (SMALL_SWARM as f64 / everyone as f64).min(1.0)
}

/// Whether nothing shows that a record's publisher, or any of its neighbors, is in the same swarm.
pub(super) fn is_stranger(core: &Core, record: &SeenRecord, now: Now) -> bool {
    let since = core.times.made_at(record, now).saturating_sub(MINUTE + timers::STORE_AHEAD);
    !core.names_us(record) && !record.hashes.iter().any(|hash| core.window.knows_since(hash, since))
}

/// The records of the slots that newcomers read now.
pub(super) fn recent_records(core: &Core, now: Now) -> Vec<SeenRecord> {
    let mut slots = core.times.to_read(now);
    let ahead = core.slot(core.times.ahead(now));
    if !slots.contains(&ahead) {
        slots.insert(0, ahead);
    }
    slots.into_iter().flat_map(|slot| core.slots.records(slot)).cloned().collect()
}

/// The nodes that records name, without this node and its neighbors.
pub(super) fn unknown_peers<'a>(core: &Core, records: impl Iterator<Item = &'a SeenRecord>) -> Vec<PeerId> {
    let mut unknown: Vec<PeerId> = records
        .flat_map(|record| std::iter::once(record.publisher).chain(record.peers.iter().copied()))
        .filter(|peer| !core.is_known(peer))
        .collect();
    unknown.sort_unstable();
    unknown.dedup();
    unknown
}

/// Joins some of these nodes, chosen at random. A former leaf would only leave again.
pub(super) fn join(core: &mut Core, mut peers: Vec<PeerId>, most: usize, reason: JoinReason) {
    peers.retain(|peer| !core.neighbors.is_former_leaf(peer));
    peers.shuffle(&mut core.rng);
    peers.truncate(most);
    if !peers.is_empty() && !core.skips_merges {
        core.act(Action::Join { peers, reason });
    }
}
