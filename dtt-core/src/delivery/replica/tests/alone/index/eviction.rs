//! Which sessions the index drops, and what it makes of them when they come again.

use super::*;

/// Adds idle sessions without a verified message, each a millisecond younger than the one before.
fn crowd(index: &mut Index, count: u64, first_at: Millis) {
    for number in 0..count {
        let id = SessionId { author: [9; 32], session: index.sessions.len() as u64, signed: true };
        index.sessions.entry(id).or_default().timeline.note(1, first_at + number as Millis);
    }
}

fn prove_all(index: &mut Index) {
    for session in index.sessions.values_mut() {
        session.positions.prove(1);
    }
}

/// Drops so many proven sessions, beginning with the idle ones that the index has. Those that it adds have published from 1,000 ms on.
fn drop_crowd(index: &mut Index, count: u64) {
    let idle = index.sessions.len() as u64 - index.active.len() as u64;
    let before = Vec::from_iter(index.sessions.keys().copied());
    crowd(index, 8192 + count - idle, 1000);
    for (_, session) in index.sessions.iter_mut().filter(|(id, _)| !before.contains(id)) {
        session.positions.prove(1);
    }
    assert_eq!(index.evict(3_000_000, |_| false).len() as u64, count);
}

/// A Have at 3,000,000 ms of two messages from these times.
fn two_messages(id: SessionId, first_at: u64, last_at: u64) -> Have {
    Have { marks: vec![(1, 3_000_000 - first_at), (2, 3_000_000 - last_at)], ..claim(id, 2, 0) }
}

#[test]
fn beyond_8192_idle_sessions_mere_claims_are_dropped_first_and_are_not_passed_on_again() {
    let mut index = live();
    crowd(&mut index, 8195, 1000);
    let ids: Vec<SessionId> = index.sessions.keys().copied().collect();
    for id in &ids[..8194] {
        index.sessions.get_mut(id).unwrap().positions.prove(1);
    }
    index.publish(0, session(0), 0, stored(session(0), 0));
    index.hear(10, &claim(session(2), 1, 0));
    assert_eq!(index.evict(3_000_000, |_| false), [ids[8194], ids[0], ids[1]]);
    assert_eq!((index.forgotten.map(|it| it.id), index.live_reach()), (Some(ids[1]), 1001 - 600_000));

    for (id, at, may_have_dropped) in [(ids[0], 69_194, true), (ids[1], 69_195, false), (session(3), 69_194, false)] {
        index.hear(3_000_000, &claim(id, 1, 3_000_000 - at));
        assert_eq!(index.may_have_dropped(&id), may_have_dropped);
    }
    assert!(!index.may_have_dropped(&ids[2]));
}

#[test]
fn a_missed_session_from_the_time_of_the_dropped_ones_is_delivered_and_surfaces() {
    let (mut index, id) = (live(), session(2));
    drop_crowd(&mut index, 100);
    index.hear(3_000_000, &two_messages(id, 500, 600));
    index.fetch(3_000_000, id, 1);
    index.abandon(3_000_000, id, 0, 1);
    assert_eq!(index.events(), "gap 0..1, message 1");
    assert_eq!(index.sessions[&id].surfaced_at, Some(3_000_000));
}

#[test]
fn a_session_that_has_surfaced_is_not_dropped_before_its_have_is_sent() {
    for is_unsent in [true, false] {
        let (mut index, id) = (live(), session(2));
        index.hear(3_000_000, &claim(id, 1, 2_999_500));
        index.fetch(3_000_000, id, 0);
        index.deactivate(&id);
        index.changed.clear();
        crowd(&mut index, 8192, 1000);
        prove_all(&mut index);
        assert_eq!(index.evict(3_000_000, |_| is_unsent).contains(&id), !is_unsent);
    }
}

#[test]
fn a_dropped_session_goes_on_where_it_was() {
    let (mut index, id) = (live(), session(2));
    index.hear(10, &claim(id, 1, 0));
    index.fetch(10, id, 0);
    index.deactivate(&id);
    drop_crowd(&mut index, 1);
    assert_eq!((index.events().as_str(), index.knows(&id, 1), index.knows(&id, 2)), ("message 0", true, false));

    index.hear(3_000_000, &two_messages(id, 10, 20));
    assert_eq!([0, 1].map(|number| index.fetch(3_000_000, id, number)), [false, true]);
    assert_eq!(index.events(), "message 1");
}

#[test]
fn beyond_65536_dropped_sessions_the_window_moves_and_one_report_stands_for_the_messages_that_it_has_passed() {
    let mut index = live();
    drop_crowd(&mut index, 65_536);
    assert!(index.window.since < 0);

    // The first session is known before the window moves.
    let mut index = live();
    index.hear(3_000_000, &two_messages(session(2), 1, 2_000_000));
    drop_crowd(&mut index, 65_537);
    assert_eq!(index.window.since, 61_000);
    index.hear(3_000_000, &two_messages(session(3), 0, 61_001));
    assert_eq!(index.events(), "", "the first message is from before the join");

    index.fetch(3_000_000, session(2), 1);
    assert_eq!(index.events(), "Lagged, message 1");
    index.hear(3_000_000, &two_messages(session(4), 1, 2));
    assert_eq!(index.events(), "");
}

#[test]
fn only_old_sessions_surface_after_a_separation_and_only_once() {
    let mut index = live();
    for (author, at) in [(2, 1000), (3, 2_399_999), (4, 2_400_000)] {
        index.hear(at, &claim(session(author), 1, 0));
        index.fetch(at, session(author), 0);
    }
    index.changed.clear();

    for (missed_at, surfaced) in [(0, vec![]), (1, vec![session(2), session(3)]), (1, vec![])] {
        index.surface_after_separation(3_000_000, missed_at);
        assert_eq!(Vec::from_iter(std::mem::take(&mut index.changed)), surfaced);
    }
}

#[test]
fn the_index_is_scanned_again_when_it_has_grown_by_an_eighth() {
    let mut index = live();
    crowd(&mut index, 8192, 0);
    assert_eq!(index.evict(3_000_000, |_| false), []);
    crowd(&mut index, 1023, 0);
    assert_eq!(index.evict(3_000_000, |_| false), []);
    crowd(&mut index, 1, 0);
    assert_eq!(index.evict(3_000_000, |_| false).len(), 1024);
}

#[test]
fn up_to_32768_sessions_stay_if_they_were_active_within_30_minutes() {
    let mut index = live();
    crowd(&mut index, 8200, 0);
    assert_eq!(index.evict(1_800_003, |_| false).len(), 3);

    let mut index = live();
    crowd(&mut index, 32_769, 1000);
    prove_all(&mut index);
    assert_eq!(index.evict(41_000, |_| false).len(), 1);
    // The tolerance reaches only half of the way to the present.
    assert_eq!([21_000, 21_001].map(|at| index.has_dropped_since(at)), [true, false]);
}

#[test]
fn a_dropped_session_that_a_reopened_log_offers_is_neither_repeated_nor_named_in_a_report() {
    // The window begins at 61,000 ms after the eviction.
    for (published_at, events) in [(61_000, "Lagged"), (61_001, "gap 0..1, message 1")] {
        let (log, id) = (new_log(), session(2));
        log.mark_caught_up(false);
        let mut index = live_with(&defaults(), Some(&log));
        drop_crowd(&mut index, 65_537);
        index.hear(3_000_000, &estimate(offer(id, 2, 3_000_000 - published_at)));
        index.fetch(3_000_000, id, 1);
        index.abandon(3_000_000, id, 0, 1);
        assert_eq!(index.events(), events);
    }
}
