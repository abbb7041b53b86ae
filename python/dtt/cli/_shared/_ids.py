"""Ids as people pass them on: with a checksum, pasted, and in lists."""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import Iterator, Mapping

import dtt
from dtt.cli._shared import _files, _notices, _options, _system

#: How many characters of a wrong id an error shows.
SHOWN = 80

#: The role in a line of ``dtt list``. A spreadsheet may have quoted the fields, and put commas or semicolons between them.
_ROLE = re.compile(r"""[\s,;]["']?(owner|admin|writer|reader|removed)["']?(?=[\s,;]|$)""")


def with_checksum(key: dtt.NodeId) -> str:
    """About half of all ids with one wrong digit are valid keys. In this form, they are not."""
    return f"{key}-{hashlib.sha256(b'dtt id' + bytes(key)).hexdigest()[:8]}"


def parse(text: str) -> dtt.NodeId:
    """An id in either form. The ValueError quotes the text."""
    bare = _visible(text).strip(_options.AROUND).lower()
    # Word processors replace a hyphen with a dash.
    digits, *checksum = re.split("[-\u2010-\u2015]", bare, maxsplit=1)
    shown = repr(_files.without_secrets(bare)[:SHOWN])
    try:
        key = dtt.NodeId(digits)
    except ValueError:
        if re.fullmatch("[0-9a-f]{64}", digits):
            raise ValueError(f"{shown} is no valid key; a digit is wrong") from None
        raise ValueError(f"{shown} is no id; 64 hexadecimal digits are needed") from None
    if checksum and f"{key}-{checksum[0]}" != with_checksum(key):
        raise ValueError(f"the checksum of {shown} does not match; a digit is wrong")
    return key


def named(option: str, text: str) -> dtt.NodeId:
    """The id that an option names."""
    try:
        return parse(text)
    except ValueError as error:
        raise dtt.InvalidArgumentError(f"{option}: {error}") from None


def listed(
    arguments: list[str], path: str | None, may_be_empty: bool = False, skipped_roles: tuple[str, ...] = ()
) -> dict[dtt.NodeId, str]:
    """The ids of the arguments and of a file, each with where it stands. The argument ``-`` is the standard input."""
    found: dict[dtt.NodeId, str] = {}
    for where, line in _lines(arguments, path):
        row = _row(line)
        if row.get("role") in skipped_roles:
            _notices.tell(f"{where} is skipped, since that key is listed as {row['role']}")
            continue
        for word in _words(str(row.get("id", line))):
            found.setdefault(named(where, word), where)
    if not found and not may_be_empty:
        raise dtt.InvalidArgumentError("ID: none is given, at least 1 is needed, as an argument or in --ids-file")
    return found


def _lines(arguments: list[str], path: str | None) -> Iterator[tuple[str, str]]:
    for number, argument in enumerate(arguments, 1):
        if argument == "-":
            yield from _split("the standard input", _options.file_text("ID", _system.STDIN), has_lines=True)
        else:
            yield from _split(f"ID {number}", argument, has_lines="\n" in argument)
    if path is not None:
        yield from _split(_files.shown(path), _options.file_text("--ids-file", path), has_lines=True)


def _split(source: str, text: str, has_lines: bool) -> Iterator[tuple[str, str]]:
    for number, line in enumerate(re.split(r"\r\n|[\r\n]", text), 1):
        yield f"{source}, line {number}" if has_lines else source, _visible(line)


def _row(line: str) -> Mapping[str, object]:
    """The fields of a line of ``dtt list``, or of a command with ``--json``."""
    if fields := _options.json_fields(line):
        return fields

    # The name after the role may be any text, even another id.
    role = _ROLE.search(line.partition("#")[0])
    if role is None:
        return {}
    before = line[: role.start()].split()
    return {"id": before[0], "role": role[1]} if len(before) == 1 else {}


def _words(line: str) -> list[str]:
    # Old Windows programs end a text with Ctrl-Z.
    return [word for word in re.split(r"[\s,;\x1a]+", line.partition("#")[0]) if word.strip(_options.AROUND)]


def _visible(text: str) -> str:
    return "".join(sign for sign in text if unicodedata.category(sign) != "Cf")
