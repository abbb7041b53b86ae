//! Turns the engine's errors into the exception classes of `dtt._errors`.

use std::borrow::Cow;

use dtt_core::{Error, ErrorKind, Refusal};
use pyo3::{prelude::*, sync::PyOnceLock, types::PyAny};

/// The exception class: the number of an [`ErrorKind`], or a kind that only Python has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FaultKind(u16);

impl FaultKind {
    /// This is the child of a process that used the engine. The engine has no such kind.
    pub(crate) const FORKED: Self = Self(1000);
    /// A write or a message has happened, and nobody has confirmed it in time. The engine's kind is that of any timeout.
    const UNCONFIRMED: Self = Self(1001);
    /// A log cannot be opened. The engine's kind is that of any wrong argument.
    const LOG_PATH: Self = Self(1002);
    /// Another process has a log open. The engine's kind is that of any wrong argument.
    const LOG_LOCKED: Self = Self(1003);

    pub(crate) const fn of(kind: ErrorKind) -> Self {
        Self(kind.code())
    }
}

/// An error that becomes an exception as soon as this thread has the interpreter's lock.
#[derive(Debug, Clone)]
pub(crate) struct Fault {
    kind: FaultKind,
    message: Cow<'static, str>,
    refusal: Option<Refusal>,
}

impl Fault {
    pub(crate) fn new(kind: FaultKind, message: impl Into<Cow<'static, str>>) -> Self {
        Self { kind, message: message.into(), refusal: None }
    }

    pub(crate) fn argument(argument: &str, problem: impl std::fmt::Display) -> Self {
        Self::new(FaultKind::of(ErrorKind::InvalidArgument), format!("{argument}: {problem}"))
    }

    /// The error of starting a node or a testnet. Neither opens a log, so `SYSTEM` means that no thread is left, and not a disk's error.
    pub(crate) fn of_start(error: Error) -> Self {
        match error {
            Error::System(problem) => Self::new(FaultKind::of(ErrorKind::Bind), problem),
            other => other.into(),
        }
    }

    pub(crate) fn closed(what: &str) -> Self {
        Self::new(FaultKind::of(ErrorKind::Closed), format!("{what} is closed"))
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let kind = match error {
            _ if error.is_log_locked() => FaultKind::LOG_LOCKED,
            Error::InvalidArgument { argument: "log.path" | "dir", .. } => FaultKind::LOG_PATH,
            Error::Unacknowledged { .. } => FaultKind::UNCONFIRMED,
            _ if error.is_written() => FaultKind::UNCONFIRMED,
            _ => FaultKind::of(error.kind()),
        };
        Self { refusal: error.refusal(), ..Self::new(kind, error.to_string()) }
    }
}

impl From<Fault> for PyErr {
    fn from(fault: Fault) -> Self {
        static MAKE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        Python::attach(|py| {
            let arguments = (fault.kind.0, fault.message, fault.refusal.map(Refusal::name));
            let made = MAKE.import(py, "dtt._errors", "of_kind").and_then(|make| make.call1(arguments));
            made.map_or_else(|error| error, PyErr::from_value)
        })
    }
}
