//! Whom a payload is asked of, and when its download ends. The Haves say who holds the message, and who may still be downloading it.
//!
//! Each download polls [`Run::plan_download`] at every tick. That call answers three questions: whether to dial distant members, whether to
//! give up, and how many requests each peer gets. The first two depend on *silence*: the time in which no bytes have come, and no neighbor
//! has had a route to the message. A download that ends leaves an ordinary gap.
//!
//! For example, a phone with 8 kB/s publishes a photo. A reader's only neighbor is the keeper, which fetches the photo from the phone:
//!
//! | time | what the reader sees | what its download does |
//! |---|---|---|
//! | 0 s | The envelope comes from the keeper. | It asks the keeper, which may soon have pieces. |
//! | 0.5 s | The keeper announces a route. | It waits. There is no silence, so it does not dial the phone. |
//! | 2 s, 4 s, ... | The keeper passes a piece on. | It takes the piece. |
//! | 6 s | The keeper dies, and its route ends. | It waits, since a route of 5.5 s still counts for 5.5 s. |
//! | 12.5 s | A second of silence has passed. | It dials the phone and the other keepers. |
//! | 13 s | The phone offers the message on a congested path. | It sends the phone one request at a time. |
//!
//! If nobody had answered, the download would have ended after the silence that "Downloads" in `spec/replication.md` gives for that case.

use std::{collections::BTreeMap, time::Duration};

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
    /// The time since bytes of any response last came, if any have. On a slow link, many pieces are under way at once.
    pub(crate) silent_for: Option<Duration>,
}

/// What the transfer of the pieces has seen.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The time since the last piece, or else since the start.
    pub(crate) idle: Duration,
    pub(crate) has_hashes: bool,
    /// Whether the payload needs several requests.
    pub(crate) is_large: bool,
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
    pub(crate) share: Share,
}

impl Provider {
    /// An offer may be a superset, so only a response shows that a holder lacks the payload.
    fn may_hold(&self, refused: &[PeerId]) -> bool {
        self.is_holder && !refused.contains(&self.peer)
    }
}

/// How many requests a provider gets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Share {
    #[default]
    Full,
    /// Its path is congested. Further requests would gain nothing, and an interruption would lose a part of a piece on each. It is not
    /// asked for a piece that is late at another peer, since every piece is late.
    One,
    /// Its path is congested, and is needed for something else. Open requests end.
    None,
}

/// Why a download ends without its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The node has no room or no use for the message now.
    Postponed,
    Failed,
}

/// Shared by a session's downloads, so that those of a dead author time out together.
#[derive(Debug)]
pub(super) struct Clock {
    began: Millis,
    progress_at: Millis,
    polled_at: Millis,
    /// When bytes last came.
    bytes_at: Millis,
    /// The numbers whose downloads have polled, and when each did so last. Some of these downloads may have ended.
    polls: BTreeMap<u64, Millis>,
    /// The lowest number whose download is running, and since when it has been the lowest.
    turn: (u64, Millis),
    /// Whether any of the downloads has got a piece.
    has_progress: bool,
}

impl Clock {
    /// Notes a poll, and returns whether no download of a lower number is running.
    ///
    /// When the first download ends, the others poll in any order. If a later one took its turn even briefly, that download's requests
    /// would be canceled with their bytes on the way.
    fn takes_turn(&mut self, now: Millis, number: u64, is_incomplete: impl Fn(u64) -> bool) -> bool {
        self.polls.insert(number, now);
        while let Some(lowest) = self.polls.first_entry() {
            let is_polling = now - *lowest.get() <= ms(timers::MAX_TICK_DELAY);
            if is_polling && is_incomplete(*lowest.key()) {
                break;
            }
            lowest.remove();
        }

        let is_first = self.polls.keys().next() == Some(&number);
        if is_first && self.turn.0 != number {
            self.turn = (number, now);
        }
        is_first
    }
}

impl Scheduler {
    pub(in crate::delivery::replica) fn note_downloaded(&mut self, now: Millis, id: &SessionId) {
        if let Some(clock) = self.downloads.get_mut(id) {
            clock.progress_at = now;
            clock.has_progress = true;
        }
    }

    /// A clock begins anew if no download has polled it lately, as when the process has stood still.
    fn download_clock(&mut self, now: Millis, id: SessionId) -> &mut Clock {
        let is_running = |clock: &Clock| now - clock.polled_at <= ms(timers::MAX_TICK_DELAY);
        if !self.downloads.get(&id).is_some_and(is_running) {
            self.downloads.retain(|_, clock| is_running(clock));
        }
        let clock = self.downloads.entry(id).or_insert(Clock {
            began: now,
            progress_at: now,
            polled_at: now,
            bytes_at: now,
            polls: BTreeMap::new(),
            turn: (u64::MAX, now),
            has_progress: false,
        });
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
        if let Some(session) = self.index.sessions.get_mut(&id).filter(|it| it.positions.first_awaited() == number) {
            session.refusals = (number, progress.refused.clone());
        }
        let isolated_since = isolated_since.filter(|_| !download.has_author_left);
        let routed_until = self.expected_at(id, number);
        let clock = self.scheduler.download_clock(now, id);
        if !download.is_online && isolated_since.is_some_and(|since| now - since < ms(timers::OFFLINE_TIMEOUT)) {
            clock.began = now;
        }
        if progress.has_pieces {
            clock.progress_at = clock.progress_at.max(now - ms(progress.idle));
        }
        let waiting = &self.index.sessions[&id].waiting;
        let is_incomplete = |number| matches!(waiting.get(&number), Some((_, Slot::Incomplete)));
        let is_first = clock.takes_turn(now, number, is_incomplete);
        let turn_age = Duration::from_millis(now.abs_diff(clock.turn.1));
        let has_progress = progress.has_pieces || clock.has_progress;
        clock.has_progress = has_progress;

        // Bytes and routes show that pieces are on their way. They could come forever, so they count only for a limited time.
        let awake = now - clock.began.max(self.awake_since).max(arrived);
        let is_trickling = awake.min(ms(progress.idle)).min(now - clock.progress_at) > ms(timers::MAX_TRANSFER_WAIT);
        if let Some(silent_for) = download.silent_for {
            clock.bytes_at = clock.bytes_at.max(now - ms(silent_for));
        }
        let silence = (now - clock.bytes_at.max(routed_until)).max(0);
        let has_stalled = awake.min(now - clock.progress_at) > ms(timers::PIECE_TIMEOUT);
        let is_stalled = has_stalled && now - clock.bytes_at > ms(timers::FAR_WAIT);
        let awake = if is_trickling { awake } else { awake.min(silence) };
        let idle = awake.min(ms(progress.idle));
        let session_idle = awake.min(now - clock.progress_at);

        let is_slow = ms(progress.idle) > ms(timers::FAR_WAIT);
        if is_slow && (is_trickling || silence > ms(timers::FAR_WAIT)) {
            self.ask_far(&id);
        } else if is_slow && is_stalled {
            // Members with routes may all be waiting for one stalled holder, while a distant keeper has the payload. If the author's link is
            // the cause, their dials of the author would stall it for good.
            self.ask_other_keepers(&id);
        }
        let mut providers = self.providers(download);
        let holds = |it: &Provider| it.may_hold(&progress.refused);
        let holder_idle = idle.min(session_idle);
        let holder_idle = if is_trickling { holder_idle } else { holder_idle.min(self.routes.room_time(now)) };
        let is_over = if providers.iter().any(|it| holds(it) && it.peer == id.author) {
            // The failure detector notices a dead author. A living one may have a queue of many other downloads.
            holder_idle > 4 * ms(timers::PIECE_TIMEOUT)
        } else if progress.is_offered || providers.iter().any(holds) {
            holder_idle > ms(timers::PIECE_TIMEOUT)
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
            tracing::debug!(target: "dtt::topic", number, idle_ms = idle, "a download is given up");
            return Err(Stop::Failed);
        }
        if !is_slow {
            providers
                .retain(|it| it.peer == download.source || self.links.get(&it.peer).is_some_and(Link::is_neighbor));
        }
        let silent_for = download.silent_for.unwrap_or(progress.idle);
        // A download that has waited for its turn has asked nobody, so that silence is no peer's fault.
        self.share_congested(download, is_first, silent_for.min(turn_age), &progress.refused, &mut providers);
        if progress.is_large && !has_progress {
            self.share_new(is_first, silent_for, &progress.refused, &mut providers);
        }
        Ok(providers)
    }

    /// Asks for the first piece alone if all connections are new. A short `sync` on a weak link ends before a queue shows, and requests
    /// that shared the link would not finish a single piece. A new connection's congestion window allows no more than one request anyway.
    fn share_new(&self, is_first: bool, silent_for: Duration, refused: &[PeerId], providers: &mut [Provider]) {
        let links = providers.iter().filter_map(|it| self.links.get(&it.peer)).filter(|link| link.is_connected());
        let opened_at = links.map(|link| link.fetch.path.opened_at.unwrap_or(Millis::MIN)).min().unwrap_or(self.now);
        let is_new = self.now < opened_at + ms(timers::NEW_CONNECTION_AGE);
        let has_stalled = silent_for > timers::FAR_WAIT && self.now > opened_at + ms(timers::FAR_WAIT);
        if !is_new || has_stalled {
            return;
        }

        let usable = providers.iter().filter(|it| is_first && it.share != Share::None);
        let chosen = usable.min_by_key(|it| refused.contains(&it.peer)).map(|it| it.peer);
        for provider in providers {
            provider.share = if Some(provider.peer) == chosen { Share::One } else { Share::None };
        }
    }

    fn share_congested(
        &self,
        download: &Download,
        is_first: bool,
        silent_for: Duration,
        refused: &[PeerId],
        providers: &mut [Provider],
    ) {
        let id = &download.id;
        let link = |provider: &Provider| self.links.get(&provider.peer);
        let is_clear_holder =
            |it: &Provider| it.may_hold(refused) && link(it).is_some_and(|link| self.routes.is_fast(self.now, link));
        let has_other_source = self.routes.yields(id) || providers.iter().any(is_clear_holder);
        // A push of this payload, or of an earlier one, needs the link first.
        let precedes = |(number, at)| number <= download.number && self.now < at + ms(timers::GOSSIP_GRACE);
        let is_pushed = self.index.sessions[id].first_push.is_some_and(precedes);

        let share = if !is_first || has_other_source || is_pushed {
            Share::None
        } else if silent_for > timers::CONGESTED_STALL {
            // The peers that were asked send nothing, so the others get their pieces.
            Share::Full
        } else {
            Share::One
        };
        // On this node's own weak link, the first requests would compete before any path has shown a queue.
        let is_congested = |link: &Link| self.routes.own_link.is_weak || link.fetch.path.is_congested(self.now);
        for provider in providers.iter_mut().filter(|it| link(it).is_some_and(is_congested)) {
            provider.share = share;
        }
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
        // A member without a retransmission cache serves payloads that it does not offer.
        if let Some(link) = source.filter(|_| download.source != self.index.own.author) {
            let is_holder = download.is_held_by(&download.source, link);
            providers.push(Provider { peer: download.source, is_holder, share: Share::Full });
        }
        for (peer, link) in self.links.active_remote().filter(|(peer, _)| **peer != download.source) {
            let is_holder = download.is_held_by(peer, link);
            if is_holder || download.may_be_fetched_by(peer, link) {
                providers.push(Provider { peer: *peer, is_holder, share: Share::Full });
            }
        }
        providers.sort_by_key(|provider| !provider.is_holder);
        providers
    }
}
