//! The serving side of replication.

use std::{collections::BTreeMap, future::poll_fn, sync::Arc, task::Poll};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;

use super::{
    control::GetPayload,
    payloads::inline,
    replica::{Responder, Step, TaskId},
    service::Delivery,
    timers,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        time::{sleep_until, timeout},
    },
    events::EVENT_OVERHEAD,
    gossip::MAX_PUSH,
    peers::{FollowUp, Handlers, ResponseBody},
    store::{Begun, Log, REQUEST_COST, Serving, Stored},
    wire::v2::{
        Detached, Envelope,
        replication::{AwaitStored, Frame, GetHave, GetVoided, Have, Update, Want, Watch},
        short_form::ShortResponse,
    },
};

impl Delivery {
    pub(crate) fn register(self: &Arc<Self>, handlers: &mut Handlers) {
        handlers.register(self, Self::watch);
        handlers.register(self, |this, peer, want, _| this.want(*peer.as_bytes(), want));
        handlers.register(self, |this, _, request, _| {
            async move { stream::iter(this.confirming(request).await.map(|have| Bytes::from(have.to_bytes()))) }
                .flatten_stream()
        });
        handlers.register(self, |this, _, request, _| {
            async move { stream::iter(this.stored(request).await.map(|have| Bytes::from(have.to_bytes()))) }
                .flatten_stream()
        });
        handlers.register(self, |this, peer, GetPayload(payload), more| {
            this.payload(*peer.as_bytes(), payload, more).flatten_stream()
        });
        handlers.register(self, |this, peer, GetVoided { author }, _| this.voided(peer, author));
    }

    fn watch(self: Arc<Self>, peer: EndpointId, watch: Watch, follow_up: FollowUp) -> ResponseBody {
        let peer = *peer.as_bytes();
        // An end without a frame, since a node of 0.1.12 takes a reset to mean that this node knows no watches.
        if !self.may_send(peer, REQUEST_COST) {
            return stream::empty().boxed();
        }

        probe::reached("watch served");
        let responder = self.update(|replica| Responder::new(replica, peer, &watch));
        let registration = Registration { delivery: self.clone(), task: responder.task };
        let feed = Feed { delivery: self, responder, follow_up };
        let updates = stream::unfold(feed, |mut feed| async move { Some((feed.next().await?, feed)) });
        let frames = updates.map(move |update| {
            // The response is dropped when its last frame has been acknowledged, and closing waits for that.
            let _held = &registration;
            Some(update.to_bytes().into())
        });
        frames.boxed()
    }

    pub(super) fn want(self: Arc<Self>, peer: PeerId, want: Want) -> ResponseBody {
        let Some(permit) = self.admit(peer) else { return stream::iter([None]).boxed() };
        let partial: Vec<Begun> = want.partial.into_iter().map(|(root, pieces)| Begun { root, pieces }).collect();
        let frames = move |message: Stored| match message.detached() {
            Some(payload) if payload.length <= want.max_payload => inline::frames(message, Detached::PIECE, &partial),
            _ => vec![message.envelope],
        };
        let (logged, cached) = self.read(peer, want.sessions.into_iter().collect(), want.max_bytes, frames);
        let mut short_form = ShortResponse::default();
        let mut shorten = move |frame| if want.reads_short_form { short_form.shorten(frame) } else { frame };
        logged
            .chain(stream::iter([Some(Bytes::new())]))
            .chain(cached)
            .map(move |frame| frame.map(&mut shorten))
            .inspect(move |_| _ = Arc::as_ptr(&permit))
            .boxed()
    }

    /// Reads messages for a peer, within its limits: those in the log or the backlog as `frames` has them, and the envelopes that only memory has.
    fn read(
        self: Arc<Self>,
        peer: PeerId,
        mut wanted: BTreeMap<SessionId, Ranges>,
        max_bytes: Option<u64>,
        frames: impl Fn(Stored) -> Vec<Bytes> + Clone + Send + 'static,
    ) -> (ResponseBody, ResponseBody) {
        let mut logged = BTreeMap::new();
        let (retained, mut cached) = {
            let mut replica = self.replica();
            for (id, numbers) in &mut wanted {
                let durable = numbers.within(&replica.store().durable(id));
                *numbers = numbers.without(&durable);
                if !durable.is_empty() {
                    logged.insert(*id, durable);
                }
            }
            let retained = replica.read_backlog(&peer, &mut wanted);
            replica.correct_offers(&peer, &wanted);
            (retained, replica.store().memory.read(&wanted))
        };
        self.credit();

        // The peer gets a large payload faster from several members at once.
        let (whole, detached): (Vec<_>, Vec<_>) =
            retained.into_iter().partition(|it| it.payload.as_ref().is_none_or(|payload| payload.len() <= MAX_PUSH));
        cached.extend(detached.into_iter().map(|it| it.envelope));
        cached.retain(|envelope| self.may_offer(envelope));

        let this = self.clone();
        let frames =
            move |message: Stored| if this.may_offer(&message.envelope) { frames(message) } else { Vec::new() };
        let charge = |this: Arc<Self>| move |frame: Bytes| this.may_send(peer, cost(&frame)).then_some(frame);
        let retained = stream::iter(whole.into_iter().flat_map(frames.clone())).map(charge(self.clone()));
        let logged = match self.log.clone() {
            Some(log) => read_log(log.reader().serve(logged), max_bytes.unwrap_or(u64::MAX), log, peer, frames),
            None => stream::empty().boxed(),
        };
        (logged.chain(retained).boxed(), stream::iter(cached).map(charge(self)).boxed())
    }

    /// This node's Have that confirms a message. A log writes the message and reads it back first.
    async fn confirming(&self, GetHave { author, session, number }: GetHave) -> Option<Have> {
        for id in [true, false].map(|signed| SessionId { author, session, signed }) {
            if let Some(log) = &self.log
                && !log.reader().holds(id, number).await
            {
                continue;
            }
            if let Some(have) = self.update(|replica| replica.confirming(&id, number)) {
                return Some(have);
            }
        }
        None
    }

    /// This keeper's Have that confirms a message, if a commit has the message before the opener turns to a watch.
    async fn stored(&self, AwaitStored { id, number }: AwaitStored) -> Option<Have> {
        let mut status = self.log.as_ref().filter(|_| self.replica().is_keeper())?.status();
        let committed = async {
            loop {
                if let Some(have) = self.update(|replica| replica.confirming(&id, number)) {
                    return Some(have);
                }
                status.changed().await.ok()?;
            }
        };
        timeout(timers::FAR_WAIT, committed).await.ok().flatten()
    }

    async fn payload(self: Arc<Self>, peer: PeerId, payload: Detached, more: FollowUp) -> BoxStream<'static, Bytes> {
        self.credit();
        let retained = (!self.payloads.has(&payload)).then(|| self.replica().retained_payload(&payload));
        if let Some(content) = retained.flatten() {
            self.payloads.load(&content);
        }
        if let Some(log) = self.log.as_ref().filter(|_| !self.payloads.has(&payload))
            && let Some((_, content)) = log.reader().payload(payload).await
            && (self.payloads.has(&payload) || log.may_send(&peer, content.len()))
        {
            self.payloads.load(&content);
        }
        let this = self.clone();
        let allows = move |bytes| this.may_send(peer, bytes);
        let this = self.clone();
        let end = stream::poll_fn(move |_| {
            this.payload_taken(&peer, &payload);
            Poll::Ready(None)
        });
        let frames = self.payloads.serve(payload, peer, more.chain(end).boxed(), allows).await;
        frames.inspect(move |frame| self.update(|replica| replica.note_download(&peer, frame.len()))).boxed()
    }

    /// A payload has been pushed to a peer, or the peer has ended its download.
    pub(super) fn payload_taken(&self, peer: &PeerId, payload: &Detached) {
        self.update(|replica| replica.payload_taken(peer, payload));
        self.acknowledged.notify_waiters();
    }
}

/// A watch counts until this is dropped.
struct Registration {
    delivery: Arc<Delivery>,
    task: TaskId,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.delivery.replica().remove_watcher(self.task);
        self.delivery.uninformed.send_if_modified(|peers| peers.remove(&self.task.peer));
    }
}

/// Moves the frames of one watch.
struct Feed {
    delivery: Arc<Delivery>,
    responder: Responder,
    follow_up: FollowUp,
}

impl Feed {
    async fn next(&mut self) -> Option<Update> {
        let Self { delivery, responder, follow_up } = self;
        // A busy watch never waits, and still has to answer the opener.
        let mut received = follow_up.next().now_or_never();
        loop {
            if let Some(frame) = received {
                let frame = frame.flatten()?;
                delivery.update(|replica| responder.take_follow_up(replica, &frame));
            }
            let until = match delivery.update(|replica| responder.next(replica)) {
                Step::Send(update) => return Some(update),
                Step::Wait(until) => delivery.clock.instant(until),
                Step::End => return None,
            };
            let news = poll_fn(|cx| if responder.has_news(cx.waker()) { Poll::Ready(()) } else { Poll::Pending });
            received = tokio::select! {
                biased;
                frame = follow_up.next() => Some(frame),
                () = news => None,
                () = sleep_until(until) => None,
            };
        }
    }
}

/// The frames of a log's messages, as far as the peer's budget goes.
fn read_log(
    serving: Serving,
    max_bytes: u64,
    log: Arc<Log>,
    peer: PeerId,
    frames: impl Fn(Stored) -> Vec<Bytes> + Send + 'static,
) -> ResponseBody {
    let batches = stream::unfold(Some((serving, max_bytes)), async |state| {
        let (serving, mut room) = state?;
        let Some((mut messages, rest)) = serving.next().await else { return Some((None, None)) };
        keep_within(&mut messages, &mut room);
        (!messages.is_empty()).then(|| (Some(messages), (room > 0).then_some((rest, room))))
    });
    let allowed = batches.map(move |messages| {
        let frames: Vec<Bytes> = messages?.into_iter().flat_map(&frames).collect();
        log.may_send(&peer, frames.iter().map(cost).sum()).then_some(frames)
    });
    allowed
        .flat_map(|frames| stream::iter(frames.map_or(vec![None], |frames| frames.into_iter().map(Some).collect())))
        .boxed()
}

/// What a frame takes from a peer's budget. That budget follows the limits on held messages, which count no proofs.
fn cost(frame: &Bytes) -> usize {
    frame.len() - Envelope::proof_length(frame)
}

/// Drops the messages after the one that uses up the `room`, which is counted as in [`Want::max_bytes`].
fn keep_within(messages: &mut Vec<Stored>, room: &mut u64) {
    messages.retain(|message| {
        let has_room = *room > 0;
        let bytes = message.envelope.len() + message.payload.as_ref().map_or(0, Bytes::len) + EVENT_OVERHEAD;
        *room = room.saturating_sub(bytes as u64);
        has_room
    });
}
