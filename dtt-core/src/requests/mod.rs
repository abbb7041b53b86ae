//! Requests of one program to another, each sent at most once.
//!
//! It owns the limits on open requests: `window` on the calling side, `server` and `handlers` on the serving side.

pub(crate) mod client;
mod control;
mod handlers;
mod server;
mod timers;
mod window;

pub use self::server::{HandlerLimit, HandlerPermit, Request, Requests};
pub(crate) use self::{
    client::Failure,
    server::{Handler, RequestServer},
    window::Windows,
};
