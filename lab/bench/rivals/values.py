"""Measures retained values beside NATS, mosquitto and TCP. `make bench NAME=values` starts it.

Each figure is the median of three runs. Bytes are those of the reader's link, in both directions, with IP headers.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from hosts import BUILD, HERE, Host, World
from members import NET
from rows import Figures, flow

RUNS = 3
SENSORS = 28
KEYS, SIZE = 30_000, 256


def client(world: World, system: str, number: int, contact: str = "", log: Path | None = None) -> tuple[Host, str]:
    host = world.start("ip", "netns", "exec", world.spaces[number], sys.executable, HERE / "value_members.py", system)
    return host, host.ask("start", address=f"{NET}{number + 1}", contact=contact, log=log and str(log))


def serve(world: World, system: str) -> tuple[Host, str, Path]:
    """A writer on the first host, with its broker or its log."""
    folder = Path(world.enter_context(tempfile.TemporaryDirectory()))
    world.wire(2)
    (folder / "conf").write_text("listener 1883\nallow_anonymous true\nuser root\nlog_dest none\n")
    brokers: dict[str, tuple[object, ...]] = {
        "NATS": ("nats-server", "-js", "-sd", folder, "-l", folder / "log"),
        "mosquitto": ("mosquitto", "-c", folder / "conf"),
    }
    if system in brokers:
        world.start("ip", "netns", "exec", world.spaces[0], *brokers[system])
        time.sleep(1)
    return *client(world, system, 0, log=folder / "writer"), folder


def traffic(host: Host) -> int:
    return host.bytes_sent() + host.bytes_received()


def read(reader: Host, keys: int) -> None:
    if (count := reader.ask("read", keys=keys)) != keys:
        raise ValueError(f"{count} of {keys} values have come")


def dashboard(world: World, system: str, writes: int) -> Figures:
    """From the reader's start until it has each sensor's newest reading."""
    writer, contact, _ = serve(world, system)
    writer.ask("write", keys=SENSORS, count=writes, size=26)
    reader, _ = client(world, system, 1, contact)
    read(reader, SENSORS)
    return {"kB": traffic(reader) / 1e3}


def large_table(world: World) -> Figures:
    """A newcomer with a log joins, and then returns twice: to an equal table, and to one with one other value."""
    writer, contact, folder = serve(world, "dtt")
    writer.ask("write", keys=KEYS, count=KEYS, size=SIZE)
    reader, _ = client(world, "dtt", 1, contact, folder / "reader")
    read(reader, KEYS)
    figures, costs = {"MB/s": KEYS * SIZE / 1e6 / reader.ask("seconds_since_join")}, []
    for changes in (0, 1):
        reader.ask("close")
        writer.ask("write", keys=1, count=changes, size=SIZE)
        time.sleep(1)
        before = traffic(reader)
        reader, _ = client(world, "dtt", 1, contact, folder / "reader")
        read(reader, KEYS)
        time.sleep(1)
        costs.append(traffic(reader) - before)
    return figures | {"kB for a return": costs[0] / 1e3, "kB for a return with one difference": costs[1] / 1e3}


def delays(world: World) -> Figures:
    writer, contact, _ = serve(world, "dtt")
    reader, _ = client(world, "dtt", 1, contact)
    read(reader, 0)
    reader.ask("listen")
    writer.ask("send_times", count=9)
    return {f"ms for a {kind}": statistics.median(all_ms) for kind, all_ms in reader.ask("take_delays").items()}


def report(name: str, link: str, measure: Callable[[World], Figures], system: str = "values") -> None:
    runs = []
    for _ in range(RUNS):
        with World(system, link) as world:
            runs.append(measure(world))
    for unit in runs[0]:
        print(f"| {link}, {name}, {unit} | {statistics.median(run[unit] for run in runs):.3g} |", flush=True)


def main() -> None:
    BUILD.mkdir(parents=True, exist_ok=True)
    for system in ("dtt", "NATS", "mosquitto"):
        for writes in (SENSORS, 14_000) if system == "dtt" else (SENSORS,):
            name = f"{system}, a late dashboard after {writes:,} writes"
            report(name, "city", partial(dashboard, system=system, writes=writes))
    report(f"dtt, {KEYS:,} keys", "far", large_table)
    report("TCP, the same contents", "far", partial(flow, size=SIZE, volume=KEYS * SIZE, seconds=20), "tcp")
    report("dtt", "far", delays)


if __name__ == "__main__":
    main()
