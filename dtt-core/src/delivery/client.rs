//! The calling side of replication: the tasks that watch a peer and fetch from it.

use std::{collections::BTreeMap, convert::Infallible, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;
use tokio::sync::mpsc;

use super::{
    gate::Gate,
    history,
    payloads::inline::{self, Transfer},
    replica::{Opener, TaskId, Verified, WantEnd},
    response_timer::ResponseTimer,
    service::Delivery,
    timers,
};
use crate::{
    base::{
        congestion::Congestion,
        ids::SessionId,
        probe,
        ranges::Ranges,
        silence::{is_progress, unless_silent},
        time::{Elapsed, Instant, sleep, timeout, timeout_at},
    },
    config::MAX_PAYLOAD,
    events::Subscribers,
    peers::{Control, Response, StreamError},
    stats::{Counter, Refusal},
    store::Begun,
    wire::v2::{
        Detached, Envelope,
        replication::{AwaitStored, Frame, GetHave, Have, Update, Want, Watch, WatchRequest},
        short_form::ShortResponse,
    },
};

/// Frames whose signatures are verified together.
const BATCH: usize = 64;
/// Batches that are read ahead. With one, the other cores would idle while its messages are handed to the driver.
const CONCURRENT_BATCHES: usize = 4;
/// A partial download in more ranges is not named in a request.
const MAX_PARTIAL_RANGES: usize = 32;

/// The round trips in which QUIC repairs a loss, even if the repeated packet is lost too.
const REPAIR_ROUND_TRIPS: u32 = 3;
/// A connection that carries so much is not silent. Haves and probes alone stay below it.
const BUSY_BYTES_PER_SECOND: u64 = 2000;

/// What a task hands to the driver, in order.
#[derive(Debug)]
pub(super) enum Fetched {
    Message(TaskId, Box<Verified>),
    End(TaskId, WantEnd),
}

/// One task toward one peer.
pub(super) struct Client {
    pub(super) delivery: Arc<Delivery>,
    pub(super) control: Control,
    pub(super) subscribers: Arc<Subscribers>,
    pub(super) peer: EndpointId,
    pub(super) task: TaskId,
    pub(super) fetched: mpsc::Sender<Fetched>,
    /// The bytes of the responses to its Wants.
    pub(super) received: Arc<Counter>,
}

impl Client {
    /// Follows the peer's index until the stream ends. Each item of `requests` goes to the peer as a follow-up.
    pub(super) async fn watch(self, is_neighbor: bool, requests: mpsc::UnboundedReceiver<WatchRequest>) {
        let peers = &self.control.peers;
        let ended = if is_neighbor {
            tokio::select! {
                biased;
                ended = self.follow(is_neighbor, requests) => ended,
                never = self.close_after_eviction() => match never {},
            }
        } else {
            let _in_use = peers.usage().request(self.peer);
            // If the peer has restarted, the connection may be that of its earlier process.
            peers.closing_if_gone(self.peer, Box::pin(self.follow(is_neighbor, requests))).await
        };
        tracing::debug!(target: "dtt::topic", ?ended, "a watch has ended");
        self.delivery.update(|replica| replica.watch_ended(self.task));
    }

    /// The watch of an evicted neighbor goes on. Gossip no longer reports that peer's death, so a call would wait for it much longer.
    async fn close_after_eviction(&self) -> Infallible {
        loop {
            self.control.peers.declared_gone(self.peer).await;
            if !self.delivery.replica().is_neighbor(&self.task.peer) {
                self.control.peers.close_if_gone(&self.peer);
            }
            sleep(timers::PROBE_INTERVAL).await;
        }
    }

    async fn follow(
        &self,
        is_neighbor: bool,
        mut requests: mpsc::UnboundedReceiver<WatchRequest>,
    ) -> Result<(), StreamError> {
        let Self { delivery, control, task, .. } = self;
        // The request has a digest of the whole index, which a failed dial would waste.
        control.connect_for::<Watch>(self.peer).await?;
        let mut clock =
            delivery.log.as_ref().filter(|_| control.auth.confirms_clock()).map(|log| (log, log.read_clock()));

        let (mut opener, watch) = delivery.update(|replica| Opener::new(replica, *task, is_neighbor));
        let (follow_ups, queue) = mpsc::unbounded_channel();
        let send = |frame: Vec<u8>| follow_ups.send(frame.into()).or(Err(StreamError::Stopped));
        let mut timer = ResponseTimer::new(&control.peers, self.peer, timers::RECONCILE_TIMEOUT);
        let is_replaced = || delivery.replica().is_replaced(*task);
        let mut response = control.call_unless_replaced(self.peer, watch, queue, timer.received(), is_replaced).await?;

        loop {
            let frame = tokio::select! {
                biased;
                Some(request) = requests.recv() => {
                    send(opener.request(request))?;
                    continue;
                }
                frame = next(&mut response) => frame,
                error = timer.expired(opener.awaits_response()) => Err(error),
            };
            timer.reset();

            let mut update = frame?;
            if let Some((log, reading)) = clock.take() {
                log.confirm_clock(reading);
            }

            let voided = match &mut update {
                Update::Haves(haves, ..) => delivery.screen(haves, opener.is_keeper()),
                _ => Vec::new(),
            };
            let follow_up = delivery.update(|replica| {
                let follow_up = opener.take(replica, update).or(Err(StreamError::Malformed))?;
                for (id, end) in voided {
                    replica.expect_voided(id, end);
                }
                Ok::<_, StreamError>(follow_up)
            })?;
            if let Some(frame) = follow_up {
                send(frame)?;
            }
            delivery.acknowledged.notify_waiters();

            while !delivery.replica().takes_haves(&task.peer) {
                probe::reached("link_backpressure");
                sleep(timers::TICK).await;
            }
        }
    }

    /// Asks a keeper to say when it has stored a message.
    pub(super) async fn await_stored(self, request: AwaitStored) {
        let _in_use = self.control.peers.usage().request(self.peer);
        let response = async { self.control.call(self.peer, &request, None).await?.first().await };
        let have = response.await.ok().and_then(|frame| Have::from_bytes(&frame));
        self.delivery.update(|replica| replica.query_ended(self.task, have));
    }

    pub(super) async fn send_burst(self) {
        self.control.test_link(self.peer).await;
        let own_link = self.control.peers.own_link().state();
        self.delivery.update(|replica| replica.set_own_link(own_link));
    }

    /// The watch of the peer takes the connection, and reports a failure.
    pub(super) async fn dial(self) {
        let has_restarted = timeout(timers::LINK_LINGER, self.control.peers.dial_anew(self.peer)).await;
        if has_restarted.unwrap_or(false) {
            self.delivery.update(|replica| replica.note_restart(self.task.peer));
        }
    }

    /// Fetches messages. The response may be silent for `limit`.
    pub(super) async fn want(self, sessions: BTreeMap<SessionId, Ranges>, limit: Duration) {
        let room = history::wait_for_room(&self.delivery, &self.subscribers, &sessions).await;
        let before = self.partials();
        let began = Instant::now();
        let connection = self.control.peers.connection_to(&self.peer).map(|it| it.connection.downgrade());
        let carried = || connection.as_ref().and_then(|it| it.upgrade()).map_or(0, |it| it.counters().received_bytes);
        let carried_before = carried();

        let result = self.fetch(sessions, &before, limit, room).await;
        if let Err(error) = &result {
            probe::reached("want_stalled");
            tracing::debug!(target: "dtt::topic", %error, "a fetch has failed");
        }

        let may_need_more_time = began.elapsed() >= limit && limit < timers::WANT_TIMEOUT.delay(u32::MAX);
        // The peer's other streams may have taken the whole of a slow link.
        let carried = carried().saturating_sub(carried_before);
        let was_link_busy = carried >= BUSY_BYTES_PER_SECOND * began.elapsed().as_secs().max(1);
        let end = match result {
            Ok(()) if room.is_some() => WantEnd::Limited,
            Ok(()) => WantEnd::Complete,
            Err(_) if self.partials() != before => WantEnd::Resumable,
            Err(StreamError::BrokenPayload) if may_need_more_time => WantEnd::Slow,
            Err(StreamError::Timeout(_)) if may_need_more_time && was_link_busy => WantEnd::Slow,
            Err(_) => WantEnd::Failed,
        };
        // The driver is gone only when the topic closes.
        let _ = self.fetched.send(Fetched::End(self.task, end)).await;
    }

    async fn fetch(
        &self,
        mut sessions: BTreeMap<SessionId, Ranges>,
        partials: &[Begun],
        limit: Duration,
        room: Option<usize>,
    ) -> Result<(), StreamError> {
        let max_payload = self.delivery.payloads.max() as u64;
        let is_own = self.peer == self.control.id();
        let want = Want {
            sessions: sessions.clone().into_iter().collect(),
            max_payload,
            partial: partials.iter().map(|it| (it.root, it.pieces.clone())).collect(),
            max_bytes: room.map(|bytes| bytes as u64),
            reads_short_form: !is_own,
        };

        let frames = if is_own {
            self.delivery.clone().want(self.task.peer, want).map(|frame| frame.ok_or(StreamError::Ended)).boxed()
        } else {
            let received = vec![self.delivery.received_bytes.clone(), self.received.clone()];
            let response = self.control.call_counted(self.peer, &want, None, received).await?;
            let mut short_form = ShortResponse::default();
            response.map(move |frame| short_form.restore(frame?).ok_or(StreamError::Malformed)).boxed()
        };

        self.read(frames, max_payload, partials, limit, room.is_some(), |it| {
            sessions.get_mut(&it.id).is_some_and(|numbers| numbers.remove(it.number))
        })
        .await
    }

    fn partials(&self) -> Vec<Begun> {
        let mut partials = self.delivery.payloads.partials();
        partials.retain(|partial| partial.pieces.parts() <= MAX_PARTIAL_RANGES);
        partials
    }

    /// Waits for the next frame of a response, unless the response is silent for `limit`.
    ///
    /// A lost packet holds its stream up for a round trip or more, which takes seconds behind a deep queue. So the time for that is added.
    async fn next_frame<T>(&self, limit: Duration, frame: impl Future<Output = T>) -> Result<T, Elapsed> {
        let mut frame = pin!(frame);
        loop {
            let silence = match unless_silent(limit, || self.received.get(), &mut frame).await {
                Ok(frame) => return Ok(frame),
                Err(silence) => silence,
            };

            let delays = self.control.peers.connection_to(&self.peer).and_then(|it| it.connection.delays());
            let Some(delays) = delays.filter(|it| it.congestion() == Congestion::Congested) else {
                return Err(silence);
            };
            let before = self.received.get();
            let repair_time = timers::PIECE_TIMEOUT.min(delays.latest * REPAIR_ROUND_TRIPS);
            let result = timeout(repair_time, &mut frame).await;
            if result.is_ok() || !is_progress(before, self.received.get()) {
                return result;
            }
        }
    }

    /// Passes a response through the gate. Until an empty frame, payloads of up to `max_inline` bytes follow their envelopes. A refused
    /// entry is skipped, and only an expected one renews the time `limit`. If the response `is_history`, it is
    /// dropped when the subscribers have no room left: each Want has a limit, but several peers may be sending.
    async fn read(
        &self,
        frames: BoxStream<'static, Result<Bytes, StreamError>>,
        mut max_inline: u64,
        partials: &[Begun],
        limit: Duration,
        is_history: bool,
        mut is_expected: impl FnMut(&Verified) -> bool,
    ) -> Result<(), StreamError> {
        let Delivery { gate, payloads, .. } = &*self.delivery;
        let mut frames = verified(gate.clone(), frames);
        // Set after a refused entry. A peer must not keep a request open with entries that nobody has asked for.
        let mut deadline: Option<Instant> = None;
        loop {
            let next = match deadline {
                Some(deadline) => timeout_at(deadline, frames.next()).await?,
                None => self.next_frame(limit, frames.next()).await?,
            };
            let Some((frame, verdict)) = next.transpose()? else { break };
            deadline.get_or_insert_with(|| Instant::now() + limit);

            if frame.is_empty() {
                // The one frame that separates the two parts of a response is expected too.
                if std::mem::take(&mut max_inline) > 0 {
                    deadline = None;
                }
                continue;
            }

            let inline =
                Envelope::of_log(&frame).filter(|it| it.head.detached).and_then(|it| Detached::from_bytes(&it.payload));
            let opened = verdict.and_then(|()| gate.open(self.peer, frame, None)).inspect_err(|refusal| {
                probe::reached("want_refused");
                gate.counters.message_refused(*refusal);
            });
            let mut message = opened.ok().filter(&mut is_expected);

            if let Some(payload) = inline.filter(|payload| payload.length <= max_inline.min(MAX_PAYLOAD)) {
                let pieces = stream::unfold(&mut frames, |frames| async move {
                    Some((self.next_frame(limit, frames.next()).await.unwrap_or_default()?.ok()?.0, frames))
                });
                let mut pieces = pieces.take(payload.pieces() as usize).boxed();
                let accepted = if message.is_some() { payloads.max() } else { 0 };
                match inline::read(payloads, &mut pieces, &payload, partials, accepted).await {
                    Transfer::Whole(content) => message = message.map(|it| it.complete(content)),
                    Transfer::TooLarge => {}
                    Transfer::Part | Transfer::Wrong => {
                        return Err(StreamError::BrokenPayload);
                    }
                }
            }

            if let Some(message) = message {
                self.fetched.send(Fetched::Message(self.task, message.into())).await.or(Err(StreamError::Stopped))?;
                if is_history && history::room(&self.delivery, &self.subscribers) == Some(0) {
                    break;
                }
                deadline = None;
            }
        }
        Ok(())
    }
}

/// Whether a member confirms a message.
pub(crate) async fn confirms(
    delivery: &Delivery,
    control: &Control,
    peer: EndpointId,
    message: GetHave,
) -> Result<bool, StreamError> {
    let GetHave { author, session, number } = message;
    match control.call(peer, &message, None).await?.first().await {
        Err(StreamError::Ended) => Ok(false),
        frame => {
            let have = Have::from_bytes(&frame?).ok_or(StreamError::Malformed)?;
            Ok((have.id.author, have.id.session) == (author, session)
                && have.confirmed.contains(number)
                && !delivery.replica().conflicts_with(*peer.as_bytes(), &have))
        }
    }
}

async fn next(response: &mut Response) -> Result<Update, StreamError> {
    Update::from_bytes(&response.next().await.ok_or(StreamError::Ended)??).ok_or(StreamError::Malformed)
}

/// A frame, and the gate's verdict on it as an envelope.
type Checked = (Bytes, Result<(), Refusal>);

fn verified(
    gate: Arc<Gate>,
    frames: BoxStream<'static, Result<Bytes, StreamError>>,
) -> BoxStream<'static, Result<Checked, StreamError>> {
    let verify = move |batch: Vec<Result<Bytes, StreamError>>| {
        let gate = gate.clone();
        async move {
            let frames: Vec<Bytes> = batch.iter().map(|frame| frame.as_ref().cloned().unwrap_or_default()).collect();
            let verdicts = gate.verify_all(&frames).await;
            stream::iter(batch.into_iter().zip(verdicts).map(|(frame, verdict)| Ok((frame?, verdict))))
        }
    };
    frames.ready_chunks(BATCH).map(verify).buffered(CONCURRENT_BATCHES).flatten().boxed()
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;

    use super::*;
    use crate::{
        config::TopicConfig,
        stats::{Counter, TopicCounters},
        wire::{TopicId, v2::Head},
    };

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_response_is_verified_four_batches_ahead_and_keeps_its_order() {
        let topic = TopicId::new("topic");
        let key = SigningKey::from_bytes(&[1; 32]);
        let gate = Arc::new(Gate::new(topic, &TopicConfig::default(), TopicCounters::new().into()));

        let mut expected = Vec::new();
        for number in 0..6 * BATCH as u64 {
            let is_valid = !number.is_multiple_of(7);
            let signed_for = if is_valid { topic } else { TopicId::new("other") };
            let message = (Head { number, ..Head::default() }, Bytes::from("content"));
            expected.push((Envelope::sign_all(&signed_for, &key, &[message]).remove(0), is_valid));
        }

        let read = Arc::new(Counter::default());
        let counter = read.clone();
        let frames = stream::iter(expected.clone()).map(|(frame, _)| Ok(frame)).inspect(move |_| counter.add(1));
        let mut response = verified(gate, frames.chain(stream::iter([Err(StreamError::Ended)])).boxed());

        for (index, entry) in expected.into_iter().enumerate() {
            let (frame, verdict) = response.next().await.unwrap().unwrap();
            assert_eq!((frame, verdict.is_ok()), entry);

            let batches = (index / BATCH + 4).min(6);
            assert_eq!(read.get(), (batches * BATCH) as u64, "at frame {index}");
        }
        assert!(matches!(response.next().await, Some(Err(StreamError::Ended))));
    }
}
