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

#[test]
fn a_history_with_more_sessions_than_the_index_remembers_ends_with_a_report() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        machine.network.set_limits([("index_sessions", 4)].into());
        let keeper = machine.found().await;
        // The keeper's session has the oldest and the newest message, so it stays in a reader's index.
        keeper.publish(numbered(0..10, 4)).await;
        for number in 10..20 {
            sleep(seconds(100.0)).await;
            run_job(world.peer().await, &keeper, number, 4).await;
        }
        keeper.publish(numbered(20..21, 4)).await;
        sleep(seconds(1900.0)).await;
        // A history that is short, or has an age, waits for the second keeper. The reader drops sessions meanwhile.
        for (count, age, is_whole) in [(3, "1s", true), (11, "0s", true), (11, "1s", false), (21, "1s", false)] {
            let other = Machine::new(&mut world);
            other.set_distance(seconds(0.15));
            let second = other.meet(&keeper).await;
            assert!(sync(&second).await);
            let options = with_options(&format!("delivery.history={count},delivery.history_age={age}"));
            let reader = world.peer().await.meet_with(&keeper, options).await;
            let history = History::read(&mut reader.topic.subscribe()).await;
            let has_newest = history.numbers == (21 - count..21).collect();
            assert_eq!((has_newest, history.lagged), (is_whole, usize::from(!is_whole)), "{count}, {age}: {history:?}");
            reader.exit().await;
            second.exit().await;
        }
    });
}
