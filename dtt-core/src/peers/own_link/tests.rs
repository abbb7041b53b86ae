use std::time::Duration;

use iroh::{EndpointId, SecretKey};

use super::{
    judge::{Finding, Judge, Sample},
    turns::Turns,
};
use crate::base::{congestion::Delays, time::Instant};

const POLL: Duration = Duration::from_millis(250);

fn peer(name: u8) -> EndpointId {
    SecretKey::from_bytes(&[name; 32]).public()
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// A judge that is polled four times a second.
struct Polls {
    judge: Judge,
    now: Instant,
}

impl Polls {
    fn new() -> Self {
        Self { judge: Judge::default(), now: Instant::now() }
    }

    fn weak() -> Self {
        let mut polls = Self::new();
        polls.run(3, &[900, 900], 8_000, false);
        assert!(polls.judge.is_weak());
        polls
    }

    /// Each path has a least round trip of 80 ms. The first one carries `rate` bytes a second.
    fn run(&mut self, count: u32, round_trips: &[u64], rate: u64, is_late: bool) -> Vec<Finding> {
        let sample = |(place, latest): (usize, &u64)| Sample {
            peer: peer(place as u8),
            delays: Delays { least: ms(80), latest: ms(*latest), ..Delays::default() },
            received: 0,
            sent: if place == 0 { rate / 4 } else { 0 },
        };
        let samples = Vec::from_iter(round_trips.iter().enumerate().map(sample));
        let poll = |_| {
            self.now += POLL;
            self.judge.observe(self.now, &samples, is_late)
        };
        (0..count).map(poll).collect()
    }
}

#[test]
fn a_link_is_weak_only_if_all_paths_keep_a_queue_at_a_slow_rate() {
    let cases = [
        ("all paths have a queue", 3, &[331, 331][..], 8_000, false, true),
        ("the queues are short", 40, &[330, 330], 8_000, false, false),
        ("a radio stalls for a moment", 2, &[900, 900], 8_000, false, false),
        ("the only path's queue may be at its other end", 40, &[900], 8_000, false, false),
        ("one short round trip refutes it", 40, &[900, 900, 90], 8_000, false, false),
        ("the rate is just slow", 40, &[900, 900], 99_000, false, true),
        ("a bulk transfer fills a fast link", 40, &[900, 900], 100_000, false, false),
        ("the processor is overloaded", 40, &[900, 900], 8_000, true, false),
    ];
    for (name, count, round_trips, rate, is_late, is_weak) in cases {
        let mut polls = Polls::new();
        polls.run(8, &[80, 80], rate, false);
        polls.run(count, round_trips, rate, is_late);
        assert_eq!(polls.judge.is_weak(), is_weak, "{name}");
    }
}

#[test]
fn one_queue_makes_a_link_congested_for_a_minute_unless_it_is_fast_sooner() {
    for (later_polls, rate, is_congested) in [(239, 0, true), (240, 0, false), (20, 200_000, false)] {
        let mut polls = Polls::new();
        polls.run(1, &[900, 900], 8_000, false);
        polls.run(later_polls, &[80, 80], rate, false);
        assert_eq!(polls.judge.state(polls.now).is_congested, is_congested, "{later_polls}");
    }

    let mut polls = Polls::new();
    polls.judge.note_first_handshake(polls.now, peer(0), ms(600));
    assert!(!polls.judge.state(polls.now).is_congested, "the peer may only be far away");
}

#[test]
fn a_weak_link_recovers_only_when_it_has_been_fast() {
    for (rate, is_weak) in [(0, true), (199_000, true), (200_000, false)] {
        let mut polls = Polls::weak();
        polls.run(400, &[80, 80], rate, false);
        assert_eq!(polls.judge.is_weak(), is_weak, "{rate}");
    }

    let mut polls = Polls::weak();
    polls.judge.note_fast(polls.now);
    assert!(!polls.judge.is_weak());
}

#[test]
fn a_weak_link_is_tested_only_while_it_is_quiet_and_ever_more_rarely() {
    let mut polls = Polls::weak();
    let while_busy = polls.run(240, &[900, 900], 8_000, false);
    assert!(while_busy.iter().all(|finding| !finding.needs_test));

    let while_quiet = polls.run(480, &[80, 80], 0, false);
    let tests = while_quiet.iter().zip(1..).filter(|(finding, _)| finding.needs_test);
    assert_eq!(Vec::from_iter(tests.map(|(_, poll)| (POLL * poll).as_secs())), [1, 17, 49, 113]);
}

#[test]
fn a_weak_link_is_not_tested_while_its_packets_are_unanswered() {
    for (unanswered, needs_test) in [(0, true), (3000, false)] {
        let Polls { mut judge, now } = Polls::weak();
        let delays = Delays { least: ms(80), latest: ms(80), age: ms(3000), unanswered: ms(unanswered) };
        let samples = [Sample { peer: peer(0), delays, received: 0, sent: 0 }];
        assert_eq!(judge.observe(now + ms(60_000), &samples, false).needs_test, needs_test);
    }
}

#[test]
fn a_slow_first_handshake_makes_the_link_weak_only_with_a_fast_neighbor_and_without_a_fast_burst() {
    for (round_trip, is_fast, is_weak) in [(251, false, true), (250, false, false), (251, true, false)] {
        let mut polls = Polls::new();
        assert_eq!(polls.judge.note_first_handshake(polls.now, peer(0), ms(round_trip)), round_trip > 250);
        assert_eq!(polls.judge.is_tight(polls.now), round_trip > 250);
        assert!(!polls.judge.is_weak());

        if is_fast {
            polls.judge.note_fast(polls.now);
        }
        assert_eq!(polls.judge.note_fast_neighbor(polls.now), is_weak);
    }
}

#[test]
fn round_trips_that_equal_the_first_one_show_that_the_peer_is_only_far() {
    for (least, latest, age, is_tight) in
        [(351, 450, 0, false), (350, 400, 0, true), (400, 500, 0, true), (400, 400, 400, true)]
    {
        let (mut judge, begin) = (Judge::default(), Instant::now());
        judge.note_first_handshake(begin, peer(1), ms(400));
        let delays = Delays { least: ms(least), latest: ms(latest), age: ms(age), ..Delays::default() };
        judge.note_round_trips(begin + ms(400), peer(2), &delays);
        assert!(judge.is_tight(begin + ms(400)));
        judge.note_round_trips(begin + ms(400), peer(1), &delays);
        assert_eq!(judge.is_tight(begin + ms(400)), is_tight, "{delays:?}");
    }
}

#[test]
fn one_connection_without_a_queue_ends_the_turns_until_the_next_queue() {
    let mut polls = Polls::new();
    for _ in 0..2 {
        polls.run(3, &[500], 1000, false);
        polls.run(20, &[80], 0, false);
        polls.judge.note_connection(polls.now);
        assert!(polls.judge.is_tight(polls.now + ms(999)));

        polls.run(4, &[80], 0, false);
        polls.judge.note_connection(polls.now);
        assert!(!polls.judge.is_tight(polls.now));
    }
}

#[test]
fn a_recovery_is_reported_once_even_if_no_poll_has_seen_the_weakness() {
    let mut polls = Polls::new();
    polls.judge.note_first_handshake(polls.now, peer(0), ms(400));
    polls.judge.note_fast_neighbor(polls.now);
    polls.judge.note_fast(polls.now);

    let findings = polls.run(2, &[400], 0, false);
    assert_eq!(Vec::from_iter(findings.iter().map(|finding| finding.has_recovered)), [true, false]);
}

#[test]
fn a_dial_waits_for_a_second_of_silence_or_of_room_but_not_for_more_than_eight() {
    let (mut turns, begin) = (Turns::default(), Instant::now());
    let dials = |turns: &mut Turns, name, at, queued_at: Option<u64>| {
        turns.try_dial(begin + ms(at), (peer(name), 1), queued_at.map(|at| begin + ms(at)), ms(1000))
    };
    assert!(dials(&mut turns, 1, 0, None));
    assert!(!dials(&mut turns, 2, 999, None));
    assert!(dials(&mut turns, 2, 1000, None));

    turns.note_connection(begin + ms(2000));
    assert!(!dials(&mut turns, 3, 4999, Some(4000)));
    assert!(dials(&mut turns, 3, 5000, Some(4000)));

    turns.note_connection(begin + ms(6000));
    assert!(!dials(&mut turns, 4, 13_999, Some(13_999)));
    assert!(dials(&mut turns, 4, 14_000, Some(14_000)));
}

#[test]
fn a_node_that_dials_dead_peers_can_still_be_dialed() {
    let (mut turns, begin) = (Turns::default(), Instant::now());
    assert!(turns.try_dial(begin, (peer(1), 1), None, ms(1000)));
    assert!(!turns.try_urgent(begin + ms(500), None, None));
    assert!(turns.try_dial(begin + ms(1000), (peer(2), 1), None, ms(1000)));
    assert!(turns.try_urgent(begin + ms(1500), None, None));
}

#[test]
fn the_first_turn_after_a_suspension_goes_to_the_busiest_peer() {
    let (mut turns, now) = (Turns::default(), Instant::now());
    turns.busiest = Some(peer(7));
    turns.note_resumption(now);
    assert!(turns.is_of(peer(7)));
    assert!(!turns.try_dial(now, (peer(1), 1), None, ms(1000)));
    assert!(!turns.try_urgent(now, None, None));
}

/// The last three connections have begun behind a queue, and have never seen a shorter round trip.
#[test]
fn jitter_on_long_paths_is_no_queue_but_no_path_is_longer_than_two_satellite_links() {
    let cases = [
        (300, 900, 0, false),
        (300, 901, 0, true),
        (1750, 1750, 2000, false),
        (1751, 1751, 2000, true),
        (2500, 2500, 0, false),
    ];
    for (least, latest, sent, is_weak) in cases {
        let (mut judge, begin) = (Judge::default(), Instant::now());
        let delays = Delays { least: ms(least), latest: ms(latest), ..Delays::default() };
        let samples = [1, 2].map(|name| Sample { peer: peer(name), delays, received: 0, sent });
        for poll in 0..10 {
            judge.observe(begin + POLL * poll, &samples, false);
        }
        assert_eq!(judge.is_weak(), is_weak);
    }
}

#[test]
fn sixteen_dead_peers_hold_up_a_dial_for_less_than_six_seconds() {
    let (mut turns, begin) = (Turns::default(), Instant::now());
    let mut dialed = 0;
    for at in (0..6000).step_by(100) {
        dialed += u8::from(turns.try_dial(begin + ms(at), (peer(dialed), 1), None, ms(1000)));
    }
    assert!(dialed > 16, "{dialed}");
}

/// Each address gets 2,400 bytes four times.
#[test]
fn unanswered_dials_of_peers_with_three_addresses_settle_at_8_kb_a_second() {
    let (mut turns, begin) = (Turns::default(), Instant::now());
    let mut dials_in = |milliseconds: std::ops::Range<u64>| {
        let dials = |at: &u64| turns.try_dial(begin + ms(*at), (peer(1), 3), None, ms(1000));
        milliseconds.step_by(100).filter(dials).count()
    };
    assert_eq!(dials_in(0..5000), 6);
    assert_eq!(dials_in(5000..12_000), 2);
    assert_eq!(dials_in(12_000..48_000) * 3 * 2400 * 4, 36 * 8000);
    assert_eq!(dials_in(70_000..75_000), 6, "a later run begins quickly again");
}

#[test]
fn a_sync_takes_turns_only_after_one_that_a_crowd_or_a_transfer_has_cut_short() {
    let (mut turns, now) = (Turns::default(), Instant::now());
    let syncs = [(true, 0, false), (true, 0, true), (false, 0, true), (false, 1, true), (true, 0, false)];
    for (are_waived, later_turns, has_timed_out) in syncs {
        turns.begin_sync();
        turns.note_resumption(now);
        assert_eq!(turns.are_waived(now), are_waived);
        // The second connection is a peer's own dial.
        (0..2).for_each(|_| turns.note_connection(now));
        (0..later_turns).for_each(|_| assert!(turns.try_dial(now + ms(1000), (peer(1), 1), None, ms(1000))));
        turns.end_sync(has_timed_out, false);
    }

    turns.note_resumption(now);
    assert!(!turns.are_waived(now));
}

#[test]
fn only_a_sync_that_has_timed_out_in_a_transfer_forces_turns_on_the_next_one() {
    for (has_timed_out, is_transferring) in [(true, true), (true, false), (false, true)] {
        let (mut turns, now) = (Turns::default(), Instant::now());
        turns.begin_sync();
        turns.note_resumption(now);
        turns.end_sync(has_timed_out, is_transferring);
        assert!(!turns.are_forced());

        turns.begin_sync();
        turns.note_resumption(now);
        assert_eq!(turns.are_forced(), has_timed_out && is_transferring);
    }
}
