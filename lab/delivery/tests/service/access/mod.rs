//! Managed topics.

mod campaign;
mod history;
mod model;
mod names;
pub(crate) mod scripted;
mod storage;
mod values;

pub(crate) use scripted::tamper;
