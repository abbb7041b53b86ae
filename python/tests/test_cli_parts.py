"""Parts of the command ``dtt``, in the process of the tests."""

from __future__ import annotations

import dataclasses
import json
import os
import resource
from pathlib import Path

import pytest
from conftest import run_program
from test_cli import here

import dtt
from dtt import cli
from dtt.cli._chat import _chat, _messages, _typed
from dtt.cli._shared import _configs
from dtt.cli._shared._printable import printable


def test_a_time_may_have_a_unit() -> None:
    for text, seconds in (("30", 30), ("0.5", 0.5), ("250ms", 0.25), ("30s", 30), ("5min", 300), ("1e2", 100)):
        assert cli.parser().parse_args(["chat", "x", "--wait", text]).wait == seconds


def test_a_testnet_is_known_by_its_address() -> None:
    for bootstrap in ("127.0.0.1:7", "localhost:7", "127.0.0.1:7, localhost:8,", "127.0.0.1:7\n127.0.0.1:8\n"):
        options = cli.parser().parse_args(["chat", "x", "--no-state", "--bootstrap", bootstrap])
        assert _configs.node(options).relays == "disabled", bootstrap
    options = cli.parser().parse_args(["chat", "x", "--no-state", "--bootstrap", "localhost:7,router.example:8"])
    assert _configs.node(options).relays == "default"


def test_a_tilde_is_the_home_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    options = cli.parser().parse_args(["chat", "x", "--key-file=~/key", "--save-to=~"])
    assert (options.key_file, options.save_to) == (f"{tmp_path}/key", str(tmp_path))
    (tmp_path / "~").mkdir()
    assert cli.parser().parse_args(["chat", "x", "--save-to=./~"]).save_to == "./~"
    with pytest.raises(SystemExit):
        cli.parser().parse_args(["chat", "x", "--key-file=~/key"])
    assert f"means {tmp_path}/key, but an earlier run may have used {tmp_path}/~/key" in capsys.readouterr().err


def test_what_members_send_is_no_danger(tmp_path: Path) -> None:
    for name, kept in (("../../x", "x"), ("..", "file"), (".hidden", "hidden"), ("a\\b", "b"), (300 * "é", 60 * "é")):
        said = _messages.read(json.dumps({"file": name}).encode() + b"\n" + name.encode())
        assert (said.nick, said.data) == ("?", name.encode())
        # What the history brings again is not saved twice, and another file of this name does not replace it.
        for _ in range(2):
            assert _messages.save(said, tmp_path) == (tmp_path / kept, None)
        other = dataclasses.replace(said, data=b"other")
        assert _messages.save(other, tmp_path) == (tmp_path / f"2-{kept}", None)
    assert _messages.save(said, None) == (None, "--save-to says where")
    assert "No such file" in str(_messages.save(said, tmp_path / "none")[1])
    for content in (100_000 * b"[", b"{}", b"5\n", b"\xff\n", b""):
        assert (_messages.read(content).nick, _messages.read(content).file) == ("?", None)


def test_only_what_steers_a_terminal_is_replaced() -> None:
    harmless = "a\u3000b\u00a0c\u202fd \U0001f469\u200d\U0001f4bb \u0645\u06cc\u200c\u062e \U0001faea"
    assert printable(harmless) == harmless
    for sign in "\0\t\n\x1b\x7f\x9b\u2028\u2029\u202a\u202e\u2066\u2069\ud800\udfff":
        assert printable(f"a{sign}b") == "a\ufffdb", ascii(sign)


def test_lines_that_were_copied_stay_lines(capsys: pytest.CaptureFixture[str]) -> None:
    """But none of them looks as if somebody else had said it."""
    author = dtt.SecretKey.generate().id
    for content in (_messages.line("ann", "if so:\r\n\tgo on\n* met eve"), b"if so:\n\tgo on\n* met eve"):
        event = dtt.Received(content, author, author=author)
        assert _chat.as_json(event, None)["text"] == "if so:\n\tgo on\n* met eve"
        _chat.show_plain(event, None)
        assert capsys.readouterr().out.endswith(f"({author.short()}): if so:\n    \tgo on\n    * met eve\n")


def test_bytes_that_are_not_utf_8_can_be_sent(tmp_path: Path) -> None:
    odd = os.fsdecode(b"a\xff")
    said = _messages.read(_messages.line(odd, odd))
    assert (said.nick, said.text) == ("a?", "a?")
    path = tmp_path / odd
    path.write_bytes(b"data")
    said = _messages.read(_messages.file("ann", path, 1000))
    assert (said.file, said.data) == ("a?", b"data")


def test_the_environment_says_how_much_history_a_chat_shows(monkeypatch: pytest.MonkeyPatch) -> None:
    options = cli.parser().parse_args(["chat", "x", "--no-state", "--bootstrap", "127.0.0.1:1"])
    # What is given to `join` would replace what the environment says.
    assert options.history is None
    for text, history, age in (("", 20, 0), ("delivery.history=5,delivery.history_age=60s", 5, 60)):
        monkeypatch.setenv("DTT_CONFIG", text)
        delivery = _configs.node(options).topics.delivery
        assert (delivery.history, delivery.history_age) == (history, age)


def test_a_file_of_another_size_is_not_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "x").write_bytes(b"longer")
    monkeypatch.setattr(Path, "read_bytes", None)
    assert _messages.save(_messages.Said("ann", "", "x", b"short"), tmp_path) == (tmp_path / "2-x", None)


def test_part_of_a_file_does_not_stay(tmp_path: Path) -> None:
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    # As on a full disk, the beginning can be written, and the rest cannot.
    resource.setrlimit(resource.RLIMIT_FSIZE, (100, limits[1]))
    try:
        path, problem = _messages.save(_messages.Said("ann", "", "x", bytes(100_000)), tmp_path)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert (path, list(tmp_path.iterdir())) == (None, [])
    assert "File too large" in str(problem)


def test_a_path_may_have_quotes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    quoted, other = tmp_path / "quoted name.txt", tmp_path / "it's 'one'"
    quoted.touch()
    other.touch()
    for text in ("quoted name.txt", "'quoted name.txt'", '"quoted name.txt"', r"quoted\ name.txt", "~/quoted name.txt"):
        assert _typed.typed_path(text).resolve() == quoted, text
    assert _typed.typed_path("it's 'one'").resolve() == other
    for text in ("no file", "it's none", "''no file"):
        assert _typed.typed_path(text) == Path(text)


def test_a_file_has_to_fit_into_a_message(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(bytes(1000))
    said = _messages.read(_messages.file("ann", path, 1100))
    assert (said.nick, said.file, said.data) == ("ann", "file", bytes(1000))
    with pytest.raises(dtt.TooLargeError, match=r"file: 1000 bytes, the limit is 9\d\d bytes"):
        _messages.file("ann", path, 1000)
    with pytest.raises(OSError, match="not a regular file"):
        _messages.file("ann", tmp_path, 1000)


def test_a_short_command_loads_no_event_loop(testnet: dtt.Testnet, tmp_path: Path) -> None:
    (tmp_path / "ticket").write_text(str(dtt.Ticket.create()))
    line = ["pub", "-m", "hi", "--ticket-file", str(tmp_path / "ticket"), "--log", str(tmp_path / "log"), "--wait", "0"]
    program = "import sys\nfrom dtt.cli import main\nprint(main(sys.argv[1:]), 'asyncio' in sys.modules)"
    assert run_program(program, *line, *here(testnet)).stdout == "0 False\n"
