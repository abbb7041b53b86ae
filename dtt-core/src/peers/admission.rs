//! Which peers the streams of a managed topic are open to. `access` decides, and every stream asks here.
//!
//! A stream is read only from a listed peer, and written only to one that has installed this node's list. So whoever holds a message
//! knows of every removal that its author knew of.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Waker, ready},
};

use futures_util::future::BoxFuture;
use iroh::EndpointId;
use tokio::{
    io::{AsyncRead, ReadBuf},
    sync::mpsc,
};

use super::framing::{Frames, StreamError};
use crate::base::{
    connection::{RecvStream, SendStream, Sink, WriteError},
    ids::PeerId,
    probe,
    sync::Unpoisoned,
};

/// The kind of the control request by which lists are compared. It cannot wait for that.
pub(crate) const ACCESS_REQUEST: u8 = 10;

#[derive(Debug)]
pub(crate) struct Admission(Mutex<State>);

#[derive(Debug)]
struct State {
    /// The listed peers that have had this node's list, and whether it was the present one.
    admitted: BTreeMap<PeerId, bool>,
    /// Each open stream's peer and task. A stream that is denied has no entry.
    streams: BTreeMap<u64, (PeerId, Waker)>,
    next_stream: u64,
    comparing: BTreeSet<PeerId>,
    /// `None` once the topic is closed.
    to_compare: Option<mpsc::UnboundedSender<PeerId>>,
}

impl State {
    fn compare(&mut self, peer: PeerId) -> bool {
        self.to_compare.as_ref().is_some_and(|queue| !self.comparing.insert(peer) || queue.send(peer).is_ok())
    }

    fn wake_all(&self) {
        for (_, waker) in self.streams.values() {
            waker.wake_by_ref();
        }
    }

    /// Has the streams of a peer ask again, or denies them.
    fn wake(&mut self, peer: &PeerId, denies: bool) {
        self.streams.retain(|_, (other, waker)| {
            if other == peer {
                waker.wake_by_ref();
            }
            !(denies && other == peer)
        });
    }
}

impl Admission {
    /// Also returns the peers for which streams wait. Each gets one [`Admission::compared`].
    pub(crate) fn new() -> (Arc<Self>, mpsc::UnboundedReceiver<PeerId>) {
        let (queue, waiting) = mpsc::unbounded_channel();
        let state = State {
            admitted: BTreeMap::new(),
            streams: BTreeMap::new(),
            next_stream: 0,
            comparing: BTreeSet::new(),
            to_compare: Some(queue),
        };
        (Arc::new(Self(Mutex::new(state))), waiting)
    }

    /// This node has another list. Writes wait until their peer has it too, which is also how it spreads.
    pub(crate) fn list_changed(&self, is_listed: &dyn Fn(&PeerId) -> bool) {
        let mut state = self.lock();
        for peer in std::mem::take(&mut state.admitted).into_keys() {
            if is_listed(&peer) {
                state.admitted.insert(peer, false);
            } else {
                state.wake(&peer, true);
                // It fetches its notice then.
                state.compare(peer);
            }
        }
        state.wake_all();
    }

    /// A listed peer has this node's present list.
    pub(crate) fn admit(&self, peer: PeerId) {
        let mut state = self.lock();
        state.admitted.insert(peer, true);
        state.wake(&peer, false);
    }

    pub(crate) fn compared(&self, peer: &PeerId, has_failed: bool) {
        let mut state = self.lock();
        state.comparing.remove(peer);
        let denies = has_failed && state.admitted.get(peer) != Some(&true);
        state.wake(peer, denies);
    }

    /// Denies the streams that wait. The others may still say that this node leaves.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.to_compare = None;
        state.wake_all();
    }

    pub(crate) fn permit(self: &Arc<Self>, peer: EndpointId, direction: Direction) -> StreamPermit {
        let mut state = self.lock();
        state.next_stream += 1;
        let number = state.next_stream;
        state.streams.insert(number, (*peer.as_bytes(), Waker::noop().clone()));
        StreamPermit { admission: self.clone(), number, direction }
    }

    /// Waits until a control request may begin.
    pub(super) async fn check(self: &Arc<Self>, peer: EndpointId) -> Result<(), StreamError> {
        let permit = self.permit(peer, Direction::Write);
        poll_fn(|cx| permit.poll(cx)).await.then_some(()).ok_or(StreamError::NotAdmitted)
    }

    /// Makes both directions of a control stream ask before each use.
    pub(super) fn guard(self: &Arc<Self>, peer: EndpointId, send: SendStream, frames: &mut Frames) -> SendStream {
        let receive = std::mem::replace(frames.get_mut(), Box::new(&[][..]));
        *frames.get_mut() = Box::new(Guarded(receive, self.permit(peer, Direction::Read)));
        Box::new(Guarded(send, self.permit(peer, Direction::Write)))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unpoisoned()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Read,
    Write,
}

/// One direction of one stream.
#[derive(Debug)]
pub(crate) struct StreamPermit {
    admission: Arc<Admission>,
    number: u64,
    direction: Direction,
}

impl StreamPermit {
    /// Whether the stream may be used now. A denial is final. Even after `true`, the task is woken when the list changes.
    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<bool> {
        if probe::ignores("admission") {
            return Poll::Ready(true);
        }
        let mut state = self.admission.lock();
        let Some((peer, waker)) = state.streams.get_mut(&self.number) else { return Poll::Ready(false) };
        waker.clone_from(cx.waker());
        let peer = *peer;
        if state.admitted.get(&peer).is_some_and(|is_current| *is_current || self.direction == Direction::Read) {
            return Poll::Ready(true);
        }
        if state.compare(peer) { Poll::Pending } else { Poll::Ready(false) }
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.admission.lock().streams.remove(&self.number);
    }
}

#[derive(Debug)]
struct Guarded<S>(S, StreamPermit);

impl AsyncRead for Guarded<RecvStream> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !ready!(self.1.poll(cx)) {
            return Poll::Ready(Err(io::ErrorKind::PermissionDenied.into()));
        }
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl Sink for Guarded<SendStream> {
    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize, WriteError>> {
        if !ready!(self.1.poll(cx)) {
            return Poll::Ready(Err(WriteError::Stopped));
        }
        self.0.poll_write(cx, bytes)
    }

    fn finish(&mut self) -> BoxFuture<'static, ()> {
        self.0.finish()
    }

    fn reset(&mut self) {
        self.0.reset();
    }
}
