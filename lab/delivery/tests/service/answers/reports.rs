//! Each loss is reported, and each report names a loss.

use super::*;

const SMALL_KEEPER: &str = "log.path=/log,log.size=32KiB";

#[test]
fn what_the_keeper_has_trimmed_while_a_reader_was_away_is_reported() {
    simulate(async |mut world| {
        for has_one_key in [true, false] {
            let [server, laptop, cron] = [(); 3].map(|()| Machine::new(&mut world));
            let ticket = Ticket::random();
            let keeper = restart(&server, &ticket, with_options(SMALL_KEEPER)).await;
            run_job(cron.start().await, &keeper, 0, 3000).await;
            let reader = laptop.meet(&keeper).await;
            let first = History::read(&mut reader.subscribe_after(0).await).await;
            assert_eq!(first.counts(), (1, 0, 0));
            reader.exit().await;
            for number in 1..=20 {
                let peer = if has_one_key { cron.start().await } else { world.peer().await };
                run_job(peer, &keeper, number, 3000).await;
            }
            // The restart empties its cache.
            keeper.exit().await;
            let keeper = restart(&server, &ticket, with_options(SMALL_KEEPER)).await;
            sleep(seconds(60.0)).await;
            let reader = laptop.meet(&keeper).await;
            let (got, missed, lagged) = History::read(&mut reader.subscribe_after(first.cursor).await).await.counts();
            assert!((1..20).contains(&got), "the keeper has trimmed some, and has {got}");
            assert_eq!((got + missed as usize, lagged), (20, 0), "one key: {has_one_key}");
            reader.exit().await;

            let newcomer = Machine::new(&mut world).meet(&keeper).await;
            let history = History::read(&mut newcomer.subscribe_after(0).await).await;
            // Trimming spares some quiet authors, and the first job may be one of them.
            let is_first = |event: &dtt_core::Event| matches!(event, dtt_core::Event::Received(it) if number(it) == 0);
            let kept = got + usize::from(keeper.stored_after(0).await.iter().any(is_first));
            assert_eq!(history.counts(), (kept, 0, 0), "a new log is not owed what was trimmed before its first join");
        }
    });
}

#[test]
fn what_a_reader_has_had_is_not_reported_when_the_keeper_trims_it() {
    simulate(async |mut world| {
        let (server, laptop, ticket) = (Machine::new(&mut world), Machine::new(&mut world), Ticket::random());
        let keeper = restart(&server, &ticket, with_options(SMALL_KEEPER)).await;
        let reader = restart(&laptop, &keeper.invitation(), with_options(SMALL_KEEPER)).await;
        let (mut events, mut cursor) = (reader.subscribe_after(0).await, 0);
        for number in 0..20 {
            run_job(world.peer().await, &keeper, number, 3000).await;
            cursor = receives(&mut events, number..number + 1).await.cursor.unwrap();
        }
        reader.exit().await;
        let reader = restart(&laptop, &keeper.invitation(), with_options(SMALL_KEEPER)).await;
        receives_no_more(&mut reader.subscribe_after(cursor).await).await;
    });
}

/// Each job causes two events about neighbors, which wait behind the log's messages.
#[test]
fn a_slow_reader_with_a_cursor_gets_no_lagged() {
    simulate(async |mut world| {
        let options = with_options("log.path=/log,event_capacity=8");
        let reader = world.peer().await.join_with(&Ticket::random(), options).await;
        let mut events = reader.subscribe_after(0).await;
        reader.publish(numbered(0..30, 4)).await;
        for number in 30..42 {
            run_job(world.peer().await, &reader, number, 4).await;
        }
        receives(&mut events, 0..42).await;
        receives_no_more(&mut events).await;
    });
}

#[test]
fn another_log_that_a_reader_has_met_hides_nothing_that_the_keeper_has_trimmed() {
    simulate(async |mut world| {
        let [server, laptop, other] = [(); 3].map(|()| Machine::new(&mut world));
        let ticket = Ticket::random();
        let keeper = restart(&server, &ticket, with_options(SMALL_KEEPER)).await;
        let reader = laptop.meet(&keeper).await;
        History::read(&mut reader.subscribe_after(0).await).await;
        reader.exit().await;
        for number in 0..20 {
            run_job(world.peer().await, &keeper, number, 3000).await;
        }
        keeper.exit().await;
        sleep(seconds(900.0)).await;

        let empty = restart(&other, &ticket, with_log()).await;
        let reader = laptop.meet(&empty).await;
        assert_eq!(History::read(&mut reader.subscribe_after(0).await).await.counts(), (0, 0, 0));
        tokio::join!(reader.exit(), empty.exit());

        let keeper = restart(&server, &ticket, with_options(SMALL_KEEPER)).await;
        let reader = laptop.meet(&keeper).await;
        let (got, missed, lagged) = History::read(&mut reader.subscribe_after(0).await).await.counts();
        assert!(got < 20, "the keeper has trimmed some");
        assert_eq!((got + missed as usize, lagged), (20, 0));
    });
}

#[test]
fn a_restart_during_a_download_reports_nothing_that_the_keeper_holds() {
    simulate(async |mut world| {
        for is_ordered_afterward in [false, true] {
            let [server, laptop] = [(); 2].map(|()| Machine::new(&mut world));
            let options = |in_order| with_options(&format!("log.path=/log,delivery.in_order={in_order}"));
            let keeper = server.found().await;
            let reader = laptop.start().await.meet_with(&keeper, options(false)).await;
            assert!(sync(&reader).await);
            laptop.set_rate(100_000);
            keeper.publish([numbered(0..1, 1_000_000), numbered(1..2, 4)].concat()).await;
            receives(&mut reader.subscribe_after(0).await, 1..2).await;
            reader.exit().await;
            let reader = restart(&laptop, &keeper.invitation(), options(is_ordered_afterward)).await;
            assert_eq!(History::read(&mut reader.subscribe_after(0).await).await.counts(), (2, 0, 0));
        }
    });
}
