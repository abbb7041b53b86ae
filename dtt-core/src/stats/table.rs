//! The table of statistics. `make options` makes those of C, Swift, Kotlin and Python from it.

use std::time::Duration;

use super::statistic::statistics;

statistics! {
    /// A snapshot of what a topic has done since it was joined.
    ///
    /// If a topic finds no other node, the first of these conditions that holds tells why:
    ///
    /// - `lookups_unanswered` keeps up with `lookups`: this node reaches no DHT node. Check the network and the bootstrap
    ///   nodes.
    /// - `stores` stays 0 while `stores_failed` grows: other nodes cannot find this one.
    /// - `records_accepted` is 0 and `records_refused.sealed` grows: the other members use another secret or rotation, or
    ///   somebody writes noise. On a private topic, members with another secret are elsewhere, and this is a rotation.
    /// - both are 0: there is no other member, or the others use another topic name, or the clocks are minutes apart.
    ///   Waiting for a neighbor with a time-out looks for signs of that.
    /// - `records_accepted` and `dials_bootstrap` grow, and `joined` is 0: the nodes that the records name are gone, or
    ///   this node cannot reach them.
    ///
    /// On a topic that has neighbors, other counters are worth a look. If `alone` grows, the topic loses its neighbors
    /// again and again. If `dials_overlap` grows, the swarm splits. If `lagged` grows, a subscriber reads too slowly;
    /// `queue_depth` tells how far the slowest one is behind.
    TopicStats counted by TopicCounts {
        /// Slot lookups begun.
        lookups: u64 = 0;
        /// Slot lookups that no DHT node answered.
        lookups_unanswered: u64 = 1;
        /// Records of other nodes that were opened and verified. Each distinct value counts once.
        records_accepted: u64 = 2;
        /// Values that were no valid record, by reason. Each distinct value counts once.
        records_refused: RefusedRecords;
        /// Malformed address extensions. Their records were accepted all the same.
        hints_malformed: u64 = 8;
        /// Records that DHT nodes stored.
        stores: u64 = 9;
        /// Attempts to store that failed.
        stores_failed: u64 = 10;
        /// Peers dialed because the topic had no neighbor. Records named these peers, earlier records of this node
        /// included.
        dials_bootstrap: u64 = 11;
        /// Peers dialed because there were few neighbors, or because nothing showed that the nodes in a record were in the
        /// same swarm.
        dials_bubble: u64 = 12;
        /// Peers dialed because the swarm looked split.
        dials_overlap: u64 = 13;
        /// How often the topic went from no neighbor to one.
        joined: u64 = 14;
        /// How often the last neighbor went.
        alone: u64 = 15;
        /// Messages received.
        received: u64 = 16;
        /// Messages that were dropped, by reason. Only topics of protocol version 2 tell them from others.
        messages_refused: RefusedMessages;
        /// Messages that gossip did not bring, and other members had.
        repaired: u64 = 32;
        /// Messages that were sent before this node joined: the options `delivery.history` and `delivery.history_age`.
        replayed: u64 = 33;
        /// Messages that no member had anymore.
        missed: u64 = 34;
        /// Messages that wait now: for one that is missing before them, for a payload, or for the history.
        held_back: u64 = 35;
        /// Bytes of the last messages that are kept for others: the option `delivery.log_size`.
        log_bytes: u64 = 36;
        /// Payloads that did not fit into a gossip message and were fetched from other members.
        payloads_fetched: u64 = 37;
        /// How often a member got such a payload, or pieces of it, from this node.
        payloads_served: u64 = 38;
        /// Bytes that have come of the payloads that are being fetched now.
        payload_bytes_come: u64 = 39;
        /// Bytes of all payloads that are being fetched now.
        payload_bytes_expected: u64 = 40;
        /// Messages handed to the gossip layer.
        sent: u64 = 17;
        /// Current neighbors.
        neighbors: u64 = 18;
        /// Current event queues.
        subscribers: u64 = 19;
        /// Events that wait in the fullest queue.
        queue_depth: u64 = 20;
        /// Events that slow subscribers have missed, over all queues. Events that the gossip layer lost are not included.
        lagged: u64 = 21;
        /// How often the gossip layer lost events, for every subscriber. It does not say how many events each time.
        gossip_lagged: u64 = 26;
        /// From joining to the first record that the DHT stored.
        first_store: Option<Duration> = 22;
        /// From joining to the first record of another node.
        first_record: Option<Duration> = 23;
        /// From joining to the first dial.
        first_dial: Option<Duration> = 24;
        /// From joining to the first neighbor.
        first_neighbor: Option<Duration> = 25;
        /// Messages that were refused since their author had signed another one with the same number. Members may have kept
        /// different ones.
        contradictions: u64 = 41;
        /// Bytes in the log on disk, as the option `log.size` counts them.
        stored_bytes: u64 = 42;
        /// How long the oldest message has been in the log on disk.
        stored_oldest: Option<Duration> = 43;
        /// Entries of the log on disk that were found damaged. They are fetched again.
        stored_damaged: u64 = 44;
        /// 1 while the log on disk cannot be written, otherwise 0.
        store_failing: u64 = 45;
    }

    /// Values found in a topic's slots that were refused, by reason.
    [Copy] RefusedRecords counted by RefusedRecordCounts {
        /// Values refused that are too short or too long, or whose lengths do not match.
        malformed: u64 = 3;
        /// Values refused that do not open: they are sealed with another secret or rotation, or they are noise.
        sealed: u64 = 4;
        /// Records refused that are signed for another topic.
        topic: u64 = 5;
        /// Records refused that are signed for another minute.
        minute: u64 = 6;
        /// Records refused with a bad key or signature.
        signature: u64 = 7;
    }

    /// Messages of a private topic that were dropped, by reason. Members alone can send them.
    [Copy] RefusedMessages counted by RefusedMessageCounts {
        /// Messages refused that are no envelope of protocol version 2, or have unknown flags.
        malformed: u64 = 27;
        /// Messages refused without a signature, where the option `unsigned_messages` is off.
        unsigned: u64 = 28;
        /// Messages refused with a bad author or signature.
        signature: u64 = 29;
        /// Messages refused that are for their author's neighbors only and came another way, or the other way round.
        scope: u64 = 30;
        /// Messages refused that were received before, or are so old that nobody remembers whether they were.
        repeated: u64 = 31;
    }

    /// The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it.
    [Copy] DhtHealth counted by DhtHealthCounts {
        /// Nodes in the DHT client's routing table.
        routing_table: usize = 0;
        /// Lookups begun, of all topics of the DHT client.
        lookups: u64 = 1;
        /// Lookups that at least one DHT node answered.
        lookups_answered: u64 = 2;
        /// Stores tried, of all topics of the DHT client.
        stores: u64 = 3;
        /// Stores that at least one DHT node acknowledged.
        stores_acknowledged: u64 = 4;
        /// How long ago the last lookup was answered or the last store acknowledged; nothing if neither has happened.
        last_success: Option<Duration> = 5;
    }

    /// How topics of a node found their first neighbor.
    [Copy] FirstNeighbors counted by FirstNeighborCounts {
        /// Topics that found their first neighbor by a record in the DHT.
        dht: u64 = 8;
        /// Topics whose first neighbor the node had met before, in this run or an earlier one: the option `state_dir`.
        remembered: u64 = 9;
        /// Topics whose first neighbor had its address from the program, or from a ticket.
        given: u64 = 10;
        /// Topics that found their first neighbor on the local network: the option `lan`.
        lan: u64 = 11;
        /// Topics whose first neighbor came by itself.
        came: u64 = 12;
    }

    /// A snapshot of a node.
    NodeStats counted by NodeCounts {
        /// Topics that are joined now.
        topics: usize = 6;
        /// How topics found their first neighbor, counted since the node started.
        first_neighbors: FirstNeighbors;
        /// Nodes whose addresses are remembered from records.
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
