"""How a process ends: under traffic and on one core, with readers, handlers and calls in flight."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys
from collections.abc import AsyncIterator

from protocol import Driver
from scenarios import NO_TIMEOUT, Refused, Scenario, Topic, World, contents, numbered

#: The messages that the process publishes just before it ends.
LAST_WORDS = numbered(0, 50)


def _use_one_core() -> None:
    if sys.platform == "linux":
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})


@contextlib.asynccontextmanager
async def _second_driver(first: Driver) -> AsyncIterator[tuple[Driver, asyncio.Task[int]]]:
    """Another process of the same driver, and its exit status."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*first.command, stdin=pipe, stdout=pipe, preexec_fn=_use_one_core)
    driver = Driver(process, first.command)

    async def status() -> int:
        await driver.listen()
        return await process.wait()

    try:
        yield driver, asyncio.create_task(status())
    finally:
        driver.end()
        with contextlib.suppress(ProcessLookupError):
            process.kill()


async def _send_traffic(world: World, peer: Topic, member: Topic, status: asyncio.Task[int]) -> None:
    """Sends messages, and requests that no handler answers, until the member's process has ended."""
    requests = []
    while not status.done():
        await world.driver.do("broadcast", peer.name, b"traffic")
        requests.append(world.ask(peer, member, b"hold", timeout=1000))
        await asyncio.sleep(0.1)
    for request in requests:
        await request.outcome


async def _ends(world: World, how: str) -> None:
    if world.is_page:
        raise Refused("log.path")
    peer = await world.alone()
    hearing = world.driver.begin("read", await world.queue(peer), len(LAST_WORDS))
    log = world.folder / "log"
    async with _second_driver(world.driver) as (driver, status):
        ending = World(driver, world.folder, is_page=False)
        node = await ending.node(f"log.path={log}")
        topic = await ending.join(node, await world.driver.do("ticket", peer.name), handler="plain")
        await driver.do("joined", topic.name)
        readers = [driver.begin("read", await ending.queue(topic), 1_000_000) for _ in range(2)]
        watch = driver.begin("follow", topic.name, b"#")
        unconfirmed = driver.begin("set", topic.name, b"key", 8, NO_TIMEOUT, b"no keeper stores it")
        handler = ending.expect(b"hold")
        traffic = asyncio.create_task(_send_traffic(world, peer, topic, status))
        await handler
        waiting = [*readers, watch]
        for command in waiting:
            await command.has_news.wait()
        await driver.do("broadcast", topic.name, *LAST_WORDS)

        closes_at_exit = await driver.do("end", how) != "impossible"
        if not closes_at_exit:
            await driver.do("stop", node.name)
            driver.end()
        elif how == "signal":
            os.kill(driver.pid, signal.SIGTERM)
        # After its shutdown hooks, a JVM reports the signal in this way.
        assert await status in (0, 128 + signal.SIGTERM), status
        await traffic

    if closes_at_exit:
        # asyncio cancels the tasks that are left.
        woken = [it for it in (*waiting, unconfirmed) if it.outcome.done() and it.outcome.result().kind != "canceled"]
        assert not woken, [(it.line, it.outcome.result()) for it in woken]
    assert list(world.folder.iterdir()) == [log], "an open log has side files"
    await hearing.ok()
    assert contents(hearing.items) == LAST_WORDS


async def ending_by_return(world: World) -> None:
    await _ends(world, "return")


async def ending_by_exit(world: World) -> None:
    await _ends(world, "exit")


async def ending_by_a_handled_sigterm(world: World) -> None:
    await _ends(world, "signal")


ENDINGS: list[Scenario] = [ending_by_return, ending_by_exit, ending_by_a_handled_sigterm]
