//! Tells an unreadable sector from a passing error, and from a disk that is gone. Every call blocks.

use std::io;

use redb::StorageBackend;

use crate::store::formats::pages::PAGE_SIZE;

const ATTEMPTS: usize = 3;

/// Reads a range within a file. Returns the offsets of the pages that keep failing while the disk works. They read as zeros.
pub(super) fn read(file: &dyn StorageBackend, offset: u64, out: &mut [u8]) -> io::Result<Vec<u64>> {
    let mut unreadable = Vec::new();
    if file.read(offset, out).is_ok() {
        return Ok(unreadable);
    }

    for (start, page) in (offset..).step_by(PAGE_SIZE as usize).zip(out.chunks_mut(PAGE_SIZE as usize)) {
        if (0..ATTEMPTS).any(|_| file.read(start, page).is_ok()) {
            continue;
        }

        // The system's cache may answer a read of another page, but a flush needs the disk.
        file.sync_data()?;

        if let Err(error) = file.read(start, page) {
            tracing::debug!(target: "dtt::topic", error = %io::Error::from(error), start, "a page cannot be read");
            page.fill(0);
            unreadable.push(start);
        }
    }
    Ok(unreadable)
}
