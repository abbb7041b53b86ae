//! One table of error kinds. Every language's binding maps from their fixed numbers.

use std::time::Duration;

use super::{refusal::Refusal, ticket_error::TicketError};

/// What went wrong, as a number that never changes its meaning.
///
/// Bindings turn a kind into a status code, an exception class or an enum case. Numbers are never reused. New kinds get
/// new numbers, so match with a wildcard arm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[repr(u16)]
pub enum ErrorKind {
    /// An argument is outside its limits. The message names the argument, the limit and the value.
    InvalidArgument = 1,
    /// A message is larger than its topic allows (`delivery.max_payload`, or one gossip message on topics of version 1).
    TooLarge = 2,
    /// The topic or the node is closed.
    Closed = 3,
    /// The time allowed for the call is over.
    Timeout = 4,
    /// A socket could not be opened, or the endpoint could not start.
    Bind = 5,
    /// The DHT could not be reached, or no DHT node stored the record.
    Dht = 6,
    /// The gossip layer refused a call, or it has ended.
    Gossip = 7,
    /// A record is malformed, foreign, stale, or not signed or sealed as it must be.
    Record = 8,
    /// A defect of this library. Please report it.
    Internal = 9,
    /// The program of the member that was asked refuses the request, or has failed.
    Refused = 10,
    /// The node that was asked is no member of the topic anymore, or cannot be reached.
    NotAMember = 11,
    /// The program of the member that was asked takes no requests, or its version of this library knows none.
    Unsupported = 12,
    /// The member that was asked answers too many requests already.
    Busy = 13,
    /// The connection to the member that was asked ended before the answer had come. Its program may have got the request. From
    /// `sync`: a message or a value of this node may be lost.
    Lost = 14,
    /// The disk has refused a read or a write, or the system has no thread left.
    System = 109,
}

impl ErrorKind {
    /// Every kind, in the order of the numbers.
    pub const ALL: [ErrorKind; 15] = [
        ErrorKind::InvalidArgument,
        ErrorKind::TooLarge,
        ErrorKind::Closed,
        ErrorKind::Timeout,
        ErrorKind::Bind,
        ErrorKind::Dht,
        ErrorKind::Gossip,
        ErrorKind::Record,
        ErrorKind::Internal,
        ErrorKind::Refused,
        ErrorKind::NotAMember,
        ErrorKind::Unsupported,
        ErrorKind::Busy,
        ErrorKind::Lost,
        ErrorKind::System,
    ];

    /// The fixed number of this kind.
    pub const fn code(self) -> u16 {
        self as u16
    }

    /// The fixed name of this kind, in upper case, as the bindings use it.
    pub const fn name(self) -> &'static str {
        match self {
            ErrorKind::InvalidArgument => "INVALID_ARGUMENT",
            ErrorKind::TooLarge => "TOO_LARGE",
            ErrorKind::Closed => "CLOSED",
            ErrorKind::Timeout => "TIMEOUT",
            ErrorKind::Bind => "BIND",
            ErrorKind::Dht => "DHT",
            ErrorKind::Gossip => "GOSSIP",
            ErrorKind::Record => "RECORD",
            ErrorKind::Internal => "INTERNAL",
            ErrorKind::Refused => "REFUSED",
            ErrorKind::NotAMember => "NOT_A_MEMBER",
            ErrorKind::Unsupported => "UNSUPPORTED",
            ErrorKind::Busy => "BUSY",
            ErrorKind::Lost => "LOST",
            ErrorKind::System => "SYSTEM",
        }
    }
}

/// Any error of this library. [`Error::kind`] gives the stable number.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An argument is outside its limits.
    #[error("{argument}: {problem}")]
    InvalidArgument {
        /// The argument's or option's name.
        argument: &'static str,
        /// The limit and the value that broke it. Never holds a secret.
        problem: String,
    },
    /// A payload does not fit into one gossip message.
    #[error("message: {size} bytes, the limit is {limit} bytes")]
    TooLarge {
        /// Size of the payload in bytes.
        size: usize,
        /// The most bytes that one message carries.
        limit: usize,
    },
    /// The topic or the node is closed.
    #[error("{0} is closed")]
    Closed(&'static str),
    /// The time allowed for the call is over.
    #[error("{}", timeout_message(.what, *.after))]
    Timeout {
        /// The call that did not finish. A colon and the reason follow, if the reason is known.
        what: &'static str,
        /// The time that was allowed.
        after: Duration,
    },
    /// No neighbor came within the time allowed.
    #[error("join did not finish within {} ms: {why}", .after.as_millis())]
    NotJoined {
        /// The time that was allowed.
        after: Duration,
        /// How far joining came: whether the DHT answered, what was found, and what went wrong.
        why: String,
    },
    /// A socket could not be opened, or the endpoint could not start.
    #[error("cannot bind {what}: {reason}")]
    Bind {
        /// The socket or endpoint that should have been bound.
        what: &'static str,
        /// The reason that the system or the endpoint gave.
        reason: String,
    },
    /// The DHT could not be reached, or no DHT node stored the record.
    #[error("dht {operation} failed: {reason}")]
    Dht {
        /// `lookup` or `store`.
        operation: &'static str,
        /// The reason that the DHT client gave.
        reason: String,
    },
    /// The gossip layer refused a call, or it has ended.
    #[error("gossip: {0}")]
    Gossip(String),
    /// A record was refused.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// A text is no ticket.
    #[error(transparent)]
    Ticket(#[from] TicketError),
    /// A defect of this library.
    #[error("internal error: {0}")]
    Internal(String),
    /// The program of the member that was asked refuses the request, or has failed, and says why.
    #[error("the member refuses the request: {0}")]
    Refused(String),
    /// The node that was asked is no member of the topic anymore, or cannot be reached.
    #[error("no member: {0}")]
    NotAMember(&'static str),
    /// The member that was asked takes no requests.
    #[error("{0}")]
    Unsupported(&'static str),
    /// The member that was asked answers too many requests already.
    #[error("the member answers too many requests already")]
    Busy,
    /// The connection ended before the answer had come.
    #[error("the connection to the member ended before its answer had come; its program may have got the request")]
    Lost,
    /// The disk has refused a read or a write, or the system has no thread left.
    #[error("{0}")]
    System(String),
    /// The access list of a managed topic, or its owner, does not allow it. Its kind is [`ErrorKind::Refused`].
    #[error("access: {0}")]
    Denied(String),
    /// The content of a value is too large. Its kind is [`ErrorKind::TooLarge`].
    #[error("content: {size} bytes, the limit of a value is {limit} bytes")]
    ValueTooLarge {
        /// Size of the content in bytes.
        size: usize,
        /// The most bytes that a value may have.
        limit: usize,
    },
    /// The time allowed for writing a value is over. Its kind is [`ErrorKind::Timeout`].
    #[error("{what} did not finish within {} ms: {why}", .after.as_millis())]
    ValueTimeout {
        /// The call that did not finish.
        what: &'static str,
        /// The time that was allowed.
        after: Duration,
        /// Whether the write has happened, so that only its confirmation is missing.
        is_written: bool,
        /// The same in words, and what the call was waiting for.
        why: &'static str,
    },
    /// A topic without a log has closed, and no other member had acknowledged its newest message or write. Its kind is
    /// [`ErrorKind::Timeout`].
    #[error(
        "the topic is closed, but {why}, so that {what} may be lost; run a keeper, give the topic a log (log.path), or set \
         delivery.confirm_on_close=false if such a loss does not matter"
    )]
    Unacknowledged {
        /// `message` or `write`.
        what: &'static str,
        /// Whose acknowledgment is missing.
        why: String,
    },
    /// The time allowed for the call is over, the ticket marks a keeper, and the node reaches none. Its kind is [`ErrorKind::Timeout`].
    #[error("{what} did not finish within {} ms: {why}", .after.as_millis())]
    NoKeeper {
        /// The call that did not finish.
        what: &'static str,
        /// The time that was allowed.
        after: Duration,
        /// Whether the call has written a value, so that only its confirmation is missing.
        is_written: bool,
        /// It names the keepers that the ticket marks.
        why: String,
    },
    /// The table of values has no room. Its kind is [`ErrorKind::Refused`].
    #[error("values.size: {0}")]
    TableFull(String),
    /// `sync` has found that a message or a value of this node may be lost. Its kind is [`ErrorKind::Lost`].
    #[error(
        "a message or a value of this node may be lost: no responding member takes it, or the log has trimmed or lost it; publish \
         the data again"
    )]
    MessagesLost,
    /// `sync` has found a file of this node that a keeper's log is too small for. Its kind is [`ErrorKind::Lost`].
    #[error("a file of this node is not stored: {0}; send the file again")]
    FileLost(String),
    /// The time allowed for `confirm` is over, and a keeper has declined the message. Its kind is [`ErrorKind::Timeout`].
    #[error("confirm did not finish within {} ms: {why}", .after.as_millis())]
    Declined {
        /// The time that was allowed.
        after: Duration,
        /// It names each such keeper, and its reason.
        why: String,
    },
}

/// Programs match [`Error::Timeout`] with both of its fields, so it can get no third one for a reason.
fn timeout_message(what: &str, after: Duration) -> String {
    let (call, reason) = what.split_at(what.find(':').unwrap_or(what.len()));
    format!("{call} did not finish within {} ms{reason}", after.as_millis())
}

/// How the message of an error with [`Error::is_log_locked`] ends.
pub(crate) const LOG_IS_LOCKED: &str = "another process uses it";

impl Error {
    /// The kind of this error, with its fixed number.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::InvalidArgument { .. } | Error::Ticket(_) => ErrorKind::InvalidArgument,
            Error::TooLarge { .. } | Error::ValueTooLarge { .. } => ErrorKind::TooLarge,
            Error::Closed(_) => ErrorKind::Closed,
            Error::Timeout { .. }
            | Error::Declined { .. }
            | Error::NotJoined { .. }
            | Error::ValueTimeout { .. }
            | Error::NoKeeper { .. }
            | Error::Unacknowledged { .. } => ErrorKind::Timeout,
            Error::Bind { .. } => ErrorKind::Bind,
            Error::Dht { .. } => ErrorKind::Dht,
            Error::Gossip(_) => ErrorKind::Gossip,
            Error::Record(_) => ErrorKind::Record,
            Error::Internal(_) => ErrorKind::Internal,
            Error::Refused(_) | Error::Denied(_) | Error::TableFull(_) => ErrorKind::Refused,
            Error::NotAMember(_) => ErrorKind::NotAMember,
            Error::Unsupported(_) => ErrorKind::Unsupported,
            Error::Busy => ErrorKind::Busy,
            Error::Lost | Error::MessagesLost | Error::FileLost(_) => ErrorKind::Lost,
            Error::System(_) => ErrorKind::System,
        }
    }

    /// Whether a write of a value has happened although its call has timed out. Only its confirmation is missing then.
    pub fn is_written(&self) -> bool {
        matches!(self, Error::ValueTimeout { is_written: true, .. } | Error::NoKeeper { is_written: true, .. })
    }

    /// Whether a join has failed because another process has the topic's log open, or a start because another node runs on the `dir`.
    /// The option `log.lock_wait` lets both wait for that.
    pub fn is_log_locked(&self) -> bool {
        // Programs match this variant with both of its fields, so it can get no third one.
        matches!(self, Error::InvalidArgument { argument: "log.path" | "dir", problem } if problem.ends_with(LOG_IS_LOCKED))
    }

    /// Why the call was refused, if the kind is [`ErrorKind::Refused`].
    pub fn refusal(&self) -> Option<Refusal> {
        match self {
            Error::Refused(_) => Some(Refusal::Handler),
            Error::TableFull(_) => Some(Refusal::TableFull),
            Error::Denied(message) => Refusal::of_denial(message),
            _ => None,
        }
    }

    /// The error for a call that a managed topic does not allow.
    #[cfg(feature = "net")]
    pub(crate) fn denied(refusal: Refusal) -> Self {
        Error::Denied(refusal.words().into())
    }

    /// The error for a component that needs a socket and a thread. `EAGAIN` means that no thread is left.
    #[cfg(feature = "net")]
    pub(crate) fn not_started(what: &'static str, error: &std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::WouldBlock => Error::System(format!("no thread can be started for {what}: {error}")),
            _ => Error::Bind { what, reason: error.to_string() },
        }
    }

    /// Shorthand for a refused argument.
    pub(crate) fn argument(argument: &'static str, problem: impl Into<String>) -> Self {
        Error::InvalidArgument { argument, problem: problem.into() }
    }
}

/// Why a record was refused. [`crate::TopicStats`] counts refused records by groups of these reasons.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    /// Shorter than the smallest possible record or sealed record.
    #[error("record: {size} bytes, at least {limit} bytes are needed")]
    TooShort {
        /// Size in bytes.
        size: usize,
        /// The least size, in bytes.
        limit: usize,
    },
    /// Larger than a DHT value may be (BEP 44) or than a decoder accepts.
    #[error("record: {size} bytes, the limit is {limit} bytes")]
    TooLong {
        /// Size in bytes.
        size: usize,
        /// The greatest size, in bytes.
        limit: usize,
    },
    /// A length field does not fit the size of the whole.
    #[error("record: its length field of {stated} bytes does not fit its size of {size} bytes")]
    Length {
        /// The length that the record states, in bytes.
        stated: usize,
        /// The size of the whole, in bytes.
        size: usize,
    },
    /// It cannot be opened with this secret, rotation and minute.
    #[error("record: it cannot be opened with this secret")]
    Sealed,
    /// It belongs to another topic.
    #[error("record: it is signed for another topic")]
    Topic,
    /// It belongs to another minute than its slot.
    #[error("record: it is signed for minute {found}, its slot is minute {slot}")]
    Minute {
        /// The minute in the record.
        found: u64,
        /// The minute of the slot that held it.
        slot: u64,
    },
    /// Protocol version 2: it is of a minute that a reader does not accept at this time.
    #[error("record: it is signed for minute {found}, minutes {earliest} to {latest} are accepted now")]
    Age {
        /// The minute in the record.
        found: u64,
        /// The earliest minute that is accepted.
        earliest: u64,
        /// The latest minute that is accepted.
        latest: u64,
    },
    /// Its public key is no valid Ed25519 key.
    #[error("record: its public key is not a valid Ed25519 key")]
    Key,
    /// Its signature is not valid (strict verification).
    #[error("record: its signature is not valid")]
    Signature,
    /// Its content cannot be decoded as the requested type.
    #[error("record: its content cannot be decoded")]
    Content,
}

/// Shorthand for results of this library.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Quotes and truncates invalid input for an error message. A relay's token is left out.
pub(crate) fn shown(text: &str) -> String {
    const MAX_SHOWN: usize = 100;
    let text = super::redaction::redact_tokens(text);
    match text.char_indices().nth(MAX_SHOWN) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_fixed() {
        let table: Vec<_> = ErrorKind::ALL.iter().map(|k| (k.code(), k.name())).collect();
        assert_eq!(
            table,
            [
                (1, "INVALID_ARGUMENT"),
                (2, "TOO_LARGE"),
                (3, "CLOSED"),
                (4, "TIMEOUT"),
                (5, "BIND"),
                (6, "DHT"),
                (7, "GOSSIP"),
                (8, "RECORD"),
                (9, "INTERNAL"),
                (10, "REFUSED"),
                (11, "NOT_A_MEMBER"),
                (12, "UNSUPPORTED"),
                (13, "BUSY"),
                (14, "LOST"),
                (109, "SYSTEM"),
            ]
        );
    }

    #[test]
    fn messages_name_the_limit_and_the_value() {
        let error = Error::TooLarge { size: 5000, limit: 4057 };
        assert_eq!(error.to_string(), "message: 5000 bytes, the limit is 4057 bytes");
        assert_eq!(error.kind(), ErrorKind::TooLarge);
    }
}
