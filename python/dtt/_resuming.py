"""Subscribers whose position is in the topic's log, and which therefore have to know how the program's loops end."""

from __future__ import annotations

import contextlib
import sys
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from types import CodeType, FrameType
from typing import Any

from dtt import _dtt, _wait
from dtt._checks import Duration
from dtt._dtt import Received
from dtt._errors import ClosedError
from dtt._events import Event, Events


def _caller() -> tuple[int, object]:
    """The thread and the task that are running."""
    loop = _wait.running_loop()
    task = None if loop is None else sys.modules["asyncio"].current_task(loop)
    return threading.get_ident(), task


class _Run:
    """What remains of a loop when it has ended."""

    __slots__ = ("caller", "dropped_by", "end", "read_by")

    def __init__(self) -> None:
        self.caller = _caller()
        self.end = _dtt.LoopEnd()
        #: The function that has asked the iterator for events, and the one that has let go of the iterator.
        self.read_by: CodeType | None = None
        self.dropped_by: CodeType | None = None

    def was_left(self) -> bool:
        """Whether ``break`` or ``return`` has ended the loop. An iterator that a variable or a generator expression has
        held is dropped later and elsewhere, when an exception is no longer visible."""
        return self.end.was_left() and self.dropped_by is self.read_by


class Position:
    """How far the subscriber that resumes has come. It outlives a queue that only a loop has held."""

    __slots__ = ("_given", "_holder", "_lock", "_marked", "_marker")

    def __init__(self, marker: _dtt.Marker) -> None:
        self._marker = marker
        # Reentrant, for signal handlers and finalizers.
        self._lock = threading.RLock()
        self._given = 0
        self._marked = 0
        #: The loop that has got the last event, if a loop has.
        self._holder: _Run | None = None

    def give(self, holder: _Run | None) -> None:
        with self._lock:
            self._holder = holder
            self._given += 1

    def mark(self) -> None:
        """All events that the program has got so far count as handled."""
        given = self._given
        if given > self._marked:
            self._marker.mark_handled(given)
            self._marked = given

    def end(self) -> None:
        """The program closes the queue, the topic or the node. The last event is known to be handled only if this very
        task has left its loop without an exception. Another task may still be at work on that event."""
        holder = self._holder
        self._holder = None
        if holder is None or sys.exc_info()[1] is not None:
            return
        if holder.was_left() and holder.caller == _caller():
            self.mark()


class Loop:
    """The iterator of one ``for`` or ``async for``."""

    __slots__ = ("_events", "_guard", "_keep", "_run")

    def __init__(self, events: LoggedEvents, keep: object = None) -> None:
        self._events = events
        self._keep = keep
        self._run = _Run()
        self._guard = self._run.end.guard()

    def __iter__(self) -> Loop:
        return self

    def __next__(self) -> Event:
        self._note_reader()
        return self._events._next_for(self._run)

    def __aiter__(self) -> Loop:
        return self

    def __anext__(self) -> Coroutine[Any, Any, Event]:
        self._note_reader()
        return self._events._anext_for(self._run)

    def __del__(self, _get_frame: Callable[[], FrameType] = sys._getframe) -> None:
        # At exit, Python may have cleared this module's names.
        if (frame := _get_frame().f_back) is not None:
            self._run.dropped_by = frame.f_code

    def _note_reader(self) -> None:
        if self._run.read_by is None:
            self._run.read_by = sys._getframe(2).f_code


class LoggedEvents(Events):
    """Tells its subclass when the program asks for an event, and who gets that event."""

    __slots__ = ()

    def __iter__(self) -> Iterator[Event]:
        return Loop(self)

    def __next__(self) -> Event:
        return self._next_for(None)

    def __aiter__(self) -> AsyncIterator[Event]:
        return Loop(self)

    async def __anext__(self) -> Event:
        return await self._anext_for(None)

    def get_nowait(self) -> Event | None:
        self._note_asking()
        event = super().get_nowait()
        if event is not None:
            self._note_given(event, None)
        return event

    def __repr__(self) -> str:
        return f"<dtt.Events {'ended' if self._ended else 'open'}>"

    def _loop_over_topic(self, topic: object) -> Loop:
        """The iterator of ``for event in topic``, which keeps the topic alive."""
        return Loop(self, topic)

    def _next_for(self, run: _Run | None) -> Event:
        self._note_asking()
        event = super().__next__()
        self._note_given(event, run)
        return event

    async def _anext_for(self, run: _Run | None) -> Event:
        self._note_asking()
        event = await super().__anext__()
        self._note_given(event, run)
        return event

    def _note_asking(self) -> None:
        raise NotImplementedError

    def _note_given(self, event: Event, run: _Run | None) -> None:
        raise NotImplementedError


class ResumingEvents(LoggedEvents):
    """The first subscriber of a topic with a log. The events in its buffer do not count as handled."""

    __slots__ = ("_position",)

    def __init__(self, queue: _dtt.Queue, timeout: Duration | None, keep: object, position: Position) -> None:
        super().__init__(queue, timeout, keep)
        self._position = position

    def close(self) -> None:
        self._position.end()
        super().close()

    def _note_asking(self) -> None:
        self._position.mark()

    def _note_given(self, event: Event, run: _Run | None) -> None:
        self._position.give(run)


class NamedReaderEvents(LoggedEvents):
    """A subscriber of ``log.reader``. If it simply went on after a failed handler, the next commit would cover the
    failed message."""

    __slots__ = ("_cursor", "_holder", "_topic")

    def __init__(self, queue: _dtt.Queue, timeout: Duration | None, keep: object, topic: _dtt.Topic) -> None:
        super().__init__(queue, timeout, keep)
        self._topic: _dtt.Topic | None = topic
        #: The queue's next message is the one after this cursor.
        self._cursor = topic.last_commit()
        #: The loop that has got the last event, until the program asks for the next one.
        self._holder: _Run | None = None

    def close(self) -> None:
        # The reference keeps the topic open.
        self._topic = None
        super().close()

    def _loop_over_topic(self, topic: object) -> Loop:
        self._rewind()
        return Loop(self, topic)

    def _note_asking(self) -> None:
        holder = self._holder
        self._holder = None
        if holder is not None and holder.end.has_failed():
            self._rewind()

    def _note_given(self, event: Event, run: _Run | None) -> None:
        if isinstance(event, Received) and event.cursor is not None:
            self._cursor = event.cursor
        self._holder = run

    def _rewind(self) -> None:
        """Goes on after the last commit. A closed topic takes no commit, so its queue may stay as it is."""
        _dtt.check_fork()
        topic = self._topic
        if topic is None or topic.state() is None:
            return

        # A new queue would repeat the topic's state, and lack the waiting events that are not in the log.
        last_commit = topic.last_commit()
        if self._cursor == last_commit:
            return

        with self._filling, contextlib.suppress(ClosedError):
            if self._ended or self._topic is None:
                return
            former = self._queue
            self._queue = topic.subscribe()
            self._cursor = last_commit
            self._buffer.clear()
            self._holder = None
            # This wakes the readers that wait, which then find the new queue.
            former.close()
