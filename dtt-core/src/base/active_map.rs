//! A map of peers in which most entries are idle most of the time. Work that is done for each message visits only the active entries,
//! so its cost does not grow with a keeper's leaves.

use std::collections::BTreeMap;

use super::probe;

/// Any mutable access makes an entry active, so an idle entry is exactly as it was when [`ActiveMap::set_aside`] judged it.
#[derive(Debug)]
pub(crate) struct ActiveMap<K, V> {
    /// Boxed, since a B-tree node allocates eleven values at once, and since the entries move.
    active: BTreeMap<K, Box<V>>,
    idle: BTreeMap<K, Box<V>>,
}

impl<K, V> Default for ActiveMap<K, V> {
    fn default() -> Self {
        Self { active: BTreeMap::new(), idle: BTreeMap::new() }
    }
}

impl<K: Ord + Copy, V> ActiveMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.active.len() + self.idle.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.active.get(key).or_else(|| self.idle.get(key)).map(Box::as_ref)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        if !self.active.contains_key(key) {
            self.active.insert(*key, self.idle.remove(key)?);
        }
        self.active.get_mut(key).map(Box::as_mut)
    }

    pub(crate) fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> V) -> &mut V {
        self.active.entry(key).or_insert_with(|| self.idle.remove(&key).unwrap_or_else(|| Box::new(new())))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        self.idle.remove(&key);
        self.active.insert(key, Box::new(value));
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.active.remove(key).or_else(|| self.idle.remove(key)).map(|value| *value)
    }

    pub(crate) fn retain_keys(&mut self, is_kept: impl Fn(&K) -> bool) {
        self.active.retain(|key, _| is_kept(key));
        self.idle.retain(|key, _| is_kept(key));
    }

    /// Makes the active entries idle that meet a condition.
    pub(crate) fn set_aside(&mut self, mut is_idle: impl FnMut(&K, &V) -> bool) {
        self.idle.extend(self.active.extract_if(.., |key, value| {
            probe::reached("peer step");
            is_idle(key, value)
        }));
    }

    pub(crate) fn active(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.active.iter().map(|(key, value)| (key, value.as_ref()))
    }

    pub(crate) fn active_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.active.iter_mut().map(|(key, value)| (key, value.as_mut()))
    }

    pub(crate) fn idle(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.idle.iter().inspect(|_| probe::reached("peer step")).map(|(key, value)| (key, value.as_ref()))
    }

    /// All entries, the active ones first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.active().chain(self.idle())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Makes all entries active.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.active.append(&mut self.idle);
        self.active_mut()
    }

    /// Makes all entries active.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mutable_access_makes_an_entry_active() {
        let active = |map: &ActiveMap<u8, u8>| Vec::from_iter(map.active().map(|(key, value)| (*key, *value)));
        let mut map = ActiveMap::default();
        for key in 0..6 {
            map.insert(key, key);
        }
        map.set_aside(|key, _| *key != 0);
        assert_eq!((map.get(&1), map.values().count(), active(&map)), (Some(&1), 6, vec![(0, 0)]));
        map.get_mut(&1);
        map.get_or_insert_with(2, || 9);
        map.insert(3, 9);
        assert_eq!(map.remove(&4), Some(4));
        assert_eq!((map.len(), active(&map)), (5, vec![(0, 0), (1, 1), (2, 2), (3, 9)]));
        assert_eq!((map.values_mut().count(), map.idle().count()), (5, 0));
    }
}
