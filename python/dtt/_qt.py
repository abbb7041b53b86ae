"""Stops the callbacks and request handlers of a Qt program before the exit handlers run.

PySide and PyQt destroy their objects in an exit handler, and a callback that emits a signal meanwhile crashes the
process. The nodes close later, so the program's exit handlers can still publish.
"""

from __future__ import annotations

import atexit
import sys
import threading
import time

from dtt import _clock, _dtt, _wait

_BINDINGS = ("PySide2", "PySide6", "PyQt5", "PyQt6")

#: How often the exit checks whether the running calls have ended, in seconds.
_POLL_INTERVAL = 0.005

#: The subscriptions and requests for which a function of the program is running.
_running: set[object] = set()
_is_exit_watched = False
_are_calls_stopped = False


def watch_exit() -> None:
    """A program may import Qt after it has subscribed, so only the exit can tell whether this is a Qt program."""
    global _is_exit_watched
    if _is_exit_watched:
        return

    _is_exit_watched = True
    if threading.main_thread().is_alive():
        _wait.after_threads(_stop_calls)
    else:
        # Python is already waiting for the threads. The exit handler that is registered last runs first.
        atexit.register(_stop_calls)


def begin_call(caller: object) -> bool:
    """Whether a function of the program may be called. In either case, :func:`end_call` has to follow."""
    # In this order, the exit either prevents the call or sees it.
    _running.add(caller)
    return not _are_calls_stopped


def end_call(caller: object) -> None:
    _running.discard(caller)


def _stop_calls() -> None:
    global _are_calls_stopped
    is_qt_loaded = any(sys.modules.get(name) is not None for name in _BINDINGS)
    if _are_calls_stopped or not is_qt_loaded or _wait.is_forked():
        return

    _are_calls_stopped = True
    deadline = _clock.now() + _dtt.CLOSE_LIMIT
    while _running and _clock.now() < deadline:
        time.sleep(_POLL_INTERVAL)
