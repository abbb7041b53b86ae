//! Managed topics.

mod campaign;
mod model;
mod names;
mod scripted;
