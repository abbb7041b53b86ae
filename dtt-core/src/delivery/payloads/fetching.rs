//! Fetches one payload from several members at once.
//!
//! Each peer advertises its pieces and is asked for a few at a time, rarest first. The search starts at the first advertised piece, which
//! differs for each client, so the author uploads most pieces once and the members exchange them. Overdue pieces are requested from another
//! peer, so a slow one cannot delay completion. On a congested link every piece is overdue, so repeated requests for a piece back off.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    stream::{BoxStream, FuturesUnordered},
};
use tokio::sync::mpsc;

use super::payload::{Parts, Payload};
use crate::{
    base::{
        backoff::Backoff,
        ids::PeerId,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    delivery::{
        replica::{Progress, Provider, Share, Stop},
        timers,
    },
    wire::v2::Part,
};

/// Concurrent requests. With more neighbors than this, each gets one.
const CONCURRENT_REQUESTS: usize = 5;
/// Outstanding pieces per request. A payload with no more pieces than this is fetched from one neighbor.
const PIPELINE_DEPTH: usize = 4;

/// The depth grows to this while the pieces do not wait for each other, as in slow start. With several sources, that would get the same
/// pieces to all members. A peer that is limited to one request is excepted: its path may be long rather than full, and four pieces in each
/// round trip would leave such a path mostly idle.
const MAX_PIPELINE_DEPTH: usize = 16;

pub(super) struct Fetching<'a, A> {
    payload: &'a Payload,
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
    /// The least time that a piece has taken, and whether the last one took hardly longer.
    least_time: Option<Duration>,
    has_room: bool,
    has_pieces: bool,
    has_one_source: bool,
    /// Peers in backoff, and when it ends.
    backoffs: HashMap<PeerId, Instant>,
    /// Holders whose last response was empty or wrong.
    refused: BTreeSet<PeerId>,
    /// The open requests that exceed their peer's share, and have to end.
    surplus: BTreeSet<Request>,
    /// The peers that are not asked for late pieces.
    congested: BTreeSet<PeerId>,
}

/// An open request. They are numbered in the order in which they have begun.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    number: u64,
    peer: PeerId,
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
    /// Takes in the scheduler's providers.
    ///
    /// A peer's oldest requests stay. Behind a deep queue, a share can shrink again and again within the time that one piece needs, and no
    /// piece would ever be finished if the newest request took over.
    fn follow(&mut self, providers: &[Provider], busy: &BTreeSet<Request>) {
        self.has_one_source = providers.len() == 1;
        let limited = providers.iter().filter(|it| it.share != Share::Full);
        self.congested = limited.clone().map(|it| it.peer).collect();
        self.surplus = limited.flat_map(|it| open_requests(it, busy).skip(most_requests(it))).collect();
    }

    /// The piece that a member is asked for next: the rarest one that nobody was asked for, or else one that is late.
    fn choose(&self, peer: PeerId, offers: &Offers, parts: &Parts) -> Option<usize> {
        let count = offers.pieces.len();
        let next = offers.next?;
        let is_here = |number: usize| parts.pieces[number].is_some() || parts.unverified.contains(number as u64);
        let is_lacking = |number: &usize| offers.pieces[*number] == Offer::Has && !is_here(*number);
        let mut lacking = (0..count).map(|index| (next + index) % count).filter(is_lacking);

        let is_new = |number: &usize| self.requested[*number].is_none();
        let first_timeout = self.took * 2 + timers::PIECE_GRACE;
        let timeouts = Backoff::exponential(first_timeout, timers::LATE_PIECE_FACTOR, timers::PIECE_TIMEOUT);
        let is_late = |number: &usize| {
            self.requested[*number]
                .is_some_and(|last| last.peer != peer && last.at.elapsed() > timeouts.delay(last.late_before))
        };

        let rarest = lacking.clone().filter(is_new).min_by_key(|number| self.offers[*number]);
        rarest.or_else(|| lacking.find(is_late).filter(|_| !self.congested.contains(&peer)))
    }
}

fn open_requests(provider: &Provider, busy: &BTreeSet<Request>) -> impl Iterator<Item = Request> {
    busy.iter().copied().filter(|request| request.peer == provider.peer)
}

fn most_requests(provider: &Provider) -> usize {
    match provider.share {
        Share::Full => CONCURRENT_REQUESTS,
        Share::One => 1,
        Share::None => 0,
    }
}

impl<'a, A, F> Fetching<'a, A>
where
    A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
    F: Future<Output = Option<BoxStream<'static, Bytes>>>,
{
    pub(super) fn new(payload: &'a Payload, request: A) -> Self {
        let pieces = payload.payload.pieces() as usize;
        let plan = Plan {
            offers: vec![0; pieces],
            requested: vec![None; pieces],
            presumed_offers: 0,
            last_piece: Instant::now(),
            has_pieces: false,
            took: timers::PIECE_GRACE,
            least_time: None,
            has_room: false,
            has_one_source: false,
            backoffs: HashMap::new(),
            refused: BTreeSet::new(),
            surplus: BTreeSet::new(),
            congested: BTreeSet::new(),
        };
        Self { payload, request, plan: plan.into() }
    }

    /// Runs until the whole payload has arrived, or the scheduler stops it.
    pub(super) async fn run(&self, providers: impl Fn(&Progress) -> Result<Vec<Provider>, Stop>) -> Result<(), Stop> {
        let mut responses = FuturesUnordered::new();
        let mut busy = BTreeSet::new();
        let mut begun = 0;
        let mut parts = self.payload.parts.subscribe();
        loop {
            let providers = providers(&self.progress())?;
            self.plan().follow(&providers, &busy);
            while let Some(provider) = self.next_provider(&providers, &busy) {
                let request = Request { number: begun, peer: provider.peer };
                begun += 1;
                busy.insert(request);
                responses.push(self.get_from(provider, request));
            }

            let is_whole = async { parts.wait_for(Parts::are_whole).await.is_ok() };
            tokio::select! {
                biased;
                true = is_whole => return Ok(()),
                Some(request) = responses.next() => {
                    busy.remove(&request);
                }
                () = sleep(timers::TICK) => {}
            }
        }
    }

    fn progress(&self) -> Progress {
        let plan = self.plan();
        let parts = self.payload.parts.borrow();
        Progress {
            idle: plan.last_piece.elapsed(),
            has_hashes: !parts.hashes.is_empty(),
            is_large: !self.is_small(),
            has_pieces: plan.has_pieces,
            is_offered: plan.offers.iter().zip(&parts.pieces).any(|(offers, piece)| *offers > 0 && piece.is_none()),
            refused: plan.refused.iter().copied().collect(),
        }
    }

    /// The peer for one more request: the one with the fewest open. A small payload is fetched from one peer unless that stalls.
    fn next_provider(&self, providers: &[Provider], busy: &BTreeSet<Request>) -> Option<Provider> {
        let plan = self.plan();
        let useful = self.payload.payload.pieces().div_ceil(PIPELINE_DEPTH as u64) as usize;
        if busy.len() >= useful && plan.last_piece.elapsed() <= timers::PIECE_GRACE {
            return None;
        }
        // A peer that cannot be asked now keeps its share.
        let share = (CONCURRENT_REQUESTS / providers.len().max(1)).clamp(1, useful);
        let is_in_backoff = |it: &Provider| plan.backoffs.get(&it.peer).is_some_and(|until| *until > Instant::now());
        let has_room = |it: &Provider| open_requests(it, busy).count() < share.min(most_requests(it));
        providers
            .iter()
            .copied()
            .filter(|it| !is_in_backoff(it) && has_room(it))
            .min_by_key(|it| open_requests(it, busy).count())
    }

    /// Waits until a request has to end.
    async fn becomes_surplus(&self, request: Request) {
        loop {
            sleep(timers::TICK).await;
            if self.plan().surplus.contains(&request) {
                return;
            }
        }
    }

    /// Gets pieces from a member until its response ends. Returns the request.
    async fn get_from(&self, provider: Provider, request: Request) -> Request {
        let peer = provider.peer;
        let is_presumed = self.presumes_offers();
        self.plan().presumed_offers += u32::from(is_presumed);
        let count = self.payload.payload.pieces() as usize;
        let mut offers = Offers { pieces: vec![Offer::None; count], counted: vec![false; count], next: None };
        if is_presumed {
            offers.pieces.fill(Offer::Has);
            offers.next = Some(0);
        }

        let ended = tokio::select! {
            biased;
            ended = self.download(provider, &mut offers) => ended,
            () = self.becomes_surplus(request) => Ok(()),
        };
        let pause = match ended {
            Ok(()) => timers::FETCH_BACKOFF,
            Err(Violation(reason)) => {
                self.plan().refused.insert(peer);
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
        request
    }

    async fn download(&self, Provider { peer, is_holder, .. }: Provider, offers: &mut Offers) -> Result<(), Violation> {
        let (wants, more) = mpsc::unbounded_channel();
        if is_holder && self.is_only_source(peer) {
            let all = 0..offers.pieces.len();
            self.offered(offers, all)?;
        }
        let mut awaited = self.want(peer, offers, 0, &wants);

        let Some(mut response) = (self.request)(peer, more).await else { return Ok(()) };
        let Some(hashes) = response.next().await else {
            if is_holder {
                self.plan().refused.insert(peer);
            }
            return Ok(());
        };
        self.plan().refused.remove(&peer);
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
                    None => return Ok(()),
                },
                () = sleep(timers::TICK) => {}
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

    /// Whether the peer is the only provider of a large payload. If it is a holder, its offers would tell nothing new. One whose response
    /// has ended before may lack the payload after all.
    fn is_only_source(&self, peer: PeerId) -> bool {
        let plan = self.plan();
        !self.is_small() && plan.has_one_source && !plan.backoffs.contains_key(&peer)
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
        let mut plan = self.plan();
        let parts = self.payload.parts.borrow();
        let grows = plan.has_room && (plan.has_one_source || plan.congested.contains(&peer));
        let depth = MAX_PIPELINE_DEPTH.min(PIPELINE_DEPTH + if grows { parts.received.len() } else { 0 });

        let mut numbers = Vec::new();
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
                self.offered(offers, numbers.into_iter().map(|number| number as usize))?;
                return Ok(false);
            }
        };
        let offer = *offers.pieces.get(number).ok_or(Violation("piece out of range"))?;
        if offer != Offer::Wanted || !self.payload.payload.has_piece(hashes, number, &piece) {
            return Err(Violation("unrequested or corrupt piece"));
        }

        offers.pieces[number] = Offer::Sent;
        if self.payload.parts.send_if_modified(|parts| parts.add(number, piece)) {
            let mut plan = self.plan();
            let now = Instant::now();
            let took = plan.requested[number].map_or(timers::PIECE_GRACE, |last| now - last.at);
            plan.took = took.min(timers::MAX_PIECE_TIME);
            let least_time = plan.least_time.unwrap_or_default();
            plan.has_room = took < least_time + timers::PIECE_GRACE;
            plan.least_time = Some(plan.least_time.map_or(took, |least| least.min(took)));
            plan.last_piece = now;
            plan.has_pieces = true;
        }
        Ok(true)
    }

    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unpoisoned()
    }
}
