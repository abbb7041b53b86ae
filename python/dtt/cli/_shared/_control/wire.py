"""The messages of the control socket: JSON in frames of limited size. Nothing is ever unpickled."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import socket
import sys
from collections.abc import Callable, Generator
from multiprocessing import AuthenticationError, connection
from typing import Any, cast

import dtt

#: The version of these messages. A holder keeps running while the package is upgraded.
VERSION = 2

#: A client's first message. Holders of version 1 understand it too, and answer that they have to be restarted.
HELLO: tuple[object, ...] = ("hello", [VERSION], {"map": []})

#: The largest frame, in bytes: the largest payload in base64, and room for the rest.
MAX_FRAME = 96 << 20

#: How often a holder shows that it is working on a job, and after how much silence it counts as hung, in seconds.
HEARTBEAT, SILENCE = 0.25, 20

#: The most bytes of a socket's path that every system takes.
MAX_PATH = 100

#: Each type that JSON lacks becomes an object, whose only key is the type's name.
_PARSERS: dict[str, Callable[[str], object]] = {"bytes": base64.b64decode, "NodeId": dtt.NodeId, "Ticket": dtt.Ticket}


class Malformed(OSError):
    """A frame is no message of this protocol."""


def encode(message: object) -> bytes:
    return json.dumps(message, default=_tagged).encode()


def decode(frame: bytes) -> Any:
    try:
        return json.loads(frame, object_hook=_untagged)
    except ValueError, TypeError, RecursionError:
        # The reason might quote a ticket.
        raise Malformed("a message of the control socket is malformed") from None


def _tagged(value: object) -> dict[str, str]:
    if (name := type(value).__name__) not in _PARSERS:
        raise TypeError(f"the control socket cannot carry a {name}")
    return {name: base64.b64encode(value).decode() if isinstance(value, bytes) else str(value)}


def _untagged(fields: dict[str, Any]) -> object:
    if len(fields) == 1 and (name := next(iter(fields))) in _PARSERS:
        return _PARSERS[name](fields[name])
    return fields


@contextlib.contextmanager
def short_path(path: str) -> Generator[str]:
    """A path that a socket can have. On Linux, a descriptor stands for a folder with a long name."""
    if sys.platform == "linux" and len(os.fsencode(path)) > MAX_PATH:
        folder = os.open(os.path.dirname(path), os.O_PATH)
        try:
            yield f"/proc/self/fd/{folder}/{os.path.basename(path)}"
        finally:
            os.close(folder)
    else:
        yield path


class Channel:
    """One connection. Its calls raise EOFError or OSError if the other end has gone, and TimeoutError if it hangs."""

    def __init__(self, frames: Any) -> None:
        self._frames = frames

    @staticmethod
    def connect(address: str) -> Channel:
        if sys.platform == "win32":
            return Channel(connection.Client(address, "AF_PIPE"))
        with socket.socket(socket.AF_UNIX) as stream, short_path(address) as path:
            # They also limit the wait within a frame, which `poll` does not.
            for option in socket.SO_RCVTIMEO, socket.SO_SNDTIMEO:
                # A timeval has two fields, whose size depends on the system's time_t.
                field = len(stream.getsockopt(socket.SOL_SOCKET, option, 16)) // 2
                stream.setsockopt(socket.SOL_SOCKET, option, SILENCE.to_bytes(field, sys.byteorder) + bytes(field))
            stream.connect(path)
            return Channel(connection.Connection(stream.detach()))

    def authenticate(self, secret: str, is_holder: bool) -> None:
        """Each end proves that it can read the record, by the HMAC challenge of ``multiprocessing``."""
        steps = [connection.deliver_challenge, connection.answer_challenge]
        try:
            for step in steps if is_holder else reversed(steps):
                step(cast("Any", self), secret.encode())
        except AuthenticationError, AssertionError:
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

    def send_file(self, path: str) -> None:
        """Lets the other end write a file. It may have a sandbox, so it gets a descriptor where the system has them."""
        if sys.platform == "win32":
            self.send(path)
        else:
            with open(path, "r+b") as file, socket.socket(fileno=os.dup(self._frames.fileno())) as stream:
                socket.send_fds(stream, [b"\0"], [file.fileno()])

    @contextlib.contextmanager
    def receive_file(self) -> Generator[str]:
        """A path by which this process can open the file of :meth:`send_file`."""
        if sys.platform == "win32":
            yield self.receive()[0]
        else:
            with socket.socket(fileno=os.dup(self._frames.fileno())) as stream:
                (descriptor,) = socket.recv_fds(stream, 1, 1)[1]
            try:
                yield f"/dev/fd/{descriptor}"
            finally:
                os.close(descriptor)

    def close(self) -> None:
        self._frames.close()
