"""Sensors, and a display that loses none of their readings, even if it is switched off for days.

usage: dashboard.py sensor TICKET-FILE KEY      publishes each line of its input as a reading of KEY, such as kitchen/temp
       dashboard.py display TICKET-FILE         prints the newest value of each key, and each reading once

Make a ticket, and give each program a copy in a folder of its own:     dtt ticket > house.ticket
Each program keeps its key and its log there. A sensor's log holds the readings until the display is back.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
from pathlib import Path

from chat import node_config, printable, read_lines

import dtt


async def sensor(topic: dtt.Topic, key: str) -> None:
    lines = read_lines()
    while line := await lines.get():
        reading = line.strip()
        await topic.set(key, reading.encode())
        await topic.broadcast(f"{key} {reading}".encode())
        print("stored", reading, flush=True)


async def show_values(topic: dtt.Topic) -> None:
    async for value in topic.watch("#"):
        content = "is deleted" if value.content is None else value.content.decode(errors="replace")
        print("now:", printable(f"{value.key} {content}"), flush=True)


async def move_cursor(topic: dtt.Topic, saved: Path) -> None:
    """An earlier version of this program kept its cursor in a file."""
    if saved.exists():
        # The cursor is invalid if the log was replaced. The reader then begins at the start of the log.
        with contextlib.suppress(dtt.InvalidArgumentError):
            await topic.commit(int(saved.read_text()))
        saved.unlink()


async def show_readings(topic: dtt.Topic) -> None:
    async for event in topic:
        if isinstance(event, dtt.Received):
            print("reading:", printable(event.content.decode(errors="replace")), flush=True)
            await topic.commit(event.cursor)
        elif isinstance(event, dtt.Missed | dtt.Lagged):
            print("some readings are missing", flush=True)


async def main(file: Path, key: str | None) -> None:
    ticket = dtt.Ticket(file.read_text())
    async with dtt.Node(node_config(), dir=file.parent) as node:
        topic = await node.join(ticket, log=f"{file.stem}.log", options="log.reader=display")
        if key is None:
            await move_cursor(topic, file.with_suffix(".cursor"))
            await asyncio.gather(show_values(topic), show_readings(topic))
        else:
            await sensor(topic, key)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        match sys.argv[1:]:
            case ["sensor", file, key]:
                asyncio.run(main(Path(file), key))
            case ["display", file]:
                asyncio.run(main(Path(file), None))
            case _:
                sys.exit(__doc__)
