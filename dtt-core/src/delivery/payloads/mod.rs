//! Payloads that do not fit into a message. Members fetch them from each other (`fetching.rs`), and each serves what it has while the rest
//! still comes (`serving.rs`). One of medium size is usually pushed with its envelope, and then only kept here. While logs are compared,
//! pieces are sent unsolicited (`inline.rs`). `resuming.rs` stores the pieces in both cases.

mod cache;
mod fetching;
pub(crate) mod inline;
mod offers;
mod payload;
mod resuming;
mod serving;
pub(crate) mod source;

use std::{
    collections::HashMap,
    pin::pin,
    sync::{Arc, Mutex, Weak},
};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::sync::{Notify, Semaphore, mpsc, watch};

use self::{
    cache::Cache,
    fetching::Fetching,
    offers::{MAX_WEIGHT, Offers, weight},
    payload::{Parts, Payload},
    serving::{REQUEST_COST, Serving},
    source::{Providers, Source},
};
use super::timers;
use crate::{
    base::{
        ids::PeerId,
        sync::Unpoisoned,
        time::{Instant, timeout, timeout_at},
    },
    peers::FollowUp,
    stats::Counter,
    store::Log,
    wire::v2::Detached,
};

/// Concurrent fetches of large payloads. Small ones count by their weight.
const MAX_FETCHES: usize = 32;
/// Limits of the cache: entries, and bytes as a multiple of the largest payload. Fetching pauses at half the bytes, so that fetched
/// payloads alone never block pushed ones, and with them all gossip.
const MAX_CACHED: usize = 2 * MAX_OFFERED;
const CACHE_FACTOR: usize = 16;
const FETCH_CACHE_FACTOR: usize = 8;
/// Payloads of this node that have to be kept for others, at most.
pub(crate) const MAX_OFFERED: usize = 4096;

#[derive(Debug)]
pub(crate) struct Payloads {
    max: usize,
    /// The bytes of recent payloads that stay cached even if no neighbor needs them.
    retention: usize,
    log: Option<Arc<Log>>,
    cache: Mutex<Cache>,
    /// Notified of each payload that is kept.
    inserted: Notify,
    offers: Arc<Offers>,
    fetches: Semaphore,
    /// The authors whose payloads are being fetched.
    sources: Mutex<HashMap<PeerId, Weak<Source>>>,
    pub(crate) fetched: Counter,
    pub(crate) served: Arc<Counter>,
}

impl Payloads {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            max,
            retention: max * CACHE_FACTOR,
            log: None,
            cache: Cache::new().into(),
            inserted: Notify::new(),
            offers: Arc::new(Offers::new()),
            fetches: Semaphore::new(MAX_FETCHES * MAX_WEIGHT),
            sources: Mutex::default(),
            fetched: Counter::default(),
            served: Arc::default(),
        }
    }

    /// Downloads are resumed from this log.
    pub(crate) fn with_log(self, log: Option<Arc<Log>>) -> Self {
        Self { log, ..self }
    }

    /// The retransmission cache offers so many bytes of messages, so their payloads have to stay as long.
    pub(crate) fn with_min_retention(self, bytes: usize) -> Self {
        Self { retention: self.retention.max(bytes), ..self }
    }

    /// The largest payload, in bytes.
    pub(crate) fn max(&self) -> usize {
        self.max
    }

    /// Caches a payload of this node for peers to fetch. While the cache is full, it waits for the neighbors to fetch earlier ones.
    pub(crate) async fn offer(&self, content: Bytes, neighbors: impl Fn() -> Vec<PeerId>) -> Detached {
        let (payload, hashes) = Detached::of(&content);
        self.wait_for_capacity(content.len(), true, CACHE_FACTOR, &neighbors).await;
        let parts = watch::Sender::new(Parts::all(hashes, &content));
        let ordinal = self.offers.next_ordinal(None);
        self.keep(Payload { payload, ordinal, parts, served: watch::Sender::default() }, &neighbors());
        payload
    }

    /// A payload of this node is pushed to a neighbor, which then needs it no more.
    pub(crate) fn pushed(&self, wanted: &Detached, peer: PeerId) {
        let Some(payload) = self.get(wanted) else { return };
        payload.served.send_modify(|served| served.pushed(peer, wanted));
        self.offers.on_piece_served(peer, &payload.ordinal);
        self.offers.on_response_end(peer, &payload);
        self.served.add(1);
    }

    /// Keeps a payload that came with its envelope, for those that fetch it. Returns false if it is too large, or not the right one.
    pub(crate) fn take_pushed(&self, author: PeerId, wanted: Detached, content: &Bytes, neighbors: &[PeerId]) -> bool {
        if content.is_empty() || content.len() > self.max {
            return false;
        }
        let (payload, hashes) = Detached::of(content);
        if payload != wanted {
            return false;
        }
        // The same content may have been published before.
        let served = self.get(&wanted).map(|existing| existing.served).unwrap_or_default();
        let (parts, ordinal) =
            (watch::Sender::new(Parts::all(hashes, content)), self.offers.next_ordinal(Some(author)));
        self.keep(Payload { payload, ordinal, parts, served }, neighbors);
        self.fetched.add(1);
        true
    }

    /// Whether more payloads may be pushed to this node. Otherwise too many wait for a neighbor that fetches them.
    pub(crate) fn takes_pushed(&self, neighbors: &[PeerId]) -> bool {
        self.has_capacity(0, false, CACHE_FACTOR, neighbors)
    }

    /// Waits until [`Payloads::takes_pushed`].
    pub(crate) async fn wait_for_push_capacity(&self, neighbors: impl Fn() -> Vec<PeerId>) {
        self.wait_for_capacity(0, false, CACHE_FACTOR, neighbors).await;
    }

    /// Waits until there is capacity for another payload, of this node or of others.
    async fn wait_for_capacity(&self, bytes: usize, is_own: bool, factor: usize, neighbors: impl Fn() -> Vec<PeerId>) {
        loop {
            let mut changed = pin!(self.offers.changed.notified());
            changed.as_mut().enable();
            if self.has_capacity(bytes, is_own, factor, &neighbors()) {
                return;
            }
            let _ = timeout(timers::PAYLOAD_POLL_INTERVAL, changed).await;
        }
    }

    /// Waits until the neighbors have what they want of this node's payloads.
    pub(crate) async fn settled(&self, neighbors: impl Fn() -> Vec<PeerId>) {
        let begin = Instant::now();
        loop {
            let mut changed = pin!(self.offers.changed.notified());
            changed.as_mut().enable();
            let neighbors = neighbors();
            if neighbors.is_empty() || self.is_settled(&neighbors, begin) {
                return;
            }
            let _ = timeout(timers::PAYLOAD_POLL_INTERVAL, changed).await;
        }
    }

    /// Whether each payload of this node has reached a peer, and no upload is in progress. A neighbor that has been fetching is given time
    /// to reach the last one. `begin` is when the wait started.
    fn is_settled(&self, neighbors: &[PeerId], begin: Instant) -> bool {
        let (cache, now, quiet) = (self.cache.lock().unpoisoned(), Instant::now(), self.offers.quiet_for(neighbors));
        let own = cache.iter().filter(|payload| payload.ordinal.author.is_none());
        // A log serves nobody once it is closed.
        let mut needed = own.filter(|payload| self.offers.need(payload, neighbors, now, false));
        needed.all(|payload| {
            let served = payload.served.borrow();
            let has_arrived = quiet > timers::CLOSE_QUIET_PERIOD && served.is_replicated();
            let is_unwanted = quiet > timers::OFFER_PERIOD && begin.elapsed() > timers::CLOSE_UNWANTED_AFTER;
            served.active == 0 && (has_arrived || is_unwanted)
        })
    }

    /// Whether there is capacity for another payload beside those that have to be kept, within `factor` times the largest one.
    fn has_capacity(&self, bytes: usize, is_own: bool, factor: usize, neighbors: &[PeerId]) -> bool {
        let (mut cache, now) = (self.cache.lock().unpoisoned(), Instant::now());
        let (count, sum) =
            cache.needed(is_own, |payload| self.offers.need(payload, neighbors, now, self.log.is_some()));
        count == 0 || (sum + bytes <= self.max * factor && count < MAX_OFFERED)
    }

    /// Received and total bytes of the fetches in progress.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let cache = self.cache.lock().unpoisoned();
        let under_way = cache.iter().filter(|it| {
            let parts = it.parts.borrow();
            !parts.are_whole() && !parts.given_up
        });
        under_way
            .fold((0, 0), |(received, all), payload| (received + payload.bytes() as u64, all + payload.payload.length))
    }

    fn keep(&self, payload: Payload, neighbors: &[PeerId]) {
        let (mut cache, now) = (self.cache.lock().unpoisoned(), Instant::now());
        cache.put(payload);
        // This node's recent payloads cannot be evicted, but `offer` keeps them below the limit.
        cache.trim(self.retention, MAX_CACHED, |payload| self.offers.need(payload, neighbors, now, self.log.is_some()));
        self.inserted.notify_waiters();
    }

    fn get(&self, wanted: &Detached) -> Option<Payload> {
        self.cache.lock().unpoisoned().get(wanted).cloned()
    }

    pub(crate) fn has(&self, wanted: &Detached) -> bool {
        self.cache.lock().unpoisoned().get(wanted).is_some_and(|payload| !payload.parts.borrow().given_up)
    }

    /// Keeps a payload from a log. That completes a fetch of it, for which other members may be waiting.
    pub(crate) fn load(&self, author: PeerId, content: &Bytes) {
        let (payload, hashes) = Detached::of(content);
        let all = Parts::all(hashes, content);
        if let Some(existing) = self.get(&payload).filter(|existing| !existing.parts.borrow().given_up) {
            return existing.parts.send_modify(|parts| {
                parts.hashes = all.hashes;
                all.pieces.into_iter().flatten().enumerate().for_each(|(number, piece)| _ = parts.add(number, piece));
            });
        }
        let (parts, ordinal) = (watch::Sender::new(all), self.offers.next_ordinal(Some(author)));
        self.keep(Payload { payload, ordinal, parts, served: watch::Sender::default() }, &[]);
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
        let (offers, served) = (self.offers.clone(), self.served.clone());
        let serving = payload.and_then(|payload| Serving::new(payload, peer, more, Box::new(allows), offers, served));
        serving.map_or_else(|| stream::empty().boxed(), Serving::frames)
    }

    /// The state shared by all fetches of this author's payloads.
    fn source(&self, author: PeerId) -> Arc<Source> {
        let mut sources = self.sources.lock().unpoisoned();
        let source = sources.get(&author).and_then(Weak::upgrade);
        if let Some(source) = source.filter(|source| !source.abandoned.is_cancelled()) {
            return source;
        }
        sources.retain(|_, source| source.strong_count() > 0);
        let source = Arc::new(Source::new());
        sources.insert(author, Arc::downgrade(&source));
        source
    }

    /// Fetches a payload of this author from the neighbors. `request` opens a request to one of them, and sends the channel's frames on it.
    /// `None` if the payload is too large, or if nobody has it.
    pub(crate) async fn fetch<N, A, F>(
        &self,
        author: PeerId,
        wanted: Detached,
        providers: N,
        request: A,
    ) -> Option<Bytes>
    where
        N: Fn() -> Providers,
        A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
        F: Future<Output = Option<BoxStream<'static, Bytes>>>,
    {
        if wanted.length > self.max as u64 || wanted.length == 0 {
            return None;
        }
        let source = self.source(author);
        let fetch = async {
            let permit = source.acquire(&wanted).await.ok()?;
            // Backpressure: slower neighbors still need the earlier payloads.
            self.wait_for_capacity(wanted.length as usize, false, FETCH_CACHE_FACTOR, || providers().neighbors).await;
            let _permit = self.fetches.acquire_many(weight(&wanted) as u32).await.ok()?;
            let begin = Instant::now();
            // Boxed, so that the many futures that wait for a permit stay small.
            let content = Box::pin(async {
                if let Some(log) = self.log.as_ref().filter(|_| providers().is_stored)
                    && let Some((_, content)) = log.reader().payload(wanted).await
                {
                    return Some(content);
                }
                // A message may arrive by gossip and in a history at once, and several messages may have the same content.
                let download = || self.fetch_now(&source, author, wanted, providers, request);
                source.download(wanted).get_or_init(download).await.clone()
            })
            .await;
            source.adapt(permit, content.is_some().then(|| begin.elapsed()));
            content
        };
        source.abandoned.run_until_cancelled(fetch).await.flatten()
    }

    async fn fetch_now<N, A, F>(
        &self,
        source: &Source,
        author: PeerId,
        wanted: Detached,
        providers: N,
        request: A,
    ) -> Option<Bytes>
    where
        N: Fn() -> Providers,
        A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
        F: Future<Output = Option<BoxStream<'static, Bytes>>>,
    {
        // Another attempt may have left some pieces.
        let existing = self.get(&wanted);
        let parts = existing.as_ref().map_or_else(|| Parts::none(&wanted), |existing| existing.parts.borrow().clone());
        if let Some(whole) = parts.whole {
            return Some(whole);
        }
        let parts = watch::Sender::new(Parts { given_up: false, ..parts });
        // Pieces that were served earlier still count against each peer's free quota.
        let served = existing.map(|existing| existing.served).unwrap_or_default();
        let payload = Payload { payload: wanted, ordinal: self.offers.next_ordinal(Some(author)), parts, served };
        self.keep(payload.clone(), &providers().neighbors);
        let given_up = GiveUp(self, &payload);
        let fetching = Fetching::new(&payload, source, &providers, request);
        let transfer = async { timeout(payload.transfer_timeout(), fetching.run()).await.unwrap_or(false) };
        if !resuming::run(self.log.as_ref(), &wanted, &payload.parts, transfer).await {
            return None;
        }
        std::mem::forget(given_up);
        self.fetched.add(1);
        payload.parts.send_modify(Parts::join);
        let content = payload.parts.borrow().whole.clone();
        // The full size may force evictions.
        self.keep(payload, &providers().neighbors);
        content
    }
}

/// Marks a payload as abandoned if its fetch ends early, which ends the responses that wait for its pieces.
struct GiveUp<'a>(&'a Payloads, &'a Payload);

impl Drop for GiveUp<'_> {
    fn drop(&mut self) {
        self.1.parts.send_modify(|parts| parts.given_up = true);
        // Accounts for the received pieces. The next insertion evicts if necessary.
        self.0.cache.lock().unpoisoned().put(self.1.clone());
    }
}

#[cfg(test)]
mod tests;
