//! The ends of a tunnel: a member reaches another one through a third, if NATs leave no direct path. `forwarding.rs` is the third one.
//!
//! A tunnel is a control request on each of the two connections to the forwarder. Its frames are the QUIC packets of a connection between
//! the ends (`transport/tunnels.rs`).

use std::{future::ready, time::Duration};

use bytes::{Bytes, BytesMut};
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::{self, BoxStream, FuturesUnordered},
};
use iroh::EndpointId;
use tokio::sync::oneshot;

use crate::{
    base::{
        connection::{Connection, SendStream},
        overload::sleep_in_steps,
        task,
        time::{sleep, timeout},
    },
    peers::{
        control::open_stream,
        established::Established,
        framing::{Frames, StreamError, put_frame, read_frame, write_batch, write_frame},
        manager::Peers,
        routes::Route,
        stream_auth::StreamAuth,
        table::DialRoute,
        timers,
    },
    wire::v2::Forwarding,
};

/// Members that are asked at once.
const MAX_FORWARDERS: usize = 8;
/// The largest packet. QUIC's are at most 1,452 bytes.
pub(crate) const MAX_PACKET: usize = 2048;
/// Packets that are written at once.
const BATCH: usize = 32;

/// A stream to the forwarder, on which it has agreed.
pub(crate) struct Tunnel {
    pub(crate) forwarder: EndpointId,
    pub(crate) send: SendStream,
    pub(crate) frames: Frames,
}

/// A connection to a member, which is dialed if there is none. If a NAT is known to be in the way and the dial has no answer, another
/// member of the topic forwards it.
pub(crate) async fn connect(peers: &Peers, peer: EndpointId, auth: &StreamAuth) -> Option<Established> {
    let has_nat = matches!(auth.routes().to(&peer), Route::BehindNat(_)) || peers.is_unreachable();
    if has_nat { connect_or_tunnel(peers, peer, auth).await } else { peers.connect(peer).await }
}

/// The same, whether or not a NAT is known. Without presence, nothing says that a store node or an author is behind one. This is for short
/// dials: each second of a dial to a peer that is gone costs up to [`MAX_FORWARDERS`] requests.
pub(crate) async fn connect_or_tunnel(peers: &Peers, peer: EndpointId, auth: &StreamAuth) -> Option<Established> {
    let tunneled = async {
        loop {
            peers.turn(peer).await;
            sleep_in_steps(peers.own_link().patience(timers::TUNNEL_AFTER)).await;
            peers.dial_by(peer, DialRoute::Tunnel, || dial(peers.clone(), peer, auth.clone()).boxed()).await;
        }
    };
    tokio::select! {
        biased;
        established = peers.connect(peer) => established,
        never = tunneled => never,
    }
}

async fn dial(peers: Peers, peer: EndpointId, auth: StreamAuth) -> bool {
    let Some(tunnel) = open(&peers, peer, &auth).await else { return false };
    let carried = carry(&peers, peer, tunnel);
    let (connected, is_connected) = oneshot::channel();

    // A task of its own, since the tunnel outlives the dial and must still carry the node's `Disconnect` messages.
    task::spawn(async move {
        let used = async {
            let _ = connected.send(peers.connect_again(peer, DialRoute::Tunnel).await);
            until_unused(&peers, &peer).await;
        };
        tokio::select! {
            biased;
            () = carried => {}
            () = used => return,
        }
        replace(peers, peer, auth).await;
    });
    is_connected.await.unwrap_or(false)
}

/// Asks the forwarder that the peer names, and members to which there is a connection. The first one that agrees is taken.
async fn open(peers: &Peers, peer: EndpointId, auth: &StreamAuth) -> Option<Tunnel> {
    let named = match auth.routes().to(&peer) {
        Route::BehindNat(forwarder) => forwarder,
        _ => None,
    };
    let mut others = auth.routes().forwarders();
    others.retain(|(member, _)| *member != peer && Some(*member) != named && without_tunnel(peers, member).is_some());
    others.sort_by_key(|(_, route)| *route != Route::Direct);
    let forwarders = named.into_iter().chain(others.into_iter().map(|(member, _)| member)).take(MAX_FORWARDERS);
    let request = Forwarding::To(*peer.as_bytes());
    let mut asked: FuturesUnordered<_> =
        forwarders.map(|forwarder| request_forwarding(peers, forwarder, auth, request)).collect();
    while let Some(answer) = asked.next().await {
        let Some(mut tunnel) = answer else { continue };
        // The peer may have agreed to several. This frame tells it which one counts.
        if let Err(error) = write_frame(&mut tunnel.send, &[], timers::FRAME_TIMEOUT).await {
            tracing::debug!(target: "dtt::node", %error, "cannot confirm a tunnel");
        } else {
            tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), forwarder = %tunnel.forwarder.fmt_short(), "a tunnel is open");
            return Some(tunnel);
        }
    }
    None
}

/// Asks a member, which is dialed if need be, and waits until it agrees.
pub(super) async fn request_forwarding(
    peers: &Peers,
    forwarder: EndpointId,
    auth: &StreamAuth,
    request: Forwarding,
) -> Option<Tunnel> {
    let asked = async {
        let connection = peers
            .connect(forwarder)
            .await
            .and_then(|_| without_tunnel(peers, &forwarder))
            .ok_or(StreamError::NotConnected)?;
        let (send, mut frames) =
            open_stream(peers, &connection, auth, &request.to_bytes(), timers::FRAME_TIMEOUT, MAX_PACKET).await?;
        read_frame(&mut frames, timers::TUNNEL_OPEN_TIMEOUT).await?;
        auth.routes().add_member(forwarder);
        Ok(Tunnel { forwarder, send, frames })
    };

    let log = |error: &StreamError| tracing::debug!(target: "dtt::node", forwarder = %forwarder.fmt_short(), %error, "no tunnel");
    timeout(timers::TUNNEL_OPEN_TIMEOUT, asked)
        .await
        .unwrap_or_else(|elapsed| Err(elapsed.into()))
        .inspect_err(log)
        .ok()
}

/// The connection to a peer, if it can carry a tunnel. Tunnels in tunnels could form a loop.
pub(super) fn without_tunnel(peers: &Peers, peer: &EndpointId) -> Option<Connection> {
    peers.all_to(peer).into_iter().rfind(|connection| !connection.is_tunneled()).filter(|_| !peers.is_gone(peer))
}

/// Sends the peer's packets through the tunnel from now on. The future carries them, until the tunnel fails.
pub(crate) fn carry(peers: &Peers, peer: EndpointId, tunnel: Tunnel) -> BoxFuture<'static, ()> {
    let peers = peers.clone();
    let Tunnel { forwarder, mut send, frames } = tunnel;
    let mut outgoing = peers.tunnels().open(peer, forwarder);
    let used = peers.usage().using(forwarder);
    let outgoing = stream::poll_fn(move |cx| outgoing.poll_packet(cx)).boxed();

    Box::pin(async move {
        let _used = used;
        let _tunnel = peers.usage().tunnel(forwarder);
        let mut packets = packets(frames);
        let incoming = async {
            while let Some(packet) = packets.next().await {
                if !packet.is_empty() {
                    peers.tunnels().deliver(peer, packet).await;
                }
            }
        };

        // Give up on suspicion: by the time the forwarder is declared dead, so is the peer, and open requests are lost. The delay lets a
        // slow forwarder that was chosen again clear its suspicion.
        let is_suspected = sleep(timers::TUNNEL_CHECK_INTERVAL).then(|()| peers.suspected(forwarder));
        tokio::select! {
            biased;
            () = is_suspected => {}
            () = write_packets(&mut send, outgoing) => {}
            () = incoming => {}
        }
    })
}

/// Ends with the packets, or when the stream takes no more.
pub(super) async fn write_packets(send: &mut SendStream, packets: BoxStream<'_, Bytes>) {
    let mut batches = packets.ready_chunks(BATCH);
    while let Some(batch) = batches.next().await {
        let mut bytes = BytesMut::new();
        for packet in &batch {
            put_frame(&mut bytes, packet);
        }
        if let Err(error) = write_batch(send, &bytes, timers::FRAME_TIMEOUT).await {
            tracing::debug!(target: "dtt::node", %error, "cannot write to a tunnel");
            return;
        }
    }
}

/// A tunnel has ended. If a connection depends on it, another one takes its place, or else the connection ends.
pub(crate) async fn replace(peers: Peers, peer: EndpointId, auth: StreamAuth) {
    let is_cut_off = || !peers.tunnels().lead_to(&peer) && !tunneled(&peers, &peer).is_empty();
    while is_cut_off() {
        // An end whose only reachable neighbor has left needs a moment to connect to another one.
        let attempt = async |pause| {
            sleep(pause).await;
            OptionFuture::from(is_cut_off().then(|| open(&peers, peer, &auth))).await.flatten()
        };
        let attempts: FuturesUnordered<_> =
            [Duration::ZERO, timers::TUNNEL_CHECK_INTERVAL].map(attempt).into_iter().collect();
        let Some(tunnel) = attempts.filter_map(ready).next().await else { break };

        let carried = carry(&peers, peer, tunnel);
        // A forwarder that agrees and hangs up is not asked without a pause.
        let lasts = async { tokio::join!(carried, sleep(timers::TUNNEL_CHECK_INTERVAL)) };
        tokio::select! {
            biased;
            _ = lasts => {}
            () = until_unused(&peers, &peer) => return,
        }
    }

    if is_cut_off() {
        tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "nobody forwards for a peer anymore");
        for connection in &tunneled(&peers, &peer) {
            peers.close_dead(connection);
        }
    }
}

fn tunneled(peers: &Peers, peer: &EndpointId) -> Vec<Connection> {
    let mut connections = peers.all_to(peer);
    connections.retain(|connection| connection.is_tunneled());
    connections
}

/// Waits until the connections have ended or have a better path, and their last packets are through.
async fn until_unused(peers: &Peers, peer: &EndpointId) {
    until(|| tunneled(peers, peer).is_empty()).await;
    sleep(timers::TUNNEL_CHECK_INTERVAL).await;
}

pub(crate) async fn until(holds: impl Fn() -> bool) {
    loop {
        sleep(timers::TUNNEL_CHECK_INTERVAL).await;
        if holds() {
            return;
        }
    }
}

/// The packets of a tunnel, until it ends or fails.
pub(super) fn packets(frames: Frames) -> BoxStream<'static, Bytes> {
    let log = |error: &std::io::Error| tracing::debug!(target: "dtt::node", %error, "cannot read from a tunnel");
    frames.scan((), move |(), frame| ready(frame.inspect_err(log).ok().map(BytesMut::freeze))).boxed()
}
