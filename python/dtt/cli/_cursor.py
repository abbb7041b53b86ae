"""How far ``dtt sub --resume`` has printed."""

from __future__ import annotations

import argparse
import hashlib
import os
from pathlib import Path

import dtt
from dtt import _wait, blocking
from dtt.cli import _files, _options, _streams

#: The cursor's name among the topic's records in the log.
RECORD = "sub-cursor"


class CursorFile:
    """One topic's cursor. While the command runs, it is a file beside the log, which the log's lock covers. It enters the
    log at the end, so that a closed log is one file."""

    def __init__(self, log: str | os.PathLike[str], topic: blocking.Topic) -> None:
        name = hashlib.sha256(b"dtt sub cursor" + bytes(topic.id)).hexdigest()[:16]
        self._topic, self._path = topic, Path(f"{os.path.realpath(log)}-cursor-{name}")
        # A command that was killed leaves its file, and so do earlier releases.
        content = self._path.read_bytes() if self._path.exists() else None
        saved = content if content is not None else _wait.block(topic._native.log_record(RECORD)) or b"0"
        try:
            self.cursor = _options.cursor(_files.text(saved) or "")
        except argparse.ArgumentTypeError:
            path = _files.shown(self._path)
            raise OSError(f"--resume: {path} has no cursor; delete it, and some messages are printed again") from None
        # With a fixed width, each save is one write in place. A full disk shows here, before anything is printed.
        if content != self._record():
            _files.replace(self._path, self._record(), 0o600)
        self._file = self._path.open("r+b", buffering=0)

    def save(self, cursor: int) -> None:
        """The cursor survives the process at once, and a loss of power after :meth:`close`."""
        self.cursor = cursor
        self._file.seek(0)
        _streams.write_all(self._file.fileno(), self._record())

    def close(self) -> None:
        with self._file:
            try:
                _wait.block(self._topic._native.set_log_record(RECORD, self._record()))
            except (dtt.ClosedError, dtt.StorageError):
                # The next run finds the file.
                os.fsync(self._file.fileno())
                return
        self._path.unlink(missing_ok=True)

    def _record(self) -> bytes:
        return b"%020d\n" % self.cursor
