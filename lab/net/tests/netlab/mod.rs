mod crashes;
mod delivery;
mod handover;
mod internet;
mod joins;
mod name_server;
mod names;
mod nat;
mod odd;
mod offline;
mod phones;
mod pinning;
mod relays;
mod routers;
mod switch;
mod takeover;
mod trouble;

/// The tests of `make test-all` and CI: our implementation alone, with the least of each scenario.
mod short {
    use super::{
        crashes::{Crashes, crashes},
        joins, names, nat, odd, offline, relays, takeover, trouble,
    };
    use dtt_lab_net::{DhtKind::Mainline, Kind::Ours};
    use std::time::Duration;

    #[test]
    fn newcomers_killed_again_and_again() {
        let (median, worst) = (Duration::from_secs(1), Duration::from_secs(5));
        let (dht, delay, members, together, same_key) = (Mainline, 0, 3, 4, false);
        crashes(Crashes { dht, delay, members, together, same_key, starts: 40, median, worst });
    }

    #[test]
    fn a_peer_killed_and_back_with_its_key() {
        trouble::killed(Mainline, &[Ours]);
    }

    #[test]
    fn peers_behind_nat_meet_through_a_relay() {
        nat::relayed(Mainline, &[Ours]);
    }

    #[test]
    fn a_relay_of_ones_own() {
        relays::own_relay();
    }

    #[test]
    fn a_relays_token_stays_in_the_topic() {
        relays::tokens_stay_in_the_topic();
    }

    #[test]
    fn a_node_with_its_own_services_contacts_no_third_party() {
        relays::no_third_party();
    }

    #[test]
    fn a_duplicate_key_is_found_through_a_private_relay() {
        relays::duplicate_key();
    }

    #[test]
    fn a_relay_that_refuses_is_left() {
        relays::refusing_relay();
    }

    #[test]
    fn a_dead_relay_stops_no_other() {
        relays::dead_relay();
    }

    #[test]
    fn an_idle_node_keeps_its_home_relay() {
        relays::idle_home_relay(Duration::from_secs(80), Duration::from_secs(80));
    }

    #[test]
    fn silent_leaves_share_one_relay_connection() {
        relays::silent_leaves(6);
    }

    #[test]
    fn a_relay_behind_a_proxy() {
        relays::proxy();
    }

    #[test]
    fn a_relay_takes_over_from_a_broken_path() {
        use takeover::Break::{MappingChanges, SendersAddressChanges, UdpBlocked};
        takeover::takeover(&[UdpBlocked, MappingChanges, SendersAddressChanges]);
    }

    #[test]
    fn names_resolve_as_for_other_programs() {
        use names::Network::{FirstNameServerIsDead, LinkLocalNameServer, NameServerChanges, Plain};
        names::reach_the_relay(&[Plain, NameServerChanges, LinkLocalNameServer, FirstNameServerIsDead]);
    }

    #[test]
    fn two_homes_meet_without_a_relay() {
        nat::homes(Mainline, 0, Duration::ZERO);
    }

    #[test]
    fn a_member_forwards_between_two_symmetric_nats() {
        nat::one_reachable_member(Mainline, &[dtt_lab_net::Nat::PortPerDestination; 2]);
    }

    #[test]
    fn a_partition_heals() {
        trouble::partition(Mainline, &[Ours], &[], 12, Duration::from_secs(60));
    }

    #[test]
    fn one_network_alone() {
        offline::one_network(1);
    }

    #[test]
    fn an_address_goes_and_comes_back() {
        odd::lost_address(&[2]);
    }

    #[test]
    fn two_laptops_on_one_cable() {
        odd::one_cable(1);
    }

    #[test]
    fn machines_with_containers() {
        odd::containers(30, 1);
    }

    #[test]
    fn another_device() {
        odd::other_device(2);
    }

    #[test]
    fn a_silent_name_server() {
        odd::silent_names();
    }

    #[test]
    fn joins_in_a_good_network() {
        joins::second_alone(Mainline, 25, 0, 1000);
    }

    #[test]
    fn joins_in_a_bad_network() {
        joins::second_alone(Mainline, 150, 5, 3000);
    }
}

/// The tests of `make netlab`: everything, beside the peer implementation.
mod full {
    use super::{
        crashes::{Crashes, crashes},
        delivery, handover, joins, names, nat, odd, offline, phones, pinning, relays, routers, takeover, trouble,
    };
    use dtt_lab_net::{
        DhtKind::{self, Libtorrent, Mainline},
        Kind::{Ours, Theirs, V1},
    };
    use std::time::Duration;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn joins_0_0() {
        joins::all(Mainline, 0, 0, [None, Some(500)], &[Ours]);
    }

    #[test]
    fn joins_25_0() {
        joins::all(Mainline, 25, 0, [Some(200), Some(800)], &[Ours, V1, Theirs]);
    }

    #[test]
    fn joins_25_5() {
        joins::all(Mainline, 25, 5, [None; 2], &[Ours, V1, Theirs]);
    }
    #[test]
    fn joins_25_20() {
        joins::all(Mainline, 25, 20, [None; 2], &[Ours, V1, Theirs]);
    }

    #[test]
    fn joins_150_0() {
        joins::all(Mainline, 150, 0, [None; 2], &[Ours, V1, Theirs]);
    }
    #[test]
    fn joins_150_5() {
        joins::all(Mainline, 150, 5, [Some(3000), None], &[Ours, V1, Theirs]);
    }

    #[test]
    fn joins_150_20() {
        joins::all(Mainline, 150, 20, [None; 2], &[Ours, V1, Theirs]);
    }
    #[test]
    fn joins_slow_uplinks() {
        joins::slow_uplinks(Mainline, &[Ours, Theirs]);
    }

    #[test]
    fn joins_without_services() {
        joins::without_services(Mainline);
    }
    #[test]
    fn partition_of_12() {
        trouble::partition(Mainline, &[Ours, Theirs], &[Ours, Theirs], 12, MINUTE);
    }

    #[test]
    fn partition_of_steady_12() {
        trouble::partition_after(MINUTE, Mainline, &[Ours], &[], 12, MINUTE);
    }

    #[test]
    fn v1_partition_of_12() {
        trouble::partition(Mainline, &[V1], &[V1], 12, MINUTE);
    }

    #[test]
    fn partition_of_2() {
        trouble::partition(Mainline, &[Ours, V1, Theirs], &[], 2, MINUTE);
    }

    #[test]
    fn long_partition() {
        trouble::partition(Mainline, &[Ours, Theirs], &[Ours, Theirs], 12, 4 * MINUTE);
    }

    #[test]
    fn v1_long_partition() {
        trouble::partition(Mainline, &[V1], &[V1], 12, 4 * MINUTE);
    }

    #[test]
    fn dying_dht() {
        trouble::dying_dht(Mainline, &[Ours, Theirs]);
    }
    #[test]
    fn moved() {
        trouble::moved(Mainline, &[Ours, Theirs]);
    }

    #[test]
    fn killed() {
        trouble::killed(Mainline, &[Ours, Theirs]);
    }
    #[test]
    fn relayed() {
        nat::relayed(Mainline, &[Ours, Theirs]);
    }

    #[test]
    fn homes() {
        nat::homes(Mainline, 2, Duration::from_secs(100));
    }

    #[test]
    fn router_matrix() {
        routers::matrix(Mainline, routers::LEAD);
    }

    #[test]
    fn router_matrix_together() {
        routers::matrix(Mainline, Duration::ZERO);
    }

    #[test]
    fn ipv6_firewalls() {
        routers::ipv6_firewalls(Mainline);
    }

    #[test]
    fn miniupnpd() {
        routers::miniupnpd(Mainline);
    }

    #[test]
    fn idle_cost() {
        routers::idle_cost(Mainline);
    }

    /// The node refreshes its outside addresses ten minutes after its last probe. That ends the quiet time, but not the connection.
    #[test]
    fn idle_home_relay() {
        relays::idle_home_relay(Duration::from_secs(540), Duration::from_secs(720));
    }

    #[test]
    fn relay_failover() {
        relays::failover();
    }

    #[test]
    fn relay_takeover() {
        use takeover::Break::{MappingChanges, ReceiversAddressChanges, SendersAddressChanges, UdpBlocked};
        let others = [UdpBlocked, MappingChanges, SendersAddressChanges];
        takeover::takeover(&[&others[..], &[ReceiversAddressChanges; 4]].concat());
    }

    #[test]
    fn direct_path_returns() {
        takeover::direct_path_returns();
    }

    #[test]
    fn relay_restarts_at_once() {
        names::relay_restarts(Duration::ZERO);
    }

    #[test]
    fn relay_restarts_after_a_minute() {
        names::relay_restarts(MINUTE);
    }

    #[test]
    fn odd_networks() {
        use names::Network::{BrokenIpv6, CaptivePortal, VpnComesAndGoes};
        names::reach_the_relay(&[VpnComesAndGoes, CaptivePortal, BrokenIpv6]);
    }

    #[test]
    fn one_reachable_member() {
        use dtt_lab_net::Nat::{KeepsPorts, PortPerDestination};
        nat::one_reachable_member(Mainline, &[&[PortPerDestination; 6][..], &[KeepsPorts; 2]].concat());
    }

    #[test]
    fn mapped_port() {
        nat::mapped(Mainline);
    }

    #[test]
    fn forwarded_port() {
        nat::forwarded(Mainline);
    }

    #[test]
    fn one_network() {
        offline::one_network(5);
    }

    #[test]
    fn lost_address() {
        odd::lost_address(&[2, 10, 40]);
    }

    #[test]
    fn one_cable() {
        odd::one_cable(5);
    }

    #[test]
    fn containers() {
        odd::containers(30, 4);
    }

    #[test]
    fn other_device() {
        odd::other_device(8);
    }

    #[test]
    fn late_cable() {
        odd::late_cable(140);
    }

    #[test]
    fn silent_names() {
        odd::silent_names();
    }

    #[test]
    fn ipv6_alone() {
        odd::ipv6_alone(5);
    }

    #[test]
    fn nat64() {
        phones::nat64();
    }

    #[test]
    fn only_the_ipv6_dht() {
        phones::only_the_ipv6_dht();
    }

    #[test]
    fn back_in_both_dhts() {
        phones::back_in_both_dhts();
    }

    #[test]
    fn small_mtu() {
        phones::small_mtu();
    }

    #[test]
    fn short_run() {
        phones::short_run();
    }

    #[test]
    fn broken_path() {
        phones::broken_path();
    }

    #[test]
    fn sync_dials() {
        phones::sync_dials();
    }

    #[test]
    fn phones_day() {
        phones::day();
    }

    #[test]
    fn pinned_and_idle() {
        pinning::idle();
    }

    #[test]
    fn pinned_and_changed() {
        pinning::changes();
    }

    #[test]
    fn idle_packets() {
        pinning::idle_packets();
    }

    #[test]
    fn pinned_and_slow() {
        pinning::slow_path();
    }

    #[test]
    fn pinned_fleet() {
        pinning::fleet();
    }

    #[test]
    fn hidden_route() {
        handover::hidden_route();
    }

    #[test]
    fn request_across_a_handover() {
        handover::open_request();
    }

    #[test]
    fn request_while_a_radio_wakes() {
        handover::waking_radio();
    }

    #[test]
    fn lone_phone_keeps_its_ports() {
        handover::lone_phone();
    }

    #[test]
    fn late_network() {
        offline::late_network();
    }

    #[test]
    fn started_again() {
        offline::started_again(Mainline);
    }

    #[test]
    fn old_state() {
        offline::old_state(Mainline);
    }

    #[test]
    fn gaps() {
        delivery::gaps(Mainline, 8);
    }

    #[test]
    fn tails() {
        delivery::tails(Mainline, 8);
    }

    #[test]
    fn payload() {
        delivery::payload(Mainline, 8);
    }

    #[test]
    fn history_0() {
        delivery::history(Mainline, 0, Some(Duration::from_millis(300)));
    }

    #[test]
    fn history_25() {
        delivery::history(Mainline, 25, None);
    }

    /// A crash loop with 200 starts, or as many as `DTT_CYCLES` says.
    fn crash_loop(dht: DhtKind, delay: u64, members: u8, together: u8, same_key: bool, median: u64, worst: u64) {
        let [median, worst] = [median, worst].map(Duration::from_secs);
        let starts = std::env::var("DTT_CYCLES").map_or(200, |cycles| cycles.parse().unwrap());
        crashes(Crashes { dht, delay, members, together, same_key, starts, median, worst });
    }

    #[test]
    fn crashes_old_key() {
        crash_loop(Mainline, 0, 3, 1, true, 1, 5);
    }

    #[test]
    fn crashes_new_key() {
        crash_loop(Mainline, 0, 3, 1, false, 1, 5);
    }

    #[test]
    fn crashes_2_members() {
        crash_loop(Mainline, 0, 2, 1, false, 1, 8);
    }

    #[test]
    fn crashes_6_members() {
        crash_loop(Mainline, 0, 6, 1, false, 1, 8);
    }

    #[test]
    fn crashes_30_members() {
        crash_loop(Mainline, 0, 30, 1, false, 1, 8);
    }

    #[test]
    fn crashes_of_20() {
        crash_loop(Mainline, 0, 3, 20, false, 1, 8);
    }

    #[test]
    fn libtorrent_crashes_old_key() {
        crash_loop(Libtorrent, 25, 3, 1, true, 2, 8);
    }

    #[test]
    fn libtorrent_crashes_new_key() {
        crash_loop(Libtorrent, 25, 3, 1, false, 2, 8);
    }

    #[test]
    fn libtorrent_crashes_of_20() {
        crash_loop(Libtorrent, 25, 3, 20, false, 2, 8);
    }

    #[test]
    fn libtorrent_joins_25_0() {
        joins::all(Libtorrent, 25, 0, [Some(200), Some(800)], &[Ours, V1, Theirs]);
    }
    #[test]
    fn libtorrent_joins_150_5() {
        joins::all(Libtorrent, 150, 5, [Some(3000), None], &[Ours, V1, Theirs]);
    }

    #[test]
    fn libtorrent_partition() {
        trouble::partition(Libtorrent, &[Ours, Theirs], &[Ours], 12, MINUTE);
    }

    #[test]
    fn v1_libtorrent_partition() {
        trouble::partition(Libtorrent, &[V1], &[V1], 12, MINUTE);
    }
}

/// What `tools/lab/netlab-loss` repeats.
mod again {
    use super::{delivery, trouble};
    use dtt_lab_net::DhtKind::Mainline;

    #[test]
    fn loss() {
        delivery::loss(Mainline);
    }

    /// Twelve start at once and become one swarm, `DTT_CYCLES` times.
    #[test]
    fn start() {
        trouble::starts(Mainline);
    }
}
