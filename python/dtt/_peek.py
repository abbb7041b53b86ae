"""The slots of a topic."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from dtt import _dtt, _wait
from dtt._checks import Bytes, count, repr_without_tokens
from dtt._dtt import NodeId, Ticket, TopicId
from dtt._options import DhtConfig, Protocol
from dtt._rotation import SecretRotation, handle


@dataclass(frozen=True)
class SlotRecord:
    """A record in a slot, opened with the topic's secret."""

    publisher: NodeId
    """Who published it."""
    minute: int
    """When it was signed: Unix time in minutes."""
    neighbors: tuple[NodeId, ...]
    """Up to five of its publisher's neighbors."""
    message_hashes: tuple[bytes, ...]
    """The 32-byte hashes of the last five messages that its publisher received."""
    addresses: tuple[str, ...]
    """Where its publisher can be reached: relay URLs and socket addresses."""

    def __repr__(self) -> str:
        return repr_without_tokens(self)


@dataclass(frozen=True)
class SlotValue:
    """A value in a slot."""

    size: int
    """Its bytes."""
    record: SlotRecord | None
    """The record, if it opened."""
    problem: str | None
    """Why it did not open."""


@dataclass(frozen=True)
class Slot:
    """A slot: a place in the DHT that has the records of a topic for some time."""

    minute: int
    """When it begins: Unix time in minutes. It lasts 30 minutes, and one minute on a topic of protocol version 1."""
    values: tuple[SlotValue, ...]
    """The distinct values that DHT nodes have there."""


async def peek(
    name: str | Bytes | TopicId | Ticket,
    *,
    secret: str | Bytes | None = None,
    protocol: Protocol | None = None,
    rotation: SecretRotation | None = None,
    dht: DhtConfig | None = None,
    minutes: Sequence[int] | None = None,
) -> list[Slot]:
    """Reads the slots of a topic without joining it, newest first.

    The topic is given as for :meth:`Node.join`. ``protocol`` is the version of a topic that is given by its name.
    Nobody can find a version 2 topic without its ``secret``. So a name alone means a topic of protocol version 1,
    whose values are only counted. ``minutes`` selects the slots of these Unix minutes, and None those in which
    members look now. Raises DhtError if no DHT node answers.
    """
    if dht is not None and not isinstance(dht, DhtConfig):
        raise TypeError(f"dht: a DhtConfig is needed, not {type(dht).__name__}")
    if protocol is None:
        protocol = "v1" if secret is None else "v2"
    _dtt.check_option("protocol", protocol)
    slots = None if minutes is None else [count("minutes", minute) for minute in minutes]
    rotated = None if rotation is None else handle(rotation)
    call = _dtt.peek(name, secret, protocol, rotated, dht or DhtConfig(), slots)
    return [Slot(slot["minute"], tuple(map(_value, slot["values"]))) for slot in await _wait.result(call)]


def _value(found: Mapping[str, Any]) -> SlotValue:
    if "problem" in found:
        return SlotValue(found["size"], None, found["problem"])
    parts = (tuple(found[part]) for part in ("neighbors", "message_hashes", "addresses"))
    return SlotValue(found["size"], SlotRecord(found["publisher"], found["minute"], *parts), None)
