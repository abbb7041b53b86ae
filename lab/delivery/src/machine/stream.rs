//! The bytes of one stream, with flow control.

use std::{
    collections::VecDeque,
    fmt,
    future::poll_fn,
    sync::Mutex,
    task::{Poll, Waker},
};

use bytes::Bytes;

use super::lock;

/// Bytes that may be written and not yet read. It is less than QUIC allows, so that the workload reaches it.
pub(crate) const WINDOW: usize = 64 << 10;
/// The kind of a control request follows the frame of the header and its own length.
const KIND_OFFSET: usize = 4 + 32 + 4;

#[derive(Debug, Default)]
pub(super) struct Pipe {
    /// What has arrived.
    pub(super) chunks: VecDeque<Bytes>,
    pub(super) unread: usize,
    /// How the sender has ended it, once that has arrived: whether it was finished.
    pub(super) end: Option<bool>,
    /// Whether the sender knows that the receiver wants no more, or has all of it.
    pub(super) is_stopped: bool,
    pub(super) wakers: Vec<Waker>,
    /// The first bytes that were written, up to the kind of a control request.
    head: Vec<u8>,
    pub(super) has_wrong_header: bool,
}

impl Pipe {
    pub(super) fn note_written(&mut self, bytes: &[u8]) {
        self.head.extend_from_slice(&bytes[..bytes.len().min(KIND_OFFSET + 1 - self.head.len())]);
    }

    pub(super) fn request_kind(&self) -> Option<u8> {
        self.head.get(KIND_OFFSET).copied()
    }

    pub(super) fn wake(&mut self) {
        self.wakers.drain(..).for_each(Waker::wake);
    }

    pub(super) fn wait<T>(&mut self, waker: &Waker) -> Poll<T> {
        if !self.wakers.iter().any(|other| other.will_wake(waker)) {
            self.wakers.push(waker.clone());
        }
        Poll::Pending
    }
}

/// What has arrived for one reader: connections, streams or datagrams.
pub(super) struct Inbound<T>(Mutex<(VecDeque<T>, Option<Waker>)>);

impl<T> Default for Inbound<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> fmt::Debug for Inbound<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Inbound")
    }
}

impl<T> Inbound<T> {
    pub(super) fn push(&self, item: T) {
        let (items, waker) = &mut *lock(&self.0);
        items.push_back(item);
        waker.take().into_iter().for_each(Waker::wake);
    }

    pub(super) async fn pop(&self) -> Option<T> {
        poll_fn(|cx| {
            let (items, waker) = &mut *lock(&self.0);
            *waker = Some(cx.waker().clone());
            items.pop_front().map_or(Poll::Pending, |item| Poll::Ready(Some(item)))
        })
        .await
    }
}
