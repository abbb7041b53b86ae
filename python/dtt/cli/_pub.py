"""``dtt pub``."""

from __future__ import annotations

import argparse
import contextlib
from collections.abc import Iterator

import dtt
from dtt import blocking
from dtt.cli import NOBODY, Failed, _content, _options, _session

#: The most messages that are unconfirmed. A member that has lost some can still fetch them from this node's memory.
WINDOW = 1024


def run(options: argparse.Namespace) -> int:
    """Sends messages, and succeeds only if they outlive this process."""
    _content.check_input(options)
    _session.exit_on_signals()
    with _session.topic(options, log=options.log) as topic:
        if _session.has_log(topic):
            _send_with_log(topic, _batches(options, topic.max_message_size), options.wait)
        else:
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


def _send_with_log(topic: blocking.Topic, batches: Iterator[list[bytes]], wait: float) -> None:
    """The log has each message at once. The wait at the end gives the members a chance to fetch them."""
    last = None
    for batch in batches:
        for content in batch:
            last = topic.broadcast(content)
    with contextlib.suppress(Failed):
        if last is not None:
            _session.wait_for_neighbor(topic, wait)
            _confirm(topic, [last], wait)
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
