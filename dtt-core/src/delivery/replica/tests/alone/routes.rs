//! The choice of sources on a weak link.

use super::{fixtures::*, node::*};
use crate::{
    base::congestion::{Congestion, LinkState},
    delivery::replica::{Arrival, Verified},
    gossip::NeighborKind,
    wire::v2::{
        Detached,
        replication::{Have, Update, Watch},
    },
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

/// The routes of the other members would keep this node's download open, and that download would keep their routes.
#[test]
fn an_author_is_the_source_of_a_download_unless_it_has_gone_past_the_message() {
    for (settled, has_route) in [(0, true), (1, false)] {
        let (mut node, id) = (Node::plain(), session(2));
        node.meet(2, PLAIN).until(5000);
        let watcher = node.serve(1, &Watch { wants_routes: true, ..watch() }).0;

        let payload = Some(Detached { root: [0; 32], length: 9 });
        node.receive(&Verified { payload, ..node.verified(id, 0) }, Arrival::Gossip);
        node.have(2, Have { settled, ..claim(id, 1, 0) });
        for now in [8000, 8600] {
            node.until(now).input(|replica| replica.choose_sources(0));
        }

        let is_route = |update: &Update| matches!(update, Update::Routes(routes, _) if !routes.is_empty());
        assert_eq!(node.frames(watcher).iter().any(is_route), has_route);
    }
}

#[test]
fn a_weak_member_takes_the_gossip_of_its_last_neighbor_again_and_sends_it_no_routes() {
    let mut node = Node::plain();
    node.meet(3, PLAIN).until(5000);
    node.input(|replica| replica.set_own_link(LinkState { is_weak: true, ..LinkState::default() }));
    let watcher = node.serve(3, &Watch { wants_routes: true, ..watch() }).0;
    node.have(1, offer(session(2), 1, 0));

    let last_routes = |node: &mut Node, times: [i64; 2]| {
        for now in times {
            node.until(now).input(|replica| {
                replica.note_path(&peer(1), Congestion::Congested);
                replica.note_path(&peer(3), Congestion::Congested);
                replica.choose_sources(0);
            });
        }
        node.frames(watcher).into_iter().rev().find_map(|update| match update {
            Update::Routes(routes, is_paused) => Some((routes.len(), is_paused)),
            _ => None,
        })
    };
    assert_eq!(last_routes(&mut node, [5000, 5600]), Some((1, true)));

    node.have(3, offer(session(2), 1, 0)).set_neighbor(1, false);
    assert_eq!(last_routes(&mut node, [6200, 6800]), Some((0, false)));
}

/// The peers offer only the later message. A route to that message would keep the wait for the earlier one open for as long as the
/// author's path is congested.
#[test]
fn a_message_behind_an_abandoned_claim_is_delivered_although_the_path_to_its_author_is_congested() {
    let (mut node, id) = (Node::keeper(), session(2));
    node.meet(2, PLAIN).have(1, Have { settled: 1, ..claim(id, 1, 0) }).until(6000);
    assert_eq!(node.trace_of(&["gap", "message"]), "5000 gap 0..1");

    node.have(1, Have { held: span(1, 2), settled: 2, ..claim(id, 2, 0) }).gossip(id, 1);
    for now in (6000..20_000).step_by(500) {
        node.until(now).input(|replica| {
            replica.note_path(&peer(2), Congestion::Congested);
            replica.choose_sources(0);
        });
    }
    // The gossip counts as a route for a moment, and `delivery.gap_wait` follows.
    assert_eq!(node.trace_of(&["gap", "message"]), "13500 message 1");
}

/// A member that has joined earlier waits for the same message as a live one, and must not give that message up meanwhile.
#[test]
fn a_message_from_before_the_join_has_a_route_if_its_author_is_a_neighbor() {
    for (holder, has_route) in [(2, true), (3, false)] {
        let (mut node, id) = (Node::keeper(), session_at(2, -60_000));
        node.meet(holder, PLAIN).until(5000);
        let watcher = node.serve(1, &Watch { wants_routes: true, ..watch() }).0;

        node.have(holder, offer(id, 1, 60_000));
        for now in [5500, 6100] {
            node.until(now).input(|replica| replica.choose_sources(0));
        }

        let is_route = |update: &Update| matches!(update, Update::Routes(routes, _) if !routes.is_empty());
        assert_eq!(node.frames(watcher).iter().any(is_route), has_route);
    }
}
