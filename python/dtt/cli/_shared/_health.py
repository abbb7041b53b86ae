"""How the topics of a running command are."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass

import dtt
from dtt._node import BaseNode
from dtt._topic import BaseTopic

# A member tells a stranger nothing, so a key cannot know which of the two it is.
NOT_LISTED = "this key is not on the list, or has met no member yet"
REMOVED = "this key was removed from the topic"
LOG_FAILING = "the log cannot be written"
NO_LIST = "the log has messages but no access list"
DAMAGED = "a part of the log is damaged or lost"
VALUES_FULL = "the table of values is full (values.size)"
KEY_IN_USE = "another node uses this key"
UNSIGNED = "unsigned messages of members are refused (unsigned_messages)"
NO_ADDRESS = "this node has no address at which members can reach it"
STORES_NOTHING = "the option delivery.publish_only is set, so nothing is stored"

#: The most that one value counts toward ``values.size``: its content, its key, the rest of its record, and its index.
MAX_VALUE_BYTES = (64 << 10) + 255 + 114 + 256

#: How long a key may take to get the list before a command warns, in seconds.
LISTING_TIME = 5

#: Takes a message that a later command has sent through the running one.
Echo = Callable[[dtt.MessageId, bytes], None]


@dataclass(frozen=True)
class JoinFailure:
    topic: dtt.TopicId
    error: Exception


@dataclass(frozen=True)
class Served:
    """A topic of a running command."""

    name: str
    """For people: the name of a keeper's ticket file, or of the topic."""
    topic: BaseTopic | None
    """None if it could not be joined."""
    log: str | os.PathLike[str] | None = None
    problem: str | None = None
    """What is wrong with its ticket, or with the command's other files."""
    echo: Echo | None = None
    failure: JoinFailure | None = None
    is_kept: bool = False
    """Whether ``dtt keep`` or ``dtt mqtt`` stores the topic."""
    warnings: tuple[str, ...] = ()
    """What the operator should know about the command's files, although the topic works."""


@dataclass(frozen=True)
class Health:
    name: str
    role: str | None
    """None if the topic is not managed, or the key is not on its list."""
    neighbors: int
    stored_bytes: int
    stored_oldest: float | None
    """How long the oldest message has been in the log, in seconds."""
    missed: int
    """How many messages the node has given up since it started. After an outage, that is no trouble."""
    trouble: list[str]


def check(served: Served, node: BaseNode) -> Health:
    trouble = [] if served.problem is None else [served.problem]
    role, stats = None, dtt.TopicStats()
    if served.topic is not None:
        role, problem = standing(served.topic, node.id)
        stats = served.topic.stats()
        if problem is None and served.topic.closed:
            problem = "the topic is closed"
        trouble += [] if problem is None else [problem]
        trouble += [LOG_FAILING] if stats.store_failing else []
        trouble += [DAMAGED] if stats.stored_damaged else []
        trouble += [VALUES_FULL] if _declines_values(stats, node.config.topics.values.size) else []
        trouble += [UNSIGNED] if stats.messages_refused.unsigned else []
        trouble += [KEY_IN_USE] if _is_key_in_use(served.topic) else []
        trouble += [NO_ADDRESS] if _lacks_address(node) else []
    return Health(served.name, role, stats.neighbors, stats.stored_bytes, stats.stored_oldest, stats.missed, trouble)


def warnings(topics: Iterable[Served]) -> list[str]:
    """A warning that concerns several topics stands once."""
    return list(dict.fromkeys(warning for served in topics for warning in served.warnings))


def _lacks_address(node: BaseNode) -> bool:
    return node.address == dtt.NodeAddr(node.id)


def _declines_values(stats: dtt.TopicStats, size: int) -> bool:
    """A node takes the values of others up to twice its ``values.size``. The trouble ends when any value fits again."""
    return stats.values_declined > 0 and stats.value_bytes + MAX_VALUE_BYTES > 2 * size


def _is_key_in_use(topic: BaseTopic) -> bool:
    """A new subscriber begins with the topic's present state, which includes this event."""
    with contextlib.suppress(dtt.ClosedError), topic.events() as events:
        while (event := events.get_nowait()) is not None and not isinstance(event, dtt.Received):
            if isinstance(event, dtt.KeyInUse):
                return True
    return False


def standing(topic: BaseTopic, key: dtt.NodeId) -> tuple[str | None, str | None]:
    """A key's role in a topic, and its trouble with the list."""
    if topic._native.lacks_access_list():
        return None, NO_LIST
    try:
        access = topic.access()
    except dtt.InvalidArgumentError:
        return None, None
    except dtt.RefusedError:
        return None, REMOVED
    role = "owner" if key == access.owner else access.members.get(key)
    return role, NOT_LISTED if role is None else None
