"""Warns when a callback or a request handler cannot run because its event loop does not."""

from __future__ import annotations

import logging
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING

from dtt import _clock, _logging, _timers

if TYPE_CHECKING:
    import asyncio

#: How long work may wait for its loop before the warning, in seconds.
LIMIT = 5.0


class Watchdog:
    """Watches one callback or handler, and warns at most once.

    ``subject`` names the function, and ``call`` the method that has registered it. A loop is also woken when a topic
    closes, so before it warns, the watchdog asks its owner's method ``has_work``, in another thread.
    """

    def __init__(self, subject: str, call: str, has_work: Callable[[], bool] | None = None) -> None:
        self._subject = subject
        self._call = call
        # Weak, since a timer must not keep the program's function alive, which may refer to a node.
        self._has_work = None if has_work is None else weakref.WeakMethod(has_work)
        #: The loop that has yet to run the work, and the time at which to warn.
        self._pending: tuple[asyncio.AbstractEventLoop, float] | None = None
        self._has_timer = False
        self._has_warned = False

    @property
    def is_waiting(self) -> bool:
        return self._pending is not None

    def scheduled(self, loop: asyncio.AbstractEventLoop) -> None:
        """Work is about to be handed to the loop."""
        if self._pending is None:
            deadline = _clock.now() + LIMIT
            self._pending = (loop, deadline)
            self._check_at(deadline)

    def started(self) -> None:
        """The loop has begun the work."""
        self._pending = None

    def _check_at(self, deadline: float) -> None:
        # One timer serves all the work of LIMIT seconds, so a busy topic does not pay for a timer with each event.
        if not self._has_timer:
            self._has_timer = True
            _timers.call_at(deadline, self._check)

    def _check(self) -> None:
        self._has_timer = False
        pending = self._pending
        if pending is None or self._has_warned:
            return

        loop, deadline = pending
        if _clock.now() < deadline:
            self._check_at(deadline)
        elif self._is_work_left():
            self._has_warned = True
            _logging.hand_over(_logging.logger, logging.WARNING, self._warning(loop))

    def _is_work_left(self) -> bool:
        if self._has_work is None:
            return True
        has_work = self._has_work()
        return has_work is not None and has_work()

    def _warning(self, loop: asyncio.AbstractEventLoop) -> str:
        if loop.is_closed():
            state, remedy = "is closed", "use dtt in another loop, where the calls will resume"
        elif loop.is_running():
            state, remedy = "is blocked", "do not block the loop"
        else:
            state, remedy = "has stopped", "keep the loop running"
        return (
            f"{self._subject} has waited {LIMIT:g} s for its event loop, which {state}: "
            f"pass thread=True to {self._call} to run it in a thread, or {remedy}"
        )


def name_of(function: object) -> str:
    """A name for a warning. The ``repr`` of a partial or of a bound method could show secrets."""
    return str(getattr(function, "__qualname__", type(function).__qualname__))
