//! The frames that a watcher gets, at each of their limits.

use super::{JOB, KEEPER, MEMBER, solo::*};
use crate::{
    store::{RowState, ValueRow},
    values::proto::{Arrival, Handle},
    wire::v2::values::{Record, Request, Status, Update, WatchValues},
};

/// The bytes of a record beside its content, if its key has 4.
const FRAMING: usize = 50 + 4 + 64;

/// The number of records or writes in each frame that has any, until the machine falls silent.
fn counts(solo: &mut Solo, feed: Handle) -> Vec<usize> {
    let count = |update| match update {
        Update::Changes(records) | Update::Records(records) => Some(records.len()),
        Update::Offers(writes) | Update::Acks(writes, _) => Some(writes.len()),
        _ => None,
    };
    (0..4).flat_map(|_| solo.updates(feed)).filter_map(count).collect()
}

#[test]
fn a_change_of_4_kib_is_sent_whole_and_a_larger_or_fetched_one_is_offered() {
    let mut solo = Solo::new(MEMBER);
    let feed = solo.serve(1);
    let [small, large, pushed, fetched] =
        [("a", 4095), ("b", 4096), ("c", 0), ("d", 0)].map(|(key, size)| record(key, 1, size));
    solo.write(small.clone());
    solo.write(large.clone());
    solo.receive(None, vec![pushed.clone()], Arrival::Pushed);
    solo.receive(None, vec![fetched.clone()], Arrival::Fetched);
    let whole = Update::Changes(vec![small.bytes().clone(), pushed.bytes().clone()]);
    assert_eq!(solo.updates(feed), [whole, Update::Offers(vec![large.write(), fetched.write()])]);
}

#[test]
fn a_frame_ends_with_the_record_that_reaches_32_kib() {
    for (bytes, expected) in [(4096, [8, 2]), (4095, [9, 1])] {
        let (mut solo, records) = (Solo::new(MEMBER), records(10, bytes - FRAMING));
        let feed = solo.serve(1);
        solo.receive(None, records.clone(), Arrival::Pushed);
        assert_eq!(counts(&mut solo, feed), expected);
        for request in [Request::Reconcile(None), Request::Want(records.iter().map(Record::key_hash).collect())] {
            solo.request(feed, request);
            assert_eq!(counts(&mut solo, feed), expected);
        }
    }
}

#[test]
fn a_frame_names_at_most_1024_writes() {
    let (mut solo, records) = (Solo::new(MEMBER), records(1025, 0));
    let feed = solo.serve(1);
    solo.receive(None, records.clone(), Arrival::Fetched);
    assert_eq!(counts(&mut solo, feed), [1024, 1]);
    solo.request(feed, Request::Confirm(records.iter().map(Record::write).collect()));
    assert_eq!(counts(&mut solo, feed), [1024, 1]);
    solo.request(feed, Request::Reconcile(Some(0)));
    for _ in 0..2 {
        let [Update::Digests(digests)] = &solo.updates(feed)[..] else { panic!("the tables differ") };
        assert_eq!(solo.updates(feed), [], "the verdicts are missing");
        solo.request(feed, Request::Verdicts(vec![1; digests.len()]));
    }
    assert_eq!(counts(&mut solo, feed), [1024, 1]);
}

#[test]
fn the_digest_is_that_of_the_winners_and_an_equal_one_ends_a_reconciliation() {
    let (mut solo, winners) = (Solo::new(KEEPER), [record("a", 2, 0), record("b", 1, None)]);
    solo.write(record("a", 1, 0));
    solo.receive(None, winners.to_vec(), Arrival::Pushed);
    let [one, other] = winners.map(|it| u64::from_le_bytes(*it.rank().hash.first_chunk().unwrap()));
    let feed = solo.with(|it| it.add_feed([1; 32], FOLLOWS));
    assert_eq!(
        solo.updates(feed),
        [Update::Status(Status { names_declined: true, ..status(KEEPER, Some(one ^ other)) })]
    );
    solo.request(feed, Request::Reconcile(Some(one ^ other)));
    assert_eq!(solo.updates(feed), [Update::Synced]);
    solo.request(feed, Request::Want(vec![claims(1)[0].0]));
    assert_eq!(solo.updates(feed), [Update::Answered]);
}

#[test]
fn a_watcher_may_await_131072_acknowledgments_beyond_one_for_each_key() {
    let mut solo = Solo::new(KEEPER);
    let [write, _] = ["a", "b"].map(|key| solo.write(record(key, 1, 0)));
    let feed = solo.serve(1);
    solo.request(feed, Request::Confirm(claims(3)));
    solo.request(feed, Request::Confirm(vec![write; 131_072 + 2 - 3]));
    assert!(solo.0.has_feed(feed));
    solo.request(feed, Request::Confirm(vec![write]));
    assert!(!solo.0.has_feed(feed));
}

#[test]
fn a_keeper_acknowledges_only_what_a_flush_has_covered() {
    let (mut solo, [first, second]) = (Solo::new(KEEPER), ["a", "b"].map(|key| record(key, 1, 0)));
    let feed = solo.with(|it| {
        it.add_feed(
            [1; 32],
            WatchValues {
                follows: false,
                wants_watch: false,
                filters: Vec::new(),
                serial: None,
                wants_receipts: false,
            },
        )
    });
    solo.updates(feed);
    solo.request(feed, Request::Confirm(vec![first.write(), second.write(), record("a", 2, 0).write()]));
    assert_eq!(solo.0.flush_due(), None);
    solo.write(first.clone());
    let mut due = solo.0.flush_due();
    // It comes while the flush is running.
    solo.write(second.clone());
    for write in [first.write(), second.write()] {
        assert_eq!(solo.updates(feed), []);
        solo.with(|it| it.flushed(due.unwrap()));
        due = solo.0.flush_due();
        assert_eq!(solo.updates(feed), [Update::Acks(vec![write], Vec::new())]);
    }
    assert_eq!(due, None);
}

#[test]
fn a_member_acknowledges_at_once_and_a_passive_one_never() {
    for (role, expected) in [(MEMBER, &[1][..]), (JOB, &[])] {
        let mut solo = Solo::new(role);
        let theirs = record("a", 1, 0);
        let write = theirs.write();
        solo.receive(None, vec![theirs], Arrival::Pushed);
        let feed = solo.serve(1);
        solo.request(feed, Request::Confirm(vec![write]));
        assert_eq!(solo.0.flush_due(), None);
        assert_eq!(counts(&mut solo, feed), expected);
    }
}

#[test]
fn a_status_follows_a_new_role_and_rows_that_another_process_has_written() {
    let mut solo = Solo::new(KEEPER);
    let feed = solo.serve(1);
    for (role, expected) in
        [(KEEPER, vec![]), (JOB, vec![Update::Status(Status { names_declined: true, ..status(JOB, None) })])]
    {
        solo.with(|it| it.set_role(role));
        assert_eq!(solo.updates(feed), expected);
    }
    let rows = vec![ValueRow { record: record("a", 1, 0), state: RowState::Settled }];
    solo.with(|it| it.load(rows.clone()));
    assert!(matches!(solo.updates(feed)[..], [Update::Status(status)] if status.digest.is_some()));
    solo.with(|it| it.load(rows));
    assert_eq!(solo.updates(feed), []);
}

#[test]
fn a_replaced_watch_changes_nothing() {
    let mut solo = Solo::new(MEMBER);
    let [old, new] = [(); 2].map(|()| solo.serve(1));
    solo.request(old, Request::Verdicts(Vec::new()));
    solo.with(|it| it.remove_feed(old));
    assert_eq!([old, new].map(|feed| solo.with(|it| it.next_updates(feed))), [None, Some(Vec::new())]);
    solo.with(|it| it.remove_feed(new));
    assert!(!solo.0.has_feed(new));
}
