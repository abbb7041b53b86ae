"""``dtt log backup`` and ``dtt log check``, and what a closed log carries along."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import stat
import subprocess
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from holders import is_held, one_way
from test_cli import dtt_command
from test_cli_scripts import PATIENT, Shell, announced, contents, messages

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _cursor, _snapshot
from dtt.cli._shared import _offline


def fill(shell: Shell, log: Path, messages: list[bytes], options: str = "") -> None:
    with blocking.Node(_offline.isolated().with_options(options)) as node, node.join(shell.ticket, log=log) as topic:
        for content in messages:
            topic.broadcast(content)


@one_way("it has both ways")
def test_a_backup_of_a_running_command_and_of_a_closed_log(shell: Shell, tmp_path: Path) -> None:
    log, copy, messages = tmp_path / "log", tmp_path / "copy", [os.urandom(1 << 19) for _ in range(3)]
    fill(shell, log, messages)
    shell.start("sub", "--log", log)
    eventually(lambda: is_held(log), "it holds the log")
    copy.write_text("an earlier backup")
    assert shell.run("log backup", "--log", log, "--to", copy) == (0, b"", "")
    assert (stat.S_IMODE(copy.stat().st_mode), list(tmp_path.glob("copy?*"))) == (0o600, [])
    assert shell.run("log backup", "--log", copy, "--to", tmp_path / "second") == (0, b"", "")
    assert contents(shell.run("log export", "--log", tmp_path / "second")[1]) == messages
    for source, target, expected, told in (
        (copy, copy, 2, "the log itself"),
        (copy, log, 2, "in use"),
        (log, tmp_path, 2, "a folder"),
        (log, tmp_path / "absent/copy", 1, "absent/copy cannot be written"),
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


@one_way("a holder would recover the log")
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
    code, output, errors = shell.run("log check", "--log", tmp_path / "link")
    assert (code, output) == (0, b"messages: 1, bytes: 3, missing: 0\n")
    assert errors.startswith("dtt: waiting for a keeper's confirmation: 1 message, ") and errors.count("\n") == 1
    (tmp_path / "log-wal").unlink()
    code, _, errors = shell.run("log check", "--log", log)
    assert (code, "-wal" in errors, "dtt-log-" in errors) == (cli.MISSING, True, False), errors


def test_the_cursor_moves_with_a_closed_log(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "log", [b"1", b"2"])
    assert shell.run("sub", "--log", tmp_path / "log", "--resume", "--count", "1") == (0, b"1\n", "")
    assert list(tmp_path.glob("log?*")) == [tmp_path / "log-key"]
    (tmp_path / "log").rename(tmp_path / "moved")
    assert shell.run("sub", "--log", tmp_path / "moved", "--resume", "--count", "1") == (0, b"2\n", "")


def test_a_backup_goes_where_a_link_leads(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "log", [b"kept"])
    (tmp_path / "earlier").write_text("last month")
    for name in "earlier", "new":
        (link := tmp_path / f"to-{name}").symlink_to(name)
        assert shell.run("log backup", "--log", tmp_path / "log", "--to", link) == (0, b"", "")
        assert (link.is_symlink(), stored(shell, tmp_path / name)) == (True, [b"kept"])


def stored(shell: Shell, log: Path) -> list[bytes]:
    with blocking.Node(_offline.isolated()) as node, node.join(shell.ticket._identify()[0], log=log) as topic:
        return [entry.content for entry in topic.stored_after() if isinstance(entry, dtt.Received)]


@one_way("the keeper is the holder")
def test_a_keeper_gives_out_a_topic_that_it_has_left(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "k").mkdir()
    fill(shell, log := tmp_path / "k/messages", [b"kept"])
    (tmp_path / "k/limits").write_text("log.keep=default,log.size=default")
    (tmp_path / "other").write_text(str(dtt.Ticket.create()))
    announced(shell.start("keep", "--dir", tmp_path / "k", tmp_path / "other"))
    assert contents(shell.run("log export", "--log", log)[1]) == [b"kept"]


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("unshare"), reason="only root can mount a small disk")
@one_way("the keeper is the holder")
def test_a_keeper_with_a_full_disk_is_backed_up_and_restarts(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    (disk := tmp_path / "disk").mkdir()
    mount = 'mount -t tmpfs -o size=8m tmpfs "$0" && echo && cat'
    mounts = subprocess.Popen(["unshare", "-m", "sh", "-c", mount, disk], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    shell.stack.enter_context(mounts)
    assert mounts.stdout is not None and mounts.stdout.readline() == b"\n"
    shell.prefix = ["nsenter", f"--mount=/proc/{mounts.pid}/ns/mnt"]
    keeper = shell.start("keep", "--dir", disk, shell.ticket_file)
    announced(keeper)
    sent = topic.broadcast(b"kept")
    assert sent is not None
    topic.confirm(sent, 1, PATIENCE)
    with pytest.raises(OSError, match="No space"):
        Path(f"/proc/{mounts.pid}/root{disk}/filler").write_bytes(bytes(9 << 20))
    for _ in range(3):
        topic.broadcast(os.urandom(1 << 20))
    assert keeper.stderr is not None
    next(line for line in keeper.stderr if b"the log cannot be written" in line)
    assert shell.run("log backup", "--log", disk / "messages", "--to", tmp_path / "copy") == (0, b"", "")
    assert stored(shell, tmp_path / "copy")[0] == b"kept"

    topic.close()
    for end in subprocess.Popen.terminate, subprocess.Popen.kill:
        end(keeper)
        keeper.wait()
        with pytest.raises(OSError, match="No space"), open(f"/proc/{mounts.pid}/root{disk}/filler", "ab") as filler:
            filler.write(bytes(9 << 20))

        with shell.member(history=10) as reader:
            keeper = shell.start("keep", "--dir", disk, shell.ticket_file)
            assert next(messages(reader)) == b"kept"
            assert shell.run("status", "--dir", disk)[0] == 7


def test_messages_that_never_arrived_are_no_damage(shell: Shell, tmp_path: Path) -> None:
    topic, log = shell.member(log=tmp_path / "keeper"), tmp_path / "log"
    for content in bytes(20_000), 3000 * b"x":
        topic.broadcast(content)
    (tmp_path / "options").write_text("delivery.max_payload = 8KiB")
    assert (
        shell.run("sub", "--log", log, "--config", tmp_path / "options", "--until-caught-up", *PATIENT)[0]
        == cli.MISSING
    )
    topic.close()
    counts = b"messages: 1, bytes: 3000, missing: 1\n"
    assert shell.run("log check", "--log", log)[:2] == (cli.MISSING, counts)
    assert shell.run("log check", "--log", log, "--damage-only") == (0, counts, "")


def test_a_damaged_message_is_damage(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "log", [os.urandom(1 << 20), b"intact"])
    assert shell.run("log backup", "--log", tmp_path / "log", "--to", tmp_path / "copy")[0] == 0
    content = bytearray((tmp_path / "copy").read_bytes())
    # Only the sealed message fills a whole page with so many different bytes.
    pages = [page for page in range(0, len(content), 4096) if len(set(content[page : page + 4096])) == 256]
    content[pages[len(pages) // 2] + 2048] ^= 1
    (tmp_path / "copy").write_bytes(content)
    code, output, _ = shell.run("log check", "--log", tmp_path / "copy", "--damage-only", "--json")
    assert (code, json.loads(output)["damaged"]) == (cli.MISSING, 1)


@one_way("the subscriber is the holder")
def test_the_cursor_is_in_a_backup_and_survives_a_kill_and_a_rename(shell: Shell, tmp_path: Path) -> None:
    # The subscriber saves its cursor behind the second message, and is then stuck in the third.
    fill(shell, log := tmp_path / "log", [b"1", b"2", large := bytes(1 << 20)])
    sub = shell.start("sub", "--log", log, "--resume")
    assert sub.stdout is not None and sub.stdout.read(5) == b"1\n2\n\0"
    assert shell.run("log backup", "--log", log, "--to", tmp_path / "of-running") == (0, b"", "")
    sub.kill()
    sub.wait()
    assert shell.run("log backup", "--log", log, "--to", tmp_path / "of-killed") == (0, b"", "")
    (tmp_path / "elsewhere").mkdir()
    log.rename(tmp_path / "elsewhere/renamed")
    for name in "of-running", "of-killed", "elsewhere/renamed":
        code, output, errors = shell.run("sub", "--log", tmp_path / name, "--resume", "--count", "1")
        assert (code, output == large + b"\n") == (0, True), (name, output[:9], errors)
    assert list(tmp_path.glob("**/*-cursor-*")) == []


def test_a_running_subscriber_stores_its_cursor_in_the_log(shell: Shell, tmp_path: Path) -> None:
    fill(shell, log := tmp_path / "log", [b"1", b"2"])
    sub = shell.start("sub", "--log", log, "--resume", "--json")
    assert sub.stdout is not None
    cursors = [int(json.loads(sub.stdout.readline())["cursor"]) for _ in range(2)]

    def cursor_in_log() -> int:
        _snapshot.take(log, copy := tmp_path / "snapshot")
        with blocking.Node(_offline.isolated()) as node, node.join(shell.ticket, log=copy) as topic:
            with contextlib.closing(_cursor.CursorFile(copy, topic)) as saved:
                return saved.cursor

    eventually(lambda: cursor_in_log() == cursors[-1], "the log has the cursor")
    sub.kill()
    sub.wait()
    # A move to another disk makes a new file, which cannot find the cursor's file.
    _snapshot.copy(log, moved := tmp_path / "moved")
    log.unlink()
    fill(shell, moved, [b"3"])
    assert shell.run("sub", "--log", moved, "--resume", "--count", "1") == (0, b"3\n", "")


def test_a_log_without_messages_passes_with_its_access_list_or_on_request(testnet: dtt.Testnet, tmp_path: Path) -> None:
    log = tmp_path / "messages"
    with blocking.Node(testnet.node_config(secret_key=dtt.SecretKey.generate())) as node:
        ticket, other = dtt.Ticket.managed(node.id), dtt.Ticket.managed(node.id)
        node.join(ticket, log=log).grant([dtt.SecretKey.generate().id], "writer")
    for topic, flag, code in (ticket, "--damage-only", 0), (other, "--damage-only", 1), (other, "--allow-empty", 0):
        done = dtt_command("log", "check", str(topic), "--log", str(log), flag)
        assert done.returncode == code, done.stderr
