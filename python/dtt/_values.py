"""Retained values."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from dtt._dtt import NodeId


@dataclass(frozen=True)
class Value:
    """The value of one key in a topic's table."""

    key: str
    """1 to 255 bytes in UTF-8, with ``/`` between its levels."""
    content: bytes | None
    """None if the key was deleted. Only a watch gives such a value."""
    author: NodeId
    """The member that wrote it. Its signature proves that."""
    sent_at: datetime
    """When it was written, by its author's clock, which may be wrong: an aware ``datetime`` in UTC."""
