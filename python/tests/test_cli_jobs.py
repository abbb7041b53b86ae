"""Commands that share a log over time: resumed subscribers, overlapping publishers, and checks of backups."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, run_program
from holders import one_way
from test_cli import DTT, dtt_command
from test_cli_scripts import PATIENT, Shell, contents, ended, messages

import dtt
from dtt import blocking, cli
from dtt.cli._shared import _history

CATCH_UP = ("--resume", "--until-caught-up", *PATIENT)


def fill(shell: Shell, log: Path, *payloads: bytes) -> None:
    with blocking.Node(shell.testnet.node_config()) as node, node.join(shell.ticket, log=log) as topic:
        for payload in payloads:
            topic.broadcast(payload)


def files(folder: Path) -> dict[Path, tuple[int, int, bytes]]:
    paths = [folder, *folder.rglob("*")]
    return {it: (it.stat().st_mtime_ns, it.stat().st_mode, it.read_bytes() if it.is_file() else b"") for it in paths}


def test_resume_prints_each_message_once(shell: Shell, tmp_path: Path) -> None:
    topic, log = shell.member(log=tmp_path / "keeper"), ("--log", tmp_path / "inbox")
    for content in (b"1", b"2", b"3"):
        topic.broadcast(content)
    assert shell.run("sub", *log, "--resume", "--count", "1") == (0, b"1\n", "")
    assert shell.run("sub", *log, "--after", "0", "--until-caught-up", *PATIENT) == (0, b"1\n2\n3\n", "")
    assert shell.run("sub", *log, *CATCH_UP) == (0, b"2\n3\n", "")
    topic.broadcast(b"4")
    assert shell.run("sub", *log, *CATCH_UP) == (0, b"4\n", "")
    assert shell.run("sub", *log, *CATCH_UP) == (0, b"", "")
    assert shell.run("sub", "--history", "9", "--until-caught-up", *PATIENT) == (0, b"1\n2\n3\n4\n", "")


def test_a_subscriber_with_a_log_resumes_unless_a_flag_says_where_to_begin(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "inbox", b"old")
    log = ("--log", tmp_path / "inbox")
    # The first run prints nothing, and its log then gets messages that no run has printed.
    assert shell.run("sub", *log, "--wait", "0")[:2] == (cli.NOBODY, b"")
    fill(shell, tmp_path / "inbox", b"1", b"2", b"3")

    assert shell.run("sub", *log, "--count", "1") == (0, b"1\n", "")
    for flag, first in ("--after=0", b"old\n"), ("--history=1", b"3\n"), ("--since=1h", b"old\n"):
        assert shell.run("sub", *log, flag, "--count", "1") == (0, first, "")
    assert shell.run("sub", *log, "--count", "1") == (0, b"2\n", "")
    assert shell.run("sub", *log, "--resume", "--count", "1") == (0, b"3\n", "")


@one_way("the subscriber is the holder")
def test_the_command_leaves_a_programs_position_alone(shell: Shell, tmp_path: Path) -> None:
    log, key = tmp_path / "log", ("--key-file", tmp_path / "key")
    program = shell.member(log=log)
    program.events()
    program.close()

    writer = shell.member()
    sub = shell.start("sub", *key, "--log", log)
    assert sub.stdout is not None
    writer.joined(PATIENCE)
    writer.broadcast(b"unread")
    assert sub.stdout.readline() == b"unread\n"
    # The check of the topic's health subscribes, and asks for more than one event.
    for _ in range(2):
        assert shell.run("status", *key)[0] == 0
    sub.terminate()
    sub.wait(PATIENCE)

    events = shell.member(log=log).events(PATIENCE)
    assert next(event.content for event in events if isinstance(event, dtt.Received)) == b"unread"


def test_a_subscriber_starts_before_what_arrives_right_after_its_join(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "inbox", b"old")
    topic = shell.member(log=tmp_path / "inbox")
    topic.broadcast(b"new")
    with topic.stored_after(_history.start(topic, 0)) as events:
        assert [it.content for it in events if isinstance(it, dtt.Received)] == [b"new"]


def test_history_is_the_newest_with_any_log_and_offline(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "keeper", b"1", b"2", b"3", b"4", b"5")
    topic, log = shell.member(log=tmp_path / "keeper"), ("--log", tmp_path / "inbox")
    newest = ("--history", "2", "--count", "2", *PATIENT)
    assert shell.run("sub", *newest, *log) == (0, b"4\n5\n", "")
    assert shell.run("sub", *newest) == (0, b"4\n5\n", "")
    topic.broadcast(b"6")
    assert shell.run("sub", "--history", "2", "--count", "3", *PATIENT, *log) == (0, b"4\n5\n6\n", "")
    topic.close()
    assert shell.run("sub", *newest, *log) == (0, b"5\n6\n", "")


def test_a_subscriber_that_exits_at_once_has_confirmed(shell: Shell) -> None:
    sub = shell.start("sub", "--count", "1")
    assert shell.run("pub", "-m", "hello", *PATIENT) == (0, b"", "")
    assert ended(sub) == (0, b"hello\n", "")


def test_commands_that_read_no_messages_confirm_none(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    shell.start("pub", "--lines", "--log", tmp_path / "outbox")
    shell.start("reply", "--", "cat")
    shell.start("request", "--to", "nobody", "-m", "", "--wait", "1h")
    eventually(lambda: len(topic.neighbors) == 3, "all are there")
    sent = topic.broadcast(b"for nobody")
    assert sent is not None
    with pytest.raises(dtt.TimeoutError):
        topic.confirm(sent, 0, 2)


@pytest.mark.parametrize("has_log", [False, True])
def test_pub_waits_for_so_many_stores(shell: Shell, tmp_path: Path, has_log: bool) -> None:
    arguments = ["-m", "twice", "--stores", "2", *(["--log", str(tmp_path / "outbox")] if has_log else [])]
    shell.member(log=tmp_path / "first")
    assert shell.run("pub", *arguments, "--wait", "2")[0] == cli.NOBODY
    shell.member(log=tmp_path / "second")
    assert shell.run("pub", *arguments, *PATIENT) == (0, b"", "")
    code, _, errors = shell.run("pub", *arguments, "--stores", "9")
    assert (code, "0 to 8" in errors) == (2, True), errors


def test_alone_a_subscriber_has_not_caught_up_and_each_topic_has_its_cursor(shell: Shell, tmp_path: Path) -> None:
    for content in (b"one topic", b"another"):
        shell.ticket = dtt.Ticket.create()
        shell.ticket_file.write_text(str(shell.ticket))
        fill(shell, tmp_path / "log", content)
        assert shell.run("sub", "--log", tmp_path / "log", "--resume", "--count", "1") == (0, content + b"\n", "")
    assert shell.run("sub", "--log", tmp_path / "log", *CATCH_UP, "--wait", "1")[:2] == (cli.NOBODY, b"")


@pytest.mark.parametrize(("number", "code"), [(signal.SIGTERM, cli.TERMINATED), (signal.SIGKILL, -signal.SIGKILL)])
def test_resume_repeats_a_message_that_was_cut_off(shell: Shell, tmp_path: Path, number: int, code: int) -> None:
    log, large = tmp_path / "log", bytes(1 << 20)
    fill(shell, log, b"printed", large)
    sub = shell.start("sub", "--log", log, "--resume")
    assert sub.stdout is not None
    assert sub.stdout.read(9) == b"printed\n\0"
    sub.send_signal(number)
    assert sub.wait(PATIENCE) == code
    assert shell.run("sub", "--log", log, "--resume", "--count", "1") == (0, large + b"\n", "")


def test_a_signal_does_not_come_between_printing_and_saving() -> None:
    done = run_program("""
import signal
from dtt.cli._shared import _signals
_signals.GRACE_PERIOD = 1000
with _signals.Handler(is_service=False).deferred():
    signal.raise_signal(signal.SIGTERM)
    print("saved")
print("went on")""")
    assert (done.returncode, done.stdout) == (cli.TERMINATED, "saved\n")


def test_resume_reports_a_gap_at_the_end_once(shell: Shell, tmp_path: Path) -> None:
    shell.member(log=tmp_path / "keeper").broadcast(bytes(20_000))
    (tmp_path / "options").write_text("delivery.max_payload = 8KiB")
    arguments = ("--log", tmp_path / "inbox", "--config", tmp_path / "options", *CATCH_UP)
    assert shell.run("sub", *arguments)[:2] == (cli.MISSING, b"")
    assert shell.run("sub", *arguments) == (0, b"", "")


def test_cursors_as_scripts_save_them_and_wrong_ones(shell: Shell, tmp_path: Path) -> None:
    for text in ("12\n", "12\r", "\ufeff12\r\n", ' "12" '):
        assert cli.parser().parse_args(["sub", "x", "--after", text]).after == 12
    fill(shell, tmp_path / "log", b"1", b"2")
    resume = ("--log", tmp_path / "log", "--resume", "--count", "1")
    cursor = json.loads(shell.run("sub", *resume, "--json")[1])["cursor"]
    name = hashlib.sha256(b"dtt sub cursor" + bytes(shell.ticket._identify()[1])).hexdigest()[:16]
    saved = tmp_path / f"log-cursor-{name}"
    saved.write_text(f"{cursor}\r\n", encoding="utf-16")
    assert shell.run("sub", *resume) == (0, b"2\n", "")
    for text, outcome, told in (
        ("12", (cli.MISSING, b"1\n"), "12 is not one of this log"),
        ("", (1, b""), "no cursor"),
    ):
        saved.write_text(text)
        code, output, errors = shell.run("sub", *resume)
        assert ((code, output), told in errors) == (outcome, True), errors


@one_way("the publishers are each other's holders")
def test_publishers_overlap_during_an_outage(shell: Shell, tmp_path: Path) -> None:
    shared = ("--log", tmp_path / "outbox", "--key-file", tmp_path / "key")
    waiting = shell.start("pub", *shared, "-m", "first", "--wait", "1h")
    eventually((tmp_path / "outbox").exists, "the first has the log")
    for job in [shell.start("pub", *shared, "-m", text, "--wait", "0") for text in "abc"]:
        code, _, errors = ended(job)
        assert (code, "it is in the log" in errors) == (0, True), errors
    keeper = shell.member(log=tmp_path / "keeper")
    stored = (event.content for event in keeper.events(PATIENCE, after=0) if isinstance(event, dtt.Received))
    assert {next(stored) for _ in range(4)} == {b"first", b"a", b"b", b"c"}
    assert ended(waiting) == (0, b"", "")
    assert [path.name for path in tmp_path.glob("outbox*")] == ["outbox"]


def test_pub_without_input_sends_the_outbox(shell: Shell, tmp_path: Path) -> None:
    log, lines = ("--log", tmp_path / "outbox", "--lines"), [b"%d" % number for number in range(10)]
    assert shell.run("pub", *log, *PATIENT) == (0, b"", ""), "an empty outbox needs no member"
    assert shell.run("pub", *log, "--key-file", tmp_path / "key", "--wait", "0", input=b"\n".join(lines))[0] == 0
    code, _, errors = shell.run("pub", *log, "--wait", "0.5")
    assert (code, "not all that earlier runs left in the log is confirmed" in errors) == (0, True), errors
    keeper = shell.member(log=tmp_path / "keeper")
    assert shell.run("pub", *log, "--key-file", tmp_path / "key", *PATIENT) == (0, b"", "")
    assert [entry.content for entry in keeper.stored_after() if isinstance(entry, dtt.Received)] == lines


def test_a_publisher_with_an_open_input_shares_its_log(shell: Shell, tmp_path: Path) -> None:
    heard, log = messages(shell.member()), ("--log", tmp_path / "outbox", *PATIENT)
    tail = shell.start("pub", *log, "--lines")
    assert tail.stdin is not None
    os.write(tail.stdin.fileno(), b"before\n")
    assert next(heard) == b"before"
    assert shell.run("pub", *log, "-m", "between") == (0, b"", "")
    assert ended(tail, b"after\n") == (0, b"", "")
    assert [next(heard), next(heard)] == [b"between", b"after"]


@one_way("it kills the process that has the log")
def test_a_killed_publisher_leaves_no_lock_and_another_program_is_named(shell: Shell, tmp_path: Path) -> None:
    fill(shell, tmp_path / "outbox")
    log = ("--log", tmp_path / "outbox", "--wait", "0")
    killed = shell.start("pub", *log, "--lines")
    eventually((tmp_path / "outbox-wal0").exists, "it has the log")
    killed.kill()
    killed.wait()
    assert shell.run("pub", *log, "-m", "x")[0] == 0
    shell.member(log=tmp_path / "outbox")
    code, _, errors = shell.run("pub", *log, "-m", "x")
    assert (code, "another process uses it" in errors) == (1, True), errors


@one_way("no holder can open a read-only log")
def test_a_read_only_backup_with_a_journal_is_read_and_stays_as_it_is(shell: Shell, tmp_path: Path) -> None:
    backup, scratch = tmp_path / "backup", tmp_path / "scratch"
    backup.mkdir()
    scratch.mkdir()
    log = backup / "log [1]"
    fill(shell, log, b"committed")
    # The journal takes the message, and the log's pages lie beyond the limit.
    crash = """
import os, resource, sys, dtt, dtt.blocking
from dtt.cli._shared import _offline
topic = dtt.blocking.Node(_offline.isolated()).join(dtt.Ticket(sys.argv[1]), log=sys.argv[2])
resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096))
topic.broadcast(b"journaled")
os._exit(0)"""
    assert run_program(crash, str(shell.ticket), str(log)).returncode == 0
    for path in backup.iterdir():
        path.chmod(0o400)
    backup.chmod(0o500)
    before = files(backup)
    # Root would ignore the modes.
    user = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 and shutil.which("setpriv") else []

    def read(action: str) -> bytes:
        line = [*user, *DTT, "log", action, "--ticket-file", str(shell.ticket_file), "--log", str(log)]
        return subprocess.check_output(line, env={**os.environ, "TMPDIR": str(scratch)}, timeout=PATIENCE)

    assert contents(read("export")) == [b"committed", b"journaled"]
    assert read("check") == b"messages: 2, bytes: 18, missing: 0\n"
    assert (files(backup) == before, list(scratch.iterdir())) == (True, [])


@one_way("no command holds the log of an earlier version")
def test_exporting_the_log_of_an_earlier_chat_migrates_nothing(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "dtt/chat-1").mkdir(parents=True)
    fill(shell, tmp_path / "dtt/chat-1/messages", b"old")
    before = files(tmp_path)
    done = dtt_command("log", "export", str(shell.ticket), XDG_STATE_HOME=str(tmp_path))
    assert (done.returncode, contents(done.stdout.encode()), files(tmp_path) == before) == (0, [b"old"], True)
