//! Simulated machines: their processes, disks and clocks, and the network between them.

mod audit;
mod connection;
pub(crate) mod disk;
mod file;
mod handle;
mod network;
mod process;
mod processor;
mod slow_link;
mod stream;
mod tampering;
mod weak_link;

use std::{
    fmt,
    sync::{Mutex, MutexGuard},
};

use tracing_subscriber::{EnvFilter, fmt::format::Writer};

pub(crate) use audit::read_log;
pub(crate) use disk::{Backup, Disk};
pub(crate) use network::{Contact, Failure, Lookup, Nat, Network, Status, Traffic};
pub(crate) use process::{Clock, EPOCH, Process};
pub(crate) use stream::WINDOW;
pub(crate) use tampering::{Place, Tamper};
pub(crate) use weak_link::Weakness;

/// One thread runs everything, and a panic ends the run.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.try_lock().expect("nobody else holds the lock")
}

/// Prints the engine's logging as `RUST_LOG` says, with virtual times.
pub(crate) fn show_logging() {
    let timer: fn(&mut Writer<'_>) -> fmt::Result = |line| {
        let (at, member) = process::RUNNING.get();
        write!(line, "{:8.3} member {member}", at.as_secs_f64())
    };
    tracing_subscriber::fmt().with_env_filter(EnvFilter::from_default_env()).with_timer(timer).with_ansi(false).init();
}
