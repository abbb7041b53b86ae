//! Decides whether this node's own link is weak.
//!
//! A queue on one path may be at either of its ends. A queue on this node's link delays every path, so one short round trip refutes it.
//! A fast link has a queue too during a bulk transfer, and then its rate shows that it is fast.
//!
//! An idle link shows nothing. So the link stays weak, also across a suspension, until a burst or a transfer has been fast.

use std::{collections::VecDeque, time::Duration};

use iroh::EndpointId;

use crate::{
    base::{
        congestion::{Congestion, Delays, JITTER, LONG_QUEUE, LONGEST_PATH, LinkState, SLOW_BYTES_PER_SECOND},
        silence::is_progress,
        time::Instant,
    },
    peers::timers,
};

/// So many polls in a row have to measure the queue anew. A radio that stalls for a moment gives one long round trip on each path.
const SIGNS: u32 = 3;
/// The link has recovered if it carries so many times the rate of a slow link. A rate near that limit then changes no verdict.
const RECOVERY_FACTOR: u64 = 2;
/// Peers that one poll probes.
const MAX_PROBES: usize = 8;

/// What one poll has read of a peer.
#[derive(Debug, Clone, Copy)]
pub(in crate::peers) struct Sample {
    pub(in crate::peers) peer: EndpointId,
    pub(in crate::peers) delays: Delays,
    /// The bytes since the last poll.
    pub(in crate::peers) received: u64,
    pub(in crate::peers) sent: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::peers) struct Finding {
    /// The link is weak and has a queue. This is repeated each second.
    pub(in crate::peers) is_congested: bool,
    /// The link was weak, and is no longer.
    pub(in crate::peers) has_recovered: bool,
    /// The link is weak and quiet, and should be tested.
    pub(in crate::peers) needs_test: bool,
    /// The peers whose round trips are too old to decide.
    pub(in crate::peers) probes: Vec<EndpointId>,
}

#[derive(Debug, Default)]
pub(super) struct Judge {
    weakness: Option<Weakness>,
    /// Whether the weakness has ended since the last poll.
    has_recovered: bool,
    /// The polls in a row that have shown a queue on all paths.
    signs: u32,
    /// When a poll last showed a queue that may be on this link, and how long that queue was.
    queue: Option<(Instant, Duration)>,
    /// The peer and the time of a first handshake that has counted as a queue.
    slow_handshake: Option<(EndpointId, Instant)>,
    /// The bytes that the recent polls have counted: received and sent.
    traffic: VecDeque<(Instant, u64, u64)>,
    connected_at: Option<Instant>,
    /// When the first connection was made after the last queue had ended.
    trial_at: Option<Instant>,
    overloaded_at: Option<Instant>,
    /// When the last burst began, and when one was last fast.
    burst_at: Option<Instant>,
    fast_at: Option<Instant>,
}

#[derive(Debug)]
struct Weakness {
    reported_at: Option<Instant>,
    /// The tests so far, and when the last one began or else the link became weak.
    tests: u32,
    tested_at: Instant,
}

impl Judge {
    pub(super) fn is_weak(&self) -> bool {
        self.weakness.is_some()
    }

    pub(super) fn state(&self, now: Instant) -> LinkState {
        let is_only_handshake = self.slow_handshake.map(|(_, at)| at) == self.queued_at();
        LinkState {
            is_weak: self.is_weak(),
            is_fast: self.fast_at.is_some_and(|at| now < at + timers::FAST_LINK_MEMORY),
            is_full: self.is_full(now),
            is_congested: self.is_weak() || (self.has_had_queue(now) && !is_only_handshake),
        }
    }

    pub(super) fn queued_at(&self) -> Option<Instant> {
        self.queue.map(|(at, _)| at)
    }

    /// How long packets wait on the link at present.
    pub(super) fn queue(&self, now: Instant) -> Duration {
        self.queue.filter(|_| self.is_full(now)).map_or(Duration::ZERO, |(_, queue)| queue)
    }

    /// Whether handshakes take turns. One queue is reason enough: by the time of a verdict, a crowd of handshakes would have filled the
    /// link. A later connection that causes no queue shows that there is room for them.
    pub(super) fn is_tight(&self, now: Instant) -> bool {
        let shows_room = |at: Instant| self.follows_queue(at) && now >= at + timers::LINK_QUIET_TIME;
        self.is_weak() || (self.has_had_queue(now) && !self.trial_at.is_some_and(shows_room))
    }

    fn follows_queue(&self, at: Instant) -> bool {
        self.queued_at().is_some_and(|queued_at| at > queued_at + timers::LINK_QUIET_TIME)
    }

    fn has_had_queue(&self, now: Instant) -> bool {
        self.queued_at().is_some_and(|at| now < at + timers::QUEUE_MEMORY)
    }

    /// When a poll of the last seconds has last counted more than a trickle of bytes.
    pub(super) fn moved_at(&self) -> Option<Instant> {
        let transfers = self.traffic.iter().filter(|(_, received, sent)| is_progress(0, *received.max(sent)));
        transfers.map(|(at, ..)| *at).max()
    }

    /// An overloaded processor makes all round trips long too.
    fn is_overloaded(&self, now: Instant) -> bool {
        self.overloaded_at.is_some_and(|at| now < at + timers::RATE_WINDOW)
    }

    fn is_full(&self, now: Instant) -> bool {
        self.queued_at().is_some_and(|at| now < at + timers::LINK_QUIET_TIME)
    }

    pub(super) fn note_connection(&mut self, now: Instant) {
        self.connected_at = Some(now);
        // If each connection began a new trial, a fast keeper would admit a crowd one by one.
        if !self.trial_at.is_some_and(|at| self.follows_queue(at)) {
            self.trial_at = Some(now);
        }
    }

    /// Returns whether the link may be weak. A handshake's two full packets take 300 ms at 8 kB/s, but distance can cost as much. Waiting
    /// for better evidence would let the next handshakes begin, so the link counts as full until the next round trips tell.
    pub(super) fn note_first_handshake(&mut self, now: Instant, peer: EndpointId, round_trip: Duration) -> bool {
        let is_suspicious = round_trip > LONG_QUEUE && !self.is_overloaded(now) && !self.state(now).is_fast;
        if is_suspicious {
            self.queue = Some((now, round_trip));
            self.slow_handshake = (!self.is_weak()).then_some((peer, now));
        }
        is_suspicious
    }

    /// On a weak link, a round trip depends on the size of its packets and on the queue. If those after a slow handshake take just as long
    /// as that one, the peer is only far away.
    pub(super) fn note_round_trips(&mut self, now: Instant, peer: EndpointId, delays: &Delays) {
        let Some((began, first)) = self.queue.filter(|(at, _)| self.slow_handshake == Some((peer, *at))) else {
            return;
        };
        let is_new = delays.age + first / 2 < now - began;
        if is_new && first < delays.least + JITTER / 2 && delays.congestion() == Congestion::Clear {
            self.forget_weakness();
        }
    }

    /// The other end of a slow path has shown that its own link is fast, so the queue was on this link. Returns whether the link is weak.
    pub(super) fn note_fast_neighbor(&mut self, now: Instant) -> bool {
        if self.is_tight(now) {
            self.become_weak(now);
        }
        self.is_weak()
    }

    fn become_weak(&mut self, now: Instant) {
        self.weakness.get_or_insert(Weakness { reported_at: None, tests: 0, tested_at: now });
        self.fast_at = None;
        self.has_recovered = false;
    }

    pub(super) fn observe(&mut self, now: Instant, samples: &[Sample], is_late: bool) -> Finding {
        let rate = self.add_traffic(now, samples);
        if rate >= RECOVERY_FACTOR * SLOW_BYTES_PER_SECOND {
            self.forget_weakness();
        }
        for sample in samples {
            self.note_round_trips(now, sample.peer, &sample.delays);
        }
        if is_late {
            self.overloaded_at = Some(now);
        }

        let is_moving = self.moved_at().is_some();
        let queued: Vec<&Sample> = samples.iter().filter(|it| has_queue(it, is_moving)).collect();
        let refuting: Vec<&Sample> = samples.iter().filter(|it| delay(it) <= LONG_QUEUE).collect();
        let is_suspicious = !queued.is_empty() && rate < SLOW_BYTES_PER_SECOND;

        if self.is_overloaded(now) && !self.is_weak() {
            self.queue = None;
        } else if is_suspicious && refuting.is_empty() {
            let longest_queue = queued.iter().filter_map(|it| it.delays.queue()).max();
            let least_delay = samples.iter().map(delay).min();
            self.queue = longest_queue.min(least_delay).map(|queue| (now, queue));
        }
        if is_suspicious && refuting.is_empty() && queued.len() > 1 && !self.is_overloaded(now) {
            let is_new = queued.iter().any(|it| it.delays.age <= timers::DETECTOR_POLL_INTERVAL);
            self.signs += u32::from(is_new);
        } else {
            self.signs = 0;
        }
        if self.signs >= SIGNS {
            self.become_weak(now);
        }

        let needs_witnesses = is_suspicious && (queued.len() > 1 || self.is_weak());
        // A path that is silent measures no queue, but a burst would only wait behind its unanswered packets.
        let can_test = samples.iter().any(|it| it.delays.congestion() != Congestion::Congested);
        Finding {
            is_congested: self.take_report(now),
            has_recovered: std::mem::take(&mut self.has_recovered),
            needs_test: can_test && self.take_test(now),
            probes: self.probes(samples, &refuting, needs_witnesses),
        }
    }

    /// Returns the bytes a second in the busier direction.
    fn add_traffic(&mut self, now: Instant, samples: &[Sample]) -> u64 {
        let received = samples.iter().map(|it| it.received).sum();
        let sent = samples.iter().map(|it| it.sent).sum();
        self.traffic.retain(|(at, ..)| now < *at + timers::RATE_WINDOW);
        self.traffic.push_back((now, received, sent));

        let received: u64 = self.traffic.iter().map(|(_, received, _)| received).sum();
        let sent: u64 = self.traffic.iter().map(|(.., sent)| sent).sum();
        received.max(sent) / timers::RATE_WINDOW.as_secs()
    }

    /// A path on which this node only receives or is idle measures no round trip.
    fn probes(&self, samples: &[Sample], refuting: &[&Sample], needs_witnesses: bool) -> Vec<EndpointId> {
        let is_old = |it: &Sample| it.delays.age > timers::PROBE_INTERVAL / 2 && it.delays.unanswered.is_zero();
        let mut peers = Vec::new();
        if needs_witnesses && refuting.iter().all(|it| is_old(it)) {
            peers.extend(refuting.iter().map(|it| it.peer));
        }
        if self.is_weak() {
            let is_downloading = |it: &&Sample| is_progress(0, it.received) && is_old(it);
            peers.extend(samples.iter().filter(is_downloading).map(|it| it.peer));
        }
        peers.truncate(MAX_PROBES);
        peers
    }

    fn take_report(&mut self, now: Instant) -> bool {
        let has_queue = self.queued_at() == Some(now);
        let Some(weakness) = self.weakness.as_mut().filter(|_| has_queue) else { return false };
        let is_due = weakness.reported_at.is_none_or(|at| now >= at + timers::PROBE_INTERVAL);
        if is_due {
            weakness.reported_at = Some(now);
        }
        is_due
    }

    pub(super) fn test_due_at(&self) -> Option<Instant> {
        let weakness = self.weakness.as_ref()?;
        // A new connection fills a weak link by itself. If it has not, the node has probably moved to a better network.
        let is_promising = self.connected_at > Some(weakness.tested_at) && self.connected_at > self.queued_at();
        let pause = if is_promising { Duration::ZERO } else { timers::LINK_TEST_BACKOFF.delay(weakness.tests) };
        let quiet_at = self.queued_at().map(|at| at + timers::LINK_QUIET_TIME);
        // A short `sync` needs all of the link.
        let settled_at = self.connected_at.map(|at| at + timers::BURST_INTERVAL);
        Some(weakness.tested_at + pause).max(quiet_at).max(settled_at)
    }

    fn take_test(&mut self, now: Instant) -> bool {
        let is_due = self.test_due_at().is_some_and(|at| at <= now);
        if let Some(weakness) = self.weakness.as_mut().filter(|_| is_due) {
            weakness.tests += 1;
            weakness.tested_at = now;
        }
        is_due
    }

    /// A result is renewed shortly before it expires.
    pub(super) fn begin_burst(&mut self, now: Instant) -> bool {
        let is_known = self.state(now + 2 * timers::BURST_INTERVAL).is_fast;
        let is_too_soon = self.burst_at.is_some_and(|at| now < at + timers::BURST_INTERVAL);
        if is_known || is_too_soon {
            return false;
        }
        self.burst_at = Some(now);
        true
    }

    pub(super) fn note_fast(&mut self, now: Instant) {
        self.fast_at = Some(now);
        self.forget_weakness();
    }

    pub(super) fn forget_weakness(&mut self) {
        self.has_recovered |= self.weakness.take().is_some();
        self.queue = None;
        self.signs = 0;
    }
}

/// No queue on this node's link is longer than this.
fn delay(sample: &Sample) -> Duration {
    sample.delays.latest.max(sample.delays.unanswered)
}

/// The round trips of a long path vary more, so its queue has to be longer. While bytes are moving, a round trip beyond any distance is a
/// queue too. On an idle link, it would never end, and the link would seem full for good.
fn has_queue(sample: &Sample, is_moving: bool) -> bool {
    let least = sample.delays.least;
    let variation = if is_moving { (2 * least).min(LONGEST_PATH.saturating_sub(least)) } else { 2 * least };
    sample.delays.queue() > Some(LONG_QUEUE.max(variation))
}
