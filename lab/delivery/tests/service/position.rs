//! The option `log.reader`, and `commit`: what a saved position survives.

use dtt_core::{ErrorKind, Event, Ticket};
use futures_util::FutureExt;
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, world::*};

const READER: &str = "log.path=/log,log.reader=printer";

async fn start(machine: &Machine, ticket: &Ticket) -> Member {
    machine.start().await.join_with(ticket, with_options(READER)).await
}

fn commit(member: &Member, cursor: Option<u64>) -> impl Future<Output = dtt_core::Result<()>> + use<> {
    member.call(move |topic| async move { topic.commit(cursor).await })
}

/// The member's next messages are these. Returns the cursor of the last one.
async fn reads(member: &Member, numbers: std::ops::Range<u32>) -> Option<u64> {
    let mut events = member.call(|topic| async move { topic.subscribe() }).await;
    receives(&mut events, numbers).await.cursor
}

/// The redo log is so small that some commits are checkpoints.
#[test]
fn a_commit_survives_a_loss_of_power_at_the_moment_when_it_returns() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        machine.network.set_limits([("redo_bytes", 8192)].into());
        for run in 0..12 {
            let member = start(&machine, &ticket).await;
            member.publish(numbered(2 * run..2 * run + 2, 1800)).await;
            let cursor = reads(&member, run..run + 1).await;

            let (victim, disk) = (member.clone(), machine.disk.clone());
            let commit_and_fail = async move |topic: dtt_core::Topic| {
                topic.flush().await.unwrap();
                topic.commit(cursor).await.unwrap();
                victim.kill();
                lock(&disk).lose_power();
            };
            member.call(commit_and_fail).await;
        }
    });
}

#[test]
fn a_lower_cursor_rewinds_and_each_name_has_its_own_position() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let member = start(&machine, &ticket).await;
        member.publish(numbered(0..4, 4)).await;
        let first = reads(&member, 0..1).await;
        commit(&member, reads(&member, 0..3).await).await.unwrap();
        commit(&member, None).await.unwrap();
        reads(&member, 3..4).await;
        commit(&member, first).await.unwrap();
        reads(&member, 1..4).await;
        member.exit().await;

        let other = machine.start().await.join_with(&ticket, with_options("log.path=/log,log.reader=other")).await;
        commit(&other, reads(&other, 0..4).await).await.unwrap();
        let (node, again) = (other.peer.node.clone(), ticket.clone());
        let refused = other.peer.run(async move { node.join_ticket(&again, with_options(READER)).await }).await;
        let expected = "log.reader: \"printer\" is given, but the topic is open with the reader \"other\"";
        assert_eq!(refused.unwrap_err().to_string(), expected);
        other.exit().await;

        let member = start(&machine, &ticket).await;
        reads(&member, 1..4).await;
        commit(&member, Some(0)).await.unwrap();
        reads(&member, 0..4).await;
    });
}

#[test]
fn a_restored_backup_brings_its_own_position_along() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let member = start(&machine, &ticket).await;
        member.publish(numbered(0..4, 4)).await;
        commit(&member, reads(&member, 0..2).await).await.unwrap();
        member.call(|topic| async move { topic.backup("/backup").await.unwrap() }).await;
        member.publish(numbered(4..6, 4)).await;
        commit(&member, reads(&member, 2..6).await).await.unwrap();
        member.exit().await;

        lock(&machine.disk).rename("/backup".as_ref(), "/log".as_ref()).unwrap();
        reads(&start(&machine, &ticket).await, 2..4).await;
    });
}

/// A log with records would salvage nothing here, since its access list might be outdated.
#[test]
fn an_older_database_with_a_position_still_salvages_its_redo_log() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        machine.network.set_limits([("redo_bytes", 8192)].into());
        let member = start(&machine, &ticket).await;
        member.publish(numbered(0..1, 4)).await;
        commit(&member, reads(&member, 0..1).await).await.unwrap();
        // A message that exceeds the redo log causes a checkpoint.
        member.publish(numbered(1..2, 9000)).await;
        reads(&member, 1..2).await;
        let older = lock(&machine.disk).read("/log".as_ref()).unwrap().to_vec();
        for (number, size) in [(2, 9000), (3, 4)] {
            member.publish(numbered(number..number + 1, size)).await;
            commit(&member, reads(&member, if number == 2 { 1..3 } else { 3..4 }).await).await.unwrap();
        }
        member.kill();

        lock(&machine.disk).overwrite("/log".as_ref(), &older);
        let member = start(&machine, &ticket).await;
        let mut events = member.call(|topic| async move { topic.subscribe() }).await;
        let mut numbers = Vec::new();
        while let Ok(event) = timeout(seconds(5.0), next_delivery(&mut events)).await {
            numbers.extend(if let Event::Received(message) = event { Some(number(&message)) } else { None });
        }
        assert!(numbers.starts_with(&[1]) && numbers.ends_with(&[3]), "{numbers:?}");
    });
}

#[test]
fn a_position_holds_no_message_back_and_the_trimmed_ones_are_reported() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let member = machine.start().await.join_with(&ticket, with_options(&format!("{READER},log.size=20kB"))).await;
        member.publish(numbered(0..1, 1000)).await;
        commit(&member, reads(&member, 0..1).await).await.unwrap();
        member.publish(numbered(1..100, 1000)).await;
        member.exit().await;

        let member = start(&machine, &ticket).await;
        let mut events = member.call(|topic| async move { topic.subscribe() }).await;
        let Event::Missed { first, .. } = next_report(&mut events).await else { panic!("the loss is not named") };
        assert_eq!(first, 1);
    });
}

async fn next_report(events: &mut dtt_core::Events) -> Event {
    loop {
        if let event @ (Event::Received(_) | Event::Missed { .. } | Event::Lagged(_)) = events.next().await.unwrap() {
            return event;
        }
    }
}

#[test]
fn a_commit_on_a_full_disk_fails_and_a_later_one_succeeds() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let member = start(&machine, &ticket).await;
        member.publish(numbered(0..2, 4)).await;
        let cursor = reads(&member, 0..1).await;
        sleep(seconds(1.0)).await;

        lock(&machine.disk).is_full = true;
        let error = commit(&member, cursor).await.unwrap_err();
        assert!(error.kind() == ErrorKind::System && error.to_string().contains("storage space"), "{error}");
        reads(&member, 0..2).await;

        lock(&machine.disk).is_full = false;
        commit(&member, cursor).await.unwrap();
        member.kill();
        reads(&start(&machine, &ticket).await, 1..2).await;
    });
}

#[test]
fn a_suspended_node_locks_nothing_for_a_commit_and_then_has_the_position_of_its_extension() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let app = start(&machine, &ticket).await;
        app.publish(numbered(0..4, 4)).await;
        let first = reads(&app, 0..1).await;
        app.set_suspended(true).await;
        let extension = start(&machine, &ticket).await;
        commit(&extension, reads(&extension, 0..3).await).await.unwrap();
        extension.exit().await;
        app.set_suspended(false).await;
        reads(&app, 3..4).await;

        app.set_suspended(true).await;
        let mut waiting = Box::pin(commit(&app, first));
        sleep(seconds(60.0)).await;
        assert!((&mut waiting).now_or_never().is_none());
        start(&machine, &ticket).await.exit().await;
        app.set_suspended(false).await;
        waiting.await.unwrap();
        reads(&app, 1..4).await;

        app.set_suspended(true).await;
        let waiting = commit(&app, first);
        sleep(seconds(1.0)).await;
        app.close(true).await;
        assert_eq!(waiting.await.unwrap_err().kind(), ErrorKind::Closed);
    });
}

#[test]
fn values_without_a_neighbor_says_so_and_names_the_call_that_does_not_wait() {
    simulate(async |mut world| {
        let [alone] = world.swarm().await;
        let error = alone.call(|topic| async move { topic.values("#", seconds(1.0)).await }).await.unwrap_err();
        assert!(matches!(error, dtt_core::Error::Timeout { .. }));
        assert!(
            error
                .to_string()
                .starts_with("values did not finish within 1000 ms: this node has no neighbor; local_values")
        );
    });
}

#[test]
fn overlapping_commits_are_saved_in_the_order_of_their_calls_and_share_flushes() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let member = start(&machine, &ticket).await;
        member.publish(numbered(0..201, 4)).await;
        let last = reads(&member, 0..200).await.unwrap();

        // The last call rewinds, and is polled first.
        let cursors = (last - 199..=last).chain([last - 50]);
        let calls: Vec<_> = cursors.map(|cursor| member.topic.commit(cursor)).collect();
        let before = lock(&machine.disk).flushes.len();
        let tasks: Vec<_> = calls.into_iter().rev().map(|call| member.peer.run(call)).collect();
        futures_util::future::try_join_all(tasks).await.unwrap();
        assert!(lock(&machine.disk).flushes.len() - before <= 2);

        member.kill();
        reads(&start(&machine, &ticket).await, 150..151).await;
    });
}

#[test]
fn closing_the_subscriber_the_topic_or_the_node_ends_the_wait_of_a_suspended_commit() {
    simulate(async |mut world| {
        for closed in ["subscriber", "topic", "node"] {
            let member = start(&Machine::new(&mut world), &Ticket::random()).await;
            member.publish(numbered(0..1, 4)).await;
            let mut events = member.call(|topic| async move { topic.subscribe() }).await;
            let cursor = next_message(&mut events).await.cursor;
            member.set_suspended(true).await;

            let mut waiting = Box::pin(commit(&member, cursor));
            assert!(timeout(seconds(60.0), &mut waiting).await.is_err());
            match closed {
                "subscriber" => events.close(),
                _ => member.close(closed == "node").await,
            }
            assert_eq!(waiting.await.unwrap_err().kind(), ErrorKind::Closed);
            // A callback may begin its commit only after the close.
            assert_eq!(commit(&member, cursor).await.unwrap_err().kind(), ErrorKind::Closed);
        }
    });
}

#[test]
fn the_report_of_a_lost_side_file_comes_before_the_messages_behind_that_loss() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let member = start(&machine, &ticket).await;
        member.publish(numbered(0..1, 4)).await;
        member.exit().await;

        let member = start(&machine, &ticket).await;
        member.publish(numbered(1..2, 4)).await;
        member.kill();
        let side_files: Vec<_> = lock(&machine.disk).paths().filter(|path| !path.ends_with("log")).cloned().collect();
        for path in side_files {
            lock(&machine.disk).delete(&path);
        }

        let member = start(&machine, &ticket).await;
        member.publish(numbered(2..4, 4)).await;
        member.exit().await;

        let member = start(&machine, &ticket).await;
        let mut events = member.call(|topic| async move { topic.subscribe() }).await;
        receives(&mut events, 0..1).await;
        assert_eq!(next_report(&mut events).await, Event::Lagged(None));
        receives(&mut events, 2..4).await;
    });
}
