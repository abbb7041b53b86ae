//! Requests of other members. Python answers them.

use std::{
    future::Future,
    pin::pin,
    sync::Mutex,
    task::{Context, Poll},
};

use dtt_core::{ErrorKind, HandlerLimit, HandlerPermit};
use dtt_embed::Unpoisoned;
use pyo3::{
    prelude::*,
    types::{PyBytes, PyString},
};

use crate::{bytes::buffer_or_text, error::Fault, ids::NodeId, queue::wait, runtime::Engine};

/// The requests of a topic's members. It does not keep the topic open.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Requests(Engine<Mutex<dtt_core::Requests>>, HandlerLimit);

/// The way for the answer to a request. If it is dropped without one, the member is told that there is none.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Reply(Engine<(dtt_core::Request, Mutex<Option<HandlerPermit>>)>);

type Taken = (Py<Reply>, Py<NodeId>, Py<PyBytes>);

impl Requests {
    pub(crate) fn new(requests: dtt_core::Requests) -> Self {
        Self(Engine::new(Mutex::new(requests)), HandlerLimit::default())
    }
}

#[pymethods]
impl Requests {
    /// Takes the requests that wait, each with its author and content. None means that there is none now, and the next one
    /// wakes the wait with the number `token`. An empty list means that no more will come.
    fn take(&self, py: Python<'_>, token: u64) -> PyResult<Option<Vec<Taken>>> {
        let waker = wait(token);
        let mut taken = Vec::new();
        {
            // Python's objects are made later, without the lock, since that may run any code.
            let mut requests = self.0.get()?.lock().unpoisoned();
            let mut context = Context::from_waker(&waker);
            loop {
                match pin!(requests.next()).poll(&mut context) {
                    Poll::Ready(Some(request)) => {
                        taken.extend(self.1.admit(&request).map(|running| (request, running)))
                    }
                    Poll::Pending if taken.is_empty() => return Ok(None),
                    _ => break,
                }
            }
        }
        let made = taken.into_iter().map(|(mut request, running)| {
            let content = std::mem::take(&mut request.content);
            let author = Py::new(py, NodeId(request.author))?;
            let content = PyBytes::new(py, &content).unbind();
            Ok((Py::new(py, Reply(Engine::new((request, Mutex::new(Some(running))))))?, author, content))
        });
        made.collect::<PyResult<_>>().map(Some)
    }

    /// Whether the topic is closed. If not, and no more requests come, the program answers them elsewhere.
    fn is_closed(&self) -> Result<bool, Fault> {
        Ok(self.0.get()?.lock().unpoisoned().is_closed())
    }
}

#[pymethods]
impl Reply {
    /// Answers. It does nothing if the member no longer waits.
    fn answer(&self, content: &Bound<'_, PyAny>) -> PyResult<()> {
        let content = buffer_or_text(content, "answer")?;
        match self.0.get()?.0.answer(content) {
            Err(error) if error.kind() != ErrorKind::Closed => Err(Fault::from(error).into()),
            _ => Ok(()),
        }
    }

    /// Refuses for this reason. It does nothing if the member no longer waits.
    fn refuse(&self, reason: &Bound<'_, PyString>) -> Result<(), Fault> {
        let _ = self.0.get()?.0.refuse(reason.to_string_lossy());
        Ok(())
    }

    /// Answers `BUSY`. It does nothing if the member no longer waits.
    fn refuse_as_busy(&self) -> Result<(), Fault> {
        let _ = self.0.get()?.0.refuse_as_busy();
        Ok(())
    }

    /// Whether the member still waits for an answer.
    fn is_open(&self) -> Result<bool, Fault> {
        Ok(self.0.get()?.0.is_open())
    }

    /// The handler has ended, and counts no more. A traceback may keep this object for long.
    fn end(&self) {
        if let Ok((request, running)) = self.0.get() {
            // It does nothing after an answer.
            let _ = request.refuse("the program gave no answer");
            running.lock().unpoisoned().take();
        }
    }
}
