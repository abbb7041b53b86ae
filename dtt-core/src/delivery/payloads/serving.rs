//! The server side of a payload fetch: it advertises pieces, and sends the requested ones.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use tokio::sync::watch;

use super::payload::{Parts, Payload};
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

/// What a request beyond the free quota costs in the rate limit, on top of its response. It is low since no log is searched.
pub(super) const REQUEST_COST: usize = 1000;

/// Each response starts advertising at a different offset, so that clients get different pieces. The golden ratio spreads any number of
/// offsets evenly.
const GOLDEN_RATIO: f64 = 0.618_033_988_749_895;

pub(super) struct Serving {
    payload: Payload,
    parts: watch::Receiver<Parts>,
    peer: PeerId,
    more: FollowUp,
    /// The rate limiter for bytes beyond the peer's free quota.
    allows: Box<dyn FnMut(usize) -> bool + Send>,
    /// Whether frames other than pieces bypass the rate limit.
    is_free: bool,
    members: Arc<Counter>,
    /// The deadline, so that a stalled peer cannot pin the payload in memory.
    deadline: Instant,
    has_hashes: bool,
    /// Where the first offer begins: 0 is the first piece, and 1 would be the end.
    offset: f64,
    /// How many of the received pieces were advertised.
    advertised: usize,
    /// All pieces requested so far, and those still to be sent.
    wanted: Vec<bool>,
    queue: VecDeque<u32>,
}

impl Serving {
    /// Each member may download the payload once without rate limit. `None` if the peer is over its limit. `members` counts the peers
    /// served.
    pub(super) fn new(
        payload: Payload,
        peer: PeerId,
        more: FollowUp,
        allows: Box<dyn FnMut(usize) -> bool + Send>,
        members: Arc<Counter>,
    ) -> Option<Self> {
        let mut offset = 0.0;
        let mut is_free = false;
        payload.served.send_modify(|served| {
            offset = served.total as f64 * GOLDEN_RATIO % 1.0;
            is_free = served.begin(peer);
        });

        let parts = payload.parts.subscribe();
        let wanted = vec![false; payload.payload.pieces() as usize];
        let deadline = Instant::now() + payload.transfer_timeout();
        let mut serving = Self {
            payload,
            parts,
            peer,
            more,
            allows,
            is_free,
            members,
            deadline,
            has_hashes: false,
            offset,
            advertised: 0,
            wanted,
            queue: VecDeque::new(),
        };
        (is_free || (serving.allows)(REQUEST_COST)).then_some(serving)
    }

    pub(super) fn frames(self) -> BoxStream<'static, Bytes> {
        stream::unfold(self, |mut serving| async { Some((serving.next().await?, serving)) }).boxed()
    }

    async fn next(&mut self) -> Option<Bytes> {
        while Instant::now() < self.deadline {
            while let Some(more) = self.more.next().now_or_never() {
                self.want(more)?;
            }

            if let Some((frame, piece)) = self.frame() {
                if !self.is_within_quota(piece) && !(self.allows)(frame.len()) {
                    return None;
                }
                if piece.is_some() && self.payload.served.send_if_modified(|served| served.give(self.peer)) {
                    self.members.add(1);
                }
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

    /// Whether the next frame is within the peer's free quota.
    fn is_within_quota(&self, piece: Option<u32>) -> bool {
        match piece {
            Some(_) => self.payload.served.borrow().is_within_quota(&self.peer, &self.payload.payload),
            None => self.is_free,
        }
    }

    /// Queues requested pieces. `None` if the peer is done, or requests a piece twice or out of range.
    fn want(&mut self, more: Option<Option<Bytes>>) -> Option<()> {
        for number in v2::numbers(&more??)? {
            let wanted = self.wanted.get_mut(number as usize).filter(|wanted| !**wanted)?;
            *wanted = true;
            self.queue.push_back(number);
        }
        Some(())
    }

    /// The next frame, if one is ready, and the number of the piece in it.
    fn frame(&mut self) -> Option<(Bytes, Option<u32>)> {
        let parts = self.parts.borrow_and_update();
        if !self.has_hashes {
            self.has_hashes = !parts.hashes.is_empty();
            return self.has_hashes.then(|| (parts.hashes.clone(), None));
        }
        // A requested piece is offered too. On a slow link, only the offer tells the peer that the piece is on its way.
        let mut offers = parts.received[self.advertised..].to_vec();
        let first = offers.len() as f64 * std::mem::take(&mut self.offset);
        offers.rotate_left(first as usize);
        self.advertised = parts.received.len();
        if !offers.is_empty() {
            return Some((Part::Offers(offers).to_bytes(), None));
        }
        let offset = self.queue.iter().position(|number| parts.pieces[*number as usize].is_some())?;
        let number = self.queue.remove(offset)?;
        let piece = parts.pieces[number as usize].clone()?;
        Some((Part::Piece(number, piece).to_bytes(), Some(number)))
    }
}
