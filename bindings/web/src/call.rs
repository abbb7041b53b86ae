//! Calls that take time.

use futures_util::{
    FutureExt,
    future::{AbortHandle, LocalBoxFuture, abortable},
};
use js_sys::Promise;
use wasm_bindgen::prelude::*;

use crate::fault::Result;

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
