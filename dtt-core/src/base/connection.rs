//! Connections between two nodes. Shipped nodes run on QUIC (`transport/quic.rs`); the deterministic simulation has its
//! own.
#![cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]

use std::{
    fmt::Debug,
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use iroh::{EndpointId, TransportAddr, endpoint::LocalTransportAddr};
use tokio::io::AsyncRead;

use super::congestion::Delays;

/// A connection. It closes when its last clone and its last stream are dropped.
pub type Connection = Arc<dyn Transport>;
/// The receiving end of a stream. Dropping it stops the sender.
pub type RecvStream = Box<dyn Source>;
/// The sending end of a stream. Dropping it finishes the stream.
pub type SendStream = Box<dyn Sink>;

/// An authenticated connection with streams and datagrams. Calls that wait give `None` once it has ended.
pub trait Transport: Debug + Send + Sync {
    /// Tells it apart from the node's other connections.
    fn id(&self) -> usize;
    /// The peer.
    fn remote_id(&self) -> EndpointId;
    /// Whether this node dialed it.
    fn is_client(&self) -> bool;
    /// Whether it belongs to the gossip layer.
    fn is_gossip(&self) -> bool;
    /// A secret that only its two ends know (RFC 5705).
    fn export_secret(&self, label: &[u8], context: &[u8]) -> Option<[u8; 32]>;
    /// Opens a stream to the peer.
    fn open_uni(&self) -> BoxFuture<'_, Option<SendStream>>;
    /// Opens a stream in both directions.
    fn open_bi(&self) -> BoxFuture<'_, Option<(SendStream, RecvStream)>>;
    /// The peer's next stream, with its number.
    fn accept_uni(&self) -> BoxFuture<'_, Option<(u64, RecvStream)>>;
    /// The peer's next stream in both directions.
    fn accept_bi(&self) -> BoxFuture<'_, Option<(SendStream, RecvStream)>>;
    /// Returns false if the datagram cannot be sent.
    fn send_datagram(&self, datagram: Bytes) -> bool;
    /// The peer's next datagram.
    fn read_datagram(&self) -> BoxFuture<'_, Option<Bytes>>;
    /// Ends the connection, and tells the peer why.
    fn close(&self, code: u32, reason: &[u8]);
    /// Why it has ended, if it has.
    fn close_reason(&self) -> Option<Closed>;
    /// Waits until it has ended.
    fn closed(&self) -> BoxFuture<'_, Closed>;
    /// What has gone over it so far.
    fn counters(&self) -> Counters;
    /// The round trips of the path that it sends on. `None` before the first acknowledgment.
    fn delays(&self) -> Option<Delays>;
    /// Its network paths.
    fn paths(&self) -> Vec<Path>;
    /// A handle that does not keep it open.
    fn downgrade(&self) -> Box<dyn WeakTransport>;

    /// Whether it has no path but a tunnel through another member.
    fn is_tunneled(&self) -> bool {
        let paths = self.paths();
        !paths.is_empty() && paths.iter().all(|path| path.remote.is_custom())
    }

    /// Whether it sends through a relay.
    fn is_relayed(&self) -> bool {
        self.paths().iter().any(|path| path.selected.is_some() && path.remote.is_relay())
    }

    /// The longest round trip of its paths.
    fn round_trip(&self) -> Option<Duration> {
        self.paths().iter().map(|path| path.round_trip).max()
    }
}

/// Runs some work until it is done, or until the connection ends, which gives `None`.
///
/// Even a closed connection keeps the node's sockets bound while anybody holds it or one of its streams. So whoever holds a connection
/// during a long wait does that through this function.
pub(crate) async fn while_open<T>(connection: &Connection, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        done = work => Some(done),
        _ = connection.closed() => None,
    }
}

/// A handle that does not keep its connection open.
pub trait WeakTransport: Debug + Send + Sync {
    /// The connection, if somebody still holds it.
    fn upgrade(&self) -> Option<Connection>;
    /// Waits until the connection has ended.
    fn closed(&self) -> BoxFuture<'static, ()>;
}

/// What a stream is read from.
pub trait Source: AsyncRead + Debug + Send + Sync + Unpin {}
impl<T: AsyncRead + Debug + Send + Sync + Unpin> Source for T {}

/// What a stream is written to.
pub trait Sink: Debug + Send + Sync {
    /// Takes as many bytes as flow control allows.
    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize, WriteError>>;
    /// Ends the stream. The future is ready when the peer has received all of it, or wants no more.
    fn finish(&mut self) -> BoxFuture<'static, ()>;
    /// Aborts the stream: the peer reads an error.
    fn reset(&mut self);
}

impl dyn Sink {
    pub(crate) async fn write_all(&mut self, mut bytes: &[u8]) -> Result<(), WriteError> {
        while !bytes.is_empty() {
            bytes = &bytes[poll_fn(|cx| self.poll_write(cx, bytes)).await?..];
        }
        Ok(())
    }
}

/// Why a stream takes no more bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteError {
    /// The peer has dropped its end.
    Stopped,
    /// The connection has ended.
    Lost,
}

/// Why a connection has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Closed {
    /// This node closed it.
    Locally,
    /// The peer closed it, with this reason.
    ByPeer(Bytes),
    /// It timed out or failed.
    Lost,
}

/// Frames that have gone over a connection.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counters {
    /// Acknowledgments received.
    pub acks: u64,
    /// Frames received that ask for an acknowledgment.
    pub received: u64,
    /// Frames sent that ask for one.
    pub sent: u64,
    /// Datagrams sent.
    pub datagrams: u64,
    /// Stream frames in both directions.
    pub stream: u64,
    /// Bytes of all packets received.
    pub received_bytes: u64,
    /// Bytes of all packets sent.
    pub sent_bytes: u64,
    /// Frames received that close the connection, or that answer its closing.
    pub closes: u64,
}

/// A network path of a connection.
#[derive(Debug, Clone)]
pub struct Path {
    /// The peer's end.
    pub remote: TransportAddr,
    /// This node's end, if the connection sends over this path.
    pub selected: Option<LocalTransportAddr>,
    /// Its round-trip time.
    pub round_trip: Duration,
}
