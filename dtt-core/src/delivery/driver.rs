//! Runs a topic's replica: feeds it messages and the time, and starts the tasks that it asks for. The topic's task polls it.

mod incomplete;

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::{BoxStream, FuturesUnordered},
};
use iroh::EndpointId;
use iroh_gossip::api;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::Instrument;

use super::{
    client::{Client, Fetched},
    replica::{Action, Arrival, CallId, Departure, Output, Replica, SearchEvent, Stop, TaskId, Verified},
    service::Delivery,
    timers,
};
use crate::{
    base::{
        congestion::Congestion,
        ids::PeerId,
        sync::Unpoisoned,
        sync_report::SyncOutcome,
        task::{self, JoinHandle},
        time::{Timer, timeout},
    },
    config::AddressHints,
    dht::Dht,
    discovery::findings::{Findings, KnownKeeper},
    events::{Event, Subscribers},
    gossip::{Gossip, Neighborhood, Sender},
    peers::Control,
    stats::Refusal,
    store::Status,
    wire::v2::{
        Detached, Envelope,
        replication::{AwaitStored, WatchRequest},
    },
};

/// Fetched messages that wait for the driver.
const QUEUE: usize = 16;

pub(crate) struct DeliveryDriver {
    delivery: Arc<Delivery>,
    gossip: Gossip,
    control: Control,
    subscribers: Arc<Subscribers>,
    sender: Sender,
    neighborhood: watch::Receiver<Neighborhood>,
    dht: Dht,
    own_address: BoxStream<'static, Vec<u8>>,
    log_status: Option<watch::Receiver<Status>>,
    /// The watches and requests under way, by number. Each ends when its guard is dropped.
    tasks: HashMap<u64, (JoinHandle<()>, DropGuard)>,
    /// For each watch, the channel for its follow-ups.
    requests: HashMap<u64, mpsc::UnboundedSender<WatchRequest>>,
    search_events: Vec<SearchEvent>,
    known_keepers: Vec<KnownKeeper>,
    fetched: (mpsc::Sender<Fetched>, mpsc::Receiver<Fetched>),
    payloads: FuturesUnordered<BoxFuture<'static, (u64, Result<Bytes, Stop>)>>,
    /// The messages whose payloads are being fetched, by number.
    incomplete: BTreeMap<u64, (Verified, DropGuard)>,
    incomplete_of: HashMap<PeerId, usize>,
    fetches: u64,
    /// Calls that end once the events before them are delivered.
    answers: Vec<(CallId, SyncOutcome)>,
    timer: Timer,
}

impl DeliveryDriver {
    pub(crate) fn new(
        delivery: Arc<Delivery>,
        gossip: Gossip,
        control: Control,
        subscribers: Arc<Subscribers>,
        sender: Sender,
        dht: Dht,
        policy: AddressHints,
    ) -> Self {
        sender.set_max_push(delivery.payloads.max());
        Self {
            own_address: gossip.own_address(policy).fuse().boxed(),
            neighborhood: sender.neighborhood.clone(),
            log_status: delivery.log.as_ref().map(|log| log.status()),
            delivery,
            gossip,
            control,
            subscribers,
            sender,
            dht,
            tasks: HashMap::new(),
            requests: HashMap::new(),
            search_events: Vec::new(),
            known_keepers: Vec::new(),
            fetched: mpsc::channel(QUEUE),
            payloads: FuturesUnordered::new(),
            incomplete: BTreeMap::new(),
            incomplete_of: HashMap::new(),
            fetches: 0,
            answers: Vec::new(),
            timer: Timer::after(Duration::ZERO),
        }
    }

    /// Whether a former neighbor is no member anymore.
    pub(crate) fn is_former_member(&self, peer: &EndpointId) -> bool {
        self.control.auth.is_former_member(peer)
    }

    pub(crate) fn has_left(&self, peer: &EndpointId) -> bool {
        self.control.auth.has_left(peer.as_bytes())
    }

    /// Takes in a message that the gossip layer has validated. Returns its envelope, unless it is refused.
    pub(crate) fn receive(&mut self, message: api::Message) -> Option<Bytes> {
        if !self.delivery.replica().takes_messages() {
            return None;
        }

        let gate = self.delivery.gate.clone();
        let envelope = Envelope::without_payload(&message.content);
        let pushed = message.content.slice(envelope.len()..);

        let refusal = match gate.open(message.delivered_from, envelope.clone(), Some(message.scope)) {
            Ok(verified) => {
                let is_new = self.take(verified, pushed, Arrival::Gossip);
                if is_new || self.delivery.replica().is_newcomer() {
                    return Some(envelope);
                }
                Refusal::Repeated
            }
            Err(refusal) => refusal,
        };
        gate.counters.message_refused(refusal);
        None
    }

    /// Whether messages are taken from the gossip layer and from responses. While they are not, the peers wait for a slow disk.
    ///
    /// A suspended log makes no room until the node resumes, and the node cannot resume while unread messages keep its sockets open.
    pub(crate) fn takes_messages(&self) -> bool {
        self.delivery.log.as_ref().is_none_or(|log| log.has_capacity() || log.is_failing() || log.is_suspended())
    }

    pub(crate) fn neighbor_changed(&self, peer: &EndpointId, is_neighbor: bool) {
        let id = *peer.as_bytes();
        if is_neighbor {
            self.forward_if_needed();
            let kind = self.neighborhood.borrow().kind_of(peer);
            self.control.auth.routes().set_leaf(*peer, kind.is_leaf());
            self.apply(|replica| {
                replica.add_neighbor(id);
                replica.set_kind(id, kind);
            });
        } else {
            let departure = self.departure_of(peer);
            self.apply(|replica| replica.remove_neighbor(id, departure));
        }
        self.delivery.publish_links();
    }

    fn departure_of(&self, peer: &EndpointId) -> Departure {
        let peers = &self.control.peers;
        if self.has_left(peer) {
            Departure::Left
        } else if peers.is_responsive(peer) {
            Departure::Evicted
        } else if peers.is_lost(peer) {
            Departure::Dead
        } else {
            Departure::Disconnected
        }
    }

    fn follow_neighborhood(&self) {
        self.forward_if_needed();
        let neighborhood = self.neighborhood.borrow();
        if let Some(content) = neighborhood.unused_push.lock().unpoisoned().take() {
            self.delivery.payloads.take_unused_push(&content);
        }
        self.apply(|replica| {
            for (peer, kind) in &neighborhood.kinds {
                replica.set_kind(*peer.as_bytes(), *kind);
            }
        });
    }

    fn run(&self) {
        let arriving: Vec<_> = self.neighborhood.borrow().arriving.iter().map(|(peer, it)| (*peer, *it)).collect();
        let received = self.neighborhood.borrow().received_bytes.get() + self.delivery.received_bytes.get();
        let has_enough_history = self.subscribers.have_enough_history();

        let paths = self.measure_paths(received);

        let own_link = self.control.peers.own_link().state();

        self.apply(|replica| {
            replica.set_own_link(own_link);
            if has_enough_history {
                replica.note_enough_history();
            }
            for (peer, (id, number, at)) in arriving {
                replica.note_arriving(&id, number, *peer.as_bytes(), at.elapsed());
            }
            for (peer, congestion) in paths {
                replica.note_path(&peer, congestion);
            }
            replica.run();
            replica.report_downloads(received);
            replica.choose_sources(received);
        });
    }

    fn measure_paths(&self, received: u64) -> Vec<(PeerId, Congestion)> {
        let peers = self.apply(|replica| {
            let peers = replica.paths_to_measure(received).into_iter();
            Vec::from_iter(peers.map(|id| (id, replica.is_worth_a_probe(&id, received))))
        });

        let mut paths = Vec::new();
        for (id, is_worth_a_probe) in peers {
            let Ok(peer) = EndpointId::from_bytes(&id) else { continue };
            let Some(delays) = self.control.peers.connection_to(&peer).and_then(|it| it.connection.delays()) else {
                continue;
            };
            // A receiver may send a peer nothing but acknowledgments, which measure no round trip.
            if is_worth_a_probe && delays.age > timers::PROBE_INTERVAL && delays.unanswered.is_zero() {
                self.control.peers.probe(&peer, timers::PROBE_INTERVAL);
            }
            paths.push((id, delays.congestion()));
        }
        paths
    }

    fn forward_if_needed(&self) {
        let must_forward = self.neighborhood.borrow().must_forward;
        self.delivery.change_interest(&self.sender, |replica| replica.set_forwarding(must_forward));
    }

    pub(crate) fn set_findings(&self, findings: &Findings) {
        self.delivery.update(|replica| replica.set_findings(findings));
    }

    pub(crate) fn take_search_events(&mut self) -> Vec<SearchEvent> {
        std::mem::take(&mut self.search_events)
    }

    /// `None` if nothing has changed since the last call.
    pub(crate) fn take_known_keepers(&mut self) -> Option<&[KnownKeeper]> {
        self.delivery.replica().update_known_keepers(&mut self.known_keepers).then_some(&self.known_keepers)
    }

    /// A paused node fetches nothing, and takes no payloads.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.sender.set_max_push(if is_paused { 0 } else { self.delivery.payloads.max() });
        self.delivery.update(|replica| replica.set_paused(is_paused));
        self.delivery.publish_links();
        self.payloads.clear();
        self.incomplete_of.clear();
        for (message, _guard) in std::mem::take(&mut self.incomplete).into_values() {
            self.fetch(message);
        }
    }

    /// Waits until there may be events. Returns the envelopes of the new messages that came in responses. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Vec<Bytes> {
        for (call, answer) in self.answers.drain(..) {
            if let Some(caller) = self.delivery.calls.end(call) {
                // The caller may have stopped waiting.
                let _ = caller.send(answer);
            }
        }

        let delivery = self.delivery.clone();
        let deadline = self.delivery.replica().deadline();
        let is_paused = delivery.membership.is_paused();
        let now = delivery.clock.now().mono;
        let is_at_rest = is_paused && !delivery.membership.has_neighbors();
        let is_asleep = is_at_rest || deadline == Duration::MAX;

        // The runtime's timers take up to a millisecond even if their time has come.
        let is_due = deadline <= now;
        let deadline = delivery.clock.instant(deadline.min(now + timers::MAX_IDLE));
        // A timer that fires a little early is cheaper than one that is set again for every message.
        if !is_asleep && !is_due && (self.timer.is_elapsed() || deadline < self.timer.deadline()) {
            self.timer.reset(deadline);
        }

        let takes_messages = self.takes_messages();
        let timer = OptionFuture::from((!is_due).then_some(&mut self.timer));
        tokio::select! {
            Some(fetched) = self.fetched.1.recv(), if takes_messages => return self.take_all_fetched(fetched),
            Some((number, content)) = self.payloads.next() => self.end_fetch(number, content),
            Some(Ok(())) = OptionFuture::from(self.log_status.as_mut().map(watch::Receiver::changed)) => {
                self.apply(Replica::log_changed);
            }
            Some(address) = self.own_address.next() => self.apply(|replica| replica.set_address(address)),
            Ok(()) = self.neighborhood.changed() => self.follow_neighborhood(),
            () = delivery.changed.notified() => {}
            _ = timer, if !is_asleep => {
                self.run();
                delivery.publish_links();
            }
        }
        Vec::new()
    }

    /// Also takes what waits behind `first`, so that the topic's loop runs once for all of it.
    fn take_all_fetched(&mut self, first: Fetched) -> Vec<Bytes> {
        let mut envelopes = Vec::from_iter(self.take_fetched(first));
        for _ in 0..self.fetched.1.len() {
            if !self.takes_messages() {
                break;
            }
            let Ok(fetched) = self.fetched.1.try_recv() else { break };
            envelopes.extend(self.take_fetched(fetched));
        }
        envelopes
    }

    /// Carries out the replica's actions, and returns up to `most` of its events.
    pub(crate) fn take_events(&mut self, most: usize) -> Vec<Event> {
        let actions = self.delivery.replica().take_actions();
        for action in actions {
            self.carry_out(action);
        }

        let events: Vec<Event> = self.delivery.replica().take_outputs(most).map(event_of).collect();
        let replayed = events.iter().filter(|event| matches!(event, Event::Received(message) if message.replayed));
        self.delivery.gate.counters.replayed.add(replayed.count() as u64);
        events
    }

    fn carry_out(&mut self, action: Action) {
        match action {
            Action::Watch { task, is_neighbor } => {
                locate(&self.delivery, &self.gossip, &task.peer);
                let (sender, requests) = mpsc::unbounded_channel();
                self.requests.retain(|_, sender| !sender.is_closed());
                self.requests.insert(task.number, sender);
                self.spawn(task, timers::FINAL_HAVE_WAIT, |client| client.watch(is_neighbor, requests).boxed())
            }
            // A watch that has ended tells the replica itself.
            Action::Request(task, request) => {
                if let Some(sender) = self.requests.get(&task.number) {
                    let _ = sender.send(request);
                }
            }
            Action::Search(event) => self.search_events.push(event),
            Action::Want { task, sessions, timeout } => {
                self.spawn(task, Duration::ZERO, |client| client.want(sessions, timeout).boxed())
            }
            Action::AwaitStored { task, id, number } => {
                self.spawn(task, Duration::ZERO, |client| client.await_stored(AwaitStored { id, number }).boxed())
            }
            Action::Burst(task) => self.spawn(task, Duration::ZERO, |client| client.send_burst().boxed()),
            Action::Dial(task) => self.spawn(task, Duration::ZERO, |client| client.dial().boxed()),
            Action::Cancel(number) => drop(self.tasks.remove(&number)),
            Action::Address(keeper, address) => {
                if let Ok(keeper) = EndpointId::from_bytes(&keeper) {
                    self.gossip.learn(keeper, &address);
                }
            }
            Action::Flow(peer, flow) => {
                if let Ok(peer) = EndpointId::from_bytes(&peer) {
                    self.sender.set_flow(peer, flow);
                }
            }
            Action::Answer(call, answer) => self.answers.push((call, answer)),
        }
    }

    /// Starts a task that goes on for `linger` after it is canceled, unless the topic closes.
    fn spawn(&mut self, task: TaskId, linger: Duration, run: impl FnOnce(Client) -> BoxFuture<'static, ()>) {
        // A claim may name an author that is no key.
        let Ok(peer) = EndpointId::from_bytes(&task.peer) else {
            return self.apply(|replica| replica.watch_ended(task));
        };

        let token = CancellationToken::new();
        let fetched = self.fetched.0.clone();
        let guard = token.clone().drop_guard();
        let work = run(Client {
            delivery: self.delivery.clone(),
            control: self.control.clone(),
            subscribers: self.subscribers.clone(),
            peer,
            task,
            fetched: fetched.clone(),
            received: Arc::default(),
        });
        let work = async move {
            tokio::select! {
                biased;
                _ = token.cancelled().then(|()| timeout(linger, fetched.closed())) => {}
                () = work => {}
            }
        };

        self.tasks.retain(|_, (task, _)| !task.is_finished());
        let span = tracing::debug_span!(target: "dtt::topic", "peer", id = %peer.fmt_short());
        let handle = task::spawn(work.instrument(span));
        self.tasks.insert(task.number, (handle, guard));
    }

    fn take_fetched(&mut self, fetched: Fetched) -> Option<Bytes> {
        match fetched {
            Fetched::Message(task, message) => {
                let Verified { id, number, .. } = *message;
                let envelope = message.message.envelope.clone();
                let has_payload = message.payload.is_none() && Envelope::claims_detached(&envelope);
                let payload = has_payload.then(|| message.message.content.clone());

                let is_new = self.take(*message, Bytes::new(), Arrival::Response(task));
                if let Some(content) = &payload {
                    self.cache_payload(id, number, content);
                }
                if !is_new {
                    return None;
                }

                let is_repair = !self.delivery.replica().is_replayed(&id, number);
                self.delivery.gate.counters.repaired.add(is_repair.into());
                return Some(envelope);
            }
            Fetched::End(task, end) => self.apply(|replica| replica.want_ended(task, end)),
        }
        None
    }

    /// Returns whether the message is new.
    fn take(&mut self, message: Verified, pushed: Bytes, arrival: Arrival) -> bool {
        let is_new = self.apply(|replica| replica.receive(&message, arrival));
        if let Some(payload) = message.payload.filter(|it| is_new && it.length <= self.delivery.payloads.max() as u64) {
            if self.delivery.payloads.take_pushed(payload, &pushed) {
                self.fetched(message, Ok(pushed));
            } else if let Some(content) = self.own_copy(&payload, arrival) {
                self.fetched(message, Ok(content));
            } else {
                self.fetch(message);
            }
        } else if let Some(payload) = message.payload {
            self.delivery.payloads.complete_download(payload, &pushed);
        }
        is_new
    }

    /// The payload of an envelope that this node has fetched from its own memory.
    fn own_copy(&self, payload: &Detached, arrival: Arrival) -> Option<Bytes> {
        let is_own = matches!(arrival, Arrival::Response(task) if task.peer == *self.control.id().as_bytes());
        is_own.then(|| self.delivery.replica().retained_payload(payload)).flatten()
    }

    /// Like [`Delivery::update`], but the topic's task takes the events next anyway.
    fn apply<T>(&self, input: impl FnOnce(&mut Replica) -> T) -> T {
        self.delivery.replica().apply(self.delivery.clock.now(), input).0
    }
}

fn event_of(output: Output) -> Event {
    match output {
        Output::Message(message) => Event::Received(message),
        Output::Gap(gap) => gap.into(),
        Output::Lagged => Event::Lagged(None),
        Output::HistoryEnd => Event::HistoryEnd,
    }
}

/// Lets the next dial try the address that an author's Haves name.
fn locate(delivery: &Delivery, gossip: &Gossip, peer: &PeerId) {
    let address = delivery.replica().address_of(peer);
    if let Some(address) = address
        && let Ok(peer) = EndpointId::from_bytes(peer)
        && gossip.peers().connection_to(&peer).is_none()
    {
        gossip.may_be_at(peer, address);
    }
}
