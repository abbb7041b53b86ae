//! Tells an unreadable sector from a passing error, and from a disk that is gone. Every call blocks.

use std::{io, time::Duration};

use redb::StorageBackend;

use crate::store::{formats::pages::PAGE_SIZE, timers};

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

/// Gives a disk time to recover after [`read`] has found unreadable pages. Returns whether the whole range could be read then.
pub(super) fn read_after_pauses(file: &dyn StorageBackend, offset: u64, out: &mut [u8]) -> bool {
    // A read that fails may leave anything in its buffer.
    let mut bytes = vec![0; out.len()];
    let is_read = retry_after_pauses(|| file.read(offset, &mut bytes).is_ok());
    if is_read {
        out.copy_from_slice(&bytes);
    }
    is_read
}

/// Returns whether an attempt has succeeded.
///
/// A loose cable or a network file system can fail some reads for a moment, while writes succeed. Only time tells that from a bad sector.
pub(super) fn retry_after_pauses(mut attempt: impl FnMut() -> bool) -> bool {
    for pause in timers::READ_BACKOFF {
        sleep(pause);
        if attempt() {
            return true;
        }
    }
    false
}

#[expect(clippy::disallowed_methods, reason = "the caller blocks anyway, and a simulation has its own sleep")]
fn sleep(time: Duration) {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::base::task::simulated() {
        return host.sleep(time);
    }
    std::thread::sleep(time);
}
