//! The timers of discovery. Those that depend on the protocol version are in `proto/times.rs`.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use std::time::Duration;

use crate::base::backoff::Backoff;

// Bootstrap

/// The backoff cap while the DHT is unreachable. Lookups then cost others nothing, and the node must notice when the
/// network returns.
pub(super) const MAX_DELAY_OFFLINE: Duration = Duration::from_secs(5);
/// The backoff cap after records were found: their nodes may be dead, but a better record may follow soon.
pub(super) const MAX_DELAY_AFTER_RECORDS: Duration = Duration::from_secs(5);
/// The minimum time between restarts of the search when the DHT flaps.
pub(super) const RESTART_INTERVAL: Duration = Duration::from_secs(30);
/// A round ends after this time even if candidates remain.
pub(super) const ROUND_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay before the next lookup in that case.
pub(super) const NEXT_ROUND_DELAY: Duration = Duration::from_millis(200);
/// The backoff for a peer whose dial has failed.
pub(super) const REDIAL_BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(2), Duration::from_secs(30));
/// After being joined for this long, an isolated node searches at once. Otherwise flapping neighbors could trigger
/// lookups and dials at any rate.
pub(super) const STABLE_JOIN_AGE: Duration = Duration::from_secs(30);
/// A lookup whose result was lost is abandoned this long after its timeout. The margin allows for queuing.
pub(super) const LOOKUP_GRACE: Duration = Duration::from_secs(60);
/// How long a peer may take to answer a dial. Then the next one is dialed.
pub(super) const CACHED_PEER_DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before each round of such dials, while a managed topic has some neighbors but too few.
pub(super) const FEW_NEIGHBORS_BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(1), Duration::from_secs(600));
/// Members on the local network respond to a query within this time. Multicast DNS has no end of a lookup.
pub(super) const LAN_RESPONSE_TIME: Duration = Duration::from_secs(1);

// Publishing records

/// If a slot was looked up this recently, its records can be counted, and its storing nodes are ready for a store.
pub(super) const PUBLISH_LOOKUP_TTL: Duration = Duration::from_secs(20);
/// The delay before a failed store is repeated, plus as much jitter.
pub(super) const STORE_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The first backoff delay before an isolated node republishes a record that was overwritten or not stored. The other
/// writer may be gone.
pub(super) const OVERWRITTEN_DELAY: Duration = Duration::from_secs(2);
/// An isolated node that skipped a full slot checks it again after this time.
pub(super) const FULL_SLOT_RETRY_DELAY: Duration = Duration::from_secs(10);
/// The minimum time between two records because of a new address.
pub(super) const ADDRESS_UPDATE_INTERVAL: Duration = Duration::from_secs(10);
/// The jitter before a joined node overwrites a stale slot. Many nodes may have joined at once.
pub(super) const REPAIR_JITTER: Duration = Duration::from_millis(400);
/// The jitter before a turn that another record displaced is made up.
pub(super) const MISSED_TURN_JITTER: Duration = Duration::from_secs(2);
/// A publisher with a longer interval than this takes no turns.
pub(super) const MAX_SHARED_INTERVAL: Duration = Duration::from_secs(60);
/// Turns are spread over this time. They end a moment before the minute for which they are.
pub(super) const TURN_JITTER: Duration = Duration::from_secs(15);
/// The window in which many newcomers count as a crowd.
pub(super) const CROWD_WINDOW: Duration = Duration::from_secs(20);
/// A node that joined this long ago is no part of the crowd itself: many nodes that start at once have joined by then.
pub(super) const CROWD_MIN_AGE: Duration = Duration::from_secs(10);
/// The minimum time between two records that are published because of a crowd.
pub(super) const CROWD_STORE_INTERVAL: Duration = Duration::from_secs(3);
/// How early version 1 stores a minute's record. Most storing nodes keep a slot's first value, so a newcomer that wrote
/// first and was killed would hide the swarm for that minute.
pub(super) const STORE_AHEAD: Duration = Duration::from_secs(20);

// The spare slot

/// A node writes to the spare slot only after this time at one address. Most commands have ended by then.
pub(super) const SPARE_MIN_AGE: Duration = Duration::from_secs(10);
/// A node without neighbors replaces another record there only after it has searched for this long, which exceeds the usual timeouts.
pub(super) const SPARE_TAKEOVER_AFTER: Duration = Duration::from_secs(120);
/// A node with neighbors looks after the spare slot for this long after its turn. One minute may pass without anybody's turn.
pub(super) const SPARE_DUTY: Duration = Duration::from_secs(120);
/// The checks of a new spare slot are spread over this time.
pub(super) const SPARE_JITTER: Duration = Duration::from_secs(3);
/// The delay after a lookup or a store of the spare slot has failed.
pub(super) const SPARE_RETRY_DELAY: Duration = Duration::from_secs(60);

// Neighbors

/// A neighbor counts as stable after this time. Many newcomers are killed or suspended within their first minute.
pub(super) const STABLE_NEIGHBOR_AGE: Duration = Duration::from_secs(60);
/// Former neighbors are remembered for this long. They show how large the swarm is.
pub(super) const FORMER_NEIGHBOR_TTL: Duration = Duration::from_secs(600);

// Partitions

/// A partition ends connections within about one keep-alive interval of each other.
pub(super) const PARTITION_WINDOW: Duration = Duration::from_secs(8);
/// A younger neighbor counts only if it is known to have failed: while a swarm forms, the gossip layer drops neighbors for others.
pub(super) const PARTITION_NEIGHBOR_AGE: Duration = Duration::from_secs(45);
/// The interval between attempts to rejoin one of them, plus as much jitter.
pub(super) const REJOIN_INTERVAL: Duration = Duration::from_secs(20);
/// The attempts end after this time, and a node with neighbors dials its contacts more rarely.
pub(super) const REJOIN_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The delay before each attempt on a contact.
pub(super) const CONTACT_BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(1), Duration::from_secs(60));
/// The first such delay for a keeper that is only said to be absent. The keeper's refutation may have to wait in the queues of a weak link.
pub(super) const REFUTATION_WAIT: Duration = Duration::from_secs(8);
/// The longest delay between two attempts on a contact while a call waits for a neighbor. Waiting requests have the same cap.
pub(super) const AWAITED_DIAL_INTERVAL: Duration = Duration::from_secs(10);
/// Contacts that stay away end up sharing about one dial in this time.
pub(super) const GONE_CONTACT_INTERVAL: Duration = Duration::from_secs(30 * 60);
/// A node without a stable neighbor rejoins the last one after this time, plus as much jitter.
pub(super) const LAST_NEIGHBOR_RETRY_DELAY: Duration = Duration::from_secs(2);

// Merges

/// A record is judged only if messages were received here this long before its minute began. It may have been made a
/// little earlier, by a clock that is up to a minute ahead, and a message needs a moment to reach every node.
pub(super) const OVERLAP_MARGIN: Duration = Duration::from_secs(65).saturating_add(STORE_AHEAD);
/// The interval between checks after a join or a merge, and its jitter. Each decides whether to join more peers.
pub(super) const SETTLE_INTERVAL: Duration = Duration::from_millis(1500);
pub(super) const SETTLE_JITTER: Duration = Duration::from_millis(2500);
/// Records without neighbors mean that others are starting too, in pairs and threes. The slot is then reread after this
/// time, plus as much jitter: each group writes once it has formed, and the last record unites them. After twice that,
/// one node of each neighborhood reads again.
pub(super) const EARLY_LOOKUP_DELAY: Duration = Duration::from_millis(250);
/// How often to poll for the end of that lookup.
pub(super) const EARLY_LOOKUP_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The minimum time before a join restarts the checks, so that flapping neighbors cannot trigger them at any rate.
pub(super) const SETTLE_RESTART_INTERVAL: Duration = Duration::from_secs(30);
/// How long attempts to join a stranger are remembered.
pub(super) const STRANGER_TTL: Duration = Duration::from_secs(3600);
/// Records that were read this recently are compared without another lookup.
pub(super) const MERGE_LOOKUP_TTL: Duration = Duration::from_secs(20);

// Unanswered joins

/// The join timeout on an established connection, plus some round trips. It allows for a lost packet or two.
pub(super) const JOIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Time to process what arrived while the process was stopped.
pub(super) const STALL_GRACE: Duration = Duration::from_millis(250);
/// Delay between the end of a connection and the next dial, in addition to a round trip.
pub(super) const RECONNECT_DELAY: Duration = Duration::from_millis(50);
/// A neighbor that leaves all topics has closed its connections within this time.
pub(super) const LEAVE_GRACE: Duration = Duration::from_millis(500);
/// A topic may end a connection that other topics use at most this often.
pub(super) const RECONNECT_INTERVAL: Duration = Duration::from_secs(20);

// Clocks

/// If one clock jumps against the other by more than this, the machine has slept or its time was set.
pub(super) const CLOCK_JUMP_THRESHOLD: Duration = Duration::from_secs(20);
/// How often an idle driver checks for system sleep.
pub(super) const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The bootstrap's head start before a clock skew scan, or half of the caller's timeout if that is less.
pub(super) const SKEW_SCAN_DELAY: Duration = Duration::from_secs(4);
/// Shorter timeouts start no scan.
pub(super) const SKEW_SCAN_MIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a scan checks whether the topic's own lookups have ended.
pub(super) const SKEW_SCAN_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The minimum time between scans. One starts with ten lookups, as many as an isolated node makes in a minute.
pub(super) const SKEW_SCAN_INTERVAL: Duration = Duration::from_secs(300);

// The state folder

/// The delay before a write, which batches changes.
pub(super) const SAVE_DELAY: Duration = Duration::from_secs(1);
/// The minimum time between two writes.
pub(super) const SAVE_MIN_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum time between writes: the DHT client does not signal changes of its nodes.
pub(super) const SAVE_MAX_INTERVAL: Duration = Duration::from_secs(600);
