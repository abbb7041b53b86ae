"""A keeper's list of members, its status page, and a node's backlog."""

from __future__ import annotations

import contextlib
import errno
import http.client
import json
import random
import re
import subprocess
import time
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from conftest import PATIENCE, eventually
from test_cli_keeper import get, keep, says
from test_cli_scripts import PATIENT, Shell, ended

from dtt.cli._contacts import file, recorder
from dtt.cli._contacts.table import Table
from dtt.cli._page import hosts

ONE_WAY = "a holder would be a further member"
NOW = 1_800_000_000
NICK = "<img src=x onerror=alert(1)>"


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


def test_random_damage_to_a_line_costs_no_other() -> None:
    intact = f'["member", "{key(1)}", 1, 2, 3, 4, true, false, "nick"]\n'.encode()
    for content in intact, intact.decode().replace("\n", "\r\n").encode("utf-16"):
        assert file.encode(file.decode(content)[0], NOW) == intact

    chance = random.Random(1)
    pieces = [b"", b"null", b"-", b"9" * 30, b"[" * 2000, b"\xff", b"\\ud800", b"1e999", b'"', b",", b"<", b"\n"]
    for _ in range(2000):
        line = bytearray(intact.replace(b"000", b"aaa"))
        at = chance.randrange(len(line))
        line[at : at + chance.randrange(4)] = chance.choice(pieces)
        table, _ = file.decode(intact + line)
        assert file.encode(table, NOW).startswith(intact)
        for row in table.rows({}, NOW):
            assert row.id.isalnum() and time.gmtime(row.last_seen).tm_year < 3000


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

    with mock.patch("dtt.cli._system.read", side_effect=OSError(errno.EIO, "Input/output error")):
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
    with (
        mock.patch.object(recorder, "time", clock),
        mock.patch("dtt.cli._files.replace", side_effect=lambda *_: saved_in.append(minute)),
        contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path)) as contacts,
    ):
        for minute in range(100):
            if minute in (0, 70):
                contacts.table.note_neighbor(key(minute), True, clock.time())
            contacts.save_if_due()
    assert saved_in == [1, 61, 70, 99]


def test_messages_are_counted_once_and_without_polling(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    watched = mock.Mock(wraps=topic, id=topic.id)

    def stored() -> int:
        return sum(contacts.table.stored_by_hour(int(time.time())).values())

    with contextlib.closing(recorder.Recorder(watched, shell.ids[0], tmp_path)) as contacts:
        topic.broadcast(b"first")
        eventually(lambda: stored() == 1, "the message counts")
        watched.stored_after.assert_not_called()
        for _ in range(20):
            topic.broadcast(b"just before the stop")
    eventually(lambda: stored() == 21, "the last messages count")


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
