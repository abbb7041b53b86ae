"""How Python waits for the engine.

Each wait has a number, which the engine gets with the call. The engine's threads never touch Python. They only
report the numbers of the waits that are over, and a daemon thread here wakes these. If several waits of an event
loop are over at the same time, it wakes the loop once.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import itertools
import os
import sys
import threading
import weakref
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any

from dtt import _clock, _closing, _dtt, _green, _logging, _services, _timers
from dtt._errors import ClosedError, DttError, ForkedError

if TYPE_CHECKING:
    # Importing asyncio takes longer than importing dtt, and programs without a loop do not need it.
    import asyncio


#: How long the end of the process waits for the threads to end, in seconds. This is a part of the limit for closing.
THREADS_LIMIT = 0.4

#: How long daemon threads stay parked after the nodes have closed at exit, in seconds. The process has usually ended by
#: then. If not, a later exit handler may be waiting for such a thread, as ``logging`` does for a handler's lock.
PARKING_LIMIT = 2.0

#: After this many sends of a task, its loop gets a turn. So a task that never has to wait starves nobody.
SENDS = 64

#: The longest time that the main thread sleeps while it waits for the engine, in seconds. Python handles a signal only
#: when that thread wakes. On Windows, Ctrl-C never ends a wait for a lock. Elsewhere a signal wakes nobody if another
#: thread receives it, or if it comes while the main thread hands over the interpreter's lock on its way to sleep.
LOOK = 0.1 if sys.platform == "win32" else 1.0

#: How often each task has sent.
_sends: weakref.WeakKeyDictionary[asyncio.Task[Any], int] = weakref.WeakKeyDictionary()

_numbers = itertools.count(1)
#: For each wait: the function to call when it is over, and the loop to call it in. Without a loop, the thread that
#: wakes calls it. That thread calls the second function in any case, before the first.
_waits: dict[int, tuple[asyncio.AbstractEventLoop | None, Callable[[], object], Callable[[], object] | None]] = {}
#: Functions of objects that outlive their loop. They are called with the next loop in which dtt is used.
movers: set[Callable[[asyncio.AbstractEventLoop], object]] = set()
_last_loop: weakref.ref[asyncio.AbstractEventLoop] | None = None
#: The loops of the main thread that wake every LOOK seconds.
_looking: weakref.WeakSet[asyncio.AbstractEventLoop] = weakref.WeakSet()


class _Stage(enum.Enum):
    """How far the exit has come."""

    RUNNING = 1
    PARKING = 2
    UNPARKED = 3


_stage = _Stage.RUNNING
#: Held while the nodes close at exit. A real thread waits for it, also under gevent.
_closing_nodes: threading.Lock = _green.original("_thread", "allocate_lock")()
#: Held from the exit on, unless there is no thread to park.
_parking: threading.Lock = _green.original("_thread", "allocate_lock")()


def is_forked() -> bool:
    """Whether this is the child of a process that used the engine."""
    try:
        _dtt.check_fork()
    except ForkedError:
        return True
    return False


def stands_still() -> bool:
    """Whether this is a daemon thread while the interpreter ends. Such a thread can do nothing useful. It is neither
    woken nor told that its node is closed until ``PARKING_LIMIT``, since that would only make it print an error."""
    return _stage is _Stage.PARKING and threading.current_thread().daemon


def add(
    loop: asyncio.AbstractEventLoop | None, then: Callable[[], object], notice: Callable[[], object] | None = None
) -> int:
    """Begins a wait. When it is over, ``then`` is called once, in ``loop`` if there is one. Before that,
    ``notice`` is called outside of the loop, so also if the loop does not run."""
    _dtt.check_fork()
    if _stage is _Stage.RUNNING:
        _services.ensure("dtt-wake", _wake)
        # An exit handler may need the first timer, and Python starts no thread at exit.
        _services.ensure("dtt-timers", _timers.run)
    number = next(_numbers)
    _waits[number] = (loop, then, notice)
    # Only now, so that the wait cannot miss the end of parking.
    if _stage is not _Stage.RUNNING and not stands_still() and forget(number):
        raise ClosedError("the interpreter ends, and every node is closed")
    if loop is not None and loop not in _looking and _is_main_thread():
        _looking.add(loop)
        # The loop may be another thread's, or closed.
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(_look, loop)
    return number


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def _look(loop: asyncio.AbstractEventLoop) -> None:
    """Wakes a loop for signals as long as it has waits. ``asyncio.run`` sets no wakeup descriptor. A library cannot
    set one either: the process has only one, which asyncio, trio and GUI toolkits each take for their own."""
    if any(waiting is loop for waiting, _, _ in _waits.copy().values()):
        loop.call_later(LOOK, _look, loop)
    else:
        _looking.discard(loop)


def forget(number: int) -> bool:
    """Ends a wait that is no longer needed. Returns False if it is over already."""
    return _waits.pop(number, None) is not None


def wake_at(deadline: float, number: int) -> _timers.Timer:
    """Ends a wait at a deadline of ``_clock.now``, unless the wait is over by then."""
    return _timers.call_at(deadline, functools.partial(_wake_each, [number]))


def _wake() -> None:
    """Wakes waits until the process exits, and all that remain if the exit outlasts ``PARKING_LIMIT``."""
    global _stage
    while (numbers := _dtt.take_wakes()) is not None:
        _wake_each(numbers)

    _services.detach("dtt-wake")
    with _closing_nodes:
        is_nobody_parked = _parking.acquire(timeout=PARKING_LIMIT)

    _stage = _Stage.UNPARKED
    if not is_nobody_parked:
        _wake_each(list(_waits))


def _wake_each(numbers: list[int]) -> None:
    due: dict[asyncio.AbstractEventLoop, list[Callable[[], object]]] = {}
    for number in numbers:
        wait = _waits.pop(number, None)
        if wait is None:
            continue
        loop, then, notice = wait
        if notice is not None:
            _services.call(notice)
        if loop is None:
            _services.call(then)
        else:
            due.setdefault(loop, []).append(then)
    for loop, thens in due.items():
        try:
            loop.call_soon_threadsafe(_call_all, loop, thens)
        except BaseException as error:
            # In a closed loop, nothing waits. An exception here must not keep the other loops from their turn.
            if not (isinstance(error, RuntimeError) and loop.is_closed()):
                _services.report(error)


def running_loop() -> asyncio.AbstractEventLoop | None:
    """The loop that runs in this thread, if one does."""
    global _last_loop
    if "asyncio" not in sys.modules:
        return None
    import asyncio

    try:
        found = asyncio.get_running_loop()
    except RuntimeError:
        return None
    if movers and (_last_loop is None or _last_loop() is not found):
        _last_loop = weakref.ref(found)
        for move in list(movers):
            move(found)
    return found


def look_for_loops() -> None:
    """Makes sure that the `movers` are called with the next loop in which dtt is used, even if it is the same one as
    before."""
    global _last_loop
    _last_loop = None


def loop() -> asyncio.AbstractEventLoop:
    """The loop that runs in this thread. Raises RuntimeError if there is none, also under trio."""
    found = running_loop()
    if found is None:
        raise RuntimeError(
            "no asyncio event loop runs here, and dtt's coroutines are for asyncio: under anyio choose its backend "
            '"asyncio"; under trio, and where there is no loop, use dtt.blocking, in a thread'
        )
    return found


def _call_all(loop: asyncio.AbstractEventLoop, thens: list[Callable[[], object]]) -> None:
    """Calls each function, even if others raise."""
    for place, then in enumerate(thens):
        try:
            then()
        except SystemExit, KeyboardInterrupt:
            # This is how a program leaves its loop. The other functions have their turn if it comes back.
            loop.call_soon(_call_all, loop, thens[place + 1 :])
            raise
        except BaseException as error:
            loop.call_exception_handler({"message": "waking a dtt wait failed", "exception": error})


def set_done(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


@contextlib.contextmanager
def awaited() -> Generator[tuple[int, asyncio.Future[None]]]:
    """A wait of the running loop: its number, and the future that is done when it is over."""
    running = loop()
    future = running.create_future()
    number = add(running, lambda: set_done(future))
    try:
        yield number, future
    finally:
        forget(number)


@contextlib.contextmanager
def blocked() -> Generator[tuple[int, threading.Lock | _green.Wait]]:
    """A wait of this thread: its number, and a lock that can be acquired when it is over."""
    if _green.is_on():
        with _green.waiting(functools.partial(add, None), forget) as wait:
            yield wait
        return
    lock = threading.Lock()
    lock.acquire()
    number = add(None, lock.release)
    try:
        yield number, lock
    finally:
        forget(number)


def acquire(lock: threading.Lock | _green.Wait, timeout: float = -1.0) -> bool:
    """Waits for a lock, for this many seconds at most. Ctrl-C ends the wait."""
    if not _is_main_thread():
        return lock.acquire(timeout=timeout)
    deadline = _clock.now() + (timeout if timeout >= 0 else threading.TIMEOUT_MAX)
    while not lock.acquire(timeout=max(0.0, min(LOOK, deadline - _clock.now()))):
        if _clock.now() >= deadline:
            return False
    return True


async def done(call: _dtt.Call[object]) -> None:
    """Waits until a call of the engine is done."""
    while not call.done():
        with awaited() as (number, future):
            if not call.arm(number):
                await future


async def result[T](call: _dtt.Call[T]) -> T:
    """Awaits a call of the engine. Cancelling the wait cancels the call."""
    try:
        await done(call)
        return call.result()
    except DttError:
        if stands_still():
            with awaited() as (_, unparked):
                await unparked
        raise
    except BaseException:
        call.cancel()
        raise


async def after_send() -> None:
    """Lets other tasks run after every 64th send of a task."""
    if running_loop() is None:
        return
    import asyncio

    # Under trio as a guest of asyncio there is a loop, and no task of it.
    if (task := asyncio.current_task()) is not None:
        _sends[task] = count = _sends.get(task, 0) + 1
        if count % SENDS == 0:
            await asyncio.sleep(0)


def block_done(call: _dtt.Call[object]) -> None:
    """Waits until a call of the engine is done, without the interpreter's lock."""
    while not call.done():
        with blocked() as (number, lock):
            if not call.arm(number):
                acquire(lock)


def block[T](call: _dtt.Call[T]) -> T:
    """Waits for a call of the engine. Ctrl-C cancels it."""
    try:
        block_done(call)
        return call.result()
    except DttError:
        if stands_still():
            with blocked() as (_, unparked):
                acquire(unparked)
        raise
    except BaseException:
        call.cancel()
        raise


def end() -> None:
    """Closes all nodes and ends the threads of this package before the interpreter ends."""
    if _stage is not _Stage.RUNNING or is_forked():
        return

    threading.excepthook = functools.partial(_report_unless_closed, threading.excepthook)
    _parking.acquire()
    try:
        _close_nodes(_closing.has_program_failed())
    finally:
        _end_threads()


def _close_nodes(has_failed: bool) -> None:
    global _stage
    with _closing_nodes:
        # Only that thread can end the parking, and Python starts no thread at exit.
        _stage = _Stage.PARKING if _services.is_running("dtt-wake") else _Stage.UNPARKED
        _dtt.stop_wakes()
        try:
            with contextlib.suppress(Exception):
                _dtt.close_all_nodes(has_failed)
        finally:
            _logging.flush()


def _end_threads() -> None:
    for stop in (_dtt.stop_rotations, _dtt.stop_log, _timers.stop):
        stop()
    _services.join(THREADS_LIMIT)

    # A subinterpreter aborts the process if it ends while a thread is left.
    daemons = [thread for thread in threading.enumerate() if thread.daemon and thread is not threading.current_thread()]
    if [thread.name for thread in daemons] == ["dtt-wake"]:
        _parking.release()
        daemons[0].join(THREADS_LIMIT)


def _report_unless_closed(
    report: Callable[[threading.ExceptHookArgs], object], failure: threading.ExceptHookArgs
) -> None:
    """A thread that ends because the exit has closed its node has done nothing wrong. Besides, Python aborts if a daemon
    thread is printing when the interpreter ends."""
    if not issubclass(failure.exc_type, ClosedError):
        report(failure)


_has_finalizer = threading.Event()


def end_with_worker() -> None:
    """A forked worker ends by ``os._exit``, and runs none of the exit handlers that it has inherited."""
    if not _has_finalizer.is_set():
        _end_with_celery_worker()
        _end_with_multiprocessing_worker()


def _end_with_celery_worker() -> None:
    """Celery's pool comes from billiard, whose workers run no finalizers, only their function ``on_exit``.

    That function sends Celery's signal ``worker_process_shutdown``. A receiver of that signal would close the nodes too
    early for the receivers that the program connects later.
    """
    billiard = sys.modules.get("billiard.process")
    if billiard is None:
        return
    worker: Any = getattr(billiard.current_process(), "_target", None)
    if not hasattr(worker, "on_exit"):
        return
    on_exit: Callable[..., object] | None = worker.on_exit

    def on_exit_and_end(*arguments: object) -> None:
        try:
            if on_exit is not None:
                on_exit(*arguments)
        finally:
            end()

    worker.on_exit = on_exit_and_end
    _has_finalizer.set()


def _end_with_multiprocessing_worker() -> None:
    multiprocessing = sys.modules.get("multiprocessing")
    if multiprocessing is None or multiprocessing.parent_process() is None:
        return
    if multiprocessing.get_start_method(allow_none=True) != "spawn":
        from multiprocessing.util import Finalize

        # Finalizers run after the worker's other threads have ended, which may still use the nodes.
        Finalize(None, end, exitpriority=-sys.maxsize)
        _has_finalizer.set()


def after_threads(then: Callable[[], None]) -> None:
    """Calls a function at exit, after the non-daemon threads have ended and before the exit handlers run. Python has no
    public hook for that moment."""
    join_threads: Callable[[], None] = vars(threading)["_shutdown"]

    def join_threads_and_call() -> None:
        try:
            join_threads()
        finally:
            then()

    threading._shutdown = join_threads_and_call  # type: ignore[attr-defined]


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_services.forked)
