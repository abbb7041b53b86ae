//! Who has said something: the last sessions of each author, and the messages of each session.

use std::{collections::BTreeMap, time::Duration};

use lru::LruCache;

use super::{Voice, stream::Stream};
use crate::{
    base::{ids::PeerId, now::Now},
    wire::v2::TOLERANCE,
};

/// The most authors that are remembered, and the most sessions of each.
const MAX_AUTHORS: usize = 1024;
pub(super) const MAX_SESSIONS: usize = 4;

/// Moves messages behind those of their author's earlier sessions. The order stays as it is otherwise.
pub(super) fn order_sessions<T>(messages: Vec<T>, voice: impl Fn(&T) -> Voice) -> impl Iterator<Item = T> {
    let mut places = BTreeMap::new();
    for (place, message) in messages.iter().enumerate() {
        places.insert(voice(message), place);
    }
    // From the last place of each session to the last place of the sessions before it.
    let mut ends = BTreeMap::<_, usize>::new();
    for (voice, place) in &mut places {
        let end = ends.entry((voice.author, voice.signed)).or_default();
        (*place, *end) = (*end, *place.max(end));
    }
    let mut messages: Vec<_> = messages.into_iter().enumerate().collect();
    messages.sort_by_cached_key(|(place, message)| {
        let voice = voice(message);
        (places[&voice].max(*place), voice.session)
    });
    messages.into_iter().map(|(_, message)| message)
}

/// What speaks for a message of a session that is not remembered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Age {
    /// It has just been said, by the author's clock.
    Fresh,
    /// It was said long ago.
    Old,
    /// Another member had it in its log. The log may reach further back than this node's memory.
    Logged,
    /// The program asked for old messages.
    Wanted,
}

#[derive(Debug)]
pub(super) struct Session<M> {
    pub(super) id: u64,
    /// The messages to the whole swarm. `None` before the first of them.
    pub(super) stream: Option<Stream<M>>,
    /// The least number that a message to neighbors only may have now. These come from the author itself, in order.
    pub(super) next_direct: u64,
}

#[derive(Debug)]
struct Author<M> {
    /// When the author was heard first, and last.
    first: Duration,
    last: Duration,
    /// The session that was heard last stands at the end.
    sessions: Vec<Session<M>>,
    /// The largest session that was forgotten.
    forgotten: Option<u64>,
}

impl<M> Author<M> {
    /// Until when nobody who is heard for the first time takes this author's place: as long after its last message as it had been
    /// heard before. Anyone can make up a thousand authors, but none that was heard for long.
    fn stays_until(&self) -> Duration {
        self.last + (self.last - self.first)
    }

    /// Whether a session that is not remembered may begin. It is new if it is larger than all others of the author. If it
    /// is smaller, the author may have started again with a clock that went backwards, or somebody repeats old messages.
    /// Nobody can tell the two apart by the message alone.
    fn may_begin(&self, id: u64, age: Age) -> bool {
        let is_newest = self.sessions.iter().all(|session| session.id < id);
        match age {
            Age::Wanted | Age::Fresh => true,
            Age::Old => is_newest,
            Age::Logged => self.forgotten.is_none_or(|forgotten| id > forgotten),
        }
    }
}

/// The authors that were heard, the last one first.
#[derive(Debug)]
pub(super) struct Authors<M> {
    known: LruCache<(PeerId, bool), Author<M>>,
    /// When an author that is forgotten now was heard last. By then, one that is not remembered need not be new.
    forgotten: Option<Now>,
}

impl<M> Authors<M> {
    pub(super) fn new() -> Self {
        Self { known: LruCache::unbounded(), forgotten: None }
    }

    /// Since when everybody who has spoken is remembered.
    pub(super) fn remembers_since(&self) -> Duration {
        self.forgotten.map_or(Duration::ZERO, |forgotten| forgotten.mono)
    }

    /// Whether this voice, which is not remembered, may be one that was forgotten. A session's number is the time when it began by
    /// the author's clock.
    pub(super) fn may_have_forgotten(&self, voice: &Voice) -> bool {
        let until = self.forgotten.map(|forgotten| forgotten.unix + Duration::from_secs(TOLERANCE));
        until.is_some_and(|until| u128::from(voice.session) <= until.as_millis())
    }

    /// Makes room for another author.
    fn forget_one(&mut self, now: Now) -> Option<(Voice, Vec<Session<M>>)> {
        if self.known.len() < MAX_AUTHORS {
            return None;
        }
        let (key, _) = self.known.iter().rev().min_by_key(|(_, author)| author.stays_until())?;
        let (author, signed) = *key;
        let old = self.known.pop(&(author, signed))?;
        let unix = now.unix.saturating_sub(now.mono.saturating_sub(old.last));
        if self.forgotten.is_none_or(|forgotten| forgotten.mono < old.last) {
            self.forgotten = Some(Now { mono: old.last, unix });
        }
        Some((Voice { author, signed, session: 0 }, old.sessions))
    }

    pub(super) fn get(&mut self, voice: &Voice) -> Option<&mut Session<M>> {
        let author = self.known.peek_mut(&(voice.author, voice.signed))?;
        author.sessions.iter_mut().find(|session| session.id == voice.session)
    }

    pub(super) fn peek(&self, voice: &Voice) -> Option<&Stream<M>> {
        let author = self.known.peek(&(voice.author, voice.signed))?;
        author.sessions.iter().find(|session| session.id == voice.session)?.stream.as_ref()
    }

    /// The session of a voice that speaks now, which may be a new one. `forgotten` gets the sessions that make room.
    pub(super) fn speaks(
        &mut self,
        voice: &Voice,
        now: Now,
        age: Age,
        forgotten: &mut impl FnMut(Voice, Session<M>),
    ) -> Option<&mut Session<M>> {
        let key = (voice.author, voice.signed);
        if !self.known.contains(&key) {
            if matches!(age, Age::Old | Age::Logged) && self.may_have_forgotten(voice) {
                return None;
            }
            if let Some((voice, sessions)) = self.forget_one(now) {
                for old in sessions {
                    forgotten(Voice { session: old.id, ..voice }, old);
                }
            }
            let new = Author { first: now.mono, last: now.mono, sessions: Vec::new(), forgotten: None };
            self.known.put(key, new);
        }

        let author = self.known.get_mut(&key)?;
        author.last = now.mono.max(author.last);
        if let Some(place) = author.sessions.iter().position(|session| session.id == voice.session) {
            author.sessions[place..].rotate_left(1);
            return author.sessions.last_mut();
        }

        if !author.may_begin(voice.session, age) {
            return None;
        }
        if author.sessions.len() == MAX_SESSIONS {
            // The newest one stays, whatever its age: without it, its replays would look like a newer session.
            let newest = author.sessions.iter().map(|session| session.id).max();
            let others = author.sessions.iter().enumerate().filter(|(_, session)| Some(session.id) != newest);
            let (oldest, _) =
                others.min_by_key(|(_, it)| it.stream.as_ref().is_some_and(|stream| !stream.is_at_rest()))?;
            let old = author.sessions.remove(oldest);
            author.forgotten = author.forgotten.max(Some(old.id));
            forgotten(Voice { session: old.id, ..*voice }, old);
        }

        // Most authors have one session. A plain push would make room for four.
        author.sessions.reserve_exact(1);
        author.sessions.push(Session { id: voice.session, stream: None, next_direct: 0 });
        author.sessions.last_mut()
    }

    /// Every session with a stream: those of the author that spoke last come first.
    pub(super) fn streams(&self) -> impl Iterator<Item = (Voice, &Stream<M>)> {
        self.known.iter().flat_map(|((author, signed), known)| {
            known.sessions.iter().rev().filter_map(|session| {
                let voice = Voice { author: *author, signed: *signed, session: session.id };
                Some((voice, session.stream.as_ref()?))
            })
        })
    }

    pub(super) fn len(&self) -> usize {
        self.known.len()
    }
}
