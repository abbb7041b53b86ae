//! Slows down a connection that repeats its CONNECTION_CLOSE.
//!
//! A dial that ends in the middle of its handshake has to send that frame in two datagrams. Where noq-proto 1.7 builds one datagram at a
//! time, it sends the first one again and again, as fast as its pacer allows (`docs/internals/design.md` has the report). A dial can end in
//! many ways, but each of them passes the pacer, which the congestion controller steers.
//!
//! The controller is not told that its connection has closed. It knows the repetition by its datagrams: they are padded, and ask for no
//! acknowledgment. The only other such datagram acknowledges a server's first packet.

/// A client pads each datagram that has an Initial packet to this size (RFC 9000, 14.1).
const PADDED_BYTES: u64 = 1200;
/// So many such datagrams in a row leave at the usual pace. A server may repeat its first packet, and get an acknowledgment each time.
const MAX_AT_FULL_PACE: u32 = 4;
/// One datagram a second. A handshake that is taken for a closed one is delayed by that second at most.
const CLOSING_BYTES_PER_SECOND: u64 = PADDED_BYTES;

#[derive(Debug, Default, Clone, Copy)]
pub(super) struct RepeatedClose {
    /// Whether the datagrams that are being built ask for an acknowledgment.
    asks: bool,
    in_a_row: u32,
}

impl RepeatedClose {
    pub(super) fn on_acknowledgment_asked(&mut self) {
        self.asks = true;
    }

    pub(super) fn on_datagrams_sent(&mut self, bytes: u64) {
        let has_asked = std::mem::take(&mut self.asks);
        let may_be_close = !has_asked && bytes >= PADDED_BYTES;
        self.in_a_row = if may_be_close { self.in_a_row.saturating_add(1) } else { 0 };
    }

    /// The rate that replaces the usual one, if any.
    pub(super) fn pacing_rate(&self) -> Option<u64> {
        (self.in_a_row >= MAX_AT_FULL_PACE).then_some(CLOSING_BYTES_PER_SECOND)
    }
}

#[cfg(test)]
mod tests {
    use std::{net::Ipv4Addr, sync::Arc, time::Duration};

    use iroh::{
        Endpoint, EndpointAddr, RelayMode,
        endpoint::{PortmapperConfig, QuicTransportConfig, presets},
    };
    use tokio::net::UdpSocket;

    use super::*;
    use crate::{
        base::time::{Instant, sleep, timeout},
        transport::congestion::PathControllerFactory,
    };

    const ALPN: &[u8] = b"test";

    #[test]
    fn only_an_unbroken_row_of_padded_datagrams_is_slowed_down() {
        for (asks, bytes) in [(true, 1200), (false, 1199)] {
            let mut close = RepeatedClose::default();
            for _ in 0..4 {
                assert_eq!(close.pacing_rate(), None);
                close.on_datagrams_sent(1200);
            }
            assert_eq!(close.pacing_rate(), Some(1200));

            if asks {
                close.on_acknowledgment_asked();
            }
            close.on_datagrams_sent(bytes);
            assert_eq!(close.pacing_rate(), None);
        }
    }

    /// An endpoint that builds one datagram at a time, as on a phone.
    async fn endpoint(bbr: bool) -> Endpoint {
        let transport = QuicTransportConfig::builder().enable_segmentation_offload(false);
        let transport = transport.congestion_controller_factory(Arc::new(PathControllerFactory { bbr }));
        let builder = Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled).clear_ip_transports();
        let builder = builder.portmapper_config(PortmapperConfig::Disabled).transport_config(transport.build());
        builder.bind_addr((Ipv4Addr::LOCALHOST, 0)).unwrap().alpns(vec![ALPN.into()]).bind().await.unwrap()
    }

    /// The server's Initial packet at the start of a datagram (RFC 9000, 17.2.2).
    fn initial_packet(datagram: &[u8]) -> &[u8] {
        let mut at = 5;
        // Both connection ids and the empty token begin with their lengths.
        for _ in 0..3 {
            at += 1 + usize::from(datagram[at]);
        }
        let length = u16::from_be_bytes([datagram[at], datagram[at + 1]]) & 0x3fff;
        &datagram[..at + 2 + usize::from(length)]
    }

    /// Whether the client's Initial packet has the connection id that the server has chosen in its own.
    fn is_answer(of_client: &[u8], of_server: &[u8]) -> bool {
        let source = &of_server[6 + usize::from(of_server[5])..];
        of_client[5..].starts_with(&source[..=usize::from(source[0])])
    }

    /// Carries a handshake until the client has the server's Initial packet, and nothing else of the server.
    async fn carry_half_a_handshake(link: &UdpSocket, server: &Endpoint) {
        let far_end = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        far_end.connect(server.bound_sockets()[0]).await.unwrap();
        let mut datagram = [0; 2000];
        let (length, client) = link.recv_from(&mut datagram).await.unwrap();
        far_end.send(&datagram[..length]).await.unwrap();
        let _handshake = server.accept().await.unwrap().accept().unwrap();

        let mut answer = [0; 2000];
        far_end.recv(&mut answer).await.unwrap();
        // The client's next step is due three round trips later, and would end the state that the test needs.
        sleep(Duration::from_millis(400)).await;
        link.send_to(initial_packet(&answer), client).await.unwrap();
        loop {
            link.recv(&mut datagram).await.unwrap();
            if is_answer(&datagram, &answer) {
                return;
            }
        }
    }

    async fn abandon_a_dial(bbr: bool) {
        let (client, server) = (endpoint(bbr).await, endpoint(bbr).await);
        let link = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = EndpointAddr::new(server.id()).with_ip_addr(link.local_addr().unwrap());
        tokio::select! {
            ended = client.connect(address, ALPN) => panic!("the dial has ended by itself: {ended:?}"),
            () = carry_half_a_handshake(&link, &server) => {}
        }

        let abandoned_at = Instant::now();
        let mut datagrams = 0;
        let count = async {
            while link.recv(&mut [0; 2000]).await.is_ok() {
                datagrams += 1;
            }
        };
        tokio::select! {
            () = client.close() => {}
            () = count => panic!("the link has failed"),
        }
        let allowed = 8 + abandoned_at.elapsed().as_secs();
        assert!((1..=allowed).contains(&datagrams), "{datagrams} datagrams, with bbr={bbr}");
    }

    #[tokio::test]
    async fn a_dial_that_ends_in_its_handshake_costs_a_few_datagrams() {
        let both = async { tokio::join!(abandon_a_dial(false), abandon_a_dial(true)) };
        timeout(Duration::from_secs(120), both).await.unwrap();
    }
}
