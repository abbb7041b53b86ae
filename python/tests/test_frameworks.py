"""dtt inside the real frameworks, mostly with the programs of the guide "dtt in your application"."""

from __future__ import annotations

import contextlib
import http.client
import importlib
import os
import re
import signal
import socket
import sqlite3
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, CarelessTestnet, eventually, run_program

import dtt
from dtt import blocking

pytestmark = pytest.mark.frameworks

GUIDE = Path(__file__).parents[2] / "docs/guides/applications.md"
#: Members download a message of this size from its author.
LARGE = 1_000_000


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SECRET", "our secret")
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("QT_QPA_PLATFORM", "offscreen")


@pytest.fixture
def testnet() -> Iterator[dtt.Testnet]:
    """The guide's programs share the names of their topics, so each test has its own DHT."""
    with CarelessTestnet(4) as testnet:
        yield testnet


@pytest.fixture
def node(testnet: dtt.Testnet) -> Iterator[blocking.Node]:
    with blocking.Node(testnet.node_config()) as node:
        yield node


@pytest.fixture
def redis(tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / "redis"
    with running(["redis-server", "--port", "0", "--unixsocket", str(path)]):
        eventually(path.exists, "redis listens")
        yield path


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def on_testnet(testnet: dtt.Testnet, source: str) -> str:
    return source.replace(".Node()", f".Node(dtt.Testnet.node_config_for({testnet.bootstrap!r}))")


def program(testnet: dtt.Testnet, name: str) -> str:
    """The guide's program whose first line has this name."""
    (source,) = re.findall(rf"```python\n(# {name}.*?)```", GUIDE.read_text(), flags=re.DOTALL)
    return on_testnet(testnet, source)


def save(source: str) -> list[str]:
    """Writes a program to the file that its first line names. Returns the command of that line."""
    name, _, command = source.splitlines()[0].removeprefix("# ").partition(":")
    Path(name).write_text(source)
    return command.split()


@contextlib.contextmanager
def running(command: list[str], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a server, which must print no traceback. Its workers end with it."""
    log = Path(f"{command[0]}.output")
    with log.open("w") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, start_new_session=True, **options)
    try:
        yield process
        process.terminate()
        process.wait(PATIENCE)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        print(log.read_text()[-5000:])
    assert "Traceback" not in log.read_text()


def serving(command: list[str], listener: socket.socket) -> contextlib.AbstractContextManager[object]:
    return running([*command, f"--fd={listener.fileno()}"], pass_fds=[listener.fileno()])


def messages(topic: blocking.Topic) -> Iterator[bytes]:
    for event in topic.events(timeout=PATIENCE):
        assert not isinstance(event, dtt.Missed)
        if isinstance(event, dtt.Received):
            yield event.content


def output_of(source: str, *arguments: str) -> list[str]:
    result = run_program(source, *arguments)
    assert (result.returncode, result.stderr) == (0, ""), result.stdout
    return result.stdout.splitlines()


def test_pip_takes_the_named_wheel_although_another_dtt_is_newer(tmp_path: Path) -> None:
    def wheel(name: str, version: str, metadata: str = "") -> Path:
        path = tmp_path / f"{name}-{version}-py3-none-any.whl"
        folder = f"{name}-{version}.dist-info"
        with zipfile.ZipFile(path, "w") as archive:
            archive.writestr(
                f"{folder}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{metadata}"
            )
            archive.writestr(f"{folder}/WHEEL", "Wheel-Version: 1.0\n")
        return path

    def resolved(requirement: str) -> str:
        application = wheel("shop", "1.0", f"Requires-Dist: {requirement}\n")
        command = ["pip", "install", "--dry-run", "--no-index", "--find-links=.", str(application)]
        return subprocess.check_output(command, text=True, timeout=PATIENCE)

    ours = wheel("dtt", "0.1")
    wheel("dtt", "99")
    (declared,) = re.findall(r'dependencies = \["(.*)"\]', GUIDE.read_text())
    assert "Would install dtt-0.1 " in resolved(declared.replace("/PATH/TO/WHEEL", str(ours)))
    assert "Would install dtt-99 " in resolved("dtt>=0.1")


def test_fastapi_serves_the_client_that_stays(
    testnet: dtt.Testnet, node: blocking.Node, listener: socket.socket
) -> None:
    connect = importlib.import_module("websockets.sync.client").connect
    url = f"ws://127.0.0.1:{listener.getsockname()[1]}/rooms/lobby"
    options = {"open_timeout": PATIENCE, "proxy": None}
    topic = node.join("lobby", secret="our secret")
    inbox = messages(topic)
    with serving(save(program(testnet, "rooms.py")), listener):
        with connect(url, **options) as staying:
            with connect(url, **options) as leaving:
                topic.joined(PATIENCE)
                topic.broadcast("to both")
                assert [staying.recv(PATIENCE), leaving.recv(PATIENCE)] == ["to both", "to both"]

            staying.send("anybody there?")
            assert next(inbox) == b"anybody there?"
            topic.broadcast("to one")
            assert staying.recv(PATIENCE) == "to one"
        eventually(lambda: not topic.neighbors, "the last client closes the room")


DJANGO_PROJECT = {
    "__init__.py": "",
    "settings.py": """
SECRET_KEY = "test"
ALLOWED_HOSTS = ["127.0.0.1"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.urls"
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db"}}
""",
    "models.py": """
from django.db import models

class Order(models.Model):
    content = models.BinaryField()
""",
    "urls.py": """
from django.urls import path
from shop import bus

urlpatterns = [path("", bus.publish)]
""",
}


def test_django_stores_and_publishes(testnet: dtt.Testnet, node: blocking.Node, listener: socket.socket) -> None:
    Path("shop").mkdir()
    for name, source in DJANGO_PROJECT.items():
        Path("shop", name).write_text(source)
    save(program(testnet, "shop/bus.py"))
    command = save(program(testnet, "shop/asgi.py"))
    topic = node.join("orders", secret="our secret")

    with contextlib.closing(sqlite3.connect("shop.db", timeout=PATIENCE)) as database, serving(command, listener):
        database.execute("CREATE TABLE shop_order (id INTEGER PRIMARY KEY, content BLOB)")
        topic.joined(PATIENCE)
        topic.broadcast("one pizza")
        query = "SELECT content FROM shop_order"
        eventually(lambda: database.execute(query).fetchall() == [(b"one pizza",)], "the order is stored")

        port = listener.getsockname()[1]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as client:
            client.request("POST", "/", b"one salad")
            assert client.getresponse().status == 202
        assert next(messages(topic)) == b"one salad"


#: The receiver is connected after the node has started, and publishes at the worker's last moment.
LAST_WORDS = f"""
@celery.signals.task_postrun.connect
def after_task(**_):
    celery.signals.worker_process_shutdown.connect(last_words)

def last_words(**_):
    reports().broadcast(bytes({LARGE}))
"""


def test_celery_closes_replaced_and_stopped_workers(testnet: dtt.Testnet, node: blocking.Node, redis: Path) -> None:
    source = program(testnet, "tasks.py").replace("redis://localhost", f"redis+socket://{redis}")
    # A busy machine may need longer than the default for a download.
    source = source.replace(")).join(", f"), close_timeout={PATIENCE / 4}).join(")
    command = save(source + LAST_WORDS)
    inbox = messages(node.join("reports", secret="our secret"))
    output_of("import tasks\nfor size in (1, 2, 3): tasks.report.delay('x' * size)")

    with running([*command, "--concurrency=1", "--max-tasks-per-child=2", "--without-mingle"]):
        assert sorted(len(next(inbox)) for _ in range(4)) == [1, 2, 3, LARGE]
    assert len(next(inbox)) == LARGE


def test_rq_loses_no_message(testnet: dtt.Testnet, node: blocking.Node, redis: Path) -> None:
    command = save(program(testnet, "jobs.py"))
    inbox = messages(node.join("reports", secret="our secret"))
    url = f"unix://{redis}"
    with importlib.import_module("redis").Redis.from_url(url) as connection:
        queue = importlib.import_module("rq").Queue(connection=connection)
        jobs = [queue.enqueue("jobs.report", "x" * LARGE) for _ in range(2)]
        with running([*command, "--burst", "--url", url]) as worker:
            assert [len(next(inbox)) for _ in jobs] == [LARGE, LARGE]
            assert worker.wait(PATIENCE) == 0
        assert all(job.is_finished for job in jobs)


def test_qt_shows_a_message(testnet: dtt.Testnet, node: blocking.Node) -> None:
    closes_window = "label.show()\nlabel.received.connect(label.close)\n"
    prints_text = "app.aboutToQuit.connect(lambda: print('shown:', label.text()))"
    save(program(testnet, "window.py").replace("label.show()", closes_window + prints_text))
    topic = node.join("readings", secret="our secret")
    with running(["python", "window.py"]) as window:
        topic.joined(PATIENCE)
        topic.broadcast("21.5")
        assert window.wait(PATIENCE) == 0
    assert "shown: 21.5" in Path("python.output").read_text()


#: A program that closes nothing. Its arguments are a module to import, and how long its last callback takes.
FORGETFUL = """
import atexit, importlib, sys, threading, time
import dtt

node = dtt.blocking.Node()
topic = node.join(dtt.Ticket.create(), on_request=lambda request: "answered")
other = dtt.blocking.Node().join(topic.ticket(addresses=True), timeout=120)
began, ended, called_late = threading.Event(), threading.Event(), threading.Event()

def slow(event):
    if isinstance(event, dtt.Received) and event.content == b"from a thread":
        began.set()
        time.sleep(float(sys.argv[2]))
        ended.set()

def late(event):
    if isinstance(event, dtt.Received) and event.content == b"from an exit handler":
        called_late.set()

def at_exit():
    print("ended", ended.is_set())
    other.confirm(other.post("from an exit handler"), stores=0, timeout=120)
    while not subscription.closed and not called_late.wait(0.01):
        pass
    print("called late", called_late.is_set())
    try:
        print(other.request(node.id, "", 120).decode())
    except dtt.BusyError:
        print("busy")

def outlive_the_main_thread():
    threading.main_thread().join()
    atexit.register(at_exit)
    other.broadcast("from a thread")
    assert began.wait(120)

topic.subscribe(slow)
subscription = topic.subscribe(late)
importlib.import_module(sys.argv[1])
threading.Thread(target=outlive_the_main_thread).start()
"""


@pytest.mark.parametrize("module", ["PySide6.QtCore", "PyQt6.QtCore"])
def test_qt_callbacks_stop_between_the_threads_and_the_exit_handlers(testnet: dtt.Testnet, module: str) -> None:
    # This process may stand still for longer than the exit waits by default.
    source = on_testnet(testnet, FORGETFUL) + f"dtt._dtt.CLOSE_LIMIT = {PATIENCE}"
    assert output_of(source, module, "0.5") == ["ended True", "called late False", "busy"]


def test_qt_exits_although_a_callback_hangs(testnet: dtt.Testnet) -> None:
    output = output_of(on_testnet(testnet, FORGETFUL), "PySide6.QtCore", "9999")
    assert output == ["ended False", "called late False", "busy"]


def test_without_qt_callbacks_go_on_during_the_exit_handlers(testnet: dtt.Testnet) -> None:
    assert output_of(on_testnet(testnet, FORGETFUL), "json", "9999") == ["ended False", "called late True", "answered"]


#: Runs its argument as one cell of a real kernel.
NOTEBOOK = """
import sys
from jupyter_client import KernelManager

kernel = KernelManager(transport="ipc")
kernel.start_kernel()
try:
    client = kernel.client()
    client.start_channels()
    client.wait_for_ready(120)
    client.execute_interactive(sys.argv[1], timeout=240)
    client.stop_channels()
finally:
    kernel.shutdown_kernel()
"""


def test_jupyter_receives_while_a_cell_waits(testnet: dtt.Testnet, node: blocking.Node) -> None:
    # In one cell, the kernel's loop has no turn between the subscription and the wait.
    cell = program(testnet, "first cell") + program(testnet, "next cell")
    topic = node.join("readings", secret="our secret")
    with running(["python", "-c", NOTEBOOK, cell]) as notebook:
        topic.joined(PATIENCE)
        topic.broadcast("21.5")
        assert notebook.wait(PATIENCE) == 0
    assert "21.5" in Path("python.output").read_text().splitlines()


def test_pytest_passes(testnet: dtt.Testnet) -> None:
    command = save(program(testnet, "test_orders.py"))
    assert "1 passed" in subprocess.check_output([*command, "-Werror"], text=True, timeout=2 * PATIENCE)


FROZEN = """
import asyncio, sys
import freezegun

if sys.argv[1] == "before":
    import dtt.blocking
freezegun.freeze_time("2020-01-01").start()
import dtt

async def read(events):
    return [event async for event in events]

topic = dtt.blocking.Node().join(dtt.Ticket.create())
for wait in (
    lambda: list(topic.events(timeout=0.1)),
    lambda: list(topic.watch(timeout=1.1)),
    lambda: asyncio.run(read(topic.events(timeout=0.1))),
    lambda: topic.joined(0.1),
):
    try:
        wait()
    except dtt.TimeoutError:
        print("timed out")
"""


@pytest.mark.parametrize("imported", ["before", "after"])
def test_timeouts_end_under_freezegun(testnet: dtt.Testnet, imported: str) -> None:
    assert output_of(on_testnet(testnet, FROZEN), imported) == 4 * ["timed out"]
