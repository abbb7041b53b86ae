"""Sites for the tests of ``dtt mqtt``: each has its own mosquitto, and is used through mosquitto's clients."""

from __future__ import annotations

import contextlib
import getpass
import json
import os
import socket
import subprocess
import sys
import uuid
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from conftest import PATIENCE, eventually
from test_cli import free_port

import dtt
from dtt import blocking

#: No filter of the tests selects names that begin with `$`.
FENCE = "$fence"


class Process:
    """A program whose output goes to a file."""

    def __init__(self, command: Sequence[object], path: Path, **options: Any) -> None:
        self._path = path
        with path.open("wb") as output:
            self.popen = subprocess.Popen(list(map(str, command)), stdout=output, stderr=output, **options)

    def lines(self) -> list[str]:
        return self._path.read_text(errors="replace").split("\n")[:-1]

    def count(self, text: str) -> int:
        return sum(text in line for line in self.lines())

    def wait_for(self, text: str) -> None:
        offset = 0

        def has_printed() -> bool:
            """Reads only the new lines. Searching megabytes again and again would take the processor from the bridges."""
            nonlocal offset
            with self._path.open("rb") as output:
                output.seek(offset)
                lines, end, _ = output.read().rpartition(b"\n")
            offset += len(lines) + len(end)
            return text in lines.decode(errors="replace")

        eventually(lambda: self.popen.poll() is not None or has_printed(), f"{self._path.name} prints {text}")
        assert self.count(text), self.lines()

    def wait(self) -> int:
        return self.popen.wait(PATIENCE)

    def stop(self) -> None:
        self.popen.terminate()
        assert self.wait() == 0, self.lines()

    def kill(self) -> None:
        self.popen.kill()
        self.wait()

    def close(self) -> None:
        """pytest shows the output of a test that has failed."""
        self.kill()
        print(f"--- {self._path}", *(line[:300] for line in self.lines()[-12:]), sep="\n")


class Sites(contextlib.ExitStack):
    """The sites of one topic."""

    def __init__(self, testnet: dtt.Testnet, folder: Path) -> None:
        super().__init__()
        self._testnet = testnet
        self.folder = folder
        self.network = ["--bootstrap", ",".join(testnet.bootstrap), "--no-lan"]
        self.ticket = folder / "ticket"
        self.ticket.write_text(str(dtt.Ticket.create()))

    def spawn(self, name: str, *command: object, **options: Any) -> Process:
        process = Process(command, self.folder / f"{name}-{uuid.uuid4().hex[:6]}.out", **options)
        self.callback(process.close)
        return process

    def reserve_port(self) -> int:
        """The socket never listens. It keeps the system from giving the port away while a broker is stopped."""
        reserved = self.enter_context(socket.socket())
        reserved.bind(("127.0.0.1", 0))
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return int(reserved.getsockname()[1])

    def add(self, name: str, *flags: object, config: str = "", prefix: Sequence[str] = ()) -> Site:
        """Its broker runs, and its bridge does not yet."""
        site = Site(self, name, flags, config, prefix)
        site.start_broker()
        return site

    def pair(self) -> tuple[Site, Site]:
        """Two running sites that share everything."""
        cabin = self.add("cabin", "--both", "#")
        home = self.add("home", "--both", "#")
        start(cabin, home)
        return cabin, home

    def member(self) -> blocking.Topic:
        """A program in the topic, with a log."""
        node = self.enter_context(blocking.Node(self._testnet.node_config()))
        return node.join(dtt.Ticket(self.ticket.read_text()), log=self.folder / "member", timeout=PATIENCE)


class Site:
    broker: Process
    bridge: Process

    def __init__(self, sites: Sites, name: str, flags: Sequence[object], config: str, prefix: Sequence[str]) -> None:
        self._sites = sites
        self._name = name
        self._prefix = prefix
        # With a lasting port, a restarted bridge finds the others without waiting for the DHT.
        self._udp_port = free_port()
        self.flags = list(flags)
        self.fence = FENCE
        self.environment = dict(os.environ)
        self.port = sites.reserve_port()
        self.url = f"mqtt://127.0.0.1:{self.port}"
        self.folder = sites.folder / name
        self.database = sites.folder / f"{name}.db"

        self._config = sites.folder / f"{name}.conf"
        self._config.write_text(
            f"per_listener_settings true\nuser {getpass.getuser()}\nmax_queued_messages 0\nset_tcp_nodelay true\n"
            f"persistence true\npersistence_file {self.database}\n"
            f"listener {self.port} 127.0.0.1\nallow_anonymous true\n{config}\n"
        )

    def start_broker(self) -> None:
        self.broker = self._sites.spawn(f"{self._name}-broker", *self._prefix, "mosquitto", "-c", self._config)
        self.broker.wait_for(" running")

    def restart_broker(self, config: str) -> None:
        """The lines are added to the configuration for this one run of the broker."""
        original = self._config.read_text()
        self.broker.stop()
        self._config.write_text(f"{original}{config}\n")
        self.start_broker()
        self._config.write_text(original)

    def empty_broker(self) -> None:
        self.broker.kill()
        self.database.unlink(missing_ok=True)
        self.start_broker()

    def launch(self, prelude: str = "", options: str = "") -> Process:
        """Starts the bridge, after the Python code of ``prelude``."""
        program = [sys.executable, "-c", f"{prelude}\nfrom dtt import cli\nraise SystemExit(cli.main())"]
        arguments = ["mqtt", "--ticket-file", self._sites.ticket, "--dir", self.folder, "--broker", self.url]
        command = [*self._prefix, *program, *arguments, *self._sites.network, "--port", self._udp_port, *self.flags]
        self.bridge = self._sites.spawn(
            f"{self._name}-bridge", *command, env=self.environment | {"DTT_CONFIG": options}
        )
        return self.bridge

    def status(self) -> subprocess.CompletedProcess[str]:
        return run_dtt("status", "--dir", self.folder)

    def counts(self, direction: str) -> dict[str, int]:
        return dict(json.loads(run_dtt("status", "--json", "--dir", self.folder).stdout)["bridge"][direction])

    def stored(self) -> str:
        """The messages in the bridge's log."""
        return run_dtt("log", "export", "--log", self.folder / "messages", "--ticket-file", self._sites.ticket).stdout

    def publish(self, name: str, payload: str | bytes, *flags: str) -> None:
        content = payload.encode() if isinstance(payload, str) else payload
        self._run_publisher(content, "-t", name, "-s" if content else "-n", *flags)

    def publish_each(self, name: str, payloads: Iterable[object], *flags: str) -> None:
        self._run_publisher("".join(f"{payload}\n" for payload in payloads).encode(), "-t", name, "-l", *flags)

    def publish_steadily(self, name: str) -> None:
        command = self._client("mosquitto_pub", "-t", name, "-n", "--repeat", "10000", "--repeat-delay", "0.25")
        self._sites.spawn(f"{self._name}-publisher", *command)

    def retain(self, name: str, payload: str | bytes, *flags: str) -> None:
        self.publish(name, payload, "-r", *flags)

    def drain(self, name: str = "drain") -> None:
        """Returns when the bridge's log has all that was published here."""
        token = uuid.uuid4().hex
        self.publish(name, token)
        eventually(lambda: token in self.stored(), "the bridge takes the messages")

    def listen(self, *flags: str, format: str = "%t %p") -> Process:
        """A subscriber to everything, which has printed the retained messages."""
        command = self._client("mosquitto_sub", "-t", "#", "-t", self.fence, "-F", format, *flags)
        listener = self._sites.spawn(f"{self._name}-listener", *command)

        def is_subscribed() -> bool:
            self.publish(self.fence, "")
            return listener.count(self.fence) > 0

        eventually(is_subscribed, "mosquitto_sub subscribes")
        return listener

    def retained(self) -> dict[str, str]:
        """Without the states of the link and the sites."""
        listener = self.listen(format="%r %t %p")
        listener.kill()
        return _retained(listener)

    def wait_until_retained(self, expected: dict[str, str]) -> None:
        listener = self.listen("--retain-as-published", format="%r %t %p")
        eventually(lambda: _retained(listener) == expected, f"{self._name} retains {str(expected)[:300]}")
        listener.kill()

    def _client(self, program: str, *flags: str) -> list[str]:
        return [*self._prefix, program, "-h", "127.0.0.1", "-p", str(self.port), "-V", "5", "-q", "1", *flags]

    def _run_publisher(self, content: bytes, *flags: str) -> None:
        subprocess.run(self._client("mosquitto_pub", *flags), input=content, check=True, timeout=PATIENCE)


def _retained(listener: Process) -> dict[str, str]:
    rows = (line.split(" ", 2) for line in listener.lines())
    last = {name: payload for flag, name, payload in rows if flag == "1" and not name.startswith("dtt/")}
    return {name: payload for name, payload in last.items() if payload}


def start(*sites: Site) -> None:
    for site in sites:
        site.launch().wait_for("connected to")


def content(name: str, payload: bytes = b"x", **fields: object) -> bytes:
    return json.dumps({"mqtt": 1, "topic": name, **fields}, separators=(",", ":")).encode() + b"\n" + payload


def wait_for_repairs(member: blocking.Topic, *sites: Site) -> None:
    """Returns when the sites have made the repairs that were due. Only a repair delivers a value without a message.

    The probe reaches every site that takes its name, and one that is not given here may still retain it afterward.
    """
    listeners = [site.listen() for site in sites]
    member.set("~probe", content("~probe", retain=True))
    for listener in listeners:
        listener.wait_for("~probe x")
    member.set("~probe", content("~probe", b"", retain=True))
    eventually(lambda: all("~probe " in listener.lines() for listener in listeners), "the next round of repairs ends")
    for listener in listeners:
        listener.kill()


def wait_for_state(listener: Process, name: str, state: str) -> None:
    def is_latest() -> bool:
        return [line for line in listener.lines() if line.startswith(f"{name} ")][-1:] == [f"{name} {state}"]

    eventually(is_latest, f"{name} is {state}")


def run_dtt(*arguments: object) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "dtt", *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)


def heard(listener: Process) -> list[str]:
    return [line for line in listener.lines() if not line.startswith((FENCE, "dtt/"))]


def assert_all_arrive(listener: Process, name: str, count: int, repeats: int = 0) -> None:
    """The numbers from 0 arrive in order."""
    # One wait for thousands of messages would demand a rate, which a busy machine may not reach.
    for number in [*range(500, count, 500), count - 1]:
        listener.wait_for(f"{name} {number}")
    numbers = [int(line.split()[1]) for line in listener.lines() if line.startswith(f"{name} ")]
    assert list(dict.fromkeys(numbers)) == list(range(count))
    assert len(numbers) <= count + repeats
