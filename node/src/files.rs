//! Files, and what no keeper has stored yet.

use napi_derive::napi;

use crate::{content::Content, topic::MessageId};

/// A message or a file of this node that no keeper has stored yet.
#[napi(object, object_from_js = false)]
pub struct Upload {
    /// The id of the message, or of the file's first piece.
    pub id: MessageId,
    /// The file's note, or the message's first 256 bytes.
    pub note: Content,
    /// The size of the file or message, in bytes.
    pub size: f64,
    /// How many of those bytes this node has published. It is less than the size only for a file that is unfinished.
    pub published: f64,
    /// How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole.
    pub stored: f64,
}

impl From<dtt_core::Upload> for Upload {
    fn from(upload: dtt_core::Upload) -> Self {
        Self {
            id: upload.id.into(),
            note: Content(upload.note),
            size: upload.size as f64,
            published: upload.published as f64,
            stored: upload.stored as f64,
        }
    }
}

/// How far a received file has come.
#[napi(object, object_from_js = false)]
pub struct SavedFile {
    /// What the sender has said of the file. Any member can say anything, so never use it as a path unchecked.
    pub note: Content,
    /// The file's size in bytes.
    pub size: f64,
    /// How many of those bytes are in the folder.
    pub saved: f64,
    /// Where the file is. It is set by the piece that makes the file whole, once the file is verified.
    pub path: Option<String>,
}

impl From<dtt_core::SavedFile> for SavedFile {
    fn from(file: dtt_core::SavedFile) -> Self {
        Self {
            note: Content(file.note),
            size: file.size as f64,
            saved: file.saved as f64,
            path: file.path.map(|path| path.to_string_lossy().into_owned()),
        }
    }
}
