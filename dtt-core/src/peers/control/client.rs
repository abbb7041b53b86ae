//! How a question to another member is written: the proof of membership (`door.rs`), the question, and further frames.

use std::time::Duration;

use bytes::{BufMut, BytesMut};

use crate::{
    base::{
        connection::{Connection, SendStream},
        time::timeout,
    },
    gossip::{Frames, frame},
    peers::{manager::Peers, stream_auth::Door},
    wire::v2::Period,
};

/// How long the other side may take for its next step: to send the question, to take a frame of the answer.
pub(crate) const STEP: Duration = Duration::from_secs(10);

/// Opens a stream within `patience`, and sends the question. Returns the stream for what is added to it, and the frames of the answer.
pub(crate) async fn open(
    peers: &Peers,
    connection: &Connection,
    door: &Door,
    question: &[u8],
    patience: Duration,
    max_frame: usize,
) -> Option<(SendStream, Frames)> {
    let header = door.header(connection, peers.endpoint().id(), Period::at(peers.unix_seconds()))?;
    let (mut send, receive) = timeout(patience, connection.open_bi()).await.ok()??;
    let mut bytes = BytesMut::from(&frame::first(&header)[..]);
    put_frame(&mut bytes, question);
    timeout(STEP, send.write_all(&bytes)).await.ok()?.ok()?;
    Some((send, frame::frames(receive, max_frame)))
}

pub(crate) fn put_frame(bytes: &mut BytesMut, frame: &[u8]) {
    bytes.put_u32(frame.len() as u32);
    bytes.put_slice(frame);
}

pub(crate) async fn write_frame(send: &mut SendStream, frame: &[u8], patience: Duration) -> Option<()> {
    let length = u32::try_from(frame.len()).ok()?;
    timeout(patience, send.write_all(&length.to_be_bytes())).await.ok()?.ok()?;
    timeout(patience, send.write_all(frame)).await.ok()?.ok()
}
