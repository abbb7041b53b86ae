//! `confirm` and `sync`.

use super::swarms::*;
use crate::{DeliveryConfig, base::ranges::Ranges, delivery::harness::Options, wire::v2::replication::MAX_PARTS};

#[test]
fn a_keeper_confirms_only_what_its_disk_has() {
    let (mut swarm, [author, _]) = line([plain(), Options { disk_delay: 3000, ..keeper() }]);
    for stores in [0, 1] {
        let (message, published) = (swarm.publish(author, SMALL).unwrap(), swarm.now);
        assert!(swarm.is_confirmed(author, message, stores));
        assert!((3000..3500).contains(&(swarm.now - published)));
    }
}

#[test]
fn a_delivery_confirms_a_message_only_if_no_keeper_is_in_reach() {
    let (mut swarm, [author, _, far]) = line([plain(), plain(), Options { disk_delay: 3000, ..keeper() }]);
    let (message, published) = (swarm.publish(author, SMALL).unwrap(), swarm.now);
    assert!(swarm.is_confirmed(author, message, 0));
    assert!(swarm.now - published >= 3000);
    swarm.wait(10_000);
    swarm.publish(author, SMALL);
    assert_eq!(swarm.synced(author), Some(true));
    assert_eq!(swarm.logged(far), ["HistoryEnd", "0", "1"]);

    swarm.kill(far);
    let message = swarm.publish(author, SMALL).unwrap();
    assert!(swarm.is_confirmed(author, message, 0));
    assert!(!swarm.is_confirmed(author, message, 1));
}

#[test]
fn a_delivery_confirms_nothing_while_a_connected_keeper_is_silent() {
    let (mut swarm, [_, author, silent]) = line([plain(), plain(), keeper()]);
    swarm.set_latency(silent, 8000);
    let (message, published) = (swarm.publish(author, SMALL).unwrap(), swarm.now);
    assert!(swarm.is_confirmed(author, message, 0));
    assert!(swarm.now - published >= 16_000);
}

#[test]
fn members_that_only_publish_confirm_nothing() {
    let job = Options { delivery: DeliveryConfig::builder().publish_only(true).build(), ..plain() };
    let (mut swarm, [_, author, _]) = line([job, plain(), outbox(usize::MAX)]);
    let message = swarm.publish(author, SMALL).unwrap();
    assert!(!swarm.is_confirmed(author, message, 0));
    assert_eq!(swarm.synced(author), Some(false));
}

#[test]
fn a_message_that_was_never_published_is_refused() {
    let (mut swarm, [author, _]) = line([plain(), keeper()]);
    let (id, number) = swarm.publish(author, SMALL).unwrap();
    assert_eq!(swarm.confirm(author, (id, number + 1), 0), None);
}

#[test]
fn acknowledgments_in_more_ranges_than_a_have_holds_reach_the_author() {
    let (mut swarm, [author, picky]) = line([outbox(usize::MAX), picky(keeper())]);
    let messages = swarm.publish_all(author, [SMALL, LARGE].repeat(2 * MAX_PARTS + 10));
    swarm.wait(5000);
    // A new watch has to bring all pages again.
    for _ in 0..2 {
        for pair in messages.chunks(2) {
            assert!(swarm.is_confirmed(author, pair[0], 1), "{:?}", pair[0]);
        }
        assert!(!swarm.is_confirmed(author, messages[1], 1));
        swarm.restart(author, picky);
        swarm.wait(5000);
    }
    // The call ends only if the author knows that each of the others is declined.
    assert_eq!(swarm.synced(author), Some(false));
}

#[test]
fn what_a_keeper_has_stored_and_trimmed_between_two_haves_is_confirmed() {
    let (mut swarm, [author, small]) = line([plain(), keeper_of(2)]);
    let messages = swarm.publish_all(author, [SMALL; 10]);
    assert_eq!(swarm.synced(author), Some(true));
    assert!(swarm.is_confirmed(author, messages[0], 1));
    let have = swarm.have(small, messages[0]);
    assert_eq!([have.confirmed, have.trimmed, have.declined], [Ranges::of(8, 10), Ranges::of(0, 8), Ranges::default()]);
}

#[test]
fn what_a_keeper_has_missed_and_trimmed_past_is_declined() {
    let (mut swarm, [author, small]) = line([without_cache(plain()), keeper_of(2)]);
    swarm.loss = 1.0;
    let missed = swarm.publish_all(author, [SMALL; 3]);
    swarm.wait(10_000);
    swarm.loss = 0.0;
    swarm.publish_all(author, [SMALL; 5]);
    swarm.wait(10_000);
    let have = swarm.have(small, missed[0]);
    assert_eq!([have.confirmed, have.trimmed, have.declined], [Ranges::of(6, 8), Ranges::of(3, 6), Ranges::of(0, 3)]);
    assert!(!swarm.is_confirmed(author, missed[0], 0));
    assert_eq!(swarm.synced(author), Some(false));
}

#[test]
fn a_replaced_keeper_does_not_count_twice() {
    let (mut swarm, [first, author, second]) = line([keeper(), without_cache(plain()), keeper()]);
    swarm.kill(second);
    let message = swarm.publish(author, SMALL).unwrap();
    assert!(swarm.is_confirmed(author, message, 1));
    swarm.replace_log(first);
    assert!(swarm.is_confirmed(author, message, 1), "without any keeper, the earlier store counts");
    for keeper in [first, second] {
        swarm.restart(keeper, author);
    }
    swarm.wait(5000);
    assert!(!swarm.is_confirmed(author, message, 1), "the keepers say that they lack it");
    assert!(!swarm.is_confirmed(author, message, 2));
    let message = swarm.publish(author, SMALL).unwrap();
    assert!(swarm.is_confirmed(author, message, 2));
    assert!(!swarm.is_confirmed(author, message, 3));
}

#[test]
fn sync_waits_until_a_new_keeper_has_the_authors_log() {
    let (mut swarm, [author, slow]) = line([outbox(usize::MAX), Options { disk_delay: 2000, ..keeper() }]);
    for _ in 0..2 {
        swarm.publish_all(author, [SMALL; 2]);
        assert_eq!(swarm.synced(author), Some(true));
        swarm.close(author);
        swarm.restart(author, slow);
    }
    swarm.replace_log(slow);
    swarm.wait(5000);
    swarm.restart(slow, author);
    assert_eq!(swarm.synced(author), Some(true));
    assert_eq!(swarm.logged(slow)[..4], ["0", "1", "0", "1"]);
}

#[test]
fn a_loss_fails_one_sync_and_a_call_that_is_canceled_does_not_count() {
    let (mut swarm, [author, keeper]) = apart([outbox(3), keeper()]);
    let messages = swarm.publish_all(author, [SMALL; 10]);
    assert_eq!(swarm.synced(author), None, "a node that is alone has not caught up");
    swarm.cancel_calls(author);
    swarm.restart(author, keeper);
    assert_eq!([swarm.synced(author), swarm.synced(author)], [Some(false), Some(true)]);
    assert!(swarm.is_confirmed(author, messages[7], 1));
    assert!(!swarm.is_confirmed(author, messages[6], 0));
}

#[test]
fn sync_answers_for_every_message_and_not_only_for_the_last() {
    let (mut swarm, [author, _]) = line([plain(), picky(plain())]);
    swarm.publish_all(author, [SMALL, LARGE, SMALL]);
    assert_eq!([swarm.synced(author), swarm.synced(author)], [Some(false), Some(true)]);
}

#[test]
fn a_paused_author_gets_its_confirmation() {
    let (mut swarm, [author, _]) = line([plain(), keeper()]);
    swarm.with(author, |member, now| member.set_paused(now, true));
    let message = swarm.publish(author, SMALL).unwrap();
    assert!(swarm.is_confirmed(author, message, 1));
}

#[test]
fn what_only_the_journal_has_does_not_look_given_up() {
    let (mut swarm, [author, _]) = line([without_cache(keeper()), plain()]);
    let message = swarm.publish(author, SMALL).unwrap();
    swarm.wait(100);
    swarm.with(author, |member, now| member.set_disk_failing(now, true));
    swarm.publish(author, SMALL);
    let have = swarm.have(author, message);
    assert_eq!((have.settled, have.held), (1, Ranges::of(0, 1)));
    swarm.with(author, |member, now| member.set_disk_failing(now, false));
    swarm.wait(100);
    let have = swarm.have(author, message);
    assert_eq!((have.settled, have.held), (2, Ranges::of(0, 2)));
}
