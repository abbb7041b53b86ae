//! Requests for programs that take them on their own threads.

use std::{
    fmt,
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
    time::Duration,
};

use dtt_core::{HandlerLimit, HandlerPermit, Request, RequestAnyOptions, Requests, sync::Unpoisoned};

use crate::{bell::Bell, queue::Called};

/// The requests of a topic's members. Several readers may wait at once, and each request goes to one of them.
pub struct RequestQueue {
    /// The engine wakes only one reader, so it gets the bell.
    bell: Arc<Bell>,
    /// `None` after [`RequestQueue::discard`].
    source: Mutex<Option<Requests>>,
    handlers: HandlerLimit,
}

impl fmt::Debug for RequestQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestQueue").finish_non_exhaustive()
    }
}

impl RequestQueue {
    /// Wraps the result of [`dtt_core::Topic::requests`].
    pub fn new(requests: Requests) -> Self {
        Self { bell: Arc::default(), source: Mutex::new(Some(requests)), handlers: HandlerLimit::default() }
    }

    /// Waits for the next request, or for the end. A request is taken only by the poll that returns it. Its handler counts as running
    /// for as long as the permit is kept.
    pub async fn next(&self) -> Option<(Request, HandlerPermit)> {
        let called = Called::new(&self.bell);
        poll_fn(|cx| {
            self.bell.call(called.number, cx.waker().clone());
            self.take()
        })
        .await
    }

    fn take(&self) -> Poll<Option<(Request, HandlerPermit)>> {
        let waker = self.bell.clone().into();
        let mut source = self.source.lock().unpoisoned();
        let Some(requests) = source.as_mut() else { return Poll::Ready(None) };
        while let Some(request) = ready!(pin!(requests.next()).poll(&mut Context::from_waker(&waker))) {
            if let Some(permit) = self.handlers.admit(&request) {
                return Poll::Ready(Some((request, permit)));
            }
        }
        Poll::Ready(None)
    }

    /// From now on, members that ask learn that nobody answers. Readers that wait are woken.
    pub fn discard(&self) {
        let ended = self.source.lock().unpoisoned().take();
        drop(ended);
        self.bell.ring();
    }
}

/// The options of a request to any member, of which a program may give either, both or none.
pub fn request_any_options(nick: Option<String>, wait: Option<Duration>) -> RequestAnyOptions {
    let mut options = RequestAnyOptions::default();
    if let Some(nick) = nick {
        options = options.nick(nick);
    }
    if let Some(wait) = wait {
        options = options.wait(wait);
    }
    options
}
