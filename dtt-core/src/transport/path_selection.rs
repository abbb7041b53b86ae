//! Which of its paths a connection uses.

use std::time::Duration;

use iroh::endpoint::transports::{FourTuple, PathSelection, PathSelectionContext, PathSelector};

use super::timers;

/// Prefers a direct path to a relay, and a relay to a tunnel. iroh's own selector would prefer a tunnel to a relay, and to a direct path
/// that is not much faster.
#[derive(Debug)]
pub(super) struct TunnelsLast;

/// The lower, the better: the kind of a path, and its round trip.
type Rank = (u8, Duration);

fn rank(path: &FourTuple, round_trip: Duration) -> Rank {
    match path {
        FourTuple::Ip { remote, .. } if remote.is_ipv6() => (0, round_trip),
        FourTuple::Ip { .. } => (0, round_trip + timers::IPV6_ADVANTAGE),
        FourTuple::Relay { .. } => (1, round_trip),
        FourTuple::Custom { .. } => (2, round_trip),
    }
}

/// A new path has a single sample of its round trip, and the current one an average that includes jitter. A small gain would make a
/// connection alternate between IPv4 and IPv6 at each round of hole punching, and lose its congestion window and MTU each time.
fn is_worth_a_change((kind, round_trip): Rank, current: Option<Rank>) -> bool {
    let with_margin = round_trip + round_trip.max(timers::MIN_PATH_GAIN);
    current.is_none_or(|current| (kind, with_margin) <= current)
}

impl PathSelector for TunnelsLast {
    fn select(&self, context: &PathSelectionContext<'_>) -> PathSelection {
        let paths = || context.paths().filter_map(|path| Some((rank(path.network_path(), path.stats()?.rtt), path)));
        let current = paths().filter(|(_, path)| Some(path.network_path()) == context.current());
        let current = current.map(|(rank, _)| rank).min();
        let best = paths().min_by_key(|(rank, _)| *rank);
        let mut selection = PathSelection::none();
        if let Some((_, best)) = best.filter(|(rank, _)| is_worth_a_change(*rank, current)) {
            selection.set(&best);
        }
        selection
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::tunnels::custom;

    #[test]
    fn a_tunnel_is_the_last_choice_and_paths_change_only_for_a_gain() {
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let ip = |text: &str| FourTuple::Ip { remote: text.parse().unwrap(), local: None };
        let (v4, v6) = (ip("192.0.2.1:1"), ip("[2001:db8::1]:1"));
        let relay = FourTuple::Relay { url: "https://relay.example".parse().unwrap(), endpoint_id: id };
        let tunnel = FourTuple::Custom { remote: custom(&id), local: None };
        for (new, new_ms, current, current_ms, changes) in [
            (&v4, 900, &tunnel, 1, true),
            (&relay, 900, &tunnel, 1, true),
            (&v4, 900, &relay, 1, true),
            (&tunnel, 1, &relay, 900, false),
            (&v6, 20, &v6, 40, true),
            (&v6, 21, &v6, 40, false),
            (&v6, 1, &v6, 6, true),
            (&v6, 2, &v6, 6, false),
            (&v6, 1, &v4, 3, true),
            (&v6, 40, &v4, 55, false),
            (&v4, 40, &v6, 55, false),
        ] {
            let [new, current] =
                [(new, new_ms), (current, current_ms)].map(|(path, ms)| rank(path, Duration::from_millis(ms)));
            assert_eq!(is_worth_a_change(new, Some(current)), changes, "{new:?} for {current:?}");
        }
    }
}
