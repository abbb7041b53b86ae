//! When links, offers, requests and retained state end.

use std::{collections::BTreeMap, time::Duration};

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{Demand, Responder, Step, WantEnd},
    wire::v2::replication::{Update, Watch},
};

#[test]
fn a_session_has_one_open_request_even_if_another_peer_offers_an_earlier_message() {
    let mut node = Node::plain();
    let id = session(3);
    node.meet(2, PLAIN).have(1, Have { held: span(1, 2), ..offer(id, 2, 0) }).until(500);
    assert_eq!(node.trace_of(&["want"]), "300 want 1: 1..2");
    node.have(2, offer(id, 2, 500)).until(1200);
    assert_eq!(node.trace_of(&["want"]), "");
    node.respond(1, id, 1).end_want(1, WantEnd::Complete).until(1400);
    assert!(node.trace_of(&["want"]).ends_with("want 2: 0..1"));
}

#[test]
fn the_offers_of_a_watch_that_has_ended_do_not_pass_to_the_next_one() {
    for (has_ended, expected) in [(false, "300 want 1: 0..1"), (true, "")] {
        let mut node = Node::plain();
        node.have(1, offer(session(2), 1, 0));
        if has_ended {
            node.end_watch(1).until(200).reconcile(1, PLAIN);
        }
        assert_eq!(node.until(900).trace_of(&["want"]), expected);
    }
}

#[test]
fn a_link_begins_anew_when_its_peer_becomes_a_neighbor_and_not_when_that_is_said_again() {
    let mut node = Node::keeper();
    node.serve(2, &watch());
    node.reconcile(2, PLAIN).trace();
    assert_eq!(node.set_neighbor(2, true).trace(), "0 end watch 2, 0 watch 2");
    assert_eq!(node.reconcile(2, PLAIN).set_neighbor(2, true).trace(), "");
}

#[test]
fn a_waiting_sync_keeps_the_link_to_a_distant_keeper_open_and_none_to_another_member() {
    for (hello, is_closed) in [(KEEPER, false), (PLAIN, true)] {
        let mut node = Node::plain();
        node.input(|replica| replica.set_demand(Demand { writers: [peer(2)].into(), ..Demand::default() }));
        node.hello(2, hello).answer(2, ESTABLISHED).sync().answer(2, ESTABLISHED);
        node.input(|replica| replica.set_demand(Demand::default()));
        assert_eq!(node.until(9000).trace().contains("end watch 2"), is_closed);
    }
}

#[test]
fn an_idle_node_drops_its_backlog_for_a_silent_neighbor_after_two_minutes() {
    let mut node = Node::plain();
    node.publish(0);
    for (now, retained) in [(119_000, 1), (240_000, 0)] {
        let mut wanted = BTreeMap::from([(session(0), span(0, 1))]);
        let messages = node.until(now).replica.read_backlog(&peer(1), &mut wanted);
        assert_eq!(messages.len(), retained);
    }
}

#[test]
fn a_have_makes_a_full_index_drop_its_oldest_sessions() {
    let mut node = Node::plain();
    let old = (0..9300).map(|start| claim(session_at(3, start), 1, 3_600_000));
    node.send(1, Update::Haves(old.collect(), Default::default(), Default::default(), Default::default())).until(100);
    assert_eq!(node.replica.session_count(), 9300);
    assert_eq!(node.have(1, claim(session(4), 1, 0)).replica.session_count(), 8192 + 1);
}

#[test]
fn a_responder_ends_the_watch_when_the_verdicts_have_not_come_for_10_seconds() {
    let mut node = Node::plain();
    node.send(
        1,
        Update::Haves(
            (0..40).map(|start| claim(session_at(3, start), 1, 0)).collect(),
            Default::default(),
            Default::default(),
            Default::default(),
        ),
    );
    let mut responder = node.input(|replica| Responder::new(replica, peer(2), &Watch { digest: Some(1), ..watch() }));
    let deadline = node.replica.elapsed() + Duration::from_secs(10);
    let mut step_at = |now| node.until(now).input(|replica| responder.next(replica));
    assert!(matches!([step_at(0), step_at(0)], [Step::Send(Update::Hello(_)), Step::Send(Update::Digests(_))]));
    assert!(matches!(step_at(9999), Step::Wait(until) if until == deadline));
    assert!(matches!(step_at(10_000), Step::End));
}
