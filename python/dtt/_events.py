"""Subscribers: queues of events for iteration, and callbacks."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import logging
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from types import TracebackType
from typing import TYPE_CHECKING, Any, ClassVar, Protocol, Self

from dtt import _clock, _dtt, _logging, _qt, _services, _wait
from dtt._checks import Duration, is_coroutine_function, seconds
from dtt._dtt import HistoryEnd, KeyInUse, Lagged, Missed, NeighborDown, NeighborUp, Received, StateChanged
from dtt._errors import ClosedError, TimeoutError
from dtt._members import MemberChanged, MemberJoined, MemberLeft
from dtt._values import Value
from dtt._watchdog import Watchdog, name_of

if TYPE_CHECKING:
    import asyncio


#: Something that happened on a topic. Match it by class. :class:`Received` has a message.
Event = (
    Received
    | NeighborUp
    | NeighborDown
    | Missed
    | Lagged
    | StateChanged
    | KeyInUse
    | HistoryEnd
    | MemberJoined
    | MemberChanged
    | MemberLeft
)


def received(fields: dict[str, Any]) -> Received:
    """Makes a :class:`Received` from its pickle."""
    return Received(**fields)


#: How many events are taken from the engine at once. After this many, the loop gets a turn, so that a flood starves
#: nobody.
BATCH = 256


class _Source[T](Protocol):
    """A native queue or watch."""

    def take(self, into: collections.deque[T], max: int, token: int | None = None) -> int | None: ...
    def disarm(self, token: int) -> None: ...
    def close(self) -> None: ...


class LogQueue:
    """A queue that follows a topic's log. It remembers its cursor, so that it can end after what the log holds."""

    def __init__(self, topic: _dtt.Topic, cursor: int) -> None:
        self._queue = topic.subscribe_after(cursor)
        self._cursor = cursor

    def take(self, into: collections.deque[Event], max: int, token: int | None = None) -> int | None:
        # Other threads may empty `into` at once, so the cursor is read from a separate batch.
        batch: collections.deque[Event] = collections.deque()
        try:
            return self._queue.take(batch, max, token)
        finally:
            # Ctrl-C must not lose the batch.
            into.extend(batch)
            for event in reversed(batch):
                if isinstance(event, Received) and event.cursor is not None:
                    self._cursor = event.cursor
                    break

    def disarm(self, token: int) -> None:
        self._queue.disarm(token)

    def close(self) -> None:
        self._queue.close()

    def stop_following(self, topic: _dtt.Topic) -> None:
        """Ends the queue after what the log holds now. The queue of a closed topic does that by itself."""
        following = self._queue
        with contextlib.suppress(ClosedError):
            self._queue = topic.stored_after(self._cursor)
            following.close()


class Reader[T]:
    """Reads events or values from the engine: see :class:`Events`."""

    __slots__ = ("__weakref__", "_buffer", "_ended", "_filling", "_keep", "_queue", "_timeout")
    #: What errors call an item.
    _item: ClassVar[str] = "event"

    def __init__(self, queue: _Source[T], timeout: Duration | None = None, keep: object = None) -> None:
        self._queue = queue
        # These have to live as long as the queue: the node, which closes when it is forgotten, and the topic's
        # rotation, by which another join recognizes the topic.
        self._keep = keep
        self._timeout = None if timeout is None else seconds("timeout", timeout)
        self._buffer: collections.deque[T] = collections.deque()
        # Held while events move from the engine to the buffer. Otherwise a reader could start to wait while another one
        # fills the buffer. Reentrant, for signal handlers and finalizers.
        self._filling = threading.RLock()
        self._ended = False

    def __aiter__(self) -> AsyncIterator[T]:
        return self

    async def __anext__(self) -> T:
        # There is no await between taking an event and returning it, so cancelling loses none.
        buffer = self._buffer
        try:
            return buffer.popleft()
        except IndexError:
            pass
        deadline = None if self._timeout is None else _clock.now() + self._timeout
        while True:
            if self._fill():
                # A reader that never has to wait must not keep the loop to itself.
                import asyncio

                _wait.loop()
                await asyncio.sleep(0)
            elif self._is_over():
                raise StopAsyncIteration
            else:
                await self._wait(deadline)
            with contextlib.suppress(IndexError):
                return buffer.popleft()

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        buffer = self._buffer
        deadline = None if self._timeout is None else _clock.now() + self._timeout
        while True:
            with contextlib.suppress(IndexError):
                return buffer.popleft()
            if self._fill():
                continue
            if self._is_over():
                raise StopIteration
            with _wait.blocked() as (number, lock):
                if self._fill(number) or self._is_over():
                    continue
                limit = -1.0 if deadline is None else deadline - _clock.now()
                try:
                    if not _wait.acquire(lock, _at_least_nothing(limit, deadline)):
                        raise self._too_late()
                finally:
                    self._queue.disarm(number)

    def get_nowait(self) -> T | None:
        """The next event, if there is one now. It never waits."""
        while True:
            with contextlib.suppress(IndexError):
                return self._buffer.popleft()
            if not self._fill():
                return None

    def close(self) -> None:
        """Closes the queue and drops the events in it. This wakes readers that wait, and ends every iteration over
        the queue."""
        # This comes before the lock: a thread may have held that when this process was forked.
        _dtt.check_fork()
        with self._filling:
            self._ended = True
            self._buffer.clear()
            self._keep = None
            self._queue.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<dtt.{type(self).__name__} {'ended' if self._ended else 'open'}>"

    def _fill(self, number: int | None = None) -> bool:
        """Takes events from the engine, and returns whether there are any. If there are none, the next one wakes the
        wait with this number."""
        _dtt.check_fork()
        with self._filling:
            if self._buffer:
                return True
            if self._ended:
                return False
            taken = self._queue.take(self._buffer, BATCH, number)
            if self._ended:
                # Code that ran inside has closed the queue.
                self._buffer.clear()
            elif taken == 0:
                self._ended = True
            return bool(self._buffer)

    def _finish(self, topic: _dtt.Topic) -> None:
        """Ends the queue as the end of its topic would: the events in it stay readable. Of a history that is still being
        fetched, the engine hands out only the next batch."""
        with self._filling:
            if self._ended:
                return
            self._queue.take(self._buffer, sys.maxsize)
            if isinstance(self._queue, LogQueue):
                self._queue.stop_following(topic)
            else:
                self._ended = True
                self._queue.close()

    async def _wait(self, deadline: float | None) -> None:
        """Waits until there may be an event, or raises when the time is over."""
        with _wait.awaited() as (number, future):
            if self._fill(number) or self._is_over():
                return
            timer = None
            if deadline is not None:
                if _clock.now() >= deadline:
                    self._queue.disarm(number)
                    raise self._too_late()
                timer = _wait.wake_at(deadline, number)
            try:
                await future
            finally:
                if timer is not None:
                    timer.cancel()
                self._queue.disarm(number)

    def _is_over(self) -> bool:
        return self._ended and not self._buffer and not _wait.stands_still()

    def _too_late(self) -> TimeoutError:
        return TimeoutError(f"no {self._item} came within {1000 * (self._timeout or 0):.0f} ms")


class Events(Reader[Event]):
    """A subscriber's own bounded queue of events. Iterate it with ``async for``, or with ``for`` if there is no
    loop.

    The iteration ends when the topic is closed and all events in the queue have been read. That of
    :meth:`Topic.stored_after` ends with the log. With a ``timeout`` (seconds or a timedelta), a longer wait for one
    event raises :class:`TimeoutError`. After that, the iteration can go on.

    Waiting can be cancelled at any time without losing an event, since an event is taken only when it is returned.
    Several tasks and threads may read from one queue. Each event goes to one of them. The queue keeps its topic open
    until the program closes it, by :meth:`close`, ``with`` or ``async with``, or forgets it.
    """

    __slots__ = ()


class Watch(Reader[Value]):
    """The present values that match a filter, and then their changes. Made by :meth:`Topic.watch`.

    It is read, canceled and closed like :class:`Events`, but never lags: a slow reader skips intermediate values of a
    key, and always gets the last one.
    """

    __slots__ = ()
    _item = "value"


def _at_least_nothing(left: float, deadline: float | None) -> float:
    """The longest time to wait for a lock: -1 means forever."""
    return -1.0 if deadline is None else min(max(0.0, left), threading.TIMEOUT_MAX)


class Subscription:
    """Calls a callback for every event until :meth:`close`, the end of a ``with`` block, or the end of the topic.

    The calls go on even if the program forgets this object. It does not keep the node open: the node closes when the
    program has forgotten it and everything else made from it. A RuntimeWarning then says so.
    """

    __slots__ = (
        "__weakref__",
        "_callback",
        "_calling",
        "_context",
        "_events",
        "_handled",
        "_is_named_reader",
        "_loop",
        "_marker",
        "_number",
        "_thread",
        "_watchdog",
    )

    def __init__(
        self, queue: _dtt.Queue, callback: Callable[[Event], object], keep: object = None, *, thread: bool = False
    ) -> None:
        if not callable(callback):
            raise TypeError(f"callback: a callable is needed, not {type(callback).__name__}")
        if is_coroutine_function(callback):
            raise TypeError("callback: a plain function is needed; to await for each event, use `async for`")
        _qt.watch_exit()
        self._callback = callback
        self._events = Events(queue, keep=keep)
        self._marker = queue.marker()
        self._is_named_reader = queue.is_named_reader()
        self._handled = 0
        self._context = contextvars.copy_context()
        #: Held from taking an event to the end of its call, so that closing can wait for the call.
        self._calling = threading.RLock()
        self._number = 0
        self._thread: threading.Thread | None = None
        self._watchdog = Watchdog(f"the callback {name_of(callback)}", "subscribe()", self._events._fill)
        self._loop = None if thread else _wait.running_loop()
        if self._loop is None:
            self._thread = threading.Thread(target=self._run, name="dtt-callback", daemon=True)
            self._thread.start()
        else:
            _wait.movers.add(self._move)
            self._schedule(self._loop)

    @property
    def closed(self) -> bool:
        """Whether the calls have ended."""
        return self._events._ended and not self._events._buffer

    def close(self) -> None:
        """Ends the calls: none begins after this returns. If another thread runs a call, this waits for it, up to 2
        s. It may be called inside the callback, and twice."""
        self._events.close()
        _wait.forget(self._number)
        _wait.movers.discard(self._move)
        thread = self._thread
        if thread is None:
            # The callback has had all events that were taken. The others are dropped.
            if self._calling.acquire(timeout=_dtt.CLOSE_LIMIT):
                self._calling.release()
        elif thread is not threading.current_thread():
            thread.join(_dtt.CLOSE_LIMIT)

    def __enter__(self) -> Subscription:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<dtt.Subscription {'closed' if self.closed else 'open'}>"

    def _deliver(self, event: Event) -> None:
        try:
            if not _qt.begin_call(self):
                self._events.close()
                return
            self._context.run(self._callback, event)
        finally:
            _qt.end_call(self)
        self._mark_handled()

    def _mark_handled(self) -> None:
        if self._marker is not None:
            self._handled += 1
            self._marker.mark_handled(self._handled)

    def _note_exception(self) -> None:
        """Follows the report of a callback's exception."""
        if not self._is_named_reader:
            self._mark_handled()
            return

        # The commit of the next message would cover this one.
        self._events.close()
        text = "a callback of log.reader raised, so its subscription is closed; a new one begins after the last commit"
        _logging.hand_over(_logging.logger, logging.ERROR, text)

    def _run(self) -> None:
        """Makes the calls in a thread of their own."""
        try:
            for event in self._events:
                try:
                    self._deliver(event)
                except (SystemExit, KeyboardInterrupt) as error:
                    # A thread cannot end the program, and threading.excepthook ignores SystemExit.
                    text = f"a callback raised {type(error).__name__}, and its subscription is closed"
                    _logging.hand_over(_logging.logger, logging.ERROR, text, error)
                    return
                except BaseException as error:
                    _services.report(error)
                    self._note_exception()
        finally:
            self._events.close()

    def _turn(self) -> None:
        """Makes the calls in the loop, for one batch at most. Then others have a turn."""
        loop = self._loop
        assert loop is not None
        self._watchdog.started()
        try:
            for _ in range(BATCH):
                with self._calling:
                    event = self._events.get_nowait()
                    if event is None:
                        break
                    self._call(loop, event)
            self._schedule(loop)
        except BaseException:
            # This is how the program leaves its loop.
            self._events.close()
            _wait.movers.discard(self._move)
            raise

    def _move(self, loop: asyncio.AbstractEventLoop) -> None:
        """Moves the calls to this loop, which runs in this thread, if their own loop is closed."""
        with self._calling:
            if self._loop is not None and self._loop.is_closed():
                self._loop = loop
                _wait.forget(self._number)
                self._watchdog.started()
                self._schedule(loop)

    def _notice(self) -> None:
        """An event has come, or the queue has ended. This runs outside of the loop."""
        loop = self._loop
        assert loop is not None
        self._watchdog.scheduled(loop)
        if loop.is_closed():
            # Most often the program starts another loop soon.
            _wait.look_for_loops()
            if not self._events._fill() and self.closed:
                _wait.movers.discard(self._move)

    def _call(self, loop: asyncio.AbstractEventLoop, event: Event) -> None:
        try:
            self._deliver(event)
        except SystemExit, KeyboardInterrupt:
            raise
        except BaseException as error:
            context = {"message": "a dtt callback raised", "exception": error, "callback": self._callback}
            loop.call_exception_handler(context)
            self._note_exception()

    def _schedule(self, loop: asyncio.AbstractEventLoop) -> None:
        """Has the loop, which runs in this thread, take the next turn as soon as there is an event."""
        if self.closed:
            _wait.movers.discard(self._move)
            return
        with contextlib.suppress(ClosedError):
            self._number = _wait.add(loop, self._turn, self._notice)
            if self._events._fill(self._number) or self._events._ended:
                _wait.forget(self._number)
                self._watchdog.scheduled(loop)
                loop.call_soon(self._turn)
