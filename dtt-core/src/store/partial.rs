//! Large payloads that have come in part. If the program ends before the rest is here, the next run fetches only the rest.

use std::sync::Arc;

use bytes::Bytes;

use super::{
    entry::Kept,
    proto::{Begun, Ranges},
    tables::{Name, Pieces, Problem, Tables},
    topic_log::Log,
};
use crate::{
    base::{clock::unix_ms, sync::Unpoisoned, task},
    wire::v2::Detached,
};

/// Fetching a smaller payload anew costs little.
const LEAST: u64 = 1 << 20;
/// Payloads that are kept in part, and for how long.
const MOST: usize = 8;
const KEEP_MS: u64 = 7 * 24 * 3600 * 1000;

impl Log {
    /// Whether the pieces of a payload are kept as they come.
    pub(crate) fn keeps_pieces(payload: &Detached) -> bool {
        payload.length >= LEAST
    }

    /// The payloads that have come in part.
    pub(crate) fn begun(&self) -> Vec<Begun> {
        self.begun.lock().unpoisoned().iter().map(|kept| kept.begun.clone()).collect()
    }

    fn stored_pieces(&self, payload: &Detached) -> Option<Ranges> {
        self.begun().into_iter().find(|begun| begun.root == payload.root).map(|begun| begun.pieces)
    }

    /// Keeps pieces of a payload, each with its number, unless they are here.
    pub(crate) async fn keep_pieces(self: &Arc<Self>, payload: &Detached, mut pieces: Vec<(u64, Bytes)>) {
        let stored = self.stored_pieces(payload).unwrap_or_default();
        pieces.retain(|(number, _)| !stored.contains(*number));
        if pieces.is_empty() {
            return;
        }
        let root = payload.root;
        let is_kept = self.change_pieces(move |log| {
            let seal = |(number, piece): &(u64, Bytes)| (*number, log.key.seal(&number.to_be_bytes(), piece));
            let added = pieces.iter().map(seal).collect();
            let (name, mut begun, mut gone) = (log.name_of_payload(&root), log.begun.lock().unpoisoned(), Vec::new());
            let place = begun.iter().position(|kept| kept.begun.root == root).unwrap_or_else(|| {
                if begun.len() == MOST {
                    gone = log.places(&begun.remove(0));
                }
                begun.push(Kept { begun: Begun { root, pieces: Default::default() }, began_ms: unix_ms() });
                begun.len() - 1
            });
            pieces.iter().for_each(|(number, _)| {
                begun[place].begun.pieces.insert(*number);
            });
            Pieces { begun: log.sealed(&begun), name, added, gone }
        });
        if !is_kept.await {
            // Others would leave out what is not here.
            self.begun.lock().unpoisoned().retain(|kept| kept.begun.root != root);
        }
    }

    /// The whole payload is here, or what came of it is wrong.
    pub(crate) async fn forget_pieces(self: &Arc<Self>, payload: &Detached) {
        let root = payload.root;
        if self.stored_pieces(payload).is_some() {
            self.change_pieces(move |log| {
                let (name, mut begun) = (log.name_of_payload(&root), log.begun.lock().unpoisoned());
                let place = begun.iter().position(|kept| kept.begun.root == root);
                let gone = place.map_or_else(Vec::new, |place| log.places(&begun.remove(place)));
                Pieces { begun: log.sealed(&begun), name, added: Vec::new(), gone }
            })
            .await;
        }
    }

    /// The pieces of a payload that are here, in their order.
    pub(crate) async fn pieces(self: &Arc<Self>, payload: &Detached) -> Vec<(u64, Bytes)> {
        if self.stored_pieces(payload).is_none() {
            return Vec::new();
        }
        let (log, name) = (self.clone(), self.name_of_payload(&payload.root));
        let read = task::blocking(move || {
            let mut pieces = Vec::new();
            log.file
                .with(|tables| {
                    tables.pieces(&log.file.topic, &name, |number, sealed| {
                        let piece = log.key.open(&number.to_be_bytes(), sealed);
                        pieces.extend(piece.map(|piece| (number, Bytes::from(piece))));
                    })
                })
                .map(|()| pieces)
        });
        read.await.and_then(Result::ok).unwrap_or_default()
    }

    /// Returns whether the change is on disk.
    async fn change_pieces(self: &Arc<Self>, change: impl FnOnce(&Self) -> Pieces + Send + 'static) -> bool {
        let log = self.clone();
        let write = move || {
            let change = change(&log);
            log.file.with(|tables| tables.change_pieces(&log.file.topic, change))
        };
        task::blocking(write).await.is_some_and(|written| written.is_ok())
    }

    fn places(&self, Kept { begun, .. }: &Kept) -> Vec<(Name, u64)> {
        let name = self.name_of_payload(&begun.root);
        begun.pieces.iter().flat_map(|(first, end)| first..end).map(|number| (name, number)).collect()
    }

    fn sealed(&self, begun: &[Kept]) -> Vec<u8> {
        self.seal(&self.file.topic, &begun)
    }

    /// Reads which payloads have come in part, and deletes the pieces of those that nobody went on with.
    pub(crate) fn load_begun(&self, tables: &Tables) -> Result<(), Problem> {
        let topic = &self.file.topic;
        let all: Vec<Kept> = tables.begun(topic).and_then(|sealed| self.open_value(topic, &sealed)).unwrap_or_default();
        let oldest = unix_ms().saturating_sub(KEEP_MS);
        let (kept, expired): (Vec<_>, Vec<_>) = all.into_iter().partition(|kept| kept.began_ms > oldest);
        let gone: Vec<_> = expired.iter().flat_map(|kept| self.places(kept)).collect();
        if !gone.is_empty() {
            tables
                .change_pieces(topic, Pieces { begun: self.sealed(&kept), name: [0; 16], added: Vec::new(), gone })?;
        }
        *self.begun.lock().unpoisoned() = kept;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::LogConfig,
        wire::v2::{Root, TopicKeys},
    };

    #[tokio::test]
    async fn pieces_outlast_a_restart() {
        let path = std::env::temp_dir().join(format!("dtt-log-begun-{}", std::process::id()));
        let open = async || {
            let config = LogConfig::builder().path(Some(path.clone())).build();
            Log::open(&config, TopicKeys::new(Root::from_bytes(&[1; 32]), None).log_key()).await.unwrap().unwrap()
        };
        let whole: Bytes = (0..1u32 << 19).flat_map(u32::to_le_bytes).skip(5).collect();
        let (payload, _) = Detached::of(&whole);
        let piece = |number| whole.slice(number * Detached::PIECE..whole.len().min((number + 1) * Detached::PIECE));
        let log = open().await;
        log.keep_pieces(&payload, vec![(0, piece(0)), (2, piece(2))]).await;
        log.keep_pieces(&payload, vec![(127, piece(127))]).await;
        log.close().await;

        let log = open().await;
        assert_eq!(log.pieces(&payload).await, [(0, piece(0)), (2, piece(2)), (127, piece(127))]);
        assert_eq!(log.begun()[0].pieces, Ranges::of_all([(0, 1), (2, 3), (127, 128)]));

        log.forget_pieces(&payload).await;
        assert_eq!((log.pieces(&payload).await, log.begun()), (Vec::new(), Vec::new()));
        log.close().await;
        std::fs::remove_file(path).unwrap();
    }
}
