"""Timers that need no event loop. A loop's own timers stand still while the loop is blocked or its clock is frozen.

One thread runs all timers. Starting and canceling a timer take no lock, because signal handlers and finalizers may do
both at any moment.
"""

from __future__ import annotations

import collections
import contextlib
import heapq
import math
import queue
import threading
from collections.abc import Callable

from dtt import _clock, _green, _services

#: Most timers are canceled long before their deadline. The thread discards them in batches of at least this size.
_BATCH = 256


class Timer:
    """A function that the timers' thread calls once, at a deadline of ``_clock.now``."""

    __slots__ = ("action", "deadline")

    def __init__(self, deadline: float, action: Callable[[], object]) -> None:
        self.deadline = deadline
        self.action: Callable[[], object] | None = action

    def __lt__(self, other: Timer) -> bool:
        return self.deadline < other.deadline

    def cancel(self) -> None:
        self.action = None


#: The timers that the thread has not seen yet.
_started: collections.deque[Timer] = collections.deque()
#: Each item wakes the thread, and says whether the thread goes on.
_wakeups: queue.SimpleQueue[bool] = _green.original("queue", "SimpleQueue")()
#: When the thread will wake by itself. A timer with a later deadline need not wake the thread.
_next_wakeup = math.inf


def call_at(deadline: float, action: Callable[[], object]) -> Timer:
    timer = Timer(deadline, action)
    _started.append(timer)
    if deadline < _next_wakeup or len(_started) >= _BATCH:
        _wakeups.put(True)
    return timer


def stop() -> None:
    _wakeups.put(False)


def run() -> None:
    """Calls the timers until :func:`stop`."""
    global _next_wakeup
    heap: list[Timer] = []
    size_limit = _BATCH
    goes_on = True
    while goes_on:
        _next_wakeup = math.inf
        while _started:
            heapq.heappush(heap, _started.popleft())

        if len(heap) > size_limit:
            heap = sorted(timer for timer in heap if timer.action is not None)
            size_limit = 2 * len(heap) + _BATCH

        while heap and heap[0].deadline <= _clock.now():
            _fire(heapq.heappop(heap))

        timeout = None
        if heap:
            _next_wakeup = heap[0].deadline
            remaining = max(0.0, _next_wakeup - _clock.now())
            timeout = min(remaining, threading.TIMEOUT_MAX / 2)
        with contextlib.suppress(queue.Empty):
            goes_on = _wakeups.get(timeout=timeout)


def _fire(timer: Timer) -> None:
    action = timer.action
    if action is not None:
        _services.call(action)
