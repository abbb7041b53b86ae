//! Does to a machine's files what the steps say, and notes in the trace what kind of harm that was.

use std::path::{Path, PathBuf};

use rand::{random, random_range, seq::IteratorRandom};

use super::{World, pages};
use crate::{
    machine::{Disk, lock},
    program::{BACKUP, STATE_DIR},
    scenario::{FileFault, Move, Target},
    trace::{Harm, Incident},
};

/// The bytes of a log's header.
const HEADER: usize = 320;

/// The files of any log on a disk whose names begin with `<log.path>-wal`, but for those that were set aside.
fn side_files(disk: &Disk) -> Vec<PathBuf> {
    let is_side_file = |path: &&PathBuf| path.to_string_lossy().contains("-wal") && path.extension().is_none();
    disk.paths().filter(is_side_file).cloned().collect()
}

impl World<'_> {
    pub(super) fn note_harm(&self, member: usize, harm: Harm) {
        self.network.count(harm.name());
        let process = self.machines[member].running.as_ref().map(|running| running.number);
        let trace = &mut *lock(&self.trace);
        let (at, next_process) = (self.network.start.elapsed(), trace.processes.len());
        trace.incidents.push(Incident { member, at, harm, process, next_process });
    }

    /// The file behind the path that a member's program uses.
    pub(super) fn log_file(&self, who: usize) -> PathBuf {
        let machine = &self.machines[who];
        lock(&machine.disk).canonical(machine.log_path())
    }

    /// That file, and the side files beside it.
    pub(super) fn files_of_log(&self, who: usize) -> Vec<PathBuf> {
        let (log, mut files) = (self.log_file(who), side_files(&lock(&self.machines[who].disk)));
        files.retain(|path| path.parent() == log.parent());
        files.push(log);
        files
    }

    pub(super) fn harm(&mut self, who: usize, target: Target, fault: FileFault) {
        self.kill_extension(who);
        let (log, machine) = (self.log_file(who), &self.machines[who]);
        let disk = &mut *lock(&machine.disk);
        let candidates = match target {
            Target::Log => vec![log],
            Target::SideFile => side_files(disk),
            Target::StateFile => disk.paths().filter(|path| path.starts_with(STATE_DIR)).cloned().collect(),
        };
        let has_content = |path: &PathBuf| disk.read(path).is_some_and(|bytes| !bytes.is_empty());
        let Some(path) = candidates.into_iter().filter(has_content).choose(&mut rand::rng()) else { return };
        let (to_log, to_side_file) = match fault {
            FileFault::Delete => {
                disk.delete(&path);
                (Harm::Replaced, Harm::SideFileGone)
            }
            FileFault::Rename => {
                let aside = PathBuf::from(format!("/aside/{}", lock(&self.trace).incidents.len()));
                disk.rename(&path, &aside).expect("the file exists");
                (Harm::Replaced, Harm::SideFileGone)
            }
            FileFault::Damage => {
                let harm = if target == Target::Log { damage_log(disk, &path) } else { damage_records(disk, &path) };
                (harm, harm)
            }
            FileFault::RestoreCopy => {
                let Some(copy) = machine.copies.as_ref().and_then(|copies| copies.get(&path)) else { return };
                (restore_copy(disk, &path, copy, machine.running.is_some()), Harm::SideFileShortened)
            }
        };
        let harm = match target {
            Target::Log => to_log,
            Target::SideFile => to_side_file,
            Target::StateFile => Harm::State,
        };
        self.note_harm(who, harm);
    }

    pub(super) fn damage_page(&mut self, who: usize) {
        self.kill_extension(who);
        let log = self.log_file(who);
        let fault = pages::damage_page(&mut lock(&self.machines[who].disk), &log);
        if let Some(fault) = fault {
            self.network.count(fault);
            self.note_harm(who, Harm::Page);
        }
    }

    pub(super) fn damage_index(&mut self, who: usize) {
        self.kill(who);
        let log = self.log_file(who);
        if pages::damage_index(&mut lock(&self.machines[who].disk), &log) {
            self.note_harm(who, Harm::Page);
        }
    }

    pub(super) fn replace_disk(&mut self, who: usize) {
        self.kill(who);
        for path in self.files_of_log(who) {
            lock(&self.machines[who].disk).delete(&path);
        }
        self.note_harm(who, Harm::Replaced);
    }

    pub(super) fn damage_list(&mut self, who: usize) {
        self.kill(who);
        let log = self.log_file(who);
        if pages::damage_list(&mut lock(&self.machines[who].disk), &log) {
            self.note_harm(who, Harm::List);
        }
    }

    /// Whether a member's node says that its damaged log is beyond repair: it fails, and holds nothing.
    pub(super) fn has_failing_log(&self, who: usize) -> bool {
        let open = self.machines[who].running.as_ref().and_then(|running| lock(&running.open).clone());
        let has_damaged_page = lock(&self.trace).harms(who).any(|it| matches!(it.harm, Harm::Page | Harm::Structure));
        has_damaged_page
            && open.is_some_and(|(_, topic)| topic.stats().store_failing > 0 && topic.stats().stored_bytes == 0)
    }

    /// logs.md, on a file that is damaged beyond repair: "Stop the node, and restore a backup or delete the log's files."
    pub(super) fn replace_failing_logs(&mut self) {
        for who in 0..self.machines.len() {
            if self.has_failing_log(who) {
                self.replace_disk(who);
                self.start(who);
            }
        }
    }

    pub(super) fn move_log(&mut self, who: usize, how: Move) {
        self.kill(who);
        let (old, machine) = (self.log_file(who), &mut self.machines[who]);
        let new = PathBuf::from(format!("/moved{}/log", machine.log_paths.len()));
        let mut disk = lock(&machine.disk);
        if disk.read(&old).is_none() {
            return;
        }
        // logs.md: "Keep the side files beside the copy until a process has opened it."
        let loses_side_files = machine.has_unopened_copy && matches!(how, Move::Rename | Move::HardLink);
        let mut left_behind = if loses_side_files { side_files(&disk) } else { Vec::new() };
        machine.has_unopened_copy |= matches!(how, Move::CopyWithSideFiles);
        match how {
            Move::Rename => disk.rename(&old, &new).expect("the file exists"),
            Move::HardLink => disk.hard_link(&old, &new),
            Move::SymbolicLink => disk.symbolic_link(&old, &new),
            Move::CopyAlone | Move::CopyWithSideFiles => {
                for path in side_files(&disk) {
                    let name = path.to_string_lossy();
                    match name.strip_prefix(&*old.to_string_lossy()) {
                        Some(ending) if matches!(how, Move::CopyWithSideFiles) => {
                            copy_and_delete(&mut disk, &path, format!("{}{ending}", new.display()).as_ref());
                        }
                        _ => left_behind.push(path),
                    }
                }
                copy_and_delete(&mut disk, &old, &new);
            }
        }
        left_behind.iter().for_each(|path| disk.delete(path));
        drop(disk);
        machine.log_paths.push((self.network.start.elapsed(), new));
        if !left_behind.is_empty() {
            self.note_harm(who, Harm::SideFileGone);
        }
    }

    /// As the manual says, but some operators forget to delete the side files.
    pub(super) fn restore_backup(&mut self, who: usize) {
        self.kill(who);
        let (log, mut disk) = (self.log_file(who), lock(&self.machines[who].disk));
        let Some(backup) = disk.read(BACKUP.as_ref()).map(<[u8]>::to_vec) else { return };
        if random() {
            side_files(&disk).iter().for_each(|path| disk.delete(path));
        }
        if !side_files(&disk).is_empty() {
            lock(&self.trace).restores_beside_side_files.push((who, self.network.start.elapsed()));
        }
        disk.overwrite(&log, &backup);
        self.note_harm(who, Harm::Replaced);
    }

    /// Puts all files back as they were copied.
    pub(super) fn restore_files(&mut self, who: usize) {
        self.kill(who);
        let machine = &self.machines[who];
        machine.copies.iter().for_each(|copies| lock(&machine.disk).restore(copies));
        self.note_harm(who, Harm::Replaced);
        self.note_harm(who, Harm::State);
    }

    /// Returns false if the error of a join names no file. The checker judges whether the join was right to fail.
    pub(super) fn delete_unusable_files(&self, who: usize, error: &str) -> bool {
        let (log, mut disk) = (self.log_file(who), lock(&self.machines[who].disk));
        let (mut named, harm) = if error.contains(STATE_DIR) {
            (disk.paths().filter(|path| path.starts_with(STATE_DIR)).cloned().collect(), Harm::State)
        } else {
            (Vec::from_iter(error.contains("log.path").then_some(log)), Harm::Replaced)
        };
        named.retain(|path| disk.read(path).is_some_and(|bytes| !bytes.is_empty()));
        if named.is_empty() {
            return false;
        }
        named.iter().for_each(|path| disk.delete(path));
        self.note_harm(who, harm);
        true
    }
}

fn copy_and_delete(disk: &mut Disk, from: &Path, to: &Path) {
    let bytes = disk.read(from).expect("the file exists").to_vec();
    disk.overwrite(to, &bytes);
    disk.delete(from);
}

/// Returns what that does to a log.
fn restore_copy(disk: &mut Disk, path: &Path, copy: &[u8], is_open: bool) -> Harm {
    let has_same_header = disk.read(path).and_then(|bytes| bytes.get(..HEADER)) == copy.get(..HEADER);
    let keeps_inode: bool = random();
    if !keeps_inode {
        disk.delete(path);
    }
    disk.overwrite(path, copy);
    if keeps_inode && is_open && has_same_header { Harm::Structure } else { Harm::Replaced }
}

fn damage_log(disk: &mut Disk, path: &Path) -> Harm {
    let mut bytes = disk.read(path).expect("the file exists").to_vec();
    let harm = match random_range(0..4) {
        0 => {
            bytes.truncate(random_range(0..bytes.len()));
            Harm::Structure
        }
        1 => {
            bytes.iter_mut().take(HEADER).for_each(|byte| *byte = b'x');
            Harm::Overwritten
        }
        _ => return pages::flip_bits(disk, path),
    };
    disk.overwrite(path, &bytes);
    harm
}

/// Returns what that does to a side file.
fn damage_records(disk: &mut Disk, path: &Path) -> Harm {
    let bytes = disk.read(path).expect("the file exists").to_vec();
    let offset = random_range(0..bytes.len());
    if random_range(0..4) == 0 {
        disk.overwrite(path, &bytes[..offset]);
    } else {
        disk.flip_bit_at(path, offset);
    }
    if offset < disk.last_write(path) { Harm::SideFileDamaged } else { Harm::SideFileShortened }
}
