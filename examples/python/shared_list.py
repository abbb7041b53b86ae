"""A family's list, for shopping or packing. Each member has all of it, and can change it without a network: the others get the
changes when they meet again.

usage: shared_list.py TICKET-FILE NAME

One of you makes the ticket, and gives the file to the others:     dtt ticket > family.ticket
The list is kept beside it, in family.log. What you type goes onto the list, except:

/done 2         ticks number 2 off. /undo 2 takes that back
/change 2 TEXT  writes something else there
/remove 2       takes it from the list. /clear does so with all that is ticked off
/list           shows the list
/quit           ends the program, as Ctrl-C and Ctrl-D do
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import operator
import sys
import time
import uuid
from datetime import timedelta
from pathlib import Path
from typing import Any

from chat import node_config, printable, read_lines

import dtt

#: What a change may say of an item.
FIELDS = {"text": str, "by": str, "done": bool, "gone": bool}
#: A longer line was pasted by mistake.
LONGEST = 500


class SharedList:
    """What all changes together say. Members get them in different orders, and have the same list in the end: of each field of an
    item, the last change counts."""

    def __init__(self) -> None:
        self.items: dict[str, dict[str, tuple[int, str, Any]]] = {}
        #: An item keeps its number while it is on the list, and the next one has another, whatever others do meanwhile.
        self.numbers: dict[int, str] = {}
        self.last_number = 0
        #: The time of the last change. Whoever changes something has seen the older changes, so clocks may be wrong.
        self.last = 0

    def apply(self, content: bytes, author: str) -> None:
        """Takes in a change. Whatever else members send is passed over."""
        with contextlib.suppress(ValueError, TypeError, KeyError, RecursionError):
            change = json.loads(content)
            item, at = str(change["item"]), operator.index(change["at"])
            new = {name: (at, author, change[name]) for name, kind in FIELDS.items() if type(change.get(name)) is kind}
            known = self.items.setdefault(item, {})
            known.update({name: max(value, known.get(name, value)) for name, value in new.items()})
            self.last = max(self.last, at)

    def get(self, item: str, field: str) -> Any:
        return self.items[item].get(field, (0, "", ""))[2]

    def show(self) -> str:
        there = [item for item in self.items if self.get(item, "text") and not self.get(item, "gone")]
        self.numbers = {number: item for number, item in self.numbers.items() if item in there}
        self.last_number *= bool(self.numbers)
        for item in there:
            if item not in self.numbers.values():
                self.last_number += 1
                self.numbers[self.last_number] = item
        lines = [f"--- {len(there)} on the list"]
        for number, item in self.numbers.items():
            mark = "x" if self.get(item, "done") else " "
            lines.append(f"{number:3} [{mark}] {self.get(item, 'text')} ({self.get(item, 'by')})")
        return "\n".join(map(printable, lines))

    def changes(self, line: str, name: str) -> list[bytes]:
        """The changes that a typed line makes. Raises ValueError with a text for the user."""
        command, _, rest = line.partition(" ")
        number, _, text = rest.strip().partition(" ")
        if not line.startswith("/"):
            return [self.change(uuid.uuid4().hex, text=checked(line), by=name)]
        if command == "/clear":
            return [self.change(item, gone=True) for item in self.numbers.values() if self.get(item, "done")]
        if command not in ("/done", "/undo", "/remove", "/change"):
            raise ValueError(f"{command} is unknown. There are /done, /undo, /change, /remove, /clear, /list and /quit")
        if not number.isdecimal() or int(number) not in self.numbers:
            raise ValueError(f"{command} needs a number that is on the list")
        item = self.numbers[int(number)]
        if command == "/change":
            return [self.change(item, text=checked(text), by=name)]
        return [self.change(item, gone=True) if command == "/remove" else self.change(item, done=command == "/done")]

    def change(self, item: str, **fields: str | bool) -> bytes:
        self.last = max(self.last + 1, time.time_ns() // 1_000_000)
        return json.dumps({"item": item, "at": self.last, **fields}).encode()


def checked(text: str) -> str:
    if not 0 < len(text.strip()) <= LONGEST:
        raise ValueError(f"a text of 1 to {LONGEST} characters is needed")
    return text.strip()


async def type_in(topic: dtt.Topic, shared: SharedList, name: str) -> None:
    lines = read_lines()
    while (line := await lines.get()) and line.strip() != "/quit":
        try:
            if line.strip() in ("", "/list"):
                print(shared.show())
                continue
            for change in shared.changes(line.strip(), name):
                await topic.broadcast(change)
        except (ValueError, dtt.DttError) as error:
            print("not done:", error)
    await topic.close()


async def show_changes(shared: SharedList, changed: asyncio.Event) -> None:
    while await changed.wait():
        await asyncio.sleep(0.1)
        changed.clear()
        print(shared.show())


async def main(ticket: Path, name: str) -> None:
    shared, changed = SharedList(), asyncio.Event()
    # The node's folder has its key. With a new key for each run, others could get the runs' items out of order.
    async with dtt.Node(node_config(), dir=ticket.with_suffix(".node"), state_dir=ticket.with_suffix(".state")) as node:
        log, keep = ticket.absolute().with_suffix(".log"), timedelta(days=36_500)
        async with node.join(dtt.Ticket(ticket.read_text()), log=log, keep=keep) as topic:
            typing = asyncio.create_task(type_in(topic, shared, name))
            showing = asyncio.create_task(show_changes(shared, changed))
            async for event in topic.events(after=None):
                match event:
                    case dtt.Received(content=content, author=author):
                        shared.apply(content, str(author))
                        changed.set()
                    case dtt.StateChanged(state="joined"):
                        print("* others are here")
                    case dtt.StateChanged():
                        print("* nobody else is here. They get your changes later")
                    case _:
                        pass
            showing.cancel()
            await typing


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    try:
        asyncio.run(main(Path(sys.argv[1]), sys.argv[2]))
    except KeyboardInterrupt:
        pass
    except (OSError, ValueError, dtt.DttError) as error:
        sys.exit(f"shared_list: {error}")
