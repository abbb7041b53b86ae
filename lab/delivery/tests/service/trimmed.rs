//! A new log, and messages that other logs have trimmed.

use dtt_core::{Event, Ticket};
use tokio::time::sleep;

use crate::{script::*, world::*};

const SMALL_CACHE: &str = "delivery.log_size=64KiB";
const SMALL_LOG: &str = "delivery.log_size=64KiB,log.path=/log,log.size=1MiB";
const SMALL_OUTBOX: &str =
    "delivery.publish_only=true,log.path=/log,log.outbox=true,log.size=1MiB,delivery.log_size=64KiB";
const PATIENT: &str = "log.path=/log,delivery.gap_wait=2m";

/// Publishes more than the small log holds, and more than the members keep in memory.
async fn publish_past_the_limit(author: &Member) {
    author.publish(numbered(0..500, 3000)).await;
    sleep(seconds(10.0)).await;
}

/// The number of the first message that a new log gives its reader, and the milliseconds until then.
async fn first_message(world: &mut World, contact: &Member) -> (u32, u128) {
    let newcomer = Machine::new(world).start().await.meet_with(contact, with_options(PATIENT)).await;
    let mut events = newcomer.subscribe_after(0).await;
    let mut first = None;
    let read = async {
        while first.is_none() {
            if let Event::Received(message) = next_delivery(&mut events).await {
                first = Some(number(&message));
            }
        }
    };
    let waited = millis(read).await;
    (first.unwrap(), waited)
}

#[test]
fn a_new_log_does_not_wait_for_messages_that_everybody_has_trimmed() {
    simulate(async |mut world| {
        for author_options in [SMALL_LOG, SMALL_OUTBOX, SMALL_CACHE] {
            let keeper = Machine::new(&mut world).start().await;
            let keeper = keeper.join_with(&Ticket::random(), with_options(SMALL_LOG)).await;
            let author = Machine::new(&mut world).start().await.meet_with(&keeper, with_options(author_options)).await;
            publish_past_the_limit(&author).await;
            if author_options == SMALL_CACHE {
                author.exit().await;
            }

            let (first, waited) = first_message(&mut world, &keeper).await;
            assert!(first > 0);
            assert_within(waited, 0..10_000);
        }
    });
}

#[test]
fn a_new_log_waits_for_an_absent_author_whose_log_may_hold_the_messages() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).start().await;
        let keeper = keeper.join_with(&Ticket::random(), with_options(SMALL_LOG)).await;
        let machine = Machine::new(&mut world);
        let author = machine.meet(&keeper).await;
        publish_past_the_limit(&author).await;
        author.exit().await;

        let come_back = async {
            sleep(seconds(30.0)).await;
            machine.meet(&keeper).await
        };
        let ((first, _), _author) = tokio::join!(first_message(&mut world, &keeper), come_back);
        assert_eq!(first, 0);
    });
}

#[test]
fn a_new_log_waits_for_a_restarting_keeper_that_may_hold_the_messages() {
    simulate(async |mut world| {
        let author = Machine::new(&mut world).start().await;
        let author = author.join_with(&Ticket::random(), with_options(SMALL_LOG)).await;
        let machine = Machine::new(&mut world);
        let keeper = machine.meet(&author).await;
        publish_past_the_limit(&author).await;
        keeper.exit().await;

        let come_back = async {
            sleep(seconds(30.0)).await;
            machine.meet(&author).await
        };
        let ((first, _), _keeper) = tokio::join!(first_message(&mut world, &author), come_back);
        assert_eq!(first, 0);
    });
}

#[test]
fn a_full_log_makes_room_for_the_old_messages_of_a_quiet_author() {
    simulate(async |mut world| {
        let ticket = Ticket::random();
        let quiet = Machine::new(&mut world).start().await.join_with(&ticket, with_log()).await;
        quiet.publish(numbered(1000..1020, 3000)).await;
        quiet.set_paused(true).await;
        sleep(seconds(60.0)).await;

        let busy = Machine::new(&mut world).start().await.join_with(&ticket, with_options(SMALL_LOG)).await;
        publish_past_the_limit(&busy).await;
        quiet.set_paused(false).await;
        let address = busy.peer.node.addr();
        quiet.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
        sleep(seconds(60.0)).await;

        let is_of_quiet_author = |event: &&Event| matches!(event, Event::Received(message) if number(message) >= 1000);
        assert_eq!(busy.stored_after(0).await.iter().filter(is_of_quiet_author).count(), 20);
    });
}
