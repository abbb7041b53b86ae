use std::pin::pin;

use futures_util::StreamExt;

use super::*;

const PORT: NonZeroU16 = NonZeroU16::new(4433).unwrap();
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);
const MINUTE: Duration = Duration::from_secs(60);

/// A router that speaks one protocol. Another host has [`PORT`], so it offers `spare_port` in its place.
struct Router {
    socket: tokio::net::UdpSocket,
    is_pcp: bool,
    lease: u32,
    spare_port: u16,
    /// The external port, and PCP's nonce.
    mapping: Option<(u16, Vec<u8>)>,
}

impl Router {
    async fn new(is_pcp: bool) -> Self {
        let ip = Ipv4Addr::new(127, 53, random::any(), random::any());
        let socket = tokio::net::UdpSocket::bind((ip, GATEWAY_PORT)).await.unwrap();
        Self { socket, is_pcp, lease: 7200, spare_port: 5000, mapping: None }
    }

    fn ip(&self) -> Option<IpAddr> {
        Some(self.socket.local_addr().unwrap().ip())
    }

    /// The result code (2 is NOT_AUTHORIZED) and the port.
    fn map(&mut self, wanted: &[u8], nonce: &[u8]) -> (u8, [u8; 2]) {
        let wanted = u16::from_be_bytes([wanted[0], wanted[1]]);
        let free = if wanted == PORT.get() { self.spare_port } else { wanted };
        let (port, owner) = self.mapping.get_or_insert((free, nonce.to_vec()));
        (if owner == nonce { 0 } else { 2 }, port.to_be_bytes())
    }

    fn respond(&mut self, request: &[u8]) -> Vec<u8> {
        let lease = self.lease.to_be_bytes();
        match (self.is_pcp, request[0], request[1]) {
            (true, 2, 1) => {
                let (code, port) = self.map(&request[42..], &request[24..36]);
                let ip = OUTSIDE.to_ipv6_mapped().octets();
                [&[2, 129, 0, code][..], &lease, &[0; 16], &request[24..42], &port, &ip].concat()
            }
            (false, 0, 0) => [[0, 128, 0, 0], [0; 4], OUTSIDE.octets()].concat(),
            (false, 0, 1) => {
                let (code, port) = self.map(&request[6..], &[]);
                [&[0, 129, 0, code][..], &[0; 4], &request[4..6], &port, &lease].concat()
            }
            // Unsupported version.
            _ => vec![0, 128, 0, 1, 0, 0, 0, 0],
        }
    }

    /// The router is silent outside this call.
    async fn during<T>(&mut self, call: impl Future<Output = T>) -> T {
        let (mut call, mut packet) = (pin!(call), [0; 1100]);
        loop {
            let (length, from) = tokio::select! {
                result = &mut call => return result,
                received = self.socket.recv_from(&mut packet) => received.unwrap(),
            };
            let response = self.respond(&packet[..length]);
            self.socket.send_to(&response, from).await.unwrap();
        }
    }
}

fn mapped(port: u16) -> Option<SocketAddr> {
    Some((OUTSIDE, port).into())
}

#[tokio::test]
async fn a_renewal_keeps_the_nonce_and_restores_the_port_after_a_reboot() {
    for is_pcp in [true, false] {
        let (mut router, mut client) = (Router::new(is_pcp).await, Client::new(PORT));
        for _ in 0..2 {
            assert_eq!(router.during(client.refresh(router.ip())).await, (mapped(5000), MINUTE));
        }
        (router.mapping, router.spare_port) = (None, 6000);
        assert_eq!(router.during(client.refresh(router.ip())).await, (mapped(5000), MINUTE));
        assert_eq!(router.mapping.unwrap().0, 5000);
    }
}

#[tokio::test]
async fn the_address_is_withdrawn_while_the_router_is_silent() {
    let mut router = Router::new(true).await;
    router.lease = 8;
    let ip = router.ip();
    let mut addresses = pin!(Client::new(PORT).run(move || ip));
    assert_eq!(router.during(addresses.next()).await, Some(mapped(5000)));
    assert_eq!(addresses.next().await, Some(None));
    router.mapping = None;
    assert_eq!(router.during(addresses.next()).await, Some(mapped(5000)));
}

#[tokio::test]
async fn failures_and_short_leases_back_off_without_giving_up() {
    let (mut router, mut client) = (Router::new(true).await, Client::new(PORT));
    for seconds in [2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
        assert_eq!(client.refresh(None).await, (None, Duration::from_secs(seconds)));
    }
    router.lease = 1;
    assert_eq!(router.during(client.refresh(router.ip())).await, (mapped(5000), MAPPING_MIN_RENEWAL));
    router.lease = 0;
    assert_eq!(router.during(client.refresh(router.ip())).await, (None, MAPPING_BACKOFF.first));
}
