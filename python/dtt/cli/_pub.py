"""``dtt pub``."""

from __future__ import annotations

import argparse
import contextlib
import queue
import threading
from collections.abc import Callable, Iterator

import dtt
from dtt import blocking
from dtt.cli import NOBODY, Failed, _content, _options, _outbox, _session

#: The most messages that are unconfirmed. A member that has lost some can still fetch them from this node's memory.
WINDOW = 1024

#: How long a process keeps a log that another one waits for, in seconds: while its input is open, and afterward. Two
#: endless inputs alternate, so a turn has to be long enough to reach a member.
READING_TURN, WAITING_TURN = 5, 1


def run(options: argparse.Namespace) -> int:
    """Sends messages, and succeeds only if they outlive this process."""
    _content.check_input(options)
    _session.exit_on_signals()
    target = _session.Target(options)
    if log := options.log or target.config.topics.log.path:
        with contextlib.closing(_outbox.Outbox(log, lambda: target.open(log=log), options.wait)) as outbox:
            _send_with_log(outbox, _batches(options, outbox.acquire().max_message_size), options.wait)
    else:
        with target.open(log=options.log) as topic:
            for batch in _batches(options, topic.max_message_size):
                _session.wait_for_neighbor(topic, options.wait)
                _confirm(topic, [topic.broadcast(content) for content in batch], options.wait)
    return 0


def _batches(options: argparse.Namespace, limit: int) -> Iterator[list[bytes]]:
    if not options.lines:
        yield [_content.whole(options, limit)]
        return
    for lines in _content.lines(limit):
        for start in range(0, len(lines), WINDOW):
            yield lines[start : start + WINDOW]


def _polled(batches: Iterator[list[bytes]]) -> Iterator[list[bytes]]:
    """The same batches, with empty ones between them while the input blocks."""
    results: queue.Queue[list[bytes] | Exception | None] = queue.Queue(1)

    def read() -> None:
        try:
            for batch in batches:
                results.put(batch)
            results.put(None)
        except Exception as error:
            results.put(error)

    threading.Thread(target=read, name="dtt-input", daemon=True).start()
    while True:
        try:
            result = results.get(timeout=_outbox.POLL_INTERVAL)
        except queue.Empty:
            result = []
        if result is None:
            return
        if isinstance(result, Exception):
            raise result
        yield result


def _send_with_log(outbox: _outbox.Outbox, batches: Iterator[list[bytes]], wait: float) -> None:
    """The log has each message at once. The wait at the end gives the members a chance to fetch them."""
    last = None
    for batch in _polled(batches):
        for content in batch:
            last = outbox.acquire().broadcast(content)
        outbox.share(READING_TURN)
    if last is None:
        return

    def wait_until(holds: Callable[[blocking.Topic], object], max_pause: float) -> bool:
        topics = (outbox.share(WAITING_TURN) for _ in _session.attempts(wait, max_pause))
        return any(topic is not None and holds(topic) for topic in topics)

    has_neighbor = wait_until(lambda topic: topic.is_joined, _outbox.POLL_INTERVAL)
    if has_neighbor and wait_until(lambda topic: topic.holders(last), WAITING_TURN):
        return
    _options.tell("no other member has confirmed it; it is in the log, and members get it when the log is in use again")


def _confirm(topic: blocking.Topic, sent: list[dtt.MessageId | None], wait: float) -> None:
    """Waits until one member has the first and the last message. It gets those between them in order."""
    ends = {message for message in (sent[0], sent[-1]) if message is not None}
    for _ in _session.attempts(wait):
        first, *others = ({member.id for member in topic.holders(message)} for message in ends)
        if first.intersection(*others):
            return
    raise Failed(NOBODY, f"sent, but no member has confirmed it within {wait:g} s (--wait)")
