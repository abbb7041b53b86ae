//! The peers whose indexes this node watches, and what each of them offers.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::{self, ms},
    wire::v2::replication::Capacity,
};

/// After so many fruitless requests in a row, a peer's offers no longer keep a gap open.
const MAX_STRIKES: u32 = 3;

/// Beyond either limit, the Haves of a link are not read.
const MAX_BACKLOG: usize = 2048;
const MAX_CLAIMS: usize = 16_384;

/// Names one task of a link. The results of a task that was replaced are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TaskId {
    pub(crate) peer: PeerId,
    pub(crate) number: u64,
}

/// How a response has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WantEnd {
    Complete,
    /// It has brought a part of a payload that a retry builds on.
    Resumable,
    /// It timed out within a payload, and a retry gets more time.
    Slow,
    Failed,
}

#[derive(Debug, Default)]
pub(super) struct Link {
    pub(super) is_neighbor: bool,
    /// Whether the peer's index has to be seen once more, although it is no neighbor.
    pub(super) is_due: bool,
    /// When somebody last waited for this peer.
    pub(super) needed_at: Option<Millis>,
    /// The number of the watch under way.
    pub(super) watch: Option<u64>,
    pub(super) is_synced: bool,
    /// The times of the first and the last of the watches that have failed in a row.
    pub(super) failing: Option<(Millis, Millis)>,
    pub(super) keeper: Option<Capacity>,
    /// An earlier release sends no Haves, so it may hold anything.
    pub(super) is_legacy: bool,
    pub(super) offers: BTreeMap<SessionId, Offer>,
    /// How many of them have something that is still to be fetched, and how many belong to any active session.
    pub(super) backlog: usize,
    pub(super) claims: usize,
    pub(super) want: Option<OpenWant>,
    /// Requests in a row that were not completed, and that brought nothing.
    pub(super) timeouts: u32,
    pub(super) strikes: u32,
    pub(super) want_at: Millis,
    /// When the failed offers count again, and how often they have.
    pub(super) retry_at: Option<Millis>,
    pub(super) retries: u32,
}

#[derive(Debug, Default)]
pub(super) struct Offer {
    pub(super) held: Ranges,
    pub(super) settled: u64,
    /// What the peer was asked for, and did not send.
    pub(super) failed: Ranges,
}

#[derive(Debug)]
pub(super) struct OpenWant {
    pub(super) number: u64,
    /// What has not come yet.
    pub(super) sessions: BTreeMap<SessionId, Ranges>,
    pub(super) has_progress: bool,
}

impl Link {
    /// Those of `wanted` that the peer is worth asking for.
    pub(super) fn offered(&self, id: &SessionId, wanted: &Ranges) -> Ranges {
        match self.offers.get(id) {
            _ if self.failing.is_some() => Ranges::default(),
            Some(offer) if self.is_legacy => wanted.without(&offer.failed),
            Some(offer) => wanted.within(&offer.held).without(&offer.failed),
            None if self.is_legacy => wanted.clone(),
            None => Ranges::default(),
        }
    }

    pub(super) fn is_credible(&self) -> bool {
        self.strikes < MAX_STRIKES
    }

    /// The peer has answered a new watch. Its strikes may be from an outage, so its next offer counts.
    pub(super) fn allow_another_try(&mut self) {
        self.strikes = self.strikes.min(MAX_STRIKES - 1);
    }

    pub(super) fn is_backlogged(&self) -> bool {
        self.backlog >= probe::limit("link_backlog", MAX_BACKLOG)
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.claims >= MAX_CLAIMS
    }

    /// Whether its first attempt to reconcile is still to end.
    pub(super) fn is_connecting(&self) -> bool {
        !self.is_synced && self.failing.is_none()
    }

    pub(super) fn is_needed(&self, now: Millis) -> bool {
        self.needed_at.is_some_and(|at| now < at + ms(timers::LINK_LINGER))
    }

    /// When the next watch may begin.
    pub(super) fn watch_at(&self, now: Millis) -> Millis {
        let Some((first, last)) = self.failing else { return now };
        let delay = timers::LINK_BACKOFF.after_failing_for(Duration::from_millis((last - first) as u64 / 4));
        last + ms(if self.is_neighbor || self.is_needed(now) { delay.min(timers::URGENT_LINK_BACKOFF) } else { delay })
    }

    pub(super) fn fail(&mut self, now: Millis, id: SessionId, numbers: &Ranges) {
        let offer = self.offers.entry(id).or_default();
        offer.failed = offer.failed.with(numbers);
        // Memory does not get back what it has dropped, but a disk or a rate limit recovers.
        if self.keeper.is_some() || self.is_legacy {
            self.retry_at.get_or_insert(now + ms(timers::OFFER_BACKOFF.delay(self.retries)));
        }
    }
}

pub(super) type Links = BTreeMap<PeerId, Link>;
