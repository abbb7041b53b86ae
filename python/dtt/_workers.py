"""Threads for calls that may block. Starting a thread would cost more than most handlers of requests do."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable

#: How long a thread stays without a call, in seconds.
IDLE_TIMEOUT = 1.0


class Workers:
    """Gives each call to an idle thread or a new one, so that no call waits for another.

    The exit of the interpreter would wait for the threads of a ``ThreadPoolExecutor``, and so for a blocked handler.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._calls: queue.Queue[Callable[[], object]] = queue.Queue()
        #: Counts the waiting threads that no call has claimed.
        self._idle = threading.Semaphore(0)

    def run(self, call: Callable[[], object]) -> None:
        """Raises RuntimeError if a thread is needed, and the system has none left."""
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._work, name=self._name, daemon=True).start()
        self._calls.put(call)

    def _work(self) -> None:
        call: Callable[[], object] | None = self._calls.get()
        while call is not None:
            call()
            # An idle thread must not keep the handler or its request alive.
            del call
            call = self._next_call()

    def _next_call(self) -> Callable[[], object] | None:
        self._idle.release()
        try:
            return self._calls.get(timeout=IDLE_TIMEOUT)
        except queue.Empty:
            is_unclaimed = self._idle.acquire(blocking=False)
            return None if is_unclaimed else self._calls.get()
