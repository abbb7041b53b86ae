//! A subscriber's queue of events, and the four ways to read it.

#[cfg(not(windows))]
use std::ffi::c_int;
use std::{
    ffi::{c_char, c_void},
    sync::Arc,
    time::{Duration, Instant},
};

use dtt_core::Topic;
use dtt_embed::{Listeners, Next, Queue, ReadLog, closing, exit, holders::TopicUse};

use super::{
    callback::{self, Callback, dtt_event_callback_t},
    entry::{Fault, Outcome, answer, entry, release},
    error::dtt_error_t,
    event::dtt_event_t,
    handle::{self, Opaque, Out, Userdata, dtt_destructor_t},
    status::dtt_status_t::{self, *},
};

/// A subscriber's own bounded queue of events. It keeps its topic open until it is closed or freed. If it has a
/// callback, it also keeps the topic open until the last call has returned.
///
/// There are four ways to receive events. The first three can be mixed and used by several threads at once. Each event
/// then goes to one of them.
///
/// - dtt_events_recv waits for the next one, with a limit;
/// - dtt_events_try_recv takes the next one, if there is one;
/// - dtt_events_fd returns a descriptor for poll, epoll, kqueue or libuv. When it is readable, call dtt_events_try_recv
///   until that returns DTT_EMPTY. On Windows, dtt_events_handle returns an event object instead;
/// - dtt_events_set_callback makes the library call a function for each event. From then on, the other ways return
///   DTT_BUSY. If dtt_events_fd was called before, dtt_events_set_callback returns DTT_BUSY.
///
/// If a reader is slow and the queue is full, the oldest events are dropped, and a DTT_EVENT_LAGGED says how many.
///
/// After the topic or its node was closed, the events in the queue can still be received. Then every call returns
/// DTT_CLOSED, also calls that wait.
pub struct dtt_events_t(Queue, TopicUse);

impl Opaque for dtt_events_t {
    const NAME: &'static str = "dtt_events_t";
}

impl dtt_events_t {
    pub(super) fn new(topic: &Topic, listeners: Arc<Listeners>) -> Self {
        let usage = listeners.holders().use_topic(topic);
        Self(Queue::new(topic, listeners), usage)
    }

    pub(super) fn of_log(topic: &Topic, read: impl ReadLog, listeners: Arc<Listeners>) -> Outcome<Self> {
        let usage = listeners.holders().use_topic(topic);
        Ok(Self(Queue::of_log(topic, read, listeners)??, usage))
    }

    pub(super) fn of_members(topic: &Topic, listeners: Arc<Listeners>) -> Outcome<Self> {
        let usage = listeners.holders().use_topic(topic);
        Ok(Self(Queue::of_members(topic, listeners)??, usage))
    }

    #[cfg(windows)]
    pub(super) fn queue(&self) -> &Queue {
        &self.0
    }
}

fn give(event: dtt_core::Event, out: Out<*mut dtt_event_t>) {
    // Closing at exit causes events, too.
    exit::park_if_exiting();
    out.give(dtt_event_t::new(event));
}

fn ended() -> Fault {
    Fault::new(DTT_CLOSED, "the event queue is closed, and everything in it has been read")
}

/// Waits for the next event, at most `timeout_ms` milliseconds. With 0 it does not wait, and with DTT_FOREVER it waits
/// without a limit. Free the event with dtt_event_free. Several threads may call this at once. dtt_events_close,
/// dtt_topic_close and dtt_node_close wake them. DTT_OK, DTT_TIMEOUT, DTT_CLOSED, DTT_BUSY, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_recv(
    events: *mut dtt_events_t,
    timeout_ms: u64,
    out: *mut *mut dtt_event_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, events) = (Out::new(out, "out")?, handle::borrow(events, "events")?);
        match events.0.recv((timeout_ms != u64::MAX).then(|| Duration::from_millis(timeout_ms)))? {
            Next::Event(event) => give(event, out),
            Next::Nothing => return Err(Fault::new(DTT_TIMEOUT, format!("no event came within {timeout_ms} ms"))),
            Next::End => return Err(ended()),
        }
        Ok(())
    })
}

/// Takes the next event if there is one now. It never waits. Free the event with dtt_event_free. If there is none, the
/// call returns DTT_EMPTY and writes no error. Any thread. DTT_OK, DTT_EMPTY, DTT_CLOSED, DTT_BUSY, DTT_NULL,
/// DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_try_recv(
    events: *mut dtt_events_t,
    out: *mut *mut dtt_event_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    let mut is_empty = false;
    let status = entry(error, || {
        let (out, events) = (Out::new(out, "out")?, handle::borrow(events, "events")?);
        match events.0.next()? {
            Next::Event(event) => give(event, out),
            Next::Nothing => is_empty = true,
            Next::End => return Err(ended()),
        }
        Ok(())
    });
    if is_empty { DTT_EMPTY } else { status }
}

/// A descriptor that poll, select, epoll, kqueue and libuv can watch. It is readable as long as events may wait, and
/// after the end of the queue (level-triggered). When it is readable, call dtt_events_try_recv until that returns
/// DTT_EMPTY, or DTT_CLOSED at the end of the queue. Sometimes it is readable although there is no event.
///
/// It belongs to the queue: never read it, write to it or close it. Freeing the queue closes it, so remove it from the
/// loop before. Each call returns the same one. Any thread. DTT_OK, DTT_BUSY, DTT_SYSTEM (no descriptor is left),
/// DTT_NULL, DTT_BAD_HANDLE.
#[cfg(not(windows))]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_fd(
    events: *mut dtt_events_t,
    out: *mut c_int,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, events) = (Out::new(out, "out")?, handle::borrow(events, "events")?);
        out.set(events.0.descriptor()?);
        Ok(())
    })
}

/// Makes the library call a function for each event of the queue until the queue ends, also for events that wait
/// already. It makes one call at a time, in order, on a thread of its own (see dtt_event_callback_t). Queues do not
/// wait for the callbacks of other queues.
///
/// After the last call, the library calls `destructor` (which may be NULL) with `userdata`, exactly once. That happens
/// when the topic, its node or the queue was closed and the callback has had every event, or when the queue was freed.
/// A queue takes only one callback, ever. If this function fails, it does not call the destructor.
///
/// When dtt_events_close, dtt_topic_close or dtt_node_close has returned DTT_OK outside of a callback, no call runs and
/// none will begin. Inside a callback, these functions do not wait for callbacks. Then the calls for the events in the
/// queue, and the destructor, come afterwards. If the queue, its topic or its node is closed already, this function
/// returns DTT_CLOSED, and the events in the queue can still be received.
///
/// A queue has a thread while events come. If the system has no thread left, the events wait until it has one. Any
/// thread. DTT_OK, DTT_BUSY (it has a callback, or dtt_events_fd was called), DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_set_callback(
    events: *mut dtt_events_t,
    callback: dtt_event_callback_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let events = handle::borrow(events, "events")?;
        let function = callback.ok_or_else(|| Fault::new(DTT_NULL, "callback: it is NULL"))?;
        Ok(events.0.listen(Callback::new(function, Userdata::new(userdata, destructor)))?)
    })
}

/// Says, inside a dtt_event_callback_t, that the callback could not handle its event. It stands for an exception in other languages.
///
/// The library logs the reason as a warning, or writes it to standard error if no log callback takes warnings. If the queue is one of
/// `log.reader`, its calls end when this one returns, so that no later commit covers the event. Otherwise the event counts as handled,
/// and the next one follows. DTT_OK, DTT_NULL, DTT_INVALID_ARGUMENT (this thread is in no such callback).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_fail_callback(reason: *const c_char, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        // The failure counts even if the text of an exception has another encoding.
        let reason = handle::c_text(reason, "reason")?.to_string_lossy();
        if !callback::fail(&reason) {
            return Err(Fault::new(DTT_INVALID_ARGUMENT, "this thread is not inside the callback of an event queue"));
        }
        Ok(())
    })
}

/// Whether the queue began after the last commit of the option `log.reader`. A loop that has failed on such a queue must subscribe again,
/// or its next commit would cover the event. False if the argument is not a queue. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_is_named_reader(events: *const dtt_events_t) -> bool {
    answer(false, || Ok(handle::borrow(events, "events")?.0.is_named_reader()))
}

/// Closes the queue: it takes no further event, and calls that wait for one return DTT_CLOSED. The events in it can
/// still be received, or the callback still gets them. Closing twice is fine.
///
/// If the queue has a callback, this waits until the last call and the destructor have returned, but at most 2 s. After
/// that it returns DTT_TIMEOUT, and no further call begins. Inside a callback it does not wait. Any thread. DTT_OK,
/// DTT_TIMEOUT, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_close(events: *mut dtt_events_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    exit::unpark();
    entry(error, || {
        let events = handle::borrow(events, "events")?;
        events.0.close(Instant::now() + closing::CALLBACK_LIMIT)?;
        events.1.end();
        Ok(())
    })
}

/// Frees the queue, and never waits. No further callback begins. One that has begun may still run when this returns,
/// and the destructor comes after it. NULL is fine. Any thread, also inside the queue's own callback. No other thread
/// may be in a call with this queue.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_events_free(events: *mut dtt_events_t) {
    release(|| drop(handle::take(events)));
}
