//! Notices peers that answer nothing, long before their connections time out.
//!
//! A killed process stays a neighbor until its connection times out after 15 s or more (`PATH_MAX_IDLE_TIMEOUT` in iroh 1.4).
//! Until then it takes a place, and what goes through it is lost. But every packet of a topic is acknowledged within a round trip. So this task
//! looks at what was sent and what was acknowledged. It sends packets of its own only to a peer that has left something
//! unanswered, and it rests while no topic sends anything: a quiet topic costs nothing.

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use futures_util::FutureExt;
use iroh::EndpointId;

use super::manager::{PROBE, Peers};
use crate::base::{
    connection::Connection,
    time::{Instant, sleep},
};

/// How often the connections are looked at while topics send.
const LOOK: Duration = Duration::from_millis(250);
/// How long the looks go on after the last message.
const REST: Duration = Duration::from_secs(3);
/// A peer that has answered nothing for this long plus some round trips is silent, if another one has answered meanwhile.
const SILENT: Duration = Duration::from_millis(1250);
const ROUND_TRIPS: u32 = 3;
/// If nobody answers for this long, all of them count as silent: then this node looks for others, and for these when they answer
/// again.
const DEAF: Duration = Duration::from_secs(3);
/// If a look comes so much later than it should, this process stood still itself. Then answers wait to be read.
const LATE: Duration = Duration::from_millis(500);

/// What a topic's member is told of a neighbor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It answers nothing, although others do.
    Silent(EndpointId),
    /// It answers again.
    Back(EndpointId),
    /// Nobody answers: all neighbors may be gone, or this node is cut off.
    NobodyAnswers,
}

/// What is known of one peer.
#[derive(Debug, Default)]
struct Peer {
    /// How often it has acknowledged something, and what was sent to it until then.
    heard: u64,
    sent: u64,
    /// Since when something is unanswered.
    since: Option<Instant>,
    is_suspected: bool,
    asked: Option<Instant>,
}

impl Peer {
    /// Takes in the present counts. Returns whether it has answered since the last look.
    fn look(&mut self, heard: u64, sent: u64, now: Instant) -> bool {
        // The counts of several connections are added up, and fall when one of them ends.
        let answered = heard != self.heard || sent < self.sent;
        if answered {
            (self.heard, self.sent, self.since) = (heard, sent, None);
        } else if sent > self.sent {
            self.since.get_or_insert(now);
        }
        answered
    }

    fn unanswered(&self, now: Instant) -> Duration {
        self.since.map_or(Duration::ZERO, |since| now - since)
    }
}

/// The peers of a node, as the last looks have shown them.
#[derive(Debug, Default)]
struct Looks {
    peers: HashMap<EndpointId, Peer>,
    last: Option<Instant>,
    /// When anybody answered last.
    answered: Option<Instant>,
    told_of_nobody: Option<Instant>,
}

/// The counts of all connections to one peer, and the longest round trip of them.
#[derive(Debug, Clone, Copy)]
struct Counts {
    heard: u64,
    sent: u64,
    round_trip: Duration,
}

impl Looks {
    /// Takes in the counts of all peers. Returns what follows, and whom to ask for a sign of life.
    fn look(&mut self, counts: &HashMap<EndpointId, Counts>, now: Instant) -> (Vec<Verdict>, Vec<EndpointId>) {
        let (mut verdicts, mut asks) = (Vec::new(), Vec::new());
        self.peers.retain(|peer, _| counts.contains_key(peer));
        let stood_still = self.last.replace(now).is_some_and(|last| now - last > LOOK + LATE);
        for (id, Counts { heard, sent, .. }) in counts {
            let peer = self.peers.entry(*id).or_insert_with(|| Peer { heard: *heard, sent: *sent, ..Peer::default() });
            if peer.look(*heard, *sent, now) {
                self.answered = Some(now);
                if std::mem::take(&mut peer.is_suspected) {
                    verdicts.push(Verdict::Back(*id));
                }
            }
            if stood_still {
                peer.since = peer.since.map(|_| now);
            }
        }
        let answers = |since: Instant| self.answered.is_some_and(|at| at > since);
        let (mut nobody_answers, waits) = (false, self.waits());
        for (id, peer) in &mut self.peers {
            let (unanswered, patience) = (peer.unanswered(now), SILENT + counts[id].round_trip * ROUND_TRIPS);
            nobody_answers |= unanswered >= patience && !peer.since.is_some_and(answers);
            let pause = if peer.is_suspected { PROBE } else { LOOK };
            // Somebody who owes no answer may show that the network is there.
            let is_witness = waits && peer.since.is_none() && self.answered.is_none_or(|at| now - at >= LOOK * 2);
            if (unanswered >= LOOK || is_witness) && peer.asked.is_none_or(|at| now - at >= pause) {
                peer.asked = Some(now);
                asks.push(*id);
            }
            let is_gone = peer.since.is_some_and(answers) || unanswered >= DEAF.max(patience);
            if unanswered >= patience && !peer.is_suspected && is_gone {
                peer.is_suspected = true;
                verdicts.push(Verdict::Silent(*id));
            }
        }
        if nobody_answers && self.told_of_nobody.is_none_or(|at| now - at >= PROBE) {
            self.told_of_nobody = Some(now);
            verdicts.push(Verdict::NobodyAnswers);
        }
        (verdicts, asks)
    }

    /// Whether something is still unanswered.
    fn waits(&self) -> bool {
        self.peers.values().any(|peer| peer.since.is_some())
    }
}

/// Looks at the connections whenever topics send something, for as long as the node lives.
pub(crate) async fn listen(peers: Peers, on_verdict: impl Fn(Verdict)) {
    loop {
        peers.sending().await;
        let (mut looks, mut last) = (Looks::default(), Instant::now());
        while looks.waits() || last.elapsed() < REST {
            sleep(LOOK).await;
            if peers.sending().now_or_never().is_some() {
                last = Instant::now();
            }
            let established = peers.established();
            let counts = established.iter().map(|(id, connections)| (*id, count(connections))).collect();
            let (verdicts, asks) = looks.look(&counts, Instant::now());
            for connection in asks.iter().filter_map(|id| established.get(id)).flatten() {
                // An empty datagram says nothing, but it has to be acknowledged (RFC 9221).
                connection.send_datagram(Bytes::new());
            }
            for verdict in verdicts {
                tracing::debug!(target: "dtt::node", ?verdict);
                match verdict {
                    Verdict::Silent(peer) => peers.set_silent(peer, true),
                    Verdict::Back(peer) => peers.set_silent(peer, false),
                    Verdict::NobodyAnswers => {}
                }
                on_verdict(verdict);
            }
        }
    }
}

fn count(connections: &[Connection]) -> Counts {
    let mut counts = Counts { heard: 0, sent: 0, round_trip: Duration::ZERO };
    for connection in connections {
        let stats = connection.counters();
        counts.heard += stats.acks;
        counts.sent += stats.sent;
        let round_trip = connection.round_trip().unwrap_or_default();
        counts.round_trip = counts.round_trip.max(round_trip);
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT_ONCE: Duration = Duration::from_millis(20);

    fn peer(n: u8) -> EndpointId {
        iroh::SecretKey::from_bytes(&[n; 32]).public()
    }

    /// Looks for this long. In each look, something is sent to all peers, and those in `alive` answer.
    fn look(looks: &mut Looks, now: &mut Instant, time: Duration, all: &[u8], alive: &[u8]) -> Vec<Verdict> {
        let mut verdicts = Vec::new();
        for _ in 0..time.as_millis() / LOOK.as_millis() {
            *now += LOOK;
            let counts = all.iter().map(|n| {
                let known = looks.peers.get(&peer(*n)).map_or((0, 0), |peer| (peer.heard, peer.sent));
                let heard = known.0 + u64::from(alive.contains(n));
                (peer(*n), Counts { heard, sent: known.1 + 1, round_trip: AT_ONCE })
            });
            verdicts.extend(looks.look(&counts.collect(), *now).0);
        }
        verdicts
    }

    #[test]
    fn who_answers_nothing_while_others_do_is_silent_until_it_answers() {
        let (mut looks, mut now) = (Looks::default(), Instant::now());
        assert_eq!(look(&mut looks, &mut now, REST, &[1, 2, 3], &[1, 2, 3]), []);
        assert_eq!(look(&mut looks, &mut now, SILENT - LOOK, &[1, 2, 3], &[1, 2]), [], "not yet");
        let verdicts = look(&mut looks, &mut now, REST, &[1, 2, 3], &[1, 2]);
        assert_eq!(verdicts, [Verdict::Silent(peer(3))], "told once");
        assert_eq!(look(&mut looks, &mut now, REST, &[1, 2, 3], &[1, 2, 3]), [Verdict::Back(peer(3))]);
        assert!(!looks.waits());
    }

    #[test]
    fn where_nobody_answers_others_are_asked_before_all_count_as_silent() {
        let (mut looks, mut now) = (Looks::default(), Instant::now());
        look(&mut looks, &mut now, REST, &[1, 2], &[1, 2]);
        let verdicts = look(&mut looks, &mut now, DEAF - LOOK, &[1, 2], &[]);
        assert!(!verdicts.is_empty() && verdicts.iter().all(|it| *it == Verdict::NobodyAnswers), "{verdicts:?}");
        let mut one_answers = Looks::default();
        std::mem::swap(&mut one_answers.peers, &mut looks.peers);
        let verdicts = look(&mut one_answers, &mut now, LOOK, &[1, 2], &[1]);
        assert_eq!(verdicts, [Verdict::Silent(peer(2))], "now somebody does");
        let (mut looks, mut now) = (Looks::default(), Instant::now());
        look(&mut looks, &mut now, REST, &[1, 2], &[1, 2]);
        let silent = look(&mut looks, &mut now, DEAF * 2, &[1, 2], &[]);
        assert_eq!(silent.iter().filter(|it| matches!(it, Verdict::Silent(_))).count(), 2);
    }

    #[test]
    fn a_process_that_stood_still_blames_nobody() {
        let (mut looks, mut now) = (Looks::default(), Instant::now());
        look(&mut looks, &mut now, REST, &[1, 2], &[1, 2]);
        look(&mut looks, &mut now, LOOK, &[1, 2], &[1]);
        now += REST * 10;
        assert_eq!(look(&mut looks, &mut now, LOOK * 2, &[1, 2], &[1]), []);
    }

    #[test]
    fn who_was_sent_nothing_owes_no_answer() {
        let (mut looks, mut now) = (Looks::default(), Instant::now());
        for round in 0..100 {
            now += LOOK;
            let counts = [(peer(1), round), (peer(2), 7)]
                .map(|(peer, count)| (peer, Counts { heard: count, sent: count, round_trip: AT_ONCE }));
            assert_eq!(looks.look(&counts.into(), now), (vec![], vec![]));
        }
    }
}
