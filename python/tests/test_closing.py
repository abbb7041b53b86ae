"""Closing delivers the newest message, or says that it has not. It neither delays nor masks an exception."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import PATIENCE, run_program

import dtt
from dtt import blocking

#: With this option, a test that waits by mistake does not end.
ENDLESS = "close_timeout=1h"
WARNING = "no other member has acknowledged its newest message"


def config(testnet: dtt.Testnet, options: str = "") -> dtt.NodeConfig:
    """Unlike the fixture's options, these have the default of ``delivery.confirm_on_close``."""
    return dtt.Testnet.node_config_for(testnet.bootstrap).with_options(options)


@pytest.fixture
def keeper(testnet: dtt.Testnet, tmp_path: Path) -> Iterator[blocking.Topic]:
    with blocking.Node(testnet.node_config()) as node:
        yield node.join(dtt.Ticket.create(), log=tmp_path / "keeper")


def first_message(topic: blocking.Topic) -> bytes:
    return next(event.content for event in topic.events(PATIENCE, after=0) if isinstance(event, dtt.Received))


def test_a_job_delivers_although_it_closes_at_once(testnet: dtt.Testnet, keeper: blocking.Topic) -> None:
    with blocking.Node(config(testnet)) as node, node.join(keeper.ticket()) as topic:
        topic.broadcast(b"result")
    assert first_message(keeper) == b"result"


JOBS = {
    "the exit": "topic = node.join(ticket); topic.broadcast(b'result')",
    "a forgotten topic": "node.join(ticket).broadcast(b'result')",
    "a forgotten node": "node.join(ticket).broadcast(b'result'); del node",
    "an exit with success": "with node, node.join(ticket) as topic: topic.broadcast(b'result'); sys.exit(0)",
}
HEAD = """
import atexit, sys
import dtt
ticket = dtt.Ticket(sys.argv[1])
node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[3:]).with_options(sys.argv[2]))
"""


@pytest.mark.parametrize("name", JOBS)
def test_a_job_delivers_however_it_ends_well(testnet: dtt.Testnet, keeper: blocking.Topic, name: str) -> None:
    done = run_program(HEAD + JOBS[name], str(keeper.ticket()), "", *testnet.bootstrap)
    assert (done.returncode, done.stderr) == (0, "")
    assert first_message(keeper) == b"result"


def test_closing_alone_fails_once_and_a_given_default_timeout_counts(testnet: dtt.Testnet) -> None:
    assert dtt.NodeConfig().close_timeout is None
    with blocking.Node(config(testnet), close_timeout=2) as node:
        assert node.config.close_timeout == 2
        with pytest.raises(dtt.UnconfirmedError, match="confirm_on_close"), node.join(dtt.Ticket.create()) as topic:
            topic.broadcast(b"unheard")
        assert topic.closed
        topic.close()


def test_an_exit_with_success_does_not_hide_a_loss(testnet: dtt.Testnet) -> None:
    with pytest.raises(dtt.UnconfirmedError), blocking.Node(config(testnet, "close_timeout=0.2s")) as node:
        topic = node.join(dtt.Ticket.create())
        topic.broadcast(b"unheard")
        sys.exit(0)


def test_an_alarm_from_an_except_clause_is_reported_as_lost(testnet: dtt.Testnet) -> None:
    with blocking.Node(config(testnet, "close_timeout=0.2s")) as node:
        topic = node.join(dtt.Ticket.create())
        try:
            raise OSError("the pump has stopped")
        except OSError:
            topic.broadcast(b"alarm")
            with pytest.raises(dtt.UnconfirmedError):
                topic.close()


@pytest.mark.parametrize("error", [ValueError(), KeyboardInterrupt(), SystemExit(1)], ids=repr)
@pytest.mark.parametrize("has_topic_block", [False, True])
def test_an_exception_leaves_its_block(testnet: dtt.Testnet, error: BaseException, has_topic_block: bool) -> None:
    with pytest.raises(type(error)), blocking.Node(config(testnet, ENDLESS)) as node:
        topic = node.join(dtt.Ticket.create())
        with topic if has_topic_block else contextlib.nullcontext():
            topic.broadcast(b"unheard")
            raise error


def test_ctrl_c_passes_a_close_in_a_finally_clause(testnet: dtt.Testnet) -> None:
    node = blocking.Node(config(testnet, ENDLESS))
    topic = node.join(dtt.Ticket.create())
    with pytest.raises(KeyboardInterrupt):
        try:
            topic.broadcast(b"unheard")
            raise KeyboardInterrupt
        finally:
            node.close()


@pytest.mark.parametrize("is_closing", [False, True])
def test_a_cancellation_ends_the_wait(testnet: dtt.Testnet, is_closing: bool) -> None:
    async def job(has_sent: asyncio.Event) -> None:
        async with dtt.Node(config(testnet, ENDLESS)) as node, node.join(dtt.Ticket.create()) as topic:
            await topic.broadcast(b"unheard")
            has_sent.set()
            if not is_closing:
                await asyncio.Event().wait()

    async def main() -> None:
        has_sent = asyncio.Event()
        task = asyncio.create_task(job(has_sent))
        await has_sent.wait()
        task.cancel()
        await asyncio.wait([task], timeout=PATIENCE)
        assert task.cancelled()

    asyncio.run(main())


UNHEARD = HEAD + "topic = node.join(ticket); topic.broadcast(b'unheard')\n"


def test_the_exit_warns_of_a_loss(testnet: dtt.Testnet) -> None:
    done = run_program(UNHEARD, str(dtt.Ticket.create()), "close_timeout=2s", *testnet.bootstrap)
    assert done.returncode == 0
    assert WARNING in done.stderr


@pytest.mark.parametrize("error", ["ValueError", "KeyboardInterrupt"])
def test_the_exit_after_an_exception_does_not_wait(testnet: dtt.Testnet, error: str) -> None:
    done = run_program(f"{UNHEARD}raise {error}", str(dtt.Ticket.create()), ENDLESS, *testnet.bootstrap)
    assert done.returncode != 0
    assert error in done.stderr
    assert WARNING in done.stderr


REPORTS_ITS_WAIT = """
import threading, time
def report():
    while not node.closed:
        time.sleep(0.01)
    print("closing", flush=True)
threading.Thread(target=report, daemon=True).start()
"""


@pytest.mark.skipif(sys.platform == "win32", reason="it sends a signal")
@pytest.mark.parametrize("end", ["", "with node: pass"], ids=["the exit", "a block"])
def test_ctrl_c_ends_the_wait(testnet: dtt.Testnet, end: str) -> None:
    source = UNHEARD + REPORTS_ITS_WAIT + end
    command = [sys.executable, "-c", source, str(dtt.Ticket.create()), ENDLESS, *testnet.bootstrap]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "closing\n"
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate(timeout=PATIENCE)
    assert "KeyboardInterrupt" in errors
    assert "UnconfirmedError" not in errors
