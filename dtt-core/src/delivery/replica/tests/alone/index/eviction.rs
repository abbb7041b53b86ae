//! Which sessions the index drops, and what it makes of them when they come again.

use super::*;

/// Adds idle sessions without a verified message, each a millisecond younger than the one before.
fn crowd(index: &mut Index, count: u64, first_at: Millis) {
    for number in 0..count {
        let id = SessionId { author: [9; 32], session: index.sessions.len() as u64, signed: true };
        index.sessions.entry(id).or_default().timeline.note(1, first_at + number as Millis);
    }
}

#[test]
fn beyond_8192_idle_sessions_mere_claims_are_dropped_first_and_the_window_moves_past_the_others() {
    let mut index = live();
    crowd(&mut index, 8195, 1000);
    let ids: Vec<SessionId> = index.sessions.keys().copied().collect();
    for id in &ids[..8194] {
        index.sessions.get_mut(id).unwrap().positions.prove(1);
    }
    index.publish(0, session(0), 0, stored(session(0), 0));
    index.hear(10, &claim(session(2), 1, 0));
    assert_eq!(index.evict(3_000_000), [ids[8194], ids[0], ids[1]]);
    assert_eq!((index.forgotten.map(|it| it.id), index.window.since), (Some(ids[1]), 61_001));

    for (author, at, may_have_dropped) in [(3, 69_194, true), (4, 69_195, false)] {
        index.hear(3_000_000, &claim(session(author), 1, 3_000_000 - at));
        assert_eq!(index.may_have_dropped(&session(author)), may_have_dropped);
    }
    assert!(!index.may_have_dropped(&ids[2]));

    for (author, first_at, last_at, events) in
        [(5, 1, 61_002, "Lagged"), (6, 1, 61_001, ""), (7, 0, 61_002, ""), (5, 1, 61_002, "")]
    {
        let marks = vec![(1, 3_000_000 - first_at), (2, 3_000_000 - last_at)];
        index.hear(3_000_000, &Have { marks, ..claim(session(author), 2, 0) });
        assert_eq!(index.events(), events);
    }
}

#[test]
fn the_index_is_scanned_again_when_it_has_grown_by_an_eighth() {
    let mut index = live();
    crowd(&mut index, 8192, 0);
    assert_eq!(index.evict(3_000_000), []);
    crowd(&mut index, 1023, 0);
    assert_eq!(index.evict(3_000_000), []);
    crowd(&mut index, 1, 0);
    assert_eq!(index.evict(3_000_000).len(), 1024);
}

#[test]
fn up_to_32768_sessions_stay_if_they_were_active_within_30_minutes() {
    let mut index = live();
    crowd(&mut index, 8200, 0);
    assert_eq!(index.evict(1_800_003).len(), 3);

    let mut index = live();
    crowd(&mut index, 32_769, 1000);
    for session in index.sessions.values_mut() {
        session.positions.prove(1);
    }
    // The window moves only half of the way to the present.
    assert_eq!((index.evict(41_000).len(), index.window.since), (1, 21_000));
}

#[test]
fn a_dropped_session_that_a_reopened_log_offers_is_neither_repeated_nor_named_in_a_report() {
    // The window begins at 61,000 ms after the eviction.
    for (published_at, events) in [(61_000, "Lagged"), (61_001, "gap 0..1, message 1")] {
        let (log, id) = (new_log(), session(2));
        log.mark_caught_up(false);
        let mut index = live_with(&defaults(), Some(&log));
        crowd(&mut index, 8193, 1000);
        for session in index.sessions.values_mut() {
            session.positions.prove(1);
        }
        assert_eq!(index.evict(3_000_000).len(), 1);
        index.hear(3_000_000, &estimate(offer(id, 2, 3_000_000 - published_at)));
        index.fetch(3_000_000, id, 1);
        index.abandon(3_000_000, id, 0, 1);
        assert_eq!(index.events(), events);
    }
}
