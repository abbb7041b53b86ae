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

use futures_util::{
    FutureExt,
    future::{OptionFuture, join, select},
};
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::{Inner, Topic};
use crate::{
    base::{
        task::{self, Spawner},
        time::sleep,
    },
    delivery::load_history,
    events::Keep,
    topic::{
        closer::{Closer, Progress},
        draining::Drain,
        driver::Driver,
        parts::Parts,
        send_order::SendOrder,
        timers,
        version::{Outbound, Stack},
    },
};

impl Topic {
    /// `name` is for people, in the topic's tickets. The topic keeps `node` alive until it has stopped waiting for its peers, and
    /// `while_open` until it begins to close. Handles of a closed topic keep neither.
    pub(crate) fn start(
        parts: Parts,
        stack: Stack,
        name: Option<String>,
        close_timeout: Duration,
        node: Keep,
        while_open: Option<Keep>,
        (closer, progress): (Closer, watch::Sender<Progress>),
    ) -> Self {
        static NEXT_INSTANCE: AtomicU64 = AtomicU64::new(0);

        let Stack { sender, events, outbound, inbound } = stack;
        parts.membership.open(sender);
        let closes = CloseOnDrop { parts: parts.clone(), outbound: outbound.clone(), _progress: progress.clone() };
        let span = parts.span.clone();
        let token = parts.token.clone();
        let requested = closer.requested.clone();
        let impatient = closer.impatient.clone();
        let discovery = parts.discovery.clone();
        let send_order = SendOrder::default();
        let driver = Box::new(Driver::new(parts.clone(), events, inbound));

        let instance = NEXT_INSTANCE.fetch_add(1, Ordering::Relaxed);
        let topic = Self::new_handle(Arc::new(Inner {
            parts,
            outbound: outbound.clone(),
            send_order: send_order.clone(),
            instance,
            name,
            close_timeout,
            closer,
            runtime: Spawner::current(),
        }));

        let log = topic.own_log().cloned();
        let access = topic.inner.outbound.features().and_then(|it| Some(it.access.as_ref()?.state.clone()));
        let own = topic.inner.outbound.features().map(|features| features.control.id());
        let subscribers = topic.inner.parts.subscribers.clone();
        let (is_running, stopped) = oneshot::channel::<()>();
        // A task of its own, since a rotation of the application may block the driver, and `close` waits for the log without a limit.
        let close = async move {
            let has_stopped = CancellationToken::new();
            let stop = async {
                requested.cancelled().await;
                drop(while_open);
                if let Some(log) = &log {
                    log.announce_closing();
                }
                if let Some(features) = outbound.features() {
                    let drain = Drain {
                        close_timeout,
                        send_order: &send_order,
                        discovery: &discovery,
                        impatient: &impatient,
                        progress: &progress,
                    };
                    token.run_until_cancelled(Box::pin(features.run_drain(drain))).await;
                }
                token.cancel();

                // A destructor or an exception may keep the error from the program.
                let unacknowledged = outbound.features().and_then(|features| features.unacknowledged());
                if let Some(error) = &unacknowledged {
                    tracing::warn!(target: "dtt::topic", "{error}");
                }
                // The node had to stay for the drain, also if the program has dropped all handles.
                drop(node);
                progress.send_modify(|progress| {
                    progress.is_drained = true;
                    progress.unacknowledged = unacknowledged;
                });

                select(stopped, pin!(sleep(timers::DRIVER_STOP_TIMEOUT))).await;
                has_stopped.cancel();
            };
            // The log has to stay open until the subscribers have the part of their history that waits there.
            let load =
                log.as_ref().zip(own).map(|(log, own)| Box::pin(load_history(log, &subscribers, own, &has_stopped)));
            join(stop, OptionFuture::from(load)).await;

            if let Some(access) = access {
                access.close().await;
            }
            let result = match log {
                Some(log) => log.close().await,
                None => Ok(()),
            };
            progress.send_modify(|progress| progress.log = Some(result));
        };
        let storage_closed = task::spawn(close.instrument(span.clone()));

        let run = async move {
            let closes = closes;
            // A rotation that the application provides may panic. Then this topic closes, and nothing else does.
            if AssertUnwindSafe(driver.run()).catch_unwind().await.is_err() {
                tracing::error!(target: "dtt::topic", "the topic's task panicked; the topic is closed");
            }
            closes.parts.token.cancel();
            drop(is_running);
            let _ = storage_closed.await;
        };
        task::spawn(run.instrument(span));
        topic
    }
}

/// Closes the topic however its task ends, also when its runtime shuts down. Otherwise callers could wait forever.
struct CloseOnDrop {
    parts: Parts,
    outbound: Arc<dyn Outbound>,
    /// Dropping it ends the wait of whoever closes the topic.
    _progress: watch::Sender<Progress>,
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        // First, since closing the subscribers ends the waits of their readers.
        self.outbound.close();
        self.parts.subscribers.close();
        if let Some(nearby) = &self.parts.discovery.context.nearby {
            nearby.close();
        }
    }
}
