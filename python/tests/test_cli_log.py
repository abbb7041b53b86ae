"""``dtt chat`` remembers what was said."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import time
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from conftest import PATIENCE, pair
from test_cli import DTT, dtt_command, here

import dtt
from dtt import blocking
from dtt.cli._chat import _chat
from dtt.cli._shared import _history


def _line(text: str) -> bytes:
    return json.dumps({"nick": "ann", "text": text, "id": text}).encode()


def test_a_chat_begins_with_yesterdays_lines(testnet: dtt.Testnet, tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("s")
    arguments = [*DTT, "chat", "yesterday", "--secret-file", str(secret), "--json", "--log", str(tmp_path / "log")]

    def chat(expected: list[tuple[str, bool]]) -> None:
        """Sends a line, and reads until these have come, each with whether it is an earlier one."""
        process = subprocess.Popen(
            [*arguments, *here(testnet)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        heard = []
        with process:
            assert process.stdin is not None
            assert process.stdout is not None
            for line in process.stdout:
                event = json.loads(line)
                if event["event"] == "received":
                    heard.append((event["text"], event["replayed"]))
                if len(heard) == len(expected):
                    break
            process.stdin.write("mine\n")
            process.stdin.close()
            process.stdout.read()
        assert (process.returncode, heard) == (0, expected)

    with blocking.Node(testnet.node_config()) as node, node.join("yesterday", secret="s") as topic:
        events = topic.events(PATIENCE)
        topic.broadcast(_line("long ago"))
        # Whoever comes within some seconds hears it anyway.
        time.sleep(4)
        chat([("long ago", True)])
        while not isinstance(event := next(events), dtt.Received):
            pass
        assert json.loads(event.content)["text"] == "mine"
        topic.broadcast(_line("while you were away"))
        chat([("long ago", True), ("mine", True), ("while you were away", True)])


def test_a_log_that_cannot_be_used_is_named(testnet: dtt.Testnet, tmp_path: Path) -> None:
    ended = dtt_command("chat", "x", "--public", "--log", str(tmp_path / "none" / "log"), *here(testnet))
    assert ended.returncode != 0
    assert "log.path: " in ended.stderr


def test_a_topic_has_its_history_whichever_chats_are_open(testnet: dtt.Testnet, tmp_path: Path) -> None:
    family = dtt.Ticket.create()
    # As an earlier version has left them: a part of the history in each of two folders.
    for number in (1, 2):
        folder = tmp_path / f"dtt/chat-{number}"
        folder.mkdir(parents=True)
        with blocking.Node(testnet.node_config()) as node, node.join(family, log=folder / "messages") as topic:
            topic.broadcast(_line(f"old {number}"))

    def chat(ticket: dtt.Ticket, count: int) -> tuple[subprocess.Popen[str], list[str]]:
        """Starts a chat, and reads so many lines."""
        process = subprocess.Popen(
            [*DTT, "chat", str(ticket), "--json", "--no-lan", "--bootstrap", ",".join(testnet.bootstrap)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "XDG_STATE_HOME": str(tmp_path)},
        )
        assert process.stdout is not None
        events = map(json.loads, process.stdout)
        assert next(events)["event"] == "start"
        texts = (event["text"] for event in events if event["event"] == "received")
        return process, [next(texts) for _ in range(count)]

    with blocking.Node(testnet.node_config()) as node, node.join(family) as topic:
        topic.broadcast(_line("new"))
        # Another ticket of the same topic.
        first, heard = chat(topic.ticket(addresses=True), 3)
        assert heard == ["old 1", "old 2", "new"]
        first.communicate(timeout=PATIENCE)
    other, _ = chat(dtt.Ticket.create(), 0)
    again, heard = chat(family, 3)
    for process in (other, again):
        process.communicate(timeout=PATIENCE)
    assert heard == ["old 1", "old 2", "new"]
    exported = dtt_command("log", "export", str(family), XDG_STATE_HOME=str(tmp_path))
    assert (exported.returncode, len(exported.stdout.splitlines())) == (0, 3), exported


def test_a_chat_leaves_out_only_earlier_lines_and_says_so() -> None:
    """Lines that are piped in at once come as replayed if the log is still catching up."""
    me, ann, started = dtt.SecretKey.generate().id, dtt.SecretKey.generate().id, datetime.now(UTC)

    async def stream() -> AsyncIterator[dtt.Event]:
        for number in range(-7, 5):
            yield dtt.Received(
                b"", ann, author=ann, number=number + 7, replayed=True, sent_at=started + timedelta(seconds=number)
            )
        yield dtt.HistoryEnd()

    async def shown(earlier: int) -> list[object]:
        events = _history.shortened(stream(), me, earlier, started)
        return [event.number if isinstance(event, dtt.Received) else event async for event in events]

    new = [7, 8, 9, 10, 11, dtt.HistoryEnd()]
    assert asyncio.run(shown(2)) == [0, 1, _history.Skipped(3), 5, 6, *new]
    assert asyncio.run(shown(0)) == [_history.Skipped(7), *new]


def test_a_chat_warns_if_nobody_confirms_its_last_line(
    testnet: dtt.Testnet, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with pair(testnet, "lingering") as (mine, _):
            sent = await mine.broadcast(b"last")
            assert sent is not None
            monkeypatch.setattr(_chat, "LINGER", PATIENCE)
            await _chat._linger(mine, sent)
            assert capsys.readouterr().err == ""
            monkeypatch.setattr(_chat, "LINGER", 0)
            await _chat._linger(mine, sent._replace(number=sent.number + 1))
            assert "no member has confirmed the last line" in capsys.readouterr().err

    asyncio.run(main())
