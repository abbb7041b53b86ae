//! Tells an unreadable sector from a passing error, and from a disk that is gone. Every call blocks.

use std::io;

use redb::StorageBackend;

use crate::store::formats::pages::PAGE_SIZE;

const ATTEMPTS: usize = 3;

/// A weak check of the disk: Linux answers the flush of an unchanged file itself if the device has no write cache. So a caller must not
/// discard anything on this evidence alone.
pub(super) fn flush(file: &dyn StorageBackend) -> io::Result<()> {
    Ok(file.sync_data()?)
}

/// Reads a range within a file. Returns the offsets of the pages that keep failing while the disk works. They read as zeros.
///
/// `check_disk` precedes the last attempt at a page, and its error ends the read.
pub(super) fn read(
    file: &dyn StorageBackend,
    offset: u64,
    out: &mut [u8],
    check_disk: impl Fn(&dyn StorageBackend) -> io::Result<()>,
) -> io::Result<Vec<u64>> {
    let mut unreadable = Vec::new();
    if file.read(offset, out).is_ok() {
        return Ok(unreadable);
    }

    for (start, page) in (offset..).step_by(PAGE_SIZE as usize).zip(out.chunks_mut(PAGE_SIZE as usize)) {
        if (0..ATTEMPTS).any(|_| file.read(start, page).is_ok()) {
            continue;
        }

        check_disk(file)?;

        if let Err(error) = file.read(start, page) {
            tracing::debug!(target: "dtt::topic", error = %io::Error::from(error), start, "a page cannot be read");
            page.fill(0);
            unreadable.push(start);
        }
    }
    Ok(unreadable)
}
