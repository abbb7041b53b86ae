//! The state machine of retained values. It has no timers, reads no clock and does no I/O.
//!
//! - `table` has the winners, and `machine` the inputs that change them.
//! - `link` is this node's watch of a peer, on a link of replication's link table, and `feed` a peer's watch of this node.
//! - `interest` says which values this node asks for, and `followers` which leaves have asked for a key.
//! - `calls` answers the calls that wait for peers.
//! - `swarm` and `script` run several machines, for the tests and the fuzzer.

mod calls;
mod feed;
mod followers;
mod interest;
mod link;
mod machine;
mod queue;
#[cfg(any(test, feature = "fuzzing"))]
mod script;
#[cfg(any(test, feature = "fuzzing"))]
mod swarm;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use self::{
    calls::{Answer, Goal},
    feed::take_batch,
    interest::Interest,
    machine::{Arrival, Change, Effect, Handle, Machine, Report, TableFull},
    queue::MergingQueue,
};
#[cfg(any(test, feature = "fuzzing"))]
#[allow(unreachable_pub)]
pub use script::play;
