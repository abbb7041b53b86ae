//! Frames on a stream: a length (4 bytes, big-endian), and that many bytes.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::StreamExt;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

use super::timers;
use crate::base::{
    connection::{RecvStream, SendStream, WriteError},
    silence::unless_silent,
    time::{Elapsed, timeout},
};

/// The frames of a stream that a peer opened.
pub(crate) type Frames = FramedRead<RecvStream, LengthDelimitedCodec>;

/// First size of a stream's read buffer, in bytes. It grows for longer frames. There is one buffer for each topic and neighbor.
pub(crate) const READ_BUFFER_BYTES: usize = 1024;

/// Frames of at most `max_message_size` bytes. A longer one is an error.
pub(crate) fn frames(stream: RecvStream, max_message_size: usize) -> Frames {
    let codec = LengthDelimitedCodec::builder().max_frame_length(max_message_size).new_codec();
    FramedRead::with_capacity(stream, codec, READ_BUFFER_BYTES)
}

/// Tells `on_bytes` of the bytes as they arrive. On a slow link, many frames are under way at once, and each takes seconds.
pub(crate) fn poll_frame(
    frames: &mut Frames,
    on_bytes: impl FnOnce(u64),
    cx: &mut Context<'_>,
) -> Poll<Option<std::io::Result<BytesMut>>> {
    let buffered = frames.read_buffer().len();
    let polled = frames.poll_next_unpin(cx);

    let taken = if let Poll::Ready(Some(Ok(frame))) = &polled { frame.len() } else { 0 };
    on_bytes((taken + frames.read_buffer().len()).saturating_sub(buffered) as u64);
    polled
}

/// Why a stream could not be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StreamError {
    #[error("there is no connection to the peer")]
    NotConnected,
    #[error("the connection has ended")]
    ConnectionLost,
    #[error("the topic's membership is not proven")]
    Unauthenticated,
    #[error("the peer is not on the access list, or has not installed it")]
    NotAdmitted,
    #[error("the peer did not respond in time")]
    Timeout(#[from] Elapsed),
    #[error("the peer has stopped reading")]
    Stopped,
    #[error("the stream has ended early")]
    Ended,
    #[error("reading failed: {0}")]
    Read(#[from] std::io::Error),
    #[error("a frame is malformed")]
    Malformed,
    #[error("a payload is incomplete or wrong")]
    BrokenPayload,
    #[error("refused: {0}")]
    Refused(&'static str),
}

impl From<WriteError> for StreamError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Stopped => Self::Stopped,
            WriteError::Lost => Self::ConnectionLost,
        }
    }
}

/// A frame with its length.
pub(crate) fn framed(frame: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(size_of::<u32>() + frame.len());
    put_frame(&mut bytes, frame);
    bytes.freeze()
}

pub(super) fn put_frame(bytes: &mut BytesMut, frame: &[u8]) {
    bytes.put_u32(frame.len() as u32);
    bytes.put_slice(frame);
}

/// Up to this length, copying a frame behind its length costs less than a second write, which locks the connection and wakes its task.
const MAX_COPIED_FRAME: usize = 4096;

pub(super) async fn write_frame(send: &mut SendStream, frame: &[u8], limit: Duration) -> Result<(), StreamError> {
    if frame.len() <= MAX_COPIED_FRAME {
        return write_batch(send, &framed(frame), limit).await;
    }

    timeout(limit, send.write_all(&(frame.len() as u32).to_be_bytes())).await??;
    Ok(timeout(limit, send.write_all(frame)).await??)
}

/// Writes a frame of a response. `limit` runs only while the connection's `sent_bytes` make no progress.
///
/// A peer grants credit in steps of 187 kB, which takes minutes if several streams share a slow link. A peer that has stopped reading this
/// stream may keep the connection busy with others, so the whole wait has a limit too.
pub(super) async fn write_response_frame(
    sent_bytes: impl Fn() -> u64,
    send: &mut SendStream,
    frame: &[u8],
    limit: Duration,
) -> Result<(), StreamError> {
    let write = write_frame(send, frame, limit.max(timers::MAX_SLOW_WAIT));
    unless_silent(limit, sent_bytes, write).await?
}

/// The next frame, which has to come.
pub(super) async fn read_frame(frames: &mut Frames, limit: Duration) -> Result<Bytes, StreamError> {
    Ok(timeout(limit, frames.next()).await?.ok_or(StreamError::Ended)??.freeze())
}

/// Writes bytes that are already framed.
pub(super) async fn write_batch(send: &mut SendStream, frames: &[u8], limit: Duration) -> Result<(), StreamError> {
    Ok(timeout(limit, send.write_all(frames)).await??)
}
