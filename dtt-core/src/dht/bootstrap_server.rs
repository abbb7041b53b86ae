//! Tells the first nodes of a testnet about each other.
//!
//! The crate mainline takes a node's bootstrap addresses before it binds the node's socket. So the nodes cannot bootstrap from each
//! other unless their ports are chosen beforehand, and another process may take such a port. Nor can one node start without bootstrap
//! addresses: it would take clients for nodes of the DHT, and each query would wait for clients, which never respond.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket},
    sync::Arc,
};

use super::{
    proto::{Id, MAX_PACKET, respond_with_nodes},
    timers,
};
use crate::base::task;

/// Serves until it is dropped, because a node whose routing table has become empty bootstraps again.
#[derive(Debug)]
pub(crate) struct BootstrapServer {
    socket: Arc<UdpSocket>,
}

impl BootstrapServer {
    /// Binds a port of loopback. Queries wait in the socket until [`Self::serve`] is called.
    pub(crate) fn bind() -> io::Result<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.set_read_timeout(Some(timers::BOOTSTRAP_SERVER_READ_TIMEOUT))?;
        Ok(Self { socket: Arc::new(socket) })
    }

    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Starts a thread that answers each of `nodes` with all of them, and ignores other senders.
    pub(crate) fn serve(&self, nodes: Vec<(Id, SocketAddrV4)>) -> io::Result<()> {
        let socket = Arc::downgrade(&self.socket);
        task::spawn_thread("dtt-testnet", move || {
            let mut packet = [0; MAX_PACKET];
            while let Some(socket) = socket.upgrade() {
                let Ok((size, SocketAddr::V4(from))) = socket.recv_from(&mut packet) else { continue };
                let Some((id, _)) = nodes.iter().find(|(_, address)| *address == from) else { continue };
                // No node stores its own id. A response under that id keeps this server out of the routing tables.
                if let Some(response) = respond_with_nodes(&packet[..size], id, &nodes) {
                    // A node that gets no response asks again.
                    let _ = socket.send_to(&response, from);
                }
            }
        })
    }
}
