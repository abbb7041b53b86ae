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
    """Values found in a topic's slots that were refused, by reason."""

    malformed: int = 0
    """Values refused that are too short or too long, or whose lengths do not match."""
    sealed: int = 0
    """Values refused that do not open: they are sealed with another secret or rotation, or they are noise."""
    topic: int = 0
    """Records refused that are signed for another topic."""
    minute: int = 0
    """Records refused that are signed for another minute."""
    signature: int = 0
    """Records refused with a bad key or signature."""


@dataclass(frozen=True)
class RefusedMessages(_Refused):
    """Messages of a private topic that were dropped, by reason. Members alone can send them."""

    malformed: int = 0
    """Messages refused that are no envelope of protocol version 2, or have unknown flags."""
    unsigned: int = 0
    """Messages refused without a signature, where the option ``unsigned_messages`` is off."""
    signature: int = 0
    """Messages refused with a bad author or signature."""
    scope: int = 0
    """Messages refused that are for their author's neighbors only and came another way, or the other way round."""
    repeated: int = 0
    """Messages refused that were received before, or are so old that nobody remembers whether they were."""


@dataclass(frozen=True)
class TopicStats:
    """A snapshot of what a topic has done since it was joined.

    If a topic finds no other node, the first of these conditions that holds tells why:

    - ``lookups_unanswered`` keeps up with ``lookups``: this node reaches no DHT node. Check the network and the bootstrap
      nodes.
    - ``stores`` stays 0 while ``stores_failed`` grows: other nodes cannot find this one.
    - ``records_accepted`` is 0 and ``records_refused.sealed`` grows: the other members use another secret or rotation, or
      somebody writes noise. On a private topic, members with another secret are elsewhere, and this is a rotation.
    - both are 0: there is no other member, or the others use another topic name, or the clocks are minutes apart.
      Waiting for a neighbor with a time-out looks for signs of that.
    - ``records_accepted`` and ``dials_bootstrap`` grow, and ``joined`` is 0: the nodes that the records name are gone, or
      this node cannot reach them.

    On a topic that has neighbors, other counters are worth a look. If ``alone`` grows, the topic loses its neighbors
    again and again. If ``dials_overlap`` grows, the swarm splits. If ``lagged`` grows, a subscriber reads too slowly;
    ``queue_depth`` tells how far the slowest one is behind.
    """

    lookups: int = 0
    """Slot lookups begun."""
    lookups_unanswered: int = 0
    """Slot lookups that no DHT node answered."""
    records_accepted: int = 0
    """Records of other nodes that were opened and verified. Each distinct value counts once."""
    records_refused: RefusedRecords = RefusedRecords()
    """Values that were no valid record, by reason. Each distinct value counts once."""
    hints_malformed: int = 0
    """Malformed address extensions. Their records were accepted all the same."""
    stores: int = 0
    """Records that DHT nodes stored."""
    stores_failed: int = 0
    """Attempts to store that failed."""
    dials_bootstrap: int = 0
    """Peers dialed because the topic had no neighbor. Records named these peers, earlier records of this node
    included."""
    dials_bubble: int = 0
    """Peers dialed because there were few neighbors, or because nothing showed that the nodes in a record were in
    the same swarm."""
    dials_overlap: int = 0
    """Peers dialed because the swarm looked split."""
    joined: int = 0
    """How often the topic went from no neighbor to one."""
    alone: int = 0
    """How often the last neighbor went."""
    received: int = 0
    """Messages received."""
    messages_refused: RefusedMessages = RefusedMessages()
    """Messages that were dropped, by reason. Only topics of protocol version 2 tell them from others."""
    repaired: int = 0
    """Messages that gossip did not bring, and other members had."""
    replayed: int = 0
    """Messages that were sent before this node joined: the options ``delivery.history`` and
    ``delivery.history_age``."""
    missed: int = 0
    """Messages that no member had anymore."""
    held_back: int = 0
    """Messages that wait now: for one that is missing before them, for a payload, or for the history."""
    log_bytes: int = 0
    """Bytes of the last messages that are kept for others: the option ``delivery.log_size``."""
    payloads_fetched: int = 0
    """Payloads that did not fit into a gossip message and were fetched from other members."""
    payloads_served: int = 0
    """How often a member got such a payload, or pieces of it, from this node."""
    payload_bytes_come: int = 0
    """Bytes that have come of the payloads that are being fetched now."""
    payload_bytes_expected: int = 0
    """Bytes of all payloads that are being fetched now."""
    sent: int = 0
    """Messages handed to the gossip layer."""
    neighbors: int = 0
    """Current neighbors."""
    subscribers: int = 0
    """Current event queues."""
    queue_depth: int = 0
    """Events that wait in the fullest queue."""
    lagged: int = 0
    """Events that slow subscribers have missed, over all queues. Events that the gossip layer lost are not included."""
    gossip_lagged: int = 0
    """How often the gossip layer lost events, for every subscriber. It does not say how many events each time."""
    first_store: float | None = None
    """From joining to the first record that the DHT stored."""
    first_record: float | None = None
    """From joining to the first record of another node."""
    first_dial: float | None = None
    """From joining to the first dial."""
    first_neighbor: float | None = None
    """From joining to the first neighbor."""
    contradictions: int = 0
    """Messages that were refused since their author had signed another one with the same number. Members may have
    kept different ones."""
    stored_bytes: int = 0
    """Bytes in the log on disk, as the option ``log.size`` counts them."""
    stored_oldest: float | None = None
    """How long the oldest message has been in the log on disk."""
    stored_damaged: int = 0
    """Entries of the log on disk that were found damaged. They are fetched again."""
    store_failing: int = 0
    """1 while the log on disk cannot be written, otherwise 0."""


@dataclass(frozen=True)
class DhtHealth:
    """The state of the DHT client that a node or topic uses. Topics of equal DHT configuration share it."""

    routing_table: int = 0
    """Nodes in the DHT client's routing table."""
    lookups: int = 0
    """Lookups begun, of all topics of the DHT client."""
    lookups_answered: int = 0
    """Lookups that at least one DHT node answered."""
    stores: int = 0
    """Stores tried, of all topics of the DHT client."""
    stores_acknowledged: int = 0
    """Stores that at least one DHT node acknowledged."""
    last_success: float | None = None
    """How long ago the last lookup was answered or the last store acknowledged; nothing if neither has happened."""


@dataclass(frozen=True)
class FirstNeighbors:
    """How topics of a node found their first neighbor."""

    dht: int = 0
    """Topics that found their first neighbor by a record in the DHT."""
    remembered: int = 0
    """Topics whose first neighbor the node had met before, in this run or an earlier one: the option ``state_dir``."""
    given: int = 0
    """Topics whose first neighbor had its address from the program, or from a ticket."""
    lan: int = 0
    """Topics that found their first neighbor on the local network: the option ``lan``."""
    came: int = 0
    """Topics whose first neighbor came by itself."""


@dataclass(frozen=True)
class NodeStats:
    """A snapshot of a node."""

    topics: int = 0
    """Topics that are joined now."""
    first_neighbors: FirstNeighbors = FirstNeighbors()
    """How topics found their first neighbor, counted since the node started."""
    known_addresses: int = 0
    """Nodes whose addresses are remembered from records."""
    dht: DhtHealth = DhtHealth()
    """The DHT client."""


def topic_stats(found: Mapping[str, Any]) -> TopicStats:
    return TopicStats(**_with(found, records_refused=RefusedRecords, messages_refused=RefusedMessages))


def node_stats(found: Mapping[str, Any]) -> NodeStats:
    return NodeStats(**_with(found, first_neighbors=FirstNeighbors, dht=DhtHealth))


def _with(found: Mapping[str, Any], **groups: Callable[..., object]) -> dict[str, Any]:
    """What the engine gave, with a class for each group in it."""
    return {**found, **{name: make(**found[name]) for name, make in groups.items()}}
