"""How far ``dtt sub --log`` has printed.

The engine's resuming subscriber cannot serve here: the command prints cursors and its own node's messages, and its first run
may begin at a time or a count.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import json
import os
import time
from pathlib import Path

import dtt
from dtt import _wait, blocking
from dtt.cli._shared import _files, _options, _streams, _system

#: The cursor's name among the topic's records in the log.
RECORD = "sub-cursor"

#: The record with the path and the identity that the log had when its cursor file was made.
ORIGIN = "sub-cursor-origin"

#: The record that tells a cursor of 0 on an empty topic from that of a run that never caught up.
CAUGHT_UP = "sub-cursor-caught-up"

#: How often a cursor that has moved is stored in the log, in seconds.
CHECKPOINT_INTERVAL = 1


def read_file(log: str | os.PathLike[str], topic: dtt.TopicId) -> bytes | None:
    """The cursor beside a log. A command that is running or was killed has such a file, and earlier releases leave one."""
    path = _path(log, topic)
    try:
        return _system.read(str(path))
    except FileNotFoundError:
        return None
    except ValueError as error:
        raise OSError(f"the cursor file {_files.shown(path)}: {error}") from None


def store_in_copy(log: Path, copy: blocking.Topic, content: bytes | None) -> None:
    """Gives a copy of a log the original's cursor. ``content`` is what :func:`read_file` gave before the copy began, so
    that the cursor is not ahead of the copy."""
    if content is None and (former := _former_path(log, copy)) is not None:
        content = read_file(former, copy.id)
    if content is not None:
        _wait.block(copy._native.set_log_record(RECORD, content))


def _path(log: str | os.PathLike[str], topic: dtt.TopicId) -> Path:
    name = hashlib.sha256(b"dtt sub cursor" + bytes(topic)).hexdigest()[:16]
    return Path(f"{os.path.realpath(log)}-cursor-{name}")


def _former_path(log: str | os.PathLike[str], topic: blocking.Topic) -> str | None:
    """Where the log was before it was renamed. A copy has another identity, and leaves the original's cursor alone."""
    origin = _wait.block(topic._native.log_record(ORIGIN))
    if origin is None:
        return None
    path, *identity = json.loads(origin)
    return str(path) if identity == _files.identity(log)[1:] and not os.path.lexists(path) else None


class CursorFile:
    """One topic's cursor. It is a record in the log. A commit of the log for each message would be too slow, so while the
    command runs, the exact cursor is in a file beside the log, which the log's lock covers."""

    def __init__(self, log: str | os.PathLike[str], topic: blocking.Topic) -> None:
        self._topic, self._path = topic, _path(log, topic.id)
        content, former = read_file(log, topic.id), _former_path(log, topic)
        saved = content
        if saved is None and former is not None:
            saved = read_file(former, topic.id)
        if saved is None:
            saved = _wait.block(topic._native.log_record(RECORD)) or b"0"
        try:
            self.cursor = _options.cursor(_files.text(saved) or "")
        except argparse.ArgumentTypeError:
            path = _files.shown(self._path)
            raise OSError(
                f"the cursor file {path} has no cursor; delete it, and some messages are printed again"
            ) from None
        # With a fixed width, each save is one write in place. A full disk shows here, before anything is printed.
        if content != self._record():
            _files.replace(self._path, self._record(), 0o600)
        origin = json.dumps(_files.identity(log)).encode()
        if origin != _wait.block(topic._native.log_record(ORIGIN)):
            _wait.block(topic._native.set_log_record(ORIGIN, origin))
        if former is not None:
            with contextlib.suppress(OSError):
                _path(former, topic.id).unlink()
        self._file = self._path.open("r+b", buffering=0)
        self._in_log: int | None = None
        self._checkpoint_at = time.monotonic()

    def is_set(self) -> bool:
        """Whether an earlier run has printed a message or caught up."""
        return self.cursor != 0 or _wait.block(self._topic._native.log_record(CAUGHT_UP)) is not None

    def set(self, cursor: int) -> None:
        """Saves the cursor at which the first run begins, or has caught up."""
        self.save(cursor)
        if cursor == 0:
            _wait.block(self._topic._native.set_log_record(CAUGHT_UP, b"1"))

    def save(self, cursor: int) -> None:
        """The cursor survives the process at once, and a loss of power after :meth:`close`."""
        self.cursor = cursor
        self._file.seek(0)
        _streams.write_all(self._file.fileno(), self._record())

    def checkpoint(self) -> None:
        """Stores the cursor in the log if that is due. The file does not follow a log that is copied after a kill, or
        moved to another disk."""
        if time.monotonic() - self._checkpoint_at >= CHECKPOINT_INTERVAL:
            self._store_in_log()
            self._checkpoint_at = time.monotonic()

    def close(self) -> None:
        with self._file:
            self._store_in_log()
            if self._in_log != self.cursor:
                # The next run finds the file.
                _files.flush(self._file.fileno())
                return
        self._path.unlink(missing_ok=True)

    def _store_in_log(self) -> None:
        if self._in_log != self.cursor:
            with contextlib.suppress(dtt.ClosedError, dtt.StorageError):
                _wait.block(self._topic._native.set_log_record(RECORD, self._record()))
                self._in_log = self.cursor

    def _record(self) -> bytes:
        return b"%020d\n" % self.cursor
