//! Guarantee 5: what survives the death of a process, and what survives a loss of power.

use dtt_core::{Ticket, Topic};

use crate::{machine::lock, script::*, world::*};

async fn flush(member: &Member) -> dtt_core::Result<()> {
    member.call(|topic| async move { topic.flush().await }).await
}

/// The redo log is full after every third message, and each second process begins by replaying it.
#[test]
fn each_flush_survives_a_loss_of_power_also_after_earlier_crashes() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        machine.network.set_limits([("redo_bytes", 8192)].into());
        for numbers in [0..2, 2..3, 3..8, 8..9] {
            let member = machine.start().await.join_with(&ticket, with_log()).await;
            for number in numbers {
                member.publish(numbered(number..number + 1, 2500)).await;
                flush(&member).await.unwrap();
                assert_eq!(machine.durable(&ticket).await, Vec::from_iter(0..=number));
            }
            member.kill();
            lock(&machine.disk).lose_power();
        }
    });
}

#[test]
fn a_flush_with_nothing_to_write_still_notices_a_lost_file() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let member = machine.found().await;
        member.publish(numbered(0..3, 4)).await;
        tokio::time::sleep(seconds(5.0)).await;
        lock(&machine.disk).delete("/log-wal".as_ref());
        flush(&member).await.unwrap();
        assert_eq!(machine.durable(&member.ticket()).await, [0, 1, 2]);

        tokio::time::sleep(seconds(5.0)).await;
        lock(&machine.disk).delete("/log".as_ref());
        assert!(flush(&member).await.is_err());
    });
}

#[test]
fn a_flush_fails_if_the_disk_refuses_it() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let (author, mut events) = (world.peer().await.meet(&keeper).await, keeper.topic.subscribe());
        assert_eq!(confirm(&author, post(&author, "\0\0\0\0").await, 1).await, Ok(()));
        lock(&machine.disk).is_full = true;
        author.publish(numbered(1..2, 3000)).await;
        receives(&mut events, 0..2).await;
        assert!(flush(&keeper).await.is_err());
        lock(&machine.disk).is_full = false;
        tokio::time::sleep(seconds(10.0)).await;
        flush(&keeper).await.unwrap();
        assert_eq!(machine.durable(&keeper.ticket()).await, [0, 1]);
    });
}

#[test]
fn a_message_survives_its_process_once_broadcast_has_returned() {
    simulate(async |mut world| {
        for options in ["log.path=/log", "log.path=/log,delivery.batch_signatures=false"] {
            let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
            let member = machine.start().await.join_with(&ticket, with_options(options)).await;
            let victim = member.clone();
            let burst = |topic: Topic| async move {
                for content in numbered(0..10, 4) {
                    topic.broadcast(content).await.unwrap();
                }
                victim.kill();
            };
            member.call(burst).await;
            let member = machine.start().await.join_with(&ticket, with_log()).await;
            receives(&mut member.subscribe_after(0).await, 0..10).await;
        }
    });
}

#[test]
fn a_log_on_a_slow_disk_is_one_file_when_its_node_has_closed() {
    simulate(async |mut world| {
        for is_dropped in [false, true] {
            let mut machine = Machine::new(&mut world);
            machine.close_timeout = Some(seconds(0.1));
            let Member { peer, topic } = machine.found().await;
            lock(&machine.disk).is_slow = true;
            let node = peer.node.clone();
            let close = async move {
                topic.broadcast("last").await.unwrap();
                let _kept = (!is_dropped).then_some(topic);
                node.close().await.unwrap();
            };
            assert!(millis(peer.run(close)).await > 100);
            assert_eq!(Vec::from_iter(lock(&machine.disk).paths()), ["/log"]);
        }
    });
}
