"""The lock of a log, between processes."""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import PATIENCE

import dtt
from dtt import blocking

Process = subprocess.Popen[bytes]

HOLDER = """
import os, sys, time, warnings
import dtt
warnings.simplefilter("ignore", DeprecationWarning)
config = dtt.Testnet.node_config_for(["127.0.0.1:1"], state_dir=sys.argv[1])
with dtt.blocking.Node(config) as node:
    topic = node.join("locked", secret="secret", log=f"{sys.argv[1]}/log")
    topic.broadcast(b"first")
    worker = os.fork()
    if worker == 0:
        print(os.getpid(), flush=True)
        time.sleep(600)
        os._exit(0)
    sys.stdin.read()
"""

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows does not fork")


@pytest.fixture
def holder(tmp_path: Path) -> Iterator[Process]:
    """A process that has the log open, and has forked an idle worker."""
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", HOLDER, tmp_path], stdin=pipe, stdout=pipe) as process:
        assert process.stdout is not None
        worker = int(process.stdout.readline())
        yield process
        os.kill(worker, signal.SIGKILL)
        process.kill()


def join(node: blocking.Node, folder: Path) -> blocking.Topic:
    return node.join("locked", secret="secret", log=folder / "log")


def contents(topic: blocking.Topic) -> list[bytes]:
    return [event.content for event in topic.stored_before() if isinstance(event, dtt.Received)]


def test_a_locked_log_has_its_own_class_also_after_a_wait(
    testnet: dtt.Testnet, tmp_path: Path, holder: Process
) -> None:
    for wait in "0s", "300ms":
        with blocking.Node(testnet.node_config().with_options(f"log.lock_wait={wait}")) as node:
            with pytest.raises(dtt.LogLockedError, match="another process uses it"):
                join(node, tmp_path)
            with pytest.raises(dtt.InvalidArgumentError) as other:
                join(node, tmp_path / "absent")
            assert not isinstance(other.value, dtt.LogLockedError)


def test_a_join_waits_until_the_other_process_has_closed_the_log(
    testnet: dtt.Testnet, tmp_path: Path, holder: Process
) -> None:
    with blocking.Node(testnet.node_config().with_options(f"log.lock_wait={PATIENCE:.0f}s")) as node:
        assert holder.stdin is not None
        threading.Timer(1, holder.stdin.close).start()
        assert contents(join(node, tmp_path)) == [b"first"]


def test_the_worker_of_a_killed_process_keeps_no_lock(testnet: dtt.Testnet, tmp_path: Path, holder: Process) -> None:
    import fcntl

    holder.kill()
    holder.wait()
    with (tmp_path / "lock").open() as state_dir:
        fcntl.flock(state_dir, fcntl.LOCK_EX | fcntl.LOCK_NB)
    with blocking.Node(testnet.node_config()) as node:
        assert contents(join(node, tmp_path)) == [b"first"]
