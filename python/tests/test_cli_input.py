"""The command takes what people type and what it prints itself, and its help fits their terminal."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _access, _values
from dtt.cli._shared import _configs, _content, _help, _offline, _options
from dtt.cli._shared._console import Terminal

Capture = pytest.CaptureFixture[str]


def test_flags_take_the_units_of_options() -> None:
    for text, seconds in {"30m": 1800, "30 days": 2_592_000, ".5S": 0.5, "250ms": 0.25, "1e1": 10, " 2 ": 2}.items():
        assert _options.wait(text) == seconds


def test_a_message_may_begin_like_the_flag_for_diagnostics() -> None:
    options = cli.parser().parse_args(["pub", "name", "-m", "-very cold", "-vv"])
    assert (options.message, options.verbose) == ("-very cold", 2)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_ticket_as_json_is_a_ticket(encoding: str, tmp_path: Path, capsys: Capture) -> None:
    assert cli.main(["ticket", "--json"]) == 0
    printed = capsys.readouterr().out
    ticket, path = dtt.Ticket(json.loads(printed)["ticket"]), tmp_path / "ticket"
    path.write_text(printed, encoding)
    assert _options.ticket("--ticket-file", str(path)) == ticket
    assert cli.parser().parse_args(["sub", printed]).name == ticket
    for wrong, told in ("", "is empty"), ('{"ticket": 1}', "ticket: "), (100_000 * '{"a":', "ticket: "):
        path.write_text(wrong, encoding)
        with pytest.raises(dtt.InvalidArgumentError, match=told):
            _options.ticket("--ticket-file", str(path))


@pytest.mark.parametrize("with_names", [False, True])
@pytest.mark.parametrize("as_json", [False, True])
def test_an_access_list_is_a_list_of_ids(with_names: bool, as_json: bool, tmp_path: Path, capfd: Capture) -> None:
    owner, member, removed, stranger = (dtt.SecretKey.generate().id for _ in range(4))
    names = {member: str(stranger), removed: "the admin #2"}
    access = dtt.AccessList(1, owner, {owner: "admin", member: "writer"}, frozenset([removed]), False, names)
    _access._list(access, with_names, as_json, Terminal())
    (tmp_path / "ids").write_text(capfd.readouterr().out)
    files = ["--key-file", "key", "--ticket-file", "ticket", "--ids-file", str(tmp_path / "ids")]
    assert list(_access._keys(cli.parser().parse_args(["remove", *files]))) == [owner, member, removed]
    assert list(_access._keys(cli.parser().parse_args(["grant", "--role", "reader", *files]))) == [member]
    assert "line 3 is skipped" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("content", "code", "told"),
    [
        (bytes(32), 2, "all zeros"),
        (64 * b"0" + b"\n", 2, "all zeros"),
        (b"put your own secret key in here\n", 0, "placeholder"),
        (8 * b"deadbeef", 0, "placeholder"),
        (bytes(range(200, 232)), 0, "^$"),
    ],
)
def test_keys_that_are_not_random(content: bytes, code: int, told: str, tmp_path: Path, capsys: Capture) -> None:
    (tmp_path / "key").write_bytes(content)
    assert cli.main(["id", "--key-file", str(tmp_path / "key")]) == code
    assert re.search(told, capsys.readouterr().err)
    assert (tmp_path / "key").read_bytes() == content


def test_a_ticket_works_as_a_secret_with_a_warning(tmp_path: Path, capsys: Capture) -> None:
    ticket = str(dtt.Ticket.create())
    (tmp_path / "secret").write_text(ticket)
    assert _options.secret(str(tmp_path / "secret")) == ticket.encode()
    assert "did you mean --ticket-file?" in capsys.readouterr().err


def test_a_variable_in_a_path_stays_with_a_warning(capsys: Capture) -> None:
    for path, warnings in ("$HOME/log", 2), ("${HOME}/log", 2), ("%APPDATA%/log", 2), ("US$/100%", 0):
        assert _options.file(path) == path
        assert str(_configs._with_options(dtt.NodeConfig(), f"log.path={path}").topics.log.path) == path
        assert capsys.readouterr().err.count("is taken literally") == warnings


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_text_from_windows(encoding: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture) -> None:
    content = "21 °C\r\n".encode(encoding)
    with blocking.Node(_offline.isolated()) as node, node.join(dtt.Ticket.create(), log=tmp_path / "log") as topic:
        topic.set("key", content)
        value = topic.values("key", timeout=0, wait=False)["key"]
    assert _values._shown(value, "plain").decode() == "key\t21 °C\n"
    assert _values._shown(value, "raw") == content
    (tmp_path / "input").write_bytes(content)
    with (tmp_path / "input").open() as file:
        monkeypatch.setattr("sys.stdin", file)
        monkeypatch.setattr(_content, "_READ", 1)
        assert b"\n".join(line for lines in _content.lines(99) for line in lines) == content.removesuffix(b"\n")
    assert capsys.readouterr().err.count("UTF-16") == (encoding == "utf-16")


@pytest.mark.parametrize("columns", [72, 100])
def test_the_help_fits_the_terminal(columns: int, monkeypatch: pytest.MonkeyPatch, capsys: Capture) -> None:
    monkeypatch.setenv("COLUMNS", str(columns))
    parser, helps = cli.parser(), {}
    for command in "", *_help.SUMMARIES, "log check", "log export", "log backup":
        with pytest.raises(SystemExit, match="0"):
            parser.parse_args([*command.split(), "--help"])
        helps[command], _, example = capsys.readouterr().out.partition(_help.EXAMPLE)
        assert max(map(len, helps[command].splitlines())) <= columns, helps[command]
        assert len(example.splitlines()) == bool(command)
        assert "-vv" in helps[command]
    assert re.findall(r"^  (\w+)", helps[""], re.MULTILINE) == list(_help.SUMMARIES)
    assert re.findall(r"^  (-[\w-]+)", helps["pub"], re.MULTILINE)[0] == "-m"
    assert helps["invite"].startswith("usage: dtt invite --key-file FILE")
