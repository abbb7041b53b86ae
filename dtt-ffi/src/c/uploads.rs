//! What no keeper has stored yet.

use dtt_core::Upload;

use super::{
    entry::{entry, peek, view},
    error::dtt_error_t,
    handle::{self, Opaque, Out, Tagged},
    status::dtt_status_t,
    topic::dtt_topic_t,
};

/// What no keeper had stored at one time: dtt_topic_unconfirmed. The list never changes, and any thread may read it.
pub struct dtt_uploads_t(Vec<Tagged<dtt_upload_t>>);

impl Opaque for dtt_uploads_t {
    const NAME: &'static str = "dtt_uploads_t";
}

/// A message or a file of this node that no keeper has stored yet. It belongs to a dtt_uploads_t, and is valid as long as that list.
pub struct dtt_upload_t(Upload);

impl Opaque for dtt_upload_t {
    const NAME: &'static str = "dtt_upload_t";
}

/// Lists this node's messages and files that no keeper has stored yet: at most `limit`, the oldest first. Free the list with
/// dtt_uploads_free.
///
/// It asks no other member, so it works offline. With a log, it includes earlier runs. A file has one row, whose dtt_upload_stored grows
/// while the file is uploaded. The newest file also stays listed while it is unfinished.
///
/// A row also leaves the list when this node's own log trims it, so an empty list is no proof of delivery. For that, call dtt_node_sync.
/// Without a log, a message that has left the node's memory has an empty note and the size 0.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the topic has protocol version 1.
/// - DTT_SYSTEM: the log cannot be read.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_unconfirmed(
    topic: *mut dtt_topic_t,
    limit: usize,
    out: *mut *mut dtt_uploads_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let uploads = topic.run(limit, move |topic| async move { topic.unconfirmed(limit).await })??;
        out.give(dtt_uploads_t(uploads.into_iter().map(|upload| Tagged::new(dtt_upload_t(upload))).collect()));
        Ok(())
    })
}

/// The number of rows in a list. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_uploads_count(uploads: *const dtt_uploads_t) -> usize {
    peek(0, || Ok(handle::borrow(uploads, "uploads")?.0.len()))
}

/// The row at this place, from 0 on. It is valid as long as the list. NULL after the last one. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_uploads_get(uploads: *const dtt_uploads_t, index: usize) -> *const dtt_upload_t {
    peek(std::ptr::null(), || {
        Ok(handle::borrow(uploads, "uploads")?.0.get(index).map_or(std::ptr::null(), Tagged::view))
    })
}

/// Frees a list with its rows. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_uploads_free(uploads: *mut dtt_uploads_t) {
    drop(handle::take(uploads));
}

/// The author of the message, or of the file's first piece: DTT_ID_LEN bytes that are valid as long as the row. With
/// dtt_upload_session and dtt_upload_number, it makes up that message's id. NULL for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_author(upload: *const dtt_upload_t) -> *const u8 {
    peek(std::ptr::null(), || Ok(handle::borrow(upload, "upload")?.0.id.author.as_bytes().as_ptr()))
}

/// The session of the message, or of the file's first piece. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_session(upload: *const dtt_upload_t) -> u64 {
    peek(0, || Ok(handle::borrow(upload, "upload")?.0.id.session))
}

/// The number of the message, or of the file's first piece. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_number(upload: *const dtt_upload_t) -> u64 {
    peek(0, || Ok(handle::borrow(upload, "upload")?.0.id.number))
}

/// The file's note, or the message's first 256 bytes. It is valid as long as the row. `length` may be NULL. An empty note has a length
/// of 0, and its pointer may have any value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_note(upload: *const dtt_upload_t, length: *mut usize) -> *const u8 {
    view(length, || Ok(&handle::borrow(upload, "upload")?.0.note))
}

/// The size of the file or message, in bytes. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_size(upload: *const dtt_upload_t) -> u64 {
    peek(0, || Ok(handle::borrow(upload, "upload")?.0.size))
}

/// How many of those bytes this node has published. It is less than the size only for a file that is unfinished. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_published(upload: *const dtt_upload_t) -> u64 {
    peek(0, || Ok(handle::borrow(upload, "upload")?.0.published))
}

/// How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole, and for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_upload_stored(upload: *const dtt_upload_t) -> u64 {
    peek(0, || Ok(handle::borrow(upload, "upload")?.0.stored))
}
