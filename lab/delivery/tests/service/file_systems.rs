//! A log on unusual file systems, in a suspended node, and under a cursor that outlives its process.

use std::path::Path;

use dtt_core::{Event, Ticket};
use futures_util::StreamExt;

use crate::{machine::lock, script::*, world::*};

fn numbers(events: &[Event]) -> Vec<u32> {
    let number_of = |event: &Event| match event {
        Event::Received(message) => number(message),
        other => panic!("{other:?}"),
    };
    events.iter().map(number_of).collect()
}

async fn backup(member: &Member) {
    member.call(|topic| async move { topic.backup("/copy").await.unwrap() }).await;
}

async fn restored(machine: &Machine, ticket: &Ticket) -> Vec<u32> {
    let member = machine.start().await.join_with(ticket, with_options("log.path=/copy")).await;
    numbers(&member.stored_after(0).await)
}

#[test]
fn logs_and_backups_work_without_a_full_flush_and_where_an_empty_file_changes_its_inode() {
    simulate(async |mut world| {
        for lacks_full_flush in [true, false] {
            let machine = Machine::new(&mut world);
            lock(&machine.disk).lacks_full_flush = lacks_full_flush;
            lock(&machine.disk).renumbers_empty_files = !lacks_full_flush;
            let member = machine.found().await;
            member.publish(numbered(0..3, 4)).await;
            backup(&member).await;
            member.kill();
            lock(&machine.disk).lose_power();
            assert_eq!(machine.durable(&member.ticket()).await, [0, 1, 2]);
            assert_eq!(restored(&machine, &member.ticket()).await, [0, 1, 2]);
        }
    });
}

#[test]
fn a_suspended_node_reads_its_log_and_makes_a_backup_and_then_has_it_closed() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let earlier = machine.found().await;
        earlier.publish(numbered(0..5, 4)).await;
        earlier.exit().await;
        let member = machine.start().await.join_with(&earlier.ticket(), with_log()).await;
        let node = member.peer.node.clone();
        member.peer.run(async move { node.suspend().await }).await;
        let is_closed = || !lock(&machine.disk).paths().any(|path| path == Path::new("/log-wal0"));
        assert!(is_closed());

        let page: Vec<Event> =
            member.call(|topic| async move { topic.stored_before(u64::MAX, 2).unwrap().collect().await }).await;
        assert_eq!((numbers(&page), is_closed()), (vec![3, 4], true));
        assert_eq!((numbers(&member.stored_after(0).await).len(), is_closed()), (5, true));
        backup(&member).await;
        assert!(is_closed() && member.peer.node.is_paused());

        let node = member.peer.node.clone();
        member.peer.run(async move { node.resume().await }).await;
        member.publish(numbered(5..6, 4)).await;
        member.exit().await;
        assert_eq!(machine.durable(&member.ticket()).await, [0, 1, 2, 3, 4, 5]);
        assert_eq!(restored(&machine, &member.ticket()).await, [0, 1, 2, 3, 4]);
    });
}

#[test]
fn a_cursor_that_was_given_just_before_a_kill_resumes_in_its_place() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let member = machine.found().await;
        let publish_and_ask = |topic: dtt_core::Topic| async move {
            for content in numbered(0..3, 4) {
                topic.broadcast(content).await.unwrap();
            }
            topic.cursor_before(1).unwrap()
        };
        let cursor = member.call(publish_and_ask).await;
        member.kill();
        assert_eq!(cursor as f64 as u64, cursor);
        let next = machine.start().await.join_with(&member.ticket(), with_log()).await;
        assert_eq!(numbers(&next.stored_after(cursor).await), [2]);
    });
}
