"""``dtt pub``."""

from __future__ import annotations

import argparse
import contextlib
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator

import dtt
from dtt._checks import seconds
from dtt.cli import NOBODY, Failed, _content, _options, _outbox, _session
from dtt.cli._receipts import Receipts
from dtt.cli._session import Topic

#: How many bytes of lines wait in memory while there is no neighbor. Older lines are sent anyway, so that the input goes on.
MAX_HELD = 8 << 20
#: What a line costs in memory beside its content, in bytes.
LINE_OVERHEAD = 64

#: How long a process keeps a log that another one waits for, in seconds: while its input is open, and afterward. Two
#: endless inputs alternate, so a turn has to be long enough to reach a member.
READING_TURN, WAITING_TURN = 5, 1


def run(options: argparse.Namespace) -> int:
    """Sends messages, and succeeds only if each of them outlives this process."""
    _content.check_input(options)
    _session.exit_on_signals()
    target = _session.Target(options)
    job = _Job(options, target.key if target.is_managed else None)
    log = options.log or target.config.topics.log.path
    if (shared := target.shared(log)) is not None:
        with _session.sharing(shared) as remote:
            if log:
                job.send_with_log(lambda: remote, lambda _: remote)
            else:
                job.send(remote)
    elif log:
        # Only its author can wait for a message's confirmation, so all turns at a log have one key.
        target.ensure_key()
        with contextlib.closing(_outbox.Outbox(log, lambda: target.open(log=log), options.wait)) as outbox:
            job.send_with_log(outbox.acquire, outbox.share)
    else:
        # A slow member causes backpressure, which may last as long as a confirmation.
        timeout = max(options.wait, seconds("timeout", target.config.topics.timeouts.broadcast_timeout))
        target.config = target.config.with_options(f"timeouts.broadcast_timeout={1000 * timeout:.0f}ms")
        if options.lines:
            # Its input may be endless, so other commands with this key have to go through it.
            with target.hold(log=options.log) as (topic, share):
                share(None)
                job.send(topic)
        else:
            with target.open(log=options.log) as topic:
                job.send(topic)
    return 0


class _Job:
    """One run of the command, from its input to its verdict."""

    def __init__(self, options: argparse.Namespace, listed_key: dtt.NodeId | None = None) -> None:
        """On a managed topic, ``listed_key`` is the key that has to be on the list."""
        self._options, self._listed_key = options, listed_key
        self._wait: float = options.wait
        self._stores: int = options.stores
        self._receipts = Receipts(options.stores)
        self._input_error: Exception | None = None
        self._warned_of = 0

    def send(self, topic: Topic) -> None:
        """Without a log, only a confirmation shows that a message is safe."""
        receipts, held, size = self._receipts, deque[bytes](), 0
        for batch in self._input(topic.max_message_size):
            if batch and not receipts.sent and not held:
                _session.wait_for_neighbor(topic, self._wait)
            held += batch
            size += sum(map(len, batch)) + LINE_OVERHEAD * len(batch)
            limit = 0 if held and topic.is_joined else MAX_HELD
            while size > limit:
                size -= len(held[0]) + LINE_OVERHEAD
                receipts.send(topic, held.popleft())
            receipts.use(topic)
            self._warn_of_stall()
        if held:
            with contextlib.suppress(dtt.TimeoutError):
                topic.joined(self._wait)
        for content in held:
            receipts.send(topic, content)
        self._end(None if self._are_confirmed(lambda: topic) else self._unconfirmed())

    def send_with_log(self, acquire: Callable[[], Topic], share: Callable[[float], Topic | None]) -> None:
        """The log has each message at once. The wait at the end gives the members a chance to fetch them."""
        receipts, topic = self._receipts, acquire()
        start = topic.cursor_before(0)
        if self._listed_key is not None:
            # A new member gets the list from the first member that it meets, and cannot publish before.
            any(self._listed_key in topic.access().members for _ in _session.attempts(self._wait))
        for batch in self._input(topic.max_message_size):
            for content in batch:
                receipts.send(acquire(), content)
            receipts.use(share(READING_TURN))
            if self._stores:
                self._warn_of_stall()

        def turn() -> Topic | None:
            return share(WAITING_TURN)

        if self._has_met(turn) and self._are_confirmed(turn):
            self._end(None)
        elif self._stores:
            self._end(self._unconfirmed())
        elif missing := receipts.missing_from_log(acquire(), start):
            self._end(f"{self._unconfirmed()}; the log has dropped {missing} unconfirmed (log.size, log.keep)")
        else:
            _options.tell(
                "no other member has confirmed it; it is in the log, and members get it when the log is in use again"
            )
            self._end(None)

    def _input(self, limit: int) -> Iterator[list[bytes]]:
        """The messages in batches, with empty batches between them while the input blocks."""
        results: queue.Queue[list[bytes] | None] = queue.Queue(1)

        def read() -> None:
            try:
                for batch in _content.lines(limit) if self._options.lines else [[_content.whole(self._options, limit)]]:
                    results.put(batch)
            except Exception as error:
                # The lines before it are still waited for.
                self._input_error = error
            results.put(None)

        threading.Thread(target=read, name="dtt-input", daemon=True).start()
        while True:
            try:
                batch = results.get(timeout=_outbox.POLL_INTERVAL)
            except queue.Empty:
                batch = []
            if batch is None:
                return
            yield batch

    def _has_met(self, turn: Callable[[], Topic | None]) -> bool:
        """Waits for a neighbor, unless all is confirmed. Other processes get their turns at the log meanwhile."""
        for _ in _session.attempts(self._wait, _outbox.POLL_INTERVAL):
            if self._receipts.wait(0):
                return True
            self._receipts.use(topic := turn())
            if topic is not None and topic.is_joined:
                return True
        return False

    def _are_confirmed(self, turn: Callable[[], Topic | None]) -> bool:
        """Waits for as long as each confirmation follows the one before within --wait."""
        begin = time.monotonic()
        while not self._receipts.wait(_outbox.POLL_INTERVAL):
            self._receipts.use(turn())
            if min(time.monotonic() - begin, self._receipts.stalled_for()) > self._wait:
                return False
        return True

    def _warn_of_stall(self) -> None:
        """An endless input has no exit code that would tell."""
        line = self._receipts.confirmed + 1
        if line > self._warned_of and self._receipts.stalled_for() > max(self._wait, 1):
            self._warned_of = line
            _options.tell(f"line {line} is not confirmed yet (--wait); the input goes on")

    def _unconfirmed(self) -> str:
        who = f"too few members with a log (--stores {self._stores}) have" if self._stores else "no member has"
        if not self._options.lines:
            return f"sent, but {who} confirmed it within {self._wait:g} s (--wait)"
        what = f"line {self._receipts.confirmed + 1} of {self._receipts.sent}"
        return f"sent, but {who} confirmed {what} within {self._wait:g} s (--wait); all lines before it are confirmed"

    def _end(self, problem: str | None) -> None:
        if self._input_error is not None:
            if problem is not None:
                _options.tell(problem)
            raise self._input_error
        if problem is not None:
            raise Failed(NOBODY, problem)
