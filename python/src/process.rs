//! What the module shares with the rest of the process: its static state, and signals.

use pyo3::{exceptions::PyImportError, prelude::*, sync::PyOnceLock};

/// The module `sys` of the interpreter that has imported this module first. An interpreter's number would not identify
/// it, since the main interpreter has the same number again after `Py_Finalize` and `Py_Initialize`.
static OWNER: PyOnceLock<Py<PyModule>> = PyOnceLock::new();

/// Refuses every interpreter but the first. The mailboxes and the classes are static, so a second interpreter would take
/// the wakeups of the first one, or wait for a mailbox that the first one has stopped at its end.
pub(crate) fn claim(py: Python<'_>) -> PyResult<()> {
    let sys = py.import("sys")?;
    if OWNER.get_or_init(py, || sys.clone().unbind()).is(&sys) {
        return Ok(());
    }
    Err(PyImportError::new_err(
        "dtt supports one Python interpreter in a process, and another interpreter has already used it. Give each \
         application a process of its own",
    ))
}

/// Blocks asynchronous signals on the calling thread, as the engine's threads do.
#[pyfunction]
pub(crate) fn block_signals() {
    dtt_embed::signals::block();
}
