//! What the machine asks other members, and what it answers them.

use std::time::Duration;

use bytes::Bytes;

use super::{
    Output, Talk, Voice,
    authors::Session,
    repair::{self, MAX_RANGES},
    stream::Stream,
};
use crate::{
    base::{ids::PeerId, now::Now},
    compat::talk::timers,
    store::REQUEST_COST,
    wire::v2::{Known, Wanted},
};

fn voice_of(known: &Known) -> Voice {
    Voice { author: known.author, session: known.session, signed: known.signed }
}

impl<M> Talk<M> {
    /// Another node became a neighbor.
    pub fn neighbor_up(&mut self, now: Now, peer: PeerId) {
        if self.repair.is_newcomer(now.mono) && self.whole_from.is_none() {
            let from = self.history.recent(now.mono).map(|recent| now.unix.saturating_sub(recent));
            self.whole_from = from.and_then(|from| u64::try_from(from.as_millis()).ok());
        }
        self.met_at = self.met_at.or_else(|| u64::try_from(now.unix.as_millis()).ok());
        self.repair.neighbor_up(now.mono, peer);
        // Later on, this node is owed more than what is recent, and a neighbor's cache does not show where that begins.
        let wants = self.history.is_asked_for() || self.history.is_awaited() || self.repair.is_newcomer(now.mono);
        if let Some(wanted) = wants.then(|| self.history.ask(now.mono, peer)).flatten() {
            self.outputs.push_back(Output::Ask { peer, wanted });
        }
        // A newcomer learns from this question where each author stands. Where nobody has spoken, there is nothing to say.
        let knows = self.own_next > 0 || self.authors.len() > 0 || self.repair.told().next().is_some();
        if knows && self.repair.may_compare(now.mono, peer) {
            let wanted = Wanted { greets: true, ..self.everything_and_relayed(now) };
            self.ask(peer, wanted);
        }
    }

    /// A neighbor is no longer one.
    pub fn neighbor_down(&mut self, peer: &PeerId) {
        self.repair.neighbor_down(peer);
    }

    /// A question was answered, or failed. `is_history`: whether it asked for the history.
    pub fn answered(&mut self, now: Now, peer: PeerId, is_history: bool) {
        if !is_history {
            self.repair.answered(&peer);
            self.follow_up_lags(now, peer);
            return self.start_answered(now, peer);
        }
        let others_have_more = self.history.answered();
        let next = if others_have_more { self.repair.another_neighbor(self.history.asked()) } else { None };
        match next.and_then(|next| Some((next, self.history.ask(now.mono, next)?))) {
            Some((peer, wanted)) => self.outputs.push_back(Output::Ask { peer, wanted }),
            None if others_have_more && self.history.waits_for_another(now.mono) => {}
            None => self.begin_after_history(now, peer),
        }
    }

    /// The questions that are under way get no answer, since this node sends nothing for a while. What waits for an answer
    /// goes on waiting until [`Talk::resume`].
    pub fn pause(&mut self) {
        self.repair.forget_questions();
        self.history.takes_back();
        self.each_restless(|stream| {
            for hole in stream.holes.values_mut() {
                hole.asked = 0;
                hole.last_asked = None;
            }
        });
    }

    /// The pause is over, and these are the neighbors. They are asked again.
    pub fn resume(&mut self, now: Now, neighbors: impl IntoIterator<Item = PeerId>) {
        self.history.resume(now.mono);
        self.repeat_start_queries(now);
        let until = (now.mono + timers::RESUME_WAIT).saturating_add(self.repair.gap_wait());
        self.each_restless(|stream| {
            stream.opening = stream.opening.and(Some(until));
            // The time of a gap begins when a neighbor is asked, or after this time.
            for hole in stream.holes.values_mut() {
                hole.since = now.mono + timers::RESUME_WAIT;
            }
        });
        for peer in neighbors {
            self.neighbor_up(now, peer);
        }
    }

    fn each_restless(&mut self, mut change: impl FnMut(&mut Stream<M>)) {
        for voice in &self.restless {
            if let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut()) {
                change(stream);
            }
        }
    }

    /// Answers another member. The messages are as they were on the wire, the oldest first.
    pub fn answer(&mut self, now: Now, peer: PeerId, wanted: &Wanted) -> Vec<Bytes> {
        let is_short = wanted.sessions.iter().all(|known| known.missing.len() <= MAX_RANGES);
        if !is_short || !self.budget.may_get(now.mono, peer, REQUEST_COST) {
            return Vec::new();
        }
        if !self.repair.is_newcomer(now.mono) {
            self.note_lags(now, peer, wanted);
        } else if wanted.greets {
            self.learn(now, peer, wanted);
        }
        let mut answer = self.cache.answer(now.mono, wanted);
        self.budget.limit(now.mono, peer, &mut answer);
        answer
    }

    /// Whether another member may fetch so many bytes of a payload from this node.
    pub fn may_fetch(&mut self, now: Now, peer: PeerId, bytes: usize) -> bool {
        self.budget.may_get(now.mono, peer, bytes)
    }

    /// Another member says where each author stands.
    fn learn(&mut self, now: Now, peer: PeerId, wanted: &Wanted) {
        let whole: Vec<Voice> = wanted.sessions.iter().map(voice_of).filter(|voice| self.is_whole(voice)).collect();
        let own = self.own;
        let authors = &mut self.authors;
        let has_stream = |session: &mut Session<M>| session.stream.is_some();
        let is_known = |voice: &Voice| *voice == own || whole.contains(voice);
        self.repair.learn(wanted, |voice| is_known(voice) || authors.get(voice).is_some_and(has_stream));
        for known in &wanted.sessions {
            let voice = voice_of(known);
            if let Some(next) = known.next.filter(|_| !whole.contains(&voice)) {
                self.set_start(now, peer, &voice, next);
            }
        }
    }

    /// Asks a member for what this node lacks.
    pub(super) fn ask(&mut self, peer: PeerId, wanted: Wanted) {
        self.repair.asks(peer);
        self.outputs.push_back(Output::Ask { peer, wanted });
    }

    /// Asks for what is missing, and gives up what nobody has.
    pub(super) fn look_at_holes(&mut self, now: Now, late: Duration) {
        let mut asks = repair::Asks::default();
        let is_alive = |(voice, stream): &(Voice, &Stream<M>)| {
            voice.signed && voice.author != self.own.author && now.mono < stream.heard_at + timers::ALIVE_AFTER_MESSAGE
        };
        // Those that spoke last come first.
        let mut alive: Vec<_> = self.authors.streams().take_while(is_alive).map(|(voice, _)| voice.author).collect();
        alive.dedup();

        for voice in self.restless.iter().copied().collect::<Vec<_>>() {
            if let Some(stream) = self.authors.get(&voice).and_then(|session| session.stream.as_mut()) {
                self.repair.care_for(now.mono, late, &voice, stream, &alive, &mut asks);
            }
            self.release(now, &voice);
        }

        for (peer, wanted) in asks.into_questions() {
            self.ask(peer, wanted);
        }
        self.retry_start_queries(now);
    }

    /// The question for everything that this node lacks. It also says what this node has.
    pub(crate) fn everything(&self, now: Now) -> Wanted {
        self.everything_with(now, std::iter::empty(), None)
    }

    /// The same with the next numbers of `more` sessions. Of the `omitted` one, it asks for all since this node joined.
    pub(super) fn everything_with(
        &self,
        now: Now,
        more: impl Iterator<Item = (Voice, u64)>,
        omitted: Option<&Voice>,
    ) -> Wanted {
        let streams = self.authors.streams().filter(|(voice, _)| Some(voice) != omitted);
        let own = (self.own_next > 0).then_some((self.own, self.own_next));
        let begin = self.begin.max(self.authors.remembers_since());
        repair::everything(now.mono, own, streams, self.repair.told().chain(more), begin)
    }
}
