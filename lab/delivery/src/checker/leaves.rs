//! A leaf has one host, a keeper if it can, and stores no message that it has not asked for. `values/leaves.rs` has its values.

use std::{ops::Range, time::Duration};

use super::{
    model::{Model, before},
    progress::PROGRESS,
};
use crate::{
    redials::{REUNION, Redials},
    scenario::LONGEST_CUT,
    trace::{Sample, short},
};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    let leaves = (0..model.trace.processes.len()).filter(|it| model.member(*it).only_publishes);
    for leaf in leaves.filter(|_| model.are_correct()) {
        let checks = [without_keeper, several_hosts, unasked_message];
        let found = checks.iter().filter_map(|check| check(model, leaf));
        violations.extend(found.map(|it| format!("leaves: process {leaf} {it}")));
    }
    violations
}

/// connectivity.md: "After power cuts of up to ten minutes, in any order, a leaf has a keeper as its host within 90 s of the return of a
/// keeper that it knows or that its ticket names".
fn without_keeper(model: &Model<'_>, leaf: usize) -> Option<String> {
    let Model { scenario, trace, .. } = *model;
    let redials = Redials { scenario, trace };
    let started = trace.processes[leaf].started;
    let has_keeper = |sample: &Sample| sample.neighbors_of(leaf).any(|it| model.member(it).is_keeper());
    for outage in trace.samples.split(|it| it.at < started || has_keeper(it)) {
        let [first, .., last] = outage else { continue };
        for keeper in trace.living(first.at..last.at).filter(|it| model.member(*it).is_keeper()) {
            let is_overdue = |time: &Range<Duration>| {
                // The samples show a process only once it has opened its log.
                time.start <= first.at + LONGEST_CUT + PROGRESS
                    && time.start + REUNION < time.end
                    && redials.can_redial(leaf, keeper, time.start)
            };
            if let Some(time) = times_in_reach(outage, leaf, keeper).find(is_overdue) {
                return Some(format!("has no keeper as its host during {time:.1?}, although process {keeper} is one"));
            }
        }
    }
    None
}

/// The times in which both processes ran, and no fault stood between them.
fn times_in_reach(samples: &[Sample], leaf: usize, keeper: usize) -> impl Iterator<Item = Range<Duration>> {
    let is_hindered = move |sample: &Sample| {
        let do_both_run = sample.components.contains_key(&leaf) && sample.components.contains_key(&keeper);
        !do_both_run || sample.has_fault || sample.is_congested || !sample.cut_off.is_empty()
    };
    samples.split(is_hindered).filter_map(|stretch| Some(stretch.first()?.at..stretch.last()?.at))
}

/// replication.md: "A leaf has one host", and "keeps a further host only while that one has no other neighbor".
fn several_hosts(model: &Model<'_>, leaf: usize) -> Option<String> {
    let has_several = |sample: &Sample| {
        let hosts = sample.neighbors_of(leaf).filter(|it| !model.member(*it).only_publishes);
        hosts.filter(|host| sample.neighbors_of(*host).count() > 1).count() > 1
    };
    let time = before(model.trace.settled, PROGRESS);
    let is_lasting = model.trace.during(time.clone()).iter().all(has_several);
    is_lasting.then(|| format!("has several hosts during {time:.1?}"))
}

/// replication.md: "Until its program reads messages, an outbox stores only its own".
fn unasked_message(model: &Model<'_>, leaf: usize) -> Option<String> {
    let trace = model.trace;
    let own = &trace.processes[leaf];
    let member = model.member(leaf);
    if member.gets_messages() || member.log.is_none() || own.last.is_none() {
        return None;
    }
    let stored = model.disks.log(own.member, trace.settled);
    let mut foreign = trace.published.iter().filter(|(_, it)| trace.processes[it.process].member != own.member);
    let (id, _) = foreign.find(|(id, _)| stored.contains(id))?;
    Some(format!("stores {}, which it has not asked for", short(id)))
}

impl Model<'_> {
    /// Whether a leaf has had a host and no other neighbor, from well before this time to its end.
    pub(super) fn has_nothing_to_forward(&self, leaf: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let time = time.start.saturating_sub(PROGRESS)..time.end;
        let has_only_host = |sample: &Sample| {
            let neighbors: Vec<usize> = sample.neighbors_of(leaf).collect();
            matches!(neighbors[..], [host] if !self.member(host).only_publishes)
        };
        // The samples overlook a neighbor that goes at once.
        let mut connections = trace.contacts.iter().filter(|it| it.machine == trace.processes[leaf].member);
        let has_met_leaf =
            connections.any(|it| time.contains(&it.open.start) && self.scenario.members[it.peer].only_publishes);
        !has_met_leaf && trace.was_calm(time.clone()) && trace.during(time).iter().all(has_only_host)
    }
}
