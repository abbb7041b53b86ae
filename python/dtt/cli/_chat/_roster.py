"""Who comes to a chat and who leaves it."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Generator

import dtt
from dtt.cli._shared._printable import printable

#: How often, and at which interval in seconds, the list is read for a new member's nick.
NICK_POLLS, NICK_POLL_INTERVAL = 20, 0.1


def who(nick: str, member: dtt.NodeId | None) -> str:
    """Anyone can take any nick, so the id stands beside it."""
    if member is None:
        return nick
    return member.short() if nick in ("", member.short()) else f"{nick} ({member.short()})"


@contextlib.contextmanager
def announcing(topic: dtt.Topic, show: Callable[[str], None]) -> Generator[None]:
    """Shows a line for each change meanwhile."""
    task = asyncio.create_task(_announce(topic, show))
    try:
        yield
    finally:
        task.cancel()


async def _announce(topic: dtt.Topic, show: Callable[[str], None]) -> None:
    # The chat itself ends if the topic or the output does, and reports that.
    with contextlib.suppress(dtt.DttError, OSError):
        # Protocol version 1 has no list of members.
        await (_neighbors(topic, show) if topic.protocol == "v1" else _members(topic, show))


async def _neighbors(topic: dtt.Topic, show: Callable[[str], None]) -> None:
    async for event in topic.events():
        if isinstance(event, dtt.NeighborUp):
            show(f"* met {event.peer.short()}")
        elif isinstance(event, dtt.NeighborDown):
            show(f"* lost {event.peer.short()}")


async def _members(topic: dtt.Topic, show: Callable[[str], None]) -> None:
    names: dict[dtt.NodeId, str] = {}
    async for change in topic.member_changes():
        assert isinstance(change, dtt.MemberJoined | dtt.MemberChanged | dtt.MemberLeft)
        member = await _with_nick(topic, change.member) if isinstance(change, dtt.MemberJoined) else change.member
        name = who(printable(member.nick), member.id)
        before = names.pop(member.id, None)
        if isinstance(change, dtt.MemberLeft):
            show(f"* {name} left")
            continue
        names[member.id] = name
        if before is None:
            show(f"* met {name}")
        elif before != name:
            show(f"* {before} is now {name}")


async def _with_nick(topic: dtt.Topic, member: dtt.Member) -> dtt.Member:
    """A new neighbor is listed a moment before it says who it is."""
    for _ in range(NICK_POLLS):
        if member.since is not None:
            break
        await asyncio.sleep(NICK_POLL_INTERVAL)
        member = next((listed for listed in await topic.members() if listed.id == member.id), member)
    return member
