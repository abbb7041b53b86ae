"""What the commands for scripts share: joining a topic, waiting for others, and ending on a signal."""

from __future__ import annotations

import argparse
import contextlib
import signal
import sys
import time
from collections.abc import Generator
from typing import TYPE_CHECKING

import dtt
from dtt import blocking
from dtt.cli import HUNG_UP, INTERRUPTED, NOBODY, TERMINATED, Failed, _options, _system

if TYPE_CHECKING:
    from typing_extensions import Unpack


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
        # A log that is damaged or in use is no wrong use of the command.
        if str(error).startswith("log.path: "):
            raise OSError(f"the log {str(error).removeprefix('log.path: ')}") from None
        raise


def require_v2(options: argparse.Namespace, config: dtt.NodeConfig) -> None:
    """Topics of version 1 have no list of members, no requests and no log."""
    if config.topics.protocol == "v1":
        raise dtt.InvalidArgumentError(f"protocol: v1 is given, dtt {options.command} needs v2")


@contextlib.contextmanager
def topic(options: argparse.Namespace, **more: Unpack[dtt.JoinOptions]) -> Generator[blocking.Topic, None, None]:
    """The topic of the command line, on a node of its own."""
    (name, secret), config = access(options), _options.node(options)
    if options.command != "sub":
        require_v2(options, config)
    with blocking.Node(config) as node:
        yield join(node, name, secret, **more)


def has_log(topic: blocking.Topic) -> bool:
    """Whether ``--log`` or the options have given the topic a log."""
    try:
        topic.cursor_before(0)
    except dtt.InvalidArgumentError:
        return False
    return True


def wait_for_neighbor(topic: blocking.Topic, seconds: float) -> None:
    """Waits until somebody else is there."""
    try:
        topic.joined(seconds)
    except dtt.TimeoutError as error:
        raise Failed(NOBODY, f"nobody is there (--wait): {error}") from None


def attempts(seconds: float) -> Generator[None, None, None]:
    """Yields at once, and then after growing pauses until the time is over."""
    deadline, pause = time.monotonic() + seconds, 0.02
    yield
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(pause, left))
        pause = min(2 * pause, 1.0)
        yield


def exit_on_signals(is_service: bool = False) -> None:
    """Lets Ctrl-C, SIGTERM and SIGHUP unwind the command, so that its node closes. For a service that is the regular
    end, with the code 0."""

    def end(number: int, _frame: object) -> None:
        # A second signal would interrupt the closing, which has a time limit of its own.
        for one in handled:
            signal.signal(one, signal.SIG_IGN)
        hung_up = sys.platform != "win32" and number == signal.SIGHUP
        sys.exit(0 if is_service else INTERRUPTED if number == signal.SIGINT else HUNG_UP if hung_up else TERMINATED)

    # What nohup or a shell has set to be ignored stays so.
    ends = (signal.SIGINT, *_system.ENDS)
    handled = [one for one in ends if one == signal.SIGTERM or signal.getsignal(one) != signal.SIG_IGN]
    for one in handled:
        signal.signal(one, end)
