//! Retained values on whole nodes.

use std::collections::BTreeMap;

use dtt_core::{ErrorKind, Result, SetOptions, Ticket, Topic, Value, ValueWatch, generate_secret_key};
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, world::*};

pub(crate) async fn set(member: &Member, key: &str, content: impl Into<Vec<u8>>) -> Result<()> {
    set_with(member, key, content, SetOptions::default()).await
}

pub(crate) async fn set_with(
    member: &Member,
    key: &str,
    content: impl Into<Vec<u8>>,
    options: SetOptions,
) -> Result<()> {
    let (key, content) = (key.to_owned(), content.into());
    member.call(move |topic| async move { topic.set_with(&key, content, options).await }).await
}

pub(crate) fn stores(count: usize) -> SetOptions {
    SetOptions::default().stores(count)
}

/// The table after a catch-up, as `key=content` with spaces between.
pub(crate) async fn values(member: &Member) -> Result<String> {
    member.call(|topic| async move { topic.values("#", seconds(30.0)).await.map(text) }).await
}

pub(crate) fn local(member: &Member) -> String {
    text(member.topic.local_values("#").unwrap())
}

fn text(values: BTreeMap<String, Value>) -> String {
    Vec::from_iter(values.values().map(pair)).join(" ")
}

fn pair(value: &Value) -> String {
    let content = value.content.as_ref().map(|content| String::from_utf8_lossy(&content[..content.len().min(8)]));
    format!("{}={}", value.key, content.as_deref().unwrap_or("(deleted)"))
}

/// What is waiting in a watch.
pub(crate) fn watched(watch: &ValueWatch) -> String {
    Vec::from_iter(std::iter::from_fn(|| watch.try_next()).map(|value| pair(&value))).join(" ")
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T>, kind: ErrorKind, cause: &str) {
    let error = result.unwrap_err();
    assert!(error.kind() == kind && error.to_string().contains(cause), "{cause}: {error}");
}

pub(crate) async fn set_suspended(member: &Member, is_suspended: bool) {
    let node = member.peer.node.clone();
    member.peer.run(async move { if is_suspended { node.suspend().await } else { node.resume().await } }).await;
}

#[test]
fn a_watch_gives_the_present_values_and_then_each_change_as_fast_as_a_message() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        for key in ["kitchen/temp", "cellar/temp", "kitchen/light", "kitchen"] {
            set(&author, key, "1").await.unwrap();
        }
        assert_eq!(values(&reader).await.unwrap(), "cellar/temp=1 kitchen=1 kitchen/light=1 kitchen/temp=1");
        let (watch, mut events) = (reader.topic.watch("kitchen/#").unwrap(), reader.topic.subscribe());
        assert_eq!(watched(&watch), "kitchen=1 kitchen/light=1 kitchen/temp=1");
        let message = millis(async { (post(&author, "text").await, next_message(&mut events).await) }).await;
        let change = async {
            set(&author, "kitchen/temp", "2").await.unwrap();
            let value = watch.next().await.unwrap();
            assert_eq!((pair(&value), value.author), ("kitchen/temp=2".into(), author.id()));
        };
        assert_within(millis(change).await, 0..message + 1);

        for content in ["3", "4", ""] {
            set(&author, "kitchen/temp", content).await.unwrap();
            set(&author, "cellar/temp", content).await.unwrap();
            sleep(seconds(1.0)).await;
        }
        reader.call(|topic| async move { topic.delete("kitchen").await }).await.unwrap();
        assert_eq!(watched(&watch), "kitchen/temp= kitchen=(deleted)");
        assert_eq!(reader.topic.get("kitchen").unwrap(), None);
        receives_no_more(&mut events).await;
        reader.close(false).await;
        assert_eq!(watch.next().await, None);
        assert_fails(reader.topic.get("kitchen"), ErrorKind::Closed, "closed");
    });
}

#[test]
fn each_limit_is_named_and_nothing_is_lost() {
    simulate(async |mut world| {
        let options = with_options("log.path=/log,values.size=65KiB");
        let member = Machine::new(&mut world).start().await.join_with(&Ticket::random(), options).await;
        let (longest, invalid) = ("k".repeat(255), ErrorKind::InvalidArgument);
        set(&member, &longest, vec![b'x'; 65_536]).await.unwrap();
        assert_fails(
            set(&member, &longest, vec![0; 65_537]).await,
            ErrorKind::TooLarge,
            "65537 bytes, the limit of a value is 65536",
        );
        assert_fails(set(&member, &"k".repeat(256), "").await, invalid, "key: 256 bytes, 1 to 255");
        assert_fails(member.topic.get("a/#"), invalid, "key: \"a/#\"");
        assert_fails(member.topic.watch("a#"), invalid, "filter: \"a#\"");
        assert_fails(set_with(&member, "a", "", stores(9)).await, invalid, "stores: 9, at most 8");
        set(&member, "a", vec![b'y'; 256]).await.unwrap();
        let cause = "values.size: the table would have 66561 bytes, the limit is 66560";
        assert_fails(set(&member, "a", vec![0; 257]).await, ErrorKind::Refused, cause);
        assert_eq!(local(&member), format!("a=yyyyyyyy {longest}=xxxxxxxx"));
        assert_eq!((member.topic.stats().value_keys, member.topic.stats().value_bytes), (2, 66_560));

        let small = world.peer().await.meet_with(&member, with_options("values.size=1KiB")).await;
        assert_fails(values(&small).await, ErrorKind::Refused, "the limit of 1024 bytes");
        assert!(small.topic.stats().values_declined > 0);
        assert_eq!(try_sync(&small).await, Err(ErrorKind::Refused));
        assert_fails(world.peer().await.join_v1().await.get("a"), invalid, "only topics of v2 have values");
    });
}

#[test]
fn a_value_that_has_no_room_is_sent_only_once() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        for has_small_value in [false, true] {
            let [author, other] = world.swarm().await;
            if has_small_value {
                set(&author, "small", "1").await.unwrap();
            }
            set(&author, "large", vec![0; 60_000]).await.unwrap();
            sleep(seconds(1.0)).await;
            let before = machine.network.traffic().values;
            let small = world.peer().await.meet_with(&author, with_options("values.size=1KiB")).await;
            for _ in 0..5 {
                assert_fails(values(&small).await, ErrorKind::Refused, "the limit of 1024 bytes");
            }
            assert!(small.topic.neighbors().contains(&other.id()));
            let sent = machine.network.traffic().values - before;
            assert!((60_000..120_000).contains(&sent), "{sent} bytes");
        }
    });
}

#[test]
fn a_timeout_says_whether_the_write_has_happened() {
    simulate(async |mut world| {
        let [alone] = world.swarm().await;
        assert_fails(set(&alone, "key", "lost").await, ErrorKind::Timeout, "nothing was written");
        assert_fails(values(&alone).await, ErrorKind::Timeout, "values did not finish");
        assert_eq!(local(&alone), "");
        let other = world.peer().await.meet(&alone).await;
        assert_fails(set_with(&alone, "key", "kept", stores(1)).await, ErrorKind::Timeout, "this node has the write");
        assert_eq!(local(&other), "key=kept");
        set_with(&alone, "key", "delivered", stores(0)).await.unwrap();
    });
}

#[test]
fn a_catch_up_waits_for_a_silent_neighbor_until_that_neighbor_is_lost() {
    simulate(async |mut world| {
        let [reader, _other] = world.swarm().await;
        let machine = Machine::new(&mut world);
        let author = machine.start().await.meet(&reader).await;
        set(&author, "door", "open").await.unwrap();
        sleep(seconds(10.0)).await;
        assert!(reader.topic.neighbors().contains(&author.id()));

        machine.set_cut_off(true);
        set(&author, "door", "closed").await.unwrap();
        assert_eq!(values(&reader).await.unwrap(), "door=open");
        assert!(!reader.topic.neighbors().contains(&author.id()));

        machine.set_cut_off(false);
        sleep(seconds(30.0)).await;
        assert_eq!(local(&reader), "door=closed");
    });
}

#[test]
fn a_job_beats_a_writer_whose_clock_was_ahead_and_exits_at_once() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let ahead = world.peer_with(generate_secret_key(), 600).await.meet(&keeper).await;
        for key in ["key", "other"] {
            set_with(&ahead, key, "ahead", stores(1)).await.unwrap();
        }
        for (options, content) in [(JOB, vec![b'1'; 60_000]), ("", vec![b'2'; 60_000])] {
            let job = world.peer().await.join_with(&keeper.invitation(), with_options(options)).await;
            set(&job, "key", content.clone()).await.unwrap();
            assert_eq!(job.topic.stats().value_keys, if options == JOB { 1 } else { 2 });
            job.close(true).await;
            job.kill();
            assert_eq!(keeper.topic.get("key").unwrap().unwrap().content.unwrap(), content);
        }
    });
}

#[test]
fn of_two_writes_within_one_millisecond_on_one_clock_the_later_wins() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let writers = [world.peer().await.meet(&keeper).await, world.peer().await.meet(&keeper).await];
        for writer in &writers {
            values(writer).await.unwrap();
        }
        for (key, [first, second]) in [("one", [0, 1]), ("other", [1, 0])] {
            set(&writers[first], key, "earlier").await.unwrap();
            tokio::time::advance(seconds(0.0001)).await;
            set(&writers[second], key, "later").await.unwrap();
            sleep(seconds(1.0)).await;
        }
        assert_eq!(local(&keeper).matches("later").count(), 2);
    });
}

#[test]
fn offline_edits_merge_and_a_restored_backup_revives_nothing() {
    simulate(async |mut world| {
        let (laptop, phone) = (Machine::new(&mut world), Machine::new(&mut world));
        let keeper = Machine::new(&mut world).found().await;
        let first = laptop.meet(&keeper).await;
        for key in ["font", "proxy"] {
            set(&first, key, "old").await.unwrap();
        }
        assert!(sync(&first).await);
        first.exit().await;
        let backup = lock(&laptop.disk).backup();
        for (machine, content) in [(&laptop, "laptop"), (&phone, "phone")] {
            machine.set_cut_off(true);
            let offline = machine.start().await.join_with(&keeper.ticket(), with_log()).await;
            set(&offline, "font", content).await.unwrap();
            if content == "laptop" {
                offline.call(|topic| async move { topic.delete("proxy").await }).await.unwrap();
            }
            offline.exit().await;
            machine.set_cut_off(false);
        }
        // The later edit arrives first.
        for machine in [&phone, &laptop] {
            let member = machine.meet(&keeper).await;
            assert!(sync(&member).await);
            member.exit().await;
        }
        assert_eq!(local(&keeper), "font=phone");
        lock(&laptop.disk).restore(&backup);
        assert_eq!(values(&laptop.meet(&keeper).await).await.unwrap(), "font=phone");
    });
}

#[test]
fn a_write_survives_its_process_a_flushed_one_the_power_and_both_the_limits_of_the_log() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let join = async || {
            machine.start().await.join_with(&ticket, with_options("log.path=/log,log.size=20KiB,log.keep=5s")).await
        };
        let member = join().await;
        let victim = member.clone();
        let burst = |topic: Topic| async move {
            for content in ["1", "2", "3"] {
                topic.set("journaled", content).await.unwrap();
            }
            victim.kill();
        };
        member.call(burst).await;
        let member = join().await;
        set(&member, "flushed", "4").await.unwrap();
        member.call(|topic| async move { topic.flush().await }).await.unwrap();
        member.kill();
        lock(&machine.disk).lose_power();
        let member = join().await;
        member.publish(numbered(0..50, 3000)).await;
        sleep(seconds(60.0)).await;
        member.exit().await;
        let member = join().await;
        assert_eq!((local(&member), member.topic.stats().stored_bytes), ("flushed=4 journaled=3".into(), 0));
        member.call(|topic| async move { topic.delete_log().await }).await.unwrap();
        member.exit().await;
        assert_eq!(local(&join().await), "");
    });
}

#[test]
fn only_a_keeper_whose_disk_has_the_write_confirms_it() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let author = world.peer().await.meet(&keeper).await;
        lock(&machine.disk).is_full = true;
        assert_fails(set(&keeper, "own", vec![0; 60_000]).await, ErrorKind::System, "cannot be written");
        assert_fails(set_with(&author, "key", vec![b'1'; 60_000], stores(1)).await, ErrorKind::Timeout, "confirmed");
        lock(&machine.disk).is_full = false;
        set_with(&author, "other", "2", stores(1)).await.unwrap();
        for member in [&keeper, &author] {
            member.kill();
        }
        lock(&machine.disk).lose_power();
        assert_eq!(local(&machine.start().await.join_with(&keeper.ticket(), with_log()).await), "key=11111111 other=2");
    });
}

#[test]
fn a_keeper_that_is_no_neighbor_confirms_a_write() {
    simulate(async |mut world| {
        let ([relay], machine) = (world.swarm().await, Machine::new(&mut world));
        machine.network.disturb_dht();
        let keeper = machine.meet(&relay).await;
        sleep(seconds(5.0)).await;
        let job = world.peer().await.meet_with(&relay, with_options(JOB)).await;
        set_with(&job, "key", "far", stores(1)).await.unwrap();
        assert_eq!(local(&keeper), "key=far");
        assert_eq!(job.topic.neighbors(), [relay.id()].into());
    });
}

#[test]
fn a_keeper_that_has_left_the_topic_answers_no_call() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let member = world.peer().await.meet(&keeper).await;
        sleep(seconds(5.0)).await;
        // Its node goes on, and resets each request of the topic.
        keeper.close(false).await;
        sleep(seconds(1.0)).await;
        assert_fails(values(&member).await, ErrorKind::Timeout, "values did not finish");
    });
}

#[test]
fn an_app_sees_what_its_extension_has_set_during_a_suspension() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let app = machine.found().await;
        let watch = app.topic.watch("#").unwrap();
        set(&app, "key", "app").await.unwrap();
        set_suspended(&app, true).await;
        assert_fails(set(&app, "key", "asleep").await, ErrorKind::Timeout, "suspended");
        let extension = machine.start().await.join_with(&app.ticket(), with_log()).await;
        set(&extension, "key", "extended").await.unwrap();
        extension.exit().await;
        set_suspended(&app, false).await;
        assert_eq!((local(&app), watched(&watch)), ("key=extended".into(), "key=extended".into()));
    });
}

#[test]
fn a_forged_value_is_refused_and_comes_from_another_member() {
    simulate(async |mut world| {
        let [author, forger] = world.swarm().await;
        set(&author, "key", "genuine").await.unwrap();
        sleep(seconds(1.0)).await;
        crate::access::tamper(&forger.peer, |_, frame| {
            let at = frame.windows(7).position(|it| it == b"genuine")?;
            Some([&frame[..at], b"forgery", &frame[at + 7..]].concat())
        });
        author.peer.process.set_status(crate::machine::Status::Stopped);
        let reader = world.peer().await.meet(&forger).await;
        assert!(timeout(seconds(3.0), reader.topic.watch("#").unwrap().next()).await.is_err());
        assert!(reader.topic.stats().messages_refused.signature > 0);
        author.peer.process.set_status(crate::machine::Status::Running);
        let address = author.peer.node.addr();
        reader.call(|topic| async move { topic.join_peers([address]).await }).await.unwrap();
        sleep(seconds(10.0)).await;
        assert_eq!(local(&reader), "key=genuine");
    });
}

#[test]
fn a_late_member_pays_for_the_keys_and_an_idle_table_sends_nothing() {
    simulate(async |mut world| {
        let mut costs = Vec::new();
        for rounds in [1, 20] {
            let gateway = Machine::new(&mut world).found().await;
            for number in 0..28 * rounds {
                set(&gateway, &format!("house/sensor{}", number % 28), "21.5").await.unwrap();
            }
            let dashboard = world.peer().await.meet(&gateway).await;
            assert_eq!(values(&dashboard).await.unwrap().split(' ').count(), 28);
            sleep(seconds(10.0)).await;
            costs.push(dashboard.peer.process.received_bytes());
            let before = world.cost();
            sleep(seconds(20.0)).await;
            assert!(world.cost().0 - before.0 < 500, "only gossip shuffles");
            [gateway, dashboard].iter().for_each(Member::kill);
        }
        assert!(costs[0] < 8000 && costs[1].abs_diff(costs[0]) < 200, "{costs:?}");
    });
}
