//! Suppresses needless dials in a stable swarm. A handshake costs as many bytes as five minutes of a neighbor's keep-alives.
//!
//! After each shuffle, a node with capacity asks a peer to be its neighbor. In a small swarm that is the same light member each minute,
//! which has no capacity, and would pay more for refusing than for agreeing.

use std::time::Duration;

use iroh_gossip::proto::{
    Config, Event, PeerIdentity,
    topic::{InEvent, OutEvent},
};
use tokio::time::Instant;

use super::{
    Swarm,
    messages::{SHUFFLE_REPLY, begins_with},
};
use crate::gossip::timers;

/// Byte prefixes of `Shuffle`, `Neighbor` of low priority, and `Disconnect`.
const SHUFFLE: &[u8] = &[0, 2];
const REQUEST: &[u8] = &[0, 4, 1];
const DISCONNECT: &[u8] = &[0, 5];
const MAX_REFUSED: usize = 32;

/// The peers that have refused since the neighbors last changed, and when that was.
#[derive(Debug)]
pub(super) struct Refusals<P>(Vec<P>, Option<Instant>);

impl<P> Default for Refusals<P> {
    fn default() -> Self {
        Self(Vec::new(), None)
    }
}

impl<P: PeerIdentity> Swarm<P> {
    /// Like [`Swarm::step`], without the messages that are not worth a dial.
    pub(super) fn step_sparingly(&mut self, event: InEvent<P>, now: Instant) -> Vec<OutEvent<P>> {
        let mut skips_reply = false;
        if let InEvent::RecvMessage(from, message) = &event {
            let is_asked = !self.is_neighbor(from) && self.asked.iter().any(|asked| asked.peer == *from);
            let refused = &mut self.refusals.0;
            if is_asked && refused.len() < MAX_REFUSED && !refused.contains(from) && begins_with(message, &[DISCONNECT])
            {
                refused.push(*from);
            }
            // A light member leaves the answers to shuffles to others, unless it has capacity.
            let is_light = self.slots < Config::default().membership.active_view_capacity;
            skips_reply = is_light && !self.has_room() && begins_with(message, &[SHUFFLE]);
        }
        let mut outputs = self.step(event, now);
        let is_change =
            |it: &OutEvent<P>| matches!(it, OutEvent::EmitEvent(Event::NeighborUp(_) | Event::NeighborDown(_)));
        let quiet = self.refusals.1.map_or(Duration::MAX, |since| now.saturating_duration_since(since));
        if quiet >= timers::REFUSAL_TTL || outputs.iter().any(is_change) {
            self.refusals = Refusals(Vec::new(), Some(now));
        }
        let skips_refusers = quiet >= timers::STABLE_AFTER && self.neighbors.len() > self.slots / 2;
        outputs.retain(|output| match output {
            OutEvent::SendMessage(to, message) if !self.is_neighbor(to) => {
                // The state machine asks another peer when this one has not answered.
                let is_in_vain = skips_refusers && self.refusals.0.contains(to) && begins_with(message, &[REQUEST]);
                !(is_in_vain || skips_reply && begins_with(message, &[SHUFFLE_REPLY]))
            }
            _ => true,
        });
        outputs
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use iroh_gossip::proto::{Command, PeerData};

    use super::*;

    #[test]
    fn a_light_member_of_a_quiet_swarm_is_in_touch_with_its_neighbors_alone() {
        let (begin, mut due) = (Instant::now(), BTreeMap::new());
        let start = |id: u8| {
            let mut config = Config::default();
            config.broadcast.cache_evict_interval = timers::REFUSAL_TTL;
            if id == 5 {
                (config.membership.active_view_capacity, config.membership.shuffle_interval) = (3, timers::REFUSAL_TTL);
            }
            Swarm::new(id, PeerData::default(), config, [id; 32])
        };
        let mut nodes: Vec<_> = (0..6).map(start).collect();
        for id in 1..6 {
            due.insert((Duration::from_secs(id.into()), 0), (id, InEvent::Command(Command::Join(vec![id - 1]))));
        }
        let mut sent = 0;
        while let Some(((at, _), (id, event))) = due.pop_first().filter(|((at, _), _)| at.as_secs() < 3000) {
            for output in nodes[usize::from(id)].handle(event, begin + at) {
                let (after, next) = match output {
                    OutEvent::ScheduleTimer(after, timer) => (after, (id, InEvent::TimerExpired(timer))),
                    OutEvent::SendMessage(to, message) => {
                        let is_dial = [id, to].contains(&5) && !nodes[usize::from(id)].is_neighbor(&to);
                        assert!(!is_dial || at.as_secs() < 600, "{id} to {to} after {at:?}: {message:?}");
                        (Duration::from_millis(20), (to, InEvent::RecvMessage(id, message)))
                    }
                    _ => continue,
                };
                sent += 1;
                due.insert((at + after, sent), next);
            }
        }
        assert_eq!(nodes[5].neighbors.len(), 3);
    }
}
