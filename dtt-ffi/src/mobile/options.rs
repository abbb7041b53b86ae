//! The options of nodes and topics. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::{AddressHints, AddressLookups, ProtocolVersion},
    config::{Record, Relays, get, get_group, set, set_group},
    groups::{
        BootstrapConfig, BubbleMergeConfig, DeliveryConfig, DhtConfig, LogConfig, MessageOverlapMergeConfig,
        PublisherConfig, TimeoutConfig,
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
    /// Whether messages go without signatures, and messages of others without signatures are accepted. This is for
    /// topics with very many messages and members who trust each other: any member can then speak in the name of any
    /// other. All members of the topic should use the same value. Version 1 has no signatures, and this changes
    /// nothing there. Default: false.
    #[uniffi(default = None)]
    pub unsigned_messages: Option<bool>,
    /// How many peers are dialed one after another, `bootstrap.perPeerJoinSettleTime` apart, before a pause for
    /// confirmation. Default: 4. Limits: 1 to 4294967295.
    #[uniffi(default = None)]
    pub max_join_peer_count: Option<u32>,
    /// Which of its own addresses a node writes into its sealed records. Default: auto.
    #[uniffi(default = None)]
    pub address_hints: Option<AddressHints>,
    /// How many events wait for a subscriber at most. Each may hold a message of up to `delivery.maxPayload` bytes.
    /// If one more comes, the oldest goes, and the subscriber is told how many it missed. Default: 1024. Limits: 1 to
    /// 4294967295.
    #[uniffi(default = None)]
    pub event_capacity: Option<u32>,
    /// How the DHT is reached, and how patiently.
    #[uniffi(default = None)]
    pub dht: Option<DhtConfig>,
    /// How a newcomer reaches its first neighbor.
    #[uniffi(default = None)]
    pub bootstrap: Option<BootstrapConfig>,
    /// How often a joined topic publishes its record.
    #[uniffi(default = None)]
    pub publisher: Option<PublisherConfig>,
    /// How a topic with few neighbors looks for more: a small group may be a part that split off.
    #[uniffi(default = None)]
    pub bubble_merge: Option<BubbleMergeConfig>,
    /// How a split is noticed: a record whose messages are all unknown here comes from another part of the swarm.
    #[uniffi(default = None)]
    pub message_overlap_merge: Option<MessageOverlapMergeConfig>,
    /// In which order messages are delivered, and what is kept for others. Topics of version 1 have none of this.
    #[uniffi(default = None)]
    pub delivery: Option<DeliveryConfig>,
    /// A log on disk, with which a topic remembers its messages. Topics of version 1 have none.
    #[uniffi(default = None)]
    pub log: Option<LogConfig>,
    /// How long calls on a topic may take.
    #[uniffi(default = None)]
    pub timeouts: Option<TimeoutConfig>,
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
        }
    }
}

/// How a node is built.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct NodeConfig {
    /// The node's secret key, which makes its id. Default: a new one.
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
    /// A folder in which the node remembers DHT nodes, and the last neighbors of each topic. After a restart it finds
    /// them without looking in the DHT. The files tell neither topics nor peers. Each node needs a folder of its own.
    /// By default, nothing is kept.
    #[uniffi(default = None)]
    pub state_dir: Option<String>,
    /// How addresses of peers are found beside those in the records: by iroh's public services (`default`), or not at
    /// all (`disabled`). The public services also tell others this node's addresses.
    #[uniffi(default = None)]
    pub address_lookups: Option<AddressLookups>,
    /// Whether the node asks the router for a port by UPnP, PCP or NAT-PMP, if the library was built with that.
    /// Default: true.
    #[uniffi(default = None)]
    pub port_mapping: Option<bool>,
    /// The size of a gossip message with its frame, in bytes. All nodes of a topic need the same. Default: 4KiB.
    /// Limits: 512 to 1MiB.
    #[uniffi(default = None)]
    pub max_message_size: Option<u32>,
    /// How long closing a node or one of its topics may take, for peers to take notice and to fetch the last large
    /// messages. Default: 2s.
    #[uniffi(default = None)]
    pub close_timeout: Option<Millis>,
    /// Whether the node looks for members on the local network, and announces itself there (mDNS). Members recognize
    /// each other's topics. Anyone else on the network learns the node's id and addresses, and how many topics it
    /// has, but not which. Default: false.
    #[uniffi(default = None)]
    pub lan: Option<bool>,
    /// The options of topics that are joined without options of their own, the DHT's among them.
    #[uniffi(default = None)]
    pub topics: Option<TopicConfig>,
    /// A PEM file with the certificates of CAs that the node trusts for relays, beside Mozilla's. By default it is
    /// the file in `SSLCERTFILE`, if that is set.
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
    /// Whether this node sends with the congestion control BBR in place of Cubic. That is several times faster where
    /// packets get lost at random, as on radio links. The QUIC library calls it experimental. Default: false.
    #[uniffi(default = None)]
    pub bbr: Option<bool>,
    /// Whether the node is a light member, for a phone: it has at most 3 neighbors in each topic in place of 5, and
    /// sends less while nobody publishes. A swarm may consist of light members alone, but messages then take more
    /// hops. Default: false.
    #[uniffi(default = None)]
    pub light: Option<bool>,
}

impl Record for NodeConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "relays", &self.relays)?;
        set(options, "bind_addresses", &self.bind_addresses)?;
        set(options, "state_dir", &self.state_dir)?;
        set(options, "ca_file", &self.ca_file)?;
        set(options, "proxy", &self.proxy)?;
        set(options, "address_lookups", &self.address_lookups)?;
        set(options, "port_mapping", &self.port_mapping)?;
        set(options, "max_message_size", &self.max_message_size)?;
        set(options, "close_timeout", &self.close_timeout)?;
        set(options, "lan", &self.lan)?;
        set(options, "forwarded_port", &self.forwarded_port)?;
        set(options, "bbr", &self.bbr)?;
        set(options, "light", &self.light)?;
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
            address_lookups: get(options, "address_lookups"),
            port_mapping: get(options, "port_mapping"),
            max_message_size: get(options, "max_message_size"),
            close_timeout: get(options, "close_timeout"),
            lan: get(options, "lan"),
            forwarded_port: get(options, "forwarded_port"),
            bbr: get(options, "bbr"),
            light: get(options, "light"),
            topics: get_group(options),
        }
    }
}
