//! Tickets, which a member gives to others instead of a name and a secret.

use dtt_core::Error;
use pyo3::{prelude::*, types::PyCFunction};

use crate::{
    bytes::{buffer_or_text, text},
    error::Fault,
    ids::{NodeId, TopicId, hash, schema},
};

/// A ticket for a version 2 topic. It lets a program in without the topic's name and secret, and is as secret as the
/// secret.
///
/// ``Ticket(text)`` reads a ticket, ``Ticket.create(name)`` makes one for a new topic, and ``Ticket.from_secret(name,
/// secret)`` makes the one for the topic with this name and secret. ``str(ticket)`` is its text, which begins with
/// ``dtt``. Its ``repr`` shows nothing of it. If a text is not a ticket, this raises InvalidArgumentError, which does
/// not show the text.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct Ticket(pub(crate) dtt_core::Ticket);

#[pymethods]
impl Ticket {
    #[classattr]
    fn __get_pydantic_core_schema__(py: Python<'_>) -> PyResult<Bound<'_, PyCFunction>> {
        wrap_pyfunction!(schema, py)
    }

    #[new]
    #[pyo3(signature = (ticket, /))]
    fn new(ticket: &Bound<'_, PyAny>) -> PyResult<Self> {
        Ok(Self(text(ticket, "ticket")?.parse().map_err(|error| Fault::from(Error::Ticket(error)))?))
    }

    /// A ticket of a new topic, which nobody can guess. ``name`` is for people to see: at most 255 bytes in UTF-8, without
    /// control characters.
    #[staticmethod]
    #[pyo3(signature = (name = None))]
    fn create(name: Option<&Bound<'_, PyAny>>) -> PyResult<Self> {
        let ticket = dtt_core::Ticket::random();
        let Some(name) = name else { return Ok(Self(ticket)) };
        Ok(Self(ticket.with_name(&text(name, "name")?).map_err(Fault::from)?))
    }

    /// The ticket of the topic with this name and secret. It takes some tens of milliseconds, since the secret is stretched.
    #[staticmethod]
    fn from_secret(py: Python<'_>, name: &Bound<'_, PyAny>, secret: &Bound<'_, PyAny>) -> PyResult<Self> {
        let (name, secret) = (text(name, "name")?, buffer_or_text(secret, "secret")?);
        let made = py.detach(|| dtt_core::Ticket::from_secret(&name, &secret));
        Ok(Self(made.map_err(Fault::from)?))
    }

    /// The ticket of the public topic with this name. A public topic has no secret, so whoever knows or guesses its name can read
    /// and publish. It takes some tens of milliseconds.
    #[staticmethod]
    fn public_topic(py: Python<'_>, name: &Bound<'_, PyAny>) -> PyResult<Self> {
        let name = buffer_or_text(name, "name")?;
        let made = py.detach(|| dtt_core::Ticket::public_topic(&name));
        Ok(Self(made.map_err(Fault::from)?))
    }

    /// The name for people to see, or None. Whoever passes a ticket on can change it.
    #[getter]
    fn name(&self) -> Option<&str> {
        self.0.name()
    }

    /// The ticket of a new managed topic, which only its owner and the keys that it admits can join.
    #[staticmethod]
    #[pyo3(signature = (owner, name = None))]
    fn managed(owner: &Bound<'_, PyAny>, name: Option<&Bound<'_, PyAny>>) -> PyResult<Self> {
        let name = name.map(|name| text(name, "name")).transpose()?.unwrap_or_default();
        Ok(Self(dtt_core::Ticket::managed(NodeId::of(owner)?).with_name(&name).map_err(Fault::from)?))
    }

    /// The owner, if the topic is managed.
    #[getter]
    fn owner(&self) -> Option<NodeId> {
        self.0.owner().map(NodeId)
    }

    /// Whether it comes from ``Topic.invite``. Only the owner knows whether it can still be used.
    #[getter]
    fn is_invitation(&self) -> bool {
        self.0.is_invitation()
    }

    /// The same without addresses and invitation, and the topic's id.
    fn _identify(&self) -> Result<(Self, TopicId), Fault> {
        let keys = dtt_core::wire::v2::TopicKeys::new(self.0.root().clone(), None);
        let plain = dtt_core::Ticket::new(keys.root().clone()).with_name(self.0.name().unwrap_or_default())?;
        Ok((Self(plain), TopicId(*keys.topic_id())))
    }

    /// The id of the topic with this name and secret, even if no ticket can hold the name. It takes some tens of milliseconds.
    #[staticmethod]
    fn _topic_id_of(py: Python<'_>, name: &Bound<'_, PyAny>, secret: &Bound<'_, PyAny>) -> PyResult<TopicId> {
        let (name, secret) = (buffer_or_text(name, "name")?, buffer_or_text(secret, "secret")?);
        let keys = py.detach(|| dtt_core::wire::v2::TopicKeys::from_secret(&name, &secret, None));
        Ok(TopicId(*keys.map_err(Fault::from)?.topic_id()))
    }

    fn __str__(&self) -> String {
        self.0.to_text().to_string()
    }

    fn __repr__(&self) -> &'static str {
        "<Ticket>"
    }

    // Pickling is refused, since it would write the ticket somewhere.
    fn __copy__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __deepcopy__(slf: Py<Self>, _memo: &Bound<'_, PyAny>) -> Py<Self> {
        slf
    }

    fn __eq__(&self, other: &Bound<'_, PyAny>) -> bool {
        other.cast::<Self>().is_ok_and(|other| other.get().0 == self.0)
    }

    fn __hash__(&self) -> u64 {
        hash(self.0.root().as_bytes())
    }
}
