//! A transport for iroh whose packets go through another member. QUIC runs over it from end to end, so that member can neither read nor
//! forge them, and iroh moves the connection to a better path if it finds one. `peers/nat_traversal` carries the packets.

use std::{
    collections::BTreeMap,
    io,
    num::NonZeroUsize,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use iroh::{
    EndpointId, TransportAddr,
    endpoint::{
        Builder,
        transports::{CustomEndpoint, CustomSender, CustomTransport, RecvInfo, Transmit},
    },
};
use iroh_base::CustomAddr;
use n0_watcher::{Direct, Watchable};
use noq_udp::RecvMeta;
use tokio::sync::mpsc;

use super::path_selection::TunnelsLast;
use crate::base::sync::Unpoisoned;

/// The kind of its addresses. They never leave the process.
const KIND: u64 = u64::from_be_bytes(*b"dtt/tun1");
/// Packets that wait for one tunnel, and for the endpoint. A full tunnel drops further ones, as a router does.
const QUEUED: usize = 256;

type Packet = (EndpointId, Bytes);

/// The tunnels of a node. They outlast its endpoints. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tunnels(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    /// The forwarder and the queue of each tunnel to a peer. Both sides may open one at the same time, and the last one is used.
    open: BTreeMap<EndpointId, Vec<(EndpointId, mpsc::Sender<Bytes>)>>,
    endpoint: Option<mpsc::Sender<Packet>>,
}

/// The packets for one tunnel. It counts as open until this is dropped.
#[derive(Debug)]
pub(crate) struct Outgoing {
    tunnels: Tunnels,
    peer: EndpointId,
    packets: mpsc::Receiver<Bytes>,
}

/// The address of a peer in its tunnel. It does not name the forwarder, so a connection outlasts a change of it.
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]
pub fn address(peer: &EndpointId) -> TransportAddr {
    TransportAddr::Custom(custom(peer))
}

pub(super) fn custom(peer: &EndpointId) -> CustomAddr {
    CustomAddr::from_parts(KIND, peer.as_bytes())
}

impl Tunnels {
    /// Gives an endpoint this transport.
    pub(crate) fn configure(&self, builder: Builder) -> Builder {
        builder.add_custom_transport(Arc::new(self.clone())).path_selector(Arc::new(TunnelsLast))
    }

    pub(crate) fn open(&self, peer: EndpointId, forwarder: EndpointId) -> Outgoing {
        let (queue, packets) = mpsc::channel(QUEUED);
        self.change(peer, |tunnels| tunnels.push((forwarder, queue)));
        Outgoing { tunnels: self.clone(), peer, packets }
    }

    pub(crate) fn lead_to(&self, peer: &EndpointId) -> bool {
        self.0.lock().unpoisoned().open.contains_key(peer)
    }

    /// Hands the endpoint a packet that has come out of a tunnel.
    pub(crate) async fn deliver(&self, from: EndpointId, packet: Bytes) {
        let endpoint = self.0.lock().unpoisoned().endpoint.clone();
        if let Some(endpoint) = endpoint {
            let _ = endpoint.send((from, packet)).await;
        }
    }

    fn change(&self, peer: EndpointId, change: impl FnOnce(&mut Vec<(EndpointId, mpsc::Sender<Bytes>)>)) {
        let open = &mut self.0.lock().unpoisoned().open;
        let tunnels = open.entry(peer).or_default();
        change(tunnels);
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::base::task::simulated() {
            host.set_forwarder(peer, tunnels.last().map(|(forwarder, _)| *forwarder));
        }
        if tunnels.is_empty() {
            open.remove(&peer);
        }
    }
}

impl Outgoing {
    pub(crate) fn poll_packet(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.packets.poll_recv(cx)
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        self.packets.close();
        self.tunnels.change(self.peer, |tunnels| tunnels.retain(|(_, queue)| !queue.is_closed()));
    }
}

impl CustomTransport for Tunnels {
    fn bind(&self) -> io::Result<Box<dyn CustomEndpoint>> {
        let (sender, packets) = mpsc::channel(QUEUED);
        self.0.lock().unpoisoned().endpoint = Some(sender);
        Ok(Box::new(Bound { tunnels: self.clone(), packets, addresses: Watchable::new(Vec::new()) }))
    }
}

impl CustomSender for Tunnels {
    fn is_valid_send_addr(&self, address: &CustomAddr) -> bool {
        address.id() == KIND
    }

    fn poll_send(
        &self,
        _: &mut Context<'_>,
        to: &CustomAddr,
        _: Option<&CustomAddr>,
        transmit: &Transmit<'_>,
    ) -> Poll<io::Result<()>> {
        let open = &self.0.lock().unpoisoned().open;
        let tunnels = <&[u8; 32]>::try_from(to.data()).ok().and_then(|peer| open.get(peer));
        if let Some((_, queue)) = tunnels.and_then(|tunnels| tunnels.last()) {
            for packet in transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX).max(1)) {
                let _ = queue.try_send(Bytes::copy_from_slice(packet));
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// The transport of one endpoint.
#[derive(Debug)]
struct Bound {
    tunnels: Tunnels,
    packets: mpsc::Receiver<Packet>,
    /// Always empty: records, tickets and address lookups name no tunnel.
    addresses: Watchable<Vec<CustomAddr>>,
}

impl CustomEndpoint for Bound {
    fn watch_local_addrs(&self) -> Direct<Vec<CustomAddr>> {
        self.addresses.watch()
    }

    fn create_sender(&self) -> Arc<dyn CustomSender> {
        Arc::new(self.tunnels.clone())
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buffers: &mut [io::IoSliceMut<'_>],
        metas: &mut [RecvMeta],
        infos: &mut [RecvInfo],
    ) -> Poll<io::Result<usize>> {
        // Another endpoint has taken its place.
        let Some((from, packet)) = ready!(self.packets.poll_recv(cx)) else { return Poll::Pending };
        let Some(buffer) = buffers.first_mut().and_then(|buffer| buffer.get_mut(..packet.len())) else {
            return Poll::Ready(Ok(0));
        };
        buffer.copy_from_slice(&packet);
        metas[0] = RecvMeta::default();
        metas[0].len = packet.len();
        metas[0].stride = packet.len();
        infos[0] = RecvInfo::new(custom(&from), None);
        Poll::Ready(Ok(1))
    }

    /// iroh takes the least of all transports, so a limit here would turn off segmentation offload for UDP.
    fn max_transmit_segments(&self) -> NonZeroUsize {
        NonZeroUsize::MAX
    }
}

#[cfg(test)]
mod tests {
    use crate::base::time::sleep;
    use std::{net::Ipv4Addr, time::Duration};

    use iroh::{
        Endpoint, EndpointAddr, RelayMode,
        endpoint::{PortmapperConfig, presets},
    };

    use super::*;

    async fn endpoint() -> (Endpoint, Tunnels) {
        let (tunnels, builder) = (Tunnels::default(), Endpoint::builder(presets::Minimal));
        let builder = builder.relay_mode(RelayMode::Disabled).portmapper_config(PortmapperConfig::Disabled);
        let builder = builder.clear_ip_transports().bind_addr((Ipv4Addr::LOCALHOST, 0)).unwrap();
        (tunnels.configure(builder).alpns(vec![b"test".into()]).bind().await.unwrap(), tunnels)
    }

    #[tokio::test]
    async fn the_forwarder_sees_no_plain_text_and_the_connection_leaves_the_tunnel() {
        const TEXT: &[u8] = b"for the other end alone";
        let ends = [endpoint().await, endpoint().await];
        let seen = Arc::new(Mutex::new(Vec::new()));
        for (from, to) in [(&ends[0], &ends[1]), (&ends[1], &ends[0])] {
            let (id, tunnels, seen) = (from.0.id(), to.1.clone(), seen.clone());
            let mut outgoing = from.1.open(to.0.id(), id);
            tokio::spawn(async move {
                while let Some(packet) = std::future::poll_fn(|cx| outgoing.poll_packet(cx)).await {
                    seen.lock().unpoisoned().extend_from_slice(&packet);
                    tunnels.deliver(id, packet).await;
                }
            });
        }
        let [(dialer, _), (acceptor, _)] = &ends;
        assert!(acceptor.addr().addrs.iter().all(TransportAddr::is_ip));
        let dial = dialer.connect(EndpointAddr::from_parts(acceptor.id(), [address(&acceptor.id())]), b"test");
        let send = async {
            let dialed = dial.await.unwrap();
            dialed.send_datagram(Bytes::from_static(TEXT)).unwrap();
            dialed
        };
        let (dialed, accepted) = tokio::join!(send, async { acceptor.accept().await.unwrap().await.unwrap() });
        assert_eq!(accepted.read_datagram().await.unwrap(), TEXT);
        let seen = seen.lock().unpoisoned().clone();
        assert!(seen.len() > 1200 && !seen.windows(TEXT.len()).any(|window| window == TEXT));
        while !dialed.paths().iter().any(|path| path.is_selected() && path.remote_addr().is_ip()) {
            sleep(Duration::from_millis(10)).await;
        }
    }
}
