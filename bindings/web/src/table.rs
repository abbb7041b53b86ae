//! A topic's retained values.

use dtt_core::{Value, ValueWatch};
use wasm_bindgen::prelude::*;

use crate::{
    call::Call,
    fault::Result,
    topic::Topic,
    values::{array, bytes, content, date, object, time, whole},
};

fn value(it: Value) -> JsValue {
    object! {
        key: it.key,
        content: it.content.as_deref().map(content),
        author: it.author.to_string(),
        sentAt: date(it.sent_at),
        replayed: it.replayed.then_some(true),
    }
}

#[wasm_bindgen]
impl Topic {
    pub fn set(&self, key: String, given: &JsValue, stores: &JsValue, timeout: f64) -> Result<Call> {
        self.write(key, Some(bytes("content", given)?), stores, timeout)
    }

    pub fn delete(&self, key: String, stores: &JsValue, timeout: f64) -> Result<Call> {
        self.write(key, None, stores, timeout)
    }

    pub fn get(&self, key: &str) -> Result<JsValue> {
        Ok(self.topic.get(key)?.map(value).into())
    }

    /// Without a timeout, it asks no other member.
    pub fn values(&self, filter: String, timeout: Option<f64>) -> Result<Call> {
        let (topic, limit) = (self.topic.clone(), timeout.map(|it| time("timeout", it)).transpose()?);
        Ok(Call::of(async move {
            let values = match limit {
                Some(limit) => topic.values(&filter, limit).await,
                None => topic.local_values(&filter),
            };
            Ok(array(values?.into_values().map(value)))
        }))
    }

    pub fn watch(&self, filter: &str) -> Result<Watch> {
        Ok(Watch(self.topic.watch(filter)?))
    }
}

impl Topic {
    fn write(&self, key: String, content: Option<Vec<u8>>, stores: &JsValue, timeout: f64) -> Result<Call> {
        let limit = time("timeout", timeout)?;
        let stores = if stores.is_undefined() { None } else { Some(whole("stores", stores)?) };
        let stores = stores.map(|stores| usize::try_from(stores).unwrap_or(usize::MAX));
        Ok(Call::done(self.topic.write_in_order(key, content, stores, limit)))
    }
}

#[wasm_bindgen]
pub struct Watch(ValueWatch);

#[wasm_bindgen]
impl Watch {
    /// No values are the end.
    pub fn next(&self, most: usize) -> Call {
        let watch = self.0.clone();
        Call::of(async move {
            let values = watch.next().await.into_iter().chain(std::iter::from_fn(|| watch.try_next()));
            Ok(array(values.take(most).map(value)))
        })
    }
}
