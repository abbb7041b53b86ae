"""Files, and what no keeper has stored yet."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from dtt._dtt import NodeId
from dtt._message_id import MessageId


@dataclass(frozen=True)
class Upload:
    """A message or a file of this node that no keeper has stored yet: see :meth:`Topic.unconfirmed`."""

    id: MessageId
    """The id of the message, or of the file's first piece."""
    note: bytes
    """The file's note, or the message's first 256 bytes."""
    size: int
    """The size of the file or message, in bytes."""
    published: int
    """How many of those bytes this node has published. It is less than the size only for a file that is unfinished."""
    stored: int
    """How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole."""


@dataclass(frozen=True)
class SavedFile:
    """How far a received file has come: see :meth:`Topic.save_piece`."""

    note: bytes
    """What the sender has said of the file. Any member can say anything, so never use it as a path unchecked."""
    size: int
    """The file's size in bytes."""
    saved: int
    """How many of those bytes are in the folder."""
    path: Path | None
    """Where the file is. It is set by the piece that makes the file whole, once the file is verified."""


def uploads(rows: list[tuple[tuple[NodeId, int, int], bytes, int, int, int]]) -> list[Upload]:
    return [Upload(MessageId(*id), note, size, published, stored) for id, note, size, published, stored in rows]


def saved_file(fields: tuple[bytes, int, int, Path | None] | None) -> SavedFile | None:
    return None if fields is None else SavedFile(*fields)
