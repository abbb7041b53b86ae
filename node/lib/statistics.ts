// Made from docs/tables.json by node/tools/options: do not edit.

/** Values found in a topic's slots that were refused, by reason. */
export interface RefusedRecords {
  /** Values refused that are too short or too long, or whose lengths do not match. */
  malformed: number;
  /** Values refused that do not open: they are sealed with another secret or rotation, or they are noise. */
  sealed: number;
  /** Records refused that are signed for another topic. */
  topic: number;
  /** Records refused that are signed for another minute. */
  minute: number;
  /** Records refused with a bad key or signature. */
  signature: number;
}

/** Messages of a private topic that were dropped, by reason. Members alone can send them. */
export interface RefusedMessages {
  /** Messages refused that are no envelope of protocol version 2, or have unknown flags. */
  malformed: number;
  /** Messages refused without a signature, where the option `unsignedMessages` is off. */
  unsigned: number;
  /** Messages refused with a bad author or signature. */
  signature: number;
  /** Messages refused that are for their author's neighbors only and came another way, or the other way round. */
  scope: number;
  /** Messages refused that were received before, or are so old that nobody remembers whether they were. */
  repeated: number;
}

/**
 * A snapshot of what a topic has done since it was joined.
 *
 * If a topic finds no other node, the first of these conditions that holds tells why:
 *
 * - `lookupsUnanswered` keeps up with `lookups`: this node reaches no DHT node. Check the network and the bootstrap
 * nodes.
 * - `stores` stays 0 while `storesFailed` grows: other nodes cannot find this one.
 * - `recordsAccepted` is 0 and `recordsRefused.sealed` grows: the other members use another secret or rotation, or
 * somebody writes noise. On a private topic, members with another secret are elsewhere, and this is a rotation.
 * - both are 0: there is no other member, or the others use another topic name, or the clocks are minutes apart.
 * Waiting for a neighbor with a time-out looks for signs of that.
 * - `recordsAccepted` and `dialsBootstrap` grow, and `joined` is 0: the nodes that the records name are gone, or this
 * node cannot reach them.
 *
 * On a topic that has neighbors, other counters are worth a look. If `alone` grows, the topic loses its neighbors again
 * and again. If `dialsOverlap` grows, the swarm splits. If `lagged` grows, a subscriber reads too slowly; `queueDepth`
 * tells how far the slowest one is behind.
 */
export interface TopicStats {
  /** Slot lookups begun. */
  lookups: number;
  /** Slot lookups that no DHT node answered. */
  lookupsUnanswered: number;
  /** Records of other nodes that were opened and verified. Each distinct value counts once. */
  recordsAccepted: number;
  /** Values that were no valid record, by reason. Each distinct value counts once. */
  recordsRefused: RefusedRecords;
  /** Malformed address extensions. Their records were accepted all the same. */
  hintsMalformed: number;
  /** Records that DHT nodes stored. */
  stores: number;
  /** Attempts to store that failed. */
  storesFailed: number;
  /**
   * Peers dialed because the topic had no neighbor. Records named these peers, earlier records of this node included.
   */
  dialsBootstrap: number;
  /**
   * Peers dialed because there were few neighbors, or because nothing showed that the nodes in a record were in the
   * same swarm.
   */
  dialsBubble: number;
  /** Peers dialed because the swarm looked split. */
  dialsOverlap: number;
  /** How often the topic went from no neighbor to one. */
  joined: number;
  /** How often the last neighbor went. */
  alone: number;
  /** Messages received. */
  received: number;
  /** Messages that were dropped, by reason. Only topics of protocol version 2 tell them from others. */
  messagesRefused: RefusedMessages;
  /** Messages that gossip did not bring, and other members had. */
  repaired: number;
  /** Messages that were sent before this node joined: the options `delivery.history` and `delivery.historyAge`. */
  replayed: number;
  /** Messages that no member had anymore. */
  missed: number;
  /** Messages that wait now: for one that is missing before them, for a payload, or for the history. */
  heldBack: number;
  /** Bytes of the last messages that are kept for others: the option `delivery.logSize`. */
  logBytes: number;
  /** Payloads that did not fit into a gossip message and were fetched from other members. */
  payloadsFetched: number;
  /** How often a member got such a payload, or pieces of it, from this node. */
  payloadsServed: number;
  /** Bytes that have come of the payloads that are being fetched now. */
  payloadBytesCome: number;
  /** Bytes of all payloads that are being fetched now. */
  payloadBytesExpected: number;
  /** Messages handed to the gossip layer. */
  sent: number;
  /** Current neighbors. */
  neighbors: number;
  /** Current event queues. */
  subscribers: number;
  /** Events that wait in the fullest queue. */
  queueDepth: number;
  /** Events that slow subscribers have missed, over all queues. Events that the gossip layer lost are not included. */
  lagged: number;
  /** How often the gossip layer lost events, for every subscriber. It does not say how many events each time. */
  gossipLagged: number;
  /** From joining to the first record that the DHT stored. In milliseconds. */
  firstStore: number | undefined;
  /** From joining to the first record of another node. In milliseconds. */
  firstRecord: number | undefined;
  /** From joining to the first dial. In milliseconds. */
  firstDial: number | undefined;
  /** From joining to the first neighbor. In milliseconds. */
  firstNeighbor: number | undefined;
  /**
   * Messages that were refused since their author had signed another one with the same number. Members may have kept
   * different ones.
   */
  contradictions: number;
  /** Bytes in the log on disk, as the option `log.size` counts them. */
  storedBytes: number;
  /** How long the oldest message has been in the log on disk. In milliseconds. */
  storedOldest: number | undefined;
  /** Entries of the log on disk that were found damaged. They are fetched again. */
  storedDamaged: number;
  /** 1 while the log on disk cannot be written, otherwise 0. */
  storeFailing: number;
}

/** The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it. */
export interface DhtHealth {
  /** Nodes in the DHT client's routing table. */
  routingTable: number;
  /** Lookups begun, of all topics of the DHT client. */
  lookups: number;
  /** Lookups that at least one DHT node answered. */
  lookupsAnswered: number;
  /** Stores tried, of all topics of the DHT client. */
  stores: number;
  /** Stores that at least one DHT node acknowledged. */
  storesAcknowledged: number;
  /**
   * How long ago the last lookup was answered or the last store acknowledged; nothing if neither has happened. In
   * milliseconds.
   */
  lastSuccess: number | undefined;
}

/** How topics of a node found their first neighbor. */
export interface FirstNeighbors {
  /** Topics that found their first neighbor by a record in the DHT. */
  dht: number;
  /** Topics whose first neighbor the node had met before, in this run or an earlier one: the option `stateDir`. */
  remembered: number;
  /** Topics whose first neighbor had its address from the program, or from a ticket. */
  given: number;
  /** Topics that found their first neighbor on the local network: the option `lan`. */
  lan: number;
  /** Topics whose first neighbor came by itself. */
  came: number;
}

/** A snapshot of a node. */
export interface NodeStats {
  /** Topics that are joined now. */
  topics: number;
  /** How topics found their first neighbor, counted since the node started. */
  firstNeighbors: FirstNeighbors;
  /** Nodes whose addresses are remembered from records. */
  knownAddresses: number;
  /** The DHT client. */
  dht: DhtHealth;
}
