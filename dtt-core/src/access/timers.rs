//! The durations of managed topics.

use std::{ops::RangeInclusive, time::Duration};

use crate::base::backoff::Backoff;

/// How long an invitation may be valid.
pub(super) const INVITATION_LIFETIME: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(365 * 86_400);
/// The owner or a keeper counts as absent if it cannot be dialed within this time.
pub(super) const OWNER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a guest looks for any member.
pub(super) const REDEEM_TIMEOUT: Duration = Duration::from_secs(15);
/// A member may lie about the owner's answer, so a guest waits so long for another one's.
pub(super) const SECOND_ANSWER_WAIT: Duration = Duration::from_secs(2);
/// How long the transfer of manifests from one peer holds up that from another.
pub(super) const MANIFEST_WAIT: Duration = Duration::from_secs(2);
/// Between collections that reach nobody.
pub(super) const COLLECTION_BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(1), Duration::from_secs(600));
/// How long one collection of a removed writer's messages may take. An admin's request outlasts that.
pub(super) const COLLECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// How long another process may keep a shared folder locked, and how often that is tested.
pub(super) const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const LOCK_RETRY: Duration = Duration::from_millis(10);
