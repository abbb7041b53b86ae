"""``dtt log export`` and ``dtt log check``."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import tempfile
from collections.abc import Generator, Iterator
from pathlib import Path

import dtt
from dtt import blocking
from dtt.cli import MISSING, Failed, _chat_log, _content, _files, _offline, _options, _session, _snapshot
from dtt.cli._control import client, record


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
def _opened(options: argparse.Namespace) -> Generator[_session.Topic, None, None]:
    ticket, topic = _offline.identify(*_options.topic(options))
    path = Path(options.log) if options.log else _chat_log.of_topic(topic)
    if (connection := client.connect(record.Subject.of_log(path))) is not None:
        with contextlib.closing(client.RemoteTopic(connection, topic, path)) as shared:
            # Only what is committed can be read. On a full disk, that much is still worth reading.
            with contextlib.suppress(dtt.StorageError):
                shared.flush()
            yield shared
        return
    earlier = [] if options.log else list(_chat_log.unmigrated(path.parent))
    if not path.is_file() and not earlier:
        raise OSError(
            f"--log {_files.shown(path)}: there is no such log" if options.log else "no chat has kept this topic"
        )
    with tempfile.TemporaryDirectory(prefix="dtt-log-") as folder, blocking.Node(_offline.isolated()) as node:
        copy = Path(folder, "log")
        if path.is_file():
            _snapshot.copy(path, copy)
        for old in earlier:
            try:
                _snapshot.copy(old, Path(folder, old.parent.name))
                asyncio.run(_chat_log.merge(Path(folder, old.parent.name), copy, ticket))
            except (dtt.DttError, OSError) as error:
                _options.tell(f"earlier messages in {_files.shown(old)} are not read: {error}")
        try:
            opened = _session.join(node, ticket, None, log=copy)
        except OSError as error:
            raise OSError(str(error).replace(str(copy), _files.shown(path))) from None
        yield opened


def _entries(topic: _session.Topic) -> Iterator[dtt.Received | dtt.Missed]:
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
