//! A connection in the peer table.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use tokio::sync::Semaphore;

use super::connections::UNUSED;
use crate::base::{
    connection::{Closed, Connection},
    time::Instant,
};

/// Streams that a connection may have open for topics that we do not have: the peer believes that we are members.
const MAX_PARKED_STREAMS: usize = 4096;

/// A connection. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Established {
    pub(crate) connection: Connection,
    /// Connections are numbered in the order in which they came.
    pub(crate) number: u64,
    pub(crate) parking: Arc<Semaphore>,
    pub(super) probed: Option<Instant>,
    /// Whether the peer at the other end was found to be gone.
    pub(crate) is_dead: Arc<AtomicBool>,
    is_confirmed: Arc<AtomicBool>,
}

impl Established {
    pub(crate) fn new(connection: Connection) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let parking = Arc::new(Semaphore::new(MAX_PARKED_STREAMS));
        Self { connection, number, parking, probed: None, is_dead: Arc::default(), is_confirmed: Arc::default() }
    }

    /// Whether the peer is known to use this connection. Until then it may close it, since its dial was canceled or its join has timed out.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    pub(crate) fn confirm(&self) {
        self.is_confirmed.store(true, Ordering::Relaxed);
    }

    /// Waits until the connection has ended. Returns true if its peer may still be there: one side closed the
    /// connection, and not because the other side was gone.
    pub(crate) async fn ended(self) -> bool {
        match self.connection.closed().await {
            Closed::Locally => !self.is_dead.load(Ordering::Relaxed),
            Closed::ByPeer(reason) => reason == UNUSED,
            Closed::Lost => false,
        }
    }
}
