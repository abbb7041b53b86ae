//! How long the scheduler waits for messages that no peer offers, and whom it dials meanwhile.

use super::Run;
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::{
        replica::{
            index::{Phase, Reason, sessions_of},
            links::{Link, LinkState},
            session::OpenGap,
        },
        timers::{self, ms},
    },
};

/// Authors that are dialed at once.
const MAX_AUTHORS: usize = 16;
/// A node waits this many times `delivery.gap_wait` for an author that does not answer, but may yet send its messages.
const AUTHOR_WAIT_FACTOR: Millis = 24;

/// What becomes of a gap that no link offers.
pub(super) enum Verdict {
    Wait,
    /// No Have comes for the session. Its messages before this number count as old.
    GuessStart(u64),
    GiveUp {
        first: u64,
        end: u64,
        reason: Reason,
    },
}

impl Run<'_> {
    /// The start of a session's gap that no credible link offers. A session that lacks its Have counts as such a gap.
    fn unoffered_gap(&self, id: &SessionId) -> Option<OpenGap> {
        let session = &self.index.sessions[id];
        if !session.is_announced {
            let first_known = session.waiting.keys().next().copied().unwrap_or(session.positions.proven());
            let end = first_known.min(session.positions.first_gossiped().unwrap_or(u64::MAX));
            return Some(OpenGap { first: 0, end, since: session.timeline.time_of(0).unwrap_or(session.active_at) });
        }
        let gap = session.gap()?;
        let missing = Ranges::of(gap.first, gap.end);
        let credible = self.links.active().filter(|link| link.fetch.is_credible());
        let end = credible.filter_map(|link| link.offered(id, &missing).first()).min().unwrap_or(gap.end);
        (gap.first < end).then_some(OpenGap { end, ..gap })
    }

    pub(super) fn judge_gap(&mut self, id: SessionId) -> Verdict {
        // A leaf that has stopped forwarding leaves its gaps open, since its program may yet subscribe.
        let gap = self.unoffered_gap(&id).filter(|_| self.index.takes_messages());
        let Some(session) = self.index.sessions.get_mut(&id) else { return Verdict::Wait };
        let Some(gap) = gap else {
            session.stuck_since = None;
            return Verdict::Wait;
        };
        let stuck_since = *session.stuck_since.get_or_insert(self.now);

        let has_joined = self.index.phase > Phase::Joining;
        if !session.is_announced {
            let is_over = self.judge_wait(id, gap, stuck_since).is_some();
            return if is_over && has_joined { Verdict::GuessStart(gap.end) } else { Verdict::Wait };
        }

        // Only a link that has stopped being credible can still offer these numbers.
        if self.links.active().any(|link| link.has_promised(&id, &Ranges::of(gap.first, gap.end))) {
            session.has_broken_offer = true;
        }
        match self.judge_wait(id, gap, stuck_since) {
            Some((end, reason)) if self.index.may_release(&id) => Verdict::GiveUp { first: gap.first, end, reason },
            _ => Verdict::Wait,
        }
    }

    /// If the wait for a gap is over, returns the number up to which it is over, and why. Otherwise, sets the time of the next visit.
    fn judge_wait(&mut self, id: SessionId, gap: OpenGap, stuck_since: Millis) -> Option<(u64, Reason)> {
        let session = &self.index.sessions[&id];
        let window = self.index.window;
        let gap_wait = ms(self.index.config.gap_wait());
        let short_wait = gap_wait.min(ms(timers::RECENT_WAIT));
        let mut began = gap.since.max(self.awake_since).max(self.index.earlier_progress(&id));
        if gap.first < session.replay_end(&window) {
            began = began.max(self.index.history_unneeded_at);
        }

        let is_proven = gap.end <= session.positions.proven();
        let owed = session.owed_from(&window);
        let short_wait_end = session.short_wait_end(&window);
        let log_lacks_it = self.index.holes(&id, gap.end).end() > Some(gap.first);
        let may_be_short = session.is_announced && !log_lacks_it;

        let (end, reason, mut ends_at) = if may_be_short && gap.first < owed {
            (gap.end.min(owed), Reason::NotHeldNearby, began + short_wait)
        } else if may_be_short && gap.first < short_wait_end {
            (gap.end.min(short_wait_end), Reason::NotOffered, began + short_wait)
        } else {
            let expected_at = self.expected_at(id, gap.first).min(stuck_since + ms(timers::MAX_TRANSFER_WAIT));
            let alive_at = self.sign_of_log(&id, gap, stuck_since).max(self.sign_of_weak_author(&id, expected_at));
            let author_wait = alive_at.map_or(Millis::MIN, |at| at + AUTHOR_WAIT_FACTOR * gap_wait);
            began = began.max(expected_at);
            (gap.end, Reason::NotOffered, author_wait.max(began + gap_wait))
        };
        if reason == Reason::NotOffered {
            let ask_at = began + ms(timers::FAR_WAIT).min(gap_wait / 4);
            // The next visit sees whether the routes have lasted, or keeps the links to distant members open.
            self.scheduler.visit_by(id, self.now + ms(timers::REVISIT_INTERVAL));
            if self.now < ask_at {
                self.scheduler.visit_by(id, ask_at);
            } else {
                self.ask_far(&id);
                if self.has_unanswered_link() {
                    self.scheduler.awaiting_links.insert(id);
                    let has_time = self.now < stuck_since + ms(timers::MAX_TRANSFER_WAIT);
                    let is_slow = has_time && self.is_answer_on_slow_link(&id);
                    ends_at = ends_at.max(if is_slow { self.now + gap_wait } else { stuck_since + gap_wait });
                } else if let Some(trimmed_end) = self.trimmed_end(&id, gap.first) {
                    return Some((end.min(trimmed_end), reason));
                }
            }
        }
        if self.now < stuck_since + ms(timers::MAX_TRANSFER_WAIT) && self.awaits_index(&id) {
            ends_at = ends_at.max(self.now + ms(timers::REVISIT_INTERVAL));
        }
        if is_proven && self.index.is_full() {
            return Some((end, Reason::BufferFull));
        }
        if self.now < ends_at {
            self.scheduler.visit_by(id, ends_at);
            return None;
        }
        // A mere claim holds no message up, so an isolated node keeps it for its next neighbor.
        (is_proven || self.links.any_remote(Link::is_reconciled)).then_some((end, reason))
    }

    /// If the members have trimmed the messages from `first` on, returns the end of those messages. Waiting cannot bring them back.
    ///
    /// The caller has asked the author and the keepers, and none of those that have answered offers the messages.
    fn trimmed_end(&self, id: &SessionId, first: u64) -> Option<u64> {
        let session = &self.index.sessions[id];
        let may_author_hold_them = session.author_has_log != Some(false) && !self.links.is_reconciled(&id.author);
        let is_on_its_way = self.links.any_active(|link| link.route_to(id, first).is_some());
        let may_still_come = is_on_its_way || self.is_searching || session.has_broken_offer;
        let may_keeper_hold_them = self.directory.others().any(|keeper| !self.links.is_reconciled(&keeper));
        if may_author_hold_them || may_keeper_hold_them || may_still_come {
            return None;
        }

        // A message from after the join may still come by gossip.
        let old = Ranges::of(first, session.replay_end(&self.index.window));
        let offers = self.links.active_remote().filter_map(|(_, link)| link.fetch.offers.get(id));
        let trimmed = offers.filter_map(|offer| offer.unlogged.within(&old).iter().next());
        trimmed.filter(|(start, _)| *start == first).map(|(_, end)| end).max()
    }

    /// Until when a message counts as being on its way. The wait for the message begins only then.
    pub(super) fn expected_at(&mut self, id: SessionId, number: u64) -> Millis {
        let has_route = self.links.any_active(|link| link.route_to(&id, number).is_some());
        let Some(session) = self.index.sessions.get_mut(&id) else { return Millis::MIN };
        if has_route {
            session.expectation.note_route(self.now);
        }
        session.expectation.ends_at()
    }

    /// Whether the only neighbors that can say what they hold of a session have yet to do so. On a weak link, gossip can be many seconds
    /// ahead of a new neighbor's index. A node that went on without that index would later have to report the skipped messages as missed.
    fn awaits_index(&self, id: &SessionId) -> bool {
        let is_meeting = |link: &Link| link.is_meeting(self.now);
        let has_informed_neighbor = self.links.any_remote(|link| link.is_neighbor() && link.is_reconciled());
        self.links.get(&id.author).is_some_and(is_meeting)
            || (!has_informed_neighbor && self.links.any_active(is_meeting))
    }

    /// Whether a peer that may have a session's messages has not answered because of a slow link. Its link fails if the peer is silent.
    fn is_answer_on_slow_link(&self, id: &SessionId) -> bool {
        let is_reconciling = |link: &Link| link.state() == LinkState::Reconciling;
        let may_await_turn = self.routes.own_link.is_weak && self.links.any_active(Link::is_connecting);
        may_await_turn || self.links.get(&id.author).is_some_and(is_reconciling)
    }

    /// Opens links to the keepers, apart from the session's author.
    pub(super) fn ask_other_keepers(&mut self, id: &SessionId) {
        for keeper in self.directory.others().filter(|keeper| *keeper != id.author) {
            self.links.need(self.now, keeper);
        }
    }

    /// Opens links to the keepers and to the session's author.
    pub(super) fn ask_far(&mut self, id: &SessionId) {
        self.directory.link_to_all(self.now, self.links);
        let authors = &mut self.scheduler.authors;
        if id.author != self.index.own.author && (authors.len() < MAX_AUTHORS || authors.contains_key(&id.author)) {
            authors.insert(id.author, self.now);
            self.links.need(self.now, id.author);
        }
    }

    /// If this node's log waits for an author that has a log and is out of reach, returns when that wait has begun. Messages that the log
    /// gave up earlier would still come, but out of order.
    fn sign_of_log(&self, id: &SessionId, gap: OpenGap, stuck_since: Millis) -> Option<Millis> {
        let has_gone_on =
            |link: &Link| link.is_keeper() && link.fetch.offers.get(id).is_some_and(|it| it.settled >= gap.end);
        if !self.index.fills_log() || !self.index.config.in_order() || self.links.active().any(has_gone_on) {
            return None;
        }

        // The link to a killed author outlasts several requests. Its end may never come, so this wait counts from the gap.
        let missing = Ranges::of(gap.first, gap.end);
        let is_silent = self.links.any_active(|link| link.fetch.timeouts > 0 && link.is_uploading(id, &missing));
        let alive_at = match self.links.is_reconciled(&id.author) {
            _ if is_silent => stuck_since,
            true => return None,
            false => self.last_sign_of_author(id)?,
        };

        let has_log = self.index.sessions[id].author_has_log.unwrap_or(!self.is_mixed);
        let may_return = has_log && (alive_at > self.index.window.joined || !self.is_mixed);
        may_return.then_some(alive_at)
    }

    /// The same for an author with a weak link that has not answered. That author may only be letting this node's dial wait.
    fn sign_of_weak_author(&self, id: &SessionId, expected_at: Millis) -> Option<Millis> {
        if self.links.is_reconciled(&id.author) || !self.index.has_weak_author(id) {
            return None;
        }
        self.last_sign_of_author(id).map(|at| at.max(expected_at))
    }

    /// When a session's author last published, or was last in contact. An outbox uploads its messages long after their publication.
    fn last_sign_of_author(&self, id: &SessionId) -> Option<Millis> {
        let session = &self.index.sessions[id];
        let later = self.index.sessions.range(sessions_of(id.author, id.session));
        let newest = later.rev().find_map(|(_, later)| later.timeline.last());
        // A keeper names all sessions of an upload at its start, and they then arrive one after the other.
        let contact_at = session.contact_at.map(|at| at.max(self.index.earlier_progress(id)));
        newest.max(session.timeline.last()).max(contact_at)
    }
}
