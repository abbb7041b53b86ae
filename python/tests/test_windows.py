"""What is special on Windows. tools/test/windows runs this file there, and conftest.py leaves it out elsewhere."""

from __future__ import annotations

import _thread
import asyncio
import contextlib
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import PATIENCE, run_program

import dtt
from dtt import blocking
from dtt.cli._chat import _messages
from dtt.cli._scripts import _snapshot
from dtt.cli._shared import _health, _key_file, _offline, _outbox, _state, _system
from dtt.cli._shared._control import client, record, server

assert sys.platform == "win32"


@contextlib.contextmanager
def interrupted() -> Iterator[None]:
    """Does what Ctrl-C does, as soon as this thread waits."""
    timer = threading.Timer(0.5, _thread.interrupt_main)
    timer.start()
    with pytest.raises(KeyboardInterrupt):
        yield
    timer.join()


def test_ctrl_c_ends_every_wait_of_a_thread(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node, node.join("nobody", secret=b"s") as topic:
        with interrupted():
            topic.joined()
        with interrupted():
            for _ in topic:
                pass
        with interrupted():
            for _ in topic.events(timeout=PATIENCE):
                pass


def test_a_wait_with_a_limit_ends(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node, node.join("nobody", secret=b"s") as topic:
        start = time.monotonic()
        with pytest.raises(dtt.TimeoutError):
            topic.joined(0.3)
        with pytest.raises(dtt.TimeoutError):
            for _ in topic.events(timeout=0.3):
                pass
        assert time.monotonic() - start >= 0.5


def test_ctrl_c_ends_a_loop(testnet: dtt.Testnet) -> None:
    async def wait() -> None:
        async with dtt.Node(testnet.node_config()) as node, node.join("nobody", secret=b"s") as topic:
            await topic.joined()

    with interrupted():
        asyncio.run(wait())


def test_the_usual_loop_is_the_proactor(testnet: dtt.Testnet) -> None:
    async def meet() -> None:
        assert isinstance(asyncio.get_running_loop(), asyncio.ProactorEventLoop)
        async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
            async with one.join("loop", secret=b"s") as a, two.join("loop", secret=b"s") as b:
                await asyncio.gather(a.joined(PATIENCE), b.joined(PATIENCE))
                await a.broadcast("gr\u00fc\u00dfe".encode())
                async for event in b:
                    if isinstance(event, dtt.Received):
                        assert event.content.decode() == "gr\u00fc\u00dfe"
                        return

    asyncio.run(meet())


def test_a_node_remembers_in_a_folder_with_any_name(testnet: dtt.Testnet, tmp_path: Path) -> None:
    folder = tmp_path / "\u00e9t\u00e9 \u65e5\u672c"
    for _ in range(2):
        with blocking.Node(testnet.node_config(state_dir=folder)) as node:
            with node.join("kept", secret=b"s", log=folder / "log") as topic:
                topic.broadcast(b"said")
    assert (folder / "log").stat().st_size > 0


def test_chats_remember_in_folders_of_their_own() -> None:
    assert _state.home() == Path(os.environ["LOCALAPPDATA"]) / "dtt"
    source = "from dtt.cli._shared import _state; print(_state.folder())"
    mine = _state.folder()
    other = run_program(source).stdout.strip()
    assert mine is not None and mine.is_dir() and Path(other).is_dir() and str(mine) != other


@pytest.mark.parametrize(
    ("name", "saved_as"),
    [
        ("notes.txt", "notes.txt"),
        ("notes.txt:hidden", "notes.txt_hidden"),
        ("C:notes", "notes"),
        ("a/C:notes", "C_notes"),
        ("nul", "_nul"),
        ("Com1 .txt", "_Com1 .txt"),
        ("consent.txt", "consent.txt"),
        ("what?. ", "what_"),
        ("...", "file"),
    ],
)
def test_files_of_others_get_possible_names(tmp_path: Path, name: str, saved_as: str) -> None:
    path, problem = _messages.save(_messages.Said("nick", "", name, b"data"), tmp_path)
    assert (path, problem) == (tmp_path / saved_as, None)
    assert [file.name for file in tmp_path.iterdir()] == [saved_as]


def test_a_key_keeps_every_byte(tmp_path: Path) -> None:
    path = tmp_path / "key"
    # Among this many there are line feeds.
    for _ in range(20):
        key = _key_file.key(str(path))
        assert path.read_bytes() == key.to_bytes() == _key_file.key(str(path)).to_bytes()
        path.unlink()


def test_a_secret_may_have_windows_line_ends_and_come_by_the_standard_input() -> None:
    command = [sys.executable, "-m", "dtt", "ticket", "club", "--secret-file", "-"]
    done = subprocess.run(command, input=b"our secret\r\n", capture_output=True, check=True)
    assert done.stdout.decode().strip() == str(dtt.Ticket.from_secret("club", b"our secret"))


def test_what_goes_into_a_pipe_is_utf_8() -> None:
    source = "from dtt import cli; cli.prepare_streams(); print('\\u65e5')"
    done = subprocess.run([sys.executable, "-c", source], capture_output=True, check=True)
    assert done.stdout.decode() == "\u65e5\r\n"


def test_a_log_is_copied_unless_it_is_in_use(tmp_path: Path) -> None:
    log, copy = tmp_path / "log", tmp_path / "copy"
    with blocking.Node(_offline.isolated()) as node, node.join(dtt.Ticket.create(), log=log):
        with pytest.raises(OSError, match="another process uses it"):
            _snapshot.copy(log, copy)
    _snapshot.copy(log, copy)
    assert copy.read_bytes() == log.read_bytes()


def test_a_lock_file_has_one_owner_and_is_removed(tmp_path: Path) -> None:
    one, other = (_outbox._LockFile(str(tmp_path / "lock")) for _ in range(2))
    assert one.try_lock() and other.is_locked()
    one.unlock()
    assert not other.is_locked() and not list(tmp_path.iterdir())


def test_a_later_command_reaches_the_holder_through_a_named_pipe(tmp_path: Path) -> None:
    subject, ticket = record.Subject.of_log(tmp_path / "log"), dtt.Ticket.create()
    with contextlib.closing(server.Holder("sub")) as holder, blocking.Node(_offline.isolated()) as node:
        topic = node.join(ticket, log=tmp_path / "log")
        holder.offer(node, [_health.Served("topic", topic, tmp_path / "log")])
        topic.broadcast(bytes(100_000))
        _snapshot.take(tmp_path / "log", tmp_path / "copy")
        with blocking.Node(_offline.isolated()) as reader, reader.join(ticket, log=tmp_path / "copy") as copy:
            assert [entry.content for entry in copy.stored_after() if isinstance(entry, dtt.Received)] == [
                bytes(100_000)
            ]
        with pytest.raises(OSError, match=f"process {os.getpid()} "):
            server.Holder("keep").claim(subject)
    assert client.connect(subject) is None


def test_dropped_paths_may_have_quotes() -> None:
    assert _system.dropped('"C:\\a folder\\file.txt"') == ["C:\\a folder\\file.txt"]
