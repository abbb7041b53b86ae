//! The one scheduler. It requests what is wanted from a peer that offers it, else turns to the author and the keepers, and else gives
//! the gap up.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    index::{Index, Phase},
    links::{Link, Links},
    session::Window,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::{self, ms},
};

/// Sessions and ranges in one request. With the partial downloads, that fits into its frame.
const MAX_SESSIONS: usize = 128;
const MAX_RANGES: usize = 256;
/// Authors that are dialed at once.
const MAX_AUTHORS: usize = 16;
/// A log waits this many times `delivery.gap_wait` for the log of an author.
const AUTHOR_WAIT_FACTOR: Millis = 24;

/// One run over the active sessions.
pub(super) struct Scheduler<'a> {
    pub(super) now: Millis,
    /// Turns Unix time into the index's.
    pub(super) offset: Millis,
    pub(super) index: &'a mut Index,
    pub(super) links: &'a mut Links,
    pub(super) keepers: Vec<PeerId>,
    /// No wait began before this.
    pub(super) awake_since: Millis,
    /// Whether a member without a log has been seen.
    pub(super) is_mixed: bool,
    pub(super) has_unread_haves: bool,
    /// What to request from whom.
    pub(super) wants: BTreeMap<PeerId, BTreeMap<SessionId, Ranges>>,
    pub(super) authors: BTreeSet<PeerId>,
}

impl Scheduler<'_> {
    pub(super) fn run(&mut self) {
        let mut active: Vec<SessionId> = self.index.active.iter().copied().collect();
        active.sort_by_key(|id| id.session);
        self.links.values_mut().for_each(|link| (link.backlog, link.claims) = (0, 0));
        for id in active {
            // It may have waited for a slow neighbor.
            self.index.advance(self.now, id);
            let is_obtainable = self.request(id);
            while self.expire(id) {}
            let session = &self.index.sessions[&id];
            if is_obtainable || session.is_pending() || !session.waiting.is_empty() || !session.is_announced {
                let wanted = self.index.lacking(&id, |_| true);
                for link in self.links.values_mut().filter(|link| link.offers.contains_key(&id)) {
                    link.claims += 1;
                    link.backlog += usize::from(!link.offered(&id, &wanted).is_empty());
                }
                continue;
            }
            self.index.active.remove(&id);
            // The floor of any other session may still fall.
            if session.proven > 0 && self.index.lacking(&id, |_| true).is_empty() {
                self.links.values_mut().for_each(|link| drop(link.offers.remove(&id)));
            }
        }
    }

    /// Returns whether any link offers something that the session wants.
    fn request(&mut self, id: SessionId) -> bool {
        if self.links.values().any(|link| link.want.as_ref().is_some_and(|want| want.sessions.contains_key(&id))) {
            return true;
        }
        let (session, wanted) = (&self.index.sessions[&id], self.index.lacking(&id, |_| true));
        if !session.is_announced {
            return false;
        }
        let own = self.index.own.author;
        if let Some(local) = self.links.get_mut(&own) {
            local.offers.entry(id).or_default().held = self.index.store.durable(&id);
        }
        // A backlog stays with one peer, and so arrives once and in that peer's order.
        let rank = |(peer, link, offered): &(&PeerId, &Link, Ranges)| {
            let is_in_use = link.want.is_some() || self.wants.contains_key(*peer);
            (
                // Otherwise the offer that keeps the gap open might never be requested.
                offered.first().is_none_or(|first| !self.index.has_room_for(&id, first)),
                link.strikes.max(link.timeouts),
                link.is_legacy,
                offered.first(),
                **peer != own,
                !is_in_use,
                link.keeper.is_none(),
                !link.is_neighbor,
            )
        };
        let offers = self.links.iter().map(|(peer, link)| (peer, link, link.offered(&id, &wanted)));
        let Some((peer, link, offered)) = offers.filter(|(.., offered)| !offered.is_empty()).min_by_key(rank) else {
            return false;
        };
        let is_left_to_gossip = self.now < session.request_at;
        let gossip_brings_tail = session.gossiped_at.is_some_and(|at| self.now < at + ms(timers::GOSSIP_GRACE));
        let offered = if gossip_brings_tail { offered.within(&Ranges::of(0, session.proven)) } else { offered };
        // A fetch must not overtake gossip at the join, or a new message would count as replayed.
        let Window { connected, met, .. } = self.index.window;
        let is_meeting = self.now - ms(timers::REORDER_WAIT) < met;
        let offered =
            if is_meeting { offered.within(&Ranges::of(0, session.timeline.end_at(connected))) } else { offered };
        let offered = Ranges::of_all(offered.iter().take_while(|(first, _)| self.index.has_room_for(&id, *first)));
        if !offered.is_empty()
            && !is_left_to_gossip
            && link.want.is_none()
            && link.want_at <= self.now
            && self.index.phase > Phase::Joining
        {
            let want = self.wants.entry(*peer).or_default();
            let free = MAX_RANGES - want.values().map(Ranges::parts).sum::<usize>();
            if free > 0 && want.len() < probe::limit("want_sessions", MAX_SESSIONS) {
                want.insert(id, Ranges::of_all(offered.iter().take(free)));
            }
        }
        true
    }

    /// Ends the session's wait for a Have or for its gap, if that is in vain. Returns whether it did.
    fn expire(&mut self, id: SessionId) -> bool {
        let (now, gap_wait) = (self.now, ms(self.index.config.gap_wait()));
        let hopeless = self.hopeless(&id);
        let Some(session) = self.index.sessions.get_mut(&id) else { return false };
        session.stuck_since = hopeless.and(session.stuck_since.or(Some(now)));
        let Some(((first, end, since), stuck_since)) = hopeless.zip(session.stuck_since) else { return false };
        let session = &self.index.sessions[&id];
        let waited = now - since.max(self.awake_since);
        if !session.is_announced
            && self.index.phase > Phase::Joining
            && self.links.get(&session.source).is_some_and(|link| link.is_legacy && link.is_synced)
        {
            return self.guess(id, end);
        }
        let (is_announced, is_proven) = (session.is_announced, end <= session.proven);
        // What is from before the join, or has left the log, comes only as far as the links hold it.
        let owed = session.owed(&self.index.window);
        let is_optional = is_announced && first < owed && self.index.store.holes(&id, end).end() <= Some(first);
        let (end, wait) =
            if is_optional { (end.min(owed), gap_wait.min(ms(timers::RECENT_WAIT))) } else { (end, gap_wait) };
        let is_asking = !is_optional
            && waited >= ms(timers::FAR_WAIT).min(gap_wait / 4)
            && self.ask_far(&id)
            && now < stuck_since + gap_wait;
        // A mere claim holds nothing up, so an isolated node keeps it for its next neighbor.
        let can_tell =
            is_proven || self.links.iter().any(|(peer, link)| link.is_synced && *peer != self.index.own.author);
        let is_over = waited >= wait && !is_asking && can_tell && (is_optional || !self.awaits_author(&id, end));
        if !(is_over || is_proven && self.index.is_fuller_than(1)) || self.index.phase == Phase::Joining {
            return false;
        }
        if !is_announced {
            return self.guess(id, end);
        }
        let may_release = self.index.may_release(&id);
        if may_release {
            self.index.abandon(now, id, first, end);
        }
        may_release
    }

    /// The start of a session's gap that no link offers, and since when it is open. A session that lacks its Have counts as one.
    fn hopeless(&self, id: &SessionId) -> Option<(u64, u64, Millis)> {
        let session = &self.index.sessions[id];
        if !session.is_announced {
            let first = session.waiting.keys().next().copied().unwrap_or(session.proven);
            return Some((
                0,
                first.min(session.first_gossiped.unwrap_or(first)),
                session.timeline.time_of(0).unwrap_or(session.active_at),
            ));
        }
        let (first, end, since) = session.gap()?;
        let gap = Ranges::of(first, end);
        let offered =
            self.links.values().filter(|link| link.is_credible()).filter_map(|link| link.offered(id, &gap).first());
        let end = offered.min().unwrap_or(end);
        (first < end).then_some((first, end, since))
    }

    /// Opens links to the session's author and to the keepers. Returns whether a link has yet to say what it holds.
    fn ask_far(&mut self, id: &SessionId) -> bool {
        if self.authors.len() < MAX_AUTHORS && id.author != self.index.own.author {
            self.authors.insert(id.author);
        }
        for peer in self.keepers.iter().chain(self.authors.get(&id.author)) {
            self.links.entry(*peer).or_default().needed_at = Some(self.now);
        }
        self.has_unread_haves || self.links.values().any(Link::is_connecting)
    }

    /// A log would get later, out of order, what it gives up now. So it waits for an author with a log that is out of reach.
    fn awaits_author(&self, id: &SessionId, end: u64) -> bool {
        let (index, session) = (&*self.index, &self.index.sessions[id]);
        let sessions = index.sessions.range(id..).take_while(|(other, _)| other.author == id.author);
        let Some(alive) = sessions.filter_map(|(_, it)| it.timeline.last()).max() else { return false };
        let has_gone_on =
            |link: &Link| link.keeper.is_some() && link.offers.get(id).is_some_and(|offer| offer.settled >= end);
        index.has_log()
            && index.config.in_order()
            && session.author_has_log.unwrap_or(!self.is_mixed)
            && (alive > index.window.joined || !self.is_mixed)
            && self.now < alive + AUTHOR_WAIT_FACTOR * ms(index.config.gap_wait())
            && !self.links.get(&id.author).is_some_and(|link| link.is_synced)
            && !self.links.values().any(has_gone_on)
    }

    fn guess(&mut self, id: SessionId, first: u64) -> bool {
        probe::reached("start_guessed");
        self.index.guess(self.now, id, first, from_unix(self.now, self.offset, id.session));
        true
    }
}

/// A time by somebody's wall clock, on the index's clock.
pub(super) fn from_unix(now: Millis, offset: Millis, unix_ms: u64) -> Millis {
    now.min(unix_ms.min(crate::wire::v2::replication::MAX_AGE) as Millis + offset)
}
