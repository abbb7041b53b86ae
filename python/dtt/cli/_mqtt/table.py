"""The topic's retained messages, by their local names. Most are values, and the others are only in the log."""

from __future__ import annotations

import contextlib
import threading
import time
from dataclasses import dataclass

import dtt
from dtt import blocking
from dtt.cli._mqtt import names
from dtt.cli._mqtt.message import UNTRACKED, Message, decode
from dtt.cli._mqtt.prefix import Prefix
from dtt.cli._mqtt.state import State
from dtt.cli._mqtt.throttle import Warnings

MAX_KEY_BYTES = 255
MAX_VALUE_BYTES = 64 << 10

#: How long the bridge waits for the other members' values, in seconds.
FETCH_TIMEOUT = 20


@dataclass(frozen=True)
class Edit:
    """The latest retained message or deletion of a name."""

    message: Message
    author: dtt.NodeId
    sent_at: float


class Table:
    def __init__(self, topic: blocking.Topic, prefix: Prefix, state: State, warnings: Warnings) -> None:
        self._topic = topic
        self._prefix = prefix
        self._state = state
        self._warnings = warnings
        self._lock = threading.Lock()
        self._indexed: set[str] = set()
        #: The Unix time at which the last fetch ended.
        self.fetched_at = 0.0

    def fetch(self, timeout: float = FETCH_TIMEOUT) -> None:
        """Waits for the values of the reachable members, since messages can overtake values."""
        try:
            # The call fetches the whole table. Its filter only keeps the result small.
            self._topic.values(names.LINK, timeout=timeout)
        except (dtt.TimeoutError, dtt.RefusedError, dtt.UnsupportedError) as error:
            self._warnings.add("the other members' values have not come, so old messages may be replayed", str(error))
            # After a shortened wait, a caller with more time should still try.
            if timeout < FETCH_TIMEOUT:
                return
        self.fetched_at = time.time()

    def value(self, name: str) -> dtt.Value | None:
        return self._get(self._prefix.key(name))

    def latest(self, name: str) -> Edit | None:
        key = self._prefix.key(name)
        if not fits_key(key):
            return self._from_log(key)

        value = self._get(key)
        if value is None:
            return None
        if value.content:
            return self._edit(key, value.content, value.author, value.sent_at.timestamp())

        # An empty value stands for the message that its author sent next.
        edit = self._from_log(key)
        if edit is None or edit.author != value.author or edit.sent_at < value.sent_at.timestamp():
            return None
        return edit

    def index(self, event: dtt.Received, after: int) -> None:
        """Remembers that a message follows the cursor ``after`` in the log, if it is retained and no value has it."""
        content = event.content
        # This spares most messages the decoding.
        if b'"retain"' not in content or event.sent_at is None:
            return
        try:
            message = decode(content)
        except ValueError:
            return

        key = message.name
        if not message.retain or not self._is_beyond_table(key, content):
            return

        sent_at = event.sent_at.timestamp()
        known = self._state.logged.get(key)
        if known is None or known["author"] == str(event.author) or known["sent_at"] <= sent_at:
            self._state.logged.set(key, {"after": after, "author": str(event.author), "sent_at": sent_at})
            with self._lock:
                self._indexed.add(key)

    def take_indexed(self) -> set[str]:
        """The keys that :meth:`index` has remembered since the last call."""
        with self._lock:
            indexed = self._indexed
            self._indexed = set()
        return indexed

    def _is_beyond_table(self, key: str, content: bytes) -> bool:
        if len(content) > MAX_VALUE_BYTES or not fits_key(key):
            return True
        value = self._get(key)
        return value is not None and value.content == UNTRACKED

    def _get(self, key: str) -> dtt.Value | None:
        # Not every name is a valid key.
        with contextlib.suppress(dtt.InvalidArgumentError, dtt.TooLargeError):
            return self._topic.get(key)
        return None

    def _from_log(self, key: str) -> Edit | None:
        if (known := self._state.logged.get(key)) is None:
            return None

        with self._topic.stored_after(known["after"]) as entries:
            found = next((entry for entry in entries if isinstance(entry, dtt.Received)), None)
        if found is None or found.author is None or found.sent_at is None:
            return None

        # If the log has trimmed the message, another one comes first.
        if (str(found.author), found.sent_at.timestamp()) != (known["author"], known["sent_at"]):
            return None
        return self._edit(key, found.content, found.author, known["sent_at"])

    def _edit(self, key: str, content: bytes, author: dtt.NodeId, sent_at: float) -> Edit | None:
        try:
            message = decode(content)
            if message.name != key or not message.retain:
                raise ValueError("its topic is not its key, or retain is not true")
        except ValueError as error:
            self._warnings.add("a value is not a retained MQTT message", f"{names.shown(key)}: {error}")
            return None

        local = self._prefix.entering(message)
        return None if local is None else Edit(local, author, sent_at)


def fits_key(key: str) -> bool:
    return len(key.encode()) <= MAX_KEY_BYTES
