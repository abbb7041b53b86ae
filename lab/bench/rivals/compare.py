"""Measures libdtt beside gossipsub, zenoh and TCP. lab/bench/rivals/run gets those, and starts it.

The systems of a row take turns: first comes run 1 of each, then run 2. So a change in the machine's load affects all.
In target/rivals, report.md gets the medians, ranges.md the least and the most, and throughput.svg a plot.
"""

from __future__ import annotations

import argparse
import importlib
import statistics
import subprocess
import sys
import time
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

from hosts import BUILD, World
from rows import ROWS, SIZES, USUAL, Figures, Row

SYSTEMS = (*USUAL, "dtt-bbr", "tcp-bbr")


def measure(row: Row, system: str) -> Figures:
    """No figures if the system fails. A system is one of ``SYSTEMS``, or the path of another build of libdtt."""
    library = None if system in SYSTEMS else Path(system).resolve()
    try:
        with World("dtt" if library else system, row.link, library) as world:
            return row.measure(world)
    except (OSError, ValueError, IndexError, subprocess.SubprocessError) as error:
        print(f"{row.name}, {system}: {error!r}", file=sys.stderr)
        return {}


def medians(runs: list[Figures]) -> Figures:
    """No figures if any run has failed."""
    return {unit: statistics.median(run[unit] for run in runs) for unit in runs[0] if all(runs)}


def measure_counts(rows: list[Row]) -> dict[tuple[str, str], list[Figures]]:
    """They mostly wait, so all run at once. They start in turn, since starting takes processor time."""
    runs = [(row, system) for row in rows if row.is_count for system in row.systems * row.runs]
    started: dict[tuple[str, str], list[Future[Figures]]] = {}
    with ThreadPoolExecutor(len(runs) + 1) as pool:
        for row, system in runs:
            started.setdefault((row.name, system), []).append(pool.submit(measure, row, system))
            time.sleep(row.start)
    return {key: [run.result() for run in futures] for key, futures in started.items()}


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def cells(runs: list[Figures], unit: str) -> tuple[str, str]:
    """The median and the range. Both are empty if the system has no such figure."""
    if not all(runs):
        return "failed", "failed"
    values = [run[unit] for run in runs if unit in run]
    if not values:
        return "", ""
    return number(statistics.median(values)), f"{number(min(values))} to {number(max(values))}"


def line(title: str, columns: Iterable[str]) -> str:
    return f"| {title} | {' | '.join(columns)} |"


def plot(results: dict[str, dict[str, Figures]]) -> None:
    """Throughput over the size of messages."""
    matplotlib = importlib.import_module("matplotlib")
    matplotlib.rcParams["svg.fonttype"] = "none"
    figure = importlib.import_module("matplotlib.figure").Figure(figsize=(7, 3.5), layout="constrained")
    axes = figure.subplots()
    for system in USUAL:
        speeds = [results[f"far, {name}"][system].get("MB/s") for name in SIZES]
        axes.plot(list(SIZES.values()), speeds, marker="o", label=system, linewidth=3 if system == "dtt" else 1.2)
    axes.set(xscale="log", xlabel="message size", ylabel="MB/s", ylim=0, title="100 ms round trip, 100 Mbit/s")
    axes.set_xticks(list(SIZES.values()), list(SIZES))
    axes.minorticks_off()
    axes.legend()
    figure.savefig(BUILD / "throughput.svg", metadata={"Date": None, "Creator": None})


def build_path(text: str) -> str:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"{text} is not a file")
    return text


def name_or_path(text: str) -> str:
    if text not in SYSTEMS and not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"{text} is neither a file nor one of {', '.join(SYSTEMS)}")
    return text


def select() -> tuple[list[Row], list[str]]:
    """The rows and the systems that the command line asks for."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("beginnings", nargs="*", metavar="BEGINNING", help="measure the rows whose names begin so")
    add_repeatable = partial(parser.add_argument, action="append", default=[])
    add_repeatable("--row", help="measure the row with exactly this name")
    add_repeatable("--build", type=build_path, help="also measure the libdtt at this path")
    add_repeatable("--system", type=name_or_path, help="measure only this system, or the libdtt at this path")
    parser.add_argument("--runs", type=int, help="the number of runs, in place of each row's own")
    parser.epilog = "--row, --build and --system can be repeated."
    arguments = parser.parse_intermixed_args()
    if arguments.runs is not None and arguments.runs < 1:
        parser.error("--runs must be at least 1")

    names = [row.name for row in ROWS]
    wanted = {name for name in names if name.startswith(tuple(arguments.beginnings))} | set(arguments.row)
    if not arguments.beginnings and not arguments.row:
        wanted = set(names)
    if not wanted or not wanted.issubset(names):
        sys.exit("the rows are:\n" + "\n".join(names))

    systems = list(dict.fromkeys([*(arguments.system or SYSTEMS), *arguments.build]))
    rows = []
    for row in ROWS:
        # Another build runs wherever dtt does.
        chosen = tuple(it for it in systems if (it if it in SYSTEMS else "dtt") in row.systems)
        if row.name in wanted and chosen:
            rows.append(replace(row, systems=chosen, runs=arguments.runs or row.runs))
    if not rows:
        sys.exit("none of these rows measures any of these systems")
    return rows, systems


def main() -> int:
    rows, systems = select()
    BUILD.mkdir(parents=True, exist_ok=True)
    report = [line("", systems), "|---|" + "--:|" * len(systems)]
    ranges = report.copy()
    print(*report, sep="\n", flush=True)

    results = {}
    runs = measure_counts(rows)
    for row in rows:
        for system in () if row.is_count else row.systems * row.runs:
            runs.setdefault((row.name, system), []).append(measure(row, system))
        results[row.name] = found = {system: medians(runs[row.name, system]) for system in row.systems}
        units = dict.fromkeys(unit for figures in found.values() for unit in figures)
        # A row in which all systems have failed has no units, and still gets a line.
        for unit in units or ["all figures"]:
            columns = [cells(runs.get((row.name, system), []), unit) for system in systems]
            report.append(line(f"{row.name}, {unit}", (median for median, _ in columns)))
            ranges.append(line(f"{row.name}, {unit}", (extremes for _, extremes in columns)))
            print(report[-1], flush=True)

    (BUILD / "report.md").write_text("\n".join(report) + "\n")
    (BUILD / "ranges.md").write_text("\n".join(ranges) + "\n")
    if set(USUAL).issubset(systems) and all(f"far, {name}" in results for name in SIZES):
        plot(results)
    return int(not all(figures for found in results.values() for figures in found.values()))


if __name__ == "__main__":
    sys.exit(main())
