//! Managed topics.

mod conflicts;
mod history;
mod leaves;
mod names;
pub(crate) mod scripted;
mod storage;
mod values;

pub(crate) use scripted::tamper;
