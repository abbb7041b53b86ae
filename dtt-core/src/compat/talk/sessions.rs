//! Order across an author's sessions, and messages that come from other members' logs.
//!
//! A message does not say which session came before its own. So the first message of a session waits until somebody who knows has sent
//! the earlier ones: a member whose log has that session, or the author. Logs are read in each author's order.
//!
//! A log would get later what it has given up, out of order. So a node with a log waits for the log of an author that is out of reach.

use std::{fmt::Debug, time::Duration};

use super::{Age, Heard, Talk, Voice};
use crate::{
    base::{ids::PeerId, now::Now},
    compat::talk::timers,
};

#[cfg(feature = "net")]
use std::{panic::AssertUnwindSafe, sync::Arc};

#[cfg(feature = "net")]
use super::{Consult, io::Body};

/// The index of a log on disk. It outlasts the sessions that are remembered here.
pub(crate) trait Settled: Debug + Send + Sync {
    /// The number after the last one of a session that was stored, or reported as a gap.
    fn next(&self, voice: &Voice) -> u64;

    /// Whether the log has got what the swarm had when this node joined.
    fn is_caught_up(&self) -> bool;
}

/// The last message that came from another member's log.
#[derive(Debug, Clone, Copy)]
#[cfg_attr(not(feature = "net"), allow(dead_code))]
pub(super) struct Backlog {
    voice: Voice,
    number: u64,
    until: Duration,
}

impl<M> Talk<M> {
    /// While another member's log is read, nobody else is asked: they would send the same.
    pub(super) fn backlog_until(&self, now: Now) -> Option<Duration> {
        self.backlog.map(|backlog| backlog.until).filter(|until| *until > now.mono)
    }

    /// Whether an earlier session of the author still has something to give out.
    pub(super) fn follows_restless(&self, voice: &Voice) -> bool {
        let mut earlier = self.restless.range(Voice { session: 0, signed: false, ..*voice }..*voice);
        self.orders_sessions && self.in_order && earlier.any(|other| other.signed == voice.signed)
    }

    /// How long a message makes its author's log worth waiting for. An old one from a cache does not show that the author is around.
    pub(super) fn author_wait(&self, now: Now, heard: &Heard, age: Age) -> Duration {
        match age {
            _ if self.settled.is_none() || !self.in_order => Duration::ZERO,
            Age::Fresh | Age::Old => self.repair.author_wait(),
            _ => self.repair.author_wait().saturating_sub(super::since(now, heard.sent_ms)),
        }
    }

    /// The author's later sessions that wait.
    pub(super) fn restless_after(&self, voice: &Voice) -> Vec<Voice> {
        let later = self.restless.range(voice..).take_while(|other| other.author == voice.author);
        later.filter(|other| *other != voice && self.orders_sessions).copied().collect()
    }
}

#[cfg(feature = "net")]
impl<M> Talk<M> {
    /// Keeps the order across sessions: see [`Consult`]. With a log, all of every session is wanted.
    pub(crate) fn with_sessions(mut self, log: Option<Arc<dyn Settled>>) -> Self {
        (self.orders_sessions, self.settled) = (true, log.map(AssertUnwindSafe));
        self
    }

    /// Nobody has more of the author's sessions before this one.
    fn open_session(&mut self, now: Now, voice: &Voice) {
        if let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut())
            && std::mem::take(&mut stream.awaits_predecessors)
        {
            self.release(now, voice);
        }
    }

    /// Whether something still waits for this.
    pub(crate) fn awaits(&self, consult: &Consult) -> bool {
        self.authors.peek(&consult.voice).is_some_and(|stream| stream.awaits_author(consult.end))
    }

    /// The author's log has brought what it has, or cannot be had.
    pub(crate) fn consulted(&mut self, now: Now, Consult { voice, end, .. }: &Consult) {
        if let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut()) {
            stream.awaits_predecessors = false;
            stream.confirm(*end);
            self.release(now, voice);
        }
    }

    /// No member has the payload of a message.
    pub(crate) fn fetch_failed(&mut self, now: Now, voice: &Voice, number: u64) {
        let stream = self.authors.get(voice).and_then(|session| session.stream.as_mut());
        let Some(stream) = stream.filter(|stream| stream.expects_payload(number)) else {
            return self.fetched(now, voice, number, None);
        };
        let before = stream.bytes;
        stream.fail_payload(number, now.mono, self.repair.new_hole(now.mono, voice.author));
        self.waiting = self.waiting + stream.bytes - before;
        self.release(now, voice);
    }

    /// A message from another member's log, with the size of its content. `None` if that is too large. Returns whether it is new.
    pub(crate) fn hear_stored(&mut self, now: Now, from: PeerId, heard: Heard, message: Option<(M, usize)>) -> bool {
        let (voice, number) = (heard.voice, heard.number);
        if self.is_own(&voice) || number == u64::MAX {
            return false;
        }
        let waiting = self.restless.range(Voice { session: 0, signed: false, ..voice }..=voice).copied();
        waiting.collect::<Vec<_>>().iter().for_each(|earlier| self.open_session(now, earlier));
        let is_new = if self.authors.peek(&voice).is_some_and(|stream| stream.expects_payload(number)) {
            self.fetched(now, &voice, number, message);
            true
        } else {
            let body = message.map_or(Body::Lost, |(message, size)| Body::Fetched(message, size));
            let first = self.expected_first(&heard);
            self.take(now, from, heard, body, first, Age::Stored)
        };
        if is_new {
            self.backlog = Some(Backlog { voice, number, until: now.mono + timers::BACKLOG_WAIT });
        }
        is_new
    }

    /// The log was read to its end. What is still missing is asked for.
    pub(crate) fn end_backlog(&mut self, now: Now) {
        if self.backlog.take().is_some() {
            self.repair.postpone(now.mono);
        }
    }

    /// Whether the next message of a log can be taken. It would wait for the history, or behind a gap that this log does not fill.
    pub(crate) fn takes_stored(&self) -> bool {
        let is_full = |Backlog { voice, number, .. }: Backlog| {
            let is_blocked =
                self.authors.peek(&voice).is_some_and(|stream| stream.bytes > 0 && stream.is_waiting(number));
            is_blocked && self.waiting > self.max_waiting / 4
        };
        !self.history.is_awaited() && !self.backlog.is_some_and(is_full)
    }

    /// Whether something still waits that came before this moment.
    pub(crate) fn waits_for(&self, marks: &[(Voice, u64)]) -> bool {
        let waits = |(voice, last): &(Voice, u64)| self.authors.peek(voice).is_some_and(|it| it.waits_up_to(*last));
        self.history.is_awaited() || marks.iter().any(waits)
    }

    /// The last number of each session that waits now, for [`Talk::waits_for`].
    pub(crate) fn marks(&self) -> Vec<(Voice, u64)> {
        self.restless
            .iter()
            .filter_map(|voice| Some((*voice, self.authors.peek(voice)?.next.checked_sub(1)?)))
            .collect()
    }

    /// The members with a log, who are asked before a gap is given up.
    pub(crate) fn set_keepers(&mut self, keepers: Vec<PeerId>) {
        self.repair.keepers = keepers;
    }
}
