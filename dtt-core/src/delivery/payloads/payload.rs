//! One payload that does not fit into a message: what of it has come, and who got it from this node.

use std::{collections::HashMap, time::Duration};

use bytes::{Bytes, BytesMut};
use tokio::sync::watch;

use crate::{
    base::{ids::PeerId, time::Instant},
    wire::v2::Detached,
};

/// Answers about a payload that a member gets without any limit: it asks for the pieces on several streams.
const ANSWERS: u32 = 8;
/// Members of which is remembered what they got. Others get only what the limit allows.
const MEMBERS: usize = 1024;

/// A payload as this node has it. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Payload {
    pub(crate) payload: Detached,
    pub(crate) place: Place,
    pub(crate) parts: watch::Sender<Parts>,
    pub(crate) served: watch::Sender<Served>,
}

/// The place of a payload among those of its author, in the order in which this node offered or fetched them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) at: Instant,
    /// `None` if it is this node.
    pub(crate) author: Option<PeerId>,
    pub(crate) number: u64,
}

/// Who fetches a payload from this node.
#[derive(Debug, Default)]
pub(crate) struct Served {
    /// Answers that are under way, and all that ever were.
    pub(crate) now: u32,
    pub(crate) ever: usize,
    /// How many of the pieces anybody got, and which.
    spread: usize,
    pieces: Vec<bool>,
    members: HashMap<PeerId, Got>,
    is_with_somebody: bool,
}

/// What a member got of a payload.
#[derive(Debug, Default)]
struct Got {
    answers: u32,
    pieces: u32,
    /// Whether it has said that it needs no more.
    is_done: bool,
}

impl Served {
    /// An answer to this member begins. Returns whether it is free: the payload was announced to the member.
    pub(crate) fn begin(&mut self, peer: PeerId) -> bool {
        (self.now, self.ever) = (self.now + 1, self.ever + 1);
        if self.members.len() >= MEMBERS && !self.members.contains_key(&peer) {
            return false;
        }
        let got = self.members.entry(peer).or_default();
        got.answers += 1;
        got.answers <= ANSWERS
    }

    /// Whether a member may get another piece without any limit. That ends when it got as many as there are.
    pub(crate) fn is_owed(&self, peer: &PeerId, payload: &Detached) -> bool {
        self.members.get(peer).is_some_and(|got| u64::from(got.pieces) < payload.pieces())
    }

    /// A member gets a piece. Returns whether it is the first one that it gets.
    pub(crate) fn give(&mut self, peer: PeerId, number: u32) -> bool {
        let number = number as usize;
        if self.pieces.len() <= number {
            self.pieces.resize(number + 1, false);
        }
        self.spread += usize::from(!std::mem::replace(&mut self.pieces[number], true));
        let Some(got) = self.members.get_mut(&peer) else { return false };
        got.pieces += 1;
        got.pieces == 1
    }

    /// A member needs no more.
    pub(crate) fn done(&mut self, peer: &PeerId) {
        self.is_with_somebody = true;
        self.members.get_mut(peer).into_iter().for_each(|got| got.is_done = true);
    }

    /// A member is sent the whole payload unasked. It is still owed each piece, in case that does not arrive.
    pub(crate) fn pushed(&mut self, peer: PeerId, payload: &Detached) {
        if self.members.len() < MEMBERS {
            self.members.entry(peer).or_default();
        }
        self.done(&peer);
        self.spread = payload.pieces() as usize;
        self.pieces = vec![true; self.spread];
    }

    pub(crate) fn is_done(&self, peer: &PeerId) -> bool {
        self.members.get(peer).is_some_and(|got| got.is_done)
    }

    /// Whether a member has said that it needs no more.
    pub(crate) fn is_with_somebody(&self) -> bool {
        self.is_with_somebody
    }

    /// Whether others have all of the pieces by now, and nobody is in the middle of fetching one. They hand them on.
    pub(crate) fn is_spread(&self, payload: &Detached) -> bool {
        self.now == 0 && self.spread as u64 == payload.pieces()
    }
}

/// What has come of a payload.
#[derive(Debug, Clone)]
pub(crate) struct Parts {
    pub(crate) hashes: Bytes,
    pub(crate) pieces: Vec<Option<Bytes>>,
    /// The numbers of the pieces that have come, in this order.
    pub(crate) come: Vec<u32>,
    /// All pieces, once they have come. They are parts of it, so that the payload is in memory once.
    pub(crate) whole: Option<Bytes>,
    /// Whether nobody fetches it anymore.
    pub(crate) given_up: bool,
}

impl Parts {
    pub(crate) fn none(payload: &Detached) -> Self {
        Self {
            hashes: Bytes::new(),
            pieces: vec![None; payload.pieces() as usize],
            come: Vec::new(),
            whole: None,
            given_up: false,
        }
    }

    pub(crate) fn all(hashes: Vec<u8>, whole: &Bytes) -> Self {
        let (pieces, whole) = (cut(whole), Some(whole.clone()));
        Self { hashes: hashes.into(), come: (0..pieces.len() as u32).collect(), pieces, whole, given_up: false }
    }

    /// Returns whether the piece is new.
    pub(crate) fn add(&mut self, number: usize, piece: Bytes) -> bool {
        let Some(place @ None) = self.pieces.get_mut(number) else { return false };
        *place = Some(piece);
        self.come.push(number as u32);
        true
    }

    pub(crate) fn are_whole(&self) -> bool {
        self.come.len() == self.pieces.len()
    }

    /// Makes one of all pieces.
    pub(crate) fn join(&mut self) {
        let mut whole = BytesMut::with_capacity(self.pieces.iter().flatten().map(Bytes::len).sum());
        self.pieces.iter().flatten().for_each(|piece| whole.extend_from_slice(piece));
        let whole = whole.freeze();
        (self.pieces, self.whole) = (cut(&whole), Some(whole));
    }
}

fn cut(whole: &Bytes) -> Vec<Option<Bytes>> {
    let piece = |at| Some(whole.slice(at..whole.len().min(at + Detached::PIECE)));
    (0..whole.len()).step_by(Detached::PIECE).map(piece).collect()
}

impl Payload {
    /// The longest time that fetching it, and each answer about it, may take. Whoever is slower than 4 KiB/s holds others up.
    pub(crate) fn most_time(&self) -> Duration {
        Duration::from_secs(60 + self.payload.length / 4096)
    }

    /// Bytes that have come.
    pub(crate) fn bytes(&self) -> usize {
        (self.parts.borrow().come.len() * Detached::PIECE).min(self.payload.length as usize)
    }
}
