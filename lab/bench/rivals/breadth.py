"""Measures each feature through each interface, beside NATS. `make bench NAME=breadth` builds the libraries, and starts it.

It needs root, and the path of dtt-lab-net in $DTT_LAB_NET. The columns of a row take turns, so that a change in the machine's
load affects all. In target/rivals, breadth.md gets the medians, and breadth-ranges.md the least and the most.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from breadth_columns import INTERFACES, Builds, Column, build_stage
from breadth_command import CommandStage
from breadth_nats import NatsStage
from breadth_rows import Nats, Row, all_rows
from breadth_stage import Stage
from compare import cells, line
from hosts import BUILD, World
from rows import Figures

CORNER = "µs for one: processor / elapsed"


def existing_path(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text).resolve()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("beginnings", nargs="*", metavar="BEGINNING", help="measure the rows whose names begin so")
    add_repeatable = partial(parser.add_argument, action="append", default=[])
    add_repeatable("--interface", choices=INTERFACES, help="measure only this one (default: all that have a build)")
    add_build = partial(add_repeatable, type=existing_path, metavar="PATH")
    add_build("--library", required=True, help="a libdtt.so, for C, Go and Java. The first also runs the DHT")
    add_build("--package", help="a folder that contains the Python package, for asyncio, blocking and command")
    add_build("--node-library", help="a libdtt_node.so")
    parser.add_argument("--jar", type=existing_path, metavar="PATH", help="dtt's jar, for the classes of Java")
    parser.add_argument("--runs", type=int, default=3, help="the runs of each row (default: 3)")
    parser.add_argument("--scale", type=float, default=1, help="a factor for all counts, such as 0.02 for a trial")
    parser.epilog = (
        "--interface, --library, --package and --node-library can be repeated. Each build gets its own columns."
    )
    arguments = parser.parse_intermixed_args()
    if arguments.runs < 1 or arguments.scale <= 0:
        parser.error("--runs and --scale must be positive")
    if "DTT_LAB_NET" not in os.environ:
        parser.error("$DTT_LAB_NET must name the program dtt-lab-net")
    return arguments


def select_rows(beginnings: list[str], scale: float) -> list[Row]:
    rows = all_rows(scale)
    names = [row.name for row in rows]
    for beginning in beginnings:
        if not any(name.startswith(beginning) for name in names):
            sys.exit(f"no row begins with {beginning!r}. The rows are:\n" + "\n".join(names))
    return [row for row in rows if not beginnings or row.name.startswith(tuple(beginnings))]


def select_columns(interfaces: list[str], builds: Builds) -> list[Column]:
    for interface in interfaces:
        if not builds.columns(interface):
            sys.exit(f"the interface {interface} lacks its build: see --help")
    chosen = [interface for interface in INTERFACES if not interfaces or interface in interfaces]
    return [column for interface in chosen for column in builds.columns(interface)]


def job_of(row: Row, stage: Stage) -> Callable[[], None] | None:
    """None if the row does not apply to the stage's interface."""
    if isinstance(stage, CommandStage):
        return partial(row.command_job, stage, row.count, row.size) if row.command_job else None
    if isinstance(stage, NatsStage) and row.nats is Nats.NO_COUNTERPART:
        return None
    return partial(row.job, stage, row.count, row.size)


def measure(row: Row, stages: dict[Column, Stage], runs: int) -> list[list[Figures]]:
    """The runs of each column. A failed run has no figures, and is its column's last, since it may have waited for long."""
    results: dict[Column, list[Figures]] = {column: [] for column in stages}
    for column, stage in list(stages.items()) * runs:
        job = job_of(row, stage)
        if job is None or not all(results[column]):
            continue
        if isinstance(stage, NatsStage):
            stage.flushes = row.nats is Nats.WITH_FLUSH
        try:
            with stage.run() as figures:
                job()
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            print(f"{row.name}, {column.title}: {error!r}", file=sys.stderr)
            figures = {}
        results[column].append(figures)
    return list(results.values())


def median_and_range(runs: list[Figures]) -> tuple[str, str]:
    processor = cells(runs, "processor")
    elapsed = cells(runs, "elapsed")
    if not runs or not all(runs):
        return processor
    return f"{processor[0]} / {elapsed[0]}", f"{processor[1]} / {elapsed[1]}"


def report(rows: list[Row], stages: dict[Column, Stage], runs: int) -> bool:
    """Prints each row once it is measured. Returns whether all runs have succeeded."""
    medians = [f"- {column.title}: {column.build}" for column in stages if column.build]
    medians += ["", line(CORNER, (column.title for column in stages)), "|---|" + "--:|" * len(stages)]
    ranges = medians.copy()
    print(*medians, sep="\n", flush=True)

    has_succeeded = True
    for row in rows:
        results = measure(row, stages, runs)
        has_succeeded &= all(all(column) for column in results)
        texts = [median_and_range(column) for column in results]
        medians.append(line(row.name, (median for median, _ in texts)))
        ranges.append(line(row.name, (extremes for _, extremes in texts)))
        print(medians[-1], flush=True)

    (BUILD / "breadth.md").write_text("\n".join(medians) + "\n")
    (BUILD / "breadth-ranges.md").write_text("\n".join(ranges) + "\n")
    return has_succeeded


def main() -> int:
    arguments = parse_arguments()
    builds = Builds(arguments.library, arguments.package, arguments.node_library, arguments.jar)
    rows = select_rows(arguments.beginnings, arguments.scale)
    columns = select_columns(arguments.interface, builds)
    BUILD.mkdir(parents=True, exist_ok=True)

    with contextlib.ExitStack() as stack:
        # The folder for temporary files may be in memory, where a flush costs nothing.
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=BUILD)))
        world = stack.enter_context(World("dtt", "near", builds.libraries[0]))
        world.wire(2)
        stages = {column: build_stage(column, builds, world.spaces, work) for column in columns}
        for stage in stages.values():
            stack.callback(stage.end)
        return 0 if report(rows, stages, arguments.runs) else 1


if __name__ == "__main__":
    sys.exit(main())
