//! Which messages a member has in its log. This module does no I/O.

mod index;
#[cfg_attr(not(feature = "net"), allow(dead_code))]
mod sent_files;

#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) use index::Receipts;
pub use index::{Held, Session};
pub(crate) use sent_files::SentFile;
#[cfg(feature = "net")]
pub(crate) use sent_files::{logged_size, needed_log_size};

use serde::{Deserialize, Serialize};

pub use crate::base::ranges::Ranges;

/// A partial download of a large payload.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Begun {
    /// The root of the payload ([`crate::wire::v2::Detached`]).
    pub root: [u8; 32],
    /// The numbers of its pieces.
    pub pieces: Ranges,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::SessionId;

    #[test]
    fn what_was_trimmed_is_not_taken_again() {
        let mut held = Held::default();
        let id = SessionId { author: [1; 32], session: 7, signed: true };
        for number in 0..10 {
            assert!(held.insert(&id, number));
        }

        held.sessions.get_mut(&id).unwrap().trim(0, 10, 99);
        assert!(!held.insert(&id, 3) && !held.contains(&id, 3));
    }
}
