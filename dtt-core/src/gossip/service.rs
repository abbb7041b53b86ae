//! A node's own gossip layer: peers, topics, and the streams between them.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    future::Either,
    stream::{self, BoxStream},
};
use iroh::EndpointId;
use iroh_gossip::proto::{Config, PeerData, TopicId};
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::Instrument;

use super::{
    channel::{Control, Sender, Subscription},
    driver::{Common, Member},
    frame::{Incoming, frames},
    peer_data,
    topics::Topics,
};
use crate::{
    base::{
        connection::{Closed, Connection, RecvStream},
        error::{Error, Result},
        mode::Suspension,
        task::{self, Spawner},
        time::{sleep, timeout},
    },
    config::AddressHints,
    peers::{
        Answer, Dial, Door, NO_ANSWER, NONSENSE, Need, Neighborhood, Peers, Private, Proofs, Query, Standing,
        UnixSeconds, control::server, failure_detector, nat_traversal::reservation,
    },
    requests::{Failure, client},
    transport::{Addresses, SharedEndpoint},
    wire::v2::{BehindNat, Card, Question},
};

/// How long a stream without its first bytes may hold up the streams that are opened after it.
const HEADER: Duration = Duration::from_secs(10);
/// The pause after a hint of one connection, which grows with each of the first four. Meanwhile, newer datagrams replace older ones.
const HINT_SPACING: Duration = Duration::from_millis(250);

/// A node's gossip layer. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Gossip(Arc<Inner>);

struct Inner {
    common: Common,
    members: TaskTracker,
    /// The runtime on which the node was started. Topics may be opened on other runtimes, which end before it.
    runtime: Spawner,
}

impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gossip").field("id", &self.0.common.peers.endpoint().id()).finish_non_exhaustive()
    }
}

impl Gossip {
    /// A gossip layer that lives until the token is cancelled.
    pub(crate) fn new(
        endpoint: SharedEndpoint,
        addresses: Addresses,
        neighborhood: Neighborhood,
        swarm: Config,
        close_timeout: Duration,
        unix_seconds: UnixSeconds,
        token: CancellationToken,
    ) -> Self {
        let runtime = Spawner::current();
        let (peers, arrivals) = Peers::new(addresses.clone(), neighborhood.clone(), unix_seconds);
        let topics = Topics::new(peers.clone(), endpoint.addr(), runtime.clone());
        let max_message_size = swarm.max_message_size;
        let common = Common { peers, topics, addresses, neighborhood, max_message_size, swarm, close_timeout, token };
        let gossip = Self(Arc::new(Inner { common, members: TaskTracker::new(), runtime }));
        let token = gossip.0.common.token.clone();
        task::spawn(token.clone().run_until_cancelled_owned(gossip.clone().serve_all(arrivals)));
        let listen = failure_detector::listen(gossip.0.common.peers.clone(), gossip.0.common.topics.clone());
        task::spawn(token.clone().run_until_cancelled_owned(listen));
        task::spawn(token.run_until_cancelled_owned(gossip.clone().tell_own_address()));
        gossip
    }

    /// The node's id.
    pub(crate) fn id(&self) -> EndpointId {
        self.0.common.peers.endpoint().id()
    }

    pub(crate) fn suspension(&self) -> &Suspension {
        self.0.common.peers.endpoint().suspension()
    }

    pub(crate) fn max_message_size(&self) -> usize {
        self.0.common.max_message_size
    }

    pub(crate) fn neighborhood(&self) -> &Neighborhood {
        &self.0.common.neighborhood
    }

    /// Joins a topic, with room for `capacity` events that wait. A second subscription hears everything as well. `policy`
    /// decides what others' records may say of this node.
    pub(crate) fn subscribe(
        &self,
        topic: TopicId,
        capacity: usize,
        policy: AddressHints,
        private: Option<&Private>,
    ) -> Result<(Sender, Subscription)> {
        let Inner { common, members, runtime } = &*self.0;
        if common.token.is_cancelled() {
            return Err(Error::Closed("the node"));
        }
        let (id, events, receiver) = Subscription::channel(capacity);
        let sender = common.topics.tell(topic, private, Control::Subscribe(id, events), |own_address| {
            let door = private.map(|private| private.door.clone());
            let (member, sender) = Member::new(topic, door, own_address, policy, common.clone());
            runtime.spawn(members.track_future(member.run().in_current_span()));
            sender
        });
        Ok((sender.clone(), Subscription::new(id, sender, receiver)))
    }

    /// Takes in a connection that a peer opened.
    pub(crate) fn take(&self, connection: Connection) {
        self.0.common.peers.take(connection);
    }

    /// See [`Peers::dial`].
    pub(crate) fn dial(&self, peer: EndpointId, need: Need) -> Dial {
        self.0.common.peers.dial(peer, need)
    }

    /// See [`Peers::due`].
    pub(crate) async fn due(&self, peer: EndpointId) {
        self.0.common.peers.due(peer).await;
    }

    /// See [`Peers::connect`]. Returns whether there is a connection.
    pub(crate) async fn connect(&self, peer: EndpointId) -> bool {
        self.0.common.peers.connect(peer).await.is_some()
    }

    /// See [`Peers::clear_backoff`].
    pub(crate) fn clear_backoff(&self, peer: &EndpointId) {
        self.0.common.peers.clear_backoff(peer);
    }

    /// See [`Peers::clear_all_backoffs`].
    pub(crate) fn clear_all_backoffs(&self) {
        self.0.common.peers.clear_all_backoffs();
    }

    /// Asks another member of a private topic, and adds to the question what comes from `more`. `None` if there is no
    /// connection to it. The frames end with the answer.
    pub(crate) async fn ask(
        &self,
        peer: EndpointId,
        door: &Door,
        question: &Question,
        more: mpsc::UnboundedReceiver<Bytes>,
    ) -> Option<BoxStream<'static, Bytes>> {
        let answer = self.query(peer, door, question.clone().into(), more).await?;
        Some(answer.filter_map(std::future::ready).boxed())
    }

    /// The same for whoever has to know whether the answer is complete.
    pub(crate) async fn query(
        &self,
        peer: EndpointId,
        door: &Door,
        query: Query,
        more: mpsc::UnboundedReceiver<Bytes>,
    ) -> Option<Answer> {
        server::ask(&self.0.common.peers, peer, door, &query, more, self.max_message_size()).await
    }

    /// Runs `work`, and ends the connections to a peer as soon as the failure detector is sure of it.
    pub(crate) async fn closing_if_gone<T>(&self, peer: EndpointId, work: impl Future<Output = T>) -> T {
        let (peers, mut work) = (&self.0.common.peers, std::pin::pin!(work));
        tokio::select! {
            biased;
            () = peers.gone(peer) => peers.close_if_gone(&peer),
            done = &mut work => return done,
        }
        work.await
    }

    /// Where this node can be reached, as it tells other members, now and after each change.
    pub(crate) fn own_address(&self, policy: AddressHints) -> BoxStream<'static, Vec<u8>> {
        let max_message_size = self.max_message_size();
        let encode = move |address| peer_data::encode(&address, policy, max_message_size).as_bytes().to_vec();
        self.0.common.peers.endpoint().addresses().map(encode).boxed()
    }

    /// A member says where it can be reached.
    pub(crate) fn learn(&self, peer: EndpointId, address: &[u8]) {
        let (address, _) = peer_data::decode(peer, &PeerData::new(address.to_vec()));
        address.into_iter().for_each(|address| self.0.common.addresses.learn_second_hand(address));
    }

    /// [`Gossip::own_address`] for the node's card. Behind a NAT, it also names a forwarder, whose reservation lasts as long as the stream.
    pub(crate) fn card_address(&self, door: &Door, policy: AddressHints) -> BoxStream<'static, Vec<u8>> {
        let reservation = reservation::follow(self.0.common.peers.clone(), door.clone());
        let (mut address, mut behind_nat) = (Vec::new(), None);
        let joined = move |change| {
            match change {
                Either::Left(new) => address = new,
                Either::Right(new) if new == behind_nat => return std::future::ready(None),
                Either::Right(new) => behind_nat = new,
            }
            let end = behind_nat.map(BehindNat::to_bytes).unwrap_or_default();
            std::future::ready((!address.is_empty()).then(|| [&address[..], &end].concat()))
        };
        stream::select(self.own_address(policy).map(Either::Left), reservation.map(Either::Right))
            .filter_map(joined)
            .boxed()
    }

    /// [`Gossip::learn`] for a member's card.
    pub(crate) fn learn_card(&self, door: &Door, member: EndpointId, card: &Card) {
        self.learn(member, &card.address);
        if card.left { door.routes().forget(&member) } else { door.routes().learn(member, &card.address) }
    }

    /// Makes a peer show that it is there, unless it was probed within `interval`.
    pub(crate) fn probe(&self, peer: &EndpointId, interval: Duration) {
        self.0.common.peers.probe(peer, interval);
    }

    /// Sends a program's request to a member, which need not be a neighbor. Request and answer have at most `most` bytes.
    /// `locate` is asked for the member's address if the known ones lead nowhere.
    pub(crate) async fn request(
        &self,
        peer: EndpointId,
        door: &Door,
        content: Bytes,
        most: usize,
        locate: impl Future<Output = Option<Vec<u8>>>,
    ) -> Result<Bytes, Failure> {
        let Common { peers, neighborhood, addresses, .. } = &self.0.common;
        let locate = async {
            // Beside the known addresses, which may be those of a process that has ended.
            let (address, _) = peer_data::decode(peer, &PeerData::new(locate.await?));
            address.into_iter().for_each(|address| addresses.may_be_at(address));
            Some(())
        };
        client::request(peers, neighborhood, peer, door, content, most, locate).await
    }

    /// Whether a peer answers nothing, as far as is known.
    pub(crate) fn is_silent(&self, peer: &EndpointId) -> bool {
        self.0.common.peers.is_silent(peer)
    }

    /// Whether the failure detector is sure of a peer.
    pub(crate) fn is_gone(&self, peer: &EndpointId) -> bool {
        self.0.common.peers.is_gone(peer)
    }

    /// Whether there is a connection to a peer, and the failure detector does not suspect it.
    pub(crate) fn is_responsive(&self, peer: &EndpointId) -> bool {
        self.0.common.peers.connection_to(peer).is_some() && !self.is_silent(peer)
    }

    /// Closes a connection whose peer is gone.
    pub(crate) fn close_dead(&self, dead: &Connection) {
        self.0.common.peers.close_dead(dead);
    }

    /// Waits until the topics have left, after the token was cancelled. Each of them has a limit for that.
    pub(crate) async fn ended(&self) {
        self.0.members.close();
        self.0.members.wait().await;
    }

    async fn serve_all(self, mut arrivals: mpsc::UnboundedReceiver<Standing>) {
        while let Some(standing) = arrivals.recv().await {
            self.0.runtime.spawn(self.clone().serve(standing));
        }
    }

    /// Hands the streams of a connection to their topics until it ends.
    async fn serve(self, Standing { connection, number, .. }: Standing) {
        let peers = &self.0.common.peers;
        let hints = self.take_hints(&connection);
        let proofs = Proofs::new(&connection);
        let streams = async {
            while let Some(stream) = connection.accept_uni().await {
                if !self.route(connection.remote_id(), number, stream, &proofs).await {
                    connection.close(NONSENSE, b"not a stream of a topic");
                }
            }
        };
        let questions = server::answer_all(peers, &self.0.common.topics, &connection, &proofs);
        tokio::join!(streams, questions, hints);
        let older = peers.remove(&connection, number);
        if connection.close_reason() == Some(Closed::ByPeer(Bytes::from_static(NO_ANSWER))) {
            // The peer is back with its key, and we took it for its predecessor: the older connections are those of the
            // predecessor.
            older.iter().for_each(|other| peers.close_dead(other));
        }
    }

    /// Reads datagrams until the connection ends. A peer may tell of another process with our key, or introduce a member.
    async fn take_hints(&self, connection: &Connection) {
        let peer = connection.remote_id();
        let mut hints = 0;
        while let Some(datagram) = connection.read_datagram().await {
            // Somebody whom we did not choose may connect just to make us dial.
            let counts = connection.is_client() || self.neighborhood().contains(&peer);
            if !datagram.is_empty() && counts {
                self.0.common.addresses.take_datagram(&datagram);
                hints = 4.min(hints + 1);
                sleep(HINT_SPACING * hints).await;
            }
        }
    }

    /// Hands a stream to its topic. Returns false if it is no stream of a topic.
    async fn route(
        &self,
        peer: EndpointId,
        connection: u64,
        (number, stream): (u64, RecvStream),
        proofs: &Proofs,
    ) -> bool {
        let mut frames = frames(stream, self.max_message_size());
        let header = match timeout(HEADER, frames.next()).await {
            Ok(Some(Ok(header))) => header,
            // The peer gave up the stream or the connection, or nothing came.
            Ok(Some(Err(error))) => return error.kind() != std::io::ErrorKind::InvalidData,
            Ok(None) => return true,
            Err(_) => return false,
        };
        let Ok(header) = header.as_ref().try_into() else { return false };
        let proofs = proofs.clone();
        let incoming = Incoming {
            peer,
            connection,
            stream: number,
            header,
            topic: None,
            period: None,
            proofs,
            frames,
            first: None,
        };
        self.0.common.topics.hand_over(incoming);
        true
    }

    /// Tells the topics at which addresses this node can be reached, whenever they change.
    async fn tell_own_address(self) {
        let mut addresses = self.0.common.peers.endpoint().addresses();
        while let Some(address) = addresses.next().await {
            self.clear_all_backoffs();
            self.0.common.topics.tell_own_address(address);
        }
    }
}
