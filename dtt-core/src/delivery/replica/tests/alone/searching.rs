//! When a search begins and ends, and whom it visits.

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::Replica,
    discovery::findings::{Findings, Lookup, Origin},
    wire::v2::replication::SearchStatus::{self, Ended, Running},
};

impl Node {
    pub(super) fn find(&mut self, attempt: u64, lookup: Lookup, members: &[u8]) -> &mut Self {
        let mut findings = Findings::default();
        findings.attempt = attempt;
        findings.lookup = lookup;
        for member in members {
            findings.add(peer(*member), Origin::Dht);
        }
        self.input(|replica| replica.set_findings(&findings));
        self
    }

    fn status(&mut self) -> SearchStatus {
        self.input(|replica: &mut Replica| replica.search_status())
    }
}

/// Its search begins at the test's time 0.
fn newcomer(lookup: Lookup, members: &[u8]) -> Node {
    let mut node = Node::alone(defaults(), None);
    node.until(1000).restart_time();
    node.find(1, Lookup::Running, members).trace();
    node.find(1, lookup, members);
    node
}

#[test]
fn a_search_without_findings_ends_with_the_lookups() {
    for (lookup, has_reached_dht) in [(Lookup::Answered, true), (Lookup::Unanswered, false)] {
        let mut node = newcomer(Lookup::Running, &[0]);
        assert_eq!(node.until(300).status(), Running);
        assert_eq!(node.find(1, lookup, &[0]).until(800).trace(), "300 end search");
        assert_eq!(node.status(), Ended { age_ms: 500, has_reached_dht });
    }
}

#[test]
fn a_node_without_a_neighbor_visits_nobody_and_searches_for_5_seconds() {
    assert_eq!(newcomer(Lookup::Answered, &[2]).until(9000).trace(), "5000 end search");
}

#[test]
fn beside_another_newcomer_a_search_waits_until_each_member_has_reconciled_or_failed() {
    let mut node = newcomer(Lookup::Answered, &[1, 2, 3]);
    node.meet_current(1, PLAIN, Running);
    assert!(node.request(2).is_neighbor, "it asks for the directory");
    node.until(100).hello(2, PLAIN).answer(2, Running).until(2000).end_watch(3);
    assert_eq!(
        node.trace_of(&["watch", "search"]).replace("0 watch 3, 0 watch 2", "0 watch 2, 0 watch 3"),
        "0 watch 1, 0 watch 2, 0 watch 3, 2000 end search"
    );
}

#[test]
fn a_witness_has_ended_its_search_before_this_one_began_and_has_reached_the_dht_if_this_node_may() {
    for (lookup, age_ms, has_reached_dht, is_witness) in [
        (Lookup::Running, 101, true, true),
        (Lookup::Running, 100, true, false),
        (Lookup::Running, 101, false, false),
        (Lookup::Answered, 101, false, false),
        (Lookup::Unanswered, 101, false, true),
    ] {
        let mut node = newcomer(lookup, &[2]);
        node.until(100).meet_current(1, PLAIN, Ended { age_ms, has_reached_dht });
        let expected = if is_witness { "100 end search" } else { "100 watch 2" };
        assert_eq!(node.trace_of(&["watch 2", "search"]), expected, "{lookup:?}, {age_ms}, {has_reached_dht}");
        assert!(!is_witness || node.status() == Ended { age_ms: 0, has_reached_dht });
    }
}

#[test]
fn a_peer_that_states_no_search_is_no_witness_and_a_witness_that_is_no_neighbor_is_joined() {
    let mut node = newcomer(Lookup::Running, &[2, 3]);
    node.meet(1, KEEPER).until(100).hello(2, PLAIN).answer(2, ESTABLISHED);
    assert_eq!(node.trace_of(&["search"]), "100 end search by 2");
}

#[test]
fn another_search_begins_only_if_the_last_one_may_be_outdated() {
    use Lookup::{Answered, Unanswered};
    for (first, has_neighbor, attempt, later, begins) in [
        (Answered, true, 2, Lookup::Running, false),
        (Answered, false, 2, Lookup::Running, true),
        (Answered, false, 1, Answered, false),
        (Unanswered, true, 2, Lookup::Running, true),
        (Unanswered, true, 1, Unanswered, false),
        (Unanswered, true, 1, Answered, true),
    ] {
        let mut node = newcomer(first, &[]);
        if has_neighbor {
            node.meet_current(1, PLAIN, Running);
        }
        node.trace();
        node.find(attempt, later, &[1, 2]);
        assert_eq!(node.trace_of(&["search"]) == "0 search", begins, "{first:?}, {has_neighbor}, {attempt}, {later:?}");
    }
}

#[test]
fn a_neighbor_from_before_a_search_counts_as_reconciled() {
    let mut node = newcomer(Lookup::Unanswered, &[]);
    node.meet_current(1, PLAIN, Running).trace();
    assert_eq!(node.find(1, Lookup::Answered, &[1]).trace(), "0 search, 0 end search");
}

#[test]
fn a_pause_ends_the_search_and_a_paused_node_begins_none() {
    let mut node = newcomer(Lookup::Running, &[]);
    assert_eq!(node.until(100).set_paused(true).find(2, Lookup::Running, &[]).trace(), "100 end search");
}

#[test]
fn a_delivery_confirms_only_after_the_search() {
    let mut node = newcomer(Lookup::Running, &[]);
    node.meet_current(1, PLAIN, Running).publish(0).have(1, ack(session(0), 1)).confirm(session(0), 0, 0);
    assert!(node.replica.link_view().may_find_keeper);
    assert_eq!(node.until(700).find(1, Lookup::Answered, &[]).trace_of(&["call"]), "700 call 1 true");
    assert!(!node.replica.link_view().may_find_keeper);
}

#[test]
fn a_catch_up_waits_for_this_search_for_that_of_each_source_and_for_the_members_that_were_found() {
    for last in 0..3 {
        let mut node = newcomer(Lookup::Running, &[2]);
        node.meet_current(1, PLAIN, Running).hello(2, PLAIN).answer(2, Running).sync().until(1000);
        for step in [last + 1, last + 2, last] {
            assert_eq!(node.trace_of(&["call"]), "");
            match step % 3 {
                0 => node.find(1, Lookup::Answered, &[2]),
                // The round that waits for the peer's search began before the call.
                peer => node.answer(peer, Running).answer(peer, Running),
            };
        }
        assert_eq!(node.trace_of(&["call"]), "1000 call 2 true");
    }
}

#[test]
fn a_history_is_not_chosen_from_a_fellow_newcomer_while_the_search_runs() {
    let mut node = Node::alone(DeliveryConfig::builder().history(1).build(), None);
    node.find(1, Lookup::Running, &[]).set_neighbor(1, true).hello(1, PLAIN);
    node.have(1, offer(session_at(2, -90_000), 1, 80_000)).answer(1, SearchStatus::Running).until(900);
    node.set_neighbor(5, true).hello(5, KEEPER).have(5, offer(session_at(3, -50_000), 1, 40_000));
    assert_eq!(node.answer(5, ESTABLISHED).until(1000).trace_of(&["want"]), "900 want 5: 0..1");
}
