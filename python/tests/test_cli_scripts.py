"""The commands for scripts and services: pub, sub, members, request, reply, keep and log."""

from __future__ import annotations

import base64
import contextlib
import json
import logging
import re
import shlex
import signal
import stat
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, eventually
from holders import SHARED, ThroughHolder, one_way
from test_cli import DTT, free_port, here

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _log, _reply, _sub
from dtt.cli._shared import _configs, _content

BINARY = bytes(range(256))
PATIENT = ("--wait", str(PATIENCE))
MANUAL = [Path(__file__).parents[2] / "docs/reference" / name for name in ("command.md", "services.md")]


class Shell:
    """Runs commands on one topic of the testnet."""

    def __init__(
        self, testnet: dtt.Testnet, folder: Path, stack: contextlib.ExitStack, uses_holders: bool = False
    ) -> None:
        self.uses_holders, self.through_holders = uses_holders, 0
        self.testnet, self.stack, self.ticket_file = testnet, stack, folder / "our.ticket"
        self.ticket = dtt.Ticket.create()
        #: The program that starts the commands, such as one that puts them into a sandbox.
        self.prefix: list[str] = []
        self.ids: list[dtt.NodeId] = []
        self.ticket_file.write_text(str(self.ticket))

    def member(self, **options: Any) -> blocking.Topic:
        """A member in this process. Commands dial it at once, and need not wait for the DHT."""
        node = self.stack.enter_context(blocking.Node(self.testnet.node_config()))
        topic = self.stack.enter_context(node.join(self.ticket, **options))
        self.ids.append(node.id)
        self.ticket = topic.ticket(addresses=True)
        self.ticket_file.write_text(str(self.ticket))
        return topic

    def start(self, command: str, *arguments: str | Path, **streams: Any) -> subprocess.Popen[bytes]:
        topic = [] if command in ("keep", "status", "accept") else ["--ticket-file", str(self.ticket_file)]
        network = [] if command.startswith(("log", "status")) else here(self.testnet)
        line, pipe = [*command.split(), *topic, *network, *map(str, arguments)], subprocess.PIPE
        streams = {"stdin": pipe, "stdout": pipe, "stderr": pipe, **streams}
        process: subprocess.Popen[bytes]
        if self.uses_holders and line[0] in SHARED and is_valid(line):
            process = ThroughHolder(line, self.ticket, here(self.testnet), **streams)
            self.through_holders += process.has_holder
        else:
            process = subprocess.Popen([*self.prefix, *DTT, *line], **streams)
        self.stack.callback(self.stack.enter_context(process).kill)
        return process

    def run(self, command: str, *arguments: str | Path, input: bytes = b"") -> tuple[int, bytes, str]:
        return ended(self.start(command, *arguments), input)


def is_valid(arguments: list[str]) -> bool:
    try:
        cli.parser().parse_args(arguments)
    except SystemExit:
        return False
    return True


def ended(process: subprocess.Popen[bytes], input: bytes | None = b"") -> tuple[int, bytes, str]:
    output, errors = process.communicate(input, 2 * PATIENCE)
    assert b"Traceback" not in errors, errors.decode()
    assert re.search(b"dtt[a-z2-7]{40}", output + errors) is None
    return process.returncode, output, errors.decode()


def announced(service: subprocess.Popen[bytes]) -> dtt.NodeId:
    """Waits until a service is ready, and returns its id."""
    assert service.stderr is not None
    line = service.stderr.readline().decode()
    assert " as " in line, line
    if "keeping" in line and "--http" not in str(service.args):
        assert b"the limits of each topic" in service.stderr.readline()
    return dtt.NodeId(line.split()[-1])


def messages(topic: blocking.Topic) -> Iterator[bytes]:
    return (event.content for event in topic.events(PATIENCE) if isinstance(event, dtt.Received))


def contents(output: bytes) -> list[bytes]:
    lines = [json.loads(line) for line in output.splitlines()]
    return [line["text"].encode() if "text" in line else base64.b64decode(line["base64"]) for line in lines]


def test_pub_and_sub_carry_any_bytes(shell: Shell) -> None:
    topic, large = shell.member(log=shell.ticket_file.with_name("log")), 1000 * BINARY
    assert shell.run("pub", *PATIENT, input=large) == (0, b"", "")
    heard = messages(topic)
    assert next(heard) == large
    lines = [b"\xff\r", b"", *(b"%d" % number for number in range(500))]
    assert shell.run("pub", "--lines", *PATIENT, input=b"\n".join(lines)) == (0, b"", "")
    assert [next(heard) for _ in lines] == lines

    shell.ticket = dtt.Ticket.create()
    topic = shell.member()
    for content in (BINARY, b"two"):
        topic.broadcast(content)
    plain, raw = (shell.start("sub", "--history", "5", "--count", "2", *form) for form in ([], ["--raw"]))
    endless = shell.start("sub", "--history", "5", "--json")
    assert ended(plain) == (0, BINARY + b"\ntwo\n", "")
    assert ended(raw) == (0, BINARY + b"two", "")
    assert endless.stdout is not None
    assert contents(endless.stdout.readline() + endless.stdout.readline()) == [BINARY, b"two"]
    endless.terminate()
    assert ended(endless) == (cli.TERMINATED, b"", "")


def test_with_nobody_there_the_code_is_3(shell: Shell) -> None:
    started = []
    for command in ("pub", "sub", "members", "request"):
        # Each has a topic of its own, or they would find each other.
        shell.ticket_file = shell.ticket_file.with_name(command)
        shell.ticket_file.write_text(str(dtt.Ticket.create()))
        started.append(shell.start(command, "--wait", "0.1"))
    for code, output, errors in map(ended, started):
        assert (code, output, "(--wait)" in errors) == (cli.NOBODY, b"", True), errors


def test_a_timeout_without_the_internet_says_nothing_of_the_dht(shell: Shell, tmp_path: Path) -> None:
    started = []
    for command, *words in ("members",), ("set", "key", "--stores", "1", "--log", f"{tmp_path}/log"), ("chat",):
        started.append(shell.start(command, *words, "--no-internet", "--wait", "2"))
    for code, _, errors in [ended(process, b"unheard\n") for process in started]:
        assert (code, "DHT" in errors) == (cli.NOBODY, False), errors


def test_pub_fails_if_the_member_that_is_there_does_not_take_the_message(shell: Shell) -> None:
    shell.stack.enter_context(shell.member().events())
    options = shell.ticket_file.with_name("options")
    options.write_text("unsigned_messages = TRUE  # the member refuses these\n")
    code, _, errors = shell.run("pub", "--config", options, "-m", "lost", "--wait", "2")
    assert code == cli.NOBODY, errors


def test_a_log_has_what_pub_sent_alone(shell: Shell, tmp_path: Path) -> None:
    log = ("--log", tmp_path / "log")
    code, _, errors = shell.run("pub", *log, "--wait", "0", "--lines", input=b"one\n\xff\nthree\n")
    assert (code, "it is in the log" in errors) == (0, True)
    code, output, errors = shell.run("log export", *log)
    assert (code, contents(output), errors) == (0, [b"one", b"\xff", b"three"], "")
    cursor = json.loads(output.splitlines()[0])["cursor"]
    assert shell.run("sub", *log, "--after", cursor, "--count", "2") == (0, b"\xff\nthree\n", "")
    code, output, errors = shell.run("log check", *log)
    assert (code, output) == (0, b"messages: 3, bytes: 9, missing: 0\n")
    assert errors.startswith("dtt: waiting for a keeper's confirmation: 3 messages, ") and errors.count("\n") == 1

    (tmp_path / "rubbish").write_bytes(100 * BINARY)
    shell.ticket_file.write_text(str(dtt.Ticket.create()))
    told = {"log": "no message of this topic", "none": "no such log", "rubbish": "the log "}
    for name, check in {name: shell.start("log check", "--log", tmp_path / name) for name in told}.items():
        code, _, errors = ended(check)
        assert (code, told[name] in errors) == (1, True), errors
    assert not (tmp_path / "none").exists()


#: What ``dtt reply`` runs.
PROGRAM = """
import os, signal, sys, time
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
request = sys.stdin.buffer.read()
if request == b"fail": sys.exit(7)
if request == b"who": request = os.environ["DTT_AUTHOR"].encode()
while request == b"flood": os.write(1, bytes(65536))
if request.startswith(b"hang "):
    os.symlink(str(os.getpid()), request[5:])
    time.sleep(1000)
sys.stdout.buffer.write(request + sys.argv[1].encode())
"""


def test_reply_runs_a_program_for_each_request(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    reply = shell.start("reply", "--nick", "echo", "--timeout", "1000", "--", sys.executable, "-c", PROGRAM, "$HOME;")
    service = announced(reply)
    eventually(lambda: [member.nick for member in topic.members()] == ["echo"], "it is a member")
    large = 2000 * BINARY
    anyone, failing = shell.start("request", *PATIENT), shell.start("request", "--to", "echo", "-m", "fail", *PATIENT)
    assert ended(anyone, large) == (0, large + b"$HOME;", "")
    code, output, errors = ended(failing)
    assert (code, output, "exited with code 7" in errors) == (cli.REFUSED, b"", True), errors
    assert topic.request(service, b"who", PATIENCE) == f"{shell.ids[0]}$HOME;".encode()
    with pytest.raises(dtt.RefusedError, match="the limit is 1048576 bytes"):
        topic.request(service, b"flood", PATIENCE)

    def hang() -> None:
        with contextlib.suppress(dtt.DttError):
            topic.request(service, b"hang " + bytes(tmp_path / "pid"), PATIENCE)

    (asking := threading.Thread(target=hang)).start()
    eventually((tmp_path / "pid").is_symlink, "the program runs")
    reply.terminate()
    assert reply.stderr is not None
    next(line for line in reply.stderr if b"A second signal kills them" in line)
    reply.terminate()
    # The program shares the error output, which would not end if the program still ran.
    assert ended(reply)[:2] == (0, b"")
    asking.join()


def test_reply_answers_while_a_background_child_lives_on(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    shell.stack.callback((tmp_path / "go").touch)
    script = 'cd "$0"; (until [ -e go ]; do sleep 0.1; done; seq 100000 && touch done) & echo started'
    service = announced(shell.start("reply", "--", "sh", "-c", script, tmp_path))
    topic.joined(PATIENCE)
    assert topic.request(service, bytes(1 << 20), PATIENCE) == b"started\n"
    (tmp_path / "go").touch()
    eventually((tmp_path / "done").exists, "the child writes more than a pipe holds, and ends")


def test_reply_starts_no_command_for_a_caller_that_has_gone(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    shell.stack.callback((tmp_path / "go").touch)
    script = 'cd "$0"; cat >>ran; until [ -e go ]; do sleep 0.1; done; cat ran'
    reply = shell.start("reply", "--jobs", "1", "--timeout", str(PATIENCE), "--", "sh", "-c", script, tmp_path)
    service = announced(reply)
    first = shell.start("request", "--to", str(service), "-m", "first ", "--timeout", "1h", *PATIENT)
    eventually((tmp_path / "ran").exists, "the only job runs")
    with pytest.raises(dtt.TimeoutError):
        topic.request(service, b"abandoned ", 3)
    assert reply.stderr is not None
    assert b"its caller has gone" in reply.stderr.readline()
    (tmp_path / "go").touch()
    assert ended(first) == (0, b"first ", "")
    assert topic.request(service, b"last", PATIENCE) == b"first last"


def test_a_request_goes_to_the_worker_that_is_free(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member(nick="other", on_request=lambda _: b"wrong nick")
    shell.stack.callback((tmp_path / "go").touch)
    worker = ("reply", "--nick", "worker", "--jobs", "1", "--no-queue", "--timeout", "1h", "--")
    script = 'cd "$0"; cat >>ran; until [ -e go ]; do sleep 0.1; done; cat ran'
    busy = announced(shell.start(*worker, "sh", "-c", script, tmp_path))
    first = shell.start("request", "--to", "worker", "-m", "first", "--timeout", "1h", *PATIENT)
    eventually((tmp_path / "ran").exists, "the only job runs")
    with pytest.raises(dtt.BusyError):
        topic.request(busy, b"declined", PATIENCE)
    second = shell.start("request", "--to", "worker", "-m", "second", "--show-member", *PATIENT)
    free = announced(shell.start(*worker, "cat"))
    code, output, errors = ended(second)
    assert (code, output, f"answered by {free}" in errors) == (0, b"second", True), errors
    (tmp_path / "go").touch()
    assert ended(first) == (0, b"first", "")


def test_a_service_that_is_told_to_stop_finishes_what_runs(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    shell.stack.callback((tmp_path / "go").touch)
    script = 'cd "$0"; cat >>ran; until [ -e go ]; do sleep 0.1; done; cat ran'
    reply = shell.start("reply", "--jobs", "1", "--timeout", "1h", "--", "sh", "-c", script, tmp_path)
    service = announced(reply)
    topic.joined(PATIENCE)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(topic.request, service, b"first", PATIENCE)
        eventually((tmp_path / "ran").exists, "the only job runs")
        queued = pool.submit(topic.request, service, b"queued", PATIENCE)
        reply.terminate()
        assert isinstance(queued.exception(), dtt.BusyError)
        with pytest.raises(dtt.BusyError):
            topic.request(service, b"late", PATIENCE)
        (tmp_path / "go").touch()
        assert running.result() == b"first"
    assert ended(reply)[0] == 0


def test_an_answer_may_fill_its_limit() -> None:
    program, author = _reply._Program(["cat"], jobs=1, timeout=PATIENCE, limit=65530), dtt.SecretKey.generate().id
    for size in (0, 65530):
        assert program.answer(dtt.Request(author, bytes(size))) == bytes(size)
    with pytest.raises(dtt.RefusedError, match="the limit is 65530 bytes"):
        program.answer(dtt.Request(author, bytes(65531)))


def test_members_are_listed_and_a_request_tells_why_it_has_no_answer(shell: Shell) -> None:
    done = threading.Event()
    shell.stack.callback(done.set)
    shell.member(nick="slow\x1b", status=b"\xff", on_request=lambda _: bytes(done.wait()))
    plain, as_json = shell.start("members", *PATIENT), shell.start("members", "--json", *PATIENT)
    slow = shell.start("request", "--to", "slow\x1b", "--timeout", "1", "-m", "", *PATIENT)
    absent = shell.start("request", "--to", str(dtt.SecretKey.generate().id), "--wait", "1", "-m", "")
    assert re.search("^[0-9a-f]{64}\tslow\ufffd\t\ufffd$", ended(plain)[1].decode(), re.MULTILINE)
    listed = [json.loads(line) for line in ended(as_json)[1].splitlines()]
    assert [one["status"] for one in listed if one["nick"] == "slow\x1b"] == [{"base64": "/w=="}]
    assert (ended(slow)[0], ended(absent)[0]) == (cli.NO_ANSWER, cli.NOBODY)


def test_a_keeper_stores_messages_and_introduces_members(shell: Shell, tmp_path: Path) -> None:
    folder, more = tmp_path / "keeper", tmp_path / "more"
    more.mkdir()
    (more / "other").write_text(str(dtt.Ticket.create()))
    arguments = ("--dir", folder, "--port", str(free_port()), shell.ticket_file, more)
    keeper = shell.start("keep", *arguments)
    first = announced(keeper)
    files = sorted((folder / "invitations").iterdir())
    assert [(file.name, stat.S_IMODE(file.stat().st_mode)) for file in files] == [
        ("other", 0o600),
        ("our.ticket", 0o600),
    ]
    other, ours = (dtt.Ticket(file.read_text()) for file in files)
    assert shell.run("pub", "--ticket-file", files[1], "-m", "kept", *PATIENT) == (0, b"", "")
    assert shell.run("log check", "--log", folder / "messages") == (0, b"messages: 1, bytes: 4, missing: 0\n", "")
    keeper.terminate()
    assert ended(keeper) == (0, b"", "")

    keeper = shell.start("keep", *arguments)
    assert announced(keeper) == first
    # Each has a DHT of its own, so only the keeper can bring them together.
    alone = shell.testnet.node_config().with_options("dht.bootstrap=none,dht.server_mode=true,dht.port=0")
    with blocking.Node(alone) as ann, blocking.Node(alone) as bob:
        inbox = ann.join(ours, log=tmp_path / "inbox").events(PATIENCE, after=None)
        assert next(event.content for event in inbox if isinstance(event, dtt.Received)) == b"kept"
        hers, his = ann.join(other), bob.join(other)
        eventually(lambda: bob.id in hers.neighbors and ann.id in his.neighbors, "they meet")
    keeper.send_signal(signal.SIGTERM)
    assert ended(keeper) == (0, b"", "")


def test_a_program_that_takes_too_long_is_killed() -> None:
    request = dtt.Request(dtt.SecretKey.generate().id, bytes(1 << 20))
    program = _reply._Program(["sleep", "1000"], jobs=1, timeout=0.1, limit=10)
    with pytest.raises(dtt.RefusedError, match=r"killed after 0\.1 s"):
        program.answer(request)
    with program._turns, pytest.raises(dtt.RefusedError, match="has not run: no turn came"):
        program.answer(request)


@one_way("it runs the command in this process")
def test_missing_messages_make_the_code_6(
    shell: Shell, tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    author, topic = (
        dtt.SecretKey.generate().id,
        ["--ticket-file", str(shell.ticket_file), "--log", str(tmp_path / "log")],
    )
    events = [dtt.Missed(author, 0, 2, session=1), dtt.Received(b"after the gap", author)]
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(_sub, "_events", lambda *_: iter(events))
    monkeypatch.setattr(blocking.Topic, "stored_after", lambda _: contextlib.nullcontext(events))
    monkeypatch.setattr(_log, "LogCheck", lambda *found, real=_log.LogCheck: real(*found)._replace(missing=2))
    for command in (["sub", "--json", "--count", "1", *here(shell.testnet)], ["log", "export"]):
        assert cli.main([*command, *topic]) == cli.MISSING
        missed, message = map(json.loads, capfd.readouterr().out.splitlines())
        assert (missed["event"], missed["count"], message["text"]) == ("missed", 2, "after the gap")
    assert logging.getLogger("dtt").level == logging.NOTSET, "the command leaves the program's logging as it was"


def test_wrong_use_is_named_and_shows_no_ticket(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DTT_BOOTSTRAP", "127.0.0.1:1")
    monkeypatch.setenv("DTT_CONFIG", "lan=false")
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    ticket, empty, v1 = str(dtt.Ticket.create()), tmp_path / "empty", tmp_path / "v1"
    empty.mkdir()
    v1.write_text("protocol=v1")
    for arguments, code, told in (
        (["pub", "x", "hello"], 2, "the content comes by --message"),
        (["pub", "x", ticket], 2, "unrecognized arguments: <a ticket>"),
        (["pub", "--ticket-file", ticket], 1, "--ticket-file <a ticket>: No such file"),
        (["pub", "--ticket-file", "-"], 2, "--ticket-file: the standard input has the content"),
        (["pub", ticket, "--config", str(v1)], 2, "protocol: v1 is given, dtt pub needs v2"),
        (["sub", ticket, "--count", "0"], 2, "--count: '0' is given, 1 to "),
        (["sub", ticket, "--after", "0"], 2, "--log is needed as well"),
        (["sub", ticket, "--resume"], 2, "--resume: a cursor is a place in a log"),
        (["sub", ticket, "--until-caught-up"], 2, "--log, or --history of at least 1"),
        (["reply", ticket], 2, "-- COMMAND is needed"),
        (["reply", ticket, "cat"], 2, "the command comes after --"),
        (["reply", ticket, "--", "no such program"], 2, "COMMAND: no such program is no program"),
        (["keep", "--dir", str(empty), ticket], 2, "TICKETS: a ticket is given"),
        (["keep", "--dir", str(empty), str(empty)], 2, "at least 1 ticket is needed"),
        (["log", ticket], 2, "invalid choice"),
    ):
        try:
            found: object = cli.main(arguments)
        except SystemExit as error:
            found = error.code
        errors = capsys.readouterr().err
        assert (found, told in errors, ticket[3:30] in errors) == (code, True, False), errors


def test_input_past_the_limit_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "input").write_bytes(b"fits\ntoo long\nlater\n")
    with open(tmp_path / "input") as file, open("/dev/zero") as endless:
        monkeypatch.setattr(sys, "stdin", file)
        batches = _content.lines(4)
        assert next(batches) == [b"fits"]
        with pytest.raises(dtt.TooLargeError, match=r"a line of the input: 8 bytes .* the limit is 4 bytes"):
            next(batches)
        monkeypatch.setattr(sys, "stdin", endless)
        with pytest.raises(dtt.TooLargeError, match="the limit is 4 bytes"):
            _content.whole(cli.parser().parse_args(["pub", "x"]), 4)
        with pytest.raises(dtt.TooLargeError, match="the limit is 4 bytes"):
            list(_content.lines(4))


def test_options_may_have_comments_quotes_and_capitals(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = """\ufeff# it's a comment, with lan=true
        lan = FALSE   # here, too\r
        port_mapping="False", relays='disabled'
        dht.bootstrap = "127.0.0.1:1", "127.0.0.1:2"  # a "list"
        state_dir = TRUE
        log.path = "ann's #1"
    """
    (tmp_path / "options").write_text(text)
    for arguments, environment in ((["--config", str(tmp_path / "options")], ""), ([], text)):
        monkeypatch.setenv("DTT_CONFIG", environment)
        monkeypatch.delenv("DTT_BOOTSTRAP", raising=False)
        config = _configs.node(cli.parser().parse_args(["sub", "x", *arguments]))
        assert (config.lan, config.port_mapping, config.relays, config.state_dir) == (False, False, "disabled", "TRUE")
        assert (config.topics.dht.bootstrap, config.topics.log.path) == (("127.0.0.1:1", "127.0.0.1:2"), "ann's #1")
    monkeypatch.setenv("DTT_CONFIG", "state_dir=/a#b/it's")
    options = cli.parser().parse_args(["sub", "x", "--config", str(tmp_path / "options")])
    assert _configs.node(options).state_dir == "/a#b/it's"


def test_an_option_file_is_not_misread_in_silence(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def read(text: str) -> dtt.NodeConfig:
        (tmp_path / "options").write_text(text, encoding="utf-16")
        return _configs.node(cli.parser().parse_args(["sub", "x", "--config", str(tmp_path / "options")]))

    monkeypatch.setenv("HOME", str(tmp_path))
    config = read("log.path = ~/log\r\nRelays = none\r\nlog.size = 1GiB")
    assert (config.relays, config.topics.log) == ("disabled", dtt.LogConfig(path=f"{tmp_path}/log", size=1 << 30))
    with pytest.raises(dtt.InvalidArgumentError, match=r"^--config .* \(line 2\)$"):
        read("log.path = log\nrelays: disabled")
    read("state_dir = none")
    assert "--no-state" in capsys.readouterr().err


def test_the_manual_has_every_option_and_its_command_lines_parse(capsys: pytest.CaptureFixture[str]) -> None:
    manual = "".join(page.read_text() for page in MANUAL)
    commands = (
        "chat,pub,sub,members,request,reply,keep,mqtt,status,log export,log check,log backup,ticket,id,peek,testnet"
    )
    for (
        command
    ) in f"{commands},set,get,delete,create,invite,accept,cancel,grant,remove,collect,leave,list,gateway".split(","):
        with pytest.raises(SystemExit):
            cli.parser().parse_args([*command.split(), "--help"])
        for option in re.findall(r"--[a-z][a-z-]*[a-z]\b(?![-\n])", capsys.readouterr().out):
            assert f"`{option}" in manual or option == "--help", (command, option)
    lines = re.findall(r"^(?:ExecStart=\S*/|.*\| )?dtt ([a-z][^|>\n]*)", manual, re.MULTILINE)
    assert len(lines) > 10
    for line in lines:
        cli.parser().parse_args(shlex.split(line, comments=True))
