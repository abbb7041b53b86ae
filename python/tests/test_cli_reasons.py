"""When members do not meet, the command says why."""

from __future__ import annotations

import ctypes.util
import http.server
import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from clocks import needs_faketime, with_clock
from conftest import PATIENCE, eventually
from test_cli import dtt_command, here
from test_cli_scripts import PATIENT, Shell, ended

import dtt
from dtt import blocking, cli

ONE_WAY = True

#: Runs a program as systemd's RestrictAddressFamilies does without AF_NETLINK.
WITHOUT_NETLINK = """
import ctypes, errno, os, socket, struct, sys
ALLOW, FAIL_WITH, EQUALS = 0x7FFF0000, 0x50000, 4
library = ctypes.CDLL("libseccomp.so.2")
library.seccomp_init.restype = ctypes.c_void_p
context = ctypes.c_void_p(library.seccomp_init(ALLOW))
number = library.seccomp_syscall_resolve_name(b"socket")
first_argument = struct.pack("IIQQ", 0, EQUALS, socket.AF_NETLINK, 0)
assert library.seccomp_rule_add_array(context, FAIL_WITH | errno.EAFNOSUPPORT, number, 1, first_argument) == 0
assert library.seccomp_load(context) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""


def line_with(part: str, process: subprocess.Popen[bytes]) -> str:
    """Waits for a line of the error output."""
    assert process.stderr is not None
    watchdog = threading.Timer(PATIENCE, process.kill)
    watchdog.start()
    try:
        return next(line for line in map(bytes.decode, process.stderr) if part in line)
    finally:
        watchdog.cancel()


def test_diagnostics_have_two_levels_and_no_secret(shell: Shell, tmp_path: Path) -> None:
    shell.member(log=tmp_path / "log")
    # A ticket in a path must not be shown either.
    (tmp_path / "config").write_text(f"state_dir={os.devnull}/{dtt.Ticket.create()}")
    options = [*here(shell.testnet)[:-1], "--config", str(tmp_path / "config"), "--key-file", str(tmp_path / "key")]
    for flag in "-v", "-vv":
        done = dtt_command(flag, "pub", str(shell.ticket), *options, *PATIENT, "-m", "sesame")
        assert (done.returncode, done.stdout) == (0, ""), done.stderr
        assert f"neighbor up peer={shell.ids[0].short()}" in done.stderr
        assert (" DEBUG " in done.stderr) == (flag == "-vv")
        assert "<a ticket>" in done.stderr
        key = (tmp_path / "key").read_bytes()
        for secret in "sesame", str(shell.ticket)[10:40], key.hex(), str(list(key)):
            assert secret not in done.stderr


class OverloadedRelay(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(503 if "Upgrade" in self.headers else 200)
        self.end_headers()


def test_a_relay_that_refuses_is_named_once_without_its_token(shell: Shell) -> None:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), OverloadedRelay) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{relay.server_port}"
        sub = shell.start("sub", "-vv", "--relay", f"{url}/?token=sesame")
        warning = line_with(f"the relay {url} refuses this node", sub)
        sub.terminate()
        rest = ended(sub)[2]
        relay.shutdown()
    assert "503" in warning
    assert "refuses this node" not in rest
    assert "sesame" not in warning + rest


def test_a_relay_that_refuses_is_left_although_its_token_is_kept(shell: Shell) -> None:
    class FarRelay(OverloadedRelay):
        def do_GET(self) -> None:
            time.sleep(0.5)
            super().do_GET()

    flags: list[str] = []
    for handler in OverloadedRelay, FarRelay:
        relay = shell.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        shell.stack.callback(relay.shutdown)
        flags += ["--relay", f"http://127.0.0.1:{relay.server_port}/?token=sesame"]

    # Only a relay that the node has chosen can refuse it.
    sub = shell.start("sub", *flags)
    assert line_with("refuses this node", sub) != line_with("refuses this node", sub)


@needs_faketime
def test_a_wrong_clock_is_named_and_setting_it_needs_no_restart(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    clock, key = tmp_path / "clock", ("--key-file", tmp_path / "key")
    clock.write_text("-3h")
    shell.prefix = with_clock(FAKETIME_TIMESTAMP_FILE=str(clock), FAKETIME_CACHE_DURATION="1")
    line_with("does not answer the join", shell.start("sub", "-v", "--no-internet", *key))
    shell.prefix = []
    for command in "pub", "get":
        code, _, errors = shell.run(command, *key, "--wait", "0.1")
        assert (code, "the clocks differ by more than 15 minutes" in errors) == (cli.NOBODY, True), errors
    (tmp_path / "right").write_text("+0")
    (tmp_path / "right").replace(clock)
    topic.joined(PATIENCE)


@pytest.mark.skipif(os.geteuid() != 0 or not ctypes.util.find_library("seccomp"), reason="it needs root and libseccomp")
def test_a_keeper_that_cannot_list_its_interfaces_is_not_healthy(shell: Shell, tmp_path: Path) -> None:
    closed = ["unshare", "-n", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    shell.prefix = [*closed, "env", "DTT_CONFIG=bind_addresses=default", sys.executable, "-c", WITHOUT_NETLINK]
    folder = ("--dir", tmp_path / "keeper")
    keeper = shell.start("keep", shell.ticket_file, "--no-internet", *folder)
    assert "AF_NETLINK" in line_with("cannot list the network interfaces", keeper)
    shell.prefix = []
    eventually((tmp_path / "keeper/invitations/our.ticket").exists, "the keeper has joined")
    code, output, _ = shell.run("status", *folder)
    assert (code, b"has no address" in output) == (cli.TROUBLE, True), output


def test_a_port_in_use_is_named_with_its_option(shell: Shell, tmp_path: Path) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        keeper = shell.start("keep", shell.ticket_file, "--dir", tmp_path / "keeper", "--port", str(port))
        with pytest.raises(dtt.BindError, match=rf"127.0.0.1:{port} \(option bind_addresses\)"):
            with blocking.Node(shell.testnet.node_config(bind_addresses=[f"127.0.0.1:{port}"])):
                pass
        peek = dtt_command("peek", str(shell.ticket), *here(shell.testnet)[:2], DTT_CONFIG=f"dht.port={port}")
        assert f"{port} (option dht.port)" in peek.stderr
        code, _, errors = ended(keeper)
        assert (code, f"--port {port}" in errors) == (1, True), errors
