"""``dtt chat``."""

from __future__ import annotations

import argparse
import asyncio
import concurrent.futures
import contextlib
import dataclasses
import importlib.util
import json
import os
import signal
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable
from datetime import UTC, datetime
from pathlib import Path

import dtt
from dtt.cli._chat import _chat_log, _input, _messages, _typed
from dtt.cli._chat._roster import announcing, who
from dtt.cli._shared import (
    _configs,
    _health,
    _history,
    _isolation,
    _limits,
    _nodes,
    _notices,
    _options,
    _session,
    _streams,
    _system,
)
from dtt.cli._shared._exit import HUNG_UP, NOBODY, TERMINATED
from dtt.cli._shared._history import ChatEvent, Skipped
from dtt.cli._shared._printable import printable

#: The most bytes of a nick in the list of members.
NICK_BYTES = 64

#: How long a chat stays after the end of a pipe for a member to confirm the last line, in seconds.
LINGER = 10


async def run(options: argparse.Namespace) -> int:
    """Talks until the input ends, or until Ctrl-C, SIGTERM or the end of the terminal."""
    loop, task, ended_by = asyncio.get_running_loop(), asyncio.current_task(), 0
    terminals = [number for number in range(3) if os.isatty(number)]
    assert task is not None

    def end(number: int) -> None:
        nonlocal ended_by
        ended_by = number
        if sys.platform != "win32" and number == signal.SIGHUP:
            leave(terminals)
            # prompt_toolkit 3.0 may first wait for output that it can no longer show.
            loop.call_later(1, task.cancel)
        task.cancel()

    for number in _system.ENDS:
        # A program that nohup has started outlives its terminal.
        if number == signal.SIGTERM or signal.getsignal(number) != signal.SIG_IGN:
            _system.on_signal(loop, number, end)
    try:
        return await _chat(options)
    except asyncio.CancelledError:
        # Ctrl-C cancels the task, too, and asyncio.run makes a KeyboardInterrupt of it.
        if not ended_by:
            raise
        return HUNG_UP if sys.platform != "win32" and ended_by == signal.SIGHUP else TERMINATED


def leave(terminals: list[int]) -> None:
    """Separates this process from its terminal. If the terminal is gone, reading and writing fail, and
    prompt_toolkit would ask there again and again what to do."""
    with open(os.devnull, "r+b") as nothing:
        for number in terminals:
            os.dup2(nothing.fileno(), number)
    if sys.platform != "win32":
        # Otherwise it might never end, with nobody there to stop it.
        signal.alarm(10)


async def _chat(options: argparse.Namespace) -> int:
    started = datetime.now(UTC)
    name, secret = _session.access(options)
    folder = _options.folder(options.save_to)
    config = _configs.node(options, topic=name)
    given_log = options.log or config.topics.log.path
    config = _limits.restore_for_log(given_log, options, config)
    node = _nodes.AsyncNode(config)
    async with contextlib.AsyncExitStack() as stack:
        holder = stack.enter_context(contextlib.closing(_session.claim_key(options, config)))
        await stack.enter_async_context(node)
        if _limits.is_of_keeper(given_log):
            _limits.save_none(node)
        # The line as others see it.
        nick = printable(options.nick or node.id.short())
        # The nick in a line may be longer than that in the list of members.
        listed = nick.encode()[:NICK_BYTES].decode(errors="ignore")
        limits = _limits.given(options, config)
        topic, log = await _chat_log.join(
            node, name, secret, options.history, options.log, _configs.access_dir(options, name), listed, limits
        )
        await stack.enter_async_context(topic)
        stack.enter_context(holder.serving())
        if log is None:
            # Only the first subscriber gets the events since the join, and a check of the topic's health subscribes too.
            topic._of_own()
        holder.offer(node, [_health.Served(_session.label(name), topic, log)])
        earlier = _configs.HISTORY if options.history is None else options.history
        events = _history.events(node.id, topic, earlier, started)
        if options.json:
            _isolation.log_reasons(topic)
        else:
            _isolation.report_reasons(topic, lambda reason: print(f"* {reason}", flush=True))
        all_sent = True
        try:
            if options.json:
                all_sent = await _talk_lines(topic, events, nick, _Json(node, nick, folder), options.wait)
            elif _can_draw():
                await _talk(node, topic, events, nick, folder, is_offline=options.no_internet)
            else:
                # A person at a terminal sees whether somebody is there. A pipe does not, and would lose its lines.
                wait = None if sys.stdin.isatty() else options.wait
                with announcing(topic, lambda line: print(line, flush=True)):
                    all_sent = await _talk_lines(topic, events, nick, _Plain(node, nick, folder), wait)
        except _Unheard as error:
            print(f"dtt: not sent, since nobody was there to hear it: {error}", file=sys.stderr)
            return NOBODY
    return 0 if all_sent else 1


class _Unheard(Exception):
    """Nobody came in time to hear a line."""


def _can_draw() -> bool:
    """Whether there is a terminal, and the library that draws in it. Without them there are plain lines."""
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        return False
    if importlib.util.find_spec("prompt_toolkit") is None:
        print(f"dtt: plain lines only; {_options.EXTRA} has a status line", file=sys.stderr)
        return False
    return True


def status(topic: dtt.Topic, is_offline: bool) -> str:
    """How far joining has come, in a line."""
    stats, state = topic.stats(), topic.state
    if state == "alone":
        return f"alone: the last neighbor left, looking for others ({stats.lookups} lookups)"
    if state == "joined":
        count = len(topic.neighbors)
        return f"joined: {count} neighbor{'' if count == 1 else 's'}, {stats.received} received, {stats.sent} sent"
    if is_offline:
        return "looking on the local network, and for members of earlier chats: nobody yet"
    if stats.lookups_unanswered == stats.lookups and stats.lookups > 1:
        return f"looking up: no DHT node answers ({stats.lookups} lookups)"
    if stats.dials_bootstrap:
        return f"dialing members: {stats.dials_bootstrap}; records found: {stats.records_accepted}"
    if stats.records_accepted:
        return f"records found: {stats.records_accepted}"
    if stats.records_refused.sealed:
        return f"looking up: {stats.records_refused.sealed} records do not open with this secret"
    published = ", own record published" if stats.stores else ""
    return f"looking up: {stats.lookups} lookups, nobody yet{published}"


async def _talk(
    node: dtt.Node,
    topic: dtt.Topic,
    events: AsyncIterator[ChatEvent],
    nick: str,
    folder: Path | None,
    is_offline: bool,
) -> None:
    from prompt_toolkit import PromptSession, print_formatted_text
    from prompt_toolkit.formatted_text import FormattedText
    from prompt_toolkit.input import create_input
    from prompt_toolkit.patch_stdout import patch_stdout

    def show(*parts: tuple[str, str]) -> None:
        print_formatted_text(FormattedText(parts))

    def bar() -> FormattedText:
        return FormattedText([("", f" {node.id.short()}  "), ("bold", status(topic, is_offline))])

    keys = create_input()
    # While a line is printed above the prompt, the terminal would go back to its own line editing: it would take a Ctrl-D for
    # itself, and hold other keys back. Printing does not need that.
    keys.cooked_mode = contextlib.nullcontext  # type: ignore[method-assign]
    session: PromptSession[str] = PromptSession(
        f"{nick}> ", bottom_toolbar=bar, refresh_interval=0.5, erase_when_done=True, input=keys
    )
    with patch_stdout(), announcing(topic, lambda line: show(("ansibrightblack", line))):
        listening = asyncio.create_task(
            _listen(node, events, lambda event: _show(event, folder, show), lambda by: show(("", _FOUND[by])))
        )
        try:
            while True:
                line = (await session.prompt_async(set_exception_handler=False)).strip()
                if not line:
                    continue
                if line == _typed.WHO:
                    show(("ansibrightblack", await _typed.who(topic)))
                    continue
                if not await _typed.send(topic, nick, line, lambda problem: show(("ansired", f"not sent: {problem}"))):
                    continue
                show(("ansicyan", f"{nick}: "), ("", line))
                if not topic.is_joined:
                    show(("ansiyellow", NOBODY_HEARS))
        except EOFError, KeyboardInterrupt:
            return
        finally:
            listening.cancel()


def _show(event: ChatEvent, folder: Path | None, show: Callable[..., None]) -> None:
    match event:
        case dtt.Received():
            said = _messages.read(event.content)
            # Further lines are indented, so that nobody can write a line that looks like somebody else's.
            text = said.text.replace("\n", "\n    ") if said.file is None else _about_file(said, folder)
            earlier = ("ansibrightblack", f"[{_time(event)}] " if event.replayed else "")
            show(earlier, ("ansigreen", f"{who(said.nick, event.author)}: "), ("", text))
        case dtt.Missed(author=author, count=count):
            show(
                (
                    "ansiyellow",
                    f"* {count} message{'' if count == 1 else 's'} of {author.short()} missing: no member has them",
                )
            )
        case dtt.Lagged(missed=missed):
            number = "" if missed is None else f"{missed} "
            show(("ansiyellow", f"* {number}events are missing"))
        case Skipped(count=count):
            show(("ansibrightblack", f"* {count} earlier message{'' if count == 1 else 's'} not shown (--history)"))
        case dtt.KeyInUse():
            show(("ansiyellow", "* another process uses this key: both miss messages"))
        case _:
            pass


def show_plain(event: ChatEvent, folder: Path | None) -> None:
    """An event as lines without colors."""
    _show(event, folder, lambda *parts: print("".join(text for _, text in parts), flush=True))


def _time(event: dtt.Received) -> str:
    return "earlier" if event.sent_at is None else f"earlier, {event.sent_at.astimezone():%H:%M}"


def _about_file(said: _messages.Said, folder: Path | None) -> str:
    path, problem = _messages.save(said, folder)
    size = "1 byte" if len(said.data) == 1 else f"{len(said.data):,} bytes"
    return f"sends {said.file} ({size}), {f'not saved: {problem}' if path is None else f'saved as {path}'}"


#: How the first neighbor was found, by the names of ``dtt.FirstNeighbors``.
_FOUND = {
    "dht": "* found by a record in the DHT",
    "remembered": "* found again: an earlier chat has met this member",
    "given": "* found by the addresses in the ticket",
    "lan": "* found on the local network",
    "came": "* this member found you",
}


async def _listen(
    node: dtt.Node, events: AsyncIterator[ChatEvent], show: Callable[[ChatEvent], None], found: Callable[[str], None]
) -> None:
    """Shows events as they come, and once how the first neighbor was found."""
    is_told = False
    async for event in events:
        if not isinstance(event, dtt.MemberJoined | dtt.MemberChanged | dtt.MemberLeft):
            show(event)
        if not is_told and isinstance(event, dtt.StateChanged) and event.state == "joined":
            is_told = True
            counts = dataclasses.asdict((await node.stats()).first_neighbors)
            for by in (by for by, count in counts.items() if count):
                found(by)


#: With protocol version 2, a member that comes soon gets the line, too.
NOBODY_HEARS = "* nobody else is there yet"


def as_json(event: ChatEvent, folder: Path | None) -> dict[str, object]:
    """An event as ``--json`` shows it."""
    match event:
        case dtt.Received():
            return {"event": "received", **_said_as_json(_messages.read(event.content), folder), **_origin(event)}
        case dtt.NeighborUp(peer=peer):
            return {"event": "neighbor_up", "peer": str(peer)}
        case dtt.NeighborDown(peer=peer):
            return {"event": "neighbor_down", "peer": str(peer)}
        case dtt.Missed(author=author, first=first, count=count):
            return {"event": "missed", "author": str(author), "first": first, "count": count}
        case dtt.Lagged(missed=missed):
            return {"event": "lagged", "missed": missed}
        case dtt.KeyInUse():
            return {"event": "key_in_use"}
        case dtt.HistoryEnd():
            return {"event": "history_end"}
        case dtt.StateChanged(state=state):
            return {"event": "state_changed", "state": state}
        case Skipped(count=count):
            return {"event": "skipped", "count": count}
        case dtt.MemberJoined() | dtt.MemberChanged() | dtt.MemberLeft():
            raise AssertionError("a chat does not show these events")


def _said_as_json(said: _messages.Said, folder: Path | None) -> dict[str, object]:
    if said.file is None:
        return {"nick": said.nick, "text": said.text}
    path, problem = _messages.save(said, folder)
    about = {"nick": said.nick, "file": said.file, "size": len(said.data)}
    return {**about, "saved_as": None if path is None else str(path), "problem": problem}


def _origin(event: dtt.Received) -> dict[str, object]:
    return {
        "author": None if event.author is None else str(event.author),
        "session": event.session,
        "number": event.number,
        "sent_at": None if event.sent_at is None else event.sent_at.isoformat(),
        "signed": event.signed,
        "replayed": event.replayed,
        "delivered_from": str(event.delivered_from),
        "direct": event.direct,
    }


class _Json:
    """Events as lines of JSON."""

    def __init__(self, node: dtt.Node, nick: str, folder: Path | None) -> None:
        self.node, self._folder = node, folder
        self._say({"event": "start", "id": str(node.id), "nick": nick})

    def event(self, event: ChatEvent) -> None:
        self._say(as_json(event, self._folder))

    def found(self, by: str) -> None:
        self._say({"event": "first_neighbor", "found_by": by})

    def problem(self, problem: Exception) -> None:
        self._say({"event": "error", "message": str(problem)})

    @staticmethod
    def _say(what: dict[str, object]) -> None:
        print(json.dumps(what), flush=True)


class _Plain:
    """Events as lines for people."""

    def __init__(self, node: dtt.Node, nick: str, folder: Path | None) -> None:
        self.node, self._folder = node, folder
        print(f"* you are {nick}, {node.id}", flush=True)

    def event(self, event: ChatEvent) -> None:
        show_plain(event, self._folder)

    def found(self, by: str) -> None:
        print(_FOUND[by], flush=True)

    def problem(self, problem: Exception) -> None:
        print(f"* not sent: {problem}", flush=True)


async def _talk_lines(
    topic: dtt.Topic, events: AsyncIterator[ChatEvent], nick: str, shown: _Json | _Plain, wait: float | None
) -> bool:
    """Sends the lines of the input until it ends, or until the output has ended. Each line waits up to ``wait``
    seconds until somebody is there. With None, no line waits. Returns whether every line was sent."""
    listening = asyncio.create_task(_listen(shown.node, events, shown.event, shown.found))
    sending = asyncio.create_task(_send_lines(topic, nick, shown.problem, wait))
    tasks = (listening, sending, asyncio.create_task(_watch_reader()))
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for ended in done:
        ended.result()
    return sending not in done or sending.result()


async def _watch_reader() -> None:
    while True:
        await asyncio.sleep(_streams.READER_POLL_INTERVAL)
        _streams.check_reader()


async def _someone_is_there(topic: dtt.Topic, limit: float) -> None:
    """Waits until there is a neighbor, and tells the user if that takes long."""
    waiting = asyncio.create_task(topic.joined(limit))
    done, _ = await asyncio.wait((waiting,), timeout=1.0)
    if not done:
        print(f"dtt: nobody is there yet to hear it; waiting for up to {limit:g} s", file=sys.stderr, flush=True)
    try:
        await waiting
    except dtt.TimeoutError as error:
        raise _Unheard(str(error)) from None
    finally:
        waiting.cancel()


async def _send_lines(topic: dtt.Topic, nick: str, fail: Callable[[Exception], None], wait: float | None) -> bool:
    """Whether every line was sent."""
    # The input may be a file or /dev/null, and no event loop can wait for those. Nothing can end a read, so this is a
    # daemon thread, which the end of the process does not wait for.
    lines: asyncio.Queue[str | ValueError | None] = asyncio.Queue(16)
    limit = topic.max_message_size
    loop = asyncio.get_running_loop()

    def put(line: str | ValueError | None) -> None:
        putting = lines.put(line)
        try:
            asyncio.run_coroutine_threadsafe(putting, loop).result()
        finally:
            # If the loop has closed, nobody needs the line.
            putting.close()

    def read_lines() -> None:
        # This does not use sys.stdin, whose lock would be held when the interpreter ends. That is a fatal error.
        with contextlib.suppress(RuntimeError, OSError, concurrent.futures.CancelledError):
            for line in _input.lines(sys.stdin.fileno(), limit):
                put(line)
            put(None)

    threading.Thread(target=read_lines, name="dtt-input", daemon=True).start()
    all_sent, is_text, last = True, True, None
    while (text := await lines.get()) is not None:
        if isinstance(text, ValueError):
            fail(text)
            all_sent = False
            continue
        if not text:
            continue
        if is_text and "\ufffd" in text:
            is_text = False
            _notices.tell("the input is not all UTF-8; what is not is sent as \ufffd")
        if wait is None and text.strip() == _typed.WHO:
            print(await _typed.who(topic), flush=True)
            continue
        if wait is None:
            is_sent = await _typed.send(topic, nick, text, fail)
        else:
            message = _messages.line(nick, text)
            # A line that is too long is refused at once.
            if len(message) <= topic.max_message_size:
                await _someone_is_there(topic, wait)
            try:
                last, is_sent = await topic.broadcast(message), True
            except dtt.DttError as error:
                fail(error)
                is_sent = False
        all_sent = all_sent and is_sent
        if is_sent and wait is None and not topic.is_joined:
            print(NOBODY_HEARS, flush=True)
    if last is not None:
        await _linger(topic, last)
    return all_sent


async def _linger(topic: dtt.Topic, last: dtt.MessageId) -> None:
    """Stays until a member has the last line of a pipe, since a slow member fetches what it lacks from this node."""
    deadline = time.monotonic() + LINGER
    while not await topic.holders(last):
        if time.monotonic() > deadline:
            _notices.tell(f"no member has confirmed the last line within {LINGER} s; dtt pub fails in this case")
            return
        await asyncio.sleep(0.1)
