//! What stretches a secret, and so belongs in the Worker.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use dtt_core::{RotationHandle, SecretSchedule, Ticket};
use js_sys::Date;
use wasm_bindgen::prelude::*;

use crate::{
    fault::Result,
    values::{bytes, date, whole},
};

#[wasm_bindgen(js_name = ticketFromSecret)]
pub fn ticket_from_secret(name: &str, secret: &JsValue) -> Result<String> {
    Ok(text(Ticket::from_secret(name, &bytes("secret", secret)?)?))
}

#[wasm_bindgen(js_name = ticketOfPublicTopic)]
pub fn ticket_of_public_topic(name: &JsValue) -> Result<String> {
    Ok(text(Ticket::public_topic(bytes("name", name)?)?))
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
