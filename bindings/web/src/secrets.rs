//! Keys, tickets and schedules of secrets.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use dtt_core::{RotationHandle, SecretSchedule, Ticket, parse};
use js_sys::Date;
use wasm_bindgen::prelude::*;

use crate::{
    call::Result,
    values::{bytes, date, id, whole},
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
    Ok(text(Ticket::random().with_name(&name.unwrap_or_default())?))
}

#[wasm_bindgen(js_name = managedTicket)]
pub fn managed_ticket(owner: &JsValue) -> Result<String> {
    Ok(text(Ticket::managed(id("owner", owner)?)))
}

#[wasm_bindgen(js_name = ticketName)]
pub fn ticket_name(ticket: &str) -> Result<Option<String>> {
    Ok(ticket.parse::<Ticket>()?.name().map(str::to_owned))
}

#[wasm_bindgen(js_name = ticketFromSecret)]
pub fn ticket_from_secret(name: &str, secret: &JsValue) -> Result<String> {
    Ok(text(Ticket::from_secret(name, &bytes("secret", secret)?)?))
}

pub fn text(ticket: Ticket) -> String {
    ticket.to_text().to_string()
}

#[wasm_bindgen]
#[derive(Clone)]
pub struct Schedule(Arc<SecretSchedule>, pub(crate) RotationHandle);

#[wasm_bindgen]
pub fn schedule() -> Schedule {
    let schedule = Arc::new(SecretSchedule::new());
    Schedule(schedule.clone(), RotationHandle::new(schedule))
}

#[wasm_bindgen]
impl Schedule {
    pub fn change(&self, time: &JsValue, secret: &JsValue) -> Result<Date> {
        Ok(date(self.0.change(UNIX_EPOCH + Duration::from_millis(whole("time", time)?), &bytes("secret", secret)?)?))
    }

    /// A join takes its argument for good.
    pub fn share(&self) -> Self {
        self.clone()
    }
}
