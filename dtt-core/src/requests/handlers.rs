//! Request handlers, and the limit on those that run. Open requests are limited too, but a handler may go on after its member has given up.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex},
};

use futures_util::{FutureExt, future::BoxFuture};
use iroh::EndpointId;

use super::server::{Request, RequestServer, Requests};
use crate::base::{sync::Unpoisoned, task};

/// Handlers of one member's requests, and of all. It is more than the limits on open requests, so that some abandoned ones block nothing.
const MAX_PER_MEMBER: usize = 256;
const MAX_RUNNING: usize = 1024;

/// A program's request handler.
#[derive(Clone)]
pub(crate) struct Handler(Arc<dyn Fn(Request) -> BoxFuture<'static, ()> + Send + Sync>);

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handler").finish_non_exhaustive()
    }
}

impl Handler {
    pub(crate) fn new<F>(handler: impl Fn(Request) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self(Arc::new(move |request| handler(request).boxed()))
    }

    /// From now on, this handler gets the server's requests.
    pub(crate) fn attach(self, server: &RequestServer) {
        server.runtime.spawn(self.serve(server.take()));
    }

    /// Starts a task for each request, until the stream ends.
    async fn serve(self, mut requests: Requests) {
        let limit = HandlerLimit::default();
        while let Some(request) = requests.next().await {
            let Some(permit) = limit.admit(&request) else { continue };
            // It is called inside the task, so that a panic ends only this request.
            let Self(handler) = self.clone();
            task::spawn(async move {
                handler(request).await;
                drop(permit);
            });
        }
    }
}

/// The limit of [`crate::Topic::on_request`], for a program that reads [`Requests`] and starts its handlers itself: 256 at once for each
/// member, and 1,024 in all. Clones share the count.
#[derive(Debug, Clone, Default)]
pub struct HandlerLimit(Arc<Mutex<HashMap<EndpointId, usize>>>);

/// A handler counts toward its [`HandlerLimit`] until this is dropped.
#[derive(Debug)]
pub struct HandlerPermit(HandlerLimit, EndpointId);

impl HandlerLimit {
    /// Counts a handler for this request. If too many run, the member gets `BUSY` instead.
    pub fn admit(&self, request: &Request) -> Option<HandlerPermit> {
        let permit = self.begin(request.author);
        if permit.is_none() {
            // The member may have given up.
            let _ = request.refuse_as_busy();
        }
        permit
    }

    fn begin(&self, member: EndpointId) -> Option<HandlerPermit> {
        let mut counts = self.0.lock().unpoisoned();
        let is_full = counts.get(&member) == Some(&MAX_PER_MEMBER) || counts.values().sum::<usize>() == MAX_RUNNING;
        if is_full {
            return None;
        }
        *counts.entry(member).or_default() += 1;
        Some(HandlerPermit(self.clone(), member))
    }
}

impl Drop for HandlerPermit {
    fn drop(&mut self) {
        let mut counts = self.0.0.lock().unpoisoned();
        if let Some(count) = counts.remove(&self.1).filter(|count| *count > 1) {
            counts.insert(self.1, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use iroh::SecretKey;

    use super::*;

    #[test]
    fn handlers_are_limited_for_each_member_and_in_all() {
        let handlers = HandlerLimit::default();
        let fill = |n: u8| {
            let member = SecretKey::from_bytes(&[n; 32]).public();
            std::iter::from_fn(|| handlers.begin(member)).collect::<Vec<_>>()
        };
        let mut running: Vec<_> = (0..5).map(fill).collect();
        assert_eq!(running.iter().map(Vec::len).collect::<Vec<_>>(), [256, 256, 256, 256, 0]);
        running[0].pop();
        assert_eq!((fill(1).len(), fill(4).len()), (0, 1));
        drop(running);
        assert!(handlers.0.lock().unpoisoned().is_empty());
    }
}
