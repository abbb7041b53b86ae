//! The presence module.

#[cfg(feature = "net")]
mod changes;
#[cfg(feature = "net")]
mod driver;
#[cfg(feature = "net")]
mod list;
pub mod proto;
#[cfg(feature = "net")]
pub(crate) use list::Presence;
