//! What a feature declares about each of its control requests.

use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use iroh::EndpointId;

use crate::{
    peers::{framing::StreamError, timers},
    wire::v2::replication::{Frame, Serial},
};

/// The largest frame of bulk data. The hashes of all pieces of a payload fit into one.
pub(crate) const MAX_FRAME: usize = 1 << 18;
/// The largest encoded request.
pub(super) const MAX_REQUEST: usize = 16 * 1024;

/// The frames that a client sends after its request. `None` if the stream fails. Their end says that it needs no more.
pub(crate) type FollowUp = BoxStream<'static, Option<Bytes>>;

/// The frames that a handler responds with. `None` resets the stream.
pub(crate) type ResponseBody = BoxStream<'static, Option<Bytes>>;

/// A request of one member to another. `spec/wire-v2.md` lists them.
pub(crate) trait ControlRequest: Sized + 'static {
    /// The first byte of its encoding.
    const KIND: u8;
    /// For logging.
    const NAME: &str;
    const POLICY: Policy = Policy::DEFAULT;

    /// `None` if it is too large.
    fn encode(&self) -> Option<Vec<u8>>;

    /// `None` if it is malformed.
    fn decode(bytes: &[u8]) -> Option<Self>;

    /// The field for the serial number, if this kind has [`Policy::replaces_earlier`].
    fn serial(&mut self) -> Option<&mut Option<Serial>> {
        None
    }

    /// Logs why a request of this kind to `peer` failed.
    fn log_failure(peer: EndpointId, error: &StreamError) {
        tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), request = Self::NAME, %error, "a control request failed");
    }
}

/// A [`ControlRequest`] whose encoding is its kind and then one frame.
pub(crate) trait FrameRequest: Frame + 'static {
    const KIND: u8;
    const NAME: &str;
    const POLICY: Policy;

    /// See [`ControlRequest::serial`].
    fn serial(&mut self) -> Option<&mut Option<Serial>> {
        None
    }
}

impl<R: FrameRequest> ControlRequest for R {
    const KIND: u8 = <R as FrameRequest>::KIND;
    const NAME: &str = <R as FrameRequest>::NAME;
    const POLICY: Policy = <R as FrameRequest>::POLICY;

    fn encode(&self) -> Option<Vec<u8>> {
        Some([vec![<R as FrameRequest>::KIND], self.to_bytes()].concat())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_bytes(bytes.get(1..)?)
    }

    fn serial(&mut self) -> Option<&mut Option<Serial>> {
        FrameRequest::serial(self)
    }
}

/// The limits of one kind of request, on both sides.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    /// The largest frame of the response. `None` stands for the size of a gossip message.
    pub(crate) max_frame: Option<usize>,
    /// A response has fewer frames than this, if it has a limit.
    pub(crate) max_frames: Option<usize>,
    /// The largest frame that follows the request.
    pub(crate) max_follow_up: usize,
    /// How long the client waits for the peer to allow another stream.
    pub(crate) open_timeout: Duration,
    /// How long the response may be silent, and how long each frame that follows the request may take.
    pub(crate) frame_timeout: Duration,
    /// Whether the handler gets an empty follow-up each time that a part of a long frame has come, or other bytes of its connection. It then
    /// gets no other empty ones.
    pub(crate) reports_progress: bool,
    /// Whether a peer is dialed for it.
    pub(crate) dials: bool,
    /// Whether the failure detector probes a peer that pauses in its response.
    pub(crate) probes: bool,
    /// Whether it counts as a use of the connection, which is closed otherwise unless the peer is a neighbor.
    pub(crate) keeps_connection: bool,
    /// If so, a response that fails is cut short and not reset, since a reset says that no handler has run.
    pub(crate) has_side_effects: bool,
    /// Whether the response goes on with what happens later. It then ends when its proof expires or its connection is
    /// replaced, and the client subscribes again.
    pub(crate) is_subscription: bool,
    /// Whether its handler ends the peer's other request of this kind. Then the one that the peer has opened last must win.
    pub(crate) replaces_earlier: bool,
}

impl Policy {
    pub(crate) const DEFAULT: Self = Self {
        max_frame: Some(MAX_REQUEST),
        max_frames: Some(1 << 17),
        max_follow_up: MAX_REQUEST,
        open_timeout: timers::FRAME_TIMEOUT,
        frame_timeout: timers::FRAME_TIMEOUT,
        reports_progress: false,
        dials: true,
        probes: false,
        keeps_connection: false,
        has_side_effects: false,
        is_subscription: false,
        replaces_earlier: false,
    };
    pub(crate) const BULK: Self =
        Self { max_frame: Some(MAX_FRAME), frame_timeout: timers::BULK_FRAME_TIMEOUT, ..Self::DEFAULT };
}
