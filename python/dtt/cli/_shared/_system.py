"""Where the commands differ on Windows."""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import re
import signal
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from dtt import _wait
from dtt.cli._shared import _streams

if TYPE_CHECKING:
    import asyncio
    import subprocess

#: What ``-`` stands for in place of a file's name.
STDIN = "/dev/stdin"

#: The most bytes of a file that an option names. That leaves room for a photo as a secret.
MAX_FILE = 16 << 20

if sys.platform == "win32":
    import ctypes
    import msvcrt
    from ctypes import wintypes

    #: The signals that end a command, beside Ctrl-C. Ctrl-Break sends this one.
    ENDS = (signal.SIGBREAK,)

    #: Windows opens devices by these names, in every folder, whatever follows after a dot.
    _DEVICE = re.compile(r"(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9\u00b9\u00b2\u00b3]) *(\..*)?", re.IGNORECASE)

    def on_signal(loop: asyncio.AbstractEventLoop, number: int, then: Callable[[int], None]) -> None:
        """Calls a function in the loop when a signal comes."""
        signal.signal(number, lambda *_: loop.call_soon_threadsafe(then, number))

    def home() -> Path:
        """The folder for the state of programs, or a relative path if the system names none."""
        return Path(os.environ.get("LOCALAPPDATA", "")) / "dtt"

    def lock(descriptor: int) -> bool:
        """Locks a file until it is closed. Returns False if another process has locked it."""
        try:
            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
        except OSError:
            return False
        return True

    def is_locked(descriptor: int) -> bool:
        """Whether another process has the lock. For a moment, the test itself makes :func:`lock` fail."""
        if not lock(descriptor):
            return True
        msvcrt.locking(descriptor, msvcrt.LK_UNLCK, 1)
        return False

    def file_name(name: str) -> str:
        """A name that a file can have. A colon, for example, would lead into a hidden part of another file."""
        possible = re.sub(r'[<>:"/\\|?*\x00-\x1f]', "_", name).rstrip(". ")
        return f"_{possible}" if _DEVICE.fullmatch(possible) else possible

    def reader(file: int) -> Callable[[int], bytes]:
        """Reads some bytes of an open file. From a console they are UTF-8, whatever its code page is."""
        if os.isatty(file):
            return open(file, "rb", buffering=0, closefd=False).read
        return functools.partial(os.read, file)

    def open_unless_in_use(path: Path) -> BinaryIO:
        """Opens a log for reading, and keeps writers out. Raises BlockingIOError if one has it open."""
        generic_read, file_share_read, open_existing, sharing_violation = 0x80000000, 1, 3, 32
        create = ctypes.WinDLL("kernel32", use_last_error=True).CreateFileW
        create.restype = wintypes.HANDLE
        handle = create(str(path), wintypes.DWORD(generic_read), file_share_read, None, open_existing, 0, None)
        if handle == wintypes.HANDLE(-1).value:
            code = ctypes.get_last_error()
            raise BlockingIOError if code == sharing_violation else ctypes.WinError(code)
        return open(msvcrt.open_osfhandle(handle, os.O_RDONLY), "rb")

    def has_no_reader(error: OSError) -> bool:
        """Whether writing failed since the reader of our output has ended."""
        return isinstance(error, BrokenPipeError) or (error.errno == errno.EINVAL and error.filename is None)

    def dropped(text: str) -> list[str]:
        """The paths that a terminal writes when somebody drops files there."""
        return [text.strip('"')]

    def kill(process: subprocess.Popen[bytes]) -> None:
        """Kills a process that leads a session of its own. Except on Windows, this kills what it has started, too."""
        with contextlib.suppress(OSError):
            process.kill()

else:
    import fcntl
    import shlex

    from dtt import _dtt

    ENDS = (signal.SIGTERM, signal.SIGHUP)

    def on_signal(loop: asyncio.AbstractEventLoop, number: int, then: Callable[[int], None]) -> None:
        loop.add_signal_handler(number, then, number)

    def home() -> Path:
        if sys.platform == "darwin":
            return Path("Library", "Application Support", "dtt")
        # An empty or relative path is to be ignored, as the XDG Base Directory Specification says.
        given = os.environ.get("XDG_STATE_HOME", "")
        return Path(given if os.path.isabs(given) else ".local/state") / "dtt"

    def lock(descriptor: int) -> bool:
        return _dtt.try_lock_file(descriptor)

    def is_locked(descriptor: int) -> bool:
        if not _dtt.try_lock_file(descriptor, shared=True):
            return True
        _dtt.unlock_file(descriptor)
        return False

    def file_name(name: str) -> str:
        return name

    def reader(file: int) -> Callable[[int], bytes]:
        return functools.partial(_streams.read, file)

    def open_unless_in_use(path: Path) -> BinaryIO:
        file = path.open("rb")
        try:
            # redb locks byte ranges, which flock does not see.
            fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError as error:
            # A backup may be on a file system without locks.
            if error.errno in (errno.EACCES, errno.EAGAIN):
                file.close()
                raise BlockingIOError from None
        return file

    def has_no_reader(error: OSError) -> bool:
        return isinstance(error, BrokenPipeError)

    def dropped(text: str) -> list[str]:
        return shlex.split(text)

    def kill(process: subprocess.Popen[bytes]) -> None:
        with contextlib.suppress(OSError):
            os.killpg(process.pid, signal.SIGKILL)


def read(path: str, limit: int = MAX_FILE) -> bytes:
    """The content of a file. Raises ValueError if the file has more than ``limit`` bytes."""
    # The standard input is not opened by its path, which fails for a socket.
    if path == STDIN:
        return _read_all(reader(sys.stdin.fileno()), limit)

    with open(path, "rb", buffering=0) as file:
        if (size := os.fstat(file.fileno()).st_size) > limit:
            raise ValueError(f"{size} bytes, the limit is {limit} bytes")
        return _read_all(file.read, limit)


def _read_all(read_some: Callable[[int], bytes], limit: int) -> bytes:
    """A pipe or a device has no size, and may be endless."""
    content = bytearray()
    while data := read_some(1 << 16):
        content += data
        if len(content) > limit:
            raise ValueError(f"at least {len(content)} bytes, the limit is {limit} bytes")
    return bytes(content)


def wait(event: threading.Event) -> None:
    """Waits for an event. Signals are handled meanwhile."""
    # A signal does not end a wait on Windows, nor elsewhere if another thread happens to receive it.
    while not event.wait(_wait.LOOK):
        pass
