//! An outbox takes what its log has room for, and work follows the input.

use super::*;

/// A topic keeps 32 times `delivery.max_payload` in memory.
const OUTBOX: &str = "log.path=/log,delivery.max_payload=64KiB";

#[test]
fn an_offline_outbox_takes_large_messages_up_to_its_size() {
    simulate(async |mut world| {
        let author = world.peer().await.join_with(&Ticket::random(), with_options(OUTBOX)).await;
        assert_within(millis(author.publish(numbered(0..80, 60_000))).await, 0..2000);
        let keeper = Machine::new(&mut world).meet(&author).await;
        assert!(sync(&author).await);
        receives(&mut keeper.subscribe_after(0).await, 0..80).await;
    });
}

#[test]
fn a_log_that_nobody_confirms_never_blocks() {
    simulate(async |mut world| {
        let options = with_options(&format!("{OUTBOX},log.size=256KiB"));
        let author = world.peer().await.join_with(&Ticket::random(), options).await;
        assert_within(millis(author.publish(numbered(0..80, 60_000))).await, 0..2000);
        let _job = world.peer().await.meet_with(&author, with_options(JOB)).await;
        assert_within(millis(author.publish(numbered(80..160, 60_000))).await, 0..5000);
    });
}

/// A quadratic scan would take 16 times the steps.
#[test]
fn catching_up_on_four_times_the_sessions_takes_at_most_six_times_the_steps() {
    simulate(async |mut world| {
        let mut steps = Vec::new();
        for count in [50, 200] {
            let machine = Machine::new(&mut world);
            let keeper = keeper_of_sessions(&machine, 0..count, 4).await;
            let so_far = || machine.network.reached().get("index step").copied().unwrap_or(0);
            let before = so_far();
            let reader = Machine::new(&mut world).meet(&keeper).await;
            assert_eq!(History::read(&mut reader.subscribe_after(0).await).await.counts(), (count as usize, 0, 0));
            steps.push(so_far() - before);
            [keeper, reader].iter().for_each(Member::kill);
        }
        assert!(steps[0] >= 50 && steps[1] <= 6 * steps[0], "{steps:?}");
    });
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Disturbance {
    WrongClocks,
    SlowReader,
    Pauses,
}

/// What a full keeper retains of twelve jobs.
async fn retained(world: &mut World, keys: &[dtt_core::SecretKey], disturbance: Option<Disturbance>) -> Vec<u32> {
    let machine = Machine::new(world);
    let options = with_options("log.path=/log,log.size=20000,event_capacity=2");
    let keeper = restart(&machine, &Ticket::random(), options).await;
    let mut events = keeper.subscribe_after(0).await;
    for number in 0..12 {
        let is_wrong = disturbance == Some(Disturbance::WrongClocks);
        let offset = if is_wrong { [0, -300, 300][number as usize % 3] } else { 0 };
        run_job(world.peer_with(keys[number as usize].clone(), offset).await, &keeper, number, 3000).await;
        keeper.set_paused(disturbance == Some(Disturbance::Pauses)).await;
        sleep(seconds(5.0)).await;
        keeper.set_paused(false).await;
        if disturbance != Some(Disturbance::SlowReader) {
            receives(&mut events, number..number + 1).await;
        }
    }
    machine.durable(&keeper.ticket()).await
}

#[test]
fn wrong_clocks_slow_readers_and_pauses_do_not_change_what_a_full_log_retains() {
    simulate(async |mut world| {
        // Among equally quiet authors, the key decides which one is spared.
        let keys: Vec<_> = (0..12).map(|_| dtt_core::generate_secret_key()).collect();
        let expected = retained(&mut world, &keys, None).await;
        assert!(expected.contains(&11) && !expected.contains(&0), "{expected:?}");
        for disturbance in [Disturbance::WrongClocks, Disturbance::SlowReader, Disturbance::Pauses] {
            assert_eq!(retained(&mut world, &keys, Some(disturbance)).await, expected, "{disturbance:?}");
        }
    });
}

#[test]
fn a_subscriber_with_a_cursor_forgets_the_sessions_that_its_log_has_forgotten() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        machine.network.set_limits([("empty_sessions", 1)].into());
        let keeper = restart(&machine, &Ticket::random(), with_options("log.path=/log,log.size=5000")).await;
        let mut events = keeper.subscribe_after(0).await;
        for number in 0..10 {
            run_job(world.peer().await, &keeper, number, 3000).await;
            receives(&mut events, number..number + 1).await;
            // A log forgets no younger session.
            if number == 7 {
                sleep(seconds(1900.0)).await;
            }
        }
        assert!(machine.network.reached().contains_key("reader_forgot_sessions"));
    });
}
