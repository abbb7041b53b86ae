//! The durations of presence.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use std::time::Duration;

use crate::base::backoff::Backoff;

// Subscriptions

/// How long a subscription lasts. A watching node renews it halfway.
pub(super) const LEASE: Duration = Duration::from_secs(600);
/// Smaller extensions are not passed on to the neighbors.
pub(super) const MIN_LEASE_EXTENSION: Duration = Duration::from_secs(200);
/// A shorter lease is not passed on. If it were shorter than a round trip, it would return after its end, and go around forever.
pub(super) const MIN_LEASE: Duration = Duration::from_secs(30);
/// The pause before a neighbor is asked again, at first and at most.
pub(super) const RESUBSCRIBE_BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(100), Duration::from_secs(30));
/// A stable topic sends no records. The client renews or ends its subscription before this.
pub(super) const RECORD_TIMEOUT: Duration = Duration::from_secs(3600);
/// A member that has been present for this long probably has all records already.
pub(super) const SETTLED_AFTER: Duration = Duration::from_secs(3);
/// So it is sent them only if it stays a neighbor for this long. The two directions differ, since one transfer is enough.
pub(super) const FULL_SYNC_DELAYS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(7)];
/// Records that arrive within this time are sent together.
pub(super) const BATCH_DELAY: Duration = Duration::from_millis(20);
/// Added per member, since a large swarm changes constantly.
pub(super) const BATCH_DELAY_PER_MEMBER: Duration = Duration::from_micros(300);
/// The cap on their sum.
pub(super) const MAX_BATCH_DELAY: Duration = Duration::from_secs(1);

// Reachability

/// The delay between a change and the next reachability check.
pub(super) const RECOMPUTE_DELAY: Duration = Duration::from_millis(20);
/// Added per member.
pub(super) const RECOMPUTE_DELAY_PER_MEMBER: Duration = Duration::from_micros(300);
/// How long an unreachable member stays listed, since newer records may be in flight.
pub(super) const UNREACHABLE_GRACE_PERIOD: Duration = Duration::from_secs(4);
/// A member's neighbor is listed without a record after this. Its version may have no presence.
pub(super) const RECORD_WAIT: Duration = Duration::from_secs(1);
/// How long a former neighbor has to show that it is alive.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the failure detector's verdicts are read while the list is wanted.
pub(super) const NEIGHBOR_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often each neighbor is probed meanwhile.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(3);

// This node's record

/// Changes that come within this time make one new record.
pub(super) const PUBLISH_DELAY: Duration = Duration::from_millis(100);
/// Former neighbors that are alive stay in the record for one to three times this. Until then, a partition may go unnoticed.
pub(super) const STALE_NEIGHBOR_DELAY: Duration = Duration::from_secs(3);
/// The same for each further member of a large topic.
pub(super) const STALE_NEIGHBOR_DELAY_PER_MEMBER: Duration = Duration::from_secs(1);
/// Two running processes with one key supersede each other's records at most this often.
pub(super) const SUPERSEDE_INTERVAL: Duration = Duration::from_secs(10);

// Callers

/// The list is complete when no record has arrived for this long.
pub(super) const COMPLETE_AFTER: Duration = Duration::from_millis(150);
/// The longest wait for a list that is complete.
pub(super) const LIST_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest wait for the record of one member.
pub(super) const LOCATE_TIMEOUT: Duration = Duration::from_secs(5);
