#!/usr/bin/env python3
"""Runs the scenarios against the driver of one language: see README.md."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import os
import sys
import tempfile
import time
import traceback
from pathlib import Path

from endings import ENDINGS
from files import FILES
from losses import LOSSES
from protocol import Driver
from scenarios import SCENARIOS, Refused, Scenario, World

#: Seconds that a scenario may take. It needs a few.
LIMIT = 600

#: Seconds that a driver gets to stop its own children and end, after a scenario has failed.
GRACE = 10

#: Logs are inside the checkout, since the Swift driver may see nothing else.
WORK = Path(__file__).resolve().parents[2] / "target/conformance"


async def play(scenario: Scenario, driver: Driver, is_page: bool) -> None:
    with tempfile.TemporaryDirectory(dir=WORK) as folder:
        # A word of the protocol has no space, and the checkout's path may have one. The driver starts in our working directory.
        world = World(driver, Path(os.path.relpath(folder) if " " in folder else folder), is_page)
        try:
            await scenario(world)
        except Refused as option:
            print(f"{scenario.__name__} ends where a page refuses {option}")
        await world.close()


async def passes(scenario: Scenario, driver: Driver, listening: asyncio.Task[None], is_page: bool) -> bool:
    began = time.monotonic()
    playing = asyncio.create_task(play(scenario, driver, is_page))
    await asyncio.wait([playing, listening], timeout=LIMIT, return_when=asyncio.FIRST_COMPLETED)
    is_ok = playing.done() and playing.exception() is None
    print(f"{scenario.__name__}: {'ok' if is_ok else 'FAILED'} ({time.monotonic() - began:.1f} s)", flush=True)
    if is_ok:
        return True
    for task in (playing, listening):
        if task.done() and task.exception():
            traceback.print_exception(task.exception(), file=sys.stdout)
    waiting = [f"{command.line} after {command.items[-3:]}" for command in driver.commands.values()]
    print("the driver has ended" if listening.done() else f"{len(driver.calls)} handlers run")
    print(f"{len(waiting)} commands wait", *waiting[:5], sep="\n  ")
    return False


async def relay(process: asyncio.subprocess.Process, driver: Driver) -> None:
    """Copies the driver's error output. It cannot write to a file itself while a scenario limits their size."""
    assert process.stderr
    while chunk := await process.stderr.read(1 << 16):
        driver.diagnostics += chunk
        sys.stderr.buffer.write(chunk)
        sys.stderr.buffer.flush()


async def run(scenarios: list[Scenario], command: list[str], is_page: bool) -> bool:
    """Stops at the first failure, after which the driver's state is unknown."""
    WORK.mkdir(parents=True, exist_ok=True)
    pipe = asyncio.subprocess.PIPE
    # Python ignores SIGXFSZ. The driver has to as well, so that a limit on the size of files acts like a full disk.
    process = await asyncio.create_subprocess_exec(
        *command, stdin=pipe, stdout=pipe, stderr=pipe, limit=1 << 24, restore_signals=False
    )
    driver = Driver(process, command)
    relaying = asyncio.create_task(relay(process, driver))
    listening = asyncio.create_task(driver.listen())
    try:
        for scenario in scenarios:
            if not await passes(scenario, driver, listening, is_page):
                return False
        driver.end()
        status = await asyncio.wait_for(process.wait(), LIMIT)
        print(f"{len(scenarios)} scenarios passed, and the driver ended with {status}")
        return status == 0
    finally:
        if process.returncode is None:
            driver.end()
            await asyncio.wait([relaying], timeout=GRACE)
            with contextlib.suppress(ProcessLookupError):
                process.kill()
        # The children of a killed driver may hold its error output open forever.
        await asyncio.wait([relaying], timeout=GRACE)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", metavar="TEXT", help="the scenarios whose name contains this text")
    parser.add_argument("--page", action="store_true", help="the driver is in a browser, and has no files")
    parser.add_argument("--list", action="store_true", help="print their names")
    parser.add_argument("driver", nargs=argparse.REMAINDER, help="the driver's command")
    options = parser.parse_args()
    scenarios = [scenario for scenario in SCENARIOS + LOSSES + FILES + ENDINGS if options.only in scenario.__name__]
    if options.list:
        print(*(scenario.__name__ for scenario in scenarios), sep="\n")
        return 0
    if not scenarios or not options.driver:
        parser.error("a driver and at least one scenario are needed")
    return 0 if asyncio.run(run(scenarios, options.driver, options.page)) else 1


if __name__ == "__main__":
    sys.exit(main())
