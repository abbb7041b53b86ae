"""The file of one topic's contacts. Each line is a JSON array, so damage to one line costs no other."""

from __future__ import annotations

import json
import re
from typing import TypeGuard

from dtt.cli._keeper._contacts.table import Contact, Table
from dtt.cli._shared import _files

#: A larger file is not read. A full table with the longest nicks is smaller.
MAX_BYTES = 32 << 20

#: The beginning of the year 3000. Later times cannot be shown on every system.
_END_OF_TIMES = 32_503_680_000


def encode(table: Table, now: int) -> bytes:
    # Another thread may move the cursor, and the file must have all members up to the cursor that it names.
    cursor = table.cursor
    lines: list[list[object]] = [["stored", hour, count] for hour, count in table.stored_by_hour(now).items() if count]
    for member, contact in table.contacts(now).items():
        times = [contact.first_seen, contact.last_seen, contact.last_message]
        visits = [contact.session, contact.has_connected, contact.has_returned]
        lines.append(["member", member, *times, *visits, contact.nick])

    # 0.1.10 skips a further field, but would report another kind of line as damage. With the present hour in this line,
    # an idle keeper's file would change every hour.
    if cursor is not None:
        token = [] if table.token is None else [table.token]
        lines.append(["stored", 0, 0, cursor, *token])
    return "".join(f"{json.dumps(line)}\n" for line in lines).encode()


def decode(content: bytes) -> tuple[Table, int]:
    """The table, and the number of lines that cannot be read. A later version may append fields to a line."""
    contacts: dict[str, Contact] = {}
    stored: dict[int, int] = {}
    cursor = None
    token = None
    damaged = 0
    for line in filter(str.strip, _files.displayed(content).split("\n")):
        match _fields(line):
            case ["stored", hour, count, *rest] if _is_in_range(hour) and _is_in_range(count):
                stored[hour] = count
                if rest and _is_cursor(rest[0]):
                    cursor = rest[0]
                if len(rest) > 1 and isinstance(rest[1], str) and re.fullmatch("[0-9a-f]{16}", rest[1]):
                    token = rest[1]
            case ["member", str(member), *rest] if re.fullmatch("[0-9a-f]{64}", member) and (found := _contact(rest)):
                contacts[member] = found
            case _:
                damaged += 1
    return Table(contacts, stored, cursor, token), damaged


def _fields(line: str) -> list[object]:
    try:
        return list(json.loads(line))
    except ValueError, TypeError, RecursionError:
        return []


def _contact(fields: list[object]) -> Contact | None:
    match fields:
        case [first, last, message, int() | None as session, bool(has_connected), bool(has_returned), str(nick), *_]:
            if _is_in_range(first) and _is_in_range(last) and (message is None or _is_in_range(message)):
                well_formed = nick.encode(errors="replace").decode()
                return Contact(first, last, message, session, has_connected, has_returned, well_formed)
            return None
        case _:
            return None


def _is_cursor(number: object) -> TypeGuard[int]:
    return type(number) is int and 0 <= number < 1 << 63


def _is_in_range(number: object) -> TypeGuard[int]:
    return type(number) is int and 0 <= number < _END_OF_TIMES
