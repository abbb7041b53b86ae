"""Counts the ``with`` blocks of a node's topics, so that only the last block of a topic closes that topic.

The engine does not know of blocks. It may hand out a topic whose last block ends before the next block begins, as when
a browser reloads a page. Such a join is repeated, and then opens the topic anew.
"""

from __future__ import annotations

import contextlib
import threading
import weakref
from collections.abc import Generator, Hashable
from typing import Protocol

from dtt import _clock, _dtt
from dtt._errors import ClosedError


class SharedTopic:
    """What the handles of one topic share, until its last block ends."""

    def __init__(self, key: Hashable) -> None:
        self.key = key
        #: The number of open blocks of each handle that has any.
        self.blocks: dict[_dtt.Topic, int] = {}
        self.has_ended = False


class Blocks:
    """The open blocks of one node."""

    def __init__(self) -> None:
        # Reentrant, for signal handlers and finalizers.
        self.lock = threading.RLock()
        self._topics: weakref.WeakValueDictionary[Hashable, SharedTopic] = weakref.WeakValueDictionary()
        #: For each join that is under way, the keys of the topics that blocks have closed meanwhile.
        self._observers: dict[object, set[Hashable]] = {}

    def topic(self, key: Hashable) -> SharedTopic:
        with self.lock:
            return self._topics.setdefault(key, SharedTopic(key))

    @contextlib.contextmanager
    def closed_meanwhile(self) -> Generator[set[Hashable]]:
        """Collects the keys of the topics that blocks close."""
        observer = object()
        with self.lock:
            self._observers[observer] = set()
        try:
            yield self._observers[observer]
        finally:
            del self._observers[observer]

    def enter(self, topic: SharedTopic, handle: _dtt.Topic) -> None:
        with self.lock:
            topic.blocks[handle] = topic.blocks.get(handle, 0) + 1

    def leave(self, topic: SharedTopic, handle: _dtt.Topic) -> _dtt.Call[None] | None:
        """Ends a block. Returns the call that closes the topic, or None if another block keeps the topic open."""
        with self.lock:
            remaining = topic.blocks.pop(handle, 1) - 1
            if remaining > 0:
                topic.blocks[handle] = remaining

            # After an explicit close, a join opens a new topic with the same key. The blocks of the closed topic neither
            # close the new topic nor keep it open.
            if topic.has_ended or _is_closed(handle):
                return handle.close()
            if not all(_is_closed(other) for other in list(topic.blocks)):
                return None

            topic.has_ended = True
            self._topics.pop(topic.key, None)
            for closed in list(self._observers.values()):
                closed.add(topic.key)
            return handle.close()


def _is_closed(handle: _dtt.Topic) -> bool:
    return handle.state() is None


class JoinArguments(Protocol):
    """What :class:`Join` needs of the program's arguments."""

    def begin(self, node: _dtt.Node, elapsed: float = 0.0) -> _dtt.Call[_dtt.Topic]: ...
    def key(self, topic: _dtt.Topic) -> Hashable: ...
    def expected_key(self) -> Hashable: ...


class Join:
    """One call of ``join``. Its caller makes attempts until there is a :attr:`result`."""

    def __init__(self, blocks: Blocks, arguments: JoinArguments) -> None:
        self.result: tuple[_dtt.Topic, SharedTopic] | None = None
        self._blocks = blocks
        self._arguments = arguments
        self._began = _clock.now()
        self._elapsed = 0.0
        self._handle: _dtt.Topic | None = None
        self._closed_keys: set[Hashable] = set()

    @contextlib.contextmanager
    def attempt(self, node: _dtt.Node) -> Generator[_dtt.Call[_dtt.Topic]]:
        """Gives a call of the engine. Pass its result to :meth:`accept` inside the ``with`` block."""
        _dtt.check_fork()
        with self._blocks.closed_meanwhile() as self._closed_keys:
            try:
                yield self._arguments.begin(node, self._elapsed)
            except ClosedError:
                if not self._was_closed_by_block():
                    raise
        self._elapsed = _clock.now() - self._began

    def _was_closed_by_block(self) -> bool:
        """An explicit close ends a waiting join, even if blocks have closed other topics meanwhile."""
        if not self._closed_keys:
            return False
        return self._arguments.expected_key() in self._closed_keys

    def accept(self, handle: _dtt.Topic) -> None:
        # The engine's join has waited for a closing topic. So if an earlier attempt's handle is still open, that handle
        # belongs to the new topic, and has its first events.
        if self._handle is None or _is_closed(self._handle):
            self._handle = handle

        key = self._arguments.key(handle)
        with self._blocks.lock:
            if key not in self._closed_keys:
                self.result = (self._handle, self._blocks.topic(key))


class EndedHandle:
    """Replaces the engine's handle after its last block, while other blocks keep the topic open. The handle then behaves
    as if its block had closed the topic, so a program does not depend on which block ends last."""

    #: The calls that also work on a closed topic.
    _STILL_WORKING = frozenset(
        """access close cursor_before dht_health end_close_wait flush last_commit protocol stats subscribe subscribe_after
        ticket""".split()
    )

    def __init__(self, handle: _dtt.Topic) -> None:
        self.handle = handle

    def state(self) -> None:
        return None

    def neighbors(self) -> set[_dtt.NodeId]:
        return set()

    def __getattr__(self, name: str) -> object:
        if name in self._STILL_WORKING:
            return getattr(self.handle, name)
        if name.startswith("_"):
            raise AttributeError(name)
        raise ClosedError("the topic is closed for this handle, whose `with` block has ended")
