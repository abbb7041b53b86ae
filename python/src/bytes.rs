//! Turns arguments of Python programs into bytes.

use std::borrow::Cow;

use pyo3::{
    exceptions::PyTypeError,
    prelude::*,
    types::{PyByteArray, PyBytes, PyMemoryView, PyString},
};

use crate::error::Fault;

/// Bytes of anything that has a buffer: `bytes`, `bytearray`, `memoryview`, arrays.
pub(crate) fn buffer(object: &Bound<'_, PyAny>, argument: &str) -> PyResult<Vec<u8>> {
    read_buffer(object, argument, "a bytes-like object")
}

fn read_buffer(object: &Bound<'_, PyAny>, argument: &str, wanted: &str) -> PyResult<Vec<u8>> {
    if let Ok(bytes) = object.cast::<PyBytes>() {
        return Ok(bytes.as_bytes().to_vec());
    }
    if let Ok(bytes) = object.cast::<PyByteArray>() {
        return Ok(bytes.to_vec());
    }
    let view = PyMemoryView::from(object).map_err(|_| wrong_type(argument, wanted, object))?;
    if has_objects(&view.getattr("format")?.extract::<String>()?) {
        let problem = "the buffer holds Python objects, so its bytes are only their addresses; serialize the objects";
        return Err(PyTypeError::new_err(format!("{argument}: {problem}")));
    }
    Ok(view.call_method0("tobytes")?.cast_into::<PyBytes>()?.as_bytes().to_vec())
}

/// Whether a format of PEP 3118 has the code `O`. The names of a structure's fields stand between colons.
fn has_objects(format: &str) -> bool {
    format.split(':').step_by(2).any(|codes| codes.contains('O'))
}

/// Bytes, or a text's bytes in UTF-8.
pub(crate) fn buffer_or_text(object: &Bound<'_, PyAny>, argument: &str) -> PyResult<Vec<u8>> {
    match object.cast::<PyString>() {
        Ok(text) => Ok(utf8(text, argument)?.into_owned().into_bytes()),
        Err(_) => read_buffer(object, argument, "str or a bytes-like object"),
    }
}

/// A `str`.
pub(crate) fn text(object: &Bound<'_, PyAny>, argument: &str) -> PyResult<String> {
    let text = object.cast::<PyString>().map_err(|_| wrong_type(argument, "str", object))?;
    Ok(utf8(text, argument)?.into_owned())
}

/// A text in UTF-8. Python's own error would contain the text, which may be a secret.
pub(crate) fn utf8<'a>(text: &'a Bound<'_, PyString>, argument: &str) -> Result<Cow<'a, str>, Fault> {
    text.to_cow().map_err(|_| Fault::argument(argument, "the text has a lone surrogate, so it has no form in UTF-8"))
}

/// The error for an argument of a wrong type. It names the type, never the value.
pub(crate) fn wrong_type(argument: &str, wanted: &str, object: &Bound<'_, PyAny>) -> PyErr {
    let found = object.get_type().name().map_or_else(|_| "?".to_owned(), |name| name.to_string());
    let hint = if object.is_instance_of::<PyString>() { " (encode it)" } else { "" };
    let hint = if wanted.starts_with("a bytes-like") { hint } else { "" };
    PyTypeError::new_err(format!("{argument}: {wanted} is needed, not {found}{hint}"))
}
