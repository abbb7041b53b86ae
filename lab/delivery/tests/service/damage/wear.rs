//! Disks that cannot read a sector, lose a write, fail for a while, or refuse a write.

use dtt_core::{Role, SyncOutcome, Ticket, generate_secret_key, simulation::pages::first_key};

use super::*;
use crate::machine::disk::Outage;

fn make_unreadable(machine: &Machine, page: usize) {
    lock(&machine.disk).make_unreadable("/log".as_ref(), page);
}

fn make_stale(machine: &Machine, page: usize) {
    lock(&machine.disk).make_stale("/log".as_ref(), page..page + PAGE);
}

/// Zeroes a table's only leaf. A rebuild finds values in freed pages too, so those go as well.
fn lose_first_row(machine: &Machine, table: &str) {
    let file = file(machine);
    let leaf = pages_of(machine, table)[0];
    let key = first_key(&file[leaf..]).unwrap();
    zero(machine, leaf);

    for (number, page) in file.chunks(PAGE).enumerate() {
        if table == "records" && page.windows(key.len()).any(|window| window == key) {
            zero(machine, number * PAGE);
        }
    }
}

fn rebuilds(machine: &Machine) -> usize {
    lock(&machine.disk).rebuilds.len()
}

async fn alone(machine: &Machine, ticket: &Ticket) -> Member {
    let member = machine.start().await.join_with(ticket, with_log()).await;
    sleep(seconds(5.0)).await;
    member
}

/// A closed log, whose messages no other member has.
async fn only_copy(world: &mut World) -> (Machine, Ticket) {
    let machine = Machine::new(world);
    let ticket = Ticket::random();
    let keeper = alone(&machine, &ticket).await;
    keeper.publish(numbered(0..COUNT, 900)).await;
    keeper.exit().await;

    sleep(seconds(600.0)).await;
    (machine, ticket)
}

#[test]
fn after_any_page_is_unreadable_a_log_gets_all_messages_again_or_is_refused_and_left_alone() {
    simulate(async |world| damage_each_page(world, make_unreadable).await);
}

#[test]
fn a_stale_page_of_values_is_reported_and_a_member_brings_them_back() {
    simulate(async |mut world| {
        let (first, machine, second) = two_keepers(&mut world).await;
        second.exit().await;
        make_stale(&machine, pages_of(&machine, "records")[0]);

        let second = machine.meet(&first).await;
        assert_eq!((second.topic.stats().stored_damaged, rebuilds(&machine)), (1, 1));
        assert!(sync(&second).await);
        assert_eq!(local(&second), "key=value");
    });
}

#[test]
fn a_cursor_gets_a_report_for_an_unreadable_sector_and_all_other_messages() {
    simulate(async |mut world| {
        let (machine, ticket) = only_copy(&mut world).await;
        make_unreadable(&machine, pages_of(&machine, "entries")[3] + 1000);

        let keeper = alone(&machine, &ticket).await;
        write(&keeper).await.unwrap();
        let mut events = keeper.subscribe_after(0).await;
        let mut missed = 0;
        for expected in 0..=COUNT {
            match next_delivery(&mut events).await {
                Event::Received(message) => assert_eq!(number(&message), expected),
                Event::Missed { count: 1, .. } => missed += 1,
                other => panic!("{other:?}"),
            }
        }

        assert!((1..=4).contains(&missed), "{missed}");
        assert_eq!((keeper.topic.stats().stored_damaged, rebuilds(&machine)), (missed, 1));
    });
}

#[test]
fn a_passing_error_or_a_disk_that_is_gone_causes_no_rebuild_and_no_loss() {
    simulate(async |mut world| {
        let (machine, ticket) = only_copy(&mut world).await;

        for outage in [1, 5, 6, 7, 12, 30, usize::MAX].map(Outage::Reads).into_iter().chain([Outage::Gone]) {
            let keeper = alone(&machine, &ticket).await;
            lock(&machine.disk).outage = Some(outage);
            let mut events = keeper.subscribe_after(0).await;
            sleep(seconds(10.0)).await;
            lock(&machine.disk).outage = None;

            println!("{outage:?}");
            receives(&mut events, 0..COUNT).await;
            sleep(seconds(5.0)).await;
            let stats = keeper.topic.stats();
            assert_eq!((rebuilds(&machine), stats.stored_damaged, stats.store_failing), (0, 0, 0));
            keeper.exit().await;
        }
    });
}

#[test]
fn a_page_counts_as_lost_only_if_it_is_unreadable_for_more_than_5_s() {
    simulate(async |mut world| {
        let (machine, ticket) = only_copy(&mut world).await;

        for (time, is_lost) in [(0.2, false), (5.0, false), (5.1, true)] {
            let page = pages_of(&machine, "entries")[3] as u64;
            let keeper = alone(&machine, &ticket).await;
            lock(&machine.disk).outage = Some(Outage::Byte(page, seconds(time)));
            let has_all = stored(&keeper).await.len() as u32 == COUNT;
            lock(&machine.disk).outage = None;

            assert_eq!((has_all, rebuilds(&machine) > 0), (!is_lost, is_lost), "{time}");
            keeper.exit().await;
        }
    });
}

#[test]
fn beside_a_bad_sector_another_page_also_counts_as_lost_only_after_5_s() {
    simulate(async |mut world| {
        // The node waits for the bad sector during the first 5 s of each outage, and reads the other page only afterward.
        for (time, is_lost) in [(5.2, false), (10.0, false), (10.1, true)] {
            let (machine, ticket) = only_copy(&mut world).await;
            let pages = pages_of(&machine, "entries");
            let keeper = alone(&machine, &ticket).await;
            make_unreadable(&machine, pages[1]);
            lock(&machine.disk).outage = Some(Outage::Byte(pages[4] as u64, seconds(time)));
            let missing = COUNT - stored(&keeper).await.len() as u32;
            lock(&machine.disk).outage = None;

            // A page holds up to four of these messages.
            let expected = if is_lost { 5..=8 } else { 1..=4 };
            assert!(expected.contains(&missing), "{missing} messages are missing after {time} s");
            keeper.exit().await;
        }
    });
}

#[test]
fn a_join_after_a_kill_waits_for_a_side_file_that_is_unreadable_for_a_moment() {
    simulate(async |mut world| {
        let (machine, ticket) = only_copy(&mut world).await;
        let keeper = alone(&machine, &ticket).await;
        for number in COUNT..COUNT + 3 {
            keeper.publish(numbered(number..number + 1, 500)).await;
            sleep(seconds(1.0)).await;
        }
        keeper.kill();

        lock(&machine.disk).outage = Some(Outage::Byte(2000, seconds(0.2)));
        let keeper = alone(&machine, &ticket).await;
        assert_eq!((stored(&keeper).await.len() as u32, keeper.topic.stats().stored_damaged), (COUNT + 3, 0));
    });
}

#[test]
fn damage_before_the_first_message_or_value_is_no_loss() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let server = Machine::new(&mut world);
        let ticket = Ticket::managed(machine.id());
        let owner = machine.start().await.join_with(&ticket, with_options(OUTBOX)).await;
        let id = server.id();
        owner.call(move |topic| async move { topic.grant(&[id], Role::Writer).await }).await.unwrap();
        owner.exit().await;
        zero(&machine, pages_of(&machine, "records")[0]);

        let owner = machine.start().await.join_with(&ticket, with_options(OUTBOX)).await;
        let _keeper = server.meet(&owner).await;
        assert_eq!((sync_outcome(&owner).await, rebuilds(&machine)), (SyncOutcome::Complete, 1));
    });
}

#[test]
fn an_unreadable_end_of_a_redo_log_is_reported() {
    simulate(async |mut world| {
        let (machine, ticket) = only_copy(&mut world).await;
        let keeper = alone(&machine, &ticket).await;
        for number in COUNT..COUNT + 3 {
            keeper.publish(numbered(number..number + 1, 5000)).await;
            sleep(seconds(1.0)).await;
        }
        keeper.kill();

        let end = lock(&machine.disk).read("/log-wal".as_ref()).unwrap().len();
        lock(&machine.disk).make_unreadable("/log-wal".as_ref(), end - 1);

        let keeper = alone(&machine, &ticket).await;
        assert_eq!((stored(&keeper).await.len() as u32, keeper.topic.stats().stored_damaged), (COUNT + 2, 1));
        write(&keeper).await.unwrap();
    });
}

#[test]
fn one_sync_reports_what_damage_has_taken_before_it_was_confirmed() {
    simulate(async |mut world| {
        for table in ["records", "sessions"] {
            for is_confirmed in [false, true] {
                let keeper = Machine::new(&mut world).found().await;
                let machine = Machine::new(&mut world);
                machine.set_cut_off(!is_confirmed);
                let device = alone(&machine, &keeper.invitation()).await;
                set(&device, "key", "value").await.unwrap();
                post(&device, "message").await;
                assert_eq!(sync(&device).await, is_confirmed);
                device.exit().await;

                lose_first_row(&machine, table);
                let device = alone(&machine, &keeper.invitation()).await;
                assert_eq!((device.topic.stats().stored_damaged, rebuilds(&machine)), (1, 1), "{table}");
                device.exit().await;

                machine.set_cut_off(false);
                let device = machine.meet(&keeper).await;
                let expected = if is_confirmed { SyncOutcome::Complete } else { SyncOutcome::MessagesLost };
                assert_eq!(sync_outcome(&device).await, expected, "{table}");
                device.exit().await;

                let device = machine.meet(&keeper).await;
                assert_eq!(sync_outcome(&device).await, SyncOutcome::Complete, "{table}");
                device.exit().await;
                keeper.exit().await;
            }
        }
    });
}

#[test]
fn a_running_owner_restores_its_access_list_from_memory() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let ticket = Ticket::managed(machine.id());
        let owner = alone(&machine, &ticket).await;
        owner
            .call(|topic| async move { topic.grant(&[generate_secret_key().public()], Role::Writer).await })
            .await
            .unwrap();
        owner.publish(numbered(0..COUNT, 900)).await;
        let list = owner.topic.access().unwrap();
        owner.exit().await;
        sleep(seconds(600.0)).await;

        let owner = alone(&machine, &ticket).await;
        for (table, page) in [("records", 0), ("copies", 0), ("entries", 3)] {
            make_unreadable(&machine, pages_of(&machine, table)[page]);
        }
        stored(&owner).await;
        assert_eq!(rebuilds(&machine), 1);
        owner.kill();

        let owner = alone(&machine, &ticket).await;
        assert_eq!(owner.topic.access().unwrap(), list);
        write(&owner).await.unwrap();
    });
}

#[test]
fn each_kind_of_refused_write_sets_store_failing_until_the_disk_has_room() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let owner = alone(&machine, &Ticket::managed(machine.id())).await;

        for kind in ["message", "value", "list"] {
            lock(&machine.disk).is_full = true;
            lock(&machine.disk).is_copy_on_write = kind == "list";
            let grant = |topic: dtt_core::Topic| async move {
                topic.grant(&[generate_secret_key().public()], Role::Writer).await
            };
            let written = match kind {
                "message" => write(&owner).await,
                "value" => set(&owner, "key", "value").await,
                _ => owner.call(grant).await,
            };
            assert_eq!(written.unwrap_err().kind(), ErrorKind::System, "{kind}");

            for _ in 0..10 {
                assert_eq!(owner.topic.stats().store_failing, 1, "{kind}");
                sleep(seconds(0.7)).await;
            }

            lock(&machine.disk).is_full = false;
            sleep(seconds(2.0)).await;
            assert_eq!(owner.topic.stats().store_failing, 0, "{kind}");
        }
    });
}

#[test]
fn an_outbox_without_its_index_sends_what_it_holds_and_reports_only_what_it_had_trimmed() {
    simulate(async |mut world| {
        for (size, expected) in [("1MB", SyncOutcome::Complete), ("20kB", SyncOutcome::MessagesLost)] {
            let ticket = Ticket::random();
            let options = || with_options(&format!("{OUTBOX},log.size={size}"));
            let mut device = Machine::new(&mut world);
            for run in 0..3 {
                let offline = device.start().await.join_with(&ticket, options()).await;
                offline.publish(numbered(3 * run..3 * run + 3, 3000)).await;
                offline.exit().await;
                device.replace_key();
            }
            let held = device.durable(&ticket).await;
            lose_first_row(&device, "sessions");

            let server = Machine::new(&mut world);
            let keeper = alone(&server, &ticket).await;
            let sensor = device.start().await.meet_with(&keeper, options()).await;
            assert_eq!(sync_outcome(&sensor).await, expected);
            let mut stored = server.durable(&ticket).await;
            stored.sort_unstable();
            assert_eq!(stored, held);
        }
    });
}
