"""Measures the memory that a backup of a large log takes, and how long it holds up `broadcast`.

usage: backup.py [MEGABYTES]     (1,000 without an argument; the temporary folder needs room for three times as much)
"""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import dtt

MESSAGE = 100_000
#: Between the broadcasts that are timed, in seconds.
PAUSE = 0.005


def config(net: dtt.Testnet) -> dtt.NodeConfig:
    return net.node_config().with_options("log.size=4095MiB")


def memory(field: str) -> float:
    """A line of this process's status, in MiB."""
    return int(re.findall(rf"{field}:\s*(\d+) kB", Path("/proc/self/status").read_text())[0]) / 1024


async def fill(ticket: dtt.Ticket, log: Path, megabytes: int) -> None:
    with dtt.Testnet(2) as net:
        async with dtt.Node(config(net)) as node, node.join(ticket, log=log) as topic:
            for _ in range(megabytes * 1_000_000 // MESSAGE):
                await topic.broadcast(os.urandom(MESSAGE))


async def longest_broadcast(topic: dtt.Topic, until: asyncio.Future[None]) -> float:
    """In milliseconds."""
    longest = 0.0
    while not until.done():
        began = time.perf_counter()
        await topic.broadcast(bytes(100))
        longest = max(longest, time.perf_counter() - began)
        await asyncio.sleep(PAUSE)
    await until
    return 1000 * longest


async def measure(ticket: dtt.Ticket, log: Path) -> None:
    """Runs in a process of its own, whose allocator has no memory left over from filling the log."""
    copy = log.with_name("copy")
    with dtt.Testnet(2) as net:
        async with dtt.Node(config(net)) as node, node.join(ticket, log=log) as topic:
            usual = await longest_broadcast(topic, asyncio.create_task(asyncio.sleep(2)))
            # Resets the peak.
            Path("/proc/self/clear_refs").write_text("5")
            before, began = memory("VmRSS"), time.perf_counter()
            longest = await longest_broadcast(topic, asyncio.create_task(topic.backup(copy)))
            took, more = time.perf_counter() - began, memory("VmHWM") - before
    size = f"{copy.stat().st_size / 1e6:,.0f} MB"
    print(f"| a backup of {size}, s | {took:.1f} |")
    print(f"| peak memory during it, MiB more | {more:.1f} |")
    print(f"| the longest `broadcast` during it; in the 2 s before it, ms | {longest:.1f}; {usual:.1f} |")


def main(arguments: list[str]) -> None:
    if arguments[:1] == ["measure"]:
        return asyncio.run(measure(dtt.Ticket(sys.stdin.read()), Path(arguments[1])))
    with tempfile.TemporaryDirectory() as folder:
        ticket, log = dtt.Ticket.create(), Path(folder, "log")
        asyncio.run(fill(ticket, log, int(arguments[0]) if arguments else 1000))
        subprocess.run([sys.executable, __file__, "measure", log], input=str(ticket), text=True, check=True)


if __name__ == "__main__":
    main(sys.argv[1:])
