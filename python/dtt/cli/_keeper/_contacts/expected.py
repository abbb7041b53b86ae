"""The operator's lists of the devices that should report, and what is wrong with them.

A *problem* could hide a device, so it raises the alarm for silent devices. A *warning* cannot, and raises no alarm.
"""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Collection
from dataclasses import dataclass, replace
from pathlib import Path

from dtt.cli._keeper._contacts.table import MAX_MEMBERS
from dtt.cli._shared import _files, _member_list, _system
from dtt.cli._shared._member_list import Line, Row

#: The subfolder of a keeper's folder that has a list for each ticket file, under the same name.
FOLDER = "expected"

#: What a spreadsheet or an editor may add to that name.
SUFFIXES = ("", ".csv", ".tsv", ".txt")

#: A larger file is not read.
MAX_BYTES = 4 << 20

#: A message names so many lines of a file.
MAX_SHOWN = 10

#: The names of the files that editors and spreadsheets make while a file is open.
_TEMPORARY = re.compile(r"\..*|~\$.*|#.*#", re.DOTALL)

#: The endings of a copy that is not meant to be in use.
_BACKUPS = ("~", ".bak", ".old", ".orig")

#: The name of each device that has one, by its id.
Devices = dict[str, str | None]


@dataclass(frozen=True)
class Expected:
    """What the folder says about one topic."""

    devices: Devices | None = None
    """None if there is no list, or none that can be used."""
    problems: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    def reports(self, ticket: str) -> list[str]:
        """The problems and warnings, for the error output."""
        problems = [f"{ticket}: {'; '.join(self.problems)}"] if self.problems else []
        return [*problems, *self.warnings]


@dataclass(frozen=True)
class _File:
    version: object
    content: Expected
    """The file as a list."""
    ids: frozenset[str] | None
    """Whatever looks like an id in the file. None if the file cannot be read as text, as with a workbook."""


class Lists:
    """The folder, whose files may come, change and go while the keeper runs."""

    def __init__(self, keeper_folder: Path, own_id: str) -> None:
        self.folder = keeper_folder / FOLDER
        self._own_id = own_id
        self._lock = threading.Lock()
        self._files: dict[str, _File] = {}

    def read(self, tickets: Collection[str]) -> dict[str, Expected]:
        """Takes the names of all ticket files. Only lists that have changed are read. Any thread may call this."""
        with self._lock:
            return self._read(tickets)

    def _read(self, tickets: Collection[str]) -> dict[str, Expected]:
        try:
            names = [name for name in sorted(os.listdir(self.folder)) if not _is_temporary(name, tickets)]
        except OSError as error:
            # A link's target may be on a disk that is not mounted yet.
            if isinstance(error, FileNotFoundError) and not self.folder.is_symlink():
                return dict.fromkeys(tickets, Expected())
            problem = f"the folder {_files.shown(self.folder)}: {error.strerror}"
            return dict.fromkeys(tickets, Expected(problems=(problem,)))

        self._files = {name: self._load(name) for name in names}
        own = {ticket: [ticket + end for end in SUFFIXES if ticket + end in self._files] for ticket in tickets}
        found = {ticket: self._choose(own[ticket]) for ticket in tickets}
        has_any_list = any(own.values())

        for name in sorted(self._files.keys() - {name for names in own.values() for name in names}):
            meant = [ticket for ticket in tickets if _stem(ticket) == _stem(name)]
            for ticket in meant or tickets:
                found[ticket] = self._add_stray(found[ticket], name, ticket if meant else None, has_any_list)
        return found

    def _choose(self, names: list[str]) -> Expected:
        if len(names) > 1:
            problem = f"{_files.shown(self.folder)} has {' and '.join(names)}, but 1 list is possible"
            return Expected(problems=(problem,))
        return self._files[names[0]].content if names else Expected()

    def _add_stray(self, topic: Expected, name: str, ticket: str | None, has_any_list: bool) -> Expected:
        """Reports a file that belongs to no ticket. ``ticket`` is the one whose name it resembles, if any does."""
        ids = self._files[name].ids
        if name.endswith(_BACKUPS):
            may_hide = False
        elif topic.devices is None:
            # Beside another topic's list, a workbook is that list's source, and a subfolder has its old versions.
            may_hide = (ids is None and not has_any_list) or bool(ids) or ticket is not None
        else:
            # A spreadsheet may have saved the list's next version under another name.
            may_hide = ticket is not None and bool((ids or frozenset()) - topic.devices.keys() - {self._own_id})

        new_name = "its ticket file's name" if ticket is None else _files.shown(ticket)
        remedy = f"delete it, or save the list as text under {new_name}"
        report = f"{_files.shown(self.folder / name)} is ignored, since it belongs to no ticket file; {remedy}"
        if may_hide:
            return replace(topic, problems=(*topic.problems, report))
        return replace(topic, warnings=(*topic.warnings, report))

    def _load(self, name: str) -> _File:
        path = self.folder / name
        shown = f"the list {_files.shown(path)}"
        try:
            version = _files.version(path.stat())
            if name in self._files and self._files[name].version == version:
                return self._files[name]

            # Opening a pipe would block.
            if not path.is_file():
                raise ValueError("it is no regular file")
            content = _system.read(str(path), MAX_BYTES)
        except (OSError, ValueError) as error:
            return _File(None, Expected(problems=(f"{shown} cannot be used: {error}",)), None)

        text = _files.displayed(content).lower()
        ids = None if "\0" in text else frozenset[str](re.findall("[0-9a-f]{64}", text))
        try:
            devices, doubts, warnings = decode(content)
            if devices.keys() == {self._own_id}:
                raise ValueError("it has only this keeper's own id")
        except ValueError as error:
            return _File(version, Expected(problems=(f"{shown} cannot be used: {error}",)), ids)

        problems = (f"{shown} may lack a device: {_summary(doubts)}",) if doubts else ()
        remarks = (f"{shown}: {_summary(warnings)}",) if warnings else ()
        return _File(version, Expected(devices, problems, remarks), ids)


def decode(content: bytes) -> tuple[Devices, list[Line], list[Line]]:
    """The devices, the lines that may hide a further one, and the warnings.

    Raises ValueError for wrong lines, since skipping one would end a device's alarm.
    """
    members = _member_list.decode(content)
    errors = members.errors
    doubts = members.doubts
    warnings = members.warnings
    listed = {id.lower() for row in members.rows for id in row.ids}

    devices: Devices = {}
    rows: dict[str, Row] = {}
    for row in members.rows:
        # An id at the end of the name may have its checksum, or be quoted.
        name = re.sub("-[0-9a-f]{8}$", "", row.name.lower().replace('"', ""))
        if row.further_id is not None and row.further_id != name and row.further_id not in listed:
            # The last column may have a gateway's id. If two lines have become one, the second one's name follows.
            if name.endswith(f" {row.further_id}"):
                warnings.append(Line(row.number, f"the id {row.further_id} is taken for a part of the name"))
            else:
                doubts.append(Line(row.number, f"the id {row.further_id} needs a line of its own"))
        if row.role == "removed" and len(row.ids) == 1:
            continue

        try:
            id = _only_id(row)
        except ValueError as error:
            errors.append(Line(row.number, str(error)))
            continue

        first = rows.setdefault(id, row)
        if first is not row:
            repeated = f"the id stands in line {first.number} too"
            # With another name, the row was meant for another device.
            if row.name and (devices[id] or row.name).casefold() != row.name.casefold():
                doubts.append(Line(row.number, f"{repeated}, under another name"))
            else:
                warnings.append(Line(row.number, repeated))

        devices[id] = devices.get(id) or row.name or None
        if len(devices) > MAX_MEMBERS:
            raise ValueError(f"line {row.number}: {len(devices)} devices, the limit is {MAX_MEMBERS}")

    for row in members.rows:
        if row.role == "removed" and (other := rows.get(row.ids[0].lower())) is not None:
            warnings.append(Line(row.number, f"the id is not removed in line {other.number}, so the device counts"))

    if errors:
        raise ValueError(_summary(errors + doubts))
    if not devices:
        raise ValueError("it has no device, and at least 1 is needed")
    return devices, doubts, warnings


def _only_id(row: Row) -> str:
    first, *others = row.keys()
    if others:
        raise ValueError("the line has several ids, but each device needs a line of its own")
    return str(first)


def _summary(lines: list[Line]) -> str:
    shown = [f"line {number}: {cause}" for number, cause in sorted(lines)[:MAX_SHOWN]]
    more = [f"and {len(lines) - MAX_SHOWN} more"] if len(lines) > MAX_SHOWN else []
    return "; ".join(shown + more)


def _is_temporary(name: str, tickets: Collection[str]) -> bool:
    """The command line may name a ticket file that is hidden."""
    return _TEMPORARY.fullmatch(name) is not None and not any(name == it + end for it in tickets for end in SUFFIXES)


def _stem(name: str) -> str:
    """The name without its endings, and without what a file manager adds to a copy."""
    return re.split(r"[.~(]| - | copy", name.casefold(), maxsplit=1)[0].strip()
