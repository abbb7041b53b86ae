//! Limits the concurrent fetches of one author's payloads.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use tokio::sync::{AcquireError, OnceCell, Semaphore, SemaphorePermit};

use crate::{
    base::{sync::Unpoisoned, weak_map::WeakMap},
    delivery::timers,
    wire::v2::Detached,
};

/// The initial window of concurrent fetches per author. It grows if payloads are small and arrive quickly.
const MIN_WINDOW: usize = 4;
/// Released nodes accept 64 concurrent requests across all topics.
const MAX_WINDOW: usize = 48;
/// A payload weighs one for each 32 KiB, and at most this. What is fetched at once weighs no more than [`MIN_WINDOW`] large ones.
pub(super) const MAX_WEIGHT: usize = 16;

pub(super) fn weight(payload: &Detached) -> usize {
    payload.length.div_ceil(32 << 10).clamp(1, MAX_WEIGHT as u64) as usize
}

#[derive(Debug)]
pub(super) struct Window {
    count: Semaphore,
    /// The permits of `count`, taken or not.
    size: Mutex<usize>,
    weight: Semaphore,
    downloads: Mutex<WeakMap<Detached, OnceCell<Bytes>>>,
}

/// A permit to fetch one payload.
#[derive(Debug)]
pub(super) struct FetchPermit<'a> {
    count: SemaphorePermit<'a>,
    _weight: SemaphorePermit<'a>,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            count: Semaphore::new(MIN_WINDOW),
            size: MIN_WINDOW.into(),
            weight: Semaphore::new(MIN_WINDOW * MAX_WEIGHT),
            downloads: WeakMap::new().into(),
        }
    }
}

impl Window {
    /// Waits until another payload may be fetched.
    pub(super) async fn acquire(&self, payload: &Detached) -> Result<FetchPermit<'_>, AcquireError> {
        let count = self.count.acquire().await?;
        Ok(FetchPermit { count, _weight: self.weight.acquire_many(weight(payload) as u32).await? })
    }

    /// The outcome of a payload's download, which concurrent fetches share. If the one that downloads ends early, the next takes over.
    pub(super) fn download(&self, payload: Detached) -> Arc<OnceCell<Bytes>> {
        self.downloads.lock().unpoisoned().get_or_default(payload)
    }

    /// Releases a permit; `took` is the duration of a successful fetch. As in TCP's slow start, a fast fetch grows the window by one, and a
    /// slow one shrinks it. That fills a high-latency path without causing timeouts on a slow one.
    pub(super) fn adapt(&self, permit: FetchPermit<'_>, took: Duration) {
        let mut size = self.size.lock().unpoisoned();
        if took < timers::PIECE_GRACE && *size < MAX_WINDOW {
            *size += 1;
            self.count.add_permits(1);
        } else if took > timers::PIECE_GRACE && *size > MIN_WINDOW {
            *size -= 1;
            permit.count.forget();
        }
    }
}
