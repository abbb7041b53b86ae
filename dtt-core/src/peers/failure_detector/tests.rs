//! The detector's verdicts and deadlines, from counters that the tests make up.

use super::*;

const ROUND_TRIP: Duration = Duration::from_millis(20);

fn peer(n: u8) -> EndpointId {
    iroh::SecretKey::from_bytes(&[n; 32]).public()
}

/// Polls for this long. Each time, something is sent to all peers, and those in `alive` acknowledge it.
fn poll(detector: &mut Detector, now: &mut Instant, time: Duration, all: &[u8], alive: &[u8]) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for _ in 0..time.as_millis() / timers::DETECTOR_POLL_INTERVAL.as_millis() {
        *now += timers::DETECTOR_POLL_INTERVAL;
        let counts = all.iter().map(|n| {
            let known = detector.peers.get(&peer(*n)).map_or((0, 0), |peer| (peer.acks, peer.sent));
            let acks = known.0 + u64::from(alive.contains(n));
            (peer(*n), Counts { acks, sent: known.1 + 1, received: 0, round_trip: ROUND_TRIP, ..Counts::default() })
        });
        verdicts.extend(detector.poll(&counts.collect(), *now).0);
    }
    verdicts
}

#[test]
fn who_answers_nothing_while_others_do_is_silent_until_it_answers() {
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    assert_eq!(poll(&mut detector, &mut now, timers::DETECTOR_IDLE_AFTER, &[1, 2, 3], &[1, 2, 3]), []);
    assert_eq!(
        poll(&mut detector, &mut now, timers::SUSPECT_AFTER - timers::DETECTOR_POLL_INTERVAL, &[1, 2, 3], &[1, 2]),
        [],
        "not yet"
    );
    let verdicts = poll(&mut detector, &mut now, timers::DETECTOR_IDLE_AFTER, &[1, 2, 3], &[1, 2]);
    assert_eq!(verdicts, [Verdict::Suspected(peer(3))], "told once");
    assert_eq!(
        poll(&mut detector, &mut now, timers::DETECTOR_IDLE_AFTER, &[1, 2, 3], &[1, 2, 3]),
        [Verdict::Recovered(peer(3))]
    );
    assert!(!detector.waits());
}

/// The whole seconds until peer 2, which acknowledges nothing, is suspected. Peer 1 answers.
fn seconds_until_suspected(bytes_per_poll: u64, queue: Option<Duration>) -> Option<u64> {
    let (mut detector, began) = (Detector::default(), Instant::now());
    (0..400).find_map(|round| {
        let idle = Counts { sent: round, round_trip: ROUND_TRIP, ..Counts::default() };
        let answering = Counts { acks: round, ..idle };
        let silent = Counts { received_bytes: round * bytes_per_poll, queue, ..idle };
        let elapsed = timers::DETECTOR_POLL_INTERVAL * round as u32;
        let (verdicts, _) = detector.poll(&[(peer(1), answering), (peer(2), silent)].into(), began + elapsed);
        verdicts.contains(&Verdict::Suspected(peer(2))).then_some(elapsed.as_secs())
    })
}

#[test]
fn arriving_data_and_a_long_queue_put_a_suspicion_off() {
    let usual = seconds_until_suspected(0, None).unwrap();
    assert_eq!(seconds_until_suspected(999, None), Some(usual));
    assert_eq!(seconds_until_suspected(1000, None), None);
    for (milliseconds, added) in [(250, 0), (500, 4), (1000, 8), (9000, 8)] {
        assert_eq!(seconds_until_suspected(0, Some(Duration::from_millis(milliseconds))), Some(usual + added));
    }
}

#[test]
fn the_queue_at_the_start_of_a_silence_excuses_it_only_on_a_relayed_path() {
    for (is_relayed, silent_from, expected) in [(true, 1, 8), (true, 3, 3), (false, 1, 3)] {
        let (mut detector, began) = (Detector::default(), Instant::now());
        let suspected_after = (0..400).find_map(|round| {
            let acks = round.min(4 * silent_from);
            let queue = (round < 8).then_some(Duration::from_secs(1));
            let counts = Counts { acks, sent: round, queue, is_relayed, ..Counts::default() };
            let now = began + timers::DETECTOR_POLL_INTERVAL * round as u32;
            let (verdicts, _) = detector.poll(&[(peer(1), counts)].into(), now);
            verdicts.contains(&Verdict::Suspected(peer(1))).then(|| round / 4 - silent_from)
        });
        assert_eq!(suspected_after, Some(expected), "{is_relayed}, {silent_from}");
    }
}

#[test]
fn where_nobody_answers_others_are_asked_before_all_count_as_silent() {
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    poll(&mut detector, &mut now, timers::DETECTOR_IDLE_AFTER, &[1, 2], &[1, 2]);
    let verdicts =
        poll(&mut detector, &mut now, timers::SUSPECT_ALL_AFTER - timers::DETECTOR_POLL_INTERVAL, &[1, 2], &[]);
    assert!(!verdicts.is_empty() && verdicts.iter().all(|it| *it == Verdict::AllUnresponsive), "{verdicts:?}");
    let mut one_answers = Detector::default();
    std::mem::swap(&mut one_answers.peers, &mut detector.peers);
    let verdicts = poll(&mut one_answers, &mut now, timers::DETECTOR_POLL_INTERVAL, &[1, 2], &[1]);
    assert_eq!(verdicts, [Verdict::Suspected(peer(2))], "now somebody does");
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    poll(&mut detector, &mut now, timers::DETECTOR_IDLE_AFTER, &[1, 2], &[1, 2]);
    let suspected = poll(&mut detector, &mut now, timers::SUSPECT_ALL_AFTER * 2, &[1, 2], &[]);
    assert_eq!(suspected.iter().filter(|it| matches!(it, Verdict::Suspected(_))).count(), 2);
}

#[test]
fn a_node_that_suspects_everybody_again_waits_twice_as_long_until_a_minute_has_passed() {
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    for (pause, expected) in [(3, 3), (3, 6), (3, 12), (3, 12), (60, 3)] {
        poll(&mut detector, &mut now, Duration::from_secs(pause), &[1], &[1]);
        let began = now;
        let interval = timers::DETECTOR_POLL_INTERVAL;
        while !poll(&mut detector, &mut now, interval, &[1], &[]).contains(&Verdict::Suspected(peer(1))) {}
        assert_eq!((now - began).as_secs(), expected);
    }
}

#[test]
fn a_peer_that_falls_silent_later_in_the_same_outage_is_not_waited_for_twice_as_long() {
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    poll(&mut detector, &mut now, Duration::from_secs(1), &[1], &[]);
    let verdicts = poll(&mut detector, &mut now, Duration::from_millis(3500), &[1, 2], &[]);
    for name in [1, 2] {
        assert!(verdicts.contains(&Verdict::Suspected(peer(name))), "{name}: {verdicts:?}");
    }
    assert_eq!(detector.outages.map(|(count, _)| count), Some(1));
}

#[test]
fn a_peer_that_stays_silent_is_given_up_unless_a_topic_keeps_it_as_a_neighbor() {
    for (is_one_way, is_neighbor, expected) in
        [(true, false, Some(11)), (true, true, None), (false, false, Some(11)), (false, true, None)]
    {
        let (mut detector, began) = (Detector::default(), Instant::now());
        let mut suspicions = 0;
        let given_up_after = (0..240).find_map(|sent| {
            let now = began + Duration::from_millis(250 * sent);
            let received = if is_one_way { sent } else { 0 };
            let counts =
                [(peer(1), Counts { acks: 0, sent, received, round_trip: ROUND_TRIP, ..Counts::default() })].into();
            suspicions += usize::from(detector.poll(&counts, now).0.contains(&Verdict::Suspected(peer(1))));
            detector.given_up(&counts, now, |_| is_neighbor).first().map(|_| (now - began).as_secs())
        });
        assert_eq!(given_up_after, expected);
        // On a path that works in one direction, the verdict comes each second from the third on.
        assert_eq!(suspicions as u64, if is_one_way { expected.unwrap_or(59) - 2 } else { 1 });
    }
}

#[test]
fn a_request_outlasts_five_silent_seconds_and_a_full_link_but_not_a_one_way_path() {
    // Peer 2 acknowledges nothing, and is suspected at 1.75 s.
    let cases =
        [(0, None, 5250), (3000, None, 8000), (60_000, None, 9750), (3000, Some(0), 8000), (0, Some(9000), 14_000)];
    for (heard_until, full_at, expected) in cases {
        let (mut detector, began) = (Detector::default(), Instant::now());
        for round in 0..40 {
            let answering = Counts { acks: round, sent: round, round_trip: ROUND_TRIP, ..Counts::default() };
            let silent = Counts { acks: 0, received: round.min(heard_until / 250), ..answering };
            let now = began + timers::DETECTOR_POLL_INTERVAL * round as u32;
            detector.poll(&[(peer(1), answering), (peer(2), silent)].into(), now);
        }
        let full_at = full_at.map(|at| began + Duration::from_millis(at));
        let deadlines: Vec<_> = detector.request_deadlines(full_at).collect();
        assert_eq!(deadlines, [(&peer(2), began + Duration::from_millis(expected))]);
    }
}

#[test]
fn a_process_that_stood_still_blames_nobody() {
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    poll(&mut detector, &mut now, timers::DETECTOR_IDLE_AFTER, &[1, 2], &[1, 2]);
    poll(&mut detector, &mut now, timers::DETECTOR_POLL_INTERVAL, &[1, 2], &[1]);
    now += timers::DETECTOR_IDLE_AFTER * 10;
    assert_eq!(poll(&mut detector, &mut now, timers::DETECTOR_POLL_INTERVAL * 2, &[1, 2], &[1]), []);
}

#[test]
fn who_was_sent_nothing_owes_no_answer() {
    let (mut detector, mut now) = (Detector::default(), Instant::now());
    for round in 0..100 {
        now += timers::DETECTOR_POLL_INTERVAL;
        let counts = [(peer(1), round), (peer(2), 7)].map(|(peer, count)| {
            (peer, Counts { acks: count, sent: count, received: 0, round_trip: ROUND_TRIP, ..Counts::default() })
        });
        assert_eq!(detector.poll(&counts.into(), now), (vec![], vec![]));
    }
}
