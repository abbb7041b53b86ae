//! The index without a scheduler: what it takes in, releases, says and drops. The node has joined at time 0.

mod eviction;

use std::{sync::Arc, time::Duration};

use super::fixtures::*;
use crate::{
    delivery::{
        harness::MemoryLog,
        replica::{
            Urgency,
            index::{Index, Phase, Reason, age},
            session::Slot,
        },
    },
    events::Message,
    store::LogIndex,
    wire::v2::replication::hash64,
};

fn joining(config: &DeliveryConfig, log: Option<&Arc<MemoryLog>>) -> Index {
    let mut index = Index::new(0, session(0), config, log.map(|log| log.clone() as _));
    index.load(0, -EPOCH);
    index
}

fn live_with(config: &DeliveryConfig, log: Option<&Arc<MemoryLog>>) -> Index {
    let mut index = joining(config, log);
    index.window.met = 0;
    index.enter(0, Phase::Live);
    index
}

fn live() -> Index {
    live_with(&defaults(), None)
}

impl Index {
    fn hear(&mut self, now: Millis, have: &Have) {
        self.learn(now, have, false, now);
    }

    fn put(&mut self, now: Millis, id: SessionId, number: u64, slot: Slot) -> bool {
        self.receive(now, now, (id, number), &envelope(id, number, false, &[]), slot)
    }

    fn fetch(&mut self, now: Millis, id: SessionId, number: u64) -> bool {
        self.fetch_sized(now, id, number, 0)
    }

    fn fetch_sized(&mut self, now: Millis, id: SessionId, number: u64, size: usize) -> bool {
        let message = Message { content: zeros(size), ..message(id, number) };
        self.receive(now, now, (id, number), &message.envelope.clone(), Slot::Ready(message.into()))
    }

    fn gossip(&mut self, now: Millis, id: SessionId, number: u64) -> bool {
        self.note_gossip(now, id, number);
        self.fetch(now, id, number)
    }

    fn abandon(&mut self, now: Millis, id: SessionId, first: u64, end: u64) {
        self.give_up(0, id, first, end, Reason::NotOffered);
        self.advance(now, id);
    }

    fn events(&mut self) -> String {
        self.outputs.drain(..).map(output_text).collect::<Vec<_>>().join(", ")
    }

    fn marks(&self, id: SessionId) -> Vec<(u64, Millis)> {
        self.sessions[&id].timeline.marks().collect()
    }

    /// Whether a Have is out of date, and how urgently. Afterward, none is.
    fn take_change(&mut self) -> Option<Urgency> {
        let urgency = std::mem::take(&mut self.urgency);
        (!std::mem::take(&mut self.changed).is_empty()).then_some(urgency)
    }
}

fn estimate(have: Have) -> Have {
    Have { is_measured: false, ..have }
}

#[test]
fn messages_are_released_once_and_in_order() {
    let (mut index, id) = (live(), session(2));
    index.hear(10, &claim(id, 4, 0));
    assert_eq!([2, 2, 1].map(|number| index.fetch(10, id, number)), [true, false, true]);
    assert_eq!((index.events().as_str(), index.held_back()), ("", 2));
    assert_eq!(index.wanted(&id), span(0, 1).with(&span(3, 4)));
    assert_eq!([0, 0].map(|number| index.fetch(10, id, number)), [true, false]);
    assert_eq!((index.events().as_str(), index.held_back()), ("message 0, message 1, message 2", 0));
}

#[test]
fn without_order_messages_are_released_on_arrival_and_a_declined_one_in_its_turn() {
    let (mut index, id) = (live_with(&DeliveryConfig::builder().in_order(false).build(), None), session(2));
    index.hear(10, &claim(session_at(2, -1), 1, 0));
    index.hear(10, &claim(id, 4, 0));
    index.put(10, id, 1, Slot::Declined);
    assert_eq!([2, 3, 2, 0].map(|number| index.fetch(10, id, number)), [true, true, false, true]);
    index.fetch(10, session_at(2, -1), 0);
    assert_eq!(index.events(), "message 2, message 3, message 0, gap 1..2, message 0");
    assert_eq!((index.sessions[&id].positions.next(), index.missed), (4, 1));
}

#[test]
fn the_floor_is_the_first_message_that_is_younger_than_the_window() {
    let with_age = DeliveryConfig::builder().history_age(Duration::from_secs(9)).build();
    let with_count = DeliveryConfig::builder().history(1).build();
    for (config, author, floor) in [(defaults(), 2, 2), (with_age.clone(), 2, 1), (with_count, 2, 3)]
        .into_iter()
        .chain([(defaults(), 0, 4), (with_age, 0, 1)])
    {
        let (mut index, id) = (live_with(&config, None), session_at(author, -9000));
        index.hear(1, &Have { marks: vec![(1, 9001), (2, 3001), (3, 3000), (4, 0)], ..claim(id, 4, 0) });
        assert_eq!(index.wanted(&id), span(floor, 4));
    }
}

#[test]
fn a_log_takes_what_is_below_the_floor_and_live_subscribers_do_not() {
    let (log, id) = (new_log(), session(2));
    let mut index = live_with(&defaults(), Some(&log));
    index.hear(10, &Have { marks: vec![(1, 9000), (2, 1000), (3, 0)], ..offer(id, 3, 0) });
    assert_eq!([0, 1, 2].map(|number| index.fetch(10, id, number)), [true; 3]);
    assert_eq!([index.events(), commit(&log)], ["replayed 1, message 2", "message 0, message 1, message 2"]);
    assert_eq!(log.marks(id), [(1, EPOCH - 9000), (2, EPOCH - 1000), (3, EPOCH)]);
}

impl MemoryLog {
    fn marks(&self, id: SessionId) -> Vec<(u64, Millis)> {
        let mut marks = Vec::new();
        self.inspect(&mut |held| marks.extend(held.sessions[&id].annex.timeline.marks()));
        marks
    }
}

#[test]
fn a_newcomer_holds_everything_back_and_then_new_messages_while_the_history_comes() {
    let (mut index, id) = (joining(&DeliveryConfig::builder().history(9).build(), None), session(2));
    index.hear(10, &Have { marks: vec![(2, 9000), (3, 0)], ..claim(id, 3, 0) });
    assert_eq!([0, 1, 2].map(|number| index.fetch(10, id, number)), [true; 3]);
    assert!(index.receive_direct(10, id, 7, message(id, 7)));
    index.window.met = 5;
    index.add_to_history(10, id, 1);
    assert_eq!((index.events().as_str(), index.held_back()), ("", 4));
    index.enter(10, Phase::Replaying);
    assert_eq!((index.events().as_str(), index.held_back()), ("replayed 1", 2));
    index.enter(10, Phase::Live);
    assert!(!index.fetch(10, id, 0));
    index.add_to_history(10, id, 1);
    assert_eq!(index.events(), "message 2, message 7");
    index.add_to_history(10, id, 0);
    assert_eq!(index.events(), "gap 0..1");
}

#[test]
fn messages_to_neighbors_have_numbers_of_their_own_and_at_most_8192_wait() {
    let (mut index, id) = (live(), session(2));
    let is_new = [3, 3, 2, 4].map(|number| index.receive_direct(10, id, number, message(id, number)));
    assert_eq!((is_new, index.events().as_str()), ([true, false, false, true], "message 3, message 4"));
    assert_eq!(index.sessions[&id].active_at, 10);

    let (mut index, message) = (joining(&defaults(), None), message(id, 0));
    for number in 0..=8192 {
        assert!(index.outputs.is_empty());
        index.receive_direct(10, id, number, message.clone());
    }
    assert_eq!(index.outputs.len(), 8193);
}

#[test]
fn only_the_first_message_of_an_unknown_author_needs_no_have_and_only_without_a_log() {
    let unsigned = SessionId { signed: false, ..session_at(2, -1) };
    for (log, known, number, events) in [
        (None, session(3), 0, "message 0"),
        (None, unsigned, 0, "message 0"),
        (None, session_at(2, -1), 0, ""),
        (None, session(3), 1, ""),
        (Some(new_log()), session(3), 0, ""),
    ] {
        let mut index = live_with(&defaults(), log.as_ref());
        index.hear(10, &claim(known, 1, 9_000_000));
        index.gossip(10, session(2), number);
        assert_eq!(index.events(), events);
    }
}

#[test]
fn a_session_waits_for_its_authors_earlier_ones_and_what_comes_after_that_is_late() {
    let (mut index, [first, second, third]) = (live(), [1, 2, 3].map(|start| session_at(2, start)));
    for id in [first, second, third] {
        index.hear(10, &claim(id, 1, 0));
    }
    index.fetch(10, third, 0);
    index.fetch(10, second, 0);
    assert_eq!(index.events(), "");
    index.abandon(20, first, 0, 1);
    assert_eq!(index.events(), "gap 0..1, message 0, message 0");
    index.fetch(30, first, 0);
    index.fetch(30, second, 1);
    index.fetch(30, third, 1);
    assert_eq!(index.events(), "late 0, late 1, message 1");
}

#[test]
fn a_gap_before_a_verified_message_is_final_for_live_subscribers_but_not_for_a_log() {
    for log in [None, Some(new_log())] {
        let (mut index, id) = (live_with(&defaults(), log.as_ref()), session(2));
        index.hear(10, &claim(id, 3, 0));
        index.fetch(10, id, 2);
        index.abandon(20, id, 0, 2);
        assert_eq!(index.wanted(&id), span(0, if log.is_some() { 2 } else { 0 }));
        assert_eq!(index.fetch(30, id, 1), log.is_some());
        assert_eq!(index.events(), "gap 0..2, message 2");
        assert_eq!(index.missed, if log.is_some() { 1 } else { 2 }, "the log has got one of the missed messages");
        assert!(log.is_none_or(|log| commit(&log) == "gap 0..2, message 2, message 1"));
    }
}

#[test]
fn a_log_gets_a_gap_only_in_a_session_that_it_is_owed() {
    type Cause = fn(&mut Index, SessionId);
    let causes: [(Cause, &str); 4] = [
        (|_, _| {}, ""),
        (|index, id| index.break_offer(10, id), "gap 0..2"),
        (|index, id| _ = index.put(10, id, 3, Slot::Incomplete), "gap 0..2"),
        (|index, id| index.hear(10, &claim(id, 4, 9)), "gap 0..2"),
    ];
    for (cause, logged) in causes {
        let (log, id) = (new_log(), session(2));
        let mut index = live_with(&defaults(), Some(&log));
        index.hear(10, &Have { marks: vec![(2, 9000), (3, 10)], ..claim(id, 3, 0) });
        cause(&mut index, id);
        index.abandon(20, id, 0, 2);
        assert_eq!([index.events(), commit(&log)], ["", logged]);
    }
}

#[test]
fn a_payload_that_is_too_large_is_reported_and_declined() {
    let (log, id) = (new_log(), session(2));
    let mut index = live_with(&defaults(), Some(&log));
    index.hear(10, &claim(id, 1, 0));
    assert_eq!([0, 0].map(|number| index.put(10, id, number, Slot::Declined)), [true, false]);
    assert_eq!([index.events(), commit(&log)], ["gap 0..1"; 2]);
    assert_eq!((index.have(10, &id, 0).unwrap().declined, index.wanted(&id)), (span(0, 1), none()));
}

#[test]
fn a_message_without_its_payload_holds_its_place_until_the_payload_comes_or_fails() {
    let (mut index, id) = (live(), session(2));
    index.hear(10, &claim(id, 3, 0));
    assert_eq!([0, 0, 1].map(|number| index.put(10, id, number, Slot::Incomplete)), [true, false, true]);
    index.fetch(10, id, 2);
    assert_eq!([index.wanted(&id), index.lacking(&id, Slot::is_complete)], [none(), span(0, 2)]);
    index.vacate(&id, 1);
    index.vacate(&id, 2);
    assert!(index.fetch(10, id, 0));
    assert_eq!((index.events().as_str(), index.wanted(&id)), ("message 0", span(1, 2)));
}

#[test]
fn fetching_stops_at_half_the_buffer_and_beyond_the_buffer_only_the_next_message_is_taken() {
    // The buffer has 4 MiB and 32 payloads.
    const HALF: usize = 3 * MIB;
    let config = DeliveryConfig::builder().max_payload(64 * KIB).build();
    let (mut index, id) = (live_with(&config, None), session(2));
    let fill = |index: &Index| [index.is_half_full(), index.is_full()];
    index.hear(10, &claim(id, 9, 0));
    index.fetch_sized(10, id, 1, HALF - 512);
    assert_eq!((fill(&index), index.has_room_for(&id, 5)), ([false, false], true));
    index.put(10, id, 2, Slot::Incomplete);
    assert_eq!((fill(&index), [0, 5].map(|number| index.has_room_for(&id, number))), ([true, false], [true, false]));
    index.vacate(&id, 2);
    assert_eq!(fill(&index), [false, false]);
    index.fetch_sized(10, id, 2, HALF - 512);
    assert_eq!(fill(&index), [true, false]);
    assert!(index.fetch(10, id, 3));
    assert_eq!((fill(&index), index.fetch(10, id, 4), index.fetch(10, id, 0)), ([true, true], false, true));
    index.fetch_sized(10, id, 5, HALF - 512);
    assert_eq!(fill(&index), [false, false]);
}

#[test]
fn messages_that_fall_below_the_floor_or_leave_early_free_their_bytes() {
    let config = DeliveryConfig::builder().max_payload(0).in_order(false).build();
    let (mut index, id) = (joining(&config, None), session(2));
    index.hear(10, &Have { marks: vec![(1, 9000), (4, 0)], ..claim(id, 4, 0) });
    index.fetch_sized(10, id, 0, MIB);
    index.fetch_sized(10, id, 2, MIB);
    index.enter(10, Phase::Live);
    // The message that has left early keeps a slot of 512 bytes.
    index.fetch_sized(10, session(3), 1, 2 * MIB - 1024);
    assert!(!index.is_half_full());
    index.put(10, id, 3, Slot::Incomplete);
    assert!(index.is_half_full());
}

#[test]
fn memory_takes_only_messages_that_are_younger_than_its_age_limit() {
    let (mut index, id) = (live(), session(2));
    index.hear(700_000, &Have { marks: vec![(1, 600_000), (2, 599_999)], ..claim(id, 2, 0) });
    index.fetch(700_000, id, 0);
    index.fetch(700_000, id, 1);
    assert_eq!(index.store.held(&id), span(1, 2));
}

#[test]
fn gossip_refutes_a_claim_that_its_message_is_more_than_a_minute_old() {
    for (age, marks) in [(60_000, vec![(9, 40_000)]), (60_001, vec![(2, 39_999), (9, 100_000)])] {
        let (mut index, id) = (live(), session(2));
        index.hear(100_000, &claim(id, 9, age));
        index.gossip(100_000, id, 2);
        assert_eq!(index.marks(id), marks);
    }
}

#[test]
fn gossip_that_is_late_by_more_than_a_minute_refutes_no_true_age() {
    let (mut index, id) = (live(), session(2));
    index.hear(100_000, &claim(id, 9, 90_000));
    index.note_gossip(10_000, id, 2);
    index.fetch(100_000, id, 2);
    assert_eq!(index.marks(id), [(9, 10_000)]);
}

#[test]
fn gossip_lowers_the_floor_only_before_the_first_delivery_and_not_for_what_the_log_has() {
    let (mut index, id) = (live(), session(2));
    index.hear(10, &claim(id, 9, 9000));
    index.gossip(10, id, 5);
    index.gossip(10, id, 3);
    assert_eq!((index.events().as_str(), index.sessions[&id].positions.first_gossiped()), ("replayed 5", Some(5)));

    let log = new_log();
    log.append_message(stored(id, 0), 9000);
    let mut index = live_with(&defaults(), Some(&log));
    assert!(!index.gossip(10, id, 0));
}

#[test]
fn without_order_a_lowered_floor_brings_what_only_the_log_has_got() {
    let (log, id) = (new_log(), session(2));
    let mut index = live_with(&DeliveryConfig::builder().in_order(false).build(), Some(&log));
    index.hear(10, &claim(id, 4, 9000));
    for number in [0, 2, 3] {
        index.fetch(10, id, number);
    }
    assert_eq!(index.events(), "");
    index.gossip(10, id, 1);
    assert_eq!(index.wanted(&id), span(2, 4));
    assert_eq!([3, 2].map(|number| index.fetch(10, id, number)), [true, true]);
    assert_eq!(index.events(), "replayed 1, replayed 3, replayed 2");
}

#[test]
fn a_second_message_under_one_number_is_counted_and_freezes_the_last_field() {
    for (id, contradictions, last) in [(session(2), 1, 0), (SessionId { signed: false, ..session(2) }, 0, 2)] {
        let mut index = live();
        for number in [0, 1, 1, 0] {
            index.gossip(10, id, number);
        }
        index.receive(10, 10, (id, 0), &envelope(id, 0, false, b"other"), Slot::Incomplete);
        index.gossip(10, id, 2);
        let hash = hash64(&envelope(id, last, false, &[]));
        assert_eq!((index.contradictions, index.sessions[&id].last), (contradictions, Some((last, hash))));
    }
}

#[test]
fn the_last_message_is_compared_with_a_peers_even_without_a_cache() {
    let (mut index, id) = (live_with(&DeliveryConfig::builder().log_size(0).build(), None), session(0));
    index.publish(10, id, 0, stored(id, 0));
    index.publish(10, id, 1, stored(id, 1));
    let hash = hash64(&stored(id, 1).envelope);
    let conflicts = |id, last| index.conflicts_with(&Have { last, ..claim(id, 2, 0) });
    let lasts = [None, Some((0, 9)), Some((1, hash)), Some((1, 9)), Some((2, hash))];
    assert_eq!(lasts.map(|last| conflicts(id, last)), [false, false, false, true, true]);
    assert!(!conflicts(session(2), Some((2, hash))));
}

#[test]
fn a_new_session_is_announced_at_once_and_a_repeated_claim_not_at_all() {
    let (mut index, id) = (live(), session(2));
    for (have, change) in [
        (estimate(claim(id, 1, 0)), Some(Urgency::Immediate)),
        (estimate(claim(id, 1, 0)), None),
        (claim(id, 1, 0), Some(Urgency::Batched)),
        (claim(id, 2, 0), Some(Urgency::Batched)),
    ] {
        index.hear(10, &have);
        assert_eq!(index.take_change(), change);
    }
    for (number, urgency) in [(0, Urgency::Immediate), (1, Urgency::Batched)] {
        index.publish(10, session(0), number, stored(session(0), number));
        assert_eq!(index.take_change(), Some(urgency));
    }
}

#[test]
fn haves_go_out_at_once_after_each_delivered_mib() {
    let (mut index, id) = (live(), session(2));
    index.hear(10, &claim(id, 9, 0));
    index.take_change();
    let is_immediate = [0, 1, 2, 3, 4].map(|number| {
        let message = Message { envelope: zeros(512 * KIB - 128), ..message(id, number) };
        index.receive(10, 10, (id, number), &zeros(1), Slot::Ready(message.into()));
        index.take_change() == Some(Urgency::Immediate)
    });
    assert_eq!(is_immediate, [false, true, false, true, false]);
}

#[test]
fn measured_ages_replace_estimates_and_no_estimate_makes_a_measured_message_older() {
    let (mut index, id) = (live(), session(2));
    index.hear(1000, &estimate(Have { marks: vec![(2, 900), (4, 100)], ..claim(id, 4, 0) }));
    index.hear(1000, &claim(id, 2, 500));
    assert_eq!(index.marks(id), [(2, 500), (4, 900)]);
    index.hear(1000, &claim(id, 2, 400));
    index.hear(1000, &estimate(Have { marks: vec![(4, 950), (5, 800), (6, 10)], ..claim(id, 6, 0) }));
    assert_eq!(index.marks(id), [(2, 500), (4, 900), (5, 901), (6, 990)]);
}

#[test]
fn messages_that_a_wrong_estimate_has_hidden_are_reported() {
    for (correction, events) in [(vec![(1, 9000), (4, 0)], "gap 1..3"), (vec![(3, 9000), (4, 0)], "")] {
        let (mut index, id) = (live(), session(2));
        index.gossip(10, id, 3);
        index.guess(10, id, 3, -9000);
        assert_eq!(index.events(), "message 3");
        index.hear(10, &Have { marks: correction, ..claim(id, 4, 0) });
        assert_eq!(index.events(), events);
    }
}

#[test]
fn no_wrong_clock_hides_a_new_message_from_a_member_whose_log_has_caught_up() {
    for (is_caught_up, author, is_measured, events) in
        [(true, 2, false, "replayed 0"), (false, 2, false, ""), (true, 2, true, ""), (true, 0, false, "")]
    {
        let (log, id) = (new_log(), session_at(author, -9000));
        if is_caught_up {
            log.mark_caught_up(false);
        }
        let mut index = live_with(&defaults(), Some(&log));
        index.hear(10, &Have { is_measured, ..offer(id, 1, 9000) });
        index.fetch(10, id, 0);
        assert_eq!(index.events(), events);
    }
}

#[test]
fn a_new_log_waits_for_an_old_session_only_if_it_is_held_or_on_its_way() {
    let id = session(2);
    for (is_from_keeper, have, awaited) in [
        (false, claim(id, 3, 600_000), 0),
        (false, claim(id, 3, 599_999), 3),
        (false, Have { held: span(0, 2), ..claim(id, 3, 600_000) }, 2),
        (true, Have { settled: 2, ..claim(id, 3, 600_000) }, 3),
        (true, Have { settled: 3, ..claim(id, 3, 10) }, 0),
        (true, Have { settled: 3, ..claim(id, 3, 9) }, 3),
    ] {
        let mut index = live_with(&defaults(), Some(&new_log()));
        index.learn(10, &have, is_from_keeper, 10);
        assert_eq!(index.sessions[&id].positions.open_claims(), (0, awaited), "{have:?}");
    }
}

#[test]
fn a_log_waits_for_the_predecessor_that_a_have_names() {
    let (earlier, id) = (session_at(2, -9000), session(2));
    for (has_log, is_from_keeper, age, end, is_expected) in [
        (true, false, 5000, 2, true),
        (true, false, 5000, 0, false),
        (false, false, 5000, 2, false),
        (true, true, 10, 2, false),
        (true, true, 9, 2, true),
    ] {
        let mut index = live_with(&defaults(), has_log.then(new_log).as_ref());
        index.learn(10, &Have { previous: Some((earlier.session, end)), ..offer(id, 1, age) }, is_from_keeper, 10);
        assert_eq!((index.sessions.contains_key(&earlier), index.may_release(&id)), (is_expected, !is_expected));
        assert_eq!(index.wanted(&earlier), span(0, if is_expected { 2 } else { 0 }));
    }
}

#[test]
fn a_predecessor_counts_as_old_and_its_further_messages_as_little_younger_than_the_known_ones() {
    let (earlier, id) = (session_at(2, -9000), session(2));
    let mut index = live_with(&defaults(), Some(&new_log()));
    for end in [2, 2, 3] {
        index.hear(10, &Have { previous: Some((earlier.session, end)), ..offer(id, 1, 0) });
    }
    assert_eq!(index.marks(earlier), [(2, 10 - (1 << 42)), (3, 11 - (1 << 42))]);
}

#[test]
fn a_have_has_the_marks_from_the_last_known_one_and_the_address_only_at_first() {
    let (mut index, earlier, id) = (live(), session_at(2, -1), session(2));
    index.gossip(10, earlier, 0);
    assert_eq!(index.have(10, &earlier, 0), None);
    let marks = vec![(1, 30), (2, 20), (3, 10)];
    index.hear(100, &Have { marks, address: vec![7], author_has_log: Some(true), ..claim(id, 3, 0) });
    index.hear(100, &Have { address: vec![8], ..claim(id, 1, 0) });
    index.fetch(100, id, 0);
    let expected = Have {
        marks: vec![(1, 130), (2, 120), (3, 110)],
        author_has_log: Some(true),
        previous: Some((earlier.session, 1)),
        last: Some((0, hash64(&stored(id, 0).envelope))),
        address: vec![7],
        ..ack(id, 1)
    };
    assert_eq!(index.have(200, &id, 0).unwrap(), expected);
    assert_eq!(index.have(200, &id, 2).unwrap(), Have { marks: vec![(2, 120), (3, 110)], address: vec![], ..expected });
    assert_eq!([600_089, 600_090].map(|now| index.have(now, &id, 0).unwrap().address.len()), [1, 0]);
    index.hear(100, &claim(session_at(2, 5), 1, 0));
    assert_eq!([2, 3].map(|author| index.address_of(peer(author))), [Some(vec![7]), None]);
    assert_eq!([age(5, 9), age(9, 5), age(1 << 50, 0)], [0, 4, 1 << 42]);
}

#[test]
fn the_newest_messages_are_selected_across_sessions() {
    let mut index = live();
    index.hear(100, &Have { marks: vec![(5, 30), (7, 10)], ..claim(session(2), 7, 0) });
    index.hear(100, &claim(session(3), 3, 20));
    for (count, expected) in [(0, [0, 0]), (1, [1, 0]), (4, [2, 2]), (6, [3, 3]), (99, [7, 3])] {
        let newest = index.newest(count, |_, session| span(0, session.end()));
        let of = |author| newest.get(&session(author)).cloned();
        let suffix = |end: u64, count: u64| (count > 0).then(|| span(end - count, end));
        assert_eq!([of(2), of(3)], [suffix(7, expected[0]), suffix(3, expected[1])]);
    }
}

#[test]
fn a_reopened_log_brings_its_sessions_with_their_ages() {
    let (log, id, own) = (new_log(), session(2), session_at(0, -9000));
    log.append_message(stored(id, 0), 9000);
    log.append_message(stored(id, 1), 2000);
    log.append_gap(&id, 2, 4);
    log.append_message(stored(own, 0), 1000);
    log.append_gap(&session_at(3, -7000), 0, 1);
    log.commit();
    let mut index = live_with(&defaults(), Some(&log));
    assert_eq!([index.marks(id), index.marks(session_at(3, -7000))], [vec![(1, -9000), (4, -2000)], vec![(1, -7000)]]);
    assert_eq!([index.wanted(&id), index.wanted(&own)], [span(1, 4), none()]);
    assert_eq!([id, own].map(|id| index.sessions[&id].author_has_log), [None, Some(true)]);
    assert_eq!((index.take_change(), log.coverage().started), (None, Some(EPOCH - 1000)));
}

#[test]
fn a_log_remembers_its_start_and_its_last_catch_up() {
    let log = new_log();
    log.note_start(EPOCH - 900_000);
    log.note_lag(EPOCH - 5000);
    let window = joining(&defaults(), Some(&log)).window;
    assert_eq!((window.log_start, window.log_lagged), (-900_000, -5000));
}

#[test]
fn a_log_gets_lagged_once_for_what_was_published_up_to_a_minute_after_its_horizon_and_does_not_request_it() {
    for (began, old_end, declined_end, logged) in
        [(-100_000, 1, 1, "Lagged"), (-100_000, 2, 2, "Lagged"), (-99_999, 1, 0, "")]
    {
        let (log, forgotten, id) = (Arc::new(MemoryLog::new(0, 0, 0)), session_at(2, -200_000), session_at(3, began));
        log.set_time(EPOCH);
        log.note_start(EPOCH - 900_000);
        log.append_message(stored(forgotten, 0), 100_000);
        log.commit();
        let mut index = live_with(&defaults(), Some(&log));
        assert_eq!(index.forgotten.map(|it| (it.id, it.end, it.published_at)), Some((forgotten, 1, -100_000)));
        for _ in 0..2 {
            index.hear(10, &Have { marks: vec![(old_end, 40_010), (2, 40_009)], ..offer(id, 2, 0) });
        }
        let declined = index.have(10, &id, 0).unwrap().declined;
        assert_eq!([declined, index.wanted(&id)], [span(0, declined_end), span(declined_end, 2)]);
        assert_eq!([index.events(), commit(&log)], ["", logged]);
    }
}

#[test]
fn a_have_names_no_mere_claim_as_its_predecessor() {
    let (mut index, id) = (live(), session(2));
    index.hear(10, &claim(session_at(2, -1), 1, 0));
    index.hear(10, &claim(id, 1, 0));
    assert_eq!(index.have(10, &id, 0).unwrap().previous, None);
}

#[test]
fn a_log_that_has_reloaded_adds_only_the_messages_that_the_index_has_not_seen() {
    let (log, claimed, seen) = (new_log(), session(2), session(3));
    let mut index = live_with(&defaults(), Some(&log));
    index.hear(10, &claim(claimed, 1, 0));
    index.gossip(10, seen, 1);
    for id in [claimed, seen] {
        log.append_message(stored(id, 1), 0);
        index.import(20, -EPOCH, id);
    }
    assert_eq!([claimed, seen].map(|id| index.have(20, &id, 0).map(|have| have.marks)), [Some(vec![(2, 20)]), None]);
}

#[test]
fn a_log_waits_for_the_rest_of_an_old_session_of_which_it_has_a_message() {
    let (log, id) = (new_log(), session(2));
    log.note_start(EPOCH);
    log.append_message(stored(id, 0), 900_000);
    let mut index = live_with(&defaults(), Some(&log));
    index.hear(10, &claim(id, 3, 800_000));
    assert_eq!(index.sessions[&id].positions.open_claims(), (1, 3));
}
