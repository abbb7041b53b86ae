"""Requests to one member, and the handlers that answer them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import subprocess
import sys
import threading
from collections.abc import AsyncIterator
from typing import Any

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import blocking


async def echo(request: dtt.Request) -> bytes:
    return request.content


@contextlib.asynccontextmanager
async def pair(testnet: dtt.Testnet, name: str, *handlers: Any) -> AsyncIterator[tuple[dtt.Topic, dtt.Topic]]:
    """Two members. The handlers are those of the first and of the second."""
    one, two = dtt.Node(testnet.node_config()), dtt.Node(testnet.node_config())
    joins = [
        node.join(name, secret="s", on_request=on_request)
        for node, on_request in zip((one, two), handlers, strict=True)
    ]
    async with one, two, joins[0] as a, joins[1] as b:
        await asyncio.gather(a.joined(PATIENCE), b.joined(PATIENCE))
        yield a, b


def node_of(topic: dtt.Topic | blocking.Topic) -> dtt.NodeId:
    node = topic._node
    assert isinstance(node, (dtt.Node, blocking.Node))
    return node.id


def test_two_members_ask_each_other_at_once(testnet: dtt.Testnet) -> None:
    threads: set[int] = set()

    def function(request: dtt.Request) -> bytearray:
        threads.add(threading.get_ident())
        return bytearray(request.content)

    async def main() -> None:
        async def who(request: dtt.Request) -> bytes:
            await asyncio.sleep(0)
            return bytes(request.author) + request.content

        async with pair(testnet, "both ways", who, function) as (a, b):
            one, two = node_of(a), node_of(b)
            hers = asyncio.gather(*(a.request(two, b"%d" % n, timeout=PATIENCE) for n in range(60)))
            his = asyncio.gather(*(b.request(one, b"%d" % n, timeout=PATIENCE) for n in range(60)))
            assert await hers == [b"%d" % n for n in range(60)]
            assert await his == [bytes(two) + b"%d" % n for n in range(60)]
            whole = bytes(range(256)) * 4096
            assert len(whole) == a.max_message_size
            assert await a.request(two, memoryview(whole), timeout=PATIENCE) == whole

    asyncio.run(main())
    assert threads
    assert threading.get_ident() not in threads


def test_each_reason_for_no_answer_is_an_exception_of_its_own(
    testnet: dtt.Testnet, caplog: pytest.LogCaptureFixture
) -> None:
    async def answer(request: dtt.Request) -> Any:
        match request.content:
            case b"refuse":
                raise dtt.RefusedError("it is late")
            case b"fail":
                raise KeyError("hunter2")
            case b"sleep":
                await asyncio.sleep(3600)
            case b"large":
                return bytes((1 << 20) + 1)
        return None

    async def main() -> None:
        async with pair(testnet, "reasons", None, answer) as (a, b):
            two = node_of(b)

            async def told(content: bytes, timeout: float = PATIENCE) -> str:
                with pytest.raises(dtt.DttError) as error:
                    await a.request(two, content, timeout)
                return f"{error.type.__name__}: {error.value}"

            assert await told(b"refuse") == "RefusedError: the member refuses the request: it is late"
            assert not caplog.messages
            assert await told(b"fail") == "RefusedError: the member refuses the request: the handler has failed"
            assert caplog.messages == ["a handler of requests raised"]
            wrong = "answer: str or a bytes-like object is needed, not NoneType"
            assert await told(b"") == f"RefusedError: the member refuses the request: {wrong}"
            large = "message: 1048577 bytes, the limit is 1048576 bytes"
            assert await told(b"large") == f"RefusedError: the member refuses the request: {large}"
            assert await told(b"sleep", 0.3) == "TimeoutError: request did not finish within 300 ms"
            assert await told(bytes((1 << 20) + 1)) == f"TooLargeError: {large}"
            with pytest.raises(dtt.UnsupportedError, match="the member's program takes no requests"):
                await b.request(node_of(a), b"")
            with pytest.raises(dtt.InvalidArgumentError, match="member: it is this node itself"):
                await a.request(node_of(a), b"")
            with pytest.raises(TypeError, match="member: a Member or NodeId is needed, not str"):
                await a.request(str(two), b"")  # type: ignore[arg-type]
            with pytest.raises(TypeError, match="content: str or a bytes-like object is needed, not int"):
                await a.request(two, 5)  # type: ignore[arg-type]
            await b.close()
            assert await told(b"") == "NotAMemberError: no member: it has left the topic"
            await a.close()
            assert (await told(b"")).startswith("ClosedError")

    asyncio.run(main())


def test_slow_handlers_hold_up_nothing(testnet: dtt.Testnet) -> None:
    """Neither coroutines nor functions."""

    async def main(how: str) -> None:
        go, running = threading.Event(), 0

        def begins() -> None:
            nonlocal running
            running += 1

        async def coroutine(request: dtt.Request) -> bytes:
            begins()
            while request.content == b"slow" and not go.is_set():
                await asyncio.sleep(0.01)
            return b"done"

        def function(request: dtt.Request) -> bytes:
            begins()
            if request.content == b"slow":
                go.wait(2 * PATIENCE)
            return b"done"

        async with pair(testnet, f"slow {how}", echo, {"coroutine": coroutine, "function": function}[how]) as (a, b):
            two = node_of(b)
            slow = [asyncio.create_task(a.request(two, b"slow", PATIENCE)) for _ in range(20)]
            while running < 20:
                await asyncio.sleep(0.01)
            assert await a.request(two, b"quick", PATIENCE) == b"done"
            assert await b.request(node_of(a), b"and back", PATIENCE) == b"and back"
            more = [asyncio.create_task(a.request(two, b"slow", 2)) for _ in range(100)]
            ends = await asyncio.gather(*more, return_exceptions=True)
            assert {type(end) for end in ends} <= {dtt.BusyError, dtt.TimeoutError}
            go.set()
            assert await asyncio.gather(*slow) == 20 * [b"done"]
            assert await a.request(two, b"quick", PATIENCE) == b"done"

    for how in ("coroutine", "function"):
        asyncio.run(main(how))


def test_handlers_are_cancelled_when_the_topic_closes_but_for_the_one_that_closes_it(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        seen: list[str] = []
        began, ended = asyncio.Event(), asyncio.Event()

        async def answer(request: dtt.Request) -> bytes:
            if request.content == b"close":
                await b.close()
                await asyncio.sleep(0.1)
                seen.append("closed")
                ended.set()
                return b""
            began.set()
            try:
                await asyncio.sleep(3600)
            except asyncio.CancelledError:
                seen.append("cancelled")
                raise
            return b""

        async with pair(testnet, "closing", None, answer) as (a, b):
            waits = asyncio.create_task(a.request(node_of(b), b"wait", PATIENCE))
            await began.wait()
            closes = asyncio.create_task(a.request(node_of(b), b"close", PATIENCE))
            ends = await asyncio.gather(waits, closes, return_exceptions=True)
            assert isinstance(ends[0], dtt.LostError), ends
            # Its answer may still arrive.
            assert ends[1] == b"" or isinstance(ends[1], dtt.LostError), ends
            await asyncio.wait_for(ended.wait(), PATIENCE)
            assert seen == ["cancelled", "closed"]

    asyncio.run(main())


def test_threads_of_abandoned_requests_run_to_their_end_and_do_not_pile_up(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        loop, go = asyncio.get_running_loop(), threading.Event()
        began: asyncio.Queue[None] = asyncio.Queue()
        ended: asyncio.Queue[None] = asyncio.Queue()

        def function(_: dtt.Request) -> bytes:
            loop.call_soon_threadsafe(began.put_nowait, None)
            go.wait(2 * PATIENCE)
            loop.call_soon_threadsafe(ended.put_nowait, None)
            return b"done"

        async with pair(testnet, "pile", None, function) as (a, b):
            for _ in range(256):
                asked = asyncio.create_task(a.request(node_of(b), b"", PATIENCE))
                await asyncio.wait_for(began.get(), PATIENCE)
                asked.cancel()
            for _ in range(100):
                with pytest.raises(dtt.BusyError):
                    await a.request(node_of(b), b"", PATIENCE)
            assert began.empty()
            go.set()
            for _ in range(256):
                await asyncio.wait_for(ended.get(), PATIENCE)
            assert await a.request(node_of(b), b"", PATIENCE) == b"done"

    asyncio.run(main())


@pytest.mark.parametrize("has_loop", [True, False])
def test_a_handler_can_opt_in_to_cancellation(
    testnet: dtt.Testnet, has_loop: bool, caplog: pytest.LogCaptureFixture
) -> None:
    began, cancelled = threading.Event(), threading.Event()

    async def answer(request: dtt.Request) -> bytes:
        began.set()
        try:
            await asyncio.sleep(float(request.content))
        except asyncio.CancelledError:
            cancelled.set()
            raise
        return b"done"

    async def main() -> None:
        with blocking.Node(testnet.node_config()) as other:
            join = functools.partial(other.join, dtt.Ticket.create(), on_request=answer, cancel_abandoned=True)
            theirs = join() if has_loop else await asyncio.to_thread(join)
            async with dtt.Node(testnet.node_config()) as node, node.join(theirs.ticket(addresses=True)) as topic:
                await topic.joined(PATIENCE)
                asked = asyncio.create_task(topic.request(other.id, b"3600", PATIENCE))
                assert await asyncio.to_thread(began.wait, PATIENCE)
                assert await topic.request(other.id, b"0.3", PATIENCE) == b"done"
                assert not cancelled.is_set()
                asked.cancel()
                assert await asyncio.to_thread(cancelled.wait, PATIENCE)
                assert await topic.request(other.id, b"0", PATIENCE) == b"done"

    asyncio.run(main())
    assert "a handler of requests raised" not in caplog.messages


def test_the_last_handler_answers_alone(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        async def first(_: dtt.Request) -> bytes:
            return b"first"

        async def second(request: dtt.Request) -> bytes:
            return b"second " + request.content

        async with pair(testnet, "handlers", first, None) as (a, b):
            one = node_of(a)
            assert await b.request(one, b"", PATIENCE) == b"first"
            node = a._node
            assert isinstance(node, dtt.Node)
            await node.join("handlers", secret="s")
            assert await b.request(one, b"", PATIENCE) == b"first"
            # It is a function, and returns a coroutine.
            await node.join("handlers", secret="s", on_request=lambda request: second(request))
            assert await b.request(one, b"it is", PATIENCE) == b"second it is"

    asyncio.run(main())


def test_a_handler_goes_on_in_the_next_loop(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as other, other.join("loops", secret="s") as topic:
        node = dtt.Node(testnet.node_config())

        async def join() -> dtt.Topic:
            return await node.join("loops", secret="s", on_request=echo, timeout=PATIENCE)

        async def answer(kept: dtt.Topic) -> bytes:
            await kept.broadcast(b"dtt is used here")
            return await asyncio.to_thread(topic.request, node.id, b"next", PATIENCE)

        kept = asyncio.run(join())
        with pytest.raises(dtt.TimeoutError):
            topic.request(node.id, b"no loop", timeout=0.3)
        assert asyncio.run(answer(kept)) == b"next"
        asyncio.run(node.close())


def test_without_a_loop_functions_and_coroutines_answer(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as one, blocking.Node(testnet.node_config()) as two:
        closes = threading.Event()

        def function(request: dtt.Request) -> bytes:
            if request.content == b"close":
                his.close()
                closes.set()
            return b"function"

        with one.join("threads", secret="s", on_request=echo) as hers:
            with two.join("threads", secret="s", on_request=function) as his:
                hers.joined(PATIENCE)
                assert his.request(one.id, b"coroutine", PATIENCE) == b"coroutine"
                assert hers.request(two.id, b"", PATIENCE) == b"function"
                with contextlib.suppress(dtt.LostError):
                    hers.request(two.id, b"close", PATIENCE)
                assert closes.wait(PATIENCE)
            count = "dtt-requests"
            eventually(lambda: sum(one.name == count for one in threading.enumerate()) == 1, "its thread ends")


def test_requests_share_threads_and_a_blocked_handler_holds_up_no_other(testnet: dtt.Testnet) -> None:
    threads = set()
    is_blocked, release = threading.Event(), threading.Event()

    def answer(request: dtt.Request) -> bytes:
        threads.add(threading.current_thread())
        if request.content == b"block":
            is_blocked.set()
            assert release.wait(PATIENCE)
        return request.content

    with blocking.Node(testnet.node_config()) as one, blocking.Node(testnet.node_config()) as two:
        with one.join("workers", secret="s") as hers, two.join("workers", secret="s", on_request=answer):
            hers.joined(PATIENCE)
            blocked = threading.Thread(target=hers.request, args=(two.id, b"block", PATIENCE))
            blocked.start()
            assert is_blocked.wait(PATIENCE)
            assert [hers.request(two.id, b"next", PATIENCE) for _ in range(50)] == 50 * [b"next"]
            release.set()
            blocked.join()
            assert 2 <= len(threads) < 25
            eventually(lambda: not any(thread.is_alive() for thread in threads), "idle threads end")


def test_a_member_that_is_killed_in_the_middle(testnet: dtt.Testnet) -> None:
    program = (
        "import sys, time, dtt\nfrom dtt import blocking\n"
        "def answer(request):\n    print(request.author, flush=True)\n    time.sleep(3600)\n"
        "with blocking.Node(dtt.Testnet.node_config_for(sys.argv[1])) as node:\n"
        "    topic = node.join('killed', secret='s', on_request=answer)\n    print(node.id, flush=True)\n    time.sleep(3600)\n"
    )
    command = [sys.executable, "-c", program, ",".join(testnet.bootstrap)]
    with (
        subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process,
        blocking.Node(testnet.node_config()) as node,
        node.join("killed", secret="s") as topic,
    ):
        assert process.stdout is not None
        member = dtt.NodeId(process.stdout.readline().strip())
        topic.joined(PATIENCE)
        ends: list[BaseException] = []

        def ask() -> None:
            try:
                topic.request(member, b"", timeout=5)
            except dtt.DttError as error:
                ends.append(error)

        thread = threading.Thread(target=ask)
        thread.start()
        assert process.stdout.readline().strip() == str(node.id)
        process.kill()
        thread.join(PATIENCE)
        # Its connection is given up after half a minute.
        assert len(ends) == 1
        assert isinstance(ends[0], (dtt.TimeoutError, dtt.LostError)), ends


def test_arguments(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node:
        with pytest.raises(TypeError, match="on_request: a callable is needed, not bytes"):
            node.join("arguments", secret="s", on_request=b"")  # type: ignore[call-overload]
        with pytest.raises(TypeError, match="cancel_abandoned: on_request has to be a coroutine function"):
            node.join("arguments", secret="s", on_request=lambda _: b"", cancel_abandoned=True)
        with pytest.raises(TypeError, match="cancel_abandoned: bool is needed, not str"):
            node.join("arguments", secret="s", on_request=echo, cancel_abandoned="no")  # type: ignore[call-overload]
        old = dtt.TopicConfig(protocol="v1", dht=testnet.node_config().topics.dht)
        with pytest.raises(dtt.InvalidArgumentError, match=r"protocol: v1, but only topics of v2 know their members"):
            node.join("arguments", secret="s", config=old, on_request=echo)
        with node.join("arguments", secret="s") as topic:
            with pytest.raises(dtt.InvalidArgumentError, match="timeout: -1 s are given"):
                topic.request(dtt.SecretKey.generate().id, b"", timeout=-1)
            with pytest.raises(dtt.NotAMemberError):
                topic.request(dtt.SecretKey.generate().id, b"", timeout=PATIENCE)
