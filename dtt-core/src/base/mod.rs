//! The base module.

#[cfg(feature = "net")]
pub(crate) mod clock;
#[cfg(feature = "net")]
pub(crate) mod connection;
pub(crate) mod error;
#[cfg(feature = "net")]
pub(crate) mod mode;
pub(crate) mod random;
pub(crate) mod ranges;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;
#[cfg(feature = "net")]
pub mod sync;
#[cfg(feature = "net")]
pub(crate) mod task;
#[cfg(feature = "net")]
pub(crate) mod timer_queue;
#[cfg(feature = "net")]
pub(crate) mod token_bucket;
#[cfg(feature = "net")]
pub(crate) mod uptime;
#[cfg(feature = "net")]
pub(crate) mod worker;
