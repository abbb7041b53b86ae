//! Carries the packets of members that are reached only at an IPv6 link-local address, like two laptops on one cable.
//!
//! Such an address says nothing without the interface that it belongs to. iroh 1.4 drops the interface when a packet comes in
//! (`IpTransport::poll_recv`) and when one goes out (`IpSender::poll_send`), and then the system refuses to send the answers. So a node
//! has one more socket for these members. To its endpoint, each of them is an address on this machine.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::net::UdpSocket;
use tokio_util::task::AbortOnDropHandle;

use super::endpoint::SharedEndpoint;
use crate::base::{
    sync::Unpoisoned,
    task,
    time::{Instant, sleep},
};

/// Members that are reached like this at a time. Anyone on the link can take a place by sending something.
const MAX: usize = 64;
/// A member that nothing came from and went to for this long makes room for another one. Connections send something more often.
const IDLE: Duration = Duration::from_secs(60);
/// The largest packet. QUIC's are smaller than those of an Ethernet.
const PACKET: usize = 2048;
/// The pause after an error of a socket: it may come again at once.
const PAUSE: Duration = Duration::from_millis(10);

/// The socket that others on the link reach, and the ways from there to the endpoint. It closes when this is dropped.
#[derive(Debug)]
pub(crate) struct LinkLocal {
    port: u16,
    inner: Arc<Inner>,
    _carries: AbortOnDropHandle<()>,
}

#[derive(Debug)]
struct Inner {
    outside: Arc<UdpSocket>,
    /// Where the endpoint is on this machine.
    endpoint: SocketAddr,
    ways: Mutex<HashMap<SocketAddrV6, Way>>,
}

/// A member's place on this machine.
#[derive(Debug)]
struct Way {
    inside: Arc<UdpSocket>,
    address: SocketAddr,
    used: Arc<Mutex<Instant>>,
    _carries: AbortOnDropHandle<()>,
}

impl LinkLocal {
    /// `None` if the endpoint has sockets for certain addresses alone, or if the system has no IPv6.
    pub(crate) fn open(endpoint: &SharedEndpoint) -> Option<Self> {
        let any = endpoint.bound_sockets().into_iter().find(|socket| socket.ip().is_unspecified())?;
        let endpoint = match any {
            SocketAddr::V4(any) => (Ipv4Addr::LOCALHOST, any.port()).into(),
            SocketAddr::V6(any) => (Ipv6Addr::LOCALHOST, any.port()).into(),
        };
        let outside = Arc::new(bind((Ipv6Addr::UNSPECIFIED, 0).into()).ok()?);
        let port = outside.local_addr().ok()?.port();
        let inner = Arc::new(Inner { outside, endpoint, ways: Mutex::default() });
        Some(Self { port, inner: inner.clone(), _carries: AbortOnDropHandle::new(task::spawn(inner.carry())) })
    }

    /// The port at which others reach this node.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The address on this machine that leads to a member. `None` if there are too many.
    pub(crate) fn way_to(&self, member: SocketAddrV6) -> Option<SocketAddr> {
        self.inner.way(member).map(|(_, address)| address)
    }
}

impl Inner {
    async fn carry(self: Arc<Self>) {
        let mut packet = [0; PACKET];
        loop {
            match self.outside.recv_from(&mut packet).await {
                Ok((length, SocketAddr::V6(from))) if from.ip().is_unicast_link_local() => {
                    let from = SocketAddrV6::new(*from.ip(), from.port(), 0, from.scope_id());
                    if let Some((inside, _)) = self.way(from) {
                        // A packet may get lost.
                        let _ = inside.send(&packet[..length]).await;
                    }
                }
                Ok(_) => {}
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    fn way(&self, member: SocketAddrV6) -> Option<(Arc<UdpSocket>, SocketAddr)> {
        let mut ways = self.ways.lock().unpoisoned();
        if ways.len() >= MAX && !ways.contains_key(&member) {
            ways.retain(|_, way| way.used.lock().unpoisoned().elapsed() < IDLE);
            if ways.len() >= MAX {
                return None;
            }
        }
        if let Entry::Vacant(vacant) = ways.entry(member) {
            vacant.insert(Way::open(self.outside.clone(), self.endpoint, member).ok()?);
        }
        let way = &ways[&member];
        *way.used.lock().unpoisoned() = Instant::now();
        Some((way.inside.clone(), way.address))
    }
}

impl Way {
    fn open(outside: Arc<UdpSocket>, endpoint: SocketAddr, member: SocketAddrV6) -> io::Result<Self> {
        let inside = std::net::UdpSocket::bind((endpoint.ip(), 0))?;
        inside.connect(endpoint)?;
        inside.set_nonblocking(true)?;
        let (inside, used) = (Arc::new(UdpSocket::from_std(inside)?), Arc::new(Mutex::new(Instant::now())));
        let address = inside.local_addr()?;
        let (from, last) = (inside.clone(), used.clone());
        let carry = async move {
            let mut packet = [0; PACKET];
            loop {
                match from.recv(&mut packet).await {
                    Ok(length) => {
                        *last.lock().unpoisoned() = Instant::now();
                        let _ = outside.send_to(&packet[..length], member).await;
                    }
                    Err(_) => sleep(PAUSE).await,
                }
            }
        };
        Ok(Self { inside, address, used, _carries: AbortOnDropHandle::new(task::spawn(carry)) })
    }
}

fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(address)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}
