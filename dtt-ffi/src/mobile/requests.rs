//! Requests of other members.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex},
    task::{Poll, ready},
};

use dtt_core::{HandlerLimit, HandlerPermit, Request, Requests};
use dtt_embed::Unpoisoned;

use super::{
    call::{Outcome, RawCancel, run_always},
    ids::NodeId,
};

/// The requests of a topic's members, from the time when it was made. When it is stopped or dropped, nobody takes them.
#[derive(uniffi::Object)]
pub struct RawRequests(Arc<Mutex<Option<Requests>>>, HandlerLimit);

#[uniffi::export]
impl RawRequests {
    /// Waits for the next request. There is none when the topic is closed, or when the program takes the requests elsewhere. If the
    /// caller stops waiting at the moment in which one comes, that one is refused.
    pub async fn next(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Option<Arc<RawRequest>>> {
        let (requests, handlers) = (self.0.clone(), self.1.clone());
        // The lock is held for moments only, so that another thread can stop it.
        let next = poll_fn(move |cx| match &mut *requests.lock().unpoisoned() {
            Some(requests) => loop {
                let Some(request) = ready!(pin!(requests.next()).poll(cx)) else { return Poll::Ready(None) };
                if let Some(running) = handlers.admit(&request) {
                    return Poll::Ready(Some(RawRequest { request, _running: running }));
                }
            },
            None => Poll::Ready(None),
        });
        Ok(run_always(cancel, next).await?.map(Arc::new))
    }

    /// From now on, members that ask learn that nobody answers. This does not wake a caller that waits, who cancels its call.
    pub fn stop(&self) {
        drop(self.0.lock().unpoisoned().take());
    }
}

impl RawRequests {
    pub(super) fn new(requests: Requests) -> Self {
        Self(Arc::new(Mutex::new(Some(requests))), HandlerLimit::default())
    }
}

/// A request of another member. When it is dropped without an answer, it is refused. Its handler counts as running until it is dropped.
#[derive(uniffi::Object)]
pub struct RawRequest {
    request: Request,
    _running: HandlerPermit,
}

#[uniffi::export]
impl RawRequest {
    /// The member that asks.
    pub fn author(&self) -> NodeId {
        self.request.author.into()
    }

    /// What it asks.
    pub fn content(&self) -> Vec<u8> {
        self.request.content.to_vec()
    }

    /// Whether the member still waits for an answer.
    pub fn is_open(&self) -> bool {
        self.request.is_open()
    }

    /// Answers. Fails if it is too large, or if the member no longer waits.
    pub fn answer(&self, content: Vec<u8>) -> Outcome {
        Ok(self.request.answer(content)?)
    }

    /// Refuses. Whether the member still waits does not matter.
    pub fn refuse(&self, reason: String) {
        let _ = self.request.refuse(reason);
    }

    /// Answers `BUSY`. Whether the member still waits does not matter.
    pub fn refuse_as_busy(&self) {
        let _ = self.request.refuse_as_busy();
    }
}

/// The response to a request to any member.
#[derive(uniffi::Record)]
pub struct RawResponse {
    /// The member that answered.
    pub member: NodeId,
    /// What its handler returned.
    pub content: Vec<u8>,
}
