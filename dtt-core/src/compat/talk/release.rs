//! Releases messages and gaps in order, and keeps what waits within its limit.

use std::collections::VecDeque;

use super::{
    Action, Consult, Talk, Voice,
    stream::{MAX_HOLES, Out},
};
use crate::base::now::Now;

impl<M> Talk<M> {
    /// Gives out what has its turn, and keeps what waits within its limits.
    pub(super) fn release(&mut self, now: Now, voice: &Voice) {
        self.release_author(now, voice, false);
        while self.waiting > self.max_waiting {
            // Whoever has the most waiting gives something up, not whoever speaks now.
            let waiting = |voice: &Voice| self.authors.peek(voice).map_or(0, |stream| stream.bytes);
            let Some(most) = self.restless.iter().copied().max_by_key(waiting) else { break };
            // With a log, the members' logs have it again when its turn has come.
            if self.settled.is_none() || !self.drop_last(now, &most) {
                let first = self.restless.range(Voice { session: 0, signed: false, ..most }..=most).next();
                let first = first.copied().filter(|_| self.follows_restless(&most)).unwrap_or(most);
                self.release_author(now, &first, true);
            }
        }
    }

    fn drop_last(&mut self, now: Now, voice: &Voice) -> bool {
        let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut()) else { return false };
        let before = stream.bytes;
        let is_dropped = stream.drop_last(self.repair.new_hole(now.mono, voice.author));
        self.waiting = self.waiting + stream.bytes - before;
        self.repair.look_at(now.mono, stream);
        is_dropped
    }

    fn release_author(&mut self, now: Now, voice: &Voice, gives_up: bool) {
        self.release_one(now, voice, gives_up);
        self.restless_after(voice).iter().for_each(|later| self.release_one(now, later, false));
    }

    fn release_one(&mut self, now: Now, voice: &Voice, gives_up: bool) {
        let has_turn = gives_up || !self.follows_restless(voice);
        let is_late = self.authors.others(voice).any(|(session, stream)| session > voice.session && stream.has_begun);
        let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut()) else { return };
        stream.opening.take_if(|until| *until <= now.mono);
        if let Some(end) = stream.consult() {
            let wait = stream.author_until.saturating_sub(now.mono);
            self.outputs.push_back(Action::Consult(Consult { voice: *voice, end, from: voice.author, wait }));
        }
        let before = stream.bytes;
        let mut out = tell(&mut self.outputs, &mut self.missed, *voice, stream.live_from, is_late);
        if gives_up {
            stream.give_up_first();
        }
        if has_turn {
            stream.release(self.in_order, &mut out);
        }
        while stream.holes.len() > MAX_HOLES {
            stream.give_up_first();
            stream.release(self.in_order, &mut out);
        }
        self.waiting = self.waiting + stream.bytes - before;
        if stream.is_at_rest() {
            self.restless.remove(voice);
        } else {
            self.restless.insert(*voice);
            self.repair.look_at(now.mono, stream);
        }
    }
}

/// Hands on what a stream gives out.
pub(super) fn tell<M>(
    outputs: &mut VecDeque<Action<M>>,
    missed: &mut u64,
    voice: Voice,
    live_from: u64,
    is_late: bool,
) -> impl FnMut(Out<M>) {
    move |out| match out {
        Out::Message(number, message) => {
            outputs.push_back(Action::Deliver { message, is_live: number >= live_from, is_late })
        }
        Out::Missed { first, count } => {
            *missed = missed.saturating_add(count);
            outputs.push_back(Action::Gap { voice, first, end: first + count, live_from });
        }
    }
}
