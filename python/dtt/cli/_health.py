"""How the topics of a running command are."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass

import dtt
from dtt._topic import BaseTopic

# A member tells a stranger nothing, so a key cannot know which of the two it is.
NOT_LISTED = "this key is not on the list, or has met no member yet"
REMOVED = "this key was removed from the topic"
LOG_FAILING = "the log cannot be written"
NO_LIST = "the log has messages but no access list"

#: How long a key may take to get the list before a command warns, in seconds.
LISTING_TIME = 5

#: Takes a message that a later command has sent through the running one. Returns False if it has no room now.
Echo = Callable[[dtt.MessageId, bytes], bool]


@dataclass(frozen=True)
class Served:
    """A topic of a running command."""

    name: str
    """For people: the name of a keeper's ticket file, or of the topic."""
    topic: BaseTopic | None
    """None if it could not be joined."""
    log: str | os.PathLike[str] | None = None
    problem: str | None = None
    """What is wrong with its ticket."""
    echo: Echo | None = None


@dataclass(frozen=True)
class Health:
    name: str
    role: str | None
    """None if the topic is not managed, or the key is not on its list."""
    neighbors: int
    stored_bytes: int
    stored_oldest: float | None
    """How long the oldest message has been in the log, in seconds."""
    trouble: list[str]


def check(served: Served, key: dtt.NodeId) -> Health:
    trouble = [] if served.problem is None else [served.problem]
    role, stats = None, dtt.TopicStats()
    if served.topic is not None:
        role, problem = standing(served.topic, key)
        stats = served.topic.stats()
        if problem is None and served.topic.closed:
            problem = "the topic is closed"
        trouble += [] if problem is None else [problem]
        trouble += [LOG_FAILING] if stats.store_failing else []
    return Health(served.name, role, stats.neighbors, stats.stored_bytes, stats.stored_oldest, trouble)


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
