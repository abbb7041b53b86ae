"""Members of a topic, and the events that tell who comes and goes."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from dtt._dtt import NodeId


@dataclass(frozen=True)
class Member:
    """A member of a topic."""

    id: NodeId
    """Its id."""
    nick: str = ""
    """Its name for people. Several members may have the same."""
    status: bytes = b""
    """What its program says of it."""
    since: datetime | None = None
    """When it joined, by its own clock: an aware ``datetime`` in UTC. None if the member has not told it yet."""


@dataclass(frozen=True)
class MemberJoined:
    """A member has come. This event and the next two come once the program has called :meth:`Topic.members`."""

    member: Member
    """The member."""


@dataclass(frozen=True)
class MemberChanged:
    """A member has another name or status."""

    member: Member
    """The member as it is now."""


@dataclass(frozen=True)
class MemberLeft:
    """A member has left, or can no longer be reached."""

    member: Member
    """The member as it was."""


def id_of(member: object) -> NodeId:
    """The id of a member that the program names."""
    if isinstance(member, Member):
        return member.id
    if isinstance(member, NodeId):
        return member
    raise TypeError(f"member: a Member or NodeId is needed, not {type(member).__name__}")
