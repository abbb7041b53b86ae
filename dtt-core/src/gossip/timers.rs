//! The durations of gossip.

use std::time::Duration;

// PlumTree

/// Announcements to lazy neighbors are collected for so long.
pub(crate) const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(50);
/// How long an announced message may take on the tree before its announcer is asked for it.
pub(crate) const GRAFT_WAIT: Duration = Duration::from_millis(80);
/// How long that one may take before the next announcer is asked. Less than a round trip would ask them all.
pub(crate) const GRAFT_RETRY: Duration = Duration::from_millis(250);
/// Where payloads are pushed, a message may take this much longer for each of their bytes: 100 kB/s is a share of a slow uplink.
pub(crate) const PUSH_TIME_PER_BYTE: Duration = Duration::from_micros(10);
/// How long a message is kept for neighbors that ask for it.
pub(crate) const GRAFT_PERIOD: Duration = Duration::from_secs(30);
/// How long its id is kept, to recognize duplicates.
pub(crate) const DUPLICATE_PERIOD: Duration = Duration::from_secs(90);
