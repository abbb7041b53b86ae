//! The places of statistics in arrays. Made from the table of statistics by `make options`: do not edit.

/// The places of a topic's statistics, for dtt_topic_stats. Times are milliseconds from joining, DTT_NEVER if it
/// has not happened. Places never change; new ones come at the end.
#[derive(Debug, Clone, Copy)]
#[repr(i32)]
pub enum dtt_topic_stat_t {
    /// DHT lookups started.
    DTT_STAT_LOOKUPS = 0,
    /// DHT lookups that got no response.
    DTT_STAT_LOOKUPS_UNANSWERED = 1,
    /// Records of other nodes that were decrypted and verified. Each distinct value counts once.
    DTT_STAT_RECORDS_ACCEPTED = 2,
    /// DHT values rejected for an invalid size or length field.
    DTT_STAT_REFUSED_MALFORMED = 3,
    /// DHT values that failed to decrypt: another secret or rotation, or garbage.
    DTT_STAT_REFUSED_SEALED = 4,
    /// Records rejected because they are signed for another topic.
    DTT_STAT_REFUSED_TOPIC = 5,
    /// Records rejected because they are signed for another minute.
    DTT_STAT_REFUSED_MINUTE = 6,
    /// Records rejected for an invalid key or signature.
    DTT_STAT_REFUSED_SIGNATURE = 7,
    /// Malformed address extensions. Their records were still accepted.
    DTT_STAT_HINTS_MALFORMED = 8,
    /// Records stored in the DHT.
    DTT_STAT_STORES = 9,
    /// Failed attempts to store a record in the DHT.
    DTT_STAT_STORES_FAILED = 10,
    /// Peers dialed because the topic had no neighbor. They come from DHT records, including this node's earlier
    /// ones.
    DTT_STAT_DIALS_BOOTSTRAP = 11,
    /// Peers dialed because the topic had few neighbors, or because a record's nodes had no known link to this swarm.
    DTT_STAT_DIALS_BUBBLE = 12,
    /// Peers dialed because message hashes suggested a partition.
    DTT_STAT_DIALS_OVERLAP = 13,
    /// How often the topic went from no neighbor to one.
    DTT_STAT_JOINED = 14,
    /// How often the topic lost its last neighbor.
    DTT_STAT_ALONE = 15,
    /// Messages received.
    DTT_STAT_RECEIVED = 16,
    /// Messages handed to the gossip layer.
    DTT_STAT_SENT = 17,
    /// Current neighbors.
    DTT_STAT_NEIGHBORS = 18,
    /// Current event queues.
    DTT_STAT_SUBSCRIBERS = 19,
    /// Events in the fullest subscriber queue.
    DTT_STAT_QUEUE_DEPTH = 20,
    /// Events dropped from the queues of slow subscribers. Events that the gossip layer lost are not included.
    DTT_STAT_LAGGED = 21,
    /// Time from joining to the first record stored in the DHT.
    DTT_STAT_FIRST_STORE_MS = 22,
    /// Time from joining to the first record of another node.
    DTT_STAT_FIRST_RECORD_MS = 23,
    /// Time from joining to the first dial.
    DTT_STAT_FIRST_DIAL_MS = 24,
    /// Time from joining to the first neighbor.
    DTT_STAT_FIRST_NEIGHBOR_MS = 25,
    /// How often the gossip layer lost an unknown number of events, for all subscribers.
    DTT_STAT_GOSSIP_LAGGED = 26,
    /// Messages rejected for a malformed envelope or unknown flags.
    DTT_STAT_MESSAGES_REFUSED_MALFORMED = 27,
    /// Unsigned messages rejected because unsigned_messages is off.
    DTT_STAT_MESSAGES_REFUSED_UNSIGNED = 28,
    /// Messages rejected for an invalid author or signature.
    DTT_STAT_MESSAGES_REFUSED_SIGNATURE = 29,
    /// Messages rejected because their scope (neighbors or all members) does not match how they arrived.
    DTT_STAT_MESSAGES_REFUSED_SCOPE = 30,
    /// Messages rejected as duplicates, or as too old for duplicate detection.
    DTT_STAT_MESSAGES_REFUSED_REPEATED = 31,
    /// Messages that gossip missed and that were recovered from other members.
    DTT_STAT_REPAIRED = 32,
    /// Messages replayed from before this node joined: see delivery.history and delivery.history_age.
    DTT_STAT_REPLAYED = 33,
    /// Messages that could not be recovered from any member. One that still comes no longer counts.
    DTT_STAT_MISSED = 34,
    /// Messages currently waiting for an earlier message, a payload or the history.
    DTT_STAT_HELD_BACK = 35,
    /// Bytes in the retransmission cache: see delivery.log_size.
    DTT_STAT_LOG_BYTES = 36,
    /// Payloads that did not fit into a gossip message and were fetched from other members.
    DTT_STAT_PAYLOADS_FETCHED = 37,
    /// How often this node served a large payload, or part of one.
    DTT_STAT_PAYLOADS_SERVED = 38,
    /// Bytes received so far of the payloads being fetched.
    DTT_STAT_PAYLOAD_BYTES_COME = 39,
    /// Total bytes of the payloads being fetched.
    DTT_STAT_PAYLOAD_BYTES_EXPECTED = 40,
    /// Equivocations: messages rejected because their author signed another with the same sequence number. Members
    /// may have kept different ones.
    DTT_STAT_CONTRADICTIONS = 41,
    /// Bytes in the log on disk, as the option log.size counts them.
    DTT_STAT_STORED_BYTES = 42,
    /// How long the oldest message has been in the log on disk.
    DTT_STAT_STORED_OLDEST_MS = 43,
    /// Corrupt entries and lost side files found in the log on disk.
    DTT_STAT_STORED_DAMAGED = 44,
    /// 1 while the log on disk cannot be written, otherwise 0.
    DTT_STAT_STORE_FAILING = 45,
    /// Keys in the table of retained values, including deleted ones.
    DTT_STAT_VALUE_KEYS = 46,
    /// Bytes in the table of retained values, as the option values.size counts them.
    DTT_STAT_VALUE_BYTES = 47,
    /// Values of other members that were declined, since the table had reached twice values.size.
    DTT_STAT_VALUES_DECLINED = 48,
    /// This node's messages that no keeper has confirmed. With a log, those that the log holds, of any run.
    DTT_STAT_UNCONFIRMED_MESSAGES = 49,
    /// Bytes of the unconfirmed messages with their headers, estimated from each run's average message size.
    DTT_STAT_UNCONFIRMED_BYTES = 50,
}

/// How many places this header knows for dtt_topic_stats.
pub const DTT_TOPIC_STATS: usize = 51;

/// The places of a node's statistics, for dtt_node_stats and dtt_topic_dht_health. The latter has those of the
/// DHT alone. Times are milliseconds, DTT_NEVER if it has not happened. Places never change; new ones come at the
/// end.
#[derive(Debug, Clone, Copy)]
#[repr(i32)]
pub enum dtt_node_stat_t {
    /// Nodes in the DHT client's routing table.
    DTT_STAT_DHT_ROUTING_TABLE = 0,
    /// Lookups started, over all topics of the DHT client.
    DTT_STAT_DHT_LOOKUPS = 1,
    /// Lookups that at least one DHT node answered.
    DTT_STAT_DHT_LOOKUPS_ANSWERED = 2,
    /// Stores attempted, over all topics of the DHT client.
    DTT_STAT_DHT_STORES = 3,
    /// Stores that at least one DHT node acknowledged.
    DTT_STAT_DHT_STORES_ACKNOWLEDGED = 4,
    /// Time since the last successful lookup or store; absent if there was none.
    DTT_STAT_DHT_LAST_SUCCESS_MS = 5,
    /// Topics currently joined.
    DTT_STAT_NODE_TOPICS = 6,
    /// Nodes in the address book.
    DTT_STAT_NODE_KNOWN_ADDRESSES = 7,
    /// Topics that found their first neighbor by a record in the DHT.
    DTT_STAT_FIRST_NEIGHBORS_DHT = 8,
    /// Topics whose first neighbor was a cached peer, from this run or an earlier one: see state_dir.
    DTT_STAT_FIRST_NEIGHBORS_REMEMBERED = 9,
    /// Topics whose first neighbor was named by the application or a ticket.
    DTT_STAT_FIRST_NEIGHBORS_GIVEN = 10,
    /// Topics that found their first neighbor on the local network: see lan.
    DTT_STAT_FIRST_NEIGHBORS_LAN = 11,
    /// Topics whose first neighbor initiated the join.
    DTT_STAT_FIRST_NEIGHBORS_CAME = 12,
}

/// How many places this header knows for dtt_node_stats and dtt_topic_dht_health.
pub const DTT_NODE_STATS: usize = 13;
