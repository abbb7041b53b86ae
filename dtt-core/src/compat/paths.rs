//! Module paths of the releases. The crate's root re-exports them.

#[cfg(feature = "net")]
pub use crate::gossip::hyparview as swarm;
pub use crate::{compat::talk, discovery::proto as tracker};

// Not for programs: what the lab simulates and fuzzes, and what the bindings share.
#[cfg(feature = "net")]
#[doc(hidden)]
pub use crate::base::sync;
#[cfg(any(feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub use crate::gossip::plumtree;
#[doc(hidden)]
pub use crate::{dht::proto as kad, presence::proto as members, store::proto as log};
