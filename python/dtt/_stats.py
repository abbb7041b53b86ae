"""What nodes and topics have done, in numbers: frozen snapshots. Times are in seconds. Made from the table of statistics by
`make options`: do not edit."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import astuple, dataclass
from typing import Any


@dataclass(frozen=True)
class _Refused:
    @property
    def total(self) -> int:
        """All of them."""
        return sum(astuple(self))


@dataclass(frozen=True)
class RefusedRecords(_Refused):
    """Rejected values from a topic's DHT slots, by reason."""

    malformed: int = 0
    """DHT values rejected for an invalid size or length field."""
    sealed: int = 0
    """DHT values that failed to decrypt: another secret or rotation, or garbage."""
    topic: int = 0
    """Records rejected because they are signed for another topic."""
    minute: int = 0
    """Records rejected because they are signed for another minute."""
    signature: int = 0
    """Records rejected for an invalid key or signature."""


@dataclass(frozen=True)
class RefusedMessages(_Refused):
    """Rejected messages of a version 2 topic, by reason. Only members can send them."""

    malformed: int = 0
    """Messages rejected for a malformed envelope or unknown flags."""
    unsigned: int = 0
    """Unsigned messages rejected because ``unsigned_messages`` is off."""
    signature: int = 0
    """Messages rejected for an invalid author or signature."""
    scope: int = 0
    """Messages rejected because their scope (neighbors or all members) does not match how they arrived."""
    repeated: int = 0
    """Messages rejected as duplicates, or as too old for duplicate detection."""


@dataclass(frozen=True)
class TopicStats:
    """A snapshot of what a topic has done since it was joined.

    If a topic finds no other node, the first of these conditions that holds tells why:

    - ``lookups_unanswered`` keeps up with ``lookups``: the DHT is unreachable. Check the network and the bootstrap
      nodes.
    - ``stores`` stays 0 while ``stores_failed`` grows: other nodes cannot find this one.
    - ``records_accepted`` is 0 and ``records_refused.sealed`` grows: the other members use another secret or rotation,
      or somebody writes garbage. In version 2 it is the rotation, since another secret means other DHT keys.
    - both are 0: there is no other member, the topic names differ, or the clocks are minutes apart. Waiting for a
      neighbor with a timeout checks for clock skew.
    - ``records_accepted`` and ``dials_bootstrap`` grow, and ``joined`` is 0: the nodes in the records are gone or
      unreachable.

    On a topic with neighbors: if ``alone`` grows, the topic keeps losing them. If ``dials_overlap`` grows, the swarm is
    being partitioned. If ``lagged`` grows, a subscriber reads too slowly; ``queue_depth`` shows the fullest queue.
    """

    lookups: int = 0
    """DHT lookups started."""
    lookups_unanswered: int = 0
    """DHT lookups that got no response."""
    records_accepted: int = 0
    """Records of other nodes that were decrypted and verified. Each distinct value counts once."""
    records_refused: RefusedRecords = RefusedRecords()
    """Invalid DHT values, by reason. Each distinct value counts once."""
    hints_malformed: int = 0
    """Malformed address extensions. Their records were still accepted."""
    stores: int = 0
    """Records stored in the DHT."""
    stores_failed: int = 0
    """Failed attempts to store a record in the DHT."""
    dials_bootstrap: int = 0
    """Peers dialed because the topic had no neighbor. They come from DHT records, including this node's earlier
    ones."""
    dials_bubble: int = 0
    """Peers dialed because the topic had few neighbors, or because a record's nodes had no known link to this swarm."""
    dials_overlap: int = 0
    """Peers dialed because message hashes suggested a partition."""
    joined: int = 0
    """How often the topic went from no neighbor to one."""
    alone: int = 0
    """How often the topic lost its last neighbor."""
    received: int = 0
    """Messages received."""
    messages_refused: RefusedMessages = RefusedMessages()
    """Rejected messages, by reason. Protocol version 2 only."""
    repaired: int = 0
    """Messages that gossip missed and that were recovered from other members."""
    replayed: int = 0
    """Messages replayed from before this node joined: see ``delivery.history`` and ``delivery.history_age``."""
    missed: int = 0
    """Messages that could not be recovered from any member. One that still comes no longer counts."""
    held_back: int = 0
    """Messages currently waiting for an earlier message, a payload or the history."""
    log_bytes: int = 0
    """Bytes in the retransmission cache: see ``delivery.log_size``."""
    payloads_fetched: int = 0
    """Payloads that did not fit into a gossip message and were fetched from other members."""
    payloads_served: int = 0
    """How often this node served a large payload, or part of one."""
    payload_bytes_come: int = 0
    """Bytes received so far of the payloads being fetched."""
    payload_bytes_expected: int = 0
    """Total bytes of the payloads being fetched."""
    sent: int = 0
    """Messages handed to the gossip layer."""
    neighbors: int = 0
    """Current neighbors."""
    subscribers: int = 0
    """Current event queues."""
    queue_depth: int = 0
    """Events in the fullest subscriber queue."""
    lagged: int = 0
    """Events dropped from the queues of slow subscribers. Events that the gossip layer lost are not included."""
    gossip_lagged: int = 0
    """How often the gossip layer lost an unknown number of events, for all subscribers."""
    first_store: float | None = None
    """Time from joining to the first record stored in the DHT."""
    first_record: float | None = None
    """Time from joining to the first record of another node."""
    first_dial: float | None = None
    """Time from joining to the first dial."""
    first_neighbor: float | None = None
    """Time from joining to the first neighbor."""
    contradictions: int = 0
    """Equivocations: messages rejected because their author signed another with the same sequence number. Members
    may have kept different ones."""
    stored_bytes: int = 0
    """Bytes in the log on disk, as the option ``log.size`` counts them."""
    stored_oldest: float | None = None
    """How long the oldest message has been in the log on disk."""
    stored_damaged: int = 0
    """Corrupt entries and lost side files found in the log on disk."""
    store_failing: int = 0
    """1 while the log on disk cannot be written, otherwise 0."""
    value_keys: int = 0
    """Keys in the table of retained values, including deleted ones."""
    value_bytes: int = 0
    """Bytes in the table of retained values, as the option ``values.size`` counts them."""
    values_declined: int = 0
    """Values of other members that were declined, since the table had reached twice ``values.size``."""
    unconfirmed_messages: int = 0
    """This node's messages that no keeper has confirmed. With a log, those that the log holds, of any run."""
    unconfirmed_bytes: int = 0
    """Bytes of the unconfirmed messages with their headers, estimated from each run's average message size."""


@dataclass(frozen=True)
class DhtHealth:
    """The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it."""

    routing_table: int = 0
    """Nodes in the DHT client's routing table."""
    lookups: int = 0
    """Lookups started, over all topics of the DHT client."""
    lookups_answered: int = 0
    """Lookups that at least one DHT node answered."""
    stores: int = 0
    """Stores attempted, over all topics of the DHT client."""
    stores_acknowledged: int = 0
    """Stores that at least one DHT node acknowledged."""
    last_success: float | None = None
    """Time since the last successful lookup or store; absent if there was none."""


@dataclass(frozen=True)
class FirstNeighbors:
    """How topics of a node found their first neighbor."""

    dht: int = 0
    """Topics that found their first neighbor by a record in the DHT."""
    remembered: int = 0
    """Topics whose first neighbor was a cached peer, from this run or an earlier one: see ``state_dir``."""
    given: int = 0
    """Topics whose first neighbor was named by the application or a ticket."""
    lan: int = 0
    """Topics that found their first neighbor on the local network: see ``lan``."""
    came: int = 0
    """Topics whose first neighbor initiated the join."""


@dataclass(frozen=True)
class NodeStats:
    """A snapshot of a node."""

    topics: int = 0
    """Topics currently joined."""
    first_neighbors: FirstNeighbors = FirstNeighbors()
    """How topics found their first neighbor, counted since the node started."""
    known_addresses: int = 0
    """Nodes in the address book."""
    dht: DhtHealth = DhtHealth()
    """The DHT client."""


def topic_stats(found: Mapping[str, Any]) -> TopicStats:
    return TopicStats(**_with(found, records_refused=RefusedRecords, messages_refused=RefusedMessages))


def node_stats(found: Mapping[str, Any]) -> NodeStats:
    return NodeStats(**_with(found, first_neighbors=FirstNeighbors, dht=DhtHealth))


def _with(found: Mapping[str, Any], **groups: Callable[..., object]) -> dict[str, Any]:
    """What the engine gave, with a class for each group in it."""
    return {**found, **{name: make(**found[name]) for name, make in groups.items()}}
