//! Whom each call waits for, and which acknowledgments count.

use super::{DONE, JOB, KEEPER, MEMBER, solo::*};
use crate::{
    values::proto::{Answer, Failure, Goal},
    wire::v2::values::{Request, Status, Update, WatchValues},
};

const STRANDED: Option<Answer> = Some(Answer::Stranded);

#[test]
fn a_neighbor_whose_watch_has_ended_is_awaited_until_the_next_one_fails() {
    let mut solo = Solo::new(MEMBER);
    let [source, other] = [1, 2].map(|peer| solo.meet(peer, MEMBER));
    let call = solo.call(Goal::CatchUp);
    solo.reconcile(source);
    for expected in [None, DONE] {
        solo.fail(other, Failure::Other);
        assert_eq!(solo.answer(call), expected);
    }
    solo.dial(3);
    assert_eq!(solo.answer(call), DONE, "an answer is final");
    solo.with(|it| it.end_call(call));
    assert_eq!(solo.answer(call), None);
}

#[test]
fn a_catch_up_waits_for_a_suspected_keeper_that_responds_and_for_no_other_peer() {
    let mut solo = Solo::new(MEMBER);
    solo.list(&[(2, true)]);
    let neighbor = solo.meet(1, MEMBER);
    [3, 4]
        .into_iter()
        .for_each(|peer| _ = solo.with(|it| it.add_feed([peer; 32], WatchValues { wants_watch: true, ..FOLLOWS })));
    solo.respond(3, status(MEMBER, None));
    solo.write(record("a", 1, 0));
    let call = solo.call(Goal::CatchUp);
    let keeper = solo.respond(2, status(KEEPER, Some(7)));
    solo.reconcile(neighbor);
    assert_eq!(solo.answer(call), None);
    solo.reconcile(keeper);
    assert_eq!(solo.answer(call), DONE);
}

#[test]
fn a_reconciliation_that_began_before_a_call_does_not_answer_it() {
    let mut solo = Solo::new(MEMBER);
    let link = solo.meet(1, MEMBER);
    let first = solo.call(Goal::CatchUp);
    solo.requests(link);
    let second = solo.call(Goal::CatchUp);
    assert_eq!(solo.requests(link), []);
    solo.update(link, Update::Synced);
    assert_eq!(solo.requests(link), [Request::Reconcile(None)]);
    (0..2).for_each(|_| solo.fail(link, Failure::Other));
    assert_eq!([first, second].map(|call| solo.answer(call)), [DONE, None]);
}

#[test]
fn keepers_are_dialed_only_if_the_neighbors_cannot_answer_a_call() {
    let write = record("a", 1, 0).write();
    let [keeper, member] = [KEEPER, MEMBER].map(|role| Some(status(role, None)));
    let full = Some(Status { is_full: true, ..status(KEEPER, None) });
    for (role, neighbor, goal, dials) in [
        (MEMBER, keeper, Goal::Confirm(write, 0), false),
        (MEMBER, keeper, Goal::Confirm(write, 1), false),
        (MEMBER, keeper, Goal::Confirm(write, 2), true),
        (MEMBER, None, Goal::Confirm(write, 1), false),
        (MEMBER, full, Goal::Confirm(write, 1), true),
        (MEMBER, member, Goal::Confirm(write, 0), true),
        (MEMBER, member, Goal::HandOver, false),
        (MEMBER, keeper, Goal::Sync, true),
        (JOB, keeper, Goal::Sync, false),
        (JOB, member, Goal::Sync, true),
        (JOB, keeper, Goal::LookUp(write.0), true),
    ] {
        let mut solo = Solo::new(role);
        solo.list(&[(2, false)]);
        solo.write(record("a", 1, 0));
        solo.dial(1);
        neighbor.into_iter().for_each(|status| _ = solo.respond(1, status));
        assert!(!solo.0.uses_directory());
        solo.call(goal);
        assert!(solo.0.uses_directory() && !solo.0.is_lingering());
        assert_eq!(solo.watched().contains(&2), dials, "{role:?}, {neighbor:?}, {goal:?}");
    }
}

#[test]
fn a_neighbor_of_an_earlier_release_makes_only_a_follower_watch_the_keepers() {
    for (role, expected) in [(MEMBER, &[1, 2][..]), (JOB, &[1])] {
        let mut solo = Solo::new(role);
        solo.list(&[(2, false)]);
        let link = solo.dial(1);
        (0..2).for_each(|_| solo.fail(link, Failure::Reset));
        assert_eq!((&solo.watched()[..], solo.0.uses_directory()), (expected, role == MEMBER));
    }
}

#[test]
fn only_a_call_of_a_node_with_a_neighbor_awaits_the_directory() {
    for (has_call, has_neighbor) in [(false, true), (true, false), (true, true)] {
        let mut solo = Solo::new(MEMBER);
        solo.with(|it| it.set_keepers(&[], false));
        solo.with(|it| it.set_neighbor([1; 32], has_neighbor));
        has_call.then(|| solo.call(Goal::Sync));
        assert_eq!(solo.0.awaits_directory(), has_call && has_neighbor);
    }
}

#[test]
fn a_delivery_confirms_nothing_until_the_directory_is_known() {
    let mut solo = Solo::new(MEMBER);
    solo.with(|it| it.set_keepers(&[], false));
    let (write, link) = (solo.write(record("a", 1, 0)), solo.meet(1, MEMBER));
    let call = solo.call(Goal::Confirm(write, 0));
    solo.update(link, Update::Acks(vec![write]));
    assert_eq!(solo.answer(call), None);
    solo.list(&[]);
    assert_eq!(solo.answer(call), DONE);
}

#[test]
fn a_paused_node_accepts_a_delivery_if_each_keeper_is_a_neighbor_that_takes_nothing() {
    let mut solo = Solo::new(MEMBER);
    solo.list(&[(2, false)]);
    solo.with(|it| it.set_paused(true));
    let (write, link, _) = (solo.write(record("a", 1, 0)), solo.meet(1, MEMBER), solo.meet(2, JOB));
    let call = solo.call(Goal::Confirm(write, 0));
    solo.update(link, Update::Acks(vec![write]));
    assert_eq!(solo.answer(call), DONE);
}

#[test]
fn a_write_is_stranded_only_if_no_neighbor_would_take_it() {
    let full = |role| Status { is_full: true, ..status(role, None) };
    for (status, expected) in [
        (status(KEEPER, None), None),
        (status(MEMBER, None), None),
        (status(JOB, None), STRANDED),
        (full(KEEPER), STRANDED),
        (full(MEMBER), STRANDED),
    ] {
        let mut solo = Solo::new(MEMBER);
        solo.write(record("a", 1, 0));
        solo.dial(1);
        let calls = [Goal::Sync, Goal::HandOver].map(|goal| solo.call(goal));
        assert_eq!(calls.map(|call| solo.answer(call)), [None; 2]);
        solo.respond(1, status);
        assert_eq!(calls.map(|call| solo.answer(call)), [expected; 2], "{status:?}");
    }
}

#[test]
fn a_closing_node_does_not_wait_for_a_keeper_that_is_no_neighbor() {
    let mut solo = Solo::new(MEMBER);
    solo.list(&[(2, false)]);
    let write = solo.write(record("a", 1, 0));
    solo.call(Goal::Confirm(write, 1));
    solo.respond(2, status(KEEPER, None));
    let call = solo.call(Goal::HandOver);
    assert_eq!(solo.answer(call), STRANDED);
}

#[test]
fn a_peer_is_asked_once_for_each_write_and_role_in_frames_of_1024() {
    let mut solo = Solo::new(MEMBER);
    records(1025, 0).into_iter().for_each(|it| _ = solo.write(it));
    let link = solo.meet(1, MEMBER);
    let asked = |solo: &mut Solo| {
        let count = |request| if let Request::Confirm(writes) = request { writes.len() } else { 0 };
        Vec::from_iter(solo.requests(link).into_iter().map(count))
    };
    for expected in [&[1024, 1][..], &[]] {
        solo.call(Goal::HandOver);
        assert_eq!(asked(&mut solo), expected);
    }
    for (role, expected) in [(MEMBER, &[][..]), (KEEPER, &[1024, 1])] {
        solo.update(link, Update::Status(status(role, None)));
        assert_eq!(asked(&mut solo), expected);
    }
}

#[test]
fn an_acknowledgment_counts_only_if_it_was_asked_for_and_is_of_the_present_role() {
    let mut solo = Solo::new(MEMBER);
    let (write, link) = (solo.write(record("a", 1, 0)), solo.meet(1, MEMBER));
    solo.update(link, Update::Acks(vec![write]));
    assert!(!solo.0.has_receipts_for_all());
    let call = solo.call(Goal::Confirm(write, 1));
    solo.update(link, Update::Acks(vec![write]));
    solo.update(link, Update::Status(status(KEEPER, None)));
    solo.update(link, Update::Acks(vec![record("a", 2, 0).write()]));
    assert_eq!((solo.answer(call), solo.0.has_receipts_for_all()), (None, true));
    solo.update(link, Update::Acks(vec![write]));
    assert_eq!(solo.answer(call), DONE);
}

#[test]
fn the_acknowledgment_of_an_earlier_write_neither_confirms_nor_cancels_a_later_one() {
    let mut solo = Solo::new(MEMBER);
    let link = solo.meet(1, KEEPER);
    let [earlier, later] = [1, 2].map(|version| solo.write(record("a", version, 0)));
    let call = solo.call(Goal::Confirm(later, 1));
    solo.update(link, Update::Acks(vec![earlier]));
    assert_eq!((solo.answer(call), solo.0.has_receipts_for_all()), (None, false));
    solo.update(link, Update::Acks(vec![later, earlier]));
    assert_eq!((solo.answer(call), solo.0.has_receipts_for_all()), (DONE, true));
}
