"""Where ``dtt sub`` begins: ``--since``, the history options, and cursors."""

from __future__ import annotations

import argparse
import contextlib
import json
import select
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from clocks import needs_faketime, with_clock
from conftest import PATIENCE
from test_cli_scripts import PATIENT, Shell, ended

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _selection
from dtt.cli._shared import _since

ONE_WAY = "dtt sub never goes through a holder"


@contextlib.contextmanager
def time_zone(name: str) -> Iterator[None]:
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("TZ", name)
            time.tzset()
            yield
    finally:
        time.tzset()


@pytest.fixture
def central_europe() -> Iterator[None]:
    with time_zone("CET-1CEST,M3.5.0,M10.5.0/3"):
        yield


def printed(shell: Shell, *arguments: str | Path) -> list[str]:
    code, output, errors = shell.run("sub", "--until-caught-up", *PATIENT, *arguments)
    assert (code, errors) == (0, "")
    return output.decode().splitlines()


def keeper_with(shell: Shell, log: Path, *offsets: str) -> blocking.Topic:
    """Each message is written at an offset from now, which is also its content."""
    for offset in offsets:
        shell.prefix = with_clock(FAKETIME=offset)
        assert shell.run("pub", "--log", log, "--wait", "0", input=offset.encode())[0] == 0

    shell.prefix = []
    return shell.member(log=log)


@pytest.mark.usefixtures("central_europe")
@pytest.mark.parametrize(
    ("text", "utc"),
    [
        ("2027-01-01 08:00", "2027-01-01 07:00"),
        ("2027-07-01T08:00:01", "2027-07-01 06:00:01"),
        (" 2027-01-02\r", "2027-01-01 23:00"),
        ("2027-01-01t08:00:00.5z", "2027-01-01 08:00:00.500"),
        ("2027-01-01T08:00:00,123456789-05:30", "2027-01-01 13:30:00.123456"),
        ("2027-10-31 02:30 +0200", "2027-10-31 00:30"),
        ("20270101T0800+03", "2027-01-01 05:00"),
        ("2027-01-31T08-05", "2027-01-31 13:00"),
        ("2027-01-31 08:15-05", "2027-01-31 13:15"),
        ("2027-01-31 08-05:00", "2027-01-31 13:00"),
        ("2027-01-31 08+05", "2027-01-31 03:00"),
        ("999999d", "1970-01-01 00:00"),
    ],
)
def test_a_time_is_local_without_a_zone(text: str, utc: str) -> None:
    assert _since.parse(text) == datetime.fromisoformat(f"{utc}+00:00")


def test_a_duration_counts_back_from_now() -> None:
    before = datetime.now(UTC)
    assert before <= _since.parse("1h30m") + timedelta(minutes=90) <= datetime.now(UTC)


@pytest.mark.usefixtures("central_europe")
@pytest.mark.parametrize(
    ("texts", "message"),
    [
        (["01/02/2027", "1.2.27 08:00", "01-02", "08:00", "2027", "20270101"], "is ambiguous: write a duration"),
        (["2027-10-31 02:30"], r"ambiguous.*02:30:00\+02:00 or .*02:30:00\+01:00"),
        (["2027-01-31 08-15", "20270131 08-45"], "is ambiguous: write a duration"),
        (["2027-03-28 02:30"], "clocks skip it"),
        (["2027-13-01", "2027-02-29", "2027-01-01 25:00", "2027-01-01 08:00+25", "0000-01-01"], "no valid time"),
        (["", "yesterday", "-2h", "2027-01-01 08:00 CST", "\udcff"], "a duration such as 2h"),
    ],
)
def test_an_unclear_time_gets_a_message(texts: list[str], message: str) -> None:
    for text in texts:
        with pytest.raises(argparse.ArgumentTypeError, match=message):
            _since.parse(text)


@needs_faketime
@pytest.mark.parametrize("has_log", [False, True])
def test_since_is_exact(shell: Shell, tmp_path: Path, has_log: bool) -> None:
    keeper_with(shell, tmp_path / "keeper", "-3d", "-1h", "-3h", "+0")
    log = ["--log", str(tmp_path / "inbox")] if has_log else []
    assert sorted(printed(shell, *log, "--since", "2h")) == ["+0", "-1h"]

    # That is beyond the limit of delivery.history_age.
    lines = map(json.loads, printed(shell, *log, "--since", "2001-01-01", "--json"))
    times = {line["text"]: line["sent_at"] for line in lines}
    assert sorted(times) == ["+0", "-1h", "-3d", "-3h"]

    just_after = datetime.fromisoformat(times["-1h"]) + timedelta(microseconds=1)
    assert sorted(printed(shell, *log, "--since", times["-1h"])) == ["+0", "-1h"]
    assert printed(shell, *log, "--since", just_after.isoformat()) == ["+0"]


@needs_faketime
def test_since_finds_a_message_whose_clock_was_ahead(shell: Shell, tmp_path: Path) -> None:
    shell.member(log=tmp_path / "keeper").broadcast(b"now")
    shell.prefix = with_clock(FAKETIME="+10m")
    assert shell.run("pub", "-m", "ahead", *PATIENT)[0] == 0

    shell.prefix = []
    assert printed(shell, "--since", "0s") == ["ahead"]


@needs_faketime
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("delivery.history_age=2h", ["-1h", "+0"]),
        ("delivery.history=1", ["+0"]),
        ("delivery.history=1,delivery.history_age=2h", ["-1h", "+0"]),
        ("delivery.history=2,delivery.history_age=30min", ["-1h", "+0"]),
    ],
)
def test_a_new_and_a_used_log_honor_the_options(
    shell: Shell, tmp_path: Path, options: str, expected: list[str]
) -> None:
    keeper_with(shell, tmp_path / "keeper", "-3h", "-1h", "+0")
    (tmp_path / "options").write_text(options)

    # A run with this flag fills the log, and saves no cursor.
    printed(shell, "--log", tmp_path / "used", "--history", "0")

    for log in "new", "used":
        arguments = ("--log", tmp_path / log, "--config", tmp_path / "options")
        assert sorted(printed(shell, *arguments)) == sorted(expected)
        assert printed(shell, *arguments) == [], "the second run resumes"


@pytest.mark.parametrize(
    ("old", "flag", "first"), [("ab", "--since=0s", []), ("", "--since=0s", []), ("ab", "--history=1", ["b"])]
)
def test_a_cursor_wins(shell: Shell, tmp_path: Path, old: str, flag: str, first: list[str]) -> None:
    arguments = ("--log", tmp_path / "inbox", flag)
    # A run that has met nobody saves no cursor.
    assert shell.run("sub", *arguments, "--resume", "--wait", "0")[0] == cli.NOBODY

    keeper = shell.member(log=tmp_path / "keeper")
    for letter in old:
        keeper.broadcast(letter.encode())
    assert printed(shell, *arguments, "--resume") == first

    keeper.broadcast(b"c")
    keeper.broadcast(b"d")
    assert printed(shell, *arguments, "--resume") == ["c", "d"]
    assert printed(shell, *arguments, "--after", "0") == [*old, "c", "d"]


def test_trimmed_messages_are_missing_only_if_they_may_be_wanted(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log", options="log.size=64KiB")
    for _ in range(100):
        topic.broadcast(b"x" * 4000)
    topic.close()

    since = datetime.now(UTC).isoformat()
    assert shell.run("pub", "--log", tmp_path / "log", "--wait", "0", "-m", "new")[0] == 0

    arguments = ("--log", tmp_path / "log", "--count", "1", *PATIENT)
    assert shell.run("sub", *arguments, "--since", since) == (0, b"new\n", "")
    assert shell.run("sub", *arguments, "--since", "1h")[0] == cli.MISSING


def test_only_an_old_message_of_its_author_dates_a_gap() -> None:
    one = dtt.SecretKey.generate().id
    other = dtt.SecretKey.generate().id
    old = dtt.Received(b"", one, author=one, sent_at=_since.EPOCH)
    events: list[dtt.Event] = [
        dtt.Missed(one, 0, 1, session=1),
        dtt.Missed(other, 0, 1, session=1),
        old,
        dtt.HistoryEnd(),
    ]

    selected = _selection.Selection(_since.ago(60)).apply(iter(events))
    assert list(selected) == [_selection.Omitted(old), events[1], events[3]]


@pytest.mark.parametrize("has_log", [False, True])
def test_a_holder_with_a_stalled_output_drops_no_history(shell: Shell, tmp_path: Path, has_log: bool) -> None:
    # That is more than a subscriber's queue reads ahead.
    lines = [b"%04000d" % number for number in range(4000)]
    keeper = shell.member(log=tmp_path / "keeper")
    for line in lines:
        keeper.broadcast(line)

    key = ("--key-file", tmp_path / "key")
    log = ["--log", str(tmp_path / "inbox")] if has_log else []
    sub = shell.start("sub", *key, *log, "--since", "1h", "--count", str(len(lines) + 1), *PATIENT)
    assert sub.stdout is not None
    assert select.select([sub.stdout], [], [], PATIENCE)[0]

    assert shell.run("status", *key)[0] == 0
    assert shell.run("set", *key, "key", "-m", "value", *PATIENT) == (0, b"", "")
    assert shell.run("pub", *key, "-m", "own", *PATIENT) == (0, b"", "")

    code, output, errors = ended(sub)
    assert (code, errors) == (0, "")
    assert [line for line in output.splitlines() if line != b"own"] == lines


@pytest.mark.parametrize(("day", "utc"), [("2027-03-14", "05:00"), ("2027-11-07", "04:00")])
def test_a_date_means_the_start_of_a_day_whose_midnight_is_skipped_or_repeated(day: str, utc: str) -> None:
    with time_zone("CST5CDT,M3.2.0/0,M11.1.0/1"):
        assert _since.parse(day) == datetime.fromisoformat(f"{day} {utc}+00:00")


def test_a_time_in_the_future_is_named_and_moves_no_cursor(shell: Shell, tmp_path: Path) -> None:
    shell.member(log=tmp_path / "keeper").broadcast(b"hidden")
    resume = ("--log", tmp_path / "inbox", "--resume")
    meant = datetime.now(UTC) - timedelta(minutes=10)
    typed = f"{meant:%Y-%m-%d %H:%M:%S}"
    shell.prefix = ["env", "TZ=EST5"]

    code, output, errors = shell.run("sub", "--until-caught-up", *PATIENT, *resume, "--since", typed)
    assert (code, output) == (0, b"")
    assert f"{typed}-05:00 lies in the future, at {meant + timedelta(hours=5):%Y-%m-%d %H:%M:%S} UTC" in errors
    assert f"write '{typed}Z'" in errors

    assert printed(shell, *resume, "--since", f"{typed}Z") == ["hidden"]


@needs_faketime
def test_a_planned_start_saves_its_cursor_with_the_first_message(shell: Shell, tmp_path: Path) -> None:
    begin = datetime.now(UTC) - timedelta(minutes=1)
    planned = ("--log", tmp_path / "inbox", "--resume", "--since", f"{begin:%Y-%m-%dT%H:%M:%SZ}")
    topic = shell.member(log=tmp_path / "keeper")
    topic.broadcast(b"first")

    shell.prefix = with_clock(FAKETIME="-10m")
    code, output, errors = shell.run("sub", "--count", "1", *PATIENT, *planned)
    assert (code, output) == (0, b"first\n") and "lies in the future" in errors

    shell.prefix = []
    topic.broadcast(b"second")
    assert printed(shell, *planned) == ["second"]
