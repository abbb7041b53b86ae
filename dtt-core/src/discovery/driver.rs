//! What the tracker asks for, and what the DHT has found for it.

use futures_util::{FutureExt, StreamExt, stream};
use iroh::EndpointId;
use tokio::sync::mpsc;

use super::{
    announce::StoreJob,
    proto::{Action, Input, JoinReason, SeenRecord, TopicState},
    slots::Judged,
};
use crate::{
    base::{
        clock::unix_seconds,
        ids::PeerId,
        time::{Instant, timeout},
    },
    dht::{Effort, Found, Urgency},
    events::Event,
    peers::Need,
    stats::FoundBy,
    topic::Driver,
    transport::Poller,
    wire::{GossipRecordContent, Record, message_hash},
};

impl Driver {
    pub(crate) fn found(&mut self, slot: u64, found: Found) {
        self.observe_nat();
        match found {
            Found::Value(value, seq) => {
                self.slots.saw(slot, seq);
                match self.slots.judge(slot, &value, unix_seconds(), Instant::now()) {
                    Judged::New(record) => self.record(slot, &record, true),
                    Judged::Known(record) => self.record(slot, &record, false),
                    Judged::Refused(error) => {
                        self.hub.counters.refused(error);
                        tracing::debug!(target: "dtt::topic", slot, %error, "value refused");
                    }
                    Judged::Ignored => {}
                }
            }
            Found::End { answered } => {
                let counters = &self.hub.counters;
                if answered { &counters.lookups_answered } else { &counters.lookups_unanswered }.add(1);
                if answered && !self.tracker.is_joined() && self.slots.is_hidden(slot) {
                    self.context.dht.doubt();
                }
                self.input(Input::LookupDone { slot, answered });
            }
        }
    }

    /// Passes on what the DHT's answers have shown, before a record or a join names this node's addresses.
    fn observe_nat(&mut self) {
        let Some((addresses, nat)) = self.context.addresses.as_ref().and_then(|it| Some((it, it.nat()?))) else {
            return;
        };
        nat.observe(self.context.dht.outside());
        let topic = self.context.topic_id().hash();
        let polls =
            nat.is_unreachable() && !self.hub.neighbors().iter().any(|peer| addresses.is_reachable(peer, &topic));
        self.poller = polls.then(|| self.poller.take().unwrap_or_else(|| nat.poller()));
        self.tracker.set_poll_interval(self.poller.as_ref().map(Poller::interval));
    }

    fn record(&mut self, slot: u64, record: &Record, new: bool) {
        let own = record.pub_key() == self.me;
        // A content of another format names no nodes.
        let content: GossipRecordContent = record.content().unwrap_or_default();
        if new {
            let protocol = self.context.keys.protocol();
            tracing::debug!(
                target: "dtt::topic",
                minute = record.unix_minute(),
                publisher = short(&record.pub_key()),
                peers = ?content.peers().map(short).collect::<Vec<String>>(),
                own,
                "record found"
            );
            // The addresses come first: the dial that follows needs them.
            let well_formed =
                self.context.addresses.as_ref().is_none_or(|addresses| addresses.learn(record, &content, protocol));
            if !own {
                EndpointId::from_bytes(&record.pub_key()).iter().for_each(|peer| self.context.clear_backoff(peer));
                self.hub.counters.accepted();
                self.hub.counters.hints_malformed.add(u64::from(!well_formed));
            }
        }
        let seen = SeenRecord::new(slot, record, &content);
        if !own && !self.tracker.is_joined() {
            self.hub.search.found(&seen);
        }
        self.input(Input::Record(seen));
    }

    pub(crate) fn carry_out(&mut self) {
        let (sent, more) = self.hub.take_sent();
        if more || !self.budget.try_take(sent.len(), Instant::now()) {
            self.input(Input::Missed);
        } else {
            sent.iter().for_each(|content| self.input(Input::Sent(message_hash(content))));
        }
        while let Some(action) = self.tracker.next_action() {
            match action {
                Action::Lookup { slot } => {
                    self.hub.counters.lookups.add(1);
                    let (now, is_joined) = (unix_seconds(), self.tracker.is_joined());
                    let is_urgent = self.slots.looks_up(slot, now) && !is_joined;
                    let effort = if is_joined { Effort::Full } else { self.slots.effort(slot, now) };
                    if self.tracker.is_misled() {
                        self.context.dht.doubt();
                    }
                    let place = self.slots.keys(slot).place();
                    let urgency = if is_urgent { Urgency::First } else { Urgency::Rest };
                    let found = self.context.dht.lookup(place, urgency, effort);
                    self.lookups.push(found.map(move |found| (slot, found)).boxed());
                }
                Action::Store { slot, content } => self.begin_store(slot, *content),
                Action::Join { peers, reason } => {
                    let ids = peers.iter().filter_map(|peer| EndpointId::from_bytes(peer).ok()).collect::<Vec<_>>();
                    let counters = &self.hub.counters;
                    let counter = match reason {
                        JoinReason::Bootstrap => &counters.dials_bootstrap,
                        JoinReason::Bubble => &counters.dials_bubble,
                        JoinReason::Overlap => &counters.dials_overlap,
                    };
                    counters.dialed(counter, ids.len());
                    if reason == JoinReason::Bootstrap {
                        self.hub.search.dialed(&ids);
                        ids.iter().for_each(|id| self.hub.note_found(*id, FoundBy::Dht));
                    }
                    tracing::debug!(
                        target: "dtt::topic",
                        ?reason,
                        peers = ?peers.iter().map(short).collect::<Vec<String>>(),
                        "dialing"
                    );
                    self.begin_join(ids, reason);
                }
                Action::State(state) => {
                    match state {
                        TopicState::LookingUp => continue,
                        TopicState::Joined => {
                            let found_by = self.hub.take_found();
                            if self.hub.counters.joined() {
                                self.context.found.note(found_by);
                            }
                            self.hub.search.reset();
                        }
                        TopicState::Alone => {
                            self.hub.counters.alone.add(1);
                            self.rejoin();
                        }
                    }
                    tracing::info!(target: "dtt::topic", %state);
                    self.hub.publish(&[Event::StateChanged(state)]);
                }
            }
        }
    }

    fn begin_store(&mut self, slot: u64, content: GossipRecordContent) {
        let place = self.unblocked(slot);
        let (found, mut replaced) = mpsc::unbounded_channel();
        self.lookups.push(stream::poll_fn(move |cx| replaced.poll_recv(cx)).map(move |found| (place, found)).boxed());
        let job = StoreJob {
            context: self.context.clone(),
            slot: place,
            keys: self.slots.keys(place),
            highest: self.slots.highest(place),
            content,
            found,
        };
        let hub = self.hub.clone();
        self.store = Some(async move { (slot, job.run(hub).await) }.boxed()).into();
    }

    /// The slot itself, or another one that newcomers read if a member has blocked it.
    fn unblocked(&mut self, slot: u64) -> u64 {
        let spare = self.context.keys.slots_at(unix_seconds()).into_iter().filter(|spare| *spare != slot);
        let mut all = std::iter::once(slot).chain(spare);
        all.find(|slot| {
            let highest = self.slots.highest(*slot);
            !self.slots.keys(*slot).is_blocked(highest)
        })
        .unwrap_or(slot)
    }

    fn begin_join(&mut self, peers: Vec<EndpointId>, reason: JoinReason) {
        let Ok(sender) = self.hub.sender() else { return };
        let limit = self.context.config.timeouts().join_peer_timeout();
        for peer in &peers {
            let rest = self
                .context
                .connector
                .as_ref()
                .and_then(|connector| connector.look_after(*peer, &self.hub, reason == JoinReason::Bootstrap));
            rest.into_iter().for_each(|rest| self.in_background(rest));
        }
        let dialed = peers.clone();
        let join = async move {
            if timeout(limit, sender.join(peers)).await.is_err() {
                tracing::warn!(target: "dtt::topic", "the gossip layer did not take a join in time");
            }
        };
        self.in_background(join);
        if reason == JoinReason::Bootstrap {
            self.watch_dials(&dialed);
        }
    }

    /// If a dial fails at once, the next one should not wait.
    fn watch_dials(&self, peers: &[EndpointId]) {
        let Some(connector) = &self.context.connector else { return };
        for peer in peers.iter().copied() {
            let dial = connector.gossip().dial(peer, Need::Waiting);
            self.joins.push(async move { (!dial.await).then_some(*peer.as_bytes()) }.boxed());
        }
    }
}

/// The beginning of an id, as the logs have it.
fn short(peer: &PeerId) -> String {
    data_encoding::HEXLOWER.encode(&peer[..5])
}
