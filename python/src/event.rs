//! The events: frozen classes. Their fields are Python objects already, so reading them costs nothing.

use dtt_core::{DeliveryScope, EndpointId, Event, Message, TopicState};
use pyo3::{
    IntoPyObjectExt,
    prelude::*,
    types::{PyBytes, PyDateTime, PyDict, PyString, PyTuple, PyType},
};

use crate::{ids::NodeId, member, time::datetime};

/// A message came in.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct Received {
    /// The message's bytes.
    #[pyo3(get)]
    content: Py<PyBytes>,
    /// The node that handed it over. If ``direct``, it is the author.
    #[pyo3(get)]
    delivered_from: Py<NodeId>,
    /// Whether it came straight from its author.
    #[pyo3(get)]
    direct: bool,
    neighbors_only: bool,
    /// The node that wrote it. None on a topic of protocol version 1, whose messages do not say it.
    #[pyo3(get)]
    author: Option<Py<NodeId>>,
    /// The session in which the author sent it. Author, session and number together identify the message everywhere and
    /// forever. A session begins when an author joins the topic, and a later session has a larger number. None on a
    /// topic of protocol version 1.
    #[pyo3(get)]
    session: Option<u64>,
    /// Its number among the author's messages since the author joined: 0, 1, 2 and so on. Messages to neighbors only have
    /// numbers of their own. None on a topic of protocol version 1.
    #[pyo3(get)]
    number: Option<u64>,
    /// When the author sent it, by the author's clock: an aware ``datetime`` in UTC. None on a topic of protocol version 1.
    #[pyo3(get)]
    sent_at: Option<Py<PyDateTime>>,
    /// Whether the author has signed it. If not, any member may have written it. That happens only with the option
    /// ``unsigned_messages``, and on topics of protocol version 1.
    #[pyo3(get)]
    signed: bool,
    /// Whether it was sent before this node joined, and came because of ``history``. From a topic's log: whether it was said
    /// while this node was away.
    #[pyo3(get)]
    replayed: bool,
    /// Its place in the topic's log. A program that saves it goes on behind this message after a restart: see ``after`` of
    /// :meth:`Topic.events`. None if the event does not come from there.
    #[pyo3(get)]
    cursor: Option<u64>,
    /// Whether a later message of its author has come before it. That happens if nobody who had this one could be reached in time.
    #[pyo3(get)]
    late: bool,
}

/// A node became our direct neighbor.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct NeighborUp {
    /// The neighbor.
    #[pyo3(get)]
    peer: Py<NodeId>,
}

/// A direct neighbor is no longer one.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct NeighborDown {
    /// Who was the neighbor.
    #[pyo3(get)]
    peer: Py<NodeId>,
}

/// Messages of an author are missing here: this node lacked them, and no other member had them. Topics of protocol version 1
/// do not tell this.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct Missed {
    /// The node that wrote them.
    #[pyo3(get)]
    author: Py<NodeId>,
    /// The number of the first one, as :attr:`Received.number` has it.
    #[pyo3(get)]
    first: u64,
    /// How many.
    #[pyo3(get)]
    count: u64,
    /// The session in which the author sent them, as :attr:`Received.session` has it. It is 0 if a log of format 1 has noted
    /// the loss.
    #[pyo3(get)]
    session: u64,
}

/// Events may be missing here. If :attr:`missed` is a number, this subscriber was too slow, and its queue was full.
///
/// If :attr:`missed` is None, reading faster does not help. For example, a log has trimmed messages before this subscriber got them, a
/// keeper went away before it had said what it holds, or the log does not know the subscriber's cursor.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct Lagged {
    /// The exact number of events that the queue has dropped, or None if nobody can name or count the missing messages.
    #[pyo3(get)]
    missed: Option<u64>,
}

/// The topic looks for neighbors, has joined, or is alone again.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct StateChanged {
    /// ``"looking_up"``, ``"joined"`` or ``"alone"``.
    #[pyo3(get)]
    state: Py<PyString>,
}

/// Another process uses this node's key. Other nodes think that the two are one node, so each misses messages and
/// neighbors. Each node needs a key of its own. If the two find each other, this comes once on each topic of both.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct KeyInUse;

/// The messages that ``history`` asks for have all come before this. It comes once, and also if there was no message. A
/// later subscriber gets it first.
#[pyclass(frozen, module = "dtt")]
pub(crate) struct HistoryEnd;

#[pymethods]
impl Received {
    #[new]
    #[pyo3(signature = (
        content, delivered_from, *, direct = true, scope = "swarm", author = None, session = None, number = None, sent_at = None,
        signed = false, replayed = false, cursor = None, late = false
    ))]
    #[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
    fn new(
        content: Py<PyBytes>,
        delivered_from: Py<NodeId>,
        direct: bool,
        scope: &str,
        author: Option<Py<NodeId>>,
        session: Option<u64>,
        number: Option<u64>,
        sent_at: Option<Py<PyDateTime>>,
        signed: bool,
        replayed: bool,
        cursor: Option<u64>,
        late: bool,
    ) -> PyResult<Self> {
        let neighbors_only = match scope {
            "swarm" => false,
            "neighbors" => true,
            _ => return Err(crate::error::Fault::argument("scope", "\"swarm\" or \"neighbors\" is needed").into()),
        };
        Ok(Self {
            content,
            delivered_from,
            direct,
            neighbors_only,
            author,
            session,
            number,
            sent_at,
            signed,
            replayed,
            cursor,
            late,
        })
    }

    /// ``"swarm"``, or ``"neighbors"`` if it was sent to its author's direct neighbors only.
    #[getter]
    fn scope<'py>(&self, py: Python<'py>) -> &Bound<'py, PyString> {
        if self.neighbors_only { pyo3::intern!(py, "neighbors") } else { pyo3::intern!(py, "swarm") }
    }

    #[classattr]
    fn __match_args__() -> (&'static str, &'static str) {
        ("content", "author")
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        show("Received", &Self::NAMES, &self.fields(py)?)
    }

    fn __eq__(&self, py: Python<'_>, other: &Bound<'_, PyAny>) -> PyResult<bool> {
        let Ok(other) = other.cast::<Self>() else { return Ok(false) };
        self.fields(py)?.eq(other.get().fields(py)?)
    }

    fn __hash__(&self, py: Python<'_>) -> PyResult<isize> {
        self.content.bind(py).hash()
    }

    fn __copy__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __reduce__<'py>(&self, py: Python<'py>) -> PyResult<(Bound<'py, PyAny>, (Bound<'py, PyDict>,))> {
        let fields = PyDict::new(py);
        for (name, value) in Self::NAMES.iter().zip(&self.fields(py)?) {
            fields.set_item(name, value)?;
        }
        Ok((py.import("dtt._events")?.getattr("received")?, (fields,)))
    }
}

impl Received {
    const NAMES: [&str; 12] = [
        "content",
        "delivered_from",
        "direct",
        "scope",
        "author",
        "session",
        "number",
        "sent_at",
        "signed",
        "replayed",
        "cursor",
        "late",
    ];

    fn fields<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let Self {
            content,
            delivered_from,
            direct,
            author,
            session,
            number,
            sent_at,
            signed,
            replayed,
            cursor,
            late,
            ..
        } = self;
        (
            content,
            delivered_from,
            direct,
            self.scope(py),
            author,
            session,
            number,
            sent_at,
            signed,
            replayed,
            cursor,
            late,
        )
            .into_pyobject(py)
    }
}

#[pymethods]
impl Missed {
    #[new]
    fn new(author: Py<NodeId>, first: u64, count: u64, session: u64) -> Self {
        Self { author, first, count, session }
    }

    #[classattr]
    fn __match_args__() -> (&'static str, &'static str, &'static str, &'static str) {
        ("author", "first", "count", "session")
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        show("Missed", &["author", "first", "count", "session"], &self.fields(py)?)
    }

    fn __eq__(&self, py: Python<'_>, other: &Bound<'_, PyAny>) -> PyResult<bool> {
        let Ok(other) = other.cast::<Self>() else { return Ok(false) };
        self.fields(py)?.eq(other.get().fields(py)?)
    }

    fn __hash__(&self, py: Python<'_>) -> PyResult<isize> {
        self.fields(py)?.hash()
    }

    fn __copy__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __reduce__<'py>(&self, py: Python<'py>) -> PyResult<(Bound<'py, PyType>, Bound<'py, PyTuple>)> {
        Ok((py.get_type::<Self>(), self.fields(py)?))
    }
}

impl Missed {
    fn fields<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        (&self.author, self.first, self.count, self.session).into_pyobject(py)
    }
}

/// Shows an event as Python shows a dataclass.
fn show(class: &str, names: &[&str], fields: &Bound<'_, PyTuple>) -> PyResult<String> {
    let shown: PyResult<Vec<_>> =
        names.iter().zip(fields).map(|(name, value)| Ok(format!("{name}={}", value.repr()?))).collect();
    Ok(format!("{class}({})", shown?.join(", ")))
}

/// Methods of the events whose fields are all positional.
macro_rules! event {
    ($name:ident, $($field:ident: $type:ty),*) => {
        #[pymethods]
        impl $name {
            #[new]
            fn new($($field: $type),*) -> Self {
                Self { $($field),* }
            }

            #[classattr]
            fn __match_args__(py: Python<'_>) -> PyResult<Bound<'_, PyTuple>> {
                PyTuple::new(py, Self::NAMES)
            }

            fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
                show(stringify!($name), Self::NAMES, &self.fields(py)?)
            }

            fn __eq__(&self, py: Python<'_>, other: &Bound<'_, PyAny>) -> PyResult<bool> {
                let Ok(other) = other.cast::<Self>() else { return Ok(false) };
                self.fields(py)?.eq(other.get().fields(py)?)
            }

            fn __hash__(&self, py: Python<'_>) -> PyResult<isize> {
                self.fields(py)?.hash()
            }

            fn __copy__(slf: Py<Self>) -> Py<Self> {
                slf
            }

            fn __reduce__<'py>(&self, py: Python<'py>) -> PyResult<(Bound<'py, PyType>, Bound<'py, PyTuple>)> {
                Ok((py.get_type::<Self>(), self.fields(py)?))
            }
        }

        impl $name {
            const NAMES: &[&str] = &[$(stringify!($field)),*];

            fn fields<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
                let fields: &[Bound<'py, PyAny>] = &[$((&self.$field).into_bound_py_any(py)?),*];
                PyTuple::new(py, fields)
            }
        }
    };
}

event!(NeighborUp, peer: Py<NodeId>);
event!(NeighborDown, peer: Py<NodeId>);
event!(Lagged, missed: Option<u64>);
event!(StateChanged, state: Py<PyString>);
event!(KeyInUse,);
event!(HistoryEnd,);

/// The name of a state in events and topics.
pub(crate) fn state_name(py: Python<'_>, state: TopicState) -> &Bound<'_, PyString> {
    match state {
        TopicState::LookingUp => pyo3::intern!(py, "looking_up"),
        TopicState::Joined => pyo3::intern!(py, "joined"),
        TopicState::Alone => pyo3::intern!(py, "alone"),
    }
}

/// Turns the engine's events into Python's. Within a batch, each peer becomes one object.
#[derive(Default)]
pub(crate) struct Maker(Vec<(EndpointId, Py<NodeId>)>);

impl Maker {
    pub(crate) fn make<'py>(&mut self, py: Python<'py>, event: Event) -> PyResult<Option<Bound<'py, PyAny>>> {
        Ok(Some(match event {
            Event::Received(message) => Bound::new(py, self.received(py, &message)?)?.into_any(),
            Event::NeighborUp(peer) => Bound::new(py, NeighborUp { peer: self.peer(py, peer)? })?.into_any(),
            Event::NeighborDown(peer) => Bound::new(py, NeighborDown { peer: self.peer(py, peer)? })?.into_any(),
            Event::Missed { author, session, first, count } => {
                Bound::new(py, Missed { author: self.peer(py, author)?, first, count, session })?.into_any()
            }
            Event::Lagged(missed) => Bound::new(py, Lagged { missed })?.into_any(),
            Event::StateChanged(state) => {
                Bound::new(py, StateChanged { state: state_name(py, state).clone().unbind() })?.into_any()
            }
            Event::KeyInUse => Bound::new(py, KeyInUse)?.into_any(),
            Event::HistoryEnd => Bound::new(py, HistoryEnd)?.into_any(),
            Event::MemberJoined(about) => member::event(py, "MemberJoined", &about)?,
            Event::MemberChanged(about) => member::event(py, "MemberChanged", &about)?,
            Event::MemberLeft(about) => member::event(py, "MemberLeft", &about)?,
            // A kind that this binding does not know.
            _ => return Ok(None),
        }))
    }

    fn received(&mut self, py: Python<'_>, message: &Message) -> PyResult<Received> {
        let origin = message.origin.as_ref();
        Ok(Received {
            content: PyBytes::new(py, &message.content).unbind(),
            delivered_from: self.peer(py, message.delivered_from)?,
            direct: message.is_direct(),
            neighbors_only: message.scope == DeliveryScope::Neighbors,
            author: origin.map(|origin| self.peer(py, origin.author)).transpose()?,
            session: origin.map(|origin| origin.session),
            number: origin.map(|origin| origin.number),
            sent_at: origin.map(|origin| datetime(py, origin.sent_at)).transpose()?,
            signed: origin.is_some_and(|origin| origin.signed),
            replayed: message.replayed,
            cursor: message.cursor,
            late: message.late,
        })
    }

    fn peer(&mut self, py: Python<'_>, id: EndpointId) -> PyResult<Py<NodeId>> {
        if let Some((_, peer)) = self.0.iter().find(|(known, _)| *known == id) {
            return Ok(peer.clone_ref(py));
        }
        let peer = Py::new(py, NodeId(id))?;
        self.0.push((id, peer.clone_ref(py)));
        Ok(peer)
    }
}
