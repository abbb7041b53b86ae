//! Saves a topic's keepers in its log, which may be all that a device stores.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::{KnownPeers, saved::SavedPeer, table::KEEPER_LIFETIME};
use crate::{
    base::{clock::unix_seconds, mode::NodeMode, task},
    store::Log,
};

#[derive(Debug)]
pub(crate) struct KeepersInLog {
    peers: KnownPeers,
    log: Arc<Log>,
    mode: NodeMode,
    /// What the log has. It is locked during a write.
    saved: Mutex<Vec<SavedPeer>>,
}

impl KeepersInLog {
    /// Adds the saved keepers to the table. A record that cannot be read is written anew.
    pub(crate) async fn load(peers: KnownPeers, log: Arc<Log>, mode: NodeMode) -> Arc<Self> {
        let reader = log.clone();
        let read = move || SavedPeer::decode(&reader.saved_keepers()?);
        let saved = task::blocking(read).await.flatten().unwrap_or_default();

        peers.table().restore(saved.clone(), unix_seconds());
        Arc::new(Self { peers, log, mode, saved: saved.into() })
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let mut changes = self.peers.changes();
        while changes.changed().await.is_ok() {
            self.mode.resumed().await;
            self.save().await;
        }
    }

    /// A write costs a flush, so a run that meets the keepers of the last run makes none.
    pub(crate) async fn save(&self) {
        let mut saved = self.saved.lock().await;
        let all = self.peers.table().saved(unix_seconds());
        let keepers: Vec<SavedPeer> = all.into_iter().filter_map(SavedPeer::for_log).collect();

        let is_saved = |keeper: &SavedPeer| saved.iter().any(|old| covers(old, keeper));
        let has_news = keepers.len() != saved.len() || !keepers.iter().all(is_saved);
        if !has_news || self.mode.is_suspended() || self.log.is_failing() {
            return;
        }

        let log = self.log.clone();
        let record = SavedPeer::encode(&keepers);
        match task::blocking(move || log.save_keepers(&record)).await {
            Some(Ok(())) => *saved = keepers,
            Some(Err(error)) => tracing::debug!(target: "dtt::topic", %error, "the log has not saved the keepers"),
            None => {}
        }
    }
}

fn covers(old: &SavedPeer, new: &SavedPeer) -> bool {
    old.address.id == new.address.id
        && old.flags == new.flags
        && old.address.addrs.is_superset(&new.address.addrs)
        && old.seen.abs_diff(new.seen) < KEEPER_LIFETIME / 2
}
