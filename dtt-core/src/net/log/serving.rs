//! What another member gets of a log: what it lacks, in the order of this log, and the messages of an author in theirs.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;

use super::{
    entry::{Entry, Said},
    store::Store,
    topic_log::Log,
};
use crate::{
    log::{Begun, Day, Has, Ranges},
    net::host,
    sync::Unpoisoned,
    talk::Voice,
    tracker::PeerId,
    wire::v2::Detached,
};

/// Entries that are looked at in one go, and bytes that are sent in one go.
const LOOKS: usize = 1024;
const BYTES: usize = 1 << 18;
/// If more sessions are wanted, the way begins where the log does.
const MAX_PLACES: usize = 256;

/// The way through a log for one member.
#[derive(Debug)]
pub(in crate::net) struct Serving {
    log: Arc<Log>,
    since_ms: u64,
    /// What the member still lacks.
    wanted: BTreeMap<Voice, Ranges>,
    /// Where the way goes on. `None` at its beginning.
    next: Option<u64>,
}

impl Log {
    /// A short sign of each day.
    pub(in crate::net) fn days(&self) -> Vec<Day> {
        self.lock().held.days()
    }

    /// The days of which this log has something else than another member.
    pub(in crate::net) fn differs(&self, theirs: &[Day]) -> Vec<u32> {
        self.lock().held.differs(theirs)
    }

    /// What this log has of these days.
    pub(in crate::net) fn of_days(&self, days: &[u32]) -> Vec<Has> {
        self.lock().held.of_days(days).collect()
    }

    /// Whether another member may get so many bytes now. Somebody could ask for everything again and again.
    pub(in crate::net) fn may_send(&self, peer: &PeerId, bytes: usize) -> bool {
        self.budget.lock().unpoisoned().may_get(self.begin.elapsed(), *peer, bytes)
    }

    /// What this log has of the last sessions.
    pub(in crate::net) fn last_sessions(&self, most: usize) -> Vec<Has> {
        self.lock().held.last_sessions(most)
    }

    /// Whether a message is there.
    pub(in crate::net) fn contains(&self, voice: &Voice, number: u64) -> bool {
        self.lock().held.contains(voice, number)
    }

    /// What another member lacks, of what was sent since a time.
    pub(in crate::net) async fn serve(self: &Arc<Self>, days: &[u32], theirs: Vec<Has>, since_ms: u64) -> Serving {
        let (wanted, last) = {
            let state = self.lock();
            (state.held.wanted(days, theirs), state.next - 1)
        };
        // Otherwise the last messages would be left out, and those after them come by gossip.
        let _ = self.readable().wait_for(|readable| *readable >= last).await;
        Serving { log: self.clone(), since_ms, wanted, next: None }
    }
}

impl Serving {
    /// The next messages. None at the end.
    pub(in crate::net) async fn next(mut self) -> Option<(Vec<Said>, Self)> {
        while !self.wanted.is_empty() {
            // A member that was killed takes nothing for a while, and must not keep others waiting.
            let turn = self.log.turn().await?;
            let walk = host::blocking(move || {
                let said = self.walk();
                drop(turn);
                (said, self)
            });
            let (said, rest) = walk.await?;
            let said = said?;
            if !said.is_empty() {
                return Some((said, rest));
            }
            self = rest;
        }
        None
    }

    /// `None` if the log cannot be read.
    fn walk(&mut self) -> Option<Vec<Said>> {
        let log = self.log.clone();
        let store = log.file.store();
        let store = store.as_ref()?;
        let from = match self.next {
            Some(next) => next,
            None => self.begin(store)?,
        };
        let (mut said, mut bytes, mut looks, mut last) = (Vec::new(), 0, 0, None);
        let mut found = VecDeque::new();
        let read = store.read(&log.topic, from, |position, sealed| {
            (looks, last) = (looks + 1, Some(position));
            if let Some(Entry::Message(message)) = log.opened(position, sealed)
                && let Some((voice, number)) = message.voice_and_number()
                && self.wanted.get(&voice).is_some_and(|wanted| wanted.contains(number))
            {
                bytes += message.size();
                found.push_back((voice, number, message));
            }
            looks < LOOKS && bytes < BYTES
        });
        read.ok()?;
        for (voice, number, message) in found {
            // An earlier message of the same author may have come later here.
            while let Some(first) = self.wanted.get(&voice).and_then(Ranges::first).filter(|first| *first < number) {
                let earlier = self.at(store, &voice, first);
                self.sends(&voice, first, earlier, &mut said);
            }
            if self.wanted.get(&voice).is_some_and(|wanted| wanted.contains(number)) {
                self.sends(&voice, number, Some(message), &mut said);
            }
        }
        match last {
            Some(last) => self.next = Some(last + 1),
            // The rest stands before the place where the way began, or is not on disk yet. Then the member asks again.
            None => {
                for _ in 0..LOOKS {
                    let rest =
                        self.wanted.first_key_value().and_then(|(voice, numbers)| Some((*voice, numbers.first()?)));
                    let Some((voice, first)) = rest else { break };
                    let message = self.at(store, &voice, first);
                    self.sends(&voice, first, message, &mut said);
                }
            }
        }
        Some(said)
    }

    fn sends(&mut self, voice: &Voice, number: u64, message: Option<Said>, said: &mut Vec<Said>) {
        let is_left = self.wanted.get_mut(voice).is_some_and(|wanted| {
            wanted.remove(number);
            !wanted.is_empty()
        });
        if !is_left {
            self.wanted.remove(voice);
        }
        let is_young = |said: &Said| said.read().is_some_and(|said| said.head.sent_ms >= self.since_ms);
        said.extend(message.filter(is_young));
    }

    fn at(&self, store: &Store, voice: &Voice, number: u64) -> Option<Said> {
        let place = (self.log.name_of(voice), number);
        let position = store.position(&self.log.topic, &place).ok()??;
        let mut entry = None;
        let read = store.read(&self.log.topic, position, |found, sealed| {
            entry = self.log.opened(found, sealed).filter(|_| found == position);
            false
        });
        read.ok()?;
        if let Some(Entry::Message(said)) = entry { Some(said) } else { None }
    }

    /// The least position of what is wanted.
    fn begin(&self, store: &Store) -> Option<u64> {
        if self.wanted.len() > MAX_PLACES {
            return Some(0);
        }
        let firsts =
            self.wanted.iter().filter_map(|(voice, numbers)| Some((self.log.name_of(voice), numbers.first()?)));
        // Without a place, the message is not on disk yet.
        let places: Result<Vec<_>, _> = firsts.map(|place| store.position(&self.log.topic, &place)).collect();
        places.ok()?.into_iter().flatten().min().or(Some(u64::MAX))
    }
}

/// A message in the frames that another member gets. It has begun to fetch some payloads, and gets only the rest of them.
pub(in crate::net) fn frames(said: Said, most: usize, begun: &[Begun]) -> impl Iterator<Item = Bytes> + use<> {
    let detached = said.read().filter(|said| said.head.detached).and_then(|said| Detached::from_bytes(&said.payload));
    let there = detached.and_then(|payload| begun.iter().find(|begun| begun.root == payload.root));
    let there = there.map(|begun| begun.pieces.clone());
    let Said { envelope, payload, .. } = said;
    let payload = payload.unwrap_or_default();
    let mut all = Ranges::default();
    all.insert_range(0, payload.len().div_ceil(Detached::PIECE) as u64);
    let rest: Vec<_> = all.without(&there.unwrap_or_default()).iter().collect();
    let frames = rest.into_iter().flat_map(move |(first, end)| {
        let end = payload.len().min(end as usize * Detached::PIECE);
        let payload = payload.slice(..end);
        let starts = (first as usize * Detached::PIECE..end).step_by(most);
        starts.map(move |start| payload.slice(start..end.min(start + most)))
    });
    std::iter::once(envelope).chain(frames)
}
