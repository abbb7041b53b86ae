//! What a topic's handles and its driver share: subscribers, neighbors, the state, the sender to the gossip layer.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    num::NonZeroUsize,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::Waker,
};

use bytes::Bytes;
use iroh::EndpointId;
use lru::LruCache;
use tokio::sync::{Notify, watch};

use super::queue::{Event, Queue};
use crate::{
    base::{
        error::{Error, Result},
        ids::PeerId,
        sync::Unpoisoned,
    },
    delivery::Outbox,
    discovery::{MessageHash, Search, TopicState},
    gossip::TopicSender,
    stats::{FoundBy, TopicCounters, TopicStats},
    transport::SameKey,
    wire::MAX_MESSAGE_HASHES,
};

/// Broadcasts of this node that wait until the driver hashes them.
const MAX_SENT: usize = 256;

/// Peers of which is remembered how they were found.
const MAX_FOUND: usize = 256;

/// How often a topic may end the connection to a peer that does not answer its joins, although other topics use it.
const RENEWALS: u32 = 2;
/// Peers of which is remembered how often that was done.
const MAX_RENEWED: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

static NEXT_INSTANCE: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
pub(crate) struct Hub {
    inner: Mutex<Inner>,
    status: watch::Sender<Status>,
    pub(crate) counters: TopicCounters,
    pub(crate) search: Search,
    network: Notify,
    paused: AtomicBool,
    /// Follows `paused`, once the driver has taken notice.
    driver_paused: AtomicBool,
    capacity: usize,
    instance: u64,
    same_key: Option<SameKey>,
    /// Topics of version 1 have none.
    outbox: Option<Arc<Outbox>>,
}

#[derive(Debug)]
struct Inner {
    sender: Option<TopicSender>,
    subscribers: Vec<Arc<Queue>>,
    neighbors: HashSet<EndpointId>,
    /// Peers whose joins are looked after and that have not become neighbors since. Each join has a number of its own.
    asked: HashMap<EndpointId, u64>,
    asks: u64,
    /// How often the connection to a peer was ended for the sake of this topic. A neighbor that has said goodbye has all of
    /// [`RENEWALS`]: it does not count this node as its neighbor. If it does not answer, it has left the topic.
    renewed: LruCache<EndpointId, u32>,
    /// How the peers were found that are joined while there is no neighbor.
    found_by: HashMap<EndpointId, FoundBy>,
    sent: VecDeque<Bytes>,
    /// Whether more was sent than is kept.
    sent_more: bool,
    last_received: VecDeque<MessageHash>,
    /// Whether the history that the program asked for is over.
    has_history: bool,
    /// Events that were missed by subscribers that are gone.
    lagged: u64,
}

/// Where a topic stands, as waiters see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Open(TopicState),
    /// The topic is closed for new calls, and its queues are about to close. A caller that waits for the end still
    /// waits.
    Closing,
    Closed,
}

impl Hub {
    pub(crate) fn new(
        sender: TopicSender,
        capacity: usize,
        paused: bool,
        same_key: Option<SameKey>,
        outbox: Option<Arc<Outbox>>,
    ) -> Arc<Self> {
        let inner = Inner {
            sender: Some(sender),
            subscribers: Vec::new(),
            neighbors: HashSet::new(),
            asked: HashMap::new(),
            asks: 0,
            renewed: LruCache::sparse(MAX_RENEWED),
            found_by: HashMap::new(),
            sent: VecDeque::new(),
            sent_more: false,
            last_received: VecDeque::with_capacity(MAX_MESSAGE_HASHES),
            has_history: false,
            lagged: 0,
        };
        Arc::new(Self {
            inner: Mutex::new(inner),
            status: watch::Sender::new(Status::Open(TopicState::LookingUp)),
            counters: TopicCounters::new(),
            search: Search::default(),
            network: Notify::new(),
            paused: AtomicBool::new(paused),
            driver_paused: AtomicBool::new(false),
            capacity,
            instance: NEXT_INSTANCE.fetch_add(1, Ordering::Relaxed),
            same_key,
            outbox,
        })
    }

    /// No other topic of the process has this number, not even a later one.
    pub(crate) fn instance(&self) -> u64 {
        self.instance
    }

    /// A new queue. It begins with the present state and neighbors, and the end of the history if that is over, so that no
    /// subscriber starts without them.
    pub(crate) fn subscribe(&self) -> Arc<Queue> {
        self.fill(Queue::new(self.capacity))
    }

    /// A new queue of some events.
    pub(crate) fn subscribe_to(&self, filter: fn(&Event) -> bool) -> Arc<Queue> {
        self.fill(Queue::filtered(self.capacity, filter))
    }

    /// A new queue for somebody who may never read it.
    pub(crate) fn subscribe_unclaimed(&self) -> Arc<Queue> {
        self.fill(Queue::unclaimed(self.capacity))
    }

    fn fill(&self, queue: Arc<Queue>) -> Arc<Queue> {
        let mut inner = self.lock();
        inner.forget_unheld();
        match *self.status.borrow() {
            Status::Closing | Status::Closed => queue.close(),
            Status::Open(state) => {
                let mut events = vec![Event::StateChanged(state)];
                events.extend(inner.neighbors.iter().map(|peer| Event::NeighborUp(*peer)));
                events.extend(inner.has_history.then_some(Event::HistoryEnd));
                events.extend(self.is_key_in_use().then_some(Event::KeyInUse));
                queue.push(&events);
                inner.subscribers.push(queue.clone());
            }
        }
        queue
    }

    /// Hands events to every subscriber. Queues that nobody holds anymore are dropped.
    pub(crate) fn publish(&self, events: &[Event]) {
        let mut inner = self.lock();
        inner.forget_unheld();
        for event in events {
            if let Event::NeighborUp(peer) = event {
                inner.asked.remove(peer);
                inner.renewed.pop(peer);
            }
            match event {
                Event::NeighborUp(peer) => drop(inner.neighbors.insert(*peer)),
                Event::NeighborDown(peer) => drop(inner.neighbors.remove(peer)),
                Event::StateChanged(state) => drop(self.status.send_replace(Status::Open(*state))),
                Event::HistoryEnd => inner.has_history = true,
                _ => {}
            }
        }
        let wakers: Vec<_> = inner.subscribers.iter().filter_map(|queue| queue.push(events)).collect();
        drop(inner);
        wakers.into_iter().for_each(Waker::wake);
        for event in events {
            let (peer, is_up) = match event {
                Event::NeighborUp(peer) => (peer, true),
                Event::NeighborDown(peer) => (peer, false),
                _ => continue,
            };
            self.outbox.iter().for_each(|outbox| outbox.presence.neighbor(peer, is_up));
        }
    }

    /// Whether this many events would make a reader miss something although it has kept up so far.
    pub(crate) fn would_overrun(&self, events: usize) -> bool {
        self.lock().subscribers.iter().any(|queue| queue.would_overrun(events))
    }

    /// Ends every subscription and lets go of the gossip topic.
    pub(crate) fn close(&self) {
        let queues = {
            let mut inner = self.lock();
            inner.sender = None;
            inner.neighbors.clear();
            // Set before the queues end: a reader whose queue ends finds the topic closed.
            self.status.send_replace(Status::Closing);
            std::mem::take(&mut inner.subscribers)
        };
        queues.iter().for_each(|queue| queue.close());
        // Set after the queues have ended: a caller that waits for the end finds every queue closed.
        self.status.send_replace(Status::Closed);
    }

    /// Whether another process uses the node's key, as far as is known.
    pub(crate) fn is_key_in_use(&self) -> bool {
        self.same_key.as_ref().is_some_and(SameKey::is_in_use)
    }

    pub(crate) fn sender(&self) -> Result<TopicSender> {
        self.lock().sender.clone().ok_or(Error::Closed("the topic"))
    }

    pub(crate) fn neighbors(&self) -> HashSet<EndpointId> {
        self.lock().neighbors.clone()
    }

    pub(crate) fn neighbor_ids(&self) -> Vec<PeerId> {
        self.lock().neighbors.iter().map(|peer| *peer.as_bytes()).collect()
    }

    pub(crate) fn has_neighbors(&self) -> bool {
        !self.lock().neighbors.is_empty()
    }

    pub(crate) fn has_neighbor(&self, peer: &EndpointId) -> bool {
        self.lock().neighbors.contains(peer)
    }

    /// Notes that a peer is joined, and returns the number of the join. `None` if the peer is a neighbor or was noted
    /// already.
    pub(crate) fn ask(&self, peer: EndpointId) -> Option<u64> {
        let mut inner = self.lock();
        if inner.neighbors.contains(&peer) || inner.asked.contains_key(&peer) {
            return None;
        }
        inner.asks += 1;
        let number = inner.asks;
        inner.asked.insert(peer, number);
        Some(number)
    }

    /// Whether the join with this number has not been answered yet.
    pub(crate) fn is_asked(&self, peer: &EndpointId, number: u64) -> bool {
        self.lock().asked.get(peer) == Some(&number)
    }

    pub(crate) fn forget_ask(&self, peer: &EndpointId, number: u64) {
        let asked = &mut self.lock().asked;
        if asked.get(peer) == Some(&number) {
            asked.remove(peer);
        }
    }

    /// Notes that a neighbor went although it is still connected, so it has said goodbye.
    pub(crate) fn has_left(&self, peer: EndpointId) {
        self.lock().renewed.put(peer, RENEWALS);
    }

    /// Whether the connection to a peer that does not answer may end, since the peer may count this node as its neighbor. A peer
    /// on a private topic runs the same gossip layer as this node, which forgets no goodbye. If it does not answer, it is not there.
    pub(crate) fn may_renew(&self, peer: &EndpointId) -> bool {
        self.outbox.is_none() && self.lock().renewed.peek(peer).is_none_or(|renewed| *renewed < RENEWALS)
    }

    /// Notes that the connection to a peer was ended for the sake of this topic.
    pub(crate) fn renewed(&self, peer: EndpointId) {
        *self.lock().renewed.get_or_insert_mut(peer, || 0) += 1;
    }

    /// Notes how a peer was found, if the topic has no neighbor yet.
    pub(crate) fn note_found(&self, peer: EndpointId, by: FoundBy) {
        let mut inner = self.lock();
        if inner.neighbors.is_empty() && inner.found_by.len() < MAX_FOUND {
            inner.found_by.entry(peer).or_insert(by);
        }
    }

    /// How the present neighbor was found.
    pub(crate) fn take_found(&self) -> FoundBy {
        let mut inner = self.lock();
        let found = std::mem::take(&mut inner.found_by);
        inner.neighbors.iter().find_map(|peer| found.get(peer).copied()).unwrap_or(FoundBy::Came)
    }

    pub(crate) fn status(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// Notes a broadcast of this node. Broadcasts tell a busy swarm apart from a split one.
    pub(crate) fn note_sent(&self, content: Bytes) {
        self.counters.sent.add(1);
        let mut inner = self.lock();
        if inner.sent.len() == MAX_SENT {
            inner.sent.pop_front();
            inner.sent_more = true;
        }
        inner.sent.push_back(content);
    }

    /// The broadcasts of this node since the last call, and whether there were more.
    pub(crate) fn take_sent(&self) -> (VecDeque<Bytes>, bool) {
        let mut inner = self.lock();
        (std::mem::take(&mut inner.sent), std::mem::take(&mut inner.sent_more))
    }

    pub(crate) fn set_last_received<'a>(&self, hashes: impl Iterator<Item = &'a MessageHash>) {
        let mut inner = self.lock();
        inner.last_received.clear();
        inner.last_received.extend(hashes);
    }

    pub(crate) fn last_received(&self) -> VecDeque<MessageHash> {
        self.lock().last_received.clone()
    }

    /// Wakes the driver, since the network may have changed.
    pub(crate) fn network_changed(&self) {
        self.network.notify_one();
    }

    /// Pauses or resumes the driver.
    pub(crate) fn set_paused(&self, paused: bool) {
        self.paused.store(paused, Ordering::SeqCst);
        self.network.notify_one();
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused.load(Ordering::SeqCst)
    }

    pub(crate) fn set_driver_paused(&self, paused: bool) {
        self.driver_paused.store(paused, Ordering::SeqCst);
    }

    pub(crate) fn has_driver_paused(&self) -> bool {
        self.driver_paused.load(Ordering::SeqCst)
    }

    /// Waits until the network may have changed, or [`Hub::is_paused`] has.
    pub(crate) async fn network_change(&self) {
        self.network.notified().await;
    }

    pub(crate) fn stats(&self) -> TopicStats {
        let mut inner = self.lock();
        inner.forget_unheld();
        let read: Vec<_> = inner.subscribers.iter().filter(|queue| !queue.is_unclaimed()).collect();
        let (mut talk, payloads) = self.outbox.as_ref().map(|it| (it.talk(), &it.payloads)).unzip();
        let counts = talk.as_mut().map(|talk| talk.counts()).unwrap_or_default();
        let contradictions = talk.map_or(0, |talk| talk.contradictions());
        let (come, all) = payloads.map(|payloads| payloads.progress()).unwrap_or_default();
        let log =
            self.outbox.as_ref().and_then(|outbox| outbox.log.as_ref()).map(|log| log.health()).unwrap_or_default();
        TopicStats {
            stored_bytes: log.bytes,
            stored_oldest: log.oldest,
            stored_damaged: log.damaged,
            store_failing: log.is_failing.into(),
            missed: counts.missed,
            contradictions,
            held_back: counts.held_back,
            log_bytes: counts.log_bytes,
            payloads_fetched: payloads.map_or(0, |payloads| payloads.fetched.get()),
            payloads_served: payloads.map_or(0, |payloads| payloads.served.get()),
            payload_bytes_come: come,
            payload_bytes_expected: all,
            neighbors: inner.neighbors.len() as u64,
            subscribers: read.len() as u64,
            queue_depth: read.iter().map(|queue| queue.depth()).max().unwrap_or(0) as u64,
            lagged: inner.lagged + read.iter().map(|queue| queue.missed_ever()).sum::<u64>(),
            ..self.counters.snapshot()
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }
}

impl Inner {
    /// Drops queues that nobody holds anymore.
    fn forget_unheld(&mut self) {
        let lagged = &mut self.lagged;
        self.subscribers.retain(|queue| {
            let held = Arc::strong_count(queue) > 1;
            if !held && !queue.is_unclaimed() {
                *lagged += queue.missed_ever();
            }
            held
        });
    }
}
