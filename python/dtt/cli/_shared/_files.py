"""Reads files that people have saved, and writes files for them."""

from __future__ import annotations

import contextlib
import os
import re
import sys
import unicodedata
from collections.abc import Generator
from pathlib import Path

from dtt import _dtt

#: The beginning of a ticket, with as many characters as every ticket has, and whatever follows of it.
A_TICKET = re.compile("dtt[a-z2-7]{63,}", re.IGNORECASE)

#: The token in a relay's URL.
_A_TOKEN = re.compile(r'(?<=token=)[^&"\s]+', re.IGNORECASE)


def text(content: bytes) -> str | None:
    """The text of a file as an editor shows it, whichever program has saved it. None if it is not a text."""
    decoded, _, has_invalid_bytes = _dtt.decode_text(content)
    if has_invalid_bytes:
        return None
    return decoded.replace("\r\n", "\n").replace("\r", "\n").rstrip("\n")


def displayed(content: bytes) -> str:
    """Any bytes as text, without the byte order mark and the line ends of Windows."""
    decoded, _, _ = _dtt.decode_text(content)
    return decoded.replace("\r\n", "\n")


def hidden(text: str) -> str | None:
    """The invisible characters in a text. A name with them is the name of another topic."""
    if text != text.strip() or re.search(r"[^\S\n]\n", text):
        return "a space at its beginning, or at the end of a line"
    # Emoji and many scripts need the two joiners.
    if any(unicodedata.category(sign) in ("Cc", "Cf", "Zs") and sign not in " \n\t\u200c\u200d" for sign in text):
        return "an invisible character, or a space that is no common one"
    if not unicodedata.is_normalized("NFC", text):
        return "letters whose accents are characters of their own, which most keyboards do not write"
    return None


def shown(path: str | Path) -> str:
    """A path for a message. A Windows line end from a script, for example, would otherwise break the message's line."""
    return without_secrets(str(path) if str(path).isprintable() else repr(str(path)))


def without_secrets(message: str) -> str:
    """A message that may quote a ticket or a relay's token. Error output often ends up in logs."""
    return _A_TOKEN.sub("***", A_TICKET.sub("<a ticket>", message))


def identity(path: str | os.PathLike[str]) -> list[object]:
    """A file's real path, followed by its device and inode if the file exists."""
    try:
        status = os.stat(path)
    except OSError:
        return [os.path.realpath(path)]
    return [os.path.realpath(path), status.st_dev, status.st_ino]


def version(status: os.stat_result) -> object:
    """A value that changes when a file does."""
    return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def is_same(one: list[object], other: list[object]) -> bool:
    """Whether two identities are of one file, which a container may see under another path."""
    return one[0] == other[0] or (len(one) > 1 and one[1:] == other[1:])


def is_at(descriptor: int, path: str | Path) -> bool:
    """Whether an open file still has its name. The last owner of a lock file may have removed it since it was opened."""
    try:
        return os.path.samestat(os.fstat(descriptor), os.stat(path))
    except FileNotFoundError:
        return False


def remove_locked(descriptor: int, path: str | Path) -> None:
    """Removes and closes a lock file that this process has locked."""
    # Windows removes only a file that nobody has open. Elsewhere, only the lock's owner may remove it.
    if sys.platform == "win32":
        os.close(descriptor)
    with contextlib.suppress(OSError):
        os.unlink(path)
    if sys.platform != "win32":
        os.close(descriptor)


def write_new(path: Path, content: bytes, mode: int = 0o666) -> bool:
    """Writes a file whole or not at all. If there is one of this name, that one stays, and the answer is False."""
    with _written_beside(path, content, mode) as unfinished:
        return _give_name(unfinished, path)


def replace(path: Path, content: bytes, mode: int) -> None:
    """Writes a file whole or not at all, in place of the one of this name."""
    with _written_beside(path, content, mode) as unfinished:
        unfinished.replace(path)


@contextlib.contextmanager
def _written_beside(path: Path, content: bytes, mode: int) -> Generator[Path]:
    unfinished = path.with_name(f".dtt-{os.urandom(16).hex()}")
    try:
        with open(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            file.write(content)
            file.flush()
            flush(file.fileno())
        yield unfinished
    finally:
        with contextlib.suppress(OSError):
            unfinished.unlink()


def _give_name(unfinished: Path, path: Path) -> bool:
    try:
        # Unlike a renamed file, a link replaces nothing.
        os.link(unfinished, path)
    except FileExistsError:
        return False
    except OSError:
        # Some file systems have no links.
        if os.path.lexists(path):
            return False
        unfinished.rename(path)
    sync_name(path)
    return True


def flush(descriptor: int) -> None:
    """Makes a file's content survive a loss of power, as far as its file system can."""
    if sys.platform == "darwin":
        import fcntl

        # There, fsync leaves the data in the drive's cache. File systems such as SMB have nothing more.
        with contextlib.suppress(OSError):
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
            return
    os.fsync(descriptor)


def sync_name(path: Path) -> None:
    """Makes a file's name survive a crash. Some file systems cannot promise that."""
    with contextlib.suppress(OSError):
        folder = os.open(path.parent, os.O_RDONLY)
        try:
            flush(folder)
        finally:
            os.close(folder)
