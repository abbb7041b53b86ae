"""Several event loops, one after another and at once, and other implementations of them."""

from __future__ import annotations

import asyncio
import sys
import threading
import types
from typing import Any

import pytest
from conftest import PATIENCE, pair, roomy, run_program, send_all

import dtt
from dtt import blocking


async def _talk(testnet: dtt.Testnet, name: str, messages: int = 200) -> set[bytes]:
    async with pair(testnet, name, roomy(testnet)) as (a, b):
        sending = asyncio.create_task(send_all(a, b, messages))
        heard: set[bytes] = set()
        others: list[dtt.Event] = []

        async def listen() -> None:
            async for event in b:
                if isinstance(event, dtt.Received):
                    heard.add(event.content)
                    if len(heard) == messages:
                        break
                else:
                    others.append(event)

        try:
            await asyncio.wait_for(listen(), PATIENCE)
        except TimeoutError:
            missing = sorted({b"%d" % n for n in range(messages)} - heard, key=int)
            raise AssertionError(
                f"{missing[:5]} of {len(missing)} missing; {others}; {a.stats()}; {b.stats()}"
            ) from None
        await sending
        return heard


def test_asyncio_run_twice(testnet: dtt.Testnet) -> None:
    for turn in range(2):
        assert len(asyncio.run(_talk(testnet, f"run {turn}"))) == 200


def test_several_loops_in_several_threads(testnet: dtt.Testnet) -> None:
    heard: dict[int, int] = {}

    def run(number: int) -> None:
        heard[number] = len(asyncio.run(_talk(testnet, f"thread {number}")))

    threads = [threading.Thread(target=run, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(2 * PATIENCE)
    assert heard == {0: 200, 1: 200, 2: 200, 3: 200}


def test_one_node_is_shared_by_several_loops(testnet: dtt.Testnet) -> None:
    node, other = dtt.Node(testnet.node_config()), dtt.Node(testnet.node_config())
    heard: list[bytes] = []
    ready, heard_by_all = threading.Barrier(3), threading.Event()

    async def listen() -> None:
        topic = await node.join("shared", secret=b"s")
        await topic.joined(PATIENCE)
        events = topic.events()
        await asyncio.to_thread(ready.wait, PATIENCE)
        async for event in events:
            if isinstance(event, dtt.Received):
                heard.append(event.content)
                break

    async def speak() -> None:
        topic = await other.join("shared", secret=b"s")
        await topic.joined(PATIENCE)
        await asyncio.to_thread(ready.wait, PATIENCE)
        await topic.broadcast(b"to every loop")
        await asyncio.to_thread(heard_by_all.wait, PATIENCE)

    listeners = [threading.Thread(target=asyncio.run, args=(listen(),)) for _ in range(2)]
    speaker = threading.Thread(target=asyncio.run, args=(speak(),))
    for thread in (*listeners, speaker):
        thread.start()
    for thread in listeners:
        thread.join(PATIENCE)
    heard_by_all.set()
    speaker.join(PATIENCE)

    async def close() -> None:
        await asyncio.gather(node.close(), other.close())

    asyncio.run(close())
    assert heard == [b"to every loop", b"to every loop"]


def test_under_uvloop(testnet: dtt.Testnet) -> None:
    uvloop = pytest.importorskip("uvloop", reason="uvloop is installed by tools/test/python")
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        heard = runner.run(_talk(testnet, "uvloop", 2000))
        assert type(runner.get_loop()).__module__.startswith("uvloop")
    assert len(heard) == 2000


def test_under_trio_the_error_says_what_to_do(testnet: dtt.Testnet) -> None:
    trio = pytest.importorskip("trio", reason="trio is installed by tools/test/python")

    async def node() -> None:
        async with dtt.Node(testnet.node_config()):
            raise AssertionError("it runs under trio")

    async def offline() -> None:
        async with dtt.Testnet(2):
            raise AssertionError("it runs under trio")

    async def iterate() -> None:
        async for _ in topic:
            raise AssertionError("it runs under trio")

    with blocking.Node(testnet.node_config()) as started, started.join("trio", secret=b"s") as joined:
        topic = dtt.Topic(joined._native, started, None)
        for main in (node, offline, iterate, topic.joined):
            with pytest.raises(RuntimeError, match=r'for asyncio.* backend "asyncio"; under trio.* dtt.blocking'):
                trio.run(main)


def test_under_anyio_on_asyncio(testnet: dtt.Testnet) -> None:
    anyio = pytest.importorskip("anyio", reason="anyio is installed by tools/test/python")

    async def main() -> None:
        async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
            async with one.join("anyio", secret=b"s") as a, two.join("anyio", secret=b"s") as b:
                with anyio.fail_after(PATIENCE):
                    async with anyio.create_task_group() as group:
                        group.start_soon(a.joined)
                        group.start_soon(b.joined)

    anyio.run(main, backend="asyncio")


def test_a_flood_leaves_the_loop_to_others(testnet: dtt.Testnet) -> None:
    """While a reader never has to wait, other tasks have their turns."""

    async def main() -> None:
        async with pair(testnet, "flood", roomy(testnet)) as (a, b):
            await send_all(a, b, 10_000)
            while b.stats().received < 10_000:
                await asyncio.sleep(0.01)
            turns = 0

            async def other() -> None:
                nonlocal turns
                while True:
                    turns += 1
                    await asyncio.sleep(0)

            task = asyncio.create_task(other())
            read = 0
            async for event in b:
                read += isinstance(event, dtt.Received)
                if read == 10_000:
                    break
            task.cancel()
            assert turns >= 10_000 // 256

    asyncio.run(main())


class Roomy:
    """In place of the engine's topic: it takes every message at once, as the engine does while its channel has room."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []

    def id(self) -> None: ...

    def max_message_size(self) -> int:
        return 1000

    def broadcast(self, content: bytes) -> Roomy:
        self.sent.append(content)
        return self

    def done(self) -> bool:
        return True

    def result(self) -> None: ...


def test_sending_leaves_the_loop_to_others() -> None:
    """While a sender never has to wait, other tasks have their turns."""
    native: Any = Roomy()
    topic = dtt.Topic(native, dtt.Node(), None)
    messages = [b"%d" % n for n in range(640)]

    async def send() -> None:
        for message in messages:
            await topic.broadcast(message)

    async def main() -> None:
        sending = asyncio.create_task(send())
        for turn in range(1, 11):
            await asyncio.sleep(0)
            assert len(native.sent) == 64 * turn
        await sending
        assert native.sent == messages
        # Tasks that send one message each do so in their order.
        native.sent.clear()
        await asyncio.gather(*map(topic.broadcast, messages))
        assert native.sent == messages

    asyncio.run(main())


#: A callback is subscribed in one loop, and messages come when that is closed. The argument: whether there is another loop.
_NEXT_LOOP = """
import asyncio, logging, sys, threading
import dtt
logging.basicConfig(format="logged %(message)s", stream=sys.stdout)
warned = threading.Event()
last_handler = logging.Handler()
last_handler.emit = lambda record: warned.set()
logging.root.addHandler(last_handler)
heard = []

async def begin(net):
    global one, two, mine, theirs
    one, two = await dtt.Node(net.node_config()).start(), await dtt.Node(net.node_config()).start()
    mine, theirs = await one.join("next", secret="s"), await two.join("next", secret="s")
    await mine.joined(120)
    theirs.subscribe(heard.append)

async def go_on():
    await mine.broadcast(b"hello")
    while not any(isinstance(event, dtt.Received) for event in heard):
        await asyncio.sleep(0.01)
    print("heard in the next loop")
    await one.close()
    await two.close()

with dtt.Testnet(4) as net:
    asyncio.run(begin(net))
    if sys.argv[1] == "no loop":
        mine._native.broadcast(b"hello")
        warned.wait(120)
    asyncio.run(go_on())
"""


@pytest.mark.parametrize("gap", ["another", "no loop"])
def test_a_callback_goes_on_in_the_next_loop_and_says_if_there_is_none(gap: str) -> None:
    program = run_program(_NEXT_LOOP, gap)
    assert program.returncode == 0, program.stderr
    warning = (
        "logged the callback list.append has waited 5 s for its event loop, which is closed: pass thread=True to subscribe() "
        "to run it in a thread, or use dtt in another loop, where the calls will resume\n"
    )
    assert program.stdout == (warning if gap == "no loop" else "") + "heard in the next loop\n", program.stderr


#: Under gevent, threads are greenlets of one thread: whoever waits must let the others run.
_GREENLETS = """
from gevent import monkey; monkey.patch_all()
import threading, time
import dtt
from dtt import blocking

heard, turns = [], []

def rotation(topic, minute, secret):
    return secret

def run(net, name, other):
    with blocking.Node(net.node_config()) as node, node.join("green", secret="s", rotation=rotation) as topic:
        topic.joined(120)
        topic.broadcast(name)
        for event in topic:
            if isinstance(event, dtt.Received) and event.content == other:
                break
        heard.append(name)
        both.wait()

def tick():
    while len(heard) < 2:
        turns.append(1)
        time.sleep(0.001)

both = threading.Barrier(2)
with dtt.Testnet(4) as net:
    with blocking.Node(net.node_config()) as node, node.join("alone", secret="s") as topic:
        try:
            next(iter(topic.events(timeout=0.05))) and next(topic.events(timeout=0.05)) and topic.joined(0.05)
        except dtt.TimeoutError:
            print("timed out")
    threads = [threading.Thread(target=run, args=(net, *names)) for names in ((b"a", b"b"), (b"b", b"a"))]
    for thread in (*threads, threading.Thread(target=tick)):
        thread.start()
    for thread in threads:
        thread.join()
print(sorted(heard), len(turns) > 10)
"""


def test_greenlets_wait_as_threads_do() -> None:
    pytest.importorskip("gevent", reason="gevent is installed by tools/test/python")
    program = run_program(_GREENLETS)
    assert (program.returncode, program.stdout) == (0, "timed out\n[b'a', b'b'] True\n"), program.stderr


def test_ctrl_c_ends_the_wait_of_a_greenlet() -> None:
    pytest.importorskip("gevent", reason="gevent is installed by tools/test/python")
    source = """
from gevent import monkey; monkey.patch_all()
import subprocess
import dtt
from dtt import blocking
with dtt.Testnet(2) as net, blocking.Node(net.node_config()) as node, node.join("c", secret="s") as topic:
    subprocess.Popen(["sh", "-c", "sleep 0.5; kill -INT $PPID"])
    try:
        topic.joined()
    except KeyboardInterrupt:
        print("interrupted")
"""
    program = run_program(source)
    assert (program.returncode, program.stdout) == (0, "interrupted\n"), program.stderr


def test_under_eventlet_the_error_says_what_to_do(monkeypatch: pytest.MonkeyPatch, testnet: dtt.Testnet) -> None:
    """In place of eventlet, which is no longer maintained, there is what dtt looks at."""
    patcher = types.SimpleNamespace(is_monkey_patched=lambda module: module == "thread")
    monkeypatch.setitem(sys.modules, "eventlet.patcher", patcher)
    with pytest.raises(RuntimeError, match=r"eventlet.monkey_patch\(thread=False\), or use gevent"):
        blocking.Node(testnet.node_config()).start()
