//! The scheduler: whom it asks for a payload, and when it ends the download.

use std::time::Duration;

use super::{fixtures::*, node::*};
use crate::{
    base::congestion::{Congestion, LinkState},
    delivery::replica::{Arrival, Download, Progress, Share, Stop, Verified},
    wire::v2::{Detached, replication::Have},
};

/// Neighbor 1 has forwarded the envelope of a message of member 2.
fn begin(node: &mut Node, number: u64) -> Download {
    let id = session(2);
    let payload = Some(Detached { root: [0; 32], length: 9 });
    node.receive(&Verified { payload, ..node.verified(id, number) }, Arrival::Gossip);
    Download { id, number, source: peer(1), has_author_left: false, is_online: true, silent_for: None }
}

fn has_dropped() -> Have {
    Have { settled: 1, ..claim(session(2), 1, 0) }
}

/// The last second at which a download without any piece goes on. `None` if it outlasts 400 s.
fn patience(node: &mut Node, download: &Download, mut progress: Progress) -> Option<i64> {
    (0..400).find_map(|second| {
        progress.idle = Duration::from_secs(second as u64);
        let plan = node.until(second * 1000).input(|replica| replica.plan_download(download, &progress));
        (plan == Err(Stop::Failed)).then_some(second - 1)
    })
}

#[test]
fn holders_and_neighbors_that_may_be_downloading_are_asked_and_distant_ones_after_a_second() {
    let mut node = Node::plain();
    let download = begin(&mut node, 0);
    let held = offer(download.id, 1, 0);
    node.meet(3, PLAIN).have(3, held.clone()).meet(4, PLAIN).have(4, has_dropped()).meet(5, PLAIN);
    let plan = |node: &mut Node, idle| {
        let progress = Progress { idle: Duration::from_millis(idle), ..Progress::default() };
        let providers = node.input(|replica| replica.plan_download(&download, &progress)).unwrap();
        [1, 2, 3, 4, 5].map(|name| providers.iter().find(|it| it.peer == peer(name)).map(|it| it.is_holder))
    };
    for now in [0, 500, 1000] {
        assert_eq!(plan(node.until(now), 1001), [Some(false), None, Some(true), None, Some(false)]);
    }
    assert!(!node.until(1001).trace().contains("watch 2"), "only a second of silence causes a dial");
    plan(&mut node, 1001);
    node.until(1200).hello(2, PLAIN).have(2, held).synced(2);
    assert_eq!([1000, 1001].map(|idle| plan(&mut node, idle)[1]), [None, Some(true)]);
}

/// An offer may be a superset, so a peer can go on offering a message that it has declined.
#[test]
fn a_congested_author_is_spared_only_while_a_holder_on_a_clear_path_has_not_refused_the_payload() {
    for (refused, share) in [(vec![], Share::None), (vec![peer(1)], Share::One)] {
        let mut node = Node::plain();
        let download = begin(node.meet(2, PLAIN), 0);
        node.have(1, offer(download.id, 1, 0)).until(5000).input(|replica| {
            replica.set_own_link(LinkState { is_fast: true, ..LinkState::default() });
            replica.note_path(&peer(1), Congestion::Clear);
            replica.note_path(&peer(2), Congestion::Congested);
        });

        let progress = Progress { refused, ..Progress::default() };
        let providers = node.input(|replica| replica.plan_download(&download, &progress)).unwrap();
        assert_eq!(providers.iter().find(|it| it.peer == peer(2)).map(|it| it.share), Some(share));
    }
}

#[test]
fn the_wait_for_a_holder_begins_when_the_own_link_has_room_but_ends_after_15_minutes() {
    let held = Have { settled: 1, ..offer(session(2), 1, 0) };
    for (have, full_for, expected) in [(held.clone(), 60, 90), (held, 2000, 900), (has_dropped(), 60, 5)] {
        let mut node = Node::plain();
        let download = begin(&mut node, 0);
        node.have(1, have);
        let failed_at = (0..2000).find(|second| {
            let own_link = LinkState { is_full: *second <= full_for, ..LinkState::default() };
            node.until(second * 1000).input(|replica| replica.set_own_link(own_link));
            let progress = Progress { idle: Duration::from_secs(*second as u64), ..Progress::default() };
            node.input(|replica| replica.plan_download(&download, &progress)) == Err(Stop::Failed)
        });
        assert_eq!(failed_at, Some(expected + 1));
    }
}

#[test]
fn a_download_waits_30_s_for_a_neighbor_that_may_send_a_piece_and_otherwise_as_long_as_a_gap() {
    let held = Have { settled: 1, ..offer(session(2), 1, 0) };
    let downloading = Have { settled: 0, ..has_dropped() };
    for (have, has_author_left, progress, seconds) in [
        (held.clone(), true, Progress::default(), 30),
        (held, false, Progress { refused: vec![peer(1)], ..Progress::default() }, 5),
        (downloading.clone(), false, Progress { has_hashes: true, ..Progress::default() }, 30),
        (downloading.clone(), false, Progress::default(), 10),
        (downloading, true, Progress::default(), 5),
        (has_dropped(), false, Progress::default(), 5),
        (has_dropped(), true, Progress { is_offered: true, ..Progress::default() }, 30),
    ] {
        let mut node = Node::plain();
        let download = Download { has_author_left, ..begin(&mut node, 0) };
        assert_eq!(patience(node.have(1, have), &download, progress), Some(seconds));
    }
}

#[test]
fn a_connected_author_may_be_silent_for_two_minutes_unless_it_lacks_the_payload() {
    for (refused, seconds) in [(vec![], Some(120)), (vec![peer(2)], Some(5))] {
        let mut node = Node::plain();
        let download = begin(node.meet(2, PLAIN), 0);
        assert_eq!(patience(&mut node, &download, Progress { refused, ..Progress::default() }), seconds);
    }
}

#[test]
fn a_peer_that_sends_bytes_but_never_a_piece_holds_a_download_for_15_minutes() {
    let mut node = Node::plain();
    let download = Download { silent_for: Some(Duration::ZERO), ..begin(node.meet(2, PLAIN), 0) };
    let has_failed = |second: &u64| {
        let progress = Progress { idle: Duration::from_secs(*second), ..Progress::default() };
        node.until(*second as i64 * 1000).input(|replica| replica.plan_download(&download, &progress)).is_err()
    };
    assert_eq!((0..2000).find(has_failed), Some(901));
}

#[test]
fn an_isolated_node_waits_30_s_or_five_minutes_if_it_may_be_offline() {
    for (is_online, has_author_left, seconds) in [(true, false, 30), (false, false, 299), (false, true, 5)] {
        let mut node = Node::plain();
        let download = Download { is_online, has_author_left, ..begin(&mut node, 0) };
        assert_eq!(patience(node.set_neighbor(1, false), &download, Progress::default()), Some(seconds));
    }
}

#[test]
fn queued_downloads_time_out_with_the_first_and_a_new_message_has_its_own_time() {
    let mut node = Node::plain();
    let [first, queued] = [0, 1].map(|number| begin(&mut node, number));
    assert_eq!(patience(&mut node, &first, Progress::default()), Some(10));
    let new = begin(&mut node, 2);
    let stops = [queued, new].map(|it| node.input(|replica| replica.plan_download(&it, &Progress::default())).err());
    assert_eq!(stops, [Some(Stop::Failed), None]);
}

#[test]
fn a_message_is_not_requested_until_2_s_after_its_last_bytes_have_come() {
    let (mut node, id) = (Node::plain(), session(2));
    node.have(1, offer(id, 1, 0));
    for second in 0..=5 {
        node.until(second * 1000).input(|replica| replica.note_arriving(&id, 0, peer(1), Duration::ZERO));
    }
    assert_eq!(node.until(8000).trace_of(&["want"]), "7000 want 1: 0..1");
}

#[test]
fn a_have_offers_only_the_messages_whose_payloads_memory_holds() {
    let (mut node, id) = (Node::joined(DeliveryConfig::builder().max_payload(MIB).build(), None, PLAIN), session(0));
    let payload = Detached { root: [0; 32], length: MIB as u64 }.to_bytes();
    for number in 0..34 {
        let message = crate::store::Stored::new(&envelope(id, number, true, &payload), &zeros(MIB), false);
        node.input(|replica| replica.publish(id, number, message));
    }
    let (task, ..) = node.serve(9, &watch());
    assert_eq!(node.haves(task)[0].held, span(2, 34));
}

#[test]
fn payloads_are_retained_for_a_neighbor_that_has_not_responded_yet() {
    let (mut node, id) = (Node::alone(defaults(), None), session(0));
    node.set_neighbor(1, true);
    let message = crate::store::Stored { payload: Some(vec![0; 12 * MIB].into()), ..stored(id, 0) };
    node.input(|replica| replica.publish(id, 0, message));
    assert!(!node.replica.may_publish());
}
