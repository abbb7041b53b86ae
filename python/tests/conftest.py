"""What the tests share: one embedded DHT, nodes on it, and programs in processes of their own."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import importlib
import inspect
import os
import re
import signal
import subprocess
import sys
import time
import weakref
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import dtt

#: What "in time" means on a busy machine, in seconds. Nothing is decided by being faster.
#: If the first stores fail, the look that finds somebody may come after 80 s only.
PATIENCE = 120.0

#: The option of a topic whose last message may be lost.
CARELESS = "delivery.confirm_on_close=false"

#: tools/test/windows runs it there.
collect_ignore = [] if sys.platform == "win32" else ["test_windows.py"]


@pytest.fixture(autouse=True, scope="session")
def signals() -> None:
    """A shell starts programs in the background with Ctrl-C ignored, and nohup with SIGHUP ignored; some tests are about them."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if sys.platform != "win32":
        signal.signal(signal.SIGHUP, signal.SIG_DFL)


@pytest.fixture(autouse=True, scope="session")
def state_home(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Chats keep what they remember here, and not with that of the user who runs the tests."""
    os.environ["LOCALAPPDATA" if sys.platform == "win32" else "XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))
    # On macOS, the state folder ignores that variable, and is relative to HOME.
    if not importlib.import_module("dtt.cli._shared._system").home().is_absolute():
        # The tools that tests start still need the user's caches and Rust.
        for name, folder in ("XDG_CACHE_HOME", ".cache"), ("CARGO_HOME", ".cargo"), ("RUSTUP_HOME", ".rustup"):
            os.environ.setdefault(name, str(Path.home() / folder))
        os.environ["HOME"] = str(tmp_path_factory.mktemp("home"))


@pytest.fixture(autouse=True)
def children(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Kills the processes that a test leaves running, as one that fails does. They would disturb the next tests."""
    started: weakref.WeakSet[subprocess.Popen[Any]] = weakref.WeakSet()
    start = subprocess.Popen.__init__

    def start_and_note(process: subprocess.Popen[Any], *arguments: Any, **options: Any) -> None:
        start(process, *arguments, **options)
        started.add(process)

    monkeypatch.setattr(subprocess.Popen, "__init__", start_and_note)
    yield
    for process in list(started):
        if process.poll() is None:
            # The block closes its pipes, and waits for it.
            with contextlib.suppress(BrokenPipeError), process:
                process.kill()


class CarelessTestnet(dtt.Testnet):
    """Most tests close their nodes while nobody is left to acknowledge a last message. ``test_closing.py`` has the default."""

    def node_config(self, **options: Any) -> dtt.NodeConfig:
        return super().node_config(**options).with_options(CARELESS)


@pytest.fixture(scope="session")
def testnet() -> Iterator[dtt.Testnet]:
    with CarelessTestnet() as testnet:
        yield testnet


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Each test of a command that can go through a holder runs in both ways."""
    if (
        "shell" in metafunc.fixturenames
        and not hasattr(metafunc.function, "one_way")
        and not hasattr(metafunc.module, "ONE_WAY")
    ):
        from holders import SHARED

        commands = "|".join("log [a-z]+" if command == "log" else command for command in SHARED)
        if re.search(f'(?<!/ )"({commands})"', inspect.getsource(metafunc.function)):
            metafunc.parametrize("shell", ["direct", "holder"], indirect=True)


@pytest.fixture
def shell(request: pytest.FixtureRequest, testnet: dtt.Testnet, tmp_path: Path) -> Iterator[Any]:
    # That module needs Unix.
    shell_class = importlib.import_module("test_cli_scripts").Shell
    with contextlib.ExitStack() as stack:
        made = shell_class(testnet, tmp_path, stack, uses_holders=getattr(request, "param", None) == "holder")
        yield made
    assert made.through_holders > 0 or not made.uses_holders, "no command has had a holder"


@pytest.fixture
def sites(testnet: dtt.Testnet, tmp_path: Path) -> Iterator[Any]:
    with importlib.import_module("mqtt_sites").Sites(testnet, tmp_path) as made:
        yield made


@contextlib.asynccontextmanager
async def pair(
    testnet: dtt.Testnet, name: str, config: dtt.TopicConfig | None = None
) -> AsyncIterator[tuple[dtt.Topic, dtt.Topic]]:
    """Two nodes that have met in a topic."""
    async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
        async with one.join(name, secret=b"s", config=config) as a, two.join(name, secret=b"s", config=config) as b:
            await asyncio.gather(a.joined(PATIENCE), b.joined(PATIENCE))
            yield a, b


def patient(testnet: dtt.Testnet) -> dtt.DhtConfig:
    """DHT options for a single lookup, which nothing repeats: this process may stand still for a moment."""
    return dataclasses.replace(testnet.node_config().topics.dht, request_timeout=2.0)


def roomy(testnet: dtt.Testnet, capacity: int = 1_000_000) -> dtt.TopicConfig:
    """Options of a topic whose subscribers never lag."""
    return dataclasses.replace(testnet.node_config().topics, event_capacity=capacity)


async def send_all(topic: dtt.Topic, to: dtt.Topic, messages: int) -> None:
    """Sends the numbers from 0, so many under way at once that the gossip layer, which keeps 256 events of a topic, drops none
    on a busy machine: that is not what the tests are about."""
    for n in range(messages):
        while n - to.stats().received > 100:
            await asyncio.sleep(0.001)
        await topic.broadcast(b"%d" % n)


def run_program(
    source: str, *arguments: str, timeout: float = 2 * PATIENCE, **extra: str
) -> subprocess.CompletedProcess[str]:
    """Runs a program in an interpreter of its own."""
    return subprocess.run(
        [sys.executable, "-X", "faulthandler", "-c", source, *arguments],
        capture_output=True,
        text=True,
        timeout=timeout,
        env={**os.environ, **extra},
        check=False,
    )


def eventually(holds: Callable[[], bool], what: str, patience: float = PATIENCE) -> None:
    """Waits until something holds."""
    deadline = time.monotonic() + patience
    while not holds():
        assert time.monotonic() < deadline, f"not within {patience} s: {what}"
        time.sleep(0.02)
