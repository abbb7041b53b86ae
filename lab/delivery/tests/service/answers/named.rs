//! `delivery.keepers` says whose receipts `sync` needs, and holds up no write.

use super::*;
use crate::{machine::lock, values::set};

#[test]
fn sync_waits_for_the_named_keeper_although_another_has_confirmed() {
    simulate(async |mut world| {
        for role in ["", JOB] {
            let machine = Machine::new(&mut world);
            let server = machine.found().await;
            let laptop = Machine::new(&mut world).meet(&server).await;
            let options = format!("delivery.keepers={},{role}", machine.id());
            let author = world.peer().await.meet_with(&laptop, with_options(options.trim_end_matches(','))).await;
            set(&author, "door", "open").await.unwrap();
            sleep(seconds(10.0)).await;
            lock(&machine.disk).is_slow = true;
            author.publish(numbered(0..1, 4)).await;
            assert_eq!(report(&author).await, (SyncOutcome::Complete, true));
            assert_eq!(machine.durable(&server.ticket()).await, [0], "{role}");
            set(&author, "door", "locked").await.unwrap();
            assert!(sync(&author).await);
            server.kill();
            lock(&machine.disk).lose_power();
            machine.set_cut_off(true);
            let server = restart(&machine, &laptop.ticket(), with_log()).await;
            assert_eq!(server.topic.get("door").unwrap().unwrap().content.unwrap(), "locked", "{role}");
        }
    });
}

#[test]
fn a_named_keeper_that_is_offline_holds_up_only_sync() {
    simulate(async |mut world| {
        let options = format!("delivery.keepers={}", Machine::new(&mut world).id());
        let laptop = Machine::new(&mut world).found().await;
        let author = world.peer().await.meet_with(&laptop, with_options(&options)).await;
        set(&author, "door", "open").await.unwrap();
        assert_eq!(confirm(&author, post(&author, "open").await, 1).await, Ok(()));
        assert_eq!(report(&author).await, (SyncOutcome::TimedOut, true));
    });
}
