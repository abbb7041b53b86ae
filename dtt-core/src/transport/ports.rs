//! The UDP ports of this process's nodes. A forked child has to release them: iroh closes its sockets and opens them again when the
//! machine's networks change, and another process that has them keeps the ports.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU16, Ordering},
};

/// Lock-free, since a forked child may inherit a held lock. 0 marks a free entry.
static PORTS: [AtomicU16; 256] = [const { AtomicU16::new(0) }; 256];

/// The ports of this process's nodes. This takes no lock and no memory, so a forked child may call it.
pub fn node_ports() -> impl Iterator<Item = u16> {
    PORTS.iter().map(|port| port.load(Ordering::Relaxed)).filter(|port| *port != 0)
}

/// Ports that are a node's as long as this is held.
#[derive(Debug)]
pub(crate) struct Ports(Vec<&'static AtomicU16>);

impl Ports {
    pub(crate) fn of(sockets: &[SocketAddr]) -> Self {
        let hold = |socket: &SocketAddr| {
            let take = |place: &&AtomicU16| {
                place.compare_exchange(0, socket.port(), Ordering::Relaxed, Ordering::Relaxed).is_ok()
            };
            PORTS.iter().find(take)
        };
        Self(sockets.iter().filter_map(hold).collect())
    }
}

impl Drop for Ports {
    fn drop(&mut self) {
        self.0.iter().for_each(|place| place.store(0, Ordering::Relaxed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_known_as_long_as_it_is_held() {
        let is_known = || node_ports().any(|port| port == 7);
        let held = Ports::of(&[([127, 0, 0, 1], 7).into()]);
        assert!(is_known());
        drop(held);
        assert!(!is_known());
    }
}
