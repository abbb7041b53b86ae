//! Members of a topic, as the dataclasses of `dtt._members`.

use dtt_core::Member;
use pyo3::{prelude::*, sync::PyOnceLock, types::PyBytes};

use crate::{ids::NodeId, time::datetime};

/// A `dtt.Member`.
pub(crate) fn member<'py>(py: Python<'py>, member: &Member) -> PyResult<Bound<'py, PyAny>> {
    static CLASS: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let since = member.since.map(|since| datetime(py, since)).transpose()?;
    let fields = (NodeId(member.id), &member.nick, PyBytes::new(py, &member.status), since);
    CLASS.import(py, "dtt._members", "Member")?.call1(fields)
}

/// The event of this class about a member.
pub(crate) fn event<'py>(py: Python<'py>, class: &str, about: &Member) -> PyResult<Bound<'py, PyAny>> {
    py.import("dtt._members")?.getattr(class)?.call1((member(py, about)?,))
}
