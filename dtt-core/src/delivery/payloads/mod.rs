//! Payloads that do not fit into a message. Members fetch them from each other (`fetching.rs`), and each serves what it has
//! while the rest still comes (`serving.rs`). One of medium size is usually pushed with its envelope, and then only kept here.
//! While logs are compared, pieces come unasked (`inline.rs`). `resuming.rs` stores the pieces of both ways.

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
    cache::Kept,
    fetching::Fetching,
    offers::{MAX_WEIGHT, Offers, weight},
    payload::{Parts, Payload},
    serving::{QUESTION_BYTES, Serving},
    source::{Around, Source},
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

/// Large payloads that are fetched at once, or as many small ones as have their weight.
const FETCHES: usize = 32;
/// Payloads that are kept for others: so many, and so many times the largest payload in bytes. Fetching stops at half of that, so
/// that fetched payloads alone never hold up the pushed ones, and with them all gossip.
const MAX_KEPT: usize = 2 * MAX_OFFERED;
const KEPT: usize = 16;
const KEPT_OF_OTHERS: usize = 8;
/// Payloads of this node that have to be kept for others, at most.
pub(crate) const MAX_OFFERED: usize = 4096;

#[derive(Debug)]
pub(crate) struct Payloads {
    max: usize,
    log: Option<Arc<Log>>,
    kept: Mutex<Kept>,
    /// Notified of each payload that is kept.
    news: Notify,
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
            log: None,
            kept: Kept::new().into(),
            news: Notify::new(),
            offers: Arc::new(Offers::new()),
            fetches: Semaphore::new(FETCHES * MAX_WEIGHT),
            sources: Mutex::default(),
            fetched: Counter::default(),
            served: Arc::default(),
        }
    }

    /// Downloads are resumed from this log.
    pub(crate) fn with_log(self, log: Option<Arc<Log>>) -> Self {
        Self { log, ..self }
    }

    /// The largest payload, in bytes.
    pub(crate) fn max(&self) -> usize {
        self.max
    }

    /// Keeps a payload of this node for others. It waits while there is no room: until the neighbors have the earlier ones.
    pub(crate) async fn offer(&self, content: Bytes, neighbors: impl Fn() -> Vec<PeerId>) -> Detached {
        let (payload, hashes) = Detached::of(&content);
        self.room(content.len(), true, KEPT, &neighbors).await;
        let parts = watch::Sender::new(Parts::all(hashes, &content));
        let place = self.offers.next_place(None);
        self.keep(Payload { payload, place, parts, served: watch::Sender::default() }, &neighbors());
        payload
    }

    /// A payload of this node is pushed to a neighbor, which then needs it no more.
    pub(crate) fn pushed(&self, wanted: &Detached, peer: PeerId) {
        let Some(payload) = self.get(wanted) else { return };
        payload.served.send_modify(|served| served.pushed(peer, wanted));
        self.offers.takes(peer, &payload.place);
        self.offers.ends(peer, &payload);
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
        let served = self.get(&wanted).map(|known| known.served).unwrap_or_default();
        let (parts, place) = (watch::Sender::new(Parts::all(hashes, content)), self.offers.next_place(Some(author)));
        self.keep(Payload { payload, place, parts, served }, neighbors);
        self.fetched.add(1);
        true
    }

    /// Whether more payloads may be pushed to this node. Otherwise too many wait for a neighbor that fetches them.
    pub(crate) fn takes_pushed(&self, neighbors: &[PeerId]) -> bool {
        self.has_room(0, false, KEPT, neighbors)
    }

    /// Waits until [`Payloads::takes_pushed`].
    pub(crate) async fn room_for_pushed(&self, neighbors: impl Fn() -> Vec<PeerId>) {
        self.room(0, false, KEPT, neighbors).await;
    }

    /// Waits until there is room for another payload, of this node or of others.
    async fn room(&self, bytes: usize, is_own: bool, most: usize, neighbors: impl Fn() -> Vec<PeerId>) {
        loop {
            let mut changed = pin!(self.offers.changed.notified());
            changed.as_mut().enable();
            if self.has_room(bytes, is_own, most, &neighbors()) {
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

    /// Whether each payload of this node has arrived somewhere, and nobody is in the middle of fetching one. A neighbor that takes
    /// payloads comes to the last one, too, however busy its machine is. `begin`: since when this node waits.
    fn is_settled(&self, neighbors: &[PeerId], begin: Instant) -> bool {
        let (kept, now, quiet) = (self.kept.lock().unpoisoned(), Instant::now(), self.offers.quiet_for(neighbors));
        let own = kept.iter().filter(|payload| payload.place.author.is_none());
        let mut needed = own.filter(|payload| self.offers.need(payload, neighbors, now));
        needed.all(|payload| {
            let served = payload.served.borrow();
            let has_arrived = quiet > timers::CLOSE_QUIET_PERIOD && served.is_with_somebody();
            let is_unwanted = quiet > timers::OFFER_PERIOD && begin.elapsed() > timers::CLOSE_UNWANTED_AFTER;
            served.now == 0 && (has_arrived || is_unwanted)
        })
    }

    /// Whether there is room for another payload beside those that have to be kept, within `most` times the largest one.
    fn has_room(&self, bytes: usize, is_own: bool, most: usize, neighbors: &[PeerId]) -> bool {
        let (mut kept, now) = (self.kept.lock().unpoisoned(), Instant::now());
        let (count, sum) = kept.needed(is_own, |payload| self.offers.need(payload, neighbors, now));
        count == 0 || (sum + bytes <= self.max * most && count < MAX_OFFERED)
    }

    /// Bytes of the payloads that are being fetched: those that have come, and all of them.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let kept = self.kept.lock().unpoisoned();
        let under_way = kept.iter().filter(|it| {
            let parts = it.parts.borrow();
            !parts.are_whole() && !parts.given_up
        });
        under_way.fold((0, 0), |(come, all), payload| (come + payload.bytes() as u64, all + payload.payload.length))
    }

    fn keep(&self, payload: Payload, neighbors: &[PeerId]) {
        let (mut kept, now) = (self.kept.lock().unpoisoned(), Instant::now());
        kept.put(payload);
        // Those of this node that are new have to stay, and are less than the limit.
        kept.trim(self.max * KEPT, MAX_KEPT, |payload| self.offers.need(payload, neighbors, now));
        self.news.notify_waiters();
    }

    fn get(&self, wanted: &Detached) -> Option<Payload> {
        self.kept.lock().unpoisoned().get(wanted).cloned()
    }

    pub(crate) fn has(&self, wanted: &Detached) -> bool {
        self.kept.lock().unpoisoned().get(wanted).is_some_and(|payload| !payload.parts.borrow().given_up)
    }

    /// Keeps a payload from a log. That completes a fetch of it, for which other members may be waiting.
    pub(crate) fn load(&self, author: PeerId, content: &Bytes) {
        let (payload, hashes) = Detached::of(content);
        let all = Parts::all(hashes, content);
        if let Some(known) = self.get(&payload).filter(|known| !known.parts.borrow().given_up) {
            return known.parts.send_modify(|parts| {
                parts.hashes = all.hashes;
                all.pieces.into_iter().flatten().enumerate().for_each(|(number, piece)| _ = parts.add(number, piece));
            });
        }
        let (parts, place) = (watch::Sender::new(all), self.offers.next_place(Some(author)));
        self.keep(Payload { payload, place, parts, served: watch::Sender::default() }, &[]);
    }

    /// A payload that this node has or fetches. A member that hears of a payload earlier than this node asks too early.
    async fn find(&self, wanted: &Detached) -> Option<Payload> {
        let until = Instant::now() + timers::ANNOUNCEMENT_WAIT;
        loop {
            let news = self.news.notified();
            if let Some(payload) = self.get(wanted) {
                return Some(payload);
            }
            timeout_at(until, news).await.ok()?;
        }
    }

    /// The answer to a member that fetches a payload ([`Serving`]).
    pub(crate) async fn serve(
        &self,
        wanted: Detached,
        peer: PeerId,
        more: FollowUp,
        mut allows: impl FnMut(usize) -> bool + Send + 'static,
    ) -> BoxStream<'static, Bytes> {
        let payload = match self.get(&wanted) {
            Some(payload) => Some(payload),
            None if allows(QUESTION_BYTES) => self.find(&wanted).await,
            None => None,
        };
        let (offers, served) = (self.offers.clone(), self.served.clone());
        let serving = payload.and_then(|payload| Serving::new(payload, peer, more, Box::new(allows), offers, served));
        serving.map_or_else(|| stream::empty().boxed(), Serving::frames)
    }

    /// What the payloads of this author have in common.
    fn source(&self, author: PeerId) -> Arc<Source> {
        let mut sources = self.sources.lock().unpoisoned();
        let source = sources.get(&author).and_then(Weak::upgrade);
        if let Some(source) = source.filter(|source| !source.dry.is_cancelled()) {
            return source;
        }
        sources.retain(|_, source| source.strong_count() > 0);
        let source = Arc::new(Source::new());
        sources.insert(author, Arc::downgrade(&source));
        source
    }

    /// Fetches a payload of this author from the neighbors. `ask` asks one of them, and sends it what comes from the channel.
    /// `None` if the payload is too large, or if nobody has it.
    pub(crate) async fn fetch<N, A, F>(&self, author: PeerId, wanted: Detached, around: N, ask: A) -> Option<Bytes>
    where
        N: Fn() -> Around,
        A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
        F: Future<Output = Option<BoxStream<'static, Bytes>>>,
    {
        if wanted.length > self.max as u64 || wanted.length == 0 {
            return None;
        }
        let source = self.source(author);
        let fetch = async {
            let turn = source.turn(&wanted).await.ok()?;
            // Otherwise neighbors that come to it later would find earlier ones gone.
            self.room(wanted.length as usize, false, KEPT_OF_OTHERS, || around().neighbors).await;
            let _permit = self.fetches.acquire_many(weight(&wanted) as u32).await.ok()?;
            let begin = Instant::now();
            // Many wait for their turn, and need little memory until then.
            let content = Box::pin(self.fetch_now(&source, author, wanted, around, ask)).await;
            source.adapt(turn, content.is_some().then(|| begin.elapsed()));
            content
        };
        source.dry.run_until_cancelled(fetch).await.flatten()
    }

    async fn fetch_now<N, A, F>(
        &self,
        source: &Source,
        author: PeerId,
        wanted: Detached,
        around: N,
        ask: A,
    ) -> Option<Bytes>
    where
        N: Fn() -> Around,
        A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
        F: Future<Output = Option<BoxStream<'static, Bytes>>>,
    {
        if let Some(log) = self.log.as_ref().filter(|_| around().is_stored)
            && let Some((_, content)) = log.payload(wanted).await
        {
            return Some(content);
        }
        // Another attempt may have left some pieces.
        let known = self.get(&wanted);
        let parts = known.as_ref().map_or_else(|| Parts::none(&wanted), |known| known.parts.borrow().clone());
        if let Some(whole) = parts.whole {
            return Some(whole);
        }
        let parts = watch::Sender::new(Parts { given_up: false, ..parts });
        // Whoever got pieces before is owed only the others.
        let served = known.map(|known| known.served).unwrap_or_default();
        let payload = Payload { payload: wanted, place: self.offers.next_place(Some(author)), parts, served };
        self.keep(payload.clone(), &around().neighbors);
        let given_up = GiveUp(self, &payload);
        let fetching = Fetching::new(&payload, source, &around, ask);
        let transfer = async { timeout(payload.most_time(), fetching.run()).await.unwrap_or(false) };
        if !resuming::run(self.log.as_ref(), &wanted, &payload.parts, transfer).await {
            return None;
        }
        std::mem::forget(given_up);
        self.fetched.add(1);
        payload.parts.send_modify(Parts::join);
        let content = payload.parts.borrow().whole.clone();
        // Others may have to go, now that all of it is here.
        self.keep(payload, &around().neighbors);
        content
    }
}

/// Whoever waits for pieces of a payload is told when its fetching ends early.
struct GiveUp<'a>(&'a Payloads, &'a Payload);

impl Drop for GiveUp<'_> {
    fn drop(&mut self) {
        self.1.parts.send_modify(|parts| parts.given_up = true);
        // Its pieces count. The next payload makes room.
        self.0.kept.lock().unpoisoned().put(self.1.clone());
    }
}

#[cfg(test)]
mod tests;
