//! Rate limits that protect DHT nodes and home routers, and the round-trip estimate.

use std::{
    collections::{HashMap, VecDeque},
    net::SocketAddr,
    time::Duration,
};

use crate::dht::timers;

/// libtorrent's nodes block an address for five minutes after 50 packets in ten seconds (`dht_block_ratelimit`). Several processes may
/// share an address.
const TO_ONE_NODE: usize = 18;
/// A node that ignores `get` receives no stores, so their share is free for `find_node`. It is counted separately, or
/// searches that wait for one bootstrap node would use it up with `get`.
const FINDS: usize = TO_ONE_NODE - Share::Urgent as usize;
/// Distinct destinations within `NAT_ENTRY_TTL`. A home router keeps an entry for each, and small ones have 1,500.
const NODES: usize = 1450;
/// Packets a second, and how many may come at once.
const RATE: u32 = 250;
const BURST: u32 = 120;

/// Round-trip samples for the median.
const SAMPLES: usize = 15;

/// The round-trip estimator (RFC 6298).
#[derive(Debug, Default)]
pub(super) struct RoundTrips {
    mean: Duration,
    deviation: Duration,
    last: VecDeque<Duration>,
    /// A few slow nodes move the mean, and only a slow link moves this.
    median: Duration,
}

impl RoundTrips {
    pub(super) fn add(&mut self, took: Duration) {
        if self.mean.is_zero() {
            self.mean = took;
            self.deviation = took / 2;
        } else {
            self.deviation = (self.deviation * 3 + self.mean.abs_diff(took)) / 4;
            self.mean = (self.mean * 7 + took) / 8;
        }

        self.last.push_front(took);
        self.last.truncate(SAMPLES);
        let mut sorted = Vec::from(self.last.clone());
        sorted.sort_unstable();
        self.median = sorted[(sorted.len() - 1) / 2];
    }

    /// The time within which most responses arrive. It exceeds `at_most` only on a slow link.
    pub(super) fn usual(&self, at_most: Duration) -> Duration {
        let at_most = at_most.max(self.median * 3 / 2);
        if self.mean.is_zero() {
            at_most
        } else {
            (self.mean + self.deviation * 4).max(timers::MIN_LATE_AFTER).min(at_most)
        }
    }

    /// The query timeout.
    pub(super) fn query_timeout(&self, at_least: Duration) -> Duration {
        at_least.max(self.median * 3)
    }
}

/// The part of a node's quota that a packet may use. The rest is reserved, so that lookups cannot starve stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Share {
    UrgentStore = TO_ONE_NODE as isize,
    Urgent = 15,
    Store = 12,
    Rest = 10,
}

/// Whether a packet may go to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Now,
    /// The limit for this destination is reached.
    NodeLimited,
    /// The limit for the whole process is reached.
    ProcessLimited,
}

#[derive(Debug, Default)]
pub(super) struct Budget {
    /// When the last packets went to each node.
    nodes: HashMap<SocketAddr, VecDeque<Duration>>,
    /// When `find_node` went to which nodes recently.
    finds: VecDeque<(Duration, SocketAddr)>,
    /// The pacer's virtual time: when all packets so far would have left at the steady rate.
    paid: Duration,
}

impl Budget {
    pub(super) fn verdict(&mut self, to: &SocketAddr, share: Share, now: Duration) -> Verdict {
        self.nodes
            .retain(|_, times| times.back().is_some_and(|last| now.saturating_sub(*last) < timers::NAT_ENTRY_TTL));
        let is_full = |times: &VecDeque<Duration>| {
            times
                .iter()
                .nth_back(share as usize - 1)
                .is_some_and(|first| now.saturating_sub(*first) < timers::RATE_WINDOW)
        };
        match self.nodes.get(to) {
            Some(times) if is_full(times) => Verdict::NodeLimited,
            None if self.nodes.len() >= NODES => Verdict::ProcessLimited,
            _ => self.pace(now),
        }
    }

    /// Whether `find_node` may go to a node that has just got `get`.
    pub(super) fn verdict_on_find(&mut self, to: &SocketAddr, now: Duration) -> Verdict {
        self.finds.retain(|(at, _)| now.saturating_sub(*at) < timers::RATE_WINDOW);
        if self.finds.iter().filter(|(_, node)| node == to).count() >= FINDS {
            Verdict::NodeLimited
        } else {
            self.pace(now)
        }
    }

    fn pace(&self, now: Duration) -> Verdict {
        if self.paid > now + Duration::from_secs(1) * BURST / RATE { Verdict::ProcessLimited } else { Verdict::Now }
    }

    /// When a rate-limited node may be queried again.
    pub(super) fn free(&self, node: &SocketAddr, share: Share) -> Duration {
        let last = self.nodes.get(node).and_then(|times| times.iter().nth_back(share as usize - 1));
        last.map_or(Duration::ZERO, |last| *last + timers::RATE_WINDOW)
    }

    /// Whether much of it is used up.
    pub(super) fn is_tight(&self) -> bool {
        self.nodes.len() > NODES / 2
    }

    /// When this process may send again.
    pub(super) fn again(&self, now: Duration) -> Duration {
        let last = self.nodes.values().filter_map(VecDeque::back).min().filter(|_| self.nodes.len() >= NODES);
        let paid = self.paid.saturating_sub(Duration::from_secs(1) * BURST / RATE);
        last.map_or(Duration::ZERO, |last| *last + timers::NAT_ENTRY_TTL).max(paid).max(now + Duration::from_millis(10))
    }

    fn pay(&mut self, now: Duration) {
        self.paid = self.paid.max(now) + Duration::from_secs(1) / RATE;
    }

    pub(super) fn sent_find(&mut self, to: SocketAddr, now: Duration) {
        self.pay(now);
        self.finds.push_back((now, to));
    }

    pub(super) fn sent(&mut self, to: SocketAddr, now: Duration) {
        self.pay(now);
        let times = self.nodes.entry(to).or_default();
        times.push_back(now);
        if times.len() > TO_ONE_NODE {
            times.pop_front();
        }
    }
}
