//! Ids and keys.

use std::hash::{DefaultHasher, Hash, Hasher};

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use dtt_core::{EndpointId, parse};
use pyo3::{
    basic::CompareOp,
    prelude::*,
    types::{PyBytes, PyCFunction, PySet, PyString, PyType},
};

use crate::{
    bytes::{buffer, buffer_or_text, utf8, wrong_type},
    error::Fault,
};

/// A node's id: the 32 bytes of its public key.
///
/// It is made of 32 bytes or of 64 hexadecimal digits, and ``bytes(id)`` and ``str(id)`` return them. Hashable and
/// ordered. Raises InvalidArgumentError if they are not an Ed25519 public key.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct NodeId(pub(crate) EndpointId);

/// A topic's id: 32 bytes.
///
/// The id of a version 2 topic follows from its name and secret; :attr:`Topic.id` has it. The id of a topic of protocol
/// version 1 follows from its name alone: ``TopicId(name)`` hashes a name (str or bytes). ``TopicId.from_bytes`` takes
/// the 32 bytes of an id. Joining by such an id joins a topic of version 1. ``bytes(id)`` and ``str(id)`` return the
/// id. Hashable and ordered.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct TopicId(pub(crate) dtt_core::TopicId);

/// A node's secret key: 32 bytes. Its ``repr`` shows the id of its node, never the key.
///
/// ``SecretKey(data)`` takes 32 bytes, ``SecretKey.generate()`` makes a new one.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct SecretKey(pub(crate) dtt_core::SecretKey);

/// Tells pydantic, if it is there, how to read and write fields of one of these types.
#[pyfunction]
#[pyo3(signature = (source, _handler, /))]
pub(crate) fn schema<'py>(source: &Bound<'py, PyAny>, _handler: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    source.py().import("dtt._pydantic")?.call_method1("schema", (source,))
}

#[pymethods]
impl NodeId {
    #[classattr]
    fn __get_pydantic_core_schema__(py: Python<'_>) -> PyResult<Bound<'_, PyCFunction>> {
        wrap_pyfunction!(schema, py)
    }

    #[new]
    #[pyo3(signature = (value, /))]
    fn new(value: &Bound<'_, PyAny>) -> PyResult<Self> {
        Ok(Self(parse::endpoint_id(&bytes_or_digits(value, "peer")?).map_err(Fault::from)?))
    }

    /// The first ten hexadecimal digits, for people.
    fn short(&self) -> String {
        self.0.fmt_short().to_string()
    }

    fn __bytes__<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.as_bytes())
    }

    fn __str__(&self) -> String {
        hex(self.0.as_bytes())
    }

    pub(crate) fn __repr__(&self) -> String {
        format!("NodeId('{}')", hex(self.0.as_bytes()))
    }

    fn __hash__(&self) -> u64 {
        hash(self.0.as_bytes())
    }

    fn __richcmp__(&self, other: &Bound<'_, PyAny>, op: CompareOp) -> PyResult<Py<PyAny>> {
        let other = other.cast::<Self>().ok().map(|other| other.get().0.as_bytes().cmp(self.0.as_bytes()).reverse());
        compare(op, other)
    }

    fn __reduce__<'py>(&self, py: Python<'py>) -> (Bound<'py, PyType>, (Bound<'py, PyBytes>,)) {
        (py.get_type::<Self>(), (self.__bytes__(py),))
    }
}

#[pymethods]
impl TopicId {
    #[classattr]
    fn __get_pydantic_core_schema__(py: Python<'_>) -> PyResult<Bound<'_, PyCFunction>> {
        wrap_pyfunction!(schema, py)
    }

    #[new]
    #[pyo3(signature = (name, /))]
    fn new(name: &Bound<'_, PyAny>) -> PyResult<Self> {
        Ok(Self(dtt_core::TopicId::new(buffer_or_text(name, "name")?)))
    }

    /// Makes an id of its 32 bytes or 64 hexadecimal digits.
    #[staticmethod]
    #[pyo3(signature = (value, /))]
    fn from_bytes(value: &Bound<'_, PyAny>) -> PyResult<Self> {
        let bytes = bytes_or_digits(value, "topic id")?;
        let given = bytes.len();
        let id: [u8; 32] = bytes
            .try_into()
            .map_err(|_| Fault::argument("topic id", format_args!("{given} bytes are given, 32 bytes are needed")))?;
        Ok(Self(dtt_core::TopicId::from_hash(&id)))
    }

    fn __bytes__<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.hash())
    }

    fn __str__(&self) -> String {
        self.0.to_string()
    }

    fn __repr__(&self) -> String {
        format!("TopicId.from_bytes('{}')", self.0)
    }

    fn __hash__(&self) -> u64 {
        hash(&self.0.hash())
    }

    fn __richcmp__(&self, other: &Bound<'_, PyAny>, op: CompareOp) -> PyResult<Py<PyAny>> {
        compare(op, other.cast::<Self>().ok().map(|other| self.0.cmp(&other.get().0)))
    }

    fn __reduce__<'py>(&self, py: Python<'py>) -> PyResult<(Bound<'py, PyAny>, (Bound<'py, PyBytes>,))> {
        Ok((py.get_type::<Self>().getattr("from_bytes")?, (self.__bytes__(py),)))
    }
}

#[pymethods]
impl SecretKey {
    #[classattr]
    fn __get_pydantic_core_schema__(py: Python<'_>) -> PyResult<Bound<'_, PyCFunction>> {
        wrap_pyfunction!(schema, py)
    }

    #[new]
    #[pyo3(signature = (data, /))]
    fn new(data: &Bound<'_, PyAny>) -> PyResult<Self> {
        let bytes = buffer(data, "secret_key")?;
        Ok(Self(parse::secret_key(&bytes).map_err(Fault::from)?))
    }

    /// A new random key.
    #[staticmethod]
    fn generate() -> Self {
        Self(dtt_core::generate_secret_key())
    }

    /// The id of the node with this key.
    #[getter]
    fn id(&self) -> NodeId {
        NodeId(self.0.public())
    }

    /// The 32 bytes of the key: a secret.
    fn to_bytes<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.to_bytes())
    }

    fn __repr__(&self) -> String {
        format!("<SecretKey of {}>", self.0.public().fmt_short())
    }

    // A copy of a configuration can share the key. Pickling is refused, since it would write the key somewhere.
    fn __copy__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __deepcopy__(slf: Py<Self>, _memo: &Bound<'_, PyAny>) -> Py<Self> {
        slf
    }

    fn __eq__(&self, other: &Bound<'_, PyAny>) -> bool {
        other.cast::<Self>().is_ok_and(|other| other.get().0.public() == self.0.public())
    }

    fn __hash__(&self) -> u64 {
        hash(self.0.public().as_bytes())
    }
}

impl NodeId {
    /// A node's id: a `NodeId`, its bytes, or its digits.
    pub(crate) fn of(value: &Bound<'_, PyAny>) -> PyResult<EndpointId> {
        match value.cast::<Self>() {
            Ok(id) => Ok(id.get().0),
            Err(_) if value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>() => {
                Ok(Self::new(value)?.0)
            }
            Err(_) => Err(wrong_type("peer", "a NodeId or NodeAddr", value)),
        }
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

/// An id's bytes, from bytes or digits.
fn bytes_or_digits(value: &Bound<'_, PyAny>, argument: &str) -> PyResult<Vec<u8>> {
    match value.cast::<PyString>() {
        Ok(text) => Ok(of_hex(argument, &utf8(text, argument)?)?),
        Err(_) => buffer_or_text(value, argument),
    }
}

/// The bytes of a text of hexadecimal digits.
fn of_hex(argument: &str, text: &str) -> Result<Vec<u8>, Fault> {
    let problem = || {
        Fault::argument(
            argument,
            format_args!("{} characters are given, 64 hexadecimal digits are needed", text.chars().count()),
        )
    };
    let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
    bytes.filter(|bytes| bytes.len() == 32).ok_or_else(problem)
}

pub(crate) fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

fn compare(op: CompareOp, ordering: Option<std::cmp::Ordering>) -> PyResult<Py<PyAny>> {
    Python::attach(|py| match ordering {
        Some(ordering) => Ok(op.matches(ordering).into_pyobject(py)?.to_owned().into_any().unbind()),
        None => Ok(py.NotImplemented()),
    })
}

/// A set of node ids.
pub(crate) fn set<'py>(py: Python<'py>, found: impl IntoIterator<Item = EndpointId>) -> PyResult<Bound<'py, PySet>> {
    let set = PySet::empty(py)?;
    for id in found {
        set.add(Py::new(py, NodeId(id))?)?;
    }
    Ok(set)
}
