//! The scheduler: when it requests what, from whom, and when it gives a gap up.

use std::time::Duration;

use super::{fixtures::*, node::*};
use crate::{
    base::congestion::LinkState,
    delivery::replica::{Arrival, Departure, Verified, WantEnd},
    store::LogIndex,
    wire::v2::{
        Detached,
        replication::{Fetcher, Hello, Route, Update},
    },
};

const FETCHES: &[&str] = &["want", "message", "replayed", "gap"];

fn waiting(seconds: u64) -> DeliveryConfig {
    DeliveryConfig::builder().gap_wait(Duration::from_secs(seconds)).build()
}

/// Its buffer has 4 MiB.
fn with_small_buffer() -> Node {
    Node::joined(DeliveryConfig::builder().max_payload(0).build(), None, PLAIN)
}

#[test]
fn gossip_gets_300_ms_and_then_one_request_is_open_at_a_time() {
    let (mut node, id) = (Node::plain(), session(2));
    node.meet(3, PLAIN).restart_time();
    node.have(1, offer(id, 2, 0)).until(200).have(1, offer(id, 3, 0)).until(400).have(3, offer(id, 4, 0));
    node.until(9000).respond(1, id, 0).respond(1, id, 1).respond(1, id, 2).end_want(1, WantEnd::Complete).until(9500);
    assert_eq!(node.trace(), "300 want 1: 0..3, 9000 message 0, 9000 message 1, 9000 message 2, 9000 want 3: 3..4");
}

#[test]
fn the_tail_of_a_session_that_gossip_brings_gets_2_seconds() {
    let (mut node, id) = (Node::plain(), session(2));
    node.gossip(id, 0).until(100).gossip(id, 2).have(1, offer(id, 5, 0)).until(500);
    node.respond(1, id, 1).end_want(1, WantEnd::Complete).until(3000);
    assert_eq!(node.trace(), "0 message 0, 400 want 1: 1..2, 500 message 1, 500 message 2, 2100 want 1: 3..5");
}

#[test]
fn what_a_peer_had_before_the_two_met_is_requested_at_once_unless_gossip_has_just_brought_the_session() {
    for (met_at, trace) in [(300, "2000 want 3: 1..2"), (301, "301 want 3: 1..2")] {
        let (mut node, id) = (Node::plain(), session(2));
        node.gossip(id, 0).until(met_at).set_neighbor(3, true).hello(3, PLAIN).have(3, offer(id, 2, 0)).until(3000);
        assert_eq!(node.trace_of(&["want"]), trace);
    }
}

#[test]
fn a_newcomer_leaves_new_messages_to_gossip_for_300_ms() {
    let (mut node, id) = (Node::alone(defaults(), None), session(2));
    node.set_neighbor(1, true).until(50).hello(1, PLAIN);
    node.have(1, Have { marks: vec![(1, 1000), (2, 0)], ..offer(id, 2, 0) }).until(70).synced(1);
    node.respond(1, id, 0).end_want(1, WantEnd::Complete).until(1000);
    assert_eq!(node.trace(), "0 watch 1, 70 want 1: 0..1, 70 replayed 0, 370 want 1: 1..2");
}

#[test]
fn the_author_and_the_keepers_are_asked_after_a_second_or_a_quarter_of_the_gap_wait() {
    for (seconds, trace) in [(5, "1000 watch 2, 5000 gap 0..1"), (2, "500 watch 2, 2000 gap 0..1")] {
        let mut node = Node::joined(waiting(seconds), None, PLAIN);
        node.have(1, claim(session(2), 1, 0)).until(20_000);
        assert_eq!(node.trace(), trace);
    }
    let mut node = Node::plain();
    node.list([3]).have(1, claim(session(2), 1, 0)).until(1000).reconcile(3, KEEPER).until(20_000);
    // The link stays for at least 3 s after the gap has last needed it.
    assert_eq!(node.trace_of(&["watch 3", "gap"]), "1000 watch 3, 5000 gap 0..1, 9000 end watch 3");
}

#[test]
fn at_most_16_authors_are_dialed_at_once() {
    let mut node = Node::plain();
    for author in 2..=17 {
        node.have(1, claim(session(author), 1, 0));
    }
    node.until(4000).have(1, claim(session_at(18, 1), 1, 0)).until(7999);
    assert_eq!(node.trace().matches("watch").count(), 16);
    assert_eq!(node.until(8000).trace(), "8000 watch 18");
}

/// A route outlasts its end by its own duration, up to 15 s.
#[test]
fn a_gap_waits_while_a_neighbor_has_a_route_but_at_most_15_minutes() {
    let id = session(2);
    let route = Route { fetcher: Fetcher { lacks_log: true, id: peer(1) }, hops: 0 };
    for (route_ends_at, seconds) in [(3_000, 10..=11), (60_000, 79..=80), (2_000_000, 904..=905)] {
        let mut node = Node::plain();
        node.have(1, claim(id, 1, 0)).send(1, Update::Routes(vec![(id, route)], false));
        node.until(route_ends_at).send(1, Update::Routes(Vec::new(), false)).until(route_ends_at + 25_000);
        let trace = node.trace_of(&["gap"]);
        let gap_at: u64 = trace.strip_suffix(" gap 0..1").unwrap().parse().unwrap();
        assert!(seconds.contains(&(gap_at / 1000)), "{trace}");
    }
}

#[test]
fn a_gap_ends_where_a_credible_offer_begins() {
    let (mut node, id) = (Node::plain(), session(2));
    node.have(1, Have { held: span(2, 3), ..claim(id, 3, 0) }).until(20_000);
    assert_eq!(node.trace_of(FETCHES), "300 want 1: 2..3, 5000 gap 0..2");
}

#[test]
fn a_gap_waits_for_a_link_that_has_not_answered_but_at_most_the_gap_wait_after_the_last_offer() {
    for (answers, trace) in [(true, "9000 gap 0..1"), (false, "13000 gap 0..1")] {
        let (mut node, id) = (Node::plain(), session(2));
        node.have(1, offer(id, 1, 0)).until(8000).end_want(1, WantEnd::Complete).until(9000);
        if answers {
            node.reconcile(2, PLAIN);
        }
        assert_eq!(node.until(20_000).trace_of(&["gap"]), trace);
    }
}

#[test]
fn a_gap_waits_while_the_haves_of_a_peer_are_not_read() {
    let mut node = Node::plain();
    node.have(1, claim(session(2), 1, 0)).until(1000).reconcile(2, PLAIN);
    node.meet(3, PLAIN).have(3, offer(session(2), 1, 0)).until(8000);
    node.send(
        1,
        Update::Haves(
            (0..2047).map(|number| offer(job(number), 1, 0)).collect(),
            Default::default(),
            Default::default(),
            Default::default(),
        ),
    );
    assert!(node.replica.takes_haves(&peer(1)));
    node.have(1, offer(job(2047), 1, 0)).end_want(3, WantEnd::Complete).reconcile(2, PLAIN);
    assert_eq!([1, 3, 9].map(|name| node.replica.takes_haves(&peer(name))), [false, true, true]);
    assert_eq!(node.until(8200).trace_of(&["gap"]), "");
    assert_eq!(node.have(1, claim(job(0), 1, 0)).trace_of(&["gap"]), "8200 gap 0..1");
}

#[test]
fn an_isolated_node_keeps_a_mere_claim_and_gives_up_what_holds_a_message_up() {
    let mut node = Node::plain();
    node.have(1, claim(session(2), 7, 0)).have(1, claim(session(3), 2, 0)).gossip(session(3), 1);
    node.set_neighbor(1, false).until(20_000).meet(4, PLAIN);
    assert_eq!(node.trace_of(FETCHES), "5000 gap 0..1, 5000 message 1, 20000 gap 0..7");
}

#[test]
fn a_newcomer_waits_only_a_second_for_what_precedes_its_first_reconciliation() {
    let id = session_at(2, -9000);
    for (marks, is_owed) in [(vec![(2, 2500), (3, 0)], false), (vec![(1, 2500), (2, 200), (3, 0)], true)] {
        let mut node = Node::alone(defaults(), None);
        node.set_neighbor(1, true).until(500).hello(1, PLAIN).trace();
        node.have(1, Have { marks, ..claim(id, 3, 0) }).synced(1).gossip(id, 2);
        assert_eq!(node.until(1700).trace(), if is_owed { "1500 watch 2" } else { "1500 message 2" });
        if is_owed {
            assert_eq!(node.reconcile(2, PLAIN).trace(), "1700 gap 1..2, 1700 message 2");
        }
    }
}

#[test]
fn a_message_without_a_have_waits_for_the_gap_wait() {
    let id = session_at(2, -9000);
    let mut node = Node::plain();
    node.gossip(id, 3).until(1000).end_watch(2).until(6000);
    assert_eq!(node.trace(), "1000 watch 2, 1200 watch 2, 5000 message 3");
}

#[test]
fn a_message_without_a_have_waits_for_the_index_of_its_author_or_of_the_only_neighbor() {
    for (newcomer, has_other_neighbor, waits) in [(2, true, true), (3, false, true), (3, true, false)] {
        let mut node = Node::plain();
        node.set_neighbor(newcomer, true).set_neighbor(1, has_other_neighbor).gossip(session(2), 1);
        assert_eq!(node.until(20_000).trace_of(&["message", "replayed"]).is_empty(), waits, "{newcomer}");
    }
}

#[test]
fn a_log_waits_24_gap_waits_for_an_author_that_may_return_with_its_log() {
    let unordered = DeliveryConfig::builder().in_order(false).build();
    for (config, has_log, neighbor, author_has_log, trace) in [
        (defaults(), true, KEEPER, None, "120000 gap 0..1"),
        (defaults(), true, KEEPER, Some(false), "5000 gap 0..1"),
        (defaults(), true, PLAIN, None, "5000 gap 0..1"),
        (defaults(), true, PLAIN, Some(true), "120000 gap 0..1"),
        (defaults(), false, KEEPER, Some(true), "5000 gap 0..1"),
        (unordered, true, KEEPER, Some(true), "5000 gap 0..1"),
    ] {
        let mut node = Node::joined(config, has_log.then(new_log), neighbor);
        node.have(1, Have { author_has_log, ..claim(session(2), 1, 0) }).until(130_000);
        assert_eq!(node.trace_of(&["gap"]), trace);
    }
}

#[test]
fn among_members_without_a_log_that_wait_covers_only_authors_that_have_published_since_the_join() {
    for (neighbor, age, is_over) in [(PLAIN, 10_000, true), (PLAIN, 9999, false), (KEEPER, 10_000, false)] {
        let (mut node, id) = (Node::joined(defaults(), Some(new_log()), neighbor), session(2));
        node.have(1, Have { author_has_log: Some(true), held: span(1, 2), ..claim(id, 2, age) });
        node.until(300).respond(1, id, 1).until(6000);
        assert_eq!(node.commit(), if is_over { "gap 0..1, message 1" } else { "" });
    }
}

/// Two messages that an author with a log has published an hour ago, and that the peer has yet to get.
fn old_claim(id: SessionId) -> Have {
    Have { author_has_log: Some(true), held: span(0, 0), ..claim(id, 2, 3_600_000) }
}

#[test]
fn that_wait_counts_from_the_end_of_an_upload() {
    let (mut node, id) = (Node::keeper(), session(2));
    node.meet(2, PLAIN).have(2, Have { held: span(0, 2), settled: 2, ..old_claim(id) });
    node.until(300).respond(2, id, 0).until(1000).lose(2, Departure::Dead);
    node.until(120_900);
    assert_eq!(node.commit(), "message 0");
    node.until(130_000);
    assert_eq!(node.commit(), "gap 1..2");
}

#[test]
fn that_wait_counts_from_the_news_of_a_keeper_that_waits_too_and_not_from_its_echo() {
    for (first_source, is_over) in [(1, false), (3, true)] {
        let (mut node, id) = (Node::keeper(), session(2));
        let second_message = Have { held: span(1, 2), ..old_claim(id) };
        node.meet(3, PLAIN).have(first_source, second_message);
        node.until(300).respond(first_source, id, 1).have(1, old_claim(id)).until(20_000);
        assert_eq!(node.commit(), if is_over { "gap 0..1, message 1" } else { "" });
    }
}

#[test]
fn that_wait_ends_when_the_author_has_reconciled_or_another_keeper_has_gone_on() {
    let id = session(2);
    let mut node = Node::keeper();
    node.have(1, claim(id, 2, 0)).until(9000).reconcile(2, KEEPER);
    assert_eq!(node.trace_of(&["gap"]), "9000 gap 0..2");

    let mut node = Node::keeper();
    let settled = |settled| Have { author_has_log: Some(true), settled, ..claim(id, 2, 0) };
    node.meet(3, PLAIN).have(3, settled(2)).have(1, settled(1)).until(9000).have(1, settled(2));
    assert_eq!(node.trace_of(&["gap"]), "9000 gap 0..2");
}

/// Member 1 passes on how often the link of an author has become congested or has recovered.
fn hear_of_link(node: &mut Node, have: Have, changes: u64) {
    let link = crate::wire::v2::replication::AuthorLink(changes);
    node.send(1, Update::Haves(vec![have], Default::default(), Default::default(), vec![link]));
}

#[test]
fn only_the_newest_word_of_an_author_about_its_link_counts() {
    for (words, trace) in [([1, 2], "5000 gap 0..1"), ([2, 1], "5000 gap 0..1"), ([3, 2], "120000 gap 0..1")] {
        let mut node = Node::plain();
        for changes in words {
            hear_of_link(&mut node, claim(session(2), 1, 0), changes);
        }
        assert_eq!(node.until(130_000).trace_of(&["gap"]), trace);
    }
}

#[test]
fn an_author_goes_on_from_a_greater_count_of_its_earlier_run_once() {
    let cases = [(true, [4, 0], 5), (true, [5, 0], 5), (false, [5, 0], 6), (true, [1, 0], 1), (true, [4, 6], 5)];
    for (is_congested, heard, stated) in cases {
        let mut node = Node::plain();
        node.input(|replica| replica.set_own_link(LinkState { is_congested, ..LinkState::default() }));
        let (watcher, ..) = node.publish(0).serve(1, &watch());
        let mut frames = node.frames(watcher);
        for changes in heard {
            hear_of_link(&mut node, claim(session(0), 1, 0), changes);
        }
        frames.extend(node.until(1000).frames(watcher));

        let links = frames.into_iter().flat_map(|it| if let Update::Haves(.., links) = it { links } else { vec![] });
        assert_eq!(links.map(|link| link.0).max(), Some(stated));
    }
}

#[test]
fn every_node_waits_24_gap_waits_for_a_weak_author_until_that_author_has_reconciled() {
    for (answers_at, trace) in [(9000, "9000 gap 0..1"), (130_000, "120000 gap 0..1")] {
        let mut node = Node::plain();
        hear_of_link(&mut node, claim(session(2), 1, 0), 1);
        node.until(answers_at).reconcile(2, PLAIN).until(140_000);
        assert_eq!(node.trace_of(&["gap"]), trace);
    }
}

#[test]
fn a_weak_author_is_awaited_for_its_earlier_session_too_and_no_other_author_is() {
    for (weak, trace) in [(session_at(2, 9), "120000 gap 0..1"), (session_at(3, 9), "5000 gap 0..1")] {
        let mut node = Node::plain();
        node.have(1, claim(session_at(2, 1), 1, 0));
        hear_of_link(&mut node, claim(weak, 1, 0), 1);
        assert!(node.until(130_000).trace_of(&["gap"]).starts_with(trace));
    }
}

#[test]
fn a_fruitless_request_is_repeated_after_a_backoff_with_more_time_and_three_end_the_offer() {
    let mut node = Node::plain();
    node.have(1, offer(session(2), 1, 0));
    for (at, timeout) in [(1000, 1500), (2000, 3000), (7000, 6000)] {
        assert_eq!(node.until(at).want(1).2, Duration::from_millis(timeout));
        node.end_want(1, WantEnd::Failed);
    }
    node.reconcile(2, PLAIN);
    assert_eq!(node.trace_of(FETCHES), "300 want 1: 0..1, 1150 want 1: 0..1, 2300 want 1: 0..1, 7000 gap 0..1");
}

#[test]
fn on_a_weak_link_only_failures_with_the_longest_timeout_discredit_an_offer() {
    for (is_weak, failures) in [(false, 3), (true, 8)] {
        let mut node = Node::plain();
        node.input(|replica| replica.set_own_link(LinkState { is_weak, ..LinkState::default() }));
        node.have(1, offer(session(2), 1, 0));
        for failure in 1..=failures {
            assert_eq!(node.until(failure * 10_000).trace_of(&["gap"]), "");
            node.end_want(1, WantEnd::Failed);
        }
        node.until(failures * 10_000 + 2000).reconcile(2, PLAIN);
        assert!(node.until(100_000).trace_of(&["gap"]).ends_with("gap 0..1"));
    }
}

#[test]
fn a_slow_response_is_no_fault_and_progress_clears_the_faults() {
    let (mut node, id) = (Node::plain(), session(2));
    node.have(1, offer(id, 2, 0)).until(1000).end_want(1, WantEnd::Failed).until(2000).trace();
    node.end_want(1, WantEnd::Slow).end_want(1, WantEnd::Failed).until(3000);
    node.end_want(1, WantEnd::Resumable).end_want(1, WantEnd::Failed).until(4000);
    node.respond(1, id, 7).end_want(1, WantEnd::Failed).until(5000);
    assert_eq!(
        node.trace(),
        "2000 want 1: 0..2, 2300 want 1: 0..2, 3000 want 1: 0..2, 3150 want 1: 0..2, 4300 want 1: 0..2"
    );
    node.respond(1, id, 0).end_want(1, WantEnd::Failed).end_want(1, WantEnd::Failed).until(5500);
    assert_eq!(node.trace(), "5000 message 0, 5000 want 1: 1..2, 5150 want 1: 1..2");
}

#[test]
fn a_keeper_is_asked_again_after_a_doubling_backoff_and_another_member_only_after_a_new_offer() {
    let (mut node, id) = (Node::joined(waiting(60), None, KEEPER), session(2));
    node.have(1, offer(id, 1, 0));
    for at in [1000, 3000, 6000] {
        node.until(at).end_want(1, WantEnd::Complete);
    }
    let trace = "300 want 1: 0..1, 2000 want 1: 0..1, 5000 want 1: 0..1, 10000 want 1: 0..1";
    assert_eq!(node.until(20_000).trace_of(FETCHES), trace);

    let mut node = Node::joined(waiting(60), None, PLAIN);
    node.have(1, offer(id, 1, 0)).until(1000).end_want(1, WantEnd::Complete).have(1, offer(id, 1, 0)).until(9000);
    node.have(1, claim(id, 1, 0)).have(1, offer(id, 1, 0));
    assert_eq!(node.trace_of(FETCHES), "300 want 1: 0..1, 9000 want 1: 0..1");
}

#[test]
fn the_first_missing_number_is_requested_first_and_from_a_keeper_or_a_neighbor() {
    let id = session(2);
    for (hello, first, trace) in [(KEEPER, 0, "300 want 3: 0..2"), (KEEPER, 1, "300 want 1: 0..2")] {
        let mut node = Node::plain();
        node.meet(3, hello).have(1, offer(id, 2, 0)).have(3, Have { held: span(first, 2), ..offer(id, 2, 0) });
        assert_eq!(node.until(900).trace_of(FETCHES), trace);
    }
    // Each of the two is the far one once, so that the order of their ids decides nothing.
    for (near, far) in [(2, 3), (3, 2)] {
        let (mut node, id) = (Node::plain(), session(far));
        node.meet(near, PLAIN).have(1, claim(id, 1, 0)).until(1000).reconcile(far, PLAIN);
        node.have(1, claim(id, 1, 0))
            .until(1000)
            .have(far, offer(session(4), 1, 0))
            .have(near, offer(session(4), 1, 0));
        assert_eq!(node.until(1300).trace_of(FETCHES), format!("1300 want {near}: 0..1"));
    }
}

#[test]
fn a_long_catch_up_stays_with_one_peer_until_that_peer_fails() {
    let (mut node, first, second) = (Node::plain(), session(2), session_at(4, 1));
    node.meet(3, KEEPER)
        .have(1, offer(first, 1, 0))
        .until(500)
        .have(1, offer(second, 2, 0))
        .have(3, offer(second, 2, 0));
    node.until(1000).respond(1, first, 0).end_want(1, WantEnd::Complete).until(2000).end_want(1, WantEnd::Failed);
    assert_eq!(node.trace_of(&["want"]), "300 want 1: 0..1, 1000 want 1: 0..2, 2000 want 3: 0..2");
}

#[test]
fn live_subscribers_get_recent_messages_from_the_own_log_before_a_peer_is_asked() {
    let (log, id) = (new_log(), session(2));
    log.append_message(stored(id, 0), 1000);
    log.commit();
    let mut node = Node::alone(defaults(), Some(log));
    node.set_neighbor(1, true).hello(1, KEEPER).have(1, offer(id, 1, 1000)).synced(1).respond(0, id, 0);
    assert_eq!(node.trace(), "0 watch 1, 0 want 0: 0..1, 0 replayed 0");
}

#[test]
fn one_want_has_at_most_128_sessions_and_256_ranges() {
    for (sessions, parts, expected) in [(129, 1, [(128, 128), (1, 1)]), (5, 60, [(5, 256), (1, 44)])] {
        let mut node = Node::plain();
        let have = |number| Have { held: evens(parts), ..offer(job(number), 2 * parts, 0) };
        node.send(
            1,
            Update::Haves(
                (0..sessions).map(have).collect(),
                Default::default(),
                Default::default(),
                Default::default(),
            ),
        )
        .until(300);
        for (sessions, ranges) in expected {
            let wanted = &node.want(1).1;
            assert_eq!((wanted.len(), wanted.values().map(Ranges::parts).sum::<usize>()), (sessions, ranges));
            node.end_want(1, WantEnd::Complete).until(450);
        }
    }
}

#[test]
fn a_full_buffer_ends_the_wait_for_a_gap_that_nobody_offers() {
    let (mut node, id) = (with_small_buffer(), session(2));
    node.have(1, claim(session(3), 7, 0)).have(1, claim(id, 3, 0)).gossip_sized(id, 1, 3 * MIB).until(500);
    node.gossip_sized(id, 2, MIB).until(900);
    assert_eq!(node.trace(), "600 gap 0..1, 600 message 1, 600 message 2");
}

#[test]
fn beyond_half_the_buffer_only_what_has_its_turn_is_requested_until_there_is_room() {
    let (mut node, id, other) = (with_small_buffer(), session(2), session(3));
    node.have(1, claim(id, 2, 0)).gossip_sized(id, 1, 2 * MIB);
    node.have(1, Have { held: span(2, 3), ..offer(other, 3, 0) }).until(700).gossip(id, 0).until(900);
    assert_eq!(node.trace(), "700 message 0, 700 message 1, 800 want 1: 2..3");
}

#[test]
fn a_response_that_does_not_fit_is_canceled_only_after_it_has_brought_something() {
    let (mut node, id, other) = (with_small_buffer(), session(2), session(3));
    node.have(1, offer(other, 4, 0)).until(300).have(1, claim(id, 2, 0)).gossip_sized(id, 1, 2 * MIB);
    node.respond(1, other, 2).until(400).respond(1, other, 0).until(500).respond(1, other, 3);
    assert_eq!(node.trace(), "300 want 1: 0..4, 400 message 0, 500 end want 1");
    assert_eq!(node.replica.counts().held_back, 1);
}

#[test]
fn a_payload_is_fetched_up_to_the_limit_and_reported_beyond_it() {
    let (mut node, id) = (Node::plain(), session(2));
    let detached = |node: &Node, number, length| Verified {
        payload: Some(Detached { root: [0; 32], length: length as u64 }),
        ..node.verified(id, number)
    };
    assert!(node.receive(&detached(&node, 0, MIB), Arrival::Gossip));
    assert!(node.receive(&detached(&node, 1, MIB + 1), Arrival::Gossip));
    let whole = detached(&node, 0, MIB).complete(zeros(MIB));
    assert_eq!((whole.message.content.len(), whole.payload), (MIB, None));
    assert!(node.until(50).receive(&whole, Arrival::Payload));
    assert_eq!(node.trace(), "50 message 0, 50 gap 1..2");
    let counts = node.replica.counts();
    assert_eq!([counts.missed, counts.memory_bytes], [1, whole.message.envelope.len() as u64 + 128]);
}

#[test]
fn after_a_payload_has_failed_only_keepers_that_were_not_asked_count_at_once() {
    for (hello, source, trace) in [(PLAIN, 1, ""), (KEEPER, 1, "3000 want 3: 0..1"), (KEEPER, 3, "4000 want 3: 0..1")] {
        let (mut node, id) = (Node::plain(), session(2));
        let payload = Some(Detached { root: [0; 32], length: 9 });
        node.meet(3, hello);
        node.receive(&Verified { payload, ..node.verified(id, 0) }, Arrival::Gossip);
        node.have(1, offer(id, 1, 0)).have(3, offer(id, 1, 0)).until(3000);
        node.input(|replica| replica.payload_failed(id, 0, peer(source)));
        assert_eq!(node.until(4500).trace_of(FETCHES), trace);
    }
}

#[test]
fn a_distant_peer_whose_payload_has_failed_is_not_asked_again() {
    let (mut node, id) = (Node::plain(), session(2));
    node.have(1, claim(id, 1, 0)).until(1000).hello(2, PLAIN).have(2, offer(id, 1, 1000)).synced(2);
    let detached = Verified { payload: Some(Detached { root: [0; 32], length: 9 }), ..node.verified(id, 0) };
    node.receive(&detached, Arrival::Response(node.want(2).0));
    node.end_want(2, WantEnd::Complete).until(11_000);
    node.input(|replica| replica.payload_failed(id, 0, peer(2)));
    let trace = node.until(30_000).trace();
    assert_eq!(trace, "1000 watch 2, 1000 want 2: 0..1, 11000 gap 0..1, 15000 end watch 2");
}

#[test]
fn a_gossiped_message_with_a_timestamp_within_900_seconds_is_delivered_whatever_a_have_has_said() {
    for (age, trace) in [(0, "0 message 0"), (900_000, "0 replayed 0"), (900_001, "")] {
        let (mut node, id) = (Node::plain(), session(2));
        node.have(1, claim(id, 1, 900_000));
        node.receive(&Verified { sent_ms: node.unix_ms() - age, ..node.verified(id, 0) }, Arrival::Gossip);
        assert_eq!(node.trace(), trace);
    }
}

#[test]
fn a_node_takes_no_message_of_its_own_session_and_no_have_of_an_unsigned_one() {
    let mut node = Node::plain();
    assert!(!node.receive(&node.verified(session(0), 0), Arrival::Gossip));
    node.have(1, offer(session(0), 1, 0)).have(1, offer(SessionId { signed: false, ..session(2) }, 1, 0));
    assert_eq!((node.until(9000).trace().as_str(), node.replica.session_count()), ("", 0));
}

#[test]
fn a_paused_node_requests_nothing_dials_nobody_and_gives_nothing_up() {
    let mut node = Node::plain();
    node.have(1, offer(session(2), 1, 0)).have(1, claim(session(3), 2, 0)).until(1000).trace();
    node.set_paused(true).until(20_000).gossip(session(4), 1);
    assert_eq!((node.trace().as_str(), node.deadline() > Some(21_000)), ("1000 end want 1, 1000 end watch 3", true));
    node.set_paused(false).until(30_000);
    assert_eq!(node.trace_of(&["want", "gap 0..2"]), "20000 want 1: 0..1, 25000 gap 0..2");
}

#[test]
fn after_a_pause_gaps_wait_30_seconds_for_a_neighbor() {
    for (has_neighbor, trace) in [(false, "36000 gap 0..1"), (true, "14000 gap 0..1")] {
        let (mut node, id) = (Node::plain(), session(2));
        node.have(1, claim(id, 2, 0)).gossip(id, 1).set_paused(true).set_neighbor(1, false);
        node.until(1000).set_paused(false).until(9000);
        if has_neighbor {
            node.meet(1, PLAIN);
        }
        assert_eq!(node.until(50_000).trace_of(&["gap"]), trace);
    }
}

#[test]
fn a_node_that_has_stood_still_for_more_than_a_second_begins_its_waits_anew() {
    for (wakes_at, trace) in [(2000, "5000 gap 0..1"), (2001, "7001 gap 0..1")] {
        let mut node = Node::plain();
        node.have(1, claim(session(2), 1, 0)).until(500).freeze_until(wakes_at).until(20_000);
        assert_eq!(node.trace_of(&["gap"]), trace);
    }
}

#[test]
fn a_log_whose_disk_fails_takes_nothing_beyond_its_capacity_and_fetches_the_rest_when_the_disk_recovers() {
    let (mut node, id) = (Node::keeper(), session(2));
    let log = node.log.clone().unwrap();
    log.set_failing(true);
    node.have(1, Have { author_has_log: Some(false), ..offer(id, 9, 0) });
    let taken = (0..9).filter(|number| node.receive(&node.verified(id, *number), Arrival::Gossip)).count();
    node.until(9500);
    assert_eq!((taken, node.trace_of(&["want"]).as_str()), (9, ""));
    assert_eq!(node.replica.store().holes(&id, 9), crate::base::ranges::Ranges::of(8, 9));

    log.set_failing(false);
    node.input(|replica| replica.log_changed());
    // The node's own memory still has the message.
    assert_eq!(node.until(10_000).trace_of(&["want"]), "9600 want 0: 8..9");
}

#[test]
fn delivery_goes_on_by_itself_when_a_slow_neighbor_is_no_longer_waited_for() {
    let (mut node, id) = (Node::plain(), session(2));
    node.have(1, claim(id, 4, 0));
    for number in 0..4 {
        let mut verified = node.verified(id, number);
        verified.message.envelope = [&verified.message.envelope[..], &zeros(6 * MIB)].concat().into();
        node.receive(&verified, Arrival::Gossip);
    }
    assert_eq!(node.until(9000).trace(), "0 message 0, 0 message 1, 0 message 2, 4000 message 3");
}

#[test]
fn a_peer_that_has_dropped_an_unknown_session_from_after_the_join_causes_lagged_once() {
    let mut node = Node::plain();
    node.have(1, claim(session(2), 2, 90_000));
    for (name, forgotten, trace) in [
        (3, (session(9), 1, 10_000), ""),
        (4, (session(2), 2, 0), ""),
        (5, (session(2), 3, 9999), "0 Lagged"),
        (6, (session(2), 3, 0), ""),
        (7, (session(9), 1, 0), "0 Lagged"),
    ] {
        assert_eq!(node.meet(name, Hello { forgotten: Some(forgotten), ..PLAIN }).trace_of(&["Lagged"]), trace);
    }
}

#[test]
fn a_restarted_log_waits_only_a_second_for_an_old_message_that_it_has_and_cannot_read() {
    let (log, id) = (new_log(), session(2));
    for number in [1, 2] {
        log.append_message(stored(id, number), 1000);
    }
    log.commit();
    let mut node = Node::alone(defaults(), Some(log));
    node.meet(1, PLAIN).until(1000).reconcile(2, PLAIN).until(6000);
    node.respond(0, id, 2).end_want(0, WantEnd::Complete).until(20_000);
    assert_eq!(node.trace_of(&["replayed", "gap"]), "7000 replayed 2");
}

#[test]
fn a_message_that_waits_behind_a_gap_causes_no_run_before_the_next_step() {
    let (mut node, id) = (Node::plain(), session(2));
    node.have(1, claim(id, 2, 0)).gossip(id, 1).until(400);
    assert_eq!(node.deadline(), Some(1000));
}
