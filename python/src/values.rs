//! Retained values, as the dataclass of `dtt._values`, and watches on them.

use std::{collections::BTreeMap, task::Poll};

use dtt_core::{Topic, Value};
use pyo3::{
    intern,
    prelude::*,
    sync::PyOnceLock,
    types::{PyBytes, PyDict},
};

use crate::{error::Fault, ids::NodeId, queue::wait, runtime, time::datetime};

/// A `dtt.Value`.
pub(crate) fn value<'py>(py: Python<'py>, value: &Value) -> PyResult<Bound<'py, PyAny>> {
    static CLASS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let content = value.content.as_ref().map(|content| PyBytes::new(py, content));
    let fields = (&value.key, content, NodeId(value.author), datetime(py, value.sent_at)?, value.replayed);
    CLASS.import(py, "dtt._values", "Value")?.call1(fields)
}

/// A dictionary of `dtt.Value` by key.
pub(crate) fn table(py: Python<'_>, values: BTreeMap<String, Value>) -> PyResult<Py<PyAny>> {
    let table = PyDict::new(py);
    for (key, found) in &values {
        table.set_item(key, value(py, found)?)?;
    }
    Ok(table.into_any().unbind())
}

/// A watch, with the methods of a `Queue`.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Watch(dtt_embed::Watch);

impl Watch {
    pub(crate) fn new(topic: &Topic, filter: &str) -> Result<Self, Fault> {
        Ok(Self(dtt_embed::Watch::new(topic, filter)??))
    }
}

#[pymethods]
impl Watch {
    /// Moves up to `max` values to the end of the deque `into`: see `Queue.take`.
    #[pyo3(signature = (into, max, token = None))]
    fn take(&self, py: Python<'_>, into: &Bound<'_, PyAny>, max: usize, token: Option<u64>) -> PyResult<Option<usize>> {
        let taken = match token {
            Some(token) => self.0.take_or_wake(max, token, wait(token)),
            None => self.0.take(max),
        };
        let Poll::Ready(taken) = taken.map_err(Fault::from)? else { return Ok(None) };
        let values = taken.iter().map(|found| value(py, found)).collect::<PyResult<Vec<_>>>()?;
        into.call_method1(intern!(py, "extend"), (values,))?;
        Ok(Some(taken.len()))
    }

    /// Removes a wait.
    fn disarm(&self, token: u64) {
        self.0.forget(token);
    }

    /// Ends the watch, and wakes readers that wait.
    fn close(&self) -> Result<(), Fault> {
        runtime::not_forked()?;
        self.0.discard();
        Ok(())
    }
}
