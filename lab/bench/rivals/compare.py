"""Measures libdtt beside gossipsub, zenoh and TCP. lab/bench/rivals/run starts it.

usage: compare.py [BEGINNING OF A ROW'S NAME ...]     a table and a plot, in target/rivals
"""

from __future__ import annotations

import importlib
import statistics
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor

from hosts import BUILD, World
from rows import ROWS, SIZES, USUAL, Figures, Row

SYSTEMS = (*USUAL, "dtt-bbr", "tcp-bbr")


def measure(row: Row, system: str) -> Figures:
    """No figures if the system fails."""
    try:
        with World(system, row.link) as world:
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


def cell(figures: Figures | None, unit: str) -> str:
    if figures is None:
        return ""
    if unit not in figures:
        return "failed"
    return f"{figures[unit]:,.0f}" if figures[unit] >= 10 else f"{figures[unit]:.2g}"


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


def main(beginnings: list[str]) -> int:
    rows = [row for row in ROWS if not beginnings or row.name.startswith(tuple(beginnings))]
    if not rows:
        sys.exit("the rows are:\n" + "\n".join(row.name for row in ROWS))
    lines, results = [f"| | {' | '.join(SYSTEMS)} |", "|---|" + "--:|" * len(SYSTEMS)], {}
    print(*lines, sep="\n")
    runs = measure_counts(rows)
    for row in rows:
        for system in () if row.is_count else row.systems * row.runs:
            runs.setdefault((row.name, system), []).append(measure(row, system))
        results[row.name] = found = {system: medians(runs[row.name, system]) for system in row.systems}
        for unit in dict.fromkeys(unit for figures in found.values() for unit in figures):
            lines.append(f"| {row.name}, {unit} | {' | '.join(cell(found.get(it), unit) for it in SYSTEMS)} |")
            print(lines[-1], flush=True)
    (BUILD / "report.md").write_text("\n".join(lines) + "\n")
    if all(f"far, {name}" in results for name in SIZES):
        plot(results)
    return int(not all(figures for found in results.values() for figures in found.values()))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
