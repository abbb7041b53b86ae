//! Flow control. With the default options, the backlog holds 16 MiB.

use std::collections::BTreeMap;

use super::fixtures::*;
use crate::{
    SlowMembers,
    delivery::replica::backlog::{Backlog, Retained},
    gossip::Flow,
    store::Stored,
    wire::v2::Detached,
};

const BUSY: SessionId = SessionId { author: [8; 32], session: 1, signed: true };
const QUIET: SessionId = SessionId { author: [9; 32], session: 1, signed: true };
const FAST: PeerId = [1; 32];
const SLOW: PeerId = [2; 32];
/// What a message costs beside its bytes.
const OVERHEAD: usize = 128;

fn skipping() -> DeliveryConfig {
    DeliveryConfig::builder().slow_members(SlowMembers::Skip).build()
}

fn costing(bytes: usize) -> Stored {
    Stored { envelope: zeros(bytes - OVERHEAD), payload: None, replayed: false, late: false }
}

/// Gossip carries 1 KiB of it, but not its payload of 1 MiB.
fn large() -> Stored {
    Stored { payload: Some(zeros(MIB)), ..costing(KIB) }
}

fn empty(config: &DeliveryConfig, log_size: usize) -> Backlog {
    let mut backlog = Backlog::new(config, log_size as u64);
    backlog.add_neighbor(FAST, Retained::All);
    backlog.add_neighbor(SLOW, Retained::All);
    backlog
}

/// Pushes the first messages of a session at time 0. Only the fast neighbor acknowledges them.
fn fill(backlog: &mut Backlog, id: SessionId, count: u64, message: &Stored) {
    for number in 0..count {
        backlog.push(0, id, number, message.clone());
    }
    backlog.acknowledge(0, &FAST, id, count);
}

/// The slow neighbor lacks so many messages of 1 MiB.
fn lagging(config: &DeliveryConfig, log_size: usize, count: u64) -> Backlog {
    let mut backlog = empty(config, log_size);
    fill(&mut backlog, BUSY, count, &costing(MIB));
    backlog
}

#[test]
fn it_holds_16_payloads_but_at_least_8_mib_and_the_size_of_the_cache() {
    for (max_payload, log_size, window) in [(MIB, MIB, 16), (2 * MIB, MIB, 32), (KIB, MIB, 8), (MIB, 20 * MIB, 20)] {
        let config = DeliveryConfig::builder().slow_members(SlowMembers::Skip);
        let config = config.max_payload(max_payload).log_size(log_size).build();
        assert_eq!(lagging(&config, 0, window).held_for(&SLOW, &BUSY), span(0, window));
        assert_eq!(lagging(&config, 0, window + 1).held_for(&SLOW, &BUSY), span(1, window + 1));
    }
}

#[test]
fn what_an_awaited_neighbor_lacks_stays_up_to_twice_the_window_unless_a_log_has_it() {
    assert_eq!(lagging(&defaults(), 0, 32).held_for(&SLOW, &BUSY), span(0, 32));
    assert_eq!(lagging(&defaults(), 0, 33).held_for(&SLOW, &BUSY), span(1, 33));
    assert_eq!(lagging(&defaults(), 64 * MIB, 20).held_for(&SLOW, &BUSY), span(4, 20));

    let mut backlog = lagging(&defaults(), 0, 20);
    backlog.remove_neighbor(&FAST);
    backlog.push(4000, BUSY, 20, costing(MIB));
    assert_eq!(backlog.held_for(&SLOW, &BUSY), span(5, 21));
}

#[test]
fn the_largest_session_is_trimmed_first() {
    let mut backlog = lagging(&skipping(), 0, 15);
    fill(&mut backlog, QUIET, 3, &costing(MIB));
    assert_eq!([BUSY, QUIET].map(|id| backlog.held_for(&SLOW, &id)), [span(2, 15), span(0, 3)]);
}

#[test]
fn delivery_stops_at_the_window_or_at_half_the_log_and_an_author_at_three_quarters() {
    for (log_size, retained) in [(0, 16), (32 * MIB, 16), (64 * MIB, 32)] {
        let lagging = |count| lagging(&defaults(), log_size, count);
        assert_eq!([retained - 1, retained].map(|count| lagging(count).may_deliver(0, &BUSY)), [true, false]);
        let published = retained / 4 * 3;
        assert_eq!([published - 1, published].map(|count| lagging(count).may_publish(0, &BUSY)), [true, false]);
    }
}

#[test]
fn with_skip_only_the_fastest_neighbor_is_waited_for() {
    let backlog = lagging(&skipping(), 0, 40);
    assert!(backlog.may_deliver(0, &BUSY) && backlog.may_publish(0, &BUSY));

    let mut backlog = empty(&skipping(), 0);
    for number in 0..6 {
        backlog.push(0, BUSY, number, costing(MIB));
    }
    assert_eq!([3999, 4000].map(|now| backlog.may_publish(now, &BUSY)), [false, true]);
}

#[test]
fn an_idle_neighbor_counts_as_the_fastest_one() {
    let mut backlog = lagging(&defaults(), 0, 8);
    backlog.acknowledge(3000, &SLOW, BUSY, 1);
    assert!(backlog.may_publish(5000, &BUSY));
    backlog.remove_neighbor(&FAST);
    assert_eq!([6999, 7000].map(|now| backlog.may_publish(now, &BUSY)), [false, true]);
}

#[test]
fn nobody_waits_for_a_neighbor_that_acknowledges_nothing_for_4_seconds() {
    let mut backlog = empty(&defaults(), 0);
    for number in 0..17 {
        backlog.push(1000, BUSY, number, costing(MIB));
    }
    // Neither another session nor an acknowledgment without progress renews the wait.
    backlog.push(3000, QUIET, 0, costing(KIB));
    backlog.acknowledge(3000, &SLOW, BUSY, 0);
    assert_eq!([4999, 5000].map(|now| backlog.may_deliver(now, &BUSY)), [false, true]);
    backlog.acknowledge(4000, &SLOW, BUSY, 1);
    assert_eq!([7999, 8000].map(|now| backlog.may_deliver(now, &BUSY)), [false, true]);
}

#[test]
fn a_neighbor_earns_a_millisecond_for_52_bytes_and_owes_at_most_4_seconds() {
    let with_large = Stored { payload: Some(zeros(52 * 3000)), ..costing(52 * 100) };
    for (first, acknowledged_at, deadline) in
        [(costing(52 * 100), 3900, 4200), (with_large, 6500, 10_200), (costing(52 * 2500), 20_000, 21_000)]
    {
        let mut backlog = empty(&defaults(), 0);
        for number in 0..20 {
            backlog.push(0, BUSY, number, if number < 3 { first.clone() } else { costing(MIB) });
        }
        backlog.acknowledge(acknowledged_at, &SLOW, BUSY, 1);
        backlog.acknowledge(acknowledged_at, &SLOW, BUSY, 2);
        assert_eq!([deadline - 1, deadline].map(|now| backlog.may_deliver(now, &BUSY)), [false, true]);
    }
}

#[test]
fn a_session_with_a_small_share_goes_on_in_a_full_backlog() {
    for (busy, quiet, may_deliver) in [(16, 1, true), (16, 2, false), (8, 7, true), (8, 8, false)] {
        let mut backlog = lagging(&defaults(), 0, busy);
        fill(&mut backlog, QUIET, quiet, &costing(MIB));
        assert_eq!(backlog.may_deliver(0, &QUIET), may_deliver, "{busy} and {quiet} MiB");
    }
}

#[test]
fn the_lag_in_trimmed_messages_is_interpolated() {
    let mut backlog = lagging(&defaults(), 64 * MIB, 48);
    for (settled, may_deliver, may_publish) in
        [(8, false, false), (16, false, false), (20, true, false), (24, true, false), (25, true, true)]
    {
        backlog.acknowledge(0, &SLOW, BUSY, settled);
        assert_eq!([backlog.may_deliver(0, &BUSY), backlog.may_publish(0, &BUSY)], [may_deliver, may_publish]);
    }
}

#[test]
fn payloads_are_retained_whether_or_not_gossip_carries_them() {
    for length in [128 * KIB, 128 * KIB + 1] {
        let mut backlog = empty(&defaults(), 0);
        let detached = Detached { root: [3; 32], length: length as u64 };
        let envelope = envelope(BUSY, 0, true, &detached.to_bytes());
        backlog.push(0, BUSY, 0, Stored::new(&envelope, &zeros(length), false));
        assert_eq!(backlog.total, (envelope.len() + length + OVERHEAD) as u64);
        assert_eq!(backlog.payload(&detached), Some(zeros(length)));
        assert_eq!(backlog.payload(&Detached { root: [4; 32], ..detached }), None);
    }
}

#[test]
fn large_payloads_fill_the_backlog_but_cost_no_neighbor_its_gossip() {
    let mut backlog = empty(&defaults(), 0);
    fill(&mut backlog, BUSY, 30, &large());
    assert_eq!(backlog.run(1001), [(FAST, Flow::Buffered), (SLOW, Flow::Buffered)]);
    for (settled, may_deliver) in [(14, false), (15, true)] {
        backlog.acknowledge(1001, &SLOW, BUSY, settled);
        assert_eq!(backlog.may_deliver(1001, &BUSY), may_deliver);
    }
}

#[test]
fn a_neighbor_fetches_when_it_lacks_256_kib_more_than_the_fastest_one_for_a_second() {
    for (extra, is_behind) in [(256, false), (257, true)] {
        let mut backlog = empty(&defaults(), 0);
        for number in 0..extra + 10 {
            backlog.push(500, BUSY, number, costing(KIB));
        }
        backlog.acknowledge(500, &FAST, BUSY, extra);
        assert_eq!(backlog.run(500), [(FAST, Flow::Buffered), (SLOW, Flow::Buffered)]);
        assert_eq!(backlog.run(1500), []);
        assert_eq!(backlog.run(1501), Vec::from_iter(is_behind.then_some((SLOW, Flow::Fetching))));
        assert_eq!(backlog.run(4499), []);
        // It may be paused, and then only gossip reaches it.
        assert_eq!(backlog.run(4500), Vec::from_iter(is_behind.then_some((SLOW, Flow::Buffered))));
    }
}

#[test]
fn a_neighbor_that_lacks_more_than_half_the_window_fetches_at_once() {
    for (count, flow) in [(8, Flow::Buffered), (9, Flow::Fetching)] {
        assert_eq!(lagging(&defaults(), 0, count).run(0), [(FAST, Flow::Buffered), (SLOW, flow)]);
    }
}

#[test]
fn a_neighbor_that_gets_no_gossip_has_to_fetch_even_one_message() {
    let mut backlog = lagging(&defaults(), 0, 9);
    backlog.run(0);
    backlog.acknowledge(0, &SLOW, BUSY, 9);
    fill(&mut backlog, QUIET, 1, &costing(KIB));
    assert_eq!([3999, 4000].map(|now| backlog.is_fetched(now, &QUIET)), [true, false]);
    backlog.run(0);
    assert!(!backlog.is_fetched(0, &QUIET));
    assert!(!lagging(&skipping(), 0, 9).is_fetched(0, &BUSY), "the fastest neighbor has everything");
}

#[test]
fn nothing_is_retained_for_the_author_or_for_a_neighbor_that_is_ahead() {
    let mut backlog = empty(&defaults(), 0);
    backlog.add_neighbor(BUSY.author, Retained::All);
    backlog.acknowledge(0, &FAST, BUSY, 2);
    for number in 0..4 {
        backlog.push(0, BUSY, number, costing(KIB));
    }
    assert_eq!([BUSY.author, FAST, SLOW].map(|peer| backlog.held_for(&peer, &BUSY)), [none(), span(2, 4), span(0, 4)]);
    backlog.remove_neighbor(&SLOW);
    assert_eq!([FAST, SLOW].map(|peer| backlog.held_for(&peer, &BUSY)), [span(2, 4), none()]);
}

#[test]
fn a_neighbor_that_has_lost_its_backlog_is_waited_for_anew() {
    let mut backlog = lagging(&defaults(), 0, 1);
    backlog.run(120_000);
    for number in 1..=16 {
        backlog.push(130_000, BUSY, number, costing(MIB));
    }
    backlog.remove_neighbor(&FAST);
    assert_eq!([133_999, 134_000].map(|now| backlog.may_deliver(now, &BUSY)), [false, true]);
}

#[test]
fn messages_are_read_in_the_order_of_arrival_but_each_authors_in_sequence() {
    let mut backlog = empty(&defaults(), 0);
    let pushed = [(0, BUSY, 0), (1, BUSY, 2), (2, QUIET, 0), (3, BUSY, 1), (4, QUIET, 1), (5, BUSY, 3), (6, BUSY, 4)];
    for (at, id, number) in pushed {
        backlog.push(at, id, number, costing(OVERHEAD + at as usize));
    }
    let mut wanted = BTreeMap::from([(BUSY, span(0, 4).with(&span(7, 8))), (QUIET, span(0, 2))]);
    let arrivals: Vec<usize> = backlog.read(&SLOW, &mut wanted).iter().map(Stored::size).collect();
    assert_eq!(arrivals, [0, 2, 3, 1, 4, 5]);
    assert_eq!(ranges_text(&wanted), "7..8");
}

#[test]
fn it_runs_each_tick_only_beyond_256_kib_or_while_a_flow_may_change() {
    let mut backlog = empty(&defaults(), 0);
    assert_eq!(backlog.interval(), Some(100));
    backlog.run(0);
    assert_eq!(backlog.interval(), None);
    fill(&mut backlog, BUSY, 256, &costing(KIB));
    assert_eq!(backlog.interval(), Some(120_000));
    backlog.push(0, BUSY, 256, costing(KIB));
    assert_eq!(backlog.interval(), Some(100));
    backlog.acknowledge(0, &SLOW, BUSY, 1);
    assert_eq!(backlog.interval(), Some(120_000));
    backlog.acknowledge(0, &SLOW, BUSY, 257);
    backlog.acknowledge(0, &FAST, BUSY, 257);
    assert_eq!(backlog.interval(), None);
}

#[test]
fn for_a_neighbor_without_haves_a_transfer_settles_all_before_the_next_payload() {
    let mut backlog = Backlog::new(&defaults(), 0);
    backlog.add_neighbor(SLOW, Retained::Payloads);
    let detached = |number: u64| Detached { root: [number as u8; 32], length: 9 };
    for number in 0..5 {
        let large = Stored::new(&envelope(BUSY, number, true, &detached(number).to_bytes()), &zeros(9), false);
        backlog.push(0, BUSY, number, if number % 2 == 1 { large } else { costing(KIB) });
    }
    assert_eq!(backlog.held_for(&SLOW, &BUSY), span(1, 5));
    assert_eq!(
        [1, 2, 3].map(|number| backlog.after_payload(&SLOW, &detached(number))),
        [Some((BUSY, 3)), None, Some((BUSY, 5))]
    );
}
