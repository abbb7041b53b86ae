//! Managed topics.

mod campaign;
mod history;
mod model;
mod names;
mod scripted;
mod storage;
mod values;

pub(crate) use scripted::tamper;
