"""A signal that does not interrupt the main thread's system call still ends its wait for the engine."""

from __future__ import annotations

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
