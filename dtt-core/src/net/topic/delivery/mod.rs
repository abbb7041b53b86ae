//! How a private topic publishes and delivers. `docs/concepts/delivery.md` has the guarantees.
//!
//! Out: `outbox` numbers, signs and stores. In: whatever comes, by gossip, as an answer or from another log, passes `verifier` (with
//! `signatures`) and `inbox` into [`Talk`](crate::talk::Talk), which alone decides the order and what is a gap. What it gives out goes into the log and to
//! the subscribers, and `cursor` reads the log. `anti_entropy` decides with whom logs are compared, `sync` compares, and `keepers` knows
//! who has one. `answers` serves other members.

mod answers;
pub(super) mod anti_entropy;
pub(super) mod cursor;
pub(super) mod inbox;
mod keepers;
pub(super) mod outbox;
mod session;
mod signatures;
mod sync;
pub(super) mod verifier;
