//! What this node tells its watchers and its driver.

use std::{collections::BTreeMap, sync::Arc};

use super::{fixtures::*, node::*};
use crate::{
    SlowMembers,
    delivery::replica::{Arrival, Replica, Urgency, Verified},
    gossip::Flow,
    store::{LogIndex, Stored},
    wire::v2::{
        Detached,
        replication::{Capacity, Update, Watch},
    },
};

fn authors(haves: Vec<Have>) -> Vec<u8> {
    let mut names: Vec<u8> = haves.iter().map(|have| name_of(&have.id.author)).collect();
    names.sort_unstable();
    names
}

fn taken(wakeups: &Wakeups) -> Vec<Urgency> {
    std::mem::take(&mut wakeups.0.lock().unwrap())
}

#[test]
fn a_watch_selects_recent_sessions_the_history_its_own_ones_and_for_a_log_all_that_are_held_or_awaited() {
    let log = new_log();
    log.note_start(EPOCH);
    log.append_message(stored(session(4), 0), 90_000);
    let mut node = Node::joined(defaults(), Some(log), KEEPER);
    node.have(1, offer(session(2), 1, 60_000)).have(1, claim(session(5), 1, 90_000));
    for (author, age) in [(3, 60_001), (9, 90_000)] {
        node.have(1, Have { settled: 1, ..claim(session(author), 1, age) });
    }
    node.gossip(session(6), 1);
    for (watch, expected) in [
        (watch(), vec![2]),
        (Watch { history: 2, ..watch() }, vec![2, 4]),
        (Watch { own_from: EPOCH_MS, ..watch() }, vec![2, 9]),
        (Watch { own_from: EPOCH_MS + 1, ..watch() }, vec![2]),
        (Watch { has_log: true, ..watch() }, vec![2, 4, 5]),
    ] {
        let (task, ..) = node.serve(9, &watch);
        assert_eq!(authors(node.haves(task)), expected, "{watch:?}");
    }
    let (task, ..) = node.serve(9, &Watch { own_from: 0, ..watch() });
    node.haves(task);
    node.have(1, claim(session(9), 2, 90_000)).have(1, claim(session(3), 2, 90_000));
    assert_eq!(authors(node.haves(task)), [9]);
}

#[test]
fn two_indexes_have_the_same_digest_if_they_know_and_lack_the_same() {
    let digest = |has_log: bool, have: Have, has_message: bool| {
        let mut node = Node::joined(defaults(), has_log.then(new_log), PLAIN);
        if has_message {
            node.gossip(session(2), 0);
        }
        node.have(1, have).gossip(session(3 + u8::from(has_message)), 1).request(1).digest
    };
    let measured = claim(session(2), 1, 0);
    let estimated = Have { is_measured: false, ..measured.clone() };
    let base = digest(false, measured.clone(), false);
    let others = [digest(false, claim(session(2), 2, 0), false), digest(false, measured.clone(), true)];
    assert!(base.is_some() && !others.contains(&base) && base != digest(false, estimated.clone(), false));
    assert_eq!([digest(true, measured, false), digest(true, estimated, false)], [base; 2]);
    assert_eq!(Node::plain().gossip(session(2), 1).request(1).digest, None);
}

#[test]
fn a_frame_has_at_most_40_haves() {
    let mut node = Node::plain();
    node.send(
        1,
        Update::Haves(
            (0..41).map(|number| claim(job(number), 1, 0)).collect(),
            Default::default(),
            Default::default(),
            Default::default(),
        ),
    );
    let (task, ..) = node.serve(9, &watch());
    for expected in [(40, true), (1, false)] {
        let Some((Update::Haves(haves, ..), has_more)) = node.replica.next_update(task) else { panic!("no Haves") };
        assert_eq!((haves.len(), has_more), expected);
    }
}

#[test]
fn a_watcher_gets_only_new_marks_unless_measured_ones_have_replaced_them() {
    let (mut node, id) = (Node::plain(), session(2));
    let (task, ..) = node.serve(9, &watch());
    let marks = [(1, 40), (2, 30), (3, 20), (4, 10)];
    for (known, is_measured, first_sent) in [(2, false, 0), (3, false, 1), (3, true, 0), (4, true, 2)] {
        node.have(1, Have { marks: marks[..known].to_vec(), is_measured, ..claim(id, 1, 0) });
        assert_eq!(node.haves(task)[0].marks, marks[first_sent..known]);
    }
}

#[test]
fn a_watcher_is_woken_once_for_a_batch_and_at_once_for_a_new_session() {
    let (mut node, id) = (Node::plain(), session(2));
    let (task, _, wakeups) = node.serve(9, &watch());
    node.have(1, claim(id, 1, 0)).have(1, claim(id, 2, 0)).have(1, claim(session(3), 1, 90_000));
    assert_eq!(taken(&wakeups), [Urgency::Immediate]);
    node.haves(task);
    node.have(1, claim(id, 3, 0)).have(1, claim(id, 4, 0));
    assert_eq!(taken(&wakeups), [Urgency::Batched]);
}

#[test]
fn a_new_watch_replaces_the_peers_earlier_one() {
    let mut node = Node::plain();
    let (old, _, wakeups) = node.serve(9, &watch());
    let (new, ..) = node.serve(9, &watch());
    node.replica.remove_watcher(old);
    assert_eq!([old, new].map(|task| node.replica.is_watched_by(task)), [false, true]);
    node.replica.remove_watcher(new);
    assert_eq!((node.replica.is_watched_by(new), taken(&wakeups)), (false, vec![Urgency::Immediate]));
}

#[test]
fn only_the_author_gets_the_older_pages_of_acknowledgments() {
    let (log, id) = (new_log(), session(2));
    for number in 0..130 {
        log.append_message(stored(id, 2 * number), 0);
    }
    let mut node = Node::joined(defaults(), Some(log), KEEPER);
    let page = |first: u64| evens(first + 64).without(&evens(first));
    for (name, pages) in [(9, vec![page(66)]), (2, vec![page(0), page(64), page(66)])] {
        let (task, ..) = node.serve(name, &watch());
        assert_eq!(node.haves(task).into_iter().map(|have| have.confirmed).collect::<Vec<_>>(), pages);
    }
}

#[test]
fn a_have_for_one_message_comes_only_if_it_confirms_that_message() {
    let (log, id) = (log_of(2), session(2));
    let mut node = Node::joined(defaults(), Some(log), KEEPER);
    node.have(1, claim(id, 4, 0)).gossip(id, 0).gossip(id, 1).gossip(id, 2).commit();
    let have = node.replica.confirming(&id, 1).unwrap();
    assert_eq!([have.confirmed, have.trimmed], [span(1, 2), span(0, 1)]);
    assert_eq!(node.gossip(id, 3).replica.confirming(&id, 3), None);
}

#[test]
fn a_keeper_says_its_limits_and_watches_up_to_64_peers_back() {
    let mut node = Node::keeper();
    assert_eq!(
        node.serve(2, &watch()).1.keeper,
        Some(Capacity { log_size: 256 << 20, keep_secs: 90 * 86_400, max_payload: 1 << 20 })
    );
    assert_eq!(node.trace(), "0 watch 2");
    node.serve(1, &watch());
    node.end_watch(2).serve(2, &watch());
    assert_eq!(node.trace(), "0 watch 2", "a peer that was out of reach is back");
    for number in 0..70 {
        node.input(|replica| replica.add_watcher(job(number).author, &watch(), Arc::new(Wakeups::default())));
    }
    // The link to peer 2 counts too, and that to the neighbor does not.
    assert_eq!(node.trace().matches("watch").count(), 63);
    node.end_watch(2).serve(2, &watch());
    assert_eq!(node.trace(), "0 watch 2");

    let job = DeliveryConfig::builder().publish_only(true).build();
    for mut node in [Node::plain(), Node::joined(job, Some(new_log()), KEEPER)] {
        let hello = node.serve(2, &Watch { own_end: Some((0, 1)), ..watch() }).1;
        assert_eq!((hello, node.trace().as_str()), (PLAIN, ""));
    }
}

#[test]
fn a_keeper_tells_an_author_when_it_has_written_all_up_to_the_end_that_the_author_named() {
    let (mut node, [first, second, later]) = (Node::keeper(), [1, 2, 3].map(|start| session_at(2, start)));
    let (task, hello, wakeups) = node.serve(2, &Watch { own_end: Some((second.session, 1)), ..watch() });
    let is_told = |node: &mut Node| node.frames(task).contains(&Update::CaughtUp);
    assert!(hello.sends_caught_up && !is_told(&mut node));
    node.hello(2, KEEPER)
        .have(2, offer(first, 2, 0))
        .have(2, offer(second, 2, 0))
        .have(2, offer(later, 1, 0))
        .synced(2);
    node.gossip(first, 0).commit();
    assert!(!is_told(&mut node));
    node.gossip(first, 1).commit();
    assert!(!is_told(&mut node));
    node.gossip(second, 0).until(200);
    assert!(!is_told(&mut node), "the disk does not have it yet");
    node.log.as_ref().unwrap().commit();
    node.gossip(second, 1).gossip(later, 0);
    taken(&wakeups);
    node.input(Replica::log_changed);
    assert_eq!(taken(&wakeups), [Urgency::Immediate]);
    assert!(matches!(node.replica.next_update(task), Some((Update::Haves(..), true))));
    assert_eq!([is_told(&mut node), is_told(&mut node)], [true, false]);
}

#[test]
fn that_includes_every_message_of_the_authors_earlier_sessions() {
    let (mut node, earlier) = (Node::keeper(), session_at(2, -1));
    let (task, ..) = node.serve(2, &Watch { own_end: Some((EPOCH_MS, 1)), ..watch() });
    node.hello(2, KEEPER).have(2, offer(earlier, 2, 0)).synced(2);
    for (number, is_told) in [(0, false), (1, true)] {
        node.gossip(earlier, number).commit();
        assert_eq!(node.frames(task).contains(&Update::CaughtUp), is_told);
    }
}

#[test]
fn a_closing_node_waits_for_its_peers_only_within_3_seconds_of_a_message() {
    for (now, is_verified, expected) in [(2999, true, vec![1, 9]), (3000, true, vec![]), (0, false, vec![])] {
        let mut node = Node::plain();
        let (task, _, wakeups) = node.serve(9, &watch());
        node.meet(4, PLAIN).end_watch(4).have(1, claim(session(2), 1, 0));
        if is_verified {
            node.gossip(session(2), 0);
        }
        node.until(now);
        taken(&wakeups);
        assert_eq!(node.input(Replica::close), expected.into_iter().map(peer).collect());
        assert_eq!((node.replica.is_watched_by(task), taken(&wakeups)), (false, vec![Urgency::Immediate]));
    }
}

#[test]
fn a_have_carries_an_address_of_up_to_512_bytes() {
    let mut node = Node::plain();
    node.input(|replica| replica.set_address(vec![1]));
    assert_eq!(node.publish(0).replica.address_of(&peer(0)), Some(vec![1]));
    for length in [512, 513] {
        node.input(|replica| replica.set_address(vec![2; length]));
        assert_eq!(node.replica.address_of(&peer(0)), Some(vec![2; 512]));
    }
}

#[test]
fn the_driver_is_woken_for_an_action_an_output_or_an_earlier_deadline() {
    let mut node = Node::plain();
    assert_eq!((node.apply(|_| ()).1, node.deadline()), (false, None));
    let mut wakes = |id, number| {
        let verified = node.verified(id, number);
        node.apply(|replica| replica.receive(&verified, Arrival::Gossip)).1
    };
    assert_eq!([wakes(session(2), 1), wakes(session(2), 2), wakes(session(3), 0)], [true, false, true]);
    assert_eq!(node.deadline(), Some(100));
    node.apply(|replica| replica.set_address(vec![]));
    assert!(node.apply(Replica::reconcile_again).1);
}

#[test]
fn a_message_to_neighbors_is_delivered_without_a_have() {
    let mut node = Node::plain();
    let verified = Verified { is_for_neighbors: true, ..node.verified(session(2), 4) };
    assert_eq!([0; 2].map(|_| node.receive(&verified, Arrival::Gossip)), [true, false]);
    assert_eq!(node.until(9000).trace(), "0 message 4");
}

#[test]
fn flow_control_covers_the_neighbors_that_send_haves_if_there_is_a_cache() {
    let mut node = Node::plain();
    node.have(1, claim(session(2), 1, 0)).until(1000).reconcile(2, PLAIN);
    assert_eq!(node.flows, [(1, Flow::Buffered)]);
    assert_eq!(Node::joined(DeliveryConfig::builder().log_size(0).build(), None, PLAIN).flows, []);
}

#[test]
fn an_author_retains_its_messages_for_a_neighbor_until_the_neighbor_has_settled_them() {
    let config = DeliveryConfig::builder().slow_members(SlowMembers::Skip).build();
    let (mut node, id) = (Node::joined(config, None, PLAIN), session(0));
    let detached = Detached { root: [3; 32], length: 9 };
    let small = Stored::new(&envelope(id, 0, true, &detached.to_bytes()), &zeros(9), false);
    let large = Stored { envelope: zeros(6 * MIB), ..stored(id, 1) };
    let total = (small.size() + large.size() + 256) as u64;
    node.meet(2, PLAIN);
    for (number, message) in (0..).zip([small, large]) {
        assert!(node.replica.may_publish() && node.replica.is_fetched() == (number > 0));
        node.input(|replica| replica.publish(id, number, message));
    }
    assert!(!node.replica.may_publish() && node.replica.is_fetched());
    assert_eq!(node.replica.retained_payload(&detached), Some(zeros(9)));
    for (name, held) in [(1, span(0, 2)), (9, span(0, 1))] {
        let (task, ..) = node.serve(name, &watch());
        assert_eq!(node.haves(task)[0].held, held);
    }
    node.have(2, ack(id, 2));
    assert!(node.replica.may_publish());
    let messages = node.replica.read_backlog(&peer(1), &mut BTreeMap::from([(id, span(0, 9))]));
    assert_eq!((messages.len(), node.replica.carried_bytes()), (2, total));
    node.set_neighbor(1, false);
    assert_eq!(node.replica.read_backlog(&peer(1), &mut BTreeMap::from([(id, span(0, 9))])), []);
}

#[test]
fn a_have_for_one_message_has_at_most_64_trimmed_and_declined_ranges() {
    let (log, id) = (log_of(1), session(2));
    for number in 0..70 {
        log.append_message(stored(id, 2 * number), 0);
        log.decline(&id, 2 * number + 1);
    }
    let have = Node::joined(defaults(), Some(log), KEEPER).replica.confirming(&id, 138).unwrap();
    assert_eq!([have.trimmed.parts(), have.declined.parts()], [64; 2]);
}
