//! An open file. It stays bound to its inode, whatever happens to the path by which it was opened.

use std::{
    io,
    path::Path,
    sync::{Arc, Mutex},
};

use dtt_core::simulation::{BackendError, StorageBackend};

use super::{
    Status,
    disk::{Disk, Inode, Outage},
    file::{Change, File, SECTOR},
    lock,
};

const PAGE: usize = 4096;

#[derive(Debug)]
pub(super) struct Handle {
    disk: Arc<Mutex<Disk>>,
    inode: Inode,
}

impl Handle {
    /// Opens a file, which is made if there is none.
    pub(super) fn open(disk: &Arc<Mutex<Disk>>, path: &Path) -> Self {
        let inode = lock(disk).find_or_create(path);
        Self { disk: disk.clone(), inode }
    }

    pub(super) fn fsync(&self) -> Result<(), BackendError> {
        self.survive(|_| ())?;
        let mut disk = lock(&self.disk);
        if !disk.skips_flushes {
            disk.sync(self.inode);
        }
        Ok(())
    }

    /// Counts a change toward [`Disk::crash`]. If that is due, only `torn` is done.
    fn survive(&self, torn: impl FnOnce(&mut File)) -> Result<(), BackendError> {
        let disk = &mut *lock(&self.disk);
        if disk.outage == Some(Outage::Gone) {
            return Err(io_error());
        }
        match disk.crash.as_mut() {
            Some((0, process)) => {
                let was_alive = process.status() != Status::Killed;
                process.set_status(Status::Killed);
                if was_alive {
                    torn(disk.file(self.inode));
                }
                return Err(io::Error::other("the process is dead").into());
            }
            Some((left, _)) => *left -= 1,
            None => {}
        }
        Ok(())
    }
}

fn io_error() -> BackendError {
    io::Error::other("input/output error").into()
}

impl StorageBackend for Handle {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(lock(&self.disk).file(self.inode).cached.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let disk = &mut *lock(&self.disk);
        disk.reads += 1;

        let sectors = offset as usize / SECTOR * SECTOR..offset as usize + out.len();
        if disk.file(self.inode).unreadable.range(sectors).next().is_some() || disk.fails_read(offset, out.len()) {
            return Err(io_error());
        }
        let bytes = disk.file(self.inode).cached.get(offset as usize..offset as usize + out.len());
        out.copy_from_slice(bytes.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.survive(|_| ())?;
        lock(&self.disk).file(self.inode).change(Change::Resize(length as usize));
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        if lock(&self.disk).lacks_full_flush {
            return Err(io::Error::from(io::ErrorKind::Unsupported).into());
        }
        self.fsync()
    }

    /// Files are sparse, so a full disk also fails some writes within them. A write that fails may be done in part.
    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        let offset = offset as usize;
        self.survive(|file| file.change(Change::Write(offset, bytes[..bytes.len() / 2].to_vec())))?;
        let disk = &mut *lock(&self.disk);
        disk.written += (offset % PAGE + bytes.len()).next_multiple_of(PAGE);
        let (is_full, is_copy_on_write) = (disk.is_full, disk.is_copy_on_write);
        let file = disk.file(self.inode);
        let old = file.cached.get(offset..offset + bytes.len());
        let fails = is_full && (is_copy_on_write || old.is_none_or(|old| old.iter().all(|byte| *byte == 0)));
        let written = if fails { rand::random_range(0..bytes.len().max(1)) } else { bytes.len() };
        file.change(Change::Write(offset, bytes[..written].to_vec()));
        if fails {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        file.last_write = offset;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_file_follows_its_inode_and_not_its_path() {
        let (disk, [first, second, link, hard]) = (Arc::default(), ["/a", "/b", "/c", "/d"].map(Path::new));
        let file = Handle::open(&disk, first);
        lock(&disk).rename(first, second).unwrap();
        lock(&disk).symbolic_link(second, link);
        lock(&disk).hard_link(link, hard);
        file.write(0, b"old").unwrap();
        let contents = || [first, second, link, hard].map(|path| lock(&disk).read(path).map(<[u8]>::len));
        assert_eq!(contents(), [None, Some(3), Some(3), Some(3)]);
        lock(&disk).delete(second);
        Handle::open(&disk, link).write(0, b"other").unwrap();
        file.write(3, b"!").unwrap();
        assert_eq!(contents(), [None, Some(5), Some(5), Some(4)]);
    }
}
