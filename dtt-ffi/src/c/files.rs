//! Sending and saving files.

use std::ffi::{CString, c_char};

use dtt_core::{EndpointId, Error, Event, SavedFile, parse};

use super::{
    entry::{Outcome, entry, peek, view},
    error::dtt_error_t,
    event::dtt_event_t,
    handle::{self, Opaque, Out},
    ids::DTT_ID_LEN,
    requests::time_limit,
    status::dtt_status_t,
    topic::dtt_topic_t,
};

/// How far a received file has come: dtt_topic_save_piece. It never changes, and any thread may read it.
pub struct dtt_file_t {
    file: SavedFile,
    path: Option<CString>,
}

impl Opaque for dtt_file_t {
    const NAME: &'static str = "dtt_file_t";
}

impl dtt_file_t {
    fn new(file: SavedFile) -> Self {
        let path = file.path.as_ref().and_then(|path| CString::new(path.to_string_lossy().as_bytes()).ok());
        Self { file, path }
    }
}

/// Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those messages to
/// dtt_topic_save_piece.
///
/// It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it goes at their
/// pace. `timeout_ms` may be DTT_FOREVER. dtt_topic_unconfirmed shows the progress. Afterward, dtt_node_sync waits until a keeper has
/// the file.
///
/// After a kill or a timeout, call it again with the same file and note. If the node has kept its id, the call continues behind the last
/// piece in the log. A file that a keeper has confirmed, or that dtt_node_sync has reported as lost, is sent anew. A topic sends one file
/// at a time.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the topic has no log, the file cannot be opened or changes while it is read, the note is too long, or
///   `delivery.max_payload` is below the size of a piece.
/// - DTT_SYSTEM: the file and the unconfirmed messages exceed three quarters of `log.size`, or every connected keeper has too small a
///   limit. Nothing was published then. The disk may also have failed.
/// - DTT_TIMEOUT: the file is unfinished after `timeout_ms`.
/// - DTT_REFUSED: the topic is managed, and this node may not write.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_send_file(
    topic: *mut dtt_topic_t,
    path: *const c_char,
    note: *const u8,
    note_len: usize,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let path = handle::text(path, "path")?;
        let note = handle::bytes(note, note_len, "note")?;

        let (source, own_note, limit) = (path.to_owned(), note.to_vec(), time_limit(timeout_ms));
        Ok(topic.run((path, note), move |topic| async move {
            let sent = tokio::time::timeout(limit, topic.send_file(source, own_note)).await;
            sent.unwrap_or(Err(Error::Timeout { what: "send_file", after: limit }))
        })??)
    })
}

/// Saves a received piece of a file in a folder, and tells how far that file has come. `*out` is NULL if the event is no piece.
/// Otherwise, free the result with dtt_file_free.
///
/// It returns when the piece is on disk, so the event then counts as handled. Pieces may come in any order, and more than once. With the
/// last piece, the file is verified, and dtt_file_path gives its path. The path comes again after a kill, and once for each time that the
/// file is sent again.
///
/// The folder is made if need be, and only one process may save into it. Incomplete files lie in its subfolder `.dtt-partial`, until they
/// have got no piece for `log.keep`. A malformed piece, and a file that differs from its digest, give NULL and a warning in the log.
///
/// Any thread, also inside a callback. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the topic has no log.
/// - DTT_SYSTEM: the folder cannot be written, as on a full disk. The call can be repeated.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_save_piece(
    topic: *mut dtt_topic_t,
    event: *const dtt_event_t,
    folder: *const c_char,
    out: *mut *mut dtt_file_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let (event, folder) = (handle::borrow(event, "event")?, handle::text(folder, "folder")?);
        let Event::Received(message) = event.event() else {
            out.set(std::ptr::null_mut());
            return Ok(());
        };

        let author = message.origin.map_or(message.delivered_from, |origin| origin.author);
        let is_signed = message.origin.is_some_and(|origin| origin.signed);
        save(topic, (author, is_signed), &message.content, folder, out)
    })
}

/// dtt_topic_save_piece for a program that has freed the event, and has kept its dtt_event_author (DTT_ID_LEN bytes),
/// dtt_event_is_signed and dtt_event_data. It can also return DTT_BAD_LENGTH.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_save_piece_of(
    topic: *mut dtt_topic_t,
    author: *const u8,
    author_len: usize,
    is_signed: bool,
    data: *const u8,
    length: usize,
    folder: *const c_char,
    out: *mut *mut dtt_file_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let author = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(author, author_len, "author")?)?;
        let (data, folder) = (handle::bytes(data, length, "data")?, handle::text(folder, "folder")?);
        save(topic, (author, is_signed), data, folder, out)
    })
}

fn save(
    topic: &dtt_topic_t,
    (author, is_signed): (EndpointId, bool),
    data: &[u8],
    folder: &str,
    out: Out<*mut dtt_file_t>,
) -> Outcome {
    let (content, target) = (data.to_vec().into(), folder.into());
    let saved = topic.run((author, is_signed, data, folder), move |topic| async move {
        topic.save_piece_of(author, is_signed, content, target).await
    })??;
    out.set(saved.map_or(std::ptr::null_mut(), |file| handle::into_pointer(dtt_file_t::new(file))));
    Ok(())
}

/// What the sender has said of the file. Any member can say anything, so never use it as a path unchecked. It is valid as long as `file`.
/// `length` may be NULL. An empty note has a length of 0, and its pointer may have any value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_file_note(file: *const dtt_file_t, length: *mut usize) -> *const u8 {
    view(length, || Ok(&handle::borrow(file, "file")?.file.note))
}

/// The file's size in bytes. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_file_size(file: *const dtt_file_t) -> u64 {
    peek(0, || Ok(handle::borrow(file, "file")?.file.size))
}

/// How many of the file's bytes are in the folder. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_file_saved(file: *const dtt_file_t) -> u64 {
    peek(0, || Ok(handle::borrow(file, "file")?.file.saved))
}

/// Where the file is, in UTF-8. It is valid as long as `file`. NULL unless the piece has made the file whole and verified, and for NULL.
/// The name comes from the file's author and digest, and never from its note. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_file_path(file: *const dtt_file_t) -> *const c_char {
    peek(std::ptr::null(), || {
        Ok(handle::borrow(file, "file")?.path.as_ref().map_or(std::ptr::null(), |it| it.as_ptr()))
    })
}

/// Frees the result of dtt_topic_save_piece. The file on the disk stays. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_file_free(file: *mut dtt_file_t) {
    drop(handle::take(file));
}
