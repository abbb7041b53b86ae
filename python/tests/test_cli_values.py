"""``dtt set``, ``dtt get`` and ``dtt delete``, and the values of a log."""

from __future__ import annotations

import base64
import json
import signal
import subprocess
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from clocks import needs_faketime, with_clock
from conftest import PATIENCE, eventually
from holders import is_held, one_way
from test_cli import DTT, here
from test_cli_scripts import BINARY, PATIENT, Shell, ended

import dtt
from dtt import _dtt, blocking, cli
from dtt.cli._scripts import _values
from dtt.cli._shared import _key_file, _options, _session
from dtt.cli._shared._control.scope import Canceled, Scope
from dtt.cli._shared._job import Host

STEERING = "a\x1b[2J\tb\nc/temp"


def test_values_carry_any_bytes_and_keys_stay_text(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    topic.set(STEERING, b"1\n2")
    topic.set("cellar/temp", b"9")
    assert shell.run("set", "blob", "--stores", "1", *PATIENT, input=256 * BINARY) == (0, b"", "")
    assert shell.run("set", "küche/temp", "-m", "21.5", *PATIENT) == (0, b"", "")
    assert shell.run("delete", "cellar/temp", *PATIENT) == (0, b"", "")
    assert list(topic.values(wait=False)) == [STEERING, "blob", "küche/temp"]
    lines = "a\ufffd[2J\ufffdb\ufffdc/temp\t1\ufffd2\nküche/temp\t21.5\n"
    assert shell.run("get", "+/temp", *PATIENT) == (0, lines.encode(), "")
    assert shell.run("get", "blob", "--raw", *PATIENT) == (0, 256 * BINARY, "")
    first, blob, _ = map(json.loads, shell.run("get", "--json", *PATIENT)[1].splitlines())
    assert (first["event"], first["key"], first["text"]) == ("value", STEERING, "1\n2")
    assert (first["author"], base64.b64decode(blob["base64"])) == (str(shell.ids[0]), 256 * BINARY)
    assert shell.run("get", "cellar/temp", *PATIENT) == (cli.MISSING, b"", "dtt: cellar/temp has no value\n")

    code, _, errors = shell.run("set", "blob", "-m", "", "--stores", "2", "--wait", "1", "--log", tmp_path / "own")
    assert (code, "--stores 2" in errors) == (cli.NOBODY, True), errors


def test_content_as_shells_give_it(shell: Shell, tmp_path: Path) -> None:
    offline = ("--log", tmp_path / "log", "--wait", "0")
    assert shell.run("set", "echo", *offline, input=b"21.5\n")[0] == 0
    assert shell.run("set", "hyphens", "--message=--", *offline)[0] == 0
    assert shell.run("set", "two", "--message=a\n\n", *offline)[0] == 0
    assert shell.run("get", *offline) == (0, "echo\t21.5\nhyphens\t--\ntwo\ta\ufffd\n".encode(), "")
    assert shell.run("get", "echo", "--raw", *offline) == (0, b"21.5\n", "")
    assert json.loads(shell.run("get", "echo", "--json", *offline)[1])["text"] == "21.5\n"


def test_a_filter_deletes_every_key_that_matches(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(log=tmp_path / "log")
    for key in "kitchen/temp", *(f"cellar/{number}" for number in range(300)):
        topic.set(key, b"1")
    assert shell.run("delete", "--filter", "cellar/#", "--stores", "1", *PATIENT) == (0, b"deleted keys: 300\n", "")
    assert list(topic.values(wait=False)) == ["kitchen/temp"]
    assert shell.run("delete", "--filter", "cellar/#", *PATIENT) == (0, b"deleted keys: 0\n", "")
    assert shell.run("delete", "kitchen/#", *PATIENT)[0] == 2, "a key is never taken for a filter"


@needs_faketime
def test_a_confirmed_write_beats_one_from_a_clock_that_was_ahead(shell: Shell, tmp_path: Path) -> None:
    ahead = [*with_clock(FAKETIME="+10y"), *DTT, "set", str(shell.ticket), "key", "-m", "ahead", "--wait", "0"]
    subprocess.run([*ahead, "--log", tmp_path / "keeper", *here(shell.testnet)], check=True)
    write = ("key", "--log", tmp_path / "cron", "--stores", "1")
    code, _, errors = shell.run("set", *write, "-m", "alone", "--wait", "0")
    assert (code, "written, but" in errors) == (cli.NOBODY, True), errors
    keeper = shell.member(log=tmp_path / "keeper")
    assert shell.run("set", *write, "-m", "now", *PATIENT) == (0, b"", "")
    assert keeper.values(wait=False)["key"].content == b"now"


@needs_faketime
@pytest.mark.parametrize("member_has_log", [True, False])
def test_a_write_with_only_a_log_beats_such_a_value_too(shell: Shell, tmp_path: Path, member_has_log: bool) -> None:
    member = shell.member(log=tmp_path / "keeper") if member_has_log else shell.member()
    _events = member.events()
    for key in "valve", "lamp":
        ahead = [*with_clock(FAKETIME="+2m"), *DTT, "set", str(shell.ticket), key, "-m", "ahead", *PATIENT]
        subprocess.run([*ahead, *here(shell.testnet)], check=True)

    device = ("--log", tmp_path / "outbox", *PATIENT)
    assert shell.run("set", "valve", "-m", "closed", *device) == (0, b"", "")
    assert shell.run("delete", "lamp", *device) == (0, b"", "")
    assert {key: value.content for key, value in member.values(wait=False).items()} == {"valve": b"closed"}


@pytest.mark.parametrize("write", [("set", "-m", "open"), ("delete",)], ids=["set", "delete"])
def test_a_write_does_not_replace_the_answer_of_a_device(shell: Shell, tmp_path: Path, write: tuple[str, ...]) -> None:
    device = shell.member(log=tmp_path / "device")
    orders: list[str] = []

    def answer(watch: Iterable[dtt.Value]) -> None:
        for value in watch:
            if value.content != b"done":
                orders.append(value.key)
                device.set(value.key, b"done")

    keys = [f"valve/{number}" for number in range(4)]
    with ThreadPoolExecutor(1) as pool, device.watch() as watch:
        answering = pool.submit(answer, watch)
        for key in keys:
            device.set(key, b"done")
            assert shell.run(write[0], key, *write[1:], "--log", tmp_path / "outbox", *PATIENT) == (0, b"", "")
        eventually(lambda: keys[-1] in orders, "the device has the last order")
    answering.result()
    assert orders == keys


def run_here(shell: Shell, monkeypatch: pytest.MonkeyPatch, *words: str) -> int:
    monkeypatch.setattr(_session, "exit_on_signals", lambda: None)
    line = [*words, "--ticket-file", str(shell.ticket_file), *PATIENT, *here(shell.testnet)]
    return _values.run(cli.parser().parse_args(line))


@one_way("the command runs in the process of the tests")
@pytest.mark.parametrize("has_log", [False, True])
def test_a_write_succeeds_although_its_only_reader_closes_after_confirming(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_log: bool
) -> None:
    reader = shell.member()
    reader.get("key")
    is_confirmed = _values._is_confirmed

    def confirm_and_close(writing: _dtt.Call[None]) -> bool:
        result = is_confirmed(writing)
        reader.close()
        return result

    monkeypatch.setattr(_values, "_is_confirmed", confirm_and_close)
    log = ["--log", str(tmp_path / "outbox")] if has_log else []
    assert run_here(shell, monkeypatch, "set", "key", "-m", "once", *log) == 0


@one_way("the command runs in the process of the tests")
def test_a_signal_during_the_wait_for_members_leaves_the_write_in_the_log(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def terminate(*_arguments: object) -> None:
        raise SystemExit(cli.TERMINATED)

    monkeypatch.setattr(_values.WriteValue, "_begin_lookup", terminate)
    log = ("--log", str(tmp_path / "outbox"))
    with pytest.raises(SystemExit):
        run_here(shell, monkeypatch, "set", "key", "-m", "kept", *log)
    assert shell.run("get", *log, "--wait", "0") == (0, b"key\tkept\n", "")


@one_way("the job runs in the process of the tests")
def test_a_job_that_its_holder_cancels_leaves_the_write_in_the_log(shell: Shell, tmp_path: Path) -> None:
    with blocking.Node(shell.testnet.node_config()) as node, node.join(shell.ticket, log=tmp_path / "log") as topic:
        scope = Scope()
        host = Host(node, scope.topic(topic), tmp_path / "log", holders_topic=topic)
        scope.cancel()
        with pytest.raises(Canceled):
            _values.WriteValue(PATIENCE, True, 0, "key", b"kept")._write_after_lookup(host, 0)
        assert topic.local_values()["key"].content == b"kept"


@needs_faketime
def test_a_write_outside_of_the_filters_beats_one_from_a_clock_that_was_ahead(shell: Shell, tmp_path: Path) -> None:
    keeper = shell.member(log=tmp_path / "keeper")
    ahead = [*with_clock(FAKETIME="+2m"), *DTT, "set", str(shell.ticket), "status/7", "-m", "ahead", *PATIENT]
    subprocess.run([*ahead, *here(shell.testnet)], check=True)
    (tmp_path / "options").write_text("values.keys=settings/7\n")
    device = ("--config", tmp_path / "options", "--log", tmp_path / "outbox", *PATIENT)
    assert shell.run("set", "status/7", "-m", "now", *device) == (0, b"", "")
    assert keeper.values(wait=False)["status/7"].content == b"now"


def test_a_device_writes_a_key_outside_of_its_filters(shell: Shell, tmp_path: Path) -> None:
    keeper = shell.member(log=tmp_path / "keeper")
    keeper.set("status/7", b"old")
    (tmp_path / "options").write_text("values.keys=settings/7\n")
    device = ("--config", tmp_path / "options", "--log", tmp_path / "outbox", *PATIENT)
    assert shell.run("set", "status/7", "-m", "new", "--stores", "1", *device) == (0, b"", "")
    assert keeper.values(wait=False)["status/7"].content == b"new"
    code, _, errors = shell.run("get", "settings/8", *device)
    assert (code, "values.keys" in errors) == (2, True), errors


def test_a_write_succeeds_alone_only_with_a_log(shell: Shell, tmp_path: Path) -> None:
    log = ("--log", tmp_path / "log")
    for words in ("set", "key", "-m", "1"), ("get",):
        code, _, errors = shell.run(*words, "--wait", "0")
        assert (code, "nobody is there" in errors) == (cli.NOBODY, True), errors
    code, _, errors = shell.run("set", "key", "-m", "offline", "--wait", "0", *log)
    assert (code, "it is in the log" in errors) == (0, True), errors
    assert shell.run("get", "--wait", "0", *log) == (0, b"key\toffline\n", "")
    assert shell.run("log check", *log) == (0, b"messages: 0, bytes: 0, missing: 0, values: 1\n", "")
    code, output, errors = shell.run("log export", *log)
    assert (code, json.loads(output)["key"], json.loads(output)["text"]) == (0, "key", "offline"), errors

    watch = shell.member().watch("key", PATIENCE)
    assert shell.run("set", "other", "-m", "online", *PATIENT, *log) == (0, b"", "")
    assert next(watch).content == b"offline"


def test_beyond_a_limit_the_error_comes_before_any_wait(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "config").write_text("values.size = 1KiB")
    small = ("--log", str(tmp_path / "log"), "--config", str(tmp_path / "config"))
    for words, content, expected, told in (
        (("set", "key"), bytes(65537), 1, "65537 bytes or more are given, the limit is 65536 bytes"),
        (("set", 256 * "k"), b"", 2, "key: 256 bytes, 1 to 255"),
        (("set", "key", *small), bytes(1024), cli.REFUSED, "the limit is 1024 bytes"),
        (("delete", "a\udcff"), b"", 2, "UTF-8"),
        (("get", "#/a"), b"", 2, "filter: "),
    ):
        code, _, errors = shell.run(*words, "--wait", "1h", input=content)
        assert (code, told in errors) == (expected, True), errors


@one_way("the watch is the holder")
def test_watches_and_writes_go_through_the_holder_of_a_key(shell: Shell, tmp_path: Path) -> None:
    topic, key = shell.member(log=tmp_path / "log"), ("--key-file", tmp_path / "key")
    topic.set("a", b"present")
    holder = shell.start("get", "--watch", *key)
    eventually(lambda: is_held(tmp_path / "key"), "it holds the key")
    shared = shell.start("get", "a", "--watch", "--json", *key)
    assert holder.stdout is not None
    assert shared.stdout is not None
    assert (holder.stdout.readline(), json.loads(shared.stdout.readline())["text"]) == (b"a\tpresent\n", "present")
    assert shell.run("set", "b", "-m", "shared", *key, *PATIENT) == (0, b"", "")
    assert shell.run("get", "b", *key, *PATIENT) == (0, b"b\tshared\n", "")
    code, _, errors = shell.run("delete", "c", "--stores", "2", "--wait", "1", *key)
    assert (code, "written, but" in errors) == (cli.NOBODY, True), errors
    assert shell.run("delete", "a", *key, *PATIENT) == (0, b"", "")
    assert [holder.stdout.readline() for _ in range(3)] == [b"b\tshared\n", b"c\n", b"a\n"]
    deleted = json.loads(shared.stdout.readline())
    assert (deleted["event"], deleted["author"]) == ("deleted", str(_key_file.key(str(tmp_path / "key")).id))
    shared.stdout.close()
    assert shared.wait(PATIENCE) == cli.BROKEN_PIPE
    holder.send_signal(signal.SIGTERM)
    assert ended(holder)[0] == cli.TERMINATED


@pytest.mark.parametrize("has_log", [False, True])
def test_a_watch_prints_a_write_and_confirms_nothing(shell: Shell, tmp_path: Path, has_log: bool) -> None:
    topic = shell.member(log=tmp_path / "log")
    topic.set("key", b"present")
    watch = shell.start("get", "--watch", *(["--log", str(tmp_path / "own")] if has_log else []))
    assert watch.stdout is not None
    assert watch.stdout.readline() == b"key\tpresent\n"
    with pytest.raises(dtt.UnconfirmedError):
        topic.set("key", b"changed", stores=0, timeout=1)
    assert watch.stdout.readline() == b"key\tchanged\n"
    shell.stack.enter_context(shell.member().watch())
    topic.set("key", b"confirmed", stores=0, timeout=PATIENCE)


def test_the_key_follows_the_topic_wherever_the_options_stand() -> None:
    def parsed(line: str) -> tuple[object, str]:
        options = cli.parser().parse_args(line.split())
        word = _options.word_after_topic(options)
        return options.name, word

    assert parsed("set name --secret-file secret key -m 1") == ("name", "key")
    assert parsed("delete --ticket-file ticket -- -key") == (None, "-key")
    assert parsed("get name --json") == ("name", "#")
    for line, told in (
        ("set name", "KEY is needed"),
        ("delete name key --filter a/#", "KEY is given as well"),
        ("set --ticket-file ticket key 1", "--message"),
        (f"set --ticket-file ticket {dtt.Ticket.create()}", "KEY: a ticket is given"),
    ):
        with pytest.raises(dtt.InvalidArgumentError, match=told):
            parsed(line)


def test_get_fetches_only_the_key_that_it_prints(shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    keeper = shell.member(log=tmp_path / "log")
    for key in "kitchen/temp", "photos/1", "photos/2", "a,b=c":
        keeper.set(key, b"1")
    assert shell.run("get", "a,b=c", *PATIENT) == (0, b"a,b=c\t1\n", "")

    fetched = []
    monkeypatch.setattr(_values.GetValues, "run", lambda _, turns, __: fetched.append(fetch(turns.acquire().topic)))
    monkeypatch.setattr(_session, "exit_on_signals", lambda: None)

    def fetch(topic: blocking.Topic) -> int:
        topic.values("kitchen/temp", timeout=PATIENCE)
        return topic.stats().value_keys

    line = ["get", "kitchen/temp", "--ticket-file", str(shell.ticket_file), *here(shell.testnet)]
    assert (_values.run(cli.parser().parse_args(line)), fetched) == (0, [1])
