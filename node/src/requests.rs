//! Requests of other members. The program answers them.

use std::{
    future::Future,
    pin::pin,
    sync::Mutex,
    task::{Context, Poll},
};

use dtt_core::{ErrorKind, HandlerLimit, HandlerPermit};
use dtt_embed::{Owned, Unpoisoned};
use napi_derive::napi;

use crate::{
    content::{Content, Given},
    fault::Result,
    ids::hex,
    maybe::Maybe,
    wakes::Wakes,
};

/// The requests of a topic's members. It does not keep the topic open.
#[napi]
pub struct Requests(Owned<Mutex<dtt_core::Requests>>, HandlerLimit);

/// A request. If it is dropped without an answer, the member is told that there is none. Its handler counts as running until
/// it answers or refuses.
#[napi]
pub struct Request(Owned<(dtt_core::Request, Mutex<Option<HandlerPermit>>)>);

/// The result of `requestAny`.
#[napi(object, object_from_js = false)]
pub struct MemberResponse {
    /// The member that answered. Its connection proves it.
    pub member: String,
    /// What its handler returned.
    pub content: Content,
}

impl From<dtt_core::MemberResponse> for MemberResponse {
    fn from(response: dtt_core::MemberResponse) -> Self {
        Self { member: hex(response.member.as_bytes()), content: Content(response.content) }
    }
}

impl Requests {
    pub(crate) fn new(requests: dtt_core::Requests) -> Self {
        Self(Owned::new(Mutex::new(requests)), HandlerLimit::default())
    }
}

impl Request {
    /// The request, for its last use: the handler has ended.
    fn finish(&self) -> Result<&dtt_core::Request> {
        let (request, running) = self.0.get()?;
        running.lock().unpoisoned().take();
        Ok(request)
    }
}

#[napi]
impl Requests {
    /// Takes the requests that wait. `undefined` means that there is none now, and the next one ends the wait with this number. An empty
    /// list means that no more will come.
    #[napi]
    pub fn take(&self, wakes: &Wakes, number: i64) -> Result<Maybe<Vec<Request>>> {
        let (waker, mut taken) = (wakes.waker(number), Vec::new());
        let mut requests = self.0.get()?.lock().unpoisoned();
        loop {
            match pin!(requests.next()).poll(&mut Context::from_waker(&waker)) {
                Poll::Ready(Some(request)) => {
                    if let Some(running) = self.1.admit(&request) {
                        taken.push(Request(Owned::new((request, Mutex::new(Some(running))))));
                    }
                }
                Poll::Pending if taken.is_empty() => return Ok(Maybe(None)),
                _ => return Ok(Maybe(Some(taken))),
            }
        }
    }
}

#[napi]
impl Request {
    #[napi(getter)]
    pub fn author(&self) -> Result<String> {
        Ok(hex(self.0.get()?.0.author.as_bytes()))
    }

    #[napi(getter)]
    pub fn content(&self) -> Result<Content> {
        Ok(Content(self.0.get()?.0.content.clone()))
    }

    /// Whether the member still waits for an answer.
    #[napi(getter)]
    pub fn is_open(&self) -> Result<bool> {
        Ok(self.0.get()?.0.is_open())
    }

    /// Answers. It does nothing if the member no longer waits.
    #[napi]
    pub fn answer(&self, content: Given) -> Result<()> {
        match self.finish()?.answer(content.0) {
            Err(error) if error.kind() != ErrorKind::Closed => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Refuses for this reason. It does nothing if the member no longer waits.
    #[napi]
    pub fn refuse(&self, reason: String) -> Result<()> {
        let _ = self.finish()?.refuse(reason);
        Ok(())
    }

    /// Answers `BUSY`. It does nothing if the member no longer waits.
    #[napi]
    pub fn refuse_as_busy(&self) -> Result<()> {
        let _ = self.finish()?.refuse_as_busy();
        Ok(())
    }
}
