"""A phone's everyday jobs on a weak link, beside one TCP connection that carries the same bytes on an equal link.

lab/README.md describes the jobs, the settings and the columns. It needs root, and dtt-lab-net in $DTT_LAB_NET.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import weak_cases
from hosts import BUILD, HERE, Host, World
from members import NET
from weak_cases import Case

NARROW_LINK = HERE.parents[2] / "tools/lab/narrow-link"
#: The rate of every link that is not weak.
FAST_MBIT = 1000
#: A new log first searches for other keepers, and the members exchange their neighbors. That takes less time than this.
SETTLE_TIME = 7
#: After `close`, the others get this many seconds to pass on what they have.
SPREAD_TIME = 6
POLL_INTERVAL = 0.1


@dataclass(frozen=True)
class Measurement:
    seconds: float
    tcp_seconds: float
    #: The bytes that a weak link has carried in the payload's direction, over the payload's size.
    copies: float
    #: False results, errors and unfinished work.
    faults: list[str]
    remark: str = ""

    @property
    def ratio(self) -> float:
        return self.seconds / self.tcp_seconds

    @property
    def is_slow(self) -> bool:
        return self.seconds > 1.5 * self.tcp_seconds + 2


def wait_until(is_done: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_INTERVAL)
    return True


class Trial:
    """One case on one build. The hosts are the keeper, the readers, the phone, and then the two ends of TCP."""

    def __init__(self, case: Case, world: World, folder: Path) -> None:
        self.case = case
        self.world = world
        self.folder = folder
        self.hosts: list[Host] = []
        self.node_ids: list[str] = []
        self.ticket = ""
        self.phone_log = str(folder / "phone") if case.log == "yes" else None
        world.spaces = world.lab(case.members + 2, case.rtt // 2, case.loss, FAST_MBIT).readline().split()

    def start_host(self, system: str, package: Path | None = None) -> Host:
        program = ["env", f"PYTHONPATH={package or ''}", sys.executable, "-B", HERE / "weak_members.py", system]
        self.hosts.append(self.world.start("ip", "netns", "exec", self.world.spaces[len(self.hosts)], *program))
        return self.hosts[-1]

    def address(self, host: Host) -> str:
        return f"{NET}{self.hosts.index(host) + 1}"

    def narrow(self, host: Host) -> None:
        namespace = self.world.spaces[self.hosts.index(host)]
        subprocess.run([NARROW_LINK, namespace, str(self.case.rate), str(self.case.queue)], check=True)

    def set_up(self, build: Path, release: Path | None) -> None:
        """The members meet while all links are fast."""
        team_package = release if self.case.old == "team" else build
        self.team = [self.start_host("dtt", team_package) for _ in range(self.case.members - 1)]
        self.phone = self.start_host("dtt", release if self.case.old == "phone" else build)
        self.node_ids = [host.ask("start", address=self.address(host)) for host in self.hosts]

        self.keeper, *readers = self.team
        self.keeper.ask("join", ticket=None, log=str(self.folder / "keeper"))
        self.ticket = self.keeper.ask("invite")
        for reader in readers:
            reader.ask("join", ticket=self.ticket, log=None)
            reader.ask("meet", addresses={})

        if self.case.job == "catch-up":
            self.publish(self.keeper)
            wait_until(lambda: not self.keeper.ask("progress")["is_working"], self.case.patience)
        else:
            self.phone.ask("join", ticket=self.ticket, log=self.phone_log)
            self.phone.ask("meet", addresses=dict(zip(self.node_ids, map(self.address, self.team), strict=False)))
        time.sleep(SETTLE_TIME)

    def publish(self, author: Host, then: str = "") -> None:
        author.ask("publish", count=self.case.count, size=self.case.size, then=then)

    def weak_members(self) -> list[Host]:
        if self.case.job == "serve":
            return self.team
        if self.case.job == "fan-out":
            return [*self.team[1:], self.phone]
        return [self.phone]

    def begin_job(self) -> tuple[Host, list[Host]]:
        """Returns the member whose calls have to end, and the members that have to receive all messages."""
        job, count, size = self.case.job, self.case.count, self.case.size
        if job in ("send", "serve", "close"):
            self.publish(self.phone, then={"send": "confirm", "serve": "", "close": "close"}[job])
            return self.phone, [] if job == "close" else self.team
        if job in ("receive", "fan-out"):
            author = self.keeper if job == "fan-out" else self.team[-1]
            self.publish(author)
            return author, self.weak_members()
        if job == "catch-up":
            self.phone.ask("join", ticket=self.ticket, log=self.phone_log, history=count)
            return self.keeper, [self.phone]
        if job == "value":
            self.phone.ask("set", count=count, size=size)
        else:
            self.phone.ask("request", node_id=self.node_ids[0], count=count, size=size)
        return self.phone, []

    def events(self, host: Host) -> Counter[str]:
        return Counter(host.ask("progress")["events"])

    def has_heard_of_all(self, host: Host) -> bool:
        events = self.events(host)
        return events["Received"] + events["Missed"] >= self.case.count

    def begin_tcp(self) -> Callable[[], float]:
        """Returns a function that waits for the transfer, and gives its seconds."""
        sender, receiver = self.start_host("tcp"), self.start_host("tcp")
        receiver.ask("listen", address=self.address(receiver), size=self.case.payload)
        sender.ask("connect", address=self.address(receiver))
        self.narrow(receiver if self.case.is_download else sender)
        began: float = sender.ask("send", size=self.case.payload)

        def seconds() -> float:
            if not wait_until(lambda: receiver.ask("end") is not None, self.case.patience):
                raise TimeoutError("TCP has not finished")
            return float(receiver.ask("end")) - began

        return seconds

    def measure(self) -> Measurement:
        tcp_seconds = self.begin_tcp()
        weak = self.weak_members()
        for host in weak:
            self.narrow(host)

        began = time.monotonic()
        caller, receivers = self.begin_job()

        def is_done() -> bool:
            progress = caller.ask("progress")
            return not progress["is_working"] and (progress["failure"] or all(map(self.has_heard_of_all, receivers)))

        has_finished = wait_until(is_done, self.case.patience)
        seconds = time.monotonic() - began
        carried = statistics.mean(host.bytes_sent("down0" if self.case.is_download else "up0") for host in weak)

        faults = [] if has_finished else ["unfinished"]
        if failure := caller.ask("progress")["failure"]:
            faults.append(failure)
        remark = ""
        if self.case.job == "close":
            # A member that has closed holds nothing, so `Missed` is true here.
            remark = self.delivered_after_closing()
        else:
            events = sum(map(self.events, [*self.team, self.phone]), Counter[str]())
            faults += [f"{events[name]} {name}" for name in ("Missed", "Lagged") if events[name]]
        return Measurement(seconds, tcp_seconds(), carried / self.case.payload, faults, remark)

    def delivered_after_closing(self) -> str:
        expected = self.case.count * len(self.team)

        def delivered() -> int:
            return sum(self.events(host)["Received"] for host in self.team)

        wait_until(lambda: delivered() == expected, self.case.queue + SPREAD_TIME)
        return f"{delivered()} of {expected} delivered"


def measure(case: Case, build: Path, release: Path | None) -> Measurement:
    # The logs are in memory, so that a busy disk delays no job.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder, World("dtt", "near") as world:
        trial = Trial(case, world, Path(folder))
        trial.set_up(build, release)
        return trial.measure()


def row(case: Case, build_number: int, measurement: Measurement) -> str:
    figures = [measurement.seconds, measurement.tcp_seconds, measurement.ratio, measurement.copies]
    columns = " | ".join(f"{figure:7.1f}" for figure in figures)
    remarks = ", ".join(filter(None, [*measurement.faults, measurement.remark]))
    return f"| {case.name:44} | {build_number:5} | {columns} | {remarks} |"


def summary(measurements: list[Measurement]) -> str:
    faulty = sum(bool(measurement.faults) for measurement in measurements)
    slow = sum(measurement.is_slow for measurement in measurements)
    text = f"of {len(measurements)} runs, {faulty} have a fault, and {slow} take over 1.5 times TCP's time plus 2 s"
    # A call that fails early would look fast.
    ratios = [it.ratio for it in measurements if it.is_slow or not it.faults]
    return f"{text}; median ratio {statistics.median(ratios):.1f}, worst {max(ratios):.1f}" if ratios else text


def package(text: str) -> Path:
    if not Path(text, "dtt/__init__.py").is_file():
        raise argparse.ArgumentTypeError(f"{text} is no folder with the package dtt")
    return Path(text).resolve()


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is given, at least 1 is needed")
    return int(text)


def parse_arguments() -> tuple[argparse.Namespace, list[Case]]:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", help="JOB,KB_PER_S,COUNT,BYTES[,SETTING=VALUE...]; by default 18 cases")
    parser.add_argument("--build", type=package, action="append", required=True, help="a folder for PYTHONPATH")
    parser.add_argument("--release", type=package, help="the folder for the members that the setting `old` names")
    parser.add_argument("--set", action="append", default=[], metavar="SETTING=VALUE", help="for all cases")
    parser.add_argument("--runs", type=positive, default=1, help="runs of each case on each build")
    parser.add_argument("--jobs", type=positive, default=3 * len(os.sched_getaffinity(0)), help="runs at once")
    options = parser.parse_intermixed_args()
    try:
        cases = [weak_cases.parse(",".join([text, *options.set])) for text in options.cases or weak_cases.STANDARD]
    except argparse.ArgumentTypeError as error:
        parser.error(str(error))
    if options.release is None and any(case.old != "nobody" for case in cases):
        parser.error("the setting `old` needs --release")
    if not os.access(os.environ.get("DTT_LAB_NET", ""), os.X_OK):
        parser.error("DTT_LAB_NET has to name the program dtt-lab-net")
    return options, cases


def main() -> None:
    options, cases = parse_arguments()
    builds = dict(enumerate(options.build, 1))
    BUILD.mkdir(parents=True, exist_ok=True)
    for number, build in builds.items():
        print(f"build {number}: {build}")
    print(f"\n| {'job,kB/s,count,bytes':44} | build | seconds |     TCP |   ratio |  copies | remarks |")
    print("|---|--:|--:|--:|--:|--:|---|", flush=True)

    timed: dict[int, list[Measurement]] = {number: [] for number in builds}
    has_failed = False
    with contextlib.ExitStack() as stack:
        pool = ThreadPoolExecutor(options.jobs)
        # After Ctrl-C, no further run may begin.
        stack.callback(pool.shutdown, cancel_futures=True)
        # The builds of a case start together, so that they meet the same load.
        runs = [(case, number) for case in cases for _ in range(options.runs) for number in builds]
        started = [pool.submit(measure, case, builds[number], options.release) for case, number in runs]
        for (case, number), future in zip(runs, started, strict=True):
            if error := future.exception():
                print(f"| {case.name:44} | {number:5} | | | | | could not run: {error!r} |", flush=True)
                has_failed = True
                continue
            measurement = future.result()
            print(row(case, number, measurement), flush=True)
            has_failed |= number == 1 and bool(measurement.faults)
            if case.job != "close":
                timed[number].append(measurement)

    print()
    for number, measurements in timed.items():
        if measurements:
            print(f"build {number}: {summary(measurements)}")
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
