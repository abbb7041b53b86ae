//! Tells whether a `for` loop was left by an exception.
//!
//! Python does not tell an iterator how its loop has ended, and it hides a pending exception from `__del__`. But it drops the iterator
//! while it unwinds, and a native object still sees the exception then.

use std::sync::{Arc, OnceLock};

use pyo3::{exceptions::PyGeneratorExit, prelude::*};

/// How one loop has ended. It outlives the loop.
#[pyclass(frozen, module = "dtt._dtt")]
#[derive(Default)]
pub(crate) struct LoopEnd(Arc<OnceLock<End>>);

/// Only the loop's iterator holds it, so it is dropped when the loop ends.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct LoopGuard(Arc<OnceLock<End>>);

#[derive(Debug, PartialEq, Eq)]
enum End {
    Left,
    Failed,
    /// The loop was inside a generator, which cannot see why it is closed.
    Unknown,
}

#[pymethods]
impl LoopEnd {
    #[new]
    fn new() -> Self {
        Self::default()
    }

    fn guard(&self) -> LoopGuard {
        LoopGuard(self.0.clone())
    }

    /// Whether the loop has ended without an exception, as by `break` or `return`.
    fn was_left(&self) -> bool {
        self.0.get() == Some(&End::Left)
    }

    /// Whether an exception has left the loop.
    fn has_failed(&self) -> bool {
        self.0.get() == Some(&End::Failed)
    }
}

impl Drop for LoopGuard {
    fn drop(&mut self) {
        let end = Python::try_attach(|py| {
            let Some(error) = PyErr::take(py) else { return End::Left };
            let end = if error.is_instance_of::<PyGeneratorExit>(py) { End::Unknown } else { End::Failed };
            error.restore(py);
            end
        });
        self.0.get_or_init(|| end.unwrap_or(End::Unknown));
    }
}
