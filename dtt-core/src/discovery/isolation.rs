//! Explains why a topic has no neighbor.

use std::fmt;

use iroh::{EndpointId, TransportAddr};
use time::OffsetDateTime;

use super::{
    context::Context,
    environment::{Machine, Relay},
    search::{Near, Summary},
};
use crate::{
    base::{clock::unix_seconds, platform::HAS_UDP},
    dht::{DhtFault, gateway},
    gossip::MAX_LEAVES,
    stats::TopicStats,
    transport::show_addresses,
};

/// The evidence about an isolated topic.
#[derive(Debug, Clone, Default)]
pub(super) struct Evidence {
    pub(super) stats: TopicStats,
    /// What was found and tried since the last neighbor, or since the start.
    pub(super) search: Summary,
    /// The members that were seen on the local network, if the node looks for them there.
    pub(super) near: Option<Near>,
    /// Whether a node of any topic was seen there.
    pub(super) has_seen_any_node: bool,
    pub(super) is_managed: bool,
    /// This machine's time.
    pub(super) unix_seconds: u64,
    pub(super) machine: Machine,
    /// Whether the topic is paused.
    pub(super) paused: bool,
    /// Whether this leaf has found only members without room for it.
    pub(super) is_refused: bool,
    /// Whether DHT nodes answer, as far as is known.
    pub(super) dht_answers: bool,
    /// Whether those are only nodes of the IPv6 DHT.
    pub(super) has_only_ipv6_dht: bool,
    /// Whether this machine has only IPv6, and reaches the IPv4 DHT through a translator.
    pub(super) uses_nat64: bool,
    /// Whether the DHT consists of this node alone.
    pub(super) has_no_dht: bool,
    /// Why the DHT is unusable, if it is.
    pub(super) trouble: Option<DhtFault>,
    /// Whether another process uses the node's key.
    pub(super) key_in_use: bool,
    /// What suggests that the clock is off, as text.
    pub(super) clock: Option<String>,
    /// Whether the name or the secret has letters that Unicode writes in two ways.
    pub(super) has_accents: bool,
    /// Whether the ticket names members, and none of them is connected.
    pub(super) is_ticket_unreachable: bool,
    pub(super) details: Option<Details>,
}

/// What two people can compare if their nodes do not meet.
#[derive(Debug, Clone, Default)]
pub(super) struct Details {
    short_id: String,
    unix_seconds: u64,
    bound: Vec<TransportAddr>,
    own: Vec<TransportAddr>,
    dialed: Vec<TransportAddr>,
}

impl Details {
    pub(super) fn now(context: &Context, dialed: impl IntoIterator<Item = EndpointId>) -> Self {
        let short_id = data_encoding::HEXLOWER.encode(&context.topic_id().hash()[..5]);
        let mut details = Self { short_id, unix_seconds: unix_seconds(), ..Self::default() };

        if let Some(addresses) = &context.addresses {
            details.bound = addresses.endpoint().bound_sockets().into_iter().map(TransportAddr::Ip).collect();
            details.own = addresses.endpoint().addr().addrs.into_iter().collect();
            details.dialed = dialed.into_iter().flat_map(|peer| addresses.dialed_at(peer)).collect();
        }

        details
    }

    fn has_dialed_only_this_machine(&self) -> bool {
        let ip = |address: &TransportAddr| match address {
            TransportAddr::Ip(address) => Some(address.ip()),
            _ => None,
        };
        let own: Vec<_> = self.own.iter().filter_map(ip).collect();
        !self.dialed.is_empty() && self.dialed.iter().all(|address| ip(address).is_some_and(|ip| own.contains(&ip)))
    }
}

impl fmt::Display for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [bound, own, dialed] = [&self.bound, &self.own, &self.dialed].map(|list| show_addresses(list.clone()));
        write!(f, "topic {} at {}, ", self.short_id, show_date(self.unix_seconds))?;
        write!(f, "bound: {bound}, own addresses: {own}, dialed: {dialed}")
    }
}

/// Names and secrets are compared by their bytes. Text that was joined by its bytes once has to find the same topic again.
const ACCENTS: &str = "; a letter like é can be one character or two, and each way is another topic";

/// Why the DHT may have no record of a member.
const NOT_THERE: &str =
    "there is none yet, or it uses another topic name or secret, another ticket, or no DHT, as with --no-internet";

/// The two DHTs are independent, so a missing record says nothing about the name or the secret then.
const ONLY_IPV6: &str = "only the IPv6 DHT answers, so members that have only IPv4 cannot be found; on a network with NAT64, use \
                         that network's name server; otherwise join by a ticket with addresses";

/// iroh dials no IPv4 address through a translator.
const NAT64_NEEDS_RELAY: &str = "this node is behind NAT64, so it needs a relay to meet members that have only IPv4, and it uses none (option relays)";

/// Programs on one machine know each other by the addresses of its networks, which are gone then.
const OFFLINE: &str =
    "this machine is on no network; programs on one machine find each other without a network by the option lan";

/// DHT nodes limit the packets of an IP address, and dtt limits only those of a process.
const SHARED_ADDRESS: &str = "; if many members share this network's address, as in a classroom, DHT nodes may have banned it for some \
                              minutes: members on one network find each other by the option lan";

/// One sentence for an error text.
pub(super) fn explain_isolation(evidence: &Evidence) -> String {
    let cause = match &evidence.machine.interfaces_fault {
        Some(fault) => format!("{fault}; {}", main_cause(evidence)),
        None => main_cause(evidence),
    };

    match &evidence.details {
        Some(details) if !evidence.paused => format!("{cause} ({details})"),
        _ => cause,
    }
}

fn main_cause(evidence: &Evidence) -> String {
    if evidence.paused {
        return "the node is paused, and does not look for other members until it is resumed".into();
    }
    if evidence.key_in_use {
        return "another process uses this node's key; each node needs a key of its own".into();
    }
    if evidence.is_refused {
        return format!(
            "the members that were reached have no room for another node with delivery.publish_only: each has {MAX_LEAVES} \
             already, which is the limit; start another keeper, or another member without that option"
        );
    }

    if let Some(lost) = &evidence.machine.lost_socket {
        return lost.clone();
    }
    // Programs that know each other's loopback addresses need no network.
    let has_reached_anybody = evidence.dht_answers || evidence.search.has_unanswered_join;
    if evidence.machine.is_offline && !has_reached_anybody && evidence.near.is_none() {
        return OFFLINE.into();
    }
    if !HAS_UDP && evidence.machine.relay == Relay::Refused {
        return "the relay refuses this page: check the token in its URL (option relays)".into();
    }
    // `bindings/web/lib/network.ts` knows this text, and appends the cause.
    if !HAS_UDP && evidence.machine.relay != Relay::Connected {
        return "no relay takes this page's connection, and it reaches others only through one (option relays)".into();
    }
    if let Some(fault) = gateway::fault().filter(|_| evidence.search.records == 0) {
        return fault;
    }

    let mut progress = match evidence.near {
        // Members on the local network are the most promising.
        Some(near) if near.seen > 0 => near.to_string(),
        Some(_) => format!("no member was seen on the local network; {}", why_not_by_dht(evidence)),
        None => why_not_by_dht(evidence),
    };
    if HAS_UDP && evidence.is_ticket_unreachable && !evidence.search.has_unanswered_join {
        progress +=
            "; no member in the ticket was reached: it may have stopped or moved, or a firewall closes its UDP port";
    }
    if let Some(proxy) = evidence.machine.proxy.as_ref().filter(|_| evidence.machine.relay == Relay::NotReached) {
        progress +=
            &format!("; no relay was reached through the proxy {proxy} (option proxy, or HTTPS_PROXY and NO_PROXY)");
    }

    if !has_reached_non_member(evidence) {
        return progress;
    }
    match &evidence.clock {
        Some(measured) if progress.contains(measured) => progress,
        Some(measured) => format!("{progress}; {measured}"),
        None => format!("{progress}; {}", why_no_member(evidence)),
    }
}

/// Tags and proofs of membership depend on the time, so a member with another clock looks like a node of another topic.
fn has_reached_non_member(evidence: &Evidence) -> bool {
    let has_found_member = evidence.search.shows_members() || evidence.near.is_some_and(|near| near.seen > 0);
    let has_seen_only_others = evidence.has_seen_any_node && !has_found_member;
    evidence.search.has_unanswered_join || has_seen_only_others
}

fn why_no_member(evidence: &Evidence) -> String {
    let unlisted = if evidence.is_managed { ", this key may not be on its access list" } else { "" };
    format!(
        "a dtt node was reached, but not on this topic: it may have another secret{unlisted}, or the clocks differ by more than 15 \
         minutes (this machine's shows {})",
        show_date(evidence.unix_seconds)
    )
}

pub(crate) fn show_date(unix_seconds: u64) -> String {
    match unix_seconds.try_into().map(OffsetDateTime::from_unix_timestamp) {
        Ok(Ok(time)) => format!("{} {:02}:{:02} UTC", time.date(), time.hour(), time.minute()),
        _ => format!("{unix_seconds} s since 1970"),
    }
}

fn why_not_by_dht(evidence: &Evidence) -> String {
    let Evidence { stats, search, clock, machine, .. } = evidence;
    let refused = stats.records_refused;
    let accents = if evidence.has_accents { ACCENTS } else { "" };
    let shared_address = if HAS_UDP && evidence.near.is_none() { SHARED_ADDRESS } else { "" };

    if evidence.uses_nat64 && machine.relay == Relay::Off && search.not_reached > 0 {
        format!("{NAT64_NEEDS_RELAY}; {search}")
    } else if search.shows_members() {
        format!("{}; {search}{}", search.records(), relay_would_help(evidence))
    } else if evidence.has_only_ipv6_dht {
        let dials = if search.dials > 0 { format!("; {search}{}", relay_would_help(evidence)) } else { String::new() };
        let clock = clock.as_ref().map(|clock| format!("; {clock}")).unwrap_or_default();
        format!("{ONLY_IPV6}{dials}{clock}")
    } else if search.records > 0 {
        let clock = clock.as_ref().map(|clock| format!("{clock}; ")).unwrap_or_default();
        format!(
            "{clock}no other member has answered ({NOT_THERE}{accents}); the DHT's records may be those of earlier runs; {}; {search}{}",
            search.records(),
            relay_would_help(evidence)
        )
    } else if search.dials > 0 && evidence.dht_answers {
        let relay = relay_would_help(evidence);
        format!("no record of another member was found now; the nodes in earlier records were dialed: {search}{relay}")
    } else if let Some(clock) = clock {
        format!("no record of another member was found for this minute ({NOT_THERE}{accents}), but {clock}")
    } else if refused.sealed > 0 {
        let sealed = refused.sealed;
        format!(
            "values found: {sealed}, but none opens with this secret (the others use another secret or rotation, or the \
             values are noise{accents})"
        )
    } else if refused.total() > 0 {
        format!("values found: {}, but no valid record of this topic and minute", refused.total())
    } else if evidence.has_no_dht {
        "this node has no bootstrap nodes (option dht.bootstrap, or --no-internet), and no member from a ticket or an earlier run \
         has answered; one on another subnet is found only by a ticket with its addresses".into()
    } else if let Some(ignored) = machine.ignored {
        format!(
            "no record of another member was found, and many DHT nodes ignore this machine, since its address {ignored} is in \
             a block that was long unused; join by a ticket with addresses, or let others join this node"
        )
    } else if let Some(trouble @ (DhtFault::Blocked | DhtFault::Ignored)) = evidence.trouble {
        let advice = if trouble == DhtFault::Blocked { shared_address } else { "" };
        format!("no record of another member was found, and {trouble}{advice}")
    } else if evidence.dht_answers {
        format!("the DHT answers, but no record of another member was found ({NOT_THERE}{accents})")
    } else if machine.has_no_ipv4 {
        "this machine has no IPv4 address, and no DHT node answers over IPv6; join by a ticket with addresses, or find members \
         on the local network (option lan)"
            .into()
    } else {
        let begun = stats.lookups;
        let unanswered = stats.lookups_unanswered;
        let ticket = match machine.relay {
            Relay::Connected => "; if UDP is blocked, a ticket with addresses still works through the relay",
            _ => relay_would_help(evidence),
        };
        format!(
            "no DHT node answered during the wait (lookups begun: {begun}, unanswered: {unanswered}); check the network \
             and the bootstrap nodes, and whether a firewall blocks UDP{shared_address}{ticket}"
        )
    }
}

/// What is wrong with the relay, or what one would change if no node could be reached.
fn relay_would_help(evidence: &Evidence) -> &'static str {
    match evidence.machine.relay {
        Relay::Refused => "; the relay refuses this node: check the token in its URL (option relays)",
        Relay::Untrusted => {
            "; the relay's certificate is not accepted: name its CA (option ca_file); dtt doctor tells more"
        }
        _ if evidence.search.dialed == 0 || evidence.search.not_reached < evidence.search.dialed => "",
        Relay::Off if evidence.machine.has_symmetric_nat => {
            "; this node is behind a symmetric NAT, so it needs a relay to meet another node behind a router, and it uses none \
             (option relays)"
        }
        _ if evidence.details.as_ref().is_some_and(Details::has_dialed_only_this_machine) => {
            "; they ran on this machine, and their record may have replaced that of a member that a firewall hides, or that may \
             need a relay"
        }
        Relay::Off => "; two nodes behind routers may need a relay to meet, and this node uses none (option relays)",
        Relay::NotReached => "; two nodes behind routers may need a relay to meet, and this node has reached none",
        Relay::Connected | Relay::Unknown => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_furthest_step_decides() {
        let mut evidence = Evidence::default();
        (evidence.stats.lookups, evidence.stats.lookups_unanswered) = (6, 5);
        let why = |evidence: &Evidence, dht_answers| explain_isolation(&Evidence { dht_answers, ..evidence.clone() });
        let dark = why(&evidence, false);
        assert!(
            dark.starts_with("no DHT node answered during the wait (lookups begun: 6, unanswered: 5); check"),
            "{dark}"
        );
        assert!(why(&evidence, true).starts_with("the DHT answers, but no record of another member"));
        let accented = why(&Evidence { has_accents: true, ..evidence.clone() }, true);
        assert!(
            accented.ends_with(
                "--no-internet; a letter like é can be one character or two, and each way is another topic)"
            )
        );
        evidence.stats.records_refused.minute = 2;
        assert!(why(&evidence, true).starts_with("values found: 2, but no valid record"));
        evidence.stats.records_refused.sealed = 3;
        // A value shows that some node answered, even while its lookup is still in progress.
        assert!(why(&evidence, false).starts_with("values found: 3, but none opens with this secret"));
        evidence.clock = Some("it is late".into());
        assert_eq!(
            why(&evidence, true),
            format!("no record of another member was found for this minute ({NOT_THERE}), but it is late")
        );
        (evidence.search.dials, evidence.search.dialed) = (1, 1);
        assert!(
            why(&evidence, true).ends_with("in earlier records were dialed: 1 dial to 1 node: 1 has not answered yet")
        );
        evidence.clock = None;
        evidence.stats.records_refused = Default::default();
        assert!(why(&evidence, false).starts_with("no DHT node answered"), "the network is at fault, not the peers");
        (evidence.search.records, evidence.search.publishers) = (2, 2);
        assert_eq!(why(&evidence, true), "records found: 2, of 2 nodes; 1 dial to 1 node: 1 has not answered yet");
        evidence.key_in_use = true;
        assert!(why(&evidence, true).starts_with("another process uses this node's key"));
        evidence.paused = true;
        assert!(why(&evidence, true).starts_with("the node is paused"));
    }

    #[test]
    fn behind_nat64_an_unreached_member_needs_a_relay_and_not_another_secret() {
        let search = Summary { records: 1, publishers: 1, isolated: 1, dials: 1, dialed: 1, ..Summary::default() };
        let evidence = Evidence {
            search: Summary { not_reached: 1, ..search },
            machine: Machine { relay: Relay::Off, ..Machine::default() },
            uses_nat64: true,
            ..Evidence::default()
        };
        let why = explain_isolation(&evidence);
        assert!(why.contains("NAT64") && why.contains("needs a relay") && !why.contains("secret"), "{why}");
        assert!(!explain_isolation(&Evidence { uses_nat64: false, ..evidence }).contains("NAT64"));
    }

    #[test]
    fn the_record_of_an_earlier_run_rules_out_no_cause() {
        let at = |host, port| vec![TransportAddr::Ip(([192, 0, 2, host], port).into())];
        let mut evidence = Evidence {
            search: Summary {
                records: 1,
                publishers: 1,
                isolated: 1,
                dials: 1,
                dialed: 1,
                not_reached: 1,
                ..Summary::default()
            },
            machine: Machine { relay: Relay::Off, ..Machine::default() },
            clock: Some("it is late".into()),
            details: Some(Details { own: at(1, 2), dialed: at(1, 1), ..Details::default() }),
            ..Evidence::default()
        };
        let why = explain_isolation(&evidence);
        assert!(why.starts_with("it is late; ") && why.contains(NOT_THERE) && !why.contains("routers"), "{why}");
        assert!(why.contains("may have replaced"), "{why}");

        evidence.details.as_mut().unwrap().dialed = at(2, 1);
        let why = explain_isolation(&evidence);
        assert!(why.contains(NOT_THERE) && why.contains("routers") && why.ends_with("dialed: 192.0.2.2:1)"), "{why}");

        evidence.search.isolated = 0;
        assert!(explain_isolation(&evidence).starts_with("records found: 1"), "its publisher has met somebody");
    }

    #[test]
    fn this_machine_may_be_the_cause() {
        let why = |machine: Machine, dht_answers| {
            explain_isolation(&Evidence { machine, dht_answers, ..Evidence::default() })
        };
        let machine = Machine { has_no_ipv4: true, ..Machine::default() };
        assert!(why(machine.clone(), false).starts_with("this machine has no IPv4 address"));
        assert!(why(machine, true).starts_with("the DHT answers"), "it is on this machine");
        let machine = Machine { relay: Relay::Connected, ..Machine::default() };
        assert!(why(machine, false).ends_with("a ticket with addresses still works through the relay"));
        let machine = Machine { ignored: Some([34, 1, 2, 3].into()), ..Machine::default() };
        for dht_answers in [false, true] {
            assert!(why(machine.clone(), dht_answers).contains("ignore this machine, since its address 34.1.2.3 is"));
        }
        let machine = Machine { lost_socket: Some("the node has lost its socket".into()), ..machine };
        assert_eq!(why(machine, true), "the node has lost its socket");
    }

    #[test]
    fn a_ban_of_a_shared_address_is_named_with_its_remedy() {
        for trouble in [None, Some(DhtFault::Unreachable), Some(DhtFault::Blocked)] {
            let evidence = Evidence { trouble, ..Evidence::default() };
            let why = explain_isolation(&evidence);
            assert!(why.contains("banned") && why.contains("option lan"), "{why}");
            let why = explain_isolation(&Evidence { near: Some(Near::default()), ..evidence });
            assert!(!why.contains("option lan"), "{why}");
        }
    }

    #[test]
    fn the_proxy_is_named_if_no_relay_was_reached() {
        for (relay, is_named) in [(Relay::NotReached, true), (Relay::Connected, false), (Relay::Off, false)] {
            let machine = Machine { relay, proxy: Some("http://proxy:1".into()), ..Machine::default() };
            let why = explain_isolation(&Evidence { machine, dht_answers: true, ..Evidence::default() });
            assert_eq!(why.contains("through the proxy http://proxy:1"), is_named, "{why}");
        }
    }

    #[test]
    fn a_machine_without_a_network_blames_the_secret_only_if_a_peer_has_answered() {
        let machine = Machine { is_offline: true, ..Machine::default() };
        let offline = Evidence { machine, ..Evidence::default() };
        let why = explain_isolation(&offline);
        assert!(why.contains("no network") && why.contains("option lan"), "{why}");
        assert!(!why.contains("secret") && !why.contains("clock"), "{why}");

        let search = Summary { has_unanswered_join: true, ..Summary::default() };
        let why = explain_isolation(&Evidence { search, ..offline });
        assert!(why.contains("secret") && !why.contains("no network"), "{why}");
    }

    #[test]
    fn members_that_cannot_be_reached_are_told_of() {
        let mut evidence = Evidence { near: Some(Near::default()), dht_answers: true, ..Evidence::default() };
        assert!(
            explain_isolation(&evidence).starts_with("no member was seen on the local network; the DHT answers, but")
        );
        evidence.near = Some(Near { seen: 2, not_reached: 2, not_answered: 0 });
        assert_eq!(
            explain_isolation(&evidence),
            "members seen on the local network: 2; 2 could not be reached: a firewall may stop their UDP packets"
        );
        evidence.near = None;
        evidence.search =
            Summary { records: 1, publishers: 1, dials: 2, dialed: 1, not_reached: 1, ..Summary::default() };
        for (relay, end) in [
            (Relay::Off, "may need a relay to meet, and this node uses none (option relays)"),
            (Relay::NotReached, "may need a relay to meet, and this node has reached none"),
            (Relay::Refused, "the relay refuses this node: check the token in its URL (option relays)"),
            (Relay::Connected, "these nodes are gone, or cannot be reached from here"),
        ] {
            evidence.machine.relay = relay;
            assert!(explain_isolation(&evidence).ends_with(end), "{}", explain_isolation(&evidence));
        }
        (evidence.machine.relay, evidence.machine.has_symmetric_nat) = (Relay::Off, true);
        assert!(explain_isolation(&evidence).contains("; this node is behind a symmetric NAT, so it needs a relay"));
    }

    #[test]
    fn the_clock_is_named_if_a_node_was_within_reach() {
        let alone =
            Evidence { has_no_dht: true, dht_answers: true, unix_seconds: 1_798_725_720, ..Evidence::default() };
        let why = explain_isolation(&alone);
        assert!(!why.contains("clock") && !why.contains("DHT"), "{why}");
        let mut seen = Evidence { has_seen_any_node: true, ..alone.clone() };
        let dialed = Evidence { search: Summary { has_unanswered_join: true, ..Summary::default() }, ..alone };
        for evidence in [&seen, &dialed] {
            let why = explain_isolation(evidence);
            assert!(why.ends_with("more than 15 minutes (this machine's shows 2026-12-31 14:02 UTC)"), "{why}");
            let why = explain_isolation(&Evidence { clock: Some("it is late".into()), ..evidence.clone() });
            assert!(why.ends_with("but it is late"), "{why}");
        }
        seen.near = Some(Near { seen: 1, not_reached: 1, not_answered: 0 });
        assert!(!explain_isolation(&seen).contains("clock"), "its tag shows that the clocks agree");
        assert_eq!(show_date(0), "1970-01-01 00:00 UTC");
        for seconds in [1 << 60, u64::MAX] {
            assert_eq!(show_date(seconds), format!("{seconds} s since 1970"));
        }
    }
}
