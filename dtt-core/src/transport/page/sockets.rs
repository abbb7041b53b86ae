//! A page has no sockets to lose. iroh reopens its WebSocket to the relay.

use super::endpoint::SharedEndpoint;

#[derive(Debug)]
pub(crate) struct Lost {
    pub(crate) why: String,
    pub(crate) is_for_good: bool,
}

pub(crate) async fn lost(_: &SharedEndpoint) -> Option<Lost> {
    None
}

#[derive(Debug)]
pub(crate) struct Canary;

impl Canary {
    pub(crate) async fn open() -> Self {
        Self
    }

    pub(crate) async fn taken(&self) {
        std::future::pending().await
    }
}
