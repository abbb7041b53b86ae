"""The processes of a run: the lab's switch, and the members that `member.py` forks."""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

#: After this many seconds, a call counts as one that never ends. Every timeout in a story is shorter.
HANG_LIMIT = 240
NARROW_LINK = Path(__file__).resolve().parents[2] / "tools/lab/narrow-link"


class CallError(Exception):
    """dtt has raised an error in a member's process."""

    def __init__(self, kind: str, reason: str) -> None:
        super().__init__(reason)
        self.kind = kind


class NoAnswerError(Exception):
    """A member's call did not end, or its process died."""


@contextlib.contextmanager
def _service(command: list[str], **environment: str) -> Iterator[str]:
    """Runs a program that ends with its input, and gives its first line. Its own process group lets it survive Ctrl-C."""
    pipe = subprocess.PIPE
    # A new session would escape `nice`, since Linux shares the processor among sessions first.
    with subprocess.Popen(
        command, stdin=pipe, stdout=pipe, text=True, env=os.environ | environment, process_group=0
    ) as process:
        assert process.stdout is not None
        line = process.stdout.readline()
        if not line:
            raise RuntimeError(f"{' '.join(command)} has not started")
        yield line


@contextlib.contextmanager
def hosts(count: int, delay_ms: int, mbit: int) -> Iterator[list[tuple[str, str]]]:
    """The namespace and the IP address of each host, on a switch without a way out."""
    with _service([os.environ["DTT_LAB_NET"], "hosts", str(count), str(delay_ms), "0", str(mbit)]) as line:
        yield [(namespace, f"10.77.0.{number}") for number, namespace in enumerate(line.split(), 1)]


def refuse_dials(namespace: str, addresses: list[str]) -> None:
    """Like a router, the host takes packets from these addresses only as replies. Each call forgets the earlier packets."""
    rules = f"""
        flush ruleset
        table ip router {{
            set dialed {{ type ipv4_addr . inet_service; flags dynamic, timeout; timeout 30s; }}
            chain outgoing {{
                type filter hook output priority 0;
                meta l4proto udp update @dialed {{ ip daddr . udp dport }}
            }}
            chain incoming {{
                type filter hook input priority 0;
                ip saddr . udp sport @dialed accept
                ip saddr {{ {", ".join(addresses)} }} drop
            }}
        }}
    """
    _load_rules(namespace, rules)


def _load_rules(namespace: str, rules: str) -> None:
    subprocess.run(["ip", "netns", "exec", namespace, "nft", "-f", "-"], input=rules, text=True, check=True)


def narrow_link(namespace: str, rate: int, queue: float) -> None:
    subprocess.run([NARROW_LINK, namespace, str(rate), str(queue)], check=True)


def set_outage(namespaces: list[str], address: str, is_cut: bool) -> None:
    """Cuts or restores all paths from and to one address. The receivers drop the packets, so no sender gets an error."""
    drops = f'iifname "net0" ip saddr {address} drop; iifname "net0" ip daddr {address} drop;' if is_cut else ""
    rules = f"""
        table ip outage
        flush table ip outage
        table ip outage {{
            chain incoming {{ type filter hook input priority 0; {drops} }}
        }}
    """
    for namespace in namespaces:
        _load_rules(namespace, rules)


@contextlib.contextmanager
def fork_server(package: Path) -> Iterator[Path]:
    """The socket at which members with this build of the Python package start."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "socket")
        program = Path(__file__).with_name("member.py")
        with _service([sys.executable, str(program), str(path)], PYTHONPATH=str(package)):
            yield path


# A Python that was built for old kernels lacks these calls. Their numbers are the same on x86 and ARM.
PIDFD_SEND_SIGNAL = 424
PIDFD_OPEN = 434


def _system_call(*arguments: int) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


class Process:
    """The process of one member."""

    def __init__(self, server: Path, namespace: str) -> None:
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.connect(str(server))
        self._socket.settimeout(HANG_LIMIT)
        self._answers = self._socket.makefile()
        self.id: int = self.ask("enter", namespace=namespace)
        # Unlike a process id, this handle cannot come to mean another process.
        self._handle = _system_call(PIDFD_OPEN, self.id, 0)

    def ask(self, command: str, **arguments: object) -> Any:
        try:
            self._socket.sendall(json.dumps([command, arguments]).encode() + b"\n")
            line = self._answers.readline()
        except TimeoutError:
            raise NoAnswerError(f"{command} did not end") from None
        except ConnectionError:
            line = ""
        if not line:
            raise NoAnswerError("the process died")

        answer = json.loads(line)
        if "bug" in answer:
            raise RuntimeError(f"{command}: {answer['bug']}")
        if "error" in answer:
            raise CallError(answer["error"], answer["reason"])
        return answer["result"]

    def kill(self) -> None:
        """Returns when the process has ended, and so has released its port and its log."""
        with contextlib.suppress(ProcessLookupError):
            _system_call(PIDFD_SEND_SIGNAL, self._handle, signal.SIGKILL, 0, 0)
        ended = select.poll()
        ended.register(self._handle, select.POLLIN)
        ended.poll()
        os.close(self._handle)
        self._answers.close()
        self._socket.close()
