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
    channel::{Order, Sender},
    frame::Incoming,
};
use crate::{
    base::{sync::Unpoisoned, task::Spawner},
    peers::{Handlers, Header, Peers, PrivateTopic, Proofs, Proven, StreamAuth, failure_detector::Verdict},
    wire::v2::Period,
};

/// The open topics of a node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Topics {
    peers: Peers,
    runtime: Spawner,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    open: HashMap<TopicId, Open>,
    /// The private topics in the order in which they were opened, and how many there were before the first of them.
    auths: Vec<(TopicId, StreamAuth)>,
    earlier: u64,
    /// Where this node can be reached, as peers are told.
    own_address: EndpointAddr,
}

struct Open {
    sender: Sender,
    /// A private topic's door, and who answers its members' questions.
    auth: Option<StreamAuth>,
    handlers: Option<Arc<Handlers>>,
}

impl Topics {
    /// `runtime` reads the streams that belong to no topic.
    pub(crate) fn new(peers: Peers, own_address: EndpointAddr, runtime: Spawner) -> Self {
        let inner = Inner { open: HashMap::new(), auths: Vec::new(), earlier: 0, own_address };
        Self { peers, runtime, inner: Arc::new(Mutex::new(inner)) }
    }

    /// Sends a control to a topic, which is opened if it is not open. The topic cannot be forgotten in between.
    pub(crate) fn tell(
        &self,
        topic: TopicId,
        private: Option<&PrivateTopic>,
        control: Order,
        open: impl FnOnce(&EndpointAddr) -> Sender,
    ) -> Sender {
        let mut inner = self.lock();
        // A task that panicked has not reported its end. A member that is about to leave has the keys of its time: with
        // another rotation, the topic needs a new member.
        let auth = private.map(|private| &private.auth);
        let fits = |open: &Open| match (&open.auth, auth) {
            (Some(old), Some(new)) => old.is_same(new),
            (old, new) => old.is_none() && new.is_none(),
        };
        if inner.open.get(&topic).is_some_and(|open| open.sender.is_closed() || !fits(open)) {
            inner.forget(&topic);
        }
        let Inner { open: topics, auths, own_address, .. } = &mut *inner;
        let open = topics.entry(topic).or_insert_with(|| {
            auths.extend(auth.map(|auth| (topic, auth.clone())));
            Open { sender: open(own_address), auth: auth.cloned(), handlers: None }
        });
        open.handlers = private.map(|private| private.handlers.clone());
        open.sender.control(control);
        open.sender.clone()
    }

    /// The open topic to which a stream belongs, and the period of its proof.
    fn topic_of(&self, incoming: &Incoming) -> Option<(TopicId, Option<Period>)> {
        let is_open = |topic: &TopicId, auth| self.lock().open.get(topic).is_some_and(|open| open.has_auth(auth));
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

    /// The private topic to which a control stream belongs.
    pub(crate) fn private(&self, header: &Header, proofs: &Proofs) -> Option<PrivateTopic> {
        let proven = proofs.topic(header, self.peers.unix_seconds(), |since| self.auths_since(since))?;
        let inner = self.lock();
        let open = inner.open.get(&proven.topic).filter(|open| open.has_auth(Some(proven.auth)))?;
        Some(PrivateTopic { auth: open.auth.clone()?, handlers: open.handlers.clone()? })
    }

    /// The private topics that were opened since this many were, and how many there are by now.
    fn auths_since(&self, since: u64) -> (u64, Vec<StreamAuth>) {
        let inner = self.lock();
        let skip = usize::try_from(since.saturating_sub(inner.earlier)).unwrap_or(usize::MAX).min(inner.auths.len());
        (inner.earlier + inner.auths.len() as u64, inner.auths[skip..].iter().map(|(_, auth)| auth.clone()).collect())
    }

    /// Forgets a topic whose last subscriber is gone, unless `gets_one` finds a new one. Nobody can subscribe
    /// meanwhile. `auth` is that of the member that asks: another member may have taken its place.
    pub(crate) fn forget(&self, topic: &TopicId, auth: Option<&StreamAuth>, gets_one: impl FnOnce() -> bool) -> bool {
        let mut inner = self.lock();
        let forgets = !gets_one();
        if forgets && inner.open.get(topic).is_some_and(|open| open.has_auth(auth.map(StreamAuth::number))) {
            inner.forget(topic);
        }
        forgets
    }

    /// Tells every topic the addresses of this node.
    pub(crate) fn tell_own_address(&self, address: EndpointAddr) {
        let mut inner = self.lock();
        inner.open.values().for_each(|open| open.sender.control(Order::OwnAddress(address.clone())));
        inner.own_address = address;
    }

    /// Tells every topic what was found out about a peer.
    pub(crate) fn tell_verdict(&self, verdict: Verdict) {
        self.lock().open.values().for_each(|open| open.sender.control(Order::Verdict(verdict)));
    }

    /// Gives a stream to its topic. If this node is no member of the topic, messages on the stream are not for it. The
    /// stream is kept all the same, since the peer may use it later, when this node is a member.
    pub(crate) fn hand_over(&self, incoming: Incoming) {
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
            (incoming.topic, incoming.period) = (Some(topic), period);
        }
        let open = incoming.topic.and_then(|topic| {
            let inner = self.lock();
            inner.open.get(&topic).map(|open| (open.sender.clone(), open.auth.clone()))
        });
        let opens = |auth: &Option<StreamAuth>| match (auth, incoming.period) {
            (Some(auth), Some(period)) => incoming.proofs.opens(auth, period, &incoming.header),
            (auth, _) => auth.is_none(),
        };
        match open.filter(|(_, auth)| opens(auth)).map(|(sender, _)| sender) {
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

impl Open {
    /// Whether the topic has the door with this number, or none.
    fn has_auth(&self, number: Option<u64>) -> bool {
        self.auth.as_ref().map(StreamAuth::number) == number
    }
}

impl Inner {
    fn forget(&mut self, topic: &TopicId) {
        if self.open.remove(topic).is_some_and(|open| open.auth.is_some()) {
            self.auths.retain(|(other, _)| other != topic);
            // Doors are found by their number, so all of them get new ones.
            self.earlier += self.auths.len() as u64 + 1;
        }
    }
}
