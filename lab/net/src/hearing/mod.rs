//! Measures hearing: how long is a living member deaf to another one?
//!
//! Members are processes of their own, on loopback or on hosts of the network lab. Each says its name again and again, and prints whose name
//! it hears. A member is *deaf* to another one from the moment when it should have heard its name twice until it hears it again.

mod listing;
mod member;
mod place;
mod scenarios;
mod swarm;

pub use listing::{Listing, be_listed, listing};
pub use member::be_member;
pub use place::Place;
pub use scenarios::{Beside, Together, Whole, beside, together, whole};
pub use swarm::Swarm;
