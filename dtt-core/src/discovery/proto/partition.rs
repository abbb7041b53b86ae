//! Rejoins neighbors that were lost together, which suggests a network partition.
//!
//! The records of the other side can be found only when the DHT has grown together again and a node looks for them.
//! Neighbors that were cut off can be joined without it.

use std::time::Duration;

use rand::seq::IndexedRandom;

use super::{Action, Core, JoinReason, SeenRecord, merge::is_my_turn};
use crate::{
    base::{ids::PeerId, now::Now},
    discovery::timers,
};

/// Losing this many neighbors at once suggests a partition. A single one has more likely exited or evicted us.
const PARTITION_THRESHOLD: usize = 2;
/// Attempts to rejoin the last stable neighbor.
const LAST_TRIES: u8 = 3;
/// The most lost neighbors that are remembered: more than the gossip layer has neighbors.
pub(super) const FOOTPRINT: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Lost {
    /// The oldest comes first. Members that were killed together must not hide a later partition.
    groups: Vec<Group>,
    /// The last stable neighbor, when it is asked again, and how many times it still is.
    last: Option<(PeerId, Duration, u8)>,
}

/// Neighbors that were lost together.
#[derive(Debug)]
struct Group {
    peers: Vec<PeerId>,
    /// When the last of them went.
    lost_at: Now,
    verdict: Verdict,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    TooFew,
    /// Joining makes others drop a neighbor, which may look like a partition to them, so only some nodes do it.
    LeftToOthers,
    RejoinAt(Duration),
}

impl Group {
    fn deadline(&self) -> Option<Duration> {
        if let Verdict::RejoinAt(at) = self.verdict { Some(at) } else { None }
    }
}

fn next_rejoin(core: &mut Core, now: Now) -> Verdict {
    Verdict::RejoinAt(now.mono + timers::REJOIN_INTERVAL + core.jitter(timers::REJOIN_INTERVAL))
}

impl Lost {
    pub(super) fn footprint(&self) -> usize {
        self.groups.iter().map(|group| group.peers.len()).sum()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.groups.iter().filter_map(Group::deadline).chain(self.last.map(|(_, at, _)| at)).min()
    }

    /// If the new neighbor is one of the lost ones, all of its side is back.
    pub(super) fn neighbor_up(&mut self, peer: PeerId) {
        self.groups.retain(|group| !group.peers.contains(&peer));
    }

    pub(super) fn neighbor_down(&mut self, core: &mut Core, now: Now, peer: PeerId, since: Duration) {
        let stayed = now.mono.saturating_sub(since) >= timers::STABLE_NEIGHBOR_AGE;
        if stayed && core.neighbors.steady(now).next().is_none() && is_my_turn(core, now) {
            self.last = Some((
                peer,
                now.mono + timers::LAST_NEIGHBOR_RETRY_DELAY + core.jitter(timers::LAST_NEIGHBOR_RETRY_DELAY),
                LAST_TRIES,
            ));
        }
        if now.mono.saturating_sub(since) >= timers::PARTITION_NEIGHBOR_AGE {
            self.add(core, now, peer);
        }
    }

    /// A former neighbor may be cut off.
    pub(super) fn add(&mut self, core: &mut Core, now: Now, peer: PeerId) {
        let is_recent = |group: &Group| now.mono.saturating_sub(group.lost_at.mono) <= timers::PARTITION_WINDOW;
        self.groups.retain(|group| is_recent(group) || group.deadline().is_some());
        if self.groups.iter().any(|group| group.peers.contains(&peer)) {
            return;
        }
        let recent = self.groups.pop_if(|group| is_recent(group));
        let mut group = recent.unwrap_or(Group { peers: Vec::new(), lost_at: now, verdict: Verdict::TooFew });
        group.peers.push(peer);
        group.lost_at = now;
        if group.verdict == Verdict::TooFew && group.peers.len() >= PARTITION_THRESHOLD {
            group.verdict = if is_my_turn(core, now) { next_rejoin(core, now) } else { Verdict::LeftToOthers };
        }
        self.groups.push(group);
        if self.footprint() > FOOTPRINT {
            self.groups[0].peers.remove(0);
            self.groups.retain(|group| !group.peers.is_empty());
        }
    }

    /// Forgets lost neighbors that a record of this swarm names long after they went from here: they are part of the
    /// swarm. Only messages from after the partition show this, since both sides know the earlier ones.
    pub(super) fn record(&mut self, core: &Core, record: &SeenRecord) {
        for group in self.groups.iter_mut().filter(|group| record.minute > group.lost_at.minute() + 1) {
            let since = Duration::from_secs((group.lost_at.minute() + 1) * 60);
            if core.names_us(record) || record.hashes.iter().any(|hash| core.window.knows_since(hash, since)) {
                group.peers.retain(|lost| record.publisher != *lost && !record.peers.contains(lost));
            }
        }
        self.groups.retain(|group| !group.peers.is_empty());
    }

    /// Rejoins the last stable neighbor. Killed newcomers stay in the active view until their connections time out, and
    /// displace stable nodes.
    fn ask_last(&mut self, core: &mut Core, now: Now) {
        let Some((peer, at, tries)) = self.last else { return };
        let merges = core.config.merge_config().bubble_merge().enabled().is_some();
        if !merges || !core.is_joined() || core.neighbors.contains(&peer) || core.neighbors.steady(now).next().is_some()
        {
            self.last = None;
        } else if at <= now.mono {
            self.last = (tries > 1).then(|| {
                (
                    peer,
                    now.mono + timers::LAST_NEIGHBOR_RETRY_DELAY + core.jitter(timers::LAST_NEIGHBOR_RETRY_DELAY),
                    tries - 1,
                )
            });
            core.act(Action::Join { peers: vec![peer], reason: JoinReason::Bubble });
        }
    }

    pub(super) fn advance(&mut self, core: &mut Core, now: Now) {
        self.ask_last(core, now);
        self.groups.retain(|group| now.mono < group.lost_at.mono + timers::REJOIN_TIMEOUT);
        let merges = core.config.merge_config().bubble_merge().enabled().is_some();
        for group in self.groups.iter_mut().filter(|group| group.deadline().is_some_and(|at| at <= now.mono)) {
            group.verdict = next_rejoin(core, now);
            // A node without neighbors asks everyone anyway.
            if merges
                && core.is_joined()
                && let Some(peer) = group.peers.choose(&mut core.rng)
            {
                core.act(Action::Join { peers: vec![*peer], reason: JoinReason::Bubble });
            }
        }
    }
}
