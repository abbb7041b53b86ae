//! Ordinary events that must lose nothing in silence, and what confirmations mean.

use std::time::Duration;

use dtt_core::{
    DeliveryConfig, ErrorKind, Event, JoinOptions, LogConfig, MessageId, Ticket, TopicConfig, generate_secret_key,
};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    machine::{Place, Tamper},
    script::*,
    world::*,
};

fn log(log: dtt_core::LogConfigBuilder, topic: dtt_core::TopicConfigBuilder) -> JoinOptions {
    JoinOptions::default().config(topic.log(log.path(Some("/log".into())).build()).build())
}

#[test]
fn a_busy_author_does_not_hide_a_quiet_one_from_a_reader_that_was_cut_off() {
    simulate(async |mut world| {
        let ([busy, quiet], machine) = (world.swarm().await, Machine::new(&mut world));
        let reader = machine.start().await.meet(&busy).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;
        machine.set_cut_off(true);
        sleep(seconds(40.0)).await;
        post(&quiet, "alarm").await;
        busy.publish(numbered(0..400, 3000)).await;
        sleep(seconds(2.0)).await;
        machine.set_cut_off(false);
        let (mut alarms, mut others, mut missed) = (0, 0, 0);
        while alarms + others + missed < 401 {
            match next_delivery(&mut events).await {
                Event::Received(message) if message.content == "alarm" => alarms += 1,
                Event::Received(_) => others += 1,
                Event::Missed { count, .. } => missed += count,
                other => panic!("{other:?}"),
            }
        }
        assert!(alarms == 1 && others > 300 && missed > 0, "{alarms} {others} {missed}");
        receives_no_more(&mut events).await;
    });
}

#[test]
fn a_session_that_nobody_holds_is_reported() {
    simulate(async |mut world| {
        let author = world.peer().await.join_with(&Ticket::random(), with(DeliveryConfig::builder().log_size(0))).await;
        let machine = Machine::new(&mut world);
        let reader = machine.start().await.meet(&author).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;
        machine.set_cut_off(true);
        sleep(seconds(60.0)).await;
        author.publish(numbered(0..3, 4)).await;
        machine.set_cut_off(false);
        assert_missed(next_delivery(&mut events).await, author.id(), 0..3);
    });
}

#[test]
fn a_refused_entry_does_not_hold_up_the_later_ones() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        for (is_unsigned, numbers) in [(true, 99..100), (false, 0..50)] {
            let member = machine
                .start()
                .await
                .join_with(&ticket, log(LogConfig::builder(), TopicConfig::builder().unsigned_messages(is_unsigned)))
                .await;
            member.publish(numbered(numbers, 4)).await;
            member.exit().await;
        }
        let keeper = machine.start().await.join_with(&ticket, with_log()).await;
        let newcomer = Machine::new(&mut world).meet(&keeper).await;
        let mut events = newcomer.subscribe_after(0).await;
        receives(&mut events, 0..50).await;
        assert_eq!(events.next().await, Some(Event::HistoryEnd));
        assert!(sync(&newcomer).await);
    });
}

#[test]
fn a_restarted_keeper_serves_the_newest_messages_as_history_and_none_as_new() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let (ticket, author) = (keeper.invitation(), world.peer().await.meet(&keeper).await);
        author.publish(numbered(0..5, 4)).await;
        assert!(sync(&author).await);
        author.exit().await;
        keeper.exit().await;
        sleep(seconds(1000.0)).await;
        let keeper = machine.start().await.join_with(&ticket, with_log()).await;
        let history = || DeliveryConfig::builder().history(2);
        for options in [with(history()), log(LogConfig::builder(), TopicConfig::builder().delivery(history().build()))]
        {
            let reader = world.peer().await.meet_with(&keeper, options).await;
            let mut events = reader.topic.subscribe();
            assert!(receives(&mut events, 3..5).await.replayed);
            receives_no_more(&mut events).await;
        }
        receives_no_more(&mut world.peer().await.meet(&keeper).await.topic.subscribe()).await;
    });
}

#[test]
fn a_reader_that_leaves_at_once_has_confirmed() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let id = post(&author, "hello").await;
        next_message(&mut reader.topic.subscribe()).await;
        reader.exit().await;
        sleep(seconds(5.0)).await;
        assert_eq!([confirm(&author, id, 0).await, confirm(&author, id, 1).await], [Ok(()), Err(ErrorKind::Timeout)]);
    });
}

#[test]
fn publishers_do_not_confirm_each_other_and_stores_are_counted() {
    simulate(async |mut world| {
        let only = || DeliveryConfig::builder().publish_only(true);
        let job = world.peer().await.join_with(&Ticket::random(), with(only())).await;
        let _others = (
            world.peer().await.meet_with(&job, with(only())).await,
            world
                .peer()
                .await
                .meet_with(&job, log(LogConfig::builder(), TopicConfig::builder().delivery(only().build())))
                .await,
        );
        let id = post(&job, "hello").await;
        assert_eq!(confirm(&job, id, 0).await, Err(ErrorKind::Timeout));
        let mut keepers = Vec::new();
        for stores in 1..=8 {
            assert_eq!(confirm(&job, id, stores).await, Err(ErrorKind::Timeout));
            keepers.push(Machine::new(&mut world).meet(&job).await);
            assert_eq!(confirm(&job, id, stores).await, Ok(()));
        }
        for (id, stores) in
            [(id, 9), (MessageId::new(id.author, id.session, 1), 1), (post(&keepers[0], "other").await, 1)]
        {
            assert_eq!(confirm(&job, id, stores).await, Err(ErrorKind::InvalidArgument));
        }
    });
}

#[test]
fn after_a_restart_sync_is_true_if_and_only_if_the_last_message_was_confirmed() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let phone = machine.found().await;
        let ticket = phone.invitation();
        post(&phone, "offline").await;
        phone.exit().await;
        sleep(seconds(10.0)).await;
        let other = world.peer().await.join(&ticket).await;
        let _events = other.topic.subscribe();
        let phone = machine.meet(&other).await;
        assert_eq!(try_sync(&phone).await, Err(ErrorKind::Lost));
        let keeper = world
            .peer()
            .await
            .meet_with(&other, log(LogConfig::builder().keep(seconds(8.0)), TopicConfig::builder()))
            .await;
        assert!(sync(&phone).await);
        phone.exit().await;
        sleep(seconds(12.0)).await;
        keeper.exit().await;
        assert!(sync(&machine.meet(&other).await).await);
    });
}

/// As after a machine's snapshot is restored: the same key joins at the same time by its clock.
#[test]
fn a_repeated_session_is_not_confirmed_and_ends() {
    simulate(async |mut world| {
        let (keeper, key) = (Machine::new(&mut world).found().await, generate_secret_key());
        let (begin, mut events) = (Instant::now(), keeper.topic.subscribe());
        let first = world.peer_with(key.clone(), 60).await.join(&keeper.invitation()).await;
        let id = post(&first, "before").await;
        assert_eq!(confirm(&first, id, 1).await, Ok(()));
        first.exit().await;
        sleep_until(begin + Duration::from_secs(60)).await;
        let second = world.restart(key).await.join(&keeper.invitation()).await;
        assert_eq!(post(&second, "shadowed").await, id);
        assert_eq!(confirm(&second, id, 1).await, Err(ErrorKind::Timeout));
        assert!(second.call(move |topic| async move { topic.holders(id).await.unwrap() }).await.is_empty());
        assert_eq!(confirm(&second, post(&second, "after").await, 1).await, Ok(()));
        assert_eq!(try_sync(&second).await, Err(ErrorKind::Lost));
        assert!(sync(&second).await, "the loss is shown once");
        for text in ["before", "after"] {
            assert_eq!(next_message(&mut events).await.content, text);
        }
    });
}

#[test]
fn an_app_goes_on_in_order_after_its_extension_has_published() {
    simulate(async |mut world| {
        let ([reader], machine) = (world.swarm().await, Machine::new(&mut world));
        let (app, mut events) = (machine.meet(&reader).await, reader.topic.subscribe());
        app.publish(numbered(0..1, 4)).await;
        assert!(sync(&app).await);
        let node = app.peer.node.clone();
        app.peer.run(async move { node.suspend().await }).await;
        for number in 1..7 {
            let extension = machine.meet(&reader).await;
            extension.publish(numbered(number..number + 1, 4)).await;
            assert!(sync(&extension).await);
            extension.exit().await;
        }
        let node = app.peer.node.clone();
        app.peer.run(async move { node.resume().await }).await;
        app.publish(numbered(7..8, 4)).await;
        assert!(!receives(&mut events, 0..8).await.late);
        receives_no_more(&mut events).await;
    });
}

#[test]
fn a_repeated_session_loses_nothing_that_is_published_after_the_join() {
    simulate(async |mut world| {
        let (keeper, key) = (Machine::new(&mut world).found().await, generate_secret_key());
        let (begin, mut events) = (Instant::now(), keeper.topic.subscribe());
        let first = world.peer_with(key.clone(), 60).await.meet(&keeper).await;
        first.publish(numbered(0..5, 4)).await;
        first.exit().await;
        sleep_until(begin + Duration::from_secs(60)).await;
        let second = world.restart(key).await.meet(&keeper).await;
        second.publish(numbered(5..10, 4)).await;
        assert!(sync(&second).await);
        receives(&mut events, 0..10).await;
    });
}

#[test]
fn a_delivery_stays_confirmed_after_both_sides_have_restarted() {
    simulate(async |mut world| {
        let ([reader], machine) = (world.swarm().await, Machine::new(&mut world));
        reader.begin_reading();
        let (phone, ticket) = (machine.meet(&reader).await, reader.invitation());
        post(&phone, "hello").await;
        sleep(seconds(10.0)).await;
        phone.exit().await;
        reader.exit().await;
        assert!(sync(&machine.meet(&world.peer().await.join(&ticket).await).await).await);
    });
}

/// Changes the content of each message that it is asked for.
#[derive(Debug)]
struct Forger;

impl Tamper for Forger {
    fn spoils_header(&self) -> bool {
        false
    }

    fn rewrite(&self, place: Place, mut frame: Vec<u8>) -> Vec<Vec<u8>> {
        if let Some(at) = frame.windows(7).position(|it| place.is_response && it == b"genuine") {
            frame[at..at + 7].copy_from_slice(b"altered");
        }
        vec![frame]
    }
}

#[test]
fn a_fetched_message_is_verified_whether_it_comes_from_memory_or_from_a_log() {
    simulate(async |mut world| {
        for options in [JoinOptions::default(), with_log()] {
            let holder = world.peer().await.join_with(&Ticket::random(), options).await;
            holder.peer.process.set_tamper(std::sync::Arc::new(Forger));
            post(&holder, "genuine").await;
            post(&holder, "last").await;
            sleep(seconds(1.0)).await;
            let reader = world.peer().await.meet(&holder).await;
            assert_eq!(next_message(&mut reader.topic.subscribe()).await.content, "last");
        }
    });
}

/// Says of each session that it has the highest number.
#[derive(Debug)]
struct Inflater;

impl Tamper for Inflater {
    fn spoils_header(&self) -> bool {
        false
    }

    fn rewrite(&self, place: Place, frame: Vec<u8>) -> Vec<Vec<u8>> {
        use dtt_core::simulation::replication::{Frame, Update};
        const WATCH: u8 = 7;
        let is_update = place.is_response && place.request == Some(WATCH);
        let Some(Update::Haves(mut haves, ..)) = Update::from_bytes(&frame).filter(|_| is_update) else {
            return vec![frame];
        };
        haves.iter_mut().for_each(|have| have.id.session = u64::MAX);
        vec![Update::Haves(haves, Default::default(), Default::default(), Default::default()).to_bytes()]
    }
}

#[test]
fn a_false_claim_does_not_use_up_the_sessions_of_an_author() {
    simulate(async |mut world| {
        let (liar, machine) = (world.peer().await.join(&Ticket::random()).await, Machine::new(&mut world));
        liar.peer.process.set_tamper(std::sync::Arc::new(Inflater));
        let author = machine.meet(&liar).await;
        let first = post(&author, "first").await;
        sleep(seconds(200.0)).await;
        let events = author.stored_after(0).await;
        assert!(events.iter().any(|event| matches!(event, Event::Missed { .. })), "the log has the claim as a gap");
        author.exit().await;
        let second = post(&machine.meet(&liar).await, "second").await;
        assert!((first.session + 1..u64::MAX).contains(&second.session), "{second:?}");
    });
}
