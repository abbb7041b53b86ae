//! Runs a scenario: its steps, then the end of all faults, then the time in which the members have to converge.

mod bugs;
mod ending;
mod files;
pub(crate) mod pages;
mod processes;
mod requests;
mod sampling;
mod steps;

use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{EndpointId, SecretKey, Ticket, generate_secret_key};
use tokio::time::{Instant, sleep};

use self::processes::Running;
use crate::{
    disks::{Disks, LogPaths},
    machine::{Backup, Clock, Disk, Network, Status, lock},
    scenario::{Feature, Scenario},
    trace::Trace,
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const SLOW_LOOKUP: Duration = Duration::from_millis(1500);
/// After so long without a step, little changes, and samples are rare.
const LONG_PAUSE: Duration = Duration::from_secs(150);
/// Discovery may take minutes to merge two swarms, and is not what is checked here. After this time, the programs name each other,
/// unless a node has to redial by itself.
const DISCOVERY: Duration = Duration::from_secs(10);
/// How long a connected swarm without faults has to converge.
pub(crate) const CONVERGENCE: Duration = Duration::from_secs(30);
/// How long a member waits for an author that is out of reach, if both have a log or the author has a weak link.
pub(crate) const AUTHOR_WAIT: Duration = Duration::from_secs(120);

struct Machine {
    disk: Arc<Mutex<Disk>>,
    clock: Arc<Clock>,
    key: SecretKey,
    cursor: Arc<Mutex<u64>>,
    log_paths: LogPaths,
    /// Whether the log was copied with its side files, and no process has opened the copy.
    has_unopened_copy: bool,
    copies: Option<Backup>,
    has_departed: bool,
    is_being_removed: bool,
    /// The member that an operator has named for the next start.
    list_source: Option<EndpointId>,
    running: Option<Running>,
    /// Runs only while the other process is suspended.
    extension: Option<Running>,
}

impl Machine {
    fn log_path(&self) -> &Path {
        &self.log_paths.last().expect("the first path is there from the start").1
    }
}

struct World<'a> {
    scenario: &'a Scenario,
    network: Arc<Network>,
    ticket: Ticket,
    others: Option<Vec<Ticket>>,
    machines: Vec<Machine>,
    trace: Arc<Mutex<Trace>>,
    /// Killed processes and their handles are never dropped.
    killed: Vec<Running>,
}

pub(crate) async fn run(scenario: &Scenario) -> (Trace, Disks) {
    let mut machines: Vec<Machine> = Vec::new();
    for member in &scenario.members {
        machines.push(Machine {
            disk: Arc::default(),
            clock: Arc::default(),
            key: member.predecessor.map_or_else(generate_secret_key, |old| machines[old].key.clone()),
            cursor: Arc::default(),
            has_unopened_copy: false,
            log_paths: vec![(Duration::ZERO, "/log".into())],
            copies: None,
            has_departed: false,
            is_being_removed: false,
            list_source: None,
            running: None,
            extension: None,
        });
    }
    // On another disk, a log that has grown before would go on writing within its files.
    for machine in &machines {
        lock(&machine.disk).is_copy_on_write = scenario.has(Feature::FullKeeperDisk);
    }

    let owner = machines[0].key.public();
    let mut world = World {
        scenario,
        network: Network::new(scenario.delay),
        ticket: if scenario.has(Feature::Managed) { Ticket::managed(owner) } else { Ticket::random() },
        others: (scenario.topics > 0).then(|| (1..scenario.topics).map(|_| Ticket::random()).collect()),
        machines,
        trace: Arc::default(),
        killed: Vec::new(),
    };
    world.network.set_limits(scenario.limits.clone());
    world.network.set_remote_site(scenario.remote_site.0.clone(), scenario.remote_site.1);
    if scenario.has(Feature::Fleets) {
        world.network.disturb_dht();
    }
    if scenario.has(Feature::SlowDht) {
        world.network.set_lookup_delay(SLOW_LOOKUP);
    }
    if let Some((behind, rate)) = scenario.slow_link.clone() {
        world.network.set_slow_link(behind, rate);
    }
    if let Some((member, weakness)) = scenario.weak_link {
        world.network.set_weak_link(member, weakness);
    }
    (0..world.machines.len()).filter(|who| scenario.members[*who].starts_first).for_each(|who| world.start(who));
    for (pause, step) in &scenario.steps {
        world.wait(*pause).await;
        world.take(step);
        world.plant_in_disks();
        world.sample();
    }
    world.converge().await;
    // An owner that has lost its access list can publish only now.
    if lock(&world.trace).published.is_empty() {
        world.converge().await;
    }
    if world.has_lost_an_author() || scenario.has(Feature::FaultyMember) {
        world.wait(AUTHOR_WAIT).await;
    }
    lock(&world.trace).settled = world.network.start.elapsed();
    if scenario.has(Feature::Values) {
        world.read_tables().await;
    }
    if scenario.topics > 0 {
        world.drain_requests().await;
        world.try_service().await;
    }
    world.sync_all().await;
    world.collect_answers().await;
    world.note_network();
    let trace = std::mem::take(&mut *lock(&world.trace));
    let machines = world.machines.iter().map(|machine| (machine.disk.clone(), machine.log_paths.clone())).collect();
    let disks = Disks::new(machines, world.ticket.clone(), world.network.start);
    std::mem::forget(world);
    (trace, disks)
}

impl World<'_> {
    async fn wait(&mut self, time: Duration) {
        let begin = Instant::now();
        while begin.elapsed() < time {
            let interval = SAMPLE_INTERVAL * if begin.elapsed() > LONG_PAUSE { 10 } else { 1 };
            sleep(interval.min(time - begin.elapsed())).await;
            // The program exits when it has closed its node.
            let has_ended = |it: &Running| it.task.is_finished() || it.process.status() == Status::Killed;
            for who in 0..self.machines.len() {
                if self.machines[who].running.as_ref().is_some_and(has_ended) {
                    self.exit(who);
                }
                let extension = self.machines[who].extension.take_if(|it| has_ended(it));
                self.end(extension);
            }
            self.sample();
        }
    }

    /// Copies what the network has recorded so far into the trace.
    fn note_network(&self) {
        let mut trace = lock(&self.trace);
        trace.reached = self.network.reached();
        trace.contacts = self.network.contacts();
        trace.failures = self.network.failures();
        trace.silences = self.network.silences();
        trace.lookups = self.network.lookups();
    }

    /// The members that have not left for good.
    fn remaining(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|who| !self.machines[*who].has_departed).collect()
    }
}
