//! One detached payload: the pieces received, and the peers that it was served to.

use std::{collections::HashMap, time::Duration};

use bytes::{Bytes, BytesMut};
use tokio::sync::watch;

use crate::{
    base::{ids::PeerId, ranges::Ranges},
    wire::v2::Detached,
};

/// Responses per payload and peer that bypass the rate limit. A peer downloads on several streams.
const FREE_RESPONSES: u32 = 8;
/// Peers whose downloads are tracked. Further ones have no free quota.
const MAX_TRACKED_PEERS: usize = 1024;

/// A payload as this node has it. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Payload {
    pub(super) payload: Detached,
    pub(super) parts: watch::Sender<Parts>,
    pub(super) served: watch::Sender<Served>,
}

/// Who fetches a payload from this node.
#[derive(Debug, Default)]
pub(super) struct Served {
    /// The responses so far.
    pub(super) total: usize,
    members: HashMap<PeerId, PeerUsage>,
}

/// What one peer was served.
#[derive(Debug, Default)]
struct PeerUsage {
    responses: u32,
    pieces: u32,
}

impl Served {
    /// Records a new response. Returns whether it is within the peer's free quota.
    pub(super) fn begin(&mut self, peer: PeerId) -> bool {
        self.total += 1;
        if self.members.len() >= MAX_TRACKED_PEERS && !self.members.contains_key(&peer) {
            return false;
        }
        let usage = self.members.entry(peer).or_default();
        usage.responses += 1;
        usage.responses <= FREE_RESPONSES
    }

    /// Whether another piece is within the peer's free quota, which is one copy of the payload.
    pub(super) fn is_within_quota(&self, peer: &PeerId, payload: &Detached) -> bool {
        self.members.get(peer).is_some_and(|usage| u64::from(usage.pieces) < payload.pieces())
    }

    /// Records a served piece. Returns whether it is the peer's first.
    pub(super) fn give(&mut self, peer: PeerId) -> bool {
        let Some(usage) = self.members.get_mut(&peer) else { return false };
        usage.pieces += 1;
        usage.pieces == 1
    }
}

/// The received pieces of a payload.
#[derive(Debug, Clone)]
pub(super) struct Parts {
    pub(super) hashes: Bytes,
    pub(super) pieces: Vec<Option<Bytes>>,
    /// The pieces that an earlier transfer has left, until the hashes have checked them. They are not requested meanwhile.
    pub(super) unverified: Ranges,
    /// Piece numbers, in order of arrival.
    pub(super) received: Vec<u32>,
    /// The complete payload. `pieces` are then slices of it, so it is in memory once.
    pub(super) whole: Option<Bytes>,
    /// Whether the fetch was abandoned.
    pub(super) given_up: bool,
}

impl Parts {
    pub(super) fn none(payload: &Detached) -> Self {
        Self {
            hashes: Bytes::new(),
            pieces: vec![None; payload.pieces() as usize],
            unverified: Ranges::default(),
            received: Vec::new(),
            whole: None,
            given_up: false,
        }
    }

    pub(super) fn all(hashes: Vec<u8>, whole: &Bytes) -> Self {
        let pieces = cut(whole);
        let whole = Some(whole.clone());
        Self {
            hashes: hashes.into(),
            received: (0..pieces.len() as u32).collect(),
            pieces,
            unverified: Ranges::default(),
            whole,
            given_up: false,
        }
    }

    /// Returns whether the piece is new.
    pub(super) fn add(&mut self, number: usize, piece: Bytes) -> bool {
        let Some(slot @ None) = self.pieces.get_mut(number) else { return false };
        *slot = Some(piece);
        self.received.push(number as u32);
        true
    }

    pub(super) fn are_whole(&self) -> bool {
        self.received.len() == self.pieces.len()
    }

    /// Concatenates the pieces.
    pub(super) fn join(&mut self) {
        let mut whole = BytesMut::with_capacity(self.pieces.iter().flatten().map(Bytes::len).sum());
        for piece in self.pieces.iter().flatten() {
            whole.extend_from_slice(piece);
        }
        let whole = whole.freeze();
        self.pieces = cut(&whole);
        self.whole = Some(whole);
    }
}

fn cut(whole: &Bytes) -> Vec<Option<Bytes>> {
    let piece = |at| Some(whole.slice(at..whole.len().min(at + Detached::PIECE)));
    (0..whole.len()).step_by(Detached::PIECE).map(piece).collect()
}

impl Payload {
    /// How long a response may keep the payload in memory. A slower peer asks again.
    pub(super) fn transfer_timeout(&self) -> Duration {
        Duration::from_secs(60 + self.payload.length / 4096)
    }

    pub(super) fn is_downloading(&self) -> bool {
        let parts = self.parts.borrow();
        !parts.are_whole() && !parts.given_up
    }

    /// Bytes that have arrived.
    pub(super) fn bytes(&self) -> usize {
        (self.parts.borrow().received.len() * Detached::PIECE).min(self.payload.length as usize)
    }
}
