//! Requests of other members.

use std::sync::Arc;

use dtt_core::{HandlerPermit, Request, Requests};
use dtt_embed::{RequestQueue, log};

use super::{
    call::{Outcome, RawCancel, run_always},
    ids::NodeId,
};

/// The requests of a topic's members, from the time when it was made. When it is stopped or dropped, nobody takes them.
#[derive(uniffi::Object)]
pub struct RawRequests(Arc<RequestQueue>);

#[uniffi::export]
impl RawRequests {
    /// Waits for the next request. There is none when the topic is closed, or when the program takes the requests elsewhere. If the
    /// caller stops waiting at the moment in which one comes, that one is refused.
    pub async fn next(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Option<Arc<RawRequest>>> {
        let requests = self.0.clone();
        let next = run_always(cancel, async move { requests.next().await }).await?;
        Ok(next.map(|(request, running)| Arc::new(RawRequest { request, _running: running })))
    }

    /// From now on, members that ask learn that nobody answers.
    pub fn stop(&self) {
        self.0.discard();
    }
}

impl RawRequests {
    pub(super) fn new(requests: Requests) -> Self {
        Self(Arc::new(RequestQueue::new(requests)))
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

    /// Refuses because the handler has thrown. The details may hold a password or a path, so only this node's log gets them.
    pub fn fail(&self, details: String) {
        log::warn_of_callback(format_args!("a request handler failed: {details}"));
        let _ = self.request.refuse("the handler has failed");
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
