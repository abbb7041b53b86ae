//! Whom each call waits for, and which acknowledgments count.

use super::{DONE, JOB, KEEPER, MEMBER, solo::*};
use crate::{
    delivery::Demand,
    values::proto::{Answer, Goal, Report},
    wire::v2::values::{Request, Status, Update},
};

const STRANDED: Option<Answer> = Some(Answer::Stranded);

#[test]
fn a_reconciliation_that_began_before_a_catch_up_does_not_answer_it() {
    let mut solo = Solo::new(MEMBER);
    let link = solo.meet(1, MEMBER);
    solo.catch_up(5);
    solo.requests(link);
    solo.catch_up(6);
    assert_eq!((solo.requests(link), solo.rounds()), (vec![], vec![1]));
    solo.update(link, Update::Synced);
    assert_eq!((solo.requests(link), solo.rounds()), (vec![Request::Reconcile(None)], vec![5]));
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
        (JOB, keeper, Goal::Sync, false),
        (JOB, member, Goal::Sync, true),
    ] {
        let mut solo = Solo::new(role);
        solo.write(record("a", 1, 0));
        solo.dial(1);
        if let Some(status) = neighbor {
            solo.respond(1, status);
        }
        solo.reports();
        let call = solo.call(goal);
        solo.with(|it| it.end_call(call));
        let adds_up_keepers = goal == Goal::Confirm(write, 2);
        let demands = [Demand { awaits_keepers: true, adds_up_keepers, ..Demand::default() }, Demand::default()];
        let demands = demands.map(Report::Demand);
        assert_eq!(solo.reports(), if dials { &demands[..] } else { &[] }, "{role:?}, {neighbor:?}, {goal:?}");
    }
}

#[test]
fn a_delivery_confirms_nothing_while_a_keeper_may_turn_up() {
    let mut solo = Solo::new(MEMBER);
    solo.change_links(|view| view.may_find_keeper = true);
    let (write, link) = (solo.write(record("a", 1, 0)), solo.meet(1, MEMBER));
    let call = solo.call(Goal::Confirm(write, 0));
    solo.update(link, Update::Acks(vec![write], Vec::new()));
    assert_eq!(solo.answer(call), None);
    solo.change_links(|view| view.may_find_keeper = false);
    assert_eq!(solo.answer(call), DONE);
    solo.with(|it| it.end_call(call));
    assert_eq!(solo.answer(call), None);
}

#[test]
fn a_write_is_not_stranded_while_the_node_is_isolated_or_a_watch_is_renewed() {
    let mut solo = Solo::new(MEMBER);
    solo.write(record("a", 1, 0));
    let call = solo.call(Goal::Sync);
    let link = solo.meet(1, MEMBER);
    solo.with(|it| it.watch_ended(link));
    assert_eq!(solo.answer(call), None);
}

#[test]
fn only_a_keeper_without_room_counts_as_a_full_keeper() {
    for (role, is_full, expected) in [(KEEPER, true, true), (KEEPER, false, false), (MEMBER, true, false)] {
        let mut solo = Solo::new(MEMBER);
        solo.dial(1);
        solo.respond(1, Status { is_full, ..status(role, None) });
        assert_eq!(solo.0.has_full_keeper(), expected);
    }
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
    solo.write(record("a", 1, 0));
    solo.open(2, false, true);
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
    solo.update(link, Update::Acks(vec![write], Vec::new()));
    assert!(!solo.0.has_receipts_for_all());
    let call = solo.call(Goal::Confirm(write, 1));
    solo.update(link, Update::Acks(vec![write], Vec::new()));
    solo.update(link, Update::Status(status(KEEPER, None)));
    solo.update(link, Update::Acks(vec![record("a", 2, 0).write()], Vec::new()));
    assert_eq!((solo.answer(call), solo.0.has_receipts_for_all()), (None, true));
    solo.update(link, Update::Acks(vec![write], Vec::new()));
    assert_eq!(solo.answer(call), DONE);
}

#[test]
fn the_acknowledgment_of_an_earlier_write_neither_confirms_nor_cancels_a_later_one() {
    let mut solo = Solo::new(MEMBER);
    let link = solo.meet(1, KEEPER);
    let [earlier, later] = [1, 2].map(|version| solo.write(record("a", version, 0)));
    let call = solo.call(Goal::Confirm(later, 1));
    solo.update(link, Update::Acks(vec![earlier], Vec::new()));
    assert_eq!((solo.answer(call), solo.0.has_receipts_for_all()), (None, false));
    solo.update(link, Update::Acks(vec![later, earlier], Vec::new()));
    assert_eq!((solo.answer(call), solo.0.has_receipts_for_all()), (DONE, true));
}

#[test]
fn a_call_turns_to_the_other_keepers_when_a_neighboring_one_is_slow() {
    let mut solo = Solo::new(MEMBER);
    solo.meet(1, KEEPER);
    let write = solo.write(record("a", 1, 0));
    let call = solo.call(Goal::Confirm(write, 1));
    solo.reports();
    solo.with(|it| it.note_overdue(call));
    assert_eq!(solo.reports(), [Report::Demand(Demand { awaits_keepers: true, ..Demand::default() })]);
}
