//! The program's end of a queue.

use std::{
    collections::VecDeque,
    fmt,
    pin::Pin,
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll},
};

use futures_util::Stream;

use super::{event::Event, feed::Feed, queue::Queue};
use crate::base::sync::Unpoisoned;

/// An opaque handle that keeps its owner alive.
pub(crate) type Keep = Arc<dyn Send + Sync>;

/// A subscriber's own queue of events.
///
/// It is a [`Stream`]. It ends when the topic or the queue is closed and all queued events have been read. It keeps its
/// topic alive. Waiting is cancel-safe: an event is taken only when it is returned.
///
/// If the subscriber [resumes](crate::Topic::subscribe), each call that asks for an event says that the earlier ones were handled.
pub struct Events {
    queue: Arc<Queue>,
    /// Set if the log saves this subscriber's position.
    feed: Option<Arc<dyn Feed>>,
    /// Set if the subscriber began after the last commit of `log.reader`. The content is dropped when the subscriber closes.
    named_reader: Option<Mutex<Option<Keep>>>,
    _keep: Option<Keep>,
}

/// Shows how many events wait, and not the events: there may be thousands of messages.
impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("waiting", &self.queue.depth()).finish_non_exhaustive()
    }
}

impl Events {
    pub(crate) fn new(queue: Arc<Queue>, keep: Option<Keep>) -> Self {
        Self { queue, feed: None, named_reader: None, _keep: keep }
    }

    pub(crate) fn with_feed(mut self, feed: Arc<dyn Feed>) -> Self {
        self.feed = Some(feed);
        self
    }

    pub(crate) fn of_named_reader(mut self, while_open: Keep) -> Self {
        self.named_reader = Some(Mutex::new(Some(while_open)));
        self
    }

    /// The next event; `None` when the topic or the queue is closed and everything has been read.
    pub async fn next(&mut self) -> Option<Event> {
        self.mark_handled();
        std::future::poll_fn(|cx| self.queue.poll_pop(cx)).await
    }

    /// Waits for events, then takes up to `max` of them in order. An empty list means that the topic or the queue is
    /// closed and everything has been read.
    pub async fn next_batch(&mut self, max: usize) -> Vec<Event> {
        let mut batch = VecDeque::new();
        std::future::poll_fn(|cx| self.poll_batch(cx, max, &mut batch)).await;
        batch.into()
    }

    /// [`Events::next_batch`] for callers without an async runtime, or with a waker of their own. It adds up to `max`
    /// events (at least one) to `into` and returns how many. 0 means that the topic or the queue is closed and
    /// everything has been read. If no event waits, the waker is called when that changes.
    pub fn poll_batch(&mut self, cx: &mut Context<'_>, max: usize, into: &mut VecDeque<Event>) -> Poll<usize> {
        self.mark_handled();
        self.prefetch(cx, max, into)
    }

    /// The next event, if there is one now.
    pub fn try_next(&mut self) -> Option<Event> {
        self.mark_handled();
        self.queue.try_pop()
    }

    /// Says that the events taken so far were handled, without asking for another one. Call it before a subscriber that
    /// [resumes](crate::Topic::subscribe) stops reading, or its last message comes again in the next run. For other subscribers, and
    /// after the topic has closed, the call does nothing.
    pub fn mark_handled(&self) {
        if let Some(feed) = &self.feed {
            feed.note_handled(self.queue.taken());
        }
    }

    /// Not for programs: [`Events::poll_batch`] for a binding, which takes events before its program asks for them.
    #[doc(hidden)]
    pub fn prefetch(&mut self, cx: &mut Context<'_>, max: usize, into: &mut VecDeque<Event>) -> Poll<usize> {
        self.queue.poll_take(cx, max.max(1), into)
    }

    /// Not for programs: how a binding says what its program has handled. `None` if the log saves no position for this subscriber.
    #[doc(hidden)]
    pub fn marker(&self) -> Option<Marker> {
        self.feed.as_ref().map(|feed| Marker(Arc::downgrade(feed)))
    }

    /// Not for programs: whether the subscriber began after the last commit of `log.reader`.
    #[doc(hidden)]
    pub fn is_named_reader(&self) -> bool {
        self.named_reader.is_some()
    }

    /// Ends this queue alone: no further event comes into it, and events that are in it can still be read. A caller
    /// that waits for an event is woken. The topic stays open until this value is dropped.
    pub fn close(&self) {
        self.queue.close();
        if let Some(while_open) = &self.named_reader {
            while_open.lock().unpoisoned().take();
        }
    }

    /// Whether the topic or the queue is closed. There may still be events to read.
    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Whether the topic or the queue is closed and everything has been read.
    pub fn is_finished(&self) -> bool {
        self.queue.is_finished()
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.queue.abandon();
    }
}

impl Stream for Events {
    type Item = Event;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        self.mark_handled();
        self.queue.poll_pop(cx)
    }
}

/// Not for programs: moves the position of a subscriber that resumes. It works until the topic closes, and does not keep the topic open.
#[derive(Debug, Clone)]
pub struct Marker(Weak<dyn Feed>);

impl Marker {
    /// The program has handled the first `count` events that were taken from the queue.
    pub fn mark_handled(&self, count: u64) {
        if let Some(feed) = self.0.upgrade() {
            feed.note_handled(count);
        }
    }
}
