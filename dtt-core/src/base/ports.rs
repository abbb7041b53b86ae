//! The UDP ports that this library has bound. A forked child has to release them: iroh closes its sockets and opens them again when the
//! machine's networks change, and another process that has them keeps the ports.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU16, Ordering},
};

/// How many sockets have each port. Lock-free, since a forked child may inherit a held lock.
static SOCKETS: [AtomicU16; 1 << 16] = [const { AtomicU16::new(0) }; 1 << 16];

/// Whether a socket of this library has the port. This takes no lock and no memory, so a forked child may call it.
pub fn is_own_port(port: u16) -> bool {
    port != 0 && SOCKETS[usize::from(port)].load(Ordering::Relaxed) > 0
}

/// Ports that are this library's as long as this is held.
#[derive(Debug)]
pub(crate) struct Ports(Vec<u16>);

impl Ports {
    pub(crate) fn of(sockets: &[SocketAddr]) -> Self {
        for socket in sockets {
            SOCKETS[usize::from(socket.port())].fetch_add(1, Ordering::Relaxed);
        }
        Self(sockets.iter().map(SocketAddr::port).collect())
    }
}

impl Drop for Ports {
    fn drop(&mut self) {
        for port in &self.0 {
            SOCKETS[usize::from(*port)].fetch_sub(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_known_as_long_as_it_is_held() {
        let is_known = || is_own_port(7);
        let held = Ports::of(&[([127, 0, 0, 1], 7).into()]);
        assert!(is_known());
        drop(held);
        assert!(!is_known());
    }
}
