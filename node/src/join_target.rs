//! Finds out which topic a program means.

use dtt_core::TopicId;
pub(crate) use dtt_embed::join_target::Place;
use napi::bindgen_prelude::Either;
use napi_derive::napi;

use crate::{
    content::Given,
    fault::{Fault, Result},
    ids, ticket,
};

/// A topic of protocol version 1, by its id, or a ticket.
#[napi(object)]
pub struct Known {
    pub id: Option<String>,
    pub ticket: Option<String>,
}

pub(crate) type GivenPlace = Either<Given, Known>;

pub(crate) fn place(place: GivenPlace, secret: Option<Given>) -> Result<Place> {
    let needed = || Fault::argument("secret", "none is given; only a ticket is joined without one");
    Ok(match place {
        Either::A(name) => Place::Name(name.0, secret.ok_or_else(needed)?.0),
        Either::B(Known { ticket: Some(_), .. }) if secret.is_some() => {
            return Err(Fault::argument("secret", "a ticket is joined without one"));
        }
        Either::B(Known { ticket: Some(ticket), .. }) => Place::Ticket(ticket::read(&ticket)?),
        Either::B(Known { id, .. }) => {
            let id = id.ok_or_else(|| Fault::argument("name", "a text, bytes, an id or a ticket is needed"))?;
            Place::Id(TopicId::from_hash(&ids::of_hex("id", &id)?), secret.ok_or_else(needed)?.0)
        }
    })
}
