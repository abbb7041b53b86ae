"""`sync` and `backup` cover the broadcasts and writes that were begun before them."""

from __future__ import annotations

import asyncio
from pathlib import Path

from conftest import PATIENCE

import dtt

COUNT = 200
PATIENT = "timeouts.broadcast_timeout=5min"


async def begin_calls(topic: dtt.Topic) -> asyncio.Future[list[object]]:
    calls: list[asyncio.Task[object]] = []
    for number in range(COUNT):
        calls.append(asyncio.create_task(topic.set(f"point/{number}", "1", timeout=PATIENCE)))
        calls.append(asyncio.create_task(topic.broadcast(str(number))))

    # A call begins when its task first runs.
    await asyncio.sleep(0)
    return asyncio.gather(*calls)


async def assert_has_all(topic: dtt.Topic) -> None:
    assert len(await topic.local_values()) == COUNT
    stored = [int(event.content) async for event in topic.stored_after(0) if isinstance(event, dtt.Received)]
    assert stored == list(range(COUNT))


def test_sync_covers_the_calls_of_a_suspended_leaf(testnet: dtt.Testnet, tmp_path: Path) -> None:
    async def main() -> None:
        async with dtt.Node(testnet.node_config()) as server, dtt.Node(testnet.node_config()) as device:
            keeper = await server.join(dtt.Ticket.create(), log=tmp_path / "log")
            options = f"delivery.publish_only=true,{PATIENT}"
            leaf = await device.join(keeper.ticket(addresses=True), options=options, timeout=PATIENCE)
            await device.suspend()
            calls = await begin_calls(leaf)

            assert await device.sync(PATIENCE)
            await assert_has_all(keeper)
            await calls

    asyncio.run(main())


def test_a_backup_has_a_write_that_waited_for_the_node(testnet: dtt.Testnet, tmp_path: Path) -> None:
    async def main() -> None:
        ticket = dtt.Ticket.create()
        async with dtt.Node(testnet.node_config()) as node:
            async with node.join(ticket, log=tmp_path / "log") as topic:
                await node.suspend()
                # No keeper will ever confirm it.
                write = asyncio.create_task(topic.set("key", "1", stores=1, timeout=10 * PATIENCE))
                backup = asyncio.create_task(topic.backup(tmp_path / "copy"))
                await asyncio.wait([backup], timeout=0.5)
                await node.resume()
                await asyncio.wait_for(backup, PATIENCE)
                write.cancel()

            async with node.join(ticket, log=tmp_path / "copy") as copy:
                assert list(await copy.local_values()) == ["key"]

    asyncio.run(main())
