//! Protocol version 2: puts delivery, presence and requests together on one gossip topic.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
};
use iroh::EndpointId;
use iroh_gossip::{api, proto::Scope};

use super::{
    confirming::Confirming,
    features::Features,
    named_readers::NamedReaders,
    parts::Parts,
    version::{Inbound, NodeServices, Outbound, Stack, Version},
};
use crate::{
    access::{Access, AccessState},
    base::{error::Result, task},
    delivery::{Accepted, DeliveryDriver, Gate, Publisher, Resumer, SearchEvent},
    discovery::{
        KeepersInLog,
        findings::{Findings, KnownKeeper},
    },
    events::Event,
    file_transfer::FileTransfer,
    gossip::{NeighborKind, OnSent, Role},
    peers::{Admission, Control, Handlers, V2Topic, stream_auth::StreamAuth},
    presence::Presence,
    requests::{Balancer, RequestServer},
    stats::TopicStats,
    store::{CloseGuard, Log},
    values::Values,
    wire::v2::TopicKeys,
};

impl Version for TopicKeys {
    fn open<'a>(&'a self, parts: &'a Parts, node: NodeServices) -> BoxFuture<'a, Result<Stack>> {
        open(self.clone(), parts, node).boxed()
    }
}

async fn open(keys: TopicKeys, parts: &Parts, node: NodeServices) -> Result<Stack> {
    let Parts { discovery, membership, subscribers, counters, token, .. } = parts.clone();
    let NodeServices {
        gossip,
        windows,
        earlier_session,
        has_lasting_key,
        access_sources,
        activity,
        is_close_timeout_given,
    } = node;
    let topic = *keys.topic_id();
    let config = &discovery.context.config;
    let key = &discovery.context.signing_key;
    let policy = config.address_hints();
    let max_message_size = gossip.max_message_size();

    let (admission, waiting) = Admission::new();
    let managed =
        |owner| AccessState::new(&keys, owner, has_lasting_key.then_some(key), config, access_sources, admission);
    let state = keys.root().owner().map(managed).transpose()?;

    let log = Log::open(config.log(), keys.log_key()).await?;
    let cursor_at_join = log.as_ref().map_or(0, |log| log.last());
    let unstarted = CloseGuard::new(log.clone());
    let mut gate = Gate::new(topic, config, counters);
    if let Some(state) = &state {
        gate.authors = Some(state.clone());
        let peers = or_close(state.open(log.as_ref()).await, log.as_ref()).await?;
        discovery.context.known_peers.restore(peers);
    }
    let load_keepers =
        |log| KeepersInLog::load(discovery.context.known_peers.clone(), log, discovery.context.mode.clone());
    let saved_keepers = OptionFuture::from(log.clone().map(load_keepers)).await;

    let mut publisher =
        Publisher::new(gate, key.clone(), earlier_session, config, max_message_size, log, membership.clone());
    if has_lasting_key {
        publisher.check_session(config.timeouts().broadcast_timeout());
    }
    let delivery = publisher.delivery.clone();
    delivery.replica().await_subscriber();
    if config.delivery().publish_only() && (delivery.log.is_none() || config.log().outbox()) {
        delivery.replica().defer_reading();
    }
    let presence = Arc::new(Presence::new(topic, key.clone(), delivery.replica().own().session));
    let values = Values::new(delivery.clone(), key.clone(), has_lasting_key, config);
    let requests = Arc::new(RequestServer::new(publisher.max_size(), windows));

    let mut handlers = Handlers::default();
    delivery.register(&mut handlers);
    presence.register(&mut handlers);
    values.register(&mut handlers);
    requests.register(&mut handlers);
    let admission = state.as_ref().map(|state| state.admission.clone());
    let auth = StreamAuth::new(keys.clone(), config.delivery().log_size() > 0, admission);
    let control = Control::new(gossip.peers().clone(), auth.clone(), max_message_size);
    auth.routes().set_leaf(control.id(), config.delivery().publish_only());
    let access = state.map(|state| {
        Access::new(
            state,
            control.clone(),
            gossip.clone(),
            presence.clone(),
            delivery.clone(),
            values.clone(),
            token.clone(),
        )
    });
    if let Some(access) = &access {
        access.register(&mut handlers);
    }

    let v2_topic = V2Topic { auth, handlers: handlers.into() };
    let subscribed = gossip.subscribe(topic.into(), policy, Some((&v2_topic, delivery.gate.clone())));
    let (sender, events) = or_close(subscribed, delivery.log.as_ref()).await?;
    let handlers = v2_topic.handlers;

    sender.set_role(match config.delivery().publish_only() {
        false if delivery.log.is_some() => Role::Keeper,
        false => Role::Member,
        true if delivery.replica().takes_messages() => Role::ReadingLeaf,
        true => Role::Leaf,
    });
    if let Some(access) = &access {
        access.start(waiting, discovery.clone());
    }

    if let Some(keepers) = saved_keepers.clone() {
        task::spawn(token.clone().run_until_cancelled_owned(keepers.run()));
    }
    if let Some(log) = delivery.log.clone() {
        subscribers.set_history_log(log);
    }
    let resumer = delivery.log.as_ref().and_then(|log| Resumer::start(log, &subscribers, config, control.id()));
    let confirms_on_close = delivery.log.is_none() && config.delivery().confirm_on_close();
    let confirming =
        confirms_on_close.then(|| Confirming { node: activity, is_close_timeout_given, is_sealed: false.into() });
    values.start(control.clone(), token.clone());
    task::spawn(presence.clone().run(gossip.clone(), control.clone(), membership, subscribers.clone(), policy, token));
    let driver = DeliveryDriver::new(
        delivery.clone(),
        gossip.clone(),
        control.clone(),
        subscribers,
        sender.clone(),
        discovery.context.dht.clone(),
        policy,
    );

    // The caller starts the topic without waiting in between, and the topic's task closes the log.
    unstarted.disarm();
    Ok(Stack {
        sender: Arc::new(sender.clone()),
        events: events.boxed(),
        inbound: Box::new(Drivers { delivery: driver, presence: presence.clone() }),
        outbound: Arc::new(Features {
            keys,
            gossip,
            control,
            delivery,
            presence,
            values,
            requests,
            balancer: Balancer::default(),
            access,
            publisher,
            sender,
            handlers,
            cursor_at_join,
            saved_keepers,
            resumer,
            named_readers: NamedReaders::default(),
            files: FileTransfer::default(),
            confirming,
        }),
    })
}

/// A join that fails has released its log when it returns.
async fn or_close<T>(result: Result<T>, log: Option<&Arc<Log>>) -> Result<T> {
    if let Some(log) = log.filter(|_| result.is_err()) {
        // The join's own error is the reason, and the writer has logged one of the disk.
        let _ = log.close().await;
    }
    result
}

impl Outbound for Features {
    fn max_size(&self, scope: Scope) -> usize {
        match scope {
            Scope::Swarm => self.publisher.max_size(),
            Scope::Neighbors => self.publisher.max_inline,
        }
    }

    fn publish(&self, content: Bytes, scope: Scope, on_sent: OnSent) -> BoxFuture<'_, Result<Accepted>> {
        self.publisher.publish(&self.sender, content, scope, on_sent).boxed()
    }

    fn features(&self) -> Option<&Features> {
        Some(self)
    }

    fn fill_stats(&self, stats: &mut TopicStats) {
        self.delivery.fill_stats(stats);
        self.values.fill_stats(stats);
    }

    fn close(&self) {
        self.handlers.close();
        self.requests.close();
        self.presence.leave();
        self.values.close();
    }
}

struct Drivers {
    delivery: DeliveryDriver,
    presence: Arc<Presence>,
}

impl Inbound for Drivers {
    fn receive(&mut self, message: api::Message, _: &mut Vec<Event>) -> Option<Bytes> {
        self.delivery.receive(message)
    }

    fn is_ready(&self) -> bool {
        self.delivery.takes_messages()
    }

    fn step(&mut self) -> BoxFuture<'_, Vec<Bytes>> {
        self.delivery.next().boxed()
    }

    fn take_events(&mut self, limit: usize) -> Vec<Event> {
        self.delivery.take_events(limit)
    }

    fn neighbor_changing(&self, peer: &EndpointId, is_neighbor: bool) {
        self.delivery.neighbor_changed(peer, is_neighbor);
    }

    fn neighbor_changed(&self, peer: &EndpointId, is_neighbor: bool, kind: NeighborKind) {
        self.presence.lock().set_host(*peer.as_bytes(), is_neighbor && kind == NeighborKind::Host);
        self.presence.neighbor(peer, is_neighbor);
    }

    fn is_former_member(&self, peer: &EndpointId) -> bool {
        self.delivery.is_former_member(peer)
    }

    fn has_left(&self, peer: &EndpointId) -> bool {
        self.delivery.has_left(peer)
    }

    fn set_paused(&mut self, is_paused: bool) {
        self.delivery.set_paused(is_paused);
    }

    fn set_findings(&self, findings: &Findings) {
        self.delivery.set_findings(findings);
    }

    fn take_known_keepers(&mut self) -> Option<&[KnownKeeper]> {
        self.delivery.take_known_keepers()
    }

    fn take_search_events(&mut self) -> Vec<SearchEvent> {
        self.delivery.take_search_events()
    }
}
