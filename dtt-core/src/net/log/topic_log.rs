//! The log of one topic: what is in it, and what waits for the disk.

use std::{
    collections::{BTreeSet, HashSet, VecDeque},
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::{
    runtime::Handle,
    sync::{Notify, OwnedSemaphorePermit, Semaphore, watch},
    time::Instant,
};

use super::{
    begun::{self, Kept},
    entry::{Entry, Said},
    file::{self, File, unless_damaged},
    store::{About, Name, Number, Problem, Row},
};
use crate::{
    config::LogConfig,
    error::Result,
    log::{Held, Session},
    net::{clock::unix_ms, host},
    sync::Unpoisoned,
    talk::{Budget, Voice},
    tracker::PeerId,
    wire::{LogKey, v2::Envelope},
};

/// Members for which the log is read at once.
const SERVED: usize = 4;
/// Bytes of the last entries that stay in memory for readers that keep up.
const RECENT: usize = 1 << 20;
/// What an entry costs beside its bytes, on disk and in memory.
pub(super) const ENTRY: usize = 128;
/// Bytes that may wait for the disk before whoever adds more has to wait.
pub(super) const WAITING: usize = 16 << 20;
/// While the log catches up, so much of what is said now waits for what was said before.
const MAX_HELD_BACK: usize = 8 << 20;
/// The first position of a new log is the time of its making. So positions of an earlier file, which somebody has removed, are lower.
const BASE: u32 = 20;

/// The log of one topic.
#[derive(Debug)]
pub(in crate::net) struct Log {
    pub(super) file: Arc<File>,
    pub(super) topic: Number,
    pub(super) key: LogKey,
    pub(super) keep_ms: u64,
    pub(super) size: u64,
    pub(super) state: Mutex<State>,
    /// The position up to which readers may read.
    pub(super) readable: watch::Sender<u64>,
    /// The last position of what was here before this node joined.
    pub(super) old: u64,
    /// The last position when the log had caught up with its first neighbors.
    pub(super) caught_up: watch::Sender<Option<u64>>,
    /// Whom the log can ask for what it lacks.
    pub(super) neighbors: watch::Sender<HashSet<PeerId>>,
    /// Whether the node rests, and asks nobody.
    pub(super) paused: watch::Sender<bool>,
    /// Told when nobody had a message.
    pub(super) lost: Notify,
    /// What each member may get: the whole log twice, and then so much a second.
    pub(super) budget: Mutex<Budget>,
    /// Since when times count for it.
    pub(super) begin: Instant,
    /// Where its readers run. A program may subscribe on any thread.
    pub(super) runtime: Handle,
    /// Members for which the log is read at once.
    pub(super) turns: Arc<Semaphore>,
    /// Payloads that have come in part.
    pub(super) begun: Mutex<Vec<Kept>>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) held: Held,
    pub(super) next: u64,
    /// Entries that are not on disk yet, and sessions that have changed.
    pub(super) waiting: VecDeque<(u64, Entry)>,
    pub(super) waiting_bytes: usize,
    pub(super) changed: BTreeSet<Voice>,
    /// Whether the file's thread knows that something waits.
    pub(super) is_noted: bool,
    /// Sessions that are being written.
    pub(super) under_way: BTreeSet<Voice>,
    /// What could not be written.
    pub(super) left: Vec<Row>,
    /// The position up to which everything is on disk.
    pub(super) on_disk: u64,
    /// When the last message was sent, in unix milliseconds.
    pub(super) last_ms: u64,
    /// While the log is too large, or too old at its beginning, the size that it is to have.
    pub(super) trims_to: Option<u64>,
    /// The last entries, with those that wait.
    pub(super) recent: VecDeque<(u64, Entry)>,
    pub(super) recent_bytes: usize,
    pub(super) about: About,
    pub(super) tidy_at: u64,
    /// What was said while the log catches up. `None` if it does not.
    pub(super) held_back: Option<Vec<Said>>,
    pub(super) held_back_bytes: usize,
    pub(super) is_closed: bool,
}

/// A session as the file has it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Written {
    pub(super) author: PeerId,
    pub(super) session: u64,
    pub(super) signed: bool,
    pub(super) kept: Session,
}

/// A topic that could not be joined has never closed its log.
impl Drop for Log {
    fn drop(&mut self) {
        if !self.lock().is_closed {
            self.file.release(Some(&self.topic));
        }
    }
}

impl Log {
    /// Opens the log that a topic's options name, if they name one.
    pub(in crate::net) async fn open(config: &LogConfig, key: LogKey) -> Result<Option<Arc<Self>>> {
        let Some(path) = config.path().clone() else { return Ok(None) };
        let (keep_ms, size) = (u64::try_from(config.keep().as_millis()).unwrap_or(u64::MAX), config.size() as u64);
        let opened = host::blocking(move || Self::open_now(&path, key, keep_ms, size)).await;
        opened.unwrap_or_else(|| Err(crate::Error::Internal("the log was not opened".into()))).map(Some)
    }

    fn open_now(path: &Path, key: LogKey, keep_ms: u64, size: u64) -> Result<Arc<Self>> {
        let file = File::open(path)?;
        let mut taken = None;
        let read = unless_damaged(|| {
            let store = file.store();
            let store = store.as_ref().ok_or_else(Problem::closed)?;
            let topic = store.topic(&key.name())?;
            if !file.take(topic) {
                return Err(Problem::in_use());
            }
            taken = Some(topic);
            let mut held = Held::default();
            store.sessions(&topic, |name, sealed| {
                let written = key.open(&name, sealed).and_then(|written| postcard::from_bytes(&written).ok());
                if let Some(Written { author, session, signed, kept }) = written {
                    held.restore(&Voice { author, session, signed }, kept);
                }
            })?;
            let (last, mut last_ms) = (store.last(&topic)?, 0);
            store.read(&topic, last.unwrap_or(u64::MAX), |position, sealed| {
                let entry = key.open(&position.to_be_bytes(), sealed).and_then(Entry::from_bytes);
                last_ms = entry.map_or(0, |entry| entry.sent_ms());
                false
            })?;
            let begun = begun::read(store, &topic, |sealed| key.open(&topic, sealed));
            Ok((topic, held, store.about(&topic)?, last, last_ms, begun))
        });
        let (topic, held, about, last, last_ms, begun) = read.map_err(|error| {
            file.release(taken.as_ref());
            file::problem(path, error)
        })?;
        let next = last.map_or(unix_ms() << BASE, |last| last + 1);
        let state = State { held, next, about, last_ms, on_disk: next - 1, ..State::default() };
        let readable = watch::Sender::new(next - 1);
        Ok(Arc::new(Self {
            file,
            topic,
            key,
            keep_ms,
            size,
            state: state.into(),
            readable,
            old: next - 1,
            caught_up: watch::Sender::default(),
            neighbors: watch::Sender::default(),
            paused: watch::Sender::default(),
            lost: Notify::new(),
            budget: Budget::new(0, size.saturating_mul(2) as usize).into(),
            begin: Instant::now(),
            runtime: Handle::current(),
            turns: Semaphore::new(SERVED).into(),
            begun: begun.into(),
        }))
    }

    /// Adds what a member said. Returns false if it is there already.
    pub(in crate::net) fn add(self: &Arc<Self>, said: Said) -> bool {
        let Some((voice, number)) = said.voice_and_number() else { return false };
        let mut state = self.lock();
        if state.is_closed || !state.held.insert(&voice, number) {
            return false;
        }
        state.changed.insert(voice);
        let entry = Entry::Message(said);
        state.last_ms = state.last_ms.max(entry.sent_ms());
        self.push(state, entry);
        true
    }

    /// Adds what this node hears now. It waits while the log catches up, so that earlier messages come first.
    pub(in crate::net) fn hear(self: &Arc<Self>, envelope: &Bytes, content: &Bytes, late: bool) {
        let Some(head) = Envelope::of_log(envelope).map(|envelope| envelope.head) else { return };
        if head.neighbors_only {
            return;
        }
        let said = Said { envelope: envelope.clone(), payload: head.detached.then(|| content.clone()), late };
        let (mut state, size) = (self.lock(), said.size() + ENTRY);
        if let Some(held_back) = &mut state.held_back {
            held_back.push(said);
            state.held_back_bytes += size;
            if state.held_back_bytes > MAX_HELD_BACK {
                drop(state);
                self.go_on();
            }
            return;
        }
        drop(state);
        self.add(said);
    }

    /// A member became a neighbor, or is none anymore. With the first one, the log begins to catch up.
    pub(in crate::net) fn neighbor(&self, peer: PeerId, is_neighbor: bool) {
        self.neighbors.send_modify(|neighbors| {
            if !is_neighbor {
                neighbors.remove(&peer);
                return;
            }
            if neighbors.is_empty() {
                self.lock().held_back.get_or_insert_default();
            }
            neighbors.insert(peer);
        });
    }

    /// Those whom the log can ask for what it lacks.
    pub(in crate::net) fn neighbors(&self) -> watch::Receiver<HashSet<PeerId>> {
        self.neighbors.subscribe()
    }

    /// The node begins to rest, or has ended that.
    pub(in crate::net) fn set_paused(&self, paused: bool) {
        self.paused.send_replace(paused);
    }

    /// Whether the node rests.
    pub(in crate::net) fn paused(&self) -> watch::Receiver<bool> {
        self.paused.subscribe()
    }

    /// Told when nobody had a message.
    pub(in crate::net) fn lost(&self) -> &Notify {
        &self.lost
    }

    /// Waits until the log can be read for another member.
    pub(in crate::net) async fn turn(&self) -> Option<OwnedSemaphorePermit> {
        self.turns.clone().acquire_owned().await.ok()
    }

    /// The log wants what was sent since this time.
    pub(in crate::net) fn since_ms(&self) -> u64 {
        unix_ms().saturating_sub(self.keep_ms).max(self.lock().about.horizon)
    }

    /// When the last message was sent that is here.
    pub(in crate::net) fn last_ms(&self) -> u64 {
        self.lock().last_ms
    }

    /// What is missing in the middle of sessions, and was not told.
    pub(in crate::net) fn untold(&self) -> Vec<(Voice, u64, u64)> {
        self.lock().held.untold().collect()
    }

    /// The log has caught up, or does not wait any longer.
    pub(in crate::net) fn go_on(self: &Arc<Self>) {
        let held_back = {
            let mut state = self.lock();
            state.held_back_bytes = 0;
            state.held_back.take()
        };
        for said in held_back.into_iter().flatten() {
            self.add(said);
        }
    }

    /// Tells the program of messages that nobody has.
    pub(in crate::net) fn miss(self: &Arc<Self>, voice: &Voice, first: u64, end: u64) {
        let mut state = self.lock();
        state.held.told(voice, first, end);
        state.changed.insert(*voice);
        self.push(state, Entry::Missed { author: voice.author, first, count: end - first });
    }

    fn push(self: &Arc<Self>, mut state: MutexGuard<'_, State>, entry: Entry) {
        let (position, size) = (state.next, entry.size() + ENTRY);
        state.next += 1;
        state.about.bytes += size as u64;
        state.waiting_bytes += size;
        state.recent_bytes += size;
        state.waiting.push_back((position, entry.clone()));
        state.recent.push_back((position, entry));
        while state.recent_bytes > RECENT && state.recent.len() > 1 {
            state.recent_bytes -= state.recent.pop_front().map_or(0, |(_, entry)| entry.size() + ENTRY);
        }
        // The log may close as soon as others get it.
        if !std::mem::replace(&mut state.is_noted, true) {
            self.file.wake(self.clone());
        }
    }

    /// Waits until the disk has taken enough.
    pub(in crate::net) async fn room(&self) {
        let mut readable = self.readable.subscribe();
        while self.lock().waiting_bytes > WAITING && readable.changed().await.is_ok() {}
    }

    /// Writes the rest, and lets go of the file.
    pub(in crate::net) async fn close(self: &Arc<Self>) {
        self.go_on();
        if std::mem::replace(&mut self.lock().is_closed, true) {
            return;
        }
        let mut closed = self.file.closed();
        self.file.release(Some(&self.topic));
        let (until, mut readable) = (self.lock().next - 1, self.readable());
        tokio::select! {
            _ = closed.wait_for(|closed| *closed) => {}
            _ = readable.wait_for(|readable| *readable >= until), if self.file.is_shared() => {}
        }
    }

    pub(super) fn name_of(&self, voice: &Voice) -> Name {
        self.key.name_of(&voice.author, voice.session, voice.signed)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}
