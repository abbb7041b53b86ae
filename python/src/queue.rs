//! A subscriber's queue. Python reads it in batches, without waiting.

use std::{
    collections::VecDeque,
    sync::Arc,
    task::{Wake, Waker},
};

use dtt_core::Topic;
use dtt_embed::{Listeners, ReadLog};
use pyo3::{intern, prelude::*, types::PyList};

use crate::{error::Fault, event::Maker, mailbox::WAKES, runtime};

/// A subscriber's own queue of events.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Queue(dtt_embed::Queue);

/// Moves the position of the subscriber that resumes. It works until the topic closes, also without its queue.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Marker(dtt_core::Marker);

/// Wakes a wait of Python by its number.
struct Wait(u64);

impl Queue {
    pub(crate) fn new(topic: &Topic) -> Self {
        Self(dtt_embed::Queue::new(topic, Arc::<Listeners>::default()))
    }

    pub(crate) fn of_members(topic: &Topic) -> Result<Self, Fault> {
        Ok(Self(dtt_embed::Queue::of_members(topic, Arc::<Listeners>::default())??))
    }

    pub(crate) fn of_log(topic: &Topic, read: impl ReadLog) -> Result<Self, Fault> {
        Ok(Self(dtt_embed::Queue::of_log(topic, read, Arc::<Listeners>::default())??))
    }
}

#[pymethods]
impl Queue {
    /// Moves up to `max` events to the end of the deque `into`, and returns how many. None means that there is no event
    /// now, and 0 that the queue has ended. If there is no event now, the next one wakes the wait with the number
    /// `token`, if that is given.
    ///
    /// For Python this is one step. So no signal handler runs while events are in neither queue.
    #[pyo3(signature = (into, max, token = None))]
    fn take(&self, py: Python<'_>, into: &Bound<'_, PyAny>, max: usize, token: Option<u64>) -> PyResult<Option<usize>> {
        loop {
            let mut batch = VecDeque::new();
            let taken = match token {
                Some(token) => self.0.take_or_wake(max, token, || wait(token), &mut batch),
                None => self.0.take(max, &mut batch),
            };
            if taken.map_err(Fault::from)?.is_pending() {
                return Ok(None);
            }
            let ended = batch.is_empty();
            // No lock is held while Python's objects are made, since that may run any code.
            let mut maker = Maker::default();
            let list = PyList::empty(py);
            for event in batch {
                if let Some(event) = maker.make(py, event)? {
                    list.append(event)?;
                }
            }
            // Events of unknown kinds were left out, and there may be others after them.
            if ended || !list.is_empty() {
                into.call_method1(intern!(py, "extend"), (&list,))?;
                return Ok(Some(list.len()));
            }
        }
    }

    /// None unless the log saves this subscriber's position.
    fn marker(&self) -> Option<Marker> {
        self.0.marker().map(Marker)
    }

    /// Whether the subscriber began after the last commit of `log.reader`.
    fn is_named_reader(&self) -> bool {
        self.0.is_named_reader()
    }

    /// Removes a wait.
    fn disarm(&self, token: u64) {
        self.0.forget(token);
    }

    /// Releases the queue, and wakes readers that wait.
    fn close(&self) -> Result<(), Fault> {
        runtime::not_forked()?;
        self.0.discard();
        Ok(())
    }
}

#[pymethods]
impl Marker {
    /// The program has handled the first `count` events of the queue.
    fn mark_handled(&self, py: Python<'_>, count: u64) -> Result<(), Fault> {
        runtime::not_forked()?;
        // The mark is a write to the log's journal, which a slow disk may hold up.
        py.detach(|| self.0.mark_handled(count));
        Ok(())
    }
}

/// Wakes the wait with this number.
pub(crate) fn wait(token: u64) -> Waker {
    Waker::from(Arc::new(Wait(token)))
}

impl Wake for Wait {
    fn wake(self: Arc<Self>) {
        WAKES.push(self.0);
    }
}
