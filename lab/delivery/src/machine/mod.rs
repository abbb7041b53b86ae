//! Simulated machines: their processes, disks and clocks, and the network between them.

mod connection;
mod disk;
mod network;
mod process;
mod stream;
mod tampering;

use std::sync::{Mutex, MutexGuard};

pub(crate) use disk::{Backup, Disk};
pub(crate) use network::{Nat, Network, Status, Traffic};
pub(crate) use process::{Clock, EPOCH, Process, RUNNING};
pub(crate) use tampering::{Place, Tamper};

/// One thread runs everything, and a panic ends the run.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.try_lock().expect("nobody else holds the lock")
}
