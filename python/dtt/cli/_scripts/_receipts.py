"""Which messages of ``dtt pub`` other members have confirmed."""

from __future__ import annotations

import threading
import time
from collections import deque
from dataclasses import dataclass

import dtt
from dtt import _wait
from dtt.blocking import Topic

#: The time limit of one call of ``confirm``, in seconds. The call is repeated.
CALL_TIMEOUT = 3600

#: How many calls are open at once. The engine answers them in one pass, where a single call costs several thread switches.
PIPELINE = 64


@dataclass
class _Run:
    """Messages of one session with consecutive numbers."""

    first: dtt.MessageId
    count: int

    def contains(self, number: int) -> bool:
        return 0 <= number - self.first.number < self.count


class Receipts:
    """Waits for the confirmation of each message, in order, in a thread of its own.

    Unconfirmed messages are kept as ranges of numbers, so memory does not grow while nobody confirms.
    """

    def __init__(self, stores: int | None) -> None:
        """With ``stores`` of None, a message needs no confirmation."""
        self._stores = stores
        self._changed = threading.Condition()
        self._open: deque[_Run] = deque()
        self._topic: Topic | None = None
        self._error: Exception | None = None
        self._progressed_at = time.monotonic()
        self.sent = 0
        #: How many messages precede the first unconfirmed one.
        self.confirmed = 0

    def use(self, topic: Topic | None) -> None:
        """Names the topic that is open now. Raises the error that has ended the confirmations on it."""
        with self._changed:
            if topic is not self._topic:
                self._topic, self._error = topic, None
                self._changed.notify_all()
                if topic is not None:
                    threading.Thread(target=self._collect, args=(topic,), name="dtt-receipts", daemon=True).start()
            if self._error is not None:
                raise self._error

    def expect(self, message: dtt.MessageId) -> None:
        """Adds a message that was just published."""
        with self._changed:
            self.sent += 1
            if self._stores is None:
                self.confirmed += 1
                return

            last = self._open[-1] if self._open else None
            if last is None:
                self._progressed_at = time.monotonic()
                self._changed.notify_all()
            if last is not None and message == last.first._replace(number=last.first.number + last.count):
                last.count += 1
            else:
                self._open.append(_Run(message, 1))

    def wait(self, seconds: float) -> bool:
        """Waits until all messages are confirmed, and returns whether they are."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._open, seconds)

    def stalled_for(self) -> float:
        """How long the first unconfirmed message has been the first, in seconds."""
        with self._changed:
            return time.monotonic() - self._progressed_at if self._open else 0

    def declines(self) -> list[str]:
        """Which keepers have declined the first unconfirmed message, and why."""
        with self._changed:
            if not self._open or self._topic is None:
                return []
            topic, message = self._topic, self._open[0].first
        return topic._native.declines(*message)

    def missing_from_log(self, topic: Topic, start: int) -> int:
        """How many unconfirmed messages the log no longer has. All of them were written after the cursor ``start``."""
        with self._changed:
            runs = [_Run(run.first, run.count) for run in self._open]
        sessions: dict[tuple[dtt.NodeId | None, int | None], list[_Run]] = {}
        for run in runs:
            sessions.setdefault((run.first.author, run.first.session), []).append(run)
        missing = sum(run.count for run in runs)
        topic.flush()
        with topic.stored_after(start) as entries:
            for entry in entries:
                if isinstance(entry, dtt.Received) and (number := entry.number) is not None:
                    missing -= any(run.contains(number) for run in sessions.get((entry.author, entry.session), ()))
        return missing

    def _collect(self, topic: Topic) -> None:
        """Runs until another topic is in use."""
        while messages := self._next(topic):
            try:
                self._confirm(topic, messages)
            except dtt.TimeoutError:
                continue
            except dtt.InvalidArgumentError:
                # The log has forgotten the message's session, so the message stays unconfirmed.
                return
            except (dtt.DttError, OSError) as error:
                with self._changed:
                    if topic is self._topic:
                        self._error = error
                return

    def _confirm(self, topic: Topic, messages: list[dtt.MessageId]) -> None:
        assert self._stores is not None, "no message is open otherwise"
        # A call that is forgotten is canceled.
        calls = [topic._native.confirm(*message, self._stores, CALL_TIMEOUT) for message in messages]
        for message, call in zip(messages, calls, strict=True):
            _wait.block(call)
            self._advance(message)

    def _next(self, topic: Topic) -> list[dtt.MessageId]:
        with self._changed:
            self._changed.wait_for(lambda: self._open or topic is not self._topic)
            if topic is not self._topic:
                return []
            first, count = self._open[0].first, min(self._open[0].count, PIPELINE)
            return [first._replace(number=first.number + place) for place in range(count)]

    def _advance(self, message: dtt.MessageId) -> None:
        with self._changed:
            # The threads of two topics may overlap, and confirm the same message.
            if not self._open or (run := self._open[0]).first != message:
                return
            run.first = message._replace(number=message.number + 1)
            run.count -= 1
            self.confirmed += 1
            self._progressed_at = time.monotonic()
            if run.count == 0:
                self._open.popleft()
                self._changed.notify_all()
