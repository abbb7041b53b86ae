//! Fetches one payload from several members at once.
//!
//! Each peer advertises its pieces and is asked for a few at a time, rarest first. The search starts at the first advertised piece, which
//! differs for each client, so the author uploads most pieces once and the members exchange them. Overdue pieces are requested from another
//! peer, so a slow one cannot delay completion. On a congested link every piece is overdue, so repeated requests for a piece back off.

use std::{
    collections::{HashMap, HashSet},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    stream::{BoxStream, FuturesUnordered},
};
use tokio::sync::mpsc;

use super::{
    payload::{Parts, Payload},
    source::{Availability, Providers, Source},
};
use crate::{
    base::{
        backoff::Backoff,
        ids::PeerId,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    delivery::timers,
    wire::v2::Part,
};

/// Concurrent requests. With more neighbors than this, each gets one.
const CONCURRENT_REQUESTS: usize = 5;
/// Outstanding pieces per request. A payload with no more pieces than this is fetched from one neighbor.
const PIPELINE_DEPTH: usize = 4;

/// The depth grows to this while pieces come quickly, as in slow start. With several sources, that would get the same pieces to all members.
const MAX_PIPELINE_DEPTH: usize = 16;

pub(super) struct Fetching<'a, N, A> {
    payload: &'a Payload,
    source: &'a Source,
    providers: N,
    request: A,
    plan: Mutex<Plan>,
}

/// State shared by the concurrent requests.
struct Plan {
    /// For each piece: how many offer it, and the last request for it.
    offers: Vec<u32>,
    requested: Vec<Option<PieceRequest>>,
    /// How many responses are presumed to have all pieces. That counts as no offer.
    presumed_offers: u32,
    /// When the last piece came, and how long it took.
    last_piece: Instant,
    took: Duration,
    has_one_source: bool,
    /// Peers in backoff, and when it ends.
    backoffs: HashMap<PeerId, Instant>,
    /// Peers whose response ended before the payload was complete.
    lacking: HashSet<PeerId>,
}

#[derive(Clone, Copy)]
struct PieceRequest {
    peer: PeerId,
    at: Instant,
    /// How many requests for the piece were late before this one.
    late_before: u32,
}

/// The pieces that one response has advertised.
struct Offers {
    pieces: Vec<Offer>,
    /// The pieces that [`Plan::offers`] counts for this response.
    counted: Vec<bool>,
    /// Where the search for the next piece begins.
    next: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Offer {
    None,
    Has,
    Wanted,
    Sent,
}

/// The peer violated the protocol, or sent data that fails verification.
struct Violation(&'static str);

impl Plan {
    /// The piece that a member is asked for next: the rarest one that nobody was asked for, or else one that is late.
    fn choose(&self, peer: PeerId, offers: &Offers, parts: &Parts) -> Option<usize> {
        let (count, next) = (offers.pieces.len(), offers.next?);
        let is_lacking = |number: &usize| offers.pieces[*number] == Offer::Has && parts.pieces[*number].is_none();
        let mut lacking = (0..count).map(|index| (next + index) % count).filter(is_lacking);
        let is_new = |number: &usize| self.requested[*number].is_none();
        let first_timeout = self.took * 2 + timers::PIECE_GRACE;
        let timeouts = Backoff::exponential(first_timeout, timers::LATE_PIECE_FACTOR, timers::PIECE_TIMEOUT);
        let is_late = |number: &usize| {
            self.requested[*number]
                .is_some_and(|last| last.peer != peer && last.at.elapsed() > timeouts.delay(last.late_before))
        };
        let rarest = lacking.clone().filter(is_new).min_by_key(|number| self.offers[*number]);
        rarest.or_else(|| lacking.find(is_late))
    }
}

impl<'a, N, A, F> Fetching<'a, N, A>
where
    N: Fn() -> Providers,
    A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
    F: Future<Output = Option<BoxStream<'static, Bytes>>>,
{
    pub(super) fn new(payload: &'a Payload, source: &'a Source, providers: N, request: A) -> Self {
        let pieces = payload.payload.pieces() as usize;
        let plan = Plan {
            offers: vec![0; pieces],
            requested: vec![None; pieces],
            presumed_offers: 0,
            last_piece: Instant::now(),
            took: timers::PIECE_GRACE,
            has_one_source: providers().neighbors.len() == 1,
            backoffs: HashMap::new(),
            lacking: HashSet::new(),
        };
        Self { payload, source, providers, request, plan: plan.into() }
    }

    /// Returns whether the whole payload has arrived.
    pub(super) async fn run(&self) -> bool {
        let (mut responses, mut busy) = (FuturesUnordered::new(), Vec::new());
        let (mut parts, mut awaited) = (self.payload.parts.subscribe(), Instant::now());
        loop {
            let (providers, running) = ((self.providers)(), self.source.running_since());
            let availability = if self.awaits_author(&providers, &busy) {
                awaited = Instant::now();
                Availability::Offered
            } else {
                self.availability(&providers, &busy)
            };
            let since = running.max(awaited);
            if self.has_timed_out(&providers, since) || self.source.gives_up(&providers, availability, since) {
                return false;
            }
            while let Some(peer) = self.next_peer(&providers, &busy) {
                busy.push((peer, Instant::now()));
                responses.push(self.get_from(peer));
            }
            let is_whole = async { parts.wait_for(Parts::are_whole).await.is_ok() };
            tokio::select! {
                is_whole = is_whole => return is_whole,
                Some(peer) = responses.next() => {
                    let index = busy.iter().position(|(busy, _)| *busy == peer);
                    index.map(|index| busy.swap_remove(index));
                }
                () = sleep(timers::PAYLOAD_POLL_INTERVAL) => {}
            }
        }
    }

    /// Whether the author's response is pending. That time does not count toward the timeouts: an author without the payload responds at
    /// once, and the failure detector notices a dead one.
    fn awaits_author(&self, providers: &Providers, busy: &[(PeerId, Instant)]) -> bool {
        let is_awaited = |(peer, since): &(PeerId, Instant)| {
            Some(*peer) == providers.author
                && (!self.plan().backoffs.contains_key(peer) || since.elapsed() > timers::PEER_FETCHING_AFTER)
        };
        providers.author_is_responsive && !providers.author_left && busy.iter().any(is_awaited)
    }

    fn has_timed_out(&self, providers: &Providers, since: Instant) -> bool {
        let mut plan = self.plan();
        if providers.neighbors.is_empty() {
            // The timeout does not run without neighbors.
            plan.last_piece = Instant::now();
        }
        let has_hashes = !self.payload.parts.borrow().hashes.is_empty();
        let pieces = self.payload.payload.pieces() as u32;
        plan.last_piece.max(since).elapsed()
            > if has_hashes { timers::PIECE_TIMEOUT } else { timers::HASHES_TIMEOUT + timers::HASH_TIME * pieces }
    }

    /// Estimates availability from the open requests. `busy` has the peer and start time of each.
    fn availability(&self, providers: &Providers, busy: &[(PeerId, Instant)]) -> Availability {
        let (plan, parts) = (self.plan(), self.payload.parts.borrow());
        // If the author cannot supply the payload, a peer that is fetching it may be waiting for this node.
        let author_lacks = providers.is_own || providers.author.is_some_and(|author| plan.lacking.contains(&author));
        let may_come = !providers.author_left && !author_lacks;
        let mut offers = plan.offers.iter().zip(&parts.pieces);
        if offers.any(|(offers, piece)| *offers > 0 && piece.is_none()) {
            Availability::Offered
        } else if may_come && busy.iter().any(|(_, begin)| begin.elapsed() > timers::PEER_FETCHING_AFTER) {
            Availability::PeerFetching
        } else {
            Availability::Unavailable
        }
    }

    /// The peer for one more request: the one with the fewest open. A small payload is fetched from one neighbor unless that stalls.
    fn next_peer(&self, providers: &Providers, busy: &[(PeerId, Instant)]) -> Option<PeerId> {
        let (plan, neighbors) = (self.plan(), &providers.neighbors);
        let useful = self.payload.payload.pieces().div_ceil(PIPELINE_DEPTH as u64) as usize;
        if busy.len() >= useful && plan.last_piece.elapsed() <= timers::PIECE_GRACE {
            return None;
        }
        // A neighbor that cannot be asked now keeps its share.
        let share = (CONCURRENT_REQUESTS / neighbors.len().max(1)).clamp(1, useful);
        let open_requests = |peer: &PeerId| busy.iter().filter(|(busy, _)| busy == peer).count();
        let is_in_backoff = |peer: &PeerId| plan.backoffs.get(peer).is_some_and(|until| *until > Instant::now());
        let is_stuck =
            !neighbors.is_empty() && !providers.author_left && plan.last_piece.elapsed() > timers::PEER_FETCHING_AFTER;
        let author = providers.author.filter(|author| is_stuck && open_requests(author) == 0);
        let free =
            neighbors.iter().copied().chain(author).filter(|peer| !is_in_backoff(peer) && open_requests(peer) < share);
        free.min_by_key(open_requests)
    }

    /// Gets pieces from a member until its response ends. Returns the member.
    async fn get_from(&self, peer: PeerId) -> PeerId {
        let is_presumed = self.presumes_offers();
        self.plan().presumed_offers += u32::from(is_presumed);
        let count = self.payload.payload.pieces() as usize;
        let mut offers = Offers { pieces: vec![Offer::None; count], counted: vec![false; count], next: None };
        if is_presumed {
            offers.pieces.fill(Offer::Has);
            offers.next = Some(0);
        }
        let pause = match self.download(peer, &mut offers).await {
            Ok(()) => timers::FETCH_BACKOFF,
            Err(Violation(reason)) => {
                let peer = iroh::EndpointId::from_bytes(&peer)
                    .ok()
                    .map(|id| tracing::field::display(id.fmt_short().to_string()));
                tracing::debug!(target: "dtt::topic", peer, reason, "invalid payload response");
                timers::BAD_PIECE_BACKOFF
            }
        };
        let mut plan = self.plan();
        plan.presumed_offers -= u32::from(is_presumed);
        for (number, offer) in offers.pieces.into_iter().enumerate() {
            plan.offers[number] -= u32::from(offers.counted[number]);
            if offer == Offer::Wanted && plan.requested[number].is_some_and(|last| last.peer == peer) {
                plan.requested[number] = None;
            }
        }
        plan.backoffs.insert(peer, Instant::now() + pause);
        peer
    }

    async fn download(&self, peer: PeerId, offers: &mut Offers) -> Result<(), Violation> {
        let (wants, more) = mpsc::unbounded_channel();
        if self.is_only_source(peer) {
            let all = 0..offers.pieces.len();
            self.offered(offers, all)?;
        }
        let mut awaited = self.want(peer, offers, 0, &wants);
        let Some(mut response) = (self.request)(peer, more).await else { return Ok(()) };
        let on_response_end = || {
            self.plan().lacking.insert(peer);
            Ok(())
        };
        let Some(hashes) = response.next().await else { return on_response_end() };
        if !self.payload.payload.has_hashes(&hashes) {
            return Err(Violation("wrong hashes"));
        }
        self.payload.parts.send_if_modified(|parts| {
            let is_first = parts.hashes.is_empty();
            parts.hashes = hashes.clone();
            is_first
        });
        loop {
            awaited += self.want(peer, offers, awaited, &wants);
            tokio::select! {
                frame = response.next() => match frame {
                    Some(frame) => awaited -= usize::from(self.take(&frame, &hashes, offers)?),
                    None => return on_response_end(),
                },
                () = sleep(timers::PAYLOAD_POLL_INTERVAL) => {}
            }
        }
    }

    /// Whether the next peer is presumed to offer all pieces, which saves a round trip. It sends what it lacks as soon as it gets it, so
    /// only a small payload is requested in this way, and only from one peer at a time.
    fn presumes_offers(&self) -> bool {
        let plan = self.plan();
        self.is_small() && plan.presumed_offers == 0 && plan.offers.iter().all(|offers| *offers == 0)
    }

    fn is_small(&self) -> bool {
        self.payload.payload.pieces() <= PIPELINE_DEPTH as u64
    }

    /// Whether the peer is the author of a large payload, and the only neighbor. Its offers would tell nothing new. An author whose
    /// response has ended before may lack the payload.
    fn is_only_source(&self, peer: PeerId) -> bool {
        let Providers { neighbors, author, author_is_responsive, author_left, .. } = (self.providers)();
        let is_author = author == Some(peer) && author_is_responsive && !author_left;
        !self.is_small() && neighbors == [peer] && is_author && !self.plan().backoffs.contains_key(&peer)
    }

    fn offered(&self, offers: &mut Offers, numbers: impl Iterator<Item = usize>) -> Result<(), Violation> {
        let mut plan = self.plan();
        for number in numbers {
            let offer = offers.pieces.get_mut(number).ok_or(Violation("offer out of range"))?;
            offers.next.get_or_insert(number);
            if *offer == Offer::None {
                *offer = Offer::Has;
            }
            if !offers.counted[number] {
                offers.counted[number] = true;
                plan.offers[number] += 1;
            }
        }
        Ok(())
    }

    /// Fills the peer's pipeline. Returns the number of pieces requested.
    fn want(&self, peer: PeerId, offers: &mut Offers, awaited: usize, wants: &mpsc::UnboundedSender<Bytes>) -> usize {
        let (mut plan, parts, mut numbers) = (self.plan(), self.payload.parts.borrow(), Vec::new());
        let grows = plan.has_one_source && plan.took < timers::PIECE_GRACE;
        let depth = MAX_PIPELINE_DEPTH.min(PIPELINE_DEPTH + if grows { parts.received.len() } else { 0 });
        while awaited + numbers.len() / 4 < depth {
            let Some(number) = plan.choose(peer, offers, &parts) else { break };
            offers.pieces[number] = Offer::Wanted;
            offers.next = Some(number + 1);
            let late_before = plan.requested[number].map_or(0, |last| last.late_before + 1);
            plan.requested[number] = Some(PieceRequest { peer, at: Instant::now(), late_before });
            numbers.extend_from_slice(&(number as u32).to_le_bytes());
        }
        let count = numbers.len() / 4;
        if count > 0 {
            // The reader of the response notices if the stream has ended.
            let _ = wants.send(numbers.into());
        }
        count
    }

    /// Takes a frame of a response. Returns whether it was a piece.
    fn take(&self, frame: &Bytes, hashes: &[u8], offers: &mut Offers) -> Result<bool, Violation> {
        let (number, piece) = match Part::from_bytes(frame).ok_or(Violation("malformed frame"))? {
            Part::Piece(number, piece) => (number as usize, piece),
            Part::Offers(numbers) => {
                return self.offered(offers, numbers.into_iter().map(|number| number as usize)).map(|()| false);
            }
        };
        let offer = *offers.pieces.get(number).ok_or(Violation("piece out of range"))?;
        if offer != Offer::Wanted || !self.payload.payload.has_piece(hashes, number, &piece) {
            return Err(Violation("unrequested or corrupt piece"));
        }
        offers.pieces[number] = Offer::Sent;
        if self.payload.parts.send_if_modified(|parts| parts.add(number, piece)) {
            let (mut plan, now) = (self.plan(), Instant::now());
            plan.took =
                plan.requested[number].map_or(timers::PIECE_GRACE, |last| now - last.at).min(timers::MAX_PIECE_TIME);
            plan.last_piece = now;
            self.source.on_piece();
        }
        Ok(true)
    }

    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unpoisoned()
    }
}
