//! How a control stream begins.

use std::time::Duration;

use crate::{
    base::{
        connection::{Connection, SendStream},
        time::timeout,
    },
    peers::{
        framing::{Frames, StreamError, framed, frames},
        manager::Peers,
        stream_auth::StreamAuth,
        timers,
    },
    wire::v2::Period,
};

/// Opens a stream within `limit`, proves membership, and sends the request.
pub(crate) async fn open_stream(
    peers: &Peers,
    connection: &Connection,
    auth: &StreamAuth,
    request: &[u8],
    limit: Duration,
    max_frame: usize,
) -> Result<(SendStream, Frames), StreamError> {
    let header = auth
        .header(connection, peers.endpoint().id(), Period::at(peers.unix_seconds()))
        .ok_or(StreamError::Unauthenticated)?;

    let peer = connection.remote_id();
    let admission = auth.admission_of(request);
    if let Some(admission) = admission {
        timeout(limit, admission.check(peer)).await??;
    }

    let (mut send, receive) = timeout(limit, connection.open_bi()).await?.ok_or(StreamError::ConnectionLost)?;
    // On a saturated link, a new stream waits behind all others. A caller that waits long for the stream waits as long for that turn.
    let write_limit = limit.max(timers::FRAME_TIMEOUT);
    timeout(write_limit, send.write_all(&[framed(&header), framed(request)].concat())).await??;

    let mut frames = frames(receive, max_frame);
    if let Some(admission) = admission {
        send = admission.guard(peer, send, &mut frames);
    }
    Ok((send, frames))
}
