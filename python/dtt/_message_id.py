"""The id of a message."""

from __future__ import annotations

from typing import NamedTuple

from dtt._dtt import NodeId


class MessageId(NamedTuple):
    """Which message it is, everywhere and for good. A :class:`Received` has the same three attributes."""

    author: NodeId
    """The node that wrote it."""
    session: int
    """The session in which the author sent it."""
    number: int
    """Its number within the session."""
