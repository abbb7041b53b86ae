//! Finds out where a session begins for this node, if it was met in its middle and no greeting or history has said so.
//!
//! Only the author can tell: its cache has its messages in order, with the times at which it published them. Any other member's
//! answer shows just what that member has got. So the author is asked until it answers, and neighbors in between, since it may be gone.
//! The session is held back for `delivery.gap_wait`, like any gap. What turns up later is reported as missed.

use std::{iter, time::Duration};

use super::{Talk, Voice};
use crate::{
    base::{ids::PeerId, now::Now},
    compat::talk::timers,
};

/// The backoff is this part of the time since the first question.
const BACKOFF_DIVISOR: u32 = 4;

#[derive(Debug)]
pub(super) struct StartQuery {
    since: Duration,
    /// The member that was asked last.
    asked: PeerId,
    state: State,
}

#[derive(Debug)]
enum State {
    /// So many answers of that member are still to come. A failed question ends like an empty answer, so only messages from the author
    /// in the last one confirm the start.
    Asked {
        answers: u32,
        is_confirmed: bool,
    },
    RetryAt(Duration),
}

impl StartQuery {
    fn back_off(&mut self, now: Duration) -> Duration {
        let at = now + timers::SESSION_START_RETRY.max(now.saturating_sub(self.since) / BACKOFF_DIVISOR);
        self.state = State::RetryAt(at);
        at
    }
}

impl<M> Talk<M> {
    /// `from` has delivered the first message that came of this session.
    pub(super) fn begin_start_query(&mut self, now: Now, from: PeerId, voice: Voice) {
        let asked = if self.repair.has_neighbor(&voice.author) { voice.author } else { from };
        self.send_start_query(now, voice, StartQuery { since: now.mono, asked, state: State::RetryAt(now.mono) });
    }

    fn send_start_query(&mut self, now: Now, voice: Voice, mut query: StartQuery) {
        if self.repair.may_open(now.mono, query.asked) {
            self.ask(query.asked, self.everything_with(now, iter::empty(), Some(&voice)));
            query.state = State::Asked { answers: self.repair.open_questions(&query.asked), is_confirmed: false };
        } else {
            self.repair.wake_at(now.mono, query.back_off(now.mono));
        }
        self.start_queries.insert(voice, query);
    }

    /// A member's greeting or history shows where a session stood when this node joined, so its author need not be asked.
    pub(super) fn set_start(&mut self, now: Now, peer: PeerId, voice: &Voice, first: u64) {
        let stream = self.authors.get(voice).and_then(|session| session.stream.as_mut());
        if stream.is_some_and(|stream| stream.begins_with(first, self.repair.new_hole(now.mono, peer))) {
            self.start_queries.remove(voice);
            self.release(now, voice);
        }
    }

    /// A message came as an answer. Returns whether it is from its author, who was asked for the start.
    pub(super) fn answers_start_query(&mut self, voice: &Voice, from: PeerId) -> bool {
        match self.start_queries.get_mut(voice).filter(|query| query.asked == from && from == voice.author) {
            Some(StartQuery { state: State::Asked { is_confirmed, .. }, .. }) => {
                *is_confirmed = true;
                true
            }
            _ => false,
        }
    }

    /// An answer of this member has ended.
    pub(super) fn start_answered(&mut self, now: Now, peer: PeerId) {
        let mut confirmed = Vec::new();
        for (voice, query) in self.start_queries.iter_mut().filter(|(_, query)| query.asked == peer) {
            match query.state {
                State::Asked { answers: answers @ 2.., .. } => {
                    query.state = State::Asked { answers: answers - 1, is_confirmed: false }
                }
                State::Asked { is_confirmed: true, .. } => confirmed.push(*voice),
                State::Asked { .. } => self.repair.wake_at(now.mono, query.back_off(now.mono)),
                State::RetryAt(_) => {}
            }
        }
        for voice in confirmed {
            self.start_queries.remove(&voice);
            if let Some(stream) = self.authors.get(&voice).and_then(|session| session.stream.as_mut()) {
                stream.opening = None;
                self.release(now, &voice);
            }
        }
    }

    /// The questions from before a pause get no answer.
    pub(super) fn repeat_start_queries(&mut self, now: Now) {
        for query in self.start_queries.values_mut() {
            query.state = State::RetryAt(now.mono);
            self.repair.wake_at(now.mono, now.mono);
        }
    }

    /// Repeats the questions that are due, until the messages would have left their author's cache.
    pub(super) fn retry_start_queries(&mut self, now: Now) {
        for (voice, mut query) in std::mem::take(&mut self.start_queries) {
            let is_open = self.authors.peek(&voice).is_some_and(|stream| stream.first > 0);
            if !is_open || now.mono.saturating_sub(query.since) > self.cache.age().max(self.repair.gap_wait()) {
                continue;
            }
            match query.state {
                State::RetryAt(at) if at <= now.mono => {
                    let tries_neighbor = query.asked == voice.author && !self.repair.has_neighbor(&voice.author);
                    let neighbor = tries_neighbor.then(|| self.repair.another_neighbor(&[])).flatten();
                    query.asked = neighbor.unwrap_or(voice.author);
                    self.send_start_query(now, voice, query);
                    continue;
                }
                State::RetryAt(at) => self.repair.wake_at(now.mono, at),
                State::Asked { .. } => {}
            }
            self.start_queries.insert(voice, query);
        }
    }
}
