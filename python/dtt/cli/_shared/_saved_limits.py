"""Where a keeper saves its limits: in its log, which backups carry, and in a file that the operator may take over."""

from __future__ import annotations

import contextlib
import os
import zlib
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import cast

from dtt import _dtt, _wait, blocking
from dtt.cli._shared import _files, _system

KEYS = ("log.keep", "log.size")

#: Seconds or bytes, by the key of the option. An unknown limit is absent.
Limits = dict[str, float]

#: A larger file ``limits`` is not read.
MAX_BYTES = 1 << 14

#: Begins a comment with a checksum of each line that the keeper has written. Any other line was edited. A copy of the
#: lines would not do, since a search and replace would edit the copy too.
_SAVED = "# Edit the lines above. The keeper notices an edit by these checksums:"

#: These begin the further lines of :class:`InLog`. The engine and 0.1.10 skip them as comments.
_OVERRIDDEN = "# overridden: "
_SUSPENDED = "# suspended: "

#: The engine begins the saved limits with this line if no keeper has saved any before.
_OF_PROGRAM = "# saved by a program"

#: The whole file of a keeper of 0.1.9 that was never given a limit.
_DEFAULTS_OF_RELEASE_9 = ["log.keep=90d", "log.size=256MiB"]


@dataclass(frozen=True)
class InLog:
    """What a keeper saves in its log. A program only raises the limits."""

    limits: Limits
    overridden: dict[str, str] = field(default_factory=dict[str, str])
    """The spelling of each limit in the operator's file that is not in force. Only an edit may let it delete."""
    suspended: Limits = field(default_factory=Limits)
    """The defaults that were in force before a mistake in that file."""
    is_of_keeper: bool = True
    """False if only programs have saved limits."""


@dataclass(frozen=True)
class Line:
    """A limit in the file ``limits``."""

    number: int
    limit: float
    spelling: str
    ambiguity: str | None
    """Both readings, if the spelling has two."""
    is_unedited: bool
    is_edited: bool
    """Neither this nor ``is_unedited`` holds in a file without checksums."""
    is_default_of_release_9: bool
    displaced: tuple[str, ...] = ()
    """The file's other spellings of this limit, which do not count, each with its line."""


@dataclass(frozen=True)
class Mistake:
    """A part of the file ``limits`` that cannot be used."""

    reason: str
    keys: tuple[str, ...]
    """The limits that the operator may have meant to give there."""


def setting(key: str, limit: float) -> str:
    """A limit as ``key=value``, in a spelling that is not ambiguous."""
    text = _dtt.show_option(key, limit)
    return f"{key}={text}B" if text.isdigit() else f"{key}={text}"


def parse(text: str) -> Limits:
    """The limits among some options."""
    return {key: cast("float", value) for key, value in _dtt.parse_options(text).items() if key in KEYS}


def read_log(log: Path) -> InLog | None:
    """This process must not have the log open. A log that cannot be read has no known limits."""
    with contextlib.suppress(OSError, ValueError):
        # Opening a pipe would block.
        if log.is_file() and (content := _dtt.saved_log_limits(str(log))) is not None:
            text = content.decode()
            overridden = {key: spelling for spelling in _comments(text, _OVERRIDDEN) for key in parse(spelling)}
            suspended = parse("\n".join(_comments(text, _SUSPENDED)))
            return InLog(parse(text), overridden, suspended, is_of_keeper=not text.startswith(_OF_PROGRAM))
    return None


def write_log(topic: blocking.Topic, saved: InLog) -> None:
    """Saves the limits for all topics of this topic's log."""
    text = _text(saved.limits) + _text(saved.suspended, _SUSPENDED)
    text += "".join(f"{_OVERRIDDEN}{spelling}\n" for spelling in sorted(saved.overridden.values()))
    _wait.block(topic._native.save_log_limits(text.encode()))


def read_file(path: Path) -> tuple[dict[str, Line], list[Mistake]]:
    try:
        lines = _files.displayed(_system.read(str(path), MAX_BYTES)).splitlines()
    except (OSError, ValueError) as error:
        # A link's target may be on a disk that is not mounted yet.
        if isinstance(error, FileNotFoundError) and not path.is_symlink():
            return {}, []
        return {}, [Mistake(f"the limits in {_files.shown(path)} are ignored: {error}", KEYS)]

    saved = next((line.split() for line in lines if line.startswith(_SAVED)), list[str]())
    ignored = f"a line of {_files.shown(path)} is ignored"

    # A mistake in one limit must not cost the other.
    found: dict[str, list[Line]] = {}
    of_keeper = {number for number, line in enumerate(lines, 1) if _checksum(line) in saved}
    mistakes: list[Mistake] = []
    for number, line in enumerate(lines):
        # The empty lines give an error its line's number.
        text = "\n" * number + f"{line}\n"
        try:
            other_keys = [key for key in _dtt.parse_options(text) if key not in KEYS]
        except ValueError as error:
            mistakes.append(Mistake(f"{ignored}: {error}", _named_in(line.partition("#")[0]) or KEYS))
            continue

        for key in other_keys:
            mistakes.append(Mistake(f"{ignored}: {key} belongs into --config (line {number + 1})", _named_in(key)))
        for key, limit, spelling in _settings(line):
            is_unedited = number + 1 in of_keeper and not os.path.exists(_edit_marker(path, key))
            given = Line(
                number + 1,
                limit,
                spelling,
                _dtt.ambiguous_options("\n" * number + f"{spelling}\n").get(key),
                is_unedited=is_unedited,
                is_edited=bool(saved) and not is_unedited,
                is_default_of_release_9=lines == _DEFAULTS_OF_RELEASE_9,
            )
            found.setdefault(key, []).append(given)
    return {key: _choose(given, of_keeper) for key, given in found.items()}, mistakes


def _choose(lines: list[Line], of_keeper: set[int]) -> Line:
    """As in any option file, the last line counts. But the keeper's own line does not undo a higher limit above it."""
    chosen = lines[0]
    for line in lines[1:]:
        if line.number not in of_keeper or line.limit >= chosen.limit:
            chosen = line
    displaced = tuple(f"{line.spelling} (line {line.number})" for line in lines if line is not chosen)
    return replace(chosen, displaced=displaced)


def is_operators(path: Path) -> bool:
    """Whether the file is a link, was ever edited, or differs by any byte from what a keeper writes."""
    if os.path.islink(path):
        return True
    try:
        content = _system.read(str(path), MAX_BYTES)
        was_edited = any(os.path.exists(_edit_marker(path, key)) for key in KEYS)
        return was_edited or path.stat().st_nlink > 1 or content != _file_content(parse(content.decode()))
    except (OSError, ValueError) as error:
        return not isinstance(error, FileNotFoundError)


def write_file(path: Path, limits: Limits) -> None:
    """Creates the file, or updates one that is a keeper's own. 0.1.9 reads only this file, and scripts copy it."""
    if is_operators(path):
        return

    content = _file_content(limits)
    if not path.exists():
        for key in KEYS:
            _edit_marker(path, key).unlink(missing_ok=True)
        _files.write_new(path, content, 0o644)
    elif path.read_bytes() != content:
        _files.replace(path, content, 0o644)
        _files.sync_name(path)


def note_edits(path: Path, lines: dict[str, Line]) -> None:
    """A line that the operator edits back has the keeper's checksum again, so an empty file remembers the edit.

    The log cannot remember it: a restored log may lie beside the defaults that a keeper has written into a new folder.
    """
    for key, line in lines.items():
        marker = _edit_marker(path, key)
        if line.is_edited and not marker.exists():
            _files.write_new(marker, b"", 0o644)


def _edit_marker(path: Path, key: str) -> Path:
    return path.with_name(f"{path.name}.{key}.edited")


def _settings(line: str) -> list[tuple[str, float, str]]:
    """The key, limit and spelling of each limit in a line. To write ``default`` in place of ``90d`` is an edit too."""
    limits = parse(f"{line}\n")
    found: list[tuple[str, float, str]] = []
    for part in line.partition("#")[0].split(","):
        spelling = "=".join(side.strip() for side in part.split("="))
        with contextlib.suppress(ValueError):
            found += [(key, limit, spelling) for key, limit in parse(part).items() if key in limits]

    # Quotes may hide the parts from this simple split.
    last = {key: limit for key, limit, _ in found}
    return found + [(key, limit, setting(key, limit)) for key, limit in limits.items() if last.get(key) != limit]


def _comments(text: str, prefix: str) -> list[str]:
    return [line.removeprefix(prefix) for line in text.splitlines() if line.startswith(prefix)]


def _named_in(text: str) -> tuple[str, ...]:
    return tuple(key for key in KEYS if key.removeprefix("log.") in text.lower())


def _file_content(limits: Limits) -> bytes:
    text = _text(limits)
    checksums = " ".join(_checksum(line) for line in text.splitlines())
    return f"{text}{_SAVED} {checksums}\n".encode()


def _checksum(line: str) -> str:
    return f"{zlib.crc32(line.encode(errors='replace')):010}"


def _text(limits: Limits, prefix: str = "") -> str:
    return "".join(f"{prefix}{setting(key, limit)}\n" for key, limit in sorted(limits.items()))
