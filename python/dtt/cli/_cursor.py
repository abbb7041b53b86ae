"""The file in which ``dtt sub --resume`` saves how far it has printed."""

from __future__ import annotations

import argparse
import hashlib
import os
from pathlib import Path

import dtt
from dtt.cli import _files, _options, _streams


class CursorFile:
    """One topic's cursor, beside the log. The log's lock covers it."""

    def __init__(self, log: str | os.PathLike[str], topic: dtt.TopicId) -> None:
        name = hashlib.sha256(b"dtt sub cursor" + bytes(topic)).hexdigest()[:16]
        path = Path(f"{os.path.realpath(log)}-cursor-{name}")
        content = path.read_bytes() if path.exists() else b"0"
        try:
            self.cursor = _options.cursor(_files.text(content) or "")
        except argparse.ArgumentTypeError:
            raise OSError(f"--resume: {_files.shown(path)} has no cursor; delete it to print the whole log") from None
        # With a fixed width, each save is one write in place. A full disk shows here, before anything is printed.
        if content != self._record():
            _files.replace(path, self._record(), 0o600)
        self._file = path.open("r+b", buffering=0)

    def save(self, cursor: int) -> None:
        """The cursor survives the process at once, and a loss of power after :meth:`close`."""
        self.cursor = cursor
        self._file.seek(0)
        _streams.write_all(self._file.fileno(), self._record())

    def close(self) -> None:
        with self._file:
            os.fsync(self._file.fileno())

    def _record(self) -> bytes:
        return b"%020d\n" % self.cursor
