"""Measures the processor time that a new log takes to catch up on many sessions of one message each.

usage: sessions.py [SESSIONS ...]     (2,000 and 20,000 without arguments)
"""

from __future__ import annotations

import asyncio
import dataclasses
import statistics
import sys
import tempfile
import time
from pathlib import Path

import dtt

RUNS = 3
#: Jobs that share one outbox. Each join reads the index of its log, and each outbox reconciles with the keeper's
#: whole index, so much larger and much smaller batches both take quadratic time.
BATCH = 500
JOB_OPTIONS = "bootstrap.publish_record_on_startup=false,delivery.publish_only=true"


async def publish_once(node: dtt.Node, ticket: dtt.Ticket, log: Path) -> None:
    async with node.join(ticket, log=log) as topic:
        await topic.broadcast(b"done")


async def add_jobs(config: dtt.NodeConfig, keeper: dtt.Topic, outbox: Path, count: int, has_one_key: bool) -> None:
    """Runs jobs offline, and then hands all of their messages to the keeper at once."""
    events = keeper.events(after=keeper.cursor_before(0))
    # Another topic keeps the file open between the jobs.
    async with dtt.Node(config) as node, node.join(dtt.Ticket.create(), log=outbox):
        for _ in range(count):
            if has_one_key:
                await publish_once(node, keeper.ticket(), outbox)
            else:
                async with dtt.Node(dataclasses.replace(config, secret_key=None)) as job:
                    await publish_once(job, keeper.ticket(), outbox)
        async with node.join(keeper.ticket(addresses=True), log=outbox):
            while count:
                count -= isinstance(await anext(events), dtt.Received)
    events.close()
    outbox.unlink()


async def catch_up(ticket: str, log: str) -> None:
    """Runs in a process of its own. Prints how many messages came, and the processor time from the join on."""
    with dtt.Testnet(2) as net:
        async with dtt.Node(net.node_config()) as node:
            began, received = time.process_time(), 0
            async with node.join(dtt.Ticket(ticket), log=log) as topic:
                async for event in topic.events(after=0):
                    received += isinstance(event, dtt.Received)
                    if isinstance(event, dtt.HistoryEnd):
                        break
                print(received, time.process_time() - began)


async def seconds_to_catch_up(ticket: dtt.Ticket, log: Path, count: int) -> float:
    reader = await asyncio.create_subprocess_exec(
        sys.executable, __file__, "read", str(log), stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE
    )
    output, _ = await reader.communicate(str(ticket).encode())
    received, seconds = output.split()
    if int(received) != count:
        sys.exit(f"{int(received)} of {count} messages came before HistoryEnd")
    log.unlink()
    return float(seconds)


async def measure(counts: list[int], has_one_key: bool) -> list[float]:
    medians = []
    key = dtt.SecretKey.generate()
    with tempfile.TemporaryDirectory() as folder, dtt.Testnet(2) as net:
        async with (
            dtt.Node(net.node_config()) as node,
            node.join(dtt.Ticket.create(), log=Path(folder, "keeper")) as keeper,
        ):
            stored = 0
            for count in counts:
                while stored < count:
                    batch = min(BATCH, count - stored)
                    # A batch ends with a record that names the keeper. In a new DHT, the next jobs meet nobody.
                    with dtt.Testnet(2) as elsewhere:
                        jobs = elsewhere.node_config(secret_key=key).with_options(JOB_OPTIONS)
                        await add_jobs(jobs, keeper, Path(folder, "outbox"), batch, has_one_key)
                    stored += batch
                ticket = keeper.ticket(addresses=True)
                runs = [await seconds_to_catch_up(ticket, Path(folder, "inbox"), count) for _ in range(RUNS)]
                medians.append(statistics.median(runs))
    return medians


def main() -> None:
    if sys.argv[1:2] == ["read"]:
        asyncio.run(catch_up(sys.stdin.read(), sys.argv[2]))
        return
    counts = sorted(int(count) for count in sys.argv[1:]) or [2000, 20_000]
    print("| keys |", *(f"{count:,} sessions, s |" for count in counts), "ratio |")
    for keys, has_one_key in (("one", True), ("one for each session", False)):
        seconds = asyncio.run(measure(counts, has_one_key))
        print(f"| {keys} |", *(f"{each:.2f} |" for each in seconds), f"{seconds[-1] / seconds[0]:.1f} |", flush=True)


if __name__ == "__main__":
    main()
