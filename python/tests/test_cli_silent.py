"""The alarm for silent devices: the operator's list, lost contacts, and what saving the contacts costs."""

from __future__ import annotations

import contextlib
import json
import random
import re
import shutil
from pathlib import Path
from unittest import mock

import pytest
from conftest import PATIENCE, eventually, run_program
from test_cli_contacts import MEMBER, NOW, key, members, visit
from test_cli_keeper import get, keep, says
from test_cli_lists import PUMP
from test_cli_scripts import PATIENT, Shell, ended

import dtt
from dtt import blocking
from dtt.cli._keeper._contacts import file, recorder, saving, stored
from dtt.cli._keeper._contacts.expected import Expected
from dtt.cli._keeper._contacts.live import Span
from dtt.cli._keeper._contacts.table import Contact, Members, Table

ONE_WAY = "a holder would be a further member"


def silent_metric(address: str) -> str:
    [count] = re.findall(r"^dtt_topic_silent_members\{.*\} (.*)", get(address, "/metrics")[1], re.MULTILINE)
    return str(count)


def test_only_expected_devices_are_silent(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    alive = str(shell.ids[0])
    (tmp_path / "members").mkdir()
    (tmp_path / "members" / str(topic.id)[:16]).write_bytes(MEMBER)
    _, address = keep(shell, tmp_path, "--page", shell.ticket_file)
    eventually(lambda: "1 connected" in get(address, "/")[1], "the device connects")
    assert silent_metric(address) == "1.0"

    listed = tmp_path / "expected/our.ticket.csv"
    listed.parent.mkdir()
    listed.write_text(f"{alive},valve\n")
    assert (members(shell, tmp_path, "--silent", "1h"), silent_metric(address)) == ((0, {}), "0.0")
    assert 'class="silent"' not in get(address, "/")[1]

    listed.write_text(f"{alive},valve\n{PUMP},<pump>\n")
    code, silent = members(shell, tmp_path, "--silent", "1h", "--skip-once")
    assert (code, [row["name"] for row in silent.values()], silent_metric(address)) == (7, ["<pump>"], "1.0")
    assert re.search('&lt;pump&gt;.*class="silent"', get(address, "/")[1])

    listed.write_text(f"{alive},valve\n{PUMP[1:]},pump\n")
    code, output, errors = shell.run("status", "--dir", tmp_path, "--members", "--silent", "1970-01-01T00:00Z")
    assert (code, output) == (7, b"") and "line 2" in errors


@pytest.mark.parametrize(
    ("name", "rows", "code", "told"),
    [
        ("our.ticket", "{0},valve\n{0},valve", 0, "our.ticket: line 2: the id stands in line 1 too"),
        ("our.ticket", "{0},valve\n{0},pump", 7, "our.ticket may lack a device: line 2"),
        ("our.ticket", "ordered,cellar\n{0},valve", 7, "line 1: the line may be a title row"),
        ("our.csv", "{0},valve", 7, "our.csv is ignored"),
    ],
    ids=["a warning", "a wrong line", "an unknown first row", "a wrong name"],
)
def test_a_slip_is_reported_at_the_start_and_by_status(
    shell: Shell, tmp_path: Path, name: str, rows: str, code: int, told: str
) -> None:
    topic = shell.member()
    (tmp_path / "expected").mkdir()
    (tmp_path / "expected" / name).write_text(rows.format(shell.ids[0]))
    keeper, address = keep(shell, tmp_path, "--page", shell.ticket_file)
    assert told in says(keeper, "expected")

    topic.confirm(topic.post(b"the keeper serves"), 1, PATIENCE)
    for words, expected_code in ((), 0), (("--members", "--silent", "1h"), code):
        answer, _, errors = shell.run("status", "--dir", tmp_path, *words)
        assert (answer, errors.count(told)) == (expected_code, 1), words
    assert get(address, "/healthz")[0] == 200, "a restart would not correct the list"
    assert silent_metric(address) == ("NaN" if code else "0.0")
    assert str(tmp_path) not in get(address, "/")[1]


def test_a_restored_keeper_does_not_report_that_all_is_well(shell: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "k"
    keeper, _ = keep(shell, folder, shell.ticket_file)
    assert shell.run("pub", "--key-file", folder / "key", *PATIENT, "-m", "reading")[0] == 0
    keeper.kill()
    keeper.wait()
    keeper, address = keep(shell, folder, shell.ticket_file)
    assert silent_metric(address) == "0.0", "an early crash is no loss"

    for is_restored in True, False:
        keeper.terminate()
        ended(keeper)
        if is_restored:
            shutil.rmtree(folder / "members")
        keeper, address = keep(shell, folder, "--page", shell.ticket_file)
        assert (members(shell, folder, "--silent", "1h"), silent_metric(address)) == ((7, {}), "NaN")

    page = get(address, "/")[1]
    assert "may be missing" in page and str(folder) not in page
    [marker] = folder.glob("members/*.lost")
    code, _, errors = shell.run("status", "--dir", folder, "--members")
    assert code == 0 and str(marker) in errors

    (folder / "expected").mkdir()
    (folder / "expected/our.ticket").write_text(PUMP)
    assert silent_metric(address) == "1.0" and "may be missing" not in get(address, "/")[1]

    shutil.rmtree(folder / "expected")
    marker.unlink()
    assert members(shell, folder, "--silent", "1h") == (0, {})


def test_a_device_stays_retired_after_a_restart_and_a_crash(shell: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "k"
    keeper, _ = keep(shell, folder, shell.ticket_file)
    assert shell.run("pub", "--key-file", tmp_path / "old", "--stores", "1", *PATIENT, "-m", "reading")[0] == 0
    retired = str(dtt.SecretKey((tmp_path / "old").read_bytes()).id)
    keeper.terminate()
    ended(keeper)

    [path] = (folder / "members").iterdir()
    lines = path.read_text().splitlines(keepends=True)
    assert sum(retired in line for line in lines) == 1
    path.write_text("".join(line for line in lines if retired not in line))
    for _ in range(2):
        keeper, _ = keep(shell, folder, shell.ticket_file)
        assert members(shell, folder) == members(shell, folder, "--silent", "1h") == (0, {})
        keeper.kill()
        keeper.wait()


def test_a_crash_after_a_new_keepers_first_message_is_no_loss(shell: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "k"
    keeper, _ = keep(shell, folder, shell.ticket_file)
    assert members(shell, folder) == (0, {})
    keeper.terminate()
    ended(keeper)

    keeper, _ = keep(shell, folder, shell.ticket_file)
    assert shell.run("pub", "--key-file", tmp_path / "new", "--stores", "1", *PATIENT, "-m", "reading")[0] == 0
    keeper.kill()
    keeper.wait()

    keep(shell, folder, shell.ticket_file)
    author = str(dtt.SecretKey((tmp_path / "new").read_bytes()).id)
    assert list(members(shell, folder)[1]) == [author]
    assert members(shell, folder, "--silent", "1h") == (0, {})


def test_a_kill_does_not_hide_a_device_that_has_only_connected(shell: Shell, tmp_path: Path) -> None:
    folder = tmp_path / "k"
    keeper, _ = keep(shell, folder, shell.ticket_file)
    topic = shell.member()
    device = str(shell.ids[-1])
    eventually(lambda: any(device in path.read_text() for path in folder.glob("members/[!.]*")), "it is saved")
    topic.close()
    keeper.kill()
    keeper.wait()

    keep(shell, folder, shell.ticket_file)
    code, silent = members(shell, folder, "--silent", "0s")
    assert (code, list(silent)) == (7, [device])


def test_a_new_member_and_a_first_message_are_saved_without_waiting_for_the_minute(tmp_path: Path) -> None:
    table = Table({}, {})
    saved: list[list[int | None]] = []
    with mock.patch.object(saving, "time", mock.Mock(monotonic=lambda: 0, time=lambda: NOW)):
        saver = saving.Saver(tmp_path / "list", table, has_run_before=False)
        for message_at in None, NOW - 2, NOW - 1:
            visit(table, 1, NOW - 3, NOW - 3)
            if message_at is not None:
                table.note_message(key(1), 1, message_at, message_at)
            saver.save_if_due()
            after_crash, _ = file.decode((tmp_path / "list").read_bytes())
            saved.append([row.last_message for row in after_crash.rows({}, NOW)])
    assert saved == [[None], [NOW - 2], [NOW - 2]]


def start_again(shell: Shell, topic: blocking.Topic, folder: Path, keeper: int = 0) -> Members:
    """What a keeper lists once it has read its log, if only that log tells it of authors."""
    listener = mock.Mock(take_span=Span, has_messages=lambda: False)
    with mock.patch.object(recorder, "Listener", return_value=listener):
        contacts = recorder.Recorder(topic, shell.ids[keeper], folder, has_run_before=topic.cursor_before(0) != 0)
    contacts.read_log_if_due(topic.stats().stored_bytes)
    eventually(lambda: contacts.table.cursor == topic.cursor_before(0), "the keeper reads its log")
    # It is not closed, as after a kill.
    return contacts.members("ticket", Expected(), NOW)


def publish_as_new_device(shell: Shell) -> str:
    with shell.member() as author:
        author.confirm(author.post(b"reading"), 1, PATIENCE)
    return str(shell.ids[-1])


def test_a_known_device_gets_its_last_message_from_the_log_after_a_crash(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    topic.post(b"the keeper's own")
    saved = Table({}, {}, topic.cursor_before(0))
    device = publish_as_new_device(shell)
    saved.note_neighbor(device, False, 5)
    path = tmp_path / "members" / str(topic.id)[:16]
    path.parent.mkdir()
    path.write_bytes(file.encode(saved, NOW))

    [row] = start_again(shell, topic, tmp_path).rows
    assert row.id == device and row.last_message is not None and row.last_seen == row.last_message


@pytest.mark.parametrize("is_own_log", [True, False])
def test_a_new_keeper_that_is_killed_reports_a_loss_only_for_another_log(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_own_log: bool
) -> None:
    monkeypatch.setattr(stored, "SAMPLE_ENTRIES", 1)
    topic = shell.member(log=tmp_path / "log")
    start_again(shell, topic, tmp_path)
    if not is_own_log:
        (tmp_path / "earlier disk").mkdir()
        start_again(shell, topic, tmp_path / "earlier disk")
    devices = {publish_as_new_device(shell) for _ in range(3)}

    found = start_again(shell, topic, tmp_path)
    assert (found.problem is None, {row.id for row in found.rows} == devices) == (is_own_log, is_own_log)


@pytest.mark.parametrize("is_own_backup", [True, False])
def test_the_backup_of_a_keeper_that_began_with_a_copy_of_the_log_is_a_loss(
    shell: Shell, tmp_path: Path, is_own_backup: bool
) -> None:
    topic = shell.member(log=tmp_path / "log")
    start_again(shell, topic, tmp_path)
    publish_as_new_device(shell)
    if not is_own_backup:
        shutil.copytree(tmp_path / "members", tmp_path / "second/members")
        start_again(shell, topic, tmp_path / "second", keeper=1)

    # The keeper's former log had gone on to a cursor that this log does not know.
    [path] = (tmp_path / "members").iterdir()
    saved, _ = file.decode(path.read_bytes())
    saved.cursor = topic.cursor_before(0) + 2**20
    path.write_bytes(file.encode(saved, NOW))
    assert (start_again(shell, topic, tmp_path).problem is None) == is_own_backup


@pytest.mark.parametrize("cursor", [0, saving.UNKNOWN_CURSOR], ids=["killed", "stopped"])
@pytest.mark.parametrize("forgotten", [None, "oldest", "newest"])
def test_contacts_that_lack_an_author_of_the_log(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, forgotten: str | None, cursor: int
) -> None:
    monkeypatch.setattr(stored, "SAMPLE_ENTRIES", 1)
    topic = shell.member(log=tmp_path / "log")
    saved = Table({}, {}, cursor)
    for end in "oldest", "newest":
        with shell.member() as author:
            author.confirm(author.post(b"reading"), 1, PATIENCE)
        if end != forgotten:
            saved.note_message(str(shell.ids[-1]), 1, 5, 5)

    path = tmp_path / "members" / str(topic.id)[:16]
    path.parent.mkdir()
    path.write_bytes(file.encode(saved, NOW))
    # Only the log may tell the recorder of these authors, as after a restart.
    monkeypatch.setattr(recorder, "Listener", mock.Mock(return_value=mock.Mock(take_span=Span)))

    for is_loss in forgotten == "oldest", False:
        with contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path, has_run_before=True)) as contacts:
            found = contacts.members("ticket", Expected(), NOW)
            assert {row.id for row in found.rows} == set(map(str, shell.ids[1:]))
            assert (found.problem is not None, path.with_suffix(".lost").exists()) == (is_loss, is_loss)
        path.with_suffix(".lost").unlink(missing_ok=True)


@pytest.mark.parametrize("cursor", [saving.UNKNOWN_CURSOR, 0])
@pytest.mark.parametrize("limit", ["SAMPLE_ENTRIES", "SAMPLE_BYTES"])
def test_a_log_that_the_keeper_reads_only_in_part_is_a_loss_unless_it_was_new_at_a_crash(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, cursor: int
) -> None:
    monkeypatch.setattr(stored, limit, 1)
    topic = shell.member(log=tmp_path / "log")
    saved = Table({}, {}, cursor)
    for is_known in True, False, True:
        with shell.member() as author:
            author.confirm(author.post(b"reading"), 1, PATIENCE)
        if is_known:
            saved.note_message(str(shell.ids[-1]), 1, 5, 5)

    path = tmp_path / "members" / str(topic.id)[:16]
    path.parent.mkdir()
    path.write_bytes(file.encode(saved, NOW))
    monkeypatch.setattr(recorder, "Listener", mock.Mock(return_value=mock.Mock(take_span=Span)))
    with contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path, has_run_before=True)) as contacts:
        problem = str(contacts.members("ticket", Expected(), NOW).problem)
        assert ("may not know a silent device" in problem) == (cursor != 0)


def test_a_backup_in_place_of_a_new_keepers_log_is_a_loss(shell: Shell, tmp_path: Path) -> None:
    with shell.member(log=tmp_path / "empty") as topic:
        recorder.Recorder(topic, shell.ids[0], tmp_path).close()

    restored = shell.member(log=tmp_path / "backup")
    restored.post(b"reading")
    with contextlib.closing(recorder.Recorder(restored, shell.ids[0], tmp_path, has_run_before=True)) as contacts:
        assert "lost its earlier contacts" in str(contacts.members("ticket", Expected(), NOW).problem)


def test_a_restored_keeper_lists_the_authors_of_its_log(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    topic = shell.member(log=tmp_path / "log")
    with shell.member() as author:
        author.confirm(author.post(b"reading"), 1, PATIENCE)

    monkeypatch.setattr(recorder, "Listener", mock.Mock(return_value=mock.Mock(take_span=Span)))
    with contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path, has_run_before=True)) as contacts:
        assert [row.id for row in contacts.members("ticket", Expected(), NOW).rows] == [str(shell.ids[-1])]


@pytest.mark.parametrize("case", ["a crash", "an older backup", "a file of 0.1.10", "an empty file"])
def test_only_authors_after_the_saved_cursor_are_added(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    topic = shell.member(log=tmp_path / "log")
    cursors = []
    for _ in "retired", "new":
        with shell.member() as author:
            author.confirm(author.post(b"reading"), 1, PATIENCE)
        cursors.append(topic.cursor_before(0))

    path = tmp_path / "members" / str(topic.id)[:16]
    path.parent.mkdir()
    cursor = {"a crash": cursors[0], "an older backup": cursors[1] + 2**30}.get(case)
    counts = {} if case == "an empty file" else {NOW // 3600: 2}
    path.write_bytes(file.encode(Table({}, counts, cursor), NOW))
    monkeypatch.setattr(recorder, "Listener", mock.Mock(return_value=mock.Mock(take_span=Span)))
    with contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path, has_run_before=True)) as contacts:
        found = contacts.members("ticket", Expected(), NOW)
        saved_at_start, _ = file.decode(path.read_bytes())
    added = [str(shell.ids[-1])] if case == "a crash" else []
    assert ([row.id for row in found.rows], found.problem) == (added, None)
    # A crash right after this start must find the cursor.
    assert saved_at_start.cursor == cursors[1]


@pytest.mark.parametrize("limit", ["SAMPLE_ENTRIES", "SAMPLE_BYTES"])
@pytest.mark.parametrize("is_new", [False, True], ids=["an old keeper", "a new keeper"])
def test_a_crash_loses_no_author_that_the_start_does_not_read(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, is_new: bool
) -> None:
    topic = shell.member(log=tmp_path / "log")
    if not is_new:
        with shell.member() as retired:
            retired.confirm(retired.post(b"reading"), 1, PATIENCE)
    cursor = topic.cursor_before(0)
    with shell.member() as busy, shell.member() as dead:
        for author in busy, dead, busy:
            author.confirm(author.post(b"reading"), 1, PATIENCE)
    topic.post(b"the keeper's own")
    with shell.member() as last:
        last.confirm(last.post(b"reading"), 1, PATIENCE)
    authors = set(map(str, shell.ids[-3:]))

    path = tmp_path / "members" / str(topic.id)[:16]
    path.parent.mkdir()
    saved = Table({}, {}, cursor)
    saved.note_message(str(shell.ids[-3]), 1, 5, 5)
    path.write_bytes(file.encode(saved, NOW))
    monkeypatch.setattr(stored, limit, 1)
    listener = mock.Mock(take_span=Span, has_messages=lambda: False)
    monkeypatch.setattr(recorder, "Listener", mock.Mock(return_value=listener))

    # The keeper is killed again before it has read on.
    recorder.Recorder(topic, shell.ids[0], tmp_path, has_run_before=True)
    assert file.decode(path.read_bytes())[0].cursor == cursor

    with contextlib.closing(recorder.Recorder(topic, shell.ids[0], tmp_path, has_run_before=True)) as contacts:
        contacts.read_log_if_due(topic.stats().stored_bytes)
        eventually(lambda: contacts.table.cursor == topic.cursor_before(0), "the keeper reads on")
        found = contacts.members("ticket", Expected(), NOW)
    assert ({row.id for row in found.rows}, found.problem) == (authors, None)
    assert file.decode(path.read_bytes())[0].contacts(NOW).keys() == authors


def test_a_log_that_does_not_know_the_saved_cursor_brings_no_retired_author_back(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    topic.post(b"reading")
    end = topic.cursor_before(0)
    assert list(stored.all_authors(topic, 0, end)) == [str(shell.ids[0])]
    assert stored.all_authors(topic, end + 2**30, end + 2**31) == {}


@pytest.mark.parametrize("cursor", [0, 2**63 - 1, 2**63, -1])
def test_the_cursor_is_saved_in_a_kind_of_line_that_0_1_10_knows(cursor: int) -> None:
    content = file.encode(Table({}, {}, cursor), NOW)
    assert [json.loads(line)[:3] for line in content.splitlines()] == [["stored", 0, 0]]

    table, damaged = file.decode(content)
    assert (table.cursor, damaged) == (cursor if 0 <= cursor < 2**63 else None, 0)


def test_an_idle_keeper_does_not_write_its_list(tmp_path: Path) -> None:
    table = Table({}, {}, cursor=7)
    visit(table, 1, NOW, NOW)
    table.count_stored(1, NOW)

    hour = 0
    clock = mock.Mock(monotonic=lambda: 3600 * hour, time=lambda: NOW + 3600 * hour)
    with mock.patch.object(saving, "time", clock):
        saver = saving.Saver(tmp_path / "list", table, has_run_before=False)
        first = (tmp_path / "list").stat()
        for hour in range(1, 24):
            saver.save_if_due()
            present = (tmp_path / "list").stat()
            assert (present.st_ino, present.st_mtime_ns) == (first.st_ino, first.st_mtime_ns), hour


@pytest.mark.parametrize("direction", [1, -1])
def test_the_distance_that_tells_another_log(direction: int) -> None:
    end = 2**50
    topic = mock.Mock(cursor_before=lambda count: end)
    assert stored.is_of_this_log(topic, end + direction * (2**40 - 1))
    assert not stored.is_of_this_log(topic, end + direction * 2**40)


def test_a_damaged_line_stays_a_loss_after_the_file_is_rewritten(tmp_path: Path) -> None:
    (tmp_path / "list").write_bytes(MEMBER + b'["member", "12')
    for _ in range(2):
        assert saving.Saver(tmp_path / "list", Table({}, {}), has_run_before=True).loss() is not None
        assert (tmp_path / "list").read_bytes() == MEMBER


@pytest.mark.parametrize(("devices", "lag"), [(100, 0), (1000, 540)])
def test_a_full_list_costs_under_100_mb_a_day_and_survives_a_crash(tmp_path: Path, devices: int, lag: int) -> None:
    path = tmp_path / "list"
    table = Table({}, {})
    for job in range(10_000):
        table.note_message(key(job), 1000 * NOW, NOW, NOW)

    minute = written = 0
    with mock.patch.object(saving, "time", mock.Mock(monotonic=lambda: 60 * minute, time=lambda: NOW + 60 * minute)):
        saver = saving.Saver(path, table, has_run_before=False)
        for minute in range(1, 61):
            before = path.stat()
            for number in range(devices):
                table.note_message(key(number), 1, NOW + 60 * minute, NOW + 60 * minute)
            visit(table, 10_000 + minute, NOW + 60 * minute, NOW + 60 * minute)
            saver.save_if_due()
            after = path.stat()
            # Appended lines dirty two further pages at most.
            written += after.st_size - before.st_size + 8192 if after.st_ino == before.st_ino else after.st_size
            assert key(10_000 + minute).encode() in path.read_bytes()

    assert path.stat().st_size < written < 100e6 / 24
    after_crash, damaged = file.decode(path.read_bytes())
    contacts = after_crash.contacts(NOW)
    # Only the differences are compared, since pytest needs minutes to describe two unequal lists of this length.
    live = table.contacts(NOW)
    assert (contacts.keys() ^ live.keys(), damaged) == (set(), 0)
    assert min(contacts[key(number)].last_seen for number in range(devices)) >= NOW + 3600 - lag
    assert lag or not [member for member in live if contacts[member] != live[member]]


PRINT_MEMBERS = """
import pathlib, sys
from dtt.cli._keeper._contacts import file
table, _ = file.decode(pathlib.Path(sys.argv[1]).read_bytes())
print(*table.contacts(int(sys.argv[2])))
"""


def test_every_process_drops_the_same_members_from_a_full_list(tmp_path: Path) -> None:
    jobs = {key(number): Contact(NOW, NOW) for number in range(10_001)}
    earlier_job = {key(20_000): Contact(NOW - 60, NOW - 60)}
    absent_device = {key(20_001): Contact(NOW - 600, NOW - 600, has_returned=True)}
    contacts = jobs | earlier_job | absent_device
    lines = [file.encode(Table({member: contact}, {}), NOW) for member, contact in contacts.items()]

    dropped = []
    for seed in 1, 2, 3:
        random.Random(seed).shuffle(lines)
        (tmp_path / "list").write_bytes(b"".join(lines))
        done = run_program(PRINT_MEMBERS, str(tmp_path / "list"), str(NOW), PYTHONHASHSEED=str(seed))
        assert done.returncode == 0, done.stderr
        dropped.append(contacts.keys() - set(done.stdout.split()))

    assert dropped[0] == dropped[1] == dropped[2]
    assert (len(dropped[0]), dropped[0] - jobs.keys()) == (3, set(earlier_job))
