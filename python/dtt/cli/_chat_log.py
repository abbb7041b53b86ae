"""What a chat remembers: the lines of earlier chats, and those that were written while nobody here listened."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from pathlib import Path

import dtt
from dtt.cli import _options

#: The log's name in the folder of a chat.
NAME = "messages"


async def join(
    node: dtt.Node,
    name: str | dtt.Ticket,
    secret: bytes | None,
    history: int | None,
    log: str | None,
    state_dir: Path | None,
) -> dtt.Topic:
    """Joins a topic. ``log``: the file that the user names; an empty one stands for none. By default it is in the state
    folder, and if it cannot be used, the chat goes on without it."""

    async def join(path: Path | str | None) -> dtt.Topic:
        if isinstance(name, dtt.Ticket):
            return await node.join(name, history=history, log=path)
        return await node.join(name, secret=secret or b"", history=history, log=path)

    if log is not None or state_dir is None:
        return await join(log or None)
    try:
        return await join(state_dir / NAME)
    except dtt.InvalidArgumentError as error:
        if not str(error).startswith("log.path: "):
            raise
        _options.tell(f"this chat is not remembered: {str(error).removeprefix('log.path: ')} (--no-log)")
        return await join(None)


async def events(node: dtt.Node, topic: dtt.Topic, earlier: int) -> AsyncIterator[dtt.Event]:
    """What happens on a topic, after the last lines of the log. Of those that come later and are older, too, only the last
    ones are shown."""
    try:
        stream = topic.events(after=topic.cursor_before(earlier))
    except dtt.InvalidArgumentError:
        async for event in topic:
            yield event
        return
    shown, rest, has_all = 0, deque[dtt.Event](maxlen=earlier), False
    async for event in stream:
        if isinstance(event, dtt.HistoryEnd):
            has_all = True
            for late in rest:
                yield late
            rest.clear()
        if not isinstance(event, dtt.Received):
            yield event
        elif event.replayed and not has_all and shown >= earlier:
            rest.append(event)
        elif event.replayed or event.author != node.id:
            # Whoever writes a line has seen it.
            shown += 1
            yield event
