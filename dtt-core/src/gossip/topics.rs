//! Which topics a node has open, and which topic a stream belongs to.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
};

use futures_util::StreamExt;
use iroh::EndpointAddr;
use iroh_gossip::proto::TopicId;
use tokio::sync::OwnedSemaphorePermit;

use super::{
    access::Access,
    channel::{Instruction, Sender},
    frame::Incoming,
};
use crate::{
    base::{sync::Unpoisoned, task::Spawner},
    peers::{Handlers, Header, Peers, Proofs, Proven, StreamAuth, V2Topic, failure_detector::Verdict},
    wire::v2::Period,
};

/// The open topics of a node. Cheap to clone.
#[derive(Clone)]
pub(super) struct Topics {
    peers: Peers,
    runtime: Spawner,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    open: HashMap<TopicId, Open>,
    /// The v2 topics in the order in which they were opened, and how many there were before the first of them.
    auths: Vec<(TopicId, StreamAuth)>,
    earlier: u64,
    /// The addresses that are advertised to peers.
    own_address: EndpointAddr,
}

struct Open {
    sender: Sender,
    access: Access,
    /// The control handlers of a v2 topic.
    handlers: Option<Arc<Handlers>>,
}

impl Topics {
    /// `runtime` reads the streams that belong to no topic.
    pub(super) fn new(peers: Peers, own_address: EndpointAddr, runtime: Spawner) -> Self {
        let inner = Inner { open: HashMap::new(), auths: Vec::new(), earlier: 0, own_address };
        Self { peers, runtime, inner: Arc::new(Mutex::new(inner)) }
    }

    /// Sends an instruction to a topic, which is opened if it is not open. The topic cannot be forgotten in between.
    pub(super) fn send_or_open(
        &self,
        topic: TopicId,
        v2: Option<&V2Topic>,
        control: Instruction,
        open: impl FnOnce(Access, &EndpointAddr) -> Sender,
    ) -> Sender {
        let mut inner = self.lock();
        // A driver that panicked has not removed its entry. One that is about to leave cannot be reused with another rotation.
        let access = Access::new(v2);
        if inner.open.get(&topic).is_some_and(|open| open.sender.is_closed() || !open.access.has_same_keys(&access)) {
            inner.forget(&topic);
        }
        let Inner { open: topics, auths, own_address, .. } = &mut *inner;
        let open = topics.entry(topic).or_insert_with(|| {
            auths.extend(access.auth().map(|auth| (topic, auth.clone())));
            Open { sender: open(access.clone(), own_address), access, handlers: None }
        });
        open.handlers = v2.map(|v2| v2.handlers.clone());
        open.sender.control(control);
        open.sender.clone()
    }

    /// The open topic to which a stream belongs, and the period of its proof.
    fn topic_of(&self, incoming: &Incoming) -> Option<(TopicId, Option<Period>)> {
        let is_open = |topic: &TopicId, auth| self.lock().open.get(topic).is_some_and(|open| open.access.id() == auth);
        let in_clear = TopicId::from_bytes(incoming.header);
        if is_open(&in_clear, None) {
            return Some((in_clear, None));
        }
        let now = self.peers.unix_seconds();
        let Proven { topic, auth, period } =
            incoming.proofs.topic(&incoming.header, now, |since| self.auths_since(since))?;
        // The topic may have been closed since, and opened again with another rotation.
        is_open(&topic, Some(auth)).then_some((topic, Some(period)))
    }

    /// The v2 topic to which a control stream belongs.
    pub(super) fn v2_topic_of(&self, header: &Header, proofs: &Proofs) -> Option<V2Topic> {
        let proven = proofs.topic(header, self.peers.unix_seconds(), |since| self.auths_since(since))?;
        let inner = self.lock();
        let open = inner.open.get(&proven.topic).filter(|open| open.access.id() == Some(proven.auth))?;
        Some(V2Topic { auth: open.access.auth()?.clone(), handlers: open.handlers.clone()? })
    }

    /// The v2 topics that were opened since this many were, and how many there are by now.
    fn auths_since(&self, since: u64) -> (u64, Vec<StreamAuth>) {
        let inner = self.lock();
        let skip = usize::try_from(since.saturating_sub(inner.earlier)).unwrap_or(usize::MAX).min(inner.auths.len());
        (inner.earlier + inner.auths.len() as u64, inner.auths[skip..].iter().map(|(_, auth)| auth.clone()).collect())
    }

    /// Forgets a topic whose last subscriber is gone, unless `has_new_subscriber` finds a new one. Nobody can subscribe meanwhile. `access`
    /// identifies the calling driver, since another one may have taken its place.
    pub(super) fn forget(&self, topic: &TopicId, access: &Access, has_new_subscriber: impl FnOnce() -> bool) -> bool {
        let mut inner = self.lock();
        let forgets = !has_new_subscriber();
        if forgets && inner.open.get(topic).is_some_and(|open| open.access.id() == access.id()) {
            inner.forget(topic);
        }
        forgets
    }

    /// Sends this node's addresses to every topic.
    pub(super) fn publish_own_address(&self, address: EndpointAddr) {
        let mut inner = self.lock();
        for open in inner.open.values() {
            open.sender.control(Instruction::OwnAddress(address.clone()));
        }
        inner.own_address = address;
    }

    /// Sends a verdict of the failure detector to every topic.
    pub(super) fn publish_verdict(&self, verdict: Verdict) {
        let inner = self.lock();
        // A burst is a control request, which protocol version 1 lacks.
        if verdict == Verdict::LinkQuiet && inner.auths.is_empty() {
            self.peers.own_link().forget_weakness();
        }
        for open in inner.open.values() {
            open.sender.control(Instruction::Verdict(verdict));
        }
    }

    /// Gives a stream to its topic. If this node is no member of the topic, messages on the stream are not for it. The
    /// stream is kept all the same, since the peer may use it later, when this node is a member.
    pub(super) fn dispatch(&self, incoming: Incoming) {
        let Some(incoming) = self.offer(incoming) else { return };
        match self.peers.parking(&incoming.peer, incoming.connection) {
            Some(permit) => drop(self.runtime.spawn(self.clone().park(incoming, permit))),
            None => self.peers.refuse_more(&incoming.peer, incoming.connection),
        }
    }

    /// Offers a stream to its topic. Returns the stream if the topic is not open. A stream that belonged to a topic once
    /// still does when the topic is opened again with the same keys, although its proof may not be accepted from a new
    /// stream by then.
    fn offer(&self, mut incoming: Incoming) -> Option<Incoming> {
        if incoming.topic.is_none()
            && let Some((topic, period)) = self.topic_of(&incoming)
        {
            incoming.topic = Some(topic);
            incoming.period = period;
        }
        let open = incoming.topic.and_then(|topic| {
            let inner = self.lock();
            inner.open.get(&topic).map(|open| (open.sender.clone(), open.access.clone()))
        });

        match open.filter(|(_, access)| access.accepts(&incoming)).map(|(sender, _)| sender) {
            Some(sender) => sender.offer(incoming),
            None => Some(incoming),
        }
    }

    async fn park(self, mut incoming: Incoming, _permit: OwnedSemaphorePermit) {
        while let Some(Ok(frame)) = incoming.frames.next().await {
            incoming.first = Some(frame);
            match self.offer(incoming) {
                Some(kept) => incoming = kept,
                None => return,
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }
}

impl Inner {
    fn forget(&mut self, topic: &TopicId) {
        if self.open.remove(topic).is_some_and(|open| open.access.is_v2()) {
            self.auths.retain(|(other, _)| other != topic);
            // Removal shifts the indices, so advance the generation past all of them. Each connection then scans the list again.
            self.earlier += self.auths.len() as u64 + 1;
        }
    }
}
