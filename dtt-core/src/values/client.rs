//! The task that watches one peer's table.

use std::{convert::Infallible, sync::Arc};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    future::{OptionFuture, join_all},
};
use iroh::EndpointId;
use tokio::sync::mpsc;

use super::{
    proto::{Arrival, Failure, Handle},
    service::Values,
    timers,
};
use crate::{
    base::{
        clock::unix_ms,
        task,
        time::{Instant, sleep, sleep_until},
    },
    delivery::{
        GetMessages,
        timers::{LINK_BACKOFF, PROBE_INTERVAL},
    },
    peers::{Control, StreamError},
    stats::Refusal,
    wire::{
        TopicId,
        v2::{
            replication::Frame,
            values::{Record, Update, WatchValues},
        },
    },
};

/// Fewer signatures are not worth waking another thread.
const PER_TASK: usize = 8;

pub(super) struct Client {
    pub(super) values: Arc<Values>,
    pub(super) control: Control,
    pub(super) link: Handle,
}

impl Client {
    /// Begins one watch after the other, for as long as the link lasts.
    pub(super) async fn run(self) {
        // Neighbors and advertisements have proven their keys.
        let Ok(peer) = EndpointId::from_bytes(&self.link.peer) else { return };
        let (peers, mut failures) = (&self.control.peers, 0);
        while let Some((watch, is_neighbor)) = self.values.update(|machine| machine.begin_watch(self.link)) {
            let began = Instant::now();
            let Err(error) = if is_neighbor {
                self.follow(peer, watch).await
            } else {
                let _in_use = peers.usage().request(peer);
                // If the peer has restarted, the connection may be that of its earlier process.
                peers.closing_if_gone(peer, Box::pin(self.follow(peer, watch))).await
            };
            tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), %error, "a watch of values has ended");
            let has_responded = self.values.update(|machine| machine.has_responded(self.link));
            let is_unknown = error.is_reset()
                && !has_responded
                && Box::pin(GetMessages::check_membership(&self.control, peer)).await.is_ok();
            let failure = if is_unknown { Failure::Reset } else { Failure::Other };
            self.values.update(|machine| machine.watch_ended(self.link, failure));
            if matches!(error, StreamError::NotConnected | StreamError::Timeout(_)) && !has_responded {
                self.values.delivery.update(|replica| replica.suspect(self.link.peer));
            }
            if has_responded && began.elapsed() > timers::RESPONSE_TIMEOUT {
                failures = 0;
            }
            sleep(if is_neighbor { timers::NEIGHBOR_BACKOFF } else { LINK_BACKOFF }.delay(failures)).await;
            failures += 1;
        }
    }

    async fn follow(&self, peer: EndpointId, watch: WatchValues) -> Result<Infallible, StreamError> {
        let (requests, follow_up) = mpsc::unbounded_channel();
        let mut response = self.control.call(peer, &watch, Some(follow_up)).await?;
        // Since when the peer owes a frame, and when it is probed next.
        let mut waiting: Option<(Instant, Instant)> = None;
        loop {
            let changed = self.values.changed.notified();
            let awaits_response = self.values.update(|machine| {
                while let Some(request) = machine.next_request(self.link) {
                    // If the stream has failed, the response says so.
                    let _ = requests.send(request.to_bytes().into());
                }
                machine.awaits_response(self.link)
            });
            let now = Instant::now();
            waiting = awaits_response.then(|| waiting.unwrap_or((now, now + PROBE_INTERVAL)));
            let probe = OptionFuture::from(waiting.map(|(_, at)| sleep_until(at)));
            tokio::select! {
                biased;
                frame = response.next() => {
                    self.take(Update::from_bytes(&frame.ok_or(StreamError::Ended)??).ok_or(StreamError::Malformed)?).await?;
                    waiting = None;
                }
                Some(()) = probe => {
                    if waiting.is_some_and(|(since, _)| since.elapsed() > timers::RESPONSE_TIMEOUT) {
                        return Err(StreamError::Refused("the peer sends nothing"));
                    }
                    self.control.peers.probe(&peer, PROBE_INTERVAL);
                    waiting = waiting.map(|(since, _)| (since, Instant::now() + PROBE_INTERVAL));
                }
                () = changed => {}
            }
        }
    }

    async fn take(&self, update: Update) -> Result<(), StreamError> {
        let (records, arrival) = match update {
            Update::Changes(records) => (records, Arrival::Pushed),
            Update::Records(records) => (records, Arrival::Fetched),
            other => {
                let is_valid = self.values.update(|machine| machine.update(self.link, other));
                return is_valid.then_some(()).ok_or(StreamError::Malformed);
            }
        };
        let gate = &self.values.delivery.gate;
        let mut records = decode(records).inspect_err(|_| gate.counters.message_refused(Refusal::Malformed))?;
        self.values.read(|machine| records.retain(|record| machine.lacks(record)));
        verify(gate.topic, &records).await.inspect_err(|_| gate.counters.message_refused(Refusal::Signature))?;
        self.values.update(|machine| {
            // Under the lock, so that a removal either refuses a record here or finds it in the table.
            records.retain(|record| self.values.accepts(record));
            machine.receive(self.link, records, arrival, unix_ms().saturating_mul(1000));
        });
        Ok(())
    }
}

pub(super) fn decode(records: Vec<Bytes>) -> Result<Vec<Record>, StreamError> {
    records.into_iter().map(|bytes| Record::decode(bytes).ok_or(StreamError::Malformed)).collect()
}

/// Checks signatures, on several cores if they are many. A correct member passes no forged record on, so one ends the stream.
pub(super) async fn verify(topic: TopicId, records: &[Record]) -> Result<(), StreamError> {
    let are_genuine = move |records: &[Record]| records.iter().all(|record| record.verify(&topic));
    let tasks = task::parallelism().min(records.len() / PER_TASK);
    let is_genuine = if tasks < 2 {
        are_genuine(records)
    } else {
        let parts = records.chunks(records.len().div_ceil(tasks)).map(<[Record]>::to_vec);
        let verdicts = join_all(parts.map(|part| task::spawn(async move { are_genuine(&part) })).collect::<Vec<_>>());
        verdicts.await.into_iter().all(|verdict| verdict.is_ok_and(|is_genuine| is_genuine))
    };
    is_genuine.then_some(()).ok_or(StreamError::Refused("a value has a wrong signature"))
}
