//! A bottleneck on which all streams between some machines and the others take turns.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until},
};

use super::lock;

/// How long the queued bytes may take to pass. A stream waits only after its turn, so without this limit new streams would exceed the
/// link's rate without bound, and stall all older streams.
const MAX_QUEUE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct SlowLink {
    behind: BTreeSet<usize>,
    per_byte: Duration,
    free_at: Mutex<Instant>,
    /// Orders the streams that wait for room in the queue.
    waiting: tokio::sync::Mutex<()>,
}

impl SlowLink {
    pub(super) fn new(behind: BTreeSet<usize>, bytes_per_second: u32) -> Arc<Self> {
        let per_byte = Duration::from_secs(1) / bytes_per_second;
        Arc::new(Self { behind, per_byte, free_at: Mutex::new(Instant::now()), waiting: tokio::sync::Mutex::new(()) })
    }

    pub(super) fn is_between(&self, one: usize, other: usize) -> bool {
        self.behind.contains(&one) != self.behind.contains(&other)
    }

    pub(super) fn is_congested(&self) -> bool {
        self.queued() > Duration::from_millis(10)
    }

    fn queued(&self) -> Duration {
        lock(&self.free_at).saturating_duration_since(Instant::now())
    }

    /// Queues bytes. Returns when they have passed.
    pub(super) fn occupy(&self, bytes: usize) -> Instant {
        let mut free_at = lock(&self.free_at);
        *free_at = Instant::now().max(*free_at) + self.per_byte * bytes as u32;
        *free_at
    }

    /// If the queue is full, returns a signal for the caller's turn. A task does the waiting, so a stopped process holds nobody up.
    pub(super) fn wait_for_room(self: Arc<Self>) -> Option<oneshot::Receiver<()>> {
        if self.queued() <= MAX_QUEUE {
            return None;
        }
        let (admit, admitted) = oneshot::channel();
        tokio::spawn(async move {
            let _first = self.waiting.lock().await;
            if self.queued() > MAX_QUEUE {
                sleep_until(Instant::now() + self.queued() - MAX_QUEUE).await;
            }
            if admit.send(()).is_ok() {
                // The stream writes before the next one looks at the queue.
                tokio::task::yield_now().await;
            }
        });
        Some(admitted)
    }
}
