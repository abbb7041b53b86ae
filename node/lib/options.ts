// Made from docs/tables.json by node/tools/options: do not edit.

/** A time: milliseconds, or a text with a unit: `250ms`, `1.5s`, `2min`, `12h`, `90d`. */
export type Duration = number | `${number}${'d' | 'h' | 'min' | 's' | 'ms' | 'us' | 'ns'}`;

/** A size: bytes, or a text with a unit: `4KiB`, `1MiB`. */
export type Size = number | `${number}${'KiB' | 'MiB'}`;

/** How the DHT is reached, and how patiently. */
export interface DhtOptions {
  /**
   * The nodes to enter the DHT by, each as `host:port` with a name or an IP address. By default they are mainline's
   * public nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs `serverMode`. Start
   * that node before the others: a node that came earlier may need 15 minutes to find it.
   */
  bootstrap?: readonly string[];
  /** How often a failed store is tried again. Default: 3. Limits: 0 to 4294967295. */
  retries?: number;
  /** The shortest pause before a store is tried again. Default: 5s. Limits: 0s to 365d. */
  baseRetryInterval?: Duration;
  /** A random time up to this is added to the pause before a store is tried again. Default: 10s. Limits: 0s to 365d. */
  maxRetryJitter?: Duration;
  /** The longest time that a store may take. Default: 10s. Limits: 1ms to 365d. */
  putTimeout?: Duration;
  /**
   * The longest time that a lookup may take. Records that arrive until then are used. Default: 10s. Limits: 1ms to
   * 365d.
   */
  getTimeout?: Duration;
  /**
   * How long one DHT node may take to answer. Others are asked before that, so a silent node holds up little. Default:
   * 1s. Limits: 1ms to 365d.
   */
  requestTimeout?: Duration;
  /**
   * The UDP port of the DHT client; 0 takes any free port. By default it is 6881 if that port is free, and any other if
   * not. Limits: 0 to 65535.
   */
  port?: number | 'default';
  /** The IPv4 address that the DHT client binds. Then it uses no IPv6. By default it binds all interfaces. */
  bindAddress?: string;
  /**
   * Whether this process serves the DHT to others. If not, it only asks. With it, the port is that of the DHT node that
   * serves, and the client has another one. Default: false.
   */
  serverMode?: boolean;
}

/** How a newcomer reaches its first neighbor. */
export interface BootstrapOptions {
  /**
   * A node that joins publishes no record of its own in a slot that shows this many records of others, unless it dialed
   * the nodes that those records name in vain. Default: 5. Limits: 0 to 4294967295.
   */
  maxBootstrapRecords?: number;
  /**
   * Sets the pauses between lookups that find no record. The first pause is an eighth of this time, so that two nodes
   * that start together meet soon. Each later pause is four times as long, up to `maxRetryInterval`. Default: 1500ms.
   * Limits: 1ms to 365d.
   */
  noPeersRetryInterval?: Duration;
  /**
   * How long a dialed peer has before the next peer is dialed too. After `maxJoinPeerCount` peers, it is half of that.
   * Default: 100ms. Limits: 0s to 365d.
   */
  perPeerJoinSettleTime?: Duration;
  /**
   * How long the dials of one lookup have, after the last of them, to give a neighbor. Default: 500ms. Limits: 0s to
   * 365d.
   */
  joinConfirmationWaitTime?: Duration;
  /**
   * The most to wait after a lookup that found records but no peer that answered. It doubles up to `maxRetryInterval`.
   * Default: 2s. Limits: 1ms to 365d.
   */
  discoveryPollInterval?: Duration;
  /**
   * The longest pause between two lookups of a topic without neighbors. Newcomers can still find the topic by its
   * record. Default: 1min. Limits: 1ms to 365d.
   */
  maxRetryInterval?: Duration;
  /**
   * How long the first record may wait for the node's first address, or for its relay. Most DHT nodes do not replace a
   * record within its minute, so a record without an address lasts. Default: 1s. Limits: 0s to 365d.
   */
  addressWait?: Duration;
  /** Whether a node publishes a record as soon as it joins. Default: true. */
  publishRecordOnStartup?: boolean;
  /** Whether the first lookup starts with the slots of one minute further back. Default: false. */
  checkOlderRecordsFirstOnStartup?: boolean;
}

/** How often a joined topic publishes its record. */
export interface PublisherOptions {
  /**
   * The time from joining to the first turn. A record that newcomers need at once does not wait for it. Default: 10s.
   * Limits: 0s to 365d.
   */
  initialDelay?: Duration;
  /**
   * Up to 60 s there is one turn for each minute, and this node and its neighbors take turns. Above 60 s this node
   * publishes that often, whatever others do. Default: 10s. Limits: 1ms to 365d.
   */
  baseInterval?: Duration;
  /** A random time up to this is added to a `baseInterval` above 60 s. Default: 50s. Limits: 0s to 365d. */
  maxJitter?: Duration;
}

/** How a topic with few neighbors looks for more: a small group may be a part that split off. */
export interface BubbleMergeOptions {
  /** The time from joining to the first look. Default: 30s. Limits: 0s to 365d. */
  initialInterval?: Duration;
  /**
   * The shortest time from one look to the next. Later looks use the slots that the publisher looks up. Default: 1min.
   * Limits: 1ms to 365d.
   */
  baseInterval?: Duration;
  /**
   * A random time up to this is added if the topic has no publisher, so that the nodes do not look all at once.
   * Default: 2min. Limits: 0s to 365d.
   */
  maxJitter?: Duration;
  /** A topic with this many neighbors does not look for more. Default: 4. Limits: 0 to 4294967295. */
  minNeighbors?: number;
  /** How many peers are joined at once. Default: 2. Limits: 1 to 4294967295. */
  maxJoinPeers?: number;
}

/** How a split is noticed: a record whose messages are all unknown here comes from another part of the swarm. */
export interface MessageOverlapMergeOptions {
  /** The time from joining to the first comparison. Default: 30s. Limits: 0s to 365d. */
  initialInterval?: Duration;
  /**
   * The shortest time from one comparison to the next. Later ones use the slots that the publisher looks up. Default:
   * 1min. Limits: 1ms to 365d.
   */
  baseInterval?: Duration;
  /**
   * A random time up to this is added if the topic has no publisher, so that the nodes do not look all at once.
   * Default: 2min. Limits: 0s to 365d.
   */
  maxJitter?: Duration;
  /** How many peers are joined at once. Default: 2. Limits: 1 to 4294967295. */
  maxJoinPeers?: number;
}

/** In which order messages are delivered, and what is kept for others. Topics of version 1 have none of this. */
export interface DeliveryOptions {
  /**
   * Whether the messages of one author come in the order in which they were sent. If not, each message comes as soon as
   * it is there. Default: true.
   */
  inOrder?: boolean;
  /**
   * How long the node looks for a missing message before it tells the program that the message is missed. Meanwhile,
   * later messages of the same author wait, if `inOrder` is on. Default: 5s. Limits: 0s to 365d.
   */
  gapWait?: Duration;
  /**
   * Bytes of the last messages that the node keeps for members who missed them. 0 keeps none. Default: 1MiB. Limits: 0
   * to 256MiB.
   */
  logSize?: Size;
  /**
   * How long the node keeps these messages. It keeps the last one of each author for longer, if there is room. That one
   * tells members who were away that they have missed something. Default: 10min. Limits: 0s to 365d.
   */
  logAge?: Duration;
  /**
   * The largest payload that this node sends or fetches. A payload that does not fit into a gossip message is fetched
   * from other members. 0 sends and fetches none. Default: 1MiB. Limits: 0 to 64MiB.
   */
  maxPayload?: Size;
  /**
   * How many of the last messages a node receives that were sent before it joined, as far as other members still have
   * them. Default: 0. Limits: 0 to 4294967295.
   */
  history?: number;
  /** A node that joins also receives the messages that are younger than this. Default: 0s. Limits: 0s to 365d. */
  historyAge?: Duration;
  /**
   * Without a history, a node that joins still receives what was said so shortly before, marked as replayed. So
   * programs that start together miss no greeting. Default: 3s. Limits: 0s to 365d.
   */
  recent?: Duration;
}

/** A log on disk, with which a topic remembers its messages. Topics of version 1 have none. */
export interface LogOptions {
  /**
   * The file of the log, which is made if there is none. Several topics of a process can share a file. It tells nobody
   * who has no secret what was said, nor by whom. By default, the topic has no log.
   */
  path?: string | URL;
  /**
   * How long the log keeps a message after it has stored it. Time between two runs counts once another member has been
   * met. Default: 90d. Limits: 1s to 36500d.
   */
  keep?: Duration;
  /**
   * The most bytes of this topic's messages that the log keeps. If there are more, the oldest go, but not those of
   * authors with few messages. Default: 256MiB. Limits: 1 to 4095MiB.
   */
  size?: Size;
}

/** How long calls on a topic may take. */
export interface TimeoutOptions {
  /** How long a call that adds peers may take. Default: 5s. Limits: 1ms to 365d. */
  joinPeerTimeout?: Duration;
  /** How long a broadcast to all may take. Default: 5s. Limits: 1ms to 365d. */
  broadcastTimeout?: Duration;
  /** How long a broadcast to the neighbors may take. Default: 5s. Limits: 1ms to 365d. */
  broadcastNeighborsTimeout?: Duration;
}

/** The options of a topic. */
export interface TopicOptions {
  /** The version of the protocol. All members of a topic must use the same one. Default: v2. */
  protocol?: 'v1' | 'v2';
  /**
   * Whether messages go without signatures, and messages of others without signatures are accepted. This is for topics
   * with very many messages and members who trust each other: any member can then speak in the name of any other. All
   * members of the topic should use the same value. Version 1 has no signatures, and this changes nothing there.
   * Default: false.
   */
  unsignedMessages?: boolean;
  /**
   * How many peers are dialed one after another, `bootstrap.perPeerJoinSettleTime` apart, before a pause for
   * confirmation. Default: 4. Limits: 1 to 4294967295.
   */
  maxJoinPeerCount?: number;
  /** Which of its own addresses a node writes into its sealed records. Default: auto. */
  addressHints?: 'auto' | 'all' | 'relay_only' | 'off';
  /**
   * How many events wait for a subscriber at most. Each may hold a message of up to `delivery.maxPayload` bytes. If one
   * more comes, the oldest goes, and the subscriber is told how many it missed. Default: 1024. Limits: 1 to 4294967295.
   */
  eventCapacity?: number;
  /** How the DHT is reached, and how patiently. */
  dht?: DhtOptions;
  /** How a newcomer reaches its first neighbor. */
  bootstrap?: BootstrapOptions;
  /** How often a joined topic publishes its record. `false` switches it off. */
  publisher?: PublisherOptions | boolean;
  /**
   * How a topic with few neighbors looks for more: a small group may be a part that split off. `false` switches it off.
   */
  bubbleMerge?: BubbleMergeOptions | boolean;
  /**
   * How a split is noticed: a record whose messages are all unknown here comes from another part of the swarm. `false`
   * switches it off.
   */
  messageOverlapMerge?: MessageOverlapMergeOptions | boolean;
  /** In which order messages are delivered, and what is kept for others. Topics of version 1 have none of this. */
  delivery?: DeliveryOptions;
  /** A log on disk, with which a topic remembers its messages. Topics of version 1 have none. */
  log?: LogOptions;
  /** How long calls on a topic may take. */
  timeouts?: TimeoutOptions;
}

/** The options of a node. Its topics have the topic options among them, unless they set their own. */
export interface NodeOptions extends TopicOptions {
  /**
   * Which relay servers the node uses where it finds no direct path: iroh's public ones (`default`), none (`disabled`),
   * or a list of URLs.
   */
  relays?: 'default' | 'disabled' | readonly string[];
  /**
   * The UDP addresses that the node binds, as `0.0.0.0:4433` or `[::]:0`: at most one of IPv4 and one of IPv6. Port 0
   * takes a free port. By default it binds all interfaces.
   */
  bindAddresses?: readonly string[];
  /**
   * A folder in which the node remembers DHT nodes, and the last neighbors of each topic. After a restart it finds them
   * without looking in the DHT. The files tell neither topics nor peers. Each node needs a folder of its own. By
   * default, nothing is kept.
   */
  stateDir?: string | URL;
  /**
   * A PEM file with the certificates of CAs that the node trusts for relays, beside Mozilla's. By default it is the
   * file in `SSL_CERT_FILE`, if that is set.
   */
  caFile?: string | URL;
  /**
   * The HTTP proxy through which the node reaches relays, as `http://proxy.example:3128`, or `disabled`. By default
   * `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` decide.
   */
  proxy?: string;
  /**
   * How addresses of peers are found beside those in the records: by iroh's public services (`default`), or not at all
   * (`disabled`). The public services also tell others this node's addresses.
   */
  addressLookups?: 'default' | 'disabled';
  /**
   * Whether the node asks the router for a port by UPnP, PCP or NAT-PMP, if the library was built with that. Default:
   * true.
   */
  portMapping?: boolean;
  /**
   * The size of a gossip message with its frame, in bytes. All nodes of a topic need the same. Default: 4KiB. Limits:
   * 512 to 1MiB.
   */
  maxMessageSize?: Size;
  /**
   * How long closing a node or one of its topics may take, for peers to take notice and to fetch the last large
   * messages. Default: 2s. Limits: 0s to 365d.
   */
  closeTimeout?: Duration;
  /**
   * Whether the node looks for members on the local network, and announces itself there (mDNS). Members recognize each
   * other's topics. Anyone else on the network learns the node's id and addresses, and how many topics it has, but not
   * which. Default: false.
   */
  lan?: boolean;
  /**
   * The UDP port that the router forwards to this node, which needs a fixed port in `bindAddresses`. The node announces
   * it with the IPv4 address that DHT nodes see. By default there is none. Limits: 1 to 65535.
   */
  forwardedPort?: number | 'default';
  /**
   * Whether this node sends with the congestion control BBR in place of Cubic. That is several times faster where
   * packets get lost at random, as on radio links. The QUIC library calls it experimental. Default: false.
   */
  bbr?: boolean;
  /**
   * Whether the node is a light member, for a phone: it has at most 3 neighbors in each topic in place of 5, and sends
   * less while nobody publishes. A swarm may consist of light members alone, but messages then take more hops. Default:
   * false.
   */
  light?: boolean;
}
