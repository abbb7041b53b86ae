"""The control socket: several commands with one key or one log."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import pickle
import random
import shutil
import signal
import socket
import stat
import struct
import threading
from collections.abc import Iterator
from datetime import datetime, timezone
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from test_cli_scripts import BINARY, PATIENT, Shell, announced, contents, ended, messages

import dtt
from dtt import blocking, cli
from dtt.cli import _health, _offline
from dtt.cli._control import client, record, server, wire


@pytest.fixture
def shell(testnet: dtt.Testnet, tmp_path: Path) -> Iterator[Shell]:
    with contextlib.ExitStack() as stack:
        yield Shell(testnet, tmp_path, stack)


def is_held(path: Path) -> bool:
    place = Path(f"{path}-control")
    return place.exists() and place.stat().st_size > 0


def test_commands_go_through_a_running_sub(shell: Shell, tmp_path: Path) -> None:
    other = shell.member(nick="other", on_request=lambda request: str(request.author).encode())
    heard, key = messages(other), ("--key-file", tmp_path / "key")
    sub = shell.start("sub", *key, "--json")
    assert sub.stdout is not None
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    lines = [BINARY.replace(b"\n", b""), *(b"%d" % number for number in range(50))]
    assert shell.run("pub", *key, "--lines", *PATIENT, input=b"\n".join(lines)) == (0, b"", "")
    assert [next(heard) for _ in lines] == lines
    assert contents(b"".join(sub.stdout.readline() for _ in lines)) == lines
    (own,) = other.neighbors
    assert shell.run("request", *key, "-m", "", *PATIENT) == (0, str(own).encode(), "")
    assert shell.run("members", *key, *PATIENT) == (0, f"{shell.ids[0]}\tother\t\n".encode(), "")
    assert shell.run("pub", *key, "-m", "x", "--stores", "1", "--wait", "0.5")[0] == cli.NOBODY
    status = json.loads(shell.run("status", *key, "--json")[1])
    assert (status["pid"], status["id"], status["topics"][0]["neighbors"]) == (sub.pid, str(own), 1)

    (tmp_path / "elsewhere").write_text(str(dtt.Ticket.create()))
    for refused, why in (
        (shell.start("sub", *key), "uses this key"),
        (shell.start("pub", *key, "-m", "", "--log", tmp_path / "outbox"), "no other --log"),
        (shell.start("members", *key, "--ticket-file", tmp_path / "elsewhere"), "not in this topic"),
    ):
        code, _, errors = ended(refused)
        assert (code, f"process {sub.pid} (dtt sub)" in errors, why in errors) == (1, True, True), errors
    sub.terminate()
    assert (ended(sub)[0], list(tmp_path.glob("key-*"))) == (cli.TERMINATED, [])


def test_a_log_is_shared_and_a_killed_holder_is_replaced(shell: Shell, tmp_path: Path) -> None:
    # No socket can have so long a path.
    (folder := tmp_path / (120 * "x")).mkdir()
    key, log = ("--key-file", folder / "key"), ("--log", folder / "log")
    sub = shell.start("sub", *key, *log)
    assert sub.stdout is not None
    eventually(lambda: is_held(folder / "log"), "it holds the log")
    code, _, errors = shell.run("pub", *key, *log, "-m", "kept", "--wait", "0")
    assert (code, "it is in the log" in errors, sub.stdout.readline()) == (0, True, b"kept\n"), errors
    assert contents(shell.run("log export", *log)[1]) == [b"kept"]
    code, _, errors = shell.run("sub", *log)
    assert (code, f"process {sub.pid} " in errors) == (1, True), errors
    (held,) = record.read(record.Subject.of_log(folder / "log"))
    shell.stack.callback(shutil.rmtree, Path(held.address).parent)

    waiting = shell.start("pub", *key, "-m", "unconfirmed", "--stores", "1", *log, "--wait", "1h")
    assert sub.stdout.readline() == b"unconfirmed\n"
    sub.send_signal(signal.SIGKILL)
    code, _, errors = ended(waiting)
    assert (code, f"process {sub.pid} (dtt sub), which holds this key, has ended" in errors) == (1, True), errors
    sub.wait()
    assert shell.run("status", *log)[0] == cli.NOBODY
    assert shell.run("sub", *key, *log, "--after", "0", "--count", "1") == (0, b"kept\n", "")
    assert list(folder.glob("*-control*")) == []


def test_a_chat_is_a_holder(shell: Shell, tmp_path: Path) -> None:
    chat = shell.start("chat", "--json", "--key-file", tmp_path / "key", "--log", tmp_path / "log")
    assert chat.stdout is not None
    own = json.loads(chat.stdout.readline())["id"]
    code, output, _ = shell.run("status", "--log", tmp_path / "log")
    assert (code, output.splitlines()[0]) == (0, f"process {chat.pid} (dtt chat) runs as {own}".encode())


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")
def test_a_record_that_a_stranger_has_placed_is_not_trusted(held: Held) -> None:
    place = held.subject.places()[0]
    os.chown(place, 12345, -1)
    assert record.read(held.subject) == []
    # Root does ask the holder of another user's log.
    assert held.subject.file is not None
    os.chown(held.subject.file, 12345, -1)
    assert len(record.read(held.subject)) == 1


@dataclasses.dataclass
class Held:
    """A holder in this process."""

    topic: blocking.Topic
    subject: record.Subject

    def remote(self) -> contextlib.closing[client.RemoteTopic]:
        connection = client.connect(self.subject)
        assert connection is not None
        return contextlib.closing(client.RemoteTopic(connection, self.topic.id, None))


@pytest.fixture
def held(tmp_path: Path) -> Iterator[Held]:
    with blocking.Node(_offline.isolated()) as node, contextlib.closing(server.Holder("sub")) as holder:
        topic = node.join(dtt.Ticket.create(), log=tmp_path / "log")
        holder.offer(node, [_health.Served("topic", topic, tmp_path / "log")])
        yield Held(topic, record.Subject.of_log(tmp_path / "log"))
        holder.close(linger=True)


def test_a_log_is_read_in_pages_and_errors_keep_their_class(held: Held) -> None:
    sent = [b"%d" % number for number in range(server.PAGE_ENTRIES + 1)] + 2 * [bytes(server.PAGE_BYTES)]
    for content in sent:
        held.topic.broadcast(content)
    with held.remote() as remote:
        remote.flush()
        with remote.stored_after() as entries:
            assert [entry.content for entry in entries if isinstance(entry, dtt.Received)] == sent
        with pytest.raises(dtt.InvalidArgumentError, match="not managed"):
            remote.access()
        with pytest.raises(dtt.TimeoutError):
            remote.joined(0)


def test_only_who_can_read_the_record_is_served(held: Held, tmp_path: Path) -> None:
    (found,) = record.read(held.subject)
    for path in held.subject.places()[0], Path(found.address):
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    with pytest.raises(client.HolderEnded):
        client.Connection(dataclasses.replace(found, secret="guessed"), "log")
    shutil.copy(tmp_path / "log-control", tmp_path / "backup-control")
    assert client.connect(record.Subject.of_log(tmp_path / "backup")) is None
    (tmp_path / "log-control").chmod(0o644)
    assert client.connect(held.subject) is None


def test_a_users_file_with_the_records_name_stays(tmp_path: Path) -> None:
    (tmp_path / "log-control").touch(0o600)
    (tmp_path / "log-control").write_text("notes")
    with contextlib.closing(server.Holder("sub")) as holder:
        holder.claim(subject := record.Subject.of_log(tmp_path / "log"))
        assert len(record.read(subject)) == 1
    assert (tmp_path / "log-control").read_text() == "notes"


def test_a_bad_message_ends_only_its_connection(held: Held, tmp_path: Path) -> None:
    class Touch:
        def __reduce__(self) -> tuple[object, ...]:
            return Path.touch, (tmp_path / "unpickled",)

    (found,) = record.read(held.subject)
    frames = [struct.pack("!i", len(body)) + body for body in (pickle.dumps(Touch()), b"[1]", 100_000 * b"[")]
    for frame in (*frames, struct.pack("!i", wire.MAX_FRAME + 1)):
        with contextlib.closing(wire.Channel.connect(found.address)) as channel:
            channel.authenticate(found.secret, is_holder=False)
            os.write(channel._frames.fileno(), frame)
            with pytest.raises(EOFError):
                channel.receive(is_patient=True)
    with contextlib.closing(client.Connection(found, "log")) as connection:
        connection.call("open", "log", str(held.topic.id), None)
        with pytest.raises(OSError, match="knows no call 'delete_log'"):
            connection.call("delete_log")
        with pytest.raises(OSError, match="another version"):
            connection.call("hello", wire.VERSION + 1)
    assert not (tmp_path / "unpickled").exists()


def test_a_holder_that_hangs_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wire, "SILENCE", 1)
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind("socket")
        silent.listen()
        with pytest.raises(client.HolderLost, match=r"process 7 \(dtt keep\), which holds this key, has not answered"):
            client.Connection(record.Record("", 7, "keep", "socket", "secret"), "key")


def test_the_call_of_a_client_that_has_gone_is_canceled(held: Held) -> None:
    (found,) = record.read(held.subject)
    before = set(threading.enumerate())
    with contextlib.closing(client.Connection(found, "log")) as connection:
        connection.call("open", "log", str(held.topic.id), None)
        connection._channel.send("joined", [10 * PATIENCE], {})
        assert connection._channel.receive() == ["working", None]
        (serving,) = (thread for thread in set(threading.enumerate()) - before if thread.name == "dtt-control-client")
    serving.join(PATIENCE)
    assert not serving.is_alive()


def test_values_survive_the_socket_and_damaged_frames_are_only_refused() -> None:
    key, now = dtt.SecretKey.generate().id, datetime.now(timezone.utc).replace(microsecond=0)
    values = [
        dtt.Received(BINARY, key, author=key, session=2**64 - 1, number=0, sent_at=now, signed=True, cursor=2**63),
        dtt.Missed(key, 1, 2, 3),
        dtt.Lagged(None),
        dtt.Member(key, "nick\u2028", b"\xff", now),
        dtt.AccessList(1, key, {key: "admin"}, frozenset([key]), False, {key: "Ann"}),
        dtt.Removal(3, frozenset([key]), True),
        dtt.OpenInvitation("00", "reader", None, key, 1.5),
        dtt.MessageId(key, 1, 2),
        dtt.Ticket.create(),
        {"map": "\udcff"},
    ]
    assert wire.decode(wire.encode(values)) == values
    draw, refused = random.Random(1), 0
    for _ in range(3000):
        frame = bytearray(wire.encode(draw.choice(values)))
        for _ in range(draw.randint(1, 3)):
            frame[draw.randrange(len(frame))] = draw.choice(b'0-9e.[]{}",:aZ\\\xff')
        try:
            wire.decode(bytes(frame))
        except wire.Malformed:
            refused += 1
    assert refused > 1000


def test_a_stream_is_a_holder(shell: Shell, tmp_path: Path) -> None:
    heard, key = messages(shell.member()), ("--key-file", tmp_path / "key")
    stream = shell.start("pub", "--lines", *key, *PATIENT)
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    assert shell.run("pub", *key, "-m", "between", *PATIENT) == (0, b"", "")
    assert ended(stream, b"after") == (0, b"", "")
    assert [next(heard), next(heard)] == [b"between", b"after"]


def test_a_service_is_a_holder(shell: Shell, tmp_path: Path) -> None:
    heard = messages(shell.member())
    announced(shell.start("reply", "--key-file", tmp_path / "key", "--", "cat"))
    assert shell.run("status", "--key-file", tmp_path / "key")[0] == 0
    assert shell.run("pub", "--key-file", tmp_path / "key", *PATIENT, input=4096 * BINARY) == (0, b"", "")
    assert next(heard) == 4096 * BINARY
