//! `confirm` returns if and only if its message is where it says.

use std::{pin::pin, sync::Arc};

use dtt_core::ErrorKind;

use super::*;
use crate::{machine::lock, values::stores};

#[test]
fn a_paused_author_gets_its_confirmation() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let author = world.peer().await.meet(&keeper).await;
        assert_eq!(confirm(&author, post(&author, "active").await, 1).await, Ok(()));
        author.set_paused(true).await;
        for stores in [0, 1] {
            let id = post(&author, "paused").await;
            assert_within(millis(async { assert_eq!(confirm(&author, id, stores).await, Ok(())) }).await, 0..1000);
        }
    });
}

#[test]
fn a_paused_author_learns_only_after_resuming_that_the_listed_keeper_is_gone() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let reader = world.peer().await.meet(&keeper).await;
        reader.begin_reading();
        sleep(seconds(10.0)).await;
        keeper.kill();
        let author = world.peer().await.meet(&reader).await;
        sleep(seconds(0.2)).await;
        author.set_paused(true).await;
        let id = post(&author, "paused").await;
        assert_eq!(confirm(&author, id, 0).await, Err(ErrorKind::Timeout));
        author.set_paused(false).await;
        assert_eq!(confirm(&author, id, 0).await, Ok(()));
    });
}

/// A Have has room for 64 ranges.
#[test]
fn each_message_has_its_own_answer_however_many_gaps_the_keeper_has() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let author = world.peer().await.meet(&keeper).await;
        let content = |number: u32| numbered(number..number + 1, if number % 2 == 1 { LARGE } else { 4 });
        let ids = post_all(&author, (0..141).flat_map(content).collect()).await;
        for number in [140, 0, 2, 70] {
            assert_eq!(confirm(&author, ids[number], 1).await, Ok(()), "message {number}");
        }
        for number in [1, 139] {
            assert_eq!(confirm(&author, ids[number], 1).await, Err(ErrorKind::Timeout), "message {number}");
        }
    });
}

#[test]
fn keepers_that_are_not_connected_together_do_not_add_up() {
    simulate(async |mut world| {
        let author = Machine::new(&mut world).found().await;
        let id = post(&author, "hello").await;
        let old = Machine::new(&mut world).meet(&author).await;
        assert_eq!(confirm(&author, id, 1).await, Ok(()));
        old.exit().await;
        assert_eq!(confirm(&author, id, 1).await, Ok(()), "while no keeper is connected, an earlier store suffices");
        let _new = Machine::new(&mut world).meet(&author).await;
        assert_eq!(confirm(&author, id, 2).await, Err(ErrorKind::Timeout));
        let _second = Machine::new(&mut world).meet(&author).await;
        assert_eq!(confirm(&author, id, 2).await, Ok(()));
    });
}

#[test]
fn a_keeper_that_is_back_with_its_key_and_an_empty_log_counts_once_it_has_stored_again() {
    simulate(async |mut world| {
        let (author, mut machine) = (Machine::new(&mut world).found().await, Machine::new(&mut world));
        let ids = post_all(&author, numbered(0..20, 3000)).await;
        let keeper = machine.meet(&author).await;
        assert_eq!(confirm(&author, ids[19], 1).await, Ok(()));
        keeper.exit().await;
        machine.disk = Arc::default();
        machine.set_rate(10_000);
        let _keeper = machine.meet(&author).await;
        sleep(seconds(1.0)).await;
        assert_eq!(confirm(&author, ids[19], 1).await, Ok(()));
        assert!(machine.durable(&author.ticket()).await.contains(&19));
    });
}

/// A member without a log delivers each message long before the keeper's disk has it.
#[test]
fn a_confirmation_waits_for_the_disk_of_a_keeper_that_is_in_reach() {
    simulate(async |mut world| {
        let ([author, _reader], machine) = (world.swarm().await, Machine::new(&mut world));
        let _keeper = machine.meet(&author).await;
        sleep(seconds(3.0)).await;
        lock(&machine.disk).is_slow = true;
        for (number, stores) in [(0, 0), (1, 1), (2, 0), (3, 1)] {
            let ids = post_all(&author, numbered(number..number + 1, 4)).await;
            assert_eq!(confirm(&author, ids[0], stores).await, Ok(()));
            assert_eq!(machine.durable(&author.invitation()).await, Vec::from_iter(0..=number));
        }
    });
}

#[test]
fn a_delivery_confirms_what_the_only_keeper_declines() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        reader.begin_reading();
        let _keeper = world.peer().await.meet_with(&author, with_options(PICKY_KEEPER)).await;
        let ids = post_all(&author, numbered(0..1, LARGE)).await;
        assert_eq!(confirm(&author, ids[0], 0).await, Ok(()));
        assert_eq!(confirm(&author, ids[0], 1).await, Err(ErrorKind::Timeout));
    });
}

#[test]
fn a_timeout_names_the_keeper_that_has_declined_the_message_and_its_limit() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let machine = Machine::new(&mut world);
        let error_of = async |member: &Member, id, stores| {
            let confirm = member.call(move |topic| async move { topic.confirm(id, stores, seconds(20.0)).await });
            let error = confirm.await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Timeout);
            error.to_string()
        };
        let declined = format!("the keeper {} has declined the message", keeper.id());

        let outbox = machine.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
        let ids = post_all(&outbox, [numbered(0..1, LARGE), numbered(1..2, 4)].concat()).await;
        let error = error_of(&outbox, ids[0], 1).await;
        let reason = "its 6000 bytes exceed that keeper's delivery.max_payload of 4096 bytes";
        assert!(error.contains(&declined) && error.contains(reason), "{error}");
        let error = error_of(&outbox, ids[1], 2).await;
        assert!(!error.contains("declined"), "{error}");
        outbox.exit().await;

        let next_run = machine.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
        let error = error_of(&next_run, ids[0], 1).await;
        assert!(error.contains(&declined) && error.contains("delivery.max_payload of 4096 bytes"), "{error}");
    });
}

/// The directory has eight entries. The job's only neighbor is not the keeper.
#[test]
fn a_keeper_stays_findable_while_other_logs_come_and_go() {
    simulate(async |mut world| {
        let ([contact, _other], machine) = (world.swarm().await, Machine::new(&mut world));
        let _keeper = machine.meet(&contact).await;
        machine.network.disturb_dht();
        for (number, are_killed) in [(0, false), (1, true)] {
            let mut laptops = Vec::new();
            for _ in 0..10 {
                laptops.push(Machine::new(&mut world).meet(&contact).await);
            }
            sleep(seconds(10.0)).await;
            for laptop in laptops {
                if are_killed { laptop.kill() } else { laptop.exit().await }
            }
            sleep(seconds(20.0)).await;
            let job = world.peer().await.meet_with(&contact, with_options(JOB)).await;
            let ids = post_all(&job, numbered(number..number + 1, 4)).await;
            assert_eq!(confirm(&job, ids[0], 1).await, Ok(()), "killed: {are_killed}");
            assert_eq!(machine.durable(&contact.invitation()).await, Vec::from_iter(0..=number));
            job.exit().await;
        }
    });
}

/// Rule 1 of the contract. The author keeps its connection to the killed process for some seconds, and so hears both node ids confirm.
#[test]
fn a_log_counts_once_although_its_keeper_restarts_with_a_new_key() {
    simulate_seeds(1..4, async |mut world| {
        for is_value in [false, true] {
            let author = world.peer().await.join(&Ticket::random()).await;
            let mut machine = Machine::new(&mut world);
            let keeper = machine.meet(&author).await;
            sleep(seconds(10.0)).await;
            let call = author.call(move |topic| async move {
                if is_value {
                    topic.set_with("plan", "new", stores(2)).await
                } else {
                    let id = topic.post("hello").await?;
                    topic.confirm(id, 2, LONG).await
                }
            });
            let mut call = pin!(call);

            sleep(seconds(0.5)).await;
            keeper.kill();
            machine.replace_key();
            let _restarted = machine.meet(&author).await;
            assert!(timeout(seconds(10.0), &mut call).await.is_err(), "one log has counted twice");

            let _second = Machine::new(&mut world).meet(&author).await;
            assert_within(millis(async { call.await.unwrap() }).await, 0..1000);
        }
    });
}
