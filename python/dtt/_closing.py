"""When closing gives up its wait for an acknowledgment, so that an exception is neither delayed nor masked."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Generator
from typing import Protocol

from dtt._errors import UnconfirmedError


class _Closable(Protocol):
    """A native node or topic."""

    def end_close_wait(self) -> None: ...


def is_failure(error: BaseException | None) -> bool:
    """``sys.exit(0)`` claims success, so it has to deliver like any other normal end."""
    if isinstance(error, SystemExit):
        return error.code not in (0, None)
    return error is not None


def interruption() -> BaseException | None:
    """The Ctrl-C, cancellation or exit during which the program calls ``close``, as in a ``finally`` clause.

    An ordinary exception does not count. Python cannot tell ``finally`` from an ``except`` clause that publishes an alarm
    and then goes on, and such a program must learn that its alarm is lost.
    """
    error = sys.exc_info()[1]
    return None if isinstance(error, Exception) else error


def has_program_failed() -> bool:
    """Whether an uncaught exception ends the interpreter. An interactive session survives its exceptions."""
    return not hasattr(sys, "ps1") and is_failure(getattr(sys, "last_value", None))


@contextlib.contextmanager
def yielding_to(error: BaseException | None, native: _Closable) -> Generator[None]:
    """Surrounds the wait for a close. The engine logs an unacknowledged message in any case."""
    if not is_failure(error):
        yield
        return

    native.end_close_wait()
    with contextlib.suppress(UnconfirmedError):
        yield
