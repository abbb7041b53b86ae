"""A chat for a team, with a place for files of any size.

usage: team_drop.py TICKET-FILE NAME

One of you makes the ticket, and gives the file to the others:     dtt ticket > team.ticket
The chat begins with the last lines, also those that were said while you were away. What you type is said to all, except:

/who            shows who is there
/drop PATH      offers a file to all. It stays where it is
/files          shows what was offered
/get 3          fetches file 3 into the folder team.files beside the ticket. After an interruption, the same command goes on
/quit           ends the program, as Ctrl-C and Ctrl-D do

Whoever has fetched a file offers it, too. So its owner may leave.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import os
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from chat import node_config, printable, read_lines

import dtt

#: Files are fetched in pieces of so many bytes, so many at once. A slow line needs small ones.
PIECE = 1 << 18
AT_ONCE = 4
#: A member that gives no piece within so many seconds may have gone. Then others are asked.
PATIENCE = 15
#: The chat begins with so many lines.
LAST = 20


@dataclass(frozen=True)
class Drop:
    """A file that somebody has offered."""

    name: str
    size: int
    digest: str


class Shelf:
    """The files that were offered, and those that are on this machine."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir(exist_ok=True)
        self.drops: list[Drop] = []
        self.index = folder / ".index.json"
        self.paths: dict[str, str] = json.loads(self.index.read_text()) if self.index.exists() else {}

    def add(self, digest: str, path: Path) -> None:
        """This machine has a file. It offers it also after a restart."""
        self.paths[digest] = str(path.resolve())
        new = self.index.with_suffix(".new")
        new.write_text(json.dumps(self.paths))
        new.replace(self.index)

    def drop(self, path: Path) -> Drop:
        digest = digest_of(path)
        self.add(digest, path)
        return Drop(path.name, path.stat().st_size, digest)

    def part(self, drop: Drop) -> Path:
        """Where the pieces of a file are until all have come."""
        return self.folder / f".{drop.digest}.part"

    def answer(self, request: dtt.Request) -> bytes:
        """A piece of a file that this machine has. Members name files by their digests, so they get no others."""
        digest, _, place = request.content.decode().partition(" ")
        with contextlib.suppress(KeyError, OSError, ValueError), open(self.paths[digest], "rb") as file:
            file.seek(int(place))
            if piece := file.read(PIECE):
                return piece
        raise dtt.RefusedError("this file is not here")

    def finish(self, drop: Drop, part: Path) -> Path:
        """Checks a file that has come, and gives it its name."""
        if digest_of(part) != drop.digest:
            part.unlink()
            raise ValueError("it is not what was offered. Perhaps its owner has changed it")
        # The name is somebody else's choice. It must not lead out of the folder, nor replace or hide a file.
        name = Path(drop.name.replace("\\", "/")).name.lstrip(".") or "file"
        path = next(path for path in names(self.folder / name) if not path.exists())
        part.rename(path)
        self.add(drop.digest, path)
        return path


def names(path: Path) -> Iterator[Path]:
    yield path
    for number in range(2, sys.maxsize):
        yield path.with_name(f"{number}-{path.name}")


def digest_of(path: Path) -> str:
    found = hashlib.sha256()
    with path.open("rb") as file:
        while piece := file.read(PIECE):
            found.update(piece)
    return found.hexdigest()


async def fetch(topic: dtt.Topic, drop: Drop, part: Path) -> None:
    """Fetches a file by pieces from whoever has it. What has come stays on the disk."""
    with part.open("ab") as file:
        while file.tell() < drop.size:
            for member in await topic.members():
                with contextlib.suppress(dtt.DttError):
                    while places := range(file.tell(), drop.size, PIECE)[:AT_ONCE]:
                        asked = (topic.request(member, f"{drop.digest} {place}".encode(), PATIENCE) for place in places)
                        file.write(b"".join(await asyncio.gather(*asked)))
            await asyncio.sleep(0.5)


class Chat:
    def __init__(self, name: str, shelf: Shelf) -> None:
        self.name = name
        self.shelf = shelf
        self.fetching: dict[str, asyncio.Task[None]] = {}

    def line(self, text: str, **more: object) -> bytes:
        """A line as `dtt chat` sends it, too: its users can take part."""
        return json.dumps({"nick": self.name, "text": text, "id": os.urandom(8).hex(), **more}).encode()

    def show(self, event: dtt.Event, is_old: bool) -> None:
        match event:
            case dtt.Received():
                line = self.hear(event.content)
                assert event.sent_at, "protocol version 2 dates every message"
                if not is_old:
                    print(f"{event.sent_at.astimezone():%d %b %H:%M} {line}" if event.replayed else line)
            case dtt.MemberJoined(member):
                print(printable(f"* {member.nick} is here"))
            case dtt.MemberLeft(member):
                print(printable(f"* {member.nick} has left"))
            case dtt.Missed(count=count):
                print(f"* {count} messages are lost: nobody has them")
            case _:
                pass

    def hear(self, content: bytes) -> str:
        """Takes in what a member has sent, and returns it as a line for people."""
        try:
            said = json.loads(content)
            nick, text = str(said["nick"]), str(said["text"])
        except ValueError, KeyError, TypeError, RecursionError:
            return "? " + printable(content.decode(errors="replace"))[:1000]
        match said.get("drop"):
            case [str(name), int(size), str(digest)] if len(digest) == 64 and digest.isalnum():
                drop = Drop(name, size, digest)
                if drop not in self.shelf.drops:
                    self.shelf.drops.append(drop)
                text += f": /get {self.shelf.drops.index(drop) + 1}"
            case _:
                pass
        return printable(f"{nick}: {text}")

    def files(self) -> Iterator[str]:
        for number, drop in enumerate(self.shelf.drops, 1):
            part = self.shelf.part(drop)
            state = f"{100 * part.stat().st_size // max(drop.size, 1)} % are here" if part.exists() else ""
            yield printable(f"{number:3} {drop.name}, {drop.size:,} bytes  {self.shelf.paths.get(drop.digest, state)}")

    async def get(self, topic: dtt.Topic, drop: Drop) -> None:
        part = self.shelf.part(drop)
        try:
            await fetch(topic, drop, part)
            path = await asyncio.to_thread(self.shelf.finish, drop, part)
            print(printable(f"* {drop.name} is here: {path}"))
        except (OSError, ValueError, dtt.DttError) as error:
            print(printable(f"* {drop.name} was not fetched: {error}"))
        finally:
            del self.fetching[drop.digest]

    async def do(self, topic: dtt.Topic, line: str) -> None:
        """What a typed line asks for. Raises ValueError or OSError with a text for the user."""
        command, _, rest = line.partition(" ")
        match command:
            case "/who":
                print(printable(", ".join([self.name, *(member.nick or "?" for member in await topic.members())])))
            case "/files":
                print("\n".join(self.files()) or "* nobody has offered a file")
            case "/drop":
                drop = await asyncio.to_thread(self.shelf.drop, Path(rest.strip()).expanduser())
                text = f"offers {drop.name} ({drop.size:,} bytes)"
                await topic.broadcast(self.line(text, drop=[drop.name, drop.size, drop.digest]))
            case "/get":
                if not rest.strip().isdecimal() or not 0 < int(rest) <= len(self.shelf.drops):
                    raise ValueError("/get needs a number of /files")
                drop = self.shelf.drops[int(rest) - 1]
                if drop.digest in self.shelf.paths or drop.digest in self.fetching:
                    raise ValueError("this file is here, or on its way: /files")
                self.fetching[drop.digest] = asyncio.create_task(self.get(topic, drop))
            case _ if line.startswith("/"):
                raise ValueError(f"{command} is unknown. There are /who, /drop, /files, /get and /quit")
            case _ if line:
                await topic.broadcast(self.line(line))
            case _:
                pass


async def type_in(topic: dtt.Topic, chat: Chat) -> None:
    lines = read_lines()
    while (line := (await lines.get())) and line.strip() != "/quit":
        try:
            await chat.do(topic, line.strip())
        except (OSError, ValueError, dtt.DttError) as error:
            print("* not done:", error)
    await topic.close()


async def main(ticket: Path, name: str) -> None:
    shelf = Shelf(ticket.with_suffix(".files"))
    chat = Chat(name, shelf)
    # The node's folder has its key. With a new key for each run, others could get the runs' lines out of order.
    async with dtt.Node(node_config(), dir=ticket.with_suffix(".node"), state_dir=ticket.with_suffix(".state")) as node:
        access, log = dtt.Ticket(ticket.read_text()), ticket.absolute().with_suffix(".log")
        async with node.join(access, log=log, nick=name, on_request=shelf.answer) as topic:
            typing, watching = asyncio.create_task(type_in(topic, chat)), asyncio.create_task(topic.members())
            last = topic.cursor_before(LAST)
            # Each start reads the whole log, which has the list of files. So there is no position to commit.
            async for event in topic.events(after=None):
                chat.show(event, is_old=isinstance(event, dtt.Received) and (event.cursor or 0) <= last)
            await asyncio.gather(typing, watching)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    try:
        asyncio.run(main(Path(sys.argv[1]), sys.argv[2]))
    except KeyboardInterrupt:
        pass
    except (OSError, ValueError, dtt.DttError) as error:
        sys.exit(f"team_drop: {error}")
