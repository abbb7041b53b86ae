"""The recipe of docs/guides/removing-a-member.md."""

from __future__ import annotations

import asyncio
import re
import stat
from pathlib import Path
from typing import Any

from conftest import PATIENCE
from test_docs import ROOT, start

import dtt

[SOURCE] = re.findall(r"^```python\n(.*?)^```", (ROOT / "docs/guides/removing-a-member.md").read_text(), re.M | re.S)


def test_the_program_prints_what_the_page_says(testnet: dtt.Testnet) -> None:
    output, errors = start(testnet, SOURCE).communicate(timeout=2 * PATIENCE)
    assert (output.splitlines(), errors) == (re.findall(r"# prints: (.*)", SOURCE), "")


def test_a_member_that_missed_two_removals_is_silent_until_the_owner_is_back(
    testnet: dtt.Testnet, tmp_path: Path
) -> None:
    recipe: dict[str, Any] = {"__name__": "recipe"}
    exec(SOURCE, recipe)
    key, config = dtt.SecretKey.generate(), testnet.node_config()

    async def main() -> None:
        async with dtt.Node(config) as carols, dtt.Node(config) as eves:
            async with dtt.Node(config, secret_key=key) as node:
                ada = recipe["Owner"](node, tmp_path / "ada")
                await ada.keep_only([carols.id, eves.id])
                first = ada.topic.ticket()
                await ada.keep_only([carols.id])
                await ada.keep_only([carols.id])
            eve = await eves.join(first)
            carol = recipe["Member"](carols, tmp_path / "carol", key.id, eve.ticket(addresses=True))
            tasks = [asyncio.create_task(carol.run()), asyncio.create_task(carol.say(b"door code"))]
            await eve.joined()
            async with dtt.Node(config, secret_key=key) as node:
                ada = recipe["Owner"](node, tmp_path / "ada")
                await ada.start()
                assert ada.waiting == {carols.id}
                tasks.append(asyncio.create_task(ada.run()))
                async for event in ada.topic:
                    if isinstance(event, dtt.Received):
                        assert event.content == b"door code"
                        break
                await recipe["until"](lambda: not ada.old)
                assert (ada.waiting, eve.stats().received) == (set(), 0)
                assert recipe["Member"](carols, tmp_path / "carol", key.id, first).ticket == carol.ticket != first
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)

    asyncio.run(asyncio.wait_for(main(), 2 * PATIENCE))
    assert {stat.S_IMODE(file.stat().st_mode) for file in tmp_path.iterdir()} == {0o600}
