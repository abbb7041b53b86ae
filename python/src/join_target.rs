//! Finds out which topic a program means.

use dtt_embed::join_target::Place;
use pyo3::{exceptions::PyTypeError, prelude::*};

use crate::{
    bytes::{buffer_or_text, wrong_type},
    ids, ticket,
};

/// How a program gives a topic. `secret`: None with a ticket.
pub(crate) fn place(place: &Bound<'_, PyAny>, secret: &Bound<'_, PyAny>) -> PyResult<Place> {
    if let Ok(ticket) = place.cast::<ticket::Ticket>() {
        return Ok(Place::Ticket(ticket.get().0.clone()));
    }
    let secret = buffer_or_text(secret, "secret")?;
    if let Ok(id) = place.cast::<ids::TopicId>() {
        return Ok(Place::Id(id.get().0, secret));
    }
    match buffer_or_text(place, "name") {
        Ok(name) => Ok(Place::Name(name, secret)),
        Err(error) if error.is_instance_of::<PyTypeError>(place.py()) => {
            Err(wrong_type("name", "str, bytes, a TopicId or a Ticket", place))
        }
        Err(error) => Err(error),
    }
}
