"""Each recipe of docs/guides/recipes.md, with three members, a keeper and a restart."""

from __future__ import annotations

import asyncio
import contextlib
import re
import signal
import sqlite3
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE
from test_docs import blocks, start

import dtt
from dtt import blocking

# Kills the loader between the two statements of a transaction.
LOADER = """
import itertools, os, signal
updates = itertools.count(1)

def trace(statement):
    if statement.startswith("UPDATE") and next(updates) == {fatal_update}:
        os.kill(os.getpid(), signal.SIGKILL)

db = sqlite3.connect("loaded.db")
db.set_trace_callback(trace)
with blocking.Node() as node:
    load(node, dtt.Ticket({ticket!r}), db, "loader.log")
print(next(updates) - 1)
"""


def source_of(name: str) -> str:
    """The program that defines this name, without its main function."""
    (source,) = (text for _, text in blocks(["docs/guides/recipes.md"]) if re.search(rf"(class|def) {name}\b", text))
    return re.split(r"^(?:async )?def main", source, flags=re.MULTILINE)[0]


def recipe(name: str) -> Any:
    names: dict[str, Any] = {}
    exec(source_of(name), names)
    return names[name]


@pytest.fixture
def keeper(testnet: dtt.Testnet, tmp_path: Path) -> Iterator[blocking.Topic]:
    with blocking.Node(testnet.node_config()) as node:
        yield node.join(dtt.Ticket.create(), log=tmp_path / "keeper.log")


def stored(keeper: blocking.Topic) -> int:
    return sum(isinstance(event, dtt.Received) for event in keeper.stored_after())


async def until(holds: Callable[[], bool]) -> None:
    deadline = asyncio.get_running_loop().time() + PATIENCE
    while not holds():
        assert asyncio.get_running_loop().time() < deadline
        await asyncio.sleep(0.05)


@contextlib.asynccontextmanager
async def editor(testnet: dtt.Testnet, ticket: dtt.Ticket, *log: Path, document: Any = None) -> AsyncIterator[Any]:
    document = document or recipe("SharedText")()
    # Otherwise a newcomer would get the edits of the last seconds without asking.
    config = testnet.node_config().with_options("delivery.recent=0s")
    async with dtt.Node(config) as node:
        sharing = asyncio.create_task(document.share(node, ticket, *log))
        try:
            yield document
        finally:
            sharing.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await sharing


async def reads(text: str, *documents: Any) -> None:
    await until(lambda: all(str(document.text) == text for document in documents))


def test_an_edit_is_published_once(testnet: dtt.Testnet, keeper: blocking.Topic) -> None:
    ticket = keeper.ticket(addresses=True)

    async def main() -> None:
        async with editor(testnet, ticket) as ada, editor(testnet, ticket) as bob, editor(testnet, ticket) as eve:
            for length, author in enumerate([ada, bob, eve] * 4, 1):
                author.text += "x"
                await reads("x" * length, ada, bob, eve)
            await until(lambda: stored(keeper) >= 12)
        assert stored(keeper) == 12

        # A history has no order between authors, so edits can come before those that they depend on.
        async with editor(testnet, ticket) as newcomer:
            await reads("x" * 12, newcomer)

    asyncio.run(main())


@pytest.mark.parametrize("has_log", [False, True])
def test_editors_who_come_in_turns_get_the_keepers_edits(
    testnet: dtt.Testnet, keeper: blocking.Topic, tmp_path: Path, has_log: bool
) -> None:
    ticket = keeper.ticket(addresses=True)
    names = ["ada", "bob", "eve", "ada"]

    async def visit(turn: int) -> None:
        log = [tmp_path / names[turn]] if has_log else []
        async with editor(testnet, ticket, *log) as document:
            await reads("".join(names[:turn]), document)
            document.text += names[turn]
            await until(lambda: stored(keeper) > turn)

    async def main() -> None:
        for turn in range(len(names)):
            await visit(turn)
        assert stored(keeper) == len(names)

        if has_log:
            keeper.close()
            async with editor(testnet, ticket, tmp_path / "ada") as alone:
                await reads("".join(names), alone)

    asyncio.run(main())


def test_edits_that_no_log_has_come_from_a_member_or_a_saved_document(
    testnet: dtt.Testnet, keeper: blocking.Topic
) -> None:
    ticket = keeper.ticket(addresses=True)
    old = recipe("SharedText")()
    old.text += "milk"
    old.changes.get_nowait()

    async def main() -> None:
        async with editor(testnet, ticket) as early, editor(testnet, ticket, document=old):
            await reads("milk", early)
            async with editor(testnet, ticket) as late:
                await reads("milk", late)
        assert stored(keeper) == 0

        restarted = recipe("SharedText")()
        restarted.doc.apply_update(old.doc.get_update())
        async with editor(testnet, ticket, document=restarted):
            await until(lambda: stored(keeper) == 1)
        async with editor(testnet, ticket) as newcomer:
            await reads("milk", newcomer)

    asyncio.run(main())


def test_an_edit_outlasts_a_suspension(
    testnet: dtt.Testnet, keeper: blocking.Topic, monkeypatch: pytest.MonkeyPatch
) -> None:
    ticket = keeper.ticket(addresses=True)
    broadcast = dtt.Topic.broadcast
    timed_out = []

    async def noting_timeouts(topic: dtt.Topic, content: bytes) -> None:
        try:
            await broadcast(topic, content)
        except dtt.TimeoutError:
            timed_out.append(content)
            raise

    monkeypatch.setattr(dtt.Topic, "broadcast", noting_timeouts)

    async def main() -> None:
        document = recipe("SharedText")()
        async with dtt.Node(testnet.node_config()) as node:
            sharing = asyncio.create_task(document.share(node, ticket))
            document.text += "milk"
            await until(lambda: stored(keeper) == 1)

            await node.suspend()
            document.text += ", tea"
            document.text += ", eggs"
            await until(lambda: bool(timed_out))
            await node.resume()
            assert not sharing.done()

            await until(lambda: stored(keeper) == 3)
            sharing.cancel()

        async with editor(testnet, ticket) as newcomer:
            await reads("milk, tea, eggs", newcomer)

    asyncio.run(main())


def test_each_message_is_loaded_once_despite_kills_and_a_deleted_log(
    testnet: dtt.Testnet, keeper: blocking.Topic, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    ticket = keeper.ticket(addresses=True)
    readings = [b"%d" % number for number in range(10)]
    for _ in range(3):
        with blocking.Node(testnet.node_config()) as sensor, sensor.join(ticket) as topic:
            for reading in readings:
                topic.confirm(topic.post(reading), timeout=PATIENCE)

    def load(fatal_update: int | None = None) -> tuple[str, str]:
        process = start(testnet, source_of("load") + LOADER.format(ticket=str(ticket), fatal_update=fatal_update))
        output, errors = process.communicate(timeout=2 * PATIENCE)
        assert process.returncode == (-signal.SIGKILL if fatal_update else 0), errors
        return output.strip(), errors

    def rows() -> list[bytes]:
        with contextlib.closing(sqlite3.connect("loaded.db")) as db:
            return sorted(content for (content,) in db.execute("SELECT content FROM messages"))

    for expected in (7, 14):
        load(fatal_update=8)
        assert len(rows()) == expected
    assert load()[0] == "16"
    assert rows() == sorted(readings * 3)

    Path("loader.log").unlink()
    updates, errors = load()
    assert updates == "30"
    assert "Lagged" in errors
    assert load()[0] == "0"
    assert rows() == sorted(readings * 3)


def test_jobs_are_done_while_a_worker_restarts(testnet: dtt.Testnet, keeper: blocking.Topic) -> None:
    ticket = keeper.ticket(addresses=True)
    worker = recipe("worker")
    jobs = [b"job %d" % number for number in range(6)]

    async def submit(topic: dtt.Topic) -> None:
        done = await asyncio.gather(*(topic.request_any(job, timeout=PATIENCE) for job in jobs))
        assert [response.content for response in done] == [job.upper() for job in jobs]

    config = testnet.node_config()

    async def main() -> None:
        async with dtt.Node(config) as submitter, submitter.join(ticket) as topic:
            async with dtt.Node(config) as first, dtt.Node(config) as second:
                async with first.join(ticket, on_request=worker(1)), second.join(ticket, on_request=worker(1)):
                    await submit(topic)

            waiting = asyncio.create_task(submit(topic))
            async with dtt.Node(config) as restarted, restarted.join(ticket, on_request=worker(1)):
                await waiting

    asyncio.run(main())
