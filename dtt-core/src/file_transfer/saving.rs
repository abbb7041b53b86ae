//! Puts received pieces into a folder.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use iroh::EndpointId;

use super::partial::{self, Progress};
use crate::{
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
        task,
    },
    store::Log,
    wire::{
        TopicId,
        v2::piece::{FileHead, Piece, PieceError},
    },
};

/// A folder is searched for stale files at most so many times within `log.keep`.
const SWEEPS_PER_KEEP: u64 = 16;

/// How far a received file has come: see [`Topic::save_piece`](crate::Topic::save_piece).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedFile {
    /// What the sender has said of the file. Any member can say anything, so never use it as a path unchecked.
    pub note: Bytes,
    /// The file's size in bytes.
    pub size: u64,
    /// How many of those bytes are in the folder.
    pub saved: u64,
    /// Where the file is. It is set by the piece that makes the file whole, once the file is verified.
    pub path: Option<PathBuf>,
}

/// When each folder was last searched for stale files. The lock also keeps two calls, or a canceled one and its repetition, from
/// writing at the same time.
#[derive(Debug, Default)]
pub(crate) struct Saver(Arc<Mutex<HashMap<PathBuf, u64>>>);

impl Saver {
    /// What another member has got wrong is no error here. The program would meet that error again in each run.
    pub(crate) async fn save(
        &self,
        log: &Log,
        topic: &TopicId,
        (author, is_signed): (EndpointId, bool),
        content: &Bytes,
        folder: PathBuf,
    ) -> Result<Option<SavedFile>> {
        let piece = match Piece::from_bytes(content) {
            Ok(piece) => piece,
            Err(PieceError::Magic) => return Ok(None),
            Err(problem) => {
                tracing::warn!(target: "dtt::topic", "a message of {author} is not saved: {problem}");
                return Ok(None);
            }
        };

        let FileHead { note, size, .. } = piece.file.clone();
        let name = file_name(topic, author, is_signed, &piece.file);
        let path = folder.join(&name);
        let (sweeps, now_ms, keep_ms) = (self.0.clone(), log.confirmed_time(), log.keep_ms);
        let save = move || {
            let mut sweeps = sweeps.lock().unpoisoned();
            let saved = partial::save(&folder, &name, &piece, now_ms);
            // Also after a failure, since stale files may be what fills the disk.
            if let Some(now_ms) = now_ms {
                sweep_if_due(&mut sweeps, &folder, now_ms, keep_ms);
            }
            saved.map_err(|error| Error::System(format!("the folder {} cannot be written: {error}", folder.display())))
        };

        Ok(match task::blocking(save).await.ok_or(Error::Closed("the topic"))?? {
            Progress::Saved(saved) => Some(SavedFile { note, size, saved, path: None }),
            Progress::Whole => Some(SavedFile { note, size, saved: size, path: Some(path) }),
            Progress::Void => {
                tracing::warn!(target: "dtt::topic", "a file of {author} differs from its digest, and was deleted");
                None
            }
        })
    }
}

fn sweep_if_due(sweeps: &mut HashMap<PathBuf, u64>, folder: &Path, now_ms: u64, keep_ms: u64) {
    sweeps.retain(|_, swept_ms| now_ms.abs_diff(*swept_ms) < keep_ms / SWEEPS_PER_KEEP);
    if sweeps.contains_key(folder) {
        return;
    }

    sweeps.insert(folder.to_owned(), now_ms);
    if let Err(error) = partial::remove_stale(folder, now_ms, keep_ms) {
        tracing::warn!(target: "dtt::topic", "the stale files in {} cannot be deleted: {error}", folder.display());
    }
}

/// The hash covers all that a piece claims. So a false claim, or an unsigned piece in another member's name, begins another file.
fn file_name(topic: &TopicId, author: EndpointId, is_signed: bool, file: &FileHead) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&topic.hash());
    hasher.update(author.as_bytes());
    hasher.update(&[is_signed.into()]);
    hasher.update(&file.digest);
    hasher.update(&file.size.to_le_bytes());
    hasher.update(&file.note);

    let hash = hasher.finalize();
    format!("{}-{}", HEXLOWER.encode(&author.as_bytes()[..5]), HEXLOWER.encode(&hash.as_bytes()[..16]))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_name_is_plain_and_differs_for_each_author_and_each_claim() {
        let [ada, bob] = [1, 2].map(|byte| iroh::SecretKey::from_bytes(&[byte; 32]).public());
        let [topic, other_topic] = [1, 2].map(|byte| TopicId::from_hash(&[byte; 32]));
        let file = FileHead { digest: [7; 32], size: 5, note: "../../.profile".into() };
        let names = [
            file_name(&topic, ada, true, &file),
            file_name(&other_topic, ada, true, &file),
            file_name(&topic, bob, true, &file),
            file_name(&topic, ada, false, &file),
            file_name(&topic, ada, true, &FileHead { digest: [8; 32], ..file.clone() }),
            file_name(&topic, ada, true, &FileHead { size: 6, ..file.clone() }),
            file_name(&topic, ada, true, &FileHead { note: "/".into(), ..file.clone() }),
        ];

        assert_eq!(BTreeSet::from_iter(&names).len(), names.len());
        assert!(names.iter().all(|name| name.chars().all(|it| it.is_ascii_hexdigit() || it == '-')), "{names:?}");
    }
}
