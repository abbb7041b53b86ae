"""A phone's jobs on a weak link, beside one TCP connection that carries the same bytes on an equal link.

lab/README.md describes the jobs, the settings and the columns. It needs root, and dtt-lab-net in $DTT_LAB_NET.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import statistics
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import weak_cases
from hosts import BUILD, World
from weak_cases import Case
from weak_chat import ChatTrial
from weak_everyday import EverydayTrial
from weak_syncs import SyncTrial
from weak_trial import Measurement, Trial

TRIALS: dict[str, type[Trial]] = {
    **dict.fromkeys(weak_cases.EVERYDAY_JOBS, EverydayTrial),
    **dict.fromkeys(weak_cases.CHAT_JOBS, ChatTrial),
    **dict.fromkeys(weak_cases.SYNC_JOBS, SyncTrial),
}


def measure(case: Case, build: Path, release: Path | None) -> Measurement:
    # The logs are in memory, so that a busy disk delays no job.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder, World("dtt", "near") as world:
        trial = TRIALS[case.job](case, world, Path(folder))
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
    text = f"of {len(measurements)} runs, {faulty} have a fault, and {slow} take over 1.3 times TCP's time plus 2 s"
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
    parser.add_argument("cases", nargs="*", help="NAME or JOB,KB_PER_S,COUNT,BYTES, then [,SETTING=VALUE...]")
    parser.add_argument("--build", type=package, action="append", required=True, help="a folder for PYTHONPATH")
    parser.add_argument("--release", type=package, help="the folder for the members that the setting `old` names")
    parser.add_argument("--set", action="append", default=[], metavar="SETTING=VALUE", help="for all cases")
    parser.add_argument("--runs", type=positive, default=1, help="runs of each case on each build")
    parser.add_argument("--jobs", type=positive, default=3 * len(os.sched_getaffinity(0)), help="runs at once")
    options = parser.parse_intermixed_args()
    try:
        cases = weak_cases.select(options.cases, options.set)
    except argparse.ArgumentTypeError as error:
        parser.error(str(error))
    if options.release is None and any(case.old != "nobody" for case in cases):
        parser.error("the setting `old` needs --release")
    if not os.access(os.environ.get("DTT_LAB_NET", ""), os.X_OK):
        parser.error("DTT_LAB_NET has to name the program dtt-lab-net")
    if any(case.network != "open" for case in cases) and not shutil.which("iroh-relay"):
        parser.error("NATs need iroh-relay: tools/tool install iroh-relay, then PATH=$(tools/tool path)$PATH")
    return options, cases


def main() -> None:
    options, cases = parse_arguments()
    builds = dict(enumerate(options.build, 1))
    BUILD.mkdir(parents=True, exist_ok=True)
    for number, build in builds.items():
        print(f"build {number}: {build}")
    print(f"\n| {'name, or job,kB/s,count,bytes':44} | build | seconds |     TCP |   ratio |  copies | remarks |")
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
            # The summary compares the jobs that have the link to themselves, as TCP has.
            if case.job in weak_cases.EVERYDAY_JOBS and case.job != "close":
                timed[number].append(measurement)

    print()
    for number, measurements in timed.items():
        if measurements:
            print(f"build {number}: {summary(measurements)}")
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
