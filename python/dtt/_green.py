"""Support for gevent, which turns a program's threads into greenlets of one thread.

The services of this package wait in native code, so they have to be real threads. A call that waits for the engine
waits like a greenlet, and lets the others run.
"""

from __future__ import annotations

import contextlib
import importlib
import sys
import time
from collections.abc import Callable, Generator
from typing import Any

from dtt import _clock


def is_on() -> bool:
    """Whether threads are greenlets. Raises RuntimeError under eventlet, where nothing wakes a greenlet from outside."""
    patcher = sys.modules.get("eventlet.patcher")
    if patcher is not None and patcher.is_monkey_patched("thread"):
        raise RuntimeError(
            "eventlet has replaced this program's threads, and dtt needs them: call eventlet.monkey_patch(thread=False), or use "
            "gevent, threads or asyncio"
        )
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("threading")


def original(module: str, name: str) -> Any:
    """The original version of a module of the standard library."""
    monkey = sys.modules.get("gevent.monkey")
    return getattr(importlib.import_module(module), name) if monkey is None else monkey.get_original(module, name)


class RealThread:
    """A thread of the system, with the part of :class:`threading.Thread` that `_services` needs."""

    def __init__(self, run: Callable[[], None]) -> None:
        self._alive = True
        original("_thread", "start_new_thread")(self._run, (run,))

    def _run(self, run: Callable[[], None]) -> None:
        try:
            run()
        finally:
            self._alive = False

    def is_alive(self) -> bool:
        return self._alive

    def join(self, timeout: float) -> None:
        deadline = _clock.now() + timeout
        while self._alive and _clock.now() < deadline:
            time.sleep(0.005)


class Wait:
    """A greenlet waits for this. It works like a lock that is held, and any thread may release it."""

    def __init__(self) -> None:
        self._over = importlib.import_module("gevent.event").Event()
        # Other threads may use only this part of gevent.
        self._watcher = importlib.import_module("gevent").get_hub().loop.async_()
        self._watcher.start(self._over.set)

    def release(self) -> None:
        self._watcher.send()

    def acquire(self, timeout: float = -1) -> bool:
        return bool(self._over.wait(None if timeout < 0 else timeout))

    def close(self, is_released: bool) -> None:
        """Must not run before a release that has begun."""
        if is_released:
            self._over.wait()
        self._watcher.stop()
        self._watcher.close()


@contextlib.contextmanager
def waiting(add: Callable[[Callable[[], object]], int], forget: Callable[[int], bool]) -> Generator[tuple[int, Wait]]:
    """A wait of this greenlet. `forget` returns whether the wait was still there."""
    wait = Wait()
    number = None
    try:
        number = add(wait.release)
        yield number, wait
    finally:
        wait.close(number is not None and not forget(number))
