//! Hole punching through a common neighbor, as in BEP 55.
//!
//! A node behind a NAT whose dial stalls notifies its neighbors. A common neighbor sends the dialer's observed address to the target, which
//! dials back. The simultaneous dials open both NATs.

use std::{collections::HashSet, net::SocketAddr};

use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::{EndpointAddr, EndpointId, TransportAddr};
use rand::seq::IteratorRandom;
use tokio::sync::mpsc;

use super::step::{MAX_PENDING, Step};
use crate::{
    base::connection::Connection,
    peers::{connections::Connections, dial_backoff::DialPriority, manager::Peers},
    transport::Addresses,
    wire::v2::Introduction,
};

fn ask(dialer: &EndpointId, target: &EndpointId) -> Bytes {
    Introduction::Ask(*dialer.as_bytes(), digest(dialer, target)).to_bytes().into()
}

fn dial(dialer: &EndpointId, address: SocketAddr) -> Bytes {
    Introduction::Dial(*dialer.as_bytes(), address).to_bytes().into()
}

fn digest(dialer: &EndpointId, target: &EndpointId) -> [u8; 32] {
    Introduction::digest(dialer.as_bytes(), target.as_bytes())
}

/// A node's part in all three roles.
pub(crate) struct HolePuncher {
    pub(crate) addresses: Addresses,
    pub(crate) connections: Connections,
    pub(crate) peers: Peers,
}

impl HolePuncher {
    /// `topics` gives the neighbors of each topic, or `None` if the node is to send nothing of its own accord.
    pub(crate) async fn run<F>(self, mut steps: mpsc::Receiver<Step>, topics: impl Fn() -> F)
    where
        F: Future<Output = Option<Vec<HashSet<EndpointId>>>>,
    {
        let me = self.addresses.endpoint().id();
        let mut dials = FuturesUnordered::new();
        loop {
            let step = tokio::select! {
                biased;
                Some(_) = dials.next() => continue,
                Some(step) = steps.recv() => step,
                else => return,
            };

            let Some(topics) = topics().await else { continue };
            match step {
                Step::Introduce(target) => {
                    let neighbors: HashSet<_> = topics.into_iter().flatten().collect();
                    for neighbor in neighbors.into_iter().sample(&mut rand::rng(), MAX_PENDING) {
                        self.send(&neighbor, ask(&me, &target));
                    }
                }
                Step::Ask(dialer, digest) => {
                    if let Some((target, address)) = target(&topics, &dialer, &digest).zip(self.seen_at(&dialer)) {
                        self.send(&target, dial(&dialer, address));
                    }
                }
                Step::Dial(dialer, address) => {
                    let is_wanted = dialer != me && dials.len() < MAX_PENDING && self.connection(&dialer).is_none();
                    // Both dials have to be under way at once, so this one is not worth a wait for its turn.
                    if is_wanted && self.peers.own_link().try_urgent_turn(Some(dialer)) {
                        tracing::debug!(target: "dtt::node", peer = %dialer.fmt_short(), "dialing back");
                        self.addresses.may_be_at(EndpointAddr::new(dialer).with_ip_addr(address));
                        dials.push(self.peers.dial(dialer, DialPriority::Waiting));
                    }
                }
            }
        }
    }

    fn connection(&self, peer: &EndpointId) -> Option<Connection> {
        self.connections.to(peer).pop().map(|(connection, _)| connection)
    }

    /// If the datagram is lost, the next dial tries again.
    fn send(&self, peer: &EndpointId, datagram: Bytes) {
        if let Some(connection) = self.connection(peer) {
            connection.send_datagram(datagram);
        }
    }

    fn seen_at(&self, peer: &EndpointId) -> Option<SocketAddr> {
        self.connection(peer)?.paths().into_iter().find_map(|path| match path.remote {
            TransportAddr::Ip(address) => Some(address),
            _ => None,
        })
    }
}

/// The neighbor that a dialer asks for. Only members of one topic are introduced to each other.
fn target(topics: &[HashSet<EndpointId>], dialer: &EndpointId, asked: &[u8; 32]) -> Option<EndpointId> {
    let common = topics.iter().filter(|neighbors| neighbors.contains(dialer));
    common.flatten().copied().find(|target| digest(dialer, target) == *asked)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(seed: u8) -> EndpointId {
        iroh::SecretKey::from_bytes(&[seed; 32]).public()
    }

    #[test]
    fn datagrams_are_read_whole_and_with_an_address_that_can_be_dialed() {
        let (asked, address) = (ask(&id(1), &id(2)), ([203, 0, 113, 1], 4433).into());
        assert_eq!(Step::read(&id(1), &asked), Some(Step::Ask(id(1), digest(&id(1), &id(2)))));
        assert!((0..asked.len()).all(|length| Step::read(&id(1), &asked[..length]).is_none()));
        assert_eq!(Step::read(&id(3), &dial(&id(1), address)), Some(Step::Dial(id(1), address)));
        for nowhere in ["224.0.0.1:1", "203.0.113.1:0"] {
            assert_eq!(Step::read(&id(3), &dial(&id(1), nowhere.parse().unwrap())), None);
        }
    }

    #[test]
    fn nobody_asks_in_the_name_of_another_node() {
        assert_eq!(Step::read(&id(3), &ask(&id(1), &id(2))), None);
    }

    #[test]
    fn only_neighbors_on_one_topic_are_introduced() {
        let topics = [[1, 2], [2, 3]].map(|seeds| HashSet::from(seeds.map(id)));
        let introduced = |dialer, to| target(&topics, &id(dialer), &digest(&id(dialer), &id(to)));
        assert_eq!([introduced(1, 2), introduced(1, 3), introduced(4, 2)], [Some(id(2)), None, None]);
    }
}
