//! State shared by the fetches of one author's payloads: the concurrency window, and the detection of unavailable payloads.
//!
//! An author's messages are delivered in order, so the payloads of a dead author must time out together, not one after another.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use tokio::sync::{AcquireError, OnceCell, Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;

use crate::{
    base::{ids::PeerId, sync::Unpoisoned, time::Instant, weak_map::WeakMap},
    delivery::timers,
    wire::v2::Detached,
};

const SCARCE_WINDOW: usize = 24;
/// The initial window of concurrent fetches per author. It grows if payloads are small and arrive quickly.
const MIN_WINDOW: usize = 4;
/// Released nodes accept 64 concurrent requests across all topics.
const MAX_WINDOW: usize = 48;
/// A payload weighs one for each 32 KiB, and at most this. What is fetched at once weighs no more than [`MIN_WINDOW`] large ones.
pub(super) const MAX_WEIGHT: usize = 16;

pub(super) fn weight(payload: &Detached) -> usize {
    payload.length.div_ceil(32 << 10).clamp(1, MAX_WEIGHT as u64) as usize
}

/// The peers that may supply a payload.
#[derive(Debug, Clone, Default)]
pub(crate) struct Providers {
    /// The first one is the likeliest to have the payload.
    pub(crate) neighbors: Vec<PeerId>,
    /// The payload's author, unless that is this node. It is asked if the neighbors stall.
    pub(crate) author: Option<PeerId>,
    /// Whether it is this node, in an earlier session.
    pub(crate) is_own: bool,
    /// Whether it is connected, and the failure detector does not suspect it.
    pub(crate) author_is_responsive: bool,
    /// Whether it has left the topic gracefully.
    pub(crate) author_left: bool,
    /// Whether discovery works now.
    pub(crate) is_online: bool,
    /// Whether this node's own log has the message, as when a history repeats it.
    pub(crate) is_stored: bool,
}

/// A payload's availability, judged by the open responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Availability {
    Unavailable,
    /// A neighbor seems to be fetching it, too, and may get it from the author.
    PeerFetching,
    /// A neighbor offers what is missing, or the author is there and has not answered yet.
    Offered,
}

#[derive(Debug)]
pub(crate) struct Source {
    window: Semaphore,
    weight: Semaphore,
    state: Mutex<State>,
    downloads: Mutex<WeakMap<Detached, OnceCell<Option<Bytes>>>>,
    /// Canceled to abandon all fetches.
    pub(crate) abandoned: CancellationToken,
}

#[derive(Debug)]
struct State {
    /// When a piece last arrived, and when a payload last seemed available. Time without neighbors does not count.
    last_piece: Instant,
    last_available: Instant,
    /// The last poll by any fetch, and the last one after a stall of this process.
    last_poll: Instant,
    resumed: Instant,
    /// Since when there has been no neighbor, and since when that has been so although discovery works.
    offline_since: Option<Instant>,
    alone_since: Option<Instant>,
    is_scarce: bool,
    /// The current limit of concurrent fetches.
    window: usize,
    /// Whether payloads were ever scarce. The weight limit stays raised from then on.
    was_scarce: bool,
}

/// A permit to fetch one payload.
#[derive(Debug)]
pub(crate) struct FetchPermit<'a> {
    count: SemaphorePermit<'a>,
    _weight: SemaphorePermit<'a>,
}

impl Source {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        let (offline_since, alone_since) = (None, None);
        let state = State {
            last_piece: now,
            last_available: now,
            last_poll: now,
            resumed: now,
            offline_since,
            alone_since,
            is_scarce: false,
            window: MIN_WINDOW,
            was_scarce: false,
        };
        Self {
            window: Semaphore::new(MIN_WINDOW),
            weight: Semaphore::new(MIN_WINDOW * MAX_WEIGHT),
            state: state.into(),
            downloads: WeakMap::new().into(),
            abandoned: CancellationToken::new(),
        }
    }

    /// Waits until another payload may be fetched.
    pub(crate) async fn acquire(&self, payload: &Detached) -> Result<FetchPermit<'_>, AcquireError> {
        let count = self.window.acquire().await?;
        Ok(FetchPermit { count, _weight: self.weight.acquire_many(weight(payload) as u32).await? })
    }

    /// The outcome of a payload's download, which concurrent fetches share. If the one that downloads is dropped, the next takes over.
    pub(super) fn download(&self, payload: Detached) -> Arc<OnceCell<Option<Bytes>>> {
        self.downloads.lock().unpoisoned().get_or_default(payload)
    }

    /// Releases a permit; `took` is the duration of a successful fetch. As in TCP's slow start, a fast fetch grows the window by one, and a
    /// slow one shrinks it. That fills a high-latency path without causing timeouts on a slow one.
    pub(super) fn adapt(&self, permit: FetchPermit<'_>, took: Option<Duration>) {
        let (mut state, Some(took)) = (self.state(), took) else { return };
        if took < timers::PIECE_GRACE && state.window < MAX_WINDOW {
            state.window += 1;
            self.window.add_permits(1);
        } else if took > timers::PIECE_GRACE && state.window > MIN_WINDOW {
            state.window -= 1;
            permit.count.forget();
        }
    }

    /// A piece has arrived.
    pub(super) fn on_piece(&self) {
        let mut state = self.state();
        (state.last_piece, state.is_scarce) = (Instant::now(), false);
    }

    /// When the last local stall ended. A long pause between polls means that the process was stopped or the topic waited for the disk.
    /// Responses may then be unread, so the timeouts restart.
    pub(super) fn running_since(&self) -> Instant {
        let (mut state, now) = (self.state(), Instant::now());
        if now - std::mem::replace(&mut state.last_poll, now) > timers::MAX_PAYLOAD_POLL_DELAY {
            (state.resumed, state.last_piece, state.last_available, state.is_scarce) = (now, now, now, false);
            state.alone_since = None;
        }
        state.resumed
    }

    /// Whether to give up a payload that has been asked for since `since`.
    pub(crate) fn gives_up(&self, providers: &Providers, availability: Availability, since: Instant) -> bool {
        let (mut state, now) = (self.state(), Instant::now());
        if providers.neighbors.is_empty() && !providers.author_left {
            let offline = now - *state.offline_since.get_or_insert(now);
            state.alone_since = providers.is_online.then(|| state.alone_since.unwrap_or(now));
            let is_over = offline > timers::OFFLINE_TIMEOUT
                || state.alone_since.is_some_and(|since| now - since > timers::ISOLATED_TIMEOUT);
            if is_over {
                self.abandoned.cancel();
            }
            return is_over;
        }
        state.alone_since = None;
        if state.offline_since.take().is_some() {
            (state.last_piece, state.last_available, state.is_scarce) = (now, now, false);
        }
        if availability != Availability::Unavailable {
            state.last_available = now;
        }
        let quiet = now - state.last_piece;
        if !state.is_scarce
            && (quiet > timers::PIECE_TIMEOUT || quiet.min(now - state.last_available) > timers::SCARCE_AFTER)
        {
            state.is_scarce = true;
            let more = SCARCE_WINDOW.saturating_sub(state.window);
            state.window += more;
            self.window.add_permits(more);
            if !std::mem::replace(&mut state.was_scarce, true) {
                self.weight.add_permits((SCARCE_WINDOW - MIN_WINDOW) * MAX_WEIGHT);
            }
        }
        if state.is_scarce && providers.neighbors.is_empty() {
            self.abandoned.cancel();
        }
        state.is_scarce && availability != Availability::Offered && now - since > timers::SCARCE_TIMEOUT
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}
