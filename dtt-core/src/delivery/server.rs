//! The serving side of replication.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;
use tokio::sync::Notify;

use super::{
    client::{Client, Fallback},
    control::GetPayload,
    payloads::inline,
    replica::{Reconciler, TaskId, Urgency, Wakeup},
    service::Delivery,
    timers,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        time::{Instant, sleep_until, timeout, timeout_at},
    },
    peers::{FollowUp, Handlers, ResponseBody},
    store::{Begun, Log, REQUEST_COST, Serving, Stored},
    wire::v2::{
        Detached, Envelope,
        replication::{Frame, GetHave, GetVoided, Have, Update, Want, Watch},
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
        handlers.register(self, |this, peer, GetPayload(payload), more| {
            this.payload(*peer.as_bytes(), payload, more).flatten_stream()
        });
        handlers.register(self, |this, peer, GetVoided { author }, _| this.voided(peer, author));
        Client::register_legacy(self, handlers);
    }

    fn watch(self: Arc<Self>, peer: EndpointId, watch: Watch, follow_up: FollowUp) -> ResponseBody {
        let peer = *peer.as_bytes();
        // An end without a frame, since a reset would say that this release does not know the request.
        if !self.may_send(peer, REQUEST_COST) {
            return stream::empty().boxed();
        }
        let wakeups = Arc::new(Wakeups::default());
        let (task, hello, reconciler) = self.update(|replica| replica.add_watcher(peer, &watch, wakeups.clone()));
        let watcher = Arc::new(Registration { delivery: self, task, wakeups });
        let feed = Feed {
            watcher: watcher.clone(),
            follow_up,
            stage: Stage::Reconciling(reconciler, false),
            ends: Instant::now() + timers::WATCH_LIFETIME,
            next_batch: Instant::now(),
        };
        let updates = stream::unfold(feed, |mut feed| async move { Some((feed.next().await?, feed)) });
        // The stream is dropped when its last frame has been acknowledged.
        stream::iter([Update::Hello(hello)])
            .chain(updates)
            .inspect(move |_| _ = Arc::as_ptr(&watcher))
            .map(|update| Some(update.to_bytes().into()))
            .boxed()
    }

    pub(super) fn want(self: Arc<Self>, peer: PeerId, want: Want) -> ResponseBody {
        let Some(permit) = self.admit(peer) else { return stream::iter([None]).boxed() };
        let partial: Vec<Begun> = want.partial.into_iter().map(|(root, pieces)| Begun { root, pieces }).collect();
        let frames = move |message: Stored| match message.detached() {
            Some(payload) if payload.length <= want.max_payload => inline::frames(message, Detached::PIECE, &partial),
            _ => vec![message.envelope],
        };
        let (logged, cached) = self.read(peer, want.sessions.into_iter().collect(), frames);
        logged
            .chain(stream::iter([Some(Bytes::new())]))
            .chain(cached)
            .inspect(move |_| _ = Arc::as_ptr(&permit))
            .boxed()
    }

    /// Reads messages for a peer, within its limits: those in the log or the backlog as `frames` has them, and the envelopes that only memory has.
    pub(crate) fn read(
        self: Arc<Self>,
        peer: PeerId,
        mut wanted: BTreeMap<SessionId, Ranges>,
        frames: impl Fn(Stored) -> Vec<Bytes> + Clone + Send + 'static,
    ) -> (ResponseBody, ResponseBody) {
        let mut logged = BTreeMap::new();
        let (retained, total, mut cached) = {
            let mut replica = self.replica();
            for (id, numbers) in &mut wanted {
                let durable = numbers.within(&replica.store().durable(id));
                *numbers = numbers.without(&durable);
                logged.extend((!durable.is_empty()).then_some((*id, durable)));
            }
            let (retained, total) = replica.read_backlog(&peer, &mut wanted);
            replica.correct_offers(&peer, &wanted);
            (retained, total, replica.store().memory.read(&wanted))
        };
        self.credit(total);
        let (whole, detached): (Vec<_>, Vec<_>) =
            retained.into_iter().partition(|it| it.payload.is_some() || !Envelope::claims_detached(&it.envelope));
        cached.extend(detached.into_iter().map(|it| it.envelope));
        cached.retain(|envelope| self.may_offer(envelope));
        let this = self.clone();
        let frames =
            move |message: Stored| if this.may_offer(&message.envelope) { frames(message) } else { Vec::new() };
        let charge = |this: Arc<Self>| move |frame: Bytes| this.may_send(peer, frame.len()).then_some(frame);
        let retained = stream::iter(whole.into_iter().flat_map(frames.clone())).map(charge(self.clone()));
        let logged = match self.log.clone() {
            Some(log) => read_log(log.reader().serve(logged), log, peer, frames),
            None => stream::empty().boxed(),
        };
        (logged.chain(retained).boxed(), stream::iter(cached).map(charge(self)).boxed())
    }

    /// This node's Have that confirms a message. A log writes the message and reads it back first.
    pub(crate) async fn confirming(&self, GetHave { author, session, number }: GetHave) -> Option<Have> {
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

    async fn payload(self: Arc<Self>, peer: PeerId, payload: Detached, more: FollowUp) -> BoxStream<'static, Bytes> {
        let retained = (!self.payloads.has(&payload)).then(|| self.replica().retained_payload(&payload));
        retained.flatten().into_iter().for_each(|(author, content)| self.payloads.load(author, &content));
        if let Some(log) = self.log.as_ref().filter(|_| !self.payloads.has(&payload))
            && let Some((author, content)) = log.reader().payload(payload).await
            && log.may_send(&peer, content.len())
        {
            self.payloads.load(author, &content);
        }
        let pays = self.clone();
        let allows = move |bytes| pays.may_send(peer, bytes);
        self.payloads.serve(payload, peer, more, allows).await
    }
}

/// Wakes the task that serves a watch.
#[derive(Debug, Default)]
struct Wakeups {
    changed: Notify,
    /// Ends the wait for further changes.
    urgent: Notify,
}

impl Wakeup for Wakeups {
    fn wake(&self, urgency: Urgency) {
        self.changed.notify_one();
        if urgency == Urgency::Immediate {
            self.urgent.notify_one();
        }
    }
}

/// A watch counts until this is dropped.
struct Registration {
    delivery: Arc<Delivery>,
    task: TaskId,
    wakeups: Arc<Wakeups>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.delivery.replica().remove_watcher(self.task);
        self.delivery.uninformed.send_if_modified(|peers| peers.remove(&self.task.peer));
    }
}

enum Stage {
    /// With whether digests await the opener's verdict.
    Reconciling(Reconciler, bool),
    SendingDifference,
    SendingSynced,
    /// With whether a frame is ready.
    Following(bool),
}

/// The frames of one watch.
struct Feed {
    watcher: Arc<Registration>,
    follow_up: FollowUp,
    stage: Stage,
    ends: Instant,
    next_batch: Instant,
}

impl Feed {
    async fn next(&mut self) -> Option<Update> {
        let Registration { delivery, task, wakeups } = &*self.watcher;
        let next_update = || delivery.update(|replica| replica.next_update(*task)).unzip();
        loop {
            let update;
            (update, self.stage) = match std::mem::replace(&mut self.stage, Stage::SendingSynced) {
                Stage::Reconciling(mut reconciler, is_asked) => {
                    if is_asked {
                        reconciler.narrow(
                            &timeout(timers::RECONCILE_TIMEOUT, self.follow_up.next()).await.unwrap_or_default()??,
                        );
                    }
                    let digests = reconciler.digests();
                    if digests.is_empty() {
                        delivery.replica().reconciled(*task, reconciler);
                        (None, Stage::SendingDifference)
                    } else {
                        (Some(Update::Digests(digests)), Stage::Reconciling(reconciler, true))
                    }
                }
                Stage::SendingDifference => {
                    let (update, has_more) = next_update();
                    (update, if has_more == Some(true) { Stage::SendingDifference } else { Stage::SendingSynced })
                }
                Stage::SendingSynced => (Some(Update::Synced), Stage::Following(true)),
                Stage::Following(true) => {
                    let (update, has_more) = next_update();
                    if let Some(Update::Haves(haves)) = &update {
                        let delay = timers::HAVE_PACING.delay(haves.len() as u32 - 1);
                        self.next_batch = self.next_batch.max(Instant::now() + delay);
                    }
                    (update, Stage::Following(has_more == Some(true)))
                }
                Stage::Following(false) if !delivery.replica().is_watched_by(*task) => {
                    (Some(next_update().0?), Stage::Following(false))
                }
                Stage::Following(false) => {
                    tokio::select! {
                        biased;
                        _ = self.follow_up.next() => return None,
                        () = sleep_until(self.ends) => return None,
                        () = wakeups.changed.notified() => {}
                    }
                    let due = self.next_batch.max(Instant::now() + timers::HAVE_INTERVAL);
                    let _ = timeout_at(due, wakeups.urgent.notified()).await;
                    (None, Stage::Following(true))
                }
            };
            if update.is_some() {
                return update;
            }
        }
    }
}

/// The frames of a log's messages, as far as the peer's budget goes.
fn read_log(
    serving: Serving,
    log: Arc<Log>,
    peer: PeerId,
    frames: impl Fn(Stored) -> Vec<Bytes> + Send + 'static,
) -> ResponseBody {
    let batches = stream::unfold(Some(serving), async |serving| match serving?.next().await {
        Some((messages, _)) if messages.is_empty() => None,
        Some((messages, rest)) => Some((Some(messages), Some(rest))),
        None => Some((None, None)),
    });
    let allowed = batches.map(move |messages| {
        let frames: Vec<Bytes> = messages?.into_iter().flat_map(&frames).collect();
        log.may_send(&peer, frames.iter().map(Bytes::len).sum()).then_some(frames)
    });
    allowed
        .flat_map(|frames| stream::iter(frames.map_or(vec![None], |frames| frames.into_iter().map(Some).collect())))
        .boxed()
}
