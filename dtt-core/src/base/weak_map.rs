//! A few values, each shared by those who use its key at the same time.

use std::sync::{Arc, Weak};

#[derive(Debug)]
pub(crate) struct WeakMap<K, V>(Vec<(K, Weak<V>)>);

impl<K: PartialEq, V: Default> WeakMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn get_or_default(&mut self, key: K) -> Arc<V> {
        self.0.retain(|(_, value)| value.strong_count() > 0);
        let shared = self.0.iter().filter(|(known, _)| *known == key).find_map(|(_, value)| value.upgrade());
        shared.unwrap_or_else(|| {
            let value = Arc::default();
            self.0.push((key, Arc::downgrade(&value)));
            value
        })
    }
}
