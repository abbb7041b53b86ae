//! A device pays only for its own data.

use tokio::time::sleep;

use super::{found_without_dht, healing::ticket_of, introduce};
use crate::{
    machine::lock,
    script::*,
    values::{local, set, values},
    world::*,
};

/// An outbox without a lasting key offers each earlier run, in about so many bytes.
const OFFER_BYTES: usize = 80;

#[test]
fn a_run_costs_more_after_many_earlier_ones_only_without_a_lasting_key() {
    simulate(async |mut world| {
        for has_lasting_key in [true, false] {
            let (_, keeper) = found_without_dht(&mut world).await;
            let mut device = Machine::new(&mut world);
            let mut costs = Vec::new();
            for number in 0..30 {
                let before = device.network.traffic().replication;
                let run = device.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
                run.publish(numbered(number..number + 1, 4)).await;
                assert!(sync(&run).await);
                run.exit().await;
                costs.push(device.network.traffic().replication - before);

                if !has_lasting_key {
                    device.replace_key();
                }
            }
            let offers = if has_lasting_key { 0 } else { 27 * OFFER_BYTES };
            assert!(costs[29] < costs[2] + offers + 300, "{has_lasting_key}: {costs:?}");
        }
    });
}

#[test]
fn a_run_with_a_new_key_and_without_sync_pays_only_for_its_offers() {
    simulate(async |mut world| {
        for names_keeper in [true, false] {
            let (_, keeper) = found_without_dht(&mut world).await;
            let named = if names_keeper { keeper.id().to_string() } else { "none".to_owned() };
            let options = || with_options(&format!("{OUTBOX},delivery.keepers={named}"));

            let mut device = Machine::new(&mut world);
            let mut costs = Vec::new();
            for number in 0..30 {
                let before = device.network.traffic().replication;
                let run = device.start().await.meet_with(&keeper, options()).await;
                sleep(seconds(1.0)).await;
                run.publish(numbered(number..number + 1, 4)).await;
                run.exit().await;
                costs.push(device.network.traffic().replication - before);
                device.replace_key();
            }

            assert!(costs[29] < costs[2] + 27 * OFFER_BYTES, "{names_keeper}: {costs:?}");
            receives(&mut keeper.subscribe_after(0).await, 0..30).await;
        }
    });
}

#[test]
fn an_earlier_run_that_only_another_log_has_confirmed_still_goes_to_the_named_keeper() {
    simulate(async |mut world| {
        let (_, laptop) = found_without_dht(&mut world).await;
        let server = Machine::new(&mut world);
        let options = || with_options(&format!("{OUTBOX},delivery.keepers={}", server.id()));

        let mut device = Machine::new(&mut world);
        for number in 0..3 {
            let run = device.start().await.meet_with(&laptop, options()).await;
            let ids = post_all(&run, numbered(number..number + 1, 4)).await;
            confirm(&run, ids[0], 1).await.unwrap();
            run.exit().await;
            device.replace_key();
        }
        let ticket = laptop.ticket();
        laptop.exit().await;

        let keeper = server.start().await.join_with(&ticket, with_log()).await;
        let _run = device.start().await.meet_with(&keeper, options()).await;
        sleep(seconds(10.0)).await;
        assert_eq!(server.durable(&ticket).await.len(), 3);
    });
}

#[test]
fn an_outbox_with_a_new_key_refills_a_keeper_that_has_lost_its_log() {
    simulate(async |mut world| {
        for names_keeper in [true, false] {
            let (server, mut keeper) = found_without_dht(&mut world).await;
            let ticket = keeper.ticket();
            let named = if names_keeper { keeper.id().to_string() } else { "none".to_owned() };
            let options = || with_options(&format!("{OUTBOX},delivery.keepers={named}"));

            let mut device = Machine::new(&mut world);
            for number in 0..10 {
                if number == 9 {
                    keeper.exit().await;
                    keeper = server.start().await.join_with(&ticket, with_options("log.path=/new")).await;
                    sleep(seconds(10.0)).await;
                }

                let run = device.start().await.meet_with(&keeper, options()).await;
                run.publish(numbered(number..number + 1, 4)).await;
                assert!(sync(&run).await);
                run.exit().await;
                device.replace_key();
            }

            let stored = keeper.stored_after(0).await;
            assert_eq!(stored.iter().filter(|event| matches!(event, dtt_core::Event::Received(_))).count(), 10);
        }
    });
}

#[test]
fn a_backlog_goes_up_at_most_once_for_each_of_three_keepers() {
    simulate(async |mut world| {
        const RATE: u32 = 30_000;
        const SIZE: usize = 3000;

        for (option, stores) in [("", 1), (",values.keys=setting", 1), ("", 3)] {
            let (_, first) = found_without_dht(&mut world).await;
            let second = Machine::new(&mut world).meet(&first).await;
            let third = Machine::new(&mut world).meet(&first).await;
            let device = Machine::new(&mut world);
            let options = || with_options(&format!("{OUTBOX}{option}"));
            for run in 0..10 {
                let offline = device.start().await.join_with(&first.ticket(), options()).await;
                offline.publish(numbered(run * 10..run * 10 + 10, SIZE)).await;
                offline.exit().await;
            }
            sleep(seconds(10.0)).await;

            // The readings take 10 s, and each further copy takes as long again.
            device.set_rate(RATE);
            let sensor = device.start().await.join_with(&ticket_of(&[&first, &second, &third]), options()).await;
            let last = post_all(&sensor, numbered(100..101, 4)).await[0];
            let node = sensor.peer.node.clone();
            let synced = sensor.peer.run(async move { node.sync(seconds(60.0)).await.unwrap() });
            let confirmed =
                sensor.call(move |topic| async move { topic.confirm(last, stores, seconds(60.0)).await.is_ok() });
            let upload = async { assert_eq!(tokio::join!(synced, confirmed), (true, true)) };
            assert_within(millis(upload).await, 10_000..39_000);

            for keeper in [first, second, third] {
                receives(&mut keeper.subscribe_after(0).await, 0..101).await;
            }
        }
    });
}

#[test]
fn a_leaf_asks_another_keeper_only_if_its_host_cannot_store() {
    simulate(async |mut world| {
        for names_keepers in [false, true] {
            let (machine, host) = found_without_dht(&mut world).await;
            let other = Machine::new(&mut world).meet(&host).await;
            sleep(seconds(10.0)).await;
            let named = if names_keepers { format!("{},{}", host.id(), other.id()) } else { "none".to_owned() };
            let options = with_options(&format!("{OUTBOX},delivery.keepers={named}"));
            let sensor = world.peer().await.meet_with(&host, options).await;
            sleep(seconds(30.0)).await;

            let connections = world.cost().1;
            sensor.publish(numbered(0..1, 4)).await;
            set(&sensor, "state", "on").await.unwrap();
            assert!(sync(&sensor).await);
            sleep(seconds(5.0)).await;
            assert_eq!(world.cost().1, connections);

            lock(&machine.disk).is_copy_on_write = true;
            lock(&machine.disk).is_full = true;
            sensor.publish(numbered(1..2, 4)).await;
            assert!(sync(&sensor).await);
            assert_eq!(other.stored_after(0).await.len(), 2);
        }
    });
}

#[test]
fn an_outbox_forwards_from_memory_and_stores_what_its_program_reads_later() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let ticket = keeper.invitation();
        keeper.exit().await;

        let device = Machine::new(&mut world);
        let outbox = device.start().await.join_with(&ticket, with_options(OUTBOX)).await;
        let sensor = world.peer().await.meet_with(&outbox, with_options(JOB)).await;
        let display = world.peer().await.meet_with(&outbox, with_options(JOB)).await;
        let mut shown = display.call(|topic| async move { topic.subscribe() }).await;
        sleep(seconds(10.0)).await;

        let connections = machine.network.traffic().connections;
        sensor.publish([numbered(0..5, 4), numbered(5..6, 200_000)].concat()).await;
        receives(&mut shown, 0..6).await;
        sleep(seconds(5.0)).await;
        assert_eq!(machine.network.traffic().connections, connections);
        assert_eq!(outbox.topic.stats().stored_bytes, 0);

        let mut stored = outbox.subscribe_after(0).await;
        let mut live = outbox.call(|topic| async move { topic.subscribe() }).await;
        sensor.publish(numbered(6..8, 4)).await;
        receives(&mut stored, 0..8).await;
        receives(&mut live, 0..8).await;
        receives(&mut shown, 6..8).await;
    });
}

#[test]
fn a_filtered_leaf_neither_stores_what_it_forwards_nor_lacks_room_for_its_own_keys() {
    simulate(async |mut world| {
        let device = Machine::new(&mut world);
        device.network.disturb_dht();
        let ticket = dtt_core::Ticket::random();
        let options = || with_options(&format!("{OUTBOX},values.keys=setting,values.size=4KiB"));
        let pump = device.start().await.join_with(&ticket, options()).await;
        let sensor = world.peer().await.join_with(&ticket, with_options(OUTBOX)).await;
        let display = world.peer().await.meet_with(&pump, with_options(JOB)).await;
        introduce(&sensor, &pump).await;
        values(&display).await.unwrap();

        for number in 0..6 {
            set(&sensor, &format!("other/{number}"), vec![0; 1000]).await.unwrap();
        }
        sleep(seconds(10.0)).await;
        assert_eq!(display.topic.stats().value_keys, 6);

        set(&sensor, "setting", "6".repeat(1000)).await.unwrap();
        set(&pump, "state", "on").await.unwrap();
        sleep(seconds(10.0)).await;
        pump.exit().await;

        let pump = device.start().await.join_with(&ticket, options()).await;
        assert_eq!(local(&pump), "setting=66666666 state=on");
        assert_eq!(pump.topic.stats().value_keys, 2);
    });
}
