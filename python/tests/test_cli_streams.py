"""The command among other Unix tools: closed and non-blocking pipes, sockets, and SIGHUP."""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from test_cli import DTT, here
from test_cli_scripts import PATIENT, Shell, announced, ended, messages

from dtt import cli


def test_the_input_may_be_a_non_blocking_socket(shell: Shell) -> None:
    heard = messages(shell.member())
    for arguments in (["--ticket-file", "-", "-m", "last"], ["--lines"]):
        ours, theirs = socket.socketpair()
        with ours, theirs:
            theirs.setblocking(False)
            pub = shell.start("pub", *arguments, *PATIENT, stdin=theirs)
            if "--lines" in arguments:
                for line in (b"1", b"2", b"3"):
                    ours.sendall(line + b"\n")
                    assert next(heard) == line
            ours.sendall(b"last" if "--lines" in arguments else shell.ticket_file.read_bytes())
        assert (ended(pub), next(heard)) == ((0, b"", ""), b"last")


@pytest.mark.parametrize("command", ["sub", "chat"])
def test_a_full_non_blocking_pipe_loses_nothing(shell: Shell, command: str) -> None:
    shell.member().broadcast(b"~" * 300_000)
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    with open(reader, "rb") as output:
        with open(writer, "wb"):
            shell.start(command, "--history", "1", "--json", stdout=writer)
            eventually(lambda: not select.select([], [writer], [], 0)[1], "the pipe is full")
            assert not os.get_blocking(writer)
        assert next(line for line in output if b"~" in line).count(b"~") == 300_000


@pytest.mark.parametrize("command", ["sub", "chat"])
def test_a_quiet_command_ends_with_its_reader(shell: Shell, command: str) -> None:
    process = shell.start(command, "--json")
    assert process.stdout is not None and process.stderr is not None
    if command == "chat":
        next(line for line in process.stdout if b'"event": "state_changed"' in line)
    process.stdout.close()
    assert (process.wait(PATIENCE), process.stderr.read()) == (cli.BROKEN_PIPE, b"")


def test_a_failed_write_has_an_exit_code_and_a_failed_hint_has_none() -> None:
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as closed:
        done = subprocess.run([*DTT, "ticket"], stdout=closed, stderr=subprocess.PIPE, check=False)
        assert (done.returncode, done.stderr) == (cli.BROKEN_PIPE, b"")
        assert subprocess.check_output([*DTT, "ticket", "with a hint"], stderr=closed).startswith(b"dtt")
    if sys.platform == "linux":
        with open("/dev/full", "wb") as full:
            done = subprocess.run([*DTT, "ticket"], stdout=full, stderr=subprocess.PIPE, check=False)
        assert (done.returncode, done.stderr) == (1, b"dtt: [Errno 28] No space left on device\n")


def test_a_closed_stream_is_no_empty_message_and_swallows_none(shell: Shell, tmp_path: Path) -> None:
    log = ["--log", str(tmp_path / "log")]
    assert shell.run("pub", *log, "-m", "kept", "--wait", "0")[0] == 0
    for command, closed in ((["pub", "--wait", "0"], "<&-"), (["sub", "--resume", "--count", "1"], ">&-")):
        line = [*DTT, *command, str(shell.ticket), *log, *here(shell.testnet)]
        done = subprocess.run(["sh", "-c", f'"$@" {closed}', "sh", *line], capture_output=True, check=False)
        assert (done.returncode, b"Bad file descriptor" in done.stderr) == (1, True), done.stderr
    assert shell.run("sub", *log, "--resume", "--count", "1") == (0, b"kept\n", "")


def test_sighup_is_no_success_for_a_service(shell: Shell, tmp_path: Path) -> None:
    for service in (
        shell.start("keep", "--dir", tmp_path / "keeper", shell.ticket_file),
        shell.start("reply", "--", "cat"),
    ):
        announced(service)
        service.send_signal(signal.SIGHUP)
        assert ended(service) == (cli.HUNG_UP, b"", "")
