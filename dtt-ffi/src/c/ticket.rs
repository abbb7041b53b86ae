//! Tickets: texts with a topic's name and keys.

use std::ffi::c_char;

use dtt_core::Ticket;

use super::{
    entry::{Outcome, entry},
    error::dtt_error_t,
    handle::{self, Out},
    ids::DTT_ID_LEN,
    status::dtt_status_t,
};

/// Reads a ticket from a text of the caller.
pub(super) fn read(ticket: *const c_char) -> Outcome<Ticket> {
    Ok(handle::text(ticket, "ticket")?.parse::<Ticket>().map_err(dtt_core::Error::from)?)
}

pub(super) fn give(ticket: &Ticket, out: Out<*mut c_char>) {
    out.give_text(ticket.to_text().to_string());
}

/// Makes the ticket of a new version 2 topic, which nobody can guess. Whoever has the ticket can join with dtt_node_join_ticket.
///
/// A ticket is a text that begins with "dtt". It is as secret as a topic's secret: show it only to people who should be
/// members. People see the `name`, which has no other effect. It has at most 255 bytes and no control characters, and
/// may be NULL. Free the ticket with dtt_string_free. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_create(
    name: *const c_char,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, name) = (Out::new(out, "out")?, handle::optional_text(name, "name")?.unwrap_or_default());
        give(&Ticket::random().with_name(name)?, out);
        Ok(())
    })
}

/// Makes the ticket of the version 2 topic that dtt_node_join joins by this name and secret. The name has to be UTF-8
/// with at most 255 bytes and no control characters, and people see it. Otherwise like dtt_ticket_create. The call
/// takes some tens of milliseconds, since the secret is stretched. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL,
/// DTT_BAD_LENGTH, DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_from_secret(
    name: *const u8,
    name_len: usize,
    secret: *const u8,
    secret_len: usize,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (name, secret) = (handle::bytes(name, name_len, "name")?, handle::bytes(secret, secret_len, "secret")?);
        let out = Out::new(out, "out")?;
        give(&Ticket::from_secret(handle::utf8(name, "name")?, secret)?, out);
        Ok(())
    })
}

/// Makes the ticket of the public topic with this name, which may have any bytes. A public topic has no secret, so
/// whoever knows or guesses its name can read and publish. The call takes some tens of milliseconds. Free the ticket
/// with dtt_string_free. Any thread. DTT_OK, DTT_NULL, DTT_BAD_LENGTH.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_public_topic(
    name: *const u8,
    name_len: usize,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let name = handle::bytes(name, name_len, "name")?;
        let out = Out::new(out, "out")?;
        give(&Ticket::public_topic(name)?, out);
        Ok(())
    })
}

/// Whether a text is a ticket. The message says what is wrong, and repeats at most one character of the text. Upper
/// case and spaces around a ticket are fine, here and in every function that takes a ticket. Any thread. DTT_OK,
/// DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_check(ticket: *const c_char, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || read(ticket).map(drop))
}

/// The name in a ticket, for people to see. It is an empty text if the ticket has no name. Whoever passes a ticket on
/// can change the name. Free the text with dtt_string_free. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL,
/// DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_name(
    ticket: *const c_char,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, ticket) = (Out::new(out, "out")?, read(ticket)?);
        out.give_text(ticket.name().unwrap_or_default().to_owned());
        Ok(())
    })
}

/// Writes whether a ticket is of a managed topic, and if so its owner to `owner`: DTT_ID_LEN bytes. Any thread. DTT_OK,
/// DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_owner(
    ticket: *const c_char,
    is_managed: *mut bool,
    owner: *mut u8,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let is_managed = Out::new(is_managed, "is_managed")?;
        let room = handle::room(owner, DTT_ID_LEN, "owner")?;
        let owner = read(ticket)?.owner();
        if let Some(owner) = owner {
            room.copy_from_slice(owner.as_bytes());
        }
        is_managed.set(owner.is_some());
        Ok(())
    })
}

/// Writes whether a ticket comes from dtt_topic_invite. Only the owner knows whether it can still be used. Any thread. DTT_OK,
/// DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_is_invitation(
    ticket: *const c_char,
    out: *mut bool,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        Out::new(out, "out")?.set(read(ticket)?.is_invitation());
        Ok(())
    })
}
