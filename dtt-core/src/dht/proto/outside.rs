//! How this client's packets look from outside, as the nodes that answer tell it (BEP 42).

use std::{
    collections::{HashSet, VecDeque},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

/// The last nodes that are heard, and how many of them have to agree. Any one may lie.
const WITNESSES: usize = 16;
const AGREE: usize = 3;
/// Older answers than this make way for a new one. A client may ask the same few nodes for long, which would never outvote the others.
const RECENT: Duration = Duration::from_secs(30);

/// What most nodes agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ExternalAddress {
    pub(crate) ip: IpAddr,
    /// Whether the NAT takes another port for each destination (a symmetric NAT). Nobody can tell others a port to dial then.
    pub(crate) is_symmetric: bool,
}

/// Who has seen which address and when, the latest first. The port is 0 if a node did not say it.
#[derive(Debug, Default)]
pub(super) struct Witnesses(VecDeque<(IpAddr, SocketAddr, Duration)>);

impl Witnesses {
    pub(super) fn add(&mut self, witness: IpAddr, seen: SocketAddr, now: Duration) {
        self.0.retain(|(other, _, at)| *other != witness && now.saturating_sub(*at) < RECENT);
        self.0.push_front((witness, seen, now));
        self.0.truncate(WITNESSES);
    }

    pub(super) fn agreed(&self) -> Option<ExternalAddress> {
        let with = |ip: IpAddr| self.0.iter().map(|(_, seen, _)| seen).filter(move |seen| seen.ip() == ip);
        let is_agreed = |ip: &IpAddr| with(*ip).count() >= AGREE.max(self.0.len() / 2 + 1);
        let ip = self.0.iter().map(|(_, seen, _)| seen.ip()).find(is_agreed)?;
        let ports: Vec<u16> = with(ip).map(SocketAddr::port).filter(|port| *port != 0).collect();
        // A new socket has another port, too, but then many nodes see the same one.
        let different = ports.iter().collect::<HashSet<_>>().len();
        Some(ExternalAddress { ip, is_symmetric: different >= AGREE.max(ports.len() / 2 + 1) })
    }
}
