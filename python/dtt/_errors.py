"""The exceptions, one class for each kind of error of the engine."""

from __future__ import annotations

import builtins
import errno
import re
import sys


class DttError(Exception):
    """The base of all exceptions of dtt."""


class InvalidArgumentError(DttError, ValueError):
    """An argument is outside its limits. The message names the argument, the limit and the value."""


class TooLargeError(DttError, ValueError):
    """A message is larger than its topic allows."""


class ClosedError(DttError):
    """The topic, the node or the testnet is closed."""


class TimeoutError(DttError, builtins.TimeoutError):
    """The call has reached its time limit. This is also Python's ``TimeoutError``."""


class UnconfirmedError(TimeoutError):
    """A message or a write has happened, but no other member has confirmed it in time.

    ``close`` raises it for a topic without a log, whose newest message or write may then be lost. ``set`` and ``delete``
    raise it when they have waited for ``stores`` in vain, and the node goes on spreading the write.
    """


class BindError(DttError, OSError):
    """A socket could not be opened, or the engine could not start."""


class StorageError(DttError, OSError):
    """A topic's log, its backup or its access list cannot be written, as on a full disk. ``errno`` is the system's
    reason, if it gave one."""


class JoinStorageError(StorageError, InvalidArgumentError):
    """The disk is full when a log is opened. Programs catch every failure to open a log as InvalidArgumentError."""


class LogLockedError(InvalidArgumentError):
    """Another process has the topic's log open, or another node runs on the ``dir``. The option ``log.lock_wait`` lets
    a join or a start wait for that."""


class DhtError(DttError):
    """The DHT could not be reached, or nobody stored the record."""


class GossipError(DttError):
    """The gossip layer refused the call, or has ended."""


class RecordError(DttError):
    """A record is malformed, of another topic, too old, or has a bad signature or seal."""


class InternalError(DttError):
    """A defect of this library. Please report it."""


class RefusedError(DttError):
    """The program of the member that was asked refuses the request, or has failed. A handler raises this to refuse with a
    text. A RefusedError out of the handler's own call counts as a failure, whose text stays on its node. A managed topic and a
    full table of values refuse calls, too."""

    refusal: str | None = None
    """Why, as a fixed name such as ``"removed"`` or ``"invitation_expired"``. Later versions may have more names."""


class NotAMemberError(DttError):
    """The node that was asked is no member of the topic anymore, or cannot be reached."""


class UnsupportedError(DttError):
    """The program of the member that was asked takes no requests, or is closing the topic."""


class BusyError(DttError):
    """The member that was asked answers too many requests already."""


class HandlerBusyError(DttError):
    """A handler raises this to give its caller a :class:`BusyError`. That promises that it has not acted, so
    :meth:`Topic.request_any` tries another member. A BusyError out of a handler's own request promises no such thing, and
    refuses like any other exception."""


class LostError(DttError):
    """The connection to the member that was asked ended before the answer had come. Its program may have got the
    request. ``sync`` raises it if a message or a value of this node may be lost."""


class ForkedError(DttError, RuntimeError):
    """This process was forked from one that uses dtt, and does not have its threads."""


#: The classes by the engine's numbers. Only Python has the numbers from 1000.
BY_KIND: dict[int, type[DttError]] = {
    1: InvalidArgumentError,
    2: TooLargeError,
    3: ClosedError,
    4: TimeoutError,
    5: BindError,
    6: DhtError,
    7: GossipError,
    8: RecordError,
    9: InternalError,
    10: RefusedError,
    11: NotAMemberError,
    12: UnsupportedError,
    13: BusyError,
    14: LostError,
    109: StorageError,
    1000: ForkedError,
    1001: UnconfirmedError,
    1003: LogLockedError,
}

#: The kind of an error of the option ``log.path``.
_LOG_PATH = 1002

for _class in (DttError, HandlerBusyError, *BY_KIND.values()):
    _class.__module__ = "dtt"


def of_kind(kind: int, message: str, refusal: str | None = None) -> DttError:
    """The exception for an error of the engine."""
    number = _errno(message)
    error: DttError
    if kind == _LOG_PATH:
        is_full = number in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
        error = JoinStorageError(message) if is_full else InvalidArgumentError(message)
    else:
        error = BY_KIND.get(kind, InternalError)(message)
    if isinstance(error, StorageError):
        error.errno = number
    if isinstance(error, RefusedError):
        error.refusal = refusal
    return error


def _errno(message: str) -> int | None:
    """The number with which Rust ends the text of a system error."""
    if (found := re.search(r"\(os error ([0-9]{1,9})\)$", message)) is None:
        return None
    return OSError(0, "", None, int(found[1])).errno if sys.platform == "win32" else int(found[1])
