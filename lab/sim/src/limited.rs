//! A DHT whose nodes have the limits of real ones. Whoever asks them is the engine's own client.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    rc::Rc,
    time::Duration,
};

use dtt_core::{
    lab::kad::{Id, Item, Kad, Place},
    tracker::SeenRecord,
};
use ed25519_dalek::{Signer, SigningKey};

use crate::{
    dht::Slot,
    draw::mix,
    network::NodeId,
    queue::{SECOND, Time},
};

#[path = "../../../dtt-core/src/dht/proto/tests/nodes.rs"]
mod nodes;
use nodes::{Model, Nodes};

#[derive(Debug)]
pub(crate) struct Limited {
    pub(crate) nodes: Nodes,
    entries: Vec<SocketAddr>,
    seed: u64,
    keys: BTreeMap<Slot, SigningKey>,
    /// What items say. Their values begin with a number of this list.
    records: Vec<Rc<SeenRecord>>,
}

/// A node's client.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) kad: Kad,
    pub(crate) ip: IpAddr,
    pub(crate) jobs: BTreeMap<u64, Job>,
    /// When the client is woken next.
    pub(crate) wakes: Option<Time>,
    /// The highest sequence number that each slot has shown.
    pub(crate) highest: BTreeMap<u64, i64>,
}

/// What a client's search or store is for.
#[derive(Debug)]
pub(crate) enum Job {
    Lookup(u64),
    Store(Store),
}

/// A record on its way. It is tried again if no node takes it.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    pub(crate) slot: u64,
    pub(crate) record: Rc<SeenRecord>,
    pub(crate) tries: usize,
}

impl Limited {
    pub(crate) fn new(seed: u64) -> Self {
        let mut nodes = Nodes::new(Model::PUBLIC, mix(&[seed, 20]));
        Self { entries: nodes.entries(), nodes, seed, keys: BTreeMap::new(), records: Vec::new() }
    }

    /// The client of a node. Every node has an address of its own.
    pub(crate) fn client(&self, node: NodeId, life: u64) -> Client {
        let [_, b, c, d] = node.to_be_bytes();
        let seed = mix(&[self.seed, 21, life]).to_le_bytes();
        let mut kad = Kad::new(Duration::from_nanos(SECOND), std::array::from_fn(|at| seed[at % 8]));
        kad.enter_by(self.entries.clone());
        let ip = IpAddr::from([9, b, c, d]);
        Client { kad, ip, jobs: BTreeMap::new(), wakes: None, highest: BTreeMap::new() }
    }

    fn key(&mut self, slot: Slot) -> &SigningKey {
        let seed = mix(&[self.seed, 22, slot.0, slot.1.into()]).to_le_bytes();
        self.keys.entry(slot).or_insert_with(|| SigningKey::from_bytes(&std::array::from_fn(|at| seed[at % 8])))
    }

    pub(crate) fn place(&mut self, slot: Slot) -> Place {
        Place { key: self.key(slot).verifying_key().to_bytes(), salt: Vec::new() }
    }

    /// A record as an item of so many bytes.
    pub(crate) fn item(&mut self, slot: Slot, record: Rc<SeenRecord>, seq: i64, bytes: usize) -> Item {
        let mut value = self.records.len().to_le_bytes().to_vec();
        value.resize(bytes, 0);
        self.records.push(record);
        let signed = [format!("3:seqi{seq}e1:v{bytes}:").as_bytes(), &value].concat();
        let key = self.key(slot);
        Item { key: key.verifying_key().to_bytes(), seq, value: value.into(), signature: key.sign(&signed).to_bytes() }
    }

    pub(crate) fn record(&self, item: &Item) -> Rc<SeenRecord> {
        let number = item.value.first_chunk().map_or(0, |number| usize::from_le_bytes(*number));
        self.records[number].clone()
    }
}
