"""The exit codes of ``dtt pub`` and ``dtt sub`` answer for every message."""

from __future__ import annotations

import argparse
import random
import re
import signal
import threading
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from conftest import PATIENCE, eventually
from test_cli import here
from test_cli_scripts import PATIENT, Shell, announced, contents, ended

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _pub, _sub
from dtt.cli._shared import _content
from dtt.cli._shared._console import Terminal
from dtt.cli._shared._job import Host


def account(lines: list[bytes], delivered: set[bytes], code: int, errors: str) -> None:
    """The manual's rule: 0 answers for all lines, and 3 for those before the one that the error names."""
    if code != 0:
        named = re.search(r"confirmed line (\d+) of (\d+)", errors)
        assert code == cli.NOBODY and named is not None and int(named[2]) == len(lines), errors
        lines = lines[: int(named[1]) - 1]
    assert [line for line in lines if line not in delivered] == [], errors


class LossyTopic:
    """Loses some messages, and confirms the others."""

    max_message_size = 100

    def __init__(self, lost: set[bytes], is_joined: bool = True) -> None:
        self.lost, self.is_joined, self.author = lost, is_joined, dtt.SecretKey.generate().id
        self.sent: list[bytes] = []
        self.closed = threading.Event()

    def joined(self, _timeout: float) -> None:
        pass

    def broadcast(self, content: bytes) -> dtt.MessageId:
        self.sent.append(content)
        return dtt.MessageId(self.author, 1, len(self.sent) - 1)

    @property
    def _native(self) -> LossyTopic:
        return self

    def absent_keepers(self) -> None:
        pass

    def confirm(self, _author: dtt.NodeId, _session: int, number: int, _stores: int, _timeout: float) -> Any:
        def result() -> None:
            if self.sent[number] in self.lost:
                self.closed.wait()
                raise dtt.ClosedError

        return SimpleNamespace(done=lambda: True, result=result)

    def declines(self, _author: dtt.NodeId, _session: int, _number: int) -> list[str]:
        return []


def publish(
    topic: Any, batches: Iterator[list[bytes]], wait: float, monkeypatch: pytest.MonkeyPatch
) -> tuple[int, str]:
    monkeypatch.setattr(_content, "lines", lambda _: batches)
    options, node = argparse.Namespace(wait=wait, stores=0, lines=True), blocking.Node()
    try:
        outcome = _pub.Publish(wait, stores=0, has_log=False).run(Host(node, topic), Terminal(options))
    finally:
        topic.closed.set()
    problem = _pub.verdict([_pub.Outcome(**outcome)], options)
    return (0, "") if problem is None else (cli.NOBODY, problem)


def test_a_broadcast_that_times_out_is_repeated_within_the_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    class SlowTopic(LossyTopic):
        timeouts = 2

        def broadcast(self, content: bytes) -> dtt.MessageId:
            self.timeouts -= 1
            if self.timeouts >= 0:
                raise dtt.TimeoutError
            return super().broadcast(content)

    topic = SlowTopic(set())
    assert (publish(topic, iter([[b"one"]]), PATIENCE, monkeypatch), topic.sent) == ((0, ""), [b"one"])
    with pytest.raises(dtt.TimeoutError):
        publish(SlowTopic(set()), iter([[b"one"]]), 0, monkeypatch)


@pytest.mark.parametrize("seed", range(8))
def test_the_code_answers_for_each_line(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    draw, lines = random.Random(seed), [b"%d" % number for number in range(3000)]
    topic = LossyTopic(set(draw.sample(lines, seed % 3)))
    cuts = [0, *sorted(draw.sample(range(len(lines)), 4)), len(lines)]
    batches = (lines[cuts[place] : cuts[place + 1]] for place in range(5))
    code, errors = publish(topic, batches, 0 if topic.lost else PATIENCE, monkeypatch)
    assert (topic.sent, code) == (lines, cli.NOBODY if topic.lost else 0)
    account(lines, set(lines) - topic.lost, code, errors)


def test_lines_wait_for_a_member_in_bounded_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_pub, "MAX_HELD", 10 * (1 + _pub.LINE_OVERHEAD))
    topic, lines = LossyTopic(set(), is_joined=False), [bytes([letter]) for letter in b"abcdefghijkl"]
    sent_alone = []

    def batches() -> Iterator[list[bytes]]:
        # After two empty batches, the one before them has been dealt with.
        yield from (lines, [], [])
        sent_alone.extend(topic.sent)
        topic.is_joined = True
        eventually(lambda: topic.sent == lines, "the rest follows while the input is open")

    assert (publish(topic, batches(), PATIENCE, monkeypatch), sent_alone) == ((0, ""), [b"a", b"b"])


def test_a_line_that_the_reader_refuses_is_not_hidden_by_those_around_it(shell: Shell, tmp_path: Path) -> None:
    small = shell.testnet.node_config().with_options("delivery.max_payload=8KiB").topics
    topic, lines = shell.member(config=small), [b"first", bytes(20_000), b"last"]
    events, delivered = topic.events(), set()
    pub = shell.start("pub", "--lines", "--wait", "8")
    code, _, errors = ended(pub, b"\n".join(lines))
    while (event := events.get_nowait()) is not None:
        if isinstance(event, dtt.Received):
            delivered.add(event.content)
    assert code == cli.NOBODY, errors
    if "nobody is there" not in errors:
        account(lines, delivered, code, errors)


def test_a_stream_outlives_the_restart_of_its_reader(shell: Shell, tmp_path: Path) -> None:
    lines = [b"%d" % number for number in range(300)]
    first = shell.member(log=tmp_path / "inbox")
    pub = shell.start("pub", "--lines", *PATIENT)
    assert pub.stdin is not None
    pub.stdin.write(b"".join(line + b"\n" for line in lines[:100]))
    pub.stdin.flush()
    eventually(lambda: first.stats().received == 100, "the reader has the first lines")
    meeting = first.ticket(addresses=True)
    first.close()
    # This is more than a pipe holds, so it returns only if the command goes on reading.
    lines[100:200] = [line.ljust(2000) for line in lines[100:200]]
    pub.stdin.write(b"".join(line + b"\n" for line in lines[100:200]))
    pub.stdin.flush()
    shell.ticket = meeting
    second = shell.member(log=tmp_path / "inbox")
    code, _, errors = ended(pub, b"\n".join(lines[200:]))
    assert code == 0, errors
    second.flush()
    account(lines, {entry.content for entry in second.stored_after() if isinstance(entry, dtt.Received)}, code, errors)


def test_a_log_that_has_dropped_unconfirmed_lines_is_no_success(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "options").write_text("log.size = 1MiB")
    log, lines = ("--log", tmp_path / "outbox"), [(b"%d" % number).ljust(3000) for number in range(600)]
    arguments = ("--lines", *log, "--config", tmp_path / "options", "--wait", "0")
    code, _, errors = shell.run("pub", *arguments, input=b"\n".join(lines))
    assert (code, "the log has dropped" in errors) == (cli.NOBODY, True), errors
    # What an earlier run has lost is not held against this one.
    assert shell.run("pub", *arguments, input=b"one\ntwo")[0] == 0
    assert contents(shell.run("log export", *log)[1].splitlines(True)[-1]) == [b"two"]


def test_pub_tells_a_loss_of_earlier_runs_from_a_timeout(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "options").write_text("log.size = 1MiB")
    arguments = ("--lines", "--log", tmp_path / "outbox", "--config", tmp_path / "options")
    assert shell.run("pub", *arguments, "--wait", "0", input=b"\n".join([b"x" * 30_000] * 60))[0] == cli.NOBODY
    code, _, errors = shell.run("pub", *arguments, "--wait", "0.5")
    assert (code, "are lost" in errors, "members get it when" in errors) == (0, False, True), errors
    shell.member(log=tmp_path / "keeper")
    code, _, errors = shell.run("pub", *arguments, *PATIENT)
    assert (code, "earlier runs are lost" in errors, "members get it when" in errors) == (6, True, False), errors
    assert shell.run("pub", *arguments, *PATIENT) == (0, b"", "")


def test_a_message_that_the_keeper_declines_is_no_success_although_the_log_has_it(shell: Shell, tmp_path: Path) -> None:
    small = shell.testnet.node_config().with_options("delivery.max_payload=8KiB").topics
    shell.member(config=small, log=tmp_path / "keeper")
    code, _, errors = shell.run("pub", "--log", tmp_path / "outbox", "--wait", "10", input=bytes(20_000))
    assert (code, f"the keeper {shell.ids[0]} has declined" in errors) == (cli.NOBODY, True), errors


def test_a_service_alone_confirms_nothing_and_still_answers(shell: Shell) -> None:
    announced(shell.start("reply", "--", "cat"))
    assert shell.run("request", "-m", "hello", *PATIENT) == (0, b"hello", "")
    assert shell.run("pub", "-m", "alarm", "--wait", "2")[0] == cli.NOBODY


@pytest.mark.parametrize(
    ("gap", "blames_reader"), [(None, False), (dtt.Lagged(None), False), (dtt.Lagged(3), True)], ids=str
)
@pytest.mark.parametrize("has_log", [False, True])
def test_caught_up_means_no_gap_and_only_a_counted_lag_is_the_readers_fault(
    shell: Shell,
    tmp_path: Path,
    capfd: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    gap: dtt.Lagged | None,
    blames_reader: bool,
    has_log: bool,
) -> None:
    events: list[dtt.Event] = [dtt.Received(b"one", dtt.SecretKey.generate().id), dtt.HistoryEnd()]
    events[1:1] = [] if gap is None else [gap]

    def subscribe(_topic: blocking.Topic, *_: object) -> Iterator[dtt.Event]:
        return iter(events)

    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(_sub, "_events", subscribe)
    start = ["--log", str(tmp_path / "log")] if has_log else ["--history", "5"]
    code = cli.main(["sub", "--ticket-file", str(shell.ticket_file), "--until-caught-up", *start, *here(shell.testnet)])
    output, errors = capfd.readouterr()
    assert (code, output, "too slowly" in errors) == (0 if gap is None else cli.MISSING, "one\n", blames_reader)
