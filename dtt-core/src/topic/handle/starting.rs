//! Starts a topic's task, and closes the topic when that ends.

use std::{
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::FutureExt;
use tracing::Instrument;

use super::{Inner, Topic};
use crate::{
    base::task,
    events::Keep,
    topic::{
        driver::Driver,
        parts::Parts,
        version::{Outbound, Stack},
    },
};

impl Topic {
    /// `name` is for people, in the topic's tickets. The topic keeps `keep` alive.
    pub(crate) fn start(parts: Parts, stack: Stack, name: Option<String>, close_timeout: Duration, keep: Keep) -> Self {
        static NEXT_INSTANCE: AtomicU64 = AtomicU64::new(0);
        let Stack { sender, events, outbound, inbound } = stack;
        parts.membership.open(sender);
        let (closes, span) = (CloseOnDrop(parts.clone(), outbound.clone()), parts.span.clone());
        let driver = Box::new(Driver::new(parts.clone(), events, inbound));
        let instance = NEXT_INSTANCE.fetch_add(1, Ordering::Relaxed);
        let topic = Self::new_handle(Arc::new(Inner { parts, outbound, instance, name, close_timeout, _keep: keep }));
        let log = topic.own_log().cloned();
        let access = topic.inner.outbound.features().and_then(|it| Some(it.access.as_ref()?.state.clone()));
        let run = async move {
            let _closes = closes;
            // A rotation that the application provides may panic. Then this topic closes, and nothing else does.
            if AssertUnwindSafe(driver.run()).catch_unwind().await.is_err() {
                tracing::error!(target: "dtt::topic", "the topic's task panicked; the topic is closed");
            }
            if let Some(access) = access {
                access.close().await;
            }
            if let Some(log) = log {
                log.close().await;
            }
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
