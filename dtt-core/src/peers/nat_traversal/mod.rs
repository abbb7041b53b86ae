//! Reaching a member behind a NAT with the help of a third one: by hole punching, or else through a tunnel.

pub(crate) mod forwarding;
pub(crate) mod hole_punching;
pub(crate) mod reservation;
pub(crate) mod step;
pub(crate) mod tunneling;
