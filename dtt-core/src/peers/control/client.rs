//! The calling side of control requests.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use futures_util::{
    FutureExt, Stream, StreamExt, TryStreamExt,
    future::{self, BoxFuture},
    stream::{self, BoxStream, Fuse},
};
use iroh::EndpointId;
use tokio::sync::mpsc;

use super::{
    request::{ControlRequest, Policy},
    stream::open_stream,
};
use crate::{
    base::{
        connection::{Connection, SendStream},
        overload::timeout_in_steps,
        probe, random,
        silence::is_progress,
        sync::Unpoisoned,
        time::{Instant, sleep, timeout_at},
    },
    peers::{
        established::Established,
        framing::{Frames, StreamError, poll_frame, put_frame, write_batch},
        manager::Peers,
        nat_traversal::tunneling,
        stream_auth::StreamAuth,
        timers,
        usage::OpenStream,
    },
    stats::Counter,
    wire::v2::replication::Serial,
};

/// Frames that the caller sends after its request, while it reads the response.
pub(crate) type FollowUpQueue = mpsc::UnboundedReceiver<Bytes>;

/// Sends the control requests of one topic. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Control {
    pub(crate) peers: Peers,
    pub(crate) auth: StreamAuth,
    pub(crate) max_message_size: usize,
    /// The serial number of the last request that may be replaced. The lock is held while such a request opens its stream.
    opening: Arc<Mutex<Serial>>,
}

/// The frames of a response. An error is the last item.
pub(crate) struct Response(BoxStream<'static, Result<Bytes, StreamError>>);

impl Control {
    pub(crate) fn new(peers: Peers, auth: StreamAuth, max_message_size: usize) -> Self {
        let serial = Serial { run: random::any(), number: 0 };
        Self { peers, auth, max_message_size, opening: Arc::new(serial.into()) }
    }

    /// This node's id.
    pub(crate) fn id(&self) -> EndpointId {
        self.peers.endpoint().id()
    }

    /// Sends a request to a member. Every failure, also within the response, is logged here at debug level.
    pub(crate) async fn call<R: ControlRequest>(
        &self,
        peer: EndpointId,
        request: &R,
        follow_up: Option<FollowUpQueue>,
    ) -> Result<Response, StreamError> {
        self.call_counted(peer, request, follow_up, Vec::new()).await
    }

    /// Like [`Control::call`], for a kind with [`Policy::replaces_earlier`]. A request never opens its stream after its replacement.
    ///
    /// Canceling the earlier task does not ensure that: it may be running on another thread, or go on for its last frames.
    pub(crate) async fn call_unless_replaced<R: ControlRequest>(
        &self,
        peer: EndpointId,
        mut request: R,
        follow_up: FollowUpQueue,
        received: Arc<Counter>,
        is_replaced: impl Fn() -> bool,
    ) -> Result<Response, StreamError> {
        if let Some(serial) = request.serial() {
            let mut last = self.opening.lock().unpoisoned();
            last.number += 1;
            *serial = Some(*last);
        }
        let mut call = Box::pin(self.call_counted(peer, &request, Some(follow_up), vec![received]));

        future::poll_fn(|cx| {
            let _opening = self.opening.lock().unpoisoned();
            if is_replaced() {
                return Poll::Ready(Err(StreamError::Refused("a later request has replaced it")));
            }
            call.as_mut().poll(cx)
        })
        .await
    }

    /// Like [`Control::call`], and adds the response's bytes to each counter of `received` as they arrive.
    pub(crate) async fn call_counted<R: ControlRequest>(
        &self,
        peer: EndpointId,
        request: &R,
        follow_up: Option<FollowUpQueue>,
        received: Vec<Arc<Counter>>,
    ) -> Result<Response, StreamError> {
        let log = move |error: &StreamError| R::log_failure(peer, error);
        let established = self.connect_for::<R>(peer).await?;
        let (send, frames) = self.open(&established.connection, request).await.inspect_err(log)?;

        let follow_ups = match follow_up {
            Some(queue) => FollowUpWriter { peer, send, queue, limit: R::POLICY.frame_timeout }.into_stream(),
            None => stream::empty().boxed(),
        };
        // Without an open request, a dead peer's connection would be closed. This call would then dial, and the peer could still answer.
        let dial_ends_at = Instant::now() + self.dial_timeout();
        let exchange = Exchange {
            peers: self.peers.clone(),
            peer,
            policy: R::POLICY,
            frames,
            follow_ups: follow_ups.fuse(),
            count: 0,
            received,
            dead_but_for_requests: self.peers.clone().dead_but_for_requests(peer, dial_ends_at).boxed(),
            _open_stream: self.peers.usage().stream(&established.connection),
        };
        Ok(Response(stream::try_unfold(exchange, Exchange::next).inspect_err(log).boxed()))
    }

    /// Waits for the connection that [`Control::call`] will use, for a request that is costly to make.
    pub(crate) async fn connect_for<R: ControlRequest>(&self, peer: EndpointId) -> Result<Established, StreamError> {
        self.connect(peer, R::POLICY).await.inspect_err(|error| R::log_failure(peer, error))
    }

    /// Sends a request on a given connection, for a caller that handles both directions of the stream itself.
    pub(crate) async fn open<R: ControlRequest>(
        &self,
        connection: &Connection,
        request: &R,
    ) -> Result<(SendStream, Frames), StreamError> {
        let request = request.encode().ok_or(StreamError::Refused("the request is too large"))?;
        let max_frame = R::POLICY.max_frame.unwrap_or(self.max_message_size);
        open_stream(&self.peers, connection, &self.auth, &request, R::POLICY.open_timeout, max_frame).await
    }

    fn dial_timeout(&self) -> Duration {
        self.peers.own_link().patience(timers::CONTROL_DIAL_TIMEOUT)
    }

    async fn connect(&self, peer: EndpointId, policy: Policy) -> Result<Established, StreamError> {
        let established = match self.peers.connection_to(&peer) {
            None if policy.dials => {
                self.peers.turn(peer).await;
                timeout_in_steps(self.dial_timeout(), tunneling::connect_or_tunnel(&self.peers, peer, &self.auth))
                    .await?
            }
            established => established,
        };
        established.ok_or(StreamError::NotConnected)
    }
}

impl Response {
    /// The frame of a response that has one.
    pub(crate) async fn first(mut self) -> Result<Bytes, StreamError> {
        self.0.next().await.unwrap_or(Err(StreamError::Ended))
    }

    /// The frames, for a caller that treats a failure like the end.
    pub(crate) fn frames(self) -> BoxStream<'static, Bytes> {
        self.0.filter_map(|frame| future::ready(frame.ok())).boxed()
    }

    /// The same, but `None` if the connection ends before the first frame. The peer has then not answered, not even with an empty response.
    pub(crate) async fn frames_unless_lost(mut self) -> Option<BoxStream<'static, Bytes>> {
        match self.0.next().await {
            Some(Ok(first)) => Some(stream::iter([first]).chain(self.frames()).boxed()),
            Some(Err(StreamError::Read(error))) if error.kind() == io::ErrorKind::NotConnected => None,
            Some(Err(_)) | None => Some(stream::empty().boxed()),
        }
    }
}

impl Stream for Response {
    type Item = Result<Bytes, StreamError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

/// A request whose response is being read.
struct Exchange {
    peers: Peers,
    peer: EndpointId,
    policy: Policy,
    frames: Frames,
    /// Has an item for each batch that was written. The response is read while a write waits.
    follow_ups: Fuse<BoxStream<'static, ()>>,
    count: usize,
    received: Vec<Arc<Counter>>,
    /// A control request can be repeated with another peer. So it fails as if the connection had ended, although that stays open.
    dead_but_for_requests: BoxFuture<'static, ()>,
    _open_stream: OpenStream,
}

impl Exchange {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, StreamError> {
        let mut deadline = Instant::now() + self.policy.frame_timeout;
        let mut buffered = self.frames.read_buffer().len();
        let frame = loop {
            let count = |bytes| {
                for counter in &self.received {
                    counter.add(bytes);
                }
            };
            let next = future::poll_fn(|cx| match poll_frame(&mut self.frames, count, cx) {
                Poll::Pending => {
                    self.dead_but_for_requests.poll_unpin(cx).map(|()| Some(Err(io::ErrorKind::NotConnected.into())))
                }
                frame => frame,
            });
            tokio::select! {
                frame = timeout_at(deadline, next) => {
                    let before = std::mem::replace(&mut buffered, self.frames.read_buffer().len());
                    if frame.is_ok() || !is_progress(before as u64, buffered as u64) {
                        break frame?.transpose()?;
                    }
                    deadline = Instant::now() + self.policy.frame_timeout;
                }
                Some(()) = self.follow_ups.next() => deadline = Instant::now() + self.policy.frame_timeout,
                () = sleep(timers::RESPONSE_PROBE_AFTER), if self.policy.probes => self.peers.probe(&self.peer, timers::RESPONSE_PROBE_AFTER),
            }
        };
        self.count = self.count.saturating_add(1);
        let limit = self.policy.max_frames.map(|frames| probe::limit("response_frames", frames));
        if frame.is_some() && limit.is_some_and(|limit| self.count >= limit) {
            return Err(StreamError::Refused("the response has too many frames"));
        }
        Ok(frame.map(|frame| (frame.freeze(), self)))
    }
}

/// Writes the frames that follow a request. Dropping it finishes the stream.
struct FollowUpWriter {
    peer: EndpointId,
    send: SendStream,
    queue: FollowUpQueue,
    /// How long each write may take.
    limit: Duration,
}

impl FollowUpWriter {
    fn into_stream(self) -> BoxStream<'static, ()> {
        stream::unfold(self, Self::write_next).boxed()
    }

    /// Waits for a frame, and writes all that are queued. `None` when the queue has ended, or the write has failed.
    async fn write_next(mut self) -> Option<((), Self)> {
        let mut bytes = BytesMut::new();
        put_frame(&mut bytes, &self.queue.recv().await?);
        while let Ok(frame) = self.queue.try_recv() {
            put_frame(&mut bytes, &frame);
        }
        if let Err(error) = write_batch(&mut self.send, &bytes, self.limit).await {
            // The response may be complete without it.
            tracing::debug!(target: "dtt::topic", peer = %self.peer.fmt_short(), %error, "a follow-up was not sent");
            return None;
        }
        Some(((), self))
    }
}
