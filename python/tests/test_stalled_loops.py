"""Callbacks and request handlers whose event loop is blocked, stopped or closed."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import _clock, _timers, _watchdog, blocking


class Pair(NamedTuple):
    node: blocking.Node
    topic: blocking.Topic
    other: blocking.Topic

    def ask(self) -> bytes:
        return self.other.request(self.node.id, "ping", PATIENCE)


@pytest.fixture
def pair(testnet: dtt.Testnet, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pair]:
    monkeypatch.setattr(_watchdog, "LIMIT", 0.2)
    with blocking.Node(testnet.node_config()) as node, blocking.Node(testnet.node_config()) as other:
        topic = node.join(dtt.Ticket.create())
        yield Pair(node, topic, other.join(topic.ticket(addresses=True), timeout=PATIENCE))


async def inside(function: Callable[[], object]) -> None:
    function()


async def echo(request: dtt.Request) -> bytes:
    return request.content


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [text for text in caplog.messages if "event loop" in text]


def outlast_the_limit() -> None:
    """Timers fire in order, so any warning that is due comes before this returns."""
    fired = threading.Event()
    _timers.call_at(_clock.now() + 3 * _watchdog.LIMIT, fired.set)
    assert fired.wait(PATIENCE)


def test_a_callback_in_a_thread_runs_while_the_loop_is_blocked(pair: Pair) -> None:
    def cell() -> None:
        called = threading.Event()
        with pair.topic.subscribe(lambda _: called.set(), thread=True):
            assert called.wait(PATIENCE)

    asyncio.run(inside(cell))


def test_a_handler_in_a_thread_outlives_the_loop(pair: Pair) -> None:
    asyncio.run(inside(lambda: pair.node.join(pair.topic.ticket(), on_request=echo, thread=True)))
    assert pair.ask() == b"ping"
    asyncio.run(inside(lambda: pair.topic.on_request(echo, thread=True, cancel_abandoned=True)))
    assert pair.ask() == b"ping"


def test_a_blocked_loop_gives_one_warning_and_keeps_its_callback(pair: Pair, caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        events: asyncio.Queue[dtt.Event] = asyncio.Queue()
        with pair.topic.subscribe(events.put_nowait):
            eventually(lambda: bool(warnings(caplog)), "the warning")
            assert events.empty()
            await asyncio.wait_for(events.get(), PATIENCE)

            pair.other.confirm(pair.other.post("blocked again"), stores=0, timeout=PATIENCE)
            outlast_the_limit()

    asyncio.run(main())
    (warning,) = warnings(caplog)
    assert "Queue.put_nowait" in warning
    assert "is blocked: pass thread=True to subscribe()" in warning


@pytest.mark.parametrize("handler", [echo, lambda request: echo(request)])
def test_a_handler_warns_of_a_stopped_loop_and_answers_later(
    pair: Pair, caplog: pytest.LogCaptureFixture, handler: dtt.RequestHandler
) -> None:
    with contextlib.closing(asyncio.new_event_loop()) as loop, ThreadPoolExecutor(1) as pool:
        loop.run_until_complete(inside(lambda: pair.topic.on_request(handler)))
        answer = loop.run_in_executor(pool, pair.ask)
        eventually(lambda: bool(warnings(caplog)), "the warning")
        assert loop.run_until_complete(answer) == b"ping"
    (warning,) = warnings(caplog)
    assert "has stopped: pass thread=True to on_request()" in warning


def test_a_handler_warns_of_a_closed_loop_and_answers_in_the_next(pair: Pair, caplog: pytest.LogCaptureFixture) -> None:
    async def next_loop() -> bytes:
        pair.topic.subscribe(id).close()
        return await asyncio.wrap_future(answer)

    asyncio.run(inside(lambda: pair.topic.on_request(echo)))
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(pair.ask)
        eventually(lambda: bool(warnings(caplog)), "the warning")
        assert asyncio.run(next_loop()) == b"ping"
    assert "the request handler echo" in warnings(caplog)[0]


@pytest.mark.parametrize("end", [blocking.Topic.close, lambda topic: topic.on_request(echo)])
def test_the_end_of_a_handler_gives_no_warning(
    pair: Pair, caplog: pytest.LogCaptureFixture, end: Callable[[blocking.Topic], None]
) -> None:
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(inside(lambda: pair.topic.on_request(echo)))
        end(pair.topic)
        outlast_the_limit()
    assert warnings(caplog) == []


def test_the_warning_comes_after_five_seconds_of_one_wait(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    class VirtualTime:
        time = 0.0
        timer: tuple[float, Callable[[], None]]

        def now(self) -> float:
            return self.time

        def call_at(self, deadline: float, action: Callable[[], None]) -> None:
            self.timer = (deadline, action)

        def fire(self) -> None:
            self.time, action = self.timer
            action()

    clock = VirtualTime()
    monkeypatch.setattr("dtt._watchdog._clock", clock)
    monkeypatch.setattr("dtt._watchdog._timers", clock)
    watchdog = _watchdog.Watchdog("the callback", "subscribe()")
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        watchdog.scheduled(loop)
        clock.time = 4.5
        watchdog.started()
        watchdog.scheduled(loop)
        clock.fire()
        assert (clock.time, len(warnings(caplog))) == (5.0, 0)
        clock.fire()
        assert (clock.time, len(warnings(caplog))) == (9.5, 1)


def test_a_wrong_thread_argument_is_refused(pair: Pair) -> None:
    wrong: Any = threading.current_thread()
    with pytest.raises(TypeError, match="thread: bool is needed"):
        pair.topic.subscribe(print, thread=wrong)
    with pytest.raises(TypeError, match="thread: bool is needed"):
        pair.topic.on_request(echo, thread=wrong)
    with pytest.raises(TypeError, match="thread: it applies to on_request"):
        pair.node.join(pair.topic.ticket(), thread=True)
