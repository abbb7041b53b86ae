"""Ends a command on Ctrl-C, SIGTERM and SIGHUP."""

from __future__ import annotations

import contextlib
import signal
import sys
from collections.abc import Generator
from typing import NoReturn

from dtt.cli._shared import _system
from dtt.cli._shared._exit import HUNG_UP, INTERRUPTED, TERMINATED

#: How long a signal can be deferred, in seconds. A write to a stalled reader never ends by itself.
GRACE_PERIOD = 2


class Handler:
    """Turns signals into SystemExit, so that the node closes. For a service, Ctrl-C and SIGTERM give the code 0."""

    def __init__(self, is_service: bool) -> None:
        self._is_service = is_service
        self._is_deferring = False
        self._code: int | None = None
        # What nohup or a shell has set to be ignored stays so.
        ends = (signal.SIGINT, *_system.ENDS)
        self._handled = [one for one in ends if one == signal.SIGTERM or signal.getsignal(one) != signal.SIG_IGN]
        self.listen()

    def listen(self) -> None:
        """Lets the next signal end the command. After a first signal, that cuts a long wait short."""
        for one in self._handled:
            signal.signal(one, self._handle)

    @contextlib.contextmanager
    def deferred(self) -> Generator[None]:
        """Lets a block finish before a signal ends the command."""
        self._is_deferring = True
        try:
            yield
        finally:
            self._is_deferring = False
            if self._code is not None:
                self._exit()

    def _handle(self, number: int, _frame: object) -> None:
        # A second signal would interrupt the closing, which waits only briefly for peers, and must finish the logs.
        for one in self._handled:
            signal.signal(one, signal.SIG_IGN)
        if sys.platform != "win32" and number == signal.SIGHUP:
            self._code = HUNG_UP
        else:
            self._code = 0 if self._is_service else INTERRUPTED if number == signal.SIGINT else TERMINATED
        self._repeat_if_dropped()
        if not self._is_deferring:
            self._exit()
        if sys.platform != "win32":
            signal.signal(signal.SIGALRM, self._exit)
            signal.alarm(GRACE_PERIOD)

    def _repeat_if_dropped(self) -> None:
        """A signal can interrupt a finalizer, whose exceptions Python drops. The command would then ignore all signals."""
        report = sys.unraisablehook

        def repeat(dropped: sys.UnraisableHookArgs) -> None:
            if dropped.exc_type is not SystemExit:
                report(dropped)
            elif sys.platform == "win32":
                self.listen()
            else:
                signal.signal(signal.SIGALRM, self._exit)
                signal.alarm(1)

        sys.unraisablehook = repeat

    def _exit(self, *_: object) -> NoReturn:
        if sys.platform != "win32":
            signal.alarm(0)
        sys.exit(self._code)
