//! Starts a topic's task, and closes the topic when that ends.

use std::{
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::{FutureExt, future::select};
use tokio::sync::{oneshot, watch};
use tracing::Instrument;

use super::{Inner, Topic};
use crate::{
    base::{task, time::sleep},
    events::Keep,
    topic::{
        driver::Driver,
        parts::Parts,
        timers,
        version::{Outbound, Stack},
    },
};

impl Topic {
    /// `name` is for people, in the topic's tickets. The topic keeps `keep` alive. It drops `open_log` when it has no open log.
    pub(crate) fn start(
        parts: Parts,
        stack: Stack,
        name: Option<String>,
        close_timeout: Duration,
        keep: Keep,
        open_log: Option<watch::Receiver<()>>,
    ) -> Self {
        static NEXT_INSTANCE: AtomicU64 = AtomicU64::new(0);
        let Stack { sender, events, outbound, inbound } = stack;
        parts.membership.open(sender);
        let (closes, span, token) =
            (CloseOnDrop(parts.clone(), outbound.clone()), parts.span.clone(), parts.token.clone());
        let driver = Box::new(Driver::new(parts.clone(), events, inbound));
        let instance = NEXT_INSTANCE.fetch_add(1, Ordering::Relaxed);
        let topic = Self::new_handle(Arc::new(Inner { parts, outbound, instance, name, close_timeout, _keep: keep }));
        let log = topic.own_log().cloned().map(|log| (log, open_log));
        let access = topic.inner.outbound.features().and_then(|it| Some(it.access.as_ref()?.state.clone()));
        let (is_running, stopped) = oneshot::channel::<()>();
        // A task of its own, since a rotation of the application may block the driver, and `close` waits for the log without a limit.
        let close_storage = async move {
            let is_blocked = token.cancelled().then(|()| sleep(timers::DRIVER_STOP_TIMEOUT));
            select(stopped, pin!(is_blocked)).await;
            if let Some(access) = access {
                access.close().await;
            }
            if let Some((log, _open_log)) = log {
                log.close().await;
            }
        };
        let storage_closed = task::spawn(close_storage.instrument(span.clone()));
        let run = async move {
            let _closes = closes;
            // A rotation that the application provides may panic. Then this topic closes, and nothing else does.
            if AssertUnwindSafe(driver.run()).catch_unwind().await.is_err() {
                tracing::error!(target: "dtt::topic", "the topic's task panicked; the topic is closed");
            }
            drop(is_running);
            let _ = storage_closed.await;
        };
        task::spawn(run.instrument(span));
        topic
    }
}

/// Closes the topic however its task ends, also when its runtime shuts down. Otherwise callers could wait forever.
struct CloseOnDrop(Parts, Arc<dyn Outbound>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        // First, since closing the subscribers ends the wait of whoever closes the topic.
        self.1.close();
        self.0.subscribers.close();
        self.0.discovery.context.nearby.iter().for_each(|nearby| nearby.close());
    }
}
