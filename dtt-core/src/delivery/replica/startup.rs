//! A newcomer's first seconds: how long messages are held back, and which older messages make up its history.

use std::collections::BTreeMap;

use super::{
    index::{Index, Phase},
    links::{Link, LinkState, Links},
    session::History,
};
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::timers::{self, ms},
};

/// Peers that may still add to a short history after it has ended.
const LATE_PEERS: u32 = 2;

#[derive(Debug)]
pub(super) struct Startup {
    /// When the present phase began. `None` until there is a neighbor.
    phase_since: Option<Millis>,
    /// How many messages the history lacks.
    lacking: u64,
    /// Whether the reconciled peers offer that many.
    is_offered: bool,
    late_peers: u32,
    /// When the oldest message of the history was published. `Millis::MAX` while the history has none.
    oldest_at: Millis,
}

impl Startup {
    pub(super) fn new(history: usize) -> Self {
        Self {
            phase_since: None,
            lacking: history as u64,
            is_offered: false,
            late_peers: LATE_PEERS,
            oldest_at: Millis::MAX,
        }
    }

    pub(super) fn begin(&mut self, now: Millis) {
        self.phase_since.get_or_insert(now);
    }

    pub(super) fn lacks_history(&self) -> bool {
        self.lacking > 0
    }

    /// Whether the index has dropped sessions whose messages may be among the `delivery.history` newest ones.
    pub(super) fn is_history_truncated(&self, index: &Index) -> bool {
        index.has_dropped_since(if self.lacks_history() { Millis::MIN } else { self.oldest_at })
    }

    pub(super) fn peer_reconciled(&mut self, now: Millis, index: &mut Index, links: &Links) {
        if index.phase == Phase::Joining {
            index.window.met = index.window.met.min(now);
            self.is_offered =
                self.newest_offered(index, links).values().map(Ranges::count).sum::<u64>() >= self.lacking;
            return;
        }
        self.select_history(now, index, links);
        if index.window.history == History::Ended {
            self.late_peers = self.late_peers.saturating_sub(1);
            if self.late_peers == 0 {
                self.lacking = 0;
            }
        }
    }

    /// Ends the phase if it is over. Returns whether the start is still under way.
    pub(super) fn run(&mut self, now: Millis, index: &mut Index, links: &Links, is_searching: bool) -> bool {
        let Some(since) = self.phase_since else { return false };
        let is_short = self.is_short(index, links);
        let is_over = match index.phase {
            // A fellow newcomer may offer a whole history that is not the newest.
            Phase::Joining if index.wants_history() && is_searching => now >= since + ms(timers::HISTORY_WAIT),
            Phase::Joining if index.wants_history() => knows_history(now, since, index, links, is_short),
            Phase::Joining => index.window.met <= now || now >= since + ms(timers::RECENT_WAIT),
            Phase::Replaying => now >= since + ms(timers::HISTORY_WAIT),
            Phase::Live => return false,
        };
        if is_over || index.is_half_full() {
            self.end_phase(now, index, links);
        }
        true
    }

    /// Whether the peers that have reconciled may hold only a part of the history.
    pub(super) fn is_short(&self, index: &Index, links: &Links) -> bool {
        let is_offered_at_join = index.phase == Phase::Joining && self.is_offered;
        let is_enough = self.lacking == 0 || is_offered_at_join;
        let may_lack = !is_enough || !index.config.history_age().is_zero();
        index.window.history == History::Collecting && may_lack && links.any_remote(Link::is_reconciled)
    }

    fn end_phase(&mut self, now: Millis, index: &mut Index, links: &Links) {
        self.phase_since = Some(now);
        let is_joining = index.phase == Phase::Joining;
        if is_joining {
            index.window.met = index.window.met.min(now);
            self.select_history(now, index, links);
        }
        index.enter(now, if is_joining && index.wants_history() { Phase::Replaying } else { Phase::Live });
    }

    /// The newest messages from before the join that the history still lacks, as far as they can be had. A peer sends its oldest Haves
    /// first, so its offers count only when it has reconciled.
    fn newest_offered(&self, index: &Index, links: &Links) -> BTreeMap<SessionId, Ranges> {
        index.newest(self.lacking, |id, session| {
            // A session that the index has dropped may have been delivered already.
            let is_past_history = session.positions.has_emitted() && index.window.history == History::Ended;
            if is_past_history || index.may_have_dropped(id) {
                return Ranges::default();
            }
            let mut held = index.store.durable(id).with(&session.arrived(|_| true));
            for offer in links.active().filter(|link| link.is_reconciled()).filter_map(|link| link.fetch.offers.get(id))
            {
                held = held.with(&offer.held);
            }
            held.within(&Ranges::of(0, session.replay_end(&index.window).min(session.positions.included_from())))
        })
    }

    fn select_history(&mut self, now: Millis, index: &mut Index, links: &Links) {
        for (id, numbers) in self.newest_offered(index, links) {
            self.lacking -= numbers.count();
            let first = numbers.first().unwrap_or(0);
            let published = index.sessions[&id].timeline.time_of(first).unwrap_or(now);
            self.oldest_at = self.oldest_at.min(published);
            index.add_to_history(now, id, first);
        }
    }
}

/// Whether a newcomer that wants a history stops holding all messages back. A message that it delivers too early costs it the history of
/// that session, which is then reported as missed.
fn knows_history(now: Millis, since: Millis, index: &Index, links: &Links, is_short: bool) -> bool {
    let met = index.window.met;
    let has_heard_all =
        now >= met.saturating_add(ms(timers::SECOND_NEIGHBOR_WAIT)) && !links.any_remote(Link::is_connecting);
    // A peer that is sending its Haves over a slow link is worth a longer wait than one that has not responded.
    let is_sending = |link: &Link| link.state() == LinkState::Reconciling && !link.fetch.is_overloaded();
    let limit = if links.any_remote(is_sending) { timers::RECONCILE_TIMEOUT } else { timers::HISTORY_WAIT };
    let has_met_enough = met <= now && !is_short;
    has_met_enough || has_heard_all || now >= since + ms(limit)
}
