//! What a topic of protocol version 2 waits for before it stops.
//!
//! 1. The open requests are answered.
//! 2. Without a log, this node's memory has the only copy of what it has published. So the topic waits until a member has acknowledged the
//!    newest message and write.
//! 3. The neighbors fetch the last payloads, and get the last Haves and acknowledgments.

use std::{future::pending, sync::atomic::Ordering, time::Duration};

use futures_util::{
    FutureExt,
    future::{OptionFuture, join, join3},
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    closer::{Progress, Wait},
    features::Features,
    send_order::SendOrder,
    timers::ACKNOWLEDGMENT_WAIT,
};
use crate::{
    base::{
        error::{Error, Result},
        time::{Instant, sleep, sleep_until, timeout, timeout_at},
    },
    discovery::Discovery,
};

/// The share of `close_timeout` in which others may still fetch payloads. The rest is for the `Disconnect`.
const PAYLOAD_DRAIN_SHARE: f64 = 0.75;
/// The share in which handlers may still answer. It is less, since the bindings then wait for those that closing cancels.
const REQUEST_DRAIN_SHARE: f64 = 0.5;
/// The share of a given `close_timeout` in which an acknowledgment may still come.
const ACKNOWLEDGMENT_SHARE: f64 = 0.85;

/// What the task that closes a topic lends to its drain.
pub(super) struct Drain<'a> {
    pub(super) close_timeout: Duration,
    pub(super) send_order: &'a SendOrder,
    pub(super) discovery: &'a Discovery,
    /// Ends the wait for an acknowledgment.
    pub(super) impatient: &'a CancellationToken,
    pub(super) progress: &'a watch::Sender<Progress>,
}

impl Features {
    /// Fails if closing has come so far that the topic takes no further message or write.
    pub(super) fn ensure_unsealed(&self) -> Result<()> {
        let is_sealed = self.confirming.as_ref().is_some_and(|it| it.is_sealed.load(Ordering::SeqCst));
        if is_sealed { Err(Error::Closed("the topic")) } else { Ok(()) }
    }

    /// The error of `close`, if the topic stops now.
    pub(super) fn unacknowledged(&self) -> Option<Error> {
        self.confirming.as_ref()?;
        let what = if !self.delivery.is_newest_acknowledged() {
            "message"
        } else if !self.values.are_writes_received() {
            "write"
        } else {
            return None;
        };
        let why = match self.describe_marks() {
            Some(marks) => format!("{marks}, and no keeper has stored the topic's newest {what}"),
            None => format!("no other member has acknowledged its newest {what}"),
        };
        Some(Error::Unacknowledged { what, why })
    }

    pub(super) async fn run_drain(&self, drain: Drain<'_>) {
        self.publisher.end_joint_calls();
        let began = Instant::now();
        let share = |share: f64| drain.close_timeout.mul_f64(share);
        let requests = timeout(share(REQUEST_DRAIN_SHARE), self.requests.drain());
        let Some(confirming) = &self.confirming else {
            let _ = join(requests, timeout(share(PAYLOAD_DRAIN_SHARE), self.settled())).await;
            return;
        };

        // A handler may still publish, and so may a call that the program has begun without waiting for it.
        let begun_calls = timeout(share(REQUEST_DRAIN_SHARE), drain.send_order.barrier());
        let _ = join(requests, begun_calls).await;
        confirming.is_sealed.store(true, Ordering::SeqCst);

        let settled_by = began + share(PAYLOAD_DRAIN_SHARE);
        if self.unacknowledged().is_none() || drain.impatient.is_cancelled() {
            let _ = timeout_at(settled_by, self.settled()).await;
            return;
        }

        if confirming.is_close_timeout_given {
            let work = async {
                self.await_acknowledgment(&drain, sleep_until(began + share(ACKNOWLEDGMENT_SHARE))).await;
                let _ = timeout_at(settled_by, self.settled()).await;
            };
            return confirming.node.while_active(work.boxed()).await;
        }

        let work = async {
            {
                let _wait = RunningWait::begin(drain.progress);
                // Even for an old message, a member that has just come gets a moment.
                self.await_acknowledgment(&drain, join(sleep_until(settled_by), self.silence())).await;
            }
            let _ = timeout(share(PAYLOAD_DRAIN_SHARE), self.settled()).await;
        };
        confirming.node.while_active(work.boxed()).await;
    }

    async fn await_acknowledgment(&self, drain: &Drain<'_>, limit: impl Future) {
        let _call = drain.discovery.begin_call();
        let acknowledged = async {
            // A call that was waiting for room at the seal may still add a message.
            while self.unacknowledged().is_some() {
                join(self.delivery.newest_acknowledged(), self.values.writes_received()).await;
            }
        };
        tokio::select! {
            biased;
            () = drain.impatient.cancelled() => {}
            () = acknowledged => {}
            _ = limit => {}
        }
    }

    /// Completes when, for [`ACKNOWLEDGMENT_WAIT`], nothing unacknowledged was published, and none of its bytes have moved.
    async fn silence(&self) {
        loop {
            let of_message = (!self.delivery.is_newest_acknowledged()).then(|| self.delivery.newest_silence());
            let of_writes = (!self.values.are_writes_received()).then(|| self.values.write_silence());
            match of_message.into_iter().chain(of_writes).min() {
                Some(silence) if silence >= ACKNOWLEDGMENT_WAIT => return,
                Some(silence) => sleep(ACKNOWLEDGMENT_WAIT - silence).await,
                None => pending().await,
            }
        }
    }

    async fn settled(&self) {
        let saved = OptionFuture::from(self.saved_keepers.as_ref().map(|keepers| keepers.save()));
        // The last acknowledgments end the watches through which the neighbors fetch this node's writes.
        let values = async {
            self.values.hand_over().await;
            self.values.send_last_acks().await;
        };
        join3(self.delivery.settled(), values, saved).await;
    }
}

/// Tells the callers of `close` how long the wait has lasted, however it ends.
struct RunningWait<'a>(&'a watch::Sender<Progress>);

impl<'a> RunningWait<'a> {
    fn begin(progress: &'a watch::Sender<Progress>) -> Self {
        progress.send_modify(|progress| progress.wait = Wait::Running);
        Self(progress)
    }
}

impl Drop for RunningWait<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|progress| progress.wait = Wait::Ended(Instant::now()));
    }
}
