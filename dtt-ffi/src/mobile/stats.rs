//! What happened, in numbers. Made from the table of statistics by `make options`: do not edit.

// Some of the engine's counts are of the type usize.
#![allow(clippy::unnecessary_cast)]

use super::millis::Millis;

/// The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct DhtHealth {
    /// Nodes in the DHT client's routing table.
    #[uniffi(default = 0)]
    pub routing_table: u64,
    /// Lookups started, over all topics of the DHT client.
    #[uniffi(default = 0)]
    pub lookups: u64,
    /// Lookups that at least one DHT node answered.
    #[uniffi(default = 0)]
    pub lookups_answered: u64,
    /// Stores attempted, over all topics of the DHT client.
    #[uniffi(default = 0)]
    pub stores: u64,
    /// Stores that at least one DHT node acknowledged.
    #[uniffi(default = 0)]
    pub stores_acknowledged: u64,
    /// Time since the last successful lookup or store; absent if there was none.
    #[uniffi(default = None)]
    pub last_success: Option<Millis>,
}

impl From<dtt_core::DhtHealth> for DhtHealth {
    fn from(stats: dtt_core::DhtHealth) -> Self {
        Self {
            routing_table: stats.routing_table as u64,
            lookups: stats.lookups as u64,
            lookups_answered: stats.lookups_answered as u64,
            stores: stats.stores as u64,
            stores_acknowledged: stats.stores_acknowledged as u64,
            last_success: stats.last_success.map(Millis::from),
        }
    }
}

/// How topics of a node found their first neighbor.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct FirstNeighbors {
    /// Topics that found their first neighbor by a record in the DHT.
    #[uniffi(default = 0)]
    pub dht: u64,
    /// Topics whose first neighbor was a cached peer, from this run or an earlier one: see `stateDir`.
    #[uniffi(default = 0)]
    pub remembered: u64,
    /// Topics whose first neighbor was named by the application or a ticket.
    #[uniffi(default = 0)]
    pub given: u64,
    /// Topics that found their first neighbor on the local network: see `lan`.
    #[uniffi(default = 0)]
    pub lan: u64,
    /// Topics whose first neighbor initiated the join.
    #[uniffi(default = 0)]
    pub came: u64,
}

impl From<dtt_core::FirstNeighbors> for FirstNeighbors {
    fn from(stats: dtt_core::FirstNeighbors) -> Self {
        Self {
            dht: stats.dht as u64,
            remembered: stats.remembered as u64,
            given: stats.given as u64,
            lan: stats.lan as u64,
            came: stats.came as u64,
        }
    }
}

/// A snapshot of a node.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct NodeStats {
    /// Topics currently joined.
    #[uniffi(default = 0)]
    pub topics: u64,
    /// How topics found their first neighbor, counted since the node started.
    pub first_neighbors: FirstNeighbors,
    /// Nodes in the address book.
    #[uniffi(default = 0)]
    pub known_addresses: u64,
    /// The DHT client.
    pub dht: DhtHealth,
}

impl From<dtt_core::NodeStats> for NodeStats {
    fn from(stats: dtt_core::NodeStats) -> Self {
        Self {
            topics: stats.topics as u64,
            first_neighbors: stats.first_neighbors.into(),
            known_addresses: stats.known_addresses as u64,
            dht: stats.dht.into(),
        }
    }
}

/// A snapshot of what a topic has done since it was joined.
///
/// If a topic finds no other node, the first of these conditions that holds tells why:
///
/// - `lookupsUnanswered` keeps up with `lookups`: the DHT is unreachable. Check the network and the bootstrap
///   nodes.
/// - `stores` stays 0 while `storesFailed` grows: other nodes cannot find this one.
/// - `recordsAccepted` is 0 and `refusedSealed` grows: the other members use another secret or rotation,
///   or somebody writes garbage. In version 2 it is the rotation, since another secret means other DHT keys.
/// - both are 0: there is no other member, the topic names differ, or the clocks are minutes apart. Waiting for a
///   neighbor with a timeout checks for clock skew.
/// - `recordsAccepted` and `dialsBootstrap` grow, and `joined` is 0: the nodes in the records are gone or
///   unreachable.
///
/// On a topic with neighbors: if `alone` grows, the topic keeps losing them. If `dialsOverlap` grows, the swarm is
/// being partitioned. If `lagged` grows, a subscriber reads too slowly; `queueDepth` shows the fullest queue.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct TopicStats {
    /// DHT lookups started.
    #[uniffi(default = 0)]
    pub lookups: u64,
    /// DHT lookups that got no response.
    #[uniffi(default = 0)]
    pub lookups_unanswered: u64,
    /// Records of other nodes that were decrypted and verified. Each distinct value counts once.
    #[uniffi(default = 0)]
    pub records_accepted: u64,
    /// DHT values rejected for an invalid size or length field.
    #[uniffi(default = 0)]
    pub refused_malformed: u64,
    /// DHT values that failed to decrypt: another secret or rotation, or garbage.
    #[uniffi(default = 0)]
    pub refused_sealed: u64,
    /// Records rejected because they are signed for another topic.
    #[uniffi(default = 0)]
    pub refused_topic: u64,
    /// Records rejected because they are signed for another minute.
    #[uniffi(default = 0)]
    pub refused_minute: u64,
    /// Records rejected for an invalid key or signature.
    #[uniffi(default = 0)]
    pub refused_signature: u64,
    /// Malformed address extensions. Their records were still accepted.
    #[uniffi(default = 0)]
    pub hints_malformed: u64,
    /// Records stored in the DHT.
    #[uniffi(default = 0)]
    pub stores: u64,
    /// Failed attempts to store a record in the DHT.
    #[uniffi(default = 0)]
    pub stores_failed: u64,
    /// Peers dialed because the topic had no neighbor. They come from DHT records, including this node's earlier
    /// ones.
    #[uniffi(default = 0)]
    pub dials_bootstrap: u64,
    /// Peers dialed because the topic had few neighbors, or because a record's nodes had no known link to this swarm.
    #[uniffi(default = 0)]
    pub dials_bubble: u64,
    /// Peers dialed because message hashes suggested a partition.
    #[uniffi(default = 0)]
    pub dials_overlap: u64,
    /// How often the topic went from no neighbor to one.
    #[uniffi(default = 0)]
    pub joined: u64,
    /// How often the topic lost its last neighbor.
    #[uniffi(default = 0)]
    pub alone: u64,
    /// Messages received.
    #[uniffi(default = 0)]
    pub received: u64,
    /// Messages rejected for a malformed envelope or unknown flags.
    #[uniffi(default = 0)]
    pub messages_refused_malformed: u64,
    /// Unsigned messages rejected because `unsignedMessages` is off.
    #[uniffi(default = 0)]
    pub messages_refused_unsigned: u64,
    /// Messages rejected for an invalid author or signature.
    #[uniffi(default = 0)]
    pub messages_refused_signature: u64,
    /// Messages rejected because their scope (neighbors or all members) does not match how they arrived.
    #[uniffi(default = 0)]
    pub messages_refused_scope: u64,
    /// Messages rejected as duplicates, or as too old for duplicate detection.
    #[uniffi(default = 0)]
    pub messages_refused_repeated: u64,
    /// Messages that gossip missed and that were recovered from other members.
    #[uniffi(default = 0)]
    pub repaired: u64,
    /// Messages replayed from before this node joined: see `delivery.history` and `delivery.historyAge`.
    #[uniffi(default = 0)]
    pub replayed: u64,
    /// Messages that could not be recovered from any member. One that still comes no longer counts.
    #[uniffi(default = 0)]
    pub missed: u64,
    /// Messages currently waiting for an earlier message, a payload or the history.
    #[uniffi(default = 0)]
    pub held_back: u64,
    /// Bytes in the retransmission cache: see `delivery.logSize`.
    #[uniffi(default = 0)]
    pub log_bytes: u64,
    /// Payloads that did not fit into a gossip message and were fetched from other members.
    #[uniffi(default = 0)]
    pub payloads_fetched: u64,
    /// How often this node served a large payload, or part of one.
    #[uniffi(default = 0)]
    pub payloads_served: u64,
    /// Bytes received so far of the payloads being fetched.
    #[uniffi(default = 0)]
    pub payload_bytes_come: u64,
    /// Total bytes of the payloads being fetched.
    #[uniffi(default = 0)]
    pub payload_bytes_expected: u64,
    /// Messages handed to the gossip layer.
    #[uniffi(default = 0)]
    pub sent: u64,
    /// Current neighbors.
    #[uniffi(default = 0)]
    pub neighbors: u64,
    /// Current event queues.
    #[uniffi(default = 0)]
    pub subscribers: u64,
    /// Events in the fullest subscriber queue.
    #[uniffi(default = 0)]
    pub queue_depth: u64,
    /// Events dropped from the queues of slow subscribers. Events that the gossip layer lost are not included.
    #[uniffi(default = 0)]
    pub lagged: u64,
    /// How often the gossip layer lost an unknown number of events, for all subscribers.
    #[uniffi(default = 0)]
    pub gossip_lagged: u64,
    /// Time from joining to the first record stored in the DHT.
    #[uniffi(default = None)]
    pub first_store: Option<Millis>,
    /// Time from joining to the first record of another node.
    #[uniffi(default = None)]
    pub first_record: Option<Millis>,
    /// Time from joining to the first dial.
    #[uniffi(default = None)]
    pub first_dial: Option<Millis>,
    /// Time from joining to the first neighbor.
    #[uniffi(default = None)]
    pub first_neighbor: Option<Millis>,
    /// Equivocations: messages rejected because their author signed another with the same sequence number. Members
    /// may have kept different ones.
    #[uniffi(default = 0)]
    pub contradictions: u64,
    /// Bytes in the log on disk, as the option `log.size` counts them.
    #[uniffi(default = 0)]
    pub stored_bytes: u64,
    /// How long the oldest message has been in the log on disk.
    #[uniffi(default = None)]
    pub stored_oldest: Option<Millis>,
    /// Corrupt entries and lost side files found in the log on disk.
    #[uniffi(default = 0)]
    pub stored_damaged: u64,
    /// 1 while the log on disk cannot be written, otherwise 0.
    #[uniffi(default = 0)]
    pub store_failing: u64,
    /// Keys in the table of retained values, including deleted ones.
    #[uniffi(default = 0)]
    pub value_keys: u64,
    /// Bytes in the table of retained values, as the option `values.size` counts them.
    #[uniffi(default = 0)]
    pub value_bytes: u64,
    /// Values of other members that were declined, since the table had reached twice `values.size`.
    #[uniffi(default = 0)]
    pub values_declined: u64,
    /// This node's messages that no keeper has confirmed. With a log, those that the log holds, of any run.
    #[uniffi(default = 0)]
    pub unconfirmed_messages: u64,
    /// Bytes of the unconfirmed messages with their headers, estimated from each run's average message size.
    #[uniffi(default = 0)]
    pub unconfirmed_bytes: u64,
}

impl From<dtt_core::TopicStats> for TopicStats {
    fn from(stats: dtt_core::TopicStats) -> Self {
        Self {
            lookups: stats.lookups as u64,
            lookups_unanswered: stats.lookups_unanswered as u64,
            records_accepted: stats.records_accepted as u64,
            refused_malformed: stats.records_refused.malformed as u64,
            refused_sealed: stats.records_refused.sealed as u64,
            refused_topic: stats.records_refused.topic as u64,
            refused_minute: stats.records_refused.minute as u64,
            refused_signature: stats.records_refused.signature as u64,
            hints_malformed: stats.hints_malformed as u64,
            stores: stats.stores as u64,
            stores_failed: stats.stores_failed as u64,
            dials_bootstrap: stats.dials_bootstrap as u64,
            dials_bubble: stats.dials_bubble as u64,
            dials_overlap: stats.dials_overlap as u64,
            joined: stats.joined as u64,
            alone: stats.alone as u64,
            received: stats.received as u64,
            messages_refused_malformed: stats.messages_refused.malformed as u64,
            messages_refused_unsigned: stats.messages_refused.unsigned as u64,
            messages_refused_signature: stats.messages_refused.signature as u64,
            messages_refused_scope: stats.messages_refused.scope as u64,
            messages_refused_repeated: stats.messages_refused.repeated as u64,
            repaired: stats.repaired as u64,
            replayed: stats.replayed as u64,
            missed: stats.missed as u64,
            held_back: stats.held_back as u64,
            log_bytes: stats.log_bytes as u64,
            payloads_fetched: stats.payloads_fetched as u64,
            payloads_served: stats.payloads_served as u64,
            payload_bytes_come: stats.payload_bytes_come as u64,
            payload_bytes_expected: stats.payload_bytes_expected as u64,
            sent: stats.sent as u64,
            neighbors: stats.neighbors as u64,
            subscribers: stats.subscribers as u64,
            queue_depth: stats.queue_depth as u64,
            lagged: stats.lagged as u64,
            gossip_lagged: stats.gossip_lagged as u64,
            first_store: stats.first_store.map(Millis::from),
            first_record: stats.first_record.map(Millis::from),
            first_dial: stats.first_dial.map(Millis::from),
            first_neighbor: stats.first_neighbor.map(Millis::from),
            contradictions: stats.contradictions as u64,
            stored_bytes: stats.stored_bytes as u64,
            stored_oldest: stats.stored_oldest.map(Millis::from),
            stored_damaged: stats.stored_damaged as u64,
            store_failing: stats.store_failing as u64,
            value_keys: stats.value_keys as u64,
            value_bytes: stats.value_bytes as u64,
            values_declined: stats.values_declined as u64,
            unconfirmed_messages: stats.unconfirmed_messages as u64,
            unconfirmed_bytes: stats.unconfirmed_bytes as u64,
        }
    }
}
