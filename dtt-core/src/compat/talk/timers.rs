//! The durations of [`super::Talk`].

use std::time::Duration;

use crate::base::backoff::Backoff;

// Gaps

/// How long a gap may last before a neighbor is asked. Most messages that were overtaken come within this time.
pub(crate) const REORDER_WAIT: Duration = Duration::from_millis(300);
/// The pause until another member is asked for the same gap, at first.
pub(crate) const GAP_BACKOFF: Duration = Duration::from_millis(150);
/// The same pause at most. An answer that is filling a gap gets it after each message.
pub(crate) const MAX_GAP_BACKOFF: Duration = Duration::from_millis(500);
/// Gaps of different authors are asked for together, at most this often.
pub(crate) const GAP_BATCH_INTERVAL: Duration = Duration::from_millis(100);
/// A member has one open question about gaps, unless it has left that unanswered for this long.
pub(crate) const GAP_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// An author that was heard this recently is most likely still there, and worth asking.
pub(crate) const ALIVE_AFTER_MESSAGE: Duration = Duration::from_secs(30);
/// After a pause, all neighbors may be gone. Gaps wait so long for a new one.
pub(crate) const RESUME_WAIT: Duration = Duration::from_secs(30);
/// A log that is being read most likely brings what is missing. Gaps wait so long after each message of it.
pub(crate) const BACKLOG_WAIT: Duration = Duration::from_secs(1);
/// An answer with messages may take so long. Otherwise a member could keep ever more of them open.
pub(crate) const MAX_ANSWER_TIME: Duration = Duration::from_secs(60);

// The beginning of a session, and the history

/// If an answer does not show where a session begins, somebody is asked again after this time at the earliest.
pub(crate) const SESSION_START_RETRY: Duration = Duration::from_millis(200);
/// How often one member may be asked for the beginning of a session, in the long run.
pub(crate) const SESSION_START_INTERVAL: Duration = Duration::from_millis(100);
/// How long after its first neighbor a node is a newcomer.
pub(crate) const NEWCOMER_PERIOD: Duration = Duration::from_secs(2);
/// How long new messages wait for the history.
pub(crate) const HISTORY_WAIT: Duration = Duration::from_secs(2);
/// How long they wait for a history that is still coming.
pub(crate) const MAX_HISTORY_WAIT: Duration = Duration::from_secs(20);
/// How long they wait for what `delivery.recent` asks for.
pub(crate) const RECENT_WAIT: Duration = Duration::from_secs(1);
/// What was published while the node looked for its first neighbor is recent, too, for so long.
pub(crate) const MAX_RECENT_SEARCH: Duration = Duration::from_secs(30);
/// If the first neighbor may have come a moment ago, too, another one has so much time to appear.
pub(crate) const SECOND_NEIGHBOR_WAIT: Duration = Duration::from_millis(300);

// Anti-entropy

/// How often a neighbor is asked for all that this node lacks. No later message shows that an author's last one is missing.
pub(crate) const COMPARE_INTERVAL: Duration = Duration::from_secs(10);
/// How long that goes on after the last message.
pub(crate) const COMPARE_PERIOD: Duration = Duration::from_secs(60);
/// The least time between two such questions to one peer.
pub(crate) const MIN_COMPARE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a question may be on its way. Otherwise, what was published when this node joined would be too old.
pub(crate) const QUESTION_DELAY: Duration = Duration::from_millis(250);
/// What a new neighbor brings goes on by gossip if it is younger than this: two swarms may have become one.
pub(crate) const FORWARD_AGE: Duration = Duration::from_secs(10);
/// How often a log is compared with one partner although nothing has happened.
pub(crate) const SYNC_INTERVAL: Duration = Duration::from_secs(300);
/// The least time between two comparisons of logs with one member. It doubles with each failure.
pub(crate) const SYNC_BACKOFF: Duration = Duration::from_secs(1);
/// The pause in which something under way elsewhere may end: a neighbor's commit, or a directory on its way.
pub(crate) const SYNC_SETTLE: Duration = Duration::from_millis(100);

/// The same pause, if it is repeated.
pub(crate) const SETTLE_BACKOFF: Backoff = Backoff::linear(SYNC_SETTLE, SYNC_BACKOFF);
/// Another log may take so long for its next new message. Other comparisons wait for their turn meanwhile.
pub(crate) const SYNC_STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A keeper that could not be dialed is left alone for so long, unless it advertises itself again.
pub(crate) const KEEPER_BACKOFF: Duration = Duration::from_secs(5);
/// How long a member may take to say whether it has a message.
pub(crate) const HOLDER_TIMEOUT: Duration = Duration::from_secs(3);
