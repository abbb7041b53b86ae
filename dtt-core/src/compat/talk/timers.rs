//! The durations of [`super::Talk`].

use std::time::Duration;

// Gaps

/// How long a gap may last before a neighbor is asked. Most messages that were overtaken come within this time.
pub(super) const REORDER_WAIT: Duration = Duration::from_millis(300);
/// The pause until another member is asked for the same gap, at first.
pub(super) const GAP_BACKOFF: Duration = Duration::from_millis(150);
/// The same pause at most. An answer that is filling a gap gets it after each message.
pub(super) const MAX_GAP_BACKOFF: Duration = Duration::from_millis(500);
/// Gaps of different authors are asked for together, at most this often.
pub(super) const GAP_BATCH_INTERVAL: Duration = Duration::from_millis(100);
/// A member has one open question about gaps, unless it has left that unanswered for this long.
pub(super) const GAP_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// An author that was heard this recently is most likely still there, and worth asking.
pub(super) const ALIVE_AFTER_MESSAGE: Duration = Duration::from_secs(30);
/// After a pause, all neighbors may be gone. Gaps wait so long for a new one.
pub(super) const RESUME_WAIT: Duration = Duration::from_secs(30);

// The beginning of a session, and the history

/// If an answer does not show where a session begins, somebody is asked again after this time at the earliest.
pub(super) const SESSION_START_RETRY: Duration = Duration::from_millis(200);
/// How often one member may be asked for the beginning of a session, in the long run.
pub(super) const SESSION_START_INTERVAL: Duration = Duration::from_millis(100);
/// How long after its first neighbor a node is a newcomer.
pub(super) const NEWCOMER_PERIOD: Duration = Duration::from_secs(2);
/// How long new messages wait for the history.
pub(super) const HISTORY_WAIT: Duration = Duration::from_secs(2);
/// How long they wait for a history that is still coming.
pub(super) const MAX_HISTORY_WAIT: Duration = Duration::from_secs(20);
/// How long they wait for what `delivery.recent` asks for.
pub(super) const RECENT_WAIT: Duration = Duration::from_secs(1);
/// What was published while the node looked for its first neighbor is recent, too, for so long.
pub(super) const MAX_RECENT_SEARCH: Duration = Duration::from_secs(30);
/// If the first neighbor may have come a moment ago, too, another one has so much time to appear.
pub(super) const SECOND_NEIGHBOR_WAIT: Duration = Duration::from_millis(300);

// Anti-entropy

/// How often a neighbor is asked for all that this node lacks. No later message shows that an author's last one is missing.
pub(super) const COMPARE_INTERVAL: Duration = Duration::from_secs(10);
/// How long that goes on after the last message.
pub(super) const COMPARE_PERIOD: Duration = Duration::from_secs(60);
/// The least time between two such questions to one peer.
pub(super) const MIN_COMPARE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a question may be on its way. Otherwise, what was published when this node joined would be too old.
pub(super) const QUESTION_DELAY: Duration = Duration::from_millis(250);
