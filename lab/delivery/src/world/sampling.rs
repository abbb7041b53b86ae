//! Notes who is connected to whom.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dtt_core::Topic;

use super::{Machine, World, processes::Running};
use crate::{
    machine::{Status, lock},
    trace::Sample,
};

impl World<'_> {
    /// Notes which processes are connected. Returns the members of each component.
    pub(super) fn sample(&self) -> BTreeMap<usize, Vec<usize>> {
        let is_sound = |machine: &Machine, running: &Running| {
            let disk = lock(&machine.disk);
            let has_fault = disk.is_full || disk.is_slow || lock(&machine.clock.0).abs() > 300;
            let trace = lock(&self.trace);
            let process = &trace.processes[running.number];
            let is_removed = trace.removal.as_ref().is_some_and(|removal| removal.member == process.member);
            let is_closing = process.closing.is_some() || running.is_closing && process.pending == 1;
            !has_fault
                && !is_closing
                && !is_removed
                && !process.is_faulty
                && running.process.status() == Status::Running
        };
        let last_sample = lock(&self.trace).samples.last().map(|sample| sample.at);
        let (mut sound, mut paused, mut detached, mut has_fault) = (BTreeMap::new(), Vec::new(), Vec::new(), false);
        for (who, machine) in self.machines.iter().enumerate() {
            let Some(running) = &machine.running else { continue };
            let open = lock(&running.open).clone();
            let lacks_list = open.as_ref().is_some_and(|(_, topic)| self.note_missing_list(running.number, topic));
            let has_files = !lacks_list && !self.has_failing_log(who);
            let open = open.filter(|(node, _)| has_files && is_sound(machine, running) && !node.is_suspended());
            let interrupted = lock(&self.trace).processes[running.number].interrupted;
            let was_interrupted = interrupted.is_some() && interrupted >= last_sample;
            let is_detached = lock(&self.trace).is_detached(running.number, Duration::MAX);
            if let Some((node, topic)) = open.filter(|_| !was_interrupted) {
                match (is_detached, node.is_paused()) {
                    (false, false) => {
                        sound.insert(node.id(), (who, running.number, topic.neighbors()));
                        continue;
                    }
                    (false, true) => paused.push((node.id(), who, running.number, topic.neighbors())),
                    (true, false) => detached.push((node.id(), who, running.number, topic.neighbors())),
                    (true, true) => {}
                }
            }
            has_fault |= !self.scenario.members[who].only_publishes;
        }
        let [paused_neighbors, detached_neighbors] = [paused, detached].map(|processes| {
            let mut pairs = BTreeSet::new();
            for (id, who, number, neighbors) in processes {
                let mutual = neighbors.iter().filter_map(|peer| sound.get(peer)).filter(|(.., its)| its.contains(&id));
                let reached = mutual.filter(|(other, ..)| !self.network.is_cut(who, *other));
                pairs.extend(reached.map(|(_, other, _)| (number, *other)));
            }
            pairs
        });
        let (mut components, mut members) = (BTreeMap::new(), BTreeMap::<usize, Vec<usize>>::new());
        let mut pairs = BTreeSet::new();
        for (id, (_, root, _)) in &sound {
            let mut next = vec![id];
            while let Some(id) = next.pop() {
                let (who, number, neighbors) = &sound[id];
                if components.contains_key(number) {
                    continue;
                }
                components.insert(*number, *root);
                members.entry(*root).or_default().push(*who);
                let is_mutual = |peer: &&_| {
                    sound
                        .get(*peer)
                        .is_some_and(|(other, _, its)| its.contains(id) && !self.network.is_cut(*who, *other))
                };
                for peer in neighbors.iter().filter(is_mutual) {
                    let other = sound[peer].1;
                    pairs.insert((other.min(*number), other.max(*number)));
                    next.push(peer);
                }
            }
        }
        let is_reachable = |who: &usize| self.scenario.nats.get(*who).is_none_or(Option::is_none);
        let has_forwarder = members.values().flatten().any(is_reachable)
            && members.values().all(|component| component.len() == 1 || component.iter().any(is_reachable));
        let cut_off: BTreeSet<usize> = (0..self.machines.len()).filter(|who| self.network.is_cut(0, *who)).collect();
        let is_cut = !has_forwarder || !cut_off.is_empty();
        let running = self.machines.iter().flat_map(|machine| &machine.running);
        let stopped = running.filter(|it| it.process.status() == Status::Stopped).map(|it| it.number).collect();
        lock(&self.trace).samples.push(Sample {
            at: self.network.start.elapsed(),
            components,
            is_cut,
            cut_off,
            stopped,
            neighbors: pairs,
            is_congested: self.network.is_congested(),
            has_fault,
            paused_neighbors,
            detached_neighbors,
            traffic: self.network.traffic(),
        });
        members
    }

    /// Returns whether the log of a process lacks its access list.
    fn note_missing_list(&self, process: usize, topic: &Topic) -> bool {
        let lacks_list = topic.lacks_access_list();
        let process = &mut lock(&self.trace).processes[process];
        process.still_lacks_list = lacks_list;
        if lacks_list {
            process.lacks_list_until = Some(self.network.start.elapsed());
            process.serves_without_list |= !topic.neighbors().is_empty();
        }
        lacks_list
    }
}
