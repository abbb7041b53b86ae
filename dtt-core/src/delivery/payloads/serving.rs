//! What a member answers to one that fetches a payload: which pieces it has, and those that the other one wants.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use tokio::sync::watch;

use super::{
    offers::Offers,
    payload::{Parts, Payload},
};
use crate::{
    base::{
        ids::PeerId,
        time::{Instant, sleep},
    },
    delivery::timers,
    peers::FollowUp,
    stats::Counter,
    wire::v2::{self, Part},
};

/// What another question about a payload costs beside the bytes of its answer. It is cheap: there is no log to look through.
pub(crate) const QUESTION_BYTES: usize = 1000;

/// Each answer begins to offer at another place, so that those who ask get different pieces. The golden ratio spreads any
/// number of places evenly.
const SPREAD: f64 = 0.618_033_988_749_895;

pub(crate) struct Serving {
    payload: Payload,
    parts: watch::Receiver<Parts>,
    peer: PeerId,
    more: FollowUp,
    /// Whether the peer may have so many bytes now, beside what it is owed.
    allows: Box<dyn FnMut(usize) -> bool + Send>,
    /// Whether this answer is free, except for its pieces.
    is_free: bool,
    offers: Arc<Offers>,
    members: Arc<Counter>,
    /// An answer that takes longer would keep the payload in memory for somebody who does not want it.
    until: Instant,
    has_hashes: bool,
    /// Where the first offer begins: 0 is the first piece, and 1 would be the end.
    place: f64,
    /// How many of the pieces that have come the peer knows of.
    told: usize,
    /// What the peer has ever wanted, and what of it is still to be sent.
    wanted: Vec<bool>,
    queue: VecDeque<u32>,
}

impl Serving {
    /// The payload was announced to each member, so a member may get it once. More than that costs. `None` if the member may not
    /// ask now. `members` counts those that get something.
    pub(crate) fn new(
        payload: Payload,
        peer: PeerId,
        more: FollowUp,
        allows: Box<dyn FnMut(usize) -> bool + Send>,
        offers: Arc<Offers>,
        members: Arc<Counter>,
    ) -> Option<Self> {
        let (mut place, mut is_free) = (0.0, false);
        payload.served.send_modify(|served| {
            place = served.ever as f64 * SPREAD % 1.0;
            is_free = served.begin(peer);
        });
        let (parts, wanted) = (payload.parts.subscribe(), vec![false; payload.payload.pieces() as usize]);
        let (has_hashes, told, queue) = (false, 0, VecDeque::new());
        let until = Instant::now() + payload.most_time();
        let mut serving = Self {
            payload,
            parts,
            peer,
            more,
            allows,
            is_free,
            offers,
            members,
            until,
            has_hashes,
            place,
            told,
            wanted,
            queue,
        };
        (is_free || (serving.allows)(QUESTION_BYTES)).then_some(serving)
    }

    pub(crate) fn frames(self) -> BoxStream<'static, Bytes> {
        stream::unfold(self, |mut serving| async { Some((serving.next().await?, serving)) }).boxed()
    }

    async fn next(&mut self) -> Option<Bytes> {
        while Instant::now() < self.until {
            // What the peer wants already need not be offered to it.
            while let Some(more) = self.more.next().now_or_never() {
                self.want(more)?;
            }
            if let Some((frame, piece)) = self.frame() {
                if !self.is_owed(piece) && !(self.allows)(frame.len()) {
                    return None;
                }
                piece.into_iter().for_each(|number| self.note_served(number));
                return Some(frame);
            }
            if self.parts.borrow().given_up {
                return None;
            }
            tokio::select! {
                more = self.more.next() => self.want(more)?,
                changed = self.parts.changed() => changed.ok()?,
                () = sleep(timers::SERVE_IDLE_TIMEOUT) => return None,
            }
        }
        None
    }

    /// Whether the peer gets the next frame without any limit.
    fn is_owed(&self, piece: Option<u32>) -> bool {
        match piece {
            Some(_) => self.payload.served.borrow().is_owed(&self.peer, &self.payload.payload),
            None => self.is_free,
        }
    }

    /// Notes what the peer wants. `None` if it needs no more, or wants a piece that does not exist, or one again.
    fn want(&mut self, more: Option<Option<Bytes>>) -> Option<()> {
        let Some(numbers) = more else {
            self.payload.served.send_modify(|served| served.done(&self.peer));
            return None;
        };
        for number in v2::numbers(&numbers?)? {
            let wanted = self.wanted.get_mut(number as usize).filter(|wanted| !**wanted)?;
            *wanted = true;
            self.queue.push_back(number);
        }
        Some(())
    }

    /// The next frame, if there is something to say, and the number of the piece in it.
    fn frame(&mut self) -> Option<(Bytes, Option<u32>)> {
        let parts = self.parts.borrow_and_update();
        if !self.has_hashes {
            self.has_hashes = !parts.hashes.is_empty();
            return self.has_hashes.then(|| (parts.hashes.clone(), None));
        }
        let mut offers = parts.come[self.told..].to_vec();
        let first = offers.len() as f64 * std::mem::take(&mut self.place);
        offers.rotate_left(first as usize);
        offers.retain(|number| !self.wanted[*number as usize]);
        self.told = parts.come.len();
        if !offers.is_empty() {
            return Some((Part::Offers(offers).to_bytes(), None));
        }
        let place = self.queue.iter().position(|number| parts.pieces[*number as usize].is_some())?;
        let number = self.queue.remove(place)?;
        let piece = parts.pieces[number as usize].clone()?;
        Some((Part::Piece(number, piece).to_bytes(), Some(number)))
    }

    fn note_served(&self, number: u32) {
        self.offers.takes(self.peer, &self.payload.place);
        if self.payload.served.send_if_modified(|served| served.give(self.peer, number)) {
            self.members.add(1);
        }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.payload.served.send_modify(|served| served.now -= 1);
        self.offers.ends(self.peer, &self.payload);
    }
}
