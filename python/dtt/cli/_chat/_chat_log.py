"""Where a chat keeps its messages: in a log for each topic, so that it does not matter which other chats are open."""

from __future__ import annotations

import asyncio
import hashlib
import os
from pathlib import Path

import dtt
from dtt.cli._shared import _files, _limits, _notices, _offline, _state

#: The log's name in its folder.
NAME = "messages"

#: How long copying an earlier log may stand still, in seconds.
STALLED = 30


async def join(
    node: dtt.Node,
    name: str | dtt.Ticket,
    secret: bytes | None,
    history: int | None,
    log: str | None,
    access_dir: Path | None,
    nick: str,
    limits: str | None,
) -> tuple[dtt.Topic, str | os.PathLike[str] | None]:
    """Joins a topic, and returns it with its log. ``log``: the file that the user names; an empty one stands for none. By
    default it is in the state folder, and if it cannot be used, the chat goes on without it."""
    config = node.config

    async def join(path: Path | str | None) -> tuple[dtt.Topic, str | os.PathLike[str] | None]:
        if isinstance(name, dtt.Ticket):
            topic = await node.join(name, history=history, log=path, access_dir=access_dir, nick=nick, options=limits)
        else:
            listed = None if config.topics.protocol == "v1" else nick
            topic = await node.join(name, secret=secret or b"", history=history, log=path, nick=listed, options=limits)
        return topic, None if topic.protocol == "v1" else path or config.topics.log.path

    # The options may name a log.
    if log is not None or config.state_dir is None or config.topics.log.path or config.topics.protocol == "v1":
        return await join(log or None)
    try:
        return await join(await _default(Path(config.state_dir), name, secret))
    except (OSError, dtt.InvalidArgumentError) as error:
        if not isinstance(error, OSError) and not str(error).startswith("log.path: "):
            raise
        _notices.tell(f"this chat is not remembered: {str(error).removeprefix('log.path: ')} (--no-log)")
        return await join(None)


async def _default(state_dir: Path, name: str | dtt.Ticket, secret: bytes | None) -> Path:
    if not _state.is_own(state_dir):
        # The user has named the folder, so it is the same for each run.
        return state_dir / NAME
    ticket, topic = await asyncio.to_thread(_offline.identify, name, secret)
    # A second chat at the same time gets a second log.
    folder = _state.folder(_kind(topic))
    if folder is None:
        raise OSError("a chat on this topic is open, and uses its log")
    for old, copied in unmigrated(folder).items():
        try:
            await merge(old, folder / NAME, ticket)
            copied.touch()
        except dtt.DttError as error:
            _notices.tell(f"earlier messages in {_files.shown(old)} are not read this time: {error}")
    return folder / NAME


def _kind(topic: dtt.TopicId) -> str:
    return f"topic-{hashlib.sha256(b'dtt chat log' + bytes(topic)).hexdigest()[:32]}"


def of_topic(topic: dtt.TopicId) -> Path:
    """The log of this user's first chat on a topic. It may not exist."""
    return _state.home() / f"{_kind(topic)}-1" / NAME


def unmigrated(folder: Path) -> dict[Path, Path]:
    """The logs that a topic's folder has yet to take over, each with the file that marks it as done. Earlier versions
    kept the messages of all topics beside the state of whichever chat had received them."""
    marks = {old: folder / f"copied-from-{old.parent.name}" for old in sorted(_state.home().glob(f"chat-*/{NAME}"))}
    return {old: mark for old, mark in marks.items() if not mark.exists()}


async def merge(source: Path, target: Path, ticket: dtt.Ticket) -> None:
    """Copies a topic's messages from log to log, in the way in which any member catches up."""
    async with dtt.Node(_offline.isolated()) as giver, dtt.Node(_offline.isolated()) as taker:
        _limits.save_none(giver)
        _limits.save_none(taker)
        giving = await giver.join(ticket, log=source)
        taking = await taker.join(giving.ticket(addresses=True), log=target)
        async for event in taking.events(STALLED, after=taking.cursor_before(0)):
            if isinstance(event, dtt.HistoryEnd):
                break
