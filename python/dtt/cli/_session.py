"""What the commands for scripts share: joining or sharing a topic, waiting for others, and ending on a signal."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import os
import threading
import time
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, TypeVar

import dtt
from dtt import blocking
from dtt._node import BaseNode
from dtt.cli import NOBODY, Failed, _health, _offline, _options, _signals
from dtt.cli._control import client, record
from dtt.cli._control.client import RemoteTopic
from dtt.cli._control.server import Holder
from dtt.cli._health import Served

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")

#: A topic on this process's node, or on that of the running command that holds the key.
Topic = blocking.Topic | RemoteTopic


class LogInUse(OSError):
    """Another process has the log open."""


def access(options: argparse.Namespace) -> tuple[str | dtt.Ticket, bytes | None]:
    """A name with its secret, or a ticket. Warns if there is no secret."""
    name, secret = _options.topic(options)
    if secret == b"" and options.secret_file is None:
        _options.tell("no secret: whoever knows the topic's name finds you and can talk (--secret-file)")
    return name, secret


def join(
    node: blocking.Node, name: str | dtt.Ticket, secret: bytes | None, **options: Unpack[dtt.JoinOptions]
) -> blocking.Topic:
    """Joins by a ticket, or by a name and a secret."""
    try:
        if isinstance(name, dtt.Ticket):
            return node.join(name, **options)
        return node.join(name, secret=secret or b"", **options)
    except dtt.InvalidArgumentError as error:
        if str(error).startswith("log.path: not set"):
            raise dtt.InvalidArgumentError(str(error).replace("log.path:", "--log is", 1)) from None
        # A log that is damaged or in use is no wrong use of the command.
        if str(error).startswith("log.path: "):
            problem = f"the log {str(error).removeprefix('log.path: ')}"
            if not problem.endswith("another process uses it"):
                raise OSError(problem) from None
            raise LogInUse(problem + _holder_of(options.get("log") or node.config.topics.log.path)) from None
        raise


def _holder_of(log: str | os.PathLike[str] | None) -> str:
    with contextlib.suppress(OSError):
        if log is not None and (connection := client.connect(record.Subject.of_log(log))) is not None:
            connection.close()
            return f": {connection.holder}"
    return ""


def require_v2(options: argparse.Namespace, config: dtt.NodeConfig) -> None:
    """Topics of version 1 have no list of members, no requests and no log."""
    if config.topics.protocol == "v1":
        raise dtt.InvalidArgumentError(f"protocol: v1 is given, dtt {options.command} needs v2")


class Target:
    """The topic and the options of the command line. Their files are read once, since they may be pipes."""

    def __init__(self, options: argparse.Namespace, topic: tuple[str | dtt.Ticket, bytes | None] | None = None) -> None:
        self._options, self._access = options, topic or access(options)
        self.config = _options.node(options, topic=self._access[0])
        self.access_dir = _options.access_dir(options, self._access[0])
        self.is_managed = _options.is_managed(self._access[0])
        if options.command != "sub" and topic is None:
            require_v2(options, self.config)

    @property
    def key(self) -> dtt.NodeId | None:
        return key.id if isinstance(key := self.config.secret_key, dtt.SecretKey) else None

    def ensure_key(self) -> None:
        """Fixes the key of this run, if no file names one."""
        if self.config.secret_key is None:
            self.config = dataclasses.replace(self.config, secret_key=dtt.SecretKey.generate())

    def shared(self, log: str | os.PathLike[str] | None = None) -> RemoteTopic | None:
        """The topic of the running command that holds this key, if one does. Fails if that command is not in the topic,
        or has another log."""
        if self._options.key_file is None or self.key is None:
            return None
        connection = client.connect(record.Subject.of_key(self.key, self._options.key_file))
        if connection is None:
            return None
        return RemoteTopic(connection, _offline.identify(*self._access)[1], log or self.config.topics.log.path)

    @contextlib.contextmanager
    def open(self, **options: Unpack[dtt.JoinOptions]) -> Generator[blocking.Topic, None, None]:
        """Joins the topic on a node of its own."""
        with blocking.Node(self.config) as node, reporting_removal(self._join(node, options)) as topic:
            yield topic

    @contextlib.contextmanager
    def hold(
        self, **options: Unpack[dtt.JoinOptions]
    ) -> Generator[tuple[blocking.Topic, Callable[[_health.Echo | None], None]], None, None]:
        """The same for a command that keeps running. Later commands can use the topic once it has called the function."""
        node = blocking.Node(self.config)
        with holding(self._options, node) as holder, reporting_removal(self._join(node, options)) as topic:
            log = None if topic.protocol == "v1" else options.get("log") or self.config.topics.log.path
            with warning_unless_listed(topic, node.id):
                yield topic, lambda echo: holder.offer(node, [Served(label(self._access[0]), topic, log, echo=echo)])

    def _join(self, node: blocking.Node, options: dtt.JoinOptions) -> blocking.Topic:
        options = {**options, "access_dir": self.access_dir}
        # The ticket may be an invitation, which needs the owner.
        if (wait := getattr(self._options, "wait", None)) is None:
            return join(node, *self._access, **options)
        return patiently(lambda: join(node, *self._access, **options), wait)


def label(name: str | dtt.Ticket) -> str:
    """What ``dtt status`` calls a topic."""
    return name if isinstance(name, str) else name.name or "topic"


@contextlib.contextmanager
def holding(options: argparse.Namespace, node: blocking.Node) -> Generator[Holder, None, None]:
    """Runs a node whose key and log later commands can share."""
    with contextlib.closing(claim_key(options, node)) as holder, node, lingering(holder):
        yield holder


def claim_key(options: argparse.Namespace, node: BaseNode) -> Holder:
    """Comes before the node starts, which would take the relay connection from another process with its key."""
    holder = Holder(options.command)
    if options.key_file is not None:
        holder.claim(record.Subject.of_key(node.id, options.key_file))
    return holder


@contextlib.contextmanager
def lingering(holder: Holder) -> Generator[None, None, None]:
    """Lets later commands finish before the node closes, unless a signal ends this one."""
    try:
        yield
    except Exception:
        holder.close(linger=True)
        raise
    else:
        holder.close(linger=True)
    finally:
        holder.close()


@contextlib.contextmanager
def warning_unless_listed(topic: blocking.Topic | dtt.Topic, key: dtt.NodeId) -> Generator[None, None, None]:
    """To a key that is not on the list, a managed topic only looks quiet."""

    def warn() -> None:
        problem = _health.standing(topic, key)[1]
        if problem == _health.NOT_LISTED:
            _options.tell(f"{problem}; its id is {key}")
        elif problem == _health.NO_LIST:
            _options.tell(problem)

    timer = threading.Timer(_health.LISTING_TIME, warn)
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


_Topic = TypeVar("_Topic", blocking.Topic, RemoteTopic)


@contextlib.contextmanager
def reporting_removal(topic: _Topic) -> Generator[_Topic, None, None]:
    """A removal closes the topic, which must not pass for a normal end."""
    try:
        yield topic
    finally:
        with contextlib.suppress(dtt.InvalidArgumentError, client.HolderLost):
            topic.access()


@contextlib.contextmanager
def sharing(topic: RemoteTopic) -> Generator[RemoteTopic, None, None]:
    with contextlib.closing(topic), reporting_removal(topic):
        yield topic


def topic(options: argparse.Namespace) -> contextlib.AbstractContextManager[Topic]:
    """The topic of the command line: that of the running command with the same key, or on a node of its own."""
    target = Target(options)
    return target.open() if (shared := target.shared()) is None else sharing(shared)


def wait_for_neighbor(topic: Topic, seconds: float) -> None:
    """Waits until somebody else is there."""
    try:
        topic.joined(seconds)
    except dtt.TimeoutError as error:
        raise Failed(NOBODY, f"nobody is there (--wait): {error}") from None


def attempts(seconds: float, max_pause: float = 1.0) -> Generator[None, None, None]:
    """Yields at once, and then after growing pauses until the time is over."""
    deadline, pause = time.monotonic() + seconds, 0.02
    yield
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(pause, left))
        pause = min(2 * pause, max_pause)
        yield


def patiently(call: Callable[[], T], wait: float) -> T:
    """Repeats a call while a managed topic's owner cannot be reached. Such a call has changed nothing."""
    problem = None
    for _ in attempts(wait):
        try:
            return call()
        except dtt.NotAMemberError as error:
            problem = error
    raise Failed(NOBODY, f"{problem} (--wait)")


def exit_on_signals(is_service: bool = False) -> _signals.Handler:
    """Lets Ctrl-C, SIGTERM and SIGHUP unwind the command."""
    return _signals.Handler(is_service)
