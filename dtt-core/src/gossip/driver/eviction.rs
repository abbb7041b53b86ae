//! Which neighbors a node lets go of: those that answer nothing, take nothing, or no longer prove that they are members.

use std::time::Duration;

use bytes::Bytes;
use iroh::EndpointId;
use iroh_gossip::proto::{Command, topic::InEvent};
use rand::seq::IteratorRandom;

use super::{Due, Member, PROVE, StreamAuth, frame};
use crate::{
    base::{random, time::Instant},
    peers::failure_detector::Verdict,
};

/// Known peers that are asked at once if no neighbor answers.
const ASKED_AT_ONCE: usize = 2;
/// How often links that have something to send are checked. Those who wait for a peer that lags notice it then.
const LOOK: Duration = Duration::from_secs(1);

impl Member {
    /// Acts on what was found out about a peer: see `silence.rs`.
    pub(crate) fn take_verdict(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Silent(peer) => {
                self.swarm.set_silent(&peer, true);
                // On other topics, a member that was stopped for a moment would miss what was said, so it only loses its place to the
                // next newcomer.
                if self.neighbors.contains(&peer) && self.auth.as_ref().is_some_and(StreamAuth::repairs) {
                    self.let_go(peer);
                }
            }
            Verdict::Back(peer) => {
                self.swarm.set_silent(&peer, false);
                if self.left_silent.remove(&peer) && !self.neighbors.contains(&peer) && self.swarm.has_room() {
                    self.handle(InEvent::Command(Command::Join(vec![peer])));
                }
            }
            // Others may be within reach.
            Verdict::NobodyAnswers if !self.neighbors.is_empty() => {
                let others = self.known.iter().map(|(peer, _)| *peer).filter(|peer| !self.neighbors.contains(peer));
                let others = others.sample(&mut random::rng(), ASKED_AT_ONCE);
                self.handle(InEvent::Command(Command::Join(others)));
            }
            Verdict::NobodyAnswers => {}
        }
    }

    /// Lets go of a neighbor that answers nothing, and tells it when it can hear again: otherwise it would go on believing that it
    /// hears us.
    fn let_go(&mut self, peer: EndpointId) {
        self.lose(peer);
        if self.common.peers.connection_to(&peer).is_some() {
            self.left_silent.insert(peer);
            self.link(peer).send(Bytes::from_static(frame::STAYS));
            self.link(peer).finish();
        }
    }

    /// Lets go of neighbors that take nothing, or very little.
    pub(crate) fn look(&mut self) {
        self.looks = false;
        let stalled = self.links.iter_mut().filter_map(|(peer, link)| {
            let waits = link.waits_for_a_stream();
            if waits {
                self.common.peers.tell_of_few_streams(peer);
            }
            link.is_stalled().then_some((*peer, waits))
        });
        for (peer, waits) in stalled.collect::<Vec<_>>() {
            tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), "a neighbor takes nothing");
            if waits { self.lose(peer) } else { self.let_go(peer) }
        }
        if self.links.values().any(|link| link.is_unsent()) {
            self.look_later();
        }
    }

    /// In each period, the keys of the streams' proofs change with the rotation. This node begins new streams, and lets go
    /// of peers that have not done so for too long: they are members no more.
    pub(crate) fn prove(&mut self) {
        let now = self.common.peers.unix_seconds();
        self.links.values_mut().for_each(|link| link.renew(now));
        let former = self.links.iter_mut().filter_map(|(peer, link)| link.is_unproven(now).then_some(*peer));
        for peer in former.collect::<Vec<_>>() {
            tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), "a peer no longer proves that it is a member");
            self.auth.iter().for_each(|auth| auth.lets_go(peer));
            self.lose(peer);
        }
        self.timers.insert(Instant::now() + PROVE, Due::Prove);
    }

    pub(crate) fn look_later(&mut self) {
        if !self.looks {
            self.looks = true;
            self.timers.insert(Instant::now() + LOOK, Due::Look);
        }
    }

    pub(crate) fn lose(&mut self, peer: EndpointId) {
        self.link(peer).reset();
        self.handle(InEvent::PeerDisconnected(peer));
    }
}
