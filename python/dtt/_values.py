"""Retained values."""

from __future__ import annotations

from dataclasses import dataclass, field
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
    replayed: bool = field(default=False, compare=False)
    """Whether a watch gives it as a present value, and not as a change: this node had it when the watch began, or got it
    by its first catch-up with another member. It is False outside of a watch, and comparisons ignore it."""
