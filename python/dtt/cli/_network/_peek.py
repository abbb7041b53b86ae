"""``dtt peek``."""

from __future__ import annotations

import argparse
import datetime
import json
import sys

import dtt
from dtt.cli._shared import _configs, _files
from dtt.cli._shared._printable import printable


async def run(options: argparse.Namespace) -> int:
    """Shows the slots, newest first."""
    (name, secret), config = _configs.named_topic(options), _configs.topics(options)
    slots = await dtt.peek(name, secret=secret, protocol=config.protocol, dht=config.dht)
    if options.json:
        print(json.dumps([_as_json(slot) for slot in slots]))
    else:
        _draw(f"The slots of {name.name or 'a ticket' if isinstance(name, dtt.Ticket) else name!r}", slots)
    return 0


def _as_json(slot: dtt.Slot) -> dict[str, object]:
    def value(found: dtt.SlotValue) -> dict[str, object]:
        if found.record is None:
            return {"size": found.size, "problem": found.problem}
        record = found.record
        return {
            "size": found.size,
            "minute": record.minute,
            "publisher": str(record.publisher),
            "addresses": _addresses(record),
            "neighbors": [str(peer) for peer in record.neighbors],
            "message_hashes": [known.hex() for known in record.message_hashes],
        }

    return {"minute": slot.minute, "values": [value(found) for found in slot.values]}


def _addresses(record: dtt.SlotRecord) -> list[str]:
    """People paste this output into bug reports."""
    return [_files.without_secrets(address) for address in record.addresses]


def _time(minute: int) -> str:
    return datetime.datetime.fromtimestamp(60 * minute).strftime("%H:%M")


COLUMNS = ("slot", "signed", "publisher", "addresses", "neighbors", "messages", "bytes")
ABOUT = "Local times. A slot is named by its beginning. A record tells what its publisher knew when it was signed."


def _rows(slots: list[dtt.Slot]) -> list[tuple[str, ...]]:
    rows: list[tuple[str, ...]] = []
    for slot in slots:
        if not slot.values:
            rows.append((_time(slot.minute), "", "(empty)"))
        for found in slot.values:
            record = found.record
            if record is None:
                told = (found.problem or "").removeprefix("record: ")
                rows.append((_time(slot.minute), "", f"({printable(told)})", "", "", "", str(found.size)))
                continue
            counts = (str(len(record.neighbors)), str(len(record.message_hashes)), str(found.size))
            addresses = " ".join(map(printable, _addresses(record)))
            times = (_time(slot.minute), _time(record.minute))
            rows.append((*times, record.publisher.short(), addresses, *counts))
    return rows


def _draw(title: str, slots: list[dtt.Slot]) -> None:
    rows = _rows(slots)
    try:
        from rich.console import Console
        from rich.table import Table
        from rich.text import Text
    except ImportError:
        for row in (COLUMNS, *rows):
            print("\t".join(row))
        print(ABOUT)
        return
    table = Table(title=Text(title), title_justify="left", caption=ABOUT, caption_justify="left")
    for column in COLUMNS:
        table.add_column(column, justify="right" if column in ("neighbors", "messages", "bytes") else "left")
    for row in rows:
        # Text of others is shown as it is, and never as markup.
        table.add_row(*(Text(part, style="dim" if part.startswith("(") else "") for part in row))
    Console(file=sys.stdout).print(table)
