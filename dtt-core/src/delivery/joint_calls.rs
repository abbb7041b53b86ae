//! The broadcasts of an author with a log that wait to be signed and journaled together.
//!
//! A call adds its message, and then publishes all that have gathered. In between, it may *yield*, which lets the program begin further
//! calls. A message gets its number only when it is published, so a call that is given up or fails has used none.
//!
//! A call that yields moves to another thread and back, which halves the rate of a program that awaits each call. But a call that does not
//! yield has ended before the next one begins, so it never shows that its program would overlap them. Therefore a call of a burst yields
//! now and then, and the later ones do so for as long as that brings them company.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU32, Ordering::Relaxed},
};

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::{
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
    },
    gossip::{OnSent, Permit},
};

/// Calls stop yielding when so many in a row have been alone. Afterward, one call in so many yields.
const MAX_LONE_YIELDS: u32 = 4;
const YIELD_INTERVAL: u32 = 32;

/// A message's session and number.
type Outcome = Result<(u64, u64)>;

pub(super) struct JointCalls {
    /// In the order of the calls. The room in gossip's queue bounds their number.
    waiting: Mutex<Vec<JointCall>>,
    /// How many calls in a row have been published alone.
    lone_calls: AtomicU32,
}

pub(super) struct JointCall {
    pub(super) content: Bytes,
    pub(super) permit: Permit,
    pub(super) on_sent: OnSent,
    pub(super) caller: oneshot::Sender<Outcome>,
}

/// What a topic has done with a message.
#[derive(Debug)]
pub(crate) enum Accepted {
    /// It is published, with this session and number.
    Published(u64, u64),
    /// It has its place in the order, and the caller has to pass this to `Publisher::finish`.
    Gathered(Gathered),
}

/// Dropping it withdraws the message, unless another call has published that message already.
#[derive(Debug)]
pub(crate) struct Gathered {
    calls: Arc<JointCalls>,
    outcome: oneshot::Receiver<Outcome>,
}

impl Default for JointCalls {
    fn default() -> Self {
        Self { waiting: Mutex::default(), lone_calls: MAX_LONE_YIELDS.into() }
    }
}

impl JointCalls {
    pub(super) fn add(self: &Arc<Self>, content: Bytes, permit: Permit, on_sent: OnSent) -> Gathered {
        let (caller, outcome) = oneshot::channel();
        self.waiting.lock().unpoisoned().push(JointCall { content, permit, on_sent, caller });
        Gathered { calls: self.clone(), outcome }
    }

    pub(super) fn take_all(&self) -> Vec<JointCall> {
        let calls: Vec<JointCall> = std::mem::take(&mut self.waiting.lock().unpoisoned());
        match calls.len() {
            0 => {}
            1 => _ = self.lone_calls.fetch_add(1, Relaxed),
            _ => self.lone_calls.store(0, Relaxed),
        }
        calls
    }

    /// Whether the next call of a burst yields.
    pub(super) fn should_yield(&self) -> bool {
        let lone_calls = self.lone_calls.load(Relaxed);
        lone_calls < MAX_LONE_YIELDS || lone_calls.is_multiple_of(YIELD_INTERVAL)
    }
}

impl Gathered {
    /// `None` while the message waits.
    pub(super) fn outcome(&mut self) -> Option<Outcome> {
        match self.outcome.try_recv() {
            Ok(outcome) => Some(outcome),
            Err(oneshot::error::TryRecvError::Empty) => None,
            Err(oneshot::error::TryRecvError::Closed) => Some(Err(Error::Closed("the topic"))),
        }
    }
}

impl Drop for Gathered {
    fn drop(&mut self) {
        if !self.outcome.is_terminated() {
            self.outcome.close();
            self.calls.waiting.lock().unpoisoned().retain(|call| !call.caller.is_closed());
        }
    }
}

impl std::fmt::Debug for JointCalls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JointCalls")
    }
}
