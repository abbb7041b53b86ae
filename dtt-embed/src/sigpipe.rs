//! SIGPIPE: the system sends this signal to a thread that writes to a connection which the other side has reset. It
//! ends the process, unless the program ignores it. The library's threads block it with the other [`signals`], but the
//! application's callbacks get the behavior that the program has chosen.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::signals;

/// Whether the program itself blocks it on the thread that started the runtime.
static PROGRAM_BLOCKS: AtomicBool = AtomicBool::new(false);

/// Notes whether this thread blocks it, for [`restore`].
pub(crate) fn remember() {
    PROGRAM_BLOCKS.store(signals::is_blocked(libc::SIGPIPE), Ordering::Relaxed);
}

/// Unblocks it on a thread that runs the application's code, unless the program itself blocks it. The thread has
/// inherited the block from a thread of the runtime.
pub(crate) fn restore() {
    if !PROGRAM_BLOCKS.load(Ordering::Relaxed) {
        signals::unblock(libc::SIGPIPE);
    }
}
