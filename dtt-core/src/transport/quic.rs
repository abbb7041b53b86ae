//! iroh's QUIC connections.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use iroh::{
    EndpointId,
    endpoint::{self as quic, ConnectionError, Side, VarInt, WeakConnectionHandle},
};
use iroh_gossip::net::GOSSIP_ALPN;

use super::congestion;
use crate::base::congestion::Delays;
use crate::base::connection::{
    Closed, Connection, Counters, Path, RecvStream, SendStream, Sink, Transport, WeakTransport, WriteError,
};

/// The code of a stream that was aborted.
const RESET: VarInt = VarInt::from_u32(1);

/// The protocol of a gossip connection that takes the place of another one (`peers/replacement.rs`).
pub(crate) const REPLACEMENT_ALPN: &[u8] = b"dtt/replacement/1";

/// The peer's answer to the dial of a pinned connection.
#[derive(Debug)]
pub(crate) enum PinnedDial {
    #[cfg_attr(target_family = "wasm", allow(dead_code))]
    Connected(Connection),
    /// The peer does not have [`REPLACEMENT_ALPN`].
    Refused,
}

pub(super) fn boxed((send, receive): (quic::SendStream, quic::RecvStream)) -> (SendStream, RecvStream) {
    (Box::new(send), Box::new(receive))
}

pub(super) fn closed(error: ConnectionError) -> Closed {
    match error {
        ConnectionError::LocallyClosed => Closed::Locally,
        ConnectionError::ApplicationClosed(close) => Closed::ByPeer(close.reason),
        _ => Closed::Lost,
    }
}

pub(super) fn counters(stats: &quic::ConnectionStats) -> Counters {
    let (rx, tx) = (stats.frame_rx, stats.frame_tx);
    Counters {
        acks: rx.acks + rx.path_acks,
        received: rx.stream + rx.datagram + rx.ping,
        // While a packet is unacknowledged, QUIC probes with IMMEDIATE_ACK. It repeats the stream's data only after an answer.
        sent: tx.stream + tx.datagram + tx.ping + tx.immediate_ack,
        datagrams: tx.datagram,
        stream: rx.stream + tx.stream,
        received_bytes: stats.udp_rx.bytes,
        sent_bytes: stats.udp_tx.bytes,
        closes: rx.connection_close,
    }
}

/// Logs why an operation on a connection failed, which [`Transport`] does not report.
pub(super) fn logged<T>(peer: EndpointId, operation: &str, result: Result<T, impl std::fmt::Display>) -> Option<T> {
    if let Err(error) = &result {
        tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), %error, "cannot {operation}");
    }
    result.ok()
}

impl Transport for quic::Connection {
    fn id(&self) -> usize {
        self.stable_id()
    }

    fn remote_id(&self) -> EndpointId {
        self.remote_id()
    }

    fn is_client(&self) -> bool {
        self.side() == Side::Client
    }

    fn is_gossip(&self) -> bool {
        [GOSSIP_ALPN, REPLACEMENT_ALPN].contains(&self.alpn())
    }

    fn export_secret(&self, label: &[u8], context: &[u8]) -> Option<[u8; 32]> {
        let mut secret = [0; 32];
        self.export_keying_material(&mut secret, label, context).ok().map(|()| secret)
    }

    fn open_uni(&self) -> BoxFuture<'_, Option<SendStream>> {
        self.open_uni()
            .map(|stream| Some(Box::new(logged(self.remote_id(), "open a stream", stream)?) as SendStream))
            .boxed()
    }

    fn open_bi(&self) -> BoxFuture<'_, Option<(SendStream, RecvStream)>> {
        self.open_bi().map(|streams| logged(self.remote_id(), "open a stream", streams).map(boxed)).boxed()
    }

    fn accept_uni(&self) -> BoxFuture<'_, Option<(u64, RecvStream)>> {
        let numbered = |stream: quic::RecvStream| (stream.id().index(), Box::new(stream) as RecvStream);
        self.accept_uni().map(move |stream| logged(self.remote_id(), "accept streams", stream).map(numbered)).boxed()
    }

    fn accept_bi(&self) -> BoxFuture<'_, Option<(SendStream, RecvStream)>> {
        self.accept_bi().map(|streams| logged(self.remote_id(), "accept requests", streams).map(boxed)).boxed()
    }

    fn send_datagram(&self, datagram: Bytes) -> bool {
        logged(self.remote_id(), "send a datagram", self.send_datagram(datagram)).is_some()
    }

    fn read_datagram(&self) -> BoxFuture<'_, Option<Bytes>> {
        self.read_datagram().map(Result::ok).boxed()
    }

    fn close(&self, code: u32, reason: &[u8]) {
        self.close(code.into(), reason);
    }

    fn close_reason(&self) -> Option<Closed> {
        self.close_reason().map(closed)
    }

    fn closed(&self) -> BoxFuture<'_, Closed> {
        self.closed().map(closed).boxed()
    }

    fn counters(&self) -> Counters {
        counters(&self.stats())
    }

    fn delays(&self) -> Option<Delays> {
        let paths = self.paths();
        let path = paths.iter().find(|path| path.is_selected()).or_else(|| paths.iter().next())?;
        congestion::delays(self.congestion_state(path.id())?)
    }

    fn paths(&self) -> Vec<Path> {
        let paths = self.paths();
        // iroh selects one path for all connections to a peer. A pinned connection may come from another address of that peer.
        let has_one_path = paths.iter().count() == 1;
        let paths = paths.iter().map(|path| Path {
            remote: path.remote_addr().clone(),
            selected: (path.is_selected() || has_one_path).then(|| path.local_addr().clone()),
            round_trip: path.rtt(),
        });
        paths.collect()
    }

    fn downgrade(&self) -> Box<dyn WeakTransport> {
        Box::new(self.weak_handle())
    }
}

impl WeakTransport for WeakConnectionHandle {
    fn upgrade(&self) -> Option<Connection> {
        Some(Arc::new(self.upgrade()?))
    }

    fn closed(&self) -> BoxFuture<'static, ()> {
        self.closed().map(drop).boxed()
    }
}

impl Sink for quic::SendStream {
    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize, WriteError>> {
        Pin::new(self).poll_write(cx, bytes).map_err(|error| match error {
            quic::WriteError::Stopped(_) => WriteError::Stopped,
            _ => WriteError::Lost,
        })
    }

    fn finish(&mut self) -> BoxFuture<'static, ()> {
        // The stream may have ended already.
        let _ = self.finish();
        self.stopped().map(drop).boxed()
    }

    fn reset(&mut self) {
        let _ = self.reset(RESET);
    }
}
