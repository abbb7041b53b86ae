//! The disk space that a log takes during a burst. limits.md: "4 × (`log.size` + the write buffer + the waiting messages) + 4 MiB. If the
//! largest message is larger than `log.size`, use that message's size in the formula." No message of the author waits.

use std::sync::{Arc, Mutex};

use dtt_core::Ticket;
use tokio::time::sleep;

use crate::{
    machine::{Disk, lock},
    script::*,
    world::*,
};

const MIB: usize = 1 << 20;

fn used_space(disk: &Arc<Mutex<Disk>>) -> usize {
    let disk = lock(disk);
    disk.paths().filter_map(|path| disk.read(path)).map(<[u8]>::len).sum()
}

/// The most bytes that the author's files have while it publishes as fast as its log allows.
async fn peak_of_burst(world: &mut World, log_size: usize, message_size: usize) -> usize {
    let machine = Machine::new(world);
    let options = with_options(&format!("log.path=/log,log.size={log_size}"));
    let author = machine.start().await.join_with(&Ticket::random(), options).await;
    let count = (log_size + 6 * MIB) / message_size;
    let disk = machine.disk.clone();
    let burst = author.call(|topic| async move {
        let mut peak = 0;
        for _ in 0..count {
            topic.broadcast(vec![7; message_size]).await.unwrap();
            peak = peak.max(used_space(&disk));
        }
        sleep(seconds(1.0)).await;
        peak.max(used_space(&disk))
    });
    let peak = burst.await;
    author.exit().await;
    peak
}

/// A message of about 4 or 8 KiB just exceeds a size of the database's pages, so it takes twice its size.
#[test]
fn a_burst_keeps_the_files_within_their_limit() {
    simulate(async |mut world| {
        for (log_size, message_size) in
            [(20_000, 125_000), (20_000, MIB), (250_000, 4_100), (MIB, 4_100), (7_000_000, 17_000)]
        {
            let peak = peak_of_burst(&mut world, log_size, message_size).await;
            let buffer = (log_size / 4).max(MIB / 4);
            let limit = 4 * (log_size.max(message_size) + buffer) + 4 * MIB;
            assert!(peak <= limit, "messages of {message_size} bytes in a log of {log_size}: the files have {peak}");
        }
    });
}

/// While a disk stalls, the write buffer may have the only copy of a message. So a full log must not save disk space by a smaller buffer.
#[test]
fn a_full_log_buffers_as_much_as_an_empty_one() {
    simulate(async |mut world| {
        for earlier in [0, 170] {
            let machine = Machine::new(&mut world);
            let options = with_options("log.path=/log,log.size=16MiB");
            let author = machine.start().await.join_with(&Ticket::random(), options).await;
            author.publish(numbered(0..earlier, 100_000)).await;
            sleep(seconds(10.0)).await;

            lock(&machine.disk).is_slow = true;
            // A flush of the slow disk takes 200 ms or more, and these messages fit into a quarter of the log.
            assert_within(millis(author.publish(numbered(0..30, 100_000))).await, 0..200);
            author.kill();
        }
    });
}
