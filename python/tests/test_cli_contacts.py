"""A keeper's list of members, its status page, and a node's backlog."""

from __future__ import annotations

import contextlib
import errno
import http.client
import json
import os
import random
import re
import subprocess
import threading
import time
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from conftest import PATIENCE, eventually
from test_cli_keeper import get, keep, says
from test_cli_scripts import PATIENT, Shell, ended

import dtt
from dtt import blocking
from dtt.cli._keeper._contacts import file, listing, live, recorder, saving
from dtt.cli._keeper._contacts.expected import Expected
from dtt.cli._keeper._contacts.table import Table
from dtt.cli._keeper._page import hosts, render
from dtt.cli._scripts import _pub

ONE_WAY = "a holder would be a further member"
NOW = 1_800_000_000
NICK = "<img src=x onerror=alert(1)>"
MEMBER = b'["member", "%064x", 1, 2, 3, 4, true, false, "nick"]\n' % 1


def key(number: int) -> str:
    return f"{number:064x}"


def visit(table: Table, number: int, begin: int, end: int) -> None:
    table.note_neighbor(key(number), True, begin)
    table.note_neighbor(key(number), False, end)


def members(shell: Shell, folder: Path, *arguments: str) -> tuple[int, dict[str, Any]]:
    code, output, _ = shell.run("status", "--dir", folder, "--members", "--json", *arguments)
    return code, {member["id"]: member for member in json.loads(output)["topics"][0]["members"]}


@pytest.mark.parametrize("jobs", [7_999, 8_000, 25_000])
def test_jobs_displace_no_device(jobs: int) -> None:
    table = Table({}, {})
    for device in range(1998):
        visit(table, device, 1, 2)
        visit(table, device, 3, 4)
    visit(table, 1998, 0, 3600)
    table.note_neighbor(key(1999), True, NOW - 1)
    for session in 1, 2:
        table.note_message(key(2000), session, 5, 5)
    ids = range(3000, 3000 + jobs)
    for job in ids:
        visit(table, job, NOW + job, NOW + job)
    assert set(table.contacts(NOW)) == set(map(key, [*range(2001), *ids[-7999:]]))


def test_old_messages_and_wrong_clocks_hide_no_silence() -> None:
    table = Table({}, {})
    table.note_message(key(1), 1, NOW - 101, NOW)
    table.note_message(key(2), 1, NOW - 100, NOW)
    table.note_message(key(3), 1, NOW, NOW - 500)
    visit(table, 4, NOW + 900, NOW + 900)
    visit(table, 5, NOW + 900, NOW)
    table.note_neighbor(key(6), True, 0)
    rows = table.rows({key(7): "never came"}, NOW)
    assert [int(row.id) for row in rows if row.is_silent(NOW - 100, NOW)] == [7, 3, 1, 4]


def test_the_chart_has_the_last_24_hours() -> None:
    table = Table({}, {})
    for hours, count in (24, 9), (23, 5), (0, 1), (0, 2):
        table.count_stored(count, NOW - 3600 * hours)
    assert list(table.stored_by_hour(NOW).values()) == [5, *22 * [0], 3]


def test_the_file_may_come_from_notepad() -> None:
    for content in MEMBER, MEMBER.decode().replace("\n", "\r\n").encode("utf-16"):
        assert file.encode(file.decode(content)[0], NOW) == MEMBER


def fuzzed_line(chance: random.Random) -> bytes:
    """A line of any kind, with wrong fields and wrong bytes."""
    odd: list[Any] = [None, True, -1, 0, 0.5, 32_503_679_999, 32_503_680_000, 10**400, float("nan"), [], {}]
    odd += ["", "\ud800", "\x1b[2J\t\n\u2028", NICK, key(2) + "\n", "member", "stored"]
    pieces = [b"", b"-", b"9" * 5000, b"[" * 2000, b"\xff", b"\0", b"1e999", b'"', b",", b"\n", chance.randbytes(3)]

    kinds = [MEMBER.replace(b"000", b"aaa"), b'["stored", %d, 7]' % (NOW // 3600), b'["stored", 1, 0, 9]']
    fields = json.loads(chance.choice(kinds))
    for _ in range(chance.randrange(3)):
        fields[chance.randrange(len(fields))] = chance.choice(odd)
    line = bytearray(json.dumps(fields).encode())
    for _ in range(chance.randrange(3)):
        place = chance.randrange(len(line))
        line[place : place + chance.randrange(4)] = chance.choice(pieces)
    return bytes(line)


def test_cycles_of_fuzzed_lines_are_refused_or_can_be_shown_and_saved() -> None:
    chance = random.Random(1)
    outcomes = set()
    for _ in range(200 * int(os.environ.get("DTT_CYCLES", "20"))):
        line = fuzzed_line(chance)
        file.decode(chance.choice([b"", b"\xff\xfe", b"\xfe\xff", b"\xef\xbb\xbf"]) + line)

        table, damaged = file.decode(MEMBER + line)
        saved = file.encode(table, NOW)
        assert MEMBER in saved, "damage to one line costs no other"
        again, damaged_again = file.decode(saved)
        assert (file.encode(again, NOW), damaged_again) == (saved, 0)

        rows = table.rows({}, NOW)
        for row in rows:
            assert type(row.last_seen) is int, line
            assert re.fullmatch(rb"([^\0-\x1f]+\t){4}[^\0-\x1f]+", listing._line("topic", row, NOW).encode()), line
            assert str(listing._as_json(row)["last_seen"]) < "3000"
            assert "<img" not in render._member(row, "away", NOW)
        outcomes.add((len(rows), b"stored" in saved, damaged))
    assert outcomes >= {(2, False, 0), (1, True, 0), (1, False, 1)}


def test_the_hosts_that_may_read_the_page() -> None:
    for host in "localhost", "LOCALHOST:80", "127.0.0.1:9433", "[::1]:9433", "keeper.example:1":
        assert hosts.is_allowed([host], "Keeper.example"), host
    for host in "", "other.example", "127.0.0.1.other.example", "localhost.example", "localhost:1@a", "[::1":
        assert not hosts.is_allowed([host], "keeper.example"), host
    assert not hosts.is_allowed([], "") and not hosts.is_allowed(["localhost", "other.example"], "")


def test_a_keeper_remembers_its_members_across_a_restart(shell: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "k"
    topic = shell.member(nick=NICK + "\x1b[2J\t\n", log=tmp_path / "log")
    device = str(shell.ids[0])
    sent = topic.post(b"private reading")
    keeper, _ = keep(shell, folder, shell.ticket_file)
    topic.confirm(sent, 1, PATIENCE)
    eventually(lambda: members(shell, folder)[1][device]["last_message"], "the message is noted")
    assert members(shell, folder, "--silent", "0s") == (0, {})
    before = members(shell, folder)[1][device]
    assert (before["connected"], before["nick"]) == (True, None), "presence is off"

    assert shell.run("members", "--key-file", folder / "key")[0] == 0
    eventually(lambda: members(shell, folder)[1][device]["nick"], "the nick is noted")
    topic.close()
    eventually(lambda: members(shell, folder, "--silent", "0s")[0] == 7, "the device has left")
    left = members(shell, folder)[1]
    keeper.terminate()
    assert ended(keeper)[0] == 0

    _, address = keep(shell, folder, "--page", shell.ticket_file)
    assert members(shell, folder, "--silent", "0s") == (7, left)
    assert members(shell, folder, "--silent", "1h") == (0, {})
    assert members(shell, folder, "--silent", "0s", "--skip-once") == (0, {})
    [line] = shell.run("status", "--dir", folder, "--members")[1].decode().splitlines()
    assert line.split("\t")[:4] == ["our.ticket", device, f'"{NICK}\ufffd[2J\ufffd\ufffd"', "not connected"]

    page = get(address, "/")[1]
    assert "24 hours: 1<" in page and "&lt;img" in page
    assert re.search("<img|private reading|dtt[a-z2-7]{40}", page) is None
    assert get(address, f"http://{address}/healthz?x") == (200, "ok\n"), "a proxy may send the whole URL"
    assert (get(address, f"http://{address}")[0], get(address, "http://other.example/")[0]) == (200, 403)
    for path, code in ("/", 403), ("/?all", 403), ("/healthz", 200), ("/metrics", 200):
        with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
            connection.request("GET", path, headers={"Host": "other.example"})
            with connection.getresponse() as response:
                assert (response.status, device.encode() in response.read()) == (code, False)


def test_a_list_that_cannot_be_saved_stops_no_keeper(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "members").touch()
    topic = shell.member()
    keeper, _ = keep(shell, tmp_path, shell.ticket_file)
    topic.confirm(topic.post(b"stored"), 1, PATIENCE)
    shell.ticket_file.unlink()
    says(keeper, "the list of members cannot be saved")
    eventually(lambda: shell.run("status", "--dir", tmp_path, "--members")[0] == 7, "no list is no success")


def test_a_read_error_at_the_start_destroys_no_list(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    earlier = Table({}, {})
    for device in 1, 2:
        earlier.note_message(key(device), 1, 5, 5)
    path = tmp_path / "members" / str(topic.id)[:16]
    path.parent.mkdir()
    path.write_bytes(file.encode(earlier, NOW))

    with mock.patch("dtt.cli._shared._system.read", side_effect=OSError(errno.EIO, "Input/output error")):
        contacts = recorder.Recorder(topic, shell.ids[0], tmp_path)
    for device in 2, 3:
        visit(contacts.table, device, 8, 9)
    contacts.close()

    rows = file.decode(path.read_bytes())[0].rows({}, NOW)
    assert [(int(row.id), row.last_seen, row.last_message) for row in rows] == [(1, 5, 5), (2, 9, 5), (3, 9, None)]


def test_an_idle_keeper_saves_its_list_once_an_hour(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    saved_in: list[int] = []
    minute = 0
    clock = mock.Mock(monotonic=lambda: 60 * minute, time=lambda: NOW + 60 * minute)

    def replace(path: Path, content: bytes, _mode: int) -> None:
        saved_in.append(minute)
        path.write_bytes(content)

    with (
        mock.patch.object(saving, "time", clock),
        mock.patch("dtt.cli._shared._files.replace", replace),
        contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path)) as contacts,
    ):
        for minute in range(100):
            if minute in (0, 70):
                contacts.table.note_neighbor(key(minute), True, clock.time())
            contacts.save_if_due()
    assert saved_in == [0, 1, 61, 70, 99]


class Watched:
    """A recorder that can read messages only through the public API, and the contents that it has taken from the log."""

    def __init__(self, shell: Shell, topic: blocking.Topic, folder: Path) -> None:
        self.read: list[bytes] = []
        self.topic = topic
        public = [name for name in dir(topic) if not name.startswith("_")]
        self.calls = mock.Mock(public, wraps=topic, id=topic.id)
        self.calls.stored_after.side_effect = self._stored_after
        self.calls._native = mock.Mock(["log_record", "set_log_record"], wraps=topic._native)
        type(self.calls).neighbors = property(lambda _: topic.neighbors)
        self.recorder = recorder.Recorder(self.calls, shell.ids[-1], folder)
        shell.stack.enter_context(mock.patch.object(recorder, "STOP_WAIT", PATIENCE))
        shell.stack.callback(self.recorder.close)

    @contextlib.contextmanager
    def _stored_after(self, cursor: int) -> Generator[Iterator[dtt.Event]]:
        with self.topic.stored_after(cursor) as entries:
            yield map(self._note, entries)

    def _note(self, entry: dtt.Event) -> dtt.Event:
        if isinstance(entry, dtt.Received):
            self.read.append(entry.content)
        return entry

    def stored(self) -> int:
        return sum(self.recorder.table.stored_by_hour(int(time.time())).values())

    def poll(self) -> int:
        self.recorder.read_log_if_due(self.topic.stats().stored_bytes)
        return self.stored()

    def authors(self) -> set[str]:
        return {
            row.id for row in self.recorder.members("ticket", Expected(), int(time.time())).rows if row.last_message
        }


def publish(author: blocking.Topic, numbers: range) -> None:
    sent = [author.post(b"%d" % number) for number in numbers]
    author.confirm(sent[-1], 1, PATIENCE)


def met(shell: Shell, folder: Path, options: str) -> tuple[blocking.Topic, blocking.Topic]:
    """An author, and a keeper that has stored a first message of it."""
    author = shell.member()
    keeper = shell.member(log=folder / "log", config=shell.testnet.node_config().with_options(options).topics)
    with keeper.events(PATIENCE) as events:
        # Until the two have met, a message counts as replayed.
        while True:
            publish(author, range(1))
            if not next(event for event in events if isinstance(event, dtt.Received)).replayed:
                return author, keeper


def test_new_messages_are_not_read_back_from_the_log(shell: Shell, tmp_path: Path) -> None:
    author, keeper = met(shell, tmp_path, "event_capacity=1024")
    watched = Watched(shell, keeper, tmp_path)
    publish(author, range(20))
    author.broadcast_neighbors(b"not stored")
    publish(author, range(20, 40))
    eventually(lambda: watched.recorder._listener._span.count >= 40, "the events have come")
    assert (watched.authors(), watched.read) == ({str(shell.ids[0])}, [])

    with mock.patch.object(recorder, "READ_INTERVAL", 0):
        watched.poll()
    eventually(lambda: watched.stored() == 40, "the messages count")

    publish(author, range(40, 50))
    eventually(lambda: watched.recorder._listener._span.count == 10, "the last events have come")
    watched.recorder.close()
    eventually(lambda: watched.stored() == 50, "the last messages count")
    assert watched.read == [b"0", b"39", b"49"]
    watched.calls.events.assert_called_once_with()


def test_an_old_message_between_new_ones_is_noted(shell: Shell, tmp_path: Path) -> None:
    with blocking.Node(shell.testnet.node_config()) as node:
        old = node.join(shell.ticket, log=tmp_path / "outbox").post(b"old")
    author, keeper = met(shell, tmp_path, "delivery.recent=0s")
    watched = Watched(shell, keeper, tmp_path)

    publish(author, range(5))
    with blocking.Node(shell.testnet.node_config().with_options("delivery.publish_only=true")) as node:
        with node.join(shell.ticket, log=tmp_path / "outbox"):
            assert node.sync(PATIENCE)
    publish(author, range(5, 10))
    keeper.broadcast(b"own")

    with mock.patch.object(recorder, "READ_INTERVAL", 0):
        eventually(lambda: watched.poll() == 12, "each message counts once")
    assert watched.authors() == {str(shell.ids[0]), str(old.author)}


def test_a_full_queue_loses_no_message(shell: Shell, tmp_path: Path) -> None:
    author, keeper = met(shell, tmp_path, "event_capacity=4")
    watched = Watched(shell, keeper, tmp_path)
    publish(author, range(1))
    eventually(lambda: bool(watched.authors()), "the first message has come")
    with watched.recorder._listener._lock:
        publish(author, range(1, 40))
        eventually(lambda: keeper.stats().lagged > 0, "the queue is full")
    watched.recorder.close()
    eventually(lambda: watched.stored() == 40, "each message counts once")


def test_new_messages_count_although_the_disk_hangs_at_the_stop(shell: Shell, tmp_path: Path) -> None:
    author, keeper = met(shell, tmp_path, "event_capacity=1024")
    watched = Watched(shell, keeper, tmp_path)
    disk_works = threading.Event()
    shell.stack.callback(disk_works.set)
    watched.calls.stored_after.side_effect = lambda cursor: disk_works.wait() and keeper.stored_after(cursor)

    with mock.patch.multiple(recorder, READ_INTERVAL=0, STOP_WAIT=0):
        for _ in range(2):
            publish(author, range(5))
            eventually(lambda: watched.recorder._listener._span.count == 5, "the events have come")
            watched.poll()
            eventually(lambda: watched.calls.stored_after.called, "the reading hangs")
        watched.recorder.close()
    assert watched.stored() == 10

    disk_works.set()
    watched.recorder.close()
    assert watched.stored() == 10, "the late reading counts nothing again"


def test_the_list_is_current_during_a_pause(shell: Shell, tmp_path: Path) -> None:
    author, keeper = met(shell, tmp_path, "event_capacity=1024")
    with mock.patch.multiple(live, MIN_PAUSE=3600, MAX_PAUSE=3600):
        watched = Watched(shell, keeper, tmp_path)
        eventually(lambda: watched.recorder._listener._is_pausing, "the pause has begun")
        publish(author, range(1))
        eventually(lambda: bool(watched.authors()), "the message is noted")


def test_a_log_of_unchanged_size_is_read_once_a_minute(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    read_at: list[int] = []
    second = 0
    with mock.patch.object(recorder, "time", mock.Mock(monotonic=lambda: second, time=time.time)):
        contacts = Watched(shell, topic, tmp_path).recorder
        with mock.patch.object(contacts, "_start_reading", lambda _: read_at.append(second)):
            for second in range(100):
                contacts.read_log_if_due(0 if second < 70 else 100)
    assert read_at == [0, 60, 70]


def test_flags_that_need_another(shell: Shell, tmp_path: Path) -> None:
    assert shell.run("keep", "--dir", tmp_path, "--page", shell.ticket_file)[0] == 2
    assert shell.run("status", "--dir", tmp_path, "--silent", "1h")[0] == 2


def test_an_outbox_without_a_key_shows_its_backlog(shell: Shell, tmp_path: Path) -> None:
    log = ("--log", tmp_path / "outbox")

    def backlog() -> tuple[int, int]:
        found = json.loads(shell.run("log check", *log, "--json")[1])
        return found["unconfirmed_messages"], found["unconfirmed_bytes"] // 10_000

    assert shell.run("pub", *log, "--lines", "--wait", "0", input=3 * (10_000 * b"x" + b"\n"))[0] == 0
    code, _, errors = shell.run("pub", *log, "--stores", "1", "--wait", "0.1", "-m", "fourth")
    assert code == 3 and "4 messages, about 30" in errors, errors
    assert "4 messages, about 30" in shell.run("log check", *log)[2]
    assert backlog() == (4, 3)

    shell.member(log=tmp_path / "keeper")
    assert shell.run("pub", *log, "--lines", *PATIENT) == (0, b"", "")
    assert backlog() == (0, 0)


def test_a_node_without_a_log_shows_its_backlog(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    sent = topic.post(bytes(1000))
    eventually(lambda: topic.stats().unconfirmed_messages == 1, "the message counts")
    assert 1000 < topic.stats().unconfirmed_bytes < 1300
    shell.member(log=tmp_path / "keeper", history=1)
    topic.confirm(sent, 1, PATIENCE)
    assert (topic.stats().unconfirmed_messages, topic.stats().unconfirmed_bytes) == (0, 0)


def test_pub_shows_the_backlog_that_keeps_it_from_sending() -> None:
    host, console = mock.Mock(), mock.Mock()
    host.topic.broadcast.side_effect = dtt.TimeoutError("the neighbors are too slow")
    host.topic.stats.return_value = dtt.TopicStats(unconfirmed_messages=32, unconfirmed_bytes=32 << 20)
    sender = _pub._Sender(_pub.Publish(wait=0.001, stores=1, has_log=True), console, mock.Mock(sent=32))
    with pytest.raises(dtt.TimeoutError):
        sender._publish(host, b"one more")
    assert "32 messages" in str(console.tell.call_args)


@pytest.mark.chromium
def test_the_page_in_chromium(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(nick=NICK)
    folder = tmp_path / "k"
    (folder / "members").mkdir(parents=True)
    seen = int(time.time()) - 3 * 86_400
    silent = ["member", "f" * 64, 0, seen, seen, 1, True, True, "pump-7"]
    (folder / "members" / str(topic.id)[:16]).write_text(json.dumps(silent))
    ticket = tmp_path / "<img src=y>"
    ticket.write_text(str(shell.ticket))
    _, address = keep(shell, folder, "--page", ticket)
    assert shell.run("members", "--key-file", folder / "key", *PATIENT)[0] == 0
    eventually(lambda: "onerror" in get(address, "/")[1], "the nick is noted")

    browser = [
        *("chromium", "--headless", "--no-sandbox", "--disable-gpu", f"--user-data-dir={tmp_path / 'profile'}"),
        *("--no-proxy-server", "--disable-background-networking"),
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        *("--enable-logging=stderr", "--virtual-time-budget=25000", f"--log-net-log={tmp_path / 'requests'}"),
        *("--dump-dom", f"http://{address}/"),
    ]
    shown = subprocess.run(browser, capture_output=True, text=True, timeout=4 * PATIENCE, check=True)
    first, second = re.findall("<tr><td>.*", shown.stdout)
    assert re.search("pump-7.*silent.*3 d ago", first)
    assert "&lt;img src=x onerror=alert(1)&gt;" in second and "connected" in second
    assert "<img" not in shown.stdout
    assert ":CONSOLE" not in shown.stderr, "the script has no error, and the policy blocks nothing"
    assert (tmp_path / "requests").read_text().count("GET / HTTP/1.1") >= 3, "the page refreshes itself"
    assert re.search('<p id="stale"[^>]* hidden', shown.stdout)
