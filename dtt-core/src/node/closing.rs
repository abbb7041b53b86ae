//! How a node closes its endpoint, and how another one gets its port.

use std::{
    io::ErrorKind,
    net::{SocketAddr, UdpSocket},
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering},
};

use iroh::protocol::Router;
use tokio::sync::watch;

use super::timers;
use crate::base::time::{Instant, sleep};

/// The nodes of this process that close now.
static CLOSING: AtomicUsize = AtomicUsize::new(0);

/// Counts a closing node until dropped.
#[derive(Debug)]
pub(crate) struct Closing(());

impl Closing {
    pub(crate) fn begins() -> Self {
        CLOSING.fetch_add(1, Ordering::SeqCst);
        Self(())
    }
}

impl Drop for Closing {
    fn drop(&mut self) {
        CLOSING.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Waits for a port that a closing node of this process still holds, so that a program can restart its node.
pub(super) async fn until_free(address: SocketAddr) {
    let begin = Instant::now();
    while begin.elapsed() < timers::PORT_RELEASE_TIMEOUT && CLOSING.load(Ordering::SeqCst) > 0 && is_taken(address) {
        sleep(timers::PORT_POLL_INTERVAL).await;
    }
}

pub(crate) fn is_taken(address: SocketAddr) -> bool {
    UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Shuts down all protocols and the endpoint. Signals as soon as the peers have been notified.
pub(crate) async fn end(router: Router, peers_know: impl Future<Output = ()>, notifier: watch::Sender<bool>) {
    let mut close = pin!(router.shutdown());
    let ended = tokio::select! {
        ended = &mut close => ended,
        () = peers_know => {
            notifier.send_replace(true);
            close.await
        }
    };
    if let Err(error) = ended {
        tracing::warn!(target: "dtt::node", %error, "the router ended with an error");
    }
    notifier.send_replace(true);
}
