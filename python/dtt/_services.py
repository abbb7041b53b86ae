"""The daemon threads that work for the engine in Python. Each starts when it is first needed."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable

from dtt import _clock, _dtt, _green

#: How often :func:`join` looks whether a thread was detached, in seconds.
_POLL_INTERVAL = 0.002

_threads: dict[str, threading.Thread | _green.RealThread] = {}
#: Reentrant, for signal handlers.
_starting = threading.RLock()
_ended = False


def ensure(name: str, run: Callable[[], None]) -> None:
    """Starts the thread of this name unless it runs."""
    thread = _threads.get(name)
    if thread is not None and thread.is_alive():
        return
    with _starting:
        thread = _threads.get(name)
        if not _ended and (thread is None or not thread.is_alive()):
            _threads[name] = start(name, run)


def start(name: str, run: Callable[[], None]) -> threading.Thread | _green.RealThread:
    """Starts a daemon thread, also where the program's own threads are greenlets."""

    def serve() -> None:
        _dtt.block_signals()
        run()

    if _green.is_on():
        return _green.RealThread(serve)
    thread = threading.Thread(target=serve, name=name, daemon=True)
    thread.start()
    return thread


def report(error: BaseException) -> None:
    """Reports an exception of the program's code in such a thread, which has to go on."""
    with contextlib.suppress(BaseException):
        arguments = (type(error), error, error.__traceback__, threading.current_thread())
        threading.excepthook(threading.ExceptHookArgs(arguments))


def call(function: Callable[[], object]) -> None:
    """Calls a function in such a thread, and reports what the function raises."""
    try:
        function()
    except BaseException as error:
        report(error)


def is_running(name: str) -> bool:
    return name in _threads


def detach(name: str) -> None:
    """:func:`join` no longer waits for this thread, which has left native code."""
    _threads.pop(name, None)


def join(limit: float) -> None:
    """Waits until the threads have ended, for this many seconds at most. Their mailboxes have been stopped. After
    this, no thread starts."""
    global _ended
    _ended = True
    deadline = _clock.now() + limit
    for name, thread in list(_threads.items()):
        if thread is threading.current_thread():
            continue
        while is_running(name) and thread.is_alive() and _clock.now() < deadline:
            thread.join(_POLL_INTERVAL)


def forked() -> None:
    """For a forked child, which has none of the threads, and where nobody holds the lock."""
    global _starting
    _starting = threading.RLock()
    _threads.clear()
