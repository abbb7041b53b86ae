//! Files, and what no keeper has stored yet.

use std::{fs::File, sync::Arc};

use super::{
    call::{Outcome, RawCancel, run},
    error::RawError,
    event::{Message, MessageId},
    topic::RawTopic,
};

/// A message or a file of this node that no keeper has stored yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash, uniffi::Record)]
#[uniffi::export(Eq, Hash)]
pub struct Upload {
    /// The id of the message, or of the file's first piece.
    pub id: MessageId,
    /// The file's note, or the message's first 256 bytes.
    pub note: Vec<u8>,
    /// The size of the file or message, in bytes.
    pub size: i64,
    /// How many of those bytes this node has published. It is less than the size only for a file that is unfinished.
    pub published: i64,
    /// How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole.
    pub stored: i64,
}

impl From<dtt_core::Upload> for Upload {
    fn from(upload: dtt_core::Upload) -> Self {
        Self {
            id: upload.id.into(),
            note: upload.note.into(),
            size: upload.size as i64,
            published: upload.published as i64,
            stored: upload.stored as i64,
        }
    }
}

/// How far a received file has come.
#[derive(Debug, Clone, PartialEq, Eq, Hash, uniffi::Record)]
#[uniffi::export(Eq, Hash)]
pub struct SavedFile {
    /// What the sender has said of the file. Any member can say anything, so never use it as a path unchecked.
    pub note: Vec<u8>,
    /// The file's size in bytes.
    pub size: i64,
    /// How many of those bytes are in the folder.
    pub saved: i64,
    /// Where the file is. It is set by the piece that makes the file whole, once the file is verified.
    pub path: Option<String>,
}

impl From<dtt_core::SavedFile> for SavedFile {
    fn from(file: dtt_core::SavedFile) -> Self {
        Self {
            note: file.note.into(),
            size: file.size as i64,
            saved: file.saved as i64,
            path: file.path.map(|path| path.to_string_lossy().into_owned()),
        }
    }
}

#[uniffi::export]
impl RawTopic {
    /// This node's messages and files that no keeper has stored yet, the oldest first.
    pub async fn unconfirmed(&self, limit: i64, cancel: Option<Arc<RawCancel>>) -> Outcome<Vec<Upload>> {
        let topic = self.topic.get()?;
        let limit = usize::try_from(limit)
            .map_err(|_| RawError::argument("limit", format!("{limit} is given, a count from 0 is needed")))?;
        let uploads = run(cancel, async move { topic.unconfirmed(limit).await }).await?;
        Ok(uploads.into_iter().map(Upload::from).collect())
    }

    /// Publishes a file, and waits until it is flushed to the log.
    pub async fn send_file(&self, path: String, note: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, async move { topic.send_file(path, note).await }).await
    }

    /// The same for the descriptor of a regular file. The descriptor stays the caller's, and its position does not move.
    pub async fn send_descriptor(&self, descriptor: i32, note: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        let file = duplicate(descriptor)
            .map_err(|error| RawError::argument("descriptor", format!("{descriptor} is no open file: {error}")))?;
        run(cancel, async move { topic.send_open_file(file, note.into()).await }).await
    }

    /// Saves a piece of a file in a folder. There is no result if the message is no piece.
    pub async fn save_piece(
        &self,
        message: Message,
        folder: String,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Option<SavedFile>> {
        let topic = self.topic.get()?;
        let Message { author, delivered_from, signed, content, .. } = message;
        let author = author.unwrap_or(delivered_from).parse()?;
        let save = async move { topic.save_piece_of(author, signed, content.into(), folder.into()).await };
        Ok(run(cancel, save).await?.map(SavedFile::from))
    }
}

/// A canceled call may still be reading when the app closes its own descriptor.
#[cfg(unix)]
fn duplicate(descriptor: i32) -> std::io::Result<File> {
    if descriptor < 0 {
        return Err(std::io::ErrorKind::InvalidInput.into());
    }
    // SAFETY: it is not -1, and is only duplicated. That fails if the descriptor is not open.
    let borrowed = unsafe { std::os::fd::BorrowedFd::borrow_raw(descriptor) };
    Ok(borrowed.try_clone_to_owned()?.into())
}

#[cfg(not(unix))]
fn duplicate(_: i32) -> std::io::Result<File> {
    Err(std::io::ErrorKind::Unsupported.into())
}
