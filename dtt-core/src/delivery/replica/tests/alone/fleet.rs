//! Leaves, the question to a keeper about one message, and evictions.

use std::collections::BTreeMap;

use super::{fixtures::*, node::*};
use crate::{
    TopicConfig,
    delivery::replica::{CallId, Departure, Replica},
    gossip::NeighborKind,
    wire::v2::replication::{Hello, SearchStatus, Update, Watch},
};

fn own() -> SessionId {
    session(0)
}

/// It has published two messages, and knows of keepers 5 and 6, which are no neighbors.
fn author() -> Node {
    let mut node = Node::joined(defaults(), None, PLAIN);
    node.queries = Some(BTreeMap::new());
    node.list([5, 6]).publish(0).publish(1);
    node
}

fn answer(node: &mut Node, keeper: u8, have: Option<Have>) -> String {
    let task = node.queries.as_ref().unwrap()[&keeper];
    node.input(|replica| replica.query_ended(task, have));
    node.trace()
}

fn leaf() -> Node {
    let mut node = Node::alone(defaults(), None);
    node.input(Replica::defer_reading);
    node.meet(1, KEEPER).until(10_000).trace();
    node
}

#[test]
fn enough_answers_of_distant_keepers_confirm_a_message_without_a_watch() {
    let mut node = author();
    assert_eq!(node.confirm(own(), 0, 2).until(100).trace(), "0 acks 1 Batched, 0 ask 6 about 0, 0 ask 5 about 0");
    assert_eq!(answer(&mut node, 5, Some(ack(own(), 1))), "");
    assert_eq!(answer(&mut node, 6, Some(ack(own(), 1))), "100 call 1 true");
    assert_eq!(node.until(9000).trace(), "");
}

#[test]
fn the_keepers_are_watched_after_a_second_or_when_their_answers_do_not_suffice() {
    let mut node = author();
    node.confirm(own(), 0, 1).trace();
    assert_eq!(node.until(2000).trace_of(&["watch 5"]), "1000 watch 5");
    for useless in [None, Some(ack(session(3), 1)), Some(ack(own(), 1))] {
        let mut node = author();
        node.confirm(own(), 1, 1).until(100).trace();
        assert_eq!(answer(&mut node, 5, useless), "");
        assert!(answer(&mut node, 6, None).contains("100 watch 5"));
    }
}

#[test]
fn an_answer_counts_as_a_connected_keeper_only_for_that_second() {
    let mut node = author();
    node.confirm(own(), 0, 2);
    answer(&mut node, 5, Some(ack(own(), 1)));
    node.until(1000).reconcile(6, KEEPER).have(6, ack(own(), 1)).until(2000);
    assert_eq!(node.trace_of(&["call"]), "");
}

#[test]
fn a_distant_keeper_adds_up_with_a_neighbor_that_has_answered_a_round_since_the_question() {
    let search = SearchStatus::Ended { age_ms: 60_000, has_reached_dht: true };
    let mut node = author();
    node.meet_current(2, KEEPER, search).trace();
    node.confirm(own(), 0, 2).have(2, ack(own(), 1)).until(100);
    assert_eq!(node.trace_of(&["ask 5", "round", "watch"]), "0 ask 5 about 0, 0 round 2");
    assert_eq!(answer(&mut node, 5, Some(ack(own(), 1))), "");
    assert_eq!(node.answer(2, search).trace(), "100 call 1 true");
}

#[test]
fn calls_that_overlap_share_a_watch() {
    let mut node = author();
    node.confirm(own(), 0, 1).trace();
    node.input(|replica| replica.confirm(CallId(9), own().session, 1, 1));
    assert_eq!(node.trace_of(&["ask", "watch 5"]), "0 watch 5");
}

#[test]
fn a_leaf_asks_for_its_own_sessions_and_takes_nothing_else_until_it_reads() {
    let mut node = leaf();
    assert_eq!(node.request(1).only_authors, Some(Vec::new()));
    node.have(1, offer(session(3), 1, 0)).gossip(session(4), 0).until(20_000);
    assert_eq!((node.trace().as_str(), node.replica.session_count()), ("", 0));
    assert_eq!(node.sync().trace(), "20000 call 2 true");
    node.input(Replica::begin_reading);
    assert_eq!(node.trace(), "20000 end watch 1, 20000 watch 1");
    assert_eq!(node.request(1).only_authors, None);
}

#[test]
fn the_sync_of_an_isolated_leaf_waits_for_a_neighbor() {
    let mut node = leaf();
    node.set_neighbor(1, false).publish(0).sync().until(60_000);
    assert_eq!(node.trace_of(&["call"]), "");
    node.meet(2, KEEPER).have(2, ack(own(), 1));
    assert_eq!(node.trace_of(&["call"]), "60000 call 2 true");
}

#[test]
fn a_watch_of_some_authors_gets_only_their_sessions() {
    let mut node = Node::plain();
    for name in [2, 3, 4] {
        node.have(1, offer(session(name), 1, 0));
    }
    let (task, ..) = node.serve(2, &Watch { own_from: 0, only_authors: Some(vec![peer(3)]), ..watch() });
    node.have(1, offer(session(5), 1, 0));
    let mut sent = Vec::new();
    for frame in node.frames(task) {
        if let Update::Haves(haves, ..) = frame {
            sent.extend(haves.iter().map(|have| have.id));
        }
    }
    assert!(sent.len() == 2 && sent.contains(&session(2)) && sent.contains(&session(3)));
}

#[test]
fn nothing_is_retained_for_a_leaf_until_it_reads() {
    for (kind, is_retained) in [(NeighborKind::Leaf, false), (NeighborKind::ReadingLeaf, true)] {
        let mut node = Node::plain();
        node.set_neighbor(2, true).input(|replica| replica.set_kind(peer(2), NeighborKind::Leaf));
        node.reconcile(2, PLAIN).input(|replica| replica.set_kind(peer(2), kind));
        node.publish(0);
        let retained = node.replica.read_backlog(&peer(2), &mut [(own(), Ranges::of(0, 1))].into());
        assert_eq!(!retained.is_empty(), is_retained);
    }
}

#[test]
fn a_fetch_goes_on_when_gossip_replaces_its_peer() {
    let mut node = Node::plain();
    node.set_neighbor(2, true).hello(2, PLAIN).have(2, offer(session(3), 1, 0)).synced(2).until(100).trace();
    node.lose(2, Departure::Evicted);
    assert_eq!(node.until(200).respond(2, session(3), 0).trace(), "200 message 0");
}

#[test]
fn sync_goes_on_waiting_beside_leaves() {
    for kind in [NeighborKind::Leaf, NeighborKind::ReadingLeaf] {
        let mut node = leaf();
        node.set_neighbor(1, false).meet(3, PLAIN).input(|replica| replica.set_kind(peer(3), kind));
        node.publish(0).sync().until(60_000).meet(2, KEEPER).have(2, ack(own(), 1));
        assert_eq!(node.trace_of(&["call"]), "60000 call 2 true");
    }
}

#[test]
fn the_sync_of_a_leaf_is_false_if_its_keeper_fails_and_another_host_delivers() {
    let mut node = leaf();
    node.meet(2, PLAIN).publish(0).sync().have(2, ack(own(), 1)).until(12_000).lose(1, Departure::Dead);
    assert_eq!(node.trace_of(&["call"]), "12000 call 2 false");
}

#[test]
fn sync_waits_for_a_keeper_that_accepts_unsigned_messages_and_has_not_heard_of_them_yet() {
    let id = SessionId { signed: false, ..own() };
    let config = TopicConfig::builder().unsigned_messages(true).build();
    for (accepts_unsigned, expected) in [(true, "500 call 2 true"), (false, "0 call 2 true")] {
        let log = new_log();
        let mut node = Node::alone(defaults(), Some(log.clone()));
        node.replica = Replica::new(topic(), key(0), id, &config, Some(log.clone()));
        node.meet_current(1, Hello { accepts_unsigned, ..KEEPER }, ESTABLISHED);
        node.meet_current(2, KEEPER, ESTABLISHED).until(10_000);

        log.publish(stored(id, 0));
        node.input(|replica| replica.publish(id, 0, stored(id, 0)));
        node.commit();
        node.have(2, ack(id, 1)).lose(2, Departure::Left).end_watch(2).until(30_000).restart_time();

        node.sync().answer(1, ESTABLISHED).until(500).have(1, ack(id, 1));
        assert_eq!(node.trace_of(&["call"]), expected);
        assert!(node.serve(1, &watch()).1.accepts_unsigned);
    }
}
