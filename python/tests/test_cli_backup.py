"""``dtt log backup`` and ``dtt log check``, and what a closed log carries along."""

from __future__ import annotations

import contextlib
import json
import os
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import eventually
from test_cli_control import is_held
from test_cli_scripts import Shell, contents

import dtt
from dtt import blocking, cli
from dtt.cli import _offline
from dtt.cli._control import server


@pytest.fixture
def shell(testnet: dtt.Testnet, tmp_path: Path) -> Iterator[Shell]:
    with contextlib.ExitStack() as stack:
        yield Shell(testnet, tmp_path, stack)


def fill(shell: Shell, log: Path, messages: list[bytes], options: str = "") -> None:
    with blocking.Node(_offline.isolated().with_options(options)) as node, node.join(shell.ticket, log=log) as topic:
        for content in messages:
            topic.broadcast(content)


def test_a_backup_of_a_running_command_and_of_a_closed_log(shell: Shell, tmp_path: Path) -> None:
    log, copy, messages = tmp_path / "log", tmp_path / "copy", [os.urandom(server.PAGE_BYTES // 2) for _ in range(3)]
    fill(shell, log, messages)
    (tmp_path / f"log{server.BACKUP_FOLDER}stale").mkdir()
    shell.start("sub", "--log", log)
    eventually(lambda: is_held(log), "it holds the log")
    copy.write_text("an earlier backup")
    assert shell.run("log backup", "--log", log, "--to", copy) == (0, b"", "")
    assert (stat.S_IMODE(copy.stat().st_mode), list(tmp_path.glob("*.dtt-*"))) == (0o600, [])
    assert shell.run("log backup", "--log", copy, "--to", tmp_path / "second") == (0, b"", "")
    assert contents(shell.run("log export", "--log", tmp_path / "second")[1]) == messages
    for source, target, expected, told in (
        (copy, copy, 2, "the log itself"),
        (copy, log, 2, "in use"),
        (log, tmp_path, 2, "a folder"),
        (log, tmp_path / "absent/copy", 1, "absent/copy: No such file"),
    ):
        code, _, errors = shell.run("log backup", "--log", source, "--to", target)
        assert (code, told in errors) == (expected, True), errors


def test_a_trimmed_log_is_healthy(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "log", 40 * [bytes(100_000)], "log.size=2MiB,delivery.max_payload=128KiB")
    code, output, errors = shell.run("log check", "--log", tmp_path / "log", "--json")
    found = json.loads(output)
    assert (code, found["missing"], found["messages"] + found["trimmed"]) == (0, 0, 40), errors
    assert found["trimmed"] > 0
    assert shell.run("log export", "--log", tmp_path / "log")[::2] == (0, "")


def test_a_side_file_that_was_lost_after_a_kill_is_reported(shell: Shell, tmp_path: Path) -> None:
    log, key = tmp_path / "log", ("--key-file", tmp_path / "key")
    sub = shell.start("sub", *key, "--log", log)
    assert sub.stdout is not None
    eventually(lambda: is_held(log), "it holds the log")
    shell.run("pub", *key, "--log", log, "-m", "one", "--wait", "0")
    assert sub.stdout.readline() == b"one\n"
    sub.kill()
    sub.wait()
    (tmp_path / "link").symlink_to(log)
    assert shell.run("log check", "--log", tmp_path / "link") == (0, b"messages: 1, bytes: 3, missing: 0\n", "")
    (tmp_path / "log-wal").unlink()
    code, _, errors = shell.run("log check", "--log", log)
    assert (code, "-wal" in errors, "dtt-log-" in errors) == (cli.MISSING, True, False), errors


def test_the_cursor_moves_with_a_closed_log(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "log", [b"1", b"2"])
    assert shell.run("sub", "--log", tmp_path / "log", "--resume", "--count", "1") == (0, b"1\n", "")
    assert list(tmp_path.glob("log?*")) == []
    (tmp_path / "log").rename(tmp_path / "moved")
    assert shell.run("sub", "--log", tmp_path / "moved", "--resume", "--count", "1") == (0, b"2\n", "")
