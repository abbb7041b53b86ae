//! A node's own gossip layer: peers, topics, and the streams between them.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, stream::BoxStream};
use iroh::EndpointId;
use iroh_gossip::proto::{Config, PeerData, TopicId};
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::Instrument;

use super::{
    channel::{Instruction, Sender, Subscription},
    driver::{Common, GossipDriver},
    frame::Incoming,
    peer_data, timers,
    topics::Topics,
    validation::Validator,
};
use crate::{
    base::{
        connection::{Closed, Connection, RecvStream, while_open},
        error::{Error, Result},
        silence::unless_silent,
        task::{self, Spawner},
        time::sleep,
    },
    config::AddressHints,
    peers::{
        Established, NO_ANSWER, PROTOCOL_ERROR, PeerUsage, Peers, Proofs, UnixSeconds, V2Topic, failure_detector,
        frames, peer_span, serve_control,
    },
    transport::{Addresses, SharedEndpoint},
};

/// Events that may wait for a topic's driver.
const EVENT_CAPACITY: usize = 64;

/// A node's gossip layer. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Gossip(Arc<Inner>);

struct Inner {
    common: Common,
    drivers: TaskTracker,
    /// The runtime on which the node was started. Topics may be opened on other runtimes, which end before it.
    runtime: Spawner,
}

impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gossip").field("id", &self.0.common.peers.endpoint().id()).finish_non_exhaustive()
    }
}

impl Gossip {
    /// A gossip layer that lives until the token is canceled.
    pub(crate) fn new(
        endpoint: SharedEndpoint,
        addresses: Addresses,
        usage: PeerUsage,
        swarm: Config,
        close_timeout: Duration,
        unix_seconds: UnixSeconds,
        token: CancellationToken,
    ) -> Self {
        let runtime = Spawner::current();
        let (peers, arrivals) = Peers::new(addresses.clone(), usage.clone(), unix_seconds);
        let topics = Topics::new(peers.clone(), endpoint.addr(), runtime.clone());
        let max_message_size = swarm.max_message_size;
        let common = Common { peers, topics, addresses, usage, max_message_size, swarm, close_timeout, token };
        let gossip = Self(Arc::new(Inner { common, drivers: TaskTracker::new(), runtime }));
        let token = gossip.0.common.token.clone();
        task::spawn(gossip.clone().serve_all(arrivals));
        let topics = gossip.0.common.topics.clone();
        let listen = failure_detector::listen(gossip.peers().clone(), move |verdict| topics.publish_verdict(verdict));
        task::spawn(token.clone().run_until_cancelled_owned(listen));
        task::spawn(token.run_until_cancelled_owned(gossip.clone().publish_own_address()));
        gossip
    }

    pub(crate) fn max_message_size(&self) -> usize {
        self.0.common.max_message_size
    }

    /// The most neighbors of a topic.
    pub(crate) fn slots(&self) -> usize {
        self.0.common.swarm.membership.active_view_capacity
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.0.common.peers
    }

    /// Joins a topic. Each subscription receives all events. `policy` selects the addresses of this node that others may put in their
    /// records. The validator of the latest subscription applies.
    pub(crate) fn subscribe(
        &self,
        topic: TopicId,
        policy: AddressHints,
        v2: Option<(&V2Topic, Arc<dyn Validator>)>,
    ) -> Result<(Sender, Subscription)> {
        let Inner { common, drivers, runtime } = &*self.0;
        if common.token.is_cancelled() {
            return Err(Error::Closed("the node"));
        }
        let (id, events, receiver) = Subscription::channel(EVENT_CAPACITY);
        let (v2, validator) = v2.unzip();
        let subscribe = Instruction::Subscribe(id, events, validator);
        let sender = common.topics.send_or_open(topic, v2, subscribe, |access, own_address| {
            let (driver, sender) = GossipDriver::new(topic, access, own_address, policy, common.clone());
            runtime.spawn(drivers.track_future(driver.run().in_current_span()));
            sender
        });
        Ok((sender.clone(), Subscription::new(id, sender, receiver)))
    }

    /// This node's encoded addresses, now and after each change.
    pub(crate) fn own_address(&self, policy: AddressHints) -> BoxStream<'static, Vec<u8>> {
        let max_message_size = self.max_message_size();
        let encode = move |address| peer_data::encode(&address, policy, max_message_size).as_bytes().to_vec();
        self.0.common.peers.endpoint().addresses().map(encode).boxed()
    }

    /// Adds a member's encoded addresses to the address book.
    pub(crate) fn learn(&self, peer: EndpointId, address: &[u8]) {
        if let Some(address) = peer_data::decode_address(peer, address) {
            self.0.common.addresses.learn_second_hand(address);
        }
    }

    /// Like [`Gossip::learn`], but beside the known addresses, which may be those of a process that has ended.
    pub(crate) fn may_be_at(&self, peer: EndpointId, address: Vec<u8>) {
        let (address, _) = peer_data::decode(peer, &PeerData::new(address));
        if let Some(address) = address {
            self.0.common.addresses.may_be_at(address);
        }
    }

    /// Waits until the topics have left, after the token was canceled. Each of them has a limit for that.
    pub(crate) async fn ended(&self) {
        self.0.drivers.close();
        self.0.drivers.wait().await;
    }

    async fn serve_all(self, mut arrivals: mpsc::UnboundedReceiver<Established>) {
        while let Some(Some(established)) = self.0.common.token.run_until_cancelled(arrivals.recv()).await {
            let span = peer_span(&established.connection.remote_id());
            self.0.runtime.spawn(self.clone().serve(established).instrument(span));
        }

        // A connection that stayed in the table would keep the node's port bound.
        arrivals.close();
        while let Some(unserved) = arrivals.recv().await {
            self.peers().remove(&unserved.connection, unserved.number);
        }
    }

    /// Hands the streams of a connection to their topics until it ends.
    async fn serve(self, established: Established) {
        let connection = established.connection.clone();
        let number = established.number;
        let peers = &self.0.common.peers;

        let hints = while_open(&connection, self.take_hints(&connection));
        let proofs = Proofs::new(&connection);
        let streams = async {
            while let Some(stream) = connection.accept_uni().await {
                if !self.route(&connection, number, stream, &proofs).await {
                    connection.close(PROTOCOL_ERROR, b"not a stream of a topic");
                }
            }
        };
        let topics = self.0.common.topics.clone();
        let requests = serve_control(
            peers,
            Arc::new(move |header, proofs| topics.v2_topic_of(header, proofs)),
            &established,
            &proofs,
        );
        tokio::join!(streams, requests, hints);

        tracing::debug!(target: "dtt::node", reason = ?connection.close_reason(), "a connection has ended");
        let older = peers.remove(&connection, number);
        if connection.close_reason() == Some(Closed::ByPeer(Bytes::from_static(NO_ANSWER))) {
            // The peer is back with its key, and we took it for its predecessor: the older connections are those of the
            // predecessor.
            for other in &older {
                peers.close_dead(other);
            }
        }
    }

    /// Reads datagrams until the connection ends. A peer may report another process with our key, or introduce a member.
    async fn take_hints(&self, connection: &Connection) {
        let peer = connection.remote_id();
        let mut hints = 0;
        while let Some(datagram) = connection.read_datagram().await {
            // Somebody whom we did not choose may connect just to make us dial.
            let counts = connection.is_client() || self.peers().usage().contains(&peer);
            if !datagram.is_empty() && counts {
                self.peers().take_datagram(&peer, &datagram);
                sleep(timers::HINT_BACKOFF.delay(hints)).await;
                hints = hints.saturating_add(1);
            }
        }
    }

    /// Hands a stream to its topic. Returns false if it is no stream of a topic.
    async fn route(
        &self,
        transport: &Connection,
        connection: u64,
        (number, stream): (u64, RecvStream),
        proofs: &Proofs,
    ) -> bool {
        let mut frames = frames(stream, self.max_message_size());
        let received_bytes = || transport.counters().received_bytes;
        let header = match unless_silent(timers::HEADER_TIMEOUT, received_bytes, frames.next()).await {
            Ok(Some(Ok(header))) => header,
            // The peer gave up the stream or the connection, or nothing came.
            Ok(Some(Err(error))) => {
                tracing::debug!(target: "dtt::node", %error, "cannot read a stream header");
                return error.kind() != std::io::ErrorKind::InvalidData;
            }
            Ok(None) => return true,
            Err(_) => {
                tracing::debug!(target: "dtt::node", "a stream header timed out");
                return false;
            }
        };
        let Ok(header) = header.as_ref().try_into() else { return false };

        let proofs = proofs.clone();
        let incoming = Incoming {
            peer: transport.remote_id(),
            connection,
            stream: number,
            header,
            topic: None,
            period: None,
            proofs,
            frames,
            first: None,
            previous: Default::default(),
        };
        self.0.common.topics.dispatch(incoming);
        true
    }

    /// Passes each change of this node's addresses to the topics.
    async fn publish_own_address(self) {
        let mut addresses = self.0.common.peers.endpoint().addresses();
        while let Some(address) = addresses.next().await {
            self.peers().clear_all_backoffs();
            self.0.common.topics.publish_own_address(address);
        }
    }
}
