//! The DHT with limits: what a node's client sends, and what it finds.

use std::{net::SocketAddr, rc::Rc, time::Duration};

use dtt_core::{
    lab::kad::{Effort, Item, Output, Urgency},
    tracker::{Input, SeenRecord},
    wire::v2,
};
use rand::RngExt;

use super::{Event, RECORD_BYTES, World};
use crate::{
    limited::{Client, Job, Store},
    network::NodeId,
    queue::{SECOND, Time},
};

/// How often a record is tried again that no node took, and after which pause and up to how much more: the engine's defaults.
const RETRIES: usize = 3;
const RETRY_PAUSE: Time = 5 * SECOND;
const RETRY_JITTER: Time = 10 * SECOND;

impl World<'_> {
    fn client(&mut self, id: NodeId) -> Option<&mut Client> {
        self.nodes[id as usize].as_mut()?.client.as_deref_mut()
    }

    fn mono(&self) -> Duration {
        Duration::from_nanos(self.queue.now())
    }

    /// As in the engine: hardly anybody stores in another slot than the present one.
    fn effort(&self, id: NodeId, number: u64) -> Effort {
        let Some(node) = &self.nodes[id as usize] else { return Effort::Full };
        let is_present = self.rules.slot(self.now_of(node.traits)) == number;
        if is_present || !node.neighbors.is_empty() { Effort::Full } else { Effort::Little }
    }

    /// Looks a slot up, if the DHT has limits.
    pub(super) fn read_limited(&mut self, id: NodeId, number: u64) -> bool {
        let (now, slot) = (self.mono(), self.network.slot(id, number));
        let Some(place) = self.limited.as_mut().map(|dht| dht.place(slot)) else { return false };
        let effort = self.effort(id, number);
        let Some(client) = self.client(id) else { return false };
        let urgency = if client.kad.nodes().is_empty() { Urgency::First } else { Urgency::Rest };
        let job = client.kad.read(place, urgency, effort, now);
        client.jobs.insert(job, Job::Lookup(number));
        self.follow_client(id);
        true
    }

    /// Stores a record, if the DHT has limits. It replaces one that is on its way.
    pub(super) fn store_limited(&mut self, id: NodeId, store: Store) -> bool {
        let (now, slot) = (self.mono(), self.network.slot(id, store.slot));
        let newest_wins = self.rules.newest_wins();
        let unix = self.nodes[id as usize].as_ref().map_or(Duration::ZERO, |node| self.now_of(node.traits).unix);
        let highest = self.client(id).and_then(|client| client.highest.get(&store.slot).copied());
        let seq = if newest_wins { v2::Slot::next_seq(unix.as_millis() as u64, highest) } else { Some(1) };
        let Some(dht) = &mut self.limited else { return false };
        let item = dht.item(slot, store.record.clone(), seq.unwrap_or(i64::MAX), RECORD_BYTES);
        let urgency = if store.record.peers.is_empty() { Urgency::Lonely } else { Urgency::Rest };
        let Some(client) = self.client(id) else { return false };
        let old = client.jobs.extract_if(.., |_, job| matches!(job, Job::Store(_))).map(|(old, _)| old);
        for old in old.collect::<Vec<_>>() {
            client.kad.cancel(old, now);
        }
        let job = client.kad.store(item, Vec::new(), None, urgency, now);
        client.jobs.insert(job, Job::Store(store));
        self.follow_client(id);
        true
    }

    pub(super) fn packet(&mut self, id: NodeId, from: SocketAddr, packet: &[u8]) {
        let now = self.mono();
        if let Some(client) = self.client(id) {
            client.kad.receive(from, packet, now);
            self.follow_client(id);
        }
    }

    pub(super) fn wake_client(&mut self, id: NodeId, at: Time) {
        let now = self.mono();
        if let Some(client) = self.client(id)
            && client.wakes.take_if(|wakes| *wakes == at).is_some()
        {
            client.kad.pass(now);
            self.follow_client(id);
        }
    }

    /// Does what the client wants, and makes sure that it is woken in time.
    fn follow_client(&mut self, id: NodeId) {
        let now = self.mono();
        while let Some(output) = self.client(id).and_then(|client| client.kad.next_output()) {
            match output {
                Output::Send(to, packet) => self.send_to_dht(id, to, &packet, now),
                Output::Begun(_) | Output::Waits(..) => {}
                Output::Found(job, item) => self.found(id, job, &item),
                Output::Searched(job, answers) => {
                    if let Some(Job::Lookup(slot)) = self.client(id).and_then(|client| client.jobs.remove(&job)) {
                        self.input(id, Input::LookupDone { slot, answered: answers > 0 });
                    }
                }
                Output::Stored(job, _) => self.stored(id, job, true),
                Output::NotStored(job, _) => self.stored(id, job, false),
            }
        }
        let (life, earliest) = (self.life(id), self.queue.now());
        let Some(client) = self.client(id) else { return };
        let deadline = client.kad.deadline(now).map(|at| (at.as_nanos() as Time).max(earliest));
        if let Some(at) = deadline.filter(|at| client.wakes.is_none_or(|wakes| *at < wakes)) {
            client.wakes = Some(at);
            self.queue.at(at, Event::Client(id, life, at));
        }
    }

    fn send_to_dht(&mut self, id: NodeId, to: SocketAddr, packet: &[u8], now: Duration) {
        let life = self.life(id);
        let Some(ip) = self.client(id).map(|client| client.ip) else { return };
        self.measure.packets += 1;
        let Some(dht) = &mut self.limited else { return };
        if let Some((time, packet)) = dht.nodes.ask(to, packet, ip, now) {
            let packet = packet.into_boxed_slice();
            self.queue.after(time.as_nanos() as Time, Event::Packet { node: id, life, from: to, packet });
        }
    }

    fn found(&mut self, id: NodeId, job: u64, item: &Item) {
        let Some(client) = self.client(id) else { return };
        let Some(Job::Lookup(slot) | Job::Store(Store { slot, .. })) = client.jobs.get(&job) else { return };
        let highest = client.highest.entry(*slot).or_insert(item.seq);
        *highest = item.seq.max(*highest);
        let record: Option<Rc<SeenRecord>> = self.limited.as_ref().map(|dht| dht.record(item));
        if let Some(record) = record.filter(|record| self.accepts(id, record)) {
            self.input(id, Input::Record((*record).clone()));
        }
    }

    fn stored(&mut self, id: NodeId, job: u64, stored: bool) {
        let life = self.life(id);
        let Some(Job::Store(store)) = self.client(id).and_then(|client| client.jobs.remove(&job)) else { return };
        if stored || store.tries == RETRIES {
            return self.input(id, Input::StoreDone { slot: store.slot, stored });
        }
        let pause = RETRY_PAUSE + self.rng.random_range(0..RETRY_JITTER);
        let number = self.nodes[id as usize].as_ref().map_or(0, |node| node.store);
        let store = Store { tries: store.tries + 1, ..store };
        self.queue.after(pause, Event::StoreAgain { node: id, life, number, store });
    }
}
