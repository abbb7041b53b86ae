//! One comparison with one member: the side that asks. `crate::log` has the protocol, and `answers.rs` the other side.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use iroh::EndpointId;
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::{
    control::{CompareLogs, GetMessages},
    payloads::inline::{self, Transfer},
    proto::Consult,
    service::Delivery,
    timers,
    verifier::{Verified, Verifier, Way},
};
use crate::{
    base::time::{Instant, timeout},
    config::TopicConfig,
    gossip::Gossip,
    peers::{Control, ResponseBody},
    store::{Has, Log, from_frame, to_frames},
    wire::{
        TopicId,
        v2::{Known, Question, Wanted},
    },
};

/// The most frames of a list.
const MAX_FRAMES: usize = 1024;
/// Frames of a log whose signatures are verified together.
const BATCH: usize = 64;
/// The most sessions that a question to a member without a log names, and the most gaps of each.
const MAX_KNOWN: usize = 120;
const MAX_GAPS: usize = 4;
/// An answer with more bytes of messages is long. One of those is read at a time.
pub(crate) const LONG_ANSWER: usize = 256 << 10;

/// What anti-entropy hands to the topic's driver, in this order.
pub(crate) enum Synced {
    /// A message that a member had in memory.
    Cached(EndpointId, Box<Verified>),
    /// A message from a member's log, with its content. `None` if that is too large.
    Stored(EndpointId, Box<Verified>, Option<Bytes>),
    /// A log was read to its end.
    End,
    /// Nothing more can be had from an author's log.
    Consulted(Consult),
    /// Dropped when everything before it was taken.
    Barrier(oneshot::Sender<()>),
}

/// How a comparison ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// This node has all that the member's log has.
    Synced,
    /// It has all that the member has in memory.
    NoLog,
    /// The member has more.
    Interrupted,
    Failed,
}

pub(crate) struct Sync {
    pub(crate) delivery: Arc<Delivery>,
    pub(crate) gossip: Gossip,
    pub(crate) control: Control,
    pub(crate) topic: TopicId,
    pub(crate) config: TopicConfig,
    pub(crate) synced: mpsc::Sender<Synced>,
    /// One log or long answer is read at a time. Otherwise each would send the same.
    pub(crate) turn: Semaphore,
}

impl Sync {
    /// Gets what a member has and this node lacks. Also returns whether that was anything from a log.
    pub(crate) async fn run(&self, peer: EndpointId) -> (Outcome, bool) {
        let Some(log) = &self.delivery.log else {
            let wanted = || self.delivery.talk().everything(self.delivery.clock.now());
            return (self.ask_for_messages(peer, wanted).await, false);
        };
        let (clock, mut has_news) = (log.read_clock(), false);
        let outcome = match self.ask_log(log, peer, &mut has_news).await {
            // Versions without logs refuse the question.
            None if !self.delivery.keepers.is_keeper(peer.as_bytes()) => {
                self.ask_for_messages(peer, || lacking(log)).await
            }
            outcome => outcome.unwrap_or(Outcome::Failed),
        };
        if outcome != Outcome::Failed {
            log.confirm_clock(clock);
        }
        (outcome, has_news)
    }

    /// `None` if the member sends no list of days.
    async fn ask_log(&self, log: &Arc<Log>, peer: EndpointId, has_news: &mut bool) -> Option<Outcome> {
        let mut turn = None;
        loop {
            let (more, added) = mpsc::unbounded_channel();
            let send = |frames: Vec<Vec<u8>>| frames.into_iter().for_each(|frame| drop(more.send(frame.into())));
            send(to_frames(log.index(|held| held.days())));
            let Ok(answer) = self.control.call(peer, &CompareLogs(log.since_ms()), Some(added)).await else {
                return Some(Outcome::Failed);
            };
            let mut answer = answer.map(Result::ok).boxed();
            let days = list::<u32>(&mut answer.by_ref().filter_map(std::future::ready)).await;
            let Some(days) = days else { return turn.map(|_| Outcome::Interrupted) };
            if days.is_empty() {
                return Some(Outcome::Synced);
            }
            if turn.is_none() {
                turn = self.turn.try_acquire().ok();
            }
            if turn.is_none() {
                // The other log may bring all of it, and may take longer than this member waits.
                drop((answer, more));
                turn = self.turn.acquire().await.ok();
                continue;
            }
            let begun = log.partials();
            send(to_frames(log.index(|held| held.of_days(&days).collect::<Vec<_>>())));
            send(to_frames(&begun));
            let (is_complete, is_progress) = self.take_stored(log, peer, answer, &begun).await;
            if is_complete {
                let _ = self.synced.send(Synced::End).await;
            }
            self.barrier().await;
            *has_news |= is_progress;
            // A long answer has several parts.
            if is_complete || !is_progress {
                return Some(if is_complete { Outcome::Synced } else { Outcome::Interrupted });
            }
        }
    }

    /// Returns whether the answer was complete, and whether it had anything that the log lacks.
    async fn take_stored(
        &self,
        log: &Arc<Log>,
        peer: EndpointId,
        answer: ResponseBody,
        begun: &[crate::store::Begun],
    ) -> (bool, bool) {
        let (mut verifier, mut is_progress, mut is_broken) = (Verifier::new(self.topic, &self.config), false, false);
        let frames = answer.filter_map(|frame| {
            is_broken |= frame.is_none();
            std::future::ready(frame)
        });
        let signatures = verifier.signatures.clone();
        let verify_ahead = move |batch: Vec<Bytes>| {
            let signatures = signatures.clone();
            async move {
                signatures.verify(&batch).await;
                stream::iter(batch)
            }
        };
        let mut frames = frames.ready_chunks(BATCH).then(verify_ahead).flatten().boxed();
        let mut deadline = Instant::now() + timers::SYNC_STALL_TIMEOUT;
        loop {
            let frame = match timeout(deadline.saturating_duration_since(Instant::now()), frames.next()).await {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(_) => return (false, is_progress),
            };
            let Ok(verified) = verifier.verify(peer, frame, Way::Repaired) else { return (false, is_progress) };
            let (voice, number) = (verified.heard.voice, verified.heard.number);
            let content = match &verified.payload {
                None => Some(verified.message.content.clone()),
                Some(payload) => {
                    match inline::read(log, &mut frames, payload, begun, self.delivery.payloads.max()).await {
                        Transfer::Whole(content) => Some(content),
                        Transfer::TooLarge => None,
                        Transfer::Part => return (false, true),
                        Transfer::Wrong => return (false, is_progress),
                    }
                }
            };
            let is_new = log
                .index(|held| held.session(&voice).is_none_or(|it| it.wants(number) && !it.declined.contains(number)));
            if content.is_none() {
                log.decline(&voice, number);
            }
            let _ = self.synced.send(Synced::Stored(peer, verified.into(), content)).await;
            if is_new {
                (is_progress, deadline) = (true, Instant::now() + timers::SYNC_STALL_TIMEOUT);
            }
        }
        drop(frames);
        (!is_broken, is_progress)
    }

    async fn ask_for_messages(&self, peer: EndpointId, wanted: impl Fn() -> Wanted) -> Outcome {
        let (mut verifier, mut turn) = (Verifier::new(self.topic, &self.config), None);
        'ask: loop {
            let Ok(mut answer) = self.control.call(peer, &GetMessages(wanted()), None).await else {
                return Outcome::Failed;
            };
            let (mut bytes, end) = (0, Instant::now() + timers::MAX_ANSWER_TIME);
            while let Some(frame) = answer.next().await {
                // A member must not keep the turn for good.
                let frame = frame.ok().filter(|_| Instant::now() < end);
                let Some(verified) = frame.and_then(|frame| verifier.verify(peer, frame, Way::Repaired).ok()) else {
                    return Outcome::Failed;
                };
                bytes += verified.heard.bytes.len();
                let _ = self.synced.send(Synced::Cached(peer, verified.into())).await;
                if bytes > LONG_ANSWER && turn.is_none() {
                    turn = self.turn.try_acquire().ok();
                    if turn.is_none() {
                        drop(answer);
                        turn = self.turn.acquire().await.ok();
                        continue 'ask;
                    }
                }
            }
            self.barrier().await;
            return Outcome::NoLog;
        }
    }

    /// Waits until the driver has taken all that was sent to it.
    pub(crate) async fn barrier(&self) {
        let (barrier, reached) = oneshot::channel();
        let _ = self.synced.send(Synced::Barrier(barrier)).await;
        let _ = reached.await;
    }
}

/// The question for all that a member has in memory and a log lacks.
fn lacking(log: &Log) -> Wanted {
    let known = |has: Has| {
        let missing = has.numbers.holes().take(MAX_GAPS).map(|(first, end)| (first, end - first)).collect();
        Known { author: has.author, session: has.session, signed: has.signed, missing, next: has.numbers.end() }
    };
    let sessions = log.index(|held| held.last_sessions(MAX_KNOWN)).into_iter().map(known).collect();
    Wanted { sessions, since_ms: u64::MAX, ..Wanted::default() }
}

/// A list that came in frames. `None` if there is none, or if it is too long.
pub(crate) async fn list<T: DeserializeOwned>(frames: &mut (impl Stream<Item = Bytes> + Unpin)) -> Option<Vec<T>> {
    let mut list = Vec::new();
    for _ in 0..MAX_FRAMES {
        let frame = frames.next().await.filter(|frame| frame.len() <= Question::MAX_BYTES)?;
        let part: Vec<T> = from_frame(&frame)?;
        if part.is_empty() {
            return Some(list);
        }
        list.extend(part);
    }
    None
}
