//! Which peers a machine watches, and what it asks them.

use super::{JOB, KEEPER, MEMBER, solo::*};
use crate::{
    delivery::LinkView,
    gossip::NeighborKind,
    values::proto::{Arrival, Goal, Handle, Machine, Report},
    wire::v2::values::{Request, Update, WatchValues},
};

const ASKS: WatchValues =
    WatchValues { follows: true, wants_watch: true, filters: Vec::new(), serial: None, wants_receipts: false };

/// What each new Status says about room.
fn fullness(solo: &mut Solo, feed: Handle) -> Vec<bool> {
    let is_full = |update| if let Update::Status(status) = update { Some(status.is_full) } else { None };
    solo.updates(feed).into_iter().filter_map(is_full).collect()
}

#[test]
fn a_member_watches_at_most_64_peers_at_their_request() {
    for (role, watch, expected) in [(MEMBER, ASKS, 64), (MEMBER, FOLLOWS, 0), (JOB, ASKS, 0)] {
        let mut solo = Solo::new(role);
        for peer in 0..65 {
            solo.with(|it| it.add_feed([peer; 32], watch.clone()));
        }
        let writers = |report| if let Report::Demand(demand) = report { demand.writers.len() } else { 0 };
        assert_eq!(solo.reports().pop().map_or(0, writers), expected);
    }
}

#[test]
fn only_a_keeper_that_is_no_neighbor_is_asked_to_watch_back_and_only_while_this_node_needs_it() {
    let mut solo = Solo::new(MEMBER);
    for (peer, is_neighbor, is_listed) in [(1, true, true), (2, false, true), (3, false, false)] {
        solo.open(peer, is_neighbor, is_listed);
    }
    let watches = |solo: &mut Solo| {
        [1, 2, 3].map(|peer| solo.link(peer)).map(|link| solo.with(|it| it.begin_watch(link)).unwrap())
    };
    assert_eq!(watches(&mut solo), [FOLLOWS; 3]);
    let call = solo.call(Goal::Confirm(record("a", 1, 0).write(), 2));
    solo.with(|it| it.end_call(call));
    assert_eq!(watches(&mut solo), [FOLLOWS, ASKS, FOLLOWS]);
    solo.change_links(|view| view.links[1].is_needed = false);
    assert_eq!(watches(&mut solo), [FOLLOWS; 3]);
}

#[test]
fn a_watch_that_has_ended_answers_no_catch_up_and_waits_for_the_link_table() {
    for has_responded in [false, true] {
        let mut solo = Solo::new(JOB);
        let link = if has_responded { solo.meet(1, MEMBER) } else { solo.dial(1) };
        solo.reports();
        solo.with(|it| it.watch_ended(link));
        solo.catch_up(5);
        assert_eq!(solo.reports(), [Report::WatchEnded { peer: [1; 32], generation: 0 }]);
        assert_eq!(solo.with(|it| it.begin_watch(link)), None);
        let renewed = solo.dial(1);
        assert!(solo.with(|it| it.begin_watch(renewed)).is_some());
    }
}

#[test]
fn a_job_follows_the_table_if_it_connects_a_follower_that_is_not_its_host() {
    for (has_second, follows, is_host, expected) in
        [(true, true, false, true), (false, true, false, false), (true, false, false, false), (true, true, true, false)]
    {
        let mut solo = Solo::new(JOB);
        solo.open(2, has_second, false);
        solo.dial(1);
        solo.change_links(|view| view.links[1].kind = if is_host { NeighborKind::Host } else { NeighborKind::Leaf });
        solo.with(|it| {
            it.add_feed(
                [1; 32],
                WatchValues { follows, wants_watch: false, filters: Vec::new(), serial: None, wants_receipts: false },
            )
        });
        assert_eq!(solo.0.follows_all(), expected);
    }
}

#[test]
fn a_response_is_owed_for_a_watch_a_reconciliation_and_a_want() {
    let mut solo = Solo::new(MEMBER);
    let link = solo.dial(1);
    let is_owed = |solo: &mut Solo| solo.with(|it| it.awaits_response(link));
    assert!(is_owed(&mut solo) && solo.requests(link).is_empty());
    assert!(!solo.with(|it| it.update(link, Update::Offers(claims(1)))), "Status is the first frame");
    solo.respond(1, status(MEMBER, Some(7)));
    for (request, response) in
        [(Request::Reconcile(None), Update::Synced), (Request::Want(vec![claims(1)[0].0]), Update::Answered)]
    {
        assert!(!is_owed(&mut solo));
        assert_eq!((solo.requests(link), is_owed(&mut solo)), (vec![request], true));
        solo.update(link, Update::Offers(claims(1)));
        solo.update(link, response);
    }
    solo.dial(1);
    assert!(!is_owed(&mut solo) && !solo.with(|it| it.update(link, Update::Status(status(MEMBER, None)))));
}

#[test]
fn only_a_new_digest_that_differs_begins_a_reconciliation() {
    let mut solo = Solo::new(MEMBER);
    let (_, rank) = solo.write(record("a", 1, 0));
    let (own, link) = (Some(u64::from_le_bytes(*rank.hash.first_chunk().unwrap())), solo.meet(1, MEMBER));
    for (digest, is_due) in [(own, false), (Some(7), true), (Some(7), false), (Some(8), true), (None, false)] {
        solo.update(link, Update::Status(status(MEMBER, digest)));
        assert_eq!(solo.requests(link), Vec::from_iter(is_due.then_some(Request::Reconcile(own))), "{digest:?}");
        assert_eq!(solo.with(|it| it.update(link, Update::Synced)), is_due);
        solo.requests(link);
    }
    // A further Status does not cancel one that is due.
    [Some(9), Some(9), None].into_iter().for_each(|it| solo.update(link, Update::Status(status(MEMBER, it))));
    solo.reconcile(link);
}

#[test]
fn only_the_download_of_a_whole_table_holds_other_reconciliations_back() {
    for (has_value, digest, waits) in [(false, Some(7), true), (true, Some(7), false), (false, None, false)] {
        let mut solo = Solo::new(MEMBER);
        solo.receive(None, records(has_value.into(), 0), Arrival::Pushed);
        let [first, second] = [1, 2].map(|peer| solo.meet(peer, MEMBER));
        solo.update(first, Update::Status(status(MEMBER, digest)));
        solo.catch_up(5);
        assert_eq!([first, second].map(|link| solo.requests(link).len()), [1, usize::from(!waits)]);
        solo.update(first, Update::Synced);
        assert_eq!(solo.requests(second).len(), usize::from(waits));
    }
}

#[test]
fn one_want_is_open_at_a_time_and_names_at_most_1024_keys() {
    let mut solo = Solo::new(MEMBER);
    let link = solo.meet(1, MEMBER);
    solo.update(link, Update::Offers(claims(1025)));
    for count in [1024, 1] {
        assert!(matches!(&solo.requests(link)[..], [Request::Want(keys)] if keys.len() == count));
        solo.update(link, Update::Answered);
    }
    let late = record("a", 1, 0);
    solo.update(link, Update::Offers(vec![late.write()]));
    solo.write(late);
    assert_eq!(solo.requests(link), []);
}

#[test]
fn a_reconciliation_offers_64_winners_on_and_then_the_digest() {
    for count in [64, 65] {
        let mut solo = Solo::new(MEMBER);
        let (link, feed) = (solo.meet(1, MEMBER), solo.serve(2));
        solo.update(link, Update::Status(status(MEMBER, Some(7))));
        solo.requests(link);
        solo.receive(link, records(count, 0), Arrival::Fetched);
        assert!(matches!(&solo.updates(feed)[..], [Update::Offers(offers)] if offers.len() == 64));
        solo.update(link, Update::Synced);
        solo.requests(link);
        assert_eq!(fullness(&mut solo, feed).len(), count - 64);
        solo.receive(link, vec![record("later", 1, 0)], Arrival::Fetched);
        assert!(matches!(&solo.updates(feed)[..], [Update::Offers(_)]));
    }
}

#[test]
fn a_link_keeps_no_more_offers_than_the_table_could_take() {
    for count in [8, 9] {
        let mut solo = Solo::limited(MEMBER, 1024);
        let (held, link) = (solo.write(record("a", 1, 1)), solo.meet(1, MEMBER));
        solo.update(link, Update::Offers([claims(count), vec![held]].concat()));
        assert_eq!(solo.0.declined(), count as u64 - 8);
        assert!(matches!(&solo.requests(link)[..], [Request::Want(keys)] if keys.len() == 8));
        // One more byte of room is a reason to look again.
        solo.write(record("a", 2, 0));
        assert_eq!(solo.requests(link).len(), count - 8);
    }
}

#[test]
fn a_peer_is_asked_again_when_the_smallest_declined_record_fits() {
    let mut solo = Solo::limited(MEMBER, 512);
    let (link, feed) = (solo.meet(1, MEMBER), solo.serve(2));
    let costing = |key, version, bytes: usize| record(key, version, bytes - 257);
    solo.receive(link, vec![costing("a", 1, 1024), costing("b", 1, 300), costing("c", 1, 400)], Arrival::Pushed);
    assert_eq!((solo.0.size(), solo.0.declined(), fullness(&mut solo, feed)), ((1024, 512), 2, vec![true]));
    solo.write(costing("a", 2, 1024 - 299));
    assert_eq!(solo.requests(link), []);
    solo.write(costing("a", 3, 1024 - 300));
    assert!(matches!(solo.requests(link)[..], [Request::Reconcile(_)]));
    solo.update(link, Update::Synced);
    assert!(fullness(&mut solo, feed).is_empty(), "the reconciliation has not ended");
    solo.requests(link);
    assert_eq!(fullness(&mut solo, feed), [false]);
}

#[test]
fn a_declined_record_is_fetched_again_only_when_it_fits() {
    let mut solo = Solo::limited(MEMBER, 512);
    let costing = |key, version, bytes: usize| record(key, version, bytes - 257);
    let declined = costing("b", 1, 300);
    solo.receive(None, vec![costing("a", 1, 1024), declined.clone()], Arrival::Pushed);
    let feed = solo.serve(9);
    let is_wanted = |solo: &mut Solo, peer, write| {
        let link = solo.meet(peer, MEMBER);
        solo.update(link, Update::Offers(vec![write]));
        solo.requests(link).iter().any(|request| matches!(request, Request::Want(_)))
    };
    assert!(!is_wanted(&mut solo, 1, declined.write()));
    assert_eq!(fullness(&mut solo, feed), [true]);
    assert!(is_wanted(&mut solo, 2, costing("b", 2, 300).write()), "another write may be smaller");
    solo.write(costing("a", 2, 1024 - 299));
    assert!(!is_wanted(&mut solo, 3, declined.write()));
    solo.write(costing("a", 3, 1024 - 300));
    assert!(is_wanted(&mut solo, 4, declined.write()));
}

#[test]
fn an_input_that_changes_nothing_wakes_no_task() {
    type Input = fn(&mut Machine);
    let mut solo = Solo::new(JOB);
    let inputs: [Input; 4] = [
        Machine::follow,
        |it| it.set_role(KEEPER),
        |it| it.set_links(&LinkView { may_find_keeper: true, ..LinkView::default() }),
        |it| it.receive(Handle { peer: [1; 32], number: 0 }, records(1, 0), Arrival::Pushed, 0),
    ];
    for (number, input) in inputs.into_iter().enumerate() {
        assert_eq!([(); 2].map(|()| solo.0.apply(input).1), [true, false], "input {number}");
    }
}

#[test]
fn a_status_is_fresh_evidence_only_if_its_watch_was_opened_after_the_call() {
    for is_opened_before in [false, true] {
        let mut solo = Solo::new(MEMBER);
        let link = solo.dial(1);
        solo.with(|it| it.begin_watch(link));
        solo.catch_up(5);
        if !is_opened_before {
            solo.with(|it| it.begin_watch(link));
        }
        solo.update(link, Update::Status(status(MEMBER, None)));
        if is_opened_before {
            assert_eq!(solo.rounds(), [1]);
            solo.reconcile(link);
        }
        assert_eq!((solo.rounds(), solo.requests(link)), (vec![5], vec![]));
    }
}
