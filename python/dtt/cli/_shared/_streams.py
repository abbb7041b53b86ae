"""The standard streams, which a parent process may pass closed, non-blocking, or as sockets."""

from __future__ import annotations

import contextlib
import io
import os
import select
import stat
import sys
from typing import Any

#: How often a command with nothing to print checks that its output has a reader, in seconds.
READER_POLL_INTERVAL = 0.5

_GROUP_AND_OTHERS = stat.S_IRWXG | stat.S_IRWXO


def prepare(closed_is_error: bool = False) -> None:
    """Sets up the streams. With ``closed_is_error``, using a closed input or output fails."""
    for name, mode, wrong_way in (
        ("stdin", "r", os.O_WRONLY),
        ("stdout", "w", os.O_RDONLY),
        ("stderr", "w", os.O_RDWR),
    ):
        if getattr(sys, name) is None:
            # Otherwise a socket would get the stream's descriptor.
            setattr(sys, name, open(os.open(os.devnull, wrong_way if closed_is_error else os.O_RDWR), mode))
    if sys.platform != "win32":
        for name, kind in (("stdout", _Output), ("stderr", _Diagnostics)):
            if (stream := getattr(sys, name)) is getattr(sys, f"__{name}__"):
                stream.flush()
                file = kind(stream.fileno(), "w", closefd=False)
                setattr(sys, name, io.TextIOWrapper(file, stream.encoding, stream.errors, line_buffering=True))
    # Others may write characters that this terminal's encoding lacks.
    if (reconfigure := getattr(sys.stdout, "reconfigure", None)) is not None:
        # On Windows, a pipe or a file would get the encoding of old programs, which lacks most characters.
        is_old = sys.platform == "win32" and not sys.stdout.isatty()
        reconfigure(encoding="utf-8" if is_old else None, errors="replace")


class _Output(io.FileIO):
    """Python's own streams fail, or drop data, when a non-blocking pipe is full."""

    def write(self, data: Any, /) -> int:
        write_all(self.fileno(), data)
        return len(data)


class _Diagnostics(_Output):
    """A hint that cannot be written must neither stop a service nor change an exit code."""

    def write(self, data: Any, /) -> int:
        with contextlib.suppress(OSError):
            super().write(data)
        return len(data)


def read(descriptor: int, size: int) -> bytes:
    """Waits for up to ``size`` bytes. It leaves ``O_NONBLOCK`` set, since other processes share that flag."""
    while True:
        try:
            return os.read(descriptor, size)
        except BlockingIOError:
            select.select([descriptor], [], [])


def write_all(descriptor: int, data: bytes) -> None:
    """Writes without a buffer, whose flush at the exit a stalled reader would block."""
    left = memoryview(data)
    while left:
        try:
            left = left[os.write(descriptor, left) :]
        except BlockingIOError:
            select.select([], [descriptor], [])
        except ConnectionResetError:
            # The reader has closed a socket with unread data.
            raise BrokenPipeError from None


def check_reader() -> None:
    """Raises what the next write would if the output's reader has exited. On Windows, only a write shows that."""
    if sys.platform != "win32":
        mode = os.fstat(sys.stdout.fileno()).st_mode
        if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode):
            poll = select.poll()
            poll.register(sys.stdout, select.POLLOUT)
            if any(events & (select.POLLERR | select.POLLHUP) for _, events in poll.poll(0)):
                raise BrokenPipeError


def make_output_private() -> None:
    """For a command that prints a ticket. The shell's ``>`` creates a file that other users can usually read.

    Raises OSError if the output is a file that stays open to others. On Windows, a file has the rights of its folder.
    """
    if sys.platform == "win32":
        return
    try:
        descriptor = sys.stdout.fileno()
    except io.UnsupportedOperation:
        # A program that calls the command's main function has replaced the stream, and no file gets the output.
        return
    mode = os.fstat(descriptor).st_mode
    if not stat.S_ISREG(mode) or not mode & _GROUP_AND_OTHERS:
        return

    reason = "its file system ignores modes"
    try:
        os.fchmod(descriptor, mode & stat.S_IRWXU)
    except OSError as error:
        reason = error.strerror or str(error)
    if os.fstat(descriptor).st_mode & _GROUP_AND_OTHERS:
        raise OSError(
            f"the output is a file that other users may read, and it cannot be made private: {reason}; "
            "write to another file, or through '| cat > FILE' if that is intended"
        )
