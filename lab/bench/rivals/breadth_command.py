"""What the rows of breadth.py do with the command `dtt`. The other member is written in C.

Each job measures one run of the command, from its start to its exit.
"""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from breadth_jobs import begin_saving, bursts, check_backup, check_file, random_file
from breadth_programs import Program
from breadth_stage import PATIENCE, PREFIX, Filling, Stage
from members import offline_options


def content(number: int, size: int) -> bytes:
    """As in breadth_members/orders.py."""
    return (b"%016d" % number).ljust(size, b".")


def lines(numbers: range, size: int) -> bytes:
    return b"".join(content(number, size) + b"\n" for number in numbers)


def check_output(found: bytes, expected: bytes) -> None:
    if found != expected:
        raise ValueError(f"the command has printed {len(found)} bytes that are wrong: {found[:100]!r}")


class CommandStage(Stage):
    """The command runs on the host of the first member, which only fills logs."""

    def __init__(self, program: Program, spaces: list[str], work: Path, command: Program) -> None:
        super().__init__(program, spaces, work)
        self.command = command

    @contextlib.contextmanager
    def started(self, name: str, *arguments: object) -> Iterator[IO[bytes]]:
        """Starts a command on the run's topic, yields its input, and waits for its exit. ``printed`` then has its output."""
        ticket = self.folder / "ticket"
        ticket.write_text(self.ticket)
        variables = f"DTT_CONFIG={offline_options(self.first.address)}", f"XDG_STATE_HOME={self.folder}"
        surroundings = "ip", "netns", "exec", self.spaces[0], "timeout", PATIENCE, "env", *variables
        words = *surroundings, *self.command, *name.split(), "--ticket-file", ticket, *arguments

        with (self.folder / "output").open("wb") as output:
            process = subprocess.Popen([str(word) for word in words], stdin=subprocess.PIPE, stdout=output)
        with process:
            assert process.stdin is not None
            try:
                yield process.stdin
            except BaseException:
                # `timeout` passes this signal on to the command.
                process.terminate()
                raise
        if process.returncode != 0:
            raise ValueError(f"dtt {name} has exited with {process.returncode}")

    def call(self, name: str, *arguments: object, given: bytes = b"") -> None:
        with self.started(name, *arguments) as stdin:
            stdin.write(given)

    def printed(self) -> bytes:
        return (self.folder / "output").read_bytes()


def messages(stage: CommandStage, count: int, size: int, has_log: bool = False) -> None:
    stage.open(stage.second)
    stage.second.do("subscribe")
    log = ("--log", stage.new_log()) if has_log else ()
    with stage.measure(count), stage.started("pub", "--lines", *log) as stdin:
        for burst in bursts(range(count)):
            stage.second.begin("receive", burst, size)
            stdin.write(lines(burst, size))
            stdin.flush()
            stage.second.finish()


def lone_message(stage: CommandStage, _count: int, size: int) -> None:
    stage.open(stage.second)
    stage.second.do("subscribe")
    with stage.measure():
        stage.call("pub", given=content(0, size))
        stage.second.do("receive", range(1), size)


def confirm(stage: CommandStage, _count: int, size: int) -> None:
    stage.open(stage.second, stage.new_log())
    with stage.measure():
        stage.call("pub", "--stores", 1, given=content(0, size))
    stage.second.do("read_stored", range(1), size)


def read_stored(stage: CommandStage, count: int, size: int) -> None:
    log = stage.copy_of_log(Filling("send", count, size))
    with stage.measure(count):
        stage.call("sub", "--log", log, "--after", 0, "--count", count)
    check_output(stage.printed(), lines(range(count), size))


def back_up(stage: CommandStage, count: int, size: int) -> None:
    log = stage.copy_of_log(Filling("send", count, size))
    backup = stage.new_log()
    with stage.measure():
        stage.call("log backup", "--log", log, "--to", backup)
    check_backup(stage, backup, count, size)


def set_and_watch(stage: CommandStage, _count: int, size: int) -> None:
    stage.open(stage.second)
    stage.second.begin("watch", range(1), size, PREFIX)
    with stage.measure():
        stage.call("set", f"{PREFIX}/0", given=content(0, size))
        stage.second.finish()


def find(stage: CommandStage, count: int, size: int) -> None:
    stage.open_and_fill(stage.second, Filling("set", count, size))
    with stage.measure():
        stage.call("get", "--raw", f"{PREFIX}/0")
    check_output(stage.printed(), content(0, size))


def join_and_list(stage: CommandStage, count: int, size: int) -> None:
    stage.open_and_fill(stage.second, Filling("set", count, size))
    with stage.measure():
        stage.call("get")

    found = dict(line.split() for line in stage.printed().decode().splitlines())
    expected = {f"{PREFIX}/{number}": content(number, size).decode() for number in range(count)}
    if found != expected:
        raise ValueError("the command has printed wrong values")


def request(stage: CommandStage, _count: int, size: int) -> None:
    stage.open(stage.second)
    stage.second.do("serve")
    with stage.measure():
        stage.call("request", "--to", stage.second.id, given=content(0, size))
    check_output(stage.printed().removesuffix(b"\n"), content(0, size))


def members(stage: CommandStage, _count: int, _size: int) -> None:
    stage.open(stage.second)
    with stage.measure():
        stage.call("members")
    check_output(stage.printed().strip(), stage.second.id.encode())


def file(stage: CommandStage, _count: int, size: int) -> None:
    stage.open(stage.second, stage.new_log())
    sent = random_file(stage, size)
    begin_saving(stage)
    with stage.measure():
        stage.call("pub", "--log", stage.new_log(), "--file", sent)
        saved = stage.second.finish()
    check_file(sent, saved)
