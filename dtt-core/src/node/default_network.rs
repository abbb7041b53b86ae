//! Notices when the machine gets another default network, while the old network keeps its address.
//!
//! A phone does that when its Wi-Fi loses the uplink. iroh looks for such a change in the routing table, which Android hides from apps.
//! iroh then sees no change at all, and goes on sending from the old address. Any program may ask which address the system would send from.

use std::net::IpAddr;

use crate::{
    base::{mode::NodeMode, routes::DefaultRoutes},
    transport::platform,
};

/// Compares the routes whenever the node is told that the network may have changed, and calls `moved` if another network is the default.
pub(super) async fn follow<F: Future<Output = ()>>(mode: NodeMode, moved: impl Fn() -> F) {
    let mut suspensions = mode.watch_suspended();
    let mut notices = mode.watch_paused();
    let mut routes = DefaultRoutes::now();
    loop {
        // A node that resumes has a new endpoint, which begins on the present network.
        let has_same_endpoint = tokio::select! {
            biased;
            _ = suspensions.changed() => false,
            _ = notices.changed() => !mode.is_suspended(),
        };

        // A machine without any route has not moved yet. The next notice tells whether the old network has come back.
        let now = DefaultRoutes::now();
        if has_same_endpoint && now == DefaultRoutes::default() {
            continue;
        }

        let before = std::mem::replace(&mut routes, now);
        if has_same_endpoint && before != routes && has_left_interface(before, routes, &platform::interfaces()) {
            tracing::debug!(target: "dtt::node", "another network has become the default");
            moved().await;
        }
    }
}

/// Whether a default route has left an interface that still has its address. iroh notices an address that is gone. A new address on the
/// same interface, such as a temporary IPv6 address, is no other network.
fn has_left_interface(before: DefaultRoutes, now: DefaultRoutes, interfaces: &[(String, IpAddr, u8)]) -> bool {
    let interface_of = |source: Option<IpAddr>| {
        let interface = interfaces.iter().find(|(_, address, _)| Some(*address) == source);
        interface.map(|(name, ..)| name)
    };
    let has_left = |before, now| interface_of(before).is_some_and(|old| interface_of(now) != Some(old));
    has_left(before.ipv4, now.ipv4) || has_left(before.ipv6, now.ipv6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_move_from_an_interface_that_keeps_its_address_counts() {
        let interfaces =
            [("wlan0", "192.168.1.2"), ("wlan0", "3fff::2"), ("wlan0", "3fff::3"), ("rmnet0", "10.64.0.2")];
        let interfaces = interfaces.map(|(name, address)| (name.to_owned(), address.parse().unwrap(), 24));
        let routes = |[ipv4, ipv6]: [&str; 2]| DefaultRoutes { ipv4: ipv4.parse().ok(), ipv6: ipv6.parse().ok() };
        for (before, now, has_left) in [
            (["192.168.1.2", ""], ["10.64.0.2", ""], true),
            (["", "3fff::2"], ["10.64.0.2", ""], true),
            (["192.168.1.2", "3fff::2"], ["192.168.1.2", "3fff::3"], false),
            (["192.168.1.2", ""], ["192.168.1.2", "3fff::2"], false),
            (["192.168.9.9", ""], ["10.64.0.2", ""], false),
            (["", ""], ["10.64.0.2", ""], false),
        ] {
            assert_eq!(has_left_interface(routes(before), routes(now), &interfaces), has_left, "{before:?} to {now:?}");
        }
    }
}
