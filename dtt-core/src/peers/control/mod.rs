//! Control requests between the members of a topic, on the connection that gossip uses.
//!
//! Each request has a bidirectional stream. It begins with the proof of membership, so an outsider learns nothing. Then come the request
//! and any follow-up frames. The response is a sequence of frames.
//!
//! A feature declares a [`ControlRequest`], registers its handler with [`Handlers`], and calls it through [`Control`].

mod burst;
mod client;
mod handlers;
mod newest;
mod request;
mod server;
mod stream;

pub(crate) use self::{
    client::{Control, Response},
    handlers::{FindTopic, Handlers, V2Topic},
    request::{ControlRequest, FollowUp, FrameRequest, MAX_FRAME, Policy, ResponseBody},
    server::serve_control,
    stream::open_stream,
};
