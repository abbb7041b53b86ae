//! The client side of an application's request to one member.
//!
//! A request goes once over the wire. If the connection ends before the response has come, nobody knows whether the other program has got
//! it, and the caller decides.

use std::{future, io, pin::pin};

use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt, StreamExt};
use iroh::EndpointId;

use super::{control::Call, timers, window::Windows};
use crate::{
    base::{
        connection::{Connection, SendStream},
        time::{Instant, sleep_until, timeout, timeout_at},
    },
    peers::{Control, ControlRequest, Established, Frames, MAX_FRAME, Peers, StreamAuth, StreamError, tunneling},
    wire::v2::{Reply, replication::GetHave},
};

/// The content of a request goes out in frames of this size.
const BODY_FRAME: usize = MAX_FRAME / 16;

/// Why there is no response.
#[derive(Debug)]
pub(crate) enum Failure {
    /// It is not known where the member can be reached, or nobody answers there.
    Unreachable,
    /// The other node is no member of the topic.
    NotMember,
    /// The connection or the topic ended before the response had come.
    Lost,
    /// The member responded with an error.
    Replied(Reply),
    /// The response has this many bytes, and that is too much.
    TooLarge(u64),
}

/// Whether a member has to show that it is alive before a request goes out. That costs a round trip, and a request that was never
/// sent can go to another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    Assume,
    Check,
}

/// Sends a request to a member, which is dialed if there is no connection. Request and answer have at most `max_size` bytes.
pub(crate) async fn send_request(
    control: &Control,
    windows: &Windows,
    peer: EndpointId,
    liveness: Liveness,
    content: Bytes,
    max_size: usize,
    locate: impl Future<Output = Option<impl Fn() -> bool>>,
) -> Result<Bytes, Failure> {
    let Control { peers, auth, .. } = control;
    let usage = peers.usage();
    let may_be_nested = windows.may_be_nested();

    // A suspected member may have restarted. A request on its old connection would be lost, and could not be repeated.
    let needs_check = liveness == Liveness::Check || peers.is_suspected(&peer);
    let is_doubtful = |it: &Established| needs_check || !it.is_confirmed() || !usage.is_used(&peer);
    if let Some(doubtful) = peers.connection_to(&peer).filter(is_doubtful) {
        tokio::select! {
            biased;
            () = keep_open(control, &doubtful.connection) => doubtful.confirm(),
            () = peers.gone(peer) => {}
        }
    }

    peers.close_if_gone(&peer);
    peers.clear_backoff(&peer);
    let established = connect(peers, peer, auth, locate).await.ok_or(Failure::Unreachable)?;
    let _open = usage.request(peer);
    let _unrepeatable = usage.unrepeatable(peer);
    let connection = &established.connection;

    let window = windows.to(auth.number(), peer);
    let mut is_dead = pin!(peers.gone(peer));
    let sent = async {
        let permit = window.admit(content.len(), max_size, may_be_nested).await.ok_or(Failure::Replied(Reply::Busy))?;
        let streams = control.open(connection, &Call(content.len() as u64)).await.map_err(|error| {
            Call::log_failure(peer, &error);
            Failure::Unreachable
        })?;
        Ok((permit, streams))
    };
    let (_permit, (send, frames)) = tokio::select! {
        biased;
        () = &mut is_dead => return Err(Failure::Unreachable),
        sent = sent => sent?,
    };

    // The member may refuse before it has read everything.
    let response = tokio::select! {
        biased;
        response = read(peer, frames, max_size) => response,
        never = write(send, content) => match never {},
        () = &mut is_dead => Err(Failure::Lost),
    };
    established.confirm();
    response
}

/// The peer may be dead, or about to close a connection that it does not use. An idempotent request detects both, or prevents the close.
async fn keep_open(control: &Control, connection: &Connection) {
    if let Ok((_send, mut frames)) = control.open(connection, &GetHave::NOTHING).await {
        frames.next().await;
    }
}

/// Dials a member at its known addresses, and soon also at those that `locate` finds.
///
/// The result of `locate` tells whether the member is present behind a weak link. A handshake then takes long, so the dials go on.
pub(crate) async fn connect(
    peers: &Peers,
    peer: EndpointId,
    auth: &StreamAuth,
    locate: impl Future<Output = Option<impl Fn() -> bool>>,
) -> Option<Established> {
    if peers.connection_to(&peer).is_none() {
        peers.own_link().urgent_turn(peer).await;
    }
    let mut known = pin!(tunneling::connect_or_tunnel(peers, peer, auth).fuse());
    if let Ok(Some(established)) = timeout(timers::LOCATE_AFTER, &mut known).await {
        return Some(established);
    }
    let located = async {
        let is_weak = locate.await?;
        loop {
            let ends_at = Instant::now() + timers::DIAL_TIMEOUT;
            let result = timeout_at(ends_at, tunneling::connect_or_tunnel(peers, peer, auth)).await.ok().flatten();
            if result.is_some() || !is_weak() {
                return result;
            }

            sleep_until(ends_at).await;
            // An old dial repeats its packets too rarely to meet a turn. All requests that wait share the new one.
            peers.retire_old_dial(&peer);
        }
    };
    tokio::select! {
        Some(established) = known => Some(established),
        established = located => established,
    }
}

/// Writes the request, and keeps the stream open: its end says that nobody waits for the response anymore.
async fn write(mut send: SendStream, content: Bytes) -> std::convert::Infallible {
    for piece in content.chunks(BODY_FRAME) {
        let length = (piece.len() as u32).to_be_bytes();
        if send.write_all(&length).await.is_err() || send.write_all(piece).await.is_err() {
            break;
        }
    }
    future::pending().await
}

async fn read(peer: EndpointId, mut frames: Frames, max_size: usize) -> Result<Bytes, Failure> {
    let checked = |frame: Option<io::Result<BytesMut>>| {
        frame.ok_or(StreamError::Ended).and_then(|frame| Ok(frame?)).inspect_err(|error| Call::log_failure(peer, error))
    };

    let first = match checked(frames.next().await) {
        Ok(frame) => frame,
        // Only a reset proves that the request has not reached a handler.
        Err(StreamError::Read(error)) if error.kind() == io::ErrorKind::ConnectionReset => {
            return Err(Failure::NotMember);
        }
        Err(_) => return Err(Failure::Lost),
    };
    let length = match Reply::from_bytes(&first) {
        Some(Reply::Answer(length)) if length > max_size as u64 => return Err(Failure::TooLarge(length)),
        Some(Reply::Answer(length)) => length as usize,
        Some(reply) => return Err(Failure::Replied(reply)),
        // A later version has written it, and its handler may have run.
        None => return Err(Failure::Lost),
    };

    let mut response = BytesMut::new();
    while response.len() < length {
        let Ok(frame) = checked(frames.next().await) else { return Err(Failure::Lost) };
        // Mostly there is one frame, and nothing is copied.
        if response.is_empty() { response = frame } else { response.extend_from_slice(&frame) }
    }
    if response.len() == length { Ok(response.freeze()) } else { Err(Failure::Lost) }
}
