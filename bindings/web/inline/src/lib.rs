//! The calls that return at once and need no node: keys, tickets and options. The package has this module inside a script, so a page can
//! use them before the engine is downloaded.

#[path = "../../src/fault.rs"]
mod fault;
#[path = "../../src/values.rs"]
#[allow(dead_code, unused_imports, reason = "the engine uses the rest")]
mod values;

use dtt_core::{
    Ticket,
    options::{self, Kind, Options},
    parse,
};
use js_sys::Array;
use wasm_bindgen::prelude::*;

use crate::{
    fault::Result,
    values::{array, id},
};

#[wasm_bindgen(js_name = generateSecretKey)]
pub fn generate_secret_key() -> Vec<u8> {
    dtt_core::generate_secret_key().to_bytes().into()
}

#[wasm_bindgen(js_name = nodeId)]
pub fn node_id(key: &[u8]) -> Result<String> {
    Ok(parse::secret_key(key)?.public().to_string())
}

#[wasm_bindgen(js_name = createTicket)]
pub fn create_ticket(name: Option<String>) -> Result<String> {
    Ok(Ticket::random().with_name(&name.unwrap_or_default())?.to_text().to_string())
}

#[wasm_bindgen(js_name = managedTicket)]
pub fn managed_ticket(owner: &JsValue) -> Result<String> {
    Ok(Ticket::managed(id("owner", owner)?).to_text().to_string())
}

#[wasm_bindgen(js_name = ticketName)]
pub fn ticket_name(ticket: &str) -> Result<Option<String>> {
    Ok(ticket.parse::<Ticket>()?.name().map(str::to_owned))
}

#[wasm_bindgen(js_name = ticketOwner)]
pub fn ticket_owner(ticket: &str) -> Result<Option<String>> {
    Ok(ticket.parse::<Ticket>()?.owner().map(|owner| owner.to_string()))
}

#[wasm_bindgen(js_name = ticketIsInvitation)]
pub fn ticket_is_invitation(ticket: &str) -> Result<bool> {
    Ok(ticket.parse::<Ticket>()?.is_invitation())
}

#[wasm_bindgen(js_name = parseOptions)]
pub fn parse_options(text: &str) -> Result<Array> {
    let mut all = Options::new();
    all.set_all(text)?;
    Ok(array(all.iter().map(|(row, text)| {
        let value: Option<JsValue> = match row.kind {
            Kind::Flag => Some((text == "true").into()),
            _ if ["default", "disabled"].contains(&text) => None,
            Kind::Count | Kind::Size | Kind::Port => options::parse_size(text).map(|size| (size as f64).into()),
            Kind::Time => options::parse_time(text).map(|time| (time.as_secs_f64() * 1000.0).into()),
            Kind::Hosts | Kind::Sockets | Kind::Relays | Kind::Ids | Kind::Filters => {
                Some(array(text.split(',').filter(|it| *it != "none")).into())
            }
            _ => None,
        };
        Array::of2(&row.key.into(), &value.unwrap_or_else(|| text.into()))
    })))
}
