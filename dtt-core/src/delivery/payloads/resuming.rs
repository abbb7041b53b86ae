//! Keeps the pieces of an unfinished transfer, so that the next one goes on where it has ended, whichever request has brought the pieces.
//!
//! Memory keeps them across an outage, a pause or a suspension, each of which drops the transfer's task. A log also keeps them across a
//! restart. The pieces are unverified, so the next transfer checks them against the hashes or the root.

use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use lru::LruCache;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::payload::Parts;
use crate::{
    base::{ranges::Ranges, sync::Unpoisoned, task, time::timeout},
    delivery::timers,
    store::{Begun, Log},
    wire::v2::Detached,
};

/// Pieces that are written at once on a fast link: 1 MiB.
const WRITE_BATCH: usize = 64;
/// Beyond this, the pieces of the oldest unfinished transfer leave memory.
const MAX_UNFINISHED: NonZeroUsize = NonZeroUsize::new(8).unwrap();

type Pieces = Vec<(u64, Bytes)>;

#[derive(Debug)]
pub(super) struct Unfinished {
    pub(super) log: Option<Arc<Log>>,
    memory: Mutex<LruCache<Detached, Pieces>>,
}

impl Unfinished {
    pub(super) fn new(log: Option<Arc<Log>>) -> Self {
        Self { log, memory: LruCache::sparse(MAX_UNFINISHED).into() }
    }

    /// The pieces that memory or the log has of each payload.
    pub(super) fn partials(&self) -> Vec<Begun> {
        let mut partials = self.log.as_ref().map_or_else(Vec::new, |log| log.downloads().partials());
        for (payload, pieces) in self.memory.lock().unpoisoned().iter() {
            let numbers = Ranges::of_all(pieces.iter().map(|(number, _)| (*number, number + 1)));
            match partials.iter_mut().find(|partial| partial.root == payload.root) {
                Some(partial) => partial.pieces = partial.pieces.with(&numbers),
                None => partials.push(Begun { root: payload.root, pieces: numbers }),
            }
        }
        partials
    }

    pub(super) fn keep_in_memory(&self, payload: Detached, new: Pieces) {
        if new.is_empty() {
            return;
        }
        let mut memory = self.memory.lock().unpoisoned();
        let pieces = memory.get_or_insert_mut(payload, Vec::new);
        // The new pieces come first, since they may replace wrong ones.
        pieces.splice(..0, new);
        pieces.sort_by_key(|(number, _)| *number);
        pieces.dedup_by_key(|(number, _)| *number);
    }

    pub(super) fn forget_in_memory(&self, payload: &Detached) {
        self.memory.lock().unpoisoned().pop(payload);
    }

    /// Runs a transfer that adds to `parts`. If the transfer returns true, the kept pieces are deleted.
    ///
    /// The log is written by a task of its own, so that a complete payload never waits for the disk.
    pub(super) async fn run(
        &self,
        payload: &Detached,
        parts: &watch::Sender<Parts>,
        transfer: impl Future<Output = bool>,
    ) -> bool {
        if payload.pieces() == 1 {
            return transfer.await;
        }
        let interrupted = KeepOnDrop { unfinished: self, payload, parts };

        let kept = self.partials().into_iter().find(|partial| partial.root == payload.root);
        parts.send_modify(|parts| parts.unverified = kept.map(|kept| kept.pieces).unwrap_or_default());

        let ended = CancellationToken::new();
        let ends = ended.clone().drop_guard();
        let storing = self.log.clone().map(|log| {
            let task = task::spawn(store_until(log.clone(), ended.clone(), *payload, parts.subscribe()));
            (log, task)
        });
        let transfer = async {
            let _ends = ends;
            transfer.await
        };
        let verify_kept = async {
            let mut changes = parts.subscribe();
            let hashes = async { changes.wait_for(|it| !it.hashes.is_empty()).await.ok().map(|it| it.hashes.clone()) };
            if let Some(hashes) = ended.run_until_cancelled(hashes).await.flatten() {
                self.restore(payload, parts, |number, piece| payload.has_piece(&hashes, number, piece)).await;
                parts.send_modify(|parts| parts.unverified = Ranges::default());
            }
        };
        let (is_done, ()) = tokio::join!(transfer, verify_kept);

        if is_done {
            std::mem::forget(interrupted);
            self.forget_in_memory(payload);
        }
        let Some((log, storing)) = storing else { return is_done };

        if is_done {
            let payload = *payload;
            task::spawn(async move {
                // A batch that is being written would bring the pieces back.
                let _ = storing.await;
                log.downloads().forget_pieces(&payload).await;
            });
        } else {
            let _ = storing.await;
            let pieces = received_since(&parts.borrow(), 0);
            log.downloads().keep_pieces(payload, pieces).await;
        }
        is_done
    }

    /// Adds the kept pieces that pass a test.
    pub(super) async fn restore(
        &self,
        payload: &Detached,
        parts: &watch::Sender<Parts>,
        is_valid: impl Fn(usize, &[u8]) -> bool,
    ) {
        let mut pieces = self.memory.lock().unpoisoned().peek(payload).cloned().unwrap_or_default();
        if let Some(log) = &self.log {
            pieces.extend(log.downloads().pieces(payload).await);
        }
        for (number, piece) in pieces {
            parts.send_if_modified(|parts| is_valid(number as usize, &piece) && parts.add(number as usize, piece));
        }
    }
}

/// Writes the pieces to the log in batches. A process can end without notice, so a slow transfer writes smaller batches.
async fn store_until(log: Arc<Log>, ended: CancellationToken, payload: Detached, mut parts: watch::Receiver<Parts>) {
    let mut stored = 0;
    loop {
        let is_full = |it: &Parts| it.received.len() >= stored + WRITE_BATCH && !it.are_whole();
        let batch = async { drop(timeout(timers::PIECE_WRITE_DELAY, parts.wait_for(is_full)).await) };
        ended.run_until_cancelled(batch).await;
        if ended.is_cancelled() {
            return;
        }

        let pieces = received_since(&parts.borrow(), stored);
        stored += pieces.len();
        log.downloads().keep_pieces(&payload, pieces).await;
    }
}

/// The pieces in the order of their arrival, without the first `count`.
fn received_since(parts: &Parts, count: usize) -> Pieces {
    let piece = |number: &u32| Some((u64::from(*number), parts.pieces[*number as usize].clone()?));
    parts.received[count..].iter().filter_map(piece).collect()
}

struct KeepOnDrop<'a> {
    unfinished: &'a Unfinished,
    payload: &'a Detached,
    parts: &'a watch::Sender<Parts>,
}

impl Drop for KeepOnDrop<'_> {
    fn drop(&mut self) {
        // A push can complete the payload, and the transfer may be dropped before it has noticed.
        let parts = self.parts.borrow();
        if !parts.are_whole() {
            self.unfinished.keep_in_memory(*self.payload, received_since(&parts, 0));
        }
    }
}
