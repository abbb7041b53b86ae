//! The durations of gossip.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use std::time::Duration;

use crate::base::backoff::Backoff;

// PlumTree

/// Announcements to lazy neighbors are collected for so long.
pub(super) const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(50);
/// How long an announced message may take on the tree before its announcer is asked for it.
pub(super) const GRAFT_WAIT: Duration = Duration::from_millis(80);
/// How long that one may take before the next announcer is asked. Less than a round trip would ask them all.
pub(super) const GRAFT_RETRY: Duration = Duration::from_millis(250);
/// How long a message is kept for neighbors that ask for it.
pub(super) const GRAFT_PERIOD: Duration = Duration::from_secs(30);
/// How long its id is kept, to recognize duplicates. In protocol version 1, a program may publish the same bytes again after this time.
pub(super) const DUPLICATE_PERIOD: Duration = Duration::from_secs(90);
/// The same on a v2 topic, where no two messages are equal. A slow link delays a copy by minutes. If that copy counted as new, it
/// would be forwarded across the slow link again, without end.
pub(super) const V2_DUPLICATE_PERIOD: Duration = Duration::from_secs(600);

// HyParView

/// A younger neighbor is a newcomer. Many of them are killed or suspended within moments.
pub(super) const NEWCOMER_AGE: Duration = Duration::from_secs(20);
/// The window in which peer lists from non-neighbors are counted.
pub(super) const PEER_LIST_WINDOW: Duration = Duration::from_secs(10);
/// After this time, two nodes have agreed whether they are neighbors.
pub(super) const NEIGHBOR_HANDSHAKE: Duration = Duration::from_secs(3);
/// A node whose neighbors are unchanged for this long is settled. Peers with a free slot ask it while they are not.
pub(super) const SETTLED_AFTER: Duration = Duration::from_secs(30);
/// The longest time between two shuffles.
pub(super) const MAX_SHUFFLE_INTERVAL: Duration = Duration::from_secs(3600);

/// An epoch lasts at least so long before this node begins another one, however many neighbors change.
pub(super) const MIN_EPOCH_LENGTH: Duration = Duration::from_secs(10);

// Streams and backpressure

/// How long a stream without its first bytes may hold up the streams that are opened after it, while its connection is silent.
pub(super) const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a hint of one connection, which grows with each of the first four. Meanwhile, newer datagrams replace older ones.
pub(super) const HINT_BACKOFF: Backoff = Backoff::linear(Duration::from_millis(250), Duration::from_secs(1));
/// A peer that reads nothing for this long stops applying backpressure. QUIC grants credit in eighths of the stream window, so this
/// includes peers below 63 kB/s. With one check interval added, it is less than the default `broadcast_timeout`.
pub(super) const LAG_TIMEOUT: Duration = Duration::from_secs(3);
/// A peer that reads too little for this long is evicted. QUIC notices a dead node much earlier.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How often links with queued messages are checked. That also unblocks publishers that wait for a lagging peer.
pub(super) const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often an idle topic frees the memory of old messages.
pub(super) const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);

// Proofs of membership

/// How often a v2 topic checks whether a new period has begun.
pub(super) const PROOF_CHECK_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 50 } else { 60_000 });
/// How long a peer may take to renew an expired proof. System sleep does not count, so two processes that wake together can renew first.
pub(super) const PROOF_GRACE_PERIOD: Duration = Duration::from_secs(if cfg!(test) { 5 } else { 120 });

// Leaving

/// A topic that was left keeps draining its links until they make no progress for this long.
pub(super) const LEAVE_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// When the node closes, the wait for a first acknowledgment.
pub(super) const CLOSE_ACK_TIMEOUT: Duration = Duration::from_millis(500);
/// The wait for each further one. The total is limited by the longer of [`LEAVE_IDLE_TIMEOUT`] and `close_timeout`.
pub(super) const CLOSE_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
