"""The key that the command keeps beside its log if it is given none."""

from __future__ import annotations

import json
import stat
from pathlib import Path

import pytest
from conftest import eventually
from holders import is_held
from test_cli_scripts import Shell, ended

import dtt
from dtt import blocking

ONE_WAY = "a holder would bring its own key"
OFFLINE = ("--wait", "0")


def id_in(key_file: Path) -> dtt.NodeId:
    return dtt.SecretKey(key_file.read_bytes()).id


def authors(shell: Shell, log: Path) -> list[dtt.NodeId | None]:
    with blocking.Node(shell.testnet.node_config()) as node, node.join(shell.ticket, log=log) as topic:
        return [event.author for event in topic.stored_after(0) if isinstance(event, dtt.Received)]


def test_all_runs_on_a_log_are_one_author(shell: Shell, tmp_path: Path) -> None:
    log, link, key = tmp_path / "outbox", tmp_path / "link", tmp_path / "outbox-key"
    link.symlink_to(log)
    for name in log, link:
        assert shell.run("pub", "--log", name, *OFFLINE, "-m", "reading")[0] == 0
    assert authors(shell, log) == [id_in(key)] * 2
    assert stat.S_IMODE(key.stat().st_mode) == 0o600


def test_commands_on_two_logs_of_one_folder_run_at_once(shell: Shell, tmp_path: Path) -> None:
    inbox, outbox = tmp_path / "inbox", tmp_path / "outbox"
    reader = shell.start("sub", "--log", inbox, "--after", "0", "--count", "1", "--json")
    eventually(lambda: is_held(inbox), "the reader runs")
    assert shell.run("pub", "--log", outbox, "--stores", "1", "--wait", "120", "-m", "reading")[0] == 0

    author = json.loads(ended(reader)[1])["author"]
    assert author == str(id_in(tmp_path / "outbox-key")) != str(id_in(tmp_path / "inbox-key"))


def test_a_second_command_on_the_log_goes_through_the_first(shell: Shell, tmp_path: Path) -> None:
    log = tmp_path / "log"
    reader = shell.start("sub", "--log", log, "--after", "0", "--count", "1")
    eventually(lambda: is_held(log), "the reader runs")
    assert shell.run("pub", "--log", log, *OFFLINE, "-m", "note")[0] == 0
    assert ended(reader)[:2] == (0, b"note\n")


def test_the_command_does_not_speak_as_the_program_whose_log_it_opens(shell: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "data"
    with blocking.Node(shell.testnet.node_config(), dir=folder) as program:
        program.join(shell.ticket, log="messages").broadcast("of the program")
    assert shell.run("pub", "--log", folder / "messages", *OFFLINE, "-m", "of the command")[0] == 0

    assert authors(shell, folder / "messages") == [program.id, id_in(folder / "messages-key")]
    assert id_in(folder / "key") == program.id != id_in(folder / "messages-key")


def test_no_key_is_made_unless_a_node_needs_it(shell: Shell, tmp_path: Path) -> None:
    log = tmp_path / "log"
    assert shell.run("pub", "--log", log, "--key-file", tmp_path / "given", *OFFLINE, "-m", "reading")[0] == 0
    assert shell.run("log check", "--log", log)[0] == 0

    (tmp_path / "folder").mkdir()
    for no_file in tmp_path / "folder", tmp_path / "missing/log":
        code, _, errors = shell.run("sub", "--log", no_file)
        assert code == 1 and errors.startswith(f"dtt: the log {no_file}: "), errors
    assert list(tmp_path.rglob("*-key")) == []


def test_a_damaged_key_is_named_and_stays(shell: Shell, tmp_path: Path) -> None:
    key = tmp_path / "log-key"
    key.write_bytes(bytes(32))
    code, _, errors = shell.run("pub", "--log", tmp_path / "log", *OFFLINE, "-m", "reading")
    assert code == 2 and f"the log's key {key}: the key is all zeros" in errors, errors
    assert key.read_bytes() == bytes(32)


@pytest.mark.parametrize("link_to", ["missing/key", "."])
def test_a_key_that_cannot_be_had_leaves_the_log_usable(shell: Shell, tmp_path: Path, link_to: str) -> None:
    key = tmp_path / "log-key"
    key.symlink_to(link_to)
    code, _, errors = shell.run("pub", "--log", tmp_path / "log", *OFFLINE, "-m", "reading")
    assert code == 0 and f"the log's key {key}: " in errors and "this run has a key of its own" in errors, errors
