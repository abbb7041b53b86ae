//! What another member gets of a log: what it lacks, in the order of this log, and each author's messages in theirs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    sync::Arc,
};

use bytes::Bytes;

use super::{
    entry::{Entry, Stored},
    proto::{Held, Ranges},
    tables::{Problem, Snapshot},
    topic_log::Log,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        sync::Unpoisoned,
        task,
    },
    wire::v2::Detached,
};

/// An author's next message: its position, session and number. The lowest position is the greatest.
type Head = Reverse<(u64, SessionId, u64)>;

/// Bytes that are read in one go.
const BATCH: usize = 1 << 18;

/// The way through a log for one member.
#[derive(Debug)]
pub(crate) struct Serving {
    log: Arc<Log>,
    /// What the member still lacks.
    wanted: BTreeMap<SessionId, Ranges>,
    /// The next message of each author, by its position. `None` before the first batch.
    heads: Option<BinaryHeap<Head>>,
    /// Whether a message was left out since the disk has not taken it.
    is_partial: bool,
}

impl Log {
    /// Looks at the index.
    pub(crate) fn index<T>(&self, look: impl FnOnce(&Held) -> T) -> T {
        look(&self.lock().held)
    }

    /// The log wants nothing that was sent before this unix time.
    pub(crate) fn since_ms(&self) -> u64 {
        Some(self.lock().about.horizon).filter(|horizon| *horizon > 0).map_or(0, |horizon| horizon.saturating_add(1))
    }

    /// Whether another member may get so many bytes now. Somebody could ask for everything again and again.
    pub(crate) fn may_send(&self, peer: &PeerId, bytes: usize) -> bool {
        self.budget.lock().unpoisoned().may_get(self.clock.now().mono, *peer, bytes)
    }

    /// Begins to read these messages, once they are on disk. If the disk fails, those that are not are left out.
    pub(crate) async fn serve(self: &Arc<Self>, wanted: BTreeMap<SessionId, Ranges>) -> Serving {
        if !wanted.is_empty() && !self.is_failing() {
            let _ = self.flush().await;
        }
        Serving { log: self.clone(), wanted, heads: None, is_partial: false }
    }

    /// Whether a message can be read from the disk.
    pub(crate) async fn holds(self: &Arc<Self>, voice: SessionId, number: u64) -> bool {
        let wanted = self.index(|held| held.contains(&voice, number)).then(|| (voice, Ranges::of(number, number + 1)));
        let serving = self.serve(wanted.into_iter().collect()).await;
        serving.next().await.is_some_and(|(messages, _)| !messages.is_empty())
    }

    /// A payload of the log, with its author.
    pub(crate) async fn payload(self: &Arc<Self>, payload: Detached) -> Option<(PeerId, Bytes)> {
        let log = self.clone();
        let read =
            move |snapshot: Snapshot, log: &Self| match snapshot.position(&(log.name_of_payload(&payload.root), 0))? {
                Some(position) => log.message_at(&snapshot, position),
                None => Ok(None),
            };
        let message = task::blocking(move || log.file.with(|tables| read(tables.snapshot(&log.file.topic)?, &log)));
        let message = message.await?.ok()??;
        Some((message.id()?.0.author, message.payload?))
    }

    pub(crate) fn message_at(&self, snapshot: &Snapshot, position: u64) -> Result<Option<Stored>, Problem> {
        let mut entry = None;
        snapshot.read(position..=position, |_, sealed| {
            entry = self.opened(position, sealed);
            false
        })?;
        Ok(if let Some(Entry::Message(message)) = entry { Some(message) } else { None })
    }
}

impl Serving {
    /// The next messages, which are none at the end. `None` if the log cannot be read, and in place of the end if some were left out.
    pub(crate) async fn next(mut self) -> Option<(Vec<Stored>, Self)> {
        if self.wanted.is_empty() && self.heads.as_ref().is_none_or(BinaryHeap::is_empty) {
            return (!self.is_partial).then_some((Vec::new(), self));
        }
        // A member that was killed takes nothing for a while, and must not keep others waiting.
        let log = self.log.clone();
        let _turn = log.turns.acquire().await.ok()?;
        let read = move || {
            let log = self.log.clone();
            log.file.with(|tables| self.read(&tables.snapshot(&log.file.topic)?)).ok().map(|messages| (messages, self))
        };
        task::blocking(read).await?.filter(|(messages, rest)| !messages.is_empty() || !rest.is_partial)
    }

    fn read(&mut self, snapshot: &Snapshot) -> Result<Vec<Stored>, Problem> {
        let mut heads = self.heads.take().unwrap_or_default();
        if heads.is_empty() {
            let mut authors: Vec<PeerId> = self.wanted.keys().map(|voice| voice.author).collect();
            authors.dedup();
            for author in authors {
                heads.extend(self.take_first(snapshot, author)?);
            }
        }
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH
            && let Some(Reverse((position, voice, number))) = heads.pop()
        {
            match self.log.message_at(snapshot, position)? {
                Some(message) => {
                    bytes += message.size();
                    messages.push(message);
                }
                None => self.log.note_damage(&voice, number, position),
            }
            heads.extend(self.take_first(snapshot, voice.author)?);
        }
        self.heads = Some(heads);
        Ok(messages)
    }

    /// The author's first wanted message that is on disk.
    fn take_first(&mut self, snapshot: &Snapshot, author: PeerId) -> Result<Option<Head>, Problem> {
        let least = SessionId { author, session: 0, signed: false };
        while let Some((&voice, numbers)) = self.wanted.range_mut(least..).next().filter(|(it, _)| it.author == author)
        {
            let first = numbers.first().filter(|first| numbers.remove(*first));
            if numbers.is_empty() {
                self.wanted.remove(&voice);
            }
            let Some(number) = first else { continue };
            match snapshot.position(&(self.log.name_of(&voice), number))? {
                Some(position) => return Ok(Some(Reverse((position, voice, number)))),
                None => self.is_partial |= self.log.is_failing(),
            }
        }
        Ok(None)
    }
}
