//! What the payloads of one author have in common: they are fetched a few at a time, and if nobody has the rest, this node finds
//! that out soon.
//!
//! A program gets the messages of an author in order. If the author is gone, it should not wait for one payload after the other.

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use tokio::sync::{AcquireError, Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;

use super::offers::{AT_ONCE, MAX_AT_ONCE, MAX_WEIGHT, weight};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned, time::Instant},
    delivery::timers,
    wire::v2::Detached,
};

const SCARCE_AT_ONCE: usize = 24;

/// Whom this node can ask.
#[derive(Debug, Clone, Default)]
pub(crate) struct Around {
    /// The first one is the likeliest to have the payload.
    pub(crate) neighbors: Vec<PeerId>,
    /// The payload's author, unless that is this node. It is asked if the others bring nothing.
    pub(crate) author: Option<PeerId>,
    /// Whether it is this node, in an earlier session.
    pub(crate) is_own: bool,
    /// Whether it is connected, and the failure detector does not suspect it.
    pub(crate) author_is_responsive: bool,
    /// Whether it has said farewell.
    pub(crate) author_left: bool,
    /// Whether others could be found now, if there are any.
    pub(crate) is_online: bool,
    /// Whether this node's own log has the message, as when a history repeats it.
    pub(crate) is_stored: bool,
}

/// What the neighbors' answers about a payload promise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hope {
    Nothing,
    /// A neighbor seems to be fetching it, too, and may get it from the author.
    Waits,
    /// A neighbor offers what is missing, or the author is there and has not answered yet.
    Offers,
}

#[derive(Debug)]
pub(crate) struct Source {
    turns: Semaphore,
    weight: Semaphore,
    state: Mutex<State>,
    /// Cancelled when everything is given up.
    pub(crate) dry: CancellationToken,
}

#[derive(Debug)]
struct State {
    /// When a piece came last, and when a neighbor last promised something. Time without any neighbor does not count.
    came: Instant,
    hoped: Instant,
    /// When a fetch last looked at the time, and when that last followed a break.
    looked: Instant,
    resumed: Instant,
    /// Since when there is no neighbor, and since when others would have been found meanwhile.
    offline_since: Option<Instant>,
    alone_since: Option<Instant>,
    is_scarce: bool,
    /// How many payloads may be fetched at once by now.
    turns: usize,
    /// Whether they have ever been scarce. From then on, so many large ones may be fetched at once, too.
    was_scarce: bool,
}

/// The right to fetch a payload.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    count: SemaphorePermit<'a>,
    _weight: SemaphorePermit<'a>,
}

impl Source {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        let (offline_since, alone_since) = (None, None);
        let state = State {
            came: now,
            hoped: now,
            looked: now,
            resumed: now,
            offline_since,
            alone_since,
            is_scarce: false,
            turns: AT_ONCE,
            was_scarce: false,
        };
        Self {
            turns: Semaphore::new(AT_ONCE),
            weight: Semaphore::new(AT_ONCE * MAX_WEIGHT),
            state: state.into(),
            dry: CancellationToken::new(),
        }
    }

    /// Waits until another payload may be fetched.
    pub(crate) async fn turn(&self, payload: &Detached) -> Result<Turn<'_>, AcquireError> {
        let count = self.turns.acquire().await?;
        Ok(Turn { count, _weight: self.weight.acquire_many(weight(payload) as u32).await? })
    }

    /// Ends a turn whose payload came in this time, if it did. As in TCP's slow start, each quick one lets one more be fetched at once,
    /// and each slow one takes that back. So a long path is filled, and on a slow one no payload waits until it is given up.
    pub(crate) fn adapt(&self, turn: Turn<'_>, took: Option<Duration>) {
        let (mut state, Some(took)) = (self.state(), took) else { return };
        if took < timers::PIECE_GRACE && state.turns < MAX_AT_ONCE {
            state.turns += 1;
            self.turns.add_permits(1);
        } else if took > timers::PIECE_GRACE && state.turns > AT_ONCE {
            state.turns -= 1;
            turn.count.forget();
        }
    }

    /// A piece has come.
    pub(crate) fn came(&self) {
        let mut state = self.state();
        (state.came, state.is_scarce) = (Instant::now(), false);
    }

    /// Since when the fetches have run without a break. Each looks every moment, so after a break this process has stood still, or its
    /// topic has waited for the disk. Then answers wait to be read, and nobody is late.
    pub(crate) fn running_since(&self) -> Instant {
        let (mut state, now) = (self.state(), Instant::now());
        if now - std::mem::replace(&mut state.looked, now) > timers::MAX_PAYLOAD_POLL_DELAY {
            (state.resumed, state.came, state.hoped, state.is_scarce) = (now, now, now, false);
            state.alone_since = None;
        }
        state.resumed
    }

    /// Whether to give up a payload that has been asked for since `since`.
    pub(crate) fn gives_up(&self, around: &Around, hope: Hope, since: Instant) -> bool {
        let (mut state, now) = (self.state(), Instant::now());
        if around.neighbors.is_empty() && !around.author_left {
            let offline = now - *state.offline_since.get_or_insert(now);
            state.alone_since = around.is_online.then(|| state.alone_since.unwrap_or(now));
            let is_over = offline > timers::OFFLINE_TIMEOUT
                || state.alone_since.is_some_and(|since| now - since > timers::ISOLATED_TIMEOUT);
            if is_over {
                self.dry.cancel();
            }
            return is_over;
        }
        state.alone_since = None;
        if state.offline_since.take().is_some() {
            (state.came, state.hoped, state.is_scarce) = (now, now, false);
        }
        if hope != Hope::Nothing {
            state.hoped = now;
        }
        let quiet = now - state.came;
        if !state.is_scarce && (quiet > timers::PIECE_TIMEOUT || quiet.min(now - state.hoped) > timers::SCARCE_AFTER) {
            state.is_scarce = true;
            let more = SCARCE_AT_ONCE.saturating_sub(state.turns);
            state.turns += more;
            self.turns.add_permits(more);
            if !std::mem::replace(&mut state.was_scarce, true) {
                self.weight.add_permits((SCARCE_AT_ONCE - AT_ONCE) * MAX_WEIGHT);
            }
        }
        if state.is_scarce && around.neighbors.is_empty() {
            self.dry.cancel();
        }
        state.is_scarce && hope != Hope::Offers && now - since > timers::SCARCE_TIMEOUT
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}
