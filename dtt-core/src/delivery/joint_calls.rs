//! The broadcasts of an author with a log that wait to be signed and journaled together.
//!
//! A call adds its message, and then publishes all that have gathered. In between, it lets the other tasks run once if further calls are
//! pending. A message gets its number only when it is published, so a call that is given up or fails has used none.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::{
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
    },
    gossip::{OnSent, Permit},
};

/// A message's session and number.
type Outcome = Result<(u64, u64)>;

/// In the order of the calls. The room in gossip's queue bounds their number.
#[derive(Default)]
pub(super) struct JointCalls(Mutex<Vec<JointCall>>);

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

impl JointCalls {
    pub(super) fn add(self: &Arc<Self>, content: Bytes, permit: Permit, on_sent: OnSent) -> Gathered {
        let (caller, outcome) = oneshot::channel();
        self.0.lock().unpoisoned().push(JointCall { content, permit, on_sent, caller });
        Gathered { calls: self.clone(), outcome }
    }

    pub(super) fn take_all(&self) -> Vec<JointCall> {
        std::mem::take(&mut self.0.lock().unpoisoned())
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
            self.calls.0.lock().unpoisoned().retain(|call| !call.caller.is_closed());
        }
    }
}

impl std::fmt::Debug for JointCalls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JointCalls")
    }
}
