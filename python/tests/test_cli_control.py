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
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from holders import is_held, key_subject
from test_cli_scripts import BINARY, PATIENT, Shell, announced, contents, ended, messages

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _members, _pub, _sub
from dtt.cli._shared import _health, _job, _key_file, _offline
from dtt.cli._shared._control import client, record, server, wire

#: These tests start their holders by themselves.
ONE_WAY = True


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
    assert record.find(held.subject) is None
    # Root does ask the holder of another user's log.
    assert held.subject.file is not None
    os.chown(held.subject.file, 12345, -1)
    assert record.find(held.subject) is not None


@dataclasses.dataclass
class Held:
    """A holder in this process."""

    holder: server.Holder
    topic: blocking.Topic
    subject: record.Subject
    key: record.Subject

    def contact(self) -> record.Contact:
        contact = record.find(self.key)
        assert contact is not None
        return contact

    def channel(self) -> contextlib.closing[wire.Channel]:
        """A connection after the greeting."""
        channel = client.Connection(self.contact(), "key")._channel
        channel.send(*wire.HELLO)
        assert channel.receive() == ["result", None]
        return contextlib.closing(channel)

    def begin(self, channel: wire.Channel, job: _job.Job) -> None:
        channel.send("run", self.topic.ticket(), None, type(job).__name__, dataclasses.asdict(job))
        while channel.receive() != ["begun", None]:
            pass


@pytest.fixture
def held(tmp_path: Path) -> Iterator[Held]:
    (tmp_path / "key").write_bytes(dtt.SecretKey.generate().to_bytes())
    with contextlib.closing(server.Holder("sub")) as holder, blocking.Node(_offline.isolated()) as node:
        topic = node.join(dtt.Ticket.create(), log=tmp_path / "log")
        holder.claim(key := key_subject(tmp_path / "key"))
        holder.offer(node, [_health.Served("topic", topic, tmp_path / "log")])
        yield Held(holder, topic, record.Subject.of_log(tmp_path / "log"), key)


def test_only_who_can_read_the_record_is_served(held: Held, tmp_path: Path) -> None:
    contact = held.contact()
    for path in held.key.places()[0], Path(contact.record.address):
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    with pytest.raises(record.Unreachable, match="cannot be reached"):
        client.Connection(
            record.Contact(dataclasses.replace(contact.record, secret="guessed"), contact.addresses), "key"
        )
    shutil.copy(tmp_path / "log-control", tmp_path / "backup-control")
    assert client.connect(record.Subject.of_log(tmp_path / "backup")) is None
    (tmp_path / "log-control").chmod(0o644)
    assert client.connect(held.subject) is None


def test_a_users_file_with_the_records_name_stays(tmp_path: Path) -> None:
    (tmp_path / "log-control").touch(0o600)
    (tmp_path / "log-control").write_text("notes")
    with contextlib.closing(server.Holder("sub")) as holder:
        holder.claim(subject := record.Subject.of_log(tmp_path / "log"))
        assert record.find(subject) is not None
    assert (tmp_path / "log-control").read_text() == "notes"


def test_a_bad_message_ends_only_its_connection(held: Held, tmp_path: Path) -> None:
    class Touch:
        def __reduce__(self) -> tuple[object, ...]:
            return Path.touch, (tmp_path / "unpickled",)

    frames = [struct.pack("!i", len(body)) + body for body in (pickle.dumps(Touch()), 100_000 * b"[")]
    for frame in (*frames, struct.pack("!i", wire.MAX_FRAME + 1)):
        with held.channel() as channel:
            os.write(channel._frames.fileno(), frame)
            with pytest.raises(EOFError):
                channel.receive(is_patient=True)
    assert not (tmp_path / "unpickled").exists()
    assert is_held(tmp_path / "key")


def test_a_holder_refuses_what_only_another_version_knows(held: Held, monkeypatch: pytest.MonkeyPatch) -> None:
    job = {"wait": 0, "as_json": False, "flag_of_tomorrow": True}
    requests: list[list[object]] = [["run", held.topic.ticket(), None, kind, job] for kind in ("ListMembers", "Other")]
    requests.append(["tomorrow"])
    for request in requests:
        with pytest.raises(cli.Failed, match="another version of dtt; restart it"):
            client.Connection(held.contact(), "key").ask(*request)
    with contextlib.closing(client.Connection(held.contact(), "key")) as connection:
        connection._channel.send("hello", [1], {"map": []})
        outcome, (kind, text) = connection._channel.receive()
    assert (outcome, kind, "restart it" in text) == ("error", "OSError", True), "what a client of version 1 expects"


def test_a_holder_that_hangs_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wire, "SILENCE", 1)
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind("socket")
        silent.listen()
        with pytest.raises(cli.Failed, match=r"process 7 \(dtt keep\), which holds this key, has not answered"):
            client.Connection(record.Contact(record.Record("", 7, "keep", "socket", "secret"), ["socket"]), "key")


@pytest.mark.parametrize("size", [8, 16])
def test_the_sockets_timeout_has_the_systems_size(held: Held, monkeypatch: pytest.MonkeyPatch, size: int) -> None:
    given = []
    monkeypatch.setattr(socket.socket, "getsockopt", lambda *_: bytes(size), raising=False)
    monkeypatch.setattr(socket.socket, "setsockopt", lambda *arguments: given.append(arguments[-1]), raising=False)
    client.Connection(held.contact(), "key").close()
    assert given == 2 * [struct.pack("=ii" if size == 8 else "=qq", wire.SILENCE, 0)]


def test_the_job_of_a_command_that_has_gone_is_canceled(held: Held) -> None:
    before = set(threading.enumerate())
    with held.channel() as channel:
        held.begin(channel, _members.ListMembers(10 * PATIENCE, as_json=False))
        (serving,) = (thread for thread in set(threading.enumerate()) - before if thread.name == "dtt-job")
    serving.join(PATIENCE)
    assert not serving.is_alive()


def test_a_command_that_does_not_answer_keeps_no_holder(held: Held, monkeypatch: pytest.MonkeyPatch) -> None:
    with held.channel() as channel:
        held.begin(channel, _pub.Publish(PATIENCE, stores=0, has_log=False))
        monkeypatch.setattr(wire, "SILENCE", 1)
        with held.holder.serving():
            pass
        with pytest.raises(record.Busy, match="is closing its node"):
            monkeypatch.undo()
            client.Connection(held.contact(), "key").ask("status")


def test_values_survive_the_socket_and_damaged_frames_are_only_refused() -> None:
    values = [BINARY, [dtt.SecretKey.generate().id, "ID 1"], dtt.Ticket.create(), {"name": "\udcff", "wait": 1.5}]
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


@pytest.mark.parametrize("form", ["--message=x", "--lines", "--log"])
def test_twelve_jobs_with_one_key_all_succeed(shell: Shell, tmp_path: Path, form: str) -> None:
    heard = shell.member(log=tmp_path / "keeper").events(PATIENCE, after=0)
    arguments = ["--key-file", f"{tmp_path}/key", form, *([f"{tmp_path}/outbox"] if form == "--log" else [])]
    (tmp_path / "input").write_text("x")
    jobs = []
    for _ in range(12):
        with open(tmp_path / "input") as source:
            jobs.append(shell.start("pub", *arguments, "--stores", "1", *PATIENT, stdin=source))
    assert [ended(job, None) for job in jobs] == 12 * [(0, b"", "")]
    received = (event.content for event in heard if isinstance(event, dtt.Received))
    assert [next(received) for _ in jobs] == 12 * [b"x"]


def test_a_holder_that_ends_serves_the_job_that_has_begun(shell: Shell, tmp_path: Path) -> None:
    asked, may_answer = threading.Event(), threading.Event()
    shell.stack.callback(may_answer.set)

    def answer(_: dtt.Request) -> bytes:
        asked.set()
        return bytes(may_answer.wait())

    topic = shell.member(on_request=answer)
    key = ("--key-file", tmp_path / "key")
    sub = shell.start("sub", *key, "--count", "1")
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    request = shell.start("request", *key, "-m", "", "--timeout", "1h", *PATIENT)
    assert asked.wait(PATIENCE)
    topic.broadcast(b"last")
    assert sub.stdout is not None and sub.stdout.readline() == b"last\n"
    later = shell.start("sub", *key)
    # Earlier releases gave up after 5 s.
    assert later.stderr is not None and f"waiting: process {sub.pid} ".encode() in later.stderr.readline()
    may_answer.set()
    assert (ended(request), ended(sub)) == ((0, b"\0", ""), (0, b"", ""))
    eventually(lambda: is_held(tmp_path / "key"), "the next holder has the key")


def test_streams_outlive_their_holder(shell: Shell, tmp_path: Path) -> None:
    topic, key = shell.member(log=tmp_path / "log"), ("--key-file", tmp_path / "key")
    heard = messages(topic)
    topic.set("a", b"1")
    holder = shell.start("pub", "--lines", *key, *PATIENT)
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    stream, watch = shell.start("pub", "--lines", *key, *PATIENT), shell.start("get", "--watch", *key)
    assert stream.stdin is not None and watch.stdout is not None
    os.write(stream.stdin.fileno(), b"before\nhalf a ")
    assert (next(heard), watch.stdout.readline()) == (b"before", b"a\t1\n")
    assert ended(holder) == (0, b"", "")
    assert (ended(stream, b"line\n"), next(heard)) == ((0, b"", ""), b"half a line")
    topic.set("b", b"2")
    assert watch.stdout.readline() == b"b\t2\n"


@pytest.mark.parametrize("form", ["plain", "json"])
def test_a_watch_reports_what_changes_between_two_holders(shell: Shell, tmp_path: Path, form: str) -> None:
    topic, key = shell.member(log=tmp_path / "log"), ("--key-file", tmp_path / "key")
    for name in "changed", "deleted", "same":
        topic.set(name, b"1")
    holder = shell.start("pub", "--lines", *key, *PATIENT)
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    watch = shell.start("get", "--watch", *key, *(["--json"] if form == "json" else []))

    def read(count: int) -> set[tuple[str, ...]]:
        assert watch.stdout is not None
        lines = [watch.stdout.readline().decode() for _ in range(count)]
        if form == "plain":
            return {tuple(line.split()) for line in lines}
        events = map(json.loads, lines)
        return {(it["key"],) if it["event"] == "deleted" else (it["key"], it["text"]) for it in events}

    assert read(3) == {("changed", "1"), ("deleted", "1"), ("same", "1")}
    # The watch has no node while it is stopped.
    watch.send_signal(signal.SIGSTOP)
    os.waitpid(watch.pid, os.WUNTRACED)
    assert ended(holder) == (0, b"", "")
    topic.delete("deleted")
    topic.set("changed", b"2")
    watch.send_signal(signal.SIGCONT)
    assert read(2) == {("changed", "2"), ("deleted",)}
    topic.set("last", b"3")
    assert read(1) == {("last", "3")}


def test_a_short_command_makes_one_on_another_topic_wait(shell: Shell, tmp_path: Path) -> None:
    key, heard = ("--key-file", tmp_path / "key"), messages(shell.member())
    (tmp_path / "elsewhere").write_text(str(dtt.Ticket.create()))
    first = shell.start("pub", *key, "--ticket-file", tmp_path / "elsewhere", "--wait", "0")
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    second = shell.start("pub", *key, "-m", "later", *PATIENT)
    with pytest.raises(subprocess.TimeoutExpired):
        second.wait(3)
    assert (ended(first)[0], ended(second), next(heard)) == (cli.NOBODY, (0, b"", ""), b"later")


def test_a_sub_whose_output_is_not_read_holds_no_pub_up(shell: Shell, tmp_path: Path) -> None:
    shell.member(log=tmp_path / "log")
    key, count = ("--key-file", tmp_path / "key"), 2 * _sub.MAX_OWN_BYTES // 1_000_000
    sub = shell.start("sub", *key)
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    assert shell.run("pub", *key, "--lines", *PATIENT, input=count * (bytes(1_000_000) + b"\n")) == (0, b"", "")
    assert sub.stdout is not None and sub.stderr is not None
    threading.Thread(target=sub.stdout.read, daemon=True).start()
    assert b"the output is read too slowly" in sub.stderr.readline()


def test_a_tickets_addresses_reach_the_holder(shell: Shell, tmp_path: Path) -> None:
    key = ("--key-file", tmp_path / "key")
    shell.start("sub", *key, "--no-internet")
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    code, _, errors = shell.run("pub", *key, "-m", "unheard", "--wait", "0.5")
    assert (code, "DHT" in errors, "--no-internet" in errors) == (cli.NOBODY, False, True), errors
    heard = messages(shell.member())
    assert (shell.run("pub", *key, "-m", "heard", *PATIENT), next(heard)) == ((0, b"", ""), b"heard")


def test_a_topic_that_has_removed_the_holder_refuses_a_job(shell: Shell, tmp_path: Path) -> None:
    owner = shell.stack.enter_context(blocking.Node(shell.testnet.node_config(secret_key=dtt.SecretKey.generate())))
    topic, key = owner.create_topic(log=tmp_path / "owner"), ("--key-file", tmp_path / "key")
    topic.grant(member := _key_file.key(str(tmp_path / "key")).id, "writer")
    shell.ticket_file.write_text(str(topic.ticket(addresses=True)))
    (tmp_path / "other").write_text(str(dtt.Ticket.create()))
    # The second keeper cannot even join the topic.
    for has_joined in True, False:
        keeper = shell.start("keep", "--dir", tmp_path / "k", *key, shell.ticket_file, tmp_path / "other")
        assert keeper.stderr is not None
        if has_joined:
            topic.joined(PATIENCE)
            topic.remove(member)
        next(line for line in keeper.stderr if b"our.ticket: " in line and b"removed" in line)
        code, _, errors = shell.run("pub", *key, "-m", "x", *PATIENT)
        assert (code, "removed" in errors) == (cli.REFUSED, True), errors
        keeper.terminate()
        keeper.wait()


SANDBOXES = {
    "a read-only key and another home": 'mount -o bind,ro etc etc && export XDG_STATE_HOME="$PWD/service"',
    "no home": "mount -o bind,ro etc etc && mount -t tmpfs tmpfs tmp && export XDG_STATE_HOME=/dev/null",
    "a volume under another path": "mount --bind volume data && folder=data",
    "a long path and a private tmp": "mount -t tmpfs tmpfs tmp",
}


@pytest.mark.skipif(os.geteuid() != 0 or sys.platform != "linux", reason="only root on Linux can make a sandbox")
@pytest.mark.parametrize("sandbox", SANDBOXES)
def test_a_holder_in_a_sandbox_is_reached(shell: Shell, tmp_path: Path, sandbox: str) -> None:
    base = tmp_path / (120 * "x" if "long" in sandbox else "x")
    for name in "etc", "volume", "data", "tmp":
        (base / name).mkdir(parents=True)
    key, log, heard = base / "etc/key", ("--log", base / "volume/messages"), messages(shell.member())
    _key_file.key(str(key))
    script = f'cd "$0" && folder=volume && {SANDBOXES[sandbox]} && TMPDIR="$PWD/tmp" exec "$@" --dir $folder'
    shell.prefix = ["unshare", "-m", "sh", "-c", script, str(base)]
    keeper = shell.start("keep", "--key-file", key, shell.ticket_file)
    announced(keeper)
    shell.prefix = []
    for subject in ("--key-file", key), ("--dir", base / "volume"):
        code, output, errors = shell.run("status", *subject, "--json")
        assert (code, json.loads(output)["pid"]) == (0, keeper.pid), errors
    assert (shell.run("pub", "--key-file", key, *log, "-m", "one", *PATIENT), next(heard)) == ((0, b"", ""), b"one")
    assert contents(shell.run("log export", *log)[1]) == [b"one"]


def test_a_holder_that_cannot_be_reached_is_not_called_absent(
    held: Held, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(client, "UNREACHABLE_TIMEOUT", 0)
    key = ["--key-file", str(tmp_path / "key")]
    pub = ["pub", str(held.topic.ticket()), "-m", "x", "--no-internet", "--no-lan", "--no-state"]
    for lost, told in (held.contact().record.address, "cannot be reached"), (f"{key[1]}-control", "cannot be found"):
        os.unlink(lost)
        for command in ["status"], pub:
            assert (cli.main([*command, *key]), told in capsys.readouterr().err) == (1, True)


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
