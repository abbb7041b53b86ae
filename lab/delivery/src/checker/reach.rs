//! Which keepers an answer that claims completeness has to cover. It asks the simulated network what could have been reached, and not
//! which links the engine happened to have.

use std::{ops::Range, time::Duration};

use super::model::{Model, REACHABLE};
use crate::scenario::Feature;

impl Model<'_> {
    /// The keepers that a process could find, and could reach during all of this time.
    pub(super) fn reachable_keepers(&self, process: usize, time: Range<Duration>) -> Vec<usize> {
        let is_reachable = |keeper: &usize| {
            let is_in_directory = self.has_nobody_missed(*keeper, process, time.clone());
            self.is_listed(*keeper, time.clone()) && (is_in_directory || self.finds(process, *keeper, time.clone()))
        };
        self.trace.living(time.clone()).filter(|it| *it != process).filter(is_reachable).collect()
    }

    /// Whether a newcomer's program or the DHT has led to a keeper, and nothing has stood between the two since.
    fn finds(&self, process: usize, keeper: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let own = &trace.processes[process];
        let theirs = &trace.processes[keeper];
        let mut first_lookups = trace.lookups.iter().filter(|it| it.machine == own.member && it.began == own.started);
        let is_in_dht = first_lookups.any(|lookup| theirs.id.is_some_and(|id| lookup.publishers.contains(&id)));
        // A further topic has lookups of its own, and a lost packet may delay a dial beyond its timeout.
        let is_plain = self.scenario.topics <= 1 && !self.scenario.has(Feature::PacketLoss);
        // A newcomer takes the word of a member that was there before it, so each such member has to know the keeper.
        let before_start = own.started.saturating_sub(REACHABLE)..own.started.saturating_sub(Duration::from_nanos(1));
        let mut earlier = trace.living(own.started..time.end).filter(|it| trace.processes[*it].started < own.started);
        (own.named.contains(&keeper) || is_in_dht)
            && is_plain
            && theirs.started + REACHABLE < own.started
            && trace.was_sound(keeper, before_start.start..time.end)
            && self.is_undisturbed(theirs.started..time.end)
            && earlier.all(|it| it == keeper || trace.were_connected(it, keeper, before_start.clone()))
    }
}
