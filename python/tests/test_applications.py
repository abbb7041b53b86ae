"""The applications in examples/python, as processes that are killed and started again. And how much of them is plumbing."""

from __future__ import annotations

import ast
import contextlib
import io
import json
import os
import queue
import runpy
import signal
import subprocess
import sys
import threading
import tokenize
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import blocking

EXAMPLES = Path(__file__).parents[2] / "examples/python"

#: The functions that are plumbing as a whole: neither the application's own rules nor its interface. Elsewhere, each line counts
#: that uses something of the library.
PLUMBING = {
    "chat.py": {"node_config"},
    "shared_list.py": set[str](),
    "work_queue.py": {"serve", "hand_out", "answer"},
    "team_drop.py": {"fetch", "answer"},
}


class Program:
    """An application in a process of its own, and what it prints."""

    def __init__(self, testnet: dtt.Testnet, *arguments: str | Path) -> None:
        self.process = subprocess.Popen(
            [sys.executable, *map(str, arguments)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            env={**os.environ, "DTT_BOOTSTRAP": ",".join(testnet.bootstrap)},
        )
        self.lines: queue.Queue[str] = queue.Queue()
        self.printed: list[str] = []
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            self.lines.put(line.rstrip("\n"))

    def type(self, *lines: str) -> None:
        assert self.process.stdin
        self.process.stdin.write("".join(f"{line}\n" for line in lines))
        self.process.stdin.flush()

    def until(self, *parts: str) -> str:
        """Waits for a line that has all these parts."""
        while True:
            try:
                line = self.lines.get(timeout=PATIENCE)
            except queue.Empty:
                raise AssertionError(f"{parts} did not come after {self.printed}") from None
            self.printed.append(line)
            if all(part in line for part in parts):
                return line

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def close(self) -> None:
        """Ends the program with all that it has started."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.reader.join()
        for pipe in (self.process.stdin, self.process.stdout):
            if pipe:
                pipe.close()

    def end(self, by: Callable[[subprocess.Popen[str]], object]) -> int:
        """Ends the program in a regular way, and returns its exit code."""
        by(self.process)
        code = self.process.wait(PATIENCE)
        self.close()
        while not self.lines.empty():
            self.printed.append(self.lines.get())
        assert "Traceback" not in "\n".join(self.printed), self.printed
        return code


def ctrl_c(process: subprocess.Popen[str]) -> None:
    process.send_signal(signal.SIGINT)


def end_of_input(process: subprocess.Popen[str]) -> None:
    assert process.stdin
    process.stdin.close()


@pytest.fixture
def start(testnet: dtt.Testnet) -> Iterator[Callable[..., Program]]:
    programs: list[Program] = []

    def start(name: str, *arguments: str | Path) -> Program:
        programs.append(Program(testnet, EXAMPLES / name, *arguments))
        return programs[-1]

    yield start
    for program in programs:
        program.close()


@pytest.fixture
def ticket() -> dtt.Ticket:
    return dtt.Ticket.create("application")


def folder(tmp_path: Path, name: str, ticket: dtt.Ticket) -> Path:
    """A member's own folder. Returns the ticket's file in it."""
    file = tmp_path / name / "our.ticket"
    file.parent.mkdir()
    file.write_text(f"{ticket}\n")
    return file


def test_a_list_is_one_list_after_everybody_was_away(
    testnet: dtt.Testnet, start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket
) -> None:
    adas, bobs = folder(tmp_path, "ada", ticket), folder(tmp_path, "bob", ticket)
    ada = start("shared_list.py", adas, "Ada")
    ada.type("milk", "eggs", "/done 7", "/done", "/frobnicate", "/change 1", "x" * 501)
    for _ in range(5):
        ada.until("not done: ")
    ada.until("2 [ ] eggs (Ada)")
    ada.kill()
    # Nobody else is there, and she changes what Bob does not have yet.
    ada = start("shared_list.py", adas, "Ada")
    ada.until("2 [ ] eggs (Ada)")
    ada.type("/change 1 oat milk", "/done 2")
    ada.until("2 [x] eggs (Ada)")

    bob = start("shared_list.py", bobs, "Bob")
    bob.until("1 [ ] oat milk (Ada)")
    bob.until("2 [x] eggs (Ada)")
    with blocking.Node(testnet.node_config()) as node, node.join(ticket) as stranger:
        stranger.joined(PATIENCE)
        for rubbish in (
            b"\xff",
            b"[" * 100_000,
            b"{}",
            b'{"item": 1, "at": "x"}',
            b'{"item": "a", "at": 1e999, "text": "no"}',
        ):
            stranger.broadcast(rubbish)
        stranger.broadcast(b'{"item": "b", "at": 1, "text": "\\u001b[2J", "by": 7}')
        ada.until("3 [ ] \N{REPLACEMENT CHARACTER}[2J ()")
        bob.until("3 [ ] \N{REPLACEMENT CHARACTER}[2J ()")
    ada.kill()
    bob.type("/clear", "tea", "/remove 3")
    bob.until("4 [ ] tea (Bob)")
    ada = start("shared_list.py", adas, "Ada")
    # Numbers are those of this program.
    ada.until("tea (Bob)")
    ada.type("/list")
    ada.until("--- 2 on the list")
    ada.until("oat milk (Ada)")
    ada.until("tea (Bob)")
    assert (ada.end(ctrl_c), bob.end(end_of_input)) == (0, 0)


def test_each_job_is_done_whoever_is_killed(start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket) -> None:
    file = folder(tmp_path, "lab", ticket)
    runs, go = tmp_path / "runs", tmp_path / "go"
    # Writes down that it runs. A job that waits does so until there is the file `go`.
    waits = f"case $job in wait*) while [ ! -e {go} ]; do sleep 0.05; done;; esac"
    program = f'read job; echo "$job" >> {runs}; {waits}; echo "did $job"; [ "$job" != bad ]'
    work = ("work_queue.py", "work", file, "sh", "-c", program)
    first, second = start(*work), start(*work)
    submitter = start("work_queue.py", "submit", file)
    submitter.type("one", "bad", "wait 1", "wait 2", "/data/a.png", "/nothing")
    submitter.until("/nothing is unknown")
    submitter.until("2: failed on", "with code 1. did bad")
    for worker in (first, second):
        worker.until("begins: wait")
    other = start("work_queue.py", "submit", file)
    assert other.end(end_of_input) == 1
    assert "locked" in other.printed[-1]

    submitter.kill()
    lost = "wait 1" if "begins: wait 1" in first.printed else "wait 2"
    first.kill()
    submitter = start("work_queue.py", "submit", file)
    submitter.type("/status")
    while " 0 others are here" in submitter.until(" open, "):
        submitter.type("/status")
    third = start(*work)
    third.until(f"begins: {lost}")
    go.touch()
    assert submitter.end(end_of_input) == 1
    assert "work_queue: failed jobs: 1, rejected lines: 0" in submitter.printed
    results = sorted(line for line in submitter.printed if "did" in line)
    assert results == ["3: did wait 1", "4: did wait 2", "5: did /data/a.png"], submitter.printed
    # The submitter's restart has repeated no job. Only that of the worker that was killed ran twice.
    assert sorted(runs.read_text().splitlines()) == sorted(["one", "bad", "wait 1", "wait 2", "/data/a.png", lost])
    submitter = start("work_queue.py", "submit", file)
    submitter.type("/retry", "/status")
    submitter.until("4 done, 0 failed, 1 open")
    submitter.until("2: failed on")
    assert [program.end(ctrl_c) for program in (submitter, second, third)] == [0, 0, 0]


def test_a_file_comes_whoever_is_killed_and_the_chat_goes_on(
    start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket
) -> None:
    adas, bobs, cids = (folder(tmp_path, name, ticket) for name in ("ada", "bob", "cid"))
    film = tmp_path / "film"
    film.write_bytes(os.urandom(60_000_000))
    ada = start("team_drop.py", adas, "Ada")
    ada.type("good morning", "/drop /nowhere", "/get 1", "/nothing", f"/drop {film}", "/files")
    for _ in range(3):
        ada.until("* not done: ")
    bob = start("team_drop.py", bobs, "Bob")
    bob.until("Ada: good morning")
    bob.until("Ada: offers film (60,000,000 bytes): /get 1")
    ada.until("* Bob is here")
    bob.type("/get 1")
    [part] = wait_for_part(bobs)
    bob.kill()
    come = part.stat().st_size
    assert 0 < come < film.stat().st_size, "it was killed in the middle"

    bob = start("team_drop.py", bobs, "Bob")
    bob.until("Ada: offers film")
    bob.type("/files")
    bob.until("1 film, ", f" {100 * come // 60_000_000} % are here")
    bob.type("/get 1", "/get 1")
    bob.until("* not done: this file is here, or on its way")
    bob.until("* film is here: ")
    assert (bobs.with_suffix(".files") / "film").read_bytes() == film.read_bytes()
    ada.kill()
    # The owner has gone. Whoever has the file gives it, also after a restart.
    assert bob.end(ctrl_c) == 0
    bob = start("team_drop.py", bobs, "Bob")
    cid = start("team_drop.py", cids, "Cid")
    cid.until("Ada: good morning")
    cid.until("Ada: offers film")
    cid.type("/get 1", "/who")
    cid.until("Cid, ", "Bob")
    cid.until("* film is here: ")
    cid.type("thanks")
    assert bob.until("thanks") == "Cid: thanks"
    assert cid.end(end_of_input) == 0
    bob.until("* Cid has left")
    assert bob.end(ctrl_c) == 0


@pytest.mark.parametrize("name", ["shared_list.py", "team_drop.py"])
def test_the_runs_of_a_member_are_one_author(
    testnet: dtt.Testnet, start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket, name: str
) -> None:
    """Only the messages of one author keep their order."""
    file = folder(tmp_path, "ada", ticket)
    for line in ("first", "second"):
        ada = start(name, os.path.relpath(file), "Ada")
        ada.type(line)
        assert ada.end(end_of_input) == 0

    with blocking.Node(testnet.node_config()) as node, node.join(ticket, log=file.with_suffix(".log")) as topic:
        first, second = (event for event in topic.stored_after() if isinstance(event, dtt.Received))
    assert first.author == second.author


def wait_for_part(ticket: Path) -> list[Path]:
    """Waits until the first bytes of a file are there."""

    def parts() -> list[Path]:
        return [part for part in ticket.with_suffix(".files").glob(".*.part") if part.stat().st_size > 0]

    eventually(lambda: parts() != [], "a file comes")
    return parts()


@pytest.mark.parametrize("name", ["shared_list.py", "team_drop.py", "work_queue.py"])
def test_wrong_use_is_told_in_a_line(start: Callable[..., Program], tmp_path: Path, name: str) -> None:
    before, after = (["work"], ["cat"]) if name == "work_queue.py" else ([], ["Ada"])
    wrong = tmp_path / "wrong.ticket"
    wrong.write_text("dtt")
    for file, told in ((tmp_path / "none", "No such file"), (wrong, "ticket: ")):
        program = start(name, *before, file, *after)
        assert program.end(end_of_input) == 1
        assert len(program.printed) == 1, program.printed
        assert told in program.printed[0]
    program = start(name)
    assert program.end(end_of_input) == 1
    assert any(line.startswith("usage: ") for line in program.printed)


def test_a_work_queue_without_failures_exits_with_0(
    start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket
) -> None:
    assert start("work_queue.py", "submit", folder(tmp_path, "lab", ticket)).end(end_of_input) == 0


def test_a_dashboard_gets_the_readings_from_while_it_was_off(
    start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket
) -> None:
    sensors, displays = folder(tmp_path, "sensor", ticket), folder(tmp_path, "display", ticket)
    sensor = start("dashboard.py", "sensor", sensors, "kitchen/temp")
    display = start("dashboard.py", "display", displays)
    # The display prints a reading only after it has committed the one before.
    sensor.type("19", "20")
    display.until("reading: kitchen/temp 20")
    assert (display.end(ctrl_c), sensor.end(end_of_input)) == (0, 0)
    # The sensor starts while it is alone, and is killed before anybody has its readings.
    sensor = start("dashboard.py", "sensor", sensors, "kitchen/temp")
    sensor.type("21", "22")
    sensor.until("stored 22")
    sensor.kill()

    start("dashboard.py", "sensor", sensors, "kitchen/temp")
    display = start("dashboard.py", "display", displays)
    while not {"now: kitchen/temp 22", "reading: kitchen/temp 22"} <= set(display.printed):
        display.until("")
    assert display.end(ctrl_c) == 0
    readings = [line for line in display.printed if not line.startswith("now: ")]
    expected = [f"reading: kitchen/temp {reading}" for reading in (20, 21, 22)]
    assert readings in (expected[1:], expected), "Ctrl-C may have come before the commit of 20"


@pytest.mark.parametrize(("is_log_replaced", "first_reading"), [(False, "new"), (True, "shown")])
def test_a_dashboard_continues_after_the_cursor_file_of_its_earlier_version(
    testnet: dtt.Testnet,
    start: Callable[..., Program],
    tmp_path: Path,
    ticket: dtt.Ticket,
    is_log_replaced: bool,
    first_reading: str,
) -> None:
    file = folder(tmp_path, "display", ticket)
    saved = file.with_suffix(".cursor")
    with blocking.Node(testnet.node_config()) as node, node.join(ticket, log=file.with_suffix(".log")) as topic:
        topic.broadcast("shown")
        cursor = topic.cursor_before(0)
        topic.broadcast("new")
    cursor_of_another_log = cursor // 2
    saved.write_text(str(cursor_of_another_log if is_log_replaced else cursor))

    display = start("dashboard.py", "display", file)
    assert display.until("reading: ") == f"reading: {first_reading}"
    assert not saved.exists()


def test_a_report_succeeds_only_if_a_keeper_has_it(
    testnet: dtt.Testnet, start: Callable[..., Program], tmp_path: Path, ticket: dtt.Ticket
) -> None:
    file = folder(tmp_path, "job", ticket)
    with blocking.Node(testnet.node_config()) as node:
        with node.join(ticket):
            job = start("report.py", file, "lost", "3")
            job.until("no keeper has confirmed the report")
            assert job.end(end_of_input) == 1
        with node.join(ticket, log=tmp_path / "keeper.log") as keeper:
            assert start("report.py", file, "backed up", str(PATIENCE)).end(end_of_input) == 0
            stored = [event.content for event in keeper.stored_after() if isinstance(event, dtt.Received)]
    assert stored == [b"backed up"]


def test_a_fleet_gets_its_commands_and_a_stolen_device_does_not(start: Callable[..., Program], tmp_path: Path) -> None:
    file = tmp_path / "server/ticket"
    server = start("fleet.py", "server", file.parent)
    ids = {name: start("fleet.py", "id", tmp_path / name).until("") for name in ("kept", "stolen")}
    server.type(*(f"/admit {device}" for device in ids.values()), "/admit nobody", "factory reset")
    server.until("failed: ")
    server.until("done: factory reset")
    kept, stolen = (start("fleet.py", "device", tmp_path / name, file) for name in ids)
    kept.until("skipped a command")
    stolen.until("skipped a command")

    server.type("one")
    kept.until("command: one")
    stolen.until("command: one")
    assert "command: factory reset" not in kept.printed
    # The device prints a command only after it has committed the one before.
    server.type("harmless")
    kept.until("command: harmless")
    assert kept.end(ctrl_c) == 0

    server.type(f"/remove {ids['stolen']}", "two")
    server.until("done: two")
    stolen.until("the topic has closed")
    assert stolen.end(end_of_input) == 1
    assert "command: two" not in stolen.printed
    kept = start("fleet.py", "device", tmp_path / "kept", file)
    kept.until("command: two")
    assert kept.printed in (["command: two"], ["command: harmless", "command: two"])


def test_persian_and_joined_emoji_are_shown_as_they_are() -> None:
    printable = runpy.run_path(str(EXAMPLES / "chat.py"))["printable"]
    text = "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645 \U0001f469\u200d\U0001f4bb\u00a0\U0001faea"
    assert printable(text) == text
    assert printable("\x1b\x9b\u202e\n\t", keep="\t") == "\ufffd\ufffd\ufffd\ufffd\t"


def code_lines(source: str) -> set[int]:
    """The numbers of all lines but blank ones, comments and documentation."""
    nothing = {tokenize.COMMENT, tokenize.NL, tokenize.NEWLINE, tokenize.INDENT, tokenize.DEDENT, tokenize.ENDMARKER}
    tokens = [token for token in tokenize.generate_tokens(io.StringIO(source).readline) if token.type not in nothing]
    lines = {number for token in tokens for number in range(token.start[0], token.end[0] + 1)}
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str):
            lines -= set(range(node.lineno, (node.end_lineno or 0) + 1))
    return lines


def uses(tree: ast.AST) -> Iterator[int]:
    """The lines that use something of dtt, of a node or of a topic. Signatures, and which errors are caught, do not count."""
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.arguments) or (isinstance(tree, ast.ExceptHandler) and node is tree.type):
            continue
        if isinstance(node, ast.Attribute) and ast.unparse(node.value) in ("dtt", "node", "topic", "self.topic"):
            yield node.lineno
        yield from uses(node)


def plumbing(source: str, functions: set[str]) -> set[int]:
    tree = ast.parse(source)
    found = set(uses(tree)) if functions != {"node_config"} else set[int]()
    of_source = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    named = [node for node in of_source if node.name in functions]
    assert {node.name for node in named} == functions
    return code_lines(source) & found.union(*(range(node.lineno, (node.end_lineno or 0) + 1) for node in named))


def test_the_applications_have_little_plumbing() -> None:
    lines = {name: len(plumbing((EXAMPLES / name).read_text(), functions)) for name, functions in PLUMBING.items()}
    assert sum(lines.values()) < 80, json.dumps(lines)
    # The measure sees what it has to see.
    assert plumbing("import dtt\n\ndef f(t: dtt.Topic):\n    'Text.'\n    return dtt.Node()  # why\n", set()) == {5}
    function = "def f():\n    '''Text.\n    More.'''\n\n    # Why.\n    return (1,\n        2)\n"
    assert plumbing(function, {"f"}) == {1, 6, 7}
