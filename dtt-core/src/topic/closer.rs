//! Asks a topic's task to close the topic, and watches it do so.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
};

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::parts::Parts;
use crate::{
    base::{
        closing::Stages,
        error::{Error, Result},
        sync::Unpoisoned,
        time::Instant,
    },
    wire::TopicId,
};

/// How far closing has come. The topic is closed when the channel is.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(super) wait: Wait,
    /// Whether the topic has stopped waiting for its peers.
    pub(super) is_drained: bool,
    /// Set together with `is_drained`, if no member has acknowledged the newest message or write.
    pub(super) unacknowledged: Option<Error>,
    /// Set when the log has closed.
    pub(super) log: Option<Result<()>>,
}

/// The wait for an acknowledgment, as far as it may outlast `close_timeout`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Wait {
    #[default]
    NotBegun,
    Running,
    Ended(Instant),
}

/// What the program knows of its topic's end. It only advances.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CloseNotice {
    #[default]
    Unreported,
    /// A call of `sync` has ended with `topic_closed`.
    Reported,
    /// The program has closed or left the topic.
    Requested,
}

/// Closes one topic. It does not keep the topic alive, and still works after the topic's last handle is gone.
#[derive(Debug, Clone)]
pub(crate) struct Closer {
    pub(crate) id: TopicId,
    /// Canceled when closing begins.
    pub(super) requested: CancellationToken,
    /// Canceling it ends the wait for an acknowledgment, and the rest of closing goes on.
    pub(super) impatient: CancellationToken,
    /// Canceling it stops the topic at once.
    token: CancellationToken,
    has_log: bool,
    notice: Arc<Mutex<CloseNotice>>,
    /// Whether a call of `close` has learned if the newest message and write were acknowledged.
    is_delivery_reported: Arc<AtomicBool>,
    progress: watch::Receiver<Progress>,
}

impl Closer {
    /// The sender is for the topic's task. If that never starts, the topic counts as closed.
    pub(crate) fn new(parts: &Parts) -> (Self, watch::Sender<Progress>) {
        let context = &parts.discovery.context;
        let (sender, progress) = watch::channel(Progress::default());
        let closer = Self {
            id: *context.keys.topic_id(),
            requested: parts.token.child_token(),
            impatient: CancellationToken::new(),
            token: parts.token.clone(),
            has_log: context.config.log().path().is_some(),
            notice: Arc::default(),
            is_delivery_reported: Arc::default(),
            progress,
        };
        (closer, sender)
    }

    /// Begins to close the topic, if nobody has.
    pub(crate) fn begin(&self) -> Stages {
        let has_open_log = self.has_open_log();
        self.advance_notice(CloseNotice::Requested);
        self.requested.cancel();
        let closer = self.clone();
        let peers = async move {
            let _stops = closer.token.clone().drop_guard();
            closer.drained().await;
        };
        let closer = self.clone();
        let log = async move { if has_open_log { closer.log_closed().await } else { Ok(()) } };
        let closer = self.clone();
        let is_delivery_open = !self.has_log && !self.is_delivery_reported.load(Ordering::SeqCst);
        let delivery = async move { if is_delivery_open { closer.report_delivery().await } else { Ok(()) } };
        let closer = self.clone();
        Stages {
            peers: peers.boxed(),
            delay: Arc::new(move || closer.delay()),
            delivery: delivery.boxed(),
            log: log.boxed(),
            has_open_log,
            queues: self.clone().closed().boxed(),
        }
    }

    /// Closing does not wait for an acknowledgment, or not any longer.
    pub(crate) fn end_wait(&self) {
        self.impatient.cancel();
    }

    fn delay(&self) -> Option<Instant> {
        match self.progress.borrow().wait {
            Wait::NotBegun => None,
            Wait::Running => Some(Instant::now()),
            Wait::Ended(at) => Some(at),
        }
    }

    async fn report_delivery(self) -> Result<()> {
        self.clone().drained().await;
        self.is_delivery_reported.store(true, Ordering::SeqCst);
        self.progress.borrow().unacknowledged.clone().map_or(Ok(()), Err)
    }

    /// Whether the topic has stopped without an acknowledgment, and no call of `close` has said so.
    pub(crate) fn has_unreported_loss(&self) -> bool {
        self.progress.borrow().unacknowledged.is_some() && !self.is_delivery_reported.load(Ordering::SeqCst)
    }

    pub(super) fn notice(&self) -> CloseNotice {
        *self.notice.lock().unpoisoned()
    }

    pub(super) fn advance_notice(&self, to: CloseNotice) {
        let mut notice = self.notice.lock().unpoisoned();
        *notice = to.max(*notice);
    }

    /// Whether closing has begun, or is over.
    pub(crate) fn has_begun(&self) -> bool {
        self.requested.is_cancelled()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.progress.has_changed().is_err()
    }

    fn has_open_log(&self) -> bool {
        self.has_log && !self.is_closed() && self.progress.borrow().log.is_none()
    }

    pub(crate) async fn drained(mut self) {
        let _ = self.progress.wait_for(|progress| progress.is_drained).await;
    }

    async fn log_closed(mut self) -> Result<()> {
        let _ = self.progress.wait_for(|progress| progress.log.is_some()).await;
        self.progress.borrow().log.clone().unwrap_or(Ok(()))
    }

    pub(crate) async fn closed(mut self) {
        while self.progress.changed().await.is_ok() {}
    }
}
