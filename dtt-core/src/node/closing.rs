//! How a node closes its endpoint, and how another one gets its port.

use std::{
    io::ErrorKind,
    net::{SocketAddr, UdpSocket},
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use iroh::protocol::Router;
use tokio::sync::watch;

use crate::base::time::{Instant, sleep};

/// A node that closes holds its ports until slow members have the last messages, and nobody may answer its dials anymore.
const PORT_FREE: Duration = Duration::from_secs(10);
const AGAIN: Duration = Duration::from_millis(50);
/// The nodes of this process that close now.
static CLOSING: AtomicUsize = AtomicUsize::new(0);

/// A node of this process closes, as long as this is held.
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

/// Waits for a port that a node of this process is about to let go: a program may close its node and start it with other options.
pub(crate) async fn until_free(address: SocketAddr) {
    let begin = Instant::now();
    while begin.elapsed() < PORT_FREE && CLOSING.load(Ordering::SeqCst) > 0 && is_taken(address) {
        sleep(AGAIN).await;
    }
}

pub(crate) fn is_taken(address: SocketAddr) -> bool {
    UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Ends all protocols and closes the endpoint. Tells as soon as the peers know.
pub(crate) async fn end(router: Router, peers_know: impl Future<Output = ()>, tell: watch::Sender<bool>) {
    let mut close = pin!(router.shutdown());
    let ended = tokio::select! {
        ended = &mut close => ended,
        () = peers_know => {
            tell.send_replace(true);
            close.await
        }
    };
    if let Err(error) = ended {
        tracing::warn!(target: "dtt::node", %error, "the router ended with an error");
    }
    tell.send_replace(true);
}
