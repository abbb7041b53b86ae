"""For each ordinary reason why two members do not meet, ``-v`` names it, on the first try and on the second.

Each machine is a network namespace, whose only link leads to the other one.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest
from clocks import PRELOAD
from conftest import PATIENCE
from test_cli import DTT

import dtt

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, ["faketime", "ip", "nft", "nsenter"])),
    reason="it needs root, faketime, iproute2 and nftables",
)

OURS, THEIRS = "192.168.7.1", "192.168.7.2"
KEEPER = f"{THEIRS}:4433"
BY_DHT = f"--no-lan --bootstrap {THEIRS}:7000"
OPTIONS = "relays=disabled,address_lookups=disabled,port_mapping=false"


@dataclass(frozen=True)
class Cause:
    says: str
    """A pattern for the reason."""
    our_flags: str = BY_DHT
    their_flags: str = BY_DHT
    ticket: str = "ticket"
    dropped: tuple[str, ...] = ()
    """The packets that do not reach our machine, as nftables matches them."""
    clock: str = "+0"
    is_managed: bool = False
    finds_own_record: bool = False
    first_says: str = ""
    """A further pattern for the first try, when no earlier run's record can have replaced the keeper's."""


CAUSES = {
    "another ticket": Cause("^(?!.*routers).*another ticket", ticket="other", finds_own_record=True),
    "clock 2 h ahead": Cause("clock may be off by about 1[12]. minutes", clock="+2h", finds_own_record=True),
    "UDP blocked": Cause("no DHT node answered.*firewall blocks UDP", dropped=("meta l4proto udp",)),
    "hosts cannot reach each other": Cause(
        f"need a relay.*dialed: .*{KEEPER}|may have replaced.*firewall",
        dropped=("udp sport != 7000",),
        first_says=f"need a relay.*dialed: .*{KEEPER}",
    ),
    "key not on the list": Cause(
        "no member has shown that this node is on its list",
        f"{BY_DHT} --key-file key",
        is_managed=True,
        first_says=f"dialed: .*{KEEPER}",
    ),
    "only they have --no-internet": Cause(
        "no DHT, as with --no-internet", BY_DHT, "--no-internet", finds_own_record=True
    ),
    "firewalls on a LAN": Cause(
        f"local network: 1.*firewall.*dialed: .*{KEEPER}",
        "--no-internet",
        "--no-internet",
        dropped=("udp dport != 5353",),
    ),
    "keeper's port closed": Cause(
        f"firewall closes its UDP port.*dialed: .*{KEEPER}",
        "--no-internet",
        "--no-internet",
        ticket="keeper/invitations/ticket",
        dropped=("meta l4proto udp",),
    ),
    "two subnets, no DHT": Cause(
        "another subnet .* ticket with its addresses", "--no-internet", "--no-internet --no-lan"
    ),
}


class Machine:
    def __init__(self, folder: Path, stack: contextlib.ExitStack) -> None:
        self._folder = folder
        self._stack = stack

        holder = self._spawn(["unshare", "-n", "sh", "-c", "ip link set lo up && echo ready && exec cat"], {})
        await_line(holder, "ready")
        self.pid = holder.pid
        self._enter = ["nsenter", "-n", "-t", str(self.pid)]

    def run(self, script: str) -> None:
        subprocess.run([*self._enter, "sh", "-ec", script], check=True)

    def start(self, line: str, **variables: str) -> subprocess.Popen[str]:
        state = str(self._folder / f"state-{self.pid}")
        variables = {"DTT_CONFIG": OPTIONS, "XDG_STATE_HOME": state, **variables}
        return self._spawn([*self._enter, *DTT, *line.split()], variables)

    def _spawn(self, arguments: list[str], variables: dict[str, str]) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            arguments,
            cwd=self._folder,
            env=os.environ | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self._stack.callback(self._stack.enter_context(process).kill)
        return process


def await_line(process: subprocess.Popen[str], *patterns: str) -> str:
    """The next line that matches all patterns."""
    assert process.stdout is not None
    watchdog = threading.Timer(PATIENCE, process.kill)
    watchdog.start()

    others = ""
    try:
        for line in process.stdout:
            if all(re.search(pattern, line) for pattern in patterns):
                return line
            others += line
    finally:
        watchdog.cancel()
    raise AssertionError(f"no line matches {patterns}:\n{others}")


def connect(ours: Machine, theirs: Machine, dropped: tuple[str, ...]) -> None:
    ours.run(f"ip link add eth0 type veth peer name eth0 netns {theirs.pid}")
    for machine, address in (ours, OURS), (theirs, THEIRS):
        machine.run(f"ip address add {address}/24 dev eth0; ip link set eth0 up; ip route add default dev eth0")

    ours.run("nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }'")
    for packets in dropped:
        ours.run(f"nft add rule inet wall in {packets} drop")


def try_twice(cause: Cause, folder: Path) -> None:
    owner = dtt.SecretKey.generate()
    (folder / "owner").write_bytes(owner.to_bytes())
    (folder / "ticket").write_text(str(dtt.Ticket.managed(owner.id) if cause.is_managed else dtt.Ticket.create()))
    (folder / "other").write_text(str(dtt.Ticket.create()))
    clock = PRELOAD | {"FAKETIME": cause.clock}

    with contextlib.ExitStack() as stack:
        ours = Machine(folder, stack)
        theirs = Machine(folder, stack)
        connect(ours, theirs, cause.dropped)

        if BY_DHT in cause.our_flags:
            server = f"{OPTIONS},dht.bootstrap=none,dht.server_mode=true,dht.port=7000"
            await_line(theirs.start("sub -v --no-lan --public dht", DTT_CONFIG=server), "joining")

        keeper = theirs.start(f"keep -v ticket --dir keeper --key-file owner --port 4433 {cause.their_flags}")
        their_id = await_line(keeper, "joining topic", "bound: 0.0.0.0:4433").split("joining topic ")[1][:10]
        await_line(keeper, "alone: ", KEEPER)

        for command in "pub -m hello --wait 1h", "sub":
            waiting = ours.start(f"{command} -v --ticket-file {cause.ticket} {cause.our_flags}", **clock)
            record = "earlier runs" if command == "sub" and cause.finds_own_record else ""
            first = "" if command == "sub" else cause.first_says
            line = await_line(waiting, "alone: ", cause.says, first, record, f" UTC, bound: .*own addresses: .*{OURS}")
            assert (f"topic {their_id} at " in line) == (cause.ticket != "other")

            waiting.terminate()
            waiting.wait(PATIENCE)


def test_each_cause_is_named_on_both_tries(tmp_path_factory: pytest.TempPathFactory) -> None:
    # They mostly wait, so they run side by side.
    with ThreadPoolExecutor(len(CAUSES)) as pool:
        runs = {name: pool.submit(try_twice, cause, tmp_path_factory.mktemp("cause")) for name, cause in CAUSES.items()}

    failures = [f"{name}: {run.exception()}" for name, run in runs.items() if run.exception() is not None]
    assert not failures, "\n".join(failures)


def test_a_chat_says_why_it_is_alone(tmp_path: Path) -> None:
    with contextlib.ExitStack() as stack:
        chat = Machine(tmp_path, stack).start(f"chat --no-internet {dtt.Ticket.create()}")
        await_line(chat, r"^\* alone: .*another subnet.*\(topic [0-9a-f]{10} at .* UTC")

        rest, _ = chat.communicate(timeout=PATIENCE)
        assert (chat.returncode, rest) == (0, "")
