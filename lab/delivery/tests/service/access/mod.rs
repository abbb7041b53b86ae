//! Managed topics.

mod campaign;
mod model;
mod scripted;
