//! The places of statistics in arrays. Made from the table of statistics by `make options`: do not edit.

/// The places of a topic's statistics, for dtt_topic_stats. Times are milliseconds from joining, DTT_NEVER if it
/// has not happened. Places never change; new ones come at the end.
#[derive(Debug, Clone, Copy)]
#[repr(i32)]
pub enum dtt_topic_stat_t {
    /// Slot lookups begun.
    DTT_STAT_LOOKUPS = 0,
    /// Slot lookups that no DHT node answered.
    DTT_STAT_LOOKUPS_UNANSWERED = 1,
    /// Records of other nodes that were opened and verified. Each distinct value counts once.
    DTT_STAT_RECORDS_ACCEPTED = 2,
    /// Values refused that are too short or too long, or whose lengths do not match.
    DTT_STAT_REFUSED_MALFORMED = 3,
    /// Values refused that do not open: they are sealed with another secret or rotation, or they are noise.
    DTT_STAT_REFUSED_SEALED = 4,
    /// Records refused that are signed for another topic.
    DTT_STAT_REFUSED_TOPIC = 5,
    /// Records refused that are signed for another minute.
    DTT_STAT_REFUSED_MINUTE = 6,
    /// Records refused with a bad key or signature.
    DTT_STAT_REFUSED_SIGNATURE = 7,
    /// Malformed address extensions. Their records were accepted all the same.
    DTT_STAT_HINTS_MALFORMED = 8,
    /// Records that DHT nodes stored.
    DTT_STAT_STORES = 9,
    /// Attempts to store that failed.
    DTT_STAT_STORES_FAILED = 10,
    /// Peers dialed because the topic had no neighbor. Records named these peers, earlier records of this node
    /// included.
    DTT_STAT_DIALS_BOOTSTRAP = 11,
    /// Peers dialed because there were few neighbors, or because nothing showed that the nodes in a record were in
    /// the same swarm.
    DTT_STAT_DIALS_BUBBLE = 12,
    /// Peers dialed because the swarm looked split.
    DTT_STAT_DIALS_OVERLAP = 13,
    /// How often the topic went from no neighbor to one.
    DTT_STAT_JOINED = 14,
    /// How often the last neighbor went.
    DTT_STAT_ALONE = 15,
    /// Messages received.
    DTT_STAT_RECEIVED = 16,
    /// Messages handed to the gossip layer.
    DTT_STAT_SENT = 17,
    /// Current neighbors.
    DTT_STAT_NEIGHBORS = 18,
    /// Current event queues.
    DTT_STAT_SUBSCRIBERS = 19,
    /// Events that wait in the fullest queue.
    DTT_STAT_QUEUE_DEPTH = 20,
    /// Events that slow subscribers have missed, over all queues. Events that the gossip layer lost are not included.
    DTT_STAT_LAGGED = 21,
    /// From joining to the first record that the DHT stored.
    DTT_STAT_FIRST_STORE_MS = 22,
    /// From joining to the first record of another node.
    DTT_STAT_FIRST_RECORD_MS = 23,
    /// From joining to the first dial.
    DTT_STAT_FIRST_DIAL_MS = 24,
    /// From joining to the first neighbor.
    DTT_STAT_FIRST_NEIGHBOR_MS = 25,
    /// How often the gossip layer lost events, for every subscriber. It does not say how many events each time.
    DTT_STAT_GOSSIP_LAGGED = 26,
    /// Messages refused that are no envelope of protocol version 2, or have unknown flags.
    DTT_STAT_MESSAGES_REFUSED_MALFORMED = 27,
    /// Messages refused without a signature, where the option unsigned_messages is off.
    DTT_STAT_MESSAGES_REFUSED_UNSIGNED = 28,
    /// Messages refused with a bad author or signature.
    DTT_STAT_MESSAGES_REFUSED_SIGNATURE = 29,
    /// Messages refused that are for their author's neighbors only and came another way, or the other way round.
    DTT_STAT_MESSAGES_REFUSED_SCOPE = 30,
    /// Messages refused that were received before, or are so old that nobody remembers whether they were.
    DTT_STAT_MESSAGES_REFUSED_REPEATED = 31,
    /// Messages that gossip did not bring, and other members had.
    DTT_STAT_REPAIRED = 32,
    /// Messages that were sent before this node joined: the options delivery.history and delivery.history_age.
    DTT_STAT_REPLAYED = 33,
    /// Messages that no member had anymore.
    DTT_STAT_MISSED = 34,
    /// Messages that wait now: for one that is missing before them, for a payload, or for the history.
    DTT_STAT_HELD_BACK = 35,
    /// Bytes of the last messages that are kept for others: the option delivery.log_size.
    DTT_STAT_LOG_BYTES = 36,
    /// Payloads that did not fit into a gossip message and were fetched from other members.
    DTT_STAT_PAYLOADS_FETCHED = 37,
    /// How often a member got such a payload, or pieces of it, from this node.
    DTT_STAT_PAYLOADS_SERVED = 38,
    /// Bytes that have come of the payloads that are being fetched now.
    DTT_STAT_PAYLOAD_BYTES_COME = 39,
    /// Bytes of all payloads that are being fetched now.
    DTT_STAT_PAYLOAD_BYTES_EXPECTED = 40,
    /// Messages that were refused since their author had signed another one with the same number. Members may have
    /// kept different ones.
    DTT_STAT_CONTRADICTIONS = 41,
    /// Bytes in the log on disk, as the option log.size counts them.
    DTT_STAT_STORED_BYTES = 42,
    /// How long the oldest message has been in the log on disk.
    DTT_STAT_STORED_OLDEST_MS = 43,
    /// Entries of the log on disk that were found damaged. They are fetched again.
    DTT_STAT_STORED_DAMAGED = 44,
    /// 1 while the log on disk cannot be written, otherwise 0.
    DTT_STAT_STORE_FAILING = 45,
}

/// How many places this header knows for dtt_topic_stats.
pub const DTT_TOPIC_STATS: usize = 46;

/// The places of a node's statistics, for dtt_node_stats and dtt_topic_dht_health. The latter has those of the
/// DHT alone. Times are milliseconds, DTT_NEVER if it has not happened. Places never change; new ones come at the
/// end.
#[derive(Debug, Clone, Copy)]
#[repr(i32)]
pub enum dtt_node_stat_t {
    /// Nodes in the DHT client's routing table.
    DTT_STAT_DHT_ROUTING_TABLE = 0,
    /// Lookups begun, of all topics of the DHT client.
    DTT_STAT_DHT_LOOKUPS = 1,
    /// Lookups that at least one DHT node answered.
    DTT_STAT_DHT_LOOKUPS_ANSWERED = 2,
    /// Stores tried, of all topics of the DHT client.
    DTT_STAT_DHT_STORES = 3,
    /// Stores that at least one DHT node acknowledged.
    DTT_STAT_DHT_STORES_ACKNOWLEDGED = 4,
    /// How long ago the last lookup was answered or the last store acknowledged; nothing if neither has happened.
    DTT_STAT_DHT_LAST_SUCCESS_MS = 5,
    /// Topics that are joined now.
    DTT_STAT_NODE_TOPICS = 6,
    /// Nodes whose addresses are remembered from records.
    DTT_STAT_NODE_KNOWN_ADDRESSES = 7,
    /// Topics that found their first neighbor by a record in the DHT.
    DTT_STAT_FIRST_NEIGHBORS_DHT = 8,
    /// Topics whose first neighbor the node had met before, in this run or an earlier one: the option state_dir.
    DTT_STAT_FIRST_NEIGHBORS_REMEMBERED = 9,
    /// Topics whose first neighbor had its address from the program, or from a ticket.
    DTT_STAT_FIRST_NEIGHBORS_GIVEN = 10,
    /// Topics that found their first neighbor on the local network: the option lan.
    DTT_STAT_FIRST_NEIGHBORS_LAN = 11,
    /// Topics whose first neighbor came by itself.
    DTT_STAT_FIRST_NEIGHBORS_CAME = 12,
}

/// How many places this header knows for dtt_node_stats and dtt_topic_dht_health.
pub const DTT_NODE_STATS: usize = 13;
