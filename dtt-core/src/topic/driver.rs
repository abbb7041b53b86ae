//! The one task of a topic. It owns the tracker, the gossip stream and everything under way. It ends when its token is
//! cancelled, or when the gossip layer ends.

use std::{collections::HashSet, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::{BoxStream, FuturesUnordered, SelectAll},
};
use iroh::EndpointId;
use iroh_gossip::{api, proto::DeliveryScope};
use tokio::task::coop::consume_budget;
use tokio_util::sync::CancellationToken;

use crate::{
    base::{
        clock::Clock,
        ids::PeerId,
        random,
        time::{Instant, Timer, sleep, sleep_until},
        token_bucket::TokenBucket,
    },
    delivery::{Inbox, Way},
    dht::Found,
    discovery::{Context, Input, Slots, Tracker, meet_again, meet_nearby, own_address},
    events::{Event, Hub},
    peers::{Attempts, Need},
    transport::Poller,
    wire::{MAX_MESSAGE_HASHES, message_hash, v2::Envelope},
};

/// The most events that are taken from the gossip layer at once.
const BATCH: usize = 256;
/// How often the task looks at the clock while the tracker has no deadline: the machine may have slept.
const IDLE: Duration = Duration::from_secs(60);
/// Messages that may be hashed per second, and at once. The window of the overlap merge holds what comes in a minute at
/// this rate. Messages of faster topics cannot be compared, and hashing them would cost a fifth of a core.
const HASHES_PER_SECOND: f64 = 500.0;
const HASHES_IN_HAND: f64 = 2000.0;
/// The task waits for a reader that usually keeps up but does not at this moment: this long, this often per second, and
/// this often at once.
const PATIENCE: Duration = Duration::from_millis(1);
const PATIENCE_PER_SECOND: f64 = 50.0;
const PATIENCE_IN_HAND: f64 = 200.0;
/// How often a topic that has lost its last neighbor joins cached peers without backoff: per second, and in a row.
const REJOINS_PER_SECOND: f64 = 1.0;
const REJOIN_BURST: f64 = 2.0;

pub(crate) struct Driver {
    pub(crate) context: Arc<Context>,
    events: BoxStream<'static, api::Event>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) me: PeerId,
    clock: Clock,
    pub(crate) tracker: Tracker,
    pub(crate) slots: Slots,
    /// Topics of version 1 have none: their messages say nothing of their authors.
    inbox: Option<Inbox>,
    pub(crate) lookups: SelectAll<BoxStream<'static, (u64, Found)>>,
    pub(crate) store: OptionFuture<BoxFuture<'static, (u64, bool)>>,
    /// Work in the background. It may find that a peer cannot be reached.
    pub(crate) joins: FuturesUnordered<BoxFuture<'static, Option<PeerId>>>,
    resync: OptionFuture<BoxFuture<'static, Option<HashSet<EndpointId>>>>,
    /// Dials of remembered peers.
    reunion: OptionFuture<BoxFuture<'static, ()>>,
    /// Dials of members on the local network.
    nearby: OptionFuture<BoxFuture<'static, ()>>,
    own_address: BoxStream<'static, ()>,
    /// Held while newcomers can reach neither this node nor a neighbor.
    pub(crate) poller: Option<Poller>,
    /// Resolves when another process with the node's key is known.
    key_in_use: OptionFuture<BoxFuture<'static, ()>>,
    /// The most events that are taken from the gossip layer at once: no more than a subscriber's queue holds.
    batch: usize,
    pub(crate) budget: TokenBucket<Instant>,
    patience: TokenBucket<Instant>,
    rejoins: TokenBucket<Instant>,
}

impl Driver {
    pub(crate) fn new(
        context: Arc<Context>,
        inbox: Option<Inbox>,
        events: BoxStream<'static, api::Event>,
        hub: Arc<Hub>,
    ) -> Self {
        let clock = Clock::start();
        let config = &context.config;
        debug_assert_eq!(config.protocol(), context.keys.protocol());
        let me = context.me();
        let wait = config.bootstrap_config().address_wait();
        let nearby = meet_nearby(context.clone(), hub.clone()).boxed();
        Self {
            tracker: Tracker::new(me, config, random::any(), clock.now()),
            slots: Slots::new(context.keys.clone(), Instant::now()),
            inbox,
            own_address: own_address(context.addresses.as_ref(), config.address_hints(), wait),
            poller: None,
            batch: BATCH.min(config.event_capacity()),
            key_in_use: context.same_key().map(|same_key| same_key.met().boxed()).into(),
            context,
            events,
            hub,
            me,
            clock,
            lookups: SelectAll::new(),
            store: None.into(),
            joins: FuturesUnordered::new(),
            resync: None.into(),
            reunion: None.into(),
            nearby: Some(nearby).into(),
            budget: TokenBucket::new(HASHES_PER_SECOND, HASHES_IN_HAND, Instant::now()),
            patience: TokenBucket::new(PATIENCE_PER_SECOND, PATIENCE_IN_HAND, Instant::now()),
            rejoins: TokenBucket::new(REJOINS_PER_SECOND, REJOIN_BURST, Instant::now()),
        }
    }

    /// Runs until the token is cancelled or the gossip layer ends. The box keeps the task small: the compiler makes room for
    /// several copies of what an async function takes.
    pub(crate) async fn run(mut self: Box<Self>, token: CancellationToken) {
        let hub = self.hub.clone();
        if hub.is_paused() {
            self.pause();
        } else {
            self.meet_again();
        }
        let mut timer = Timer::after(Duration::ZERO);
        loop {
            // Messages in a long answer are always ready. The gossip layer's task would starve, and its neighbor would drop this node.
            consume_budget().await;
            self.carry_out();
            let wanted = self.tracker.next_deadline().map(|at| self.clock.instant(at));
            let deadline = wanted.unwrap_or_else(|| Instant::now() + IDLE);
            // A timer that fires a little early is cheaper than one that is set again for every message.
            if timer.is_elapsed() || wanted.is_some_and(|wanted| wanted != timer.deadline()) {
                timer.reset(deadline);
            }
            let takes_messages = self.inbox.as_ref().is_none_or(Inbox::takes_messages);
            tokio::select! {
                _ = token.cancelled() => return,
                event = self.events.next(), if takes_messages => match event {
                    Some(event) => self.gossip_events(event).await,
                    None => return,
                },
                answered = next_of(&mut self.inbox, takes_messages) => self.tell(Vec::new(), answered.into_iter().collect()).await,
                Some((slot, found)) = self.lookups.next() => self.found(slot, found),
                Some((slot, stored)) = &mut self.store => {
                    self.store = None.into();
                    if stored {
                        self.slots.stored(slot);
                    }
                    self.input(Input::StoreDone { slot, stored });
                }
                Some(neighbors) = &mut self.resync => {
                    self.resync = None.into();
                    if let Some(neighbors) = neighbors {
                        self.set_neighbors(neighbors);
                    }
                }
                Some(failed) = self.joins.next() => {
                    if let Some(peer) = failed {
                        self.input(Input::Unreachable(peer));
                    }
                }
                Some(()) = &mut self.reunion => self.reunion = None.into(),
                Some(()) = &mut self.nearby => self.nearby = None.into(),
                Some(()) = self.own_address.next() => self.input(Input::AddressChanged),
                Some(()) = &mut self.key_in_use => {
                    self.key_in_use = self.context.same_key().map(|same_key| same_key.met_again().boxed()).into();
                    self.hub.publish(&[Event::KeyInUse]);
                }
                () = hub.network_change() => self.network_changed(),
                () = &mut timer, if !self.tracker.is_paused() => {
                    let now = self.clock.now();
                    self.tracker.handle_timeout(now);
                }
            }
        }
    }

    pub(crate) fn input(&mut self, input: Input) {
        self.tracker.handle(self.clock.now(), input);
    }

    fn network_changed(&mut self) {
        match (self.tracker.is_paused(), self.hub.is_paused()) {
            (false, true) => self.pause(),
            (true, false) => {
                self.hub.set_driver_paused(false);
                self.inbox.iter_mut().for_each(Inbox::resume);
                self.input(Input::Resumed);
                self.meet_again();
            }
            (true, true) => {}
            (false, false) => {
                self.input(Input::NetworkChanged);
                self.meet_again();
            }
        }
    }

    /// Dials remembered peers, if there is no neighbor.
    fn meet_again(&mut self) {
        if self.hub.is_paused() {
            return;
        }
        self.reunion = Some(meet_again(self.context.clone(), self.hub.clone()).boxed()).into();
    }

    /// The topic has lost its last neighbor. A join evicts another node, which may be isolated by that and join in turn, so without
    /// backoff a crowd would do this once per round trip.
    pub(crate) fn rejoin(&mut self) {
        if self.hub.is_paused() || self.rejoins.try_take(1, Instant::now()) {
            return self.meet_again();
        }
        let dials = meet_again(self.context.clone(), self.hub.clone());
        self.reunion = Some(sleep_until(Attempts::after(None).next(Need::Cached)).then(|()| dials).boxed()).into();
    }

    /// Gives up everything that would send packets of its own accord.
    fn pause(&mut self) {
        self.lookups.clear();
        self.store = None.into();
        self.joins.clear();
        self.reunion = None.into();
        self.inbox.iter_mut().for_each(Inbox::pause);
        self.input(Input::Paused);
        self.hub.set_driver_paused(true);
    }

    /// Takes what the gossip layer has, hands it to the subscribers, and then passes it to the tracker.
    async fn gossip_events(&mut self, first: api::Event) {
        let (mut batch, mut heard) = (Vec::with_capacity(16), Vec::new());
        let waiting = std::iter::from_fn(|| self.events.next().now_or_never().flatten());
        let events: Vec<_> = std::iter::once(first).chain(waiting).take(self.batch.max(1)).collect();
        OptionFuture::from(self.inbox.as_ref().map(|inbox| inbox.verify_ahead(&events))).await;
        events.into_iter().for_each(|event| self.take_event(event, &mut batch, &mut heard));
        self.tell(batch, heard).await;
    }

    /// Hands events to the subscribers, and what follows from them to the tracker. `heard`: the messages that came.
    async fn tell(&mut self, mut batch: Vec<Event>, heard: Vec<Bytes>) {
        loop {
            let events = self.inbox.as_mut().map(|inbox| inbox.take_events(self.batch));
            batch.extend(events.into_iter().flatten());
            if batch.is_empty() {
                break;
            }
            self.tell_batch(std::mem::take(&mut batch)).await;
        }
        if !heard.is_empty() {
            self.hash(heard);
        }
    }

    async fn tell_batch(&mut self, batch: Vec<Event>) {
        let received = batch.iter().filter(|event| matches!(event, Event::Received(_))).count();
        self.hub.counters.received.add(received as u64);
        self.wait_for_readers(batch.len()).await;
        self.hub.publish(&batch);
        for event in &batch {
            match event {
                Event::NeighborUp(peer) => self.input(Input::NeighborUp(*peer.as_bytes())),
                Event::NeighborDown(peer) => self.input(Input::NeighborDown(*peer.as_bytes())),
                Event::Lagged(_) => self.input(Input::Missed),
                _ => {}
            }
        }
    }

    /// Holds the topic up for a moment, and its neighbors with it. So a reader that usually keeps up misses nothing
    /// just because the system ran something else. This lasts only for a short while: a reader that is slow for longer
    /// misses its oldest events.
    async fn wait_for_readers(&mut self, events: usize) {
        while self.context.gossip.is_own()
            && self.hub.would_overrun(events)
            && self.patience.try_take(1, Instant::now())
        {
            sleep(PATIENCE).await;
        }
    }

    /// Remembers where a neighbor was reached: when it comes, and again when it goes, since paths change.
    fn met(&self, peer: EndpointId, is_neighbor: bool) {
        let Context { addresses, connector, known_peers, .. } = &*self.context;
        let (Some(addresses), topic) = (addresses.clone(), self.context.topic_id().hash()) else { return };
        if !is_neighbor && self.inbox.as_ref().is_some_and(|inbox| inbox.is_former_member(&peer)) {
            return known_peers.forget(&peer);
        }
        if let Some(connector) = connector.as_ref().filter(|_| is_neighbor) {
            // The endpoint tells more, but only later. By then, the program may have closed the node.
            known_peers.met(connector.reached(addresses.address_of(peer, &topic)), is_neighbor);
        }
        let known = known_peers.clone();
        self.in_background(async move { known.met(addresses.met(peer, &topic).await, is_neighbor) });
    }

    pub(crate) fn in_background(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.joins.push(work.map(|()| None).boxed());
    }

    /// Hashes what was received, for the records and the overlap merge. If more came than the merge could remember,
    /// hashing all of it is not worth the time: then only the last messages count, which the next record names.
    fn hash(&mut self, mut contents: Vec<Bytes>) {
        if !self.budget.try_take(contents.len(), Instant::now()) {
            self.input(Input::Missed);
            contents.drain(..contents.len().saturating_sub(MAX_MESSAGE_HASHES));
        }
        for content in contents {
            self.input(Input::Received(message_hash(&content)));
        }
        self.hub.set_last_received(self.tracker.last_message_hashes());
    }

    /// Whether the peer is a neighbor after these events.
    fn is_neighbor(&self, peer: &EndpointId, batch: &[Event]) -> bool {
        let last = batch.iter().rev().find_map(|event| match event {
            Event::NeighborUp(other) if other == peer => Some(true),
            Event::NeighborDown(other) if other == peer => Some(false),
            _ => None,
        });
        last.unwrap_or_else(|| self.hub.has_neighbor(peer))
    }

    /// Adds an event to a batch, and a message's bytes to what was heard.
    fn take_event(&mut self, event: api::Event, batch: &mut Vec<Event>, heard: &mut Vec<Bytes>) {
        match event {
            api::Event::NeighborUp(peer) if !self.is_neighbor(&peer, batch) => {
                // Its messages may follow in the same batch.
                self.neighbor_changed(&peer, true);
                batch.push(Event::NeighborUp(peer));
            }
            api::Event::NeighborDown(peer) if self.is_neighbor(&peer, batch) => {
                self.neighbor_changed(&peer, false);
                batch.push(Event::NeighborDown(peer));
            }
            api::Event::NeighborUp(_) | api::Event::NeighborDown(_) => {}
            api::Event::Received(message) => self.take_message(message, batch, heard),
            api::Event::Lagged => {
                batch.push(Event::Lagged(None));
                self.hub.counters.gossip_lagged.add(1);
                self.begin_resync();
            }
        }
    }

    /// Notes that a neighbor came or went, before any subscriber hears of it.
    fn neighbor_changed(&self, peer: &EndpointId, is_neighbor: bool) {
        self.met(*peer, is_neighbor);
        if let Some(connector) = self.context.connector.as_ref().filter(|_| !is_neighbor) {
            if connector.is_connected(peer) {
                self.hub.has_left(*peer);
            }
            let (connector, peer) = (connector.clone(), *peer);
            self.joins.push(async move { connector.is_gone(peer).await.then_some(*peer.as_bytes()) }.boxed());
        }
        self.inbox.iter().for_each(|inbox| inbox.neighbor_changed(*peer.as_bytes(), is_neighbor));
    }

    fn take_message(&mut self, message: api::Message, batch: &mut Vec<Event>, heard: &mut Vec<Bytes>) {
        // A message to neighbors only does not show which nodes are in the same swarm.
        let bytes = matches!(message.scope, DeliveryScope::Swarm(_)).then(|| match self.inbox {
            Some(_) => Envelope::without_payload(&message.content),
            None => message.content.clone(),
        });
        match &mut self.inbox {
            None => batch.push(Event::Received(message.into())),
            Some(inbox) => {
                if let Err(refusal) = inbox.take(message.delivered_from, message.content, Way::Live(message.scope)) {
                    return self.hub.counters.message_refused(refusal);
                }
            }
        }
        heard.extend(bytes);
    }

    /// The gossip layer has lost events, perhaps changes of neighbors, so it is asked for the present neighbors. If it
    /// does not answer in time, the known ones stay.
    fn begin_resync(&mut self) {
        self.resync = Some(self.context.gossip.clone().neighbors(*self.context.topic_id()).boxed()).into();
    }

    fn set_neighbors(&mut self, present: HashSet<EndpointId>) {
        let known = self.hub.neighbors();
        let up: Vec<_> = present.difference(&known).copied().collect();
        let down: Vec<_> = known.difference(&present).copied().collect();
        up.iter().for_each(|peer| self.neighbor_changed(peer, true));
        down.iter().for_each(|peer| self.neighbor_changed(peer, false));
        let events = up.iter().copied().map(Event::NeighborUp).chain(down.iter().copied().map(Event::NeighborDown));
        self.hub.publish(&events.collect::<Vec<_>>());
        up.iter().for_each(|peer| self.input(Input::NeighborUp(*peer.as_bytes())));
        down.iter().for_each(|peer| self.input(Input::NeighborDown(*peer.as_bytes())));
    }
}

/// What a private topic's messages wait for. Other topics have nothing to wait for.
async fn next_of(inbox: &mut Option<Inbox>, takes_messages: bool) -> Option<Bytes> {
    match inbox {
        Some(inbox) => inbox.next(takes_messages).await,
        None => std::future::pending().await,
    }
}
