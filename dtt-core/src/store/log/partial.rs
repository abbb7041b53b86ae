//! Partial downloads of payloads, which resume after a restart.

use std::sync::Arc;

use bytes::Bytes;

use super::topic_log::Log;
use crate::{
    base::{clock::unix_ms, sync::Unpoisoned, task},
    store::{
        files::{
            error::StoreError,
            schema::{Name, PieceChanges},
            tables::Tables,
        },
        memory::entry::PartialRecord,
        proto::{Begun, Ranges},
        timers,
    },
    wire::v2::Detached,
};

/// Beyond this, the partial download with the fewest pieces is deleted, so that photos do not displace most of a video.
const MAX_PARTIALS: usize = 8;

/// The partial downloads in a log.
#[derive(Debug)]
pub(crate) struct Downloads<'a> {
    pub(super) log: &'a Arc<Log>,
}

impl Log {
    pub(crate) fn downloads(self: &Arc<Self>) -> Downloads<'_> {
        Downloads { log: self }
    }
}

impl Downloads<'_> {
    /// The partial downloads.
    pub(crate) fn partials(&self) -> Vec<Begun> {
        self.log.partials.lock().unpoisoned().iter().map(|record| record.download.clone()).collect()
    }

    fn stored_pieces(&self, payload: &Detached) -> Option<Ranges> {
        self.partials().into_iter().find(|download| download.root == payload.root).map(|download| download.pieces)
    }

    /// Stores the pieces that are not stored yet.
    pub(crate) async fn keep_pieces(&self, payload: &Detached, mut pieces: Vec<(u64, Bytes)>) {
        let stored = self.stored_pieces(payload).unwrap_or_default();
        pieces.retain(|(number, _)| !stored.contains(*number));
        if pieces.is_empty() {
            return;
        }

        let root = payload.root;
        let is_stored = self.change_pieces(move |log| {
            let seal = |(number, piece): &(u64, Bytes)| (*number, log.key.seal(&number.to_be_bytes(), piece));
            let added = pieces.iter().map(seal).collect();
            let name = log.name_of_payload(&root);

            let mut partials = log.partials.lock().unpoisoned();
            let mut deleted = Vec::new();
            let index = partials.iter().position(|record| record.download.root == root).unwrap_or_else(|| {
                let smallest = (0..partials.len()).min_by_key(|index| partials[*index].download.pieces.count());
                if let Some(smallest) = smallest.filter(|_| partials.len() == MAX_PARTIALS) {
                    deleted = log.downloads().piece_keys(&partials.remove(smallest));
                }
                let download = Begun { root, pieces: Default::default() };
                partials.push(PartialRecord { download, began_ms: unix_ms() });
                partials.len() - 1
            });
            for (number, _) in &pieces {
                partials[index].download.pieces.insert(*number);
            }
            PieceChanges { partials: log.downloads().sealed(&partials), name, added, deleted }
        });

        if !is_stored.await {
            // Peers would skip pieces that are listed but not stored.
            self.log.partials.lock().unpoisoned().retain(|record| record.download.root != root);
        }
    }

    /// Deletes a partial download that is complete or corrupt.
    pub(crate) async fn forget_pieces(&self, payload: &Detached) {
        let root = payload.root;
        if self.stored_pieces(payload).is_some() {
            self.change_pieces(move |log| {
                let name = log.name_of_payload(&root);
                let mut partials = log.partials.lock().unpoisoned();
                let index = partials.iter().position(|record| record.download.root == root);
                let deleted = index.map_or_else(Vec::new, |index| log.downloads().piece_keys(&partials.remove(index)));
                PieceChanges { partials: log.downloads().sealed(&partials), name, added: Vec::new(), deleted }
            })
            .await;
        }
    }

    /// The pieces of a payload that are here, in their order.
    pub(crate) async fn pieces(&self, payload: &Detached) -> Vec<(u64, Bytes)> {
        if self.stored_pieces(payload).is_none() {
            return Vec::new();
        }

        let log = self.log.clone();
        let name = self.log.name_of_payload(&payload.root);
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
    async fn change_pieces(&self, change: impl FnOnce(&Arc<Log>) -> PieceChanges + Send + 'static) -> bool {
        let log = self.log.clone();
        let write = move || {
            let change = change(&log);
            log.file
                .with(|tables| tables.change_pieces(&log.file.topic, change))
                .inspect_err(|problem| log.note_refused_write(problem))
        };
        task::blocking(write).await.is_some_and(|written| written.is_ok())
    }

    fn piece_keys(&self, PartialRecord { download, .. }: &PartialRecord) -> Vec<(Name, u64)> {
        let name = self.log.name_of_payload(&download.root);
        download.pieces.iter().flat_map(|(first, end)| first..end).map(|number| (name, number)).collect()
    }

    fn sealed(&self, partials: &[PartialRecord]) -> Vec<u8> {
        self.log.seal(&self.log.file.topic, &partials)
    }

    /// Loads the partial downloads, and deletes the expired ones.
    pub(super) fn load(&self, tables: &Tables) -> Result<(), StoreError> {
        let topic = &self.log.file.topic;
        let sealed = tables.partials(topic).unwrap_or_else(|error| {
            tracing::debug!(target: "dtt::topic", %error, "cannot read the partial downloads");
            None
        });
        let all: Vec<PartialRecord> = sealed.and_then(|sealed| self.log.open_value(topic, &sealed)).unwrap_or_default();
        let oldest = unix_ms().saturating_sub(timers::PARTIAL_DOWNLOAD_TTL.as_millis() as u64);
        let (current, expired): (Vec<_>, Vec<_>) = all.into_iter().partition(|record| record.began_ms > oldest);
        let deleted: Vec<_> = expired.iter().flat_map(|record| self.piece_keys(record)).collect();
        if !deleted.is_empty() {
            tables.change_pieces(
                topic,
                PieceChanges { partials: self.sealed(&current), name: [0; 16], added: Vec::new(), deleted },
            )?;
        }
        *self.log.partials.lock().unpoisoned() = current;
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
        log.downloads().keep_pieces(&payload, vec![(0, piece(0)), (2, piece(2))]).await;
        log.downloads().keep_pieces(&payload, vec![(127, piece(127))]).await;
        log.close().await.unwrap();

        let log = open().await;
        assert_eq!(log.downloads().pieces(&payload).await, [(0, piece(0)), (2, piece(2)), (127, piece(127))]);
        assert_eq!(log.downloads().partials()[0].pieces, Ranges::of_all([(0, 1), (2, 3), (127, 128)]));

        log.downloads().forget_pieces(&payload).await;
        assert_eq!((log.downloads().pieces(&payload).await, log.downloads().partials()), (Vec::new(), Vec::new()));
        log.close().await.unwrap();
        std::fs::remove_file(path).unwrap();
    }

    #[tokio::test]
    async fn small_downloads_do_not_displace_a_large_one() {
        let path = std::env::temp_dir().join(format!("dtt-log-displaced-{}", std::process::id()));
        let config = LogConfig::builder().path(Some(path.clone())).build();
        let key = TopicKeys::new(Root::from_bytes(&[1; 32]), None).log_key();
        let log = Log::open(&config, key).await.unwrap().unwrap();
        let keep = async |byte: u8, count: u64| {
            let (payload, _) = Detached::of(&vec![byte; 10 * Detached::PIECE]);
            let pieces = (0..count).map(|number| (number, vec![byte; Detached::PIECE].into()));
            log.downloads().keep_pieces(&payload, pieces.collect()).await;
            payload
        };

        let video = keep(0, 5).await;
        for photo in 1..12 {
            keep(photo, 1).await;
        }
        assert_eq!(log.downloads().partials().len(), 8);
        assert_eq!(log.downloads().pieces(&video).await.len(), 5);
        log.close().await.unwrap();
        std::fs::remove_file(path).unwrap();
    }
}
