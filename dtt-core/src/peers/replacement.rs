//! Moves everything between two nodes from one connection to another, without a loss.
//!
//! Closing a connection drops what is in flight, so both ends have to take part. The dialer of the old connection dials the new one with
//! [`REPLACEMENT_ALPN`](crate::transport::REPLACEMENT_ALPN), which a node without `pin_paths` refuses. The ends then exchange four frames on the
//! first stream of the new connection:
//!
//! 1. The dialer names the old connection. Until here, either end may give up, and nothing has changed.
//! 2. The acceptor opens its further streams on the new connection, and says so.
//! 3. The dialer does the same. Both ends now finish their gossip streams and subscriptions on the old connection.
//! 4. The dialer says when it no longer uses the old connection. The acceptor closes that connection once the same holds for the acceptor.
//!
//! Requests and tunnels are not moved. They keep the old connection open until they end.

use bytes::Bytes;
use futures_util::StreamExt;

use super::{
    connections::{Connections, UNUSED},
    established::Established,
    framing::{Frames, StreamError, frames, read_frame, write_frame},
    manager::Peers,
    predecessor, timers,
};
use crate::base::{
    connection::{Connection, SendStream},
    time::{sleep, timeout},
};

/// The exporter's label for the name of a connection.
const NAME_LABEL: &[u8] = b"EXPORTER-dtt-replaces";
/// The name is the longest frame.
const NAME_BYTES: usize = 32;

/// Two connections to a peer, of which the newer one has taken over.
pub(super) struct Replacement {
    peers: Peers,
    old: Established,
    pub(super) new: Established,
}

/// The first stream of the new connection, after its third frame.
pub(super) struct Signals {
    pub(super) send: SendStream,
    pub(super) frames: Frames,
}

impl Replacement {
    /// The dialer's side. After an error, the old connection is in use as before.
    pub(super) async fn offer(
        peers: &Peers,
        connections: &Connections,
        old: &Established,
        new: Connection,
    ) -> Result<(Self, Signals), StreamError> {
        let name = name_of(old).ok_or(StreamError::ConnectionLost)?;
        let (mut send, receive) = new.open_bi().await.ok_or(StreamError::ConnectionLost)?;
        let mut frames = frames(receive, NAME_BYTES);
        write_frame(&mut send, &name, timers::FRAME_TIMEOUT).await?;

        // This wait has no limit. The peer may be sending on the new connection already, and giving up would lose that.
        await_signal(&mut frames).await?;
        let replacement = Self::take(peers, connections, old.clone(), new)?;
        signal(&mut send).await?;
        old.mark_replaced();
        Ok((replacement, Signals { send, frames }))
    }

    /// The acceptor's side. After an error, the old connection is in use as before.
    pub(super) async fn accept(
        peers: &Peers,
        connections: &Connections,
        new: Connection,
    ) -> Result<(Self, Signals), StreamError> {
        let streams = timeout(timers::FRAME_TIMEOUT, new.accept_bi()).await?;
        let (mut send, receive) = streams.ok_or(StreamError::ConnectionLost)?;
        let mut frames = frames(receive, NAME_BYTES);
        let name = read_frame(&mut frames, timers::FRAME_TIMEOUT).await?;

        let is_named = |old: &Established| !old.is_replaced() && name_of(old).is_some_and(|it| it[..] == name[..]);
        let old = peers.find(&new.remote_id(), is_named).ok_or(StreamError::Refused("no such connection is open"))?;
        let replacement = Self::take(peers, connections, old, new)?;
        signal(&mut send).await?;

        // A subscription that ended before the dialer has changed over would begin again on the old connection.
        await_signal(&mut frames).await?;
        replacement.old.mark_replaced();
        Ok((replacement, Signals { send, frames }))
    }

    fn take(peers: &Peers, connections: &Connections, old: Established, new: Connection) -> Result<Self, StreamError> {
        connections.watch_replacement(&*new);
        let new = peers.take(new).ok_or(StreamError::Refused("the peer has too many connections"))?;
        new.confirm();
        Ok(Self { peers: peers.clone(), old, new })
    }

    /// The dialer's last step. Returns when the old connection has ended.
    pub(super) async fn release_old(&self, mut send: SendStream) {
        let release = async {
            self.until_drained().await;
            signal(&mut send).await?;
            self.old.connection.closed().await;
            Ok(())
        };
        self.end_old_after(release).await;
    }

    /// The acceptor's last step. Returns when the old connection has ended.
    pub(super) async fn close_old(&self, mut frames: Frames) {
        let drained = async {
            let ((), signaled) = tokio::join!(self.until_drained(), await_signal(&mut frames));
            signaled
        };
        self.end_old_after(drained).await;
    }

    /// If the new connection fails first, the old one ends with it. The streams that leave the old one would have nowhere to go.
    async fn end_old_after(&self, drained: impl Future<Output = Result<(), StreamError>>) {
        let outcome = tokio::select! {
            biased;
            _ = self.old.connection.closed() => return,
            _ = self.new.connection.closed() => Err(StreamError::ConnectionLost),
            outcome = drained => outcome,
        };
        let peer = self.old.connection.remote_id();
        tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), ?outcome, "a replaced connection is closed");
        self.old.connection.close(0, UNUSED);
    }

    /// Waits until this node has no stream on the old connection, and all that it has sent there has arrived.
    async fn until_drained(&self) {
        let old = &self.old.connection;
        loop {
            let was_unused = !self.old.is_leased() && !self.peers.usage().has_streams(old);
            let before = old.counters();
            if was_unused {
                // An empty datagram elicits an acknowledgment (RFC 9221).
                old.send_datagram(Bytes::new());
            }
            sleep(timers::REPLACEMENT_QUIET_TIME).await;
            let has_answered = old.counters().acks != before.acks;

            // The failure detector judges a peer as a whole, so it would miss a broken path of the old connection.
            let is_silent = !has_answered && old.counters().sent != before.sent;
            if is_silent && predecessor::is_replaced(old, &self.new.connection).await {
                return self.peers.close_dead(old);
            }

            // A dropped stream may have unacknowledged data. After an answer, QUIC sends such data again, and the counter shows that.
            sleep(timers::REPLACEMENT_QUIET_TIME).await;
            let is_quiet = old.counters().stream == before.stream;
            if was_unused && has_answered && is_quiet {
                return;
            }
        }
    }
}

/// A name that only the two ends of a connection know. The peer's key is not enough, since two processes may share it.
fn name_of(established: &Established) -> Option<[u8; NAME_BYTES]> {
    established.connection.export_secret(NAME_LABEL, &[])
}

/// Sends an empty frame. Its place in the stream gives it its meaning.
pub(super) async fn signal(send: &mut SendStream) -> Result<(), StreamError> {
    write_frame(send, &[], timers::FRAME_TIMEOUT).await
}

pub(super) async fn await_signal(frames: &mut Frames) -> Result<(), StreamError> {
    frames.next().await.ok_or(StreamError::Ended)??;
    Ok(())
}
