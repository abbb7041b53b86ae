//! If the ticket marks a keeper, no member without a log stands in for one.

use std::collections::BTreeSet;

use dtt_core::{EndpointId, Error, ErrorKind, Events, JoinOptions, SetOptions, SyncOutcome, Ticket};
use tokio::time::{sleep, timeout};

use super::{History, LARGE, PICKY_KEEPER, report, restart};
use crate::{script::*, world::*};

/// A keeper with a message and a value has stopped, and a reader without a log has come since.
struct Outage {
    machine: Machine,
    /// It marks the keeper, and names the reader too.
    ticket: Ticket,
    reader: Member,
    events: Events,
}

impl Outage {
    async fn new(world: &mut World) -> Self {
        let machine = Machine::new(world);
        let keeper = machine.found().await;
        keeper.publish(numbered(0..1, 4)).await;
        keeper.call(|topic| async move { topic.set("price", "10").await.unwrap() }).await;
        let plain = keeper.ticket();
        let address = keeper.peer.node.addr();
        keeper.exit().await;
        sleep(seconds(10.0)).await;

        let reader = world.peer().await.join(&plain).await;
        let events = reader.topic.subscribe();
        let ticket = plain.with_nodes([address, reader.peer.node.addr()]).unwrap().with_keepers([machine.id()]);
        Self { machine, ticket, reader, events }
    }

    async fn join(&self, world: &mut World, options: &str) -> Member {
        let member = world.peer().await.join_with(&self.ticket, with_options(options)).await;
        member.topic.joined().await.unwrap();
        member
    }

    /// The keeper does not know where the others are, so they have to dial it.
    async fn end(&self) -> Member {
        restart(&self.machine, &self.reader.ticket(), with_log()).await
    }

    #[track_caller]
    fn assert_named(&self, error: Error) {
        assert_eq!(error.kind(), ErrorKind::Timeout);
        assert!(error.to_string().contains(&format!("marks the keeper {}", self.machine.id())), "{error}");
    }
}

fn keys(member: &Member) -> impl Future<Output = dtt_core::Result<Vec<String>>> + use<> {
    member.call(|topic| async move { Ok(topic.values("#", seconds(40.0)).await?.into_keys().collect()) })
}

#[test]
fn each_call_times_out_and_names_the_keeper() {
    simulate(async |mut world| {
        for options in ["", JOB, OUTBOX] {
            let mut outage = Outage::new(&mut world).await;
            let job = outage.join(&mut world, options).await;
            assert_eq!(sync_outcome(&job).await, SyncOutcome::TimedOut, "{options}");
            outage.assert_named(keys(&job).await.unwrap_err());

            let id = post_all(&job, numbered(1..2, 4)).await[0];
            receives(&mut outage.events, 1..2).await;
            let confirmed = job.call(move |topic| async move { topic.confirm(id, 0, seconds(40.0)).await });
            outage.assert_named(confirmed.await.unwrap_err());
            assert_eq!(sync_outcome(&job).await, SyncOutcome::TimedOut, "{options}");

            let stores = SetOptions::default().stores(0);
            let error = job.call(|topic| async move { topic.set_with("lamp", "on", stores).await }).await.unwrap_err();
            assert!(error.is_written());
            outage.assert_named(error);
        }
    });
}

#[test]
fn the_calls_that_wait_end_soon_after_the_keeper_is_back() {
    simulate(async |mut world| {
        for options in ["", JOB, OUTBOX] {
            let outage = Outage::new(&mut world).await;
            let job = outage.join(&mut world, options).await;
            let id = post_all(&job, numbered(1..2, 4)).await[0];
            job.call(|topic| async move { topic.set("lamp", "on").await.unwrap() }).await;
            let confirmed = job.call(move |topic| async move { topic.confirm(id, 0, seconds(40.0)).await });
            let (synced, read) = (report(&job), keys(&job));
            sleep(seconds(25.0)).await;

            let keeper = outage.end().await;
            confirmed.await.unwrap();
            assert_eq!(outage.machine.durable(&keeper.ticket()).await, [0, 1], "{options}");
            assert_eq!(read.await.unwrap(), ["lamp", "price"]);
            assert_eq!(synced.await, (SyncOutcome::Complete, true));
            assert!(keeper.topic.get("lamp").unwrap().is_some());
        }
    });
}

#[test]
fn a_history_ends_only_with_a_keeper_and_holds_no_new_message_back() {
    simulate(async |mut world| {
        for options in ["delivery.history_age=1h", "delivery.history=10"] {
            let outage = Outage::new(&mut world).await;
            let newcomer = outage.join(&mut world, options).await;
            let mut events = newcomer.topic.subscribe();
            sleep(seconds(5.0)).await;
            outage.reader.publish(numbered(1..2, 4)).await;
            receives(&mut events, 1..2).await;
            assert!(timeout(seconds(60.0), History::read(&mut events)).await.is_err());

            let _keeper = outage.end().await;
            assert_eq!(History::read(&mut events).await.counts(), (1, 0, 0), "{options}");
        }
    });
}

#[test]
fn closing_needs_a_keeper_for_the_newest_message_and_write() {
    simulate(async |mut world| {
        for (writes, keeper_returns) in [(false, false), (true, false), (false, true), (true, true)] {
            let outage = Outage::new(&mut world).await;
            let job = outage.join(&mut world, "").await;
            if writes {
                job.call(|topic| async move { topic.set("lamp", "on").await.unwrap() }).await;
            } else {
                job.publish(numbered(1..2, 4)).await;
            }

            let closing = job.try_close(true);
            if !keeper_returns {
                outage.assert_named(closing.await.unwrap_err());
                continue;
            }
            sleep(seconds(15.0)).await;
            let keeper = outage.end().await;
            closing.await.unwrap();
            let stored = outage.machine.durable(&keeper.ticket()).await;
            assert_eq!((keeper.topic.get("lamp").unwrap().is_some(), stored.contains(&1)), (writes, !writes));
        }
    });
}

#[test]
fn any_keeper_is_enough_and_a_keeper_needs_no_other() {
    simulate(async |mut world| {
        let outage = Outage::new(&mut world).await;
        let laptop = outage.join(&mut world, "log.path=/log").await;
        let id = post(&laptop, "note").await;
        assert_eq!(confirm(&laptop, id, 0).await, Ok(()));
        assert!(sync(&laptop).await);

        for options in ["", JOB, OUTBOX] {
            let job = outage.join(&mut world, options).await;
            let id = post(&job, "reading").await;
            assert_eq!(confirm(&job, id, 0).await, Ok(()));
            assert!(sync(&job).await);
            keys(&job).await.unwrap();
            job.try_close(true).await.unwrap();
        }
    });
}

#[test]
fn only_a_mark_makes_the_calls_wait_even_if_a_later_join_brings_it() {
    simulate(async |mut world| {
        let outage = Outage::new(&mut world).await;
        let job = world.peer().await.join(&outage.ticket.clone().with_keepers([])).await;
        job.topic.joined().await.unwrap();
        post(&job, "first").await;
        assert!(sync(&job).await);

        let job = job.peer.join(&outage.ticket).await;
        assert_eq!(sync_outcome(&job).await, SyncOutcome::TimedOut);
    });
}

#[test]
fn a_reader_does_not_make_up_for_a_keeper_that_declines() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let reader = world.peer().await.meet(&keeper).await;
        let mut events = reader.topic.subscribe();
        let author = world.peer().await.join(&keeper.invitation().with_keepers([keeper.id()])).await;
        sleep(seconds(5.0)).await;

        author.publish(numbered(0..1, LARGE)).await;
        receives(&mut events, 0..1).await;
        assert_eq!(report(&author).await.0, SyncOutcome::MessagesLost);
    });
}

#[test]
fn a_ticket_marks_the_keepers_that_its_issuer_names_and_no_other_log() {
    simulate(async |mut world| {
        let marks = |member: &Member| member.topic.ticket(true).unwrap().keepers().clone();
        let none = BTreeSet::<EndpointId>::new();
        let laptop = Machine::new(&mut world).found().await;
        let server = Machine::new(&mut world).meet(&laptop).await;
        assert_eq!([marks(&laptop), marks(&server)], [none.clone(), none.clone()]);

        let absent = Machine::new(&mut world).id();
        let options = with_options(&format!("delivery.keepers={absent}"));
        let issuer = world.peer().await.meet_with(&laptop, options).await;
        assert_eq!(marks(&issuer), [absent].into());
        assert_eq!(*issuer.ticket().keepers(), none);

        server.topic.mark_as_keeper();
        assert_eq!(marks(&server), [server.id()].into());

        // A guest passes the mark on for as long as the keeper is there.
        let invitation = server.invitation().with_keepers([server.id()]);
        let guest = world.peer().await.join_with(&invitation, JoinOptions::default()).await;
        sleep(seconds(5.0)).await;
        assert_eq!(marks(&guest), [server.id()].into());
        server.exit().await;
        sleep(seconds(5.0)).await;
        assert_eq!(marks(&guest), none);
    });
}
