//! What readers get of a topic's log.

use std::sync::Arc;

use tokio::sync::watch;

use super::{entry::Entry, topic_log::Log};
use crate::net::host;

/// The most bytes that are read at once.
const READ: usize = 1 << 20;

impl Log {
    pub(super) fn opened(&self, position: u64, sealed: &[u8]) -> Option<Entry> {
        Entry::from_bytes(self.key.open(&position.to_be_bytes(), sealed)?)
    }

    /// Runs a reader.
    pub(in crate::net) fn run(&self, reader: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(host::bind(reader));
    }

    /// The log has asked its neighbors for everything that it lacks.
    pub(in crate::net) fn has_caught_up(&self) {
        let last = self.lock().next - 1;
        self.caught_up.send_if_modified(|caught_up| caught_up.is_none() && caught_up.replace(last).is_none());
    }

    /// Tells the position up to which everything was said before this node came.
    pub(in crate::net) fn caught_up(&self) -> watch::Receiver<Option<u64>> {
        self.caught_up.subscribe()
    }

    /// Whether an entry was here before this node joined.
    pub(in crate::net) fn is_old(&self, position: u64) -> bool {
        position <= self.old
    }

    /// The cursor after which so many entries follow.
    pub(in crate::net) fn cursor_before(&self, count: u64) -> u64 {
        (self.lock().next - 1).saturating_sub(count)
    }

    /// The position from which a reader goes on. If this log has never given out the cursor, that is its beginning.
    pub(in crate::net) fn position(&self, cursor: u64) -> u64 {
        if cursor < self.lock().next { cursor } else { 0 }
    }

    /// Tells the position up to which there is something to read.
    pub(in crate::net) fn readable(&self) -> watch::Receiver<u64> {
        self.readable.subscribe()
    }

    /// The next entries after a position, each with its own, and the position after which to go on.
    pub(in crate::net) async fn read(self: &Arc<Self>, after: u64, most: usize) -> (u64, Vec<(u64, Entry)>) {
        let readable = *self.readable.borrow();
        if after >= readable {
            return (after, Vec::new());
        }
        {
            let state = self.lock();
            if state.recent.front().is_some_and(|(first, _)| *first <= after + 1) {
                let next = state.recent.iter().skip_while(|(position, _)| *position <= after);
                let next: Vec<_> = next.take_while(|(position, _)| *position <= readable).take(most).cloned().collect();
                return (next.last().map_or(after, |(last, _)| *last), next);
            }
            // What cannot be written is told all the same.
            if state.left.first().is_some_and(|first| first.position <= after + 1) {
                let next = state.left.iter().skip_while(|row| row.position <= after).take(most);
                let next: Vec<_> =
                    next.filter_map(|row| Some((row.position, self.opened(row.position, &row.sealed)?))).collect();
                return (next.last().map_or(after, |(last, _)| *last), next);
            }
        }
        let this = self.clone();
        let read = host::blocking(move || {
            let (mut entries, mut bytes, mut next) = (Vec::new(), 0, after);
            let store = this.file.store();
            let store = store.as_ref()?;
            let read = store.read(&this.topic, after + 1, |position, sealed| {
                (bytes, next) = (bytes + sealed.len(), position);
                // A damaged entry is left out.
                entries.extend(this.opened(position, sealed).map(|entry| (position, entry)));
                position < readable && entries.len() < most && bytes < READ
            });
            read.ok().map(|()| (next, entries))
        });
        read.await.flatten().unwrap_or((after, Vec::new()))
    }

    /// The cursor that a reader may keep once it has this entry. What is not on disk would come again.
    pub(in crate::net) fn cursor(&self, position: u64) -> u64 {
        self.lock().on_disk.min(position)
    }
}
