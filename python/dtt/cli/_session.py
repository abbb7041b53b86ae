"""What the commands for scripts share: joining a topic, waiting for others, and ending on a signal."""

from __future__ import annotations

import argparse
import contextlib
import time
from collections.abc import Generator
from typing import TYPE_CHECKING

import dtt
from dtt import blocking
from dtt.cli import NOBODY, Failed, _options, _signals

if TYPE_CHECKING:
    from typing_extensions import Unpack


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
            kind = LogInUse if str(error).endswith("another process uses it") else OSError
            raise kind(f"the log {str(error).removeprefix('log.path: ')}") from None
        raise


def require_v2(options: argparse.Namespace, config: dtt.NodeConfig) -> None:
    """Topics of version 1 have no list of members, no requests and no log."""
    if config.topics.protocol == "v1":
        raise dtt.InvalidArgumentError(f"protocol: v1 is given, dtt {options.command} needs v2")


class Target:
    """The topic and the options of the command line. Their files are read once, since they may be pipes."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._access = access(options)
        self.config = _options.node(options, topic=self._access[0])
        if options.command != "sub":
            require_v2(options, self.config)

    @contextlib.contextmanager
    def open(self, **options: Unpack[dtt.JoinOptions]) -> Generator[blocking.Topic, None, None]:
        """Joins the topic on a node of its own."""
        with blocking.Node(self.config) as node:
            topic = join(node, *self._access, **options)
            with reporting_removal(topic):
                yield topic


@contextlib.contextmanager
def reporting_removal(topic: blocking.Topic | dtt.Topic) -> Generator[None, None, None]:
    """A removal closes the topic, which must not pass for a normal end."""
    try:
        yield
    finally:
        with contextlib.suppress(dtt.InvalidArgumentError):
            topic.access()


def topic(options: argparse.Namespace) -> contextlib.AbstractContextManager[blocking.Topic]:
    """The topic of the command line, on a node of its own."""
    return Target(options).open()


def wait_for_neighbor(topic: blocking.Topic, seconds: float) -> None:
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


def exit_on_signals(is_service: bool = False) -> _signals.Handler:
    """Lets Ctrl-C, SIGTERM and SIGHUP unwind the command."""
    return _signals.Handler(is_service)
