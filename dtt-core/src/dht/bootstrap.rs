//! Resolves the bootstrap nodes.

use std::net::{SocketAddr, ToSocketAddrs};

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::timers;
use crate::base::{
    error::{Error, Result},
    task,
    time::timeout,
};

/// The public routers: libtorrent's, the other two of qBittorrent, and that of the crate mainline. qBittorrent has dropped
/// `router.bittorrent.com`, which no longer answers.
pub(crate) const ROUTERS: [&str; 4] =
    ["dht.libtorrent.org:25401", "dht.transmissionbt.com:6881", "router.bt.ouinet.work:6881", "relay.pkarr.org:6881"];
/// Bootstrap names that an error shows.
pub(super) const SHOWN: usize = 8;

/// Resolved bootstrap addresses, and pending resolutions.
#[derive(Debug)]
pub(crate) struct BootstrapNodes {
    pub(crate) known: Vec<SocketAddr>,
    names: Vec<String>,
    resolving: UnboundedReceiver<Vec<SocketAddr>>,
}

impl BootstrapNodes {
    /// The entries of a bootstrap list. Each name is resolved in a thread of its own, since each may take long.
    pub(crate) fn of(bootstrap: &[String]) -> Self {
        let (known, names): (Vec<_>, Vec<_>) =
            bootstrap.iter().cloned().partition(|entry| entry.parse::<SocketAddr>().is_ok());
        let (sender, resolving) = unbounded_channel();
        for name in names.clone() {
            let sender = sender.clone();
            let resolve = move || {
                let addresses = name
                    .to_socket_addrs()
                    .inspect_err(|error| tracing::debug!(target: "dtt::dht", %name, %error, "cannot resolve"))
                    .map(Iterator::collect)
                    .unwrap_or_default();
                // The receiver may be gone.
                let _ = sender.send(addresses);
            };
            // Without a thread left, the name stays unresolved for now.
            if let Err(error) = task::spawn_thread("dtt-resolve", resolve) {
                tracing::debug!(target: "dtt::dht", %error, "cannot start a resolver thread");
            }
        }
        Self { known: known.iter().filter_map(|entry| entry.parse().ok()).collect(), names, resolving }
    }

    /// Waits until a node is known, and a moment for others. `has_other`: whether there are nodes besides these.
    pub(crate) async fn ready(&mut self, has_other: bool) -> Result<()> {
        while self.known.is_empty() && !has_other && !self.names.is_empty() {
            if !self.more().await {
                return Err(Error::Dht { operation: "start", reason: unresolved(&self.names) });
            }
        }
        let _ = timeout(timers::RESOLVE_GRACE, async { while self.more().await {} }).await;
        Ok(())
    }

    /// Waits for the next name. Returns whether there was one.
    pub(crate) async fn more(&mut self) -> bool {
        let addresses = self.resolving.recv().await;
        let is_some = addresses.is_some();
        self.known.extend(addresses.into_iter().flatten());
        is_some
    }
}

pub(super) fn unresolved(names: &[String]) -> String {
    let shown = names[..names.len().min(SHOWN)].join(", ");
    let more = names.len().saturating_sub(SHOWN);
    let rest = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("no bootstrap name resolves to an address: {shown}{rest}")
}
