//! This node's own link to the network, which all its connections share. "A weak member" in `spec/connectivity.md` states the rules.
//!
//! A new connection costs about 20 kB in each direction, which takes seconds on a weak link. Meanwhile other packets are late, lateness
//! makes nodes dial, and those dials make the packets later still. So [`judge`] finds out whether the link is weak, and on a weak link all
//! handshakes take [`turns`].

mod judge;
#[cfg(test)]
mod tests;
mod turns;

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use iroh::EndpointId;
use tokio::sync::Notify;

pub(super) use self::judge::{Finding, Sample};
use self::{judge::Judge, turns::Turns};
use super::timers;
use crate::base::{
    congestion::{Delays, LONG_QUEUE, LinkState},
    connection::Connection,
    sync::Unpoisoned,
    time::{Instant, sleep},
};

/// A handshake takes two round trips, and each of them may pass a queue in both directions.
const QUEUES_PER_HANDSHAKE: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct OwnLink {
    state: Mutex<State>,
    /// The dials that wait for a turn hold this lock one after the other, so none of them starves.
    waiting: tokio::sync::Mutex<()>,
    crowded: Notify,
}

#[derive(Debug, Default)]
struct State {
    judge: Judge,
    turns: Turns,
}

/// Tells the turns how a `sync` has ended. One that is canceled has been cut short too.
pub(crate) struct RunningSync<'a> {
    own_link: &'a OwnLink,
    has_timed_out: bool,
}

impl RunningSync<'_> {
    pub(crate) fn end(mut self, has_timed_out: bool) {
        self.has_timed_out = has_timed_out;
    }
}

impl Drop for RunningSync<'_> {
    fn drop(&mut self) {
        let state = &mut *self.own_link.lock();
        let is_transferring = state.judge.moved_at().is_some_and(|at| at.elapsed() < timers::LINK_QUIET_TIME);
        state.turns.end_sync(self.has_timed_out, is_transferring);
    }
}

impl OwnLink {
    pub(crate) fn state(&self) -> LinkState {
        let state = self.lock();
        LinkState { is_weak: state.counts_as_weak(), ..state.judge.state(Instant::now()) }
    }

    pub(crate) fn is_weak(&self) -> bool {
        self.lock().judge.is_weak()
    }

    /// When a poll last showed a queue that may be on this link.
    pub(super) fn queued_at(&self) -> Option<Instant> {
        self.lock().judge.queued_at()
    }

    /// Whether handshakes take turns at present.
    pub(crate) fn is_tight(&self) -> bool {
        self.lock().is_tight()
    }

    /// Whether a connection is slow, and this node's link may be the cause. Only the peer can rule out that its own link is.
    pub(crate) fn may_slow_down(&self, connection: &Connection) -> bool {
        self.is_tight() && connection.round_trip() > Some(LONG_QUEUE)
    }

    /// That peer has shown that its link is fast. Returns whether this node's link is weak.
    pub(crate) fn note_fast_neighbor(&self) -> bool {
        self.lock().judge.note_fast_neighbor(Instant::now())
    }

    /// How long a handshake may take that would get `limit` on an empty link.
    pub(crate) fn patience(&self, limit: Duration) -> Duration {
        self.lock().patience(limit)
    }

    /// Waits until a peer may be dialed. A caller with a timeout calls this first, so that the wait does not count as the peer's silence.
    pub(crate) async fn turn(&self, peer: EndpointId, addresses: impl Fn() -> u32) {
        if self.lock().admits(peer) {
            return;
        }

        let own_turn = async {
            let _first = self.waiting.lock().await;
            let addresses = addresses();
            while !self.lock().try_dial(peer, addresses) {
                sleep(timers::TURN_POLL_INTERVAL).await;
            }
        };
        // Another caller may get the turn for the same peer, or the link may recover.
        let shared_turn = async {
            while !self.lock().admits(peer) {
                sleep(timers::TURN_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = own_turn => {}
            () = shared_turn => {}
        }
    }

    /// Like [`OwnLink::turn`], for a program's request. It passes the dials that wait, and waits only as long as a peer's dial would.
    pub(crate) async fn urgent_turn(&self, peer: EndpointId) {
        while !self.try_urgent_turn(Some(peer)) {
            sleep(timers::TURN_POLL_INTERVAL).await;
        }
    }

    /// Whether a handshake may begin now for which somebody else waits. The peer of an incoming one is not known yet.
    pub(crate) fn try_urgent_turn(&self, peer: Option<EndpointId>) -> bool {
        let state = &mut *self.lock();
        let is_admitted = !state.is_tight() || peer.is_some_and(|peer| state.turns.is_of(peer));
        let busy_at = state.busy_at();
        is_admitted || state.turns.try_urgent(Instant::now(), peer, busy_at)
    }

    /// A node without a connection knows nothing about its link, and dials many peers at once. The first answer is the first evidence.
    pub(super) fn note_first_handshake(&self, peer: EndpointId, round_trip: Duration) {
        let state = &mut *self.lock();
        if state.judge.note_first_handshake(Instant::now(), peer, round_trip) && state.is_tight() {
            self.crowded.notify_waiters();
        }
    }

    pub(crate) fn note_round_trips(&self, peer: EndpointId, delays: &Delays) {
        self.lock().judge.note_round_trips(Instant::now(), peer, delays);
    }

    /// Waits until the handshakes that are under way have to stop, and wait for their turns.
    pub(super) async fn crowded(&self) {
        self.crowded.notified().await;
    }

    pub(super) fn note_connection(&self) {
        let state = &mut *self.lock();
        state.turns.note_connection(Instant::now());
        state.judge.note_connection(Instant::now());
    }

    pub(super) fn note_busiest(&self, peer: EndpointId) {
        self.lock().turns.busiest = Some(peer);
    }

    pub(crate) fn begin_sync(&self) -> RunningSync<'_> {
        self.lock().turns.begin_sync();
        RunningSync { own_link: self, has_timed_out: true }
    }

    /// The node is about to listen again after a suspension.
    pub(crate) fn note_resumption(&self) {
        self.lock().turns.note_resumption(Instant::now());
    }

    /// Takes in one poll of the connections. `is_late` says that the processor is overloaded.
    pub(super) fn observe(&self, samples: &[Sample], is_late: bool) -> Finding {
        let state = &mut *self.lock();
        let was_tight = state.is_tight();
        let finding = state.judge.observe(Instant::now(), samples, is_late);
        if state.is_tight() && !was_tight {
            self.crowded.notify_waiters();
        }
        finding
    }

    /// When a weak link is tested next, even if no topic sends anything.
    pub(super) fn test_due_at(&self) -> Option<Instant> {
        self.lock().judge.test_due_at()
    }

    /// Whether a burst is worth its bytes now. If so, the caller sends one.
    pub(super) fn begin_burst(&self) -> bool {
        self.lock().judge.begin_burst(Instant::now())
    }

    /// A burst has shown that the link is fast.
    pub(super) fn note_fast(&self) {
        self.lock().judge.note_fast(Instant::now());
    }

    /// No topic can test the link, so only new evidence makes it weak again.
    pub(crate) fn forget_weakness(&self) {
        self.lock().judge.forget_weakness();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}

impl State {
    fn is_tight(&self) -> bool {
        self.turns.are_forced() || (self.judge.is_tight(Instant::now()) && !self.turns.are_waived(Instant::now()))
    }

    fn counts_as_weak(&self) -> bool {
        self.judge.is_weak() || self.turns.are_forced()
    }

    /// When the link last had no room for a handshake. A transfer needs a weak link before its queue shows.
    fn busy_at(&self) -> Option<Instant> {
        self.judge.queued_at().max(self.judge.moved_at().filter(|_| self.counts_as_weak()))
    }

    fn admits(&self, peer: EndpointId) -> bool {
        !self.is_tight() || self.turns.is_of(peer)
    }

    fn patience(&self, limit: Duration) -> Duration {
        let queue = if self.judge.is_weak() { self.judge.queue(Instant::now()) } else { Duration::ZERO };
        timers::DIAL_TIMEOUT.min(limit + queue * QUEUES_PER_HANDSHAKE)
    }

    fn try_dial(&mut self, peer: EndpointId, addresses: u32) -> bool {
        let silence = self.patience(timers::SILENT_DIAL_TURN);
        self.admits(peer) || self.turns.try_dial(Instant::now(), (peer, addresses), self.busy_at(), silence)
    }
}
