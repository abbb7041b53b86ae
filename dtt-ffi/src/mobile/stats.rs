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
    /// Lookups begun, of all topics of the DHT client.
    #[uniffi(default = 0)]
    pub lookups: u64,
    /// Lookups that at least one DHT node answered.
    #[uniffi(default = 0)]
    pub lookups_answered: u64,
    /// Stores tried, of all topics of the DHT client.
    #[uniffi(default = 0)]
    pub stores: u64,
    /// Stores that at least one DHT node acknowledged.
    #[uniffi(default = 0)]
    pub stores_acknowledged: u64,
    /// How long ago the last lookup was answered or the last store acknowledged; nothing if neither has happened.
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
    /// Topics whose first neighbor the node had met before, in this run or an earlier one: the option `stateDir`.
    #[uniffi(default = 0)]
    pub remembered: u64,
    /// Topics whose first neighbor had its address from the program, or from a ticket.
    #[uniffi(default = 0)]
    pub given: u64,
    /// Topics that found their first neighbor on the local network: the option `lan`.
    #[uniffi(default = 0)]
    pub lan: u64,
    /// Topics whose first neighbor came by itself.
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
    /// Topics that are joined now.
    #[uniffi(default = 0)]
    pub topics: u64,
    /// How topics found their first neighbor, counted since the node started.
    pub first_neighbors: FirstNeighbors,
    /// Nodes whose addresses are remembered from records.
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
/// - `lookupsUnanswered` keeps up with `lookups`: this node reaches no DHT node. Check the network and the bootstrap
///   nodes.
/// - `stores` stays 0 while `storesFailed` grows: other nodes cannot find this one.
/// - `recordsAccepted` is 0 and `refusedSealed` grows: the other members use another secret or rotation, or
///   somebody writes noise. On a private topic, members with another secret are elsewhere, and this is a rotation.
/// - both are 0: there is no other member, or the others use another topic name, or the clocks are minutes apart.
///   Waiting for a neighbor with a time-out looks for signs of that.
/// - `recordsAccepted` and `dialsBootstrap` grow, and `joined` is 0: the nodes that the records name are gone, or
///   this node cannot reach them.
///
/// On a topic that has neighbors, other counters are worth a look. If `alone` grows, the topic loses its neighbors
/// again and again. If `dialsOverlap` grows, the swarm splits. If `lagged` grows, a subscriber reads too slowly;
/// `queueDepth` tells how far the slowest one is behind.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct TopicStats {
    /// Slot lookups begun.
    #[uniffi(default = 0)]
    pub lookups: u64,
    /// Slot lookups that no DHT node answered.
    #[uniffi(default = 0)]
    pub lookups_unanswered: u64,
    /// Records of other nodes that were opened and verified. Each distinct value counts once.
    #[uniffi(default = 0)]
    pub records_accepted: u64,
    /// Values refused that are too short or too long, or whose lengths do not match.
    #[uniffi(default = 0)]
    pub refused_malformed: u64,
    /// Values refused that do not open: they are sealed with another secret or rotation, or they are noise.
    #[uniffi(default = 0)]
    pub refused_sealed: u64,
    /// Records refused that are signed for another topic.
    #[uniffi(default = 0)]
    pub refused_topic: u64,
    /// Records refused that are signed for another minute.
    #[uniffi(default = 0)]
    pub refused_minute: u64,
    /// Records refused with a bad key or signature.
    #[uniffi(default = 0)]
    pub refused_signature: u64,
    /// Malformed address extensions. Their records were accepted all the same.
    #[uniffi(default = 0)]
    pub hints_malformed: u64,
    /// Records that DHT nodes stored.
    #[uniffi(default = 0)]
    pub stores: u64,
    /// Attempts to store that failed.
    #[uniffi(default = 0)]
    pub stores_failed: u64,
    /// Peers dialed because the topic had no neighbor. Records named these peers, earlier records of this node
    /// included.
    #[uniffi(default = 0)]
    pub dials_bootstrap: u64,
    /// Peers dialed because there were few neighbors, or because nothing showed that the nodes in a record were in
    /// the same swarm.
    #[uniffi(default = 0)]
    pub dials_bubble: u64,
    /// Peers dialed because the swarm looked split.
    #[uniffi(default = 0)]
    pub dials_overlap: u64,
    /// How often the topic went from no neighbor to one.
    #[uniffi(default = 0)]
    pub joined: u64,
    /// How often the last neighbor went.
    #[uniffi(default = 0)]
    pub alone: u64,
    /// Messages received.
    #[uniffi(default = 0)]
    pub received: u64,
    /// Messages refused that are no envelope of protocol version 2, or have unknown flags.
    #[uniffi(default = 0)]
    pub messages_refused_malformed: u64,
    /// Messages refused without a signature, where the option `unsignedMessages` is off.
    #[uniffi(default = 0)]
    pub messages_refused_unsigned: u64,
    /// Messages refused with a bad author or signature.
    #[uniffi(default = 0)]
    pub messages_refused_signature: u64,
    /// Messages refused that are for their author's neighbors only and came another way, or the other way round.
    #[uniffi(default = 0)]
    pub messages_refused_scope: u64,
    /// Messages refused that were received before, or are so old that nobody remembers whether they were.
    #[uniffi(default = 0)]
    pub messages_refused_repeated: u64,
    /// Messages that gossip did not bring, and other members had.
    #[uniffi(default = 0)]
    pub repaired: u64,
    /// Messages that were sent before this node joined: the options `delivery.history` and `delivery.historyAge`.
    #[uniffi(default = 0)]
    pub replayed: u64,
    /// Messages that no member had anymore.
    #[uniffi(default = 0)]
    pub missed: u64,
    /// Messages that wait now: for one that is missing before them, for a payload, or for the history.
    #[uniffi(default = 0)]
    pub held_back: u64,
    /// Bytes of the last messages that are kept for others: the option `delivery.logSize`.
    #[uniffi(default = 0)]
    pub log_bytes: u64,
    /// Payloads that did not fit into a gossip message and were fetched from other members.
    #[uniffi(default = 0)]
    pub payloads_fetched: u64,
    /// How often a member got such a payload, or pieces of it, from this node.
    #[uniffi(default = 0)]
    pub payloads_served: u64,
    /// Bytes that have come of the payloads that are being fetched now.
    #[uniffi(default = 0)]
    pub payload_bytes_come: u64,
    /// Bytes of all payloads that are being fetched now.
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
    /// Events that wait in the fullest queue.
    #[uniffi(default = 0)]
    pub queue_depth: u64,
    /// Events that slow subscribers have missed, over all queues. Events that the gossip layer lost are not included.
    #[uniffi(default = 0)]
    pub lagged: u64,
    /// How often the gossip layer lost events, for every subscriber. It does not say how many events each time.
    #[uniffi(default = 0)]
    pub gossip_lagged: u64,
    /// From joining to the first record that the DHT stored.
    #[uniffi(default = None)]
    pub first_store: Option<Millis>,
    /// From joining to the first record of another node.
    #[uniffi(default = None)]
    pub first_record: Option<Millis>,
    /// From joining to the first dial.
    #[uniffi(default = None)]
    pub first_dial: Option<Millis>,
    /// From joining to the first neighbor.
    #[uniffi(default = None)]
    pub first_neighbor: Option<Millis>,
    /// Messages that were refused since their author had signed another one with the same number. Members may have
    /// kept different ones.
    #[uniffi(default = 0)]
    pub contradictions: u64,
    /// Bytes in the log on disk, as the option `log.size` counts them.
    #[uniffi(default = 0)]
    pub stored_bytes: u64,
    /// How long the oldest message has been in the log on disk.
    #[uniffi(default = None)]
    pub stored_oldest: Option<Millis>,
    /// Entries of the log on disk that were found damaged. They are fetched again.
    #[uniffi(default = 0)]
    pub stored_damaged: u64,
    /// 1 while the log on disk cannot be written, otherwise 0.
    #[uniffi(default = 0)]
    pub store_failing: u64,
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
        }
    }
}
