"""A slip of the hand costs no data, and reveals no secret."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path

import pytest
from conftest import PATIENCE, run_program
from holders import one_way
from test_cli import dtt_command
from test_cli_reasons import line_with
from test_cli_scripts import PATIENT, Shell, contents, ended

import dtt
from dtt import cli
from dtt.cli._network import _peek
from dtt.cli._shared import _configs, _limits, _options

RELAY = "http://127.0.0.1:1/?token=sesame"


def keep_once(shell: Shell, folder: Path, options: str) -> str:
    """Starts and stops a keeper whose options come from a pipe. Returns what it has said at its start."""
    keeper = shell.start("keep", shell.ticket_file, "--dir", folder, "--config", "-")
    assert keeper.stdin is not None and keeper.stderr is not None
    with keeper.stdin:
        keeper.stdin.write(options.encode())

    said = ""
    for line in keeper.stderr:
        said += line.decode()
        if "the limits of each topic" in said:
            break

    keeper.terminate()
    assert keeper.wait(PATIENCE) == 0, said
    return said


@one_way("the keeper is the subject")
def test_only_a_clear_limit_deletes_a_keepers_messages(shell: Shell, tmp_path: Path) -> None:
    log = ("--log", tmp_path / "messages")
    assert shell.run("pub", *log, "--wait", "0", "--lines", input=50 * b"old\n")[0] == 0
    assert "are log.keep=365d and log.size=256MiB" in keep_once(shell, tmp_path, "log.keep=365d,log.size=default")

    said = keep_once(shell, tmp_path, "log.keep=6m\nlog.size=500")
    assert "are log.keep=365d and log.size=256MiB" in said
    assert said.count("6 minutes, not 6 months") == said.count("500 bytes, not 500 MiB") == 1
    assert len(contents(shell.run("log export", *log)[1])) == 50

    assert "are log.keep=365d and log.size=500B" in keep_once(shell, tmp_path, "log.size=500B")
    assert shell.run("log export", *log)[1].count(b'"old"') < 50


@pytest.mark.parametrize(
    ("remembered", "file", "variable", "in_force"),
    [
        (None, "log.keep=6m", "log.size=500", "6min 500B"),
        ("log.keep=1h,log.size=1MiB", "", "", "1h 1MiB"),
        ("log.keep=1h,log.size=1MiB", "log.keep=59m", "log.size=4095", "1h 1MiB"),
        ("log.keep=1h,log.size=1MiB", "log.keep=61m", "log.size=4096B", "61min 4KiB"),
        ("log.keep=1h", "log.keep=6m", "log.keep=6min", "6min 256MiB"),
        ("log.keep=1h", "log.keep=6min", "LOG.KEEP = '6 m'", "1h 256MiB"),
        ("\ufefflog.keep=365d\r\nlog.size=1GiB\r\n", "log.keep=default", "", "90d 1024MiB"),
        ("log.keep=365d\nlog.size=1G\n", "", "", "365d 4095MiB"),
        ("\0\0\0", "log.keep=2w", "", "14d 4095MiB"),
    ],
)
def test_which_limits_are_in_force(
    remembered: str | None, file: str, variable: str, in_force: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if remembered is not None:
        (tmp_path / "limits").write_bytes(remembered.encode())
    (tmp_path / "options").write_text(file)
    monkeypatch.setenv("DTT_CONFIG", variable)

    options = cli.parser().parse_args(["keep", "ticket", "--dir", str(tmp_path), "--config", str(tmp_path / "options")])
    config = _configs.network(options)
    config = _limits.apply(_limits.choose(tmp_path, options, config).known, config)

    keep, size = in_force.split()
    assert _limits.settings(config) == [f"log.keep={keep}", f"log.size={size}"]


@one_way("the keeper has stopped")
def test_other_commands_follow_the_limits_of_a_keepers_log(shell: Shell, tmp_path: Path) -> None:
    log = ("--log", tmp_path / "messages")
    assert shell.run("pub", *log, "--wait", "0", "--lines", input=50 * b"old\n")[0] == 0
    keep_once(shell, tmp_path, "log.size=1GiB")
    (tmp_path / "options").write_text("log.size=500")
    slip = ("--config", tmp_path / "options")

    assert shell.run("pub", *log, *slip, "--wait", "0", "-m", "new")[0] == 0
    assert "log.size=1024MiB stays in force" in shell.run("chat", *log, *slip, input=b"")[2]
    assert len(contents(shell.run("log export", *log)[1])) == 51


def test_a_keeper_that_cannot_use_its_file_of_limits_runs(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "limits").mkdir()
    said = keep_once(shell, tmp_path, "log.keep=1d")
    assert "limits are ignored" in said and "are log.keep=1d" in said


def test_the_library_warns_of_ambiguous_limits_only(caplog: pytest.LogCaptureFixture) -> None:
    for text in "log.keep=6min", "log.size=500B", "log.size=1048576", "close_timeout=6m", "log.keep=6m,log.keep=6d":
        dtt.NodeConfig().with_options(text)
    log = dtt.NodeConfig().with_options("log.keep=6m,log.size=4095").topics.log
    dtt.NodeConfig().with_options("log.keep=1.095d,log.size=4096")

    assert (log.keep, log.size) == (360, 4095)
    assert [message for message in caplog.messages if " means " in message] == [
        "log.keep: 6m means 6 minutes, not 6 months; write 6min, or a number of days",
        "log.size: 4095 means 4095 bytes, not 4095 MiB; write 4095B or 4095MiB",
        "log.keep: 1.095 means a decimal fraction, not 1095; write 1095, or 1.0950 for the fraction",
        "log.size: 4096 means 4096 bytes, not 4096 KiB; write 4096B or 4096KiB",
    ]


def test_a_typed_number_of_bytes_causes_no_warning() -> None:
    # A subclass of int reaches the engine as bare digits, as the numbers of the other languages do.
    program = """
import dtt.blocking
from dtt import _dtt
from dtt.cli._shared import _offline
class Size(int): ...
with dtt.blocking.Node(_offline.isolated()):
    for size in 4096, 20000, 4095:
        _dtt.check_option("log.size", Size(size))
"""
    said = run_program(program).stderr
    assert "4095 means" in said and said.count(" means ") == 1, said


def test_a_ticket_file_is_no_name_of_an_open_topic(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def topic(*arguments: str) -> object:
        return _options.topic(cli.parser().parse_args(["pub", *arguments]))

    monkeypatch.chdir(tmp_path)
    ticket = str(dtt.Ticket.create())
    for content in ticket.encode(), f"{ticket}\r\n".encode("utf-16"), json.dumps({"ticket": ticket}).encode():
        Path("ticket").write_bytes(content)
        with pytest.raises(dtt.InvalidArgumentError, match="write --ticket-file ticket"):
            topic("ticket")

    Path("text").write_text("sesame")
    assert topic("ticket", "--secret-file", "text") == ("ticket", b"sesame")

    os.mkfifo("pipe")
    for name in "text", "pipe", ".", "missing", 5000 * "x":
        assert topic(name) == (name, b"")


def test_lines_that_nobody_takes_are_named(shell: Shell, tmp_path: Path) -> None:
    keeper = shell.member(log=tmp_path / "log")
    events = keeper.events(PATIENCE)
    pub = shell.start("pub", "--lines", "--wait", "3", bufsize=0)
    assert pub.stdin is not None
    keeper.joined(PATIENCE)

    pub.stdin.write(b"one\n")
    next(event for event in events if isinstance(event, dtt.Received))
    keeper.flush()
    # Other runs show that the keeper has confirmed what it has, and then that it has left.
    assert shell.run("pub", *PATIENT, "-m", "other")[0] == 0
    keeper.close()
    assert shell.run("pub", "--wait", "0.1", "-m", "other")[0] == cli.NOBODY

    pub.stdin.write(b"two\nthree\n")
    assert "line 2 is" in line_with("not confirmed yet", pub)

    pub.send_signal(signal.SIGTERM)
    assert "lines 2 to 3" in line_with("dropping", pub)
    assert ended(pub)[0] == cli.TERMINATED


@one_way("a holder reports its progress only with its next heartbeat")
def test_a_signal_drops_no_line_that_is_in_the_log(shell: Shell, tmp_path: Path) -> None:
    pub = shell.start("pub", "--lines", "--log", tmp_path / "log", "--stores", "1", "--wait", "0", bufsize=0)
    assert pub.stdin is not None
    pub.stdin.write(b"one\n")
    line_with("line 1 is not confirmed yet", pub)

    pub.terminate()
    pub.wait(PATIENCE)
    assert ended(pub) == (cli.TERMINATED, b"", "")


def test_get_names_the_filters_if_nothing_matches(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "options").write_text("delivery.publish_only = true\nvalues.keys = a/*; b")
    code, output, errors = shell.run("get", "--config", tmp_path / "options", "--log", tmp_path / "log", "--wait", "0")
    assert (code, output) == (0, b"")
    assert "values.keys limits this node to 'a/*; b'" in errors


def test_flags_take_the_times_of_options() -> None:
    assert [_options.wait(text) for text in ("2w", "1h30m", ".5s")] == [1_209_600, 5400, 0.5]


@pytest.mark.parametrize("flag", ["--relays", "--wait", "--config", "--bootstrap"])
def test_an_error_has_no_token(flag: str) -> None:
    errors = dtt_command("sub", "name", "--public", "--no-internet", "--no-lan", flag, RELAY).stderr
    assert "token=***" in errors and "sesame" not in errors


def test_a_record_is_shown_without_its_token() -> None:
    record = dtt.SlotRecord(dtt.SecretKey.generate().id, 0, (), (), (RELAY,))
    slot = dtt.Slot(0, (dtt.SlotValue(100, record, None),))
    for shown in map(str, (slot, _peek._as_json(slot), _peek._rows([slot]))):
        assert "token=***" in shown and "sesame" not in shown
