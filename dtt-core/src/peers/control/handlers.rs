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
use crate::{
    base::{
        connection::Connection,
        silence::{ByteProgress, is_progress},
        time::{Instant, timeout},
    },
    peers::{
        framing::{Frames, StreamError},
        stream_auth::{Header, Proofs, StreamAuth},
        timers,
    },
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
        connection: &Connection,
        request: &[u8],
        mut frames: Frames,
    ) -> Result<ResponseBody, StreamError> {
        frames.decoder_mut().set_max_frame_length(self.policy.max_follow_up);
        let log = |error: &std::io::Error| tracing::debug!(target: "dtt::node", %error, "cannot read a follow-up");
        let frames = if self.policy.reports_progress {
            let connection = connection.clone();
            with_progress_of_connection(with_progress(frames), move || connection.counters().received_bytes).boxed()
        } else {
            frames.boxed()
        };
        let more = frames.map(move |frame| frame.inspect_err(log).ok().map(BytesMut::freeze)).boxed();
        (self.respond)(connection.remote_id(), request, more).ok_or(StreamError::Malformed)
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

/// Hundreds of streams may share a weak link, and then each of them looks silent. So for a limited time after a stream's last part, the
/// bytes that its connection has `received` count as progress too.
fn with_progress_of_connection(
    parts: impl Stream<Item = std::io::Result<BytesMut>> + Unpin,
    received: impl Fn() -> u64,
) -> impl Stream<Item = std::io::Result<BytesMut>> {
    let mut counted = ByteProgress::default();
    counted.restart(received());
    let state = (parts, received, counted, Instant::now());
    stream::unfold(state, |(mut parts, received, mut counted, last_part_at)| async move {
        loop {
            if let Ok(part) = timeout(timers::FRAME_TIMEOUT, parts.next()).await {
                return Some((part?, (parts, received, counted, Instant::now())));
            }
            if last_part_at.elapsed() < timers::MAX_SLOW_WAIT && counted.advances(received()) {
                return Some((Ok(BytesMut::new()), (parts, received, counted, last_part_at)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_busy_connection_speaks_for_a_silent_stream_for_ten_minutes() {
        for (bytes_per_second, expected) in [(100, 59), (0, 0)] {
            let began = Instant::now();
            let received = || began.elapsed().as_secs() * bytes_per_second;
            let parts = with_progress_of_connection(stream::pending(), received);
            let an_hour = crate::base::time::sleep(std::time::Duration::from_secs(3600));
            assert_eq!(parts.take_until(an_hour).count().await, expected);
        }
    }
}
