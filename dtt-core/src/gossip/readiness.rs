//! Tells the gossip driver which links have woken it, so that it polls no other link.
//!
//! This is how `FuturesUnordered` works, but that type gives no access to a future by its key, and `StreamMap` polls all its streams.

use std::{
    sync::{Arc, Mutex},
    task::{Context, Wake, Waker},
};

use futures_util::task::AtomicWaker;
use iroh::EndpointId;

use crate::base::sync::Unpoisoned;

#[derive(Default)]
pub(super) struct Readiness {
    woken: Mutex<Vec<EndpointId>>,
    driver: AtomicWaker,
}

impl Readiness {
    /// The waker with which a peer's link is polled.
    pub(super) fn waker(self: &Arc<Self>, peer: EndpointId) -> Waker {
        Arc::new(LinkWaker { readiness: self.clone(), peer }).into()
    }

    /// The peers whose links were woken since the last call. The next one wakes the calling task.
    pub(super) fn take(&self, cx: &Context<'_>) -> Vec<EndpointId> {
        self.driver.register(cx.waker());
        std::mem::take(&mut self.woken.lock().unpoisoned())
    }
}

struct LinkWaker {
    readiness: Arc<Readiness>,
    peer: EndpointId,
}

impl Wake for LinkWaker {
    fn wake(self: Arc<Self>) {
        self.readiness.woken.lock().unpoisoned().push(self.peer);
        self.readiness.driver.wake();
    }
}
