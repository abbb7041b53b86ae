//! Payloads that do not fit into a message. Members fetch them from each other (`fetching.rs`), and each serves what it has while the rest
//! still comes (`serving.rs`). One of medium size is usually pushed with its envelope, and then only kept here. While logs are compared,
//! pieces are sent unsolicited (`inline.rs`). `resuming.rs` keeps the pieces of every unfinished transfer.
//!
//! This folder only transfers pieces. The replica's backlog decides how long a payload is held, and its scheduler whom to ask.

mod cache;
mod fetching;
pub(crate) mod inline;
mod payload;
mod resuming;
mod serving;
mod window;

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::sync::{Notify, Semaphore, mpsc, watch};

use self::{
    cache::Cache,
    fetching::Fetching,
    payload::{Parts, Payload},
    resuming::Unfinished,
    serving::{REQUEST_COST, Serving},
    window::{MAX_WEIGHT, Window, weight},
};
use super::{
    replica::{Progress, Provider, Stop},
    timers,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        sync::Unpoisoned,
        time::{Instant, timeout_at},
        weak_map::WeakMap,
    },
    peers::FollowUp,
    stats::Counter,
    store::{Begun, Log},
    wire::v2::{Detached, Envelope},
};

/// Concurrent fetches of large payloads. Small ones count by their weight.
const MAX_FETCHES: usize = 32;

#[derive(Debug)]
pub(crate) struct Payloads {
    max: usize,
    unfinished: Unfinished,
    cache: Mutex<Cache>,
    /// Notified of each payload that is kept.
    inserted: Notify,
    fetches: Semaphore,
    /// The authors whose payloads are being fetched.
    windows: Mutex<WeakMap<PeerId, Window>>,
    pub(crate) fetched: Counter,
    pub(crate) served: Arc<Counter>,
}

impl Payloads {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            max,
            unfinished: Unfinished::new(None),
            cache: Cache::new(max).into(),
            inserted: Notify::new(),
            fetches: Semaphore::new(MAX_FETCHES * MAX_WEIGHT),
            windows: WeakMap::new().into(),
            fetched: Counter::default(),
            served: Arc::default(),
        }
    }

    /// Downloads are resumed from this log.
    pub(crate) fn with_log(self, log: Option<Arc<Log>>) -> Self {
        Self { unfinished: Unfinished::new(log), ..self }
    }

    /// The largest payload, in bytes.
    pub(crate) fn max(&self) -> usize {
        self.max
    }

    /// Keeps a payload that came with its envelope, for those that fetch it. Returns false if it is too large, or not the right one.
    pub(crate) fn take_pushed(&self, wanted: Detached, content: &Bytes) -> bool {
        if content.is_empty() || content.len() > self.max {
            return false;
        }
        let (payload, hashes) = Detached::of(content);
        if payload != wanted {
            return false;
        }
        self.keep_whole(payload, Parts::all(hashes, content));
        self.fetched.add(1);
        true
    }

    /// Ends an open download of a payload that has been pushed after its envelope had come in another way.
    pub(crate) fn complete_download(&self, payload: Detached, pushed: &Bytes) {
        let is_awaited = self.get(&payload).is_some_and(|it| it.is_downloading());
        if is_awaited && Detached::of(pushed).0 == payload {
            self.load(pushed);
        }
    }

    /// Uses a push that was a duplicate, or was interrupted. `content` is the envelope, and what has come of its payload.
    pub(crate) fn take_unused_push(&self, content: &Bytes) {
        let envelope = Envelope::without_payload(content);
        if envelope.len() == content.len() {
            return;
        }
        let payload = Envelope::of_log(&envelope).and_then(|envelope| Detached::from_bytes(&envelope.payload));
        let Some(payload) = payload.filter(|it| it.length <= self.max as u64) else { return };

        let pushed = content.slice(envelope.len()..);
        self.complete_download(payload, &pushed);
        if self.get(&payload).is_some_and(|it| it.parts.borrow().are_whole()) {
            return;
        }
        // A request has to leave something to send, so the last piece is never kept.
        let whole_pieces = pushed.len().min(payload.length.saturating_sub(1) as usize) / Detached::PIECE;
        let piece = |number: usize| (number as u64, pushed.slice(number * Detached::PIECE..).split_to(Detached::PIECE));
        self.unfinished.keep_in_memory(payload, (0..whole_pieces).map(piece).collect());
    }

    /// The unfinished transfers, with the pieces that need not come again.
    pub(crate) fn partials(&self) -> Vec<Begun> {
        self.unfinished.partials()
    }

    /// Received and total bytes of the fetches in progress.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let cache = self.cache.lock().unpoisoned();
        let under_way = cache.iter().filter(|payload| payload.is_downloading());
        under_way
            .fold((0, 0), |(received, all), payload| (received + payload.bytes() as u64, all + payload.payload.length))
    }

    fn keep(&self, payload: Payload) {
        self.cache.lock().unpoisoned().put(payload);
        self.inserted.notify_waiters();
    }

    fn get(&self, wanted: &Detached) -> Option<Payload> {
        self.cache.lock().unpoisoned().get(wanted).cloned()
    }

    pub(crate) fn has(&self, wanted: &Detached) -> bool {
        self.cache.lock().unpoisoned().get(wanted).is_some_and(|payload| !payload.parts.borrow().given_up)
    }

    /// Cuts a payload into pieces for those that fetch it.
    pub(crate) fn load(&self, content: &Bytes) -> Detached {
        let (payload, hashes) = Detached::of(content);
        self.keep_whole(payload, Parts::all(hashes, content));
        payload
    }

    /// Also completes a fetch of the payload, for which other members may be waiting.
    fn keep_whole(&self, payload: Detached, all: Parts) {
        self.unfinished.forget_in_memory(&payload);
        match self.get(&payload).filter(Payload::is_downloading) {
            Some(existing) => existing.parts.send_modify(|parts| {
                parts.hashes = all.hashes;
                for (number, piece) in all.pieces.into_iter().flatten().enumerate() {
                    parts.add(number, piece);
                }
            }),
            None => self.keep(Payload { payload, parts: watch::Sender::new(all), served: watch::Sender::default() }),
        }
    }

    /// Waits briefly for a payload to enter the cache: a peer may request it before its envelope has arrived here.
    async fn find(&self, wanted: &Detached) -> Option<Payload> {
        let until = Instant::now() + timers::ANNOUNCEMENT_WAIT;
        loop {
            let inserted = self.inserted.notified();
            if let Some(payload) = self.get(wanted) {
                return Some(payload);
            }
            timeout_at(until, inserted).await.ok()?;
        }
    }

    /// The response to a member that fetches a payload ([`Serving`]).
    pub(crate) async fn serve(
        &self,
        wanted: Detached,
        peer: PeerId,
        more: FollowUp,
        mut allows: impl FnMut(usize) -> bool + Send + 'static,
    ) -> BoxStream<'static, Bytes> {
        let payload = match self.get(&wanted) {
            Some(payload) => Some(payload),
            None if allows(REQUEST_COST) => self.find(&wanted).await,
            None => None,
        };
        let serving =
            payload.and_then(|payload| Serving::new(payload, peer, more, Box::new(allows), self.served.clone()));
        serving.map_or_else(|| stream::empty().boxed(), Serving::frames)
    }

    /// Fetches a payload when its turn has come. `providers` is the scheduler's plan. `request` opens a request to one of those peers, and
    /// sends the channel's frames on it.
    pub(crate) async fn fetch<N, A, F>(
        &self,
        (id, number): (SessionId, u64),
        wanted: Detached,
        providers: N,
        request: A,
    ) -> Result<Bytes, Stop>
    where
        N: Fn(&Progress) -> Result<Vec<Provider>, Stop>,
        A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
        F: Future<Output = Option<BoxStream<'static, Bytes>>>,
    {
        if wanted.length > self.max as u64 || wanted.length == 0 {
            return Err(Stop::Failed);
        }

        let window = self.windows.lock().unpoisoned().get_or_default(id.author);
        let permit = window.acquire(&wanted).await.or(Err(Stop::Failed))?;
        let _permit = self.fetches.acquire_many(weight(&wanted) as u32).await.or(Err(Stop::Failed))?;

        let begin = Instant::now();
        // Boxed, so that the many futures that wait for a permit stay small.
        let fetch = Box::pin(async {
            // A history may repeat what the log has.
            if let Some(log) = self.unfinished.log.as_ref().filter(|log| log.index(|held| held.contains(&id, number)))
                && let Some((_, content)) = log.reader().payload(wanted).await
            {
                return Ok(content);
            }
            // Several messages may have the same content.
            window.download(wanted).get_or_try_init(|| self.fetch_now(wanted, providers, request)).await.cloned()
        });

        let content = fetch.await?;
        window.adapt(permit, begin.elapsed());
        Ok(content)
    }

    async fn fetch_now<N, A, F>(&self, wanted: Detached, providers: N, request: A) -> Result<Bytes, Stop>
    where
        N: Fn(&Progress) -> Result<Vec<Provider>, Stop>,
        A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
        F: Future<Output = Option<BoxStream<'static, Bytes>>>,
    {
        // Another attempt may have left some pieces.
        let existing = self.get(&wanted);
        let parts = existing.as_ref().map_or_else(|| Parts::none(&wanted), |existing| existing.parts.borrow().clone());
        if let Some(whole) = parts.whole {
            return Ok(whole);
        }

        let parts = watch::Sender::new(Parts { given_up: false, ..parts });
        // Pieces that were served earlier still count against each peer's free quota.
        let served = existing.map(|existing| existing.served).unwrap_or_default();
        let payload = Payload { payload: wanted, parts, served };
        self.keep(payload.clone());
        let given_up = GiveUp(self, &payload);

        let fetching = Fetching::new(&payload, request);
        let mut result = Err(Stop::Failed);
        let transfer = async {
            result = fetching.run(providers).await;
            result.is_ok()
        };
        self.unfinished.run(&wanted, &payload.parts, transfer).await;
        result?;

        std::mem::forget(given_up);
        self.fetched.add(1);
        payload.parts.send_modify(Parts::join);
        let content = payload.parts.borrow().whole.clone();
        // The full size may force evictions.
        self.keep(payload);
        content.ok_or(Stop::Failed)
    }
}

/// Marks a payload as abandoned if its fetch ends early, which ends the responses that wait for its pieces.
struct GiveUp<'a>(&'a Payloads, &'a Payload);

impl Drop for GiveUp<'_> {
    fn drop(&mut self) {
        self.1.parts.send_modify(|parts| parts.given_up = true);
        // Accounts for the received pieces.
        self.0.cache.lock().unpoisoned().put(self.1.clone());
    }
}

#[cfg(test)]
mod tests;
