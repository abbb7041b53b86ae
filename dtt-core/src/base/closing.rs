//! The one deadline for closing a topic or a node, in every language.
//!
//! Tasks of the topic or the node do the work. A [`Closing`] only waits for them, so closing goes on without it.

use std::{
    fmt,
    sync::{Arc, mpsc},
    time::Duration,
};

use futures_util::future::BoxFuture;

use super::{
    error::Result,
    task::Spawner,
    time::{Instant, timeout_at},
};

/// The share of `close_timeout` that is spent waiting. The rest is for the way back to the caller.
const WAIT_SHARE: f64 = 0.95;

/// Until when a topic has waited for an acknowledgment, which is the present while it does. That time does not count toward the deadline.
pub(crate) type Delay = Arc<dyn Fn() -> Option<Instant> + Send + Sync>;

/// What a [`Closing`] waits for, in this order.
pub(crate) struct Stages {
    /// Ends when the peers have been told. Dropping it after its first poll closes at once.
    pub(crate) peers: BoxFuture<'static, ()>,
    pub(crate) delay: Delay,
    /// Whether the newest message and write of each topic without a log have reached a member. It ends once the topics have stopped.
    pub(crate) delivery: BoxFuture<'static, Result<()>>,
    pub(crate) log: BoxFuture<'static, Result<()>>,
    /// Whether `log` may have to wait for a disk.
    pub(crate) has_open_log: bool,
    /// Ends when the event queues have ended, which they do after the log has closed.
    pub(crate) queues: BoxFuture<'static, ()>,
}

/// Not for programs: a topic or a node that has begun to close.
pub struct Closing {
    stages: Stages,
    limit: Duration,
    deadline: Instant,
    runtime: Spawner,
}

/// Not for programs: how closing went.
#[derive(Debug, Clone)]
pub struct Closed {
    /// Whether the peers were told, and the event queues have ended, within `close_timeout`. If not, that goes on in the background.
    pub are_peers_told: bool,
    /// The log is closed. This is an error if the disk has refused its rest. Closing again does not repeat the error.
    pub log: Result<()>,
    /// This is an error if no member has acknowledged the newest message or write of a topic without a log. The engine has logged that
    /// error as a warning. Closing again does not repeat the error.
    pub delivery: Result<()>,
    /// What is left of `close_timeout` for a binding's own callbacks.
    pub time_left: Duration,
}

impl Closed {
    /// What `close` tells the program: whether anything that it has published may be lost.
    pub fn result(&self) -> Result<()> {
        self.log.clone().and(self.delivery.clone())
    }
}

impl fmt::Debug for Closing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Closing").field("limit", &self.limit).finish_non_exhaustive()
    }
}

impl Closing {
    pub(crate) fn new(stages: Stages, close_timeout: Duration, runtime: Spawner) -> Self {
        let limit = close_timeout.mul_f64(WAIT_SHARE);
        Self { stages, limit, deadline: Instant::now() + limit, runtime }
    }

    /// Waits for an acknowledgment as long as the topics do, for the peers until the deadline, and for a log as long as the disk needs.
    pub async fn wait(self) -> Closed {
        let Stages { mut peers, delay, delivery, mut log, queues, .. } = self.stages;
        let mut deadline = self.deadline;
        let are_peers_told = loop {
            let has_ended = timeout_at(deadline, &mut peers).await.is_ok();
            deadline = postponed(deadline, &delay, self.limit);
            if has_ended || deadline <= Instant::now() {
                break has_ended;
            }
        };
        drop(peers);

        let delivery = delivery.await;
        let log = match timeout_at(deadline, &mut log).await {
            Ok(result) => result,
            Err(_) => {
                let result = log.await;
                // The queues and their callbacks could not end before, so their time begins now.
                deadline = Instant::now() + self.limit;
                result
            }
        };
        let have_queues_ended = timeout_at(deadline, queues).await.is_ok();
        Closed { are_peers_told: are_peers_told && have_queues_ended, log, delivery, time_left: time_until(deadline) }
    }

    /// Like [`Closing::wait`], on any thread, also on one that is ending. The thread keeps the deadline itself, so a runtime whose
    /// threads are all busy cannot make it wait longer.
    pub fn wait_blocking(self) -> Closed {
        self.block(Duration::MAX)
    }

    /// `log_limit` takes the place of the deadline if a log is open.
    pub(crate) fn block(self, log_limit: Duration) -> Closed {
        let mut wait = if self.stages.has_open_log { log_limit.max(self.limit) } else { time_until(self.deadline) };
        let Self { limit, deadline, .. } = self;
        let delay = self.stages.delay.clone();
        let (sender, receiver) = mpsc::sync_channel(1);
        self.runtime.clone().spawn(async move {
            // A caller that has stopped waiting needs no answer.
            let _ = sender.send(self.wait().await);
        });

        loop {
            let error = match receiver.recv_timeout(wait) {
                Ok(closed) => return closed,
                Err(error) => error,
            };
            wait = time_until(postponed(deadline, &delay, limit));
            if wait.is_zero() || error == mpsc::RecvTimeoutError::Disconnected {
                return Closed { are_peers_told: false, log: Ok(()), delivery: Ok(()), time_left: Duration::ZERO };
            }
        }
    }
}

/// After a wait for an acknowledgment, the rest of closing has its whole time.
fn postponed(deadline: Instant, delay: &Delay, limit: Duration) -> Instant {
    delay().map_or(deadline, |until| deadline.max(until + limit))
}

fn time_until(deadline: Instant) -> Duration {
    let now = Instant::now();
    deadline.max(now) - now
}
