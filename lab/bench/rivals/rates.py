"""The rate of a burst between two members of dtt that are written in C, and the processor time for a message."""

from __future__ import annotations

import functools
import os
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from hosts import BUILD, HERE, Host, World
from members import NET, offline_options

#: The messages that precede the measured ones.
WARM_UP = 32


@dataclass(frozen=True)
class Burst:
    """One thread publishes as fast as it can."""

    size: int
    count: int
    #: dtt's options, for both members.
    options: str = ""
    sender_has_log: bool = False
    receiver_has_log: bool = False
    #: How many broadcasts the sender keeps pending.
    pending: int = 1


def processor_per_message(sender: Host, receiver: Host, count: int) -> Callable[[], dict[str, float]]:
    """Starts to measure, and returns the function that stops. The time includes the members' own C, Python or Go."""
    hosts = {"sender": sender, "receiver": receiver}
    before = {role: host.processor_ms() for role, host in hosts.items()}

    def stop() -> dict[str, float]:
        spent = {role: host.processor_ms() - before[role] for role, host in hosts.items()}
        spent["both"] = sum(spent.values())
        return {f"processor µs for a message, {role}": ms * 1e3 / count for role, ms in spent.items()}

    return stop


@functools.cache
def compile_member() -> Path:
    """One program serves all builds of the library."""
    program = BUILD / "rate_member"
    source = HERE / "rate_member.c"
    headers = HERE.parents[2] / "include"
    subprocess.run(["cc", "-O2", "-Wall", "-I", headers, source, os.environ["LIBDTT"], "-o", program], check=True)
    return program


def start_member(world: World, number: int, burst: Burst, has_log: bool, *ticket: str) -> tuple[Host, str]:
    """A member on the world's build of the library, and its ticket."""
    folder = Path(world.enter_context(tempfile.TemporaryDirectory()))
    # Runs before the folder's removal, during which a living member could add files.
    world.callback(world.end)
    library = Path((world.environment or os.environ)["LIBDTT"]).resolve()
    (folder / "libdtt.so.0").symlink_to(library)

    options = [offline_options(f"{NET}{number + 1}"), f"event_capacity={WARM_UP + burst.count}"]
    if burst.options:
        options.append(burst.options)
    if has_log:
        options.append(f"log.path={folder}/log")
    program = "env", f"LD_LIBRARY_PATH={folder}", compile_member()
    host = world.start("ip", "netns", "exec", world.spaces[number], *program, ",".join(options), *ticket)
    own_ticket = host.answer()

    # If $LIBDTT had another soname, the program would load that file in every column.
    if str(library) not in (host.proc / "maps").read_text():
        raise ValueError(f"the member has not loaded {library}")
    return host, own_ticket


def transmit(sender: Host, receiver: Host, burst: Burst, count: int) -> float:
    """The seconds from the first call until the last message has come. The receiver checks each message's number."""
    receiver.tell("receive", size=burst.size, count=count)
    sent = sender.ask("send", size=burst.size, count=count, pending=burst.pending)
    received = receiver.answer()
    return float(received["ended"] - sent["began"]) / 1e9


def measure(world: World, burst: Burst) -> dict[str, float]:
    """Raises ``ValueError`` unless each message comes once and in order."""
    world.wire(2)
    sender, ticket = start_member(world, 0, burst, burst.sender_has_log)
    receiver, _ = start_member(world, 1, burst, burst.receiver_has_log, ticket)
    receiver.ask("follow_log" if burst.receiver_has_log else "subscribe")
    receiver.ask("wait_joined")
    sender.ask("wait_joined")

    def flush_logs() -> None:
        """A log is written in the background, and that work belongs to the messages before."""
        if burst.sender_has_log:
            sender.ask("flush")
        if burst.receiver_has_log:
            receiver.ask("flush")

    transmit(sender, receiver, burst, WARM_UP)
    flush_logs()

    stop = processor_per_message(sender, receiver, burst.count)
    seconds = transmit(sender, receiver, burst, burst.count)
    flush_logs()
    costs = stop()

    # Only a further message shows that the last one did not come twice.
    transmit(sender, receiver, burst, 1)
    return {"messages/s": burst.count / seconds} | costs
