"""``dtt log export`` and ``dtt log check``."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import os
from collections.abc import Generator, Iterator

import dtt
from dtt import blocking
from dtt.cli import MISSING, Failed, _chat_log, _content, _files, _offline, _options, _session

#: After so many seconds without an event, a log has no more entries to give.
QUIET = 3


def run(options: argparse.Namespace) -> int:
    """Reads a topic's log from its beginning to its end."""
    _session.exit_on_signals()
    messages = size = missing = 0
    with _opened(options) as topic:
        for entry in _entries(topic):
            if isinstance(entry, dtt.Received):
                messages, size = messages + 1, size + len(entry.content)
            else:
                missing += entry.count
            if options.action == "export":
                _content.write_json(_content.event_as_json(entry))
    if options.action == "check" and options.json:
        _content.write_json({"messages": messages, "bytes": size, "missing": missing})
    elif options.action == "check":
        print(f"messages: {messages}, bytes: {size}, missing: {missing}", flush=True)
    if missing:
        raise Failed(MISSING, f"messages are missing from the log: {missing}")
    if not messages:
        # A wrong ticket must not pass for a good backup.
        raise Failed(1, "the log has no message of this topic")
    return 0


@contextlib.contextmanager
def _opened(options: argparse.Namespace) -> Generator[blocking.Topic, None, None]:
    ticket, topic = _offline.identify(*_options.topic(options))
    path = options.log or asyncio.run(_chat_log.of_topic(ticket, topic, is_first=True))
    # Joining would make the log.
    if not os.path.exists(path):
        raise OSError(
            f"--log {_files.shown(path)}: there is no such log" if options.log else "no chat has kept this topic"
        )
    with blocking.Node(_offline.isolated()) as node:
        yield _session.join(node, ticket, None, log=path)


def _entries(topic: blocking.Topic) -> Iterator[dtt.Received | dtt.Missed]:
    """All entries of the log. HistoryEnd does not come while a node is alone, so the last cursor marks the end. An
    empty log and a Missed at the end have no cursor, and only silence tells of them."""
    last, entry = topic.cursor_before(0), None
    with contextlib.suppress(dtt.TimeoutError):
        for event in topic.events(QUIET, after=None):
            if isinstance(event, dtt.Received | dtt.Missed):
                yield (entry := event)
            if isinstance(event, dtt.Received) and (event.cursor or 0) >= last:
                return
    if isinstance(entry, dtt.Received):
        raise Failed(MISSING, f"the log cannot be read after the cursor {entry.cursor}")
