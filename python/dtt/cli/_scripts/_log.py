"""``dtt log export``, ``dtt log check`` and ``dtt log backup``."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import logging
import os
import tempfile
from collections.abc import Callable, Generator
from pathlib import Path
from typing import NamedTuple

import dtt
from dtt import _wait, blocking
from dtt.cli._chat import _chat_log
from dtt.cli._scripts import _cursor, _snapshot
from dtt.cli._shared import _amounts, _content, _files, _limits, _notices, _offline, _options, _session, _system
from dtt.cli._shared._exit import MISSING, Failed


class LogCheck(NamedTuple):
    messages: int
    bytes: int
    missing: int
    trimmed: int
    values: int
    problems: list[str]
    damaged: int
    """Those of the missing messages that the log once had."""


def run(options: argparse.Namespace) -> int:
    """Reads a topic's log from its beginning to its end."""
    _session.exit_on_signals()
    name, secret = _options.topic(options)
    ticket, topic_id = _offline.identify(*_options.in_version_2(options, name, secret))
    path = Path(options.log) if options.log else _chat_log.of_topic(topic_id)
    cursor = None
    if options.action == "backup":
        _check_target(Path(options.to), path)
        cursor = _cursor.read_file(path, topic_id)
    with _opened(ticket, path, is_named=bool(options.log)) as (topic, check, unreadable_pages):
        if options.action == "backup":
            if unreadable_pages:
                _report_unreadable(Path(options.to), path, unreadable_pages)
            _cursor.store_in_copy(path, topic, cursor)
            _limits.store_in_copy(path, topic)
            # A link stays, also if its file does not exist yet.
            topic.backup(os.path.realpath(options.to))
        elif options.action == "export":
            _export(topic, check)
        else:
            _print(found := check(), topic.stats(), options.json, _may_wait_for_keeper(path))
            judged = found._replace(missing=found.damaged) if options.damage_only else found
            _judge(judged, may_be_empty=options.allow_empty or _has_access_list(topic))
    return 0


def _export(topic: blocking.Topic, check: Callable[[], LogCheck]) -> None:
    has_message = has_gap = False
    with topic.stored_after() as entries:
        for entry in entries:
            is_message = isinstance(entry, dtt.Received)
            has_message, has_gap = has_message or is_message, has_gap or not is_message
            if isinstance(entry, dtt.Received | dtt.Missed):
                _content.write_json(_content.event_as_json(entry))
    values = topic.values("#", timeout=0, wait=False)
    for value in values.values():
        _content.write_json(_content.value_as_json(value))
    # Only the check tells a loss from what the log has trimmed, and knows of values that cannot be read.
    if has_gap or values or not has_message:
        _judge(check(), may_be_empty=_has_access_list(topic))


def _may_wait_for_keeper(log: Path) -> bool:
    """A keeper's own messages are stored already. A bridge is a keeper too, but its messages are meant for other sites."""
    return not _limits.is_of_keeper(log) or log.with_name(_limits.BRIDGE_STATE).exists()


def _print(found: LogCheck, stats: dtt.TopicStats, as_json: bool, may_wait: bool) -> None:
    if as_json:
        backlog = {"unconfirmed_messages": stats.unconfirmed_messages, "unconfirmed_bytes": stats.unconfirmed_bytes}
        _content.write_json({**found._asdict(), **backlog})
    else:
        values = f", values: {found.values}" if found.values else ""
        print(f"messages: {found.messages}, bytes: {found.bytes}, missing: {found.missing}{values}", flush=True)
        if may_wait and stats.unconfirmed_messages:
            # Scripts compare the line above, so the output gets no further text.
            _notices.tell(_amounts.backlog(stats))


def _has_access_list(topic: blocking.Topic) -> bool:
    with contextlib.suppress(dtt.InvalidArgumentError):
        return not topic._native.lacks_access_list() and topic.access().version > 0
    return False


def _judge(found: LogCheck, may_be_empty: bool) -> None:
    if found.missing or found.problems:
        lost = [f"messages are missing from the log: {found.missing}"] if found.missing else []
        raise Failed(MISSING, "; ".join([*found.problems, *lost]))
    if not (may_be_empty or found.messages or found.trimmed or found.values):
        # A wrong ticket must not pass for a good backup.
        raise Failed(1, "the log has no message of this topic")


def _check_target(target: Path, log: Path) -> None:
    """A backup replaces its target, which must not cost any log's messages."""
    where, real = f"--to {_files.shown(target)}", Path(os.path.realpath(target))
    if target.is_dir():
        raise dtt.InvalidArgumentError(f"{where}: it is a folder, and the name of a file is needed")
    if not target.exists():
        return
    if log.exists() and target.samefile(log):
        raise dtt.InvalidArgumentError(f"{where}: it is the log itself")
    if not target.is_file():
        raise dtt.InvalidArgumentError(f"{where}: it is no regular file")
    with contextlib.suppress(BlockingIOError), _system.open_unless_in_use(target):
        if not _snapshot.side_files(real, "-wal"):
            return
    raise dtt.InvalidArgumentError(f"{where}: it is a log that is in use, or was not closed")


def _report_unreadable(target: Path, log: Path, pages: int) -> None:
    """The command writes nothing to the log's disk, so it cannot tell a bad sector from a disk that is gone for a moment."""
    problem = f"{pages} page{'' if pages == 1 else 's'} of the log {_files.shown(log)} cannot be read"
    if target.exists() and target.stat().st_size > 0:
        remedy = "try again, or give --to a new name to save what can be read"
        raise OSError(f"{problem}, so {_files.shown(target)} is not replaced; {remedy}")
    _notices.tell(f"{problem}, so the backup may lack messages; run dtt log check on the backup")


@contextlib.contextmanager
def _opened(
    ticket: dtt.Ticket, path: Path, is_named: bool
) -> Generator[tuple[blocking.Topic, Callable[[], LogCheck], int]]:
    """The topic in a temporary copy of the log, a function that checks that copy, and the number of unreadable pages."""
    earlier = [] if is_named else list(_chat_log.unmigrated(path.parent))
    if not path.is_file() and not earlier:
        raise OSError(
            f"--log {_files.shown(path)}: there is no such log" if is_named else "no chat has kept this topic"
        )
    with (
        _without_warnings(),
        tempfile.TemporaryDirectory(prefix="dtt-log-") as folder,
        blocking.Node(_offline.isolated()) as node,
    ):
        _limits.save_none(node)
        copy = Path(os.path.realpath(folder), "log")
        unreadable_pages = _snapshot.take(path, copy) if path.is_file() else 0
        for old in earlier:
            try:
                _snapshot.copy(old, Path(folder, old.parent.name))
                asyncio.run(_chat_log.merge(Path(folder, old.parent.name), copy, ticket))
            except (dtt.DttError, OSError) as error:
                _notices.tell(f"earlier messages in {_files.shown(old)} are not read: {error}")
        try:
            opened = _session.join(node, ticket, None, log=copy)
        except OSError as error:
            raise OSError(str(error).replace(str(copy), _files.shown(path))) from None

        def check() -> LogCheck:
            found = LogCheck(*_wait.block(opened._native.check_log()))
            return found._replace(problems=[text.replace(str(copy), _files.shown(path)) for text in found.problems])

        yield opened, check, unreadable_pages


@contextlib.contextmanager
def _without_warnings() -> Generator[None]:
    """The engine's warnings would name the temporary copy. The check reports the same. ``-v`` shows them."""
    logger = logging.getLogger("dtt")
    level = logger.level
    if not logger.isEnabledFor(logging.INFO):
        logger.setLevel(logging.ERROR)
    try:
        yield
    finally:
        logger.setLevel(level)
