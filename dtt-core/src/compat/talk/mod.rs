//! A state machine that orders and repairs messages of protocol version 2. **Nodes do not run it.** It remains for programs that use
//! it directly.
//!
//! Gossip delivers most messages, most of the time, in any order. This machine delivers each message at most once, and the
//! messages of one author in their order. It notices what is missing, asks other members for it, and tells the program
//! what cannot be had anymore. It also keeps the last messages for others who lack them.
//!
//! Like the [`tracker`](crate::tracker), it touches no socket and no clock: messages and the time go in; deliveries,
//! questions to others and the next deadline come out. `M` is whatever the program is to get for a message.
//!
//! ```
//! use std::time::Duration;
//! use dtt_core::{DeliveryConfig, talk::{Heard, Output, Talk, Voice}, tracker::Now};
//!
//! let now = Now { mono: Duration::ZERO, unix: Duration::from_secs(1_750_000_000) };
//! let own = Voice { author: [1; 32], session: 1_750_000_000_000, signed: true };
//! let other = Voice { author: [2; 32], session: 1_750_000_000_001, signed: true };
//! let mut talk = Talk::new(own, &DeliveryConfig::default(), 7, now);
//! for number in [0, 2, 1] {
//!     let heard = Heard { voice: other, number, sent_ms: 1_750_000_000_002, bytes: Default::default(), logged: false };
//!     assert!(talk.hear(now, [2; 32], heard, Some(number)));
//! }
//! let told: Vec<u64> = std::iter::from_fn(|| talk.next_output())
//!     .map(|output| match output { Output::Message(number) => number, other => panic!("{other:?}") })
//!     .collect();
//! assert_eq!(told, [0, 1, 2]);
//! ```

mod asking;
mod authors;
mod beginning;
mod cache;
mod history;
mod io;
mod release;
mod repair;
mod rumors;
mod start_query;
mod stream;
mod timers;

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use bytes::Bytes;

use crate::{
    base::{ids::PeerId, now::Now},
    config::DeliveryConfig,
    store::Budget,
    wire::v2::TOLERANCE,
};
use authors::{Age, Authors, Session};
use cache::Cache;
use history::{History, Live};
use io::Body;
use release::tell;
use repair::Repair;
use rumors::Rumors;
use start_query::StartQuery;
use stream::{Out, Stream};

pub use self::io::{Counts, Heard, Output};
pub use crate::base::ids::SessionId as Voice;

/// Bytes of messages that may wait for their turn, over all authors, beside 32 of the largest payloads.
const MAX_WAITING: usize = 4 << 20;

/// The messages of one topic.
#[derive(Debug)]
pub struct Talk<M> {
    own: Voice,
    /// How many messages this node has sent.
    own_next: u64,
    begin: Duration,
    /// Sessions from this one on began so shortly before this node met others that all of them is for it. Set with the first neighbor.
    whole_from: Option<u64>,
    /// When the first neighbor came, in unix milliseconds.
    met_at: Option<u64>,
    in_order: bool,
    /// Bytes that may wait for their turn, over all authors.
    max_waiting: usize,
    authors: Authors<M>,
    /// Sessions that are not at rest. Their order has to be the same for the same seed.
    restless: BTreeSet<Voice>,
    start_queries: BTreeMap<Voice, StartQuery>,
    waiting: usize,
    cache: Cache,
    repair: Repair,
    rumors: Rumors,
    budget: Budget,
    history: History<M>,
    outputs: VecDeque<Output<M>>,
    missed: u64,
    contradictions: u64,
}

impl<M> Talk<M> {
    /// The messages of a topic that `own` joins now. A seed decides the random choices.
    pub fn new(own: Voice, config: &DeliveryConfig, seed: u64, now: Now) -> Self {
        Self {
            own,
            own_next: 0,
            begin: now.mono,
            whole_from: None,
            met_at: None,
            in_order: config.in_order(),
            max_waiting: config.max_payload().saturating_mul(32).saturating_add(MAX_WAITING),
            authors: Authors::new(),
            restless: BTreeSet::new(),
            start_queries: BTreeMap::new(),
            waiting: 0,
            cache: Cache::new(config.log_size(), config.log_age()),
            repair: Repair::new(config.gap_wait(), seed),
            rumors: Rumors::new(),
            budget: Budget::new(config.max_payload(), config.log_size()),
            history: History::new(config.history(), config.history_age(), config.recent(), now.mono),
            outputs: VecDeque::new(),
            missed: 0,
            contradictions: 0,
        }
    }

    /// This node said something to the whole swarm.
    pub fn say(&mut self, now: Now, number: u64, bytes: Bytes) {
        self.own_next = number.saturating_add(1);
        self.cache.add(now.mono, self.own, number, bytes);
        self.repair.something_was_said(now.mono);
    }

    /// A message to the whole swarm came in from a peer. `message` is `None` if its payload is still to be fetched: see
    /// [`Talk::fetched`]. Returns false if the message is not new, or came too late.
    pub fn hear(&mut self, now: Now, from: PeerId, heard: Heard, message: Option<M>) -> bool {
        if self.is_own(&heard.voice) || heard.number == u64::MAX {
            return false;
        }
        if self.history.is_full() {
            self.begin_after_history(now, from);
        }
        match self.history.hold(from, heard, message.into()) {
            Some((heard, body)) => {
                let first = self.expected_first(&heard);
                let age = age(now, &heard);
                self.take(now, from, heard, body, first, age)
            }
            None => true,
        }
    }

    /// A message of the history that this node asked for. Returns false if another member has sent it before, or if there
    /// are too many.
    pub fn replay(&mut self, heard: Heard, message: Option<M>) -> bool {
        // A program that starts again wants what it said itself only if it asks for the history.
        let is_unwanted_own = heard.voice.author == self.own.author && !self.history.is_asked_for();
        let is_own = is_unwanted_own || self.is_own(&heard.voice);
        if is_own || heard.number == u64::MAX {
            return false;
        }
        self.contradictions += u64::from(heard.voice.signed && self.history.contradicts(&heard));
        self.history.came(heard, message.into())
    }

    /// A message to its author's neighbors came in. Returns false if it is not new. Such messages come from their author
    /// in order, and whoever is no neighbor at the time does not miss them.
    pub fn hear_direct(&mut self, now: Now, voice: Voice, number: u64, sent_ms: u64, message: M) -> bool {
        if self.is_own(&voice) || number == u64::MAX {
            return false;
        }
        match self.history.hold_direct(voice, number, sent_ms, message) {
            Some(message) => self.take_direct(now, voice, number, sent_ms, message),
            None => true,
        }
    }

    fn take_direct(&mut self, now: Now, voice: Voice, number: u64, sent_ms: u64, message: M) -> bool {
        let Some(session) = self.session(&voice, now, if is_fresh(now, sent_ms) { Age::Fresh } else { Age::Old })
        else {
            return false;
        };
        let is_new = number >= session.next_direct;
        if is_new {
            session.next_direct = number + 1;
            self.outputs.push_back(Output::Message(message));
        }
        is_new
    }

    /// The payload of a message has come, with its size in bytes; or it cannot be had.
    pub fn fetched(&mut self, now: Now, voice: &Voice, number: u64, message: Option<(M, usize)>) {
        let waits = |session: &&mut Session<M>| session.stream.as_ref().is_some_and(|it| it.expects_payload(number));
        if self.authors.get(voice).filter(waits).is_none() {
            self.history.fetched(voice, number, message);
            return;
        }
        let Some(stream) = self.authors.get(voice).and_then(|session| session.stream.as_mut()) else { return };
        let before = stream.bytes;
        match message {
            Some((message, size)) => stream.put(number, message, size),
            None => stream.lose_payload(number),
        }
        self.waiting = self.waiting + stream.bytes - before;
        self.release(now, voice);
    }

    /// The next thing to do, if there is one.
    pub fn next_output(&mut self) -> Option<Output<M>> {
        self.outputs.pop_front().or_else(|| self.history_end())
    }

    /// The end of the history, once all of it has been told.
    fn history_end(&mut self) -> Option<Output<M>> {
        let authors = &self.authors;
        let waits = |voice: &Voice, last| authors.peek(voice).is_some_and(|stream| stream.waits_up_to(last));
        self.history.ends(waits).then_some(Output::HistoryEnd)
    }

    /// When [`Talk::handle_timeout`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let deadlines = [self.repair.deadline(), self.rumors.due, self.history.deadline(), self.cache.ends_at()];
        deadlines.into_iter().flatten().min()
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Now) {
        if self.history.is_over(now.mono) {
            self.history.answered();
            self.begin_after_history(now, self.own.author);
        }
        if let Some(late) = self.repair.is_due(now.mono) {
            self.look_at_holes(now, late);
        }
        if self.rumors.due.take_if(|at| *at <= now.mono).is_some() {
            self.spread_rumors(now);
        }
        if let Some(peer) = self.repair.compares_with(now.mono) {
            let wanted = self.everything_and_relayed(now);
            self.ask(peer, wanted);
        }
        self.cache.tidy(now.mono);
    }

    /// How much happened so far.
    pub fn counts(&mut self) -> Counts {
        let mut held_back = self.history.len();
        for voice in &self.restless {
            let stream = self.authors.get(voice).and_then(|session| session.stream.as_ref());
            held_back += stream.map_or(0, Stream::held_back);
        }
        Counts { missed: self.missed, held_back: held_back as u64, log_bytes: self.cache.bytes() as u64 }
    }

    /// How many messages there were whose author had signed another one with the same number.
    pub fn contradictions(&self) -> u64 {
        self.contradictions
    }

    fn is_own(&self, voice: &Voice) -> bool {
        voice.author == self.own.author && voice.session == self.own.session
    }

    /// The session of a voice that speaks now. What is forgotten for it is told as missed.
    fn session(&mut self, voice: &Voice, now: Now, age: Age) -> Option<&mut Session<M>> {
        let mut forgotten = Vec::new();
        let session = self.authors.speaks(voice, now, age, &mut |voice, session| forgotten.push((voice, session)));
        for (voice, session) in forgotten {
            self.restless.remove(&voice);
            self.start_queries.remove(&voice);
            self.repair.postpone(now.mono);
            let Some(mut stream) = session.stream else { continue };
            self.waiting -= stream.bytes;
            while !stream.is_at_rest() {
                stream.give_up_first();
                stream.release(true, &mut tell(&mut self.outputs, &mut self.missed, voice));
            }
        }
        session
    }

    /// Takes a message in. `first`: the number with which its session begins here if it is unknown, as far as that is
    /// certain.
    fn take(&mut self, now: Now, from: PeerId, heard: Heard, body: Body<M>, first: Option<u64>, age: Age) -> bool {
        let Heard { voice, number, .. } = heard;
        let mut hole = self.repair.new_hole(now.mono, from);
        let is_new_session = self.authors.peek(&voice).is_none();
        let new_stream = is_new_session.then(|| self.new_stream(now, &heard, first));
        // What was sent while this node was joining is not for it. Only the author's answer shows that without a wall clock.
        let answers_start = heard.logged && self.answers_start_query(&voice, from);
        let was_sent_after_join = || {
            self.authors.peek(&voice).is_none_or(|stream| !stream.begins_at_join)
                && !self.repair.is_newcomer(now.mono.saturating_sub(since(now, heard.sent_ms)))
        };
        let is_owed = answers_start || was_sent_after_join();
        let is_last = self.authors.peek(&voice).is_none_or(|stream| number + 1 >= stream.next);

        if !heard.logged {
            self.rumors.remove(&voice);
        }
        let Some(session) = self.session(&voice, now, age) else { return false };
        if let Some(new_stream) = new_stream {
            // Messages that overtake each other are rare at the beginning. Most likely, the first ones were said before their author
            // had a way to this node.
            hole.ask_at = now.mono;
            session.stream = Some(new_stream);
        }

        let Some(stream) = &mut session.stream else { return false };
        stream.heard_at = now.mono;
        if !heard.logged {
            stream.gossiped_at = Some(now.mono);
        }
        // On a congested link, answers overtake gossip. Asking again would fetch each payload a second time.
        let is_flowing = stream.gossiped_at.is_some_and(|at| now.mono < at + timers::MIN_COMPARE_INTERVAL);
        let opens = is_new_session && stream.opening.is_some();

        if !stream.note(number, now.mono, hole) {
            if is_owed && let Some(count) = stream.lose_beginning(number) {
                tell(&mut self.outputs, &mut self.missed, voice)(Out::Missed { first: number, count });
            }
            // Anybody can claim to be the author of a message without signature.
            self.contradictions += u64::from(voice.signed && self.cache.contradicts(&voice, number, &heard.bytes));
            return false;
        }

        let before = stream.bytes;
        match body {
            Body::Whole(message) => stream.put(number, message, heard.bytes.len()),
            Body::Expected => stream.expect_payload(number),
            Body::Fetched(message, size) => stream.put(number, message, size),
            Body::Lost => stream.lose_payload(number),
        }
        let after = stream.bytes;
        self.waiting = self.waiting + after - before;
        self.release(now, &voice);

        self.cache.add(now.mono, voice, number, heard.bytes);
        self.repair.something_was_said(now.mono);
        self.repair.has_heard(&voice);
        if is_last && !is_flowing && age == Age::Logged {
            self.rumors.add(now.mono, voice);
        }
        if opens {
            self.begin_start_query(now, from, voice);
        }
        true
    }

    /// Whether a message that came as an answer was published before this node met its first neighbor.
    fn was_away(&self, sent_ms: u64) -> bool {
        self.met_at.is_none_or(|met| sent_ms < met)
    }

    /// The history has come, or does not come. What was heard meanwhile follows it.
    fn begin_after_history(&mut self, now: Now, peer: PeerId) {
        let (replayed, first) = self.history.take_replayed();
        let begins = |talk: &Self, voice: &Voice| {
            let first = *first.get(voice)?;
            // The neighbor may have joined later than this node.
            let owed = if talk.history.is_asked_for() {
                talk.repair.told_first(voice, first)
            } else {
                talk.owed_first(voice, first)
            };
            Some(owed.unwrap_or(first))
        };

        for (heard, body) in replayed {
            let first = begins(self, &heard.voice);
            // A slow history finds sessions that wait for their start. It shows that as well as a prompt one, if it reaches back to the join.
            if let Some(first) = first.filter(|_| self.was_away(heard.sent_ms)) {
                self.set_start(now, peer, &heard.voice, first);
            }
            self.take(now, peer, heard, body, first, Age::Wanted);
        }
        let end = self.history_end();
        self.outputs.extend(end);

        for live in self.history.take_live() {
            let (from, heard, body) = match live {
                Live::Swarm(from, heard, body) => (from, heard, body),
                Live::Direct(voice, number, sent_ms, message) => {
                    self.take_direct(now, voice, number, sent_ms, message);
                    continue;
                }
            };
            let first = begins(self, &heard.voice).or_else(|| self.expected_first(&heard));
            let age = age(now, &heard);
            self.take(now, from, heard, body, first, age);
        }
    }
}

fn age(now: Now, heard: &Heard) -> Age {
    if heard.logged {
        Age::Logged
    } else if is_fresh(now, heard.sent_ms) {
        Age::Fresh
    } else {
        Age::Old
    }
}

/// Whether a message was sent lately, by its author's clock.
fn is_fresh(now: Now, sent_ms: u64) -> bool {
    Duration::from_millis(sent_ms).abs_diff(now.unix) <= Duration::from_secs(TOLERANCE)
}

/// How long ago a message was sent, by its author's clock.
fn since(now: Now, sent_ms: u64) -> Duration {
    now.unix.saturating_sub(Duration::from_millis(sent_ms))
}
