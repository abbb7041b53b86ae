//! The groups of a topic's options. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    config::{Record, get, set},
    millis::Millis,
};

/// How the DHT is reached, and how patiently.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct DhtConfig {
    /// The nodes to enter the DHT by, each as `host:port` with a name or an IP address. By default they are
    /// mainline's public nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs
    /// `serverMode`. Start that node before the others: a node that came earlier may need 15 minutes to find it.
    #[uniffi(default = None)]
    pub bootstrap: Option<Vec<String>>,
    /// How often a failed store is tried again. Default: 3.
    #[uniffi(default = None)]
    pub retries: Option<u32>,
    /// The shortest pause before a store is tried again. Default: 5s.
    #[uniffi(default = None)]
    pub base_retry_interval: Option<Millis>,
    /// A random time up to this is added to the pause before a store is tried again. Default: 10s.
    #[uniffi(default = None)]
    pub max_retry_jitter: Option<Millis>,
    /// The longest time that a store may take. Default: 10s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub put_timeout: Option<Millis>,
    /// The longest time that a lookup may take. Records that arrive until then are used. Default: 10s. Limits: 1ms to
    /// 365d.
    #[uniffi(default = None)]
    pub get_timeout: Option<Millis>,
    /// How long one DHT node may take to answer. Others are asked before that, so a silent node holds up little.
    /// Default: 1s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub request_timeout: Option<Millis>,
    /// The UDP port of the DHT client; 0 takes any free port. By default it is 6881 if that port is free, and any
    /// other if not.
    #[uniffi(default = None)]
    pub port: Option<u16>,
    /// The IPv4 address that the DHT client binds. Then it uses no IPv6. By default it binds all interfaces.
    #[uniffi(default = None)]
    pub bind_address: Option<String>,
    /// Whether this process serves the DHT to others. If not, it only asks. With it, the port is that of the DHT node
    /// that serves, and the client has another one. Default: false.
    #[uniffi(default = None)]
    pub server_mode: Option<bool>,
}

impl Record for DhtConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "dht.bootstrap", &self.bootstrap)?;
        set(options, "dht.retries", &self.retries)?;
        set(options, "dht.base_retry_interval", &self.base_retry_interval)?;
        set(options, "dht.max_retry_jitter", &self.max_retry_jitter)?;
        set(options, "dht.put_timeout", &self.put_timeout)?;
        set(options, "dht.get_timeout", &self.get_timeout)?;
        set(options, "dht.request_timeout", &self.request_timeout)?;
        set(options, "dht.port", &self.port)?;
        set(options, "dht.bind_address", &self.bind_address)?;
        set(options, "dht.server_mode", &self.server_mode)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            bootstrap: get(options, "dht.bootstrap"),
            retries: get(options, "dht.retries"),
            base_retry_interval: get(options, "dht.base_retry_interval"),
            max_retry_jitter: get(options, "dht.max_retry_jitter"),
            put_timeout: get(options, "dht.put_timeout"),
            get_timeout: get(options, "dht.get_timeout"),
            request_timeout: get(options, "dht.request_timeout"),
            port: get(options, "dht.port"),
            bind_address: get(options, "dht.bind_address"),
            server_mode: get(options, "dht.server_mode"),
        }
    }
}

/// How a newcomer reaches its first neighbor.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct BootstrapConfig {
    /// A node that joins publishes no record of its own in a slot that shows this many records of others, unless it
    /// dialed the nodes that those records name in vain. Default: 5.
    #[uniffi(default = None)]
    pub max_bootstrap_records: Option<u32>,
    /// Sets the pauses between lookups that find no record. The first pause is an eighth of this time, so that two
    /// nodes that start together meet soon. Each later pause is four times as long, up to `maxRetryInterval`.
    /// Default: 1500ms. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub no_peers_retry_interval: Option<Millis>,
    /// How long a dialed peer has before the next peer is dialed too. After `maxJoinPeerCount` peers, it is half of
    /// that. Default: 100ms.
    #[uniffi(default = None)]
    pub per_peer_join_settle_time: Option<Millis>,
    /// How long the dials of one lookup have, after the last of them, to give a neighbor. Default: 500ms.
    #[uniffi(default = None)]
    pub join_confirmation_wait_time: Option<Millis>,
    /// The most to wait after a lookup that found records but no peer that answered. It doubles up to
    /// `maxRetryInterval`. Default: 2s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub discovery_poll_interval: Option<Millis>,
    /// The longest pause between two lookups of a topic without neighbors. Newcomers can still find the topic by its
    /// record. Default: 1min. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub max_retry_interval: Option<Millis>,
    /// How long the first record may wait for the node's first address, or for its relay. Most DHT nodes do not
    /// replace a record within its minute, so a record without an address lasts. Default: 1s.
    #[uniffi(default = None)]
    pub address_wait: Option<Millis>,
    /// Whether a node publishes a record as soon as it joins. Default: true.
    #[uniffi(default = None)]
    pub publish_record_on_startup: Option<bool>,
    /// Whether the first lookup starts with the slots of one minute further back. Default: false.
    #[uniffi(default = None)]
    pub check_older_records_first_on_startup: Option<bool>,
}

impl Record for BootstrapConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "bootstrap.max_bootstrap_records", &self.max_bootstrap_records)?;
        set(options, "bootstrap.no_peers_retry_interval", &self.no_peers_retry_interval)?;
        set(options, "bootstrap.per_peer_join_settle_time", &self.per_peer_join_settle_time)?;
        set(options, "bootstrap.join_confirmation_wait_time", &self.join_confirmation_wait_time)?;
        set(options, "bootstrap.discovery_poll_interval", &self.discovery_poll_interval)?;
        set(options, "bootstrap.max_retry_interval", &self.max_retry_interval)?;
        set(options, "bootstrap.address_wait", &self.address_wait)?;
        set(options, "bootstrap.publish_record_on_startup", &self.publish_record_on_startup)?;
        set(options, "bootstrap.check_older_records_first_on_startup", &self.check_older_records_first_on_startup)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            max_bootstrap_records: get(options, "bootstrap.max_bootstrap_records"),
            no_peers_retry_interval: get(options, "bootstrap.no_peers_retry_interval"),
            per_peer_join_settle_time: get(options, "bootstrap.per_peer_join_settle_time"),
            join_confirmation_wait_time: get(options, "bootstrap.join_confirmation_wait_time"),
            discovery_poll_interval: get(options, "bootstrap.discovery_poll_interval"),
            max_retry_interval: get(options, "bootstrap.max_retry_interval"),
            address_wait: get(options, "bootstrap.address_wait"),
            publish_record_on_startup: get(options, "bootstrap.publish_record_on_startup"),
            check_older_records_first_on_startup: get(options, "bootstrap.check_older_records_first_on_startup"),
        }
    }
}

/// How often a joined topic publishes its record.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct PublisherConfig {
    /// Whether a joined topic publishes its record. If not, newcomers depend on the records of others. Default: true.
    #[uniffi(default = None)]
    pub enabled: Option<bool>,
    /// The time from joining to the first turn. A record that newcomers need at once does not wait for it. Default:
    /// 10s.
    #[uniffi(default = None)]
    pub initial_delay: Option<Millis>,
    /// Up to 60 s there is one turn for each minute, and this node and its neighbors take turns. Above 60 s this node
    /// publishes that often, whatever others do. Default: 10s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub base_interval: Option<Millis>,
    /// A random time up to this is added to a `baseInterval` above 60 s. Default: 50s.
    #[uniffi(default = None)]
    pub max_jitter: Option<Millis>,
}

impl Record for PublisherConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "publisher.enabled", &self.enabled)?;
        set(options, "publisher.initial_delay", &self.initial_delay)?;
        set(options, "publisher.base_interval", &self.base_interval)?;
        set(options, "publisher.max_jitter", &self.max_jitter)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            enabled: get(options, "publisher.enabled"),
            initial_delay: get(options, "publisher.initial_delay"),
            base_interval: get(options, "publisher.base_interval"),
            max_jitter: get(options, "publisher.max_jitter"),
        }
    }
}

/// How a topic with few neighbors looks for more: a small group may be a part that split off.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct BubbleMergeConfig {
    /// Whether a topic with few neighbors looks for more. Default: true.
    #[uniffi(default = None)]
    pub enabled: Option<bool>,
    /// The time from joining to the first look. Default: 30s.
    #[uniffi(default = None)]
    pub initial_interval: Option<Millis>,
    /// The shortest time from one look to the next. Later looks use the slots that the publisher looks up. Default:
    /// 1min. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub base_interval: Option<Millis>,
    /// A random time up to this is added if the topic has no publisher, so that the nodes do not look all at once.
    /// Default: 2min.
    #[uniffi(default = None)]
    pub max_jitter: Option<Millis>,
    /// A topic with this many neighbors does not look for more. Default: 4.
    #[uniffi(default = None)]
    pub min_neighbors: Option<u32>,
    /// How many peers are joined at once. Default: 2. Limits: 1 to 4294967295.
    #[uniffi(default = None)]
    pub max_join_peers: Option<u32>,
}

impl Record for BubbleMergeConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "bubble_merge.enabled", &self.enabled)?;
        set(options, "bubble_merge.initial_interval", &self.initial_interval)?;
        set(options, "bubble_merge.base_interval", &self.base_interval)?;
        set(options, "bubble_merge.max_jitter", &self.max_jitter)?;
        set(options, "bubble_merge.min_neighbors", &self.min_neighbors)?;
        set(options, "bubble_merge.max_join_peers", &self.max_join_peers)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            enabled: get(options, "bubble_merge.enabled"),
            initial_interval: get(options, "bubble_merge.initial_interval"),
            base_interval: get(options, "bubble_merge.base_interval"),
            max_jitter: get(options, "bubble_merge.max_jitter"),
            min_neighbors: get(options, "bubble_merge.min_neighbors"),
            max_join_peers: get(options, "bubble_merge.max_join_peers"),
        }
    }
}

/// How a split is noticed: a record whose messages are all unknown here comes from another part of the swarm.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct MessageOverlapMergeConfig {
    /// Whether a topic compares its messages with those that the records name, to notice a split. Default: true.
    #[uniffi(default = None)]
    pub enabled: Option<bool>,
    /// The time from joining to the first comparison. Default: 30s.
    #[uniffi(default = None)]
    pub initial_interval: Option<Millis>,
    /// The shortest time from one comparison to the next. Later ones use the slots that the publisher looks up.
    /// Default: 1min. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub base_interval: Option<Millis>,
    /// A random time up to this is added if the topic has no publisher, so that the nodes do not look all at once.
    /// Default: 2min.
    #[uniffi(default = None)]
    pub max_jitter: Option<Millis>,
    /// How many peers are joined at once. Default: 2. Limits: 1 to 4294967295.
    #[uniffi(default = None)]
    pub max_join_peers: Option<u32>,
}

impl Record for MessageOverlapMergeConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "message_overlap_merge.enabled", &self.enabled)?;
        set(options, "message_overlap_merge.initial_interval", &self.initial_interval)?;
        set(options, "message_overlap_merge.base_interval", &self.base_interval)?;
        set(options, "message_overlap_merge.max_jitter", &self.max_jitter)?;
        set(options, "message_overlap_merge.max_join_peers", &self.max_join_peers)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            enabled: get(options, "message_overlap_merge.enabled"),
            initial_interval: get(options, "message_overlap_merge.initial_interval"),
            base_interval: get(options, "message_overlap_merge.base_interval"),
            max_jitter: get(options, "message_overlap_merge.max_jitter"),
            max_join_peers: get(options, "message_overlap_merge.max_join_peers"),
        }
    }
}

/// In which order messages are delivered, and what is kept for others. Topics of version 1 have none of this.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct DeliveryConfig {
    /// Whether the messages of one author come in the order in which they were sent. If not, each message comes as
    /// soon as it is there. Default: true.
    #[uniffi(default = None)]
    pub in_order: Option<bool>,
    /// How long the node looks for a missing message before it tells the program that the message is missed.
    /// Meanwhile, later messages of the same author wait, if `inOrder` is on. Default: 5s.
    #[uniffi(default = None)]
    pub gap_wait: Option<Millis>,
    /// Bytes of the last messages that the node keeps for members who missed them. 0 keeps none. Default: 1MiB.
    /// Limits: 0 to 256MiB.
    #[uniffi(default = None)]
    pub log_size: Option<u32>,
    /// How long the node keeps these messages. It keeps the last one of each author for longer, if there is room.
    /// That one tells members who were away that they have missed something. Default: 10min.
    #[uniffi(default = None)]
    pub log_age: Option<Millis>,
    /// The largest payload that this node sends or fetches. A payload that does not fit into a gossip message is
    /// fetched from other members. 0 sends and fetches none. Default: 1MiB. Limits: 0 to 64MiB.
    #[uniffi(default = None)]
    pub max_payload: Option<u32>,
    /// How many of the last messages a node receives that were sent before it joined, as far as other members still
    /// have them. Default: 0.
    #[uniffi(default = None)]
    pub history: Option<u32>,
    /// A node that joins also receives the messages that are younger than this. Default: 0s.
    #[uniffi(default = None)]
    pub history_age: Option<Millis>,
    /// Without a history, a node that joins still receives what was said so shortly before, marked as replayed. So
    /// programs that start together miss no greeting. Default: 3s.
    #[uniffi(default = None)]
    pub recent: Option<Millis>,
}

impl Record for DeliveryConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "delivery.in_order", &self.in_order)?;
        set(options, "delivery.gap_wait", &self.gap_wait)?;
        set(options, "delivery.log_size", &self.log_size)?;
        set(options, "delivery.log_age", &self.log_age)?;
        set(options, "delivery.max_payload", &self.max_payload)?;
        set(options, "delivery.history", &self.history)?;
        set(options, "delivery.history_age", &self.history_age)?;
        set(options, "delivery.recent", &self.recent)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            in_order: get(options, "delivery.in_order"),
            gap_wait: get(options, "delivery.gap_wait"),
            log_size: get(options, "delivery.log_size"),
            log_age: get(options, "delivery.log_age"),
            max_payload: get(options, "delivery.max_payload"),
            history: get(options, "delivery.history"),
            history_age: get(options, "delivery.history_age"),
            recent: get(options, "delivery.recent"),
        }
    }
}

/// A log on disk, with which a topic remembers its messages. Topics of version 1 have none.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct LogConfig {
    /// The file of the log, which is made if there is none. Several topics of a process can share a file. It tells
    /// nobody who has no secret what was said, nor by whom. By default, the topic has no log.
    #[uniffi(default = None)]
    pub path: Option<String>,
    /// How long the log keeps a message after it has stored it. Time between two runs counts once another member has
    /// been met. Default: 90d. Limits: 1s to 36500d.
    #[uniffi(default = None)]
    pub keep: Option<Millis>,
    /// The most bytes of this topic's messages that the log keeps. If there are more, the oldest go, but not those of
    /// authors with few messages. Default: 256MiB. Limits: 1 to 4095MiB.
    #[uniffi(default = None)]
    pub size: Option<u32>,
}

impl Record for LogConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "log.path", &self.path)?;
        set(options, "log.keep", &self.keep)?;
        set(options, "log.size", &self.size)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self { path: get(options, "log.path"), keep: get(options, "log.keep"), size: get(options, "log.size") }
    }
}

/// How long calls on a topic may take.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct TimeoutConfig {
    /// How long a call that adds peers may take. Default: 5s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub join_peer_timeout: Option<Millis>,
    /// How long a broadcast to all may take. Default: 5s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub broadcast_timeout: Option<Millis>,
    /// How long a broadcast to the neighbors may take. Default: 5s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub broadcast_neighbors_timeout: Option<Millis>,
}

impl Record for TimeoutConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "timeouts.join_peer_timeout", &self.join_peer_timeout)?;
        set(options, "timeouts.broadcast_timeout", &self.broadcast_timeout)?;
        set(options, "timeouts.broadcast_neighbors_timeout", &self.broadcast_neighbors_timeout)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            join_peer_timeout: get(options, "timeouts.join_peer_timeout"),
            broadcast_timeout: get(options, "timeouts.broadcast_timeout"),
            broadcast_neighbors_timeout: get(options, "timeouts.broadcast_neighbors_timeout"),
        }
    }
}
