//! With which message a session begins for this node.

use super::{Heard, Talk, Voice, stream::Stream};
use crate::base::now::Now;

impl<M> Talk<M> {
    /// The stream of a session whose first message has come.
    pub(super) fn new_stream(&self, now: Now, heard: &Heard, first: Option<u64>) -> Stream<M> {
        let voice = &heard.voice;
        let live_first = first.unwrap_or(heard.number);
        let opening = first.is_none().then(|| now.mono.saturating_add(self.repair.gap_wait()));
        let mut stream = Stream::new(live_first, opening);
        stream.begins_at_join =
            self.repair.is_newcomer(now.mono) || self.repair.told_first(voice, heard.number).is_some();
        stream
    }

    /// Whether all of a session is for this node. Programs that start together first meet in pairs, and each pair greets.
    pub(super) fn is_whole(&self, voice: &Voice) -> bool {
        self.whole_from.is_some_and(|from| voice.session >= from) && !self.authors.may_have_forgotten(voice)
    }

    /// The number with which an unknown session begins for this node. `None` if nobody can tell.
    pub(super) fn expected_first(&self, Heard { voice, number, .. }: &Heard) -> Option<u64> {
        if *number == 0 { Some(0) } else { self.owed_first(voice, *number) }
    }

    /// The same, whatever message of it comes first. It is not later than `number`.
    pub(super) fn owed_first(&self, voice: &Voice, number: u64) -> Option<u64> {
        if self.is_whole(voice) {
            return Some(0);
        }
        // An author that joined after this node has said everything for this node, too. But this node may have been without
        // neighbors until somebody told it where the author stands.
        let is_later = voice.session > self.own.session && !self.authors.may_have_forgotten(voice);
        self.repair.told_first(voice, number).or(is_later.then_some(0))
    }
}
