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
    """All entries of the log. If a part cannot be read, it fails after the others."""
    is_whole = True
    with topic.stored_after() as entries:
        for entry in entries:
            if isinstance(entry, dtt.Received | dtt.Missed):
                yield entry
            else:
                is_whole = False
    if not is_whole:
        raise Failed(MISSING, "a part of the log cannot be read")
