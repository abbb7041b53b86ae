// Made from docs/tables.json by `make options`: do not edit.

/** A time: milliseconds, or a text with a unit: `250ms`, `1.5s`, `2min`, `12h`, `90d`. */
export type Duration = number | `${number}${'d' | 'h' | 'min' | 's' | 'ms' | 'us' | 'ns'}`;

/** A size: bytes, or a text with a unit: `4KiB`, `1MiB`. */
export type Size = number | `${number}${'KiB' | 'MiB'}`;

/** The DHT client: bootstrap nodes, socket, timeouts and retries. */
export interface DhtOptions {
  /**
   * The DHT's bootstrap nodes, each as `host:port` with a name or an IP address. By default they are mainline's public
   * nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs `serverMode`. Start that
   * node first: nodes started earlier may need 15 minutes to find it.
   */
  bootstrap?: readonly string[];
  /** How many times a failed DHT store is retried. Default: 3. Limits: 0 to 4294967295. */
  retries?: number;
  /** The minimum delay before a store is retried. Default: 5s. Limits: 0s to 365d. */
  baseRetryInterval?: Duration;
  /** The maximum jitter added to the delay before a store is retried. Default: 10s. Limits: 0s to 365d. */
  maxRetryJitter?: Duration;
  /** The timeout of a DHT store. Default: 10s. Limits: 1ms to 365d. */
  putTimeout?: Duration;
  /** The timeout of a DHT lookup. Records that arrive before it are used. Default: 10s. Limits: 1ms to 365d. */
  getTimeout?: Duration;
  /**
   * The timeout of a query to one DHT node. Others are queried meanwhile, so an unresponsive node causes little delay.
   * Default: 1s. Limits: 1ms to 365d.
   */
  requestTimeout?: Duration;
  /**
   * The UDP port of the DHT client; 0 takes any free port. By default the client takes any free port, and a server
   * takes 6881 if that port is free. Limits: 0 to 65535.
   */
  port?: number | 'default';
  /** The IPv4 address that the DHT client binds. Setting it disables IPv6. By default it binds all interfaces. */
  bindAddress?: string;
  /**
   * Whether this process also runs a DHT server. If so, the server takes the configured port, and the client another
   * one. Default: false.
   */
  serverMode?: boolean;
}

/** How a joining node finds its first neighbor. */
export interface BootstrapOptions {
  /**
   * A joining node publishes no record in a DHT slot that already has this many, unless its dials to their nodes
   * failed. 0 stops publishing. Protocol version 2 ignores any other value. Default: 5. Limits: 0 to 4294967295.
   */
  maxBootstrapRecords?: number;
  /**
   * Scales the backoff between lookups that find no record. The first delay is an eighth of this, so that nodes that
   * start together meet soon. Each later one is four times longer, up to `maxRetryInterval`. Default: 1500ms. Limits:
   * 1ms to 365d.
   */
  noPeersRetryInterval?: Duration;
  /**
   * The delay between dials of successive peers. It is halved after `maxJoinPeerCount` peers. Default: 100ms. Limits:
   * 0s to 365d.
   */
  perPeerJoinSettleTime?: Duration;
  /** How long to wait for a neighbor after the last dial of a lookup. Default: 500ms. Limits: 0s to 365d. */
  joinConfirmationWaitTime?: Duration;
  /**
   * The maximum delay after a lookup that found records but no reachable peer. It doubles up to 5 s, or
   * `maxRetryInterval` if that is less. Default: 2s. Limits: 1ms to 365d.
   */
  discoveryPollInterval?: Duration;
  /**
   * The maximum delay between lookups of a topic without neighbors. Others can still find it by its record. Default:
   * 1min. Limits: 1ms to 365d.
   */
  maxRetryInterval?: Duration;
  /**
   * How long the first record may wait for the node's first address or its relay. Most DHT nodes do not replace a
   * record within its minute, even one without an address. Default: 1s. Limits: 0s to 365d.
   */
  addressWait?: Duration;
  /** Whether a node publishes a record as soon as it joins. Default: true. */
  publishRecordOnStartup?: boolean;
  /** Whether the first lookup starts one minute further back. Protocol version 2 ignores it. Default: false. */
  checkOlderRecordsFirstOnStartup?: boolean;
}

/** How often a joined topic publishes its record. */
export interface PublisherOptions {
  /**
   * The delay from joining to the first periodic record. A record that newcomers need at once is not delayed. Default:
   * 10s. Limits: 0s to 365d.
   */
  initialDelay?: Duration;
  /**
   * The interval between records. Up to 60 s, this node and its neighbors take turns, one per minute. Above 60 s, this
   * node publishes at this interval regardless of others. Default: 10s. Limits: 1ms to 365d.
   */
  baseInterval?: Duration;
  /** The maximum jitter added to a `baseInterval` above 60 s. Default: 50s. Limits: 0s to 365d. */
  maxJitter?: Duration;
}

/** How a topic with few neighbors finds more, since a small group may be partitioned from the rest. */
export interface BubbleMergeOptions {
  /** The delay from joining to the first check. Default: 30s. Limits: 0s to 365d. */
  initialInterval?: Duration;
  /**
   * The minimum interval between checks. Later checks reuse the publisher's DHT lookups. Default: 1min. Limits: 1ms to
   * 365d.
   */
  baseInterval?: Duration;
  /** The maximum jitter added to the interval if the publisher is disabled. Default: 2min. Limits: 0s to 365d. */
  maxJitter?: Duration;
  /** A topic with this many neighbors does not look for more. Default: 4. Limits: 0 to 4294967295. */
  minNeighbors?: number;
  /** How many peers are joined at once. Default: 2. Limits: 1 to 4294967295. */
  maxJoinPeers?: number;
}

/** Partition detection: a DHT record that lists only unknown messages comes from another partition. */
export interface MessageOverlapMergeOptions {
  /** The delay from joining to the first comparison. Default: 30s. Limits: 0s to 365d. */
  initialInterval?: Duration;
  /**
   * The minimum interval between comparisons. Later ones reuse the publisher's DHT lookups. Default: 1min. Limits: 1ms
   * to 365d.
   */
  baseInterval?: Duration;
  /** The maximum jitter added to the interval if the publisher is disabled. Default: 2min. Limits: 0s to 365d. */
  maxJitter?: Duration;
  /** How many peers are joined at once. Default: 2. Limits: 1 to 4294967295. */
  maxJoinPeers?: number;
}

/** Message ordering, retransmission and history. Protocol version 1 has none of these. */
export interface DeliveryOptions {
  /**
   * Whether each session's messages are delivered in the order of publication. If not, they are delivered on arrival.
   * Default: true.
   */
  inOrder?: boolean;
  /**
   * How long the node tries to recover a missing message before it reports it as missed. With `inOrder`, that author's
   * later messages wait meanwhile. Default: 5s. Limits: 0s to 365d.
   */
  gapWait?: Duration;
  /**
   * The size in bytes of the retransmission cache, which holds recent messages for members that missed them. 0 disables
   * it. Default: 1MiB. Limits: 0 to 256MiB.
   */
  logSize?: Size;
  /**
   * How long messages stay in the retransmission cache. Each session's last one stays longer if it fits, so that
   * returning members detect gaps. Default: 10min. Limits: 0s to 365d.
   */
  logAge?: Duration;
  /**
   * The largest payload that this node publishes or fetches. Payloads too large for a gossip message are fetched from
   * other members. 0 disables such payloads. Default: 1MiB. Limits: 0 to 64MiB.
   */
  maxPayload?: Size;
  /**
   * How many messages from before its join a node receives, if other members still have them. Default: 0. Limits: 0 to
   * 4294967295.
   */
  history?: number;
  /** A joining node also receives messages up to this age. Default: 0s. Limits: 0s to 365d. */
  historyAge?: Duration;
  /**
   * Without a history, a joining node still receives messages up to this age, marked as replayed. So programs that
   * start together do not miss each other's first messages. Default: 3s. Limits: 0s to 365d.
   */
  recent?: Duration;
  /**
   * Whether this member is a leaf, such as a sensor or a short-lived job. Without a log or a history, a leaf gets no
   * messages of others until it subscribes. A leaf confirms no messages, and is no keeper even if it has a log.
   * Default: false.
   */
  publishOnly?: boolean;
  /**
   * What this node does when a neighbor is further behind than it can retain messages for: `wait` for it, or `skip`
   * them, which the neighbor reports as missed. Default: wait.
   */
  slowMembers?: 'wait' | 'skip';
  /**
   * Whether small messages that wait together share one signature, which makes bursts several times faster. No message
   * waits for another one. Turn it off for members of 0.1.12 on weak links, to whom such a message is up to 161 bytes
   * larger. Default: true.
   */
  batchSignatures?: boolean;
  /**
   * The ids of up to 8 keepers on which the program depends. `HistoryEnd`, `sync` and `values` then wait until one of
   * these keepers has answered, and `sync` until one has stored this node's messages and values. Give such a keeper a
   * lasting key. Default: none.
   */
  keepers?: readonly string[];
  /**
   * Whether closing a topic without a log waits until another member has acknowledged the newest message and write, and
   * fails otherwise. Turn it off where a loss does not matter, as in a chat room with nobody in it. Default: true.
   */
  confirmOnClose?: boolean;
}

/** The log, which stores a topic's messages on disk. Protocol version 1 has none. */
export interface LogOptions {
  /**
   * The log's file, created if missing. Topics of one process can share a file. Without the secret, it reveals neither
   * messages nor authors. A relative path lies in the node's `dir`, if the node has one. By default, the topic has no
   * log.
   */
  path?: string | URL;
  /**
   * The retention time, counted from when a message was stored. Downtime counts once the node has reached another
   * member. Default: 90d. Limits: 1s to 36500d.
   */
  keep?: Duration;
  /**
   * The size limit of this topic's log, in bytes. Beyond it, the log deletes the messages that it has stored first,
   * except those of authors with few messages. Unless this limit is given, the log also keeps its own node's
   * unconfirmed messages. Default: 256MiB. Limits: 1B to 4095MiB.
   */
  size?: Size;
  /**
   * How long a join waits for another process that has the log open, such as the worker that this one replaces. A node
   * that starts waits as long for its `dir`. Default: 0s. Limits: 0s to 1d.
   */
  lockWait?: Duration;
  /**
   * Whether a leaf's log takes no messages of others until the program reads messages. A sensor then stores its own
   * readings without downloading the topic's history. It needs `delivery.publishOnly`, and has no effect without a log.
   * Default: false.
   */
  outbox?: boolean;
  /**
   * The name of a reader whose position the log saves: 1 to 64 ASCII letters, digits, `-`, `_` and `.`. Subscribers
   * then read the log after the cursor of that reader's last `commit`, including this node's own messages. It needs a
   * log. By default, there is no reader, so the word `default` is no name. Limits: 1 to 64.
   */
  reader?: string;
}

/** Timeouts of a topic's calls. */
export interface TimeoutOptions {
  /** The timeout of a call that adds peers. Default: 5s. Limits: 1ms to 365d. */
  joinPeerTimeout?: Duration;
  /** The timeout of a broadcast to all members. Default: 5s. Limits: 1ms to 365d. */
  broadcastTimeout?: Duration;
  /** The timeout of a broadcast to the neighbors. Default: 5s. Limits: 1ms to 365d. */
  broadcastNeighborsTimeout?: Duration;
}

/** Retained values. Protocol version 1 has none. */
export interface ValuesOptions {
  /**
   * The size limit of the topic's table of values, in bytes. Each key counts with its content and 256 bytes more, also
   * after it was deleted. A call that would grow the table beyond the limit fails. Values of other members are accepted
   * up to twice the limit. All members should use the same value. Default: 16MiB. Limits: 1KiB to 1024MiB.
   */
  size?: Size;
  /**
   * Up to 16 filters, such as `settings/pump-7`. A leaf then gets only the values that match one, and the keys that it
   * writes. A filter in this list has no comma, and no space at either end. It needs `delivery.publishOnly`. Default:
   * none.
   */
  keys?: readonly string[];
}

/** The options of a topic. */
export interface TopicOptions {
  /** The version of the protocol. All members of a topic must use the same one. Default: v2. */
  protocol?: 'v1' | 'v2';
  /**
   * Whether to publish and accept unsigned messages. This is for high message rates among trusted members: any member
   * can then impersonate any other. All members should use the same value. It has no effect in version 1, which has no
   * signatures. Default: false.
   */
  unsignedMessages?: boolean;
  /**
   * How many peers are dialed in sequence, `bootstrap.perPeerJoinSettleTime` apart, before waiting for confirmation.
   * Default: 4. Limits: 1 to 4294967295.
   */
  maxJoinPeerCount?: number;
  /** Which of its addresses a node advertises in its encrypted DHT records. Default: auto. */
  addressHints?: 'auto' | 'all' | 'relay_only' | 'off';
  /**
   * The capacity of each subscriber's event queue. An event may hold up to `delivery.maxPayload` bytes. A full queue
   * drops its oldest event, and reports how many were dropped. Default: 1024. Limits: 1 to 4294967295.
   */
  eventCapacity?: number;
  /** The DHT client: bootstrap nodes, socket, timeouts and retries. */
  dht?: DhtOptions;
  /** How a joining node finds its first neighbor. */
  bootstrap?: BootstrapOptions;
  /** How often a joined topic publishes its record. `false` switches it off. */
  publisher?: PublisherOptions | boolean;
  /**
   * How a topic with few neighbors finds more, since a small group may be partitioned from the rest. `false` switches
   * it off.
   */
  bubbleMerge?: BubbleMergeOptions | boolean;
  /**
   * Partition detection: a DHT record that lists only unknown messages comes from another partition. `false` switches
   * it off.
   */
  messageOverlapMerge?: MessageOverlapMergeOptions | boolean;
  /** Message ordering, retransmission and history. Protocol version 1 has none of these. */
  delivery?: DeliveryOptions;
  /** The log, which stores a topic's messages on disk. Protocol version 1 has none. */
  log?: LogOptions;
  /** Timeouts of a topic's calls. */
  timeouts?: TimeoutOptions;
  /** Retained values. Protocol version 1 has none. */
  values?: ValuesOptions;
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
   * A directory in which the node caches DHT nodes and each topic's recent neighbors, to reconnect after a restart
   * without a DHT lookup. The files reveal neither topics nor peers. Each node needs its own directory. By default it
   * is `state` in `dir`. Without either option, nothing is saved.
   */
  stateDir?: string | URL;
  /**
   * A PEM file of CA certificates that the node trusts for relays, in addition to Mozilla's. By default it is the file
   * in `SSL_CERT_FILE`, if that is set.
   */
  caFile?: string | URL;
  /**
   * The HTTP proxy through which the node reaches relays, as `http://proxy.example:3128`, or `disabled`. By default
   * `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` decide.
   */
  proxy?: string;
  /**
   * The node's folder, created if missing. It has the node's key and its `stateDir`, unless the program gives those,
   * and a relative `log.path` lies in it. One node at a time runs on a folder. The option turns no log on. By default,
   * the node has no folder.
   */
  dir?: string | URL;
  /**
   * Whether the node uses n0's address service to look up peers, and publishes its id and its relay there. By
   * `default`, it does unless `relays` is a list of URLs.
   */
  addressLookups?: 'default' | 'disabled' | 'always';
  /**
   * Whether the node requests a port mapping by UPnP, PCP or NAT-PMP, if the library was built with that feature.
   * Default: true.
   */
  portMapping?: boolean;
  /**
   * The maximum size of a gossip message in bytes, including framing. All members of a topic must use the same value.
   * Default: 4KiB. Limits: 512 to 1MiB.
   */
  maxMessageSize?: Size;
  /**
   * The timeout for closing a node or a topic, during which peers are notified and fetch the last large payloads.
   * Closing a log takes as long as the disk needs. If the program gives this option, it also replaces the 30 s for
   * which a topic without a log waits for an acknowledgment. Default: 2s. Limits: 0s to 365d.
   */
  closeTimeout?: Duration;
  /**
   * Whether the node discovers members on the local network, and announces itself there (mDNS). Members recognize each
   * other's topics. Anyone else on the network learns the node's id, addresses and number of topics, but not which
   * topics. Default: false.
   */
  lan?: boolean;
  /**
   * The UDP port that the router forwards to this node, which needs a fixed port in `bindAddresses`. The node announces
   * it with the IPv4 address that DHT nodes see. By default there is none. Limits: 1 to 65535.
   */
  forwardedPort?: number | 'default';
  /**
   * Whether this node uses BBR congestion control instead of Cubic. It is several times faster under random packet
   * loss, as on wireless links. The QUIC library marks it as experimental. Default: false.
   */
  bbr?: boolean;
  /**
   * Whether the node is a light member, for phones: it has at most 3 neighbors per topic instead of 5, and less idle
   * traffic. All members of a swarm may be light, but messages then take more hops. Default: false.
   */
  light?: boolean;
  /**
   * The most neighbors per topic. If every member of a group sets at least 6, and has room for all others, each message
   * takes one hop. Each neighbor adds to the traffic of an idle member. A `light` member has 3 neighbors. Default: 5.
   * Limits: 3 to 32.
   */
  neighbors?: number;
  /**
   * Whether a settled direct connection stays on its path until either end gets a new address. Otherwise hole punching
   * is repeated each minute, which multiplies the idle traffic with IPv6. Both ends need the option. Default: true.
   */
  pinPaths?: boolean;
}
