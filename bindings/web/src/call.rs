//! Calls that take time, and errors.

use dtt_core::Error;
use futures_util::{
    FutureExt,
    future::{AbortHandle, LocalBoxFuture, abortable},
};
use js_sys::{Promise, Reflect};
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
        Reflect::set(&thrown, &"code".into(), &error.kind().name().into()).map_or_else(|other| other, |_| thrown.into())
    }
}

#[wasm_bindgen]
pub struct Call(Promise, AbortHandle);

#[wasm_bindgen]
impl Call {
    pub fn result(&self) -> Promise {
        self.0.clone()
    }

    pub fn cancel(&self) {
        self.1.abort();
    }
}

impl Call {
    /// Calls begin in the order in which they are made.
    pub fn of<T: Into<JsValue>>(call: impl Future<Output = Result<T>> + 'static) -> Self {
        Self::spawn(async { Ok(call.await?.into()) }.boxed_local())
    }

    pub fn done(call: impl Future<Output = dtt_core::Result<()>> + 'static) -> Self {
        Self::of(async { Ok(call.await.map(|()| JsValue::UNDEFINED)?) })
    }

    fn spawn(call: LocalBoxFuture<'static, Result<JsValue>>) -> Self {
        let (call, abort) = abortable(call);
        Self(
            wasm_bindgen_futures::future_to_promise(async { Ok(call.await.unwrap_or(Ok(JsValue::UNDEFINED))?) }),
            abort,
        )
    }
}
