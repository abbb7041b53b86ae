"""The scenarios' side of the line protocol that README.md describes."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import IntEnum


class Code(IntEnum):
    """The numbers of errors, which are the same in every language."""

    INVALID_ARGUMENT = 1
    TOO_LARGE = 2
    CLOSED = 3
    TIMEOUT = 4
    BIND = 5
    REFUSED = 10
    NOT_A_MEMBER = 11
    UNSUPPORTED = 12
    BUSY = 13
    LOST = 14
    SYSTEM = 109


@dataclass(frozen=True)
class Outcome:
    """How a command has ended."""

    kind: str
    text: str
    code: int | None = None
    is_written: bool = False
    is_log_locked: bool = False
    refusal: str = ""


@dataclass
class Command:
    """A command that the driver has been given."""

    id: int
    line: str
    outcome: asyncio.Future[Outcome]
    items: list[list[str]] = field(default_factory=list)
    has_news: asyncio.Event = field(default_factory=asyncio.Event)

    async def ok(self) -> str:
        outcome = await self.outcome
        assert outcome.kind == "ok", f"{self.line}: {outcome}"
        return outcome.text

    async def fails(self, code: Code, text: str = "", *, is_written: bool = False, is_log_locked: bool = False) -> None:
        outcome = await self.outcome
        assert outcome.code == code and text in outcome.text, f"{self.line}: {outcome}, not {code.name} {text}"
        assert (outcome.is_written, outcome.is_log_locked) == (is_written, is_log_locked), f"{self.line}: {outcome}"
        assert bool(outcome.refusal) == (code == Code.REFUSED), f"{self.line}: {outcome}"

    async def is_refused(self, refusal: str, text: str = "") -> None:
        await self.fails(Code.REFUSED, text)
        assert self.outcome.result().refusal == refusal, f"{self.line}: {self.outcome.result()}, not {refusal}"

    async def until(self, holds: Callable[[], bool]) -> None:
        """Waits until something is true of the items."""
        while not holds():
            assert not self.outcome.done(), f"{self.line}: {self.outcome.result()} after {self.items[-5:]}"
            self.has_news.clear()
            await self.has_news.wait()


@dataclass(frozen=True)
class Call:
    """A call of a handler. It ends as `resumed` or `canceled`."""

    id: str
    author: str
    content: bytes
    end: asyncio.Future[str]


class Driver:
    """A running driver."""

    def __init__(self, process: asyncio.subprocess.Process, command: list[str]) -> None:
        assert process.stdin and process.stdout
        self._input, self._output = process.stdin, process.stdout
        self.command = command
        self.pid = process.pid
        self._ids = itertools.count(1)
        #: What has not ended, by id.
        self.commands: dict[int, Command] = {}
        self.calls: dict[str, Call] = {}
        self.on_call: Callable[[Call], object] = lambda call: None
        #: All that the driver has written to its error output.
        self.diagnostics = bytearray()

    def begin(self, *words: object) -> Command:
        line = " ".join(word.hex() if isinstance(word, bytes) else str(word) for word in words)
        command = Command(next(self._ids), line[:150], asyncio.get_running_loop().create_future())
        self.commands[command.id] = command
        self._input.write(f"{command.id} {line}\n".encode())
        return command

    async def do(self, *words: object) -> str:
        return await self.begin(*words).ok()

    async def items(self, *words: object) -> list[list[str]]:
        command = self.begin(*words)
        await command.ok()
        return command.items

    def cancel(self, command: Command) -> None:
        self._input.write(f"{command.id} cancel\n".encode())

    def end(self) -> None:
        self._input.close()

    async def listen(self) -> None:
        """Dispatches the driver's lines until it has ended."""
        async for line in self._output:
            if not line.endswith(b"\n"):
                # The process has ended in the middle of this line.
                return
            id, kind, *words = line.decode().removesuffix("\n").split(" ")
            if id != "0":
                self._reply(self.commands[int(id)], kind, words)
            elif kind == "asked":
                call = Call(words[0], words[1], bytes.fromhex(words[2]), asyncio.get_running_loop().create_future())
                self.calls[call.id] = call
                self.on_call(call)
            else:
                self.calls.pop(words[0]).end.set_result(kind)

    def _reply(self, command: Command, kind: str, words: list[str]) -> None:
        command.has_news.set()
        if kind == "item":
            command.items.append(words)
            return
        del self.commands[command.id]
        code = int(words.pop(0)) if kind == "error" else None
        is_written = kind == "error" and words.pop(0) == "true"
        is_log_locked = kind == "error" and words.pop(0) == "true"
        refusal = words.pop(0) if kind == "error" else ""
        command.outcome.set_result(Outcome(kind, " ".join(words), code, is_written, is_log_locked, refusal))
