//! What a member gets of the messages that gossip has not brought it, and what it is told of the others.

use std::time::Duration;

use super::swarms::*;
use crate::{
    DeliveryConfig,
    delivery::harness::{Options, Swarm},
    wire::v2::replication::{Capacity, Frame, Hello, Update},
};

fn far(options: Options) -> Options {
    Options { latency: 200, ..options }
}

#[test]
fn a_member_that_is_alone_gets_no_history_end() {
    let (mut swarm, [reader, other]) = apart([with_history(keeper()), plain()]);
    swarm.wait(100_000);
    assert!(swarm.live(reader).is_empty() && swarm.logged(reader).is_empty());
    swarm.link(reader, other);
    swarm.wait(1000);
    assert_eq!([swarm.live(reader), swarm.logged(reader)], [["HistoryEnd"]; 2]);
}

#[test]
fn a_first_neighbor_that_leaves_before_the_history_is_selected_does_not_end_it() {
    let (mut swarm, [first, second]) = line([plain(), plain()]);
    swarm.publish_all(first, [SMALL; 3]);
    swarm.wait(10_000);
    let reader = swarm.add(with_history(plain()));
    swarm.link(reader, first);
    swarm.wait(200);
    swarm.unlink(reader, first);
    swarm.wait(1000);
    assert_eq!(swarm.live(reader), [""; 0]);
    swarm.link(reader, second);
    swarm.wait(10_000);
    assert_eq!(swarm.live(reader), ["0", "1", "2", "HistoryEnd"]);
}

#[test]
fn the_history_ends_after_its_last_message_on_a_slow_link() {
    let (mut swarm, [slow]) = apart([Options { latency: 2000, ..keeper() }]);
    swarm.publish_all(slow, [SMALL; 3]);
    swarm.wait(60_000);
    let reader = swarm.add(with_history(keeper()));
    swarm.link(reader, slow);
    swarm.wait(60_000);
    assert_eq!([swarm.live(reader), swarm.logged(reader)], [["0", "1", "2", "HistoryEnd"]; 2]);
}

#[test]
fn the_history_has_what_the_readers_own_log_has_trimmed() {
    let (mut swarm, [reader, author]) = line([with_history(keeper_of(1)), keeper()]);
    swarm.publish_all(author, [SMALL; 3]);
    swarm.wait(10_000);
    swarm.restart(reader, author);
    swarm.wait(10_000);
    assert_eq!(swarm.live(reader), ["0", "1", "2", "HistoryEnd"]);
}

#[test]
fn history_that_was_offered_and_never_sent_is_reported() {
    let (mut swarm, [gone, other]) = apart([far(keeper()), plain()]);
    swarm.publish_all(gone, [SMALL; 20]);
    swarm.wait(1_000_000);
    let readers = [plain(), keeper()].map(|options| swarm.add(with_history(options)));
    for reader in readers {
        swarm.link(reader, gone);
        swarm.link(reader, other);
    }
    // The Haves have come, and no Want has been answered.
    swarm.wait(500);
    swarm.kill(gone);
    swarm.wait(200_000);
    for events in [swarm.live(readers[0]), swarm.live(readers[1]), swarm.logged(readers[1])] {
        assert_eq!(events, ["gap 0..20", "HistoryEnd"]);
    }
}

/// The keeper dies after its first frame.
fn interrupt(swarm: &mut Swarm, reader: usize, keeper: usize) {
    let hello = Update::Hello(Hello {
        keeper: Some(Capacity::UNLIMITED),
        forgotten: None,
        sends_caught_up: false,
        takes_ack_mode: true,
        reports_downloads: false,
        accepts_unsigned: false,
    });
    let id = swarm.id(keeper);
    swarm.link(reader, keeper);
    swarm.wait(1);
    swarm.with(reader, |member, now| member.inject(now, &id, hello.to_bytes()));
    swarm.kill(keeper);
}

#[test]
fn a_keeper_that_is_interrupted_causes_lagged_unless_another_one_stands_in() {
    for (other, expected) in [(plain(), &["Lagged", "HistoryEnd"][..]), (keeper(), &["HistoryEnd"])] {
        let (mut swarm, [reader, gone, other]) = apart([with_history(keeper()), keeper(), other]);
        let sync = swarm.sync(reader);
        interrupt(&mut swarm, reader, gone);
        swarm.link(reader, other);
        assert_eq!(swarm.answer(sync), Some(expected.len() == 1));
        swarm.wait(1000);
        assert_eq!([swarm.live(reader), swarm.logged(reader)], [expected; 2]);
    }
}

/// Each of three runs of a job publishes two messages, while a keeper of two messages runs. Returns what the log of a reader that was away gets when it
/// comes back twice.
fn after_three_jobs(empty_sessions: usize) -> Vec<String> {
    let (mut swarm, [reader, small, job]) = line([keeper(), Options { empty_sessions, ..keeper_of(2) }, plain()]);
    swarm.close(reader);
    for _ in 0..3 {
        swarm.restart(job, small);
        swarm.wait(5000);
        swarm.publish_all(job, [SMALL; 2]);
        swarm.wait(5000);
    }
    swarm.kill(job);
    // Afterward, only the keeper's log knows of the job, and the sessions are older than those that members relay.
    swarm.close(small);
    swarm.wait(3_600_000);
    swarm.start(small);
    for _ in 0..2 {
        swarm.restart(reader, small);
        swarm.wait(200_000);
    }
    swarm.logged(reader).split_off(1)
}

#[test]
fn sessions_that_were_trimmed_while_a_log_was_away_are_reported() {
    assert_eq!(after_three_jobs(usize::MAX), ["gap 0..2", "gap 0..2", "0", "1", "HistoryEnd", "HistoryEnd"]);
}

#[test]
fn a_member_passes_on_the_last_message_of_a_session_that_it_got_long_after_its_publication() {
    let (mut swarm, [late, author]) = line([plain(), plain()]);
    swarm.set_cut_off(late, true);
    swarm.publish_all(author, [SMALL]);
    swarm.wait(3_600_000);
    swarm.set_cut_off(late, false);
    swarm.link(late, author);
    swarm.wait(10_000);
    swarm.kill(author);
    let newcomer = swarm.add(with_history(plain()));
    swarm.link(newcomer, late);
    swarm.wait(10_000);
    assert_eq!(swarm.live(newcomer), ["0", "HistoryEnd"]);
}

/// The same jobs, beside a keeper of everything and a log of two messages that remembers no trimmed session.
fn beside_a_larger_keeper() -> (Swarm, [usize; 3]) {
    let (mut swarm, [small, large, job]) = line([Options { empty_sessions: 0, ..keeper_of(2) }, keeper(), plain()]);
    for _ in 0..3 {
        swarm.restart(job, large);
        swarm.wait(5000);
        swarm.publish_all(job, [SMALL; 2]);
        swarm.wait(200_000);
    }
    (swarm, [small, large, job])
}

#[test]
fn a_log_does_not_fetch_the_sessions_that_it_has_forgotten() {
    let (mut swarm, [small, large, _]) = beside_a_larger_keeper();
    swarm.wait(3_600_000);
    assert_eq!(swarm.logged(small), ["HistoryEnd", "0", "1", "0", "1", "0", "1"]);
    swarm.restart(small, large);
    swarm.wait(200_000);
    assert_eq!(swarm.logged(small).split_off(7), ["Lagged", "Lagged", "HistoryEnd"]);
}

#[test]
fn a_log_takes_the_new_messages_of_a_session_that_it_has_forgotten() {
    let (mut swarm, [small, large, job]) = beside_a_larger_keeper();
    swarm.publish_all(large, [SMALL; 2]);
    swarm.wait(3_600_000);
    swarm.restart(small, large);
    swarm.wait(200_000);
    let before = swarm.logged(small).len();
    swarm.publish_all(job, [SMALL]);
    swarm.wait(200_000);
    assert_eq!(swarm.logged(small).split_off(before), ["2"]);
}

#[test]
fn sessions_that_the_keeper_has_forgotten_cause_lagged_in_a_log_that_was_away() {
    assert_eq!(after_three_jobs(0), ["0", "1", "Lagged", "HistoryEnd", "HistoryEnd"]);
}

#[test]
fn without_order_a_gap_that_was_open_at_a_crash_is_still_reported() {
    let unordered = Options { delivery: DeliveryConfig::builder().in_order(false).build(), ..keeper() };
    let (mut swarm, [author, reader, other]) = line([without_cache(plain()), unordered, plain()]);
    for loss in [1.0, 0.0] {
        swarm.loss = loss;
        swarm.publish(author, SMALL);
    }
    swarm.wait(1000);
    swarm.kill(author);
    swarm.kill(reader);
    // Live subscribers do not wait for messages this old.
    swarm.wait(10_000);
    swarm.restart(reader, other);
    swarm.wait(30_000);
    assert_eq!(swarm.logged(reader), ["HistoryEnd", "1", "gap 0..1", "HistoryEnd"]);
}

#[test]
fn a_keeper_that_is_no_neighbor_is_asked_before_a_gap_is_reported() {
    let (mut swarm, [_, author, relay, reader]) = line([keeper(), plain(), without_cache(plain()), plain()]);
    swarm.unlink(relay, reader);
    swarm.publish_all(author, [SMALL; 2]);
    swarm.wait(1000);
    swarm.kill(author);
    swarm.link(relay, reader);
    swarm.wait(30_000);
    assert_eq!(swarm.live(reader), ["0", "1"]);
}

#[test]
fn a_session_waits_for_its_authors_earlier_one() {
    for reader in [plain(), keeper()] {
        let (mut swarm, [author, reader]) = line([keeper(), reader]);
        swarm.loss = 1.0;
        swarm.publish_all(author, [SMALL; 2]);
        swarm.wait(150);
        swarm.loss = 0.0;
        swarm.restart(author, reader);
        swarm.publish(author, SMALL);
        swarm.wait(10_000);
        assert_eq!(swarm.live(reader), ["0", "1", "0"]);
    }
}

#[test]
fn old_messages_that_one_log_fetches_reach_a_log_behind_a_member_without_one() {
    // The job has caught up once, so it visits no keeper later.
    let (mut swarm, [job, gone]) = line([outbox(usize::MAX), plain()]);
    swarm.kill(gone);
    swarm.publish(job, SMALL);
    // No member relays the Haves of so old a session.
    swarm.wait(1_000_000);
    let [near, relay, far] = [keeper(), plain(), keeper()].map(|options| swarm.add(options));
    swarm.link(near, relay);
    swarm.link(relay, far);
    swarm.wait(20_000);
    swarm.link(job, near);
    swarm.wait(20_000);
    assert_eq!(swarm.logged(far), ["HistoryEnd", "0"]);
}

#[test]
fn an_old_message_that_waits_behind_a_gap_reaches_a_far_log_once_it_is_stored() {
    let (mut swarm, [job, gone]) = line([outbox(1), plain()]);
    swarm.kill(gone);
    swarm.publish_all(job, [SMALL; 2]);
    swarm.wait(1_000_000);
    // The far log visits the near one, and gives up, while the near one still waits for the first message.
    let impatient = Options { delivery: DeliveryConfig::builder().gap_wait(Duration::ZERO).build(), ..keeper() };
    let patient = Options { delivery: DeliveryConfig::builder().gap_wait(Duration::from_secs(30)).build(), ..keeper() };
    let [near, relay, far] = [patient, plain(), impatient].map(|options| swarm.add(options));
    swarm.link(near, relay);
    swarm.link(relay, far);
    swarm.wait(20_000);
    swarm.link(job, near);
    swarm.wait(500);
    swarm.kill(job);
    swarm.wait(900_000);
    assert!(swarm.logged(far).last().is_some_and(|last| last.ends_with('1')), "{:?}", swarm.logged(far));
}

#[test]
fn what_gossip_loses_is_repaired_and_then_the_topic_is_silent() {
    let (mut swarm, members) = line([plain(), keeper(), plain(), plain(), keeper()]);
    swarm.loss = 0.5;
    let mut messages = Vec::new();
    for turn in 0..40 {
        messages.push(swarm.publish(members[turn % 5], [SMALL, LARGE][turn % 2]).unwrap());
        swarm.wait(100);
    }
    swarm.wait(20_000);
    for message in &messages {
        swarm.checker.check_delivered_to_all(message);
    }
    let packets = swarm.packets;
    swarm.wait(1_500_000);
    assert_eq!((swarm.packets, swarm.checker.tally.gaps), (packets, 0));
}
