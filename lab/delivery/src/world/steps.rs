//! Carries out a scenario's steps.

use super::{World, pages};
use crate::{
    machine::{Status, lock},
    program::Command,
    scenario::Step,
    trace::Trace,
};

impl World<'_> {
    pub(super) fn take(&mut self, step: &Step) {
        match *step {
            Step::Publish(who, _)
            | Step::Flush(who)
            | Step::Pause(who)
            | Step::BackUp(who)
            | Step::Write(who, _)
            | Step::Values(who)
            | Step::OverlapSyncs(who, _)
                if self.machines[who].running.as_ref().is_some_and(|it| it.is_suspending) => {}
            Step::Confirm(who, stores, which) => self.command(who, Command::Confirm(stores, which)),
            Step::Pause(who) => {
                self.command(who, Command::Pause);
                self.machines[who].running.iter_mut().for_each(|running| running.is_pausing = true);
            }
            Step::Depart(who) => {
                self.kill(who);
                self.machines[who].has_departed = true;
            }
            Step::Sync(who) => self.command(who, Command::Sync),
            Step::OverlapSyncs(who, count) => self.command(who, Command::OverlapSyncs(count)),
            Step::Name(who, whom) => self.name(who, whom),
            Step::Write(who, plan) => self.command(who, Command::Write(plan)),
            Step::Values(who) => self.command(who, Command::Values),
            Step::Suspend(who) => {
                self.command(who, Command::Suspend);
                self.machines[who].running.iter_mut().for_each(|running| running.is_suspending = true);
            }
            Step::Extension(who) => self.start_extension(who),
            Step::Halt(who, ref victims) => {
                let victims = self.machines[victims.clone()].iter().flat_map(|machine| &machine.running);
                self.command(who, Command::Halt(victims.map(|running| running.process.clone()).collect()));
            }
            Step::Publish(who, ref sizes) => self.command(who, Command::Publish(sizes.clone())),
            Step::Flush(who) => self.command(who, Command::Flush),
            Step::Call(who, whom, count, plan) => (0..count).for_each(|_| self.call(who, whom, plan, false)),
            Step::Start(who) => self.start(who),
            Step::Close(who) => {
                self.command(who, Command::Close);
                self.machines[who].running.iter_mut().for_each(|running| running.is_closing = true);
            }
            Step::Kill(who) => self.kill(who),
            Step::Stop(who) => self.machines[who].running.iter().for_each(|it| it.process.set_status(Status::Stopped)),
            Step::LosePower(who) => {
                self.kill(who);
                lock(&self.machines[who].disk).lose_power();
                let Trace { published, processes, values, .. } = &mut *lock(&self.trace);
                let own = published.values_mut().filter(|it| processes[it.process].member == who);
                own.for_each(|published| published.may_be_lost |= !published.flushed);
                let own = values.writes.iter_mut().filter(|it| processes[it.process].member == who);
                own.for_each(|write| write.may_be_lost |= !write.flushed);
            }
            Step::Partition(ref side) => self.network.partition(side.clone()),
            Step::Loss(loss) => self.network.set_loss(loss),
            Step::SetClock(who, offset) => *lock(&self.machines[who].clock.0) = offset,
            Step::FullDisk(who, is_full) => lock(&self.machines[who].disk).is_full = is_full,
            Step::SlowDisk(who, is_slow) => lock(&self.machines[who].disk).is_slow = is_slow,
            Step::FlipBit(who) => {
                self.kill(who);
                let log = self.log_file(who);
                let harm = pages::flip_bits(&mut lock(&self.machines[who].disk), &log);
                self.note_harm(who, harm);
            }
            Step::CopyFiles(who) => {
                let machine = &mut self.machines[who];
                machine.copies = Some(lock(&machine.disk).backup());
            }
            Step::Restore(who) => {
                self.restore_files(who);
                self.start(who);
            }
            Step::Harm(who, target, fault) => self.harm(who, target, fault),
            Step::DamagePage(who) => self.damage_page(who),
            Step::DamageIndex(who) => self.damage_index(who),
            Step::ReplaceDisk(who) => self.replace_disk(who),
            Step::DamageList(who) => self.damage_list(who),
            Step::MoveLog(who, how) => self.move_log(who, how),
            Step::BackUp(who) => self.command(who, Command::BackUp),
            Step::RestoreBackup(who) => self.restore_backup(who),
            Step::Remove(who, history) => {
                self.machines[who].is_being_removed = true;
                self.break_rules(who);
                self.command(0, Command::Remove(who, self.machines[who].key.public(), history));
            }
            Step::Invite(invitation) => self.command(0, Command::Invite(invitation)),
            Step::PublishForbidden(who, size) => self.command(who, Command::PublishForbidden(size)),
            Step::CrashAfterWrites(who, writes) => {
                let machine = &self.machines[who];
                lock(&machine.disk).crash = machine.running.as_ref().map(|running| (writes, running.process.clone()));
            }
        }
    }
}
