//! The task of a topic. It reads the gossip subscription, polls the drivers of the features, and hands their events to the subscribers.
//! It alone applies changes of neighbors and of the node's mode to the topic.

use std::collections::HashSet;

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::BoxStream,
};
use iroh::EndpointId;
use iroh_gossip::{api, proto::DeliveryScope};
use tokio::task::coop::consume_budget;

use super::{parts::Parts, timers, version::Inbound};
use crate::{
    base::{
        time::{Instant, sleep},
        token_bucket::TokenBucket,
    },
    delivery::SearchEvent,
    discovery::DiscoveryDriver,
    events::Event,
};

/// The most events that are taken from the gossip layer at once.
const BATCH: usize = 256;
/// The rate limit on pauses for slow readers.
const READER_WAITS_PER_SECOND: f64 = 50.0;
const READER_WAIT_BURST: f64 = 200.0;

pub(crate) struct Driver {
    parts: Parts,
    events: BoxStream<'static, api::Event>,
    discovery: DiscoveryDriver,
    inbound: Box<dyn Inbound>,
    has_backpressure: bool,
    resync: OptionFuture<BoxFuture<'static, Option<HashSet<EndpointId>>>>,
    /// The most events that are taken from the gossip layer at once: no more than a subscriber's queue holds.
    batch: usize,
    reader_waits: TokenBucket<Instant>,
}

impl Driver {
    pub(crate) fn new(parts: Parts, events: BoxStream<'static, api::Event>, inbound: Box<dyn Inbound>) -> Self {
        Self {
            discovery: DiscoveryDriver::new(parts.discovery.clone()),
            has_backpressure: parts.membership.sender().is_ok_and(|sender| sender.has_backpressure()),
            batch: BATCH.min(parts.discovery.context.config.event_capacity()),
            parts,
            events,
            inbound,
            resync: None.into(),
            reader_waits: TokenBucket::new(READER_WAITS_PER_SECOND, READER_WAIT_BURST, Instant::now()),
        }
    }

    /// Runs until the token is canceled or the gossip layer ends. The box keeps the task small: the compiler reserves space for several
    /// copies of what an async function takes.
    pub(crate) async fn run(mut self: Box<Self>) {
        let Parts { discovery, subscribers, token, .. } = self.parts.clone();
        let mut paused = discovery.context.mode.watch_paused();
        let duplicate_key = discovery.context.duplicate_key();
        let mut key_in_use = OptionFuture::from(duplicate_key.map(|duplicate_key| duplicate_key.met().boxed()));
        if discovery.context.mode.is_paused() {
            self.apply_mode(true)
        } else {
            self.discovery.follow_known_peers()
        }

        loop {
            // Messages in a long response are always ready. The gossip layer's task would starve, and its neighbor would drop this node.
            consume_budget().await;

            for event in self.inbound.take_search_events() {
                match event {
                    SearchEvent::Began => self.discovery.search_began(),
                    SearchEvent::Ended { distant_witness } => self.discovery.search_ended(distant_witness),
                }
            }
            if let Some(keepers) = self.inbound.take_known_keepers() {
                self.discovery.set_keepers(keepers);
            }
            self.discovery.execute(|state| subscribers.publish(&[Event::StateChanged(state)]));
            if let Some(findings) = self.discovery.take_findings() {
                self.inbound.set_findings(findings);
            }

            let is_ready = self.inbound.is_ready();
            tokio::select! {
                _ = token.cancelled() => return,
                event = self.events.next(), if is_ready => match event {
                    Some(event) => self.gossip_events(event).await,
                    None => return,
                },
                fetched = self.inbound.step() => self.deliver(Vec::new(), fetched).await,
                () = self.discovery.step() => {}
                Some(neighbors) = &mut self.resync => {
                    self.resync = None.into();
                    if let Some(neighbors) = neighbors {
                        self.set_neighbors(neighbors);
                    }
                }
                Some(()) = &mut key_in_use => {
                    key_in_use = duplicate_key.map(|duplicate_key| duplicate_key.met_again().boxed()).into();
                    subscribers.publish(&[Event::KeyInUse]);
                }
                Ok(()) = paused.changed() => self.apply_mode(discovery.context.mode.is_paused()),
            }
        }
    }

    /// The node was paused or resumed, or the network may have changed.
    fn apply_mode(&mut self, is_paused: bool) {
        let was_paused = self.parts.membership.is_paused();
        match (was_paused, is_paused) {
            (true, true) => {}
            (false, true) => self.discovery.pause(),
            (_, false) => self.discovery.resume(),
        }
        if was_paused != is_paused {
            self.parts.membership.set_paused(is_paused);
            self.inbound.set_paused(is_paused);
        }
    }

    /// Takes what the gossip layer has, hands it to the subscribers, and then passes it to the tracker.
    async fn gossip_events(&mut self, first: api::Event) {
        let mut batch = Vec::with_capacity(16);
        let mut messages = Vec::new();
        let waiting = std::iter::from_fn(|| self.events.next().now_or_never().flatten());
        let events: Vec<_> = std::iter::once(first).chain(waiting).take(self.batch.max(1)).collect();
        for event in events {
            self.take_event(event, &mut batch, &mut messages);
        }
        self.deliver(batch, messages).await;
    }

    /// Hands events to the subscribers, and what follows from them to the tracker. `messages`: the messages that came.
    async fn deliver(&mut self, mut batch: Vec<Event>, messages: Vec<Bytes>) {
        let feed = self.parts.subscribers.feed();
        loop {
            // The replica adds an entry to the log and its event to the outputs in one step. So if no event follows, all are delivered
            // that belong to the entries up to here.
            let log_end = feed.as_ref().map(|feed| feed.log_end());
            batch.extend(self.inbound.take_events(self.batch));
            if batch.is_empty() {
                if let Some(reader) = feed.zip(log_end).and_then(|(feed, log_end)| feed.settle(log_end)) {
                    reader.wake();
                }
                break;
            }
            self.deliver_batch(std::mem::take(&mut batch)).await;
        }
        if !messages.is_empty() {
            self.discovery.hash(messages);
        }
    }

    async fn deliver_batch(&mut self, batch: Vec<Event>) {
        let received = batch.iter().filter(|event| matches!(event, Event::Received(_))).count();
        self.parts.counters.received.add(received as u64);
        self.wait_for_readers(batch.len()).await;
        self.publish(&batch);
    }

    fn publish(&mut self, batch: &[Event]) {
        self.parts.subscribers.publish(batch);
        for event in batch {
            match event {
                Event::NeighborUp(peer) | Event::NeighborDown(peer) => {
                    let is_neighbor = matches!(event, Event::NeighborUp(_));
                    let kind = self.parts.membership.kind_of(peer);
                    self.inbound.neighbor_changed(peer, is_neighbor, kind);
                    self.discovery.neighbor_changed(peer, is_neighbor, kind);
                }
                Event::Lagged(_) => self.discovery.lagged(),
                _ => {}
            }
        }
    }

    /// Applies brief, rate-limited backpressure, so that scheduling delays do not cost a fast reader any events. A reader that stays slow
    /// loses its oldest ones.
    async fn wait_for_readers(&mut self, events: usize) {
        while self.has_backpressure
            && self.parts.subscribers.would_overrun(events)
            && self.reader_waits.try_take(1, Instant::now())
        {
            sleep(timers::READER_WAIT).await;
        }
    }

    /// Whether the peer is a neighbor after these events.
    fn is_neighbor(&self, peer: &EndpointId, batch: &[Event]) -> bool {
        let last = batch.iter().rev().find_map(|event| match event {
            Event::NeighborUp(other) if other == peer => Some(true),
            Event::NeighborDown(other) if other == peer => Some(false),
            _ => None,
        });
        last.unwrap_or_else(|| self.parts.membership.has_neighbor(peer))
    }

    /// Adds an event to a batch, and a message's bytes to `messages`.
    fn take_event(&mut self, event: api::Event, batch: &mut Vec<Event>, messages: &mut Vec<Bytes>) {
        match event {
            api::Event::NeighborUp(peer) if !self.is_neighbor(&peer, batch) => {
                // Its messages may follow in the same batch.
                self.neighbor_changing(&peer, true);
                batch.push(Event::NeighborUp(peer));
            }
            api::Event::NeighborDown(peer) if self.is_neighbor(&peer, batch) => {
                self.neighbor_changing(&peer, false);
                batch.push(Event::NeighborDown(peer));
            }
            api::Event::NeighborUp(_) | api::Event::NeighborDown(_) => {}
            api::Event::Received(message) => self.take_message(message, batch, messages),
            api::Event::Lagged => {
                batch.push(Event::Lagged(None));
                self.parts.counters.gossip_lagged.add(1);
                self.begin_resync();
            }
        }
    }

    /// Notes that a neighbor came or went, before any subscriber is notified.
    fn neighbor_changing(&self, peer: &EndpointId, is_neighbor: bool) {
        if is_neighbor {
            self.discovery.add_known_peer(*peer);
        } else {
            self.discovery.end_contact(peer, self.inbound.has_left(peer));
        }

        self.discovery.remember(*peer, is_neighbor, is_neighbor || !self.inbound.is_former_member(peer));
        self.inbound.neighbor_changing(peer, is_neighbor);
    }

    fn take_message(&mut self, message: api::Message, batch: &mut Vec<Event>, messages: &mut Vec<Bytes>) {
        // A message to neighbors only does not show which nodes are in the same swarm.
        let is_to_swarm = matches!(message.scope, DeliveryScope::Swarm(_));
        messages.extend(self.inbound.receive(message, batch).filter(|_| is_to_swarm));
    }

    /// The gossip layer has lost events, perhaps changes of neighbors, so it is asked for the present neighbors. If it
    /// does not answer in time, the known ones stay.
    fn begin_resync(&mut self) {
        self.resync = self.parts.membership.sender().ok().map(|sender| sender.resync()).into();
    }

    fn set_neighbors(&mut self, present: HashSet<EndpointId>) {
        let known = self.parts.membership.neighbors();
        let up: Vec<_> = present.difference(&known).copied().collect();
        let down: Vec<_> = known.difference(&present).copied().collect();
        for peer in &up {
            self.neighbor_changing(peer, true);
        }
        for peer in &down {
            self.neighbor_changing(peer, false);
        }

        let events = up.iter().copied().map(Event::NeighborUp).chain(down.iter().copied().map(Event::NeighborDown));
        self.publish(&events.collect::<Vec<_>>());
    }
}
