//! Lists of objects that keep none of them alive.

use std::sync::{Arc, Mutex, Weak};

use dtt_core::sync::Unpoisoned;

pub(crate) fn remember<T>(list: &mut Vec<Weak<T>>, one: &Arc<T>) {
    list.retain(|known| known.strong_count() > 0);
    list.push(Arc::downgrade(one));
}

pub(crate) fn alive<T>(list: &Mutex<Vec<Weak<T>>>) -> Vec<Arc<T>> {
    list.lock().unpoisoned().iter().filter_map(Weak::upgrade).collect()
}
