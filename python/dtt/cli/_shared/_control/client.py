"""A later command's end of the control socket."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Generator
from typing import Any

from dtt.cli._shared import _files, _job, _notices
from dtt.cli._shared._console import Console
from dtt.cli._shared._control import record, wire
from dtt.cli._shared._control.record import Busy, Contact, Subject, Unreachable
from dtt.cli._shared._exit import Failed

#: How long a holder may be without a socket while it starts or ends, in seconds.
UNREACHABLE_TIMEOUT = 10

#: After how many seconds a wait without a limit is reported.
NOTICE_AFTER = 5


class Connection:
    """Carries one request to a holder."""

    def __init__(self, contact: Contact, kind: str) -> None:
        self.holder = contact.record
        self._who = f"{self.holder}, which holds this {kind},"
        self._has_begun = False
        self._code_if_lost = 1
        problems: list[str] = []
        for address in contact.addresses:
            try:
                self._channel = self._open(address)
                return
            except TimeoutError, BlockingIOError:
                raise self._silent() from None
            except (OSError, EOFError) as error:
                problems.append(f"{_files.shown(address)}: {getattr(error, 'strerror', None) or error}")
        raise Unreachable(f"{self._who} cannot be reached: {problems[0]}")

    def ask(
        self, *request: object, console: Console | None = None, file: str | None = None, code_if_lost: int = 1
    ) -> Any:
        """Returns the holder's result. The request's work may use ``console`` and write ``file``.

        Raises Busy if the work has not begun and can be asked for again.
        """
        self._code_if_lost = code_if_lost
        with contextlib.closing(self._channel):
            self._exchange(wire.HELLO, None, None)
            return self._exchange(request, console, file)

    def close(self) -> None:
        self._channel.close()

    def _open(self, address: str) -> wire.Channel:
        with contextlib.ExitStack() as on_failure:
            channel = wire.Channel.connect(address)
            on_failure.callback(channel.close)
            channel.authenticate(self.holder.secret, is_holder=False)
            on_failure.pop_all()
        return channel

    def _exchange(self, request: tuple[object, ...], console: Console | None, file: str | None) -> Any:
        with self._watching():
            self._channel.send(*request)
        while True:
            with self._watching():
                message = self._channel.receive()
            match message:
                case "result", result:
                    return result
                case "working", int(safe_count) if console is not None:
                    console.safe_count = max(console.safe_count, safe_count)
                case "working", _:
                    pass
                case "begun", _:
                    self._has_begun = True
                case "busy", str(reason):
                    raise Busy(reason)
                case "failed", [int(code), str(reason)]:
                    raise Failed(code, reason)
                case "error", [_, str(reason)]:
                    raise OSError(reason)
                case "file", _ if file is not None:
                    with self._watching():
                        self._channel.send_file(file)
                case "read", [int(limit)] if console is not None:
                    batch = console.read(limit)
                    with self._watching():
                        self._channel.send(batch)
                case "write" | "print" | "tell" | "check_reader" as name, [*arguments] if console is not None:
                    getattr(console, name)(*arguments)
                case _:
                    raise self._lost("cannot be understood")

    @contextlib.contextmanager
    def _watching(self) -> Generator[None]:
        try:
            yield
        except TimeoutError, BlockingIOError:
            raise self._silent() from None
        except wire.Malformed:
            raise self._lost("cannot be understood") from None
        except OSError, EOFError:
            if self._has_begun:
                raise self._lost("has ended") from None
            raise Unreachable(f"{self._who} has closed the connection") from None

    def _silent(self) -> Failed:
        return self._lost(f"has not answered for {wire.SILENCE} s")

    def _lost(self, how: str) -> Failed:
        return Failed(self._code_if_lost if self._has_begun else 1, f"{self._who} {how}")


def connect(subject: Subject) -> Connection | None:
    """A connection to the process that holds a key or a log, if one does. Raises Unreachable."""
    contact = record.find(subject)
    return None if contact is None else Connection(contact, subject.kind)


def retrying[T](attempt: Callable[[], T], limit: float = math.inf) -> T:
    """Repeats an attempt while it raises Busy, for up to ``limit`` seconds."""
    began = reached_at = time.monotonic()
    problem, is_told = None, limit != math.inf
    for _ in _job.attempts(limit, max_pause=0.2):
        try:
            return attempt()
        except Busy as busy:
            problem = busy
        now = time.monotonic()
        if not isinstance(problem, Unreachable):
            reached_at = now
        if now - reached_at > UNREACHABLE_TIMEOUT:
            break
        if reached_at - began > NOTICE_AFTER and not is_told:
            is_told = True
            _notices.tell(f"waiting: {problem}")
    raise OSError(str(problem))
