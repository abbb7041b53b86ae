//! A member that has just started is no evidence that nothing is missing.

use super::*;
use crate::values::{set, values};

/// A keeper that is 200 ms away, with three messages and a value.
pub(super) async fn distant_keeper(world: &mut World) -> (Machine, Member) {
    let machine = Machine::new(world);
    machine.set_distance(seconds(0.2));
    let keeper = machine.found().await;
    keeper.publish(numbered(0..3, 4)).await;
    set(&keeper, "thermostat", "23").await.unwrap();
    sleep(seconds(10.0)).await;
    (machine, keeper)
}

/// Two members join in the same instant, and are neighbors before any other member has answered.
pub(super) async fn start_together(world: &mut World, ticket: &Ticket, options: &str) -> [Member; 2] {
    let peers = [world.peer().await, world.peer().await];
    let one = peers[0].join_with(ticket, with_options(options)).await;
    let other = peers[1].join_with(ticket, with_options(options)).await;
    let address = one.peer.node.addr();
    other.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
    [one, other]
}

#[test]
fn newcomers_that_meet_first_catch_up_with_the_keeper_in_their_ticket() {
    simulate(async |mut world| {
        let (machine, keeper) = distant_keeper(&mut world).await;
        machine.network.disturb_dht();
        let [reader, other] = start_together(&mut world, &keeper.invitation(), "log.path=/log").await;
        let mut events = reader.subscribe_after(0).await;
        let stored = async {
            assert!(sync(&other).await);
            other.stored_after(0).await.len()
        };
        let (history, stored, table) = tokio::join!(History::read(&mut events), stored, values(&reader));
        assert_eq!((history.counts(), stored, table.unwrap().as_str()), ((3, 0, 0), 3, "thermostat=23"));
    });
}

#[test]
fn pair_after_pair_of_newcomers_finds_the_keeper_by_a_slow_dht() {
    simulate(async |mut world| {
        let (machine, keeper) = distant_keeper(&mut world).await;
        machine.network.set_lookup_delay(seconds(1.5));
        for pair in 0..5 {
            let [reader, other] = start_together(&mut world, &keeper.ticket(), "delivery.history=3").await;
            let mut events = reader.topic.subscribe();
            let (history, table) = tokio::join!(History::read(&mut events), values(&other));
            assert_eq!((history.counts(), table.unwrap().as_str()), ((3, 0, 0), "thermostat=23"), "pair {pair}");
            tokio::join!(reader.exit(), other.exit());
        }
    });
}

#[test]
fn a_newcomer_does_not_confirm_in_place_of_the_keeper() {
    simulate(async |mut world| {
        let (machine, keeper) = distant_keeper(&mut world).await;
        machine.network.set_lookup_delay(seconds(1.5));
        let [author, _other] = start_together(&mut world, &keeper.ticket(), "delivery.recent=3s").await;
        let ids = post_all(&author, numbered(3..4, 4)).await;
        assert_eq!(confirm(&author, ids[0], 0).await, Ok(()));
        assert_eq!(machine.durable(&keeper.ticket()).await, [0, 1, 2, 3]);
    });
}

#[test]
fn a_dead_address_delays_the_first_answers_only_without_an_established_member() {
    simulate(async |mut world| {
        let gone = Machine::new(&mut world).found().await;
        let ticket = gone.invitation();
        gone.kill();
        let [first, _second] = start_together(&mut world, &ticket, "log.path=/log").await;
        assert_within(millis(async { assert!(sync(&first).await) }).await, 2000..2500);
        sleep(seconds(10.0)).await;
        let ticket = ticket.with_nodes([gone.peer.node.addr(), first.peer.node.addr()]).unwrap();
        let late = world.peer().await.join(&ticket).await;
        assert_within(millis(async { assert!(sync(&late).await) }).await, 0..400);
    });
}

/// The times are those of 20 ms each way.
#[test]
fn a_newcomer_of_an_established_swarm_waits_for_no_search() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        keeper.publish(numbered(0..3, 4)).await;
        set(&keeper, "thermostat", "23").await.unwrap();
        sleep(seconds(10.0)).await;
        machine.network.set_lookup_delay(seconds(3.0));
        let reader = world.peer().await.join_with(&keeper.invitation(), with_log()).await;
        let mut events = reader.subscribe_after(0).await;
        let joined = millis(reader.topic.joined());
        let times = tokio::join!(joined, millis(History::read(&mut events)), millis(values(&reader)));
        assert_within(times.0, 0..100);
        assert_within(times.1, 0..220);
        assert_within(times.2, 0..220);
    });
}

#[test]
fn the_values_of_sensors_behind_other_sensors_reach_the_keeper() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let mut sensors = Vec::new();
        for _ in 0..24 {
            sensors.push(world.peer().await.meet_with(&keeper, with_options(JOB)).await);
        }
        // A first write dials the keepers. The second one has only the neighbors.
        for content in ["first", "second"] {
            for (number, sensor) in sensors.iter().enumerate() {
                set(sensor, &format!("room/{number}"), content).await.unwrap();
            }
            sleep(seconds(10.0)).await;
        }
        assert_eq!(crate::values::local(&keeper).matches("second").count(), sensors.len());
    });
}

#[test]
fn the_history_has_the_newest_messages_of_two_authors() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let other = world.peer().await.meet(&keeper).await;
        for number in 0..400 {
            [&keeper, &other][number as usize % 2].publish(numbered(number..number + 1, 4)).await;
            sleep(seconds(0.05)).await;
        }
        for count in [100, 150, 250, 350] {
            let options = with_options(&format!("delivery.history={count}"));
            let newcomer = world.peer().await.join_with(&keeper.invitation(), options).await;
            let history = History::read(&mut newcomer.topic.subscribe()).await;
            let lacking = (400 - count..400).filter(|number| !history.numbers.contains(number)).count();
            assert!(history.numbers.len() == count as usize && lacking <= 1, "{lacking} of {count} are lacking");
            newcomer.exit().await;
        }
    });
}

/// An age does not grow on its way from a distant keeper, so the last message looks newer than the meeting of the two newcomers.
async fn assert_last_message_is_history(world: &mut World, ticket_of: fn(&Member) -> Ticket, options: &str) {
    let (_machine, keeper) = distant_keeper(world).await;
    keeper.publish(numbered(3..4, 4)).await;
    sleep(seconds(0.02)).await;

    for newcomer in start_together(world, &ticket_of(&keeper), options).await {
        let mut events = newcomer.call(|topic| async move { topic.subscribe() }).await;
        assert_eq!(History::read(&mut events).await.counts(), (4, 0, 0));
    }
}

/// Seed 55170624.
#[test]
fn a_message_from_just_before_the_join_is_history_if_the_ticket_names_the_keeper() {
    simulate(async |mut world| {
        for options in ["delivery.history=100", "delivery.history_age=1h"] {
            assert_last_message_is_history(&mut world, Member::invitation, options).await;
        }
    });
}

/// Seed 55170674.
#[test]
fn a_message_from_just_before_the_join_is_history_if_the_dht_leads_to_the_keeper() {
    simulate(async |mut world| {
        assert_last_message_is_history(&mut world, Member::ticket, "delivery.history=100").await
    });
}

/// Seed 55170753.
#[test]
fn a_message_from_just_before_the_join_is_history_for_newcomers_with_logs() {
    simulate(async |mut world| {
        assert_last_message_is_history(&mut world, Member::invitation, "delivery.history=100,log.path=/log").await;
    });
}
