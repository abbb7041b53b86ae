//! With which message a session begins for this node.

use super::{Age, Heard, Talk, Voice, stream::Stream};
use crate::base::now::Now;

impl<M> Talk<M> {
    /// The stream of a session whose first message has come.
    pub(super) fn new_stream(&self, now: Now, heard: &Heard, first: Option<u64>, age: Age) -> Stream<M> {
        let (voice, live_first) = (&heard.voice, first.unwrap_or(heard.number));
        let orders = self.orders_sessions && self.in_order && age != Age::Stored;
        if let Some(settled) = &self.settled {
            let next = settled.next(voice);
            // The program gets the history that it asked for, also what the log has already.
            let mut stream = Stream::new(if age == Age::Wanted { next.min(live_first) } else { next }, None);
            (stream.live_from, stream.awaits_predecessors) = (u64::MAX, orders && next == 0);
            return stream;
        }
        let opening = first.is_none().then(|| now.mono.saturating_add(self.repair.gap_wait()));
        let mut stream = Stream::new(live_first, opening);
        stream.begins_at_join =
            self.repair.is_newcomer(now.mono) || self.repair.told_first(voice, heard.number).is_some();
        let knows_earlier = self.authors.others(voice).any(|(session, _)| session < voice.session);
        stream.awaits_predecessors = orders && age != Age::Wanted && knows_earlier;
        stream
    }

    /// From which number on a session is for subscribers without a cursor, as far as this message shows.
    pub(super) fn live_from(&self, heard: &Heard, first: Option<u64>, age: Age) -> u64 {
        if !matches!(age, Age::Logged | Age::Stored) {
            return first.unwrap_or(heard.number);
        }
        let is_caught_up = self.settled.as_ref().is_some_and(|settled| settled.is_caught_up());
        let is_new = is_caught_up || self.met_at.is_some_and(|met| heard.sent_ms >= met);
        self.owed_first(&heard.voice, u64::MAX)
            .into_iter()
            .chain(is_new.then_some(heard.number))
            .min()
            .unwrap_or(u64::MAX)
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
