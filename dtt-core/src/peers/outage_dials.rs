//! Dials the peers whose connections have ended while nobody answered, so that the node notices the end of its own outage.

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use iroh::EndpointId;
use tokio::sync::{Mutex, mpsc};

use super::{manager::Peers, timers, verdict::Verdict};
use crate::base::time::{Instant, sleep_until};

/// Peers that are dialed at once.
pub(super) const MAX_DIALS: usize = 8;

/// Dials each peer from the queue, which comes with the start of its silence.
pub(super) async fn run(
    peers: &Peers,
    mut queue: mpsc::Receiver<(EndpointId, Instant)>,
    on_verdict: &impl Fn(Verdict),
) {
    let last_dial = Mutex::new(None);
    let mut dials = FuturesUnordered::new();
    while let Some(peer) = queue.recv().await {
        dials.push(dial_during_outage(peers, peer, &last_dial, on_verdict));
        while !dials.is_empty() {
            tokio::select! {
                biased;
                _ = dials.next() => {}
                Some(peer) = queue.recv() => {
                    if dials.len() < MAX_DIALS {
                        dials.push(dial_during_outage(peers, peer, &last_dial, on_verdict));
                    }
                }
            }
        }
    }
}

/// Takes the place of the probes on a connection that was given up. The usual dials back off, and would notice the end of a short outage
/// many seconds late.
///
/// One answer shows that the outage is over, so the peers take turns until then. All dials together would fill a weak link.
async fn dial_during_outage(
    peers: &Peers,
    (peer, silent_since): (EndpointId, Instant),
    last_dial: &Mutex<Option<Instant>>,
    on_verdict: &impl Fn(Verdict),
) {
    let mode = peers.endpoint().mode();
    let ends_at = silent_since + timers::OUTAGE_DIAL_TIME;
    loop {
        let mut last_dial = last_dial.lock().await;
        if let Some(at) = last_dial.filter(|_| peers.established().is_empty()) {
            sleep_until(at + timers::PROBE_INTERVAL).await;
        }
        if Instant::now() >= ends_at || mode.is_paused() {
            return;
        }
        *last_dial = Some(Instant::now());
        drop(last_dial);

        // A handshake repeats its packets ever more rarely, so each dial is short.
        let next_at = Instant::now() + timers::PROBE_INTERVAL * 2;
        peers.clear_backoff(&peer);
        peers.retire_old_dial(&peer);
        let mut paused = mode.watch_paused();
        tokio::select! {
            biased;
            () = paused.wait_for(|is_paused| *is_paused).map(drop) => return,
            Some(_) = peers.connect(peer) => return on_verdict(Verdict::Recovered(peer)),
            () = sleep_until(next_at) => {}
        }
    }
}
