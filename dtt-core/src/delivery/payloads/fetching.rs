//! Fetches one payload from several members at once.
//!
//! Each of them tells which pieces it has, and is asked for a few at a time. The rarest pieces come first, beginning where the
//! offer begins, which is another place for each who asks. So the author sends most pieces once, and the members exchange
//! them. A member that is slow gets few questions, and nobody waits for it in the end: what it was asked for is asked of
//! another one.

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
    source::{Around, Hope, Source},
};
use crate::{
    base::{
        ids::PeerId,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    delivery::timers,
    wire::v2::Part,
};

/// Questions at once, if there are fewer neighbors.
const QUESTIONS: usize = 5;
/// Pieces that each question waits for. A payload that has no more of them comes from one neighbor.
const AHEAD: usize = 4;

pub(crate) struct Fetching<'a, N, A> {
    payload: &'a Payload,
    source: &'a Source,
    around: N,
    ask: A,
    plan: Mutex<Plan>,
}

/// What the questions have in common.
struct Plan {
    /// For each piece: how many offer it, and who was asked for it last, and when.
    offers: Vec<u32>,
    asked: Vec<Option<(PeerId, Instant)>>,
    /// When the last piece came, and how long it took.
    came: Instant,
    took: Duration,
    /// Members that are left alone, and until when.
    rests: HashMap<PeerId, Instant>,
    /// Members whose answer has ended without the rest.
    lacking: HashSet<PeerId>,
}

/// What one answer offers.
struct Offers {
    pieces: Vec<Offer>,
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

/// The member does not keep to the protocol, or what it sent is wrong.
struct Lie;

impl Plan {
    /// The piece that a member is asked for next: the rarest one that nobody was asked for, or else one that is late.
    fn choose(&self, peer: PeerId, offers: &Offers, parts: &Parts) -> Option<usize> {
        let (count, next) = (offers.pieces.len(), offers.next?);
        let is_lacking = |number: &usize| offers.pieces[*number] == Offer::Has && parts.pieces[*number].is_none();
        let mut lacking = (0..count).map(|place| (next + place) % count).filter(is_lacking);
        let is_new = |number: &usize| self.asked[*number].is_none();
        let is_late = |number: &usize| {
            self.asked[*number]
                .is_some_and(|(other, at)| other != peer && at.elapsed() > self.took * 2 + timers::PIECE_GRACE)
        };
        let rarest = lacking.clone().filter(is_new).min_by_key(|number| self.offers[*number]);
        rarest.or_else(|| lacking.find(is_late))
    }
}

impl<'a, N, A, F> Fetching<'a, N, A>
where
    N: Fn() -> Around,
    A: Fn(PeerId, mpsc::UnboundedReceiver<Bytes>) -> F,
    F: Future<Output = Option<BoxStream<'static, Bytes>>>,
{
    pub(crate) fn new(payload: &'a Payload, source: &'a Source, around: N, ask: A) -> Self {
        let pieces = payload.payload.pieces() as usize;
        let plan = Plan {
            offers: vec![0; pieces],
            asked: vec![None; pieces],
            came: Instant::now(),
            took: timers::PIECE_GRACE,
            rests: HashMap::new(),
            lacking: HashSet::new(),
        };
        Self { payload, source, around, ask, plan: plan.into() }
    }

    /// Returns whether the whole payload has come.
    pub(crate) async fn run(&self) -> bool {
        let (mut answers, mut busy) = (FuturesUnordered::new(), Vec::new());
        let (mut parts, mut awaited) = (self.payload.parts.subscribe(), Instant::now());
        loop {
            let (around, running) = ((self.around)(), self.source.running_since());
            let hope = if self.awaits_author(&around, &busy) {
                awaited = Instant::now();
                Hope::Offers
            } else {
                self.hope(&around, &busy)
            };
            let since = running.max(awaited);
            if self.is_hopeless(&around, since) || self.source.gives_up(&around, hope, since) {
                return false;
            }
            while let Some(peer) = self.next_peer(&around, &busy) {
                busy.push((peer, Instant::now()));
                answers.push(self.get_from(peer));
            }
            let is_whole = async { parts.wait_for(Parts::are_whole).await.is_ok() };
            tokio::select! {
                is_whole = is_whole => return is_whole,
                Some(peer) = answers.next() => {
                    let place = busy.iter().position(|(busy, _)| *busy == peer);
                    place.map(|place| busy.swap_remove(place));
                }
                () = sleep(timers::PAYLOAD_POLL_INTERVAL) => {}
            }
        }
    }

    /// Whether the author has still to answer. It says so at once if it lacks the payload, and whether it is still there is for the
    /// failure detector to say. So this time does not count against the payload.
    fn awaits_author(&self, around: &Around, busy: &[(PeerId, Instant)]) -> bool {
        let is_awaited = |(peer, since): &(PeerId, Instant)| {
            Some(*peer) == around.author
                && (!self.plan().rests.contains_key(peer) || since.elapsed() > timers::PEER_FETCHING_AFTER)
        };
        around.author_is_responsive && !around.author_left && busy.iter().any(is_awaited)
    }

    fn is_hopeless(&self, around: &Around, since: Instant) -> bool {
        let mut plan = self.plan();
        if around.neighbors.is_empty() {
            // Nobody can be asked, so nobody is late.
            plan.came = Instant::now();
        }
        let is_known = !self.payload.parts.borrow().hashes.is_empty();
        let pieces = self.payload.payload.pieces() as u32;
        plan.came.max(since).elapsed()
            > if is_known { timers::PIECE_TIMEOUT } else { timers::HASHES_TIMEOUT + timers::HASH_TIME * pieces }
    }

    /// What the answers that are under way promise, each with its beginning.
    fn hope(&self, around: &Around, busy: &[(PeerId, Instant)]) -> Hope {
        let (plan, parts) = (self.plan(), self.payload.parts.borrow());
        // If the author is gone or lacks the payload, too, whoever waits for it may wait for this node.
        let author_lacks = around.is_own || around.author.is_some_and(|author| plan.lacking.contains(&author));
        let may_come = !around.author_left && !author_lacks;
        let mut offers = plan.offers.iter().zip(&parts.pieces);
        // The pieces of a small payload are asked for before they are offered.
        if plan.offers.len() > AHEAD && offers.any(|(offers, piece)| *offers > 0 && piece.is_none()) {
            Hope::Offers
        } else if may_come && busy.iter().any(|(_, begin)| begin.elapsed() > timers::PEER_FETCHING_AFTER) {
            Hope::Waits
        } else {
            Hope::Nothing
        }
    }

    /// Whom to ask beside those that are asked now: the one with the fewest questions. A small payload comes from one neighbor,
    /// unless that takes too long.
    fn next_peer(&self, around: &Around, busy: &[(PeerId, Instant)]) -> Option<PeerId> {
        let (plan, neighbors) = (self.plan(), &around.neighbors);
        let useful = self.payload.payload.pieces().div_ceil(AHEAD as u64) as usize;
        if busy.len() >= useful && plan.came.elapsed() <= timers::PIECE_GRACE {
            return None;
        }
        // A neighbor that cannot be asked now keeps its share.
        let share = (QUESTIONS / neighbors.len().max(1)).clamp(1, useful);
        let questions = |peer: &PeerId| busy.iter().filter(|(busy, _)| busy == peer).count();
        let rests = |peer: &PeerId| plan.rests.get(peer).is_some_and(|until| *until > Instant::now());
        let is_stuck =
            !neighbors.is_empty() && !around.author_left && plan.came.elapsed() > timers::PEER_FETCHING_AFTER;
        let author = around.author.filter(|author| is_stuck && questions(author) == 0);
        let free = neighbors.iter().copied().chain(author).filter(|peer| !rests(peer) && questions(peer) < share);
        free.min_by_key(questions)
    }

    /// Gets pieces from a member until its answer ends. Returns the member.
    async fn get_from(&self, peer: PeerId) -> PeerId {
        let pieces = vec![Offer::None; self.payload.payload.pieces() as usize];
        let mut offers = Offers { pieces, next: None };
        let pause = if self.converse(peer, &mut offers).await.is_ok() {
            timers::FETCH_BACKOFF
        } else {
            timers::BAD_PIECE_BACKOFF
        };
        let mut plan = self.plan();
        for (number, offer) in offers.pieces.into_iter().enumerate().filter(|(_, offer)| *offer != Offer::None) {
            plan.offers[number] -= 1;
            if offer == Offer::Wanted && plan.asked[number].is_some_and(|(last, _)| last == peer) {
                plan.asked[number] = None;
            }
        }
        plan.rests.insert(peer, Instant::now() + pause);
        peer
    }

    async fn converse(&self, peer: PeerId, offers: &mut Offers) -> Result<(), Lie> {
        let (wants, more) = mpsc::unbounded_channel();
        if offers.pieces.len() <= AHEAD {
            // It saves a round trip. A member that lacks a piece sends it later.
            let all = 0..offers.pieces.len();
            self.offered(offers, all)?;
        }
        let mut awaited = self.want(peer, offers, 0, &wants);
        let Some(mut answer) = (self.ask)(peer, more).await else { return Ok(()) };
        let ends = || {
            self.plan().lacking.insert(peer);
            Ok(())
        };
        let Some(hashes) = answer.next().await else { return ends() };
        if !self.payload.payload.has_hashes(&hashes) {
            return Err(Lie);
        }
        self.payload.parts.send_if_modified(|parts| {
            let is_first = parts.hashes.is_empty();
            parts.hashes = hashes.clone();
            is_first
        });
        loop {
            awaited += self.want(peer, offers, awaited, &wants);
            tokio::select! {
                frame = answer.next() => match frame {
                    Some(frame) => awaited -= usize::from(self.take(&frame, &hashes, offers)?),
                    None => return ends(),
                },
                () = sleep(timers::PAYLOAD_POLL_INTERVAL) => {}
            }
        }
    }

    fn offered(&self, offers: &mut Offers, numbers: impl Iterator<Item = usize>) -> Result<(), Lie> {
        let mut plan = self.plan();
        for number in numbers {
            let offer = offers.pieces.get_mut(number).ok_or(Lie)?;
            offers.next.get_or_insert(number);
            if *offer == Offer::None {
                *offer = Offer::Has;
                plan.offers[number] += 1;
            }
        }
        Ok(())
    }

    /// Asks a member for more pieces if it has few to send. Returns how many.
    fn want(&self, peer: PeerId, offers: &mut Offers, awaited: usize, wants: &mpsc::UnboundedSender<Bytes>) -> usize {
        let (mut plan, parts, mut numbers) = (self.plan(), self.payload.parts.borrow(), Vec::new());
        while awaited + numbers.len() / 4 < AHEAD {
            let Some(number) = plan.choose(peer, offers, &parts) else { break };
            offers.pieces[number] = Offer::Wanted;
            offers.next = Some(number + 1);
            plan.asked[number] = Some((peer, Instant::now()));
            numbers.extend_from_slice(&(number as u32).to_le_bytes());
        }
        let count = numbers.len() / 4;
        if count > 0 {
            // If the answer has ended, its next frame says so.
            let _ = wants.send(numbers.into());
        }
        count
    }

    /// Takes a frame of an answer. Returns whether it was a piece.
    fn take(&self, frame: &Bytes, hashes: &[u8], offers: &mut Offers) -> Result<bool, Lie> {
        let (number, piece) = match Part::from_bytes(frame).ok_or(Lie)? {
            Part::Piece(number, piece) => (number as usize, piece),
            Part::Offers(numbers) => {
                return self.offered(offers, numbers.into_iter().map(|number| number as usize)).map(|()| false);
            }
        };
        let offer = *offers.pieces.get(number).ok_or(Lie)?;
        if offer != Offer::Wanted || !self.payload.payload.has_piece(hashes, number, &piece) {
            return Err(Lie);
        }
        offers.pieces[number] = Offer::Sent;
        if self.payload.parts.send_if_modified(|parts| parts.add(number, piece)) {
            let (mut plan, now) = (self.plan(), Instant::now());
            plan.took = plan.asked[number].map_or(timers::PIECE_GRACE, |(_, at)| now - at).min(timers::MAX_PIECE_TIME);
            plan.came = now;
            self.source.came();
        }
        Ok(true)
    }

    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unpoisoned()
    }
}
