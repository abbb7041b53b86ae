"""A job is what a command does on a topic. It runs on a node of the command's own process, or in the process that
holds the key. Its code is the same in both cases."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol

import dtt
from dtt import _dtt, _wait, blocking
from dtt._joining import Arguments
from dtt._node import BaseNode
from dtt._topic import BaseTopic
from dtt.cli._shared._console import Console
from dtt.cli._shared._exit import NOBODY, Failed
from dtt.cli._shared._health import Echo

#: The modules that define jobs.
MODULES = ("_access", "_members", "_pub", "_request", "_values")


def _never() -> bool:
    return False


def _untracked(call: _dtt.Call[Any]) -> _dtt.Call[Any]:
    return call


@dataclass(frozen=True, eq=False)
class Host:
    """The topic on which a job runs, and what the job has to know of the topic's node."""

    node: BaseNode
    topic: blocking.Topic
    log: str | os.PathLike[str] | None = None
    stays: bool = False
    """Whether the node keeps running after the job."""
    echo: Echo | None = None
    is_ending: Callable[[], bool] = _never
    """Whether the holder waits for this job in order to exit. A job without an end of its own then returns, and its
    command goes on with another node."""
    track: Callable[[_dtt.Call[Any]], _dtt.Call[Any]] = _untracked
    """Lets the holder cancel a call that is not one of ``topic``."""
    holders_topic: BaseTopic | None = None
    """The holder's own handle of the topic. Unlike ``topic``, it still takes calls after the job is canceled."""
    is_keeper: bool = False
    """Whether the node is that of ``dtt keep`` or ``dtt mqtt``. Its log then counts as one store."""

    def other_stores(self, stores: int) -> int | None:
        """The ``stores`` to ask of other members for a ``--stores``. None if this node's log is enough."""
        if not self.is_keeper:
            return stores
        return stores - 1 if stores > 1 else None

    def acquire(self) -> Host:
        return self

    def share(self, min_turn: float) -> Host:
        return self

    def join(self, ticket: dtt.Ticket, timeout: float | None = None) -> None:
        """Dials the ticket's addresses, and redeems its invitation. With ``timeout``, it also waits for a neighbor."""
        arguments = Arguments(self.node.config.topics, ticket, None, {"log": self.log, "timeout": timeout})
        _wait.block(self.track(arguments.begin(self.node._running())))

    def wait_for_neighbor(self, seconds: float) -> None:
        try:
            self.topic.joined(seconds)
        except dtt.TimeoutError as error:
            raise self.nobody(error) from None

    def nobody(self, error: dtt.TimeoutError) -> Failed:
        """The failure for a wait for a neighbor that has timed out."""
        return Failed(NOBODY, f"nobody is there (--wait): {error}{why_no_keeper(self.topic)}")


def why_alone(topic: blocking.Topic) -> str:
    """The end of an error's text: the engine's reasons why the topic has no keeper or no neighbor, or nothing."""
    try:
        topic.joined(0)
    except dtt.TimeoutError as error:
        return f": {str(error).partition(': ')[2]}{why_no_keeper(topic)}"
    return why_no_keeper(topic)


def why_no_keeper(topic: blocking.Topic) -> str:
    """The end of an error's text if the ticket marks a keeper and none can be reached, and otherwise nothing."""
    why = topic._native.absent_keepers()
    return "" if why is None else f"; {why}"


class Turns(Protocol):
    """A :class:`Host`, or an outbox that has one during this process's turns at a log."""

    def acquire(self) -> Host: ...

    def share(self, min_turn: float) -> Host | None: ...


@dataclass(frozen=True)
class Job:
    """Its fields and its result pass through the control socket, so they are values of JSON, bytes, ids or tickets.
    The command reads its files before it makes the job."""

    wait: float

    #: All kinds of jobs, by the names of their classes.
    KINDS: ClassVar[dict[str, type[Job]]] = {}
    #: Whether several commands may use one log by turns.
    takes_turns: ClassVar[bool] = False
    #: Whether the job may remove the node's own key. Any other job fails if that key is removed meanwhile.
    may_leave: ClassVar[bool] = False
    #: The exit code if the holder ends or hangs during the job.
    code_if_lost: ClassVar[int] = 1

    def __init_subclass__(cls) -> None:
        Job.KINDS[cls.__name__] = cls

    def run(self, turns: Turns, console: Console) -> Any:
        raise NotImplementedError


@contextlib.contextmanager
def reporting_removal(topic: blocking.Topic) -> Generator[None]:
    """A removal closes the topic, which must not pass for a normal end."""
    try:
        yield
    finally:
        with contextlib.suppress(dtt.InvalidArgumentError):
            topic.access()


def attempts(seconds: float, max_pause: float = 1.0) -> Generator[None]:
    """Yields at once, and then after growing pauses until the time is over."""
    deadline, pause = time.monotonic() + seconds, 0.02
    yield
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(pause, left))
        pause = min(2 * pause, max_pause)
        yield


def patiently[T](call: Callable[[], T], wait: float) -> T:
    """Repeats a call while a managed topic's owner cannot be reached. Such a call has changed nothing."""
    problem = None
    for _ in attempts(wait):
        try:
            return call()
        except dtt.NotAMemberError as error:
            problem = error
    raise Failed(NOBODY, f"{problem} (--wait)")
