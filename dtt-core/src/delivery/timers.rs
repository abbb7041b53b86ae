//! The durations of delivery: gaps, anti-entropy and payloads.

use std::time::Duration;

use crate::{
    base::{backoff::Backoff, timeline::Millis},
    wire::v2::replication::MAX_AGE,
};

// Have

/// Changes of the index are collected for so long. A new session is announced at once.
pub(crate) const HAVE_INTERVAL: Duration = Duration::from_millis(100);
/// The least time from one batch to the next grows with each Have in it. Otherwise, among many authors, each message would cost a Have
/// on every link.
pub(crate) const HAVE_PACING: Backoff = Backoff::linear(Duration::from_millis(50), MAX_HAVE_DELAY);
/// No Have waits longer. It is well below [`FAR_WAIT`] and [`BEHIND_AFTER`].
pub(crate) const MAX_HAVE_DELAY: Duration = Duration::from_millis(500);
/// A member also tracks sessions this much older than it needs, for neighbors that were away.
pub(crate) const RELAY_HORIZON: Duration = Duration::from_secs(600);
/// A watch ends after this time even if its proof is still valid, because its opener takes a longer silence for a failure.
pub(crate) const WATCH_LIFETIME: Duration = Duration::from_secs(1800);
/// How long a peer may be silent during a step of reconciliation.
pub(crate) const RECONCILE_TIMEOUT: Duration = Duration::from_secs(10);
/// The failure detector probes a peer this often until it has reconciled.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A link to a member that is no neighbor stays open for so long after its last use.
pub(crate) const LINK_LINGER: Duration = Duration::from_secs(3);
/// A search for other members ends after this time at the latest. It is less than [`RECONCILE_TIMEOUT`], since a round may wait for it.
pub(crate) const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the last Haves may take when a member closes or is suspended, and are still read from a former neighbor.
pub(crate) const FINAL_HAVE_WAIT: Duration = Duration::from_millis(500);
/// The delay after a failed watch is a quarter of the time for which the link has failed, within these bounds.
pub(crate) const LINK_BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(200), Duration::from_secs(3600));
/// The same delay at most, while a subscriber or a call waits for the peer.
pub(crate) const URGENT_LINK_BACKOFF: Duration = Duration::from_secs(2);
/// How long a member may take to say whether it has a message.
pub(crate) const HOLDER_TIMEOUT: Duration = Duration::from_secs(3);
/// A keeper's advertisement expires after this time. It is renewed after half of it.
pub(crate) const ADVERTISEMENT_LIFETIME: Duration = Duration::from_secs(86400);
/// A keeper advertises itself so long after it has fetched an older message, so that one advertisement covers a series of them.
pub(crate) const ADVERTISEMENT_DELAY: Duration = Duration::from_secs(1);
/// How long an answer waits for a keeper that seems to be gone.
pub(crate) const SUSPECT_WAIT: Duration = Duration::from_secs(1);
/// A member marks the same keeper as suspected at most once in this time.
pub(crate) const SUSPICION_INTERVAL: Duration = Duration::from_secs(600);
/// The index drops no session that was active within this time, short of its hard limit. It exceeds the tolerance of clocks.
pub(crate) const MIN_SESSION_IDLE: Duration = Duration::from_secs(1800);
/// Two members may disagree about the age of a message by this much.
pub(crate) const AGE_TOLERANCE: Duration = Duration::from_secs(60);

// Want

/// The pause after a history could not be read from the log.
pub(crate) const LOG_READ_BACKOFF: Duration = Duration::from_secs(1);

/// The scheduler collects changes for this time.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// If it runs this much too late, the process has stood still, and all waits begin anew.
pub(crate) const MAX_TICK_DELAY: Duration = Duration::from_secs(1);
/// How long gossip may take to bring a message that is known to exist.
pub(crate) const REORDER_WAIT: Duration = Duration::from_millis(300);
/// The same while gossip is bringing the session in order. On a congested link, Haves overtake it.
pub(crate) const GOSSIP_GRACE: Duration = Duration::from_secs(2);
/// If the neighbors bring nothing of what a gap, a download or a call needs for so long, distant members are asked.
pub(crate) const FAR_WAIT: Duration = Duration::from_secs(1);
/// How often an open gap or call is looked at again. It is less than [`LINK_LINGER`].
pub(crate) const REVISIT_INTERVAL: Duration = Duration::from_secs(1);
/// After a pause all neighbors may be gone, so gaps wait this long for a new one.
pub(crate) const RESUME_WAIT: Duration = Duration::from_secs(30);
/// How long a newcomer holds messages back for what was published just before it joined.
pub(crate) const RECENT_WAIT: Duration = Duration::from_secs(1);
/// The same for each step of a history that the program asked for.
pub(crate) const HISTORY_WAIT: Duration = Duration::from_secs(2);
/// The first neighbor may be new too, so a history that is short waits this long for a second one.
pub(crate) const SECOND_NEIGHBOR_WAIT: Duration = Duration::from_millis(300);
/// How long a response may be silent. It doubles with each failure, for slow links and disks.
pub(crate) const WANT_TIMEOUT: Backoff = Backoff::doubling(Duration::from_millis(1500), Duration::from_secs(30));
/// The delay after a response that brought nothing.
pub(crate) const WANT_BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(150), Duration::from_secs(8));
/// After this time, a peer is asked again for what it offered and did not send.
pub(crate) const OFFER_BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(1), Duration::from_secs(86_400));

// Slow neighbors

/// A neighbor that has been slower than another one for so long gets no more gossip until it has caught up.
pub(crate) const BEHIND_AFTER: Duration = Duration::from_secs(1);
/// Nobody waits for a neighbor that acknowledges too little for so long. It is less than the default `broadcast_timeout`.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(4);
/// A node that is downloading reports its progress this often.
pub(crate) const DOWNLOAD_REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// Nothing is retained for a neighbor that makes no progress in a session for so long.
pub(crate) const BACKLOG_TIMEOUT: Duration = Duration::from_secs(120);

// Weak links

/// A path counts as congested for so long after it has last shown a queue.
pub(crate) const CONGESTION_MEMORY: Duration = Duration::from_secs(4);
/// If the one request on a congested path is silent for so long, the other providers are asked too.
pub(crate) const CONGESTED_STALL: Duration = Duration::from_secs(4);
/// A younger connection may cross a weak link that has shown no queue yet.
pub(crate) const NEW_CONNECTION_AGE: Duration = Duration::from_secs(4);
/// A message counts as being on its way for at most so long after its last route. A weak author needs less to replace a dead neighbor.
pub(crate) const MAX_ROUTE_GRACE: Duration = Duration::from_secs(15);
/// However busy the link is, a message or a piece is waited for this long at most. A peer that trickles bytes can hold up no more.
pub(crate) const MAX_TRANSFER_WAIT: Duration = Duration::from_secs(900);

// Fetching payloads

/// A download writes its pieces to the log after this time at the latest.
pub(crate) const PIECE_WRITE_DELAY: Duration = Duration::from_secs(2);
/// A piece is late if it takes so much longer than twice the time of the last one.
pub(crate) const PIECE_GRACE: Duration = Duration::from_millis(500);
/// Each further request for a late piece may take so many times as long as the one before it.
pub(crate) const LATE_PIECE_FACTOR: u32 = 4;
/// A member that takes longer for a piece does not make others count as fast.
pub(crate) const MAX_PIECE_TIME: Duration = Duration::from_secs(4);
/// How long a member is left alone after its answer has ended.
pub(crate) const FETCH_BACKOFF: Duration = Duration::from_millis(500);
/// The same after it has sent something wrong.
pub(crate) const BAD_PIECE_BACKOFF: Duration = Duration::from_secs(600);
/// A download ends if nothing has come for so long, and the backlog then stops waiting for the neighbor that was downloading.
pub(crate) const PIECE_TIMEOUT: Duration = Duration::from_secs(30);
/// The same without a holder, if no neighbor has even the hashes.
pub(crate) const HASHES_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait begins so much later for a node that has no neighbor, and no answer from the DHT.
pub(crate) const OFFLINE_TIMEOUT: Duration = Duration::from_secs(270);

// Serving payloads

/// How long a question about an unknown payload waits for the message that announces it.
pub(crate) const ANNOUNCEMENT_WAIT: Duration = Duration::from_secs(1);
/// An answer ends when nothing was wanted or could be offered for so long. It keeps the payload in memory.
pub(crate) const SERVE_IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The longest sleep of the driver while it has no deadline.
pub(crate) const MAX_IDLE: Duration = Duration::from_secs(3600);

/// A duration on the replica's clock. Options may be so long that they mean forever.
pub(crate) fn ms(time: Duration) -> Millis {
    time.as_millis().min(MAX_AGE.into()) as Millis
}
