//! The peers/nat_traversal module.

pub(crate) mod forwarding;
pub(crate) mod hole_punching;
pub(crate) mod reservation;
pub(crate) mod tunneling;
