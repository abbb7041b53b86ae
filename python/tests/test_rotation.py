"""Secret rotations that are Python callables."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import hashlib
import logging
import threading
import time
from datetime import UTC, datetime, timedelta

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import _rotation, blocking


def rotation(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
    return hashlib.sha256(b"ours" + topic + minute.to_bytes(8, "big") + secret_hash).digest()


async def _meet(
    testnet: dtt.Testnet, name: str, one: dtt.SecretRotation | None, two: dtt.SecretRotation | None
) -> bool:
    async with dtt.Node(testnet.node_config()) as a, dtt.Node(testnet.node_config()) as b:
        async with a.join(name, secret=b"s", rotation=one) as left, b.join(name, secret=b"s", rotation=two) as right:
            if one == two:
                await asyncio.gather(left.joined(PATIENCE), right.joined(PATIENCE))
                return True
            while not (left.stats().stores and right.stats().stores):
                await asyncio.sleep(0.02)
            with contextlib.suppress(dtt.TimeoutError):
                await right.joined(3)
            # Each is in a place of its own, and sees nothing of the other.
            return right.is_joined or right.stats().records_refused.total > 0


def test_members_with_one_rotation_meet_and_others_do_not(testnet: dtt.Testnet) -> None:
    assert asyncio.run(_meet(testnet, "rotated", rotation, rotation))
    assert not asyncio.run(_meet(testnet, "rotated apart", rotation, None))


def test_one_that_would_merge_two_topics_is_refused(testnet: dtt.Testnet) -> None:
    def by_time_only(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        return rotation(b"", minute, b"")

    with blocking.Node(testnet.node_config()) as node:
        sound = [node.join(name, secret="s", rotation=rotation) for name in ("one", "two")]
        with node.join("lights", secret="s", rotation=by_time_only) as lights:
            assert node.join("lights", secret="s", rotation=by_time_only).id == lights.id
            for function in by_time_only, lambda *arguments: by_time_only(*arguments):
                with pytest.raises(dtt.InvalidArgumentError, match=r"rotation: .* same keys as another open topic"):
                    node.join("doors", secret="another", rotation=function)
            assert node.stats().topics == len(sound) + 1

        assert not node.join("doors", secret="another", rotation=by_time_only).closed


def test_it_is_called_in_a_thread_of_its_own_with_what_it_needs(testnet: dtt.Testnet) -> None:
    calls: list[tuple[str, int, int, int]] = []

    def noted(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        calls.append((threading.current_thread().name, len(topic), minute, len(secret_hash)))
        time.sleep(0.05)
        return rotation(topic, minute, secret_hash)

    assert asyncio.run(_meet(testnet, "noted", noted, noted))
    now = int(time.time()) // 60
    of_engine = [call for call in calls if call[0] == "dtt-rotation"]
    assert {(topic, secret) for _, topic, _, secret in of_engine} == {(32, 32)}
    # The beginning of a period, its own or one beside it.
    assert all(minute % 30 == 0 and abs(minute - now) <= 60 for _, _, minute, _ in of_engine)


def test_one_that_raises_is_reported_and_closes_its_topic_only(
    testnet: dtt.Testnet, caplog: pytest.LogCaptureFixture
) -> None:
    def failing(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        if threading.current_thread().name == "dtt-rotation":
            raise RuntimeError("no seed today")
        return bytes(32)

    async def main() -> None:
        async with dtt.Node(testnet.node_config()) as node:
            other = await node.join("other", secret=b"s")
            topic = await node.join("failing", secret=b"s", rotation=failing)
            assert [event async for event in topic if not isinstance(event, dtt.StateChanged)] == []
            assert topic.closed
            assert not other.closed

    with caplog.at_level(logging.ERROR, "dtt"):
        asyncio.run(main())
    [record] = [record for record in caplog.records if record.levelno == logging.ERROR and record.name == "dtt"]
    assert record.exc_info
    assert str(record.exc_info[1]) == "no seed today"


def test_the_same_callable_is_the_same_topic_and_is_let_go(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        def own(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
            return rotation(topic, minute, secret_hash)

        async with dtt.Node(testnet.node_config()) as node, node.join("same", secret=b"s", rotation=own) as one:
            two = await node.join("same", secret=b"s", rotation=own)
            assert (await node.stats()).topics == 1
            await one.close()
            while not two.closed:
                await asyncio.sleep(0.02)

    asyncio.run(main())

    def is_let_go() -> bool:
        gc.collect()
        return not _rotation._callables

    eventually(is_let_go, "the engine lets go of the rotations")


def test_a_topic_is_the_same_while_only_its_events_are_held(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node:
        events = node.join("held", secret="s", rotation=rotation).events()
        gc.collect()
        again = node.join("held", secret="s", rotation=rotation)
        assert node.stats().topics == 1
        again.close()
        events.close()


def test_peek_says_that_the_rotation_failed(testnet: dtt.Testnet) -> None:
    def failing(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        if threading.current_thread().name == "dtt-rotation":
            raise KeyError("no key for that month")
        return bytes(32)

    looking = dtt.peek("month", secret="s", rotation=failing, dht=testnet.node_config().topics.dht)
    with pytest.raises(dtt.InvalidArgumentError, match="rotation: it gave no seed, and the log says why"):
        asyncio.run(looking)


def test_one_that_is_slow_holds_up_no_other_and_no_leaving(testnet: dtt.Testnet) -> None:
    asked, go = threading.Event(), threading.Event()

    def stuck(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        if threading.current_thread().name == "dtt-rotation":
            asked.set()
            go.wait(PATIENCE)
        return rotation(topic, minute, secret_hash)

    def other(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        return rotation(topic, minute, secret_hash)

    try:
        with blocking.Node(testnet.node_config()) as node:
            slow = node.join("slow", secret="s", rotation=stuck)
            assert asked.wait(PATIENCE)
            quick = node.join("quick", secret="s", rotation=other)
            eventually(lambda: quick.stats().lookups > 0, "the other topic goes on", patience=25)
            start = time.monotonic()
            slow.close()
            took = time.monotonic() - start
            print(f"left after {took:.2f} s, with a rotation that gives nothing for {PATIENCE} s")
            assert took < 20
    finally:
        go.set()


def test_a_new_secret_from_a_certain_time_on(testnet: dtt.Testnet) -> None:
    schedules = [dtt.SecretSchedule() for _ in range(3)]
    minute, half_hour = 30 * 1_000_000, timedelta(minutes=30)
    change = datetime.fromtimestamp(60 * minute, UTC)
    early = change - timedelta(seconds=1)
    begins = [schedules[0].change(early, "new"), schedules[1].change(early, b"new")]
    assert begins == [change, change]

    def seeds(at: int) -> list[bytes]:
        return [one(bytes(32), at, bytes(32)) for one in schedules]

    assert len(set(seeds(minute - 30))) == 1
    one, two, former = seeds(minute)
    assert one == two != former
    with pytest.raises(dtt.InvalidArgumentError, match="from: members have computed keys"):
        schedules[0].change(change, "late")
    assert schedules[0].change(change + half_hour, "newer") == change + half_hour
    with pytest.raises(TypeError):
        schedules[0].change(datetime(2030, 1, 1), "no time zone")
    assert "new" not in repr(schedules[0])
    schedule = dtt.SecretSchedule()
    with (
        blocking.Node(testnet.node_config()) as node,
        node.join("schedule", secret="s", rotation=schedule) as topic,
    ):
        schedule.change(datetime.now(UTC) + timedelta(hours=1), "new")
        with pytest.raises(dtt.InvalidArgumentError):
            schedule.change(datetime.now(UTC) - half_hour, "late")
        assert not topic.closed


def test_one_that_fails_is_answered_whatever_logging_does(testnet: dtt.Testnet) -> None:
    class Fails(logging.Filter):
        def filter(self, _: logging.LogRecord) -> bool:
            raise RuntimeError("a defect of the filter's")

    def failing(topic: bytes, minute: int, secret_hash: bytes) -> bytes:
        if threading.current_thread().name == "dtt-rotation":
            raise RuntimeError("no seed today")
        return bytes(32)

    fails = Fails()
    logging.getLogger("dtt").addFilter(fails)
    try:
        with blocking.Node(testnet.node_config()) as node:
            for turn in range(2):
                topic = node.join(f"fails {turn}", secret="s", rotation=failing)
                eventually(lambda topic=topic: topic.closed, "the topic is closed", patience=25)  # type: ignore[misc]
    finally:
        logging.getLogger("dtt").removeFilter(fails)
