//! Releases messages and gaps in order, and keeps what waits within its limit.

use std::collections::VecDeque;

use super::{
    Output, Talk, Voice,
    stream::{MAX_HOLES, Out},
};
use crate::base::now::Now;

impl<M> Talk<M> {
    /// Gives out what has its turn, and keeps what waits within its limits.
    pub(super) fn release(&mut self, now: Now, voice: &Voice) {
        self.release_one(now, voice, false);
        while self.waiting > self.max_waiting {
            // Whoever has the most waiting gives something up, not whoever speaks now.
            let waiting = |voice: &Voice| self.authors.peek(voice).map_or(0, |stream| stream.bytes);
            let Some(most) = self.restless.iter().copied().max_by_key(waiting) else { break };
            self.release_one(now, &most, true);
        }
    }

    fn release_one(&mut self, now: Now, voice: &Voice, gives_up: bool) {
        let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut()) else { return };
        stream.opening.take_if(|until| *until <= now.mono);
        let before = stream.bytes;
        let mut out = tell(&mut self.outputs, &mut self.missed, *voice);
        if gives_up {
            stream.give_up_first();
        }
        stream.release(self.in_order, &mut out);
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
pub(super) fn tell<M>(outputs: &mut VecDeque<Output<M>>, missed: &mut u64, voice: Voice) -> impl FnMut(Out<M>) {
    move |out| match out {
        Out::Message(message) => outputs.push_back(Output::Message(message)),
        Out::Missed { first, count } => {
            *missed = missed.saturating_add(count);
            outputs.push_back(Output::Missed { author: voice.author, first, count });
        }
    }
}
