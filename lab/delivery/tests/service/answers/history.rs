//! `HistoryEnd` comes when the history is complete, and not when a timer has run out.

use super::*;

/// The first history is slow to list, and the second one is slow to fetch.
#[test]
fn a_history_is_complete_on_a_slow_link() {
    simulate(async |mut world| {
        for (count, size, rate) in [(60, 4, 2000), (30, 3000, 16_000)] {
            let machine = Machine::new(&mut world);
            let keeper = keeper_of_sessions(&machine, 0..count, size).await;
            machine.set_rate(rate);
            for options in ["delivery.history=1000", "delivery.history_age=1h", "log.path=/log"] {
                let reader = world.peer().await.join_with(&keeper.invitation(), with_options(options)).await;
                let has_log = options.starts_with("log");
                let mut events = if has_log { reader.subscribe_after(0).await } else { reader.topic.subscribe() };
                let history = History::read(&mut events).await;
                assert_eq!(history.counts(), (count as usize, 0, 0), "{options} at {rate} bytes a second");
                reader.exit().await;
            }
        }
    });
}

/// The reader's other neighbor has joined late, and has none of the messages.
#[test]
fn a_keeper_that_goes_away_in_the_middle_leaves_a_report() {
    simulate(async |mut world| {
        for (is_killed, after) in [(false, 0.5), (true, 0.5), (false, 3.0), (true, 6.0)] {
            let machine = Machine::new(&mut world);
            let keeper = keeper_of_sessions(&machine, 0..40, 1000).await;
            sleep(seconds(5.0)).await;
            let other = world.peer().await.meet(&keeper).await;
            sleep(seconds(2.0)).await;
            machine.set_rate(4000);
            let ticket = keeper.ticket().with_nodes([keeper.peer.node.addr(), other.peer.node.addr()]).unwrap();
            let reader = world.peer().await.join_with(&ticket, with_log()).await;
            let mut events = reader.subscribe_after(0).await;
            sleep(seconds(after)).await;
            if is_killed {
                keeper.kill()
            } else {
                keeper.exit().await
            }
            let (got, missed, lagged) = History::read(&mut events).await.counts();
            assert!(got < 40, "the keeper goes away too late");
            assert!(lagged > 0 || got + missed as usize == 40, "killed: {is_killed}, {after} s: {got} and {missed}");
            [other, reader].iter().for_each(Member::kill);
        }
    });
}

#[test]
fn another_keeper_completes_the_history_of_one_that_goes_away() {
    simulate(async |mut world| {
        let first = keeper_of_sessions(&Machine::new(&mut world), 0..30, 1000).await;
        let second = Machine::new(&mut world).meet(&first).await;
        assert!(sync(&second).await);
        let machine = Machine::new(&mut world);
        machine.set_rate(8000);
        let reader = machine.meet(&first).await;
        let mut events = reader.subscribe_after(0).await;
        sleep(seconds(2.0)).await;
        first.kill();
        assert_eq!(History::read(&mut events).await.counts(), (30, 0, 0));
    });
}

#[test]
fn a_history_does_not_end_while_its_node_is_alone() {
    simulate(async |mut world| {
        let reader = Machine::new(&mut world).found().await;
        let mut events = reader.subscribe_after(0).await;
        assert!(timeout(LONG, History::read(&mut events)).await.is_err());
        let _other = world.peer().await.meet(&reader).await;
        assert_eq!(History::read(&mut events).await.counts(), (0, 0, 0));
    });
}
