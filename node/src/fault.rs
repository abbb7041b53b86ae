//! The engine's errors, as JavaScript's have them: with a `code`.

use std::borrow::Cow;

use dtt_core::{Error, ErrorKind};
use napi::JsError;

pub(crate) type Result<T> = std::result::Result<T, Fault>;

/// An error that JavaScript gets as soon as it asks for the result. Its code is the name in the engine's table.
#[derive(Debug, Clone)]
pub struct Fault {
    kind: ErrorKind,
    message: Cow<'static, str>,
    is_written: bool,
}

impl Fault {
    pub(crate) fn argument(argument: &str, problem: impl std::fmt::Display) -> Self {
        Self { kind: ErrorKind::InvalidArgument, message: format!("{argument}: {problem}").into(), is_written: false }
    }

    pub(crate) fn internal(problem: impl std::fmt::Display) -> Self {
        Self { kind: ErrorKind::Internal, message: format!("internal error: {problem}").into(), is_written: false }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self { kind: error.kind(), message: error.to_string().into(), is_written: error.is_written() }
    }
}

impl From<dtt_embed::Error> for Fault {
    fn from(error: dtt_embed::Error) -> Self {
        let kind = match error {
            dtt_embed::Error::System(_) => ErrorKind::System,
            // Node.js does not fork, and these are the errors of listeners, which it does not use.
            _ => ErrorKind::Internal,
        };
        Self { kind, message: error.to_string().into(), is_written: false }
    }
}

impl From<Fault> for JsError<&'static str> {
    fn from(fault: Fault) -> Self {
        // A thrown error has only a code and a message. `errors.ts` turns this code into a timeout with `written`.
        let code = if fault.is_written { "UNCONFIRMED" } else { fault.kind.name() };
        napi::Error::new(code, fault.message).into()
    }
}
