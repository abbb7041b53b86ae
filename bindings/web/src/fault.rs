//! The engine's errors as JavaScript's.

use dtt_core::Error;
use js_sys::Reflect;
use wasm_bindgen::prelude::*;

/// It becomes an `Error` with the `code` that `errors.ts` looks for.
pub struct Fault(Error);

pub type Result<T> = std::result::Result<T, Fault>;

pub fn invalid(argument: &'static str, problem: impl ToString) -> Fault {
    Fault(Error::InvalidArgument { argument, problem: problem.to_string() })
}

impl<E: Into<Error>> From<E> for Fault {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl From<Fault> for JsValue {
    fn from(Fault(error): Fault) -> Self {
        let thrown = js_sys::Error::new(&error.to_string());
        let code = match error.refusal() {
            Some(refusal) => format!("REFUSED:{}", refusal.name()),
            None if error.is_written() => "UNCONFIRMED".to_owned(),
            None => error.kind().name().to_owned(),
        };
        Reflect::set(&thrown, &"code".into(), &code.into()).map_or_else(|other| other, |_| thrown.into())
    }
}
