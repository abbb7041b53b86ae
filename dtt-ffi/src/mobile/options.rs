//! The options of nodes and topics. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::{AddressHints, AddressLookups, ProtocolVersion},
    config::{Record, Relays, get, get_group, set, set_group},
    groups::{
        BootstrapConfig, BubbleMergeConfig, DeliveryConfig, DhtConfig, LogConfig, MessageOverlapMergeConfig,
        PublisherConfig, TimeoutConfig, ValuesConfig,
    },
    key::RawSecretKey,
    millis::Millis,
};

/// All options of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct TopicConfig {
    /// The version of the protocol. All members of a topic must use the same one. Default: v2.
    #[uniffi(default = None)]
    pub protocol: Option<ProtocolVersion>,
    /// Whether to publish and accept unsigned messages. This is for high message rates among trusted members: any
    /// member can then impersonate any other. All members should use the same value. It has no effect in version 1,
    /// which has no signatures. Default: false.
    #[uniffi(default = None)]
    pub unsigned_messages: Option<bool>,
    /// How many peers are dialed in sequence, `bootstrap.perPeerJoinSettleTime` apart, before waiting for
    /// confirmation. Default: 4. Limits: 1 to 4294967295.
    #[uniffi(default = None)]
    pub max_join_peer_count: Option<u32>,
    /// Which of its addresses a node advertises in its encrypted DHT records. Default: auto.
    #[uniffi(default = None)]
    pub address_hints: Option<AddressHints>,
    /// The capacity of each subscriber's event queue. An event may hold up to `delivery.maxPayload` bytes. A full
    /// queue drops its oldest event, and reports how many were dropped. Default: 1024. Limits: 1 to 4294967295.
    #[uniffi(default = None)]
    pub event_capacity: Option<u32>,
    /// The DHT client: bootstrap nodes, socket, timeouts and retries.
    #[uniffi(default = None)]
    pub dht: Option<DhtConfig>,
    /// How a joining node finds its first neighbor.
    #[uniffi(default = None)]
    pub bootstrap: Option<BootstrapConfig>,
    /// How often a joined topic publishes its record.
    #[uniffi(default = None)]
    pub publisher: Option<PublisherConfig>,
    /// How a topic with few neighbors finds more, since a small group may be partitioned from the rest.
    #[uniffi(default = None)]
    pub bubble_merge: Option<BubbleMergeConfig>,
    /// Partition detection: a DHT record that lists only unknown messages comes from another partition.
    #[uniffi(default = None)]
    pub message_overlap_merge: Option<MessageOverlapMergeConfig>,
    /// Message ordering, retransmission and history. Protocol version 1 has none of these.
    #[uniffi(default = None)]
    pub delivery: Option<DeliveryConfig>,
    /// The log, which stores a topic's messages on disk. Protocol version 1 has none.
    #[uniffi(default = None)]
    pub log: Option<LogConfig>,
    /// Timeouts of a topic's calls.
    #[uniffi(default = None)]
    pub timeouts: Option<TimeoutConfig>,
    /// Retained values. Protocol version 1 has none.
    #[uniffi(default = None)]
    pub values: Option<ValuesConfig>,
}

impl Record for TopicConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "protocol", &self.protocol)?;
        set(options, "unsigned_messages", &self.unsigned_messages)?;
        set(options, "max_join_peer_count", &self.max_join_peer_count)?;
        set(options, "address_hints", &self.address_hints)?;
        set(options, "event_capacity", &self.event_capacity)?;
        set_group(options, &self.dht)?;
        set_group(options, &self.bootstrap)?;
        set_group(options, &self.publisher)?;
        set_group(options, &self.bubble_merge)?;
        set_group(options, &self.message_overlap_merge)?;
        set_group(options, &self.delivery)?;
        set_group(options, &self.log)?;
        set_group(options, &self.timeouts)?;
        set_group(options, &self.values)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            protocol: get(options, "protocol"),
            unsigned_messages: get(options, "unsigned_messages"),
            max_join_peer_count: get(options, "max_join_peer_count"),
            address_hints: get(options, "address_hints"),
            event_capacity: get(options, "event_capacity"),
            dht: get_group(options),
            bootstrap: get_group(options),
            publisher: get_group(options),
            bubble_merge: get_group(options),
            message_overlap_merge: get_group(options),
            delivery: get_group(options),
            log: get_group(options),
            timeouts: get_group(options),
            values: get_group(options),
        }
    }
}

/// The options of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct NodeConfig {
    /// The node's secret key, which makes its id. Default: the one in `dir`, or else a new one.
    #[uniffi(default = None)]
    pub secret_key: Option<RawSecretKey>,
    /// Which relay servers the node uses where it finds no direct path: iroh's public ones (`default`), none
    /// (`disabled`), or a list of URLs.
    #[uniffi(default = None)]
    pub relays: Option<Relays>,
    /// The UDP addresses that the node binds, as `0.0.0.0:4433` or `[::]:0`: at most one of IPv4 and one of IPv6.
    /// Port 0 takes a free port. By default it binds all interfaces.
    #[uniffi(default = None)]
    pub bind_addresses: Option<Vec<String>>,
    /// A directory in which the node caches DHT nodes and each topic's recent neighbors, to reconnect after a restart
    /// without a DHT lookup. The files reveal neither topics nor peers. Each node needs its own directory. By default
    /// it is `state` in `dir`. Without either option, nothing is saved.
    #[uniffi(default = None)]
    pub state_dir: Option<String>,
    /// Whether the node uses n0's address service to look up peers, and publishes its id and its relay there. By
    /// `default`, it does unless `relays` is a list of URLs.
    #[uniffi(default = None)]
    pub address_lookups: Option<AddressLookups>,
    /// Whether the node requests a port mapping by UPnP, PCP or NAT-PMP, if the library was built with that feature.
    /// Default: true.
    #[uniffi(default = None)]
    pub port_mapping: Option<bool>,
    /// The maximum size of a gossip message in bytes, including framing. All members of a topic must use the same
    /// value. Default: 4KiB. Limits: 512 to 1MiB.
    #[uniffi(default = None)]
    pub max_message_size: Option<u32>,
    /// The timeout for closing a node or a topic, during which peers are notified and fetch the last large payloads.
    /// Closing a log takes as long as the disk needs. If the program gives this option, it also replaces the 30 s for
    /// which a topic without a log waits for an acknowledgment. Default: 2s.
    #[uniffi(default = None)]
    pub close_timeout: Option<Millis>,
    /// Whether the node discovers members on the local network, and announces itself there (mDNS). Members recognize
    /// each other's topics. Anyone else on the network learns the node's id, addresses and number of topics, but not
    /// which topics. Default: false.
    #[uniffi(default = None)]
    pub lan: Option<bool>,
    /// The options of topics that are joined without options of their own, the DHT's among them.
    #[uniffi(default = None)]
    pub topics: Option<TopicConfig>,
    /// A PEM file of CA certificates that the node trusts for relays, in addition to Mozilla's. By default it is the
    /// file in `SSLCERTFILE`, if that is set.
    #[uniffi(default = None)]
    pub ca_file: Option<String>,
    /// The HTTP proxy through which the node reaches relays, as `http://proxy.example:3128`, or `disabled`. By
    /// default `HTTPSPROXY`, `HTTPPROXY`, `ALLPROXY` and `NOPROXY` decide.
    #[uniffi(default = None)]
    pub proxy: Option<String>,
    /// The UDP port that the router forwards to this node, which needs a fixed port in `bindAddresses`. The node
    /// announces it with the IPv4 address that DHT nodes see. By default there is none. Limits: 1 to 65535.
    #[uniffi(default = None)]
    pub forwarded_port: Option<u16>,
    /// Whether this node uses BBR congestion control instead of Cubic. It is several times faster under random packet
    /// loss, as on wireless links. The QUIC library marks it as experimental. Default: false.
    #[uniffi(default = None)]
    pub bbr: Option<bool>,
    /// Whether the node is a light member, for phones: it has at most 3 neighbors per topic instead of 5, and less
    /// idle traffic. All members of a swarm may be light, but messages then take more hops. Default: false.
    #[uniffi(default = None)]
    pub light: Option<bool>,
    /// The most neighbors per topic. If every member of a group sets at least 6, and has room for all others, each
    /// message takes one hop. Each neighbor adds to the traffic of an idle member. A `light` member has 3 neighbors.
    /// Default: 5. Limits: 3 to 32.
    #[uniffi(default = None)]
    pub neighbors: Option<u32>,
    /// Whether a settled direct connection stays on its path until either end gets a new address. Otherwise hole
    /// punching is repeated each minute, which multiplies the idle traffic with IPv6. Both ends need the option.
    /// Default: true.
    #[uniffi(default = None)]
    pub pin_paths: Option<bool>,
    /// The node's folder, created if missing. It has the node's key and its `stateDir`, unless the program gives
    /// those, and a relative `log.path` lies in it. One node at a time runs on a folder. The option turns no log on.
    /// By default, the node has no folder.
    #[uniffi(default = None)]
    pub dir: Option<String>,
}

impl Record for NodeConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "relays", &self.relays)?;
        set(options, "bind_addresses", &self.bind_addresses)?;
        set(options, "state_dir", &self.state_dir)?;
        set(options, "ca_file", &self.ca_file)?;
        set(options, "proxy", &self.proxy)?;
        set(options, "dir", &self.dir)?;
        set(options, "address_lookups", &self.address_lookups)?;
        set(options, "port_mapping", &self.port_mapping)?;
        set(options, "max_message_size", &self.max_message_size)?;
        set(options, "close_timeout", &self.close_timeout)?;
        set(options, "lan", &self.lan)?;
        set(options, "forwarded_port", &self.forwarded_port)?;
        set(options, "bbr", &self.bbr)?;
        set(options, "light", &self.light)?;
        set(options, "neighbors", &self.neighbors)?;
        set(options, "pin_paths", &self.pin_paths)?;
        set_group(options, &self.topics)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            secret_key: None,
            relays: get(options, "relays"),
            bind_addresses: get(options, "bind_addresses"),
            state_dir: get(options, "state_dir"),
            ca_file: get(options, "ca_file"),
            proxy: get(options, "proxy"),
            dir: get(options, "dir"),
            address_lookups: get(options, "address_lookups"),
            port_mapping: get(options, "port_mapping"),
            max_message_size: get(options, "max_message_size"),
            close_timeout: get(options, "close_timeout"),
            lan: get(options, "lan"),
            forwarded_port: get(options, "forwarded_port"),
            bbr: get(options, "bbr"),
            light: get(options, "light"),
            neighbors: get(options, "neighbors"),
            pin_paths: get(options, "pin_paths"),
            topics: get_group(options),
        }
    }
}
