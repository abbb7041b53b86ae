"""What open and close cycles leave behind."""

from __future__ import annotations

import asyncio
import ctypes
import gc
import math
import os
import socket
import sys
import threading
import time
import warnings
from collections.abc import Iterator

import pytest
from conftest import PATIENCE

import dtt
from dtt import _wait, blocking

#: `make soak` asks for hundreds.
CYCLES = int(os.environ.get("DTT_CYCLES", "60"))
#: What a cycle may leave for good.
LEAK = {"KiB": 8, "objects": 40}
#: Seconds in which closed nodes have let go of everything.
SETTLE = 6


def _status(key: str) -> int:
    with open("/proc/self/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(key))


class _Heap(ctypes.Structure):
    """glibc's struct mallinfo2."""

    _fields_ = [(f"field{place}", ctypes.c_size_t) for place in range(10)]

    @property
    def used(self) -> int:
        return int(self.field4 + self.field7)  # hblkhd, uordblks


def _memory() -> dict[str, float]:
    """KiB that the engine and its libraries use, and the interpreter's objects.

    It is the least of some seconds, since closed nodes let go of their buffers in the background. What the allocators keep
    for later does not count: it varies by megabytes.
    """
    mallinfo = ctypes.CDLL(None).mallinfo2
    mallinfo.restype = _Heap
    least = {"KiB": math.inf, "objects": math.inf}
    end = time.monotonic() + SETTLE
    while time.monotonic() < end:
        gc.collect()
        now = {"KiB": mallinfo().used / 1024, "objects": sys.getallocatedblocks()}
        least = {key: min(least[key], now[key]) for key in least}
        time.sleep(0.2)
    return least


def _now() -> dict[str, int]:
    gc.collect()
    return {
        "threads": _status("Threads:"),
        "python threads": threading.active_count(),
        "descriptors": len(os.listdir("/proc/self/fd")),
        "waits": len(_wait._waits),
    }


@pytest.mark.skipif(
    sys.platform != "linux" or not hasattr(ctypes.CDLL(None), "mallinfo2"),
    reason="this system's allocator does not tell what is used",
)
def test_nothing_is_left_after_cycles(testnet: dtt.Testnet) -> None:
    async def answer(request: dtt.Request) -> bytes:
        return request.content

    async def cycle(other: dtt.Node, partner: dtt.Topic) -> None:
        ticket = partner.ticket(addresses=True)
        async with dtt.Node(testnet.node_config()) as node, node.join(ticket, on_request=answer, nick="one") as topic:
            with topic.events() as events, topic.subscribe(lambda _: None):
                await anext(events)
                await anext(topic)
                await topic.joined(PATIENCE)
                await topic.broadcast(b"nobody listens")
                assert await topic.request(other.id, b"hers", PATIENCE) == b"hers"
                assert await partner.request(node.id, b"his", PATIENCE) == b"his"

    async def cycles(count: int) -> None:
        async with dtt.Node(testnet.node_config()) as other:
            async with other.join("cycle", secret=b"s", on_request=lambda request: request.content) as partner:
                for _ in range(count):
                    await cycle(other, partner)

    # Warm: the engine's threads and the caches are there.
    asyncio.run(cycles(20))
    memory, before = _memory(), _now()
    asyncio.run(cycles(CYCLES))
    left = {key: (now - memory[key]) / CYCLES for key, now in _memory().items()}
    deadline = time.monotonic() + 30
    after = _now()
    # Threads that only block end when they have been idle for a while.
    while any(after[key] > before[key] for key in before) and time.monotonic() < deadline:
        time.sleep(0.2)
        after = _now()
    print(f"before {before}, after {after}, each cycle leaves {left}")
    assert all(after[key] <= before[key] for key in before), (before, after)
    assert all(left[key] < LEAK[key] for key in left), left


@pytest.mark.skipif(not os.path.exists("/proc/self/status"), reason="this system has no /proc")
@pytest.mark.parametrize("how", ["threads", "asyncio"])
def test_a_node_that_is_forgotten_is_closed_and_named(testnet: dtt.Testnet, how: str) -> None:
    """Also when a callback still holds one of its topics."""

    def forget() -> str:
        node = blocking.Node(testnet.node_config()).start()
        node.join("forgotten", secret=b"s").subscribe(lambda _: None)
        return node.id.short()

    def steps() -> Iterator[float]:
        """The test, with pauses of so many seconds."""
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            for _ in range(20):
                forget()
            gc.collect()
            yield 3
            before = _now()
            caught.clear()
            names = [forget() for _ in range(20)]
            gc.collect()
            told = [str(one.message) for one in caught if one.category is ResourceWarning]
            assert [any(f"unclosed node {name}: " in text for text in told) for name in names] == 20 * [True], told
            visible = [str(one.message) for one in caught if one.category is RuntimeWarning]
            assert sum("ends its subscriptions" in text for text in visible) == 20, visible
            deadline = time.monotonic() + 30
            while any((after := _now())[key] > before[key] for key in before) and time.monotonic() < deadline:
                yield 0.2
        assert all(after[key] <= before[key] for key in before), (before, after)

    async def in_a_loop() -> None:
        for pause in steps():
            await asyncio.sleep(pause)

    # Whoever else uses the testnet keeps the DHT client, which all share.
    with blocking.Node(testnet.node_config()) as other:
        other.join("other", secret=b"s")
        if how == "asyncio":
            asyncio.run(in_a_loop())
        else:
            for pause in steps():
                time.sleep(pause)


def test_a_closed_node_frees_its_port_although_variables_refer_to_it(testnet: dtt.Testnet) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as free:
        free.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{free.getsockname()[1]}"
    kept: list[object] = []
    for _ in range(3):
        with (
            blocking.Node(testnet.node_config(bind_addresses=[address])) as node,
            node.join("port", secret=b"s") as topic,
        ):
            assert address in node.address.ip_addresses
            kept += [node, topic, topic.events(), topic.subscribe(lambda _: None)]


def test_an_iterator_over_events_keeps_its_node(testnet: dtt.Testnet) -> None:
    node = blocking.Node(testnet.node_config()).start()
    events = node.join("kept", secret=b"s").events(timeout=0.2)
    del node
    gc.collect()
    with pytest.raises(dtt.TimeoutError):
        for _ in events:
            pass
    with pytest.warns(ResourceWarning, match="unclosed node"):
        events.close()
        gc.collect()
