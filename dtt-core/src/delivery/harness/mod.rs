//! Not for programs: runs replicas without sockets, clocks or disks, for their tests, their fuzz target and the simulator of large swarms.
//!
//! - `member` drives one replica as `driver`, `client` and `server` do, and `log` is its log.
//! - `swarm` connects members in virtual time, and `checker` holds what they say against the manual.
//! - `script` turns bytes into the steps of a swarm, and `hostile` adds the steps of a faulty member.

#[cfg(any(test, feature = "fuzzing"))]
mod checker;
mod event;
#[cfg(any(test, feature = "fuzzing"))]
mod hostile;
#[cfg(any(test, feature = "fuzzing"))]
mod input;
mod log;
mod member;
mod packet;
#[cfg(any(test, feature = "fuzzing"))]
mod script;
#[cfg(any(test, feature = "fuzzing"))]
mod swarm;

#[cfg(test)]
pub(crate) use self::{
    checker::MessageId,
    swarm::{Options, Swarm},
};
#[cfg(any(test, feature = "fuzzing"))]
pub use self::{checker::Tally, script::play};
pub use self::{
    event::Event,
    log::MemoryLog,
    member::{Effect, Member},
    packet::Packet,
};
pub use crate::base::ids::SessionId;
