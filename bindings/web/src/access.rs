//! Managed topics: their calls, and the database that `lib/database.ts` gives the engine.

use dtt_core::{AccessList, KeptHistory, page::Database};
use futures_util::{FutureExt, future::LocalBoxFuture};
use js_sys::{Promise, Uint8Array};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::{
    call::Call,
    fault::Result,
    secrets::text,
    topic::Topic,
    values::{array, content, field, id, object, of_fields, time, whole},
};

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

#[wasm_bindgen]
impl Topic {
    pub fn invite(&self, role: &str, expires: f64) -> Result<Call> {
        let (topic, role, expires) = (self.topic.clone(), role.parse()?, time("expires", expires)?);
        Ok(Call::of(async move { Ok(text(topic.invite(role, expires).await?)) }))
    }

    #[wasm_bindgen(js_name = cancelInvitation)]
    pub fn cancel_invitation(&self, invitation: &str) -> Result<Call> {
        let (topic, invitation) = (self.topic.clone(), invitation.parse()?);
        Ok(Call::done(async move { topic.cancel_invitation(&invitation).await }))
    }

    pub fn grant(&self, keys: Vec<JsValue>, role: &str) -> Result<Call> {
        let (topic, role) = (self.topic.clone(), role.parse()?);
        let keys = keys.iter().map(|key| id("keys", key)).collect::<Result<Vec<_>>>()?;
        Ok(Call::done(async move { topic.grant(&keys, role).await }))
    }

    pub fn remove(&self, key: &JsValue) -> Result<Call> {
        let (topic, key) = (self.topic.clone(), id("key", key)?);
        Ok(Call::done(async move { topic.remove(key).await }))
    }

    #[wasm_bindgen(js_name = removeStolen)]
    pub fn remove_stolen(&self, key: &JsValue) -> Result<Call> {
        let (topic, key) = (self.topic.clone(), id("key", key)?);
        Ok(Call::done(
            async move { topic.remove_with(key, KeptHistory::OwnerOnly, Default::default()).await.map(drop) },
        ))
    }

    #[wasm_bindgen(js_name = accessAfter)]
    pub fn access_after(&self, version: &JsValue) -> Result<Call> {
        let (topic, version) = (self.topic.clone(), whole("version", version)?);
        Ok(Call::of(async move { Ok(list(topic.access_after(version).await?)) }))
    }
}

/// The access list for a snapshot, or the error that the page throws in its place.
pub fn snapshot(topic: &dtt_core::Topic) -> JsValue {
    match topic.access() {
        Ok(access) => object! { list: list(access) },
        Err(error) => object! { code: error.kind().name(), message: error.to_string() },
    }
}

fn list(access: AccessList) -> JsValue {
    let members: Vec<_> = access.members.iter().map(|(id, role)| (id.to_string(), role.to_string())).collect();
    let members: Vec<_> = members.iter().map(|(id, role)| (id.as_str(), role.into())).collect();
    object! {
        version: access.version as f64,
        owner: access.owner.to_string(),
        members: of_fields(&members),
        removed: array(access.removed.iter().map(ToString::to_string)),
        hasConflict: access.has_conflict,
    }
}
