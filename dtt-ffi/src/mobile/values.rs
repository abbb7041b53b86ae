//! Retained values.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
    time::SystemTime,
};

use dtt_embed::{Watch, representable};

use super::{
    call::{Outcome, RawCancel, run},
    error::RawError,
    ids::NodeId,
    millis::Millis,
    topic::RawTopic,
};

/// The value of one key in a topic's table.
#[derive(Debug, Clone, Eq, uniffi::Record)]
#[uniffi::export(Eq, Hash)]
pub struct Value {
    /// 1 to 255 bytes in UTF-8, with a slash between its levels.
    pub key: String,
    /// There is none if the key was deleted. Only a watch gives such a value.
    pub content: Option<Vec<u8>>,
    /// The member that wrote it. Its signature proves that.
    pub author: NodeId,
    /// When it was written, by its author's clock, which may be wrong.
    pub sent_at: SystemTime,
    /// Whether a watch gives it as a present value, and not as a change: this node had it when the watch began, or got it by its first
    /// catch-up with another member. It is false outside of a watch, and comparisons ignore it.
    #[uniffi(default = false)]
    pub replayed: bool,
}

impl Value {
    fn compared(&self) -> impl Eq + Hash {
        (&self.key, &self.content, &self.author, self.sent_at)
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.compared() == other.compared()
    }
}

impl Hash for Value {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.compared().hash(state);
    }
}

impl From<dtt_core::Value> for Value {
    fn from(value: dtt_core::Value) -> Self {
        Self {
            key: value.key,
            content: value.content.map(Vec::from),
            author: value.author.into(),
            sent_at: representable(value.sent_at),
            replayed: value.replayed,
        }
    }
}

/// The present values that match a filter, and then their changes. It keeps the topic open.
#[derive(uniffi::Object)]
pub struct RawWatch(Arc<Watch>);

#[uniffi::export]
impl RawWatch {
    /// Waits for the next value. There is none when the topic is closed. A caller that stops waiting has to drop the watch.
    pub async fn next(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Option<Value>> {
        let watch = self.0.clone();
        Ok(run(cancel, async move { watch.next().await }).await?.map(Value::from))
    }
}

#[uniffi::export]
impl RawTopic {
    /// Sets a key's value, or without a content deletes it.
    pub async fn write_value(
        &self,
        key: String,
        content: Option<Vec<u8>>,
        stores: Option<i64>,
        limit: Millis,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome {
        let count = |stores: i64| {
            usize::try_from(stores)
                .map_err(|_| RawError::argument("stores", format!("{stores} is given, a count from 0 is needed")))
        };
        let (topic, stores) = (self.topic.get()?, stores.map(count).transpose()?);
        run(cancel, topic.write_in_order(key, content, stores, limit.into())).await
    }

    /// The value that this node has for a key now.
    pub fn value(&self, key: String) -> Outcome<Option<Value>> {
        Ok(self.topic.get()?.get(&key)?.map(Value::from))
    }

    /// The values that match a filter, once this node has caught up, in the order of their keys.
    pub async fn values(&self, filter: String, limit: Millis, cancel: Option<Arc<RawCancel>>) -> Outcome<Vec<Value>> {
        let topic = self.topic.get()?;
        let values = run(cancel, async move { topic.values(&filter, limit.into()).await }).await?;
        Ok(values.into_values().map(Value::from).collect())
    }

    /// The values that match a filter now, in the order of their keys.
    pub fn local_values(&self, filter: String) -> Outcome<Vec<Value>> {
        Ok(self.topic.get()?.local_values(&filter)?.into_values().map(Value::from).collect())
    }

    /// Watches the values that match a filter.
    pub fn watch(&self, filter: String) -> Outcome<Arc<RawWatch>> {
        Ok(Arc::new(RawWatch(Arc::new(Watch::new(&self.topic.get()?, &filter)??))))
    }
}
