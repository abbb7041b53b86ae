//! Ends all faults, lets the members converge, and collects their last answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dtt_core::MessageId;
use rand::seq::IteratorRandom;
use tokio::time::Instant;

use super::{CONVERGENCE, DISCOVERY, SAMPLE_INTERVAL, World};
use crate::{
    machine::lock,
    program::Command,
    redials::{REUNION, Redials},
    scenario::Step,
    trace::Seen,
};

/// How long a swarm may stay split or busy after its last message. A slow link takes its time for a flood of them.
const MAX_HEALING: Duration = Duration::from_secs(300);

impl World<'_> {
    pub(super) async fn converge(&mut self) {
        lock(&self.trace).is_healed = true;
        self.network.partition(BTreeSet::new());
        self.network.set_loss(0.0);
        for who in 0..self.machines.len() {
            for step in
                [Step::SetClock(who, 0), Step::FullDisk(who, false), Step::SlowDisk(who, false), Step::Start(who)]
            {
                self.take(&step);
            }
        }
        // The faults may have prevented all of the workload.
        if lock(&self.trace).published.is_empty() {
            self.take(&Step::Publish(0, vec![20]));
        }
        let healed = Instant::now();
        let (mut connected_since, mut helped) = (healed, healed);
        let mut redials_since = BTreeMap::new();
        while connected_since.elapsed() < CONVERGENCE {
            self.wait(SAMPLE_INTERVAL).await;
            let components: Vec<Vec<usize>> = self.sample().into_values().collect();
            let is_busy = self.network.is_congested() || !self.are_all_idle();
            if !is_busy && components.first().is_some_and(|first| first.len() == self.remaining().len()) {
                continue;
            }
            connected_since = Instant::now();
            if healed.max(self.last_delivery()).elapsed() > MAX_HEALING {
                return lock(&self.trace).errors.push(format!("the swarm stays split or busy: {components:?}"));
            }
            if helped.elapsed() > DISCOVERY {
                helped = Instant::now();
                self.replace_failing_logs();
                self.supply_list();
                self.supply_owners_address();
                let Some((process, contact)) = self.due_redial() else {
                    self.introduce(&components);
                    continue;
                };
                let since = redials_since.entry((process, contact)).or_insert(helped);
                if since.elapsed() > REUNION {
                    let error = format!("dialing: process {process} does not redial process {contact}");
                    return lock(&self.trace).errors.push(error);
                }
            }
        }
    }

    /// A process that has to end a split by itself, and whom it has to dial.
    fn due_redial(&self) -> Option<(usize, usize)> {
        self.note_network();
        Redials { scenario: self.scenario, trace: &lock(&self.trace) }.across_split()
    }

    /// Has a program of each component name a member of another one.
    fn introduce(&mut self, components: &[Vec<usize>]) {
        for pair in components.windows(2) {
            // Only the first member is sure to be reachable.
            let (named, callers) = match self.scenario.nats.is_empty() {
                true => (self.representative(&pair[0]), &pair[1]),
                false => (0, &pair[usize::from(!pair[1].contains(&0))]),
            };
            let open = self.machines[named].running.as_ref().and_then(|running| lock(&running.open).clone());
            if let Some((node, _)) = open {
                self.command(self.representative(callers), Command::Join(node.addr()));
            }
        }
    }

    /// A full member if there is one, since two leaves that have hosts do not become neighbors.
    fn representative(&self, component: &[usize]) -> usize {
        let full_member = component.iter().find(|who| !self.scenario.members[**who].only_publishes);
        *full_member.unwrap_or(&component[0])
    }

    /// When a subscriber last got a message.
    fn last_delivery(&self) -> Instant {
        let trace = lock(&self.trace);
        let events = trace.processes.iter().flat_map(|process| process.plain.iter().chain(&process.cursor));
        let deliveries = events.filter(|(_, seen)| matches!(seen, Seen::Message { .. }));
        self.network.start + deliveries.map(|(at, _)| *at).max().unwrap_or_default()
    }

    /// logs.md, on a log that has lost its list: "choose a member that knows of every removal", and "use a ticket with its address".
    /// If that member is behind a NAT, "let it dial the node".
    fn supply_list(&mut self) {
        let open = |who: usize| self.machines[who].running.as_ref().and_then(|running| lock(&running.open).clone());
        let Some(owner) = open(0).filter(|(_, topic)| topic.lacks_access_list()).map(|(node, _)| node.addr()) else {
            return;
        };
        let lists = (1..self.machines.len()).filter_map(|who| {
            let (node, topic) = open(who).filter(|(_, topic)| !topic.lacks_access_list())?;
            // A member that has never met the owner is not in its own list.
            let list = topic.access().ok().filter(|list| list.role(node.id()).is_some())?;
            Some((list.version, who, node.addr()))
        });
        let source = lists.max_by_key(|(version, _, address)| (*version, address.id));
        self.kill(0);
        self.machines[0].list_source = Some(source.as_ref().map_or(owner.id, |(.., address)| address.id));
        self.start(0);
        if let Some((_, who, address)) = source {
            self.command(0, Command::Join(address));
            if self.scenario.nats.get(who).is_some_and(Option::is_some) {
                self.command(who, Command::Join(owner));
            }
        }
    }

    /// logs.md: "A node that can reach the owner fetches the list automatically". The simulated network cannot look up an address.
    fn supply_owners_address(&mut self) {
        let open = |who: usize| self.machines[who].running.as_ref().and_then(|running| lock(&running.open).clone());
        let Some((owner, _)) = open(0) else { return };
        let lacks_list = |who: &usize| open(*who).is_some_and(|(_, topic)| topic.lacks_access_list());
        let members: Vec<usize> = (1..self.machines.len()).filter(lacks_list).collect();
        for who in members {
            self.command(who, Command::Join(owner.addr()));
        }
    }

    /// Whether an author has left for good, or come back under another key. If it has a log or a weak link, the others wait for it in vain.
    pub(super) fn has_lost_an_author(&self) -> bool {
        let processes = &lock(&self.trace).processes;
        let has_restarted = |who: usize| processes.iter().filter(|process| process.member == who).count() > 1;
        // A member whose paths all lead across a slow link takes its own link for congested.
        let has_slow_link = self.scenario.weak_link.is_some() || self.scenario.slow_link.is_some();
        let mut members = self.scenario.members.iter().enumerate();
        members.any(|(who, member)| {
            let is_awaited = member.log.is_some() || has_slow_link;
            is_awaited && (self.machines[who].has_departed || !member.keeps_key && has_restarted(who))
        })
    }

    /// The tables are read before any call can make them catch up. Then the jobs fetch theirs.
    pub(super) async fn read_tables(&mut self) {
        (0..self.machines.len()).for_each(|who| self.command(who, Command::Settle));
        self.wait_until_idle().await;
        (0..self.machines.len()).for_each(|who| self.command(who, Command::Values));
        self.wait_until_idle().await;
    }

    pub(super) async fn sync_all(&mut self) {
        (0..self.machines.len()).for_each(|who| self.command(who, Command::Sync));
        self.wait_until_idle().await;
    }

    async fn wait_until_idle(&mut self) {
        let begin = Instant::now();
        while !self.are_all_idle() && begin.elapsed() < CONVERGENCE {
            self.wait(SAMPLE_INTERVAL).await;
        }
    }

    pub(super) async fn collect_answers(&mut self) {
        let messages = lock(&self.trace).published.keys().copied().sample(&mut rand::rng(), 2);
        // Reading a log may find damage, which is repaired. So the holders are asked first.
        self.ask(&[0], &messages).await;
        self.ask(&self.remaining()[1..], &[]).await;
        let trace = &mut *lock(&self.trace);
        for (who, machine) in self.machines.iter().enumerate() {
            trace.rebuilds.extend(lock(&machine.disk).rebuilds.iter().map(|at| (who, *at - self.network.start)));
        }
        for (who, machine) in self.machines.iter().enumerate().filter(|(_, it)| !it.has_departed) {
            match machine.running.as_ref().and_then(|running| trace.processes[running.number].last.as_mut()) {
                Some(answers) => {
                    let (files, disk) = (self.files_of_log(who), lock(&machine.disk));
                    answers.disk_bytes = files.iter().filter_map(|path| disk.read(path)).map(<[u8]>::len).sum();
                }
                None => trace.errors.push(format!("member {who} does not answer")),
            }
        }
    }

    async fn ask(&mut self, members: &[usize], messages: &[MessageId]) {
        members.iter().for_each(|who| self.command(*who, Command::Answer(messages.to_vec())));
        for _ in 0..40 {
            self.wait(SAMPLE_INTERVAL).await;
            let processes = &lock(&self.trace).processes;
            if members.iter().flat_map(|who| &self.machines[*who].running).all(|it| processes[it.number].last.is_some())
            {
                break;
            }
        }
    }
}
