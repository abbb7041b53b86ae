"""Signals end a wait for the engine, and dtt's own threads never take one that the program waits for."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from conftest import PATIENCE, run_program

import dtt

#: The main thread blocks the signal, so another thread receives it, and only Python's flag tells of it. The flag is
#: also all that remains of a signal which comes just before the system call, and no test can hit that moment.
HEAD = """
import asyncio, os, signal, sys, threading, time
import dtt, dtt.blocking

CONFIG = dtt.Testnet.node_config_for(sys.argv[1:])
waits = threading.Event()

def interrupt():
    waits.wait()
    time.sleep(1)
    os.kill(os.getpid(), signal.SIGINT)
    threading.Event().wait()

threading.Thread(target=interrupt, daemon=True).start()
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
"""
PROGRAMS = {
    "asyncio": """
async def wait():
    async with dtt.Node(CONFIG) as node, node.join(dtt.Ticket.create()) as topic:
        waits.set()
        await topic.joined()

def main():
    asyncio.run(wait())
""",
    "blocking": """
def main():
    with dtt.blocking.Node(CONFIG) as node, node.join(dtt.Ticket.create()) as topic:
        waits.set()
        topic.joined()
""",
}
TAIL = """
try:
    main()
except KeyboardInterrupt:
    print("interrupted")
"""


@pytest.mark.parametrize("kind", PROGRAMS)
def test_the_first_ctrl_c_ends_a_wait_whichever_thread_receives_it(testnet: dtt.Testnet, kind: str) -> None:
    done = run_program(HEAD + PROGRAMS[kind] + TAIL, *testnet.bootstrap, timeout=PATIENCE)
    assert (done.returncode, done.stdout, done.stderr) == (0, "interrupted\n", "")


DAEMON = """
import logging, os, signal, sys
import dtt, dtt.blocking

WANTED = {signal.SIGTERM, signal.SIGHUP, signal.SIGINT, signal.SIGUSR1, signal.SIGRTMIN}
logging.getLogger("dtt").setLevel(logging.DEBUG)
config = dtt.Testnet.node_config_for(sys.argv[2:]).with_options("delivery.confirm_on_close=false")
with dtt.blocking.Node(config) as node, dtt.blocking.Node(config) as other:
    topic = node.join("daemon", secret="s", log=sys.argv[1])
    theirs = other.join(topic.ticket(addresses=True))
    topic.joined(120)
    node.suspend()
    node.resume()
    topic.broadcast(b"hello")
    assert not signal.pthread_sigmask(signal.SIG_BLOCK, WANTED) & WANTED, "dtt has changed the caller's mask"
    for number in WANTED:
        os.kill(os.getpid(), number)
    assert {signal.sigwait(WANTED) for _ in WANTED} == WANTED
print("closed in order")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="it uses real-time signals")
def test_sigwait_works_although_it_is_set_up_after_the_node(testnet: dtt.Testnet, tmp_path: Path) -> None:
    done = run_program(DAEMON, str(tmp_path / "daemon.log"), *testnet.bootstrap)
    assert (done.returncode, done.stdout) == (0, "closed in order\n"), done.stderr


ROTATION = """
import queue, signal, sys, threading
import dtt

masks = queue.Queue()

def rotation(topic, minute, secret):
    if threading.current_thread() is not threading.main_thread():
        masks.put(signal.pthread_sigmask(signal.SIG_BLOCK, []))
    return secret

signal.pthread_sigmask(signal.SIG_SETMASK, [signal.SIGHUP])
with dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[1:])) as node, node.join(dtt.Ticket.create(), rotation=rotation):
    assert masks.get() == {signal.SIGHUP}
"""


def test_a_rotation_has_the_mask_of_the_thread_that_gave_it(testnet: dtt.Testnet) -> None:
    done = run_program(ROTATION, *testnet.bootstrap)
    assert done.returncode == 0, done.stderr
