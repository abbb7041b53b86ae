//! Answers the control requests about tunnels (`tunneling.rs`): as the forwarder, and as the member that is dialed.
//!
//! Both ends prove to the forwarder that they are members of one of its topics, and the tunnel lasts no longer than their proofs. The
//! forwarder writes one batch of packets before it reads the next, so QUIC's flow control bounds its memory.

use std::sync::Mutex;

use futures_util::StreamExt;
use iroh::EndpointId;
use tokio::sync::Semaphore;

use super::{
    step::Step,
    tunneling::{self, MAX_PACKET, Tunnel, packets, until, write_packets},
};
use crate::{
    base::{congestion::Congestion, connection::SendStream, sync::Unpoisoned, task, time::Instant},
    peers::{
        control::{FindTopic, open_stream},
        established::Established,
        framing::{Frames, StreamError, read_frame, write_frame},
        manager::Peers,
        stream_auth::{Header, Proofs, StreamAuth},
        timers,
    },
    wire::v2::{Forwarding, Period},
};

/// Tunnels that one connection may ask for. `Peers` limits those of all connections.
const MAX_PER_CONNECTION: usize = 64;

/// The targets that were asked within the last interval, as many as a connection may have tunnels.
#[derive(Default)]
struct DialBacks(Vec<(EndpointId, Instant)>);

impl DialBacks {
    fn admits(&mut self, target: EndpointId, now: Instant) -> bool {
        self.0.retain(|(_, asked)| now < *asked + timers::DIAL_BACK_INTERVAL);
        let is_due = self.0.len() < MAX_PER_CONNECTION && self.0.iter().all(|(other, _)| *other != target);
        self.0.extend(is_due.then_some((target, now)));
        is_due
    }
}

/// The serving side of one connection.
pub(crate) struct Forwarder {
    peers: Peers,
    find_topic: FindTopic,
    established: Established,
    proofs: Proofs,
    capacity: Semaphore,
    dial_backs: Mutex<DialBacks>,
}

impl Forwarder {
    pub(crate) fn new(peers: Peers, find_topic: FindTopic, established: &Established, proofs: Proofs) -> Self {
        let capacity = Semaphore::new(MAX_PER_CONNECTION);
        let dial_backs = Mutex::default();
        Self { peers, find_topic, established: established.clone(), proofs, capacity, dial_backs }
    }

    /// Answers a request whose stream began with `header`, for as long as the tunnel or the reservation lasts. A stream that ends without a
    /// frame is a refusal.
    pub(crate) async fn answer(
        &self,
        request: Forwarding,
        header: &Header,
        mut send: SendStream,
        mut frames: Frames,
    ) -> Result<(), StreamError> {
        let connection = &self.established.connection;
        if connection.is_tunneled() {
            return Err(StreamError::Refused("no tunnel within a tunnel"));
        }

        let peer = connection.remote_id();
        let auth = (self.find_topic)(header, &self.proofs).ok_or(StreamError::Unauthenticated)?.auth;
        auth.routes().add_member(peer);
        frames.decoder_mut().set_max_frame_length(MAX_PACKET);
        let _used = self.peers.usage().using(peer);
        let is_over = until(|| !self.proves(header, &self.proofs, &auth));

        let (Forwarding::To(other) | Forwarding::From(other)) = request else {
            write_frame(&mut send, &[], timers::FRAME_TIMEOUT).await?;
            return tokio::select! {
                biased;
                () = is_over => Ok(()),
                // The peer reserves again, on the newer connection.
                () = self.established.replaced() => Ok(()),
                _ = frames.next() => Ok(()),
            };
        };

        let other = EndpointId::from_bytes(&other)
            .ok()
            .filter(|it| ![peer, self.peers.endpoint().id()].contains(it))
            .ok_or(StreamError::Malformed)?;
        let _capacity = self
            .capacity
            .try_acquire()
            .and_then(|own| Ok((own, self.peers.tunnel_capacity().try_acquire()?)))
            .or(Err(StreamError::Refused("too many tunnels")))?;

        if matches!(request, Forwarding::To(_)) {
            return tokio::select! {
                biased;
                () = is_over => Ok(()),
                ended = self.forward(peer, other, &auth, send, frames) => ended,
            };
        }

        // A handshake's packets would cross this node's link even if they were ignored, so the tunnel itself waits for the turn.
        if self.peers.connection_to(&other).is_none() && !self.peers.own_link().try_urgent_turn(Some(other)) {
            return Err(StreamError::Refused("this node's link is busy"));
        }

        let proof = auth
            .header(connection, self.peers.endpoint().id(), Period::at(self.peers.unix_seconds()))
            .ok_or(StreamError::Unauthenticated)?;
        write_frame(&mut send, &proof, timers::FRAME_TIMEOUT).await?;
        read_frame(&mut frames, timers::FRAME_TIMEOUT).await?;

        tokio::select! {
            biased;
            () = is_over => {}
            () = tunneling::carry(&self.peers, other, Tunnel { forwarder: peer, send, frames }) => {}
        }
        task::spawn(tunneling::replace(self.peers.clone(), other, auth.clone()));
        Ok(())
    }

    async fn forward(
        &self,
        dialer: EndpointId,
        target: EndpointId,
        auth: &StreamAuth,
        mut send: SendStream,
        frames: Frames,
    ) -> Result<(), StreamError> {
        let Some(connection) = tunneling::without_tunnel(&self.peers, &target) else {
            self.ask_to_dial_back(target);
            return Err(StreamError::NotConnected);
        };

        // A weak target takes one handshake at a time. The requests of all who wait for their turn would fill its link.
        if self.peers.has_just_refused_tunnel(&target) {
            return Err(StreamError::Refused("the target is busy"));
        }

        let _used = self.peers.usage().using(target);
        let _tunnel = [dialer, target].map(|end| self.peers.usage().tunnel(end));
        let request = Forwarding::From(*dialer.as_bytes()).to_bytes();
        let (mut onward, mut back) =
            open_stream(&self.peers, &connection, auth, &request, timers::TUNNEL_OPEN_TIMEOUT, MAX_PACKET).await?;

        let answer = read_frame(&mut back, timers::TUNNEL_OPEN_TIMEOUT).await;
        if answer.is_err() && connection.delays().is_some_and(|it| it.congestion() == Congestion::Congested) {
            self.peers.note_refused_tunnel(&target);
        }
        let proof = Header::try_from(&answer?[..]).or(Err(StreamError::Malformed))?;
        let proofs = Proofs::new(&connection);
        if !self.proves(&proof, &proofs, auth) {
            return Err(StreamError::Unauthenticated);
        }

        write_frame(&mut send, &[], timers::FRAME_TIMEOUT).await?;
        tokio::select! {
            biased;
            () = until(|| !self.proves(&proof, &proofs, auth) || self.peers.is_gone(&target)) => {}
            () = write_packets(&mut onward, packets(frames)) => {}
            () = write_packets(&mut send, packets(back)) => {}
        }
        Ok(())
    }

    /// A target behind a NAT may have no connection to any reachable member. If it makes one, the dialer's next request succeeds.
    fn ask_to_dial_back(&self, target: EndpointId) {
        if !self.peers.is_unreachable() && self.dial_backs.lock().unpoisoned().admits(target, Instant::now()) {
            self.peers.queue_hole_punch(Step::Introduce(target));
        }
    }

    /// Whether the proof is still valid, and the topic still open.
    fn proves(&self, header: &Header, proofs: &Proofs, auth: &StreamAuth) -> bool {
        (self.find_topic)(header, proofs).is_some_and(|open| open.auth.number() == auth.number())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::peers::framing;
    use crate::peers::framing::Frames;
    use crate::peers::framing::write_frame;
    use bytes::Bytes;
    use std::{net::Ipv4Addr, sync::Arc};

    use iroh::{
        Endpoint, RelayMode,
        endpoint::{PortmapperConfig, presets},
    };
    use iroh_gossip::net::GOSSIP_ALPN;

    use super::*;
    use crate::peers::manager::MAX_TUNNELS;
    use crate::{
        base::{clock::unix_seconds, connection::Connection},
        node::{JoinOptions, Node, Testnet},
        transport::transport_config,
        wire::v2::{Ticket, TopicKeys},
    };

    /// One end, which speaks the protocol by hand.
    struct End {
        endpoint: Endpoint,
        connection: Connection,
        auth: StreamAuth,
    }

    impl End {
        async fn new(forwarder: &Node, ticket: &Ticket) -> Self {
            let builder = Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled);
            let builder = builder.portmapper_config(PortmapperConfig::Disabled).transport_config(transport_config());
            let endpoint =
                builder.clear_ip_transports().bind_addr((Ipv4Addr::LOCALHOST, 0)).unwrap().bind().await.unwrap();
            let connection = Arc::new(endpoint.connect(forwarder.addr(), GOSSIP_ALPN).await.unwrap());
            Self {
                endpoint,
                connection,
                auth: StreamAuth::new(TopicKeys::new(ticket.root().clone(), None), true, None),
            }
        }

        fn proof(&self) -> Header {
            self.auth.header(&self.connection, self.endpoint.id(), Period::at(unix_seconds())).unwrap()
        }

        /// Agrees to every tunnel, and sends each packet back.
        fn echo(self) -> EndpointId {
            let id = self.endpoint.id();
            tokio::spawn(async move {
                while let Some((mut send, receive)) = self.connection.accept_bi().await {
                    let answer = futures_util::stream::iter([Bytes::copy_from_slice(&self.proof())]);
                    let answer = answer.chain(packets(framing::frames(receive, 2 * MAX_PACKET)).skip(2)).boxed();
                    tokio::spawn(async move { write_packets(&mut send, answer).await });
                }
            });
            id
        }

        async fn tunnel(&self, to: EndpointId) -> Option<(SendStream, Frames)> {
            let (mut send, receive) = self.connection.open_bi().await.unwrap();
            for frame in [&self.proof()[..], &Forwarding::To(*to.as_bytes()).to_bytes()] {
                write_frame(&mut send, frame, timers::FRAME_TIMEOUT).await.ok()?;
            }
            let mut frames = framing::frames(receive, 2 * MAX_PACKET);
            frames.next().await?.ok().map(|_| (send, frames))
        }

        /// On a busy machine, the forwarder may give up on the other end.
        async fn insist(&self, to: EndpointId) -> (SendStream, Frames) {
            loop {
                if let Some(tunnel) = self.tunnel(to).await {
                    return tunnel;
                }
            }
        }
    }

    #[test]
    fn a_connection_has_each_target_asked_once_in_an_interval_and_no_more_than_its_limit() {
        let targets = (0..=MAX_PER_CONNECTION as u8).map(|seed| iroh::SecretKey::from_bytes(&[seed; 32]).public());
        let (mut dial_backs, start) = (DialBacks::default(), Instant::now());
        let mut admitted = |after| targets.clone().filter(|it| dial_backs.admits(*it, start + after)).count();
        assert_eq!(admitted(Duration::ZERO), MAX_PER_CONNECTION);
        assert_eq!(admitted(timers::DIAL_BACK_INTERVAL - Duration::from_millis(1)), 0);
        assert_eq!(admitted(timers::DIAL_BACK_INTERVAL), MAX_PER_CONNECTION);
        let (mut dial_backs, target) = (DialBacks::default(), iroh::SecretKey::from_bytes(&[1; 32]).public());
        assert!(dial_backs.admits(target, start) && !dial_backs.admits(target, start));
    }

    #[tokio::test]
    async fn only_members_get_tunnels_and_only_within_the_limits() {
        let node = Node::spawn(Testnet::node_config_for(&["127.0.0.1:1".into()]).build()).await.unwrap();
        let tickets = [Ticket::random(), Ticket::random(), Ticket::random()];
        let [ticket, other_topic, unknown] = &tickets;
        let mut topics = Vec::new();
        for ticket in [ticket, other_topic] {
            topics.push(node.join_ticket(ticket, JoinOptions::default()).await.unwrap());
        }
        let (dialer, member) = (End::new(&node, ticket).await, End::new(&node, ticket).await.echo());
        let mut open = vec![dialer.insist(member).await];
        for ticket in [other_topic, unknown] {
            let outsider = End::new(&node, ticket).await;
            assert!(outsider.tunnel(member).await.is_none());
            assert!(dialer.tunnel(outsider.echo()).await.is_none());
        }
        for nobody in [node.id(), dialer.endpoint.id()] {
            assert!(dialer.tunnel(nobody).await.is_none());
        }
        while open.len() < MAX_PER_CONNECTION {
            open.push(dialer.insist(member).await);
        }
        assert!(dialer.tunnel(member).await.is_none());
        let mut dialers = Vec::new();
        while open.len() < MAX_TUNNELS {
            let next = End::new(&node, ticket).await;
            for _ in 0..MAX_PER_CONNECTION {
                open.push(next.insist(member).await);
            }
            dialers.push(next);
        }
        assert!(End::new(&node, ticket).await.tunnel(member).await.is_none());
        let (send, frames) = &mut open[0];
        for size in [MAX_PACKET, MAX_PACKET + 1] {
            let _ = write_frame(send, &vec![7; size], timers::FRAME_TIMEOUT).await;
            let back = frames.next().await.and_then(Result::ok);
            assert_eq!(back.map(|packet| packet.len()), (size == MAX_PACKET).then_some(size));
        }
        // The tunnel that has ended frees its slot.
        let (_send, mut frames) = dialer.insist(member).await;
        topics[0].close().await.unwrap();
        assert!(!matches!(frames.next().await, Some(Ok(_))));
    }
}
