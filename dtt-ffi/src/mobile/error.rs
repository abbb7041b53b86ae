//! Errors, with the engine's kinds.

use std::time::Duration;

use dtt_core::{Error, ErrorKind as Kind, RecordError};
use dtt_embed::runtime;

/// The kinds of errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[repr(u16)]
pub enum ErrorKind {
    /// An argument is outside its limits. The message names the argument, the limit and the value.
    InvalidArgument = 1,
    /// A message is larger than the topic takes.
    TooLarge = 2,
    /// The topic or the node is closed.
    Closed = 3,
    /// The call has reached its time limit.
    Timeout = 4,
    /// A socket could not be opened, or the endpoint could not start.
    Bind = 5,
    /// The DHT could not be reached, or nobody stored the record.
    Dht = 6,
    /// The gossip layer refused the call, or has ended.
    Gossip = 7,
    /// A record is malformed, of another topic, too old, or has a bad signature or seal.
    Record = 8,
    /// A defect of this library. Please report it.
    Internal = 9,
    /// The disk has refused a read or a write, or the system has no thread left.
    System = 109,
}

/// Why a member did not answer a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, uniffi::Enum)]
#[repr(u16)]
pub enum RequestFailure {
    /// Its program refuses the request, or has failed. The message says why.
    Refused = 10,
    /// The node is no member of the topic anymore, or cannot be reached.
    NotAMember = 11,
    /// Its program takes no requests, or is closing the topic.
    Unsupported = 12,
    /// It answers too many requests already.
    Busy = 13,
    /// The connection ended before the answer had come. The member's program may have got the request. From `sync`: a message or a
    /// value of this node may be lost.
    Lost = 14,
}

impl RequestFailure {
    fn of(kind: Kind) -> Option<Self> {
        Some(match kind {
            Kind::Refused => Self::Refused,
            Kind::NotAMember => Self::NotAMember,
            Kind::Unsupported => Self::Unsupported,
            Kind::Busy => Self::Busy,
            Kind::Lost => Self::Lost,
            _ => return None,
        })
    }
}

impl From<Kind> for ErrorKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::InvalidArgument => Self::InvalidArgument,
            Kind::TooLarge => Self::TooLarge,
            Kind::Closed => Self::Closed,
            Kind::Timeout => Self::Timeout,
            Kind::Bind => Self::Bind,
            Kind::Dht => Self::Dht,
            Kind::Gossip => Self::Gossip,
            Kind::Record => Self::Record,
            Kind::System => Self::System,
            // A kind that this table does not know.
            _ => Self::Internal,
        }
    }
}

/// Why a call failed, for the hand-written layers of the languages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, uniffi::Error)]
pub enum RawError {
    /// It failed.
    #[error("{reason}")]
    Failed {
        /// The kind.
        kind: ErrorKind,
        /// The message.
        reason: String,
        /// Whether a write of a value has happened although it has timed out.
        is_written: bool,
        /// Whether another process has the log open.
        is_log_locked: bool,
    },
    /// A member did not answer a request.
    #[error("{reason}")]
    NotAnswered {
        /// Why.
        failure: RequestFailure,
        /// The message.
        reason: String,
        /// The name of a refusal's reason.
        refusal: Option<String>,
    },
    /// It was cancelled.
    #[error("the call was cancelled")]
    Cancelled,
}

impl RawError {
    fn failed(kind: Kind, reason: String) -> Self {
        Self::Failed { kind: kind.into(), reason, is_written: false, is_log_locked: false }
    }

    pub(super) fn internal(reason: impl Into<String>) -> Self {
        Self::failed(Kind::Internal, reason.into())
    }

    pub(super) fn argument(argument: &str, problem: impl std::fmt::Display) -> Self {
        Self::failed(Kind::InvalidArgument, format!("{}: {problem}", camel(argument)))
    }
}

/// Writes the name of an argument or a function as Swift and Kotlin do.
fn camel(argument: &str) -> String {
    let mut words = argument.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |mut name, word| {
        let mut letters = word.chars();
        name.extend(letters.next().map(|initial| initial.to_ascii_uppercase()));
        name + letters.as_str()
    })
}

impl From<dtt_core::Error> for RawError {
    fn from(error: dtt_core::Error) -> Self {
        match error {
            _ if error.is_log_locked() => Self::Failed {
                kind: error.kind().into(),
                reason: error.to_string(),
                is_written: false,
                is_log_locked: true,
            },
            Error::InvalidArgument { argument, problem } => Self::argument(argument, problem),
            // The name of a function, for example.
            Error::Timeout { what, .. } => {
                Self::failed(Kind::Timeout, error.to_string().replacen(what, &camel(what), 1))
            }
            other => match RequestFailure::of(other.kind()) {
                Some(failure) => Self::NotAnswered {
                    failure,
                    reason: other.to_string(),
                    refusal: other.refusal().map(|refusal| refusal.name().to_owned()),
                },
                None => Self::Failed {
                    kind: other.kind().into(),
                    reason: other.to_string(),
                    is_written: other.is_written(),
                    is_log_locked: false,
                },
            },
        }
    }
}

impl From<dtt_embed::Error> for RawError {
    fn from(error: dtt_embed::Error) -> Self {
        match error {
            dtt_embed::Error::System(reason) => Self::failed(Kind::System, reason),
            other => Self::internal(other.to_string()),
        }
    }
}

/// The error of a listener. Other errors that it throws become this one.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum ListenerError {
    /// It failed.
    #[error("{reason}")]
    Failed {
        /// Why.
        reason: String,
    },
}

impl From<uniffi::UnexpectedUniFFICallbackError> for ListenerError {
    fn from(error: uniffi::UnexpectedUniFFICallbackError) -> Self {
        Self::Failed { reason: error.reason }
    }
}

/// The error of a secret rotation. Errors and the log show its reason, which must not contain a secret. If a rotation
/// throws something else, they show only its type.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum RotationError {
    /// It failed.
    #[error("{reason}")]
    Failed {
        /// Why.
        reason: String,
    },
}

impl From<uniffi::UnexpectedUniFFICallbackError> for RotationError {
    fn from(_: uniffi::UnexpectedUniFFICallbackError) -> Self {
        // Its text may contain anything, even the seed.
        Self::Failed { reason: "it threw an error that is none of a rotation's".to_owned() }
    }
}

/// Fails on purpose with an error of this kind, or panics without one, so that the bindings can test how they treat it.
/// It changes nothing.
#[uniffi::export]
pub fn raw_fail_on_purpose(kind: Option<ErrorKind>) -> Result<(), RawError> {
    let reason = || "on purpose".to_owned();
    Err(RawError::from(match kind {
        None if std::hint::black_box(true) => panic!("on purpose"),
        Some(ErrorKind::InvalidArgument) => Error::InvalidArgument { argument: "argument", problem: reason() },
        Some(ErrorKind::TooLarge) => Error::TooLarge { size: 5000, limit: 4057 },
        Some(ErrorKind::Closed) => Error::Closed("the topic"),
        Some(ErrorKind::Timeout) => Error::Timeout { what: "broadcast", after: Duration::from_secs(5) },
        Some(ErrorKind::Bind) => Error::Bind { what: "the endpoint", reason: reason() },
        Some(ErrorKind::Dht) => Error::Dht { operation: "store", reason: reason() },
        Some(ErrorKind::Gossip) => Error::Gossip(reason()),
        Some(ErrorKind::Record) => RecordError::Signature.into(),
        Some(ErrorKind::System) => Error::System(reason()),
        Some(ErrorKind::Internal) | None => Error::Internal(reason()),
    }))
}

/// The number of tasks that run in the library now, so that the bindings can test that none is left.
#[uniffi::export]
pub fn raw_alive_tasks() -> u64 {
    runtime::handle().map_or(0, |runtime| runtime.metrics().num_alive_tasks() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_have_the_names_that_the_languages_give_them() {
        for (given, shown) in
            [("nodes", "nodes"), ("max_message_size", "maxMessageSize"), ("a_", "a"), ("", ""), ("é_é", "éé")]
        {
            assert_eq!(camel(given), shown);
        }
        let error = Error::InvalidArgument { argument: "secret_key", problem: "31 bytes".into() };
        assert_eq!(RawError::from(error).to_string(), "secretKey: 31 bytes");
        let error = Error::Timeout { what: "broadcast_neighbors", after: Duration::from_secs(5) };
        assert_eq!(RawError::from(error).to_string(), "broadcastNeighbors did not finish within 5000 ms");
    }

    #[test]
    fn kinds_have_the_engines_numbers() {
        for kind in Kind::ALL {
            if let Some(failure) = RequestFailure::of(kind) {
                assert_eq!(failure as u16, kind.code(), "{kind:?}");
                continue;
            }
            assert_eq!(ErrorKind::from(kind) as u16, kind.code(), "{kind:?}");
            let failed = raw_fail_on_purpose(Some(kind.into()));
            assert!(matches!(failed, Err(RawError::Failed { kind: given, .. }) if given as u16 == kind.code()));
        }
    }
}
