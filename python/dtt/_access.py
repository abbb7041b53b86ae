"""The access list of a managed topic."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal

from dtt._dtt import NodeId, Ticket
from dtt._errors import InvalidArgumentError
from dtt._members import Member, id_of

#: What a member of a managed topic may do: a writer also publishes, and an admin also invites and removes.
Role = Literal["reader", "writer", "admin"]
Keys = Iterable[Member | NodeId] | Member | NodeId
#: Which messages of a removed key stay valid: all that the owner and the reachable keepers hold, or only the owner's.
KeptHistory = Literal["reachable", "owner_only"]


@dataclass(frozen=True)
class AccessList:
    """Who may take part in a managed topic, as far as this node knows."""

    version: int
    """It grows with each change."""
    owner: NodeId
    """The node that signs the list."""
    members: Mapping[NodeId, Role]
    """The owner comes first, as an admin."""
    removed: frozenset[NodeId]
    """The keys that can never be members again."""
    has_conflict: bool
    """Whether the owner has yet to merge lists that contradict each other."""
    names: Mapping[NodeId, str] = field(default_factory=dict[NodeId, str])
    """The names that admins have given to keys, removed ones included. Several keys may have the same name."""


@dataclass(frozen=True)
class OpenInvitation:
    """An invitation that can still be used: see :meth:`Topic.invitations`."""

    handle: str
    """16 hexadecimal digits for :meth:`Topic.cancel_invitation_by_handle`. They are no secret, and admit nobody."""
    role: Role
    """The role that its guest gets."""
    name: str | None
    """The name that its guest gets."""
    issuer: NodeId
    """The admin that has made it."""
    expires_in: float
    """The seconds until it expires."""


@dataclass(frozen=True)
class Removal:
    """What has become of a removed key's messages: see :meth:`Topic.remove_with`."""

    kept: int
    """How many of them stay valid."""
    unanswered: frozenset[NodeId]
    """The keepers that did not answer. They may hold more: see :meth:`Topic.collect_history`."""
    is_pending: bool
    """Whether the owner is still collecting them."""


def is_stolen(history: KeptHistory) -> bool:
    if history not in ("reachable", "owner_only"):
        raise InvalidArgumentError(f"history: {history!r}, but 'reachable' and 'owner_only' are allowed")
    return history == "owner_only"


def ids_of(keys: Keys) -> list[NodeId]:
    return [id_of(key) for key in ([keys] if isinstance(keys, Member | NodeId) else keys)]


def ticket_of(invitation: Ticket | str) -> Ticket:
    return invitation if isinstance(invitation, Ticket) else Ticket(invitation)
