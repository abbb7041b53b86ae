//! Chooses the source of late messages, so that one copy crosses a weak link. "Weak links" in `spec/replication.md` states the rules.
//!
//! Gossip sends all copies at once, which is right on a fast link. On a weak link the copies compete. Only a receiver can tell whose link
//! is weak, by comparing its paths, so every decision here is the receiver's:
//!
//! - A member that waits for a session announces its *route*: the member that fetches the session from a holder.
//! - If the path to the holder is congested and the path to a neighbor with a route is clear, the holder's uplink is weak. If a burst
//!   shows that its own link is fast, the member *yields*: it takes the messages from that neighbor.
//! - Among the members that fetch, the one with the least [`Fetcher`] goes on.
//! - If all paths are congested, the member's own downlink is weak. It then keeps the gossip of one neighbor for each session.
//!
//! A route also says that a message is on its way, so no gap is given up while a neighbor has one.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    index::Index,
    links::{Link, LinkState, Links},
    session::Slot,
};
use crate::{
    base::{
        congestion,
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::{self, ms},
    wire::v2::replication::{Fetcher, MAX_HOPS, MAX_ROUTES, Route},
};

#[derive(Debug, Default)]
pub(super) struct Routes {
    /// The sessions for which this node has a route.
    pub(super) announced: BTreeMap<SessionId, Route>,
    /// When the choice is made next, and the total of received bytes at the last one. `None` while no message is late.
    pub(super) interval: Option<(Millis, u64)>,
    /// Whether a peer's routes have changed since the last choice.
    pub(super) has_news: bool,
    pub(super) own_link: congestion::LinkState,
    /// When this node's link was last seen to be full.
    pub(super) full_at: Option<Millis>,
}

impl Routes {
    /// How long this node's link has had room. While the link is full, an answer may be waiting behind other bytes, so a silence is no loss.
    pub(super) fn room_time(&self, now: Millis) -> Millis {
        self.full_at.map_or(Millis::MAX, |at| now - at)
    }

    /// Whether this node takes a session from a neighbor in place of a congested holder.
    pub(super) fn yields(&self, id: &SessionId) -> bool {
        self.own_link.is_fast && self.announced.get(id).is_some_and(|route| route.hops > 0)
    }

    /// Whether a peer is a better source than a congested one.
    pub(super) fn is_fast(&self, now: Millis, link: &Link) -> bool {
        self.own_link.is_fast && link.fetch.path.is_clear(now)
    }
}

/// One choice of the sources for the sessions that this node waits for.
pub(super) struct Choice<'a> {
    pub(super) now: Millis,
    pub(super) own: Fetcher,
    pub(super) index: &'a Index,
    pub(super) links: &'a Links,
    pub(super) before: &'a Routes,
}

impl Choice<'_> {
    pub(super) fn routes(&self, pending: &[SessionId]) -> BTreeMap<SessionId, Route> {
        let routes = pending.iter().filter_map(|id| Some((*id, self.route(id)?)));
        routes.take(MAX_ROUTES).collect()
    }

    fn route(&self, id: &SessionId) -> Option<Route> {
        let session = &self.index.sessions[id];
        let next = session.positions.first_awaited();
        let holders: Vec<&Link> = self.holders(id).map(|(_, link)| link).collect();

        // On fast links, nothing is late for so long, and no route is sent.
        let is_stalled = self.now >= session.active_at + ms(timers::DOWNLOAD_REPORT_INTERVAL);
        let has_congested_holder = holders.iter().any(|link| link.fetch.path.is_congested(self.now));
        if !is_stalled && !has_congested_holder && !self.before.announced.contains_key(id) {
            return None;
        }

        let has_yielded = self.before.yields(id);
        let mut relayed = Vec::new();
        for (_, link) in self.links.active_remote() {
            let Some(route) = link.route_to(id, next) else { continue };
            // A route through this node would be a loop. Longer loops end at the limit of hops.
            let fetcher = self.links.get(&route.fetcher.id).filter(|it| it.is_reconciled());
            let has_ended = fetcher.is_some_and(|fetcher| !fetcher.has_route(id));
            if route.fetcher.id == self.own.id || has_ended || route.hops >= MAX_HOPS {
                continue;
            }

            let is_still_fast = has_yielded && !link.fetch.path.is_congested(self.now);
            let is_fast = is_still_fast || self.before.is_fast(self.now, link);
            let has_precedence = has_yielded || route.fetcher < self.own;
            if holders.is_empty() || (is_fast && has_precedence) {
                relayed.push(Route { hops: route.hops + 1, ..route });
            }
        }

        let first_hand = (!holders.is_empty()).then_some(Route { fetcher: self.own, hops: 0 });
        relayed.into_iter().min().or(first_hand)
    }

    /// The peers that offer the session's next message, or whose gossip is bringing the session.
    fn holders(&self, id: &SessionId) -> impl Iterator<Item = (&PeerId, &Link)> {
        let session = &self.index.sessions[id];
        let next = session.positions.first_awaited();
        // An offer may be a superset. Members that took each other for holders would announce routes, and so wait for each other.
        let (refused, refusing) = &session.refusals;
        let has_refused = move |peer: &PeerId| *refused == next && refusing.contains(peer);
        // A false claim may have settled the highest number.
        let numbers = Ranges::of(next, next.saturating_add(1));
        let gossip_source = self.gossip_source(id);
        let id = *id;
        let is_incomplete = matches!(session.waiting.get(&next), Some((_, Slot::Incomplete)));

        self.links.active_remote().filter(move |(peer, link)| {
            let is_offering = link.fetch.is_credible() && link.has_promised(&id, &numbers) && !has_refused(peer);
            // An author holds its message before its Have says so, and on a weak link that Have may be far behind the envelope.
            // After a restart, the author may have gone past the message without holding it.
            let has_passed = link.fetch.offers.get(&id).is_some_and(|offer| offer.settled > next);
            let is_author = **peer == id.author && link.is_neighbor();
            let is_author_asked = is_incomplete && is_author && !has_passed && !has_refused(peer);
            // An author that has just come back needs seconds on a weak link to say what it holds.
            let is_meeting = link.state() == LinkState::Reconciling || link.is_meeting(self.now);
            let is_author_back = **peer == id.author && is_meeting;
            is_offering || is_author_asked || is_author_back || gossip_source == Some(**peer)
        })
    }

    /// The neighbors whose gossip only competes with a better source.
    pub(super) fn superfluous_gossip(&self, pending: &[SessionId], routes: &BTreeMap<SessionId, Route>) -> Vec<PeerId> {
        let is_congested = |link: &Link| link.is_neighbor() && link.fetch.path.is_congested(self.now);
        let congested = self.links.active_peers(is_congested);
        if congested.is_empty() || pending.is_empty() {
            return Vec::new();
        }

        let has_clear_path = self.links.any_active(|link| link.fetch.path.is_clear(self.now));
        if !has_clear_path {
            let needed: BTreeSet<PeerId> = pending.iter().map(|id| self.main_source(id)).collect();
            let is_own_link_weak = congested.len() > 1;
            // A leaf's gossip is no second copy, since the leaf sends its messages only to its host.
            let is_leaf = |peer: &PeerId| self.links.get(peer).is_some_and(Link::is_leaf);
            let is_superfluous = |peer: &PeerId| is_own_link_weak && !needed.contains(peer) && !is_leaf(peer);
            return congested.into_iter().filter(is_superfluous).collect();
        }

        let mut superfluous = BTreeSet::new();
        let mut needed = BTreeSet::new();
        for id in pending {
            let sources = self.holders(id).map(|(peer, _)| *peer).chain([id.author]);
            if self.yields(routes, id) { superfluous.extend(sources) } else { needed.extend(sources) }
        }
        congested.into_iter().filter(|peer| superfluous.contains(peer) && !needed.contains(peer)).collect()
    }

    fn yields(&self, routes: &BTreeMap<SessionId, Route>, id: &SessionId) -> bool {
        self.before.own_link.is_fast && routes.get(id).is_some_and(|route| route.hops > 0)
    }

    fn main_source(&self, id: &SessionId) -> PeerId {
        let is_author_near = self.links.get(&id.author).is_some_and(Link::is_neighbor);
        if is_author_near { id.author } else { self.index.sessions[id].source }
    }

    /// The congested peers whose responses are not worth their bytes.
    pub(super) fn superfluous_wants(&self, routes: &BTreeMap<SessionId, Route>) -> Vec<PeerId> {
        let mut peers = Vec::new();
        for (peer, link) in self.links.active_remote().filter(|(_, link)| link.fetch.path.is_congested(self.now)) {
            let Some(want) = &link.fetch.want else { continue };
            let has_other_source = |(id, numbers): (&SessionId, &Ranges)| {
                let Some(first) = numbers.within(&self.index.wanted(id)).first() else { return true };
                self.yields(routes, id) || self.has_clear_offer(id, first) || self.is_left_to_gossip(id, first)
            };
            if want.sessions.iter().all(has_other_source) {
                peers.push(*peer);
            }
        }
        peers
    }

    /// A peer that has failed would be passed over, and the congested peer would be asked again.
    fn has_clear_offer(&self, id: &SessionId, number: u64) -> bool {
        self.links.any_active(|link| {
            let has_failed = link.fetch.strikes > 0 || link.fetch.timeouts > 0;
            self.before.is_fast(self.now, link) && !has_failed && link.has_promised(id, &Ranges::of(number, number + 1))
        })
    }

    /// Whether a Have has overtaken the gossip, so that a response would be a second copy.
    fn is_left_to_gossip(&self, id: &SessionId, first: u64) -> bool {
        self.gossip_source(id).is_some() && first >= self.index.sessions[id].positions.proven()
    }

    /// The neighbor whose gossip is bringing a session.
    fn gossip_source(&self, id: &SessionId) -> Option<PeerId> {
        let session = &self.index.sessions[id];
        let is_arriving = session.gossiped_at.is_some_and(|at| self.now < at + ms(timers::GOSSIP_GRACE));
        let is_paused = self.links.get(&session.source).is_some_and(|link| link.fetch.path.has_paused_gossip);
        (is_arriving && !is_paused).then_some(session.source)
    }
}
