//! Rumor mongering. Gossip does not pass on a message that came as an answer, and no gap shows that an author's last one is
//! missing. So a node that got one compares with its neighbors, and a node that is asked by one that has more asks back.
//! If that one only knows of the messages, as a newcomer does, their authors are asked. A node that may not be owed them
//! also passes on that they exist: it may be the only way to a member that is.
//!
//! Both wait a moment first: most such messages were only on their way.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    time::Duration,
};

use lru::LruCache;

use super::{
    Talk, Voice,
    repair::{FAR, MAX_PEERS},
};
use crate::{
    base::{ids::PeerId, now::Now},
    compat::talk::timers,
    wire::v2::Wanted,
};

/// Sessions that are passed on by name.
const MAX_RELAYED: usize = 64;

/// A session in which this node lags behind a member: the next number there, and here.
type Lag = (Voice, u64, u64);

#[derive(Debug)]
pub(super) struct Rumors {
    /// Sessions whose last message gossip has not brought.
    sessions: BTreeSet<Voice>,
    lags: BTreeMap<PeerId, Vec<Lag>>,
    asked: LruCache<PeerId, Asked>,
    /// The next numbers of sessions that members have named, and that this node may not be owed. Each is passed on until its
    /// messages would have left the cache.
    relayed: BTreeMap<Voice, (u64, Duration)>,
    pub(super) due: Option<Duration>,
}

/// The lags for which a member was asked last. It may have dropped those messages.
#[derive(Debug)]
struct Asked {
    digest: u64,
    at: Duration,
    /// Those that are followed up if its answer does not help.
    open: Vec<Lag>,
}

impl Rumors {
    pub(super) fn new() -> Self {
        Self {
            sessions: BTreeSet::new(),
            lags: BTreeMap::new(),
            asked: LruCache::sparse(MAX_PEERS),
            relayed: BTreeMap::new(),
            due: None,
        }
    }

    /// The last message of a session so far has come as an answer. More may follow, which each neighbor would send again.
    pub(super) fn add(&mut self, now: Duration, voice: Voice) {
        self.sessions.insert(voice);
        self.due = Some(now + timers::REORDER_WAIT);
    }

    /// Gossip brings the session, so the neighbors get it, too.
    pub(super) fn remove(&mut self, voice: &Voice) {
        self.sessions.remove(voice);
    }
}

impl<M> Talk<M> {
    /// Notes the sessions of which a question's sender has more than this node.
    pub(super) fn note_lags(&mut self, now: Now, peer: PeerId, wanted: &Wanted) {
        let lags = wanted.sessions.iter().filter_map(|known| {
            let voice = Voice { author: known.author, session: known.session, signed: known.signed };
            Some((voice, known.next?, self.next_of(&voice))).filter(|(_, next, own)| next > own && !self.is_own(&voice))
        });
        let lags: Vec<Lag> = lags.collect();
        if !lags.is_empty() && self.rumors.lags.len() < MAX_PEERS.get() {
            self.rumors.lags.insert(peer, lags);
            self.rumors.due.get_or_insert(now.mono + timers::REORDER_WAIT);
        }
    }

    pub(super) fn spread_rumors(&mut self, now: Now) {
        // Each member to ask, and whether it may have more.
        let mut peers = BTreeMap::new();
        if !std::mem::take(&mut self.rumors.sessions).is_empty() {
            peers.extend(self.repair.neighbors().iter().map(|peer| (*peer, false)));
        }
        for (peer, mut lags) in std::mem::take(&mut self.rumors.lags) {
            lags.retain(|(voice, _, own)| self.next_of(voice) == *own);
            lags.sort_unstable();
            let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(&lags);
            let last = self.rumors.asked.get(&peer).filter(|last| last.digest == digest).map(|last| last.at);
            if !lags.is_empty() && last.is_none_or(|at| now.mono >= at + timers::COMPARE_INTERVAL) {
                lags.sort_by_key(|(voice, ..)| Reverse(voice.session));
                lags.truncate(if last.is_none() { MAX_RELAYED } else { 0 });
                self.rumors.asked.put(peer, Asked { digest, at: now.mono, open: lags });
                peers.insert(peer, true);
            }
        }
        for (peer, has_more) in peers {
            let wanted = if has_more { self.everything(now) } else { self.everything_and_relayed(now) };
            self.ask(peer, wanted);
        }
    }

    /// A member has answered. What it had named and has not sent is asked of the authors, or passed on.
    pub(super) fn follow_up_lags(&mut self, now: Now, peer: PeerId) {
        let asked = self.rumors.asked.peek_mut(&peer).filter(|_| self.repair.open_questions(&peer) == 0);
        let mut lags = asked.map(|asked| std::mem::take(&mut asked.open)).unwrap_or_default();
        lags.retain(|(voice, _, own)| self.next_of(voice) == *own);
        let (owed, mut others): (Vec<Lag>, Vec<Lag>) = lags.into_iter().partition(|(voice, ..)| self.is_owed(voice));

        // Whether the others were published since this node joined, only their authors can tell.
        others.sort_by_key(|(voice, ..)| self.rumors.relayed.contains_key(voice));
        let wanted = owed.iter().chain(&others);
        let authors = wanted.map(|(voice, ..)| voice.author).filter(|it| ![peer, self.own.author].contains(it));
        for author in authors.take(FAR).collect::<BTreeSet<_>>() {
            let wanted = self.everything(now);
            self.ask(author, wanted);
        }

        self.rumors.relayed.retain(|_, (_, until)| now.mono < *until);
        for (voice, next, _) in others {
            // A full table takes nothing new. Otherwise, sessions that push each other out would circle for good.
            let is_new = match self.rumors.relayed.get(&voice) {
                Some((known, _)) => *known < next,
                None => self.rumors.relayed.len() < MAX_RELAYED,
            };
            if is_new {
                self.rumors.relayed.insert(voice, (next, now.mono.saturating_add(self.cache.age())));
                self.rumors.add(now.mono, voice);
            }
        }
    }

    /// A question that also names the sessions that are passed on. Its answer has none of their earlier messages.
    pub(super) fn everything_and_relayed(&self, now: Now) -> Wanted {
        let relayed =
            self.rumors.relayed.iter().filter(|(voice, (_, until))| now.mono < *until && !self.is_owed(voice));
        self.everything_with(now, relayed.map(|(voice, (next, _))| (*voice, *next)), None)
    }

    /// Whether this node knows from which number on a session is for it.
    fn is_owed(&self, voice: &Voice) -> bool {
        self.authors.peek(voice).is_some() || self.owed_first(voice, u64::MAX).is_some()
    }

    /// The first number of a session that this node has not heard of.
    fn next_of(&self, voice: &Voice) -> u64 {
        let told = self.repair.told_first(voice, u64::MAX).unwrap_or(0);
        self.authors.peek(voice).map_or(told, |stream| stream.next)
    }
}
