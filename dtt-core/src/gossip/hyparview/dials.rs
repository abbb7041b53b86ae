//! A settled node opens no connection, and shuffles ever more rarely. A handshake costs as many bytes as ten minutes of a neighbor's
//! keep-alives.
//!
//! HyParView would dial to answer each shuffle, and to fill a free slot although all other views are full. Without answers, shuffles
//! still refresh the passive views at which they end.

use iroh_gossip::proto::{
    Event, PeerIdentity,
    topic::{InEvent, OutEvent},
};

use super::{
    MAX_NEIGHBOR_MESSAGES, Swarm,
    messages::{Priority, SwarmMessage},
};
use crate::{base::platform::time::Instant, gossip::timers};

/// The pause after a shuffle is so many times the time for which the neighbors had been unchanged.
const SHUFFLE_BACKOFF: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Stability {
    changed_at: Option<Instant>,
    shuffle_at: Option<Instant>,
}

impl<P: PeerIdentity> Swarm<P> {
    pub(super) fn is_settled(&self, now: Instant) -> bool {
        self.stability.changed_at.is_some_and(|at| at + timers::SETTLED_AFTER <= now) && !self.has_few_neighbors()
    }

    /// Like [`Swarm::step`], without the messages that are not worth their cost.
    pub(super) fn step_sparingly(
        &mut self,
        event: InEvent<P>,
        received: Option<&SwarmMessage<P>>,
        now: Instant,
    ) -> Vec<OutEvent<P>> {
        let is_timer = matches!(event, InEvent::TimerExpired(_));
        let is_shuffle = matches!(received, Some(SwarmMessage::Shuffle { .. }));
        let mut outputs = self.step(event, now);

        if outputs.iter().any(|it| matches!(it, OutEvent::EmitEvent(Event::NeighborUp(_) | Event::NeighborDown(_)))) {
            self.stability = Stability::default();
        }
        let changed_at = *self.stability.changed_at.get_or_insert(now);
        let unchanged = now.saturating_duration_since(changed_at);
        let is_settled = self.is_settled(now);

        // `self.neighbors` does not have it yet. A `Neighbor` to it is an answer, and no request.
        let accepted = outputs.iter().find_map(|output| match output {
            OutEvent::EmitEvent(Event::NeighborUp(peer)) => Some(*peer),
            _ => None,
        });
        outputs.retain(|output| {
            let OutEvent::SendMessage(to, sent) = output else { return true };
            let Some(sent) = SwarmMessage::decode(sent) else { return true };

            if is_timer && matches!(sent, SwarmMessage::Shuffle { .. }) {
                // A shuffle makes another member dial this node for the answer, and more members learn of this node.
                let is_due = self.stability.shuffle_at.is_none_or(|at| at <= now) && !self.weakness.is_own;
                if is_due {
                    self.stability.shuffle_at =
                        Some(now + timers::MAX_SHUFFLE_INTERVAL.min(unchanged * SHUFFLE_BACKOFF));
                }
                return is_due;
            }

            if self.is_neighbor(to) || accepted == Some(*to) {
                return true;
            }
            let is_repeated = self.times_asked(to) >= MAX_NEIGHBOR_MESSAGES && !self.has_few_neighbors();
            // Without an answer, the state machine would take the peer for dead.
            if let SwarmMessage::Neighbor { priority: Priority::Low, .. } = sent
                && (is_settled || is_repeated)
                && let Some(refusal) = SwarmMessage::REFUSAL.encode()
            {
                self.step(InEvent::RecvMessage(*to, refusal), now);
                return false;
            }
            !(is_settled && is_shuffle && matches!(sent, SwarmMessage::ShuffleReply { .. }))
        });
        outputs
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, time::Duration};

    use iroh_gossip::proto::{Command, Config, PeerData};

    use super::*;

    #[test]
    fn a_light_member_of_a_quiet_swarm_is_in_touch_with_its_neighbors_alone() {
        let (begin, mut due) = (Instant::now(), BTreeMap::new());
        let start = |id: u8| {
            let mut config = Config::default();
            config.broadcast.cache_evict_interval = timers::MAX_SHUFFLE_INTERVAL;
            if id == 5 {
                (config.membership.active_view_capacity, config.membership.shuffle_interval) =
                    (3, timers::MAX_SHUFFLE_INTERVAL);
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
        assert!(!nodes[5].has_few_neighbors());
    }
}
