//! A file system: paths lead to inodes, directly or through symbolic links. Folders are only parts of paths.

use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use rand::seq::IteratorRandom;
use tokio::time::Instant;

use super::{
    Process,
    file::{Change, File, SECTOR},
};

/// A file's place in [`Disk::files`]. No two files ever have the same one.
pub(super) type Inode = usize;

/// A copy of all files.
pub(crate) type Backup = BTreeMap<PathBuf, Vec<u8>>;

#[derive(Debug, Default)]
pub(crate) struct Disk {
    names: BTreeMap<PathBuf, Name>,
    /// Also those that have no name left, since they may be open.
    files: Vec<File>,
    /// The names that processes have removed since the last sync. A loss of power may bring them back.
    unsynced_removals: Vec<(PathBuf, Name)>,
    /// Each change that has become durable, with its time.
    history: Vec<(Instant, Record)>,
    /// The time of each flush, and the [`version`](Self::version) after it. Several may share a time.
    pub(crate) flushes: Vec<(Instant, usize)>,
    /// When a rebuilt log has taken the place of a damaged one.
    pub(crate) rebuilds: Vec<Instant>,
    pub(crate) outage: Option<Outage>,
    pub(crate) is_full: bool,
    /// Such a disk needs room to overwrite a page, too.
    pub(crate) is_copy_on_write: bool,
    pub(crate) is_slow: bool,
    /// A flush succeeds, and does nothing. Only a planted bug sets it.
    pub(crate) skips_flushes: bool,
    /// Like SMB on macOS, it refuses a full flush, and has only a plain `fsync`.
    pub(crate) lacks_full_flush: bool,
    /// Like FAT on macOS, it gives all empty files one inode number, and a file its own at the first write.
    pub(crate) renumbers_empty_files: bool,
    /// Bytes of the pages that were written to.
    pub(crate) written: usize,
    /// How often processes have read from a file, and asked for a path's identity.
    pub(crate) reads: usize,
    pub(crate) lookups: usize,
    /// This file is deleted during the next flush.
    pub(crate) deleted_in_flush: Option<PathBuf>,
    /// This process is killed in the middle of a change to a file, after so many others.
    pub(crate) crash: Option<(usize, Arc<Process>)>,
}

/// A failure that damages nothing. The system's cache still has the beginning of each file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(dead_code, reason = "only scripted scenarios cause it")]
pub(crate) enum Outage {
    /// So many more reads fail.
    Reads(usize),
    /// Reads of this byte of any file fail, until a process has slept for so long in a blocking call. Writes succeed.
    Byte(u64, Duration),
    /// All reads, writes and flushes fail.
    Gone,
}

#[derive(Debug, Clone)]
enum Name {
    File(Inode),
    SymbolicLink(PathBuf),
}

#[derive(Debug)]
enum Record {
    /// `None` removes the name.
    Name(PathBuf, Option<Name>),
    Content(Inode, Change),
    /// No process of the member has made this change.
    Damage(Inode, Change),
}

/// Names.
impl Disk {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.names.keys()
    }

    /// The path without symbolic links.
    pub(crate) fn canonical(&self, path: &Path) -> PathBuf {
        match self.names.get(path) {
            Some(Name::SymbolicLink(target)) => self.canonical(target),
            _ => path.to_owned(),
        }
    }

    pub(super) fn inode(&self, path: &Path) -> Option<Inode> {
        match self.names.get(path)? {
            Name::File(inode) => Some(*inode),
            Name::SymbolicLink(target) => self.inode(target),
        }
    }

    /// The inode number that a process sees.
    pub(super) fn identity(&self, path: &Path) -> Option<u128> {
        let inode = self.inode(path)?;
        let is_unnumbered = self.renumbers_empty_files && self.files[inode].cached.is_empty();
        Some(if is_unnumbered { 0 } else { inode as u128 + 1 })
    }

    pub(super) fn find_or_create(&mut self, path: &Path) -> Inode {
        self.inode(path).unwrap_or_else(|| {
            self.files.push(File::default());
            self.set_name(&self.canonical(path), Some(Name::File(self.files.len() - 1)));
            self.files.len() - 1
        })
    }

    /// What a process does, which does not sync the folder afterward.
    pub(super) fn unlink(&mut self, path: &Path) {
        let removed = self.set_name(path, None);
        self.unsynced_removals.extend(removed.map(|name| (path.to_owned(), name)));
    }

    pub(crate) fn delete(&mut self, path: &Path) {
        self.set_name(path, None);
    }

    /// Replaces `to`, if that exists.
    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let name = self.set_name(from, None).ok_or(io::ErrorKind::NotFound)?;
        self.set_name(to, Some(name));
        if from.extension().is_some_and(|ending| ending == "rebuilding") {
            self.rebuilds.push(Instant::now());
        }
        self.unsynced_removals.clear();
        Ok(())
    }

    pub(crate) fn hard_link(&mut self, target: &Path, link: &Path) {
        self.set_name(link, self.inode(target).map(Name::File));
    }

    pub(crate) fn symbolic_link(&mut self, target: &Path, link: &Path) {
        self.set_name(link, Some(Name::SymbolicLink(target.to_owned())));
    }

    /// Returns what the path was before.
    fn set_name(&mut self, path: &Path, name: Option<Name>) -> Option<Name> {
        self.history.push((Instant::now(), Record::Name(path.to_owned(), name.clone())));
        self.unsynced_removals.retain(|(removed, _)| removed != path);
        match name {
            Some(name) => self.names.insert(path.to_owned(), name),
            None => self.names.remove(path),
        }
    }
}

/// Contents.
impl Disk {
    pub(super) fn file(&mut self, inode: Inode) -> &mut File {
        &mut self.files[inode]
    }

    pub(crate) fn read(&self, path: &Path) -> Option<&[u8]> {
        Some(&self.files[self.inode(path)?].cached)
    }

    /// Where the last whole write to a file has begun, or 0 if that write may be gone.
    pub(crate) fn last_write(&self, path: &Path) -> usize {
        self.inode(path).map_or(0, |inode| self.files[inode].last_write)
    }

    /// Like `cp`, it keeps the inode of a file that exists.
    pub(crate) fn overwrite(&mut self, path: &Path, bytes: &[u8]) {
        let inode = self.find_or_create(path);
        let earlier = std::mem::take(&mut self.files[inode].unsynced);
        self.make_durable(inode, earlier);

        self.files[inode].change(Change::Resize(0));
        self.files[inode].change(Change::Write(0, bytes.to_vec()));
        for change in std::mem::take(&mut self.files[inode].unsynced) {
            self.damage(inode, change);
        }
        self.sync(inode);
    }

    /// The sector with this byte loses its content, and fails each read.
    pub(crate) fn make_unreadable(&mut self, path: &Path, offset: usize) {
        let inode = self.inode(path).expect("the file exists");
        let start = offset / SECTOR * SECTOR;
        let length = SECTOR.min(self.files[inode].cached.len() - start);

        self.replace_part(inode, start, vec![0; length]);
        self.files[inode].unreadable.insert(start);
    }

    /// Gives a page the content that it had before its last change, as if the disk had lost that write.
    pub(crate) fn make_stale(&mut self, path: &Path, page: Range<usize>) {
        let inode = self.inode(path).expect("the file exists");
        let present = &self.files[inode].cached[page.clone()];
        let mut former = vec![0; page.len()];
        let mut file = Vec::new();

        for (_, record) in &self.history {
            if let Record::Content(changed, change) | Record::Damage(changed, change) = record
                && *changed == inode
            {
                change.apply(&mut file);
                if let Some(content) = file.get(page.clone()).filter(|content| *content != present) {
                    former.copy_from_slice(content);
                }
            }
        }
        self.replace_part(inode, page.start, former);
    }

    fn replace_part(&mut self, inode: Inode, offset: usize, bytes: Vec<u8>) {
        self.sync(inode);

        let change = Change::Write(offset, bytes);
        change.apply(&mut self.files[inode].cached);
        self.damage(inode, change);
    }

    fn damage(&mut self, inode: Inode, change: Change) {
        change.apply(&mut self.files[inode].durable);
        self.history.push((Instant::now(), Record::Damage(inode, change)));
    }

    /// Virtual time stands still during a blocking call, so only the outage notices that call's sleep.
    pub(super) fn note_sleep(&mut self, time: Duration) {
        if let Some(Outage::Byte(_, left)) = &mut self.outage {
            *left = left.saturating_sub(time);
        }
    }

    pub(super) fn fails_read(&mut self, offset: u64, length: usize) -> bool {
        match &mut self.outage {
            Some(Outage::Byte(at, left)) => !left.is_zero() && (offset..offset + length as u64).contains(at),
            _ if offset == 0 => false,
            None | Some(Outage::Reads(0)) => false,
            Some(Outage::Reads(left)) => {
                *left -= 1;
                true
            }
            Some(Outage::Gone) => true,
        }
    }

    pub(crate) fn flip_bit_at(&mut self, path: &Path, offset: usize) {
        self.change_byte(path, offset, |byte| byte ^ (1 << rand::random_range(0..8)));
    }

    /// Changes one byte on the medium and in the cache.
    pub(crate) fn change_byte(&mut self, path: &Path, offset: usize, change: impl FnOnce(u8) -> u8) {
        let Some(inode) = self.inode(path) else { return };
        let file = &mut self.files[inode];
        file.cached[offset] = change(file.cached[offset]);
        if offset < file.durable.len() {
            let change = Change::Write(offset, vec![file.cached[offset]]);
            self.damage(inode, change);
        }
    }

    /// Flips two bits in the middle of a long run of ciphertext, such as a message. In a value, a node would correct a single one.
    pub(crate) fn flip_bits(&mut self, path: &Path) {
        let is_ciphertext = |window: &[u8]| !window.windows(2).any(|pair| pair == [0, 0]);
        let windows = self.read(path).unwrap_or_default().as_chunks::<512>().0.iter().map(|it| &it[..]).enumerate();
        if let Some((window, _)) = windows.filter(|(_, window)| is_ciphertext(window)).choose(&mut rand::rng()) {
            self.change_byte(path, window * 512 + 256, |byte| byte ^ 0b11_u8.rotate_left(rand::random_range(0..8)));
        }
    }

    /// Like a journaling file system, it also commits the earlier changes of names.
    pub(super) fn sync(&mut self, inode: Inode) {
        let changes = std::mem::take(&mut self.files[inode].unsynced);
        self.make_durable(inode, changes);
        self.unsynced_removals.clear();
        self.flushes.push((Instant::now(), self.history.len()));

        if let Some(path) = self.deleted_in_flush.take() {
            self.delete(&path);
        }
    }

    fn make_durable(&mut self, inode: Inode, changes: Vec<Change>) {
        for change in changes {
            change.apply(&mut self.files[inode].durable);
            self.history.push((Instant::now(), Record::Content(inode, change)));
        }
    }
}

/// The whole disk.
impl Disk {
    pub(super) fn latency(&self) -> Duration {
        Duration::from_millis(if self.is_slow { rand::random_range(200..2000) } else { rand::random_range(1..10) })
    }

    /// Each write that was not synced reaches the disk whole, in part or not at all. The last removals may be undone.
    pub(crate) fn lose_power(&mut self) {
        for inode in 0..self.files.len() {
            let changes = self.files[inode].unsynced.drain(..).flat_map(Change::interrupted).collect();
            self.make_durable(inode, changes);
            self.files[inode].cached = self.files[inode].durable.clone();
            self.files[inode].last_write = 0;
        }
        let mut removals = std::mem::take(&mut self.unsynced_removals);
        for (path, name) in removals.split_off(rand::random_range(0..=removals.len())) {
            self.set_name(&path, Some(name));
        }
    }

    pub(crate) fn backup(&self) -> Backup {
        self.paths().filter_map(|path| Some((path.clone(), self.read(path)?.to_vec()))).collect()
    }

    /// Replaces all files with new ones.
    pub(crate) fn restore(&mut self, backup: &Backup) {
        Vec::from_iter(self.paths().cloned()).iter().for_each(|path| self.delete(path));
        backup.iter().for_each(|(path, bytes)| self.overwrite(path, bytes));
    }

    /// How many changes were durable at this time.
    pub(crate) fn version(&self, at: Instant) -> usize {
        self.history.partition_point(|(synced, _)| *synced <= at)
    }

    /// A disk with what was durable in a [`version`](Self::version), under the same names and inodes.
    pub(crate) fn durable(&self, version: usize) -> Self {
        self.replay(version, |_| true)
    }

    /// The same, had nothing damaged the files from this time on.
    pub(crate) fn undamaged(&self, version: usize, since: Instant) -> Self {
        self.replay(version, |at| at < since)
    }

    fn replay(&self, version: usize, has_damage_at: impl Fn(Instant) -> bool) -> Self {
        let mut disk = Self { files: self.files.iter().map(|_| File::default()).collect(), ..Self::default() };
        for (at, record) in &self.history[..version] {
            match record {
                Record::Name(path, Some(name)) => drop(disk.names.insert(path.clone(), name.clone())),
                Record::Name(path, None) => drop(disk.names.remove(path)),
                Record::Damage(..) if !has_damage_at(*at) => {}
                Record::Content(inode, change) | Record::Damage(inode, change) => {
                    change.apply(&mut disk.files[*inode].durable)
                }
            }
        }
        disk.files.iter_mut().for_each(|file| file.cached = file.durable.clone());
        disk
    }
}
