//! The small types: orders, positions, sessions, links and the directory.

use super::{
    fixtures::*,
    node::{KEEPER, PLAIN},
};
use crate::delivery::replica::{
    directory::Directory,
    links::{Ack, Fetch, Link, LinkState, Links, Offer},
    order::{ByAuthor, ByStart},
    positions::Positions,
    session::{History, Session, Slot, Window},
};

const DAY: u64 = 86_400_000;

fn no_links() -> Links {
    Links::new(peer(0), false, Vec::new())
}

#[test]
fn sessions_are_ordered_within_their_author_and_unsigned_ones_apart() {
    let [first, second, third] = [1, 2, 3].map(|start| session_at(2, start));
    let mut order = ByAuthor::default();
    for id in [first, second, third, session(1), session(3), SessionId { signed: false, ..session(2) }] {
        order.set(&id, true);
    }
    assert_eq!([order.first(&third), order.before(&third), order.before(&first)], [Some(first), Some(second), None]);
    assert_eq!(order.after(first).collect::<Vec<_>>(), [second, third]);
    order.set(&first, false);
    assert_eq!(order.first(&third), Some(second));
}

#[test]
fn a_queue_serves_the_oldest_session_first() {
    let [first, second, third] = [session_at(3, 1), session_at(1, 2), session_at(2, 3)];
    let mut queue = ByStart::default();
    queue.extend([third, second]);
    queue.insert(first);
    queue.remove(&second);
    assert_eq!([queue.contains(&first), queue.contains(&second), queue.is_empty()], [true, false, false]);
    assert_eq!([queue.pop(), queue.pop(), queue.pop()], [Some(first), Some(third), None]);
}

#[test]
fn the_floor_includes_what_is_pinned_and_leaves_out_what_was_skipped() {
    let mut positions = Positions::default();
    positions.prove(10);
    positions.set_floor(8, false);
    assert_eq!((positions.floor(), positions.next(), positions.included_from()), (8, 8, u64::MAX));
    positions.note_gossip(6);
    positions.note_gossip(7);
    positions.pin(3);
    positions.set_floor(8, false);
    assert_eq!((positions.floor(), positions.first_gossiped(), positions.included_from()), (3, Some(6), 3));
    positions.abandon(5);
    positions.set_floor(8, false);
    assert_eq!((positions.floor(), positions.next()), (5, 5));
}

#[test]
fn a_log_goes_on_below_the_floor() {
    let mut positions = Positions::of_log(2, 4, 6);
    positions.set_floor(3, true);
    assert_eq!([positions.next(), positions.floor(), positions.proven(), positions.settled()], [2, 3, 4, 6]);
    positions.note_declined();
    assert_eq!((positions.has_emitted(), positions.included_from()), (true, 3));
}

#[test]
fn a_claim_that_is_given_up_moves_no_next_number_and_can_be_awaited_again() {
    let mut positions = Positions::default();
    positions.await_until(9);
    assert_eq!(positions.report(0, 9), Ranges::of(0, 9));
    positions.abandon(9);
    assert_eq!((positions.next(), positions.open_claims(), positions.has_emitted()), (0, (9, 9), false));
    positions.reopen_claims();
    assert_eq!(positions.open_claims(), (0, 9));
    positions.prove(12);
    assert_eq!([positions.report(5, 9), positions.report(5, 11)], [Ranges::default(), Ranges::of(9, 11)]);
    assert!(positions.has_emitted());
}

#[test]
#[should_panic = "only an envelope or the floor advances"]
#[cfg(debug_assertions)]
fn positions_refuse_to_pass_a_number_without_an_envelope() {
    Positions::default().pass(0);
}

#[test]
fn a_waiting_message_costs_its_content_and_512_bytes() {
    let ready = Slot::Ready(Box::new(crate::events::Message { content: zeros(7), ..message(session(2), 0) }));
    let slots = [ready, Slot::Incomplete, Slot::Declined];
    assert_eq!(slots.map(|slot| (slot.size(), slot.is_complete())), [(519, true), (512, false), (512, true)]);
}

#[test]
fn subscribers_are_owed_what_follows_the_join_and_a_history_that_is_still_expected() {
    let mut session = Session::default();
    for (end, at) in [(2, -5000), (4, -1000), (6, 500), (8, 2000)] {
        session.timeline.note(end, at);
    }
    session.positions.set_floor(2, false);
    for (history, has_broken_offer, expected) in [
        (History::Unwanted, true, (4, 6)),
        (History::Collecting, false, (2, 2)),
        (History::Fetching, false, (4, 6)),
        (History::Fetching, true, (2, 2)),
        (History::Ended, true, (4, 6)),
    ] {
        let never = Millis::MAX;
        let window = Window {
            since: -3000,
            joined: 0,
            connected: 0,
            met: 1000,
            log_start: never,
            log_lagged: never,
            history,
            age_error: 0,
        };
        session.has_broken_offer = has_broken_offer;
        assert_eq!((session.owed_from(&window), session.short_wait_end(&window)), expected, "{history:?}");
        let before_the_session = Window { joined: -6000, ..window };
        assert_eq!((session.owed_from(&before_the_session), session.short_wait_end(&before_the_session)), (2, 2));
    }
}

#[test]
fn a_gap_ends_at_the_first_waiting_message_or_else_at_the_last_proven_or_claimed_one() {
    let mut session = Session { active_at: 7, ..Session::default() };
    let gap = |session: &Session| session.gap().map(|gap| (gap.first, gap.end, gap.since));
    assert_eq!((gap(&session), session.is_pending(), session.is_unsettled()), (None, false, true));
    session.is_announced = true;
    assert!(!session.is_unsettled());
    session.positions.await_until(9);
    assert_eq!((gap(&session), session.is_pending(), session.is_unsettled()), (Some((0, 9, 7)), true, true));
    session.positions.prove(5);
    assert_eq!(gap(&session), Some((0, 5, 7)));
    session.waiting.insert(3, (20, Slot::Declined));
    assert_eq!(gap(&session), Some((0, 3, 20)));
    session.waiting.insert(0, (30, Slot::Incomplete));
    assert_eq!((gap(&session), session.is_pending()), (None, true));
    assert_eq!(session.arrived(Slot::is_complete), span(3, 4));
}

#[test]
fn a_full_field_of_acknowledgments_adds_and_a_shorter_one_replaces() {
    let (id, published) = (session(0), span(0, 300));
    let mut known = Ack::default();
    known.update(
        5,
        &Have { confirmed: span(298, 400), trimmed: span(1, 2), settled: 3, ..claim(id, 400, 0) },
        &published,
    );
    assert_eq!((&known.trimmed, &known.confirmed), (&span(1, 2), &span(298, 300)));
    known.update(6, &Have { confirmed: evens(64), settled: 3, ..claim(id, 400, 0) }, &published);
    assert_eq!((&known.confirmed, known.end, known.advanced_at), (&evens(64).with(&span(298, 300)), 400, Some(5)));
    known.update(7, &Have { confirmed: evens(63), settled: 4, ..claim(id, 400, 0) }, &published);
    assert_eq!((&known.confirmed, known.advanced_at), (&evens(63), Some(7)));
}

#[test]
fn a_peer_is_asked_for_what_it_holds() {
    let (known, unknown, wanted) = (session(2), session(3), span(0, 9));
    let mut links = no_links();
    let link = links.open(peer(1));
    link.fetch.offers.insert(known, Offer { held: span(1, 5), failed: span(0, 2), ..Offer::default() });
    assert_eq!([known, unknown].map(|id| link.offered(&id, &wanted)), [span(2, 5), none()]);
    assert_eq!([known, unknown].map(|id| link.has_promised(&id, &wanted)), [true, false]);
    links.back_off(0, &peer(1));
    let link = links.open(peer(1));
    assert_eq!([known, unknown].map(|id| link.offered(&id, &wanted)), [none(), none()]);
}

#[test]
fn a_peer_is_credible_below_three_strikes_and_gets_one_more_try_after_a_new_watch() {
    for (strikes, is_credible, afterward) in [(0, true, 0), (2, true, 2), (3, false, 2), (9, false, 2)] {
        let mut fetch = Fetch { strikes, ..Fetch::default() };
        assert_eq!(fetch.is_credible(), is_credible);
        fetch.allow_another_try();
        assert_eq!(fetch.strikes, afterward);
    }
}

#[test]
fn a_link_is_backlogged_at_2048_sessions_and_overloaded_at_16384() {
    let sessions = |count| (0..count).map(|session| SessionId { author: [1; 32], session, signed: true }).collect();
    let mut fetch = Fetch { backlog: sessions(2047), claims: sessions(16_383), ..Fetch::default() };
    assert_eq!([fetch.is_backlogged(), fetch.is_overloaded()], [false; 2]);
    fetch.backlog.insert(session(2));
    fetch.claims.insert(session(2));
    assert_eq!([fetch.is_backlogged(), fetch.is_overloaded()], [true; 2]);
    fetch.clear_offers();
    assert_eq!([fetch.is_backlogged(), fetch.is_overloaded()], [false; 2]);
}

#[test]
fn a_link_is_connected_from_the_response_on_and_connecting_until_it_has_reconciled() {
    for (state, expected) in [
        (LinkState::Dialing, [true, false, false]),
        (LinkState::Reconciling, [true, true, false]),
        (LinkState::Reconciled, [false, true, true]),
        (LinkState::Unreachable, [false, false, false]),
    ] {
        let mut links = no_links();
        let link = link_in(&mut links, 1, state, &PLAIN, 0);
        assert_eq!([link.is_connecting(), link.is_connected(), link.is_reconciled()], expected);
    }
}

#[test]
fn a_failed_watch_waits_a_quarter_of_the_outage_and_at_most_2_seconds_if_it_is_needed() {
    const LAST: Millis = 100_000_000;
    assert_eq!(Link::default().watch_at(7), 7);
    for (outage, is_neighbor, needed_ago, delay) in [
        (0, false, 3000, 200),
        (4000, true, 3000, 1000),
        (40_000, false, 3000, 10_000),
        (40_000, false, 2999, 2000),
        (40_000, true, 3000, 2000),
        (LAST, false, 3000, 3_600_000),
    ] {
        let mut links = no_links();
        links.need(LAST - needed_ago, peer(1));
        links.back_off(LAST - outage, &peer(1));
        links.back_off(LAST, &peer(1));
        let link = links.open(peer(1));
        if is_neighbor {
            link.become_neighbor(1);
        }
        assert_eq!(link.watch_at(LAST), LAST + delay);
    }
}

#[test]
fn only_a_keepers_log_is_asked_again_for_what_it_did_not_send() {
    for (hello, unlogged, retry_at) in
        [(PLAIN, none(), None), (KEEPER, span(0, 1), Some(4050)), (KEEPER, span(0, 2), None)]
    {
        let mut link = Link::default();
        link.dial(1, 1);
        link.connect(1, &hello, None);
        link.fetch.retries = 2;
        link.fetch.offers.insert(session(2), Offer { unlogged, ..Offer::default() });
        link.fail(50, session(2), &span(0, 2));
        assert_eq!((link.fetch.retry_at, &link.fetch.offers[&session(2)].failed), (retry_at, &span(0, 2)));
    }
}

#[test]
fn the_link_to_the_own_log_is_no_remote_one() {
    let mut links = Links::new(peer(0), true, Vec::new());
    assert!(links.get(&peer(0)).is_some_and(Link::is_reconciled) && !links.any_remote(|_| true));
    links.need(5, peer(1));
    assert_eq!((links.peers(|link| link.is_needed(5)), links.active().count()), (vec![peer(1)], 2));
}

/// Keepers from 1 on, of which the last one has the highest version.
fn listing(keepers: u8) -> Directory {
    let mut directory = Directory::new(topic(), key(0));
    for keeper in 1..=keepers {
        assert!(directory.merge(EPOCH_MS, &advertisement(keeper, EPOCH_MS + u64::from(keeper))));
    }
    directory
}

fn names(peers: impl Iterator<Item = PeerId>) -> Vec<u8> {
    peers.map(|peer| name_of(&peer)).collect()
}

#[test]
fn the_directory_has_the_8_highest_versions_and_one_for_each_keeper() {
    let mut directory = listing(9);
    assert_eq!(names(directory.others()), [9, 8, 7, 6, 5, 4, 3, 2]);
    assert!(!directory.merge(EPOCH_MS, &advertisement(10, EPOCH_MS + 1)));
    assert!(!directory.merge(EPOCH_MS, &advertisement(5, EPOCH_MS + 5)));
    assert!(directory.merge(EPOCH_MS, &advertisement(5, EPOCH_MS + 10)));
    assert_eq!(names(directory.others()), [5, 9, 8, 7, 6, 4, 3, 2]);
}

#[test]
fn an_advertisement_counts_from_30_minutes_ahead_until_it_is_a_day_old() {
    let versions = [EPOCH_MS - DAY - 1, EPOCH_MS - DAY, EPOCH_MS + 1_800_000, EPOCH_MS + 1_800_001];
    let is_taken = versions.map(|version| listing(0).merge(EPOCH_MS, &advertisement(1, version)));
    assert_eq!(is_taken, [false, true, true, false]);
    let mut directory = listing(2);
    directory.expire(EPOCH_MS + DAY + 1);
    assert_eq!(names(directory.others()), [2]);
}

#[test]
fn a_keeper_outbids_the_highest_version_with_an_address_of_at_most_1024_bytes() {
    let mut directory = listing(2);
    directory.address = vec![0; 1025];
    assert!(!directory.advertise(EPOCH_MS));
    directory.address.pop();
    for (now, version) in [(EPOCH_MS, EPOCH_MS + 3), (EPOCH_MS + 50, EPOCH_MS + 50)] {
        assert!(directory.advertise(now));
        assert_eq!(directory.get(&peer(0)).map(|own| own.version), Some(version));
    }
}

#[test]
fn a_keeper_advertises_itself_if_there_is_room_if_at_most_4_are_unsuspected_or_if_its_address_changes() {
    assert!(listing(7).lacks_own_entry());
    let mut directory = listing(8);
    for keeper in 1..=4 {
        assert!(!directory.lacks_own_entry() && directory.has_enough_keepers());
        assert!(directory.suspect(0, peer(keeper)));
    }
    assert_eq!((directory.lacks_own_entry(), names(directory.unsuspected())), (true, vec![8, 7, 6, 5]));
    directory.advertise(EPOCH_MS);
    assert!(!directory.lacks_own_entry() && !directory.suspects_own_entry());
    directory.address = vec![1];
    assert!(directory.lacks_own_entry());
    let suspicions = [8, 9, 9].map(|version| directory.merge_suspicion(peer(0), EPOCH_MS + version));
    assert_eq!((suspicions, directory.suspects_own_entry()), ([false, true, false], true));
}

#[test]
fn a_member_suspects_the_same_keeper_at_most_once_in_ten_minutes() {
    let mut directory = listing(1);
    assert_eq!([1, 2].map(|keeper| directory.suspect(1000, peer(keeper))), [true, false]);
    directory.merge(EPOCH_MS, &advertisement(1, EPOCH_MS + 2));
    assert_eq!(names(directory.unsuspected()), [1]);
    assert_eq!([600_999, 601_000].map(|now| directory.suspect(now, peer(1))), [false, true]);
}
