"""The processes of one column of breadth.py, and the measurement of what they do."""

from __future__ import annotations

import contextlib
import os
import resource
import select
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from breadth_programs import Program
from hosts import BUILD, Host
from members import NET, offline_options

#: The seconds after which an order counts as failed, for example because its last message never comes.
PATIENCE = 60
#: The processes are at rest once they use less than a twentieth of this many seconds.
REST = 0.01
#: The seconds after which a measurement no longer waits for rest.
LONGEST_UNREST = 2
#: What comes before the slash in the keys of values.
PREFIX = "keys"


@dataclass(frozen=True)
class Filling:
    """What a log has before the measurement begins: the result of the order ``send`` or ``set``."""

    order: str
    count: int
    size: int


@dataclass(frozen=True)
class Log:
    """A log that is not open, and the ticket of its topic."""

    path: Path
    ticket: str


class Member(Host):
    """A process in a network namespace. breadth_members/orders.py has the orders that it obeys."""

    def __init__(self, program: Program, space: str, address: str) -> None:
        pipe = subprocess.PIPE
        command: Program = ["ip", "netns", "exec", space, *program]
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, cwd=BUILD)
        super().__init__(self.process)
        self.address = address
        self.id = ""
        self.is_open = False

    def begin(self, order: str, numbers: range = range(0), size: int = 0, text: object = "") -> None:
        print(order, numbers.start, len(numbers), size, text, file=self.input, flush=True)

    def finish(self) -> str:
        if not select.select([self.output], [], [], PATIENCE)[0]:
            raise TimeoutError(f"no answer in {PATIENCE} s")
        line = self.output.readline()
        if not line:
            raise ValueError("a member has ended")
        return line.removesuffix("\n")

    def do(self, order: str, numbers: range = range(0), size: int = 0, text: object = "") -> str:
        self.begin(order, numbers, size, text)
        return self.finish()

    def close(self) -> None:
        self.do("close")
        self.is_open = False

    def end(self) -> None:
        self.process.kill()
        self.process.communicate()


class Stage:
    """Two members of dtt, each on its own host.

    Their processes serve all rows, so that Java and Node.js are measured with compiled code, as in a program that has run
    for a while. Each run of a row gets new nodes, a new topic and a new folder.
    """

    def __init__(self, program: Program, spaces: list[str], work: Path) -> None:
        self.program = program
        self.spaces = spaces
        self.work = work
        self.members: list[Member] = []
        self.filled_logs: dict[Filling, Log] = {}

    @contextlib.contextmanager
    def run(self) -> Iterator[dict[str, float]]:
        """Surrounds one run of a row, and yields the figures that ``measure`` fills in."""
        self.figures: dict[str, float] = {}
        self.ticket = ""
        with tempfile.TemporaryDirectory(dir=self.work) as folder:
            self.folder = Path(folder)
            try:
                self.start_members()
                yield self.figures
                self.close_members()
            except BaseException:
                # A member may be in the middle of an order, so the next run starts new ones.
                self.end()
                raise

    def start_members(self) -> None:
        if not self.members:
            self.members = [Member(self.program, self.spaces[host], f"{NET}{host + 1}") for host in (0, 1)]
            self.first, self.second = self.members
            # An answer shows that the start is over, which must not count for a row.
            for member in self.members:
                member.do("create")

    def close_members(self) -> None:
        for member in self.members:
            if member.is_open:
                member.close()

    def end(self) -> None:
        for member in self.members:
            member.end()
        self.members = []

    def new_log(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self.folder), "log")

    def options(self, member: Member, log: Path | None, is_reader: bool) -> list[str]:
        options = [offline_options(member.address)]
        if log:
            options.append(f"log.path={log}")
        if is_reader:
            options.append("log.reader=reader")
        return options

    def open(self, member: Member, log: Path | None = None, is_reader: bool = False) -> None:
        """Starts a node, and joins the run's topic. The next member gets a ticket with this one's address."""
        ticket = self.ticket or member.do("create")
        member.id = member.do("open", text=",".join(self.options(member, log, is_reader)))
        member.is_open = True
        self.ticket = member.do("join", text=ticket)

    def open_both(self, first_log: Path | None = None, second_log: Path | None = None, is_reader: bool = False) -> None:
        self.open(self.first, first_log)
        self.open(self.second, second_log, is_reader)
        for member in self.members:
            member.do("joined")

    def copy_of_log(self, filling: Filling) -> Path:
        """A new copy of a log with this filling, whose topic becomes that of the run. Only the first call writes the log."""
        if filling not in self.filled_logs:
            self.filled_logs[filling] = self.write_log(filling)
        original = self.filled_logs[filling]
        self.ticket = original.ticket

        copy = self.new_log()
        shutil.copytree(original.path.parent, copy.parent, dirs_exist_ok=True)
        # Otherwise the row's first flush would also write the copy to disk.
        for path in copy.parent.iterdir():
            flush_file(path)
        return copy

    def write_log(self, filling: Filling) -> Log:
        log = Log(Path(tempfile.mkdtemp(dir=self.work), "log"), self.first.do("create"))
        self.first.do("open", text=",".join(self.options(self.first, log.path, is_reader=False)))
        self.first.do("join", text=log.ticket)
        self.first.do(filling.order, range(filling.count), filling.size, PREFIX)
        self.first.close()
        return log

    def open_filled(self, member: Member, filling: Filling) -> None:
        """For a member that stays alone. A second member's catch-up would wait for the log's writer, which is offline."""
        self.open(member, self.copy_of_log(filling))

    def open_and_fill(self, member: Member, filling: Filling) -> None:
        self.open(member, self.new_log())
        member.do(filling.order, range(filling.count), filling.size, PREFIX)
        member.do("flush")

    def processes(self) -> list[Host]:
        return list(self.members)

    def processor_seconds(self) -> float:
        """Of the members, of a server, and of the child processes that have ended, which are the runs of the command."""
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        running_ms = sum(process.processor_ms() for process in self.processes())
        return running_ms / 1e3 + ended.ru_utime + ended.ru_stime

    def processor_seconds_at_rest(self) -> float:
        """Waits for the work in the background, which belongs to the calls that have caused it."""
        end = time.monotonic() + LONGEST_UNREST
        seconds = self.processor_seconds()
        while True:
            time.sleep(REST)
            earlier = seconds
            seconds = self.processor_seconds()
            if seconds - earlier < REST / 20 or time.monotonic() > end:
                return seconds

    @contextlib.contextmanager
    def measure(self, operations: int = 1) -> Iterator[None]:
        """Sets the run's figures to the microseconds for one of the block's operations."""
        processor_before = self.processor_seconds_at_rest()
        began = time.monotonic()
        yield
        elapsed = time.monotonic() - began
        processor = self.processor_seconds_at_rest() - processor_before
        self.figures["processor"] = processor * 1e6 / operations
        self.figures["elapsed"] = elapsed * 1e6 / operations


def flush_file(path: Path) -> None:
    with path.open("rb") as file:
        os.fsync(file.fileno())
