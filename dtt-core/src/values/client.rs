//! The task that watches one peer's table.

use std::{convert::Infallible, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt, future::join_all};
use iroh::EndpointId;
use tokio::sync::mpsc;

use super::{
    proto::{Arrival, Handle},
    service::Values,
    timers,
};
use crate::{
    base::{clock::unix_us, task},
    delivery::{Gate, ResponseTimer},
    peers::{Control, StreamError},
    stats::Refusal,
    wire::v2::{
        replication::Frame,
        values::{Record, Update, WatchValues},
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
    /// Follows the peer's table until the stream ends. The link table then decides when the next watch begins.
    pub(super) async fn run(self) {
        // A claim may name an author that is no key. The link's other watch reports that.
        let Ok(peer) = EndpointId::from_bytes(&self.link.peer) else { return };
        let Some(watch) = self.values.update(|machine| machine.begin_watch(self.link)) else { return };
        let Err(error) = self.follow(peer, watch).await;
        tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), %error, "a watch of values has ended");
        self.values.update(|machine| machine.watch_ended(self.link));
    }

    async fn follow(&self, peer: EndpointId, watch: WatchValues) -> Result<Infallible, StreamError> {
        let (requests, follow_up) = mpsc::unbounded_channel();
        let is_replaced = || self.values.read(|machine| !machine.has_link(self.link));
        let mut timer = ResponseTimer::new(&self.control.peers, peer, timers::RESPONSE_TIMEOUT);
        let mut response =
            self.control.call_unless_replaced(peer, watch, follow_up, timer.received(), is_replaced).await?;

        let wakeup = self.values.wakeup(self.link);
        loop {
            let awaits_response = self.values.update(|machine| {
                while let Some(request) = machine.next_request(self.link) {
                    // If the stream has failed, the response says so.
                    let _ = requests.send(request.to_bytes().into());
                }
                machine.awaits_response(self.link)
            });
            tokio::select! {
                biased;
                frame = response.next() => {
                    self.take(Update::from_bytes(&frame.ok_or(StreamError::Ended)??).ok_or(StreamError::Malformed)?).await?;
                    timer.reset();
                }
                error = timer.expired(awaits_response) => return Err(error),
                () = wakeup.notified() => {}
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
        verify(gate, &records).await.inspect_err(|_| gate.counters.message_refused(Refusal::Signature))?;
        self.values.update(|machine| {
            // Under the lock, so that a removal either refuses a record here or finds it in the table.
            records.retain(|record| self.values.accepts(record));
            machine.receive(self.link, records, arrival, unix_us());
        });
        Ok(())
    }
}

pub(super) fn decode(records: Vec<Bytes>) -> Result<Vec<Record>, StreamError> {
    records.into_iter().map(|bytes| Record::decode(bytes).ok_or(StreamError::Malformed)).collect()
}

/// Checks signatures, on several cores if they are many. A correct member passes no forged record on, so one ends the stream.
pub(super) async fn verify(gate: &Arc<Gate>, records: &[Record]) -> Result<(), StreamError> {
    let tasks = task::parallelism().min(records.len() / PER_TASK);
    let is_genuine = if tasks < 2 {
        are_genuine(gate, records)
    } else {
        let parts = records.chunks(records.len().div_ceil(tasks)).map(<[Record]>::to_vec);
        let check = |part: Vec<Record>| {
            let gate = gate.clone();
            task::spawn(async move { are_genuine(&gate, &part) })
        };
        let verdicts = join_all(parts.map(check).collect::<Vec<_>>());
        verdicts.await.into_iter().all(|verdict| verdict.is_ok_and(|is_genuine| is_genuine))
    };
    is_genuine.then_some(()).ok_or(StreamError::Refused("a value has a wrong signature"))
}

fn are_genuine(gate: &Gate, records: &[Record]) -> bool {
    records.iter().all(|record| record.verify_by(&gate.topic, gate.keys.get(&record.author())))
}
