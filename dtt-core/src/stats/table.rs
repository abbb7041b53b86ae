//! The table of statistics. `make options` makes those of C, Swift, Kotlin and Python from it.

use std::time::Duration;

use super::statistic::statistics;

statistics! {
    /// A snapshot of what a topic has done since it was joined.
    ///
    /// If a topic finds no other node, the first of these conditions that holds tells why:
    ///
    /// - `lookups_unanswered` keeps up with `lookups`: the DHT is unreachable. Check the network and the bootstrap
    ///   nodes.
    /// - `stores` stays 0 while `stores_failed` grows: other nodes cannot find this one.
    /// - `records_accepted` is 0 and `records_refused.sealed` grows: the other members use another secret or rotation,
    ///   or somebody writes garbage. In version 2 it is the rotation, since another secret means other DHT keys.
    /// - both are 0: there is no other member, the topic names differ, or the clocks are minutes apart. Waiting for a
    ///   neighbor with a timeout checks for clock skew.
    /// - `records_accepted` and `dials_bootstrap` grow, and `joined` is 0: the nodes in the records are gone or
    ///   unreachable.
    ///
    /// On a topic with neighbors: if `alone` grows, the topic keeps losing them. If `dials_overlap` grows, the swarm is
    /// being partitioned. If `lagged` grows, a subscriber reads too slowly; `queue_depth` shows the fullest queue.
    TopicStats counted by TopicCounts {
        /// DHT lookups started.
        lookups: u64 = 0;
        /// DHT lookups that got no response.
        lookups_unanswered: u64 = 1;
        /// Records of other nodes that were decrypted and verified. Each distinct value counts once.
        records_accepted: u64 = 2;
        /// Invalid DHT values, by reason. Each distinct value counts once.
        records_refused: RefusedRecords;
        /// Malformed address extensions. Their records were still accepted.
        hints_malformed: u64 = 8;
        /// Records stored in the DHT.
        stores: u64 = 9;
        /// Failed attempts to store a record in the DHT.
        stores_failed: u64 = 10;
        /// Peers dialed because the topic had no neighbor. They come from DHT records, including this node's earlier
        /// ones.
        dials_bootstrap: u64 = 11;
        /// Peers dialed because the topic had few neighbors, or because a record's nodes had no known link to this
        /// swarm.
        dials_bubble: u64 = 12;
        /// Peers dialed because message hashes suggested a partition.
        dials_overlap: u64 = 13;
        /// How often the topic went from no neighbor to one.
        joined: u64 = 14;
        /// How often the topic lost its last neighbor.
        alone: u64 = 15;
        /// Messages received.
        received: u64 = 16;
        /// Rejected messages, by reason. Protocol version 2 only.
        messages_refused: RefusedMessages;
        /// Messages that gossip missed and that were recovered from other members.
        repaired: u64 = 32;
        /// Messages replayed from before this node joined: see `delivery.history` and `delivery.history_age`.
        replayed: u64 = 33;
        /// Messages that could not be recovered from any member. One that still comes no longer counts.
        missed: u64 = 34;
        /// Messages currently waiting for an earlier message, a payload or the history.
        held_back: u64 = 35;
        /// Bytes in the retransmission cache: see `delivery.log_size`.
        log_bytes: u64 = 36;
        /// Payloads that did not fit into a gossip message and were fetched from other members.
        payloads_fetched: u64 = 37;
        /// How often this node served a large payload, or part of one.
        payloads_served: u64 = 38;
        /// Bytes received so far of the payloads being fetched.
        payload_bytes_come: u64 = 39;
        /// Total bytes of the payloads being fetched.
        payload_bytes_expected: u64 = 40;
        /// Messages handed to the gossip layer.
        sent: u64 = 17;
        /// Current neighbors.
        neighbors: u64 = 18;
        /// Current event queues.
        subscribers: u64 = 19;
        /// Events in the fullest subscriber queue.
        queue_depth: u64 = 20;
        /// Events dropped from the queues of slow subscribers. Events that the gossip layer lost are not included.
        lagged: u64 = 21;
        /// How often the gossip layer lost an unknown number of events, for all subscribers.
        gossip_lagged: u64 = 26;
        /// Time from joining to the first record stored in the DHT.
        first_store: Option<Duration> = 22;
        /// Time from joining to the first record of another node.
        first_record: Option<Duration> = 23;
        /// Time from joining to the first dial.
        first_dial: Option<Duration> = 24;
        /// Time from joining to the first neighbor.
        first_neighbor: Option<Duration> = 25;
        /// Equivocations: messages rejected because their author signed another with the same sequence number. Members
        /// may have kept different ones.
        contradictions: u64 = 41;
        /// Bytes in the log on disk, as the option `log.size` counts them.
        stored_bytes: u64 = 42;
        /// How long the oldest message has been in the log on disk.
        stored_oldest: Option<Duration> = 43;
        /// Corrupt entries and lost side files found in the log on disk.
        stored_damaged: u64 = 44;
        /// 1 while the log on disk cannot be written, otherwise 0.
        store_failing: u64 = 45;
        /// Keys in the table of retained values, including deleted ones.
        value_keys: u64 = 46;
        /// Bytes in the table of retained values, as the option `values.size` counts them.
        value_bytes: u64 = 47;
        /// Values of other members that were declined, since the table had reached twice `values.size`.
        values_declined: u64 = 48;
        /// This node's messages that no keeper has confirmed. With a log, those that the log holds, of any run.
        unconfirmed_messages: u64 = 49;
        /// Bytes of the unconfirmed messages with their headers, estimated from each run's average message size.
        unconfirmed_bytes: u64 = 50;
    }

    /// Rejected values from a topic's DHT slots, by reason.
    [Copy] RefusedRecords counted by RefusedRecordCounts {
        /// DHT values rejected for an invalid size or length field.
        malformed: u64 = 3;
        /// DHT values that failed to decrypt: another secret or rotation, or garbage.
        sealed: u64 = 4;
        /// Records rejected because they are signed for another topic.
        topic: u64 = 5;
        /// Records rejected because they are signed for another minute.
        minute: u64 = 6;
        /// Records rejected for an invalid key or signature.
        signature: u64 = 7;
    }

    /// Rejected messages of a version 2 topic, by reason. Only members can send them.
    [Copy] RefusedMessages counted by RefusedMessageCounts {
        /// Messages rejected for a malformed envelope or unknown flags.
        malformed: u64 = 27;
        /// Unsigned messages rejected because `unsigned_messages` is off.
        unsigned: u64 = 28;
        /// Messages rejected for an invalid author or signature.
        signature: u64 = 29;
        /// Messages rejected because their scope (neighbors or all members) does not match how they arrived.
        scope: u64 = 30;
        /// Messages rejected as duplicates, or as too old for duplicate detection.
        repeated: u64 = 31;
    }

    /// The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it.
    [Copy] DhtHealth counted by DhtHealthCounts {
        /// Nodes in the DHT client's routing table.
        routing_table: usize = 0;
        /// Lookups started, over all topics of the DHT client.
        lookups: u64 = 1;
        /// Lookups that at least one DHT node answered.
        lookups_answered: u64 = 2;
        /// Stores attempted, over all topics of the DHT client.
        stores: u64 = 3;
        /// Stores that at least one DHT node acknowledged.
        stores_acknowledged: u64 = 4;
        /// Time since the last successful lookup or store; absent if there was none.
        last_success: Option<Duration> = 5;
    }

    /// How topics of a node found their first neighbor.
    [Copy] FirstNeighbors counted by FirstNeighborCounts {
        /// Topics that found their first neighbor by a record in the DHT.
        dht: u64 = 8;
        /// Topics whose first neighbor was a cached peer, from this run or an earlier one: see `state_dir`.
        remembered: u64 = 9;
        /// Topics whose first neighbor was named by the application or a ticket.
        given: u64 = 10;
        /// Topics that found their first neighbor on the local network: see `lan`.
        lan: u64 = 11;
        /// Topics whose first neighbor initiated the join.
        came: u64 = 12;
    }

    /// A snapshot of a node.
    NodeStats counted by NodeCounts {
        /// Topics currently joined.
        topics: usize = 6;
        /// How topics found their first neighbor, counted since the node started.
        first_neighbors: FirstNeighbors;
        /// Nodes in the address book.
        known_addresses: usize = 7;
        /// The DHT client.
        dht: DhtHealth;
    }
}

impl RefusedRecords {
    /// All refused values.
    pub fn total(&self) -> u64 {
        self.malformed + self.sealed + self.topic + self.minute + self.signature
    }
}

impl RefusedMessages {
    /// All refused messages.
    pub fn total(&self) -> u64 {
        self.malformed + self.unsigned + self.signature + self.scope + self.repeated
    }
}
