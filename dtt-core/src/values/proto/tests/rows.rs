//! What a machine writes to the log, and what it tells the program's watches.

use super::{KEEPER, MEMBER, solo::*};
use crate::{
    store::{
        RowKey,
        RowState::{self, Settled, Unconfirmed, Voided},
        ValueRow,
    },
    values::proto::{Arrival, Change, Effect, Goal, Machine},
    wire::v2::values::{Record, Update},
};

fn row(record: &Record, state: RowState) -> ValueRow {
    ValueRow { record: record.clone(), state }
}

/// Applies an input, and returns its effects alone.
fn effects(solo: &mut Solo, input: impl FnOnce(&mut Machine)) -> Vec<Effect> {
    solo.0.take_effects();
    solo.with(input);
    solo.0.take_effects()
}

fn told(record: &Record, is_voided: bool) -> Effect {
    Effect::Notify(Change { record: record.clone(), is_voided, is_replayed: false })
}

#[test]
fn a_version_is_the_time_or_one_more_than_the_highest_that_the_node_holds() {
    let (mut solo, key) = (Solo::new(KEEPER), record("a", 0, 0).key_hash());
    solo.write(record("a", 100, 0));
    assert_eq!([0, 100, 101, 102].map(|now| solo.0.next_version(&key, now)), [101, 101, 101, 102]);
    solo.with(|it| it.load(vec![row(&record("a", 200, 0), Voided)]));
    assert_eq!(solo.0.next_version(&key, 0), 201);
}

#[test]
fn a_row_is_unconfirmed_until_a_keeper_has_the_last_own_write_of_its_key() {
    let mut solo = Solo::new(KEEPER);
    let [first, second, foreign, last] = [1, 2, 3, 4].map(|version| record("a", version, 0));
    let [member, keeper, other] = [(1, MEMBER), (2, KEEPER), (3, KEEPER)].map(|(peer, role)| solo.meet(peer, role));
    [&first, &second].into_iter().for_each(|it| _ = solo.write(it.clone()));
    solo.call(Goal::HandOver);
    let received = effects(&mut solo, |it| it.receive(member, vec![foreign.clone()], Arrival::Pushed, 0));
    assert_eq!(received, [told(&foreign, false), Effect::Put(row(&foreign, Unconfirmed))]);
    for (link, write, settles) in
        [(member, &second, false), (keeper, &first, false), (keeper, &second, true), (other, &second, false)]
    {
        let effects = effects(&mut solo, |it| assert!(it.update(link, Update::Acks(vec![write.write()], Vec::new()))));
        assert_eq!(effects, Vec::from_iter(settles.then(|| Effect::Put(row(&foreign, Settled)))));
    }
    let received = effects(&mut solo, |it| it.receive(member, vec![last.clone()], Arrival::Pushed, 0));
    assert_eq!(received[1], Effect::Put(row(&last, Settled)));
}

#[test]
fn the_highest_rows_of_a_key_are_loaded_in_any_order() {
    for versions in [[1, 2], [2, 1]] {
        for state in [Settled, Unconfirmed, Voided] {
            let mut solo = Solo::new(KEEPER);
            solo.with(|it| it.load(versions.map(|version| row(&record("a", version, 0), state)).into()));
            let held = if state == Voided { solo.0.voided().collect() } else { Vec::from_iter(solo.0.records()) };
            assert_eq!(held, [&record("a", 2, 0)]);
            assert_eq!(solo.0.has_receipts_for_all(), state != Unconfirmed);
        }
    }
}

#[test]
fn a_watch_is_told_of_a_loaded_or_restored_deletion_only_if_the_key_had_a_value() {
    for (state, has_value) in [(Settled, false), (Settled, true), (Voided, false), (Voided, true)] {
        let (mut solo, deletion) = (Solo::new(KEEPER), record("a", 2, None));
        solo.write(record("a", 1, has_value.then_some(0)));
        let effects = effects(&mut solo, |it| {
            it.load(vec![row(&deletion, state)]);
            it.review(|_| false, |_| true);
        });
        assert_eq!(solo.0.get(&deletion.key_hash()), Some(&deletion));
        let replayed = Effect::Notify(Change { record: deletion, is_voided: false, is_replayed: true });
        assert_eq!(effects.contains(&replayed), has_value, "{state:?}");
    }
}

#[test]
fn a_void_record_changes_its_row_frees_its_room_and_needs_no_receipt() {
    for size in [Some(10), None] {
        let (mut solo, void) = (Solo::new(KEEPER), record("a", 2, size));
        let (key, feed) = (void.key_hash(), solo.serve(1));
        solo.write(void.clone());
        let mut expected = vec![Effect::Remove(RowKey { key, is_voided: false }), Effect::Put(row(&void, Voided))];
        expected.splice(1..1, size.map(|_| told(&void, true)));
        assert_eq!(effects(&mut solo, |it| it.review(|_| true, |_| false)), expected);
        assert_eq!((solo.0.size().0, solo.0.has_receipts_for_all(), solo.updates(feed)), (0, true, vec![]));
        for (version, drops) in [(1, false), (3, true)] {
            let effects = effects(&mut solo, |it| it.write(record("a", version, 0)));
            assert_eq!(effects.contains(&Effect::Remove(RowKey { key, is_voided: true })), drops);
        }
    }
}

#[test]
fn a_writer_is_refused_until_each_of_its_removals_has_ended() {
    let (mut solo, record) = (Solo::new(KEEPER), record("a", 1, 0));
    let (writer, other) = (record.author(), [9; 32]);
    [other, writer, writer].into_iter().for_each(|author| _ = solo.with(|it| it.freeze(author)));
    for expected in [0, 1] {
        solo.with(|it| it.thaw(&writer));
        solo.receive(None, vec![record.clone()], Arrival::Pushed);
        assert_eq!(solo.0.records().len(), expected);
    }
}
