//! A watch tells the values from before its node has caught up from later changes.

use dtt_core::ValueWatch;

use super::{
    newcomers::{distant_keeper, start_together},
    *,
};
use crate::values::{set, values};

async fn watch(member: &Member) -> ValueWatch {
    member.call(|topic| async move { topic.watch("#").unwrap() }).await
}

async fn is_next_replayed(watch: &ValueWatch) -> bool {
    timeout(LONG, watch.next()).await.expect("a value comes").unwrap().replayed
}

#[test]
fn newcomers_that_meet_first_get_old_values_as_replayed() {
    simulate(async |mut world| {
        for options in ["delivery.publish_only=false", JOB] {
            let (machine, keeper) = distant_keeper(&mut world).await;
            machine.network.disturb_dht();
            let [one, other] = start_together(&mut world, &keeper.invitation(), options).await;
            let watches = [watch(&one).await, watch(&other).await];
            for watch in &watches {
                assert!(is_next_replayed(watch).await, "{options}");
            }
            values(&one).await.unwrap();
            // It is too large to be pushed.
            keeper.call(|topic| async move { topic.set("picture", vec![0; LARGE]).await.unwrap() }).await;
            assert!(!is_next_replayed(&watches[0]).await, "{options}");
        }
    });
}

#[test]
fn a_watcher_that_has_been_alone_gets_its_first_neighbors_table_as_replayed_and_changes_after_an_outage_as_new() {
    simulate(async |mut world| {
        let watcher = world.peer().await.join(&Ticket::random()).await;
        let watch = watch(&watcher).await;
        sleep(seconds(30.0)).await;
        let machine = Machine::new(&mut world);
        for (content, is_replayed) in [("open", true), ("locked", false)] {
            let writer = restart(&machine, &watcher.invitation(), with_log()).await;
            set(&writer, "door", content).await.unwrap();
            assert_eq!(is_next_replayed(&watch).await, is_replayed);
            values(&watcher).await.unwrap();
            writer.exit().await;
        }
    });
}

#[test]
fn an_old_command_is_replayed_whomever_a_door_meets_before_its_keeper() {
    simulate(async |mut world| {
        const FILTERED: &str = "delivery.publish_only=true,values.keys=door";
        const MEMBER: &str = "delivery.publish_only=false";
        let cases = [(FILTERED, JOB), (JOB, JOB), (MEMBER, JOB), (FILTERED, MEMBER), (FILTERED, "log.path=/log")];

        for (own, other) in cases {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            let ticket = keeper.invitation();
            set(&keeper, "door", "open").await.unwrap();
            keeper.exit().await;

            let _other = world.peer().await.join_with(&ticket, with_options(other)).await;
            // Among leaves, the flag needs no clock.
            let clock_offset = if own != MEMBER && other == JOB { -60 } else { 0 };
            let door = world.peer_with(dtt_core::generate_secret_key(), clock_offset).await;
            let door = door.join_with(&ticket, with_options(own)).await;
            let watch = watch(&door).await;
            door.topic.joined().await.unwrap();
            assert_eq!(values(&door).await.is_err(), (own, other) == (FILTERED, JOB), "{own} beside {other}");

            let keeper = restart(&machine, &ticket, with_log()).await;
            assert!(is_next_replayed(&watch).await, "{own} beside {other}");

            sleep(seconds(90.0)).await;
            set(&keeper, "door", vec![0; LARGE]).await.unwrap();
            assert!(!is_next_replayed(&watch).await, "{own} beside {other}");
        }
    });
}

#[test]
fn an_old_command_is_replayed_if_the_ticket_names_nobody_and_only_a_leaf_has_answered() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let ticket = keeper.ticket();
        set(&keeper, "door", "open").await.unwrap();
        keeper.exit().await;

        let other = world.peer().await.join_with(&ticket, with_options(JOB)).await;
        let door = world.peer().await.meet_with(&other, with_options(JOB)).await;
        let watch = watch(&door).await;
        values(&door).await.unwrap();

        let _keeper = restart(&machine, &door.invitation(), with_log()).await;
        assert!(is_next_replayed(&watch).await);
    });
}

#[test]
fn a_stale_ticket_does_not_make_a_new_value_replayed() {
    simulate(async |mut world| {
        for options in ["delivery.publish_only=false", JOB] {
            let founder = world.peer().await.join(&Ticket::random()).await;
            let ticket = founder.invitation();
            founder.exit().await;

            let writer = world.peer().await.join_with(&ticket, with_options(options)).await;
            let watcher = world.peer().await.join_with(&ticket, with_options(options)).await;
            let watch = watch(&watcher).await;
            values(&watcher).await.unwrap();

            set(&writer, "picture", vec![0; LARGE]).await.unwrap();
            assert!(!is_next_replayed(&watch).await, "{options}");
        }
    });
}

#[test]
fn a_write_that_is_in_transit_at_the_join_is_a_change_unless_it_has_to_be_fetched() {
    simulate(async |mut world| {
        for (size, is_replayed) in [(100, false), (LARGE, true)] {
            let machine = Machine::new(&mut world);
            machine.set_distance(seconds(0.5));
            let writer = machine.found().await;
            let hub = world.peer().await.meet(&writer).await;
            sleep(seconds(10.0)).await;

            writer.call(move |topic| async move { topic.set("door", vec![0; size]).await.unwrap() }).await;

            let newcomer = world.peer().await.meet(&hub).await;
            assert_eq!(is_next_replayed(&watch(&newcomer).await).await, is_replayed, "{size} bytes");
        }
    });
}
