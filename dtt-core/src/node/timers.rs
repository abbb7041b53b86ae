//! The timers of a node.

use std::time::Duration;

use crate::base::backoff::Backoff;

// Closing and suspending

/// How long to wait for a closing node's port. It is held until slow members have the last messages and pending dials
/// end.
pub(super) const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const PORT_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a process that exits waits for a log. The thread that exits may be one that the log's writer needs.
pub(super) const EXIT_LOG_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a join tries to lock its log, and a starting node its folder, within `log.lock_wait`.
pub(super) const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the tasks of a closed node may hold its endpoint.
pub(super) const RELEASE_GRACE: Duration = Duration::from_millis(200);
/// How long a suspension waits for tasks to release the sockets, and how often it polls.
pub(super) const SUSPEND_TIMEOUT: Duration = Duration::from_secs(1);
pub(super) const SUSPEND_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a suspension lets the endpoint run at least. Closed connections and abandoned handshakes send their last packets meanwhile.
pub(super) const LAST_PACKETS_TIME: Duration = Duration::from_millis(10);
/// A `sync` of a paused or suspended node stops its work so long before its time limit, to put the node back. Peers get the first half of
/// that time to answer.
pub(super) const SYNC_RESERVE: Duration = Duration::from_millis(500);
/// The backoff of a resuming node that cannot bind its sockets.
pub(super) const REBIND_BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(250), Duration::from_secs(30));

// Lost sockets

/// How often sockets are checked while one is lost, and for a while after a network change, when iroh rebinds them.
pub(super) const SOCKET_FAST_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often they are checked otherwise.
pub(super) const SOCKET_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// How long the old endpoint may take to close. Its packets reach nobody.
pub(super) const OLD_ENDPOINT_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

// Light members

// Diagnosis

/// How long each check may take. All run at once.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_millis(7500);
/// How long the endpoint may take to close after that.
pub(super) const CHECK_CLOSE_TIMEOUT: Duration = Duration::from_millis(400);
/// How long a router may take to map a port.
pub(super) const PORT_MAPPING_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a DHT router may take before it is asked again.
pub(super) const PING_RETRY_INTERVAL: Duration = Duration::from_secs(2);

// The testnet

/// How long a client waits for an answer. On loopback, a node that has not answered by then never will: clients that
/// have left stay in routing tables for a while.
pub(super) const TESTNET_CLIENT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a testnet's bootstrap nodes wait for each other. One that has had no answer in time asks everybody again at once, so on an
/// overloaded machine a short time keeps them all busy for good. Further nodes lose packets while they start, and would wait for those.
pub(super) const TESTNET_SERVER_TIMEOUT: Duration = Duration::from_secs(20);
