//! Protocol version 2. `spec/wire-v2.md` states the formats exactly.
//!
//! In version 2, the secret decides where a topic is, not only who can read its records. Everything follows from a
//! topic's [`Root`], which a name and a secret give, or a [`Ticket`]. Without it, nobody can compute a [`Slot`] or the
//! id of the gossip topic. Records are those of version 1, in one box that is bound to its slot. Messages are in an
//! [`Envelope`], which says who wrote them.
//!
//! As in version 1, all functions are pure. Times are handed in. Only the one-time key of a sealed record and
//! [`Root::random`] are random.
//!
//! ```
//! use dtt_core::{GossipRecordContent, Record, wire::v2::{Period, TopicKeys}};
//! use ed25519_dalek::SigningKey;
//!
//! let now = 1_700_000_000;
//! let keys = TopicKeys::from_secret(b"my-topic", b"my secret", None)?;
//! let node = SigningKey::from_bytes(&[7; 32]);
//! let record = Record::sign(keys.topic_id().hash(), now / 60, GossipRecordContent::default(), &node)?;
//!
//! let period = keys.period(Period::at(now));
//! let value = period.seal(&record)?;
//! assert_eq!(period.open(&value, now)?, record);
//! # Ok::<(), dtt_core::Error>(())
//! ```

#[cfg(any(feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub mod access;
#[cfg(all(feature = "net", not(any(feature = "simulation", feature = "fuzzing"))))]
pub(crate) mod access;
mod author;
pub(crate) mod card;
mod detached;
mod envelope;
mod epoch;
pub(crate) mod filter;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod forwarding;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod introduction;
mod keys;
mod merkle;
mod part;
mod period;
#[doc(hidden)]
pub mod piece;
mod record;
#[cfg(any(feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub mod replication;
#[cfg(all(feature = "net", not(any(feature = "simulation", feature = "fuzzing"))))]
pub(crate) mod replication;
mod reply;
mod root;
#[cfg(any(feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub mod short_form;
#[cfg(all(feature = "net", not(any(feature = "simulation", feature = "fuzzing"))))]
pub(crate) mod short_form;
mod slot;
#[cfg(all(test, feature = "net"))]
mod tests;
mod ticket;
#[cfg(any(feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub mod values;
#[cfg(all(feature = "net", not(any(feature = "simulation", feature = "fuzzing"))))]
pub(crate) mod values;

pub use author::Author;
pub(crate) use card::Card;
pub use detached::Detached;
pub use envelope::{Envelope, EnvelopeError, Head, Unsigned};
#[cfg(feature = "fuzzing")]
pub use forwarding::{BehindNat, Forwarding};
#[cfg(all(feature = "net", not(feature = "fuzzing")))]
pub(crate) use forwarding::{BehindNat, Forwarding};
#[cfg(feature = "fuzzing")]
pub use introduction::Introduction;
#[cfg(all(feature = "net", not(feature = "fuzzing")))]
pub(crate) use introduction::Introduction;
pub use keys::{PeriodKeys, TopicKeys};
pub use part::Part;
#[cfg(feature = "net")]
pub(crate) use part::numbers;
pub use period::{PERIOD, Period, TOLERANCE, accepted_minutes};
pub use record::{MAX_HINTS_BYTES, MAX_RECORD_BYTES, RECORD_OVERHEAD, decode_hints, encode_hints};
pub use reply::Reply;
pub use root::Root;
pub use slot::Slot;
pub use ticket::{Ticket, TicketError};

#[cfg(feature = "net")]
pub(crate) use envelope::Statement;

pub(crate) use epoch::Epoch;
