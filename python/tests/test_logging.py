"""What the engine logs reaches `logging`, and only what is wanted."""

from __future__ import annotations

import asyncio
import logging
import sys
import time

import pytest
from conftest import PATIENCE, eventually, pair, run_program

import dtt
import dtt.blocking


def test_the_engine_logs_to_logging(testnet: dtt.Testnet, caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        async with pair(testnet, "logged"):
            pass

    with caplog.at_level(logging.DEBUG, "dtt"):
        asyncio.run(main())
        eventually(
            lambda: "state=joined" in caplog.text, "the topic's log arrives, and spells a state as topic.state does"
        )
    names = {record.name for record in caplog.records}
    assert names <= {"dtt.node", "dtt.topic", "dtt.dht"}
    assert any("node started id=" in record.getMessage() for record in caplog.records)
    caplog.clear()
    # The thread that logs may still be at a line of the first run.
    cleared = time.time()

    with caplog.at_level(logging.WARNING, "dtt"):
        asyncio.run(main())
    assert [one for one in caplog.records if one.levelno < logging.WARNING and one.created > cleared] == []


def test_without_logging_nothing_is_written(testnet: dtt.Testnet) -> None:
    done = run_program(
        "import sys, dtt\n"
        "from dtt import blocking\n"
        "with blocking.Node(dtt.Testnet.node_config_for(sys.argv[1].split(','))) as node:\n"
        "    with node.join('quiet', secret=b's', options='delivery.confirm_on_close=false') as topic:\n"
        "        topic.broadcast(b'x')\n",
        ",".join(testnet.bootstrap),
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_what_a_filter_raises_is_reported_and_logging_goes_on(
    testnet: dtt.Testnet, caplog: pytest.LogCaptureFixture, capsys: pytest.CaptureFixture[str]
) -> None:
    class Fails(logging.Filter):
        failed = False

        def filter(self, _: logging.LogRecord) -> bool:
            if not self.failed:
                self.failed = True
                raise RuntimeError("a defect of the filter's")
            return True

    fails = Fails()
    loggers = [logging.getLogger(f"dtt.{part}") for part in ("node", "topic", "dht")]
    for logger in loggers:
        logger.addFilter(fails)
    try:
        with caplog.at_level(logging.DEBUG, "dtt"):
            with dtt.blocking.Node(testnet.node_config()) as node:
                eventually(lambda: fails.failed, "the filter is asked")
                caplog.clear()
                with node.join("filtered", secret="s"):
                    eventually(lambda: bool(caplog.records), "logging goes on")
    finally:
        for logger in loggers:
            logger.removeFilter(fails)
    assert "a defect of the filter's" in capsys.readouterr().err


def test_any_level_may_be_disabled(testnet: dtt.Testnet) -> None:
    try:
        for level in (sys.maxsize, -5):
            logging.disable(level)
            with dtt.blocking.Node(testnet.node_config()) as node:
                assert not node.closed
    finally:
        logging.disable(logging.NOTSET)


#: The thread that logs is busy with one line when the engine logs its last one, and the program ends at once.
LAST_LINE = """
import logging, sys, threading, time
import dtt.blocking
from dtt import _dtt, _logging, cli
from dtt.cli._scripts import _pub
from dtt.cli._shared import _offline

ending, delay, _logging.FLUSH_LIMIT = sys.argv[1], float(sys.argv[2]), float(sys.argv[3])
is_busy = threading.Event()

def delay_first(record):
    if "111 means" in record.getMessage():
        is_busy.set()
        time.sleep(delay)
    return True

# A subclass of int reaches the engine as bare digits, which cause a warning.
class Size(int): ...

def run(_):
    with dtt.blocking.Node(_offline.isolated()):
        _dtt.check_option("log.size", Size(111))
        is_busy.wait()
    _dtt.check_option("log.size", Size(222))

logging.getLogger("dtt.node").addFilter(delay_first)
if ending == "program":
    run(None)
else:
    _pub.run = run
    cli.main(["pub", "-v", "topic"])
"""


@pytest.mark.parametrize(("ending", "prefix"), [("program", ""), ("command", "WARNING dtt.node: ")])
def test_the_last_line_before_the_end_is_logged(ending: str, prefix: str) -> None:
    done = run_program(LAST_LINE, ending, "0.3", str(PATIENCE))
    assert done.returncode == 0 and f"{prefix}log.size: 222 means" in done.stderr, done.stderr


def test_a_handler_that_hangs_does_not_prevent_the_exit() -> None:
    done = run_program(LAST_LINE, "program", str(10 * PATIENCE), "0.1")
    assert (done.returncode, done.stderr) == (0, "")
