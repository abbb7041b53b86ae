//! `confirm`, which is call 1, and `sync`, which is call 2.

use std::time::Duration;

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{CallId, Replica},
    store::LogIndex,
    wire::v2::replication::{Hello, SearchStatus, Update},
};

const UPLOADING: Hello = Hello { sends_caught_up: true, ..KEEPER };

fn own() -> SessionId {
    session(0)
}

/// It has published one message, and knows of keeper 5, which is no neighbor.
fn author(neighbor: Hello) -> Node {
    let mut node = Node::joined(defaults(), None, neighbor);
    node.list([5]).publish(0);
    node
}

#[test]
fn a_stored_message_is_confirmed_at_once_and_without_a_dial() {
    for stores in [0, 1] {
        let mut node = author(KEEPER);
        node.confirm(own(), 0, stores).until(200).have(1, ack(own(), 1)).until(5000).confirm(own(), 0, stores);
        assert_eq!(node.trace(), "200 call 1 true, 5000 call 1 true");
    }
}

#[test]
fn the_listed_keepers_are_dialed_at_once_if_too_few_neighbors_are_keepers_and_else_after_a_second() {
    for (neighbor, stores, trace) in [
        (PLAIN, 0, "0 watch 5"),
        (KEEPER, 0, "1000 watch 5"),
        (KEEPER, 1, "1000 watch 5"),
        // A round lets the neighbor add up with another keeper.
        (KEEPER, 2, "0 round 1, 0 watch 5"),
    ] {
        assert_eq!(author(neighbor).confirm(own(), 0, stores).until(2000).trace_of(&["watch", "round"]), trace);
    }
    let mut node = Node::joined(DeliveryConfig::builder().gap_wait(Duration::from_secs(2)).build(), None, KEEPER);
    node.list([5]).publish(0).confirm(own(), 0, 1);
    for now in [499, 500] {
        node.until(now).input(Replica::run);
    }
    assert_eq!(node.trace(), "500 watch 5");
}

#[test]
fn two_keepers_add_up_once_both_have_answered_after_the_later_one_came() {
    let search = SearchStatus::Ended { age_ms: 60_000, has_reached_dht: true };
    let mut node = Node::joined(defaults(), None, PLAIN);
    node.meet_current(2, KEEPER, search).meet_current(3, KEEPER, search).publish(0).publish(1).trace();
    node.confirm(own(), 0, 2).have(2, ack(own(), 1)).have(3, ack(own(), 1)).answer(3, search).until(100);
    assert_eq!(node.trace_of(&["round", "call"]), "0 round 2, 0 round 3");
    assert_eq!(node.answer(2, search).trace_of(&["round", "call"]), "100 call 1 true");

    node.confirm(own(), 1, 2).have(2, ack(own(), 2)).have(3, ack(own(), 2));
    assert_eq!(node.trace_of(&["round", "call"]), "100 call 1 true", "those rounds also serve later calls");
}

#[test]
fn a_neighbor_that_is_a_keeper_and_reconciles_gets_that_second_too() {
    for (hello, trace) in [(KEEPER, "1000 watch 5"), (PLAIN, "0 watch 5")] {
        let mut node = author(PLAIN);
        node.set_neighbor(2, true).hello(2, hello).confirm(own(), 0, 1).until(2000);
        assert_eq!(node.trace_of(&["watch 5"]), trace);
    }
}

#[test]
fn the_keepers_are_dialed_at_once_if_the_neighbor_has_given_the_message_up() {
    let mut node = author(KEEPER);
    node.have(1, Have { settled: 1, ..claim(own(), 1, 0) }).until(9000).confirm(own(), 0, 1);
    assert_eq!(node.trace(), "9000 watch 5");
}

#[test]
fn a_delivery_confirms_when_the_dial_to_the_keeper_has_failed() {
    let mut node = author(PLAIN);
    node.have(1, ack(own(), 1)).confirm(own(), 0, 0).until(700).end_watch(5);
    assert_eq!(node.trace(), "0 acks 1 PromptIfKeeper, 0 watch 5, 700 call 1 true");
}

#[test]
fn a_canceled_call_gets_no_answer_and_sets_no_timer() {
    let mut node = Node::joined(DeliveryConfig::builder().log_size(0).build(), None, KEEPER);
    node.publish(0).confirm(own(), 0, 1).sync();
    for call in [1, 2] {
        node.input(|replica| replica.cancel(CallId(call)));
    }
    node.reconcile(1, KEEPER).have(1, ack(own(), 1)).until(9000);
    assert_eq!((node.trace_of(&["call"]).as_str(), node.deadline()), ("", None));
}

#[test]
fn a_call_about_an_earlier_session_begins_the_watches_anew_that_do_not_acknowledge_it() {
    let (log, [older, last]) = (new_log(), [session_at(0, -9000), session_at(0, -8000)]);
    for id in [older, last] {
        log.append_message(stored(id, 0), 8000);
    }
    let mut node = Node::joined(defaults(), Some(log), KEEPER);
    let request = node.request(1);
    assert_eq!((request.own_from, request.own_end), (last.session, Some((last.session, 1))));
    node.set_neighbor(2, true).request(2);
    assert_eq!(node.confirm(last, 0, 1).trace(), "0 watch 2");
    assert_eq!(node.confirm(older, 0, 1).trace(), "0 end watch 1, 0 watch 1");
    assert_eq!(node.send(2, Update::Hello(KEEPER)).trace(), "0 end watch 2, 0 watch 2");
    assert_eq!(node.request(1).own_from, older.session);
    assert_eq!(node.hello(1, KEEPER).have(1, ack(older, 1)).trace(), "0 call 1 true");
}

#[test]
fn sync_reconciles_anew_and_waits_for_what_the_sources_name() {
    let (mut node, id) = (Node::plain(), session(2));
    node.sync().until(100).hello(1, PLAIN).have(1, offer(id, 1, 0)).synced(1);
    node.until(150).respond(1, id, 0).until(190).input(Replica::run);
    assert_eq!(node.trace(), "0 round 1, 100 want 1: 0..1, 150 message 0, 190 call 2 true");
}

#[test]
fn sync_is_false_once_nobody_would_take_a_message() {
    let mut node = Node::plain();
    node.publish(0).publish(1).sync().reconcile(1, PLAIN).have(1, ack(own(), 1));
    assert!(!node.replica.has_receipts_for_all());
    assert_eq!(node.until(9000).trace_of(&["call"]), "5000 call 2 false");
    assert!(node.publish(2).have(1, Have { confirmed: span(2, 3), ..ack(own(), 3) }).replica.has_receipts_for_all());
}

#[test]
fn sync_waits_for_the_upload_to_one_keeper() {
    for (hello, trace) in [(UPLOADING, "9000 call 2 true"), (KEEPER, "0 call 2 true")] {
        let mut node = Node::keeper();
        node.meet(2, KEEPER).sync().reconcile(1, hello.clone()).reconcile(2, hello);
        assert_eq!(node.until(9000).send(1, Update::CaughtUp).trace_of(&["call"]), trace);
    }
    let mut node = Node::keeper();
    node.publish(0).commit();
    node.meet(2, KEEPER).sync().reconcile(1, UPLOADING).reconcile(2, KEEPER);
    node.have(1, ack(own(), 1)).have(2, ack(own(), 1)).send(2, Update::CaughtUp);
    assert_eq!(node.trace_of(&["call"]), "", "that keeper was not asked");
    assert_eq!(node.send(1, Update::CaughtUp).trace_of(&["call"]), "0 call 2 true");
    let mut node = Node::joined(defaults(), Some(new_log()), PLAIN);
    node.sync().reconcile(1, Hello { sends_caught_up: true, ..PLAIN });
    assert_eq!(node.trace_of(&["call"]), "0 call 2 true");
}

#[test]
fn a_log_records_its_report_of_forgotten_sessions_by_the_clock_that_its_first_peer_accepted() {
    let mut node = Node::keeper();
    node.clock_step = 500_000;
    node.sync().until(300).reconcile(1, KEEPER);
    assert_eq!(node.log.as_ref().unwrap().coverage().lagged, None);
    let hello = Hello { forgotten: Some((session(7), 1, 2000)), ..KEEPER };
    for (now, events) in [(700, "Lagged"), (900, "")] {
        assert_eq!(node.sync().until(now).reconcile(1, hello.clone()).commit(), events);
    }
    assert_eq!(node.log.unwrap().coverage().lagged, Some(EPOCH + 10_700));
}

#[test]
fn a_conflict_in_the_present_session_is_told_once() {
    let forked = |id| Have { last: Some((0, 9)), ..ack(id, 1) };
    let mut node = author(PLAIN);
    node.have(1, ack(own(), 1)).have(1, forked(session_at(0, -1)));
    assert!(!node.replica.take_conflict() && !node.replica.conflicts_with(peer(1), &ack(own(), 1)));
    assert!(node.replica.conflicts_with(peer(1), &forked(own())));
    node.have(1, forked(own())).have(1, ack(session_at(0, -1), 1));
    assert_eq!([node.replica.take_conflict(), node.replica.take_conflict()], [true, false]);
    assert_eq!([1, 2].map(|name| node.replica.conflicts_with(peer(name), &ack(own(), 1))), [true, false]);
}

#[test]
fn a_message_of_an_earlier_session_can_be_confirmed_although_that_session_did_not_sign() {
    let (log, unsigned) = (new_log(), SessionId { signed: false, ..session_at(0, -9000) });
    log.append_message(stored(unsigned, 0), 8000);
    let mut node = Node::joined(defaults(), Some(log), KEEPER);
    assert_eq!(node.confirm(unsigned, 0, 1).have(1, ack(unsigned, 1)).trace(), "0 call 1 true");
}
