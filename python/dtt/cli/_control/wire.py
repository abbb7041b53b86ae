"""The messages of the control socket: JSON in frames of limited size. Nothing is ever unpickled."""

from __future__ import annotations

import base64
import dataclasses
import json
import socket
import struct
import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from multiprocessing import AuthenticationError, connection
from typing import Any, cast

import dtt
from dtt.cli._health import Health

#: The version of these messages. A holder keeps running while the package is upgraded.
VERSION = 1

#: The largest frame, in bytes: the largest payload in base64, and room for the rest.
MAX_FRAME = 96 << 20

#: How often a holder shows that it is working on a call, and after how much silence it counts as hung, in seconds.
HEARTBEAT, SILENCE = 0.25, 20

_TEXTS: dict[type, tuple[Callable[[Any], str], Callable[[str], object]]] = {
    bytes: (lambda content: base64.b64encode(content).decode(), base64.b64decode),
    datetime: (datetime.isoformat, datetime.fromisoformat),
    dtt.NodeId: (str, dtt.NodeId),
    dtt.Ticket: (str, dtt.Ticket),
}
_FIELDS: dict[type, Sequence[str]] = {
    dtt.Received: "content delivered_from author session number sent_at signed replayed cursor".split(),
    dtt.Missed: ["author", "first", "count", "session"],
    dtt.Lagged: ["missed"],
    dtt.MessageId: list(dtt.MessageId._fields),
    **{
        kind: [field.name for field in dataclasses.fields(kind)]
        for kind in (dtt.Member, dtt.MemberResponse, dtt.AccessList, dtt.OpenInvitation, dtt.Removal, dtt.Value, Health)
    },
}
_KINDS = {kind.__name__: kind for kind in (*_TEXTS, *_FIELDS)}


class Malformed(OSError):
    """A frame is no message of this protocol."""


def encode(message: object) -> bytes:
    return json.dumps(_plain(message)).encode()


def decode(frame: bytes) -> Any:
    try:
        return _rich(json.loads(frame))
    except (ValueError, TypeError, LookupError, AttributeError, OverflowError, RecursionError):
        # The reason might quote a ticket.
        raise Malformed("a message of the control socket is malformed") from None


def _plain(value: Any) -> object:
    """A value for JSON. Each one that JSON lacks becomes an object with the name of its type as the only key."""
    kind: type = value.__class__
    if kind in _TEXTS:
        return {kind.__name__: _TEXTS[kind][0](value)}
    if kind in _FIELDS:
        return {kind.__name__: {name: _plain(getattr(value, name)) for name in _FIELDS[kind]}}
    if issubclass(kind, Mapping):
        return {"map": [_plain(pair) for pair in value.items()]}
    if kind in (set, frozenset):
        return {"set": [_plain(one) for one in value]}
    return [_plain(one) for one in value] if kind in (list, tuple) else value


def _rich(value: Any) -> Any:
    shape: type = value.__class__
    if shape is not dict:
        return [_rich(one) for one in value] if shape is list else value
    ((name, content),) = value.items()
    if name in ("map", "set"):
        return dict(_rich(content)) if name == "map" else frozenset(_rich(content))
    kind = _KINDS[name]
    if kind in _TEXTS:
        return _TEXTS[kind][1](content)
    return kind(**{field: _rich(content[field]) for field in _FIELDS[kind]})


def describe(error: Exception) -> list[str]:
    return [type(error).__name__, str(error)]


def error_of(name: str, message: str) -> Exception:
    """The exception that :func:`describe` has described. Its class decides the exit code."""
    kind = getattr(dtt, name, None)
    return kind(message) if isinstance(kind, type) and issubclass(kind, dtt.DttError) else OSError(message)


class Channel:
    """One connection. Its calls raise EOFError or OSError if the other end has gone, and TimeoutError if it hangs."""

    def __init__(self, frames: Any) -> None:
        self._frames = frames

    @staticmethod
    def connect(address: str) -> Channel:
        if sys.platform == "win32":
            return Channel(connection.Client(address, "AF_PIPE"))
        with socket.socket(socket.AF_UNIX) as stream:
            # They also limit the wait within a frame, which `poll` does not.
            for option in socket.SO_RCVTIMEO, socket.SO_SNDTIMEO:
                stream.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", SILENCE, 0))
            stream.connect(address)
            return Channel(connection.Connection(stream.detach()))

    def authenticate(self, secret: str, is_holder: bool) -> None:
        """Each end proves that it can read the record, by the HMAC challenge of ``multiprocessing``."""
        steps = [connection.deliver_challenge, connection.answer_challenge]
        try:
            for step in steps if is_holder else reversed(steps):
                step(cast("Any", self), secret.encode())
        except (AuthenticationError, AssertionError):
            raise ConnectionRefusedError("the other end does not know the record's secret") from None

    def send_bytes(self, frame: bytes) -> None:
        if len(frame) > MAX_FRAME:
            raise dtt.TooLargeError(f"the control socket: {len(frame)} bytes, the limit is {MAX_FRAME} bytes")
        self._frames.send_bytes(frame)

    def recv_bytes(self, limit: int) -> bytes:
        if not self._frames.poll(SILENCE):
            raise TimeoutError
        return cast("bytes", self._frames.recv_bytes(limit))

    def send(self, *message: object) -> None:
        self.send_bytes(encode(message))

    def receive(self, is_patient: bool = False) -> Any:
        return decode(self._frames.recv_bytes(MAX_FRAME) if is_patient else self.recv_bytes(MAX_FRAME))

    def close(self) -> None:
        self._frames.close()
