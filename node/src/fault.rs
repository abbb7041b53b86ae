//! The engine's errors, as JavaScript's have them: with a `code`.

use std::borrow::Cow;

use dtt_core::{Error, ErrorKind};
use napi::JsError;

pub(crate) type Result<T> = std::result::Result<T, Fault>;

/// An error that JavaScript gets as soon as it asks for the result. Its code is the name in the engine's table.
#[derive(Debug, Clone)]
pub struct Fault {
    code: Cow<'static, str>,
    message: Cow<'static, str>,
}

impl Fault {
    pub(crate) fn argument(argument: &str, problem: impl std::fmt::Display) -> Self {
        Self { code: ErrorKind::InvalidArgument.name().into(), message: format!("{argument}: {problem}").into() }
    }

    pub(crate) fn internal(problem: impl std::fmt::Display) -> Self {
        Self { code: ErrorKind::Internal.name().into(), message: format!("internal error: {problem}").into() }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        // A thrown error has only a code and a message. `errors.ts` turns the codes that are no kinds into fields.
        if let Some(refusal) = error.refusal() {
            return Self { code: format!("REFUSED:{}", refusal.name()).into(), message: error.to_string().into() };
        }
        let code = match error.kind() {
            _ if error.is_written() => "UNCONFIRMED",
            _ if error.is_log_locked() => "LOG_LOCKED",
            kind => kind.name(),
        };
        Self { code: code.into(), message: error.to_string().into() }
    }
}

impl From<dtt_embed::Error> for Fault {
    fn from(error: dtt_embed::Error) -> Self {
        let kind = match error {
            dtt_embed::Error::System(_) => ErrorKind::System,
            // Node.js does not fork, and these are the errors of listeners, which it does not use.
            _ => ErrorKind::Internal,
        };
        Self { code: kind.name().into(), message: error.to_string().into() }
    }
}

impl From<Fault> for JsError<Cow<'static, str>> {
    fn from(fault: Fault) -> Self {
        napi::Error::new(fault.code, fault.message).into()
    }
}
