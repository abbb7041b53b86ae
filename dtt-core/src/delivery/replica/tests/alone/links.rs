//! Which peers this node watches, and when it advertises itself as a keeper.

use std::collections::BTreeSet;

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{Arrival, TaskId, Urgency, Verified, WantEnd},
    wire::v2::{
        Detached,
        replication::{Capacity, Hello, Update, Watch},
    },
};

/// The versions of this node's advertisements that a watcher gets, as times of the replica.
fn advertised(node: &mut Node, task: TaskId) -> Vec<u64> {
    let listed =
        node.frames(task).into_iter().flat_map(|it| if let Update::Keepers(it, _, _) = it { it } else { vec![] });
    listed.filter(|it| it.keeper == peer(0)).map(|it| it.version - EPOCH_MS).collect()
}

/// A keeper, and the watch of its neighbor, which has had the directory.
fn watched_keeper(neighbor: Hello) -> (Node, TaskId) {
    let mut node = Node::joined(defaults(), Some(new_log()), neighbor);
    let (task, ..) = node.serve(1, &Watch { has_log: true, ..watch() });
    assert_eq!(advertised(&mut node, task), [0]);
    (node, task)
}

#[test]
fn a_neighbors_watch_is_repeated_after_a_backoff_that_a_new_neighbor_resets() {
    let mut node = Node::plain();
    node.end_watch(1).until(4000).end_watch(1).until(40_000).end_watch(1).until(50_000);
    assert_eq!(node.trace(), "200 watch 1, 5000 watch 1, 42000 watch 1");
    node.meet(2, PLAIN).end_watch(1).meet(3, PLAIN).until(60_000);
    assert_eq!(node.trace(), "50000 watch 2, 50000 watch 3, 50200 watch 1");
}

#[test]
fn a_new_neighbor_does_not_shorten_the_backoff_of_a_dial_that_is_under_way() {
    let mut node = Node::plain();
    node.end_watch(1).until(4000).end_watch(1).until(6000).meet(2, PLAIN).end_watch(1).until(9000);
    assert_eq!(node.trace_of(&["watch 1"]), "200 watch 1, 5000 watch 1, 7500 watch 1");
}

#[test]
fn the_frames_of_a_watch_that_was_replaced_change_no_link() {
    let mut node = Node::plain();
    let old = node.watch(1);
    assert_eq!(node.end_watch(1).until(200).trace_of(&["watch"]), "200 watch 1");
    node.input(|replica| {
        replica.update(old, false, Update::Hello(PLAIN));
        replica.update(
            old,
            false,
            Update::Haves(vec![offer(session(2), 1, 0)], Default::default(), Default::default(), Default::default()),
        );
        replica.update(old, false, Update::Synced(None));
        replica.watch_ended(old);
    });
    assert_eq!((node.until(900).trace().as_str(), node.replica.session_count()), ("", 1));
}

#[test]
fn a_far_link_that_becomes_a_neighbors_begins_anew_and_ends_with_the_neighborhood() {
    let mut node = Node::keeper();
    node.serve(2, &watch());
    assert!(!node.request(2).is_neighbor);
    node.reconcile(2, PLAIN).set_neighbor(2, true).set_neighbor(2, true);
    assert!(node.request(2).is_neighbor);
    node.reconcile(2, PLAIN).until(9000).set_neighbor(2, false).until(20_000);
    assert_eq!(node.trace(), "0 watch 2, 0 end watch 2, 0 watch 2, 9000 end watch 2");
}

#[test]
fn a_far_link_stays_while_it_connects_or_has_messages_to_fetch() {
    let (mut node, id) = (Node::keeper(), session(2));
    node.serve(2, &watch());
    node.until(9000).hello(2, KEEPER).have(2, offer(id, 1, 0)).synced(2).until(18_000);
    node.respond(2, id, 0).end_want(2, WantEnd::Complete).until(30_000);
    assert_eq!(node.trace(), "0 watch 2, 9000 want 2: 0..1, 18000 message 0, 21000 end watch 2");
}

#[test]
fn a_keeper_that_leaves_is_dialed_once_more_if_it_had_more_to_say_or_to_send() {
    for (hello, is_reconciled, has_offer, is_dialed) in [
        (KEEPER, false, false, true),
        (KEEPER, true, true, true),
        (KEEPER, true, false, false),
        (PLAIN, false, true, false),
    ] {
        let mut node = Node::plain();
        node.set_neighbor(2, true).hello(2, hello);
        if has_offer {
            node.have(2, offer(session(3), 1, 0));
        }
        if is_reconciled {
            node.synced(2);
        }
        node.until(100).trace();
        assert_eq!(node.set_neighbor(2, false).trace().ends_with("100 watch 2"), is_dialed);
    }
}

#[test]
fn a_listed_keeper_that_leaves_is_dialed_if_more_than_4_entries_are_unsuspected() {
    for (listed, trace) in [(2..6, "0 end watch 2"), (2..7, "0 end watch 2, 0 watch 2"), (3..8, "0 end watch 2")] {
        let mut node = Node::plain();
        node.list(listed).meet(2, KEEPER).trace();
        assert_eq!(node.set_neighbor(2, false).trace(), trace);
    }
}

#[test]
fn a_listed_keeper_whose_offers_are_left_is_dialed_until_it_is_back() {
    for (is_listed, has_offer, is_dialed) in [(true, true, true), (false, true, false), (true, false, false)] {
        let mut node = Node::keeper();
        node.list(is_listed.then_some(2)).serve(2, &watch());
        node.reconcile(2, KEEPER);
        if has_offer {
            node.have(2, offer(session(3), 1, 90_000));
        }
        node.until(100).end_watch(2).set_neighbor(1, false).gossip(session(3), 0).until(9000).end_watch(2).trace();
        assert_eq!(node.until(20_000).trace_of(&["watch 2"]), if is_dialed { "11225 watch 2" } else { "" });
    }
}

#[test]
fn a_member_without_a_log_visits_the_keepers_after_more_than_ten_minutes_alone() {
    for (has_log, back_at, is_visited) in [(false, 601_000, false), (false, 601_001, true), (true, 601_001, false)] {
        let mut node = Node::joined(defaults(), has_log.then(new_log), KEEPER);
        node.list([5]).meet(2, KEEPER).set_neighbor(2, false).until(1000).set_neighbor(1, false).until(back_at);
        assert_eq!(node.meet(1, KEEPER).trace().contains("watch 5"), is_visited);
    }
}

#[test]
fn a_keeper_is_suspected_when_a_dial_fails_and_not_when_a_watch_ends() {
    let mut node = Node::plain();
    let (task, _, wakeups) = node.serve(9, &watch());
    let (far, ..) = node.serve(8, &Watch { is_neighbor: false, ..watch() });
    node.list([2, 3]).meet(2, KEEPER).meet(4, KEEPER);
    assert_eq!(node.addresses, [(2, vec![2]), (3, vec![3])]);
    assert_eq!(node.replica.keepers(), BTreeSet::from([2, 3, 4].map(peer)));
    let version = |keeper| node.unix_ms() + keeper;
    let (listed, suspected) = (vec![advertisement(3, version(3)), advertisement(2, version(2))], (peer(2), version(2)));
    assert_eq!([node.frames(task), node.frames(far)], [vec![Update::Keepers(listed, vec![], Vec::new())], vec![]]);

    node.end_watch(2).until(200);
    assert_eq!(node.frames(task), []);
    wakeups.0.lock().unwrap().clear();
    node.end_watch(2);
    assert_eq!(node.replica.keepers(), BTreeSet::from([3, 4].map(peer)));
    assert_eq!(*wakeups.0.lock().unwrap(), [Urgency::Immediate]);
    assert_eq!(
        [node.frames(task), node.frames(task)],
        [vec![Update::Keepers(vec![], vec![suspected], Vec::new())], vec![]]
    );
}

#[test]
fn a_keeper_advertises_itself_anew_after_12_hours_and_with_a_new_address() {
    let (mut node, task) = watched_keeper(KEEPER);
    assert_eq!(advertised(node.until(43_189_999), task), [0; 0]);
    assert_eq!(advertised(node.until(43_190_000), task), [43_200_000]);
    node.until(43_190_050).input(|replica| replica.set_address(vec![1]));
    assert_eq!(advertised(&mut node, task), [43_200_050]);
}

#[test]
fn only_a_running_keeper_with_a_reconciled_neighbor_advertises_itself() {
    let mut node = Node::alone(defaults(), Some(new_log()));
    let (task, ..) = node.serve(2, &watch());
    assert_eq!(advertised(node.reconcile(2, KEEPER).set_neighbor(1, true).hello(1, KEEPER), task), [0; 0]);
    assert_eq!(advertised(node.set_paused(true).synced(1), task), [0; 0]);
    assert_eq!(advertised(node.until(70).set_paused(false), task), [70]);

    let mut node = Node::plain();
    let (task, ..) = node.serve(2, &watch());
    assert_eq!(node.frames(task), []);
}

#[test]
fn a_keeper_refutes_a_suspicion_once_for_each_new_neighbor() {
    let (mut node, task) = watched_keeper(KEEPER);
    let suspicion = |version| Update::Keepers(vec![], vec![(peer(0), EPOCH_MS + version)], Vec::new());
    assert_eq!(advertised(node.send(1, suspicion(0)), task), [10_000]);
    assert_eq!(advertised(node.until(50).send(1, suspicion(10_000)), task), [0; 0]);
    assert_eq!(advertised(node.until(70).set_neighbor(2, true), task), [10_070]);
}

#[test]
fn a_keeper_visits_the_others_and_advertises_itself_when_it_gets_a_weaker_neighbor() {
    let own = Capacity { log_size: 256 << 20, keep_secs: 90 * 86_400, max_payload: 1 << 20 };
    let less_log = Capacity { log_size: own.log_size - 1, ..own };
    let less_payload = Capacity { max_payload: own.max_payload - 1, ..own };
    for (keeper, is_weaker) in [(Some(own), false), (Some(less_log), true), (Some(less_payload), true), (None, true)] {
        let (mut node, task) = watched_keeper(KEEPER);
        node.list([5]).until(100).set_neighbor(2, true).hello(2, Hello { keeper, ..PLAIN }).trace();
        assert_eq!(node.until(200).synced(2).trace(), if is_weaker { "200 watch 5" } else { "" });
        assert_eq!(advertised(&mut node, task), Vec::from_iter(is_weaker.then_some(10_200)));
    }
}

#[test]
fn behind_a_weaker_neighbor_each_advertisement_and_each_sync_cause_one_visit() {
    let (mut node, _) = watched_keeper(PLAIN);
    node.list([5]).reconcile(5, KEEPER).until(2000).list([5]).until(9000);
    assert_eq!(node.trace(), "0 watch 5, 5000 end watch 5");
    node.sync().reconcile(1, PLAIN).end_watch(5).until(9100).list([5]);
    assert_eq!(node.trace_of(&["watch 5"]), "9000 watch 5, 9100 watch 5");
    // The visit is due until it has succeeded.
    node.until(20_000).end_watch(5).until(30_000).reconcile(5, KEEPER).until(40_000);
    assert_eq!(node.trace_of(&["watch 5"]), "20200 watch 5, 33000 end watch 5");
}

#[test]
fn behind_a_weaker_neighbor_a_keeper_advertises_itself_a_second_after_it_has_fetched_an_old_message() {
    let detached = Some(Detached { root: [0; 32], length: 9 });
    for (neighbor, age, is_fetched, payload, advertises) in [
        (PLAIN, 701, true, None, true),
        (PLAIN, 700, true, None, false),
        (PLAIN, 701, false, None, false),
        (PLAIN, 701, true, detached, false),
        (KEEPER, 701, true, None, false),
    ] {
        let ((mut node, task), id) = (watched_keeper(neighbor), session(2));
        node.have(1, offer(id, 1, age)).until(300);
        let arrival = if is_fetched { Arrival::Response(node.want(1).0) } else { Arrival::Gossip };
        node.receive(&Verified { payload, ..node.verified(id, 0) }, arrival);
        node.until(2000).commit();
        assert_eq!(advertised(node.until(9000), task), Vec::from_iter(advertises.then_some(11_300)));
    }
}

#[test]
fn it_advertises_itself_again_when_such_a_message_is_stored_later() {
    let ((mut node, task), id) = (watched_keeper(PLAIN), session(2));
    node.have(1, offer(id, 3, 5000)).until(300).respond(1, id, 2).until(2000);
    assert_eq!(advertised(&mut node, task), [11_300]);
    for (now, number, expected) in [(2000, 0, vec![13_000]), (4000, 1, vec![15_000]), (6000, 3, vec![])] {
        node.gossip(id, number).commit();
        assert_eq!(advertised(node.until(now + 2000), task), expected);
    }
}

#[test]
fn the_directory_follows_a_step_of_the_clock() {
    for step in [-200_000_000, 2_000_000, 200_000_000] {
        let (mut node, task) = watched_keeper(KEEPER);
        node.clock_step = step;
        assert!(node.list([5]).replica.keepers().contains(&peer(5)), "{step}");
        node.frames(task);
        let (newcomer, ..) = node.serve(2, &watch());
        let [Update::Keepers(listed, _, _)] = &node.frames(newcomer)[..] else { panic!("no directory") };
        let own = listed.iter().find(|it| it.keeper == peer(0)).unwrap();
        assert!(own.version.abs_diff(node.unix_ms()) < 86_400_000, "{step}");
    }
}
