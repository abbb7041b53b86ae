//! What every other folder builds on, and the only one that touches the platform's clocks, timers and threads.
//!
//! It owns the node's mode, and offers errors, ids, ranges, randomness, backoff, rate limiting, and the traits that the simulation
//! implements in place of a machine. The files in `page` replace their namesakes in a browser.

#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) mod active_map;
pub(crate) mod backoff;
#[cfg(feature = "net")]
pub(crate) mod clock;
#[cfg(feature = "net")]
pub(crate) mod closing;
#[cfg(any(feature = "net", feature = "fuzzing"))]
#[cfg_attr(not(feature = "net"), allow(dead_code))]
pub(crate) mod congestion;
#[cfg(feature = "net")]
pub(crate) mod connection;
pub(crate) mod error;
#[cfg(feature = "net")]
pub(crate) mod files;
pub(crate) mod home;
pub(crate) mod ids;
#[cfg(feature = "net")]
pub(crate) mod mode;
pub(crate) mod now;
#[cfg(feature = "net")]
pub(crate) mod overload;
#[cfg(feature = "net")]
#[cfg_attr(target_family = "wasm", path = "page/platform.rs")]
pub(crate) mod platform;
#[cfg(feature = "net")]
pub(crate) mod ports;
#[cfg_attr(not(feature = "net"), allow(dead_code))]
pub(crate) mod probe;
pub(crate) mod random;
pub(crate) mod ranges;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) mod reconcile;
pub(crate) mod redaction;
pub(crate) mod refusal;
#[cfg(feature = "net")]
pub(crate) mod routes;
#[cfg(feature = "net")]
pub(crate) mod silence;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub mod sync;
pub(crate) mod sync_report;
#[cfg(feature = "net")]
#[cfg_attr(target_family = "wasm", path = "page/task.rs")]
pub(crate) mod task;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod text;
pub(crate) mod ticket_error;
#[cfg(feature = "net")]
pub(crate) mod time;
pub(crate) mod timeline;
#[cfg(feature = "net")]
pub(crate) mod timer_queue;
#[cfg(feature = "net")]
pub(crate) mod token_bucket;
pub(crate) mod trailing;
#[cfg(feature = "net")]
pub(crate) mod uptime;
#[cfg(feature = "net")]
pub(crate) mod weak_map;
#[cfg(feature = "net")]
#[cfg_attr(target_family = "wasm", path = "page/worker.rs")]
pub(crate) mod worker;
