//! Whom a payload is asked of, and when its download ends. The Haves say who holds the message, and who may still be downloading it.
//!
//! A download that ends leaves an ordinary gap.

use std::time::Duration;

use super::{Run, Scheduler};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::{links::Link, session::Slot},
        timers::{self, ms},
    },
};

/// A message whose payload is being downloaded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Download {
    pub(crate) id: SessionId,
    pub(crate) number: u64,
    /// The peer that has sent the envelope.
    pub(crate) source: PeerId,
    pub(crate) has_author_left: bool,
    /// Whether discovery works, so that this node would find any remaining member.
    pub(crate) is_online: bool,
}

/// What the transfer of the pieces has seen.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The time since the last piece, or else since the start.
    pub(crate) idle: Duration,
    pub(crate) has_hashes: bool,
    pub(crate) has_pieces: bool,
    /// Whether an open response offers a missing piece.
    pub(crate) is_offered: bool,
    /// The holders that have responded without the payload.
    pub(crate) refused: Vec<PeerId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Provider {
    pub(crate) peer: PeerId,
    /// Otherwise it may have some of the pieces.
    pub(crate) is_holder: bool,
}

/// Why a download ends without its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The node has no room or no use for the message now.
    Postponed,
    Failed,
}

/// Shared by a session's downloads, so that those of a dead author time out together.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    began: Millis,
    progress_at: Millis,
    polled_at: Millis,
}

impl Scheduler {
    pub(in crate::delivery::replica) fn note_downloaded(&mut self, now: Millis, id: &SessionId) {
        if let Some(clock) = self.downloads.get_mut(id) {
            clock.progress_at = now;
        }
    }

    /// A clock begins anew if no download has polled it lately, as when the process has stood still.
    fn download_clock(&mut self, now: Millis, id: SessionId) -> &mut Clock {
        let is_running = |clock: &Clock| now - clock.polled_at <= ms(timers::MAX_TICK_DELAY);
        if !self.downloads.get(&id).is_some_and(is_running) {
            self.downloads.retain(|_, clock| is_running(clock));
        }
        let clock = self.downloads.entry(id).or_insert(Clock { began: now, progress_at: now, polled_at: now });
        clock.polled_at = now;
        clock
    }
}

impl Download {
    fn is_settled_by(&self, link: &Link) -> bool {
        link.fetch.offers.get(&self.id).is_some_and(|offer| offer.settled > self.number)
    }

    /// An author holds its message before its Have says so.
    fn is_held_by(&self, peer: &PeerId, link: &Link) -> bool {
        let is_new = *peer == self.id.author && link.is_neighbor() && !self.is_settled_by(link);
        is_new || !link.offered(&self.id, &Ranges::of(self.number, self.number + 1)).is_empty()
    }

    fn may_be_fetched_by(&self, peer: &PeerId, link: &Link) -> bool {
        let may_be_ahead = !link.is_leaf() || *peer == self.source;
        link.is_neighbor() && may_be_ahead && *peer != self.id.author && !self.is_settled_by(link)
    }
}

impl Run<'_> {
    /// The peers to ask, the likeliest first. A download polls this at every tick.
    pub(in crate::delivery::replica) fn plan_download(
        &mut self,
        download: &Download,
        progress: &Progress,
        isolated_since: Option<Millis>,
    ) -> Result<Vec<Provider>, Stop> {
        let Download { id, number, .. } = *download;
        let now = self.now;
        let slot = self.index.sessions.get(&id).and_then(|session| session.waiting.get(&number));
        let Some(&(arrived, Slot::Incomplete)) = slot else { return Err(Stop::Postponed) };
        let lacks_room_to_start = || !progress.has_pieces && !self.index.has_room_for(&id, number);
        if !self.index.takes_messages() || lacks_room_to_start() {
            return Err(Stop::Postponed);
        }
        let isolated_since = isolated_since.filter(|_| !download.has_author_left);
        let clock = self.scheduler.download_clock(now, id);
        if !download.is_online && isolated_since.is_some_and(|since| now - since < ms(timers::OFFLINE_TIMEOUT)) {
            clock.began = now;
        }
        if progress.has_pieces {
            clock.progress_at = clock.progress_at.max(now - ms(progress.idle));
        }
        let awake = now - clock.began.max(self.awake_since).max(arrived);
        let idle = awake.min(ms(progress.idle));
        let session_idle = awake.min(now - clock.progress_at);

        let is_slow = ms(progress.idle) > ms(timers::FAR_WAIT);
        if is_slow {
            self.ask_far(&id);
        }
        let mut providers = self.providers(download);
        let holds = |it: &Provider| it.is_holder && !progress.refused.contains(&it.peer);
        let is_over = if providers.iter().any(|it| holds(it) && it.peer == id.author) {
            // The failure detector notices a dead author.
            false
        } else if progress.is_offered || providers.iter().any(holds) {
            idle.min(session_idle) > ms(timers::PIECE_TIMEOUT)
        } else {
            let limit = ms(self.wait_without_holder(download, progress, isolated_since.is_some()));
            // If the author has nothing to add, the neighbors may be waiting for this node.
            let has_author_spoken = download.has_author_left
                || id.author == self.index.own.author
                || self.links.get(&id.author).is_some_and(Link::is_reconciled);
            let is_gap_wait_over = || has_author_spoken && session_idle > ms(self.index.config.gap_wait());
            idle.max(session_idle) > limit || is_gap_wait_over()
        };
        if is_over {
            return Err(Stop::Failed);
        }
        if !is_slow {
            providers
                .retain(|it| it.peer == download.source || self.links.get(&it.peer).is_some_and(Link::is_neighbor));
        }
        Ok(providers)
    }

    fn wait_without_holder(&self, download: &Download, progress: &Progress, is_isolated: bool) -> Duration {
        let is_fetched_nearby = self.links.active_remote().any(|(peer, link)| download.may_be_fetched_by(peer, link));
        let expects_pieces = is_fetched_nearby && progress.has_hashes;
        if is_isolated || expects_pieces {
            timers::PIECE_TIMEOUT
        } else if is_fetched_nearby {
            timers::HASHES_TIMEOUT
        } else {
            self.index.config.gap_wait()
        }
    }

    fn providers(&self, download: &Download) -> Vec<Provider> {
        let mut providers = Vec::new();
        let source = self.links.get(&download.source).filter(|link| link.is_neighbor() || link.is_connected());
        // A release without a retransmission cache serves payloads that it does not offer.
        if let Some(link) = source.filter(|_| download.source != self.index.own.author) {
            providers.push(Provider { peer: download.source, is_holder: download.is_held_by(&download.source, link) });
        }
        for (peer, link) in self.links.active_remote().filter(|(peer, _)| **peer != download.source) {
            let is_holder = download.is_held_by(peer, link);
            if is_holder || download.may_be_fetched_by(peer, link) {
                providers.push(Provider { peer: *peer, is_holder });
            }
        }
        providers.sort_by_key(|provider| !provider.is_holder);
        providers
    }
}
