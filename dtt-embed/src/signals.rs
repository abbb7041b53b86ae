//! The engine's threads block asynchronous signals, and the program's code runs with the program's [`Mask`].
//!
//! The system delivers a signal for the process to any thread that does not block it. A program that waits with
//! `signalfd` or `sigwait` can block signals only on its own threads, so SIGTERM would otherwise end it on one of ours.
//! A new thread inherits its creator's mask, which covers the threads that the engine starts from the runtime's.

use std::{fmt, mem::MaybeUninit, ptr};

use libc::{c_int, sigset_t};

/// The signals that stay unblocked. Faults must reach the handlers of crash reporters, sanitizers and virtual machines,
/// and a profiler cannot sample a thread that blocks SIGPROF.
const UNBLOCKED: [c_int; 8] = [
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGPROF,
    libc::SIGSEGV,
    libc::SIGSYS,
    libc::SIGTRAP,
];

/// What a daemon takes by `signalfd` or `sigwait`, perhaps only after it has registered its callbacks.
const DAEMON_SIGNALS: [c_int; 7] =
    [libc::SIGCHLD, libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM, libc::SIGUSR1, libc::SIGUSR2];

/// The signal mask for a piece of the program's code. Garbage collectors stop threads by signals, and child processes inherit the mask.
#[derive(Clone, Copy)]
pub struct Mask(sigset_t);

impl fmt::Debug for Mask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Mask").finish_non_exhaustive()
    }
}

impl Mask {
    /// The mask of this thread.
    pub fn current() -> Self {
        Self(mask())
    }

    /// The mask of this thread, with the signals that control a daemon blocked too.
    pub fn for_c() -> Self {
        let mut set = mask();
        for signal in DAEMON_SIGNALS {
            // SAFETY: the set is initialized.
            unsafe { libc::sigaddset(&raw mut set, signal) };
        }
        Self(set)
    }

    /// Makes it the mask of this thread.
    pub(crate) fn apply(&self) {
        change(libc::SIG_SETMASK, &self.0);
    }
}

/// Blocks asynchronous signals on this thread, and on the threads that it starts from now on.
pub fn block() {
    let mut set = MaybeUninit::uninit();
    // SAFETY: the first call initializes the set.
    let set = unsafe {
        libc::sigfillset(set.as_mut_ptr());
        for signal in UNBLOCKED {
            libc::sigdelset(set.as_mut_ptr(), signal);
        }
        set.assume_init()
    };
    change(libc::SIG_BLOCK, &set);
}

/// Blocks asynchronous signals only while `start` runs, so that the threads it starts never have them unblocked.
pub fn while_blocked<T>(start: impl FnOnce() -> T) -> T {
    struct Restore(sigset_t);
    impl Drop for Restore {
        fn drop(&mut self) {
            change(libc::SIG_SETMASK, &self.0);
        }
    }
    let _restore = Restore(mask());
    block();
    start()
}

fn empty() -> sigset_t {
    let mut set = MaybeUninit::zeroed();
    // SAFETY: the call initializes the set.
    unsafe {
        libc::sigemptyset(set.as_mut_ptr());
        set.assume_init()
    }
}

fn mask() -> sigset_t {
    let mut mask = empty();
    // SAFETY: without a new set, the call only writes this thread's mask to an initialized set.
    unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, ptr::null(), &raw mut mask) };
    mask
}

fn change(how: c_int, set: &sigset_t) {
    // SAFETY: the set is initialized, and the mask is this thread's own.
    unsafe { libc::pthread_sigmask(how, set, ptr::null_mut()) };
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use dtt_core::Event;
    use libc::{SIGCHLD, SIGHUP, SIGINT, SIGPIPE, SIGPROF, SIGSEGV, SIGTERM};

    use super::*;
    use crate::{
        Listener, Listening, runtime,
        support_test::{LIMIT, alone, inside},
    };

    fn blocked() -> Vec<c_int> {
        let signals = [SIGTERM, SIGINT, SIGHUP, SIGCHLD, SIGPIPE, SIGSEGV, SIGPROF];
        // SAFETY: the set is initialized.
        signals.into_iter().filter(|&signal| unsafe { libc::sigismember(&mask(), signal) == 1 }).collect()
    }

    #[test]
    fn the_runtimes_threads_block_asynchronous_signals_and_the_caller_keeps_its_mask() {
        let before = blocked();
        let on_a_worker = runtime::call(async { blocked() }).unwrap();
        let in_the_pool = runtime::handle().unwrap().spawn_blocking(blocked);
        let expected = [SIGTERM, SIGINT, SIGHUP, SIGCHLD, SIGPIPE];
        assert_eq!(runtime::wait(on_a_worker).unwrap().unwrap(), expected);
        assert_eq!(runtime::wait(in_the_pool).unwrap().unwrap(), expected);
        assert_eq!(blocked(), before);
    }

    #[test]
    fn a_listener_has_the_mask_of_the_thread_that_registered_it() {
        struct Looks(Sender<Vec<c_int>>);
        impl Listener for Looks {
            fn call(&mut self, _: Event) {
                let _ = self.0.send(blocked());
            }
            fn end(self) {}
        }
        let _inside = inside();
        let (_node, topic) = alone();
        let (tell, told) = channel();
        let mut own = empty();
        // SAFETY: the set is initialized.
        unsafe { libc::sigaddset(&raw mut own, SIGHUP) };
        Mask(own).apply();
        let _listening = Listening::start(&topic, Looks(tell)).unwrap();
        assert_eq!(told.recv_timeout(LIMIT).unwrap(), [SIGHUP]);
    }
}
