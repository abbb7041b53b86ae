"""What a suspended node holds of the system. ``lab/delivery/tests/service/phones.rs`` has the logic."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Iterable
from datetime import timedelta
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, run_program

import dtt
from dtt import blocking

linux = pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")


def sockets() -> dict[int, socket.socket]:
    """Duplicates of this process's IP and netlink sockets, by inode."""
    found = {}
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/self/fd/{name}").startswith("socket:"):
                one = socket.socket(fileno=os.dup(int(name)))
                if one.family != socket.AF_UNIX:
                    found[os.fstat(one.fileno()).st_ino] = one
    return found


def locks() -> int:
    count = 0
    for info in list(Path("/proc/self/fdinfo").iterdir()):
        with contextlib.suppress(OSError):
            count += "lock:" in info.read_text()
    return count


def in_a_process(function: str, *arguments: str) -> None:
    """Runs a function of this file where no other test has sockets."""
    call = f"import sys; sys.path.insert(0, {str(Path(__file__).parent)!r}); import {__name__} as tests"
    done = run_program(f"{call}; tests.{function}(*sys.argv[1:])", *arguments, timeout=4 * PATIENCE)
    assert done.returncode == 0, done.stderr


def config_of(bootstrap: str) -> dtt.NodeConfig:
    return dtt.Testnet.node_config_for(bootstrap.split(","))


def hear(events: Iterable[object]) -> bytes:
    return next(event.content for event in events if isinstance(event, dtt.Received))


def phone(bootstrap: str, ticket: str, folder: str) -> None:
    config = config_of(bootstrap).with_options(f"lan=true,state_dir={folder}/state")
    with blocking.Node(config) as node, node.join(dtt.Ticket(ticket), log=f"{folder}/log") as topic:
        events = topic.events(PATIENCE, after=0)
        topic.joined(PATIENCE)
        for text in (b"first", b"second"):
            topic.broadcast(text)
            assert node.sync(PATIENCE)
            assert hear(events) == text
            assert sockets()
            assert locks() == 2
            node.suspend()
            assert locks() == 0
            with node.join(dtt.Ticket.create(), log=f"{folder}/another log"):
                assert locks() == 0
                eventually(lambda: not sockets(), "all sockets are closed")
            node.resume()
        node.suspend()
        node.close()
        assert locks() == 0


@linux
def test_a_suspended_node_has_no_socket_and_no_lock(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create()) as topic:
        events = topic.events(PATIENCE)
        in_a_process("phone", ",".join(testnet.bootstrap), str(topic.ticket(addresses=True)), str(tmp_path))
        assert [hear(events), hear(events)] == [b"first", b"second"]


def dialing_phone(bootstrap: str, ticket: str, ticket_of_sleeper: str) -> None:
    with blocking.Node(config_of(bootstrap)) as node, node.join(dtt.Ticket(ticket)) as topic:
        for text in (b"first", b"second"):
            topic.broadcast(text)
            assert node.sync(PATIENCE)
            with node.join(dtt.Ticket(ticket_of_sleeper)) as unanswered:
                with pytest.raises(TimeoutError):
                    unanswered.joined(0.3)
                node.suspend()
                eventually(lambda: not sockets(), "all sockets are closed")
            node.resume()


@linux
def test_a_node_that_abandons_a_dial_closes_its_sockets_and_resumes(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as sleeper:
        ticket_of_sleeper = str(sleeper.join(dtt.Ticket.create()).ticket(addresses=True))
    with blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create()) as topic:
        events = topic.events(PATIENCE)
        in_a_process("dialing_phone", ",".join(testnet.bootstrap), str(topic.ticket(addresses=True)), ticket_of_sleeper)
        assert [hear(events), hear(events)] == [b"first", b"second"]


# It holds the log until its input ends, and cannot reach the app.
EXTENSION = """
import sys, dtt, dtt.blocking
with dtt.blocking.Node(dtt.Testnet.node_config_for(["127.0.0.1:1"])) as node:
    topic = node.join(dtt.Ticket(sys.argv[1]), log=sys.argv[2])
    topic.broadcast(b"meanwhile")
    print("written", flush=True)
    sys.stdin.read()
"""


def test_a_log_that_another_process_has_taken_is_written_again_when_it_is_free(
    testnet: dtt.Testnet, tmp_path: Path
) -> None:
    ticket, log = dtt.Ticket.create(), tmp_path / "log"
    with blocking.Node(testnet.node_config()) as app, app.join(ticket, log=log) as topic:
        events = topic.events(PATIENCE, after=0)
        topic.broadcast(b"before")
        app.suspend()
        command, pipe = [sys.executable, "-c", EXTENSION, str(ticket), str(log)], subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as extension:
            assert extension.stdout is not None
            assert extension.stdout.readline() == "written\n"
            app.resume()
            with pytest.raises(dtt.DttError, match="another process uses it"):
                topic.broadcast(b"refused")
            assert topic.stats().store_failing
        eventually(lambda: not topic.stats().store_failing, "the log is free")
        topic.broadcast(b"after")
        assert [hear(events) for _ in range(3)] == [b"before", b"meanwhile", b"after"]


def test_a_node_whose_port_is_taken_stays_suspended_until_it_is_free(testnet: dtt.Testnet) -> None:
    # No other test binds this address.
    address = (f"127.47.{os.getpid() % 256}.1" if sys.platform == "linux" else "127.0.0.1", 20047)
    with blocking.Node(testnet.node_config(bind_addresses=["{}:{}".format(*address)])) as node:
        node.suspend()
        with socket.socket(type=socket.SOCK_DGRAM) as other:

            def binds() -> bool:
                with contextlib.suppress(OSError):
                    other.bind(address)
                    return True
                return False

            eventually(binds, "the port is free")
            node.resume()
            assert node.suspended
        eventually(lambda: not node.suspended, "it has bound the port")


def test_sync_says_whether_it_is_done(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        async with dtt.Node(testnet.node_config(light=True)) as node:
            await node.suspend()
            assert await node.sync(timedelta(seconds=PATIENCE)) is True
            async with node.join(dtt.Ticket.create()):
                assert await node.sync(0.01) is False
            assert (node.suspended, node.paused) == (True, True)
            with pytest.raises(dtt.InvalidArgumentError, match=r"^timeout: "):
                await node.sync(-1)
        with pytest.raises(dtt.ClosedError):
            await node.sync(1)

    asyncio.run(main())


def loses_its_sockets() -> None:
    config, ticket = config_of("127.0.0.1:1").with_options("lan=true,dht.bind_address=127.0.0.2"), dtt.Ticket.create()
    with blocking.Node(config) as node, node.join(ticket) as topic:
        for _ in range(2):
            eventually(lambda: any(one.getsockname()[1] == 5353 for one in sockets().values()), "multicast DNS runs")
            taken = set()
            for inode, one in sockets().items():
                ip, port = one.getsockname()[:2]
                # Those of the endpoint and of the DHT are left alone.
                if port == 5353 or (ip == "127.0.0.1" and f"{ip}:{port}" not in node.address.ip_addresses):
                    taken.add(inode)
                    # Linux refuses it on a socket that is not connected, and does it all the same.
                    with contextlib.suppress(OSError):
                        one.shutdown(socket.SHUT_RDWR)
            del one
            eventually(lambda: not taken & sockets().keys(), "they are given up")  # noqa: B023
        with blocking.Node(config) as other, other.join(ticket):
            topic.joined(PATIENCE)


@linux
def test_multicast_dns_gets_other_sockets_when_the_system_has_taken_them() -> None:
    in_a_process("loses_its_sockets")
