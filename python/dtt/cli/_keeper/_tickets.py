"""The ticket files of a keeper, which may come, change and go while it runs."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import dtt
from dtt.cli._shared import _files, _options, _system

#: What a file has: a ticket, or the reason why it has none.
Content = dtt.Ticket | OSError | dtt.InvalidArgumentError

#: A larger file is not read. A folder of tickets may have any other file.
MAX_BYTES = 1 << 20


class TicketFiles:
    """Some files, and the files in some folders. Hidden files do not count."""

    def __init__(self, paths: list[str]) -> None:
        """Fails unless each named file has a ticket, and there is at least one ticket."""
        if any(_files.A_TICKET.search(path) for path in paths):
            raise dtt.InvalidArgumentError("TICKETS: a ticket is given; write it to a file, and give the file's name")
        self._given = [Path(path) for path in paths]
        self._listings: dict[Path, list[Path]] = {}
        self._known: dict[Path, tuple[object, Content]] = {}
        found = self.read(is_first=True)
        has_ticket = any(isinstance(content, dtt.Ticket) for content in found.values())
        for name, content in found.items():
            if isinstance(content, Exception) and (self.is_named(name) or not has_ticket):
                raise content
        if not found:
            raise dtt.InvalidArgumentError("TICKETS: the folders are empty, at least 1 ticket is needed")

    def is_named(self, name: str) -> bool:
        """Whether the command line names this file itself, and not only its folder."""
        return any(given.name == name and given not in self._listings for given in self._given)

    def read(self, is_first: bool = False) -> dict[str, Content]:
        """What the files have now, by their names. Only files that have changed are read."""
        found: dict[str, Content] = {}
        known, self._known = self._known, {}
        for path in (path for given in self._given for path in self._list(given)):
            try:
                version = _version(path)
            except FileNotFoundError:
                if not is_first:
                    continue
                version = None
            except OSError as error:
                version = error.errno
            last = self._known.get(path) or known.get(path)
            if last is None or last[0] != version:
                # Opening a pipe that nobody writes to would stop the keeper.
                is_pipe = version == "pipe" and not (is_first and path in self._given)
                last = version, OSError(f"TICKETS {_files.shown(path)}: not a regular file") if is_pipe else _read(path)
            self._known[path] = last
            if found.setdefault(path.name, last[1]) != last[1]:
                found[path.name] = dtt.InvalidArgumentError(
                    f"TICKETS: two files have the name {_files.shown(path.name)}"
                )
        return found

    def _list(self, given: Path) -> list[Path]:
        try:
            self._listings[given] = [given / name for name in sorted(os.listdir(given)) if not name.startswith(".")]
        except FileNotFoundError, NotADirectoryError:
            return [given]
        except OSError:
            # A folder that cannot be listed has not lost its files.
            pass
        return self._listings.get(given, [given])


def _version(path: Path) -> object:
    """A value that changes when the file does. A pipe can be read only once, so its value never changes."""
    if path == Path(_system.STDIN):
        return "pipe"
    status = path.stat()
    if not stat.S_ISREG(status.st_mode):
        return "pipe"
    return _files.version(status)


def _read(path: Path) -> Content:
    try:
        if path.is_file() and (size := path.stat().st_size) > MAX_BYTES:
            raise dtt.InvalidArgumentError(
                f"TICKETS {_files.shown(path)}: {size} bytes, the limit is {MAX_BYTES} bytes"
            )
        return _options.ticket("TICKETS", _system.STDIN if path == Path(_system.STDIN) else str(path))
    except (OSError, dtt.InvalidArgumentError) as error:
        return error
