//! The engine, embedded in a process of another language. The C ABI, the Swift and Kotlin bindings and the Python
//! module all use it. They only turn it into types and errors of their language.
//!
//! - [`fork`] and [`runtime`]: one Tokio runtime for the process, and none in a forked child.
//! - [`Owned`]: an object of the engine that is dropped where that is safe.
//! - [`Foreign`]: an object of the program, which the engine's threads never call or drop. [`signals`] has the mask for its code.
//! - [`exit`]: closing at exit, unseen by the program.
//! - [`Queue`]: a subscriber's events, for threads that wait, loops that poll a descriptor, futures, and listeners.
//! - [`Watch`]: the changes of retained values, for the same readers. [`RequestQueue`] is the same for requests.
//! - [`call`]: calls that do not wait.
//! - [`Listener`]: the application's code, called on threads that may block. [`Answerer`] is the same for requests.
//! - [`ending`]: waiting for the callbacks that end with a freed handle. [`holders`] counts the handles of each topic for that wait.
//! - [`closing`]: what the languages add to closing.
//! - [`log`]: the process's log, handed to a function.
//! - [`join_target`]: which topic a program means, and how it joins it.
//! - [`access`]: invitations and grants, with or without a name.
//! - [`peek`]: reads the slots of a topic without joining it.
//!
//! Each file uses only those before it: error, fork, exit, signals, descriptor, runtime, dispatch, foreign, owned, bell, answering, ending,
//! weak_list, holders, call, listening, queue, watch and requests. `access`, `closing`, `hex`, `log`, `join_target` with `peek`, and
//! `sent_at` stand alone.
//! On Windows, `windows` takes the place of fork, signals and descriptor.

pub mod access;
mod answering;
#[cfg(test)]
mod answering_test;
mod bell;
pub mod call;
pub mod closing;
#[cfg(unix)]
mod descriptor;
mod dispatch;
pub mod ending;
mod error;
pub mod exit;
mod foreign;
#[cfg(unix)]
pub mod fork;
mod hex;
pub mod holders;
pub mod join_target;
mod listening;
#[cfg(test)]
mod listening_test;
pub mod log;
mod owned;
pub mod peek;
mod queue;
#[cfg(test)]
mod queue_test;
mod requests;
pub mod runtime;
mod sent_at;
#[cfg(unix)]
pub mod signals;
#[cfg(test)]
mod support_test;
mod watch;
mod weak_list;
#[cfg(windows)]
mod windows;

pub use answering::{Answerer, answer_requests, in_callback};
pub use call::Call;
pub use dispatch::mark_program_thread;
pub use dtt_core::sync::Unpoisoned;
pub use error::{Error, Result};
pub use foreign::{Foreign, in_foreign_executor};
pub use hex::id_from_hex;
pub use listening::{Listener, Listeners, Listening, Outcome};
pub use owned::Owned;
pub use queue::{Next, Queue, ReadLog};
pub use requests::{RequestQueue, request_any_options};
pub use sent_at::representable;
pub use watch::Watch;
#[cfg(windows)]
use windows::descriptor;
#[cfg(windows)]
pub use windows::{fork, signals};
