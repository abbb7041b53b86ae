//! The external address, by a vote of the responding nodes (BEP 42).

use std::{
    collections::{HashSet, VecDeque},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use crate::dht::timers;

/// How many recent votes are kept, and how many must agree. Any one may be false.
const MAX_VOTES: usize = 16;
const QUORUM: usize = 3;

/// What most nodes agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ExternalAddress {
    pub(crate) ip: IpAddr,
    /// Whether the NAT takes another port for each destination (a symmetric NAT). Nobody can tell others a port to dial then.
    pub(crate) is_symmetric: bool,
}

/// Voter, reported address and time, latest first. The port is 0 if it was not reported.
#[derive(Debug, Default)]
pub(super) struct AddressVotes(VecDeque<(IpAddr, SocketAddr, Duration)>);

impl AddressVotes {
    pub(super) fn add(&mut self, witness: IpAddr, seen: SocketAddr, now: Duration) {
        self.0.retain(|(other, _, at)| *other != witness && now.saturating_sub(*at) < timers::ADDRESS_VOTE_TTL);
        self.0.push_front((witness, seen, now));
        self.0.truncate(MAX_VOTES);
    }

    pub(super) fn agreed(&self) -> Option<ExternalAddress> {
        let with = |ip: IpAddr| self.0.iter().map(|(_, seen, _)| seen).filter(move |seen| seen.ip() == ip);
        let is_agreed = |ip: &IpAddr| with(*ip).count() >= QUORUM.max(self.0.len() / 2 + 1);
        let ip = self.0.iter().map(|(_, seen, _)| seen.ip()).find(is_agreed)?;
        let ports: Vec<u16> = with(ip).map(SocketAddr::port).filter(|port| *port != 0).collect();
        // A new socket has another port, too, but then many nodes see the same one.
        let different = ports.iter().collect::<HashSet<_>>().len();
        Some(ExternalAddress { ip, is_symmetric: different >= QUORUM.max(ports.len() / 2 + 1) })
    }
}
