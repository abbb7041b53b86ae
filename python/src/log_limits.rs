//! The limits that are saved in a log.

use std::path::PathBuf;

use pyo3::{prelude::*, types::PyBytes};

/// Their text, or None. This process must not have the log open.
#[pyfunction]
pub(crate) fn saved_log_limits(py: Python<'_>, path: PathBuf) -> PyResult<Option<Bound<'_, PyBytes>>> {
    let text = dtt_core::saved_log_limits(&path)?;
    Ok(text.map(|text| PyBytes::new(py, &text)))
}
