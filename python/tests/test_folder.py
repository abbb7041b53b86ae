"""The options ``dir`` and ``log.reader`` with real files and processes. The conformance suite has what all languages share."""

from __future__ import annotations

import fcntl
import os
import queue
import random
import shutil
import socket
import stat
import subprocess
import sys
import threading
from concurrent import futures
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, run_program

import dtt
from dtt import blocking

KEY = bytes(range(100, 132))
READER = "log.path=messages,log.reader=printer"

CONSUMER = f"""
import sys
import dtt
from dtt import blocking

folder, ticket, *bootstrap = sys.argv[1:]
with blocking.Node(dtt.Testnet.node_config_for(bootstrap), dir=folder) as node:
    with node.join(dtt.Ticket(ticket), options="{READER}") as topic:
        for event in topic:
            assert not isinstance(event, dtt.Missed | dtt.Lagged)
            if isinstance(event, dtt.Received):
                print("handled", event.content.decode(), flush=True)
                topic.commit(event.cursor)
                print("committed", event.content.decode(), flush=True)
"""

#: A slow disk, which says after each flush of a log whether the lock file $LOCK is held.
WATCHFUL_DISK = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/messages")) {
        usleep(200000);
        int lock = open(getenv("LOCK"), O_RDONLY);
        dprintf(1, flock(lock, LOCK_EX | LOCK_NB) == 0 ? "free\n" : "locked\n");
        close(lock);
    }
    return syscall(SYS_fdatasync, file);
}
"""

LAST_WORDS = """
import os, sys
import dtt
from dtt import blocking

node = blocking.Node(dtt.Testnet.node_config_for("127.0.0.1:1"), dir=sys.argv[1])
topic = node.join(dtt.Ticket.create(), log="messages")
topic.broadcast("last words")
os.write(1, b"closing\\n")
"""


def locked_files(folder: Path) -> list[str]:
    found = []
    for path in filter(Path.is_file, folder.rglob("*")):
        with path.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                found.append(str(path.relative_to(folder)))
    return sorted(found)


def first_message(topic: blocking.Topic) -> dtt.Received:
    event = next(event for event in topic.events(PATIENCE) if isinstance(event, dtt.Received | dtt.Lagged))
    assert isinstance(event, dtt.Received)
    return event


def test_a_new_folder_is_private_and_has_no_log(testnet: dtt.Testnet, tmp_path: Path) -> None:
    folder = tmp_path / "new" / "data"
    with blocking.Node(testnet.node_config(), dir=folder) as node, node.join(dtt.Ticket.create()):
        assert dtt.SecretKey((folder / "key").read_bytes()).id == node.id
        assert blocking.Node(dir=folder).id == node.id, "the id can be read beside a running node"
    assert sorted(path.name for path in folder.iterdir()) == ["key", "lock", "state"]
    assert [stat.S_IMODE(path.stat().st_mode) for path in (folder, folder / "key")] == [0o700, 0o600]


def test_explicit_options_win(testnet: dtt.Testnet, tmp_path: Path) -> None:
    folder = tmp_path / "data"
    with blocking.Node(testnet.node_config(), dir=folder, secret_key=KEY, state_dir=tmp_path / "peers") as node:
        node.join(dtt.Ticket.create(), log=tmp_path / "log")
        assert node.id == dtt.SecretKey(KEY).id
    assert [path.name for path in folder.iterdir()] == ["lock"]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["data", "log", "peers"]


def test_a_relative_folder_stays_where_it_was_at_the_start(
    testnet: dtt.Testnet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with blocking.Node(testnet.node_config(), dir="data") as node:
        monkeypatch.chdir(tmp_path / "data" / "state")
        node.join(dtt.Ticket.create(), log="messages")
    assert (tmp_path / "data" / "messages").is_file()


@pytest.mark.parametrize(
    ("content", "reason"),
    [(b"", "is empty"), (KEY[1:], "31 bytes"), (bytes(32), "all zeros"), (KEY * 4096, "more than 65536 bytes")],
    ids=["empty", "short", "zeros", "large"],
)
def test_a_damaged_key_is_never_replaced(testnet: dtt.Testnet, tmp_path: Path, content: bytes, reason: str) -> None:
    (tmp_path / "key").write_bytes(content)
    with pytest.raises(dtt.InvalidArgumentError, match=f"dir: {tmp_path / 'key'}: .*{reason}"):
        blocking.Node(testnet.node_config(), dir=tmp_path).start()
    assert (tmp_path / "key").read_bytes() == content
    assert locked_files(tmp_path) == []


def test_a_second_node_fails_before_it_binds_or_waits_for_the_first(testnet: dtt.Testnet, tmp_path: Path) -> None:
    first = blocking.Node(testnet.node_config(), dir=tmp_path).start()
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        at_taken_port = testnet.node_config(dir=tmp_path).with_options(
            f"bind_addresses=127.0.0.1:{taken.getsockname()[1]},log.lock_wait=200ms"
        )
        with pytest.raises(dtt.LogLockedError, match=f"dir: {tmp_path}: .*another process uses it"):
            blocking.Node(at_taken_port).start()

    closing = threading.Timer(0.5, first.close)
    closing.start()
    with blocking.Node(testnet.node_config(dir=tmp_path).with_options(f"log.lock_wait={PATIENCE}s")) as second:
        assert second.id == first.id
    closing.join()


def test_a_node_waits_for_the_port_of_its_folders_previous_process(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with futures.ThreadPoolExecutor(1) as pool, socket.socket(type=socket.SOCK_DGRAM) as previous:
        previous.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{previous.getsockname()[1]}"
        node = blocking.Node(testnet.node_config(dir=tmp_path, bind_addresses=[address]))
        starting = pool.submit(node.start)
        eventually((tmp_path / "lock").exists, "the node takes the folder")
        assert not futures.wait([starting], timeout=1).done

        previous.close()
        with starting.result(PATIENCE):
            assert address in map(str, node.address.ip_addresses)


@pytest.mark.skipif(sys.platform != "linux" or not shutil.which("cc"), reason="it needs Linux and cc")
@pytest.mark.parametrize("ending", ["node.close()", "del topic, node"])
def test_the_folder_is_released_after_its_logs(tmp_path: Path, ending: str) -> None:
    library, folder = str(tmp_path / "disk.so"), tmp_path / "data"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=WATCHFUL_DISK, text=True, check=True)
    done = run_program(LAST_WORDS + ending, str(folder), LD_PRELOAD=library, LOCK=str(folder / "lock"))
    assert done.returncode == 0, done.stderr
    assert set(done.stdout.partition("closing")[2].split()) == {"locked"}


def test_a_folder_whose_key_the_command_holds_is_refused(testnet: dtt.Testnet, tmp_path: Path) -> None:
    (tmp_path / "key").write_bytes(KEY)
    with (tmp_path / "key").open("rb") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        with pytest.raises(dtt.LogLockedError):
            blocking.Node(testnet.node_config(), dir=tmp_path).start()


def test_a_suspended_node_holds_no_lock_and_resumes_after_its_extension(testnet: dtt.Testnet, tmp_path: Path) -> None:
    ticket, config = dtt.Ticket.create(), testnet.node_config(dir=tmp_path).with_options(READER)
    with blocking.Node(config) as app, app.join(ticket) as topic:
        assert {"key", "lock"} <= set(locked_files(tmp_path))
        app.suspend()
        assert locked_files(tmp_path) == []

        with blocking.Node(config) as extension, extension.join(ticket) as beside:
            beside.broadcast("handled by the extension")
            beside.commit(first_message(beside).cursor)
            app.resume()
            assert app.suspended

        eventually(lambda: not app.suspended, "the node resumes by itself")
        topic.broadcast("new")
        assert first_message(topic).content == b"new"
        assert {"key", "lock"} <= set(locked_files(tmp_path))
    assert locked_files(tmp_path) == []


def test_a_folder_of_the_released_pages_keeps_its_id_and_its_cursor(testnet: dtt.Testnet, tmp_path: Path) -> None:
    ticket, config = dtt.Ticket.create(), testnet.node_config()
    (tmp_path / "key").write_bytes(KEY)
    with blocking.Node(config, secret_key=KEY, state_dir=tmp_path / "state") as old:
        topic = old.join(ticket, log=tmp_path / "notes.log")
        topic.broadcast("handled")
        (tmp_path / "cursor").write_text(str(topic.cursor_before(0)))
        topic.broadcast("new")

    with blocking.Node(config, dir=tmp_path) as node:
        topic = node.join(ticket, log="notes.log", options="log.reader=notes")
        topic.commit(int((tmp_path / "cursor").read_text()))
        assert (node.id, first_message(topic).content) == (old.id, b"new")


def test_a_callback_begins_after_the_position_and_can_commit(testnet: dtt.Testnet, tmp_path: Path) -> None:
    ticket = dtt.Ticket.create()
    handled: queue.Queue[bytes] = queue.Queue()
    for content in b"one", b"two":
        with blocking.Node(testnet.node_config(), dir=tmp_path) as node, node.join(ticket, options=READER) as topic:

            def handle(event: dtt.Event, topic: blocking.Topic = topic) -> None:
                if isinstance(event, dtt.Received):
                    topic.commit(event.cursor)
                    handled.put(event.content)

            topic.broadcast(content)
            topic.subscribe(handle, thread=True)
            assert handled.get(timeout=PATIENCE) == content


def test_commit_checks_its_argument(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with blocking.Node(testnet.node_config(), dir=tmp_path) as node:
        topic = node.join(dtt.Ticket.create(), options=READER)
        for cursor in -1, 2**64 - 1, 2**64:
            with pytest.raises(dtt.InvalidArgumentError, match=f"cursor: {cursor} is given, which is no cursor"):
                topic.commit(cursor)
        with pytest.raises(TypeError, match="cursor: int is needed, not str"):
            topic.commit("7")  # type: ignore[arg-type]
        with pytest.raises(dtt.InvalidArgumentError, match=r"log\.reader: .* protocol version 1 has no log"):
            node.join("old", secret="secret", options=f"{READER},protocol=v1")


@pytest.mark.parametrize("name", ["default", "Default"])
def test_a_reader_cannot_be_named_default(name: str) -> None:
    with pytest.raises(dtt.InvalidArgumentError, match=rf'log\.reader: "{name}" is given, .* the word default'):
        dtt.LogConfig(path="messages", reader=name)


def test_the_word_default_in_a_text_of_options_removes_the_reader() -> None:
    with_reader = dtt.NodeConfig().with_options(READER)
    assert with_reader.with_options("log.reader=default").topics.log.reader is None


def test_a_killed_consumer_loses_nothing_and_repeats_nothing_committed(testnet: dtt.Testnet, tmp_path: Path) -> None:
    chance, kills = random.Random(1), int(os.environ.get("DTT_CYCLES", "6"))
    with blocking.Node(testnet.node_config(), dir=tmp_path / "sensor") as node:
        topic = node.join(dtt.Ticket.create(), log="messages")
        command = [sys.executable, "-c", CONSUMER, str(tmp_path / "consumer"), str(topic.ticket(addresses=True))]
        last = {"handled": -1, "committed": -1}
        for run in range(kills):
            for number in range(20 * run, 20 * run + 20):
                topic.broadcast(str(number))
            with subprocess.Popen([*command, *testnet.bootstrap], stdout=subprocess.PIPE, text=True) as consumer:
                assert consumer.stdout
                lines = [consumer.stdout.readline() for _ in range(chance.randint(1, 40))]
                consumer.kill()
                lines += consumer.stdout.readlines()

            # A kill can cut a line short.
            steps = [(line.split()[0], int(line.split()[1])) for line in lines if line.endswith("\n")]
            handled = [number for step, number in steps if step == "handled"]
            assert last["committed"] < handled[0] <= last["handled"] + 1
            assert handled == list(range(handled[0], handled[-1] + 1))
            last.update(steps)


@pytest.mark.parametrize(("option", "flag"), [("dir=data", "--key-file"), ("log.reader=printer", "dtt sub --log")])
def test_the_command_refuses_both_options(testnet: dtt.Testnet, tmp_path: Path, option: str, flag: str) -> None:
    environment = os.environ | {"DTT_CONFIG": option, "DTT_BOOTSTRAP": ",".join(testnet.bootstrap)}
    command = [sys.executable, "-m", "dtt", "sub", str(dtt.Ticket.create()), "--no-lan", "--no-state"]
    done = subprocess.run(command, env=environment, cwd=tmp_path, capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 2
    assert f"DTT_CONFIG: {option.partition('=')[0]}: " in done.stderr and flag in done.stderr
    assert list(tmp_path.iterdir()) == []
