//! What a peer offers, and what the scheduler has asked of it.

use std::collections::{BTreeMap, BTreeSet};

use super::path::Path;
use crate::{
    base::{ids::SessionId, probe, ranges::Ranges, timeline::Millis},
    delivery::replica::order::ByStart,
    wire::v2::replication::Have,
};

/// After so many fruitless requests in a row, a peer's offers no longer keep a gap open.
const MAX_STRIKES: u32 = 3;

/// Beyond either limit, the Haves of a link are not read.
const MAX_BACKLOG: usize = 2048;
const MAX_CLAIMS: usize = 16_384;

#[derive(Debug, Default)]
pub(crate) struct Fetch {
    pub(crate) offers: BTreeMap<SessionId, Offer>,
    /// The offers that belong to active sessions, and those among them with messages that are still to be fetched.
    pub(crate) claims: BTreeSet<SessionId>,
    pub(crate) backlog: BTreeSet<SessionId>,
    /// The sessions that the next Wants to this peer ask for.
    pub(crate) queue: ByStart,
    pub(crate) want: Option<OpenWant>,
    /// Wants in a row that did not reach their end.
    pub(crate) timeouts: u32,
    /// Wants in a row that brought nothing.
    pub(crate) strikes: u32,
    /// When the next Want may begin.
    pub(crate) want_at: Millis,
    /// When the failed offers count again, and how often they have.
    pub(crate) retry_at: Option<Millis>,
    pub(crate) retries: u32,
    pub(crate) path: Path,
}

#[derive(Debug, Default)]
pub(crate) struct Offer {
    pub(crate) held: Ranges,
    pub(crate) settled: u64,
    /// The numbers that the peer was asked for, and did not send.
    pub(crate) failed: Ranges,
    /// The numbers that the peer's log has trimmed or declined. Only its memory can have them.
    pub(crate) unlogged: Ranges,
    /// Whether the peer has published the session, under its present node id or an earlier one.
    pub(crate) is_own: bool,
}

#[derive(Debug)]
pub(crate) struct OpenWant {
    pub(crate) number: u64,
    /// The messages that have not come yet.
    pub(crate) sessions: BTreeMap<SessionId, Ranges>,
    pub(crate) has_progress: bool,
}

impl Fetch {
    pub(crate) fn is_fetching(&self, id: &SessionId) -> bool {
        self.want.as_ref().is_some_and(|want| want.sessions.contains_key(id))
    }

    pub(crate) fn is_credible(&self) -> bool {
        self.strikes < MAX_STRIKES
    }

    /// The peer's strikes may be from an outage, or from messages that it has got since. So its next offer counts.
    pub(crate) fn allow_another_try(&mut self) {
        self.strikes = self.strikes.min(MAX_STRIKES - 1);
    }

    /// Replaces the peer's offer of a session.
    pub(crate) fn take_offer(&mut self, have: &Have, is_own: bool) {
        let offer = self.offers.entry(have.id).or_default();
        let newly_held = have.held.without(&offer.held);
        // The field `held` may be a superset, so the peer may have offered messages for which it was still waiting.
        let newly_settled = Ranges::of(offer.settled.min(have.settled), have.settled);
        let has_filled_hole = offer.held.end() > Some(offer.settled) && !have.held.within(&newly_settled).is_empty();

        offer.failed = offer.failed.without(&newly_held).without(&newly_settled);
        offer.held = have.held.clone();
        offer.settled = have.settled;
        offer.is_own = is_own;
        offer.unlogged = have.trimmed.with(&have.declined);
        if has_filled_hole {
            self.allow_another_try();
        }
    }

    pub(crate) fn is_backlogged(&self) -> bool {
        self.backlog.len() >= probe::limit("link_backlog", MAX_BACKLOG)
    }

    pub(crate) fn is_overloaded(&self) -> bool {
        self.claims.len() >= MAX_CLAIMS
    }

    pub(crate) fn clear_offers(&mut self) {
        self.offers.clear();
        self.claims.clear();
        self.backlog.clear();
    }

    /// Whether the peer offers nothing, and is being asked nothing.
    pub(super) fn is_idle(&self) -> bool {
        let has_offers = !self.offers.is_empty() || !self.claims.is_empty() || !self.backlog.is_empty();
        let has_requests = self.want.is_some() || !self.queue.is_empty() || self.retry_at.is_some();
        !has_offers && !has_requests && !self.path.has_paused_gossip
    }
}
