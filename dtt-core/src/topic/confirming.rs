//! What a topic without a log needs in order to wait for an acknowledgment when it closes. `draining.rs` has that wait.

use std::{
    fmt::Debug,
    sync::{Arc, atomic::AtomicBool},
};

use futures_util::future::BoxFuture;

/// A node's mode, as far as a closing topic needs it.
pub(crate) trait Wake: Debug + Send + Sync {
    /// Runs the work with a node that is neither paused nor suspended. A further pause or suspension ends the work.
    fn while_active<'a>(&'a self, work: BoxFuture<'a, ()>) -> BoxFuture<'a, ()>;
}

#[derive(Debug)]
pub(super) struct Confirming {
    pub(super) node: Arc<dyn Wake>,
    /// If so, the wait stays within that timeout.
    pub(super) is_close_timeout_given: bool,
    /// Set when closing has chosen the message and the writes that it waits for. A later one would leave unconfirmed.
    pub(super) is_sealed: AtomicBool,
}
