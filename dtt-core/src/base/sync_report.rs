//! Why a call of `sync` has ended.

/// The result of `Node::sync_report`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SyncReport {
    /// Why the call has ended.
    pub outcome: SyncOutcome,
    /// Whether, on every topic, another member that is a keeper has answered the call. A leaf that asks nobody goes by whether a keeper
    /// has stored what it has published. A keeper that declines a message has answered too, so this does not show that a message is stored.
    pub keeper_answered: bool,
}

impl SyncReport {
    /// Whether the outcome is [`SyncOutcome::Complete`].
    pub fn is_complete(&self) -> bool {
        self.outcome == SyncOutcome::Complete
    }
}

/// Why a call of `sync` has ended. If several causes apply, it is the last one of this list. Later versions may have more, so other
/// languages get its [name](SyncOutcome::name).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SyncOutcome {
    /// The node has caught up, and its messages and values are confirmed.
    Complete,
    /// The time limit has passed.
    TimedOut,
    /// The node was paused or suspended.
    Interrupted,
    /// The only keeper failed before it had answered, or had taken the messages in this node's log.
    KeeperLost,
    /// This node's table has no room for the values of other members.
    TableFull,
    /// No responding member accepts one of this node's writes.
    ValuesUnconfirmed,
    /// A topic has closed, or this node was removed from it.
    TopicClosed,
    /// This node's log cannot be written.
    LogFailed,
    /// No responding member would take one of this node's messages. Only one call reports that.
    MessagesLost,
}

impl SyncOutcome {
    /// The fixed name, the same in every language.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::TimedOut => "timed_out",
            Self::Interrupted => "interrupted",
            Self::KeeperLost => "keeper_lost",
            Self::TableFull => "table_full",
            Self::ValuesUnconfirmed => "values_unconfirmed",
            Self::TopicClosed => "topic_closed",
            Self::LogFailed => "log_failed",
            Self::MessagesLost => "messages_lost",
        }
    }
}
