//! Tickets, which let others into a version 2 topic without its name and secret.

use std::{fmt, sync::Arc};

use dtt_core::{Error, Ticket};
use tokio::{sync::Mutex, task::spawn_blocking};

use super::{
    call::{Outcome, RawCancel, run},
    error::RawError,
    ids::NodeId,
};

/// A ticket's text. Swift and Kotlin have types of their own for it, which do not show it when they are printed.
#[derive(Clone, PartialEq, Eq)]
pub struct RawTicket(String);

uniffi::custom_type!(RawTicket, String, {
    lower: |ticket| ticket.0,
    try_lift: |text| Ok(RawTicket(text)),
});

impl fmt::Debug for RawTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ticket(..)")
    }
}

impl From<Ticket> for RawTicket {
    fn from(ticket: Ticket) -> Self {
        Self(ticket.to_text().to_string())
    }
}

impl RawTicket {
    pub(super) fn parse(&self) -> Outcome<Ticket> {
        Ok(self.0.parse::<Ticket>().map_err(Error::from)?)
    }
}

/// Reads a ticket from a text. Upper case and spaces around it are fine.
#[uniffi::export]
pub fn ticket_of_text(text: String) -> Outcome<RawTicket> {
    Ok(RawTicket(text).parse()?.into())
}

/// The ticket of a new topic, with a name for people to see.
#[uniffi::export]
pub fn create_ticket(name: Option<String>) -> Outcome<RawTicket> {
    Ok(Ticket::random().with_name(&name.unwrap_or_default())?.into())
}

/// The ticket of the topic with this name and secret.
#[uniffi::export]
pub async fn ticket_of_secret(name: String, secret: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome<RawTicket> {
    stretched(cancel, move || Ticket::from_secret(&name, &secret)).await
}

/// The ticket of the public topic with this name.
#[uniffi::export]
pub async fn ticket_of_public_topic(name: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome<RawTicket> {
    stretched(cancel, move || Ticket::public_topic(name)).await
}

async fn stretched(
    cancel: Option<Arc<RawCancel>>,
    make: impl FnOnce() -> dtt_core::Result<Ticket> + Send + 'static,
) -> Outcome<RawTicket> {
    /// Secrets are stretched one after another, since each needs 19 MiB for a moment.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    run(cancel, async move {
        let _turn = ONE_AT_A_TIME.lock().await;
        let made = spawn_blocking(make).await;
        made.map_err(|error| RawError::internal(error.to_string()))?.map(RawTicket::from).map_err(RawError::from)
    })
    .await
}

/// The name in a ticket, for people to see.
#[uniffi::export]
pub fn ticket_name(ticket: RawTicket) -> Outcome<Option<String>> {
    Ok(ticket.parse()?.name().map(str::to_owned))
}

/// The owner, if the ticket's topic is managed.
#[uniffi::export]
pub fn ticket_owner(ticket: RawTicket) -> Outcome<Option<NodeId>> {
    Ok(ticket.parse()?.owner().map(NodeId::from))
}

/// Whether the ticket is an invitation.
#[uniffi::export]
pub fn ticket_is_invitation(ticket: RawTicket) -> Outcome<bool> {
    Ok(ticket.parse()?.is_invitation())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_goes_there_and_back_and_is_not_printed() {
        let ticket = create_ticket(Some("Book club".into())).unwrap();
        assert_eq!(ticket_of_text(format!(" {}\n", ticket.0.to_uppercase())).unwrap(), ticket);
        assert_eq!(ticket_name(ticket.clone()).unwrap().as_deref(), Some("Book club"));
        assert_eq!(format!("{ticket:?}"), "Ticket(..)");
        assert_eq!(ticket_name(create_ticket(None).unwrap()).unwrap(), None);
        let error = ticket_of_text(ticket.0.replace("dtt", "abc")).unwrap_err().to_string();
        assert_eq!(error, "ticket: it does not begin with \"dtt\"");
    }
}
