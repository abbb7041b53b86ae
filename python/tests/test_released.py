"""What was written against the last release works: the programs of its pages, its examples and its public names."""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE
from releases import LAST_RELEASE, RELEASED
from test_docs import run, start, unannounced

import dtt

FROZEN = RELEASED / LAST_RELEASE / "python"
PAGES = [path.stem for path in sorted(FROZEN.glob("*.py")) if "docs_" in path.name or "readme_" in path.name]
APPLICATIONS = ("shared_list", "team_drop", "work_queue", "fleet", "dashboard")


@pytest.mark.parametrize("name", PAGES)
def test_the_programs_of_the_pages_run(
    testnet: dtt.Testnet, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Some write a log and a cursor.
    monkeypatch.chdir(tmp_path)
    source = (FROZEN / f"{name}.py").read_text()
    expected = re.findall(r"# prints: (.*)", source)
    if not expected:
        run(testnet, source, str.encode)
        return
    process = start(testnet, source)
    output, errors = process.communicate(timeout=2 * PATIENCE)
    printed = [line for line in output.splitlines() if line in expected]
    assert (process.returncode, printed, unannounced(errors, source)) == (0, expected, ""), output


def test_the_file_transfer_ends_with_an_equal_copy(testnet: dtt.Testnet) -> None:
    process = start(testnet, (FROZEN / "file_transfer.py").read_text())
    output, errors = process.communicate(timeout=2 * PATIENCE)
    assert (process.returncode, output.splitlines()[-1:], errors) == (0, ["True"], ""), output


@pytest.mark.parametrize("name", APPLICATIONS)
def test_the_larger_examples_can_be_imported(name: str) -> None:
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(FROZEN), *sys.path])}
    subprocess.run([sys.executable, "-B", "-c", f"import {name}"], env=environment, check=True)


def test_no_public_name_is_gone() -> None:
    shown = subprocess.run([sys.executable, RELEASED / "python_names.py"], capture_output=True, text=True, check=True)
    then = set((FROZEN / "names.txt").read_text().split())
    assert len(then) > 500
    assert then - set(shown.stdout.split()) == set()


def test_a_message_by_position_has_a_node_beside_it(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        config = testnet.node_config()
        async with dtt.Node(config) as one, dtt.Node(config) as two:
            async with one.join("by position", secret="s") as hers, two.join("by position", secret="s") as his:
                await hers.joined(PATIENCE)
                await hers.broadcast(b"hello")
                async for event in his:
                    match event:
                        case dtt.Received(content, peer):
                            assert (content, peer) == (b"hello", one.id)
                            break

    asyncio.run(main())


def test_a_name_alone_is_peeked_at_version_1(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        dht = testnet.node_config().topics.dht
        assert [len(slot.values) for slot in await dtt.peek("nobody is here", dht=dht)] == [0, 0, 0]

    asyncio.run(main())
