//! Which sources a catch-up waits for, on messages and on values, and how calls share rounds.

use std::collections::BTreeSet;

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{CallId, Demand, Departure, OpenLink, Purpose, Replica, Stamp, WantEnd, io::Replayed},
    store::LogIndex,
    wire::v2::replication::{Hello, SearchStatus, Update},
};

const UPLOADING: Hello = Hello { sends_caught_up: true, ..KEEPER };

/// Its neighbor 1 is of the present release.
fn member_with(delivery: DeliveryConfig, has_log: bool, neighbor: Hello) -> Node {
    let mut node = Node::alone(delivery, has_log.then(new_log));
    node.meet_current(1, neighbor, ESTABLISHED).until(10_000).restart_time();
    node
}

fn member() -> Node {
    member_with(defaults(), false, PLAIN)
}

impl Node {
    fn done(&mut self, name: u8) -> &mut Self {
        self.answer(name, ESTABLISHED)
    }

    /// The call has the number 3.
    fn catch_up_values(&mut self, purpose: Purpose) -> Stamp {
        self.input(|replica| replica.catch_up_values(CallId(3), purpose))
    }

    fn link(&mut self, name: u8) -> Option<OpenLink> {
        self.replica.link_view().links.into_iter().find(|link| link.peer == peer(name))
    }

    fn values_done(&mut self, name: u8, round: Stamp) -> &mut Self {
        let generation = self.link(name).unwrap().generation;
        self.input(|replica| replica.values_reconciled(peer(name), generation, round, Default::default()));
        self
    }

    fn demand(&mut self, demand: Demand) -> &mut Self {
        self.input(|replica| replica.set_demand(demand));
        self
    }
}

#[test]
fn calls_share_the_next_round_and_none_takes_a_round_that_began_before_it() {
    let mut node = member();
    node.sync_as(2).until(10).sync_as(3).sync_as(4).until(50).done(1).until(90).done(1).until(200).done(1);
    assert_eq!(node.trace(), "0 round 1, 50 call 2 true, 50 round 1, 90 call 3 true, 90 call 4 true");
}

#[test]
fn a_canceled_call_changes_nothing_for_another() {
    let mut node = member();
    node.sync_as(2).sync_as(3).input(|replica| replica.cancel(CallId(3)));
    assert_eq!(node.until(50).done(1).trace(), "0 round 1, 50 call 2 true");
}

#[test]
fn a_listed_keeper_is_waited_for_until_it_has_answered_or_failed() {
    for (is_suspected, responds, expected) in
        [(false, true, 900), (false, false, 700), (true, false, 700), (true, true, 900)]
    {
        let mut node = member();
        let suspicion = Vec::from_iter(is_suspected.then_some((peer(5), node.unix_ms() + 5)));
        node.list([5]).send(1, Update::Keepers(Vec::new(), suspicion, Vec::new())).sync();
        if responds {
            node.hello(5, KEEPER).until(100).done(1).until(900).done(5);
        } else {
            node.until(100).done(1).until(700).end_watch(5);
        }
        assert_eq!(node.trace_of(&["call"]), format!("{expected} call 2 true"), "{is_suspected}, {responds}");
    }
}

#[test]
fn each_call_gives_a_suspected_keeper_one_second_although_another_keeper_answers() {
    for other in [PLAIN, KEEPER] {
        let mut node = member();
        let suspicion = vec![(peer(5), node.unix_ms() + 5)];
        node.meet_current(2, other, ESTABLISHED).list([5]).send(1, Update::Keepers(Vec::new(), suspicion, Vec::new()));

        node.sync().done(1).done(2).until(1500).end_watch(5).sync_as(4).done(1).done(2).until(3000);
        assert_eq!(node.trace_of(&["call"]), "1000 call 2 true, 2500 call 4 true");
    }
}

#[test]
fn a_failure_from_before_the_call_excuses_no_neighbor_and_neither_does_the_end_of_a_reconciled_watch() {
    for has_reconciled in [false, true] {
        let mut node = member();
        if has_reconciled {
            node.meet_current(2, PLAIN, ESTABLISHED).sync().end_watch(2);
        } else {
            node.set_neighbor(2, true).end_watch(2).sync();
        }
        assert_eq!(node.done(1).until(500).end_watch(2).trace_of(&["call"]), "500 call 2 true");
    }
}

#[test]
fn the_loss_of_the_only_keeper_fails_the_calls_that_had_begun_and_holds_up_a_later_one_for_a_second() {
    let mut node = member();
    let stamp = node.list([5]).meet_current(5, KEEPER, ESTABLISHED).catch_up_values(Purpose::Read);
    node.sync().done(1).values_done(1, stamp).until(400).lose(5, Departure::Dead);
    assert_eq!(node.until(1400).trace_of(&["call"]), "1000 call 2 false");
    assert_eq!(node.until(1500).sync_as(4).done(1).until(2800).trace_of(&["call"]), "2500 call 4 true");
    node.until(2900).hello(5, KEEPER).done(5).values_done(5, stamp);
    assert_eq!(node.trace_of(&["call"]), "2900 call 3 true");
}

#[test]
fn another_keeper_stands_in_for_one_that_is_lost() {
    let mut node = member_with(defaults(), false, KEEPER);
    node.meet_current(5, KEEPER, ESTABLISHED).sync().done(1).until(400).lose(5, Departure::Dead);
    assert_eq!(node.trace_of(&["call"]), "400 call 2 true");
}

#[test]
fn an_evicted_neighbor_answers_on_its_old_watch_and_is_no_source_of_a_later_call() {
    let mut node = member();
    node.meet_current(2, PLAIN, ESTABLISHED).until(9000).restart_time();
    node.sync().done(1).lose(2, Departure::Evicted).until(100).sync_as(4).done(1).until(300).done(2);
    assert_eq!(node.trace_of(&["call", "watch"]), "100 call 4 true, 300 call 2 true, 300 end watch 2");
}

#[test]
fn a_neighbor_that_may_be_alive_is_a_source_until_a_dial_fails() {
    for (departure, at) in [(Departure::Disconnected, 300), (Departure::Left, 0), (Departure::Dead, 0)] {
        let mut node = member();
        node.meet_current(2, PLAIN, ESTABLISHED).sync().done(1).lose(2, departure).until(300).end_watch(2);
        assert_eq!(node.trace_of(&["call"]), format!("{at} call 2 true"), "{departure:?}");
    }
}

#[test]
fn the_first_catch_up_on_values_dials_the_keepers_only_if_the_program_reads_values() {
    let mut node = member();
    assert_eq!(node.list([5]).replica.link_view().replayed, Replayed::All);
    assert_ne!(node.values_done(1, 1).replica.link_view().replayed, Replayed::All);
    assert_eq!(node.trace(), "");

    let mut node = member();
    node.list([5]).input(Replica::observe_values);
    assert_eq!(node.values_done(1, 1).replica.link_view().replayed, Replayed::All);
    assert_ne!(node.hello(5, KEEPER).done(5).values_done(5, 1).replica.link_view().replayed, Replayed::All);
}

#[test]
fn a_neighbor_that_comes_after_the_first_answer_is_waited_for_only_as_a_keeper() {
    for (hello, expected) in [(PLAIN, "100 call 2 true"), (KEEPER, "300 call 2 true")] {
        let mut node = member();
        node.sync().set_neighbor(2, true).done(1).set_neighbor(3, true).hello(3, hello);
        node.until(100).hello(2, PLAIN).done(2).until(300).done(3);
        assert_eq!(node.trace_of(&["call"]), expected);
    }
}

#[test]
fn a_member_that_is_watched_only_for_a_gap_is_no_source() {
    let mut node = member();
    node.demand(Demand { writers: [peer(2)].into(), ..Demand::default() }).hello(2, PLAIN).sync().done(2);
    assert_eq!(node.until(100).done(1).trace_of(&["call", "round"]), "0 round 1, 100 call 2 true");
}

#[test]
fn a_keeper_that_reconciles_while_messages_are_fetched_adds_its_own() {
    let mut node = member();
    node.sync().have(1, offer(session(2), 1, 0)).done(1).until(400);
    node.set_neighbor(5, true).hello(5, KEEPER).have(5, offer(session(3), 1, 0)).done(5);
    node.respond(1, session(2), 0).until(900).respond(5, session(3), 0).until(1000);
    assert_eq!(node.trace_of(&["call"]), "1000 call 2 true");
}

#[test]
fn one_of_the_required_keepers_has_to_answer_unless_this_node_is_one() {
    let requiring = |names: [u8; 2]| {
        let keepers = names.map(|name| iroh_base::EndpointId::from_bytes(&peer(name)).unwrap());
        member_with(DeliveryConfig::builder().keepers(keepers.to_vec()).build(), false, KEEPER)
    };
    let mut node = requiring([5, 6]);
    node.sync().done(1).until(100).hello(6, PLAIN).done(6).end_watch(5).until(900).hello(5, KEEPER).done(5);
    assert_eq!(node.trace_of(&["call"]), "900 call 2 true");
    let stamp = node.catch_up_values(Purpose::Sync);
    assert_eq!(node.values_done(1, stamp).until(1000).values_done(5, stamp).trace_of(&["call"]), "1000 call 3 true");
    assert_eq!(requiring([0, 5]).sync().done(1).trace(), "0 round 1, 0 call 2 true");
}

#[test]
fn sync_is_false_if_every_keeper_breaks_off_its_upload() {
    for (has_other, expected) in [(false, "100 call 2 false"), (true, "200 call 2 true")] {
        let mut node = member_with(defaults(), true, PLAIN);
        node.meet_current(2, UPLOADING, ESTABLISHED);
        if has_other {
            node.meet_current(3, UPLOADING, ESTABLISHED).sync().done(3);
        } else {
            node.sync();
        }
        node.done(1).done(2).until(100).set_neighbor(2, false).until(200);
        if has_other {
            node.send(3, Update::CaughtUp);
        }
        assert_eq!(node.trace_of(&["call"]), expected);
        if !has_other {
            assert_eq!(node.sync().done(1).trace_of(&["call"]), "200 call 2 true", "the next call has no such keeper");
        }
    }
}

#[test]
fn an_upload_counts_only_if_its_keeper_has_answered_since_the_call() {
    let mut node = member_with(defaults(), true, UPLOADING);
    node.send(1, Update::CaughtUp).sync().end_watch(1).until(200).hello(1, UPLOADING).done(1);
    assert_eq!(node.until(700).send(1, Update::CaughtUp).trace_of(&["call"]), "700 call 2 true");
}

#[test]
fn sync_asks_for_the_receipts_of_an_earlier_key_by_a_digest_without_its_session() {
    let (log, earlier) = (new_log(), session_at(7, -9000));
    log.publish(stored(earlier, 0));
    commit(&log);
    let mut node = Node::alone(defaults(), Some(log));
    // The node reads the message from its own log for its live subscribers.
    node.meet_current(1, KEEPER, ESTABLISHED).respond(0, earlier, 0).end_want(0, WantEnd::Complete).restart_time();
    assert_eq!(node.request(1).digest, None, "the statistics need the receipt even without a call");
    assert_eq!(node.sync().request(1).digest, None);
    node.hello(1, KEEPER).done(1).until(100).have(1, ack(earlier, 1));
    assert_eq!(node.trace(), "0 end watch 1, 0 watch 1, 100 call 2 true");
    assert_eq!(node.sync().trace(), "100 round 1");

    // Once the receipt is there, nothing needs the session to be left out.
    node.done(1).commit();
    assert!(node.set_neighbor(2, true).request(2).digest.is_some());
}

#[test]
fn sync_asks_again_for_the_receipts_of_own_messages_that_the_log_had_lost() {
    let (mut node, earlier) = (member_with(defaults(), true, KEEPER), session_at(0, -9000));
    node.have(1, ack(earlier, 1)).until(500).respond(1, earlier, 0).end_want(1, WantEnd::Complete).commit();
    node.until(1000).trace();
    node.sync().hello(1, KEEPER).have(1, ack(earlier, 1)).done(1);
    assert_eq!(node.trace(), "1000 end watch 1, 1000 watch 1, 1000 call 2 true");
}

#[test]
fn a_log_asks_for_the_sessions_since_its_start() {
    let log = new_log();
    log.note_start(EPOCH - 9_000_000);
    log.note_lag(EPOCH - 1000);
    let mut node = Node::alone(defaults(), Some(log));
    assert_eq!(node.set_neighbor(1, true).request(1).horizon_ms, 9_600_000);
}

#[test]
fn values_have_the_sources_of_messages_and_begin_no_round_of_messages() {
    let mut node = member();
    node.list([5]);
    let stamp = node.catch_up_values(Purpose::Read);
    node.values_done(1, stamp).until(100).values_done(5, stamp).hello(5, KEEPER).answer(5, SearchStatus::Running);
    assert_eq!(node.until(200).done(5).trace(), "0 watch 5, 100 round 5, 200 call 3 true");
    let later = node.catch_up_values(Purpose::Read);
    node.values_done(1, later).values_done(5, stamp).until(300).values_done(5, later);
    assert_eq!(node.trace(), "300 call 3 true");
}

#[test]
fn a_keeper_that_breaks_off_its_first_round_of_values_makes_the_catch_up_partial() {
    for (purpose, expected) in [(Purpose::Sync, "200 call 3 false"), (Purpose::Read, "900 call 3 true")] {
        let mut node = member();
        let stamp = node.list([5]).catch_up_values(purpose);
        let generation = node.values_done(1, stamp).hello(5, KEEPER).done(5).link(5).unwrap().generation;
        for _ in 0..2 {
            node.input(|replica| replica.values_watch_ended(peer(5), generation));
        }
        assert_eq!((node.link(5), node.trace().as_str()), (None, "0 watch 5, 0 end watch 5"));
        node.input(|replica| replica.values_reconciled(peer(5), generation, stamp, Default::default()));
        node.until(200).end_watch(5).until(900).hello(5, KEEPER).done(5).values_done(5, stamp);
        assert_eq!(node.trace_of(&["call"]), expected);
    }
}

#[test]
fn the_watch_of_values_outlasts_a_reconciled_watch_of_messages_but_not_a_failed_one() {
    let mut node = member();
    let generation = node.link(1).unwrap().generation;
    assert_eq!(node.end_watch(1).link(1).map(|link| link.generation), Some(generation));
    assert_eq!(node.until(200).end_watch(1).link(1), None);
}

#[test]
fn the_end_of_both_watches_is_one_failure_and_breaks_off_a_keepers_first_round_of_values() {
    let mut node = member();
    let stamp = node.meet_current(5, KEEPER, ESTABLISHED).catch_up_values(Purpose::Sync);
    let generation = node.values_done(1, stamp).link(5).unwrap().generation;
    node.end_watch(5).input(|replica| replica.values_watch_ended(peer(5), generation));
    assert_eq!(node.link(5), None);
    assert_eq!(node.until(300).end_watch(5).trace_of(&["call"]), "300 call 3 false");
}

#[test]
fn a_paused_node_catches_up_on_values_with_its_neighbors_alone() {
    let mut node = member();
    let stamp = node.list([5]).catch_up_values(Purpose::Read);
    node.set_paused(true).values_done(1, stamp);
    assert_eq!((node.trace_of(&["call"]).as_str(), node.link(5)), ("0 call 3 true", None));
}

#[test]
fn the_links_that_the_values_demand_stay_open_until_the_demand_ends() {
    let writers = BTreeSet::from([peer(5)]);
    for (demand, is_needed) in
        [(Demand { awaits_keepers: true, ..Demand::default() }, true), (Demand { writers, ..Demand::default() }, false)]
    {
        let mut node = member();
        assert!(node.list([5]).replica.link_view().may_find_keeper, "the keeper was not tried");
        assert!(node.demand(demand).replica.link_view().may_find_keeper, "it is being dialed");
        let view = node.hello(5, KEEPER).done(5).until(60_000).replica.link_view();
        let link = node.link(5).unwrap();
        assert_eq!(
            (view.may_find_keeper, link.is_listed, link.is_neighbor, link.is_needed),
            (false, true, false, is_needed)
        );
        assert_eq!(node.demand(Demand::default()).until(70_000).link(5), None);
    }
}

#[test]
fn a_reader_that_closes_before_the_authors_have_has_come_confirms_the_message() {
    let mut node = member();
    let (task, ..) = node.serve(2, &watch());
    node.gossip(session(2), 0).input(Replica::close);
    assert_eq!(Vec::from_iter(node.haves(task).into_iter().map(|have| have.confirmed)), [span(0, 1)]);
}
