"""The files that tell which process holds a key or a log, and how it is reached."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import json
import os
import stat
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import dtt
from dtt.cli import _files, _state, _streams, _system

#: The size of a record's file. The lock is on the byte behind it, since on Windows a locked byte cannot be read.
SIZE = 8192

#: How long a process that has just locked a record may take to write it, in seconds.
WRITE_TIMEOUT = 2

# A folder that others can write to may have a link or a pipe in the record's place.
_FLAGS = getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0)


class InUse(OSError):
    """Another process holds the key or the log, and cannot share it for this purpose."""


@dataclass(frozen=True)
class Subject:
    """What is held: a key or a log."""

    kind: str
    name: str
    """The key's id, or the log's real path."""
    file: Path | None
    """None for a key that was read from a pipe."""

    @staticmethod
    def of_key(key: dtt.NodeId, path: str) -> Subject:
        is_file = path != _system.STDIN and os.path.isfile(path)
        return Subject("key", str(key), Path(os.path.realpath(path)) if is_file else None)

    @staticmethod
    def of_log(path: str | os.PathLike[str]) -> Subject:
        real = os.path.realpath(path)
        return Subject("log", real, Path(real))

    def places(self) -> list[Path]:
        """Where its record may be. Root finds the one beside the file, whichever user runs the holder. On Windows, only
        the state folder is known to be private."""
        places = [Path(f"{self.file}-control")] if self.file is not None and sys.platform != "win32" else []
        with contextlib.suppress(OSError):
            places.append(_state.home() / f"control-{hashlib.sha256(os.fsencode(self.name)).hexdigest()[:16]}")
        return places


@dataclass(frozen=True)
class Record:
    subject: str
    """A record that was copied together with a log is not the copy's."""
    pid: int
    command: str
    address: str
    secret: str = dataclasses.field(repr=False)
    """Both ends prove that they know it."""

    def __str__(self) -> str:
        return f"process {self.pid} (dtt {self.command})"


def read(subject: Subject) -> list[Record]:
    """The subject's records. A process that was killed leaves one behind."""
    found = [_read(place, subject) for place in subject.places()]
    return [record for record in found if record is not None and record.subject == subject.name]


def check_readable(subject: Subject) -> None:
    """Fails if a record may be hidden from this user."""
    for place in subject.places()[:1]:
        try:
            os.close(os.open(place, os.O_RDONLY | _FLAGS))
        except PermissionError:
            raise OSError(f"{_files.shown(place)}: only the user of that process and root may ask it") from None
        except OSError:
            pass


def _read(place: Path, subject: Subject) -> Record | None:
    with (
        contextlib.suppress(OSError, ValueError, TypeError, RecursionError),
        open(os.open(place, os.O_RDONLY | _FLAGS), "rb", buffering=0) as file,
    ):
        if _is_private(os.fstat(file.fileno()), subject.file):
            record = Record(**json.loads(file.read(SIZE)))
            if [type(value) for value in dataclasses.astuple(record)] == [str, int, str, str, str]:
                return record
    return None


def _is_private(status: os.stat_result, beside: Path | None = None) -> bool:
    """Whether no stranger can have written or read a file. Root also trusts the owner of the file that it is about."""
    if sys.platform != "win32":
        owners = {os.geteuid()}
        if beside is not None and os.geteuid() == 0:
            owners.add((beside if beside.exists() else beside.parent).stat().st_uid)
        if status.st_uid not in owners or status.st_mode & 0o077:
            return False
    return stat.S_ISREG(status.st_mode)


class Claim:
    """A locked record. The lock ends with the process, so the next holder replaces a stale record."""

    def __init__(self, subject: Subject) -> None:
        """Raises InUse, or OSError if no place can be written."""
        problem = OSError("there is no folder for it")
        for place in subject.places():
            try:
                self.path, self._descriptor = place, _lock(place, subject)
                return
            except InUse:
                raise
            except OSError as error:
                problem = OSError(f"{_files.shown(place)}: {error.strerror or error}")
        raise problem

    def write(self, record: Record) -> None:
        os.lseek(self._descriptor, 0, os.SEEK_SET)
        _streams.write_all(self._descriptor, json.dumps(dataclasses.asdict(record)).encode().ljust(SIZE))

    def close(self) -> None:
        # Windows removes only a file that nobody has open. Elsewhere, only the lock's owner may remove it.
        if sys.platform == "win32":
            os.close(self._descriptor)
        with contextlib.suppress(OSError):
            self.path.unlink()
        if sys.platform != "win32":
            os.close(self._descriptor)


def _lock(place: Path, subject: Subject) -> int:
    if subject.file is None or place.parent != subject.file.parent:
        place.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    deadline = time.monotonic() + WRITE_TIMEOUT
    while True:
        with contextlib.ExitStack() as on_failure:
            descriptor = os.open(place, os.O_RDWR | os.O_CREAT | _FLAGS, 0o600)
            on_failure.callback(os.close, descriptor)
            status = os.fstat(descriptor)
            if not _is_private(status):
                raise OSError("the file is not private to this user")
            os.lseek(descriptor, SIZE, os.SEEK_SET)
            if _system.lock(descriptor):
                if status.st_size not in (0, SIZE):
                    raise OSError("another file has this name")
                # The last holder may have removed the file since it was opened.
                with contextlib.suppress(FileNotFoundError):
                    if os.path.samestat(status, place.stat()):
                        on_failure.pop_all()
                        return descriptor
            elif (holder := _read(place, subject)) is not None or time.monotonic() > deadline:
                raise InUse(f"{holder or 'another process'} uses this {subject.kind}")
        time.sleep(0.02)
