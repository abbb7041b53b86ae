//! The bubble merge: a node with few neighbors looks for more. A small group may be a part that split off.

use std::time::Duration;

use rand::RngExt;

use super::{
    super::{Core, JoinReason, SeenRecord},
    records::{is_my_turn, join, recent_records, smallness, unknown_peers},
    settle::Settle,
    strangers::Strangers,
    timer::Timer,
};
use crate::base::now::Now;

/// In a large swarm, a node with more neighbors than this skips most checks. With this many, it may be in an isolated
/// group of three.
const OF_A_GROUP: usize = 2;
/// The most checks in a row that such a node leaves out: it may be in a larger group that nobody else finds.
const MAX_SKIPPED: u8 = 3;

#[derive(Debug, Default)]
pub(super) struct Bubble {
    settle: Settle,
    timer: Timer,
    strangers: Strangers,
    /// How many checks in a row were left out.
    left_out: u8,
}

impl Bubble {
    pub(super) fn joined(&mut self, core: &mut Core, now: Now) {
        let settings = core.config.merge_config().bubble_merge().enabled();
        // Where storing nodes keep the first record, another lookup returns the same one.
        let is_early = settings.is_some() && core.times.newest_wins();
        let is_early = is_early && recent_records(core, now).iter().all(|record| record.peers.is_empty());
        self.settle.joined(core, now, is_early);
        let settings = core.config.merge_config().bubble_merge().enabled();
        self.timer = Timer::first(now, settings.map(|settings| settings.initial_interval()));
    }

    pub(super) fn stop(&mut self) {
        self.settle.stop();
        self.timer = Timer::default();
        self.strangers = Strangers::default();
    }

    pub(super) fn footprint(&self) -> usize {
        self.strangers.footprint()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.settle.deadline().into_iter().chain(self.timer.deadline()).min()
    }

    pub(super) fn advance(&mut self, core: &mut Core, now: Now) {
        self.settle(core, now);
        self.check(core, now);
    }

    /// If a node has few neighbors a moment after joining, it joins more of the nodes that the bootstrap found. If a
    /// merge brought no neighbor, it tries other nodes: an attacker's records name nodes that do not exist.
    fn settle(&mut self, core: &mut Core, now: Now) {
        if !self.settle.take_due(core, now) {
            return;
        }
        let Some(settings) = core.config.merge_config().bubble_merge().enabled().cloned() else { return };

        let records = if self.settle.follow_joining() { recent_records(core, now) } else { worth_joining(core, now) };
        if !core.has_few_neighbors() {
            // Nodes that started at once may have become several groups, each with enough neighbors. Usually one node of each
            // neighborhood joins another group. If it does not, the later checks find the other groups.
            let is_first = self.settle.follow_joining() && self.strangers.are_new() && core.is_least();
            // The first records show no groups yet.
            let are_early = records.iter().all(|record| record.peers.is_empty());
            if is_first && are_early && self.settle.look_up(core, now) {
                return;
            }

            // The first ones of a group look early, and nobody else in it may see the other group.
            if is_first || self.settle.has_read() || self.strangers.brought_nobody(core) {
                self.strangers.join_one(core, &records, now);
            }
            return;
        }

        let unknown = unknown_peers(core, records.iter());
        if unknown.is_empty() {
            self.settle.look_up(core, now);
        }
        join(core, unknown, settings.max_join_peers(), JoinReason::Bubble);
    }

    /// Whether a node with few neighbors looks for more now. In a large swarm many nodes have few, and each one that joins
    /// takes the places of others.
    fn needs_more(&mut self, core: &mut Core, now: Now) -> bool {
        let needs = core.neighbors.len() <= OF_A_GROUP || self.left_out >= MAX_SKIPPED || is_my_turn(core, now);
        self.left_out += u8::from(!needs);
        needs
    }

    fn check(&mut self, core: &mut Core, now: Now) {
        let Some(settings) = core.config.merge_config().bubble_merge().enabled().cloned() else { return };
        let few = core.has_few_neighbors();
        if self.timer.has_come(now) {
            // With enough neighbors, a check causes no lookup of its own.
            let looks = if few { self.needs_more(core, now) } else { self.timer.takes_lookups_of_publisher(core) };
            if !looks {
                return self.timer.again(core, now, settings.base_interval(), settings.max_jitter());
            }
        }

        if !self.timer.is_due(core, now) {
            return;
        }
        self.timer.again(core, now, settings.base_interval(), settings.max_jitter());

        let records = worth_joining(core, now);
        if few {
            // The lookup may have shown that the swarm is large.
            if !self.needs_more(core, now) {
                return;
            }

            self.left_out = 0;
            let unknown = unknown_peers(core, records.iter());
            if !unknown.is_empty() {
                // Most of these nodes may not exist. If none answers, a few more of the same records are tried.
                self.settle.begin_without_lookup(core, now);
            }
            join(core, unknown, settings.max_join_peers(), JoinReason::Bubble);
            return;
        }

        self.strangers.forget_old(now);
        // A newcomer finds this swarm by itself.
        let with_peers: Vec<_> = records.iter().filter(|record| !record.peers.is_empty()).cloned().collect();
        // Two records of a small swarm always name a common node; two records of a large swarm often do not. The more
        // nodes the records name, the more rarely a stranger is joined.
        let chance = smallness(core, &records);
        if core.rng.random_bool(chance) && self.strangers.join_one(core, &with_peers, now) {
            self.settle.begin(core, now);
        }
    }
}

/// A join makes a dozen members dial. Within its own swarm, only a node with hardly any neighbors causes that.
fn worth_joining(core: &Core, now: Now) -> Vec<SeenRecord> {
    let takes_any = core.has_few_neighbors() && core.neighbors.len() <= OF_A_GROUP;
    recent_records(core, now).into_iter().filter(|record| takes_any || !core.is_of_this_swarm(record, now)).collect()
}
