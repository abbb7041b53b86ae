//! The requests module.

pub(crate) mod client;
mod handlers;
mod server;
mod window;
pub(crate) use client::Failure;
pub(crate) use server::Handler;
pub use server::HandlerLimit;
pub use server::HandlerPermit;
pub(crate) use server::Incoming;
pub use server::Request;
pub use server::Requests;
pub(crate) use window::Windows;
