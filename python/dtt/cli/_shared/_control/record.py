"""The locks that say whether a process holds a key or a log, and the records that say how it is reached."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import json
import os
import stat
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

import dtt
from dtt.cli._shared import _files, _state, _streams, _system

#: The size of a record's file. The lock is on the byte behind it, since on Windows a locked byte cannot be read.
SIZE = 8192

# A folder that others can write to may have a link or a pipe in the record's place.
_FLAGS = getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0)
_NO_LINK = getattr(os, "O_NOFOLLOW", 0)


class Busy(OSError):
    """Another process holds the key or the log, and cannot share it now. A later attempt may succeed."""


class Unreachable(Busy):
    """The holder cannot be asked. That is normal for a moment when it starts or ends."""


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
            places.append(_state.home() / self.record_name())
        return places

    def record_name(self) -> str:
        """The name of a record that is not beside the file."""
        return f"control-{hashlib.sha256(os.fsencode(self.name)).hexdigest()[:16]}"

    def key_file(self) -> Path | None:
        """The file that its holder locks. A key's folder may be read-only, but any reader can lock the key itself."""
        return self.file if self.kind == "key" and sys.platform != "win32" else None


@dataclass(frozen=True)
class Record:
    subject: str
    """The subject's name, as the holder sees it. In a container, a log may have another path."""
    pid: int
    command: str
    address: str
    secret: str = dataclasses.field(repr=False)
    """Both ends prove that they know it."""

    def __str__(self) -> str:
        return f"process {self.pid} (dtt {self.command})"


@dataclass(frozen=True)
class Contact:
    """A running holder."""

    record: Record
    addresses: list[str]
    """The paths at which this process may find its socket."""


def find(subject: Subject) -> Contact | None:
    """The process that holds a key or a log, if one does. Raises Unreachable if that process has no record here."""
    is_held = (key_file := subject.key_file()) is not None and _is_key_locked(key_file)
    hidden = None
    for place in subject.places():
        try:
            with open(os.open(place, os.O_RDONLY | _FLAGS | _NO_LINK), "rb", buffering=0) as file:
                if not _is_private(os.fstat(file.fileno()), subject.file) or not _is_locked(file.fileno()):
                    continue
                record = _read(file.fileno())
        except PermissionError:
            hidden = hidden or place
            continue
        except OSError:
            continue
        if record is None:
            is_held = True
        elif _is_about(record, subject):
            return _contact(record, record.pid, beside=place)
    if is_held and (contact := next(_search_processes(subject), None)) is not None:
        return contact
    # A record that cannot be opened cannot be tested for its lock, and only a key has another lock.
    if hidden is not None and (is_held or subject.kind == "log"):
        raise OSError(f"{_files.shown(hidden)}: only the user of that process and root may ask it")
    if is_held:
        raise Unreachable(
            f"another process uses this {subject.kind}, and its control socket cannot be found; "
            "if it is a dtt command, run this one as its user or as root, and in its container; "
            "a program with the option dir has no such socket, and has to end first"
        )
    return None


def _is_about(record: Record, subject: Subject) -> bool:
    """A key file may have been replaced since its holder started."""
    return subject.kind != "key" or record.subject == subject.name


def _contact(record: Record, pid: int, beside: Path | None = None) -> Contact:
    """The holder may see other mounts than this process, so the path in its record may lead nowhere here."""
    addresses = [record.address]
    if beside is not None and sys.platform != "win32":
        addresses.insert(0, f"{beside}.sock")
    if sys.platform == "linux":
        addresses.append(f"/proc/{pid}/root{record.address}")
    return Contact(record, list(dict.fromkeys(addresses)))


def _search_processes(subject: Subject) -> Iterator[Contact]:
    """Finds a record in a folder that only its holder knows. Linux shows a process's open files to its user and to root."""
    if sys.platform != "linux" or subject.file is None:
        return
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            files = _open_files(process)
            records = [link for link, name in files.items() if name.endswith(("-control", subject.record_name()))]
            # Anybody can write a record. Only a process that can read the key or the log is trusted.
            if records and any(_reads(link, subject.file) for link in files):
                for link in records:
                    with open(os.open(link, os.O_RDONLY | _FLAGS), "rb", buffering=0) as file:
                        record = _read(file.fileno())
                    if record is not None and record.subject == subject.name:
                        yield _contact(record, int(process.name))


def _open_files(process: Path) -> dict[Path, str]:
    files: dict[Path, str] = {}
    for link in (process / "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            files[link] = os.readlink(link)
    return files


def _reads(descriptor: Path, file: Path) -> bool:
    """The link's own mode shows how the file was opened."""
    try:
        return descriptor.samefile(file) and descriptor.lstat().st_mode & stat.S_IRUSR != 0
    except OSError:
        return False


def _is_key_locked(path: Path) -> bool:
    with contextlib.suppress(OSError), path.open("rb") as file:
        return _system.is_locked(file.fileno())
    return False


def _is_locked(record: int) -> bool:
    os.lseek(record, SIZE, os.SEEK_SET)
    return _system.is_locked(record)


def _read(descriptor: int) -> Record | None:
    with contextlib.suppress(OSError, ValueError, TypeError, RecursionError):
        os.lseek(descriptor, 0, os.SEEK_SET)
        record = Record(**json.loads(os.read(descriptor, SIZE)))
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


def lock_key(subject: Subject, resources: contextlib.ExitStack) -> None:
    """Locks a key's file until ``resources`` close. Raises Busy if another process has the lock."""
    if (path := subject.key_file()) is None:
        return
    try:
        is_own = _system.lock(resources.enter_context(_open_for_locking(path)).fileno())
    except OSError:
        # The record's lock remains.
        return
    if not is_own:
        raise Busy("another process uses this key")


def _open_for_locking(key: Path) -> BinaryIO:
    """Nothing is written, but NFS and fcntl lock only a file that is open for writing."""
    try:
        return key.open("r+b")
    except OSError:
        return key.open("rb")


class Claim:
    """A locked record. The lock ends with the process, so the next holder replaces a stale record."""

    def __init__(self, place: Path, subject: Subject) -> None:
        """Raises Busy if another process has the lock, and OSError if the place cannot be used."""
        self.path = place
        if subject.file is None or place.parent != subject.file.parent:
            place.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with contextlib.ExitStack() as on_failure:
            self._descriptor = os.open(place, os.O_RDWR | os.O_CREAT | _FLAGS | _NO_LINK, 0o600)
            on_failure.callback(os.close, self._descriptor)
            self._lock(subject)
            on_failure.pop_all()

    def write(self, record: Record) -> None:
        # If the disk is full, the file still gets a record's size, so that the next holder recognizes it.
        os.ftruncate(self._descriptor, SIZE)
        os.lseek(self._descriptor, 0, os.SEEK_SET)
        _streams.write_all(self._descriptor, json.dumps(dataclasses.asdict(record)).encode().ljust(SIZE))

    def close(self) -> None:
        _files.remove_locked(self._descriptor, self.path)

    def _lock(self, subject: Subject) -> None:
        status = os.fstat(self._descriptor)
        if not _is_private(status):
            raise OSError("the file is not private to this user")
        busy = Busy(f"another process uses this {subject.kind}")
        os.lseek(self._descriptor, SIZE, os.SEEK_SET)
        if not _system.lock(self._descriptor):
            record = _read(self._descriptor)
            if record is not None and not _is_about(record, subject) and _is_locked(self._descriptor):
                raise OSError(f"{record} uses an earlier key of this file")
            raise busy
        if status.st_size not in (0, SIZE):
            raise OSError("another file has this name")
        if not _files.is_at(self._descriptor, self.path):
            raise busy
