use std::cell::Cell;

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

thread_local! {
    /// How often the lag of a queue was computed.
    pub(super) static VISITS: Cell<u64> = const { Cell::new(0) };
}

const ID: SessionId = SessionId { author: [0; 32], session: 1, signed: true };
const FAST: PeerId = [1; 32];
const SLOW: PeerId = [2; 32];

/// So many messages that cost 1 KiB each, and two neighbors that lack them.
fn with(count: u64) -> Backlog {
    let mut backlog = Backlog::new(&DeliveryConfig::default(), 0);
    [FAST, SLOW].into_iter().for_each(|peer| backlog.add_neighbor(peer, Retained::All));
    let empty = Stored::new(&Bytes::new(), &Bytes::new(), false).size() + OVERHEAD as usize;
    let message = Stored::new(&vec![0; 1024 - empty].into(), &Bytes::new(), false);
    (0..count).for_each(|number| backlog.push(0, ID, number, message.clone()));
    backlog
}

#[test]
fn an_author_leads_its_fastest_neighbor_by_less_than_6_mib() {
    assert_eq!([6143, 6144].map(|count| with(count).may_publish(0, &ID)), [true, false]);
}

#[test]
fn nobody_waits_for_a_neighbor_below_52_kb_a_second() {
    for (kib_a_second, is_awaited) in [(51, true), (46, false)] {
        let mut backlog = with(16_000);
        backlog.acknowledge(0, &FAST, ID, 16_000);
        (1..=60).for_each(|second| backlog.acknowledge(second * 1000, &SLOW, ID, second as u64 * kib_a_second));
        assert_eq!(!backlog.may_publish(60_000, &ID), is_awaited);
    }
}

#[test]
fn the_last_message_of_a_burst_is_waited_for_and_a_few_messages_are_left_to_gossip() {
    for (count, is_fetched) in [(256, false), (257, true)] {
        let mut backlog = with(count);
        backlog.acknowledge(0, &FAST, ID, count);
        backlog.acknowledge(0, &SLOW, ID, count - 1);
        assert_eq!(backlog.is_fetched(0, &ID), is_fetched);
        backlog.acknowledge(0, &SLOW, ID, count);
        assert!(!backlog.is_fetched(0, &ID));
    }
}

#[test]
fn short_sessions_beside_a_silent_neighbor_are_not_looked_at_until_they_expire() {
    let mut backlog = with(257);
    let message = Stored::new(&vec![0; 100].into(), &Bytes::new(), false);
    for session in 2..1002 {
        backlog.push(session as Millis, SessionId { session, ..ID }, 0, message.clone());
    }
    assert_eq!(backlog.busy_queues().count(), 1);
    backlog.run(120_501);
    assert_eq!((backlog.queues.len(), backlog.by_progress.len(), backlog.busy.len()), (500, 1000, 0));
    backlog.remove_neighbor(&FAST);
    assert_eq!((backlog.queues.len(), backlog.by_progress.len()), (500, 500));
}

#[test]
fn a_message_in_a_full_backlog_visits_a_few_queues_however_many_a_silent_neighbor_lacks() {
    const SESSIONS: u64 = 1500;
    let message = Stored::new(&vec![0; 16 << 10].into(), &Bytes::new(), false);
    // The silent neighbor is waited for during its first 4 s.
    for ms_per_session in [0, 10] {
        let mut backlog = with(0);
        VISITS.set(0);
        for session in 0..SESSIONS {
            let now = session as Millis * ms_per_session;
            let id = SessionId { session, ..ID };
            for number in 0..2 {
                backlog.push(now, id, number, message.clone());
                backlog.may_deliver(now, &id);
            }
            backlog.acknowledge(now, &FAST, id, 2);
        }
        assert!(backlog.bytes < backlog.total && backlog.queues.len() as u64 == SESSIONS);
        assert!(VISITS.get() < 10 * SESSIONS, "{} visits", VISITS.get());
    }
}

#[test]
fn the_ranking_equals_a_scan_of_all_queues() {
    let mut rng = StdRng::seed_from_u64(1);
    let content = Bytes::from(vec![0; 1 << 20]);
    let mut backlog = with(0);
    let mut ends = [0_u64; 8];
    let mut now = 0;
    let mut compared = 0;
    for _ in 0..3000 {
        now += rng.random_range(0..400);
        let session = rng.random_range(0..ends.len());
        let id = SessionId { session: session as u64, ..ID };
        let peer = if rng.random_ratio(1, 8) { SLOW } else { FAST };
        match rng.random_range(0..100) {
            0 => {
                backlog.remove_neighbor(&peer);
                backlog.add_neighbor(peer, Retained::All);
            }
            1..10 => _ = backlog.run(now),
            10..40 => backlog.acknowledge(now, &peer, id, ends[session].saturating_sub(rng.random_range(0..3))),
            _ => {
                let envelope = content.slice(..rng.random_range(0..content.len()));
                let payload = rng.random_ratio(1, 4).then(|| content.clone());
                backlog.push(now, id, ends[session], Stored { envelope, payload, replayed: false, late: false });
                ends[session] += 1;
            }
        }
        let mut ranks = BTreeSet::new();
        let mut total = 0;
        for (id, queue) in &backlog.queues {
            let lag = backlog.awaited_lag(now, queue);
            ranks.insert((Rank { spare: queue.bytes.saturating_sub(lag), bytes: queue.bytes }, *id));
            total += lag;
        }
        assert_eq!(backlog.total_awaited_lag(now), total);
        if backlog.is_ranking_current(now) {
            assert_eq!(backlog.ranking.queues, ranks);
            compared += 1;
        }
    }
    assert!(compared > 1000, "{compared}");
}

#[test]
fn nothing_is_retained_after_two_minutes_without_progress() {
    let mut backlog = with(10);
    for (now, held) in [(119_999, 10), (120_000, 0)] {
        backlog.run(now);
        assert_eq!((backlog.held_for(&SLOW, &ID).count(), backlog.bytes), (held, held << 10));
    }
}

fn push_payload(backlog: &mut Backlog, number: u64) {
    let payload = Some(vec![0; 1 << 20].into());
    backlog.push(0, ID, number, Stored { envelope: Bytes::new(), payload, replayed: false, late: false });
}

#[test]
fn an_author_retains_twelve_of_the_largest_payloads_unless_its_log_has_them() {
    for (log_size, expected) in [(0, 12), (64 << 20, 24)] {
        let mut backlog = Backlog::new(&DeliveryConfig::default(), log_size);
        backlog.add_neighbor(SLOW, Retained::Payloads);
        for number in 0..expected {
            assert!(backlog.may_publish(0, &ID));
            push_payload(&mut backlog, number);
        }
        assert!(!backlog.may_publish(0, &ID) && backlog.bytes <= 16 << 20);
        assert_eq!(backlog.run(2000), []);
    }
}

#[test]
fn a_download_that_makes_progress_keeps_its_payloads_and_is_waited_for_down_to_52_kb_a_second() {
    for (bytes_a_second, is_awaited, held) in [(53_000, true, 12), (30_000, false, 12), (0, false, 0)] {
        let mut backlog = with(0);
        (0..12).for_each(|number| push_payload(&mut backlog, number));
        backlog.acknowledge(0, &FAST, ID, 12);
        for second in 1..=200 {
            if bytes_a_second > 0 {
                backlog.note_download(second * 1000, &SLOW, bytes_a_second);
            }
            backlog.run(second * 1000);
        }
        assert_eq!((!backlog.may_publish(200_000, &ID), backlog.held_for(&SLOW, &ID).count()), (is_awaited, held));
    }
}
