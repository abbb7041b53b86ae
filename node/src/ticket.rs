//! Tickets, which a member gives to others instead of a name and a secret. Here they are their texts; JavaScript's class hides them.

use dtt_core::{Error, Ticket};
use napi_derive::napi;

use crate::{
    call::Call,
    content::Given,
    fault::{Fault, Result},
    ids,
    maybe::Maybe,
};

pub(crate) fn read(text: &str) -> Result<Ticket> {
    Ok(text.parse().map_err(Error::Ticket)?)
}

/// A ticket of a new topic.
#[napi]
pub fn create_ticket(name: Option<String>) -> Result<String> {
    let ticket = Ticket::random();
    let named = name.map(|name| ticket.clone().with_name(&name)).transpose()?;
    Ok(named.unwrap_or(ticket).to_text().to_string())
}

/// A ticket of a new managed topic.
#[napi]
pub fn managed_ticket(owner: String) -> Result<String> {
    Ok(Ticket::managed(ids::node("owner", &owner)?).to_text().to_string())
}

/// The name in a ticket. Fails if the text is no ticket.
#[napi]
pub fn ticket_name(text: String) -> Result<Maybe<String>> {
    Ok(Maybe(read(&text)?.name().map(str::to_owned)))
}

/// The owner, if the ticket's topic is managed.
#[napi]
pub fn ticket_owner(text: String) -> Result<Maybe<String>> {
    Ok(Maybe(read(&text)?.owner().map(|owner| ids::hex(owner.as_bytes()))))
}

/// Whether the ticket is an invitation.
#[napi]
pub fn ticket_is_invitation(text: String) -> Result<bool> {
    Ok(read(&text)?.is_invitation())
}

/// The ticket of the topic with this name and secret. It stretches the secret, which takes some tens of milliseconds.
#[napi]
pub fn ticket_from_secret(name: String, secret: Given) -> Result<Call<String>> {
    let secret = secret.0;
    Call::begin(async move {
        let made = tokio::task::spawn_blocking(move || Ticket::from_secret(&name, &secret)).await;
        Ok::<_, Fault>(made.map_err(Fault::internal)??.to_text().to_string())
    })
}

/// The ticket of the public topic with this name. It takes some tens of milliseconds.
#[napi]
pub fn ticket_of_public_topic(name: Given) -> Result<Call<String>> {
    let name = name.0;
    Call::begin(async move {
        let made = tokio::task::spawn_blocking(move || Ticket::public_topic(name)).await;
        Ok::<_, Fault>(made.map_err(Fault::internal)??.to_text().to_string())
    })
}
