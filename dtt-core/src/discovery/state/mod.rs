//! What a node remembers between its runs: DHT nodes, and the known peers of each topic.
//!
//! The files of topics are named and sealed by keys that follow from the topics' secrets. So the folder tells nobody which
//! topics there are, nor who is in them.

mod dht_nodes;
mod folder;
#[cfg(test)]
mod tests;

use std::{
    collections::HashMap,
    future::pending,
    panic::resume_unwind,
    path::Path,
    sync::{Arc, Mutex},
};

use tokio::sync::Notify;

use self::folder::Folder;
use crate::{
    base::{
        clock::unix_seconds,
        sync::Unpoisoned,
        task::spawn_blocking,
        time::{sleep, timeout},
    },
    dht::{Dht, WeakDht},
    discovery::{
        known_peers::{KnownPeers, SavedPeer},
        timers,
    },
    wire::FileKey,
};

/// The first byte of a topic's file.
const FORMAT: u8 = 1;
const TOPIC: &str = ".topic";
const MAX_TOPICS: usize = 256;
/// The ending of the files with DHT nodes.
const DHT: &str = ".dht";
const MAX_DHTS: usize = 16;
const MAX_DHT_NODES: usize = 64;

/// A node's persistent state. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct State(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    folder: Folder,
    changed: Arc<Notify>,
    topics: Mutex<HashMap<String, (FileKey, KnownPeers)>>,
    /// The DHT clients in use, by the names of their files.
    dhts: Mutex<HashMap<String, WeakDht>>,
    /// Held while files are written.
    writing: Mutex<()>,
}

impl State {
    pub(crate) async fn open(path: &Path) -> Self {
        let path = path.to_owned();
        let folder = in_background(move || Folder::open(&path)).await;
        let inner = Inner {
            folder,
            changed: Arc::default(),
            topics: Mutex::default(),
            dhts: Mutex::default(),
            writing: Mutex::default(),
        };
        Self(Arc::new(inner))
    }

    /// The known peers of a topic. `key` follows from its secret.
    pub(crate) async fn known_peers(&self, key: FileKey) -> KnownPeers {
        let this = self.clone();
        in_background(move || this.read_topic(key)).await
    }

    fn read_topic(&self, key: FileKey) -> KnownPeers {
        let Inner { folder, changed, topics, .. } = &*self.0;
        let name = key.name() + TOPIC;
        let mut topics = topics.lock().unpoisoned();
        if let Some((_, peers)) = topics.get(&name) {
            return peers.clone();
        }
        let read = |file: Vec<u8>| match file.split_first() {
            Some((&FORMAT, sealed)) => {
                key.open(sealed).and_then(|peers| SavedPeer::decode(&peers)).ok_or("it is damaged, or of another topic")
            }
            Some(_) => Err("its format is not known, a newer version may have written it"),
            None => Err("it is empty"),
        };
        let peers = folder.read(&name).and_then(|file| {
            let peers = read(file);
            peers.inspect_err(|problem| folder.warn(&name, problem)).ok()
        });
        let peers = KnownPeers::new(peers.unwrap_or_default(), changed.clone());
        topics.insert(name, (key, peers.clone()));
        peers
    }

    /// Gives a DHT client the saved nodes, and saves its nodes from now on.
    pub(crate) async fn recall(&self, dht: &Dht) {
        let this = self.clone();
        let name = dht.network() + DHT;
        let earlier = this.0.dhts.lock().unpoisoned().insert(name.clone(), dht.downgrade());
        if earlier.is_some_and(|earlier| earlier.upgrade().is_some()) {
            return;
        }
        let nodes = in_background(move || {
            let folder = &this.0.folder;
            let nodes = folder.read(&name).map(|file| dht_nodes::read(&file));
            nodes.map(|nodes| nodes.ok_or("it is damaged").inspect_err(|problem| folder.warn(&name, problem)))
        });
        if let Some(Ok(nodes)) = nodes.await {
            dht.recall(nodes);
        }
    }

    /// Writes what changes, as long as it runs.
    pub(crate) async fn keep(self) {
        let mut max_wait = timers::SAVE_MIN_INTERVAL;
        loop {
            let _ = timeout(max_wait, self.0.changed.notified()).await;
            sleep(timers::SAVE_DELAY).await;
            self.save().await;
            sleep(timers::SAVE_MIN_INTERVAL - timers::SAVE_DELAY).await;
            max_wait = timers::SAVE_MAX_INTERVAL;
        }
    }

    /// Writes what has changed.
    pub(crate) async fn save(&self) {
        let dhts = self.0.dhts.lock().unpoisoned().clone().into_iter();
        let mut files = Vec::new();
        for (name, dht) in dhts.filter_map(|(name, dht)| Some((name, dht.upgrade()?))) {
            let nodes = dht.nodes(MAX_DHT_NODES).await;
            if !nodes.is_empty() {
                files.push((name, dht_nodes::write(&nodes).into_bytes()));
            }
        }
        let this = self.clone();
        in_background(move || this.write(files)).await;
    }

    /// Lets another node use the folder.
    pub(crate) fn close(&self) {
        self.0.folder.close();
    }

    /// Undoes [`State::close`].
    pub(crate) async fn reopen(&self) {
        let this = self.clone();
        in_background(move || this.0.folder.reopen()).await;
    }

    fn write(&self, dhts: Vec<(String, Vec<u8>)>) {
        // Otherwise old content could replace new content.
        let _writing = self.0.writing.lock().unpoisoned();
        let Inner { folder, topics, .. } = &*self.0;

        let changed: Vec<_> = {
            let topics = topics.lock().unpoisoned();
            let changed = |(name, (key, peers)): (&String, &(FileKey, KnownPeers))| {
                let mut table = peers.table();
                if !std::mem::take(&mut table.is_unsaved) {
                    return None;
                }

                let sealed = key.seal(&SavedPeer::encode(&table.saved(unix_seconds())));
                Some((name.clone(), peers.clone(), [&[FORMAT], &sealed[..]].concat()))
            };
            topics.iter().filter_map(changed).collect()
        };

        for (name, content) in &dhts {
            folder.write(name, content);
        }
        for (name, peers, content) in &changed {
            if !folder.write(name, content) {
                peers.table().is_unsaved = true;
            }
        }
        let has_topics = !changed.is_empty();
        drop(changed);

        // What could not be written stays for the next time, if there can be one.
        let is_ours = folder.is_ours();
        topics.lock().unpoisoned().retain(|_, (_, peers)| peers.is_used() || (is_ours && peers.table().is_unsaved));

        if has_topics {
            folder.keep_newest(TOPIC, MAX_TOPICS);
        }
        if !dhts.is_empty() {
            folder.keep_newest(DHT, MAX_DHTS);
        }
    }
}

/// Runs what waits for the disk.
async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            // The runtime ends, and all of its tasks with it.
            Err(_) => pending().await,
        },
    }
}
