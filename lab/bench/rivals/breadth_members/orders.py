"""The orders that breadth.py gives to its members, and the contents that they exchange. Every member in this folder obeys them.

An order is a line ``NAME FIRST COUNT SIZE TEXT``. It concerns COUNT contents of SIZE bytes, which are numbered from FIRST.
A content is its number in 16 decimal digits, followed by dots. The key of a value is ``TEXT/NUMBER``.

A member answers with one line, which is empty unless the order has a result. If a call fails, or if the member gets anything
but the expected contents, it exits with a complaint.

| order | what the member does |
|---|---|
| create | returns the ticket of a new topic |
| open | starts a node with the options TEXT, and returns its id |
| join | joins with the ticket TEXT, and returns a ticket with its own addresses |
| joined, subscribe, flush, close | makes the call of that name |
| send, receive | broadcasts the contents, or expects them in order |
| ping, pong | broadcasts each content and expects it back, or the reverse |
| confirm | posts each content, and waits until a keeper has it |
| consume | expects each content, and commits its cursor |
| read_stored | expects the whole log to be these contents |
| read_page | reads the log's last page COUNT times. The page begins with the content FIRST |
| backup | copies the log to the path TEXT |
| set, get | writes each value, or reads it from the node's own table |
| find | catches up with the other member for each key, and reads its value |
| list | catches up once, and expects all values under TEXT to be these |
| watch | follows the keys under TEXT until it has seen each value |
| serve | answers each later request with its own content |
| request | sends each content to the member TEXT, and expects it back |
| members | lists the members COUNT times, and expects only the member TEXT |
| send_file | publishes the file TEXT |
| save_file | saves the next file in the folder TEXT, and returns its path |
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterable

DIGITS = 16
#: The messages on a page of the log.
PAGE = 50


class Order:
    def __init__(self, line: str) -> None:
        self.name, first, count, size, self.text = line.removesuffix("\n").split(" ", 4)
        self.first = int(first)
        self.numbers = range(self.first, self.first + int(count))
        self.filler = b"." * (int(size) - DIGITS)

    def content(self, number: int) -> bytes:
        return b"%0*d" % (DIGITS, number) + self.filler

    def key(self, number: int) -> str:
        return f"{self.text}/{number}"

    def check(self, number: int, content: bytes | None) -> None:
        if content != self.content(number):
            raise ValueError(f"{self.name}: the content {number} is missing or wrong")

    def check_run(self, contents: Iterable[bytes], count: int) -> None:
        """Expects exactly so many contents, in order."""
        for number, content in zip(range(self.first, self.first + count), contents, strict=True):
            self.check(number, content)

    def tick_off(self, unseen: set[int], key: str, content: bytes | None) -> None:
        """Checks a value, which may come in any order, but only once."""
        number = int(key.rpartition("/")[2])
        self.check(number, content)
        unseen.remove(number)


async def obey_in_loop(member: object) -> None:
    """Calls the member's coroutine for each order. The event loop reads the orders, since a thread would add to the figures."""
    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async for line in lines:
        order = Order(line.decode())
        result = await getattr(member, order.name)(order)
        print(result or "", flush=True)
