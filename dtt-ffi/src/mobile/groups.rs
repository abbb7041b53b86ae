//! The groups of a topic's options. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::SlowMembers,
    config::{Record, get, set},
    millis::Millis,
};

/// The DHT client: bootstrap nodes, socket, timeouts and retries.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct DhtConfig {
    /// The DHT's bootstrap nodes, each as `host:port` with a name or an IP address. By default they are mainline's
    /// public nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs `serverMode`.
    /// Start that node first: nodes started earlier may need 15 minutes to find it.
    #[uniffi(default = None)]
    pub bootstrap: Option<Vec<String>>,
    /// How many times a failed DHT store is retried. Default: 3.
    #[uniffi(default = None)]
    pub retries: Option<u32>,
    /// The minimum delay before a store is retried. Default: 5s.
    #[uniffi(default = None)]
    pub base_retry_interval: Option<Millis>,
    /// The maximum jitter added to the delay before a store is retried. Default: 10s.
    #[uniffi(default = None)]
    pub max_retry_jitter: Option<Millis>,
    /// The timeout of a DHT store. Default: 10s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub put_timeout: Option<Millis>,
    /// The timeout of a DHT lookup. Records that arrive before it are used. Default: 10s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub get_timeout: Option<Millis>,
    /// The timeout of a query to one DHT node. Others are queried meanwhile, so an unresponsive node causes little
    /// delay. Default: 1s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub request_timeout: Option<Millis>,
    /// The UDP port of the DHT client; 0 takes any free port. By default the client takes any free port, and a server
    /// takes 6881 if that port is free.
    #[uniffi(default = None)]
    pub port: Option<u16>,
    /// The IPv4 address that the DHT client binds. Setting it disables IPv6. By default it binds all interfaces.
    #[uniffi(default = None)]
    pub bind_address: Option<String>,
    /// Whether this process also runs a DHT server. If so, the server takes the configured port, and the client
    /// another one. Default: false.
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

/// How a joining node finds its first neighbor.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct BootstrapConfig {
    /// A joining node publishes no record in a DHT slot that already has this many, unless its dials to their nodes
    /// failed. 0 stops publishing. Protocol version 2 ignores any other value. Default: 5.
    #[uniffi(default = None)]
    pub max_bootstrap_records: Option<u32>,
    /// Scales the backoff between lookups that find no record. The first delay is an eighth of this, so that nodes
    /// that start together meet soon. Each later one is four times longer, up to `maxRetryInterval`. Default: 1500ms.
    /// Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub no_peers_retry_interval: Option<Millis>,
    /// The delay between dials of successive peers. It is halved after `maxJoinPeerCount` peers. Default: 100ms.
    #[uniffi(default = None)]
    pub per_peer_join_settle_time: Option<Millis>,
    /// How long to wait for a neighbor after the last dial of a lookup. Default: 500ms.
    #[uniffi(default = None)]
    pub join_confirmation_wait_time: Option<Millis>,
    /// The maximum delay after a lookup that found records but no reachable peer. It doubles up to 5 s, or
    /// `maxRetryInterval` if that is less. Default: 2s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub discovery_poll_interval: Option<Millis>,
    /// The maximum delay between lookups of a topic without neighbors. Others can still find it by its record.
    /// Default: 1min. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub max_retry_interval: Option<Millis>,
    /// How long the first record may wait for the node's first address or its relay. Most DHT nodes do not replace a
    /// record within its minute, even one without an address. Default: 1s.
    #[uniffi(default = None)]
    pub address_wait: Option<Millis>,
    /// Whether a node publishes a record as soon as it joins. Default: true.
    #[uniffi(default = None)]
    pub publish_record_on_startup: Option<bool>,
    /// Whether the first lookup starts one minute further back. Protocol version 2 ignores it. Default: false.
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
    /// The delay from joining to the first periodic record. A record that newcomers need at once is not delayed.
    /// Default: 10s.
    #[uniffi(default = None)]
    pub initial_delay: Option<Millis>,
    /// The interval between records. Up to 60 s, this node and its neighbors take turns, one per minute. Above 60 s,
    /// this node publishes at this interval regardless of others. Default: 10s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub base_interval: Option<Millis>,
    /// The maximum jitter added to a `baseInterval` above 60 s. Default: 50s.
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

/// How a topic with few neighbors finds more, since a small group may be partitioned from the rest.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct BubbleMergeConfig {
    /// Whether a topic with few neighbors looks for more. Default: true.
    #[uniffi(default = None)]
    pub enabled: Option<bool>,
    /// The delay from joining to the first check. Default: 30s.
    #[uniffi(default = None)]
    pub initial_interval: Option<Millis>,
    /// The minimum interval between checks. Later checks reuse the publisher's DHT lookups. Default: 1min. Limits:
    /// 1ms to 365d.
    #[uniffi(default = None)]
    pub base_interval: Option<Millis>,
    /// The maximum jitter added to the interval if the publisher is disabled. Default: 2min.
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

/// Partition detection: a DHT record that lists only unknown messages comes from another partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct MessageOverlapMergeConfig {
    /// Whether a topic detects partitions by comparing its messages with the hashes in DHT records. Default: true.
    #[uniffi(default = None)]
    pub enabled: Option<bool>,
    /// The delay from joining to the first comparison. Default: 30s.
    #[uniffi(default = None)]
    pub initial_interval: Option<Millis>,
    /// The minimum interval between comparisons. Later ones reuse the publisher's DHT lookups. Default: 1min. Limits:
    /// 1ms to 365d.
    #[uniffi(default = None)]
    pub base_interval: Option<Millis>,
    /// The maximum jitter added to the interval if the publisher is disabled. Default: 2min.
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

/// Message ordering, retransmission and history. Protocol version 1 has none of these.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct DeliveryConfig {
    /// Whether each session's messages are delivered in the order of publication. If not, they are delivered on
    /// arrival. Default: true.
    #[uniffi(default = None)]
    pub in_order: Option<bool>,
    /// How long the node tries to recover a missing message before it reports it as missed. With `inOrder`, that
    /// author's later messages wait meanwhile. Default: 5s.
    #[uniffi(default = None)]
    pub gap_wait: Option<Millis>,
    /// The size in bytes of the retransmission cache, which holds recent messages for members that missed them. 0
    /// disables it. Default: 1MiB. Limits: 0 to 256MiB.
    #[uniffi(default = None)]
    pub log_size: Option<u32>,
    /// How long messages stay in the retransmission cache. Each session's last one stays longer if it fits, so that
    /// returning members detect gaps. Default: 10min.
    #[uniffi(default = None)]
    pub log_age: Option<Millis>,
    /// The largest payload that this node publishes or fetches. Payloads too large for a gossip message are fetched
    /// from other members. 0 disables such payloads. Default: 1MiB. Limits: 0 to 64MiB.
    #[uniffi(default = None)]
    pub max_payload: Option<u32>,
    /// How many messages from before its join a node receives, if other members still have them. Default: 0.
    #[uniffi(default = None)]
    pub history: Option<u32>,
    /// A joining node also receives messages up to this age. Default: 0s.
    #[uniffi(default = None)]
    pub history_age: Option<Millis>,
    /// Without a history, a joining node still receives messages up to this age, marked as replayed. So programs that
    /// start together do not miss each other's first messages. Default: 3s.
    #[uniffi(default = None)]
    pub recent: Option<Millis>,
    /// Whether this member is a leaf, such as a sensor or a short-lived job. Without a log or a history, a leaf gets
    /// no messages of others until it subscribes. A leaf confirms no messages, and is no keeper even if it has a log.
    /// Default: false.
    #[uniffi(default = None)]
    pub publish_only: Option<bool>,
    /// What this node does when a neighbor is further behind than it can retain messages for: `wait` for it, or
    /// `skip` them, which the neighbor reports as missed. Default: wait.
    #[uniffi(default = None)]
    pub slow_members: Option<SlowMembers>,
    /// Whether small messages that wait together share one signature, which makes bursts several times faster. No
    /// message waits for another one. Turn it off for members of 0.1.12 on weak links, to whom such a message is up
    /// to 161 bytes larger. Default: true.
    #[uniffi(default = None)]
    pub batch_signatures: Option<bool>,
    /// The ids of up to 8 keepers on which the program depends. `HistoryEnd`, `sync` and `values` then wait until one
    /// of these keepers has answered, and `sync` until one has stored this node's messages and values. Give such a
    /// keeper a lasting key. Default: none.
    #[uniffi(default = None)]
    pub keepers: Option<Vec<String>>,
    /// Whether closing a topic without a log waits until another member has acknowledged the newest message and
    /// write, and fails otherwise. Turn it off where a loss does not matter, as in a chat room with nobody in it.
    /// Default: true. Since 0.2.0.
    #[uniffi(default = None)]
    pub confirm_on_close: Option<bool>,
}

impl Record for DeliveryConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "delivery.keepers", &self.keepers)?;
        set(options, "delivery.in_order", &self.in_order)?;
        set(options, "delivery.gap_wait", &self.gap_wait)?;
        set(options, "delivery.log_size", &self.log_size)?;
        set(options, "delivery.log_age", &self.log_age)?;
        set(options, "delivery.max_payload", &self.max_payload)?;
        set(options, "delivery.history", &self.history)?;
        set(options, "delivery.history_age", &self.history_age)?;
        set(options, "delivery.recent", &self.recent)?;
        set(options, "delivery.publish_only", &self.publish_only)?;
        set(options, "delivery.slow_members", &self.slow_members)?;
        set(options, "delivery.batch_signatures", &self.batch_signatures)?;
        set(options, "delivery.confirm_on_close", &self.confirm_on_close)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            keepers: get(options, "delivery.keepers"),
            in_order: get(options, "delivery.in_order"),
            gap_wait: get(options, "delivery.gap_wait"),
            log_size: get(options, "delivery.log_size"),
            log_age: get(options, "delivery.log_age"),
            max_payload: get(options, "delivery.max_payload"),
            history: get(options, "delivery.history"),
            history_age: get(options, "delivery.history_age"),
            recent: get(options, "delivery.recent"),
            publish_only: get(options, "delivery.publish_only"),
            slow_members: get(options, "delivery.slow_members"),
            batch_signatures: get(options, "delivery.batch_signatures"),
            confirm_on_close: get(options, "delivery.confirm_on_close"),
        }
    }
}

/// The log, which stores a topic's messages on disk. Protocol version 1 has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct LogConfig {
    /// The log's file, created if missing. Topics of one process can share a file. Without the secret, it reveals
    /// neither messages nor authors. A relative path lies in the node's `dir`, if the node has one. By default, the
    /// topic has no log.
    #[uniffi(default = None)]
    pub path: Option<String>,
    /// The retention time, counted from when a message was stored. Downtime counts once the node has reached another
    /// member. Default: 90d. Limits: 1s to 36500d.
    #[uniffi(default = None)]
    pub keep: Option<Millis>,
    /// The size limit of this topic's log, in bytes. Beyond it, the log deletes the messages that it has stored
    /// first, except those of authors with few messages. Unless this limit is given, the log also keeps its own
    /// node's unconfirmed messages. Default: 256MiB. Limits: 1B to 4095MiB.
    #[uniffi(default = None)]
    pub size: Option<u32>,
    /// How long a join waits for another process that has the log open, such as the worker that this one replaces. A
    /// node that starts waits as long for its `dir`. Default: 0s.
    #[uniffi(default = None)]
    pub lock_wait: Option<Millis>,
    /// Whether a leaf's log takes no messages of others until the program reads messages. A sensor then stores its
    /// own readings without downloading the topic's history. It needs `delivery.publishOnly`, and has no effect
    /// without a log. Default: false.
    #[uniffi(default = None)]
    pub outbox: Option<bool>,
    /// The name of a reader whose position the log saves: 1 to 64 ASCII letters, digits, `-`, `_` and `.`.
    /// Subscribers then read the log after the cursor of that reader's last `commit`, including this node's own
    /// messages. It needs a log. By default, there is no reader, so the word `default` is no name. Limits: 1 to 64.
    #[uniffi(default = None)]
    pub reader: Option<String>,
}

impl Record for LogConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "log.path", &self.path)?;
        set(options, "log.reader", &self.reader)?;
        set(options, "log.keep", &self.keep)?;
        set(options, "log.size", &self.size)?;
        set(options, "log.lock_wait", &self.lock_wait)?;
        set(options, "log.outbox", &self.outbox)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self {
            path: get(options, "log.path"),
            reader: get(options, "log.reader"),
            keep: get(options, "log.keep"),
            size: get(options, "log.size"),
            lock_wait: get(options, "log.lock_wait"),
            outbox: get(options, "log.outbox"),
        }
    }
}

/// Timeouts of a topic's calls.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct TimeoutConfig {
    /// The timeout of a call that adds peers. Default: 5s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub join_peer_timeout: Option<Millis>,
    /// The timeout of a broadcast to all members. Default: 5s. Limits: 1ms to 365d.
    #[uniffi(default = None)]
    pub broadcast_timeout: Option<Millis>,
    /// The timeout of a broadcast to the neighbors. Default: 5s. Limits: 1ms to 365d.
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

/// Retained values. Protocol version 1 has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct ValuesConfig {
    /// The size limit of the topic's table of values, in bytes. Each key counts with its content and 256 bytes more,
    /// also after it was deleted. A call that would grow the table beyond the limit fails. Values of other members
    /// are accepted up to twice the limit. All members should use the same value. Default: 16MiB. Limits: 1KiB to
    /// 1024MiB.
    #[uniffi(default = None)]
    pub size: Option<u32>,
    /// Up to 16 filters, such as `settings/pump-7`. A leaf then gets only the values that match one, and the keys
    /// that it writes. A filter in this list has no comma, and no space at either end. It needs
    /// `delivery.publishOnly`. Default: none.
    #[uniffi(default = None)]
    pub keys: Option<Vec<String>>,
}

impl Record for ValuesConfig {
    fn set_all(&self, options: &mut Options) -> Outcome {
        set(options, "values.keys", &self.keys)?;
        set(options, "values.size", &self.size)?;
        Ok(())
    }

    fn of(options: &Options) -> Self {
        Self { keys: get(options, "values.keys"), size: get(options, "values.size") }
    }
}
