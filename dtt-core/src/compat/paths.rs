//! Module paths of the releases. The crate's root re-exports them.

pub use crate::discovery::proto as tracker;
#[cfg(feature = "net")]
pub use crate::gossip::hyparview as swarm;

// No new program needs this module, so the reference leaves it out. cargo-semver-checks goes on checking a hidden item only if the item is
// deprecated. The compiler does not see that attribute, because a warning would break released programs that deny warnings.
#[doc(hidden)]
#[cfg_attr(doc, deprecated = "nodes do not run this state machine")]
pub use crate::compat::talk;

// Not for programs: what the lab simulates and fuzzes, and what the bindings share.
#[cfg(feature = "net")]
#[doc(hidden)]
pub use crate::base::sync;
#[cfg(any(feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub use crate::gossip::plumtree;
#[doc(hidden)]
pub use crate::{dht::proto as kad, presence::proto as members, store::proto as log};
