"""``dtt pub``."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import queue
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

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
    target.config = target.config.with_options("delivery.publish_only=true")
    if log := options.log or target.config.topics.log.path:
        # Only its author can wait for a message's confirmation, so all turns at a log have one key.
        key = target.config.secret_key or dtt.SecretKey.generate()
        target.config = dataclasses.replace(target.config, secret_key=key)
        with contextlib.closing(_outbox.Outbox(log, lambda: target.open(log=log), options.wait)) as outbox:
            _send_with_log(outbox, _batches(options, outbox.acquire().max_message_size), options.stores, options.wait)
    else:
        with target.open(log=options.log) as topic:
            for batch in _batches(options, topic.max_message_size):
                _session.wait_for_neighbor(topic, options.wait)
                _confirm(topic, [topic.broadcast(content) for content in batch], options.stores, options.wait)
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


def _send_with_log(outbox: _outbox.Outbox, batches: Iterator[list[bytes]], stores: int, wait: float) -> None:
    """The log has each message at once. The wait at the end gives the members a chance to fetch them."""
    last = None
    for batch in _polled(batches):
        for content in batch:
            last = outbox.acquire().broadcast(content)
        outbox.share(READING_TURN)
    if last is None or _confirm_in_turns(outbox, last, stores, wait):
        return
    if stores:
        raise _unconfirmed(stores, wait)
    _options.tell("no other member has confirmed it; it is in the log, and members get it when the log is in use again")


def _confirm_in_turns(outbox: _outbox.Outbox, message: dtt.MessageId, stores: int, wait: float) -> bool:
    """Waits for a neighbor, and then for the confirmation. Other processes get their turns at the log meanwhile."""

    def turns() -> Iterator[blocking.Topic | None]:
        return (outbox.share(WAITING_TURN) for _ in _session.attempts(wait, _outbox.POLL_INTERVAL))

    if not any(topic is not None and topic.is_joined for topic in turns()):
        return False
    current: blocking.Topic | None = None
    call: Future[None] | None = None
    # The end of a turn closes its topic, which ends the call.
    with ThreadPoolExecutor(1) as pool, contextlib.closing(outbox):
        for topic in turns():
            if call is not None and call.done():
                with contextlib.suppress(dtt.ClosedError, dtt.TimeoutError):
                    call.result()
                    return True
            if topic is not None and topic is not current:
                current, call = topic, pool.submit(topic.confirm, message, stores, wait)
    return False


def _confirm(topic: blocking.Topic, sent: list[dtt.MessageId | None], stores: int, wait: float) -> None:
    """Waits for the first and the last message. Members get those between them in order."""
    deadline = time.monotonic() + wait
    try:
        for message in {message for message in (sent[0], sent[-1]) if message is not None}:
            topic.confirm(message, stores, max(0, deadline - time.monotonic()))
    except dtt.TimeoutError:
        raise _unconfirmed(stores, wait) from None


def _unconfirmed(stores: int, wait: float) -> Failed:
    who = f"too few members with a log (--stores {stores}) have" if stores else "no member has"
    return Failed(NOBODY, f"sent, but {who} confirmed it within {wait:g} s (--wait)")
