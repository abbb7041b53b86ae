//! The handlers of one topic's control requests.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
};

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt, stream};
use iroh::EndpointId;

use super::{
    newest::NewestRequests,
    request::{ControlRequest, FollowUp, Policy, ResponseBody},
};
use crate::base::silence::is_progress;
use crate::peers::{
    framing::{Frames, StreamError},
    stream_auth::{Header, Proofs, StreamAuth},
};

type Respond = Box<dyn Fn(EndpointId, &[u8], FollowUp) -> Option<ResponseBody> + Send + Sync>;

/// Responds to one kind of request.
pub(super) struct Handler {
    pub(super) kind: u8,
    pub(super) policy: Policy,
    respond: Respond,
}

impl Handler {
    pub(super) fn run(
        &self,
        peer: EndpointId,
        request: &[u8],
        mut frames: Frames,
    ) -> Result<ResponseBody, StreamError> {
        frames.decoder_mut().set_max_frame_length(self.policy.max_follow_up);
        let log = |error: &std::io::Error| tracing::debug!(target: "dtt::node", %error, "cannot read a follow-up");
        let frames = if self.policy.reports_progress { with_progress(frames).boxed() } else { frames.boxed() };
        let more = frames.map(move |frame| frame.inspect_err(log).ok().map(BytesMut::freeze)).boxed();
        (self.respond)(peer, request, more).ok_or(StreamError::Malformed)
    }
}

/// See [`Policy::reports_progress`].
fn with_progress(mut frames: Frames) -> impl Stream<Item = std::io::Result<BytesMut>> {
    let mut reported = 0;
    stream::poll_fn(move |cx| {
        loop {
            let polled = frames.poll_next_unpin(cx);
            let buffered = frames.read_buffer().len() as u64;
            match polled {
                Poll::Ready(Some(Ok(frame))) if frame.is_empty() => {}
                Poll::Pending if !is_progress(reported, buffered) => return Poll::Pending,
                polled => {
                    reported = buffered;
                    return if polled.is_pending() { Poll::Ready(Some(Ok(BytesMut::new()))) } else { polled };
                }
            }
        }
    })
}

/// Filled by a topic's features before it is joined.
#[derive(Default)]
pub(crate) struct Handlers {
    by_kind: BTreeMap<u8, Handler>,
    is_closed: AtomicBool,
}

impl fmt::Debug for Handlers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_kind.keys()).finish()
    }
}

impl Handlers {
    /// Has `handler` respond to requests of one kind. Its items are frames, or optional frames as in [`ResponseBody`].
    pub(crate) fn register<T, R, S>(&mut self, feature: &Arc<T>, handler: fn(Arc<T>, EndpointId, R, FollowUp) -> S)
    where
        T: Send + Sync + 'static,
        R: ControlRequest,
        S: Stream<Item: Into<Option<Bytes>>> + Send + 'static,
    {
        let feature = feature.clone();
        let newest = NewestRequests::default();
        let respond: Respond = Box::new(move |peer, request, more| {
            let mut request = R::decode(request)?;
            let serial = request.serial().and_then(|serial| *serial);
            let run = || handler(feature.clone(), peer, request, more).map(Into::into).boxed();
            Some(match serial {
                Some(serial) => newest.run_unless_late(peer, serial, run),
                None => run(),
            })
        });
        let earlier = self.by_kind.insert(R::KIND, Handler { kind: R::KIND, policy: R::POLICY, respond });
        debug_assert!(earlier.is_none(), "two features use the kind {}", R::KIND);
    }

    /// Refuses further requests. The gossip layer forgets a closed topic only a moment later.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    pub(super) fn find(&self, request: &[u8]) -> Result<&Handler, StreamError> {
        if self.is_closed.load(Ordering::SeqCst) {
            return Err(StreamError::Refused("the topic is closed"));
        }
        request.first().and_then(|kind| self.by_kind.get(kind)).ok_or(StreamError::Refused("unknown kind"))
    }
}

/// What the node needs to serve the members of a version 2 topic. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct V2Topic {
    pub(crate) auth: StreamAuth,
    pub(crate) handlers: Arc<Handlers>,
}

/// Finds the open topic whose membership a stream's header proves.
pub(crate) type FindTopic = Arc<dyn Fn(&Header, &Proofs) -> Option<V2Topic> + Send + Sync>;
