//! A killed log is moved without its side files, which hold its newest messages.

use std::path::PathBuf;

use dtt_core::{Event, Ticket};
use tokio::time::sleep;

use crate::{machine::lock, script::*, world::*};

async fn open(machine: &Machine, ticket: &Ticket, path: &str) -> Member {
    let member = machine.start().await.join_with(ticket, with_options(&format!("log.path={path}"))).await;
    sleep(seconds(5.0)).await;
    member
}

/// Leaves a killed log with the messages 0 to 2 at `/first/log`, and a full disk.
async fn kill_on_full_disk(machine: &Machine, ticket: &Ticket) {
    let author = open(machine, ticket, "/first/log").await;
    author.publish(numbered(0..3, 100)).await;
    author.call(|topic| async move { topic.flush().await.unwrap() }).await;
    author.kill();
    lock(&machine.disk).is_full = true;
}

/// Renames the log's main file alone, and starts a process there.
async fn move_and_open(machine: &Machine, ticket: &Ticket, from: &str, to: &str) -> Member {
    lock(&machine.disk).rename(from.as_ref(), to.as_ref()).unwrap();
    open(machine, ticket, to).await
}

/// The numbers of the messages in the log, which reports no loss.
async fn stored(member: &Member) -> Vec<u32> {
    let number_of = |event| match event {
        Event::Received(message) => number(&message),
        lost => panic!("{lost:?}"),
    };
    member.stored_after(0).await.into_iter().map(number_of).collect()
}

#[test]
fn a_log_that_is_moved_twice_on_a_full_disk_finds_its_side_files() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        kill_on_full_disk(&machine, &ticket).await;
        move_and_open(&machine, &ticket, "/first/log", "/second/log").await.kill();

        lock(&machine.disk).is_full = false;
        let author = move_and_open(&machine, &ticket, "/second/log", "/third/log").await;
        assert_eq!(stored(&author).await, [0, 1, 2]);
    });
}

#[test]
fn a_log_that_is_moved_back_after_a_start_on_a_full_disk_finds_its_side_files() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        kill_on_full_disk(&machine, &ticket).await;
        move_and_open(&machine, &ticket, "/first/log", "/second/log").await.kill();

        lock(&machine.disk).is_full = false;
        let author = move_and_open(&machine, &ticket, "/second/log", "/first/log").await;
        assert_eq!(stored(&author).await, [0, 1, 2]);
        author.exit().await;
        let is_in_first_place = |path: &&PathBuf| path.starts_with("/first");
        let left = Vec::from_iter(lock(&machine.disk).paths().filter(is_in_first_place).cloned());
        assert_eq!(left, [PathBuf::from("/first/log")]);
    });
}

#[test]
fn nothing_stays_at_the_former_place_once_the_disk_has_room() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        kill_on_full_disk(&machine, &ticket).await;
        move_and_open(&machine, &ticket, "/first/log", "/second/log").await.kill();

        lock(&machine.disk).is_full = false;
        let author = open(&machine, &ticket, "/second/log").await;
        assert_eq!(stored(&author).await, [0, 1, 2]);
        author.exit().await;
        assert_eq!(Vec::from_iter(lock(&machine.disk).paths().cloned()), [PathBuf::from("/second/log")]);
    });
}

#[test]
fn a_new_log_in_the_former_place_leaves_the_moved_side_files_alone() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        kill_on_full_disk(&machine, &ticket).await;
        move_and_open(&machine, &ticket, "/first/log", "/second/log").await.kill();

        lock(&machine.disk).is_full = false;
        let newcomer = open(&machine, &ticket, "/first/log").await;
        newcomer.publish(numbered(7..8, 100)).await;
        assert_eq!(stored(&newcomer).await, [7]);
        newcomer.exit().await;
        assert_eq!(stored(&open(&machine, &ticket, "/second/log").await).await, [0, 1, 2]);
    });
}
