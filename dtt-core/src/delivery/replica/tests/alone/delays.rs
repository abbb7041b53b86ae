//! Gossip and advertisements that arrive late.

use super::{fixtures::*, node::*};

#[test]
fn gossip_that_looks_younger_than_the_join_by_less_than_a_round_belongs_to_the_history() {
    // The node joins at 0, and its first round takes 100 ms.
    for (neighbor_at, seems_published_at, is_history) in [(1000, 99, true), (1000, 100, false), (50, 50, false)] {
        let mut node = Node::alone(DeliveryConfig::builder().history(1).build(), None);
        let id = session(2);
        let synced_at: Millis = neighbor_at + 100;
        let age = synced_at.abs_diff(seems_published_at);

        node.until(neighbor_at).set_neighbor(1, true).hello(1, PLAIN).until(synced_at);
        node.have(1, offer(id, 1, age)).gossip(id, 0).synced(1).until(10_000);

        let trace = node.trace_of(&["message", "replayed", "HistoryEnd"]);
        let (history, _) = trace.split_once("HistoryEnd").expect("the history ends");
        assert_eq!(history.contains("replayed 0"), is_history, "{trace}");
        assert_eq!(trace.contains("message 0"), !is_history, "{trace}");
    }
}

#[test]
fn an_advertisement_ends_the_backoff_of_a_visit_after_the_weaker_neighbor_has_left() {
    let mut node = Node::keeper();
    node.meet(2, PLAIN).list([5]).end_watch(5);
    node.set_neighbor(2, false).until(50).trace();
    assert_eq!(node.list([5]).trace_of(&["watch 5"]), "50 watch 5");
}
