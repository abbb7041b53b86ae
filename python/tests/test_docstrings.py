"""Each main call has an example in its docstring, and each example prints what its comments say."""

from __future__ import annotations

import inspect
import operator
import re
import textwrap
from pathlib import Path

import pytest
from conftest import run_program

import dtt
import dtt.blocking

WAITING_CALLS = [
    "Node.join",
    "Node.sync_report",
    "Topic.broadcast",
    "Topic.confirm",
    "Topic.set",
    "Topic.request",
    "Topic.invite",
]
# Both kinds of topic inherit these, with their docstrings.
SHARED_CALLS = ["Topic.events", "Topic.subscribe", "Topic.watch"]
CALLS = [*WAITING_CALLS, *SHARED_CALLS, *(f"blocking.{call}" for call in WAITING_CALLS)]

HEAD = """
import asyncio, sys
import dtt, dtt.blocking

def config():
    return dtt.Testnet.node_config_for(sys.argv[1:], secret_key=dtt.SecretKey.generate())
"""
ASYNC_MAIN = """
async def main():
    async with dtt.Node(config()) as ada, dtt.Node(config()) as bob:
{}
asyncio.run(main())
"""
BLOCKING_MAIN = """
def main():
    with dtt.blocking.Node(config()) as ada, dtt.blocking.Node(config()) as bob:
{}
main()
"""


def examples(call: str) -> list[str]:
    docstring = inspect.getdoc(operator.attrgetter(call)(dtt))
    blocks = re.findall(r"^\.\. code-block:: python\n((?:\n|    .*\n)+)", f"{docstring}\n", flags=re.MULTILINE)
    return [textwrap.dedent(block) for block in blocks]


@pytest.mark.parametrize("call", CALLS)
def test_a_main_call_has_examples_that_run(call: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    main = BLOCKING_MAIN if call.startswith("blocking.") else ASYNC_MAIN
    method = call.rpartition(".")[2]
    assert examples(call), f"{call} has no example"

    for example in examples(call):
        expected = re.findall(r"# prints: (.*)", example)
        assert expected, "the example does not say what it prints"
        assert f".{method}(" in example

        # The examples share a topic's name, so each needs a DHT of its own.
        with dtt.Testnet() as testnet:
            result = run_program(HEAD + main.format(textwrap.indent(example, " " * 8)), *testnet.bootstrap)

        assert result.stderr == ""
        assert result.returncode == 0
        assert result.stdout.splitlines() == expected


def test_events_has_examples_with_and_without_a_cursor() -> None:
    shown = "".join(examples("Topic.events"))
    assert ".events()" in shown
    assert ".events(after=" in shown
