//! A topic's log, and the confirmation of messages.

use std::ffi::c_char;

use dtt_core::{Event, MessageId, parse};
use dtt_embed::{ReadLog, closing};

use super::{
    entry::{Outcome, answer, entry, peek},
    error::dtt_error_t,
    event::dtt_event_t,
    events::dtt_events_t,
    handle::{self, Out},
    ids::DTT_ID_LEN,
    members::dtt_members_t,
    requests::time_limit,
    status::dtt_status_t,
    topic::{dtt_topic_t, on_heap, payload},
};

/// Like dtt_topic_broadcast, and tells the message's id: its author (DTT_ID_LEN bytes, this node), its session and its number, as
/// dtt_event_author, dtt_event_session and dtt_event_number tell them to others. It can also return DTT_INVALID_ARGUMENT, on a topic of
/// protocol version 1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_post(
    topic: *mut dtt_topic_t,
    data: *const u8,
    length: usize,
    author: *mut u8,
    session: *mut u64,
    number: *mut u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let give_id = id_output(author, session, number)?;
        let data = payload(data, length, topic.topic.max_message_size())?;
        topic.send(data, |topic, data| async move { on_heap(|| topic.post(data)).await }).map(give_id)
    })
}

/// Checks the arguments that take a message's id, and returns the function that fills them.
///
/// A post encrypts its message on the caller's stack. In a function of their own, these checks take none of that stack meanwhile.
fn id_output(author: *mut u8, session: *mut u64, number: *mut u64) -> Outcome<impl FnOnce(MessageId)> {
    let author = handle::room(author, DTT_ID_LEN, "author")?;
    let session = Out::new(session, "session")?;
    let number = Out::new(number, "number")?;
    Ok(move |id: MessageId| {
        author.copy_from_slice(id.author.as_bytes());
        session.set(id.session);
        number.set(id.number);
    })
}

/// Waits until other members have a message that this node has published. dtt_topic_post gives its author (DTT_ID_LEN
/// bytes), session and number.
///
/// The argument `stores` counts keepers, which are other members with a log. The call returns once that many are
/// connected and have stored the message. For 1, an earlier confirmation suffices while no keeper is connected or being
/// dialed. If the topic may have no keeper, pass 0: the call then waits for one keeper or, if no responding keeper would
/// accept the message, for a member without a log to deliver it. By default, such a member gets no message from more
/// than 3 s before its join. Leaves confirm nothing.
/// Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
///
/// `timeout_ms` may be DTT_FOREVER. To wait for all of this node's new messages, use dtt_node_sync_report.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_TIMEOUT: too few confirmations came within `timeout_ms`. The message may still arrive, and the call can be
///   repeated. The error names each keeper that has declined the message, and why.
/// - DTT_INVALID_ARGUMENT: `stores` exceeds 8, or this node has not published the message.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_confirm(
    topic: *mut dtt_topic_t,
    author: *const u8,
    author_len: usize,
    session: u64,
    number: u64,
    stores: usize,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let author = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(author, author_len, "author")?)?;
        let (id, limit) = (MessageId::new(author, session, number), time_limit(timeout_ms));
        Ok(topic.run((id, stores), move |topic| async move { topic.confirm(id, stores, limit).await })??)
    })
}

/// Lists the members that have a message, or whose programs were told of it, as far as they answer within some seconds. The message is
/// named by its author (DTT_ID_LEN bytes), session and number. Free the list with dtt_members_free. Any thread. DTT_OK,
/// DTT_CLOSED, DTT_INVALID_ARGUMENT (the author is no id, or the topic has protocol version 1), DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_holders(
    topic: *mut dtt_topic_t,
    author: *const u8,
    author_len: usize,
    session: u64,
    number: u64,
    out: *mut *mut dtt_members_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let author = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(author, author_len, "author")?)?;
        let id = MessageId::new(author, session, number);
        out.give(dtt_members_t::new(topic.run(id, move |topic| async move { topic.holders(id).await })??));
        Ok(())
    })
}

/// Creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
///
/// It returns at once. Pass the dtt_event_cursor of the last message that the program has handled, or 0 for the whole
/// log. Read the events with dtt_events_recv, and free the queue with dtt_events_free.
///
/// Each message comes once, and an author's messages come in order. They include this node's own, and those published
/// while it was away, if a member still holds them. DTT_EVENT_HISTORY_END says that the node has caught up, and never
/// comes while it is alone. Messages that the log has trimmed unread are reported as DTT_EVENT_MISSED or
/// DTT_EVENT_LAGGED. A cursor that the log does not know gives DTT_EVENT_LAGGED, and then the whole log.
///
/// Save the cursor after handling each message. A program that ends in between gets that message again. To have the log
/// save it, use dtt_topic_commit. To stop at the end of the log, use dtt_topic_stored_after.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the topic has no log (`log.path`).
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_subscribe_after(
    topic: *mut dtt_topic_t,
    cursor: u64,
    out: *mut *mut dtt_events_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    read_log(topic, |topic| topic.subscribe_after(cursor), out, error)
}

/// The place of the message of a DTT_EVENT_RECEIVED in the topic's log. A program that saves it goes on behind this message after a
/// restart: dtt_topic_subscribe_after. 0 for other events, and for queues of dtt_topic_subscribe. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_cursor(event: *const dtt_event_t) -> u64 {
    peek(0, || {
        Ok(match handle::borrow(event, "event")?.event() {
            Event::Received(message) => message.cursor.unwrap_or_default(),
            _ => 0,
        })
    })
}

/// Like dtt_topic_subscribe_after, but the queue ends behind what the log has now: receiving then returns DTT_CLOSED. It waits for no
/// other member. Its events are DTT_EVENT_RECEIVED, DTT_EVENT_MISSED, and DTT_EVENT_LAGGED if the cursor is not one of this log or a part
/// of the log cannot be read.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_stored_after(
    topic: *mut dtt_topic_t,
    cursor: u64,
    out: *mut *mut dtt_events_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    read_log(topic, |topic| topic.stored_after(cursor), out, error)
}

/// Like dtt_topic_stored_after, for a page of the log: its last `count` entries before a cursor, the oldest first. DTT_LAST_PAGE gives the
/// last page. The cursor of a page's first message gives the page before it, which has no message at the beginning of the log.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_stored_before(
    topic: *mut dtt_topic_t,
    cursor: u64,
    count: u64,
    out: *mut *mut dtt_events_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    read_log(topic, |topic| topic.stored_before(cursor, count), out, error)
}

fn read_log(
    topic: *mut dtt_topic_t,
    read: impl ReadLog,
    out: *mut *mut dtt_events_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        out.give(dtt_events_t::of_log(&topic.topic, read, topic.listeners.clone())?);
        Ok(())
    })
}

/// Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
///
/// It returns when the position is on disk. Call it with a message's dtt_event_cursor after handling that message. Each
/// later queue of dtt_topic_subscribe begins after the position, also after a crash or a loss of power. A commit covers
/// all earlier messages, so a fast reader can commit once for many.
///
/// A lower cursor rewinds later subscribers, and 0 rewinds them to the start of the log. So do not commit an event that
/// has the cursor 0, such as a message to the neighbors.
///
/// Commits are saved in the order of their calls. While the node is suspended, the call waits until the node resumes, or until the
/// reader's queue, the topic or the node closes.
///
/// Any thread, also inside a callback. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the topic has no `log.reader`, or the cursor is not one of this log.
/// - DTT_SYSTEM: the log cannot be written, as on a full disk.
/// - DTT_CLOSED: the topic is closed, or closing has ended the wait on a suspended node.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_commit(
    topic: *mut dtt_topic_t,
    cursor: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        topic.run_in_order(cursor, |topic| topic.commit(cursor))
    })
}

/// The cursor after which a new queue of `log.reader` would begin. A loop whose last message has this cursor need not subscribe again.
/// It is 0 without that option, and if the argument is not a topic. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_last_commit(topic: *const dtt_topic_t) -> u64 {
    answer(0, || Ok(handle::borrow(topic, "topic")?.topic.last_commit()))
}

/// Waits until all that is in the topic's log survives a loss of power. Any thread. DTT_OK, DTT_SYSTEM if the disk does not take it,
/// DTT_INVALID_ARGUMENT if the topic has no log, DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_flush(topic: *mut dtt_topic_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || Ok(handle::borrow(topic, "topic")?.run((), |topic| async move { topic.flush().await })??))
}

/// Writes a consistent copy of the log's file while the topic runs. The copy is a closed log with all topics of the file, and replaces the
/// file at `path`, which is UTF-8. Any thread. DTT_OK, DTT_SYSTEM if the copy cannot be written, DTT_INVALID_ARGUMENT if the topic has no log
/// or `path` is a log in use, DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_backup(
    topic: *mut dtt_topic_t,
    path: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, path) = (handle::borrow(topic, "topic")?, handle::text(path, "path")?);
        let target = path.to_owned();
        Ok(topic.run(path, |topic| async move { topic.backup(target).await })??)
    })
}

/// Closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other
/// members have: a later join fetches it again. It does not wait for the topic's callbacks; a dtt_topic_close after it does. Any thread.
/// DTT_OK, DTT_SYSTEM, DTT_INVALID_ARGUMENT if the topic has no log, DTT_CLOSED if it is closed already, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_delete_log(topic: *mut dtt_topic_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || Ok(handle::borrow(topic, "topic")?.run((), closing::delete_log)??))
}

/// Writes the cursor that precedes the last `count` messages of the topic's log, for dtt_topic_subscribe_after. Any thread. DTT_OK,
/// DTT_INVALID_ARGUMENT if the topic has no log, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_cursor_before(
    topic: *const dtt_topic_t,
    count: u64,
    cursor: *mut u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (cursor, topic) = (Out::new(cursor, "cursor")?, handle::borrow(topic, "topic")?);
        cursor.set(topic.topic.cursor_before(count)?);
        Ok(())
    })
}
