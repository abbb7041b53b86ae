//! A leaf gets what its program has asked for, and more only while it has to forward.

use dtt_core::{ErrorKind, SetOptions, generate_secret_key};
use tokio::time::sleep;

use super::{are_leaves_of, found_without_dht, introduce, start_together, total};
use crate::{script::*, world::*};

async fn device(world: &mut World, host: &Member, keys: &str) -> Member {
    world.peer().await.meet_with(host, with_options(&format!("{JOB},values.keys={keys}"))).await
}

async fn set(member: &Member, key: &str, content: impl Into<Vec<u8>>) {
    let (key, content) = (key.to_owned(), content.into());
    member.call(|it| async move { it.set(&key, content).await.unwrap() }).await;
}

fn get(member: &Member, key: &str) -> Option<String> {
    String::from_utf8(member.topic.get(key).unwrap()?.content?.to_vec()).ok()
}

async fn keys(member: &Member, filter: &'static str) -> Result<Vec<String>, ErrorKind> {
    let values = member.call(|it| async move { it.values(filter, seconds(20.0)).await }).await;
    values.map(|values| values.into_keys().collect()).map_err(|error| error.kind())
}

#[test]
fn a_device_that_watches_its_own_key_costs_the_same_among_twenty_and_among_two_hundred() {
    simulate(async |mut world| {
        let mut costs = Vec::new();
        for count in [20, 200] {
            let (machine, keeper) = found_without_dht(&mut world).await;
            let bytes = || machine.network.traffic().values;
            let mut others = Vec::new();
            for number in 1..count {
                others.push(device(&mut world, &keeper, &format!("settings/{number:03}/#")).await);
                set(&keeper, &format!("settings/{number:03}"), "old").await;
            }
            set(&keeper, "settings/000", "old").await;
            sleep(seconds(10.0)).await;
            let before = bytes();
            let device = device(&mut world, &keeper, "settings/000").await;
            let watch = device.call(|it| async move { it.watch("settings/+").unwrap() }).await;
            assert!(watch.next().await.unwrap().replayed);
            sleep(seconds(5.0)).await;
            let steps = machine.network.reached()["peer step"];
            set(&keeper, "settings/000", "new").await;
            assert!(!watch.next().await.unwrap().replayed);
            let steps = machine.network.reached()["peer step"] - steps;
            for number in 0..count {
                set(&keeper, &format!("readings/{number}"), "21.5").await;
            }
            sleep(seconds(1.0)).await;
            costs.push((bytes() - before, steps));
            assert_eq!((device.topic.stats().value_keys, total(&others, |it| it.value_keys)), (1, count - 1));
            others.iter().chain([&keeper, &device]).for_each(Member::kill);
        }
        println!("{costs:?}");
        // A digest's encoding has nine or ten bytes.
        assert!(costs[0].0.abs_diff(costs[1].0) <= 4 && costs[0].1 == costs[1].1, "{costs:?}");
    });
}

#[test]
fn a_leaf_with_filters_follows_them_and_its_own_keys_across_an_outage() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        for key in ["all/a", "all/b/c", "x/me", "x/you", "own"] {
            set(&keeper, key, "1").await;
        }
        let leaf = device(&mut world, &keeper, "all/#,+/me").await;
        assert_eq!(keys(&leaf, "#").await.unwrap(), ["all/a", "all/b/c", "x/me"]);
        assert_eq!(keys(&leaf, "x/you").await, Err(ErrorKind::InvalidArgument));
        let error = leaf.topic.watch("own").unwrap_err().to_string();
        assert_eq!(error, "filter: \"own\" matches nothing within values.keys=all/#,+/me");
        set(&leaf, "own", "2").await;
        for (content, is_cut_off) in [("3", false), ("4", true)] {
            machine.set_cut_off(is_cut_off);
            sleep(seconds(60.0)).await;
            for key in ["x/me", "x/you", "own"] {
                set(&keeper, key, content).await;
            }
            machine.set_cut_off(false);
            sleep(seconds(70.0)).await;
            assert_eq!(["x/me", "own"].map(|key| get(&leaf, key).unwrap()), [content; 2]);
            assert_eq!(leaf.topic.stats().value_keys, 4);
        }
    });
}

#[test]
fn a_key_that_another_member_has_overwritten_stays_a_leafs_own_across_restarts() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;
        let machine = Machine::new(&mut world);
        for content in ["1", "2", "3"] {
            let options = with_options(&format!("{JOB},log.path=/log,log.outbox=true,values.keys=other"));
            let leaf = machine.start().await.meet_with(&keeper, options).await;
            if content == "1" {
                set(&leaf, "door", "0").await;
            }
            assert!(sync(&leaf).await);
            set(&keeper, "door", content).await;
            sleep(seconds(1.0)).await;
            assert_eq!(get(&leaf, "door").as_deref(), Some(content));
            leaf.exit().await;
        }
    });
}

#[test]
fn a_filtered_table_is_no_evidence_while_the_keeper_in_the_ticket_is_away() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let ticket = keeper.invitation();
        set(&keeper, "b", "1").await;
        keeper.exit().await;
        let leaf = world.peer().await.join_with(&ticket, with_options(&format!("{JOB},values.keys=a"))).await;
        let member = world.peer().await.join(&ticket).await;
        introduce(&member, &leaf).await;
        assert_eq!(keys(&member, "#").await, Err(ErrorKind::Timeout));
        let _keeper = machine.start().await.join_with(&ticket, with_log()).await;
        sleep(seconds(90.0)).await;
        assert_eq!(keys(&member, "#").await.unwrap(), ["b"]);
    });
}

#[test]
fn a_keeper_a_controller_and_a_leaf_catch_up_with_only_filtered_devices() {
    simulate(async |mut world| {
        let founder = world.peer().await.join(&dtt_core::Ticket::random()).await;
        let stale = founder.invitation();
        founder.exit().await;

        let hubs = [
            (stale, "log.path=/log"),
            (dtt_core::Ticket::random(), "delivery.publish_only=false"),
            (dtt_core::Ticket::random(), "delivery.publish_only=true,values.keys=#"),
        ];
        for (ticket, options) in hubs {
            let hub = world.peer().await.join_with(&ticket, with_options(options)).await;
            let pump = device(&mut world, &hub, "setting").await;
            set(&pump, "state", "on").await;
            assert_eq!(keys(&hub, "state").await.unwrap(), ["state"], "{options}");

            // Rule 4 of the contract: a new log cannot tell whether the ticket's silent member has further keys.
            let has_stale_ticket = options == "log.path=/log";
            let all = keys(&hub, "#").await;
            if has_stale_ticket {
                assert_eq!(all, Err(dtt_core::ErrorKind::Timeout));
            } else {
                assert_eq!(all.unwrap(), ["state"], "{options}");
            }
            assert_eq!(sync(&hub).await, !has_stale_ticket, "{options}");

            set(&hub, "setting", "60").await;
            assert_eq!(keys(&pump, "setting").await.unwrap(), ["setting"], "{options}");
        }
    });
}

#[test]
fn sync_fetches_only_those_own_keys_that_another_member_has_changed() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let leaf = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        set(&leaf, "large", vec![7; 50_000]).await;
        set(&leaf, "mode", "auto").await;
        assert!(sync(&leaf).await);
        set(&keeper, "mode", "manual").await;
        set(&keeper, "other", "1").await;
        sleep(seconds(1.0)).await;
        let before = machine.network.traffic().values;
        assert_within(millis(sync(&leaf)).await, 40..60);
        assert_eq!((get(&leaf, "mode").as_deref(), get(&leaf, "other")), (Some("manual"), None));
        assert!(machine.network.traffic().values - before < 500);
    });
}

#[test]
fn only_a_leaf_that_has_written_writes_a_new_key_without_a_host() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let ticket = keeper.ticket();
        let leaves = start_together(&mut world, &keeper.invitation(), 2, JOB).await;
        set(&leaves[0], "temperature", "21").await;
        sleep(seconds(1.0)).await;
        keeper.kill();
        set(&leaves[0], "alarm", "fire").await;
        let first = leaves[1].call(|it| async move { it.set_with("alarm", "none", SetOptions::default()).await }).await;
        assert_eq!(first.unwrap_err().kind(), ErrorKind::Timeout);
        let keeper = machine.start().await.join_with(&ticket, with_log()).await;
        sleep(seconds(90.0)).await;
        assert_eq!(get(&keeper, "alarm").unwrap(), "fire");
    });
}

#[test]
fn leaves_stop_forwarding_when_their_keeper_is_back_and_lose_nothing_by_that() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let ticket = keeper.invitation();
        keeper.exit().await;
        let leaves = start_together(&mut world, &ticket, 4, JOB).await;
        for pair in leaves.windows(2) {
            introduce(&pair[0], &pair[1]).await;
        }
        let (mut events, watch) = leaves[0].call(|it| async move { (it.subscribe(), it.watch("#").unwrap()) }).await;
        sleep(seconds(10.0)).await;
        leaves[3].publish(numbered(0..2, 4)).await;
        set(&leaves[3], "during", "1").await;
        receives(&mut events, 0..2).await;
        assert_eq!(watch.next().await.unwrap().key, "during");

        let keeper = machine.start().await.join_with(&ticket, with_log()).await;
        sleep(seconds(90.0)).await;
        assert!(are_leaves_of(&keeper, &leaves));
        leaves[3].publish(numbered(2..5, 4)).await;
        set(&keeper, "after", "1").await;
        receives(&mut events, 2..5).await;
        sleep(seconds(30.0)).await;
        assert_eq!((total(&leaves[1..3], |it| it.received), total(&leaves[1..3], |it| it.value_keys)), (4, 2));
        receives(&mut leaves[1].call(|it| async move { it.subscribe() }).await, 0..5).await;
    });
}

#[test]
fn a_leaf_that_subscribes_while_its_join_is_under_way_gets_gossip() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;
        let leaf = world.peer().await.join_with(&keeper.invitation(), with_options(JOB)).await;
        sleep(DELAY).await;
        let mut events = leaf.call(|it| async move { it.subscribe() }).await;
        sleep(seconds(5.0)).await;
        keeper.publish(numbered(0..1, 4)).await;
        assert_within(millis(receives(&mut events, 0..1)).await, 20..30);
    });
}

#[test]
fn a_request_to_one_leaf_sends_no_presence_records_to_the_others() {
    simulate(async |mut world| {
        const COUNT: usize = 40;
        let (machine, keeper) = found_without_dht(&mut world).await;
        let leaves = start_together(&mut world, &keeper.invitation(), COUNT, JOB).await;
        leaves[0].echo(seconds(0.0));
        sleep(seconds(10.0)).await;
        assert_eq!(leaves[1].ask(leaves[0].id(), vec![7]).await.unwrap(), [7]);
        sleep(seconds(30.0)).await;
        // Each record goes to the keeper and on to the caller. If all got all, each leaf would add about 8 kB.
        let bytes = machine.network.traffic().presence;
        assert!((1..COUNT * 1000).contains(&bytes), "{bytes}");
        assert_eq!(leaves[2].members().await.len(), COUNT);
    });
}

#[test]
fn a_quiet_leaf_that_restarts_with_its_clock_behind_is_listed_anew() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;
        let observer = world.peer().await.meet(&keeper).await;
        observer.members().await;
        let key = generate_secret_key();
        for (offset, nick) in [(0, "first"), (-600, "second")] {
            let leaf =
                world.peer_with(key.clone(), offset).await.meet_with(&keeper, with_options(JOB).nick(nick)).await;
            sleep(seconds(5.0)).await;
            assert!(observer.members().await.iter().any(|member| member.nick == nick), "{nick}");
            leaf.kill();
            sleep(seconds(20.0)).await;
        }
    });
}
