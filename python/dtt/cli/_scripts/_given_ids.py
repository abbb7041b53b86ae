"""The ids that ``dtt grant`` and ``dtt remove`` are given."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import dtt
from dtt.cli._shared import _files, _ids, _member_list, _notices, _options, _system
from dtt.cli._shared._member_list import MemberList, Row
from dtt.cli._shared._printable import printable


def listed(
    arguments: list[str], path: str | None, may_be_empty: bool = False, skipped_roles: tuple[str, ...] = ()
) -> dict[dtt.NodeId, str]:
    """The ids of the arguments and of a file, each with where it stands. The argument ``-`` is the standard input."""
    found: dict[dtt.NodeId, str] = {}
    for where, row in _rows(arguments, path):
        role = row.role or row.loose_role
        if role in skipped_roles:
            _notices.tell(f"{where} is skipped, since that key is listed as {role}")
            continue
        if row.may_be_removed and "removed" in skipped_roles:
            remedy = "put the key's role right after the id, or in a column with the title Role"
            raise dtt.InvalidArgumentError(f"{where}: the key may be removed; {remedy}")

        try:
            keys = row.keys()
        except ValueError as error:
            raise dtt.InvalidArgumentError(f"{where}: {error}") from None
        for key in keys:
            found.setdefault(key, where)
        _check_name(where, row)

    if not found and not may_be_empty:
        raise dtt.InvalidArgumentError("ID: none is given, at least 1 is needed, as an argument or in --ids-file")
    return found


def _check_name(where: str, row: Row) -> None:
    """A further id must not pass for a name, since the command would ignore that key in silence."""
    if row.further_id is not None:
        # In the output of `dtt list`, the name after the role may be any text, even another id.
        follows_role = bool(row.role or row.loose_role) and not row.loose_words
        if not follows_role:
            raise dtt.InvalidArgumentError(f"{where}: the id {row.further_id} needs a line of its own")
        _notices.tell(f"{where}: the id {row.further_id} is taken for a part of the name")

    if (word := row.partial_id()) is not None:
        shown = repr(_files.without_secrets(word)[: _ids.SHOWN])
        remedy = "write an id in full on a line of its own, or put a role before a name"
        raise dtt.InvalidArgumentError(f"{where}: {shown} may be a further id; {remedy}")


def _rows(arguments: list[str], path: str | None) -> Iterator[tuple[str, Row]]:
    for number, argument in enumerate(arguments, 1):
        if argument == "-":
            yield from _checked("the standard input", _read_file("ID", _system.STDIN), has_lines=True)
        else:
            yield from _argument_rows(f"ID {number}", argument)
    if path is not None:
        yield from _checked(_files.shown(path), _read_file("--ids-file", path), has_lines=True)


def _argument_rows(source: str, argument: str) -> list[tuple[str, Row]]:
    has_lines = "\n" in argument
    rows = _checked(source, _member_list.read(argument, is_argument=True), has_lines)
    if has_lines:
        return rows
    # In the argument "ID,bob", the second word is meant as a further member.
    return [(where, replace(row, ids=[*row.ids, *row.loose_words])) for where, row in rows]


def _read_file(option: str, path: str) -> MemberList:
    with _options.naming(option, path):
        return _member_list.decode(_system.read(path))


def _checked(source: str, members: MemberList, has_lines: bool) -> list[tuple[str, Row]]:
    def where(number: int) -> str:
        return f"{source}, line {number}" if has_lines else source

    if wrong_lines := members.errors + members.doubts:
        number, cause = wrong_lines[0]
        raise dtt.InvalidArgumentError(f"{where(number)}: {cause}")
    for number, cause in members.warnings:
        _notices.tell(printable(f"{where(number)}: {cause}"))
    return [(where(row.number), row) for row in members.rows]
