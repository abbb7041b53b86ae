//! The choice of sources on a weak link.

use super::{fixtures::*, node::*};
use crate::{
    base::congestion::Congestion,
    gossip::NeighborKind,
    wire::v2::replication::{Update, Watch},
};

/// A leaf that closes could not wait until its host has requested the last messages.
#[test]
fn a_node_with_a_weak_downlink_pauses_the_gossip_of_a_full_member_but_not_of_a_leaf() {
    let mut node = Node::plain();
    node.meet(3, PLAIN);
    node.set_neighbor(4, true).input(|replica| replica.set_kind(peer(4), NeighborKind::Leaf));
    node.reconcile(4, PLAIN).until(5000);
    let watchers = [3, 4].map(|name| node.serve(name, &Watch { wants_routes: true, ..watch() }).0);

    // A leaf without any offer is idle, and no choice concerns it.
    node.have(1, offer(session(2), 1, 0)).have(4, offer(session(2), 1, 0));
    for now in [5000, 5600] {
        node.until(now).input(|replica| {
            for name in [1, 3, 4] {
                replica.note_path(&peer(name), Congestion::Congested);
            }
            replica.choose_sources(0);
        });
    }

    let is_paused = watchers.map(|task| node.frames(task).iter().any(|it| matches!(it, Update::Routes(_, true))));
    assert_eq!(is_paused, [true, false]);
}
