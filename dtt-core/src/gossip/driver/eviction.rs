//! Evicts neighbors that are unresponsive, have stopped reading, or no longer prove their membership.

use bytes::Bytes;
use iroh::EndpointId;
use iroh_gossip::proto::{Command, topic::InEvent};
use rand::seq::IteratorRandom;

use super::{Due, GossipDriver, frame};
use crate::{
    base::{random, time::Instant},
    gossip::timers,
    peers::failure_detector::Verdict,
};

/// Known peers to join if no neighbor responds.
const FALLBACK_JOINS: usize = 2;

impl GossipDriver {
    /// Applies a verdict of the failure detector.
    pub(super) fn apply_verdict(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Suspected(peer) => {
                self.overlay.swarm.set_silent(&peer, true);
                // Without retransmission, a briefly stopped member would lose messages. There it is only first in line for replacement.
                if self.neighbors.contains(&peer) && self.access.retransmits() {
                    self.evict(peer);
                }
            }
            // The neighbor is lost with its connection, and joined again over the next one.
            Verdict::PathBroken(peer) => {
                if self.neighbors.contains(&peer) {
                    self.evicted_suspects.insert(peer);
                }
            }
            Verdict::Recovered(peer) => {
                self.overlay.swarm.set_silent(&peer, false);
                if self.evicted_suspects.remove(&peer)
                    && !self.neighbors.contains(&peer)
                    && self.overlay.swarm.has_room()
                {
                    self.handle(InEvent::Command(Command::Join(vec![peer])));
                }
            }
            // Others may be within reach. On a weak link, the answers are more likely late, and the joins would make them later.
            Verdict::AllUnresponsive if !self.neighbors.is_empty() && !self.common.peers.own_link().is_weak() => {
                let others =
                    self.known_peers.iter().map(|(peer, _)| *peer).filter(|peer| !self.neighbors.contains(peer));
                let others = others.sample(&mut random::rng(), FALLBACK_JOINS);
                self.handle(InEvent::Command(Command::Join(others)));
            }
            Verdict::AllUnresponsive => {}
            Verdict::LinkCongested => self.note_congested_link(),
            Verdict::LinkQuiet => self.test_weak_link(),
            Verdict::LinkRecovered => self.note_recovered_link(),
        }
    }

    /// Evicts a neighbor, and queues a `Disconnect` so that it knows if it recovers.
    fn evict(&mut self, peer: EndpointId) {
        self.disconnect(peer);
        if self.common.peers.connection_to(&peer).is_some() {
            self.evicted_suspects.insert(peer);
            self.link(peer).send(Bytes::from_static(frame::DISCONNECT_ALIVE));
            self.link(peer).finish();
        }
    }

    /// Evicts neighbors that read little or nothing.
    pub(super) fn evict_stalled(&mut self) {
        self.is_stall_check_scheduled = false;
        let stalled = self.links.active_mut().filter_map(|(peer, link)| {
            let waits = link.waits_for_a_stream();
            if waits {
                self.common.peers.warn_of_stream_limit(peer);
            }
            let is_stalled = link.is_stalled() && !link.excuse_slow_link(&self.common.peers);
            is_stalled.then_some((*peer, waits))
        });
        for (peer, waits) in stalled.collect::<Vec<_>>() {
            tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), "a neighbor takes nothing");
            if waits { self.disconnect(peer) } else { self.evict(peer) }
        }
        if self.links.active().any(|(_, link)| link.is_unsent()) {
            self.schedule_stall_check();
        }
    }

    /// The keys of the proofs change each period. Reopens this node's streams, and evicts peers that have not reopened theirs in time.
    pub(super) fn renew_proofs(&mut self) {
        let now = self.common.peers.unix_seconds();
        for link in self.links.values_mut() {
            link.renew(now);
        }

        let former = self.links.iter_mut().filter_map(|(peer, link)| link.is_unproven(now).then_some(*peer));
        for peer in former.collect::<Vec<_>>() {
            tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), "a peer no longer proves that it is a member");
            self.access.on_proof_expired(peer);
            self.disconnect(peer);
        }
        self.timers.insert(Instant::now() + timers::PROOF_CHECK_INTERVAL, Due::ProofCheck);
    }

    pub(super) fn schedule_stall_check(&mut self) {
        if !self.is_stall_check_scheduled {
            self.is_stall_check_scheduled = true;
            self.timers.insert(Instant::now() + timers::STALL_CHECK_INTERVAL, Due::StallCheck);
        }
    }

    pub(super) fn disconnect(&mut self, peer: EndpointId) {
        self.link(peer).reset();
        self.handle(InEvent::PeerDisconnected(peer));
    }
}
