"""One member fetches a file from another in pieces, is interrupted, and resumes. Both run in this process.

usage: file_transfer.py
"""

import asyncio
import hashlib
import os
import tempfile
from collections.abc import Callable
from pathlib import Path

import dtt

PIECE = 1 << 20


def digest(path: Path) -> bytes:
    found = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(PIECE):
            found.update(piece)
    return found.digest()


def offer(path: Path) -> Callable[[dtt.Request], bytes]:
    """Answers requests for pieces of this file, and for its hash."""

    def answer(request: dtt.Request) -> bytes:  # a function: it runs in a thread, so it may read files
        if not request.content:
            return digest(path)
        with open(path, "rb") as file:
            file.seek(int.from_bytes(request.content, "big"))
            return file.read(PIECE)

    return answer


async def fetch(topic: dtt.Topic, member: dtt.NodeId, path: Path) -> None:
    """Fetches the file that a member offers."""
    part = path.with_name(path.name + ".part")
    with part.open("ab") as file:
        pieces = [b"?"]
        while all(pieces):  # the piece after the end is empty
            places = [file.tell() + number * PIECE for number in range(4)]
            pieces = await asyncio.gather(*(topic.request(member, place.to_bytes(8, "big")) for place in places))
            file.write(b"".join(pieces))
    if await asyncio.to_thread(digest, part) != await topic.request(member, b"", timeout=600):
        part.unlink()
        raise ValueError("the file has changed on its way: fetch it again")
    part.rename(path)


async def main() -> None:
    ticket, folder = dtt.Ticket.create("Files"), Path(tempfile.mkdtemp())
    (folder / "film").write_bytes(os.urandom(20_000_000))
    async with dtt.Node() as owner, dtt.Node() as guest:
        async with owner.join(ticket, on_request=offer(folder / "film")), guest.join(ticket) as topic:
            await topic.joined()
            copy = folder / "copy"
            try:
                await asyncio.wait_for(fetch(topic, owner.id, copy), 0.05)
            except asyncio.TimeoutError:
                print("interrupted")
            if not copy.exists():
                await fetch(topic, owner.id, copy)
            print(copy.read_bytes() == (folder / "film").read_bytes())  # prints: True


if __name__ == "__main__":
    asyncio.run(main())
