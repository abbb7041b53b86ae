"""Requests of other members, and the program's handler that answers them."""

from __future__ import annotations

import contextlib
import contextvars
import functools
import inspect
import logging
import threading
import weakref
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from dtt import _dtt, _logging, _qt, _wait
from dtt._checks import Content, is_coroutine_function
from dtt._dtt import NodeId
from dtt._errors import ClosedError, DttError, HandlerBusyError, RefusedError
from dtt._watchdog import Watchdog, name_of
from dtt._workers import Workers

if TYPE_CHECKING:
    import asyncio


@dataclass(frozen=True)
class Request:
    """A request of another member."""

    author: NodeId
    """The member that asks. Its connection proves it."""
    content: bytes
    """What it asks."""


@dataclass(frozen=True)
class MemberResponse:
    """The result of :meth:`Topic.request_any`."""

    member: NodeId
    """The member that answered. Its connection proves it."""
    content: bytes
    """What its handler returned."""


#: Answers a request: a function or a coroutine function that returns bytes or a text.
RequestHandler = Callable[[Request], Content | Awaitable[Content]]

#: How often a handler that may be cancelled is checked, in seconds.
CANCEL_INTERVAL = 0.1

#: Tasks that have closed a topic or a node. If a handler does this, it goes on to its end.
_closers: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()

#: The request that this thread's handler answers.
_current: contextvars.ContextVar[_dtt.Reply] = contextvars.ContextVar("dtt.reply")

#: A handler that also gets the way to the member.
_Handler = Callable[[_dtt.Reply, Request], Any]

#: A request as the engine gives it: the way to the member, the member, and the content.
_Taken = tuple[_dtt.Reply, NodeId, bytes]

#: The calls that take a handler, for warnings.
_REGISTERED_BY = "on_request() or join()"


def answer(requests: _dtt.Requests, handler: RequestHandler, cancel_abandoned: bool, thread: bool) -> None:
    """Has a handler answer these requests until the topic closes, or another handler answers them."""

    def call(reply: _dtt.Reply, request: Request) -> Any:
        if not _qt.begin_call(reply):
            raise HandlerBusyError("the program is exiting")
        return _while_open(reply, handler, request) if cancel_abandoned else handler(request)

    _qt.watch_exit()
    subject = f"the request handler {name_of(handler)}"
    loop = None if thread else _wait.running_loop()
    if loop is not None and is_coroutine_function(handler):
        _Tasks(requests, call, loop, subject)
    else:
        run = functools.partial(_run, requests, call, loop, Watchdog(subject, _REGISTERED_BY))
        threading.Thread(target=run, name="dtt-requests", daemon=True).start()


async def _while_open(reply: _dtt.Reply, handler: Callable[[Request], Any], request: Request) -> Any:
    """Runs a coroutine function, and cancels it when the member no longer waits."""
    import asyncio

    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    timer: asyncio.Handle

    def check() -> None:
        nonlocal timer
        if reply.is_open():
            timer = loop.call_later(CANCEL_INTERVAL, check)
        elif task is not None and task not in _closers:
            task.cancel()

    timer = loop.call_later(CANCEL_INTERVAL, check)
    try:
        return await handler(request)
    finally:
        timer.cancel()


def is_abandoned() -> bool:
    """For a handler in a thread: whether its caller has stopped waiting."""
    reply = _current.get(None)
    return reply is not None and not reply.is_open()


def closes() -> None:
    """The running task closes a topic or a node."""
    import asyncio

    if (task := asyncio.current_task()) is not None:
        _closers.add(task)


class _Tasks:
    """Runs a coroutine function in a task of a loop for each request. The engine limits how many there are."""

    def __init__(
        self, requests: _dtt.Requests, handler: _Handler, loop: asyncio.AbstractEventLoop, subject: str
    ) -> None:
        self._requests = requests
        self._handler = handler
        self._loop = loop
        self._context = contextvars.copy_context()
        self._tasks: set[asyncio.Task[None]] = set()
        self._number = 0
        self._watchdog = Watchdog(subject, _REGISTERED_BY, self._was_asked)
        #: The requests that the watchdog has taken from the engine, for the next turn.
        self._overdue: list[_Taken] = []
        #: Keeps a turn from beginning while the watchdog takes requests.
        self._checking = threading.Lock()
        _wait.movers.add(self._move)
        self._turn()

    def _turn(self) -> None:
        """Begins to answer the requests that wait."""
        with self._checking:
            self._watchdog.started()
            overdue, self._overdue = self._overdue, []
        self._start(overdue)

        with contextlib.suppress(ClosedError):
            self._number = _wait.add(self._loop, self._turn, self._notice)
            # Only an empty queue wakes the wait. The engine's limit of running handlers ends this loop.
            requests: list[_Taken] = []
            while taken := self._requests.take(self._number):
                requests += taken
            self._start(requests)
            if taken is None:
                return
            _wait.forget(self._number)
        _wait.movers.discard(self._move)
        if self._requests.is_closed():
            for task in self._tasks.difference(_closers):
                task.cancel()

    def _start(self, requests: list[_Taken]) -> None:
        for reply, author, content in requests:
            task = self._context.run(self._loop.create_task, self._answer(reply, Request(author, content)))
            self._tasks.add(task)
            task.add_done_callback(functools.partial(self._ended, reply))

    def _was_asked(self) -> bool:
        """Whether a request has woken the loop, rather than the end of the topic or another handler."""
        with self._checking:
            if not self._watchdog.is_waiting:
                return False
            self._overdue += self._requests.take(self._number) or []
            return bool(self._overdue)

    async def _answer(self, reply: _dtt.Reply, request: Request) -> None:
        try:
            _send(reply, await self._handler(reply, request))
        except Exception as error:
            _refuse(reply, error)
        finally:
            _qt.end_call(reply)

    def _ended(self, reply: _dtt.Reply, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        reply.end()

    def _move(self, loop: asyncio.AbstractEventLoop) -> None:
        """Moves to this loop, which runs in this thread, if the handler's own loop is closed."""
        if self._loop.is_closed():
            self._loop = loop
            _wait.forget(self._number)
            loop.call_soon(self._turn)

    def _notice(self) -> None:
        """A request has come, or no more will. If the loop is closed, the request waits for the next loop."""
        self._watchdog.scheduled(self._loop)
        if not self._loop.is_closed():
            return
        if self._requests.is_closed():
            _wait.movers.discard(self._move)
        else:
            _wait.look_for_loops()


def _run(
    requests: _dtt.Requests, handler: _Handler, loop: asyncio.AbstractEventLoop | None, watchdog: Watchdog
) -> None:
    """Calls a function for each request, in a thread that answers no other request meanwhile."""
    context = contextvars.copy_context()
    workers = Workers("dtt-request")
    while taken := _next(requests):
        for reply, author, content in taken:
            call = functools.partial(_call, reply, handler, Request(author, content), loop, watchdog)
            try:
                workers.run(functools.partial(context.copy().run, call))
            except RuntimeError as error:
                _refuse(reply, error)
                reply.end()


def _next(requests: _dtt.Requests) -> list[_Taken]:
    """Waits for requests. The list is empty if no more will come."""
    while True:
        with _wait.blocked() as (number, lock):
            taken = requests.take(number)
            if taken is not None:
                return taken
            lock.acquire()


def _call(
    reply: _dtt.Reply, handler: _Handler, request: Request, loop: asyncio.AbstractEventLoop | None, watchdog: Watchdog
) -> None:
    _current.set(reply)
    try:
        answer = handler(reply, request)
        if inspect.isawaitable(answer):
            answer = _result_of(answer, loop, watchdog)
        _send(reply, answer)
    except BaseException as error:
        if reply.is_open() or not _is_cancellation(error):
            _refuse(reply, error)
    finally:
        _qt.end_call(reply)
        reply.end()


def _is_cancellation(error: BaseException) -> bool:
    import asyncio

    return isinstance(error, asyncio.CancelledError)


def _result_of(answer: Awaitable[Content], loop: asyncio.AbstractEventLoop | None, watchdog: Watchdog) -> Content:
    """Awaits what a handler has returned: in the handler's loop, or in a new one if the handler has none."""
    import asyncio

    async def awaited() -> Content:
        watchdog.started()
        return await answer

    if loop is None:
        return asyncio.run(awaited())
    watchdog.scheduled(loop)
    return asyncio.run_coroutine_threadsafe(awaited(), loop).result()


def _send(reply: _dtt.Reply, answer: Content) -> None:
    """The member learns why an answer is too large, or is no answer at all. Those errors are this package's own."""
    try:
        reply.answer(answer)
    except (DttError, TypeError) as error:
        reply.refuse(str(error))
        _log(error)


def _refuse(reply: _dtt.Reply, error: BaseException) -> None:
    """Tells the member only the text of a deliberate refusal. Any other text may hold a password or a path."""
    if isinstance(error, HandlerBusyError):
        reply.refuse_as_busy()
    # Only a RefusedError of the library has a reason. Its text was meant for this node.
    elif isinstance(error, RefusedError) and error.refusal is None:
        reply.refuse(_text_of(error))
    else:
        _log(error)
        reply.refuse("the handler has failed")


def _text_of(refusal: RefusedError) -> str:
    try:
        text = str(refusal)
    except Exception:
        text = ""
    return text or type(refusal).__name__


def _log(error: BaseException) -> None:
    _logging.hand_over(_logging.logger, logging.WARNING, "a handler of requests raised", error)
