// Made from docs/tables.json by `make options`: do not edit.

/** Rejected values from a topic's DHT slots, by reason. */
export interface RefusedRecords {
  /** DHT values rejected for an invalid size or length field. */
  malformed: number;
  /** DHT values that failed to decrypt: another secret or rotation, or garbage. */
  sealed: number;
  /** Records rejected because they are signed for another topic. */
  topic: number;
  /** Records rejected because they are signed for another minute. */
  minute: number;
  /** Records rejected for an invalid key or signature. */
  signature: number;
}

/** Rejected messages of a version 2 topic, by reason. Only members can send them. */
export interface RefusedMessages {
  /** Messages rejected for a malformed envelope or unknown flags. */
  malformed: number;
  /** Unsigned messages rejected because `unsignedMessages` is off. */
  unsigned: number;
  /** Messages rejected for an invalid author or signature. */
  signature: number;
  /** Messages rejected because their scope (neighbors or all members) does not match how they arrived. */
  scope: number;
  /** Messages rejected as duplicates, or as too old for duplicate detection. */
  repeated: number;
}

/**
 * A snapshot of what a topic has done since it was joined.
 *
 * If a topic finds no other node, the first of these conditions that holds tells why:
 *
 * - `lookupsUnanswered` keeps up with `lookups`: the DHT is unreachable. Check the network and the bootstrap nodes.
 * - `stores` stays 0 while `storesFailed` grows: other nodes cannot find this one.
 * - `recordsAccepted` is 0 and `recordsRefused.sealed` grows: the other members use another secret or rotation, or
 * somebody writes garbage. In version 2 it is the rotation, since another secret means other DHT keys.
 * - both are 0: there is no other member, the topic names differ, or the clocks are minutes apart. Waiting for a
 * neighbor with a timeout checks for clock skew.
 * - `recordsAccepted` and `dialsBootstrap` grow, and `joined` is 0: the nodes in the records are gone or unreachable.
 *
 * On a topic with neighbors: if `alone` grows, the topic keeps losing them. If `dialsOverlap` grows, the swarm is being
 * partitioned. If `lagged` grows, a subscriber reads too slowly; `queueDepth` shows the fullest queue.
 */
export interface TopicStats {
  /** DHT lookups started. */
  lookups: number;
  /** DHT lookups that got no response. */
  lookupsUnanswered: number;
  /** Records of other nodes that were decrypted and verified. Each distinct value counts once. */
  recordsAccepted: number;
  /** Invalid DHT values, by reason. Each distinct value counts once. */
  recordsRefused: RefusedRecords;
  /** Malformed address extensions. Their records were still accepted. */
  hintsMalformed: number;
  /** Records stored in the DHT. */
  stores: number;
  /** Failed attempts to store a record in the DHT. */
  storesFailed: number;
  /** Peers dialed because the topic had no neighbor. They come from DHT records, including this node's earlier ones. */
  dialsBootstrap: number;
  /** Peers dialed because the topic had few neighbors, or because a record's nodes had no known link to this swarm. */
  dialsBubble: number;
  /** Peers dialed because message hashes suggested a partition. */
  dialsOverlap: number;
  /** How often the topic went from no neighbor to one. */
  joined: number;
  /** How often the topic lost its last neighbor. */
  alone: number;
  /** Messages received. */
  received: number;
  /** Rejected messages, by reason. Protocol version 2 only. */
  messagesRefused: RefusedMessages;
  /** Messages that gossip missed and that were recovered from other members. */
  repaired: number;
  /** Messages replayed from before this node joined: see `delivery.history` and `delivery.historyAge`. */
  replayed: number;
  /** Messages that could not be recovered from any member. One that still comes no longer counts. */
  missed: number;
  /** Messages currently waiting for an earlier message, a payload or the history. */
  heldBack: number;
  /** Bytes in the retransmission cache: see `delivery.logSize`. */
  logBytes: number;
  /** Payloads that did not fit into a gossip message and were fetched from other members. */
  payloadsFetched: number;
  /** How often this node served a large payload, or part of one. */
  payloadsServed: number;
  /** Bytes received so far of the payloads being fetched. */
  payloadBytesCome: number;
  /** Total bytes of the payloads being fetched. */
  payloadBytesExpected: number;
  /** Messages handed to the gossip layer. */
  sent: number;
  /** Current neighbors. */
  neighbors: number;
  /** Current event queues. */
  subscribers: number;
  /** Events in the fullest subscriber queue. */
  queueDepth: number;
  /** Events dropped from the queues of slow subscribers. Events that the gossip layer lost are not included. */
  lagged: number;
  /** How often the gossip layer lost an unknown number of events, for all subscribers. */
  gossipLagged: number;
  /** Time from joining to the first record stored in the DHT. In milliseconds. */
  firstStore: number | undefined;
  /** Time from joining to the first record of another node. In milliseconds. */
  firstRecord: number | undefined;
  /** Time from joining to the first dial. In milliseconds. */
  firstDial: number | undefined;
  /** Time from joining to the first neighbor. In milliseconds. */
  firstNeighbor: number | undefined;
  /**
   * Equivocations: messages rejected because their author signed another with the same sequence number. Members may
   * have kept different ones.
   */
  contradictions: number;
  /** Bytes in the log on disk, as the option `log.size` counts them. */
  storedBytes: number;
  /** How long the oldest message has been in the log on disk. In milliseconds. */
  storedOldest: number | undefined;
  /** Corrupt entries and lost side files found in the log on disk. */
  storedDamaged: number;
  /** 1 while the log on disk cannot be written, otherwise 0. */
  storeFailing: number;
  /** Keys in the table of retained values, including deleted ones. */
  valueKeys: number;
  /** Bytes in the table of retained values, as the option `values.size` counts them. */
  valueBytes: number;
  /** Values of other members that were declined, since the table had reached twice `values.size`. */
  valuesDeclined: number;
  /** This node's messages that no keeper has confirmed. With a log, those that the log holds, of any run. */
  unconfirmedMessages: number;
  /** Bytes of the unconfirmed messages with their headers, estimated from each run's average message size. */
  unconfirmedBytes: number;
}

/** The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it. */
export interface DhtHealth {
  /** Nodes in the DHT client's routing table. */
  routingTable: number;
  /** Lookups started, over all topics of the DHT client. */
  lookups: number;
  /** Lookups that at least one DHT node answered. */
  lookupsAnswered: number;
  /** Stores attempted, over all topics of the DHT client. */
  stores: number;
  /** Stores that at least one DHT node acknowledged. */
  storesAcknowledged: number;
  /** Time since the last successful lookup or store; absent if there was none. In milliseconds. */
  lastSuccess: number | undefined;
}

/** How topics of a node found their first neighbor. */
export interface FirstNeighbors {
  /** Topics that found their first neighbor by a record in the DHT. */
  dht: number;
  /** Topics whose first neighbor was a cached peer, from this run or an earlier one: see `stateDir`. */
  remembered: number;
  /** Topics whose first neighbor was named by the application or a ticket. */
  given: number;
  /** Topics that found their first neighbor on the local network: see `lan`. */
  lan: number;
  /** Topics whose first neighbor initiated the join. */
  came: number;
}

/** A snapshot of a node. */
export interface NodeStats {
  /** Topics currently joined. */
  topics: number;
  /** How topics found their first neighbor, counted since the node started. */
  firstNeighbors: FirstNeighbors;
  /** Nodes in the address book. */
  knownAddresses: number;
  /** The DHT client. */
  dht: DhtHealth;
}
