//! A newcomer's first seconds, and the end of its history.

use std::time::Duration;

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{Arrival, Replica, Verified, WantEnd},
    store::LogIndex,
    wire::v2::{
        Detached,
        replication::{Hello, Update},
    },
};

const EVENTS: &[&str] = &["want", "message", "replayed", "gap", "Lagged", "HistoryEnd"];

/// Its first neighbor comes at 1000, and gossip brings a message at once.
fn newcomer(history: usize) -> Node {
    let mut node = Node::alone(DeliveryConfig::builder().history(history).build(), None);
    node.until(1000).set_neighbor(1, true).gossip(session(9), 0).trace();
    node
}

fn old(author: u8, end: u64) -> Have {
    offer(session_at(author, -90_000), end, 50_000 + u64::from(author))
}

#[test]
fn messages_are_held_back_until_a_neighbor_has_reconciled_for_at_most_a_second() {
    assert_eq!(newcomer(0).until(1250).reconcile(1, PLAIN).trace(), "1250 message 0");
    assert_eq!(newcomer(0).until(5000).trace_of(EVENTS), "2000 message 0");
}

#[test]
fn with_a_history_the_limit_is_2_seconds_or_10_while_a_peer_sends_its_haves_and_then_2_more() {
    assert_eq!(newcomer(5).until(20_000).trace_of(EVENTS), "5000 message 0");
    assert_eq!(newcomer(5).hello(1, PLAIN).until(20_000).trace_of(EVENTS), "13000 message 0");
}

#[test]
fn nothing_is_held_back_beyond_half_the_buffer() {
    let mut node = Node::alone(DeliveryConfig::builder().max_payload(0).build(), None);
    node.set_neighbor(1, true).gossip_sized(session(2), 0, 2 * MIB).until(900);
    assert_eq!(node.trace_of(EVENTS), "100 message 0");
}

#[test]
fn a_history_that_is_offered_whole_is_fetched_at_once_and_precedes_new_messages() {
    let (mut node, id) = (newcomer(2), old(2, 3).id);
    assert_eq!(node.list([5]).request(1).history, 2);
    node.hello(1, PLAIN).have(1, old(2, 3)).have(1, old(3, 3)).until(1050).synced(1).until(1500);
    node.respond(1, id, 1).respond(1, id, 2).end_want(1, WantEnd::Complete);
    assert_eq!(node.trace_of(&["watch"]), "");
    assert_eq!(node.replica.history_wanted(), 0);
    assert_eq!([2, 3].map(|number| node.replica.is_replayed(&id, number)), [true, false]);
    assert_eq!([3049, 3050].map(|now| node.until(now).input(|replica| replica.is_newcomer())), [true, false]);

    let mut node = newcomer(3);
    node.hello(1, PLAIN).have(1, old(2, 3)).synced(1).until(1500);
    node.respond(1, id, 0).respond(1, id, 1).respond(1, id, 2).end_want(1, WantEnd::Complete);
    let trace = "1000 want 1: 0..3, 1500 replayed 0, 1500 replayed 1, 1500 replayed 2, 1500 HistoryEnd, 1500 message 0";
    assert_eq!(node.trace(), trace);
}

#[test]
fn a_short_history_waits_300_ms_for_a_second_neighbor_and_for_the_keepers() {
    let mut node = newcomer(5);
    node.reconcile(1, PLAIN).until(2000);
    assert_eq!(node.trace_of(EVENTS), "1300 HistoryEnd, 1300 message 0");

    let mut node = Node::alone(DeliveryConfig::builder().history(5).build(), None);
    node.until(1000).set_neighbor(1, true).trace();
    node.hello(1, PLAIN).list([5]).until(1100).have(1, old(2, 1)).synced(1).until(2000);
    node.hello(5, KEEPER).have(5, old(2, 2)).synced(5);
    assert_eq!(node.trace(), "1100 watch 5, 2000 want 5: 0..2");
}

#[test]
fn a_history_by_age_always_asks_the_keepers() {
    let mut node = Node::alone(DeliveryConfig::builder().history_age(Duration::from_secs(60)).build(), None);
    node.set_neighbor(1, true).hello(1, PLAIN).list([5]).synced(1).until(9000).reconcile(5, KEEPER);
    assert_eq!(node.trace(), "0 watch 1, 0 watch 5, 9000 HistoryEnd");
}

#[test]
fn two_more_peers_may_add_to_a_short_history_that_has_ended() {
    let mut node = newcomer(5);
    node.reconcile(1, PLAIN).until(2000).trace();
    for (name, trace) in [(2, "2000 want 2: 0..1"), (3, "2000 want 3: 0..1"), (4, "")] {
        node.set_neighbor(name, true).hello(name, PLAIN).have(name, old(name, 1)).synced(name);
        assert_eq!(node.trace_of(EVENTS), trace);
    }
}

#[test]
fn gossip_that_is_from_before_the_join_does_not_end_the_history_early() {
    let (mut node, id) = (newcomer(3), old(2, 3).id);
    node.hello(1, PLAIN).have(1, old(2, 3)).gossip(id, 1).synced(1).until(1500);
    node.respond(1, id, 0).end_want(1, WantEnd::Complete).until(2900);
    assert_eq!(node.trace_of(&["replayed", "HistoryEnd"]), "1500 replayed 0, 1500 replayed 1");
    node.until(3100).respond(1, id, 2).end_want(1, WantEnd::Complete).until(3300);
    assert_eq!(node.trace_of(&["replayed", "HistoryEnd"]), "3100 replayed 2, 3100 HistoryEnd");
}

#[test]
fn a_session_that_has_begun_gets_no_history_after_the_end_of_the_history() {
    let (mut node, id) = (newcomer(5), old(2, 1).id);
    node.hello(1, PLAIN).have(1, claim(id, 3, 50_000)).synced(1).until(2000).gossip(id, 3).trace();
    node.set_neighbor(2, true).hello(2, PLAIN).have(2, old(2, 3)).synced(2).until(9000);
    assert_eq!(node.trace_of(EVENTS), "");
}

#[test]
fn the_history_does_not_wait_for_new_messages_but_a_logs_catch_up_does() {
    let mut node = Node::alone(DeliveryConfig::builder().history_age(Duration::from_secs(60)).build(), Some(new_log()));
    let id = session(2);
    node.set_neighbor(1, true).hello(1, KEEPER).synced(1).until(100).have(1, offer(id, 1, 0)).until(1000);
    assert_eq!([node.trace_of(EVENTS), node.commit()], ["300 HistoryEnd, 400 want 1: 0..1", ""]);
    node.have(1, offer(id, 2, 0)).respond(1, id, 0).until(1100);
    assert_eq!(node.commit(), "message 0, HistoryEnd");
}

#[test]
fn a_later_keeper_becomes_a_source_of_a_catch_up_and_a_later_member_without_a_log_does_not() {
    for (hello, logged) in [(KEEPER, "message 0"), (PLAIN, "message 0, HistoryEnd")] {
        let (mut node, first) = (Node::alone(defaults(), Some(new_log())), old(2, 1));
        node.set_neighbor(1, true).hello(1, KEEPER).have(1, first.clone()).synced(1).until(500);
        node.set_neighbor(3, true).hello(3, hello).have(3, old(4, 1)).respond(1, first.id, 0).until(600).synced(3);
        assert_eq!(node.until(700).commit(), logged);
    }
}

#[test]
fn a_catch_up_waits_for_a_listed_keeper_that_is_being_dialed() {
    for (is_listed, logged) in [(true, "message 0"), (false, "message 0, HistoryEnd")] {
        let (mut node, first) = (Node::alone(defaults(), Some(new_log())), old(2, 1));
        node.set_neighbor(1, true).hello(1, KEEPER).have(1, first.clone()).synced(1).until(500);
        node.list(is_listed.then_some(3)).set_neighbor(3, true).respond(1, first.id, 0);
        assert_eq!(node.until(700).commit(), logged);
    }
}

#[test]
fn a_logs_first_catch_up_dials_every_listed_keeper() {
    for (has_log, trace) in [(true, "0 watch 1, 0 watch 5, 0 watch 6, 0 watch 7"), (false, "0 watch 1")] {
        let mut node = Node::alone(defaults(), has_log.then(new_log));
        let listed = vec![advertisement(5, EPOCH_MS), advertisement(6, EPOCH_MS)];
        node.set_neighbor(1, true)
            .hello(1, KEEPER)
            .send(1, Update::Keepers(listed, vec![(peer(6), EPOCH_MS)], Vec::new()));
        assert_eq!(node.synced(1).list([7]).until(900).trace(), trace);
    }
}

#[test]
fn a_log_that_was_away_gets_lagged_if_its_keepers_have_dropped_a_session_of_that_time() {
    let dropped = |age, hello| Hello { forgotten: Some((session(9), 1, age)), ..hello };
    for (hellos, logged, lagged) in [
        ([dropped(4999, KEEPER), KEEPER], "Lagged, HistoryEnd", 20),
        ([dropped(5000, KEEPER), KEEPER], "HistoryEnd", -5000),
        ([dropped(4999, PLAIN), KEEPER], "HistoryEnd", -5000),
        ([dropped(4999, PLAIN), PLAIN], "Lagged, HistoryEnd", 20),
    ] {
        let log = new_log();
        log.note_start(EPOCH - 9000);
        log.note_lag(EPOCH - 5000);
        let mut node = Node::alone(defaults(), Some(log.clone()));
        node.set_neighbor(1, true).set_neighbor(2, true).until(20);
        assert_eq!(node.request(1).horizon_ms, 609_020);
        for (name, hello) in (1..).zip(hellos) {
            let forgotten = hello.forgotten.map(|(id, end, age)| (id, end, age + 20));
            node.reconcile(name, Hello { forgotten, ..hello });
        }
        assert_eq!((node.commit().as_str(), log.coverage().lagged), (logged, Some(EPOCH + lagged)));
    }
}

#[test]
fn a_dropped_session_counts_as_missed_if_only_its_successor_has_named_it() {
    let (dropped, later) = (session_at(2, 1000), session_at(2, 2000));
    for (has_have, trace) in [(false, "5000 Lagged"), (true, "")] {
        let mut node = Node::joined(defaults(), Some(new_log()), PLAIN);
        node.until(5000).have(1, Have { previous: Some((dropped.session, 1)), ..claim(later, 1, 3000) });
        if has_have {
            node.have(1, claim(dropped, 1, 4000));
        }
        node.meet(3, Hello { forgotten: Some((dropped, 1, 4000)), ..PLAIN });
        assert_eq!(node.trace_of(&["Lagged"]), trace);
    }
}

#[test]
fn a_watch_that_has_ended_still_reports_a_dropped_session() {
    let mut node = Node::plain();
    node.until(5000).set_neighbor(3, true).request(3);
    node.end_watch(3).send(3, Update::Hello(Hello { forgotten: Some((session(2), 1, 4000)), ..PLAIN }));
    assert_eq!(node.trace_of(&["Lagged"]), "5000 Lagged");
}

#[test]
fn only_a_keeper_that_stops_while_it_reconciles_makes_a_history_partial() {
    for (hello, is_reconciled, trace) in [
        (KEEPER, false, "1300 Lagged, 1300 HistoryEnd"),
        (KEEPER, true, "1200 HistoryEnd"),
        (PLAIN, false, "1300 HistoryEnd"),
    ] {
        let mut node = newcomer(5);
        node.set_neighbor(2, true).hello(2, hello);
        if is_reconciled {
            node.synced(2).end_watch(2).until(1200);
        }
        node.reconcile(1, PLAIN).end_watch(2).until(2000);
        assert_eq!(node.trace_of(&["Lagged", "HistoryEnd"]), trace);
    }
}

#[test]
fn the_first_message_waits_only_while_the_first_neighbor_may_show_that_its_session_was_used() {
    let mut node = Node::alone(defaults(), None);
    assert!(!node.replica.awaits_first_index());
    assert!(node.set_neighbor(1, true).replica.awaits_first_index());
    assert!(!node.publish(0).replica.awaits_first_index());
    assert!(!Node::plain().replica.awaits_first_index());
}

#[test]
fn a_later_neighbor_adds_no_session_to_the_history_that_the_index_has_dropped() {
    let (mut node, first) =
        (Node::alone(DeliveryConfig::builder().history(10).log_size(0).build(), None), offer(session(2), 1, 3_600_000));
    node.set_neighbor(1, true).hello(1, PLAIN).have(1, first.clone()).synced(1).until(5000);
    node.respond(1, first.id, 0).end_want(1, WantEnd::Complete).until(10_000);
    assert_eq!(node.trace().matches("replayed 0").count(), 1);
    for start in 0..9300 {
        node.gossip(session_at(4, start), 0).have(1, claim(session_at(4, start), 1, 0));
    }
    node.until(20_000).trace();
    node.set_neighbor(3, true).hello(3, PLAIN).have(3, offer(first.id, 1, 3_620_000)).synced(3).until(30_000);
    assert_eq!(node.trace_of(&["want"]), "");
}

#[test]
fn a_history_waits_for_a_watch_that_is_renewed_before_it_is_selected() {
    let mut node = newcomer(5);
    node.hello(1, PLAIN).have(1, old(2, 1)).synced(1).input(Replica::reconcile_again);
    node.until(3500).hello(1, PLAIN).have(1, old(2, 1)).synced(1);
    assert_eq!(node.trace_of(&["HistoryEnd"]), "");
    node.respond(1, old(2, 1).id, 0).end_want(1, WantEnd::Complete);
    assert_eq!(node.trace_of(&["replayed", "HistoryEnd"]), "3500 replayed 0, 3500 HistoryEnd");
}

#[test]
fn a_log_keeps_the_age_of_a_last_message_that_it_has_declined() {
    let mut node = Node::keeper();
    let id = session(2);
    node.have(1, offer(id, 1, 0)).gossip(id, 0).until(5000);
    let payload = Some(Detached { root: [0; 32], length: 1 << 30 });
    node.receive(&Verified { payload, ..node.verified(id, 1) }, Arrival::Gossip);
    node.commit();
    assert_eq!(node.replica.store().logged(&id, |it| it.annex.timeline.time_of(1)), Some(EPOCH + 15_000));
}
