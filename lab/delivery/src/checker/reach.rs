//! Which members an answer that claims completeness has to cover. It asks the simulated network what could have been reached, and not
//! which links the engine happened to have.

use std::{ops::Range, time::Duration};

use dtt_core::DeliveryConfig;

use super::{
    exemptions::IDLE_TIMEOUT,
    model::{INTRODUCTION, MOMENT, Model, REACHABLE, before},
};
use crate::{scenario::Feature, trace::Sample};

impl Model<'_> {
    /// The keepers that a process could find, and could reach during all of this time.
    pub(super) fn reachable_keepers(&self, process: usize, time: Range<Duration>) -> Vec<usize> {
        let is_reachable = |keeper: &usize| {
            let is_known =
                self.is_in_directory(process, *keeper, time.clone()) || self.finds(process, *keeper, time.clone());
            is_known && self.is_listed(*keeper, time.clone()) && self.has_nobody_missed(*keeper, time.end)
        };
        self.trace.living(time.clone()).filter(|it| *it != process).filter(is_reachable).collect()
    }

    /// Whether the slow link has been congested for a whole `delivery.gap_wait`, which puts members out of reach. replication.md: a node
    /// then stops waiting for an offer, "even if congestion has merely delayed it".
    pub(super) fn is_saturated(&self, at: Duration) -> bool {
        let waited = self.trace.during(before(at, DeliveryConfig::default().gap_wait()));
        waited.iter().all(|sample| sample.is_congested)
    }

    /// Whether a keeper's advertisement has had the time to reach a process.
    fn is_in_directory(&self, process: usize, keeper: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let time = time.start.saturating_sub(REACHABLE)..time.end;
        trace.processes[keeper].joined.is_some_and(|joined| joined < time.start)
            && trace.were_connected(process, keeper, time.clone())
            && !trace.was_congested(time)
    }

    /// Whether a catch-up in this time has to hear from a neighbor. One that is evicted meanwhile stays a source until it answers or a dial
    /// fails.
    pub(super) fn stays_source(&self, process: usize, neighbor: usize, time: Range<Duration>) -> bool {
        let (trace, own) = (self.trace, &self.trace.processes[process]);
        let Some(last) = trace.until(time.start).last() else { return false };
        if !last.are_neighbors(process, neighbor) || trace.lost_neighbor(process, neighbor, last.at..time.start) {
            return false;
        }
        // Only a live subscriber shows an eviction between that sample and the start.
        let was_neighbor = own.reads_live || last.at == time.start;
        let is_reachable = trace.was_sound(process, time.clone())
            && trace.was_sound(neighbor, time.clone())
            && !trace.failed_to_reach(neighbor, time.clone()).any(|member| member == own.member);
        // replication.md: a source has failed when "the failure detector has declared it dead". The path may have broken before the
        // call, as a tunnel does whose forwarder is killed. The loss of such a neighbor is no eviction.
        // Without a live subscriber, only the samples show that loss.
        let is_lost = trace.lost_neighbor(process, neighbor, time.clone())
            || !own.reads_live && !trace.had_neighbor(process, neighbor, time.clone());
        let is_dead = is_lost && trace.was_broken(own.member, neighbor, time.clone());
        was_neighbor && is_reachable && !is_dead || trace.were_neighbors(process, neighbor, time)
    }

    /// A keeper that was linked to a process when a call began, if no keeper can have answered that call.
    pub(super) fn silent_keeper(&self, process: usize, time: Range<Duration>) -> Option<usize> {
        let others = self.trace.living(time.start.saturating_sub(IDLE_TIMEOUT)..time.end).filter(|it| *it != process);
        let keepers: Vec<usize> = others.filter(|it| self.member(*it).is_keeper()).collect();
        if !keepers.iter().all(|keeper| self.was_silent(process, *keeper, time.clone())) {
            return None;
        }
        keepers.into_iter().find(|keeper| self.is_linked(process, *keeper, time.start))
    }

    /// Whether no packet of another process can have reached a process in this time.
    fn was_silent(&self, process: usize, other: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let (own, theirs) = (&trace.processes[process], &trace.processes[other]);
        let is_silent = |sample: &Sample| {
            theirs.killed.is_some_and(|at| at <= sample.at)
                || sample.stopped.contains(&other)
                || sample.cut_off.contains(&own.member) != sample.cut_off.contains(&theirs.member)
        };
        let first = trace.until(time.start).len().saturating_sub(1);
        trace.until(time.end)[first..].iter().all(is_silent)
    }

    /// Whether a process knows a keeper as its neighbor, and has seen no sign that it is gone.
    fn is_linked(&self, process: usize, keeper: usize, at: Duration) -> bool {
        let trace = self.trace;
        let Some(last) = trace.until(at).iter().rfind(|it| it.are_neighbors(process, keeper)) else { return false };
        let introduction = before(last.at.saturating_sub(MOMENT), INTRODUCTION);
        trace.processes[process].reads_live
            && trace.were_neighbors(process, keeper, introduction.clone())
            && !trace.was_congested(introduction)
            && trace.was_sound(process, last.at..at)
            && !trace.lost_neighbor(process, keeper, last.at..at)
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
        // The search ends after 5 s, and a dial through a NAT may take longer.
        let is_public = self.scenario.nats.get(theirs.member).is_none_or(Option::is_none);
        let samples = trace.during(before_start.start..time.end);
        let mut since_open = samples.iter().filter(|it| own.opened.is_none_or(|opened| opened < it.at));
        (own.named.contains(&keeper) || is_in_dht)
            && is_plain
            && theirs.started + REACHABLE < own.started
            && trace.was_sound(keeper, before_start.start..time.end)
            && is_public
            && samples.iter().all(|it| it.cut_off.is_empty() && !it.is_congested)
            && since_open.all(|it| it.components.contains_key(&process))
            && earlier.all(|it| it == keeper || trace.were_connected(it, keeper, before_start.clone()))
    }
}
