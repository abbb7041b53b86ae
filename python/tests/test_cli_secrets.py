"""The command opens no topic, and leaves no ticket, to people for whom it is not meant."""

from __future__ import annotations

import errno
import json
import os
import stat
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE
from test_cli import DTT, dtt_command, here

import dtt
from dtt import blocking
from dtt.cli._shared import _streams

#: None of them can reach the network, even if it fails to refuse.
OFFLINE: dict[str, Any] = {"DTT_BOOTSTRAP": "127.0.0.1:1", "DTT_CONFIG": "lan=false"}


@pytest.mark.parametrize("command", ["pub -m x", "chat", "peek", "log export"])
def test_a_name_needs_a_secret(command: str) -> None:
    done = dtt_command(*command.split(), "lobby", **OFFLINE)
    assert done.returncode == 2
    assert "--secret-file is needed with NAME" in done.stderr
    assert "--public" in done.stderr


@pytest.mark.parametrize("command", ["sub", "ticket"])
@pytest.mark.parametrize("content", [b"", b"\xef\xbb\xbf\r\n"])
def test_an_empty_file_is_no_secret(tmp_path: Path, command: str, content: bytes) -> None:
    path = tmp_path / "secret"
    path.write_bytes(content)
    done = dtt_command(command, "lobby", "--secret-file", str(path), **OFFLINE)
    assert (done.returncode, done.stdout) == (2, "")
    assert f"--secret-file {path}: the file is empty" in done.stderr


def test_public_goes_with_a_name_alone(tmp_path: Path) -> None:
    path = tmp_path / "secret"
    path.write_text("sesame")
    for arguments, problem in (
        (["sub", "lobby", "--secret-file", str(path)], "--secret-file is given as well"),
        (["sub", str(dtt.Ticket.create())], "a ticket is given"),
        (["ticket"], "NAME is needed as well"),
    ):
        done = dtt_command(*arguments, "--public", **OFFLINE)
        assert done.returncode == 2
        assert f"--public: {problem}" in done.stderr


def test_the_log_of_a_public_topic_opens(testnet: dtt.Testnet, tmp_path: Path) -> None:
    ticket = dtt.Ticket(dtt_command("ticket", "lobby", "--public").stdout)
    assert ticket == dtt.Ticket.public_topic("lobby")

    log = tmp_path / "log"
    with blocking.Node(testnet.node_config()) as node, node.join(ticket, log=log) as topic:
        topic.broadcast("hello")
    exported = dtt_command("log", "export", "lobby", "--public", "--log", str(log))
    assert json.loads(exported.stdout)["text"] == "hello"


def test_version_1_only_warns_of_a_missing_secret(testnet: dtt.Testnet) -> None:
    done = dtt_command("chat", "lobby", "--wait", "0", *here(testnet), DTT_CONFIG="protocol=v1")
    assert done.returncode == 0
    assert "no secret: whoever knows the topic's name" in done.stderr


def test_a_file_that_gets_a_ticket_is_private(testnet: dtt.Testnet, tmp_path: Path) -> None:
    def mode_of_output(name: str, *arguments: str) -> int:
        with (tmp_path / name).open("w") as output:
            os.fchmod(output.fileno(), 0o664)
            subprocess.run([*DTT, *arguments], stdout=output, cwd=tmp_path, check=True, timeout=PATIENCE)
        return stat.S_IMODE((tmp_path / name).stat().st_mode)

    owner = ("--key-file", "key", "--log", "log", *here(testnet))
    assert mode_of_output("plain", "ticket") == 0o600
    assert mode_of_output("managed", "create", "--key-file", "key") == 0o600
    assert mode_of_output("invitation", "invite", *owner, "--ticket-file", "managed", "--role", "reader") == 0o600
    assert mode_of_output("accepted", "accept", *owner, "--invitation-file", "invitation") == 0o600
    assert mode_of_output("id", "id", "--key-file", "key") == 0o664


@pytest.mark.parametrize("is_refused", [True, False])
def test_a_file_that_stays_open_gets_no_ticket(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_refused: bool
) -> None:
    def leave_mode(_descriptor: int, _mode: int) -> None:
        if is_refused:
            raise PermissionError(errno.EPERM, "Operation not permitted")

    with (tmp_path / "ticket").open("w") as output, monkeypatch.context() as patch:
        os.fchmod(output.fileno(), 0o644)
        patch.setattr(os, "fchmod", leave_mode)
        patch.setattr(sys, "stdout", output)
        with pytest.raises(OSError, match="Operation not permitted" if is_refused else "ignores modes"):
            _streams.make_output_private()
