//! Requests of one program to another, each handled at most once.
//!
//! It owns the limits on open requests: `window` on the calling side, `server` and `handlers` on the serving side.
//! `balancer` picks the member for a request to any of them.

mod balancer;
pub(crate) mod client;
pub(crate) mod control;
mod handlers;
mod server;
mod timers;
mod window;

pub use self::balancer::{MemberResponse, RequestAnyOptions};
pub use self::handlers::{HandlerLimit, HandlerPermit};
pub use self::server::{Request, Requests};
pub(crate) use self::{
    balancer::{AnyFailure, Balancer},
    client::{Failure, Liveness, connect},
    handlers::Handler,
    server::RequestServer,
    window::Windows,
};
