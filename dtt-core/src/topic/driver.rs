//! The task of a topic. It reads the gossip subscription, polls the drivers of the features, and hands their events to the subscribers.
//! It alone applies changes of neighbors and of the node's mode to the topic.

use std::{collections::HashSet, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::BoxStream,
};
use iroh::EndpointId;
use iroh_gossip::{api, proto::DeliveryScope};
use tokio::task::coop::consume_budget;

use super::{parts::Parts, version::Inbound};
use crate::{
    base::{
        time::{Instant, sleep},
        token_bucket::TokenBucket,
    },
    discovery::DiscoveryDriver,
    events::Event,
};

/// The most events that are taken from the gossip layer at once.
const BATCH: usize = 256;
/// The task waits for a reader that usually keeps up but does not at this moment: this long, this often per second, and
/// this often at once.
const PATIENCE: Duration = Duration::from_millis(1);
const PATIENCE_PER_SECOND: f64 = 50.0;
const PATIENCE_IN_HAND: f64 = 200.0;

pub(crate) struct Driver {
    parts: Parts,
    events: BoxStream<'static, api::Event>,
    discovery: DiscoveryDriver,
    inbound: Box<dyn Inbound>,
    has_backpressure: bool,
    resync: OptionFuture<BoxFuture<'static, Option<HashSet<EndpointId>>>>,
    /// The most events that are taken from the gossip layer at once: no more than a subscriber's queue holds.
    batch: usize,
    patience: TokenBucket<Instant>,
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
            patience: TokenBucket::new(PATIENCE_PER_SECOND, PATIENCE_IN_HAND, Instant::now()),
        }
    }

    /// Runs until the token is cancelled or the gossip layer ends. The box keeps the task small: the compiler makes room for
    /// several copies of what an async function takes.
    pub(crate) async fn run(mut self: Box<Self>) {
        let Parts { discovery, subscribers, token, .. } = self.parts.clone();
        let (mut paused, duplicate_key) = (discovery.context.mode.watch_paused(), discovery.context.duplicate_key());
        let mut key_in_use = OptionFuture::from(duplicate_key.map(|duplicate_key| duplicate_key.met().boxed()));
        if discovery.context.mode.is_paused() {
            self.apply_mode(true)
        } else {
            self.discovery.redial()
        }
        loop {
            // Messages in a long response are always ready. The gossip layer's task would starve, and its neighbor would drop this node.
            consume_budget().await;
            self.discovery.carry_out(|state| subscribers.publish(&[Event::StateChanged(state)]));
            let is_ready = self.inbound.is_ready();
            tokio::select! {
                _ = token.cancelled() => return,
                event = self.events.next(), if is_ready => match event {
                    Some(event) => self.gossip_events(event).await,
                    None => return,
                },
                fetched = self.inbound.step(is_ready) => self.tell(Vec::new(), fetched.into_iter().collect()).await,
                () = self.discovery.step() => {}
                Some(neighbors) = &mut self.resync => {
                    self.resync = None.into();
                    neighbors.into_iter().for_each(|neighbors| self.set_neighbors(neighbors));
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
        let (mut batch, mut heard) = (Vec::with_capacity(16), Vec::new());
        let waiting = std::iter::from_fn(|| self.events.next().now_or_never().flatten());
        let events: Vec<_> = std::iter::once(first).chain(waiting).take(self.batch.max(1)).collect();
        self.inbound.prepare(&events).await;
        events.into_iter().for_each(|event| self.take_event(event, &mut batch, &mut heard));
        self.tell(batch, heard).await;
    }

    /// Hands events to the subscribers, and what follows from them to the tracker. `heard`: the messages that came.
    async fn tell(&mut self, mut batch: Vec<Event>, heard: Vec<Bytes>) {
        loop {
            batch.extend(self.inbound.take_events(self.batch));
            if batch.is_empty() {
                break;
            }
            self.tell_batch(std::mem::take(&mut batch)).await;
        }
        if !heard.is_empty() {
            self.discovery.hash(heard);
        }
    }

    async fn tell_batch(&mut self, batch: Vec<Event>) {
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
                    self.inbound.neighbor_changed(peer, is_neighbor);
                    self.discovery.neighbor_changed(peer, is_neighbor);
                }
                Event::Lagged(_) => self.discovery.lagged(),
                _ => {}
            }
        }
    }

    /// Holds the topic up for a moment, and its neighbors with it. So a reader that usually keeps up misses nothing
    /// just because the system ran something else. This lasts only for a short while: a reader that is slow for longer
    /// misses its oldest events.
    async fn wait_for_readers(&mut self, events: usize) {
        while self.has_backpressure
            && self.parts.subscribers.would_overrun(events)
            && self.patience.try_take(1, Instant::now())
        {
            sleep(PATIENCE).await;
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

    /// Adds an event to a batch, and a message's bytes to what was heard.
    fn take_event(&mut self, event: api::Event, batch: &mut Vec<Event>, heard: &mut Vec<Bytes>) {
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
            api::Event::Received(message) => self.take_message(message, batch, heard),
            api::Event::Lagged => {
                batch.push(Event::Lagged(None));
                self.parts.counters.gossip_lagged.add(1);
                self.begin_resync();
            }
        }
    }

    /// Notes that a neighbor came or went, before any subscriber hears of it.
    fn neighbor_changing(&self, peer: &EndpointId, is_neighbor: bool) {
        self.discovery.remember(*peer, is_neighbor, is_neighbor || !self.inbound.is_former_member(peer));
        self.inbound.neighbor_changing(peer, is_neighbor);
    }

    fn take_message(&mut self, message: api::Message, batch: &mut Vec<Event>, heard: &mut Vec<Bytes>) {
        // A message to neighbors only does not show which nodes are in the same swarm.
        let is_to_swarm = matches!(message.scope, DeliveryScope::Swarm(_));
        heard.extend(self.inbound.receive(message, batch).filter(|_| is_to_swarm));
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
        up.iter().for_each(|peer| self.neighbor_changing(peer, true));
        down.iter().for_each(|peer| self.neighbor_changing(peer, false));
        let events = up.iter().copied().map(Event::NeighborUp).chain(down.iter().copied().map(Event::NeighborDown));
        self.publish(&events.collect::<Vec<_>>());
    }
}
