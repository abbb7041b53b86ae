//! The failure detector: it notices unresponsive peers long before their connections time out.
//!
//! A killed process stays a neighbor until its connection times out after 30 s, since QUIC never gives up a connection's last path. Messages
//! routed through it are lost. QUIC acknowledges each packet within a round trip, so this task polls the counters of sent and acknowledged
//! frames. It sends probes only while something is unacknowledged, and sleeps while no topic sends.
//!
//! The peer may also be alive behind a broken path, as when a VPN has come up or a router drops IPv6. iroh sends everything over that path
//! for as long as the peer has a connection, and a path that works in one direction keeps the connection from timing out. So the detector
//! closes the connections of a peer that stays suspected.
//!
//! On a weak link, acknowledgments wait in a queue for seconds, or are lost there. So the time without an answer counts only while no
//! data of the peer arrives, and a measured queue extends the wait. A relay is reached over TCP. When a full queue drops one of its
//! segments, nothing passes until TCP has repeated that segment. No queue can be measured meanwhile, so the one from before counts.
//!
//! A queue can also fill before any round trip has shown it, and the peer is then suspected by mistake. The topics recover from that, but a
//! request cannot be repeated. So a peer with an open request counts as dead only when nothing at all has come from it for a while.
//! That time does not run while this node's own link is full. The queue may then drop one connection's few packets again and again.

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use futures_util::FutureExt;
use iroh::EndpointId;
use tokio::sync::{Notify, mpsc};

pub(crate) use super::verdict::Verdict;
use super::{
    link_monitor::{LinkMonitor, Reading},
    manager::Peers,
    outage_dials, relay_fallback, timers,
};
use crate::base::{
    connection::Connection,
    overload::stretch,
    silence::is_progress,
    time::{Instant, sleep},
};

/// Added to `SUSPECT_AFTER`.
const ROUND_TRIPS: u32 = 3;
/// So many times a measured queue is added too. A full queue drops probes, and QUIC doubles their spacing after each loss.
const QUEUES: u32 = 8;

/// What is known of one peer.
#[derive(Debug, Default)]
struct Peer {
    /// Its acknowledgments, and the frames sent up to the last of them.
    acks: u64,
    sent: u64,
    /// The bytes that had come from it at the last poll.
    received_bytes: u64,
    /// The frames that had come from it at the last poll, and when that number last changed.
    received: u64,
    heard_at: Option<Instant>,
    /// Since when something is unanswered.
    since: Option<Instant>,
    suspicion: Option<Suspicion>,
    probed_at: Option<Instant>,
    /// The last queue on the way through its relay.
    relay_queue: Option<Duration>,
}

#[derive(Debug, Clone, Copy)]
struct Suspicion {
    since: Instant,
    /// When the topics were last told.
    reported_at: Instant,
    /// The frames that had come from the peer at the first verdict.
    received: u64,
}

impl Suspicion {
    /// Whether the peer's packets still arrive, although the peer gets none.
    fn is_one_way(&self, counts: &Counts) -> bool {
        counts.received > self.received
    }
}

impl Peer {
    /// Updates the counters. Returns whether the peer has responded since the last poll.
    fn poll(&mut self, acks: u64, sent: u64, now: Instant) -> bool {
        // The counts of several connections are added up, and fall when one of them ends.
        let answered = acks != self.acks || sent < self.sent;
        if answered {
            self.acks = acks;
            self.sent = sent;
            self.since = None;
        } else if sent > self.sent {
            self.since.get_or_insert(now);
        }
        answered
    }

    fn unanswered(&self, now: Instant) -> Duration {
        self.since.map_or(Duration::ZERO, |since| now - since)
    }

    /// A queue is not forgotten during a silence, which it may have caused.
    fn remember_relay_queue(&mut self, counts: &Counts) {
        let before_silence = self.relay_queue.filter(|_| self.since.is_some());
        self.relay_queue = counts.queue.or(before_silence).filter(|_| counts.is_relayed);
    }

    /// Whether this peer was silent already when another one `answered`.
    fn was_silent_at(&self, answered: Option<Instant>) -> bool {
        self.since.zip(answered).is_some_and(|(since, at)| at > since)
    }
}

/// The detector's state.
#[derive(Debug, Default)]
struct Detector {
    peers: HashMap<EndpointId, Peer>,
    last: Option<Instant>,
    /// When anybody answered last.
    answered: Option<Instant>,
    outage_reported_at: Option<Instant>,
    /// How often all peers were suspected lately, and when last.
    outages: Option<(u32, Instant)>,
}

/// The counts of all connections to one peer, and the longest round trip of them.
#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    acks: u64,
    sent: u64,
    received: u64,
    received_bytes: u64,
    round_trip: Duration,
    /// How long its last acknowledged packet has waited in queues, if that was lately.
    queue: Option<Duration>,
    is_relayed: bool,
    reading: Reading,
}

impl Counts {
    fn grace_period(&self) -> Duration {
        timers::SUSPECT_AFTER + self.round_trip * ROUND_TRIPS
    }
}

impl Detector {
    /// Updates all peers. Returns the verdicts, and the peers to probe.
    fn poll(&mut self, counts: &HashMap<EndpointId, Counts>, now: Instant) -> (Vec<Verdict>, Vec<EndpointId>) {
        let mut verdicts = self.update_peers(counts, now);
        let probes = self.take_due_probes(now);
        verdicts.extend(self.suspect_silent_peers(counts, now));
        verdicts.extend(self.repeat_suspicions(counts, now));
        verdicts.extend(self.report_outage(counts, now));
        (verdicts, probes)
    }

    /// Applies the new counts. Returns a verdict for each suspected peer that has answered.
    fn update_peers(&mut self, counts: &HashMap<EndpointId, Counts>, now: Instant) -> Vec<Verdict> {
        self.peers.retain(|peer, _| counts.contains_key(peer));

        let since_last = self.last.replace(now).map_or(Duration::ZERO, |last| now - last);
        // If this poll is late, so are the tasks that send a packet and read its acknowledgment.
        let lag = since_last.saturating_sub(timers::DETECTOR_POLL_INTERVAL);
        let excused = stretch(timers::DETECTOR_POLL_INTERVAL, lag);

        let mut verdicts = Vec::new();
        for (id, &Counts { acks, sent, received, received_bytes, .. }) in counts {
            let new = || Peer { acks, sent, received, received_bytes, ..Peer::default() };
            let peer = self.peers.entry(*id).or_insert_with(new);
            if std::mem::replace(&mut peer.received, received) != received {
                peer.heard_at = Some(now);
            }

            // A peer that gets no packets stops sending data when its congestion window is full, so this does not hide a broken path.
            let has_sent_data = is_progress(peer.received_bytes, received_bytes);
            peer.received_bytes = received_bytes;
            if has_sent_data && peer.suspicion.is_none() {
                peer.since = peer.since.map(|_| now - timers::DETECTOR_POLL_INTERVAL);
            }

            if peer.poll(acks, sent, now) {
                self.answered = Some(now);
                if peer.suspicion.take().is_some() {
                    verdicts.push(Verdict::Recovered(*id));
                }
            }
            peer.since = peer.since.map(|since| now.min(since + excused));
            peer.remember_relay_queue(&counts[id]);
            if let Some(suspicion) = &mut peer.suspicion {
                suspicion.since = now.min(suspicion.since + excused);
            }
        }
        verdicts
    }

    /// Returns the peers to probe, and records them as probed.
    fn take_due_probes(&mut self, now: Instant) -> Vec<EndpointId> {
        let waits = self.waits();
        let mut probes = Vec::new();
        for (id, peer) in &mut self.peers {
            let pause = if peer.suspicion.is_some() { timers::PROBE_INTERVAL } else { timers::DETECTOR_POLL_INTERVAL };
            // Probing an idle peer distinguishes a dead peer from a local outage.
            let is_witness = waits
                && peer.since.is_none()
                && self.answered.is_none_or(|at| now - at >= timers::DETECTOR_POLL_INTERVAL * 2);
            let is_silent = peer.unanswered(now) >= timers::DETECTOR_POLL_INTERVAL;
            if (is_silent || is_witness) && peer.probed_at.is_none_or(|at| now - at >= pause) {
                peer.probed_at = Some(now);
                probes.push(*id);
            }
        }
        probes
    }

    /// The queue that all answering peers have in common, and that is therefore on this node's own link.
    fn own_queue(&self, counts: &HashMap<EndpointId, Counts>) -> Option<Duration> {
        let answering = self.peers.iter().filter(|(id, peer)| {
            let has_answered_lately = counts[*id].queue > Some(timers::DETECTOR_POLL_INTERVAL);
            peer.since.is_none() || has_answered_lately
        });
        answering.filter_map(|(id, _)| counts[id].queue).min()
    }

    /// Returns a verdict for each peer that is newly suspected.
    fn suspect_silent_peers(&mut self, counts: &HashMap<EndpointId, Counts>, now: Instant) -> Vec<Verdict> {
        self.outages.take_if(|(_, at)| now - *at >= timers::SUSPECT_ALL_RESET);

        let own_queue = self.own_queue(counts);
        let mut verdicts = Vec::new();
        for (id, peer) in &mut self.peers {
            let unanswered = peer.unanswered(now).saturating_sub(excused_by(own_queue.max(counts[id].queue)));
            // This overlaps the other waits. Their sum would leave `sync` too little of rule 3's time to reach another keeper.
            let may_be_stalled = peer.unanswered(now) < excused_by(peer.relay_queue);
            if peer.suspicion.is_some() || may_be_stalled || unanswered < counts[id].grace_period() {
                continue;
            }

            // A peer that was silent already when the last outage was counted belongs to that outage.
            let is_counted = self.outages.is_some_and(|(_, at)| peer.since.is_some_and(|since| since <= at));
            let earlier_outages = self.outages.map_or(0, |(count, _)| count) - u32::from(is_counted);
            let suspect_all_after = timers::SUSPECT_ALL_BACKOFF.delay(earlier_outages);

            let others_answer = peer.was_silent_at(self.answered);
            if others_answer || unanswered >= suspect_all_after {
                peer.suspicion = Some(Suspicion { since: now, reported_at: now, received: counts[id].received });
                verdicts.push(Verdict::Suspected(*id));
                if !is_counted && !others_answer {
                    self.outages = Some((earlier_outages + 1, now));
                }
            }
        }
        verdicts
    }

    /// Over a path that works in one direction, a suspected peer's join makes that peer a neighbor again. So the verdict is repeated.
    fn repeat_suspicions(&mut self, counts: &HashMap<EndpointId, Counts>, now: Instant) -> Vec<Verdict> {
        let mut verdicts = Vec::new();
        for (id, peer) in &mut self.peers {
            let Some(suspicion) = &mut peer.suspicion else { continue };
            if suspicion.is_one_way(&counts[id]) && now - suspicion.reported_at >= timers::PROBE_INTERVAL {
                suspicion.reported_at = now;
                verdicts.push(Verdict::Suspected(*id));
            }
        }
        verdicts
    }

    /// Until when each suspected peer may only be slow. Over a path that works in one direction, its packets would arrive forever.
    /// `full_at` is when this node's own link last had a queue.
    fn request_deadlines(&self, full_at: Option<Instant>) -> impl Iterator<Item = (&EndpointId, Instant)> {
        let by_own_link = full_at.map(|at| at + timers::REQUEST_DEAD_AFTER);
        self.peers.iter().filter_map(move |(id, peer)| {
            let latest = peer.suspicion?.since + timers::GIVE_UP_AFTER;
            let silent_since = peer.since.max(peer.heard_at)?;
            let by_silence = latest.min(silent_since + timers::REQUEST_DEAD_AFTER);
            Some((id, by_own_link.map_or(by_silence, |it| it.max(by_silence))))
        })
    }

    /// The peers whose connections are to be closed.
    ///
    /// Topics that cannot retransmit keep a suspected neighbor, since it may only be stopped, and would lose what is in flight. Such a
    /// peer keeps its connections too.
    fn given_up(
        &self,
        counts: &HashMap<EndpointId, Counts>,
        now: Instant,
        is_neighbor: impl Fn(&EndpointId) -> bool,
    ) -> Vec<EndpointId> {
        let mut given_up = Vec::new();
        for (id, peer) in &self.peers {
            let Some(suspicion) = peer.suspicion else { continue };
            let is_overdue = now - suspicion.since >= timers::GIVE_UP_AFTER + counts[id].round_trip * ROUND_TRIPS;
            if is_overdue && !is_neighbor(id) {
                given_up.push(*id);
            }
        }
        given_up
    }

    /// The suspected peers whose connections have ended while nobody answered, each with the start of its silence.
    fn lost_in_outage(&self, counts: &HashMap<EndpointId, Counts>) -> Vec<(EndpointId, Instant)> {
        let mut lost = Vec::new();
        for (id, peer) in self.peers.iter().filter(|(id, _)| !counts.contains_key(*id)) {
            let is_outage = peer.suspicion.is_some() && !peer.was_silent_at(self.answered);
            lost.extend(peer.since.filter(|_| is_outage).map(|since| (*id, since)));
        }
        lost
    }

    /// Returns a verdict if nobody answers, at most once per probe interval.
    fn report_outage(&mut self, counts: &HashMap<EndpointId, Counts>, now: Instant) -> Option<Verdict> {
        let nobody_answers = self.peers.iter().any(|(id, peer)| {
            let patience = counts[id].grace_period() + excused_by(counts[id].queue);
            peer.unanswered(now) >= patience && !peer.was_silent_at(self.answered)
        });
        let is_due = self.outage_reported_at.is_none_or(|at| now - at >= timers::PROBE_INTERVAL);
        if !nobody_answers || !is_due {
            return None;
        }
        self.outage_reported_at = Some(now);
        Some(Verdict::AllUnresponsive)
    }

    /// Whether something is still unanswered.
    fn waits(&self) -> bool {
        self.peers.values().any(|peer| peer.since.is_some())
    }
}

/// A queue of a moment is normal on any link, and delays no verdict.
fn excused_by(queue: Option<Duration>) -> Duration {
    let long_queue = queue.filter(|queue| *queue > timers::DETECTOR_POLL_INTERVAL).unwrap_or_default();
    timers::GIVE_UP_AFTER.min(long_queue * QUEUES)
}

/// Detects unresponsive peers and broken paths. Runs for the node's lifetime.
pub(crate) async fn listen(peers: Peers, on_verdict: impl Fn(Verdict)) {
    let polled = Notify::new();
    let fallback = Box::pin(relay_fallback::run(&peers, &polled, &on_verdict));
    let (unreached, queue) = mpsc::channel(outage_dials::MAX_DIALS);
    let outage_dials = Box::pin(outage_dials::run(&peers, queue, &on_verdict));
    tokio::join!(detect(&peers, &polled, &unreached, &on_verdict), fallback, outage_dials);
}

/// Polls the connections while topics send, and notifies `polled` each time.
async fn detect(
    peers: &Peers,
    polled: &Notify,
    unreached: &mpsc::Sender<(EndpointId, Instant)>,
    on_verdict: &impl Fn(Verdict),
) {
    let mut detector = Detector::default();
    let mut monitor = LinkMonitor::default();
    loop {
        tokio::select! {
            biased;
            () = peers.sending() => {}
            () = LinkMonitor::test_is_due(peers) => {}
        }
        monitor.wake();
        polled.notify_one();
        detector = Detector { outages: detector.outages, ..Detector::default() };

        let mut last = Instant::now();
        while detector.waits() || last.elapsed() < timers::DETECTOR_IDLE_AFTER {
            sleep(timers::DETECTOR_POLL_INTERVAL).await;
            if peers.sending().now_or_never().is_some() || peers.own_link().state().is_full {
                last = Instant::now();
            }
            polled.notify_one();

            let established = peers.established();
            let counts = established.iter().map(|(id, connections)| (*id, count(connections))).collect();
            for unreached_peer in detector.lost_in_outage(&counts) {
                // If the queue is full, enough dials will notice the end of the outage.
                let _ = unreached.try_send(unreached_peer);
            }
            let (mut verdicts, mut probes) = detector.poll(&counts, Instant::now());
            let readings = counts.iter().map(|(id, counts)| (*id, counts.reading));
            let (link_verdicts, link_probes) = monitor.poll(peers, readings);
            verdicts.extend(link_verdicts);
            probes.extend(link_probes);

            for connection in probes.iter().filter_map(|id| established.get(id)).flatten() {
                // An empty datagram elicits an acknowledgment (RFC 9221).
                connection.send_datagram(Bytes::new());
            }

            for (peer, deadline) in detector.request_deadlines(peers.own_link().queued_at()) {
                peers.set_request_grace(peer, deadline);
            }
            for verdict in verdicts {
                tracing::debug!(target: "dtt::node", ?verdict);
                match verdict {
                    Verdict::Suspected(peer) => peers.set_suspected(peer, true),
                    Verdict::Recovered(peer) => peers.set_suspected(peer, false),
                    _ => {}
                }
                on_verdict(verdict);
            }

            for peer in detector.given_up(&counts, Instant::now(), |peer| peers.usage().contains(peer)) {
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "a silent connection is given up");
                peers.close_if_gone(&peer);
            }
        }
    }
}

fn count(connections: &[Connection]) -> Counts {
    let mut counts = Counts::default();
    for connection in connections {
        let stats = connection.counters();
        counts.acks += stats.acks;
        counts.sent += stats.sent;
        counts.received += stats.received;
        counts.received_bytes += stats.received_bytes;
        let delays = connection.delays();
        counts.queue = counts.queue.max(delays.and_then(|delays| delays.queue()));
        counts.is_relayed |= connection.is_relayed();
        counts.reading.add(&stats, delays);
        let round_trip = connection.round_trip().unwrap_or_default();
        counts.round_trip = counts.round_trip.max(round_trip);
    }
    counts
}

#[cfg(test)]
mod tests;
