//! The calling side of control requests.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::{Bytes, BytesMut};
use futures_util::{
    Stream, StreamExt, TryStreamExt,
    future::{self, OptionFuture},
    stream::{self, BoxStream},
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
        time::{Instant, sleep, timeout_at},
    },
    peers::{
        framing::{Frames, StreamError, put_frame, write_batch},
        manager::Peers,
        nat_traversal::tunneling,
        stream_auth::StreamAuth,
        timers,
        usage::OpenStream,
    },
};

/// The most frames of a response.
const MAX_FRAMES: usize = 1 << 17;

/// Frames that the caller sends after its request, while it reads the response.
pub(crate) type FollowUpQueue = mpsc::UnboundedReceiver<Bytes>;

/// Sends the control requests of one topic. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Control {
    pub(crate) peers: Peers,
    pub(crate) auth: StreamAuth,
    pub(crate) max_message_size: usize,
}

/// The frames of a response. An error is the last item.
pub(crate) struct Response(BoxStream<'static, Result<Bytes, StreamError>>);

impl Control {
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
        let log = move |error: &StreamError| R::log_failure(peer, error);
        let connection = self.connect_for::<R>(peer).await?;
        let (send, frames) = self.open(&connection, request).await.inspect_err(log)?;
        let follow_up = follow_up.map(|queue| (send, queue));
        let exchange = Exchange {
            peers: self.peers.clone(),
            peer,
            policy: R::POLICY,
            frames,
            follow_up,
            count: 0,
            _open_stream: self.peers.usage().stream(&connection),
        };
        Ok(Response(stream::try_unfold(exchange, Exchange::next).inspect_err(log).boxed()))
    }

    /// Waits for the connection that [`Control::call`] will use, for a request that is costly to make.
    pub(crate) async fn connect_for<R: ControlRequest>(&self, peer: EndpointId) -> Result<Connection, StreamError> {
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

    async fn connect(&self, peer: EndpointId, policy: Policy) -> Result<Connection, StreamError> {
        let established = match self.peers.connection_to(&peer) {
            None if policy.dials => {
                timeout_in_steps(
                    timers::CONTROL_DIAL_TIMEOUT,
                    tunneling::connect_or_tunnel(&self.peers, peer, &self.auth),
                )
                .await?
            }
            established => established,
        };
        Ok(established.ok_or(StreamError::NotConnected)?.connection)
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
    /// Dropping it finishes the stream.
    follow_up: Option<(SendStream, FollowUpQueue)>,
    count: usize,
    _open_stream: OpenStream,
}

impl Exchange {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, StreamError> {
        let mut deadline = Instant::now() + self.policy.frame_timeout;
        let frame = loop {
            tokio::select! {
                frame = timeout_at(deadline, self.frames.next()) => break frame?.transpose()?,
                Some(frame) = OptionFuture::from(self.follow_up.as_mut().map(|(_, queue)| queue.recv())) => {
                    deadline = Instant::now() + self.policy.frame_timeout;
                    self.send(frame).await;
                }
                () = sleep(timers::RESPONSE_PROBE_AFTER), if self.policy.probes => self.peers.probe(&self.peer, timers::RESPONSE_PROBE_AFTER),
            }
        };
        self.count += 1;
        if frame.is_some() && self.count >= MAX_FRAMES {
            return Err(StreamError::Refused("the response has too many frames"));
        }
        Ok(frame.map(|frame| (frame.freeze(), self)))
    }

    async fn send(&mut self, frame: Option<Bytes>) {
        let Some((frame, (mut send, mut queue))) = frame.zip(self.follow_up.take()) else { return };
        let mut bytes = BytesMut::new();
        put_frame(&mut bytes, &frame);
        while let Ok(frame) = queue.try_recv() {
            put_frame(&mut bytes, &frame);
        }
        // The response may be complete without it.
        match write_batch(&mut send, &bytes, timers::FRAME_TIMEOUT).await {
            Ok(()) => self.follow_up = Some((send, queue)),
            Err(error) => {
                tracing::debug!(target: "dtt::topic", peer = %self.peer.fmt_short(), %error, "a follow-up was not sent")
            }
        }
    }
}
