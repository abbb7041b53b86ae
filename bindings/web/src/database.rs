//! The database that `lib/database.ts` gives the engine for its access lists.

use dtt_core::page::Database;
use futures_util::{FutureExt, future::LocalBoxFuture};
use js_sys::{Promise, Uint8Array};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::values::{content, field};

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_name = dttRead)]
    fn read(name: String) -> Promise;
    #[wasm_bindgen(js_name = dttWrite)]
    fn write(name: String, value: Uint8Array, expected: Option<Uint8Array>) -> Promise;
}

pub struct IndexedDb;

impl Database for IndexedDb {
    fn read(&self, name: String) -> LocalBoxFuture<'static, std::result::Result<Vec<u8>, String>> {
        settled(read(name), |value| value.dyn_ref().map(Uint8Array::to_vec).unwrap_or_default())
    }

    fn write(
        &self,
        name: String,
        value: &[u8],
        expected: Option<&[u8]>,
    ) -> LocalBoxFuture<'static, std::result::Result<bool, String>> {
        settled(write(name, content(value), expected.map(content)), |has_written| has_written.is_truthy())
    }
}

fn settled<T: 'static>(
    promise: Promise,
    read: fn(JsValue) -> T,
) -> LocalBoxFuture<'static, std::result::Result<T, String>> {
    let reason = |error: JsValue| field(&error, "message").as_string().unwrap_or_else(|| "it has failed".into());
    JsFuture::from(promise).map(move |result| result.map(read).map_err(reason)).boxed_local()
}
