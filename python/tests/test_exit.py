"""The interpreter ends: with code 0, no word on standard error, in time, whatever is open."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import time
from pathlib import Path

import pytest
from conftest import PATIENCE, run_program

import dtt
import dtt.blocking

#: Seconds from the end of the program's own code to the end of the process. It takes 2 s at most if the machine is idle. A
#: process that waited for a callback or a peer would take a minute.
LIMIT = 30.0

HEAD = """
import asyncio, logging, sys, threading, time, dtt
from dtt import blocking

# Some programs send without a pause, and a process may stand still for seconds.
config = dtt.Testnet.node_config_for(sys.argv[1].split(",")).with_options("timeouts.broadcast_timeout=5min")
config = config.with_options("delivery.confirm_on_close=false")

def ends_here():
    print(time.time(), flush=True)

async def joined(name):
    node, other = await dtt.Node(config).start(), await dtt.Node(config).start()
    topic, far = await node.join(name, secret=b"s"), await other.join(name, secret=b"s")
    await asyncio.gather(topic.joined(120), far.joined(120))
    return topic, far
"""

PROGRAMS = {
    "with nodes open": """
topics = asyncio.run(joined("open"))
ends_here()
""",
    "with nodes and topics open in blocking code": """
node = blocking.Node(config).start()
topic = node.join("open", secret=b"s")
events = topic.events()
ends_here()
""",
    "with a pending async for": """
async def main():
    topic, _ = await joined("pending")
    async def read():
        async for event in topic:
            pass
    task = asyncio.create_task(read())
    await asyncio.sleep(0.2)
    global keep
    keep = topic, task
    ends_here()
asyncio.run(main())
""",
    "with an async for pending in a loop that is left alone": """
loop = asyncio.new_event_loop()
async def read():
    async for event in topic:
        pass
topic, far = loop.run_until_complete(joined("left"))
task = loop.create_task(read())
loop.run_until_complete(asyncio.sleep(0.2))
task._log_destroy_pending = False
ends_here()
""",
    "with a loop that runs in a daemon thread": """
def run():
    async def main():
        topic, far = await joined("daemon")
        started.set()
        async def flood():
            n = 0
            while True:
                await far.broadcast(b"%d" % n)
                n += 1
        asyncio.create_task(flood())
        async for event in topic:
            pass
    asyncio.run(main())
started = threading.Event()
threading.Thread(target=run, daemon=True).start()
started.wait(60)
time.sleep(0.3)
ends_here()
""",
    "with blocking iteration in a daemon thread": """
node = blocking.Node(config).start()
topic = node.join("open", secret=b"s")
threading.Thread(target=list, args=(topic.events(),), daemon=True).start()
time.sleep(0.2)
ends_here()
""",
    "with daemon threads that broadcast": """
one, two = blocking.Node(config).start(), blocking.Node(config).start()
topic, far = one.join("flood", secret=b"s"), two.join("flood", secret=b"s")
topic.joined(120)
far.joined(120)
subscription = far.subscribe(str)
def flood(of):
    n = 0
    while True:
        topic.broadcast(b"%d %d" % (of, n))
        n += 1
for of in range(2):
    threading.Thread(target=flood, args=(of,), daemon=True).start()
time.sleep(0.3)
ends_here()
""",
    "with a callback that runs": """
topics = asyncio.run(joined("callback"))
running = threading.Event()
def callback(event):
    running.set()
    time.sleep(60)
subscription = topics[0].subscribe(callback)
assert running.wait(10)
ends_here()
""",
    "with a callback that is busy": """
topics = asyncio.run(joined("callback"))
running = threading.Event()
def callback(event):
    running.set()
    while True:
        sum(range(1000))
subscription = topics[0].subscribe(callback)
assert running.wait(10)
ends_here()
""",
    "with calls in flight, logging and a rotation": """
logging.basicConfig(level=logging.DEBUG, filename="/dev/null")
def rotation(topic, minute, secret):
    return secret
async def main():
    node = await dtt.Node(config).start()
    topic = await node.join("rotated", secret=b"s", rotation=rotation)
    asyncio.create_task(topic.joined())
    await asyncio.sleep(0.3)
    global keep
    keep = node, topic
    ends_here()
asyncio.run(main())
""",
    "with sys.exit in the middle": """
async def main():
    global keep
    keep = await joined("exit")
    ends_here()
    sys.exit(0)
asyncio.run(main())
""",
    "with a testnet that is open": """
testnet = dtt.Testnet(4).__enter__()
ends_here()
""",
    "with nothing but the import": """
ends_here()
""",
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_interpreter_ends(testnet: dtt.Testnet, name: str) -> None:
    done = run_program(HEAD + PROGRAMS[name], ",".join(testnet.bootstrap))
    took = time.time() - float(done.stdout or "0")
    assert (done.returncode, done.stderr) == (0, "")
    print(f"{name}: ended after {took:.2f} s")
    assert took < LIMIT


@pytest.mark.parametrize("name", ["with a loop that runs in a daemon thread", "with daemon threads that broadcast"])
def test_it_ends_well_time_after_time(testnet: dtt.Testnet, name: str) -> None:
    """The end races with what the engine has to tell."""
    program = HEAD + PROGRAMS[name]
    for _ in range(5):
        done = run_program(program, ",".join(testnet.bootstrap))
        assert (done.returncode, done.stderr) == (0, "")


def test_peers_are_told_at_the_end(testnet: dtt.Testnet) -> None:
    """The end of the process closes the nodes in it: their peers need not wait for a time-out."""
    far = dtt.blocking.Node(testnet.node_config())
    with far, far.join("told", secret=b"s") as topic:
        program = HEAD + (
            "node = blocking.Node(config).start()\n"
            "topic = node.join('told', secret=b's')\n"
            "topic.joined(120)\n"
            "time.sleep(0.5)\n"
            "ends_here()\n"
        )
        done = run_program(program, ",".join(testnet.bootstrap))
        ended = time.monotonic()
        assert (done.returncode, done.stderr) == (0, "")
        for event in topic.events(timeout=30):
            if isinstance(event, dtt.NeighborDown):
                break
        print(f"told {time.monotonic() - ended:.2f} s after the end")
        assert time.monotonic() - ended < 10


DRAINS = """
asked = threading.Event()

def handler(request):
    asked.set()
    threading.Event().wait()

node = blocking.Node(config.with_options("close_timeout=20min")).start()
topic = node.join("drains", secret=b"s", on_request=handler)
asked.wait()
ends_here()
"""


def test_the_end_waits_for_an_open_request_as_long_as_close_timeout_allows(testnet: dtt.Testnet) -> None:
    async def main(program: subprocess.Popen[bytes]) -> None:
        assert program.stdout is not None
        async with dtt.Node(testnet.node_config()) as node, node.join("drains", secret=b"s") as topic:
            request = asyncio.create_task(topic.request_any(b"", PATIENCE))
            await asyncio.to_thread(program.stdout.readline)
            # With the default timeout, the request would be lost after 1 s.
            await asyncio.sleep(3)
            assert not request.done()
            request.cancel()
            assert await asyncio.to_thread(program.wait, PATIENCE) == 0

    command = [sys.executable, "-c", HEAD + DRAINS, ",".join(testnet.bootstrap)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as program:
        try:
            asyncio.run(main(program))
        finally:
            program.kill()


GOODBYE = """
import atexit, sys
import dtt

atexit.register(lambda: topic.set("state", "offline", stores=0, timeout=120))
node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[2:]))
topic = node.join(dtt.Ticket(sys.argv[1]))
"""


def test_an_exit_handler_still_has_its_node(testnet: dtt.Testnet) -> None:
    with dtt.blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create()) as topic:
        values = topic.watch(timeout=PATIENCE)
        done = run_program(GOODBYE, str(topic.ticket(addresses=True)), *testnet.bootstrap)
        assert (done.returncode, done.stderr) == (0, "")
        assert next(values).content == b"offline"


WORKER = """
import multiprocessing, sys, threading
import dtt

def publish():
    threading.main_thread().join()
    for _ in range(100):
        topic.broadcast(bytes(1000))

def work():
    global topic
    node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[4:]), close_timeout=120)
    topic = node.join(dtt.Ticket(sys.argv[2]), log=sys.argv[3], timeout=120)
    threading.Thread(target=publish).start()

if __name__ == "__main__":
    multiprocessing.get_context(sys.argv[1]).Process(target=work).start()
"""


@pytest.mark.skipif(sys.platform == "win32", reason="it forks")
@pytest.mark.parametrize("method", ["fork", "forkserver"])
def test_a_forked_worker_closes_its_node_after_its_threads(testnet: dtt.Testnet, tmp_path: Path, method: str) -> None:
    program, log = tmp_path / "worker.py", tmp_path / "log"
    program.write_text(WORKER)
    with dtt.blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create()) as topic:
        messages = (event for event in topic.events(timeout=PATIENCE) if isinstance(event, dtt.Received))
        command = [
            sys.executable,
            str(program),
            method,
            str(topic.ticket(addresses=True)),
            str(log),
            *testnet.bootstrap,
        ]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
        assert (done.returncode, done.stderr) == (0, "")
        assert set(tmp_path.iterdir()) == {program, log}
        for _ in range(100):
            next(messages)


FAILING_WORKER = """
import multiprocessing, os, sys, threading
import dtt

def end_abruptly():
    threading.main_thread().join()
    os._exit(1)

def work():
    global node
    node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[1:])).start()
    threading.Thread(target=end_abruptly).start()
    raise ValueError("the reason")

multiprocessing.get_context("fork").Process(target=work).start()
"""


@pytest.mark.skipif(sys.platform == "win32", reason="it forks")
def test_a_forked_worker_prints_its_exception_before_it_waits_for_its_threads(testnet: dtt.Testnet) -> None:
    assert "ValueError: the reason" in run_program(FAILING_WORKER, *testnet.bootstrap).stderr


#: Exit handlers that were registered before dtt's run after it: this one, and that of `logging`.
LATE_HANDLER = """
import asyncio, atexit, logging, sys, threading, time
awaited = []
atexit.register(lambda: [thread.join() for thread in awaited])
import dtt

config = dtt.Testnet.node_config_for(sys.argv[2:]).with_options("delivery.confirm_on_close=false")
node = dtt.blocking.Node(config).start()
topic = node.join(dtt.Ticket.create())
began = threading.Event()

def publish():
    while True:
        topic.broadcast(b"reading")
        began.set()
        time.sleep(0.001)

def log():
    handler = logging.Handler()
    handler.emit = lambda record: publish()
    logging.getLogger("app").addHandler(handler)
    logging.getLogger("app").warning("reading")

def read():
    for _ in topic.events():
        began.set()

def wait():
    began.set()
    topic.joined()

def loop():
    async def main():
        async with dtt.Node(config) as node, node.join(dtt.Ticket.create()) as topic:
            began.set()
            await topic.joined()
    asyncio.run(main())

thread = threading.Thread(target=globals()[sys.argv[1]], daemon=True)
thread.start()
if sys.argv[1] != "log":
    awaited.append(thread)
began.wait()
"""


@pytest.mark.parametrize("work", ["publish", "log", "read", "wait", "loop"])
def test_a_later_exit_handler_can_wait_for_a_daemon_thread(testnet: dtt.Testnet, work: str) -> None:
    done = run_program(LATE_HANDLER, work, *testnet.bootstrap)
    assert (done.returncode, done.stderr) == (0, "")


def test_a_node_may_outlive_the_modules_of_dtt(testnet: dtt.Testnet) -> None:
    """Python clears the modules that are still in use, the newest first. A Django server exits this way."""
    source = """
import os, sys, dtt.blocking
node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[1:]))
node.start()
os.kept = (node, list(sys.modules.values()))
"""
    result = run_program(source, *testnet.bootstrap)
    assert (result.returncode, result.stderr) == (0, "")


#: The native module runs this code of Python, and the code gives up the interpreter's lock until the interpreter ends.
INSIDE_A_CALL = """
import pathlib, sys, threading, time, dtt
from dtt import _errors, _values
inside = threading.Event()

def linger(*_):
    inside.set()
    while True:
        time.sleep(0.001)

def error():
    _errors._errno = linger
    dtt.Ticket("no ticket")

def value():
    node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[3:])).start()
    topic = node.join(dtt.Ticket.create(), log=sys.argv[2])
    topic.set("key", "content")
    _values.Value.__init__ = linger
    topic.values(wait=False)

def path():
    class Slow:
        __fspath__ = linger
    config = dtt.NodeConfig()
    object.__setattr__(config, "state_dir", Slow())
    dtt._dtt.check_node_config(config)

class Slow:
    def __del__(self, sleep=time.sleep):
        sleep(0.2)

threading.Thread(target=globals()[sys.argv[1]], daemon=True).start()
inside.wait()
# The thread asks for the lock again while the interpreter clears its modules.
sys.slow = Slow()
"""


@pytest.mark.parametrize("work", ["error", "value", "path"])
def test_a_daemon_thread_inside_a_native_call_does_not_crash_the_exit(
    testnet: dtt.Testnet, tmp_path: Path, work: str
) -> None:
    done = run_program(INSIDE_A_CALL, work, str(tmp_path / "log"), *testnet.bootstrap)
    assert (done.returncode, done.stderr) == (0, "")
