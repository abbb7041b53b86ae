//! Keepers whose logs have a damaged page.

mod wear;

use std::collections::BTreeMap;

use dtt_core::{
    ErrorKind, Event,
    simulation::pages::{Commit, Walk},
};
use tokio::time::sleep;

use crate::{
    machine::lock,
    script::*,
    values::{local, set},
    world::{Member, World, seconds, simulate},
};

const PAGE: usize = 4096;
const COUNT: u32 = 24;

fn file(machine: &Machine) -> Vec<u8> {
    lock(&machine.disk).read("/log".as_ref()).unwrap().to_vec()
}

/// Where the pages of a table begin, in the order of their keys.
pub(crate) fn pages_of(machine: &Machine, table: &str) -> Vec<usize> {
    let file = file(machine);
    let commit = Commit::read(&file[..]).unwrap().unwrap();
    let tables = BTreeMap::from_iter(commit.user_tables(&mut Walk::default()).unwrap());
    let mut walk = Walk::default();
    commit.rows::<std::io::Error>(tables[table], &mut walk, |_, _| Ok(())).unwrap();
    walk.pages.iter().map(|page| page.start as usize).collect()
}

pub(crate) fn zero(machine: &Machine, page: usize) {
    let mut file = file(machine);
    file[page..][..PAGE].fill(0);
    lock(&machine.disk).overwrite("/log".as_ref(), &file);
}

/// The number and the cursor of each message in a member's log.
async fn stored(member: &Member) -> Vec<(u32, u64)> {
    let message = |event| if let Event::Received(it) = event { Some((number(&it), it.cursor.unwrap())) } else { None };
    member.stored_after(0).await.into_iter().filter_map(message).collect()
}

async fn write(member: &Member) -> dtt_core::Result<()> {
    let write = |topic: dtt_core::Topic| async move {
        topic.broadcast(COUNT.to_le_bytes().to_vec()).await?;
        topic.flush().await
    };
    member.call(write).await
}

/// Two keepers, with the machine of the second. Each has published half of the messages.
async fn two_keepers(world: &mut World) -> (Member, Machine, Member) {
    let first = Machine::new(world).found().await;
    let machine = Machine::new(world);
    let second = machine.meet(&first).await;
    set(&first, "key", "value").await.unwrap();
    for (author, numbers) in [(&first, 0..COUNT / 2), (&second, COUNT / 2..COUNT)] {
        author.publish(numbered(numbers, 900)).await;
        assert!(sync(author).await);
    }
    // A join reads the recent messages, and would meet the damage before the test does.
    sleep(seconds(60.0)).await;
    (first, machine, second)
}

#[test]
fn after_any_page_is_zeroed_a_log_gets_all_messages_again_or_is_refused_and_left_alone() {
    simulate(async |world| damage_each_page(world, zero).await);
}

async fn damage_each_page(mut world: World, damage: fn(&Machine, usize)) {
    let (first, machine, second) = two_keepers(&mut world).await;
    let expected = stored(&second).await;
    second.exit().await;
    let closed = lock(&machine.disk).backup();
    let second = machine.meet(&first).await;
    write(&second).await.unwrap();
    assert!(sync(&second).await);
    second.kill();
    let killed = lock(&machine.disk).backup();
    for files in [closed, killed] {
        lock(&machine.disk).restore(&files);
        let intact = file(&machine);
        let mut refusals = 0;
        for page in (0..intact.len()).step_by(PAGE).filter(|page| intact[*page..][..PAGE] != [0; PAGE]) {
            lock(&machine.disk).restore(&files);
            damage(&machine, page);
            let damaged = lock(&machine.disk).backup();
            let peer = machine.start().await;
            let node = peer.node.clone();
            let ticket = first.invitation();
            let second = match peer.run(async move { node.join_ticket(&ticket, with_log()).await }).await {
                Ok(topic) => Member { peer, topic },
                Err(error) => {
                    let error = error.to_string();
                    let has_reason = error.contains("it is damaged") || page == 0 && error.contains("input/output");
                    assert!(error.starts_with("log.path") && has_reason, "{page}: {error}");
                    assert!(lock(&machine.disk).backup() == damaged, "{page}: the files have changed");
                    peer.process.set_status(crate::machine::Status::Killed);
                    refusals += 1;
                    continue;
                }
            };
            stored(&second).await;
            assert!(sync(&second).await, "{page}");
            write(&second).await.unwrap();
            assert_eq!(stored(&second).await[..COUNT as usize], expected, "{page}");
            assert_eq!(local(&second), "key=value", "{page}");
            second.exit().await;
        }
        assert_eq!(refusals, 2, "the header, and the list of tables");
    }
}

/// The sorted numbers of the messages that a program gets if it exits at `HistoryEnd`.
async fn read_history(member: &Member) -> Vec<u32> {
    let mut events = member.subscribe_after(0).await;
    let mut numbers = Vec::new();
    loop {
        match events.next().await.unwrap() {
            Event::Received(message) => numbers.push(number(&message)),
            Event::HistoryEnd => break,
            _ => {}
        }
    }
    numbers.sort_unstable();
    numbers
}

#[test]
fn history_end_follows_the_repair_of_damaged_messages() {
    // The subscriber finds the damage while the node catches up, or afterward.
    for delay in [0.0, 30.0] {
        simulate(async move |mut world| {
            let (first, machine, second) = two_keepers(&mut world).await;
            second.exit().await;
            zero(&machine, pages_of(&machine, "entries")[3]);

            let second = machine.start().await.join_with(&first.invitation(), with_log()).await;
            sleep(seconds(delay)).await;
            let reads_all = async { assert_eq!(read_history(&second).await, Vec::from_iter(0..COUNT), "{delay}") };
            assert_within(millis(reads_all).await, 0..4000);
            assert!(second.topic.stats().stored_damaged > 0);
        });
    }
}

#[test]
fn history_end_follows_lagged_if_the_log_was_deleted_before_it_had_caught_up() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        keeper.publish(numbered(0..3, 10)).await;
        let machine = Machine::new(&mut world);
        machine.set_distance(seconds(0.3));
        let reader = machine.start().await.join_with(&keeper.invitation(), with_log()).await;
        let mut events = reader.subscribe_after(0).await;
        lock(&machine.disk).delete("/log".as_ref());
        assert!(reader.call(|topic| async move { topic.flush().await }).await.is_err());

        sleep(seconds(30.0)).await;
        let is_of_log = |event: &Event| matches!(event, Event::Received(_) | Event::Lagged(_) | Event::HistoryEnd);
        let history = Vec::from_iter(std::iter::from_fn(|| events.try_next()).filter(is_of_log));
        assert_eq!(history, [Event::Lagged(None), Event::HistoryEnd]);
    });
}

#[test]
fn history_end_waits_for_an_impossible_repair_until_the_gap_wait_or_the_close() {
    simulate(async |mut world| {
        let (first, machine, second) = two_keepers(&mut world).await;
        second.exit().await;
        zero(&machine, pages_of(&machine, "entries")[3]);
        let second = machine.meet(&first).await;
        sleep(seconds(30.0)).await;
        first.exit().await;

        let reads_rest = async || assert!(read_history(&second).await.len() < COUNT as usize);
        assert_within(millis(reads_rest()).await, 5000..5500);

        let closes = async {
            sleep(seconds(1.0)).await;
            second.call(|topic| async move { topic.close().await.unwrap() }).await;
        };
        let (waited, ()) = tokio::join!(millis(reads_rest()), closes);
        assert_within(waited, 1000..3500);
    });
}

#[test]
fn a_keeper_withdraws_its_confirmations_of_lost_messages_and_of_all_while_it_lacks_room_for_a_rebuild() {
    simulate(async |mut world| {
        for is_full in [false, true] {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            // The author keeps nothing that the keeper could fetch again.
            let options = with_options("delivery.log_size=0");
            let author = Machine::new(&mut world).start().await.meet_with(&keeper, options).await;
            let ids = post_all(&author, numbered(0..COUNT, 900)).await;
            assert!(sync(&author).await);
            keeper.exit().await;
            sleep(seconds(600.0)).await;
            zero(&machine, pages_of(&machine, "entries")[3]);
            let keeper = machine.meet(&author).await;
            sleep(seconds(5.0)).await;
            lock(&machine.disk).is_full = is_full;

            let left = BTreeMap::from_iter(stored(&keeper).await);
            assert!((COUNT - 4..COUNT).contains(&(left.len() as u32)), "{left:?}");
            sleep(seconds(5.0)).await;
            if is_full {
                for id in &ids {
                    assert_eq!(confirm(&author, *id, 1).await, Err(ErrorKind::Timeout));
                }
                lock(&machine.disk).is_full = false;
            }
            for (number, id) in (0..).zip(ids) {
                assert_eq!(confirm(&author, id, 1).await.is_ok(), left.contains_key(&number), "{number}, {is_full}");
            }
            keeper.exit().await;
            author.exit().await;
        }
    });
}

#[test]
fn without_room_a_damaged_log_is_readable_and_says_why_it_fails_until_there_is_room() {
    simulate(async |mut world| {
        let (first, machine, second) = two_keepers(&mut world).await;
        let expected = stored(&second).await;
        second.exit().await;
        zero(&machine, pages_of(&machine, "entries")[3]);
        let second = machine.meet(&first).await;
        sleep(seconds(5.0)).await;
        lock(&machine.disk).is_full = true;
        let before = lock(&machine.disk).backup();
        let mut events = second.subscribe_after(0).await;
        let mut missed = Vec::new();
        for expected in 0..COUNT {
            match next_delivery(&mut events).await {
                Event::Received(message) => assert_eq!(number(&message), expected),
                Event::Missed { first, count: 1, .. } => missed.push(first as u32),
                other => panic!("{other:?}"),
            }
        }
        assert!((1..=4).contains(&missed.len()), "{missed:?}");
        first.publish(numbered(COUNT..COUNT + 1, 4)).await;
        sleep(seconds(5.0)).await;
        let error = second.call(|topic| async move { topic.flush().await }).await.unwrap_err().to_string();
        assert!(error.contains("it is damaged, and cannot be rebuilt") && error.contains("space"), "{error}");
        assert_eq!(second.topic.stats().store_failing, 1);
        assert!(lock(&machine.disk).backup() == before);

        lock(&machine.disk).is_full = false;
        missed.push(COUNT);
        let mut late = Vec::new();
        for _ in &missed {
            late.push(number(&next_message(&mut events).await));
        }
        late.sort_unstable();
        assert_eq!(late, missed);
        receives_no_more(&mut events).await;
        assert_eq!(stored(&second).await[..COUNT as usize], expected);
        assert_eq!((second.topic.stats().store_failing, lock(&machine.disk).rebuilds.len()), (0, 1));
    });
}

#[test]
fn a_running_keeper_restores_its_index_and_its_values_from_memory() {
    simulate(async |mut world| {
        let (first, machine, second) = two_keepers(&mut world).await;
        second.exit().await;
        first.exit().await;
        let second = machine.start().await.join_with(&first.invitation(), with_log()).await;
        for (table, page) in [("records", 0), ("sessions", 0), ("entries", 3)] {
            zero(&machine, pages_of(&machine, table)[page]);
        }
        let expected = second.stored_after(0).await;
        assert_eq!(lock(&machine.disk).rebuilds.len(), 1);
        second.exit().await;
        let second = machine.start().await.join_with(&first.invitation(), with_log()).await;
        assert_eq!(second.stored_after(0).await, expected);
        assert_eq!(local(&second), "key=value");
    });
}

#[test]
fn a_running_keeper_whose_log_is_beyond_repair_confirms_nothing_and_says_so() {
    simulate(async |mut world| {
        let (first, machine, second) = two_keepers(&mut world).await;
        let id = post(&first, "last").await;
        assert_eq!(confirm(&first, id, 1).await, Ok(()));
        second.exit().await;
        let second = machine.meet(&first).await;
        sleep(seconds(5.0)).await;
        for (table, page) in [("dtt log", 0), ("topics", 0), ("entries", 3)] {
            zero(&machine, pages_of(&machine, table)[page]);
        }
        let damaged = lock(&machine.disk).backup();
        assert_eq!(second.stored_after(0).await.last(), Some(&Event::Lagged(None)));
        sleep(seconds(5.0)).await;
        assert!(write(&second).await.unwrap_err().to_string().contains("beyond repair"));
        assert_eq!(confirm(&first, id, 1).await, Err(ErrorKind::Timeout));
        assert!(lock(&machine.disk).backup() == damaged);
    });
}
