//! An outbox is killed while it uploads an old backlog.

use dtt_core::{Event, Events, Ticket};
use tokio::time::{sleep, timeout};

use super::found_without_dht;
use crate::{script::*, world::*};

const COUNT: u32 = 40;

/// A keeper and a reader with a log, after the outbox has been killed in the middle of its upload.
struct Site {
    keeper: Member,
    reader: Member,
    /// Of the keeper and of the reader.
    events: [Events; 2],
    device: Machine,
}

#[derive(Debug, Clone, Copy)]
struct Backlog {
    size: usize,
    runs: u32,
    has_lasting_key: bool,
}

const PHOTOS: Backlog = Backlog { size: 50_000, runs: 1, has_lasting_key: true };

async fn store_offline(device: &mut Machine, ticket: &Ticket, backlog: Backlog) {
    let per_run = COUNT / backlog.runs;
    for first in (0..backlog.runs).map(|run| run * per_run) {
        let run = device.start().await.join_with(ticket, with_options(OUTBOX)).await;
        run.publish(numbered(first..first + per_run, backlog.size)).await;
        run.exit().await;
    }
    if !backlog.has_lasting_key {
        device.replace_key();
    }
}

async fn interrupt_upload(world: &mut World, backlog: Backlog) -> Site {
    let (_, keeper) = found_without_dht(world).await;
    let reader = Machine::new(world).meet(&keeper).await;
    let events = [keeper.subscribe_after(0).await, reader.subscribe_after(0).await];

    let mut device = Machine::new(world);
    device.set_cut_off(true);
    store_offline(&mut device, &keeper.ticket(), backlog).await;
    sleep(seconds(600.0)).await;
    device.set_cut_off(false);

    // The upload would take 20 s.
    device.set_rate(backlog.size as u32 * COUNT / 20);
    let outbox = device.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
    while keeper.stored_after(0).await.len() < 4 {
        sleep(seconds(0.5)).await;
    }
    outbox.kill();
    assert!(keeper.stored_after(0).await.len() < COUNT as usize / 2, "the upload was under way");
    Site { keeper, reader, events, device }
}

#[test]
fn nobody_is_told_of_a_loss_if_the_outbox_is_back_within_two_minutes() {
    simulate(async |mut world| {
        let readings = Backlog { size: 3000, ..PHOTOS };
        let short_runs = Backlog { runs: COUNT, ..readings };
        for backlog in [PHOTOS, readings, short_runs, Backlog { has_lasting_key: false, ..readings }] {
            println!("{backlog:?}");
            let site = interrupt_upload(&mut world, backlog).await;
            sleep(seconds(100.0)).await;
            let outbox = site.device.start().await.meet_with(&site.keeper, with_options(OUTBOX)).await;

            for mut events in site.events {
                receives(&mut events, 0..COUNT).await;
            }
            for member in [site.keeper, site.reader, outbox] {
                assert_eq!(member.topic.stats().missed, 0);
                member.kill();
            }
        }
    });
}

#[test]
fn a_reader_that_starts_after_the_interruption_waits_as_the_keeper_does() {
    simulate(async |mut world| {
        let site = interrupt_upload(&mut world, PHOTOS).await;
        sleep(seconds(30.0)).await;
        let newcomer = Machine::new(&mut world).meet(&site.keeper).await;
        let mut events = newcomer.subscribe_after(0).await;
        sleep(seconds(60.0)).await;

        let _outbox = site.device.start().await.meet_with(&site.keeper, with_options(OUTBOX)).await;
        receives(&mut events, 0..COUNT).await;
    });
}

/// The keeper waits for the runs that it has only heard of, but a new log is owed no report of those.
#[test]
fn the_sync_of_a_new_reader_does_not_wait_for_runs_of_which_the_keeper_has_nothing() {
    simulate(async |mut world| {
        let site = interrupt_upload(&mut world, Backlog { size: 3000, runs: COUNT, has_lasting_key: true }).await;
        sleep(seconds(10.0)).await;
        let _dashboard = world.peer().await.meet(&site.keeper).await;
        let newcomer = Machine::new(&mut world).meet(&site.keeper).await;
        assert_within(millis(sync(&newcomer)).await, 0..15_000);
    });
}

#[test]
fn after_a_longer_absence_the_messages_count_as_missed_only_until_they_come() {
    simulate(async |mut world| {
        let Site { keeper, reader, events: [mut events, _], device } = interrupt_upload(&mut world, PHOTOS).await;
        let report = async { while !matches!(next_delivery(&mut events).await, Event::Missed { .. }) {} };
        timeout(seconds(160.0), report).await.expect("the wait ends");
        sleep(seconds(20.0)).await;
        let missed = || [&keeper, &reader].map(|member| member.topic.stats().missed);
        assert!(missed().iter().all(|count| *count >= u64::from(COUNT / 2)), "{:?}", missed());

        let _outbox = device.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
        sleep(seconds(60.0)).await;
        assert_eq!(missed(), [0, 0]);
    });
}
