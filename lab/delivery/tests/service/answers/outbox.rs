//! `sync` covers all that was published through the log, and one call changes nothing for another.

use std::sync::Arc;

use dtt_core::{ErrorKind, Role};
use futures_util::future::join_all;

use super::*;
use crate::{
    access::scripted::{remove, team},
    values::{local, set, set_with, stores},
};

#[test]
fn sync_waits_for_what_an_earlier_key_has_published_into_the_log() {
    simulate(async |mut world| {
        let [mut phone, server] = [(); 2].map(|()| Machine::new(&mut world));
        let author = phone.found().await;
        let ticket = author.ticket();
        author.publish(numbered(0..60, 3000)).await;
        author.exit().await;
        phone.replace_key();
        server.set_rate(50_000);
        let keeper = restart(&server, &ticket, with_log()).await;
        assert!(sync(&phone.meet(&keeper).await).await);
        assert_eq!(server.durable(&ticket).await, Vec::from_iter(0..60));
    });
}

#[test]
fn the_statistics_count_own_messages_of_any_key_until_a_keeper_confirms_them() {
    simulate(async |mut world| {
        let [mut phone, server] = [(); 2].map(|()| Machine::new(&mut world));
        let author = phone.found().await;
        let ticket = author.ticket();
        author.publish(numbered(0..60, 3000)).await;
        sleep(seconds(1.0)).await;
        assert_eq!(author.topic.stats().unconfirmed_messages, 60);
        author.exit().await;

        phone.replace_key();
        let author = restart(&phone, &ticket, with_log()).await;
        let stats = author.topic.stats();
        assert_eq!(stats.unconfirmed_messages, 60);
        assert!((180_000..210_000).contains(&stats.unconfirmed_bytes), "{}", stats.unconfirmed_bytes);
        author.exit().await;

        let keeper = restart(&server, &ticket, with_log()).await;
        let author = phone.meet(&keeper).await;
        assert!(sync(&author).await);
        for stats in [author.topic.stats(), keeper.topic.stats()] {
            assert_eq!((stats.unconfirmed_messages, stats.unconfirmed_bytes), (0, 0));
        }
    });
}

#[test]
fn sync_gets_the_receipts_of_an_earlier_key_from_a_keeper_that_lacks_nothing() {
    simulate(async |mut world| {
        let [mut phone, server] = [(); 2].map(|()| Machine::new(&mut world));
        let keeper = server.found().await;
        let author = phone.meet(&keeper).await;
        author.publish(numbered(0..3, 4)).await;
        // The messages arrive, and their acknowledgments do not.
        sleep(DELAY + DELAY / 2).await;
        author.kill();
        sleep(seconds(60.0)).await;
        phone.replace_key();
        let author = phone.meet(&keeper).await;
        sleep(seconds(10.0)).await;
        // The earlier key is a known keeper that is offline, and `sync` waits one second for such a keeper.
        assert_within(millis(async { assert!(sync(&author).await) }).await, 1000..1500);
    });
}

#[test]
fn sync_is_false_if_the_only_keeper_stops_during_the_upload() {
    simulate(async |mut world| {
        let [phone, mut server] = [(); 2].map(|()| Machine::new(&mut world));
        let author = phone.found().await;
        let ticket = author.ticket();
        author.publish(numbered(0..100, 3000)).await;
        let keeper = server.meet(&author).await;
        assert!(sync(&author).await);
        tokio::join!(keeper.exit(), author.exit());
        server.disk = Arc::default();
        server.set_rate(50_000);
        let keeper = restart(&server, &ticket, with_log()).await;
        let author = phone.meet(&keeper).await;
        let stop = async {
            sleep(seconds(3.0)).await;
            keeper.exit().await;
        };
        let (is_synced, ()) = tokio::join!(sync(&author), stop);
        assert!(server.durable(&ticket).await.len() < 100, "the upload was under way");
        assert!(!is_synced);
    });
}

#[test]
fn twenty_calls_of_sync_a_second_all_succeed_within_a_second() {
    simulate(async |mut world| {
        let server = Machine::new(&mut world);
        server.set_distance(seconds(0.03));
        let keeper = server.found().await;
        let handler = &world.peer().await.meet(&keeper).await;
        sleep(seconds(5.0)).await;
        let request = |number: u32| async move {
            sleep(seconds(0.05) * number).await;
            handler.publish(numbered(number..number + 1, 4)).await;
            millis(async { assert!(sync(handler).await) }).await
        };
        assert_within(join_all((0..100).map(request)).await.into_iter().max().unwrap(), 0..1000);
    });
}

#[test]
fn a_sync_that_is_given_up_leaves_the_report_of_a_loss_to_the_next_one() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let author = world.peer().await.meet(&keeper).await;
        author.publish(numbered(0..1, LARGE)).await;
        // No member is there for this topic, so the call times out.
        let lonely = author.peer.join(&Ticket::random()).await;
        assert!(!sync(&author).await);
        lonely.close(false).await;
        assert_eq!([try_sync(&author).await, try_sync(&author).await], [Err(dtt_core::ErrorKind::Lost), Ok(true)]);
    });
}

#[test]
fn a_member_does_not_leave_with_the_only_copy_of_a_value() {
    simulate(async |mut world| {
        let (machines, [owner, writer]) = team(&mut world, &[Role::Writer]).await;
        machines[1].set_rate(2000);
        set(&writer, "report", vec![b'x'; 60_000]).await.unwrap();
        assert_eq!(remove(&writer, &writer).await.unwrap_err().kind(), ErrorKind::Timeout);
        machines[1].set_rate(1_000_000);
        remove(&writer, &writer).await.unwrap();
        assert_eq!(local(&owner), "report=xxxxxxxx");
    });
}

#[test]
fn a_write_that_the_keeper_has_no_room_for_says_so() {
    simulate(async |mut world| {
        let keeper =
            world.peer().await.join_with(&Ticket::random(), with_options("log.path=/log,values.size=1KiB")).await;
        let writer = world.peer().await.meet(&keeper).await;
        let error = set_with(&writer, "large", vec![0; 3000], stores(1)).await.unwrap_err();
        assert!(error.kind() == ErrorKind::Timeout && error.to_string().contains("values.size"), "{error}");
    });
}

#[test]
fn an_outbox_beside_a_dashboard_waits_for_a_keeper_that_it_knows_or_has_in_its_ticket() {
    simulate(async |mut world| {
        for has_met_keeper in [true, false] {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            let ticket = keeper.invitation();
            machine.set_cut_off(!has_met_keeper);
            let sensor = world.peer().await.join_with(&ticket, with_options(OUTBOX)).await;
            sleep(seconds(10.0)).await;
            keeper.exit().await;
            machine.set_cut_off(false);

            sensor.publish(numbered(0..5, 4)).await;
            sleep(seconds(10.0)).await;
            let _dashboard = world.peer().await.meet(&sensor).await;
            assert_eq!(report(&sensor).await, (SyncOutcome::TimedOut, false));

            let _keeper = restart(&machine, &ticket, with_log()).await;
            assert_eq!(report(&sensor).await, (SyncOutcome::Complete, true));
            assert_eq!(machine.durable(&ticket).await, [0, 1, 2, 3, 4]);
        }
    });
}

#[test]
fn an_outbox_reports_what_its_only_keeper_declines() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let sensor = world.peer().await.meet_with(&keeper, with_options(OUTBOX)).await;
        sensor.publish(numbered(0..1, LARGE)).await;
        assert_eq!(report(&sensor).await.0, SyncOutcome::MessagesLost);
    });
}
