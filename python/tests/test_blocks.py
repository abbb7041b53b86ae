"""Several `with` blocks share one topic, as the handlers of a server's clients do."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from conftest import CARELESS, PATIENCE, eventually

import dtt
from dtt import _wait, blocking

ROOM = dtt.Ticket.create()


@pytest.fixture
def node() -> Iterator[blocking.Node]:
    with blocking.Node(without_dht()) as node:
        yield node


@pytest.fixture
def author() -> Iterator[blocking.Topic]:
    with blocking.Node(without_dht()) as node:
        yield node.join(ROOM)


def without_dht() -> dtt.NodeConfig:
    dht = dtt.DhtConfig(bootstrap=(), server_mode=True, bind_address="127.0.0.1")
    return dtt.Testnet.node_config_for("127.0.0.1:1", topics=dtt.TopicConfig(dht=dht)).with_options(CARELESS)


def contents(events: Iterable[dtt.Event]) -> Iterator[bytes]:
    return (event.content for event in events if isinstance(event, dtt.Received))


def test_the_task_that_stays_keeps_receiving(author: blocking.Topic) -> None:
    async def read(topic: dtt.Topic) -> list[dtt.Event]:
        return [event async for event in topic]

    async def main() -> None:
        async with dtt.Node(without_dht()) as node, contextlib.AsyncExitStack() as first_block:
            first = await first_block.enter_async_context(node.join(author.ticket(addresses=True), timeout=PATIENCE))
            reading = asyncio.create_task(read(first))
            async with node.join(ROOM) as second:
                await first_block.aclose()
                await asyncio.wait_for(reading, PATIENCE)
                author.broadcast("still here")
                assert next(contents(second.events(PATIENCE))) == b"still here"
            assert (await node.stats()).topics == 0

    asyncio.run(main())


def test_a_block_ends_its_own_readers_after_their_queued_events(node: blocking.Node, author: blocking.Topic) -> None:
    called: list[dtt.Event] = []
    sent = [b"%d" % number for number in range(300)]
    with ThreadPoolExecutor(2) as pool, node.join(author.ticket(addresses=True), timeout=PATIENCE) as staying:
        inbox = contents(staying.events(PATIENCE))
        with node.join(ROOM) as leaving:
            unread = leaving.events(PATIENCE)
            subscription = leaving.subscribe(called.append)
            values, members = leaving.watch(), leaving.member_changes()
            waiting = [pool.submit(lambda: len(list(values))), pool.submit(lambda: len(list(members)))]
            last_subscriber = contents(staying.events(PATIENCE))
            for content in sent:
                author.broadcast(content)
            assert [next(last_subscriber) for _ in sent] == sent

        author.broadcast("after")
        assert b"after" in inbox
        assert list(contents(unread)) == sent
        eventually(lambda: subscription.closed and list(contents(called)) == sent, "the subscription ends")
        for reader in waiting:
            reader.result(PATIENCE)


def test_an_ended_handle_behaves_like_one_of_a_closed_topic(node: blocking.Node, tmp_path: Path) -> None:
    def outcome(call: Callable[[], object]) -> object:
        try:
            return call()
        except dtt.DttError as error:
            return type(error)

    def outcomes(topic: blocking.Topic) -> list[object]:
        calls: list[Callable[[], object]] = [
            lambda: (topic.closed, topic.state, topic.neighbors, topic.protocol, repr(topic)),
            lambda: str(topic.ticket()),
            lambda: type(topic.stats()),
            lambda: list(contents(topic)),
            lambda: list(contents(topic.events(after=None))),
            lambda: topic.broadcast("late"),
            lambda: topic.set("key", "late"),
            lambda: topic.get("key"),
            lambda: topic.subscribe(print),
            *(
                topic.local_values,
                topic.events,
                topic.watch,
                topic.members,
                topic.joined,
                topic.flush,
                topic.delete_log,
            ),
        ]
        return [outcome(call) for call in calls]

    with node.join(ROOM, log=tmp_path / "log") as last:
        with node.join(ROOM) as ended:
            pass
        of_ended = outcomes(ended)
        with ended:
            assert ended.closed
        assert not last.closed
    assert of_ended == outcomes(last)


def test_one_handle_can_have_several_blocks(node: blocking.Node) -> None:
    with node.join(ROOM) as topic:
        with topic:
            pass
        assert not topic.closed
    with topic:
        assert topic.closed


def test_a_handle_without_a_block_does_not_keep_the_topic_open(node: blocking.Node) -> None:
    plain = node.join(ROOM)
    with node.join(ROOM):
        pass
    assert plain.closed


def test_close_ends_all_blocks_and_those_do_not_count_for_the_next_join(node: blocking.Node) -> None:
    with node.join(ROOM) as old, contextlib.ExitStack() as other_block:
        other_block.enter_context(node.join(ROOM)).close()
        assert old.closed
        with node.join(ROOM) as new:
            other_block.close()
            assert not new.closed
        assert node.stats().topics == 0


def test_topics_of_version_1_with_one_name_are_counted_by_secret(node: blocking.Node) -> None:
    name = dtt.TopicId("room")
    with node.join(name, secret="one") as first:
        with node.join(name, secret="two"), node.join(name, secret=bytearray(b"one")):
            assert node.stats().topics == 2
        assert node.stats().topics == 1
        assert not first.closed


def test_the_last_block_may_end_between_a_join_and_its_block(node: blocking.Node) -> None:
    secret = bytearray(b"secret")
    with node.join("room", secret=secret) as first:
        ticket = str(first.ticket())
        arriving = node.join("room", secret=secret)
    secret.clear()
    with arriving:
        assert not arriving.closed
        assert str(arriving.ticket()) == ticket
    assert node.stats().topics == 0


def test_the_last_block_may_end_before_a_join_has_its_result(
    node: blocking.Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    with contextlib.ExitStack() as last_block:
        last_block.enter_context(node.join(ROOM))
        block = _wait.block

        def block_and_leave(call: Any) -> Any:
            result = block(call)
            last_block.close()
            return result

        monkeypatch.setattr(_wait, "block", block_and_leave)
        with node.join(ROOM) as arriving:
            assert not arriving.closed


def test_the_last_block_may_end_while_a_join_waits_for_a_neighbor(author: blocking.Topic) -> None:
    async def arrive(node: dtt.Node) -> bool:
        async with node.join(ROOM, timeout=PATIENCE) as topic:
            return topic.is_joined

    async def main() -> None:
        async with dtt.Node(without_dht()) as node:
            async with node.join(ROOM):
                arriving = asyncio.create_task(arrive(node))
                await asyncio.sleep(0)
                # The engine serves joins in turn, so the task's join has its handle after this one.
                await node.join(ROOM)
            async with node.join(author.ticket(addresses=True)):
                assert await arriving

    asyncio.run(main())


@pytest.mark.parametrize("is_explicit", [True, False])
@pytest.mark.parametrize(
    "room",
    [
        {"name": ROOM},
        {"name": b"room", "secret": "secret"},
        {"name": b"not UTF-8: \xff", "secret": "secret"},
        {"name": "no ticket has\na control character", "secret": "secret"},
        {"name": "room", "secret": "secret", "options": "protocol=v1"},
        {"name": dtt.TopicId("room"), "secret": "secret"},
    ],
)
def test_only_a_block_of_its_own_topic_repeats_a_join(
    node: blocking.Node, monkeypatch: pytest.MonkeyPatch, room: dict[str, Any], is_explicit: bool
) -> None:
    def close_during_the_wait(call: Any) -> None:
        monkeypatch.undo()
        _wait.block(call)
        with node.join(dtt.Ticket.create()), topic:
            if is_explicit:
                topic.close()
        # The engine gives this error to a join that waits for a neighbor.
        raise dtt.ClosedError("the topic is closed")

    topic = node.join(**room)
    monkeypatch.setattr(_wait, "block", close_during_the_wait)
    if is_explicit:
        with pytest.raises(dtt.ClosedError):
            node.join(**room)
    else:
        assert not node.join(**room).closed


def test_a_block_of_a_closed_node_does_not_join_again(node: blocking.Node) -> None:
    with node, node.join(ROOM):
        plain = node.join(ROOM)
    with plain:
        assert plain.closed


def test_a_block_ends_its_log_readers_after_what_the_log_holds(node: blocking.Node, tmp_path: Path) -> None:
    sent = [b"%d" % number for number in range(600)]
    with ThreadPoolExecutor(1) as pool, node.join(ROOM, log=tmp_path / "log") as staying:
        for content in sent:
            staying.broadcast(content)
        staying.flush()
        with node.join(ROOM) as leaving:
            unread, begun, caught_up = (contents(leaving.events(PATIENCE, after=None)) for _ in range(3))
            assert next(begun) == sent[0]
            assert sent[-1] in caught_up
            waiting = pool.submit(lambda: list(caught_up))

        assert waiting.result(PATIENCE) == []
        assert list(contents(leaving.events(PATIENCE, after=None))) == sent
        staying.broadcast("after")
        staying.flush()
        assert list(begun) == sent[1:]
    assert list(unread) == sent


def test_a_waiting_call_outlasts_its_block(author: blocking.Topic) -> None:
    async def main() -> None:
        async with dtt.Node(without_dht()) as node, node.join(ROOM):
            async with node.join(ROOM) as leaving:
                waiting = asyncio.create_task(leaving.joined(PATIENCE))
                await asyncio.sleep(0)
            await node.join(author.ticket(addresses=True))
            await waiting
            assert (await node.join(ROOM)).is_joined

    asyncio.run(main())
