//! A topic's table of known peers. It alone decides whom the topic dials without the DHT, and when.
//!
//! `table` has what is known of each peer, `policy` the rules, and `saved` what outlasts a restart. They do no I/O and read no clock.
//! `in_log` saves the keepers in the topic's log, and `dialer.rs` beside this folder makes the dials.

mod in_log;
mod policy;
mod saved;
mod table;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard};

use iroh::{EndpointAddr, EndpointId};
use tokio::sync::watch;

pub(crate) use self::in_log::KeepersInLog;
use self::table::Table;
pub(super) use self::{
    policy::{Attempt, Need},
    saved::SavedPeer,
    table::{LastContact, Profile},
};
use crate::base::{clock::unix_seconds, sync::Unpoisoned};

/// The table, as the topic's driver, its handles and the places that save it share it. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownPeers(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    table: Mutex<Table>,
    changed: watch::Sender<()>,
    /// Set if the node has a `state_dir`, which one task writes for all topics.
    folder_changed: Option<Arc<tokio::sync::Notify>>,
}

impl KnownPeers {
    pub(super) fn new(saved: Vec<SavedPeer>, folder_changed: Arc<tokio::sync::Notify>) -> Self {
        let peers = Self(Arc::new(Shared { folder_changed: Some(folder_changed), ..Shared::default() }));
        peers.table().restore(saved, unix_seconds());
        peers
    }

    /// For reading, and for changes that are not saved.
    pub(super) fn table(&self) -> MutexGuard<'_, Table> {
        self.0.table.lock().unpoisoned()
    }

    /// Makes a change that is to be saved.
    pub(super) fn update(&self, change: impl FnOnce(&mut Table)) {
        let mut table = self.table();
        change(&mut table);
        table.is_unsaved = true;
        drop(table);

        self.0.changed.send_replace(());
        if let Some(folder_changed) = &self.0.folder_changed {
            folder_changed.notify_one();
        }
    }

    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// Takes in the former neighbors that a managed topic has saved with its access list.
    pub(crate) fn restore(&self, addresses: Vec<EndpointAddr>) {
        let now = unix_seconds();
        let saved = addresses.into_iter().map(|address| SavedPeer::of_unknown_kind(address, now));
        self.update(|table| table.restore(saved.collect(), now));
    }

    /// Forgets a peer that is no member anymore.
    pub(crate) fn forget(&self, peer: &EndpointId) {
        self.update(|table| table.forget(peer));
    }

    /// The keepers and the former neighbors, most recently seen first.
    pub(crate) fn newest_first(&self) -> Vec<EndpointAddr> {
        self.table().saved(unix_seconds()).into_iter().map(|peer| peer.address).collect()
    }

    /// Whether a topic still uses the table.
    pub(super) fn is_used(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}
