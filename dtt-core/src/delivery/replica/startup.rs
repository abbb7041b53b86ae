//! A newcomer's first seconds: how long messages are held back, and which older ones make up its history.

use std::collections::BTreeMap;

use super::{
    directory::Directory,
    index::{Index, Phase},
    links::{Link, Links},
};
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::timers::{self, ms},
};

/// Peers that are asked for the history, if the first ones have too little.
const HISTORY_PEERS: u32 = 3;

#[derive(Debug)]
pub(super) struct Startup {
    /// When the present phase began. `None` until there is a neighbor.
    phase_since: Option<Millis>,
    /// How many messages the history lacks, and how many more peers may add them.
    lacking: u64,
    peers_left: u32,
}

impl Startup {
    pub(super) fn new(history: usize) -> Self {
        Self { phase_since: None, lacking: history as u64, peers_left: HISTORY_PEERS }
    }

    pub(super) fn begin(&mut self, now: Millis) {
        self.phase_since.get_or_insert(now);
    }

    pub(super) fn lacks_history(&self) -> bool {
        self.lacking > 0
    }

    pub(super) fn peer_synced(&mut self, now: Millis, index: &mut Index, links: &Links) {
        if index.phase == Phase::Joining {
            index.window.met = index.window.met.min(now);
        } else {
            self.select_history(now, index, links);
        }
    }

    /// Ends the phase if it is over. Returns whether one was under way.
    pub(super) fn run(&mut self, now: Millis, index: &mut Index, links: &mut Links, directory: &Directory) -> bool {
        let Some(since) = self.phase_since.filter(|_| index.phase < Phase::Live) else { return false };
        let (is_joining, wants_history) = (index.phase == Phase::Joining, index.wants_history());
        let wait = if wants_history { timers::HISTORY_WAIT } else { timers::RECENT_WAIT };
        let mut is_over = now >= since + ms(wait) || index.is_fuller_than(2);
        if is_joining && index.window.met <= now {
            let offered = || self.newest_offered(index, links).values().map(Ranges::count).sum::<u64>();
            let is_enough = !wants_history || index.config.history_age().is_zero() && offered() >= self.lacking;
            if !is_enough {
                directory.link_to_all(now, links);
            }
            is_over |= is_enough
                || now >= index.window.met + ms(timers::SECOND_NEIGHBOR_WAIT)
                    && !links.values().any(Link::is_connecting);
        }
        if is_over {
            self.phase_since = Some(now);
            if is_joining {
                index.window.met = index.window.met.min(now);
                self.select_history(now, index, links);
            }
            index.enter(now, if wants_history && is_joining { Phase::Replaying } else { Phase::Live });
        }
        true
    }

    /// The newest messages from before the join that the history still lacks, as far as they can be had.
    fn newest_offered(&self, index: &Index, links: &Links) -> BTreeMap<SessionId, Ranges> {
        index.newest(self.lacking, |id, session| {
            let own = index.store.durable(id).with(&session.arrived(|_| true));
            let held = links.values().filter_map(|link| link.offers.get(id)).fold(own, |all, it| all.with(&it.held));
            let end = session.replay_end(&index.window).min(session.pinned.unwrap_or(u64::MAX));
            held.within(&Ranges::of(0, if session.has_emitted { 0 } else { end }))
        })
    }

    fn select_history(&mut self, now: Millis, index: &mut Index, links: &Links) {
        for (id, numbers) in self.newest_offered(index, links) {
            self.lacking -= numbers.count();
            index.sessions.entry(id).and_modify(|session| session.pin(numbers.first().unwrap_or(0)));
            index.advance(now, id);
        }
        self.peers_left = self.peers_left.saturating_sub(1);
        if self.peers_left == 0 {
            self.lacking = 0;
        }
    }
}
