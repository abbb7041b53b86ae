//! Retained values, and watches on them.

use std::{collections::BTreeMap, task::Poll};

use dtt_core::Topic;
use napi_derive::napi;

use crate::{content::Content, fault::Result, ids::hex, maybe::Maybe, member::Date, wakes::Wakes};

/// The value of one key in a topic's table.
#[napi(object, object_from_js = false)]
pub struct Value {
    /// 1 to 255 bytes in UTF-8, with `/` between its levels.
    pub key: String,
    /// `undefined` if the key was deleted. Only a watch gives such a value.
    pub content: Option<Content>,
    /// The member that wrote it. Its signature proves that.
    pub author: String,
    /// When it was written, by its author's clock, which may be wrong.
    pub sent_at: Date,
    /// Whether a watch gives it as a present value, and not as a change: this node had it when the watch began, or got it by its first
    /// catch-up with another member. Only such a value has the property.
    pub replayed: Option<bool>,
}

impl From<dtt_core::Value> for Value {
    fn from(value: dtt_core::Value) -> Self {
        Self {
            key: value.key,
            content: value.content.map(Content),
            author: hex(value.author.as_bytes()),
            sent_at: Date(value.sent_at),
            replayed: value.replayed.then_some(true),
        }
    }
}

pub(crate) fn list(values: BTreeMap<String, dtt_core::Value>) -> Vec<Value> {
    values.into_values().map(Value::from).collect()
}

/// A watch, with the methods of a `Queue`.
#[napi]
pub struct Watch(dtt_embed::Watch);

impl Watch {
    pub(crate) fn new(topic: &Topic, filter: &str) -> Result<Self> {
        Ok(Self(dtt_embed::Watch::new(topic, filter)??))
    }
}

#[napi]
impl Watch {
    /// Takes up to `max` values: see `Queue.take`.
    #[napi]
    pub fn take(&self, max: u32, wakes: &Wakes, number: i64) -> Result<Maybe<Vec<Value>>> {
        Ok(Maybe(match self.0.take_or_wake(max as usize, number as u64, wakes.waker(number))? {
            Poll::Ready(values) => Some(values.into_iter().map(Value::from).collect()),
            Poll::Pending => None,
        }))
    }

    /// Removes a wait.
    #[napi]
    pub fn forget(&self, number: i64) {
        self.0.forget(number as u64);
    }

    /// Ends the watch, and all waits.
    #[napi]
    pub fn close(&self) {
        self.0.discard();
    }
}
