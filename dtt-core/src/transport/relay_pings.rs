//! Pings peers through their relays. All pings through one relay share a connection, since a site's peers fall silent together.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use futures_util::{Sink, SinkExt, Stream, StreamExt};
use iroh::{EndpointId, RelayUrl};
use iroh_relay::protos::relay::{ClientToRelayMsg, RelayToClientMsg};
use tokio::sync::{mpsc, oneshot};

use super::{relay_fault::Fault, timers};
use crate::base::{
    sync::Unpoisoned,
    task,
    time::{Instant, sleep, sleep_until, timeout},
};

/// A QUIC long header with a reserved version, a destination id of eight zeros and no source id. Every QUIC server answers it with a
/// Version Negotiation packet, and keeps no state for it (RFC 9000, sections 5.2.2 and 15).
const PING_HEADER: [u8; 6] = [0xC0, 0x1A, 0x2A, 0x3A, 0x4A, 8];
/// A server may ignore a shorter packet.
const PING_BYTES: usize = 1200;

/// A connection to a relay.
pub(super) trait Client:
    Stream<Item = Result<RelayToClientMsg, Fault>> + Sink<ClientToRelayMsg, Error = Fault> + Send + Unpin
{
}

impl<T> Client for T where
    T: Stream<Item = Result<RelayToClientMsg, Fault>> + Sink<ClientToRelayMsg, Error = Fault> + Send + Unpin
{
}

/// The queue of each relay's task. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct RelayPings(Arc<Mutex<HashMap<RelayUrl, mpsc::UnboundedSender<Ping>>>>);

struct Ping {
    peer: EndpointId,
    since: Instant,
    due: Instant,
    outcome: oneshot::Sender<Result<(), Fault>>,
}

impl RelayPings {
    /// Pings a peer until it answers, or the connection to the relay fails. If the relay has no connection yet, `connect` makes one,
    /// which ends with `closed` at the latest.
    pub(super) async fn ping(
        self,
        relay: RelayUrl,
        peer: EndpointId,
        connect: impl Future<Output = Result<impl Client + 'static, Fault>> + Send + 'static,
        closed: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), Fault> {
        let (outcome, answered) = oneshot::channel();
        let start = || {
            let (queue, requests) = mpsc::unbounded_channel();
            task::spawn(async move {
                tokio::select! {
                    () = closed => {}
                    () = Pinger { requests, pings: Vec::new() }.run(connect) => {}
                }
            });
            queue
        };

        {
            let mut queues = self.0.lock().unpoisoned();
            queues.retain(|_, queue| !queue.is_closed());
            let now = Instant::now();
            // If the task ends just now, the ping fails below.
            let _ = queues.entry(relay).or_insert_with(start).send(Ping { peer, since: now, due: now, outcome });
        }

        answered.await.unwrap_or_else(|_| Err(Fault::unreachable("the connection to the relay has ended")))
    }
}

/// The task of one relay.
struct Pinger {
    requests: mpsc::UnboundedReceiver<Ping>,
    pings: Vec<Ping>,
}

impl Pinger {
    async fn run(mut self, connect: impl Future<Output = Result<impl Client, Fault>>) {
        let Err(fault) = self.serve(connect).await else { return };
        for ping in self.pings {
            let _ = ping.outcome.send(Err(fault.clone()));
        }
        // Otherwise each peer would make an attempt of its own.
        let repeat_fault = async {
            while let Some(ping) = self.requests.recv().await {
                let _ = ping.outcome.send(Err(fault.clone()));
            }
        };
        let _ = timeout(timers::RELAY_FAULT_TTL, repeat_fault).await;
    }

    /// Returns when nobody has waited for a while.
    async fn serve(&mut self, connect: impl Future<Output = Result<impl Client, Fault>>) -> Result<(), Fault> {
        let mut client = in_time(connect).await?;
        let mut check_at = Instant::now() + timers::RELAY_CHECK_INTERVAL;
        let mut awaits_pong = false;

        loop {
            let due = self.pings.iter().map(|ping| ping.due).min();
            tokio::select! {
                biased;
                Some(ping) = self.requests.recv() => self.pings.push(ping),
                () = sleep_until(due.unwrap_or(check_at)), if due.is_some() => in_time(self.send_due(&mut client)).await?,
                () = sleep(timers::RELAY_PING_LINGER), if due.is_none() => return Ok(()),
                // A router may drop the connection without a reset, and new pings would keep it in use.
                () = sleep_until(check_at) => {
                    if due.is_none() {
                        return Ok(());
                    }
                    if awaits_pong {
                        return Err(silent());
                    }
                    in_time(client.send(ClientToRelayMsg::Ping([0; 8]))).await?;
                    awaits_pong = true;
                    check_at = Instant::now() + timers::RELAY_CHECK_INTERVAL;
                }
                message = client.next() => match message.transpose()? {
                    Some(RelayToClientMsg::Datagrams { remote_endpoint_id, .. }) => self.answered(remote_endpoint_id),
                    Some(RelayToClientMsg::Ping(data)) => in_time(client.send(ClientToRelayMsg::Pong(data))).await?,
                    Some(RelayToClientMsg::Pong(_)) => awaits_pong = false,
                    Some(_) => {}
                    None => return Err(Fault::unreachable("the relay has closed the connection")),
                },
            }
        }
    }

    async fn send_due(&mut self, client: &mut impl Client) -> Result<(), Fault> {
        self.pings.retain(|ping| !ping.outcome.is_closed());
        let mut packet = PING_HEADER.to_vec();
        packet.resize(PING_BYTES, 0);
        let now = Instant::now();
        for ping in self.pings.iter_mut().filter(|ping| ping.due <= now) {
            let overdue = ping.since.elapsed().saturating_sub(timers::RELAY_PING_BACKOFF_AFTER);
            ping.due = now + timers::RELAY_PING_BACKOFF.after_failing_for(overdue);
            let datagrams = packet.as_slice().into();
            client.feed(ClientToRelayMsg::Datagrams { dst_endpoint_id: ping.peer, datagrams }).await?;
        }
        client.flush().await
    }

    fn answered(&mut self, peer: EndpointId) {
        for ping in self.pings.extract_if(.., |ping| ping.peer == peer) {
            let _ = ping.outcome.send(Ok(()));
        }
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    timeout(timers::RELAY_TIMEOUT, work).await.unwrap_or_else(|_| Err(silent()))
}

fn silent() -> Fault {
    Fault::unreachable("the relay does not answer")
}

#[cfg(test)]
mod tests;
