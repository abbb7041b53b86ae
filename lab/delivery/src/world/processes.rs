//! Starts and kills the members' processes, and tells their programs what to do.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{EndpointAddr, Node, Ticket, Topic, generate_secret_key, simulation::run_on};
use tokio::{sync::mpsc, task::JoinHandle};

use super::World;
use crate::{
    faulty::Faulty,
    machine::{Network, Process, Status, lock},
    program::{Command, Program},
    scenario::{Conduct, Feature, LimitSource, Log, WritePlan},
    service::Order,
    trace,
};

/// The defaults of a machine with [`LimitSource::FirstRun`], and what its first run gives.
const SMALL_SIZE: usize = 20_000;
const SHORT_KEEP: Duration = Duration::from_secs(10);
const AMPLE_SIZE: usize = 256 << 20;
const AMPLE_KEEP: Duration = Duration::from_secs(90 * 24 * 3600);

pub(super) struct Running {
    /// Its place in the trace.
    pub(super) number: usize,
    pub(super) process: Arc<Process>,
    pub(super) commands: mpsc::UnboundedSender<Command>,
    pub(super) orders: mpsc::UnboundedSender<Order>,
    pub(super) open: Arc<Mutex<Option<(Node, Topic)>>>,
    pub(super) task: JoinHandle<()>,
    /// What it has been told last. It may still be at earlier commands.
    pub(super) is_closing: bool,
    pub(super) is_suspending: bool,
    pub(super) is_pausing: bool,
}

impl World<'_> {
    pub(super) fn start(&mut self, who: usize) {
        match &mut self.machines[who].running {
            Some(running) if running.is_closing => self.kill(who),
            Some(running) => {
                running.process.set_status(Status::Running);
                if std::mem::take(&mut running.is_suspending) | std::mem::take(&mut running.is_pausing) {
                    self.command(who, Command::Resume);
                }
                return;
            }
            None => {}
        }
        let member = &self.scenario.members[who];
        let lacks_invitation = member.conduct == Conduct::Guest && lock(&self.trace).invitation.is_none();
        if !self.machines[who].has_departed && !lacks_invitation {
            self.machines[who].running = Some(self.spawn(who, member.subscribes()));
            self.break_rules(who);
        }
    }

    /// Has a member's engine skip the checks that its conduct names.
    pub(super) fn break_rules(&self, who: usize) {
        let machine = &self.machines[who];
        let ignored: &[&str] = match self.scenario.members[who].conduct {
            Conduct::Stranger => &["role", "admission"],
            Conduct::IgnoresRemoval if machine.is_being_removed => &["role", "admission"],
            Conduct::PublishingReader => &["role"],
            Conduct::Correct | Conduct::Guest | Conduct::IgnoresRemoval => &[],
        };
        if let Some(running) = &machine.running {
            *lock(&running.process.ignored) = ignored;
        }
    }

    pub(super) fn start_extension(&mut self, who: usize) {
        self.kill_extension(who);
        if self.machines[who].running.as_ref().is_some_and(|app| app.is_suspending && self.is_idle(app)) {
            let extension = self.spawn(who, false);
            let write = self.scenario.has(Feature::Values).then_some(Command::Write(WritePlan::PLAIN));
            for command in write.into_iter().chain([Command::Publish(vec![20]), Command::Sync, Command::Close]) {
                self.send(&extension, command);
            }
            self.machines[who].extension = Some(extension);
        }
    }

    fn spawn(&mut self, who: usize, subscribes: bool) -> Running {
        self.machines[who].has_unopened_copy = false;
        let is_owner = who == 0 && self.scenario.has(Feature::Managed);
        let others = self.machines.iter().zip(&self.scenario.members).skip(1).filter(|_| is_owner);
        let granted = others.filter(|(_, member)| !matches!(member.conduct, Conduct::Guest | Conduct::Stranger));
        let grants = granted.map(|(machine, member)| (machine.key.public(), member.role)).collect();
        let ticket = match &lock(&self.trace).invitation {
            Some((_, invitation)) if self.scenario.members[who].conduct == Conduct::Guest => invitation.clone(),
            _ => self.ticket.clone(),
        };
        let ticket = self.with_addresses(ticket);
        let named_keepers = &self.scenario.members[who].named_keepers;
        let named_keepers = named_keepers.iter().map(|keeper| self.machines[*keeper].key.public()).collect();
        let (mut member, machine) = (self.scenario.members[who].clone(), &mut self.machines[who]);
        let run = lock(&self.trace).processes.iter().filter(|process| process.member == who).count();
        let has_lasting_key = member.keeps_key || member.runs_with_key.contains(&run);
        let key = if has_lasting_key { machine.key.clone() } else { generate_secret_key() };
        let process = Process::new(who, self.network.clone(), machine.disk.clone(), machine.clock.clone());
        process.set_nat(self.scenario.nats.get(who).copied().flatten());
        let (start, processes) = (self.network.start, &mut lock(&self.trace).processes);
        let is_first = processes.iter().all(|process| process.member != who);
        let is_faulty = member.is_faulty && is_first;
        if is_faulty {
            process.set_tamper(Arc::new(Faulty::new(&self.ticket, &key, self.network.clone())));
        }
        super::bugs::plant_in_process(self.scenario.bug, &member, &process);
        if let Some(log) = &mut member.log {
            let was_opened = processes.iter().any(|process| process.member == who && process.opened.is_some());
            set_up_limits(&process, log, was_opened);
        }
        processes.push(trace::Process {
            reads_live: subscribes
                && member.steady_pace.is_none()
                && member.log.is_none_or(|log| !log.small_queue && !log.commits),
            reads_log: subscribes && member.log.is_some(),
            is_faulty: is_faulty || matches!(member.conduct, Conduct::Stranger | Conduct::PublishingReader),
            is_unsigned: member.begins_unsigned && is_first,
            has_list_source: machine.list_source.is_some(),
            first_contacts: ticket.nodes().iter().map(|node| node.id).filter(|id| *id != key.public()).collect(),
            member: who,
            id: Some(key.public()),
            started: start.elapsed(),
            ..Default::default()
        });
        let (number, open, (commands, received)) = (processes.len() - 1, Arc::default(), mpsc::unbounded_channel());
        let is_about_recovery = |it: &Feature| *it == Feature::PowerCut || it.concerns_single_files();
        let program = Program {
            process: number,
            log_path: machine.log_path().to_owned(),
            // Reading an outbox would make it take the messages of others.
            reads_recovered: member.log.is_some()
                && !member.is_outbox
                && self.scenario.features.iter().any(is_about_recovery),
            lists_members: self.scenario.has(Feature::Presence),
            uses_values: self.scenario.has(Feature::Values),
            grants,
            bug: self.scenario.bug,
            list_source: machine.list_source.take(),
            member,
            key,
            ticket,
            named_keepers,
            host: process.clone(),
            network: self.network.clone(),
            others: self.others.clone(),
            start,
            trace: self.trace.clone(),
            cursor: machine.cursor.clone(),
            open: Arc::clone(&open),
        };
        let (orders, ordered) = mpsc::unbounded_channel();
        let task = tokio::spawn(run_on(process.clone(), program.run(received, ordered)));
        Running {
            number,
            process,
            commands,
            orders,
            open,
            task,
            is_closing: false,
            is_suspending: false,
            is_pausing: false,
        }
    }

    fn with_addresses(&self, ticket: Ticket) -> Ticket {
        if self.scenario.ticket_members.is_empty() {
            return ticket;
        }
        let address =
            |who: &usize| EndpointAddr::new(self.machines[*who].key.public()).with_ip_addr(Network::address_of(*who));
        let nodes: Vec<EndpointAddr> = self.scenario.ticket_members.iter().map(address).collect();
        let marked: Vec<_> =
            nodes.iter().map(|node| node.id).filter(|_| self.scenario.has(Feature::MarkedKeepers)).collect();
        ticket.with_nodes(nodes).expect("a ticket has room for them").with_keepers(marked)
    }

    /// A program has ended. If it could not use a file, an operator deletes the file and starts the program again.
    pub(super) fn exit(&mut self, who: usize) {
        let number = self.machines[who].running.as_ref().map(|running| running.number);
        let error = number.and_then(|number| lock(&self.trace).processes[number].join_error.clone());
        self.kill(who);
        if error.is_some_and(|(_, error)| self.delete_unusable_files(who, &error)) {
            self.start(who);
        }
    }

    pub(super) fn kill(&mut self, who: usize) {
        self.kill_extension(who);
        let running = self.machines[who].running.take();
        self.end(running);
    }

    pub(super) fn kill_extension(&mut self, who: usize) {
        let extension = self.machines[who].extension.take();
        self.end(extension);
    }

    pub(super) fn end(&mut self, running: Option<Running>) {
        if let Some(running) = &running {
            running.process.set_status(Status::Killed);
            let process = &mut lock(&self.trace).processes[running.number];
            process.killed = Some(self.network.start.elapsed());
            lock(&self.machines[process.member].disk).crash = None;
            process.leaves_side_files = self.files_of_log(process.member).len() > 1;
        }
        self.killed.extend(running);
    }

    pub(super) fn command(&mut self, who: usize, command: Command) {
        // The simulated disk has no locks, so an extension ends before its app does anything.
        self.kill_extension(who);
        if let Some(running) = &self.machines[who].running {
            self.send(running, command);
        }
    }

    /// Has one program name the process of another member.
    pub(super) fn name(&mut self, who: usize, whom: usize) {
        let [Some(caller), Some(named)] = [who, whom].map(|it| self.machines[it].running.as_ref().map(|it| it.number))
        else {
            return;
        };
        let Some(id) = lock(&self.trace).processes[named].id else { return };
        lock(&self.trace).processes[caller].named.push(named);
        self.command(who, Command::Join(EndpointAddr::new(id).with_ip_addr(Network::address_of(whom))));
    }

    fn send(&self, running: &Running, command: Command) {
        lock(&self.trace).processes[running.number].pending += 1;
        let _ = running.commands.send(command);
    }

    pub(super) fn order(&self, who: usize, order: Order) {
        if let Some(running) = &self.machines[who].running {
            let _ = running.orders.send(order);
        }
    }

    pub(super) fn is_idle(&self, running: &Running) -> bool {
        lock(&self.trace).processes[running.number].pending == 0
    }

    pub(super) fn are_all_idle(&self) -> bool {
        self.machines.iter().flat_map(|machine| &machine.running).all(|running| self.is_idle(running))
    }
}

/// Gives the process its default limits, and leaves in `log` what its program gives.
fn set_up_limits(process: &Process, log: &mut Log, was_opened: bool) {
    match log.source {
        LimitSource::Options => {}
        LimitSource::Defaults => process.set_default_log_limits(log.size, log.keep),
        LimitSource::FirstRun => {
            process.set_default_log_limits(Some(SMALL_SIZE), Some(SHORT_KEEP));
            if !was_opened {
                *log = Log { size: Some(AMPLE_SIZE), keep: Some(AMPLE_KEEP), source: LimitSource::Options, ..*log };
            }
        }
    }
}
