"""The options: frozen dataclasses, checked when they are made. Made from the table of options by `make options`: do not edit."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from os import PathLike
from typing import Literal, TypedDict

from dtt._checks import Duration, NodeBase, Options, TopicBase
from dtt._dtt import SecretKey

#: Which relay servers are used: iroh's public ones, none, or a list of URLs.
Relays = Literal["default", "disabled"] | Sequence[str]

#: Whether the node uses n0's address service to look up peers, and publishes its id and its relay there. By
#: `default`, it does unless `relays` is a list of URLs.
AddressLookups = Literal["default", "disabled", "always"]

#: The version of the protocol. All members of a topic must use the same one.
Protocol = Literal["v1", "v2"]

#: Which of its addresses a node advertises in its encrypted DHT records.
AddressHints = Literal["auto", "all", "relay_only", "off"]

#: What this node does when a neighbor is further behind than it can retain messages for: `wait` for it, or
#: `skip` them, which the neighbor reports as missed.
SlowMembers = Literal["wait", "skip"]


@dataclass(frozen=True, kw_only=True)
class DhtConfig(Options, prefix="dht."):
    """The DHT client: bootstrap nodes, socket, timeouts and retries."""

    bootstrap: Sequence[str] | None = None
    """The DHT's bootstrap nodes, each as ``host:port`` with a name or an IP address. By default they are mainline's
    public nodes. An empty list (``none`` as text) is for the first node of a private DHT, and needs
    ``server_mode``. Start that node first: nodes started earlier may need 15 minutes to find it."""
    retries: int = 3
    """How many times a failed DHT store is retried."""
    base_retry_interval: Duration = 5.0
    """The minimum delay before a store is retried."""
    max_retry_jitter: Duration = 10.0
    """The maximum jitter added to the delay before a store is retried."""
    put_timeout: Duration = 10.0
    """The timeout of a DHT store. Limits: 1ms to 365d."""
    get_timeout: Duration = 10.0
    """The timeout of a DHT lookup. Records that arrive before it are used. Limits: 1ms to 365d."""
    request_timeout: Duration = 1.0
    """The timeout of a query to one DHT node. Others are queried meanwhile, so an unresponsive node causes little
    delay. Limits: 1ms to 365d."""
    port: int | None = None
    """The UDP port of the DHT client; 0 takes any free port. By default the client takes any free port, and a server
    takes 6881 if that port is free."""
    bind_address: str | None = None
    """The IPv4 address that the DHT client binds. Setting it disables IPv6. By default it binds all interfaces."""
    server_mode: bool = False
    """Whether this process also runs a DHT server. If so, the server takes the configured port, and the client
    another one."""


@dataclass(frozen=True, kw_only=True)
class BootstrapConfig(Options, prefix="bootstrap."):
    """How a joining node finds its first neighbor."""

    max_bootstrap_records: int = 5
    """A joining node publishes no record in a DHT slot that already has this many, unless its dials to their nodes
    failed. 0 stops publishing. Protocol version 2 ignores any other value."""
    no_peers_retry_interval: Duration = 1.5
    """Scales the backoff between lookups that find no record. The first delay is an eighth of this, so that nodes
    that start together meet soon. Each later one is four times longer, up to ``max_retry_interval``. Limits: 1ms
    to 365d."""
    per_peer_join_settle_time: Duration = 0.1
    """The delay between dials of successive peers. It is halved after ``max_join_peer_count`` peers."""
    join_confirmation_wait_time: Duration = 0.5
    """How long to wait for a neighbor after the last dial of a lookup."""
    discovery_poll_interval: Duration = 2.0
    """The maximum delay after a lookup that found records but no reachable peer. It doubles up to 5 s, or
    ``max_retry_interval`` if that is less. Limits: 1ms to 365d."""
    max_retry_interval: Duration = 60.0
    """The maximum delay between lookups of a topic without neighbors. Others can still find it by its record.
    Limits: 1ms to 365d."""
    address_wait: Duration = 1.0
    """How long the first record may wait for the node's first address or its relay. Most DHT nodes do not replace a
    record within its minute, even one without an address."""
    publish_record_on_startup: bool = True
    """Whether a node publishes a record as soon as it joins."""
    check_older_records_first_on_startup: bool = False
    """Whether the first lookup starts one minute further back. Protocol version 2 ignores it."""


@dataclass(frozen=True, kw_only=True)
class PublisherConfig(Options, prefix="publisher."):
    """How often a joined topic publishes its record."""

    initial_delay: Duration = 10.0
    """The delay from joining to the first periodic record. A record that newcomers need at once is not delayed."""
    base_interval: Duration = 10.0
    """The interval between records. Up to 60 s, this node and its neighbors take turns, one per minute. Above 60 s,
    this node publishes at this interval regardless of others. Limits: 1ms to 365d."""
    max_jitter: Duration = 50.0
    """The maximum jitter added to a ``base_interval`` above 60 s."""


@dataclass(frozen=True, kw_only=True)
class BubbleMergeConfig(Options, prefix="bubble_merge."):
    """How a topic with few neighbors finds more, since a small group may be partitioned from the rest."""

    initial_interval: Duration = 30.0
    """The delay from joining to the first check."""
    base_interval: Duration = 60.0
    """The minimum interval between checks. Later checks reuse the publisher's DHT lookups. Limits: 1ms to 365d."""
    max_jitter: Duration = 120.0
    """The maximum jitter added to the interval if the publisher is disabled."""
    min_neighbors: int = 4
    """A topic with this many neighbors does not look for more."""
    max_join_peers: int = 2
    """How many peers are joined at once. Limits: 1 to 4294967295."""


@dataclass(frozen=True, kw_only=True)
class MessageOverlapMergeConfig(Options, prefix="message_overlap_merge."):
    """Partition detection: a DHT record that lists only unknown messages comes from another partition."""

    initial_interval: Duration = 30.0
    """The delay from joining to the first comparison."""
    base_interval: Duration = 60.0
    """The minimum interval between comparisons. Later ones reuse the publisher's DHT lookups. Limits: 1ms to 365d."""
    max_jitter: Duration = 120.0
    """The maximum jitter added to the interval if the publisher is disabled."""
    max_join_peers: int = 2
    """How many peers are joined at once. Limits: 1 to 4294967295."""


@dataclass(frozen=True, kw_only=True)
class DeliveryConfig(Options, prefix="delivery."):
    """Message ordering, retransmission and history. Protocol version 1 has none of these."""

    in_order: bool = True
    """Whether each session's messages are delivered in the order of publication. If not, they are delivered on
    arrival."""
    gap_wait: Duration = 5.0
    """How long the node tries to recover a missing message before it reports it as missed. With ``in_order``, that
    author's later messages wait meanwhile."""
    log_size: int = 1048576
    """The size in bytes of the retransmission cache, which holds recent messages for members that missed them. 0
    disables it. Limits: 0 to 256MiB."""
    log_age: Duration = 600.0
    """How long messages stay in the retransmission cache. Each session's last one stays longer if it fits, so that
    returning members detect gaps."""
    max_payload: int = 1048576
    """The largest payload that this node publishes or fetches. Payloads too large for a gossip message are fetched
    from other members. 0 disables such payloads. Limits: 0 to 64MiB."""
    history: int = 0
    """How many messages from before its join a node receives, if other members still have them."""
    history_age: Duration = 0.0
    """A joining node also receives messages up to this age."""
    recent: Duration = 3.0
    """Without a history, a joining node still receives messages up to this age, marked as replayed. So programs that
    start together do not miss each other's first messages."""
    publish_only: bool = False
    """Whether this member is a leaf, such as a sensor or a short-lived job. Without a log or a history, a leaf gets
    no messages of others until it subscribes. A leaf confirms no messages, and is no keeper even if it has a log."""
    slow_members: SlowMembers = "wait"
    """What this node does when a neighbor is further behind than it can retain messages for: ``wait`` for it, or
    ``skip`` them, which the neighbor reports as missed."""
    batch_signatures: bool = True
    """Whether small messages that wait together share one signature, which makes bursts several times faster. No
    message waits for another one. Turn it off for members of 0.1.12 on weak links, to whom such a message is up
    to 161 bytes larger."""
    keepers: Sequence[str] = ()
    """The ids of up to 8 keepers on which the program depends. ``HistoryEnd``, ``sync`` and ``values`` then wait
    until one of these keepers has answered, and ``sync`` until one has stored this node's messages and values.
    Give such a keeper a lasting key."""
    confirm_on_close: bool = True
    """Whether closing a topic without a log waits until another member has acknowledged the newest message and
    write, and fails otherwise. Turn it off where a loss does not matter, as in a chat room with nobody in it.
    Since 0.2.0."""


@dataclass(frozen=True, kw_only=True)
class LogConfig(Options, prefix="log."):
    """The log, which stores a topic's messages on disk. Protocol version 1 has none."""

    path: str | PathLike[str] | None = None
    """The log's file, created if missing. Topics of one process can share a file. Without the secret, it reveals
    neither messages nor authors. A relative path lies in the node's ``dir``, if the node has one. By default, the
    topic has no log."""
    keep: Duration = 7776000.0
    """The retention time, counted from when a message was stored. Downtime counts once the node has reached another
    member. Limits: 1s to 36500d."""
    size: int = 268435456
    """The size limit of this topic's log, in bytes. Beyond it, the log deletes the messages that it has stored
    first, except those of authors with few messages. Unless this limit is given, the log also keeps its own
    node's unconfirmed messages. Limits: 1B to 4095MiB."""
    lock_wait: Duration = 0.0
    """How long a join waits for another process that has the log open, such as the worker that this one replaces. A
    node that starts waits as long for its ``dir``."""
    outbox: bool = False
    """Whether a leaf's log takes no messages of others until the program reads messages. A sensor then stores its
    own readings without downloading the topic's history. It needs ``delivery.publish_only``, and has no effect
    without a log."""
    reader: str | None = None
    """The name of a reader whose position the log saves: 1 to 64 ASCII letters, digits, ``-``, ``_`` and ``.``.
    Subscribers then read the log after the cursor of that reader's last ``commit``, including this node's own
    messages. It needs a log. By default, there is no reader, so the word ``default`` is no name. Limits: 1 to 64."""


@dataclass(frozen=True, kw_only=True)
class TimeoutConfig(Options, prefix="timeouts."):
    """Timeouts of a topic's calls."""

    join_peer_timeout: Duration = 5.0
    """The timeout of a call that adds peers. Limits: 1ms to 365d."""
    broadcast_timeout: Duration = 5.0
    """The timeout of a broadcast to all members. Limits: 1ms to 365d."""
    broadcast_neighbors_timeout: Duration = 5.0
    """The timeout of a broadcast to the neighbors. Limits: 1ms to 365d."""


@dataclass(frozen=True, kw_only=True)
class ValuesConfig(Options, prefix="values."):
    """Retained values. Protocol version 1 has none."""

    size: int = 16777216
    """The size limit of the topic's table of values, in bytes. Each key counts with its content and 256 bytes more,
    also after it was deleted. A call that would grow the table beyond the limit fails. Values of other members
    are accepted up to twice the limit. All members should use the same value. Limits: 1KiB to 1024MiB."""
    keys: Sequence[str] = ()
    """Up to 16 filters, such as ``settings/pump-7``. A leaf then gets only the values that match one, and the keys
    that it writes. A filter in this list has no comma, and no space at either end. It needs
    ``delivery.publish_only``."""


@dataclass(frozen=True, kw_only=True)
class MergeConfig(Options):
    """Both ways in which a split swarm finds itself again; None switches one off."""

    bubble_merge: BubbleMergeConfig | None = BubbleMergeConfig()
    """How a topic with few neighbors finds more, since a small group may be partitioned from the rest. None switches
    it off."""
    message_overlap_merge: MessageOverlapMergeConfig | None = MessageOverlapMergeConfig()
    """Partition detection: a DHT record that lists only unknown messages comes from another partition. None switches
    it off."""


@dataclass(frozen=True, kw_only=True)
class TopicConfig(TopicBase):
    """All options of a topic."""

    protocol: Protocol = "v2"
    """The version of the protocol. All members of a topic must use the same one."""
    unsigned_messages: bool = False
    """Whether to publish and accept unsigned messages. This is for high message rates among trusted members: any
    member can then impersonate any other. All members should use the same value. It has no effect in version 1,
    which has no signatures."""
    max_join_peer_count: int = 4
    """How many peers are dialed in sequence, ``bootstrap.per_peer_join_settle_time`` apart, before waiting for
    confirmation. Limits: 1 to 4294967295."""
    address_hints: AddressHints = "auto"
    """Which of its addresses a node advertises in its encrypted DHT records."""
    event_capacity: int = 1024
    """The capacity of each subscriber's event queue. An event may hold up to ``delivery.max_payload`` bytes. A full
    queue drops its oldest event, and reports how many were dropped. Limits: 1 to 4294967295."""
    dht: DhtConfig = DhtConfig()
    """The DHT client: bootstrap nodes, socket, timeouts and retries."""
    bootstrap: BootstrapConfig = BootstrapConfig()
    """How a joining node finds its first neighbor."""
    publisher: PublisherConfig | None = PublisherConfig()
    """How often a joined topic publishes its record. None switches it off."""
    delivery: DeliveryConfig = DeliveryConfig()
    """Message ordering, retransmission and history. Protocol version 1 has none of these."""
    log: LogConfig = LogConfig()
    """The log, which stores a topic's messages on disk. Protocol version 1 has none."""
    timeouts: TimeoutConfig = TimeoutConfig()
    """Timeouts of a topic's calls."""
    values: ValuesConfig = ValuesConfig()
    """Retained values. Protocol version 1 has none."""
    merge: MergeConfig = MergeConfig()
    """How a split swarm finds itself again."""


@dataclass(frozen=True, kw_only=True, repr=False)
class NodeConfig(NodeBase):
    """The options of a node."""

    secret_key: SecretKey | bytes | None = None
    """The node's secret key, which makes its id: a :class:`SecretKey` or its 32 bytes. None stands for the one in
    ``dir``, or else for a new one."""
    relays: Relays = "default"
    """Which relay servers the node uses where it finds no direct path: iroh's public ones (``default``), none
    (``disabled``), or a list of URLs."""
    bind_addresses: Sequence[str] = ()
    """The UDP addresses that the node binds, as ``0.0.0.0:4433`` or ``[::]:0``: at most one of IPv4 and one of IPv6.
    Port 0 takes a free port. By default it binds all interfaces."""
    state_dir: str | PathLike[str] | None = None
    """A directory in which the node caches DHT nodes and each topic's recent neighbors, to reconnect after a restart
    without a DHT lookup. The files reveal neither topics nor peers. Each node needs its own directory. By default
    it is ``state`` in ``dir``. Without either option, nothing is saved."""
    address_lookups: AddressLookups = "default"
    """Whether the node uses n0's address service to look up peers, and publishes its id and its relay there. By
    ``default``, it does unless ``relays`` is a list of URLs."""
    port_mapping: bool = True
    """Whether the node requests a port mapping by UPnP, PCP or NAT-PMP, if the library was built with that feature."""
    max_message_size: int = 4096
    """The maximum size of a gossip message in bytes, including framing. All members of a topic must use the same
    value. Limits: 512 to 1MiB."""
    close_timeout: Duration | None = None
    """The timeout for closing a node or a topic, during which peers are notified and fetch the last large payloads.
    Closing a log takes as long as the disk needs. If the program gives this option, it also replaces the 30 s for
    which a topic without a log waits for an acknowledgment."""
    lan: bool = False
    """Whether the node discovers members on the local network, and announces itself there (mDNS). Members recognize
    each other's topics. Anyone else on the network learns the node's id, addresses and number of topics, but not
    which topics."""
    ca_file: str | PathLike[str] | None = None
    """A PEM file of CA certificates that the node trusts for relays, in addition to Mozilla's. By default it is the
    file in ``SSL_CERT_FILE``, if that is set."""
    proxy: str | None = None
    """The HTTP proxy through which the node reaches relays, as ``http://proxy.example:3128``, or ``disabled``. By
    default ``HTTPS_PROXY``, ``HTTP_PROXY``, ``ALL_PROXY`` and ``NO_PROXY`` decide."""
    forwarded_port: int | None = None
    """The UDP port that the router forwards to this node, which needs a fixed port in ``bind_addresses``. The node
    announces it with the IPv4 address that DHT nodes see. By default there is none. Limits: 1 to 65535."""
    bbr: bool = False
    """Whether this node uses BBR congestion control instead of Cubic. It is several times faster under random packet
    loss, as on wireless links. The QUIC library marks it as experimental."""
    light: bool = False
    """Whether the node is a light member, for phones: it has at most 3 neighbors per topic instead of 5, and less
    idle traffic. All members of a swarm may be light, but messages then take more hops."""
    neighbors: int = 5
    """The most neighbors per topic. If every member of a group sets at least 6, and has room for all others, each
    message takes one hop. Each neighbor adds to the traffic of an idle member. A ``light`` member has 3
    neighbors. Limits: 3 to 32."""
    pin_paths: bool = True
    """Whether a settled direct connection stays on its path until either end gets a new address. Otherwise hole
    punching is repeated each minute, which multiplies the idle traffic with IPv6. Both ends need the option."""
    dir: str | PathLike[str] | None = None
    """The node's folder, created if missing. It has the node's key and its ``state_dir``, unless the program gives
    those, and a relative ``log.path`` lies in it. One node at a time runs on a folder. The option turns no log
    on. By default, the node has no folder."""
    topics: TopicConfig = field(default_factory=TopicConfig)
    """The options of topics that are joined without options of their own, the DHT's among them."""


class NodeOptions(TypedDict, total=False):
    """The fields of :class:`NodeConfig`, as keyword arguments."""

    secret_key: SecretKey | bytes | None
    relays: Relays
    bind_addresses: Sequence[str]
    state_dir: str | PathLike[str] | None
    address_lookups: AddressLookups
    port_mapping: bool
    max_message_size: int
    close_timeout: Duration | None
    lan: bool
    ca_file: str | PathLike[str] | None
    proxy: str | None
    forwarded_port: int | None
    bbr: bool
    light: bool
    neighbors: int
    pin_paths: bool
    dir: str | PathLike[str] | None
    topics: TopicConfig
