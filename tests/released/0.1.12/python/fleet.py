"""A server that sends commands to devices. The devices can only read, and a stolen one is shut out.

usage: fleet.py server FOLDER                   creates the topic at its first start, and writes FOLDER/ticket
       fleet.py id FOLDER                       prints the id of the device that has this folder
       fleet.py device FOLDER TICKET-FILE       prints each command once, also those that were sent while it was off

A device skips the commands from before its first start, so its clock and the server's must be set by then.

Each program keeps its key and its log in its FOLDER. What you type at the server is sent to all devices, except:

/admit ID       lets a device join as a reader
/remove ID      shuts a device out permanently
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import time
from pathlib import Path

from chat import node_config, printable, read_lines

import dtt


def save(file: Path, content: bytes) -> None:
    """A rename leaves the old content or the new one, even if the program is killed meanwhile."""
    draft = file.with_suffix(".new")
    draft.write_bytes(content)
    draft.replace(file)


def first_start(folder: Path) -> float:
    file = folder / "first-start"
    if not file.exists():
        # A device that has run commands before is owed all that follow.
        since = 0 if (folder / "cursor").exists() else time.time()
        save(file, str(since).encode())
    return float(file.read_text())


async def obey(topic: dtt.Topic, line: str) -> None:
    match line.split():
        case ["/admit", device]:
            await topic.grant(dtt.NodeId(device), "reader")
        case ["/remove", device]:
            await topic.remove(dtt.NodeId(device))
        case _:
            await topic.broadcast(line.encode())


async def server(folder: Path) -> None:
    file = folder / "ticket"
    async with dtt.Node(node_config(), dir=folder) as node:
        if not file.exists():
            save(file, str(dtt.Ticket.managed(node.id)).encode())
        async with node.join(dtt.Ticket(file.read_text()), log="log") as topic:
            lines = read_lines()
            while line := await lines.get():
                try:
                    await obey(topic, line.strip())
                    print("done:", line.strip(), flush=True)
                except dtt.DttError as error:
                    print("failed:", error, flush=True)


async def device(folder: Path, ticket: dtt.Ticket) -> None:
    async with dtt.Node(node_config(), dir=folder) as node:
        since = first_start(folder)
        topic = await node.join(ticket, log="log", options="log.reader=device")
        # An earlier version of this program kept its cursor in a file.
        if (saved := folder / "cursor").exists():
            # The cursor is invalid if the log was replaced. The reader then begins at the start of the log.
            with contextlib.suppress(dtt.InvalidArgumentError):
                await topic.commit(int(saved.read_text()))
            saved.unlink()

        async for event in topic:
            if isinstance(event, dtt.Received):
                # A new log fetches all old messages, and a new device must not run last month's "factory reset".
                if event.sent_at is not None and event.sent_at.timestamp() < since:
                    print("skipped a command from before the first start", flush=True)
                else:
                    print("command:", printable(event.content.decode(errors="replace")), flush=True)
                with contextlib.suppress(dtt.ClosedError):
                    await topic.commit(event.cursor)
            elif isinstance(event, dtt.Missed | dtt.Lagged):
                print("some commands are missing", flush=True)
    sys.exit("the topic has closed: this device was removed")


if __name__ == "__main__":
    os.umask(0o077)  # The ticket is a secret.
    with contextlib.suppress(KeyboardInterrupt):
        match sys.argv[1:]:
            case ["server", folder]:
                asyncio.run(server(Path(folder)))
            case ["id", folder]:
                print(dtt.Node(dir=folder).id)
            case ["device", folder, file]:
                asyncio.run(device(Path(folder), dtt.Ticket(Path(file).read_text())))
            case _:
                sys.exit(__doc__)
