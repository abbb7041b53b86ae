//! A topic that has been joined.

use std::{
    ffi::c_char,
    hash::Hash,
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};

use dtt_core::{EndpointAddr, EndpointId, Protocol, Topic, parse};
use dtt_embed::{
    Listeners,
    call::{spawn, try_now, use_topic_while_pending},
    ending, exit,
    holders::TopicUse,
    log,
};

use super::{
    call,
    entry::{Fault, Outcome, answer, entry, release},
    error::dtt_error_t,
    event::{dtt_state_t, state_of},
    events::dtt_events_t,
    handle::{self, Opaque, Out},
    ids::DTT_ID_LEN,
    stats,
    status::dtt_status_t::{self, *},
    ticket,
};

/// A topic that has been joined. It stays open until all of its handles and event queues are freed.
///
/// Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
/// payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
/// calls fail with DTT_INVALID_ARGUMENT. For dtt_node_sync_report, such a topic is complete when it has a neighbor.
pub struct dtt_topic_t {
    pub(super) topic: Topic,
    pub(super) listeners: Arc<Listeners>,
    pub(super) usage: TopicUse,
    /// Lets a concurrent join keep this topic open.
    _shared: Option<Arc<Topic>>,
}

impl Opaque for dtt_topic_t {
    const NAME: &'static str = "dtt_topic_t";
}

impl dtt_topic_t {
    pub(super) fn new(topic: Topic, listeners: Arc<Listeners>) -> Self {
        let usage = listeners.holders().use_topic(&topic);
        let shared = listeners.holders().share(&topic);
        Self { topic, listeners, usage, _shared: Some(shared) }
    }

    /// A copy for a call in the background, which does not count among the program's handles.
    pub(super) fn for_background(&self) -> Self {
        Self { topic: self.topic.clone(), listeners: self.listeners.clone(), usage: TopicUse::default(), _shared: None }
    }

    /// Calls a function with the topic on the library's threads. `arguments` are those that a repeated call must not change.
    pub(super) fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        arguments: impl Hash,
        run: impl FnOnce(Topic) -> F + Send + 'static,
    ) -> Outcome<T> {
        let topic = self.topic.clone();
        call::run((self.topic.instance(), arguments), || run(topic)).inspect_err(|fault| self.note_pending(fault))
    }

    /// Like [`Self::run`], for a call that takes its place among the topic's writes or commits.
    pub(super) fn run_in_order<F: Future<Output = dtt_core::Result<()>> + Send + 'static>(
        &self,
        arguments: impl Hash,
        begin: impl FnOnce(&Topic) -> F,
    ) -> Outcome {
        let begin = || Box::pin(begin(&self.topic));
        outcome(spawn((self.topic.instance(), arguments), begin)).inspect_err(|fault| self.note_pending(fault))
    }

    /// Sends a message after all earlier ones. It begins on this thread, since another one would cost more than most messages do.
    pub(super) fn send<T: Send + 'static, F: Future<Output = dtt_core::Result<T>> + Send + 'static>(
        &self,
        data: &[u8],
        send: impl FnOnce(Topic, Vec<u8>) -> F + 'static,
    ) -> Outcome<T> {
        let begin = || {
            let content = data.to_vec();
            Box::pin(self.topic.send_in_order(move |topic| send(topic, content)))
        };
        outcome(try_now((self.topic.instance(), data), begin)).inspect_err(|fault| self.note_pending(fault))
    }

    /// Counts a pending call as a holder of the topic, so that freeing the last handle does not end the callbacks that the call needs.
    fn note_pending(&self, fault: &Fault) {
        // After any other status, such as DTT_BUSY, a pending call is not the one on this topic.
        if fault.status == DTT_EMPTY {
            use_topic_while_pending(|| self.listeners.holders().use_topic(&self.topic));
        }
    }

    fn close(&self) -> Outcome {
        exit::unpark();
        let closed = self.topic.begin_close().wait_blocking();
        // No further callback may begin, even if closing failed.
        let quiet = self.listeners.wait_for_topic(&self.topic, Instant::now() + closed.time_left);
        closed.result()?;
        if !closed.are_peers_told {
            let limit = self.topic.close_timeout().as_millis();
            let problem = format!("the topic has not closed within {limit} ms; it goes on in the background");
            return Err(Fault::new(DTT_TIMEOUT, problem));
        }
        Ok(quiet?)
    }
}

fn outcome<T>(found: dtt_embed::Result<Poll<dtt_core::Result<T>>>) -> Outcome<T> {
    Ok(call::done(found?)??)
}

/// Makes a large future in a frame of its own, so that polling it needs less of the caller's stack.
pub(super) fn on_heap<F: Future>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::pin(make())
}

/// Waits until the topic has a neighbor, at most `timeout_ms` milliseconds, or without a limit if that is DTT_FOREVER.
/// After the limit, the error message says how far joining came, and the topic goes on looking. Closing the topic or
/// its node wakes this call. Any thread. DTT_OK, DTT_TIMEOUT, DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_wait_joined(
    topic: *mut dtt_topic_t,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        Ok(topic.run((), move |topic| async move {
            match timeout_ms {
                u64::MAX => topic.joined().await,
                limit => topic.joined_within(Duration::from_millis(limit)).await,
            }
        })??)
    })
}

/// Publishes a message to all other members. The `length` bytes are copied.
///
/// It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot keep
/// up. To learn that the message has arrived, publish it with dtt_topic_post instead, and call dtt_topic_confirm.
///
/// It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member holds
/// it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins within
/// `delivery.recent` (3 s).
///
/// Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and after
/// dtt_topic_flush a loss of power. Without a log, dtt_topic_close waits until another member has the newest message.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_TOO_LARGE: the content exceeds dtt_topic_max_message_size.
/// - DTT_TIMEOUT: the message was not queued within `timeouts.broadcast_timeout` (5 s). The neighbors or the disk are
///   too slow, or the node is suspended.
/// - DTT_REFUSED: the topic is managed, and this node may not write.
/// - DTT_SYSTEM: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_broadcast(
    topic: *mut dtt_topic_t,
    data: *const u8,
    length: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let data = payload(data, length, topic.topic.max_message_size())?;
        topic.send(data, |topic, data| async move { on_heap(|| topic.broadcast(data)).await })
    })
}

/// Creates a subscriber with its own event queue.
///
/// It returns at once. Read the events with dtt_events_recv or dtt_events_set_callback, and free the queue with
/// dtt_events_free. When the topic closes, the queue ends after the events in it.
///
/// The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
/// further one begins with the present state and neighbors. This node's own broadcasts do not come back.
///
/// A subscriber that falls behind by more than `event_capacity` events loses the oldest ones, and gets
/// DTT_EVENT_LAGGED.
///
/// With a log, the topic's first subscriber resumes. It gets what the last run has left unhandled and what was published meanwhile,
/// flagged by dtt_event_is_replayed, and it reads from the log when it falls behind. An event counts as handled when its callback
/// returns, or when any thread asks the queue for the next event. So a message may come again, but none is skipped.
///
/// With the option `log.reader`, each subscriber is instead like one of dtt_topic_subscribe_after, and begins after the
/// cursor of the last dtt_topic_commit.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_subscribe(
    topic: *mut dtt_topic_t,
    out: *mut *mut dtt_events_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        out.give(dtt_events_t::new(&topic.topic, topic.listeners.clone()));
        Ok(())
    })
}

/// Closes the topic with all its handles, and tells the neighbors. Calls that wait return DTT_CLOSED. Events in its
/// queues can still be received.
///
/// Without a log, the call first waits until another member has acknowledged the newest message and write. That wait ends 30 s after
/// their call, or later while bytes move. A paused or suspended node is active meanwhile. If the program has set the node's option
/// close_timeout, the wait stays within that timeout. `delivery.confirm_on_close=false` turns the wait and its error off.
///
/// The call then waits until the callbacks of the topic and of its queues, and their destructors, have returned, but 2 s at most (the
/// option close_timeout). The call also waits until the topic's log is closed, however long the disk takes. Inside a callback it does
/// not wait for callbacks. Closing twice is fine.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_TIMEOUT: no member has acknowledged the newest message or write, which may be lost. Only one call reports that. Or the
///   neighbors or the callbacks have taken too long, and no further callback begins. The message says which.
/// - DTT_SYSTEM: the disk has refused the rest of the log. The topic is closed all the same.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_close(topic: *mut dtt_topic_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || handle::borrow(topic, "topic")?.close())
}

/// dtt_topic_close for an event loop: on a thread that has entered a dtt_call_t, it returns DTT_EMPTY until the topic is closed. The loop can
/// answer the open requests meanwhile. If the dtt_call_t is freed, the wait for an acknowledgment ends, and the rest of closing goes on.
/// On other threads, it waits like dtt_topic_close.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_close_async(topic: *mut dtt_topic_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?.for_background();
        let waiting = topic.topic.clone();
        call::unblock(topic.topic.instance(), move || topic.close(), move || waiting.end_close_wait())
    })
}

/// Ends the wait of dtt_topic_close for an acknowledgment, as when the user has pressed Ctrl-C. If closing has not begun, it will not wait.
/// Closing still reports a message that may be lost. Any thread, but not in a signal handler. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_end_close_wait(
    topic: *const dtt_topic_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        handle::borrow(topic, "topic")?.topic.end_close_wait();
        Ok(())
    })
}

/// Frees a topic's handle, and never waits. When its last handle and event queue are freed, the topic closes in the background. NULL is
/// fine. Any thread, also inside a callback. No other thread may be in a call with this handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_free(topic: *mut dtt_topic_t) {
    free(topic, |_| {});
}

/// dtt_topic_free for a destructor, such as that of dtt.hpp, which cannot return the error of dtt_topic_close.
///
/// If nothing else keeps the topic open, and its newest message or write has no acknowledgment, the call closes the topic and waits like
/// dtt_topic_close. If `is_unwinding` says that an exception is on its way, closing does not wait for the acknowledgment. A message
/// that may be lost is a warning in the log, or on standard error if no log callback takes warnings. Inside a callback or its
/// destructor, the topic closes in the background.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_destroy(topic: *mut dtt_topic_t, is_unwinding: bool) {
    free(topic, |last| {
        if is_unwinding {
            last.end_close_wait();
        }
        if !last.lacks_acknowledgment() || !ending::may_wait() {
            return;
        }

        let closed = last.begin_close().wait_blocking();
        // The engine has logged the error.
        if let Err(error) = closed.delivery
            && !log::takes_warnings()
        {
            log::write_to_stderr(error);
        }
    });
}

/// `on_last` runs if this handle was the last thing that the program had of the topic.
fn free(topic: *mut dtt_topic_t, on_last: impl FnOnce(&Topic)) {
    let owned = OwnedHandle(topic);
    release(|| {
        let Ok(freed) = handle::borrow(topic, "topic") else { return };
        let Some(handlers) = freed.usage.end_handlers() else { return };
        on_last(&freed.topic);
        if handlers.is_empty() {
            return;
        }

        // A running handler may use this handle while a C++ destructor waits for it. Its calls then find a closed topic.
        freed.topic.begin_close();
        // Without a thread, the handle is freed at once.
        let _ = std::thread::Builder::new().name("dtt-free".into()).spawn(move || {
            handlers.wait();
            drop(owned);
        });
    });
}

/// A handle that the program has given back. Dropping this frees it.
struct OwnedHandle(*mut dtt_topic_t);

// SAFETY: any thread may free a handle.
unsafe impl Send for OwnedHandle {}

impl Drop for OwnedHandle {
    fn drop(&mut self) {
        release(|| drop(handle::take(self.0)));
    }
}

/// Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and 4,057 on
/// a topic of protocol version 1. Otherwise like dtt_topic_broadcast.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_broadcast_neighbors(
    topic: *mut dtt_topic_t,
    data: *const u8,
    length: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let data = payload(data, length, topic.topic.room())?;
        topic.send(data, |topic, data| async move { on_heap(|| topic.broadcast_neighbors(data)).await })
    })
}

/// The bytes of a message. If they are too many, this does not read them.
pub(super) fn payload<'a>(data: *const u8, length: usize, limit: usize) -> Outcome<&'a [u8]> {
    if length > limit {
        return Err(dtt_core::Error::TooLarge { size: length, limit }.into());
    }
    handle::bytes(data, length, "data")
}

/// Joins peers that the application knows. `ids` has `count` ids of DTT_ID_LEN bytes, one after another. Each join may
/// make the peer drop a neighbor of its own, so do not repeat it in a loop. Any thread. DTT_OK, DTT_CLOSED,
/// DTT_TIMEOUT, DTT_GOSSIP, DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_join_peers(
    topic: *mut dtt_topic_t,
    ids: *const u8,
    count: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let ids = handle::bytes(ids, count.saturating_mul(DTT_ID_LEN), "ids")?;
        let peers: Result<Vec<EndpointId>, _> =
            ids.as_chunks::<DTT_ID_LEN>().0.iter().map(|id| parse::endpoint_id(id)).collect();
        let peers = peers?;
        Ok(topic.run(ids, |topic| async move { topic.join_peers(peers).await })??)
    })
}

/// Joins a peer that the application knows by its id (DTT_ID_LEN bytes) and its addresses. These are relay URLs and IP
/// addresses with ports, with commas between them, as dtt_node_addresses returns them. They may be NULL. Otherwise like
/// dtt_topic_join_peers. It can also return DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_join_peer(
    topic: *mut dtt_topic_t,
    id: *const u8,
    id_len: usize,
    addresses: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let id = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(id, id_len, "id")?)?;
        let list = handle::optional_text(addresses, "addresses")?.unwrap_or_default();
        let mut peer = EndpointAddr::new(id);
        for address in list.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            peer = match address.contains("://") {
                true => peer.with_relay_url(parse::relay_url(address)?),
                false => peer.with_ip_addr(parse::socket_addr(address)?),
            };
        }
        Ok(topic.run((id, list), |topic| async move { topic.join_peers([peer]).await })??)
    })
}

/// Writes the ids of up to `capacity` direct neighbors to `ids` (DTT_ID_LEN bytes each), and the number of all of them
/// to `count`. If `capacity` is 0, `ids` may be NULL. Any thread. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_neighbors(
    topic: *const dtt_topic_t,
    ids: *mut u8,
    capacity: usize,
    count: *mut usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, count) = (handle::borrow(topic, "topic")?, Out::new(count, "count")?);
        let room = handle::room(ids, capacity.saturating_mul(DTT_ID_LEN), "ids")?;
        let neighbors = topic.topic.neighbors();
        for (place, neighbor) in room.as_chunks_mut::<DTT_ID_LEN>().0.iter_mut().zip(&neighbors) {
            place.copy_from_slice(neighbor.as_bytes());
        }
        count.set(neighbors.len());
        Ok(())
    })
}

/// The state of the topic. DTT_STATE_CLOSED if the argument is not a topic. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_state(topic: *const dtt_topic_t) -> dtt_state_t {
    answer(dtt_state_t::DTT_STATE_CLOSED, || Ok(state_of(handle::borrow(topic, "topic")?.topic.state())))
}

/// Writes the topic's id to `id`: DTT_ID_LEN bytes. On a version 2 topic it follows from the secret, and nobody can get
/// in with it. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_id(
    topic: *const dtt_topic_t,
    id: *mut u8,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || handle::put(id, &handle::borrow(topic, "topic")?.topic.id().hash(), "id"))
}

/// The version of the protocol that the topic speaks. It is 2 by default, otherwise 1. 0 if the argument is
/// not a topic. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_protocol(topic: *const dtt_topic_t) -> u32 {
    answer(0, || {
        Ok(match handle::borrow(topic, "topic")?.topic.protocol() {
            Protocol::V1 => 1,
            Protocol::V2 => 2,
        })
    })
}

/// Makes a ticket for a version 2 topic, which lets others in without its name and secret; see dtt_ticket_create.
///
/// With `addresses` it names this node, and up to 7 of its neighbors, and where they can be reached now. Whoever joins
/// with the ticket dials them at once and also looks in the DHT. The option `address_hints` limits which addresses of
/// this node it names. Free the ticket with dtt_string_free. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE,
/// DTT_INVALID_ARGUMENT on a topic of protocol version 1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_ticket(
    topic: *const dtt_topic_t,
    addresses: bool,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        ticket::give(&topic.topic.ticket(addresses)?, out);
        Ok(())
    })
}

/// The most bytes that dtt_topic_broadcast takes: the option `delivery.max_payload`, 1,048,576 by default. On a topic
/// of protocol version 1 it is the most that one gossip message carries, 4,057 by default. 0 if the argument is not a
/// topic. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_max_message_size(topic: *const dtt_topic_t) -> usize {
    answer(0, || Ok(handle::borrow(topic, "topic")?.topic.max_message_size()))
}

/// Writes the topic's statistics to `values`, each at its place in dtt_topic_stat_t. `count` is the number of places in
/// `values`, usually DTT_TOPIC_STATS. Places that this library does not know get DTT_NEVER. Any thread. DTT_OK,
/// DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_stats(
    topic: *const dtt_topic_t,
    values: *mut u64,
    count: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || stats::fill(values, count, &handle::borrow(topic, "topic")?.topic.stats()))
}

/// Writes the statistics of the topic's DHT client to `values`, each at its place in dtt_node_stat_t, as dtt_node_stats
/// does. Any thread. The call may block for a moment. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_dht_health(
    topic: *const dtt_topic_t,
    values: *mut u64,
    count: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let health = handle::borrow(topic, "topic")?.run((), |topic| async move { topic.dht_health().await })?;
        stats::fill(values, count, &health)
    })
}
