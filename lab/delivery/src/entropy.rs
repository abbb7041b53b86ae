//! Replaces the system's random numbers in this process. Keys, nonces, hash seeds and the order of `select!` all come from
//! `getrandom`, so they follow from the seed.

use std::{
    ffi::{c_uint, c_void},
    sync::atomic::{AtomicU64, Ordering},
};

static SEED: AtomicU64 = AtomicU64::new(0);
static CALLS: AtomicU64 = AtomicU64::new(0);

pub(crate) fn seed(seed: u64) {
    SEED.store(seed, Ordering::Relaxed);
    CALLS.store(0, Ordering::Relaxed);
}

/// # Safety
///
/// `buffer` points to `length` writable bytes, as for the C library's function that this one replaces.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, _flags: c_uint) -> isize {
    if length > 0 {
        let state = [SEED.load(Ordering::Relaxed), CALLS.fetch_add(1, Ordering::Relaxed)].map(u64::to_le_bytes);
        let mut bytes = vec![0; length];
        blake3::Hasher::new().update(state.as_flattened()).finalize_xof().fill(&mut bytes);
        // SAFETY: the caller provides `length` bytes, which a new vector cannot overlap.
        unsafe { buffer.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), length) };
    }
    length as isize
}
