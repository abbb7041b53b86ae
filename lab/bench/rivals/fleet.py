"""Measures a fleet of devices with one keeper, beside brokers with TLS. `make bench NAME=fleet` starts it.

usage: fleet.py [jobs] [sensors] [members] [confirmations] [everyday] [JOB ...]

Without arguments, it runs all. `everyday` stands for each JOB of fleet_jobs.py.

mosquitto runs with QoS 1, and NATS JetStream with a flush for each message. DTT_SENSORS has the numbers of sensors whose
confirmations are measured (20,200,2000), and DTT_LINKS their links (near,city).
All devices are nodes of one process. Bytes are those of the keeper's link, in both directions, with IP headers.
The everyday jobs run on a veth pair, and also count the traffic among the devices and with the DHT.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from fleet_devices import LEAF
from fleet_jobs import JOBS
from hosts import BUILD, HERE, Host, World
from members import NET

Figures = dict[str, float]

#: Seconds from one reading of a sensor to its next.
PERIOD = 10
#: Seconds in which the idle traffic is counted.
IDLE = 20
#: Readings a second of all sensors together, while the delay of a confirmation is measured.
RATE = 20
#: The columns of the everyday jobs, and their decimal places.
COLUMNS = {"ms": 3, "server ms": 3, "switches": 1, "written": 0, "packets": 2, "bytes": 0}
#: Bytes of each packet that a veth pair counts, and loopback does not.
ETHERNET_HEADER = 14
CERTIFICATE = (
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=rivals -keyout key.pem -out cert.pem"
)


def start(world: World, system: str, number: int) -> Host:
    return world.start("ip", "netns", "exec", world.spaces[number], sys.executable, HERE / "fleet_members.py", system)


def serve(world: World, system: str) -> tuple[Host, Host, str]:
    """The keeper or the broker, the process of the devices, and what the devices need to join."""
    # The folder for temporary files may be in memory, where a flush costs nothing.
    folder = Path(world.enter_context(tempfile.TemporaryDirectory(dir=BUILD)))
    world.wire(3)
    if world.link is None:
        # A veth pair has only two ends, so the DHT shares the devices' host.
        subprocess.run(["ip", "-n", world.spaces[1], "address", "add", f"{NET}3/24", "dev", "net0"], check=True)
    if system == "dtt":
        start(world, system, -1).ask("serve_dht")
        keeper = start(world, system, 0)
        contact = keeper.ask("keep", log=str(folder / "log"))
    elif system == "nats":
        tls = "tls {cert_file: cert.pem, key_file: key.pem}"
        stream = f'jetstream {{store_dir: "{folder}", sync_interval: always}}'
        (folder / "conf").write_text(f'{tls}\n{stream}\nlog_file: "{folder}/log"\n')
        keeper = world.start("ip", "netns", "exec", world.spaces[0], BUILD / "nats-server", "-c", folder / "conf")
        contact = f"{NET}1"
    else:
        listener = "listener 8883\ncertfile cert.pem\nkeyfile key.pem\nallow_anonymous true\nuser root\nlog_dest none\n"
        (folder / "conf").write_text(f"{listener}persistence true\npersistence_location {folder}/\n")
        keeper = world.start("ip", "netns", "exec", world.spaces[0], "mosquitto", "-c", folder / "conf")
        contact = f"{NET}1"
    devices = start(world, system, 1)
    # The first job pays for the imports, and lets the keeper's start end.
    time.sleep(3)
    if system == "nats":
        devices.ask("create_streams", contact=contact)
    devices.ask("run_jobs", count=1, contact=contact, options=LEAF)
    return keeper, devices, contact


def traffic(host: Host) -> int:
    return host.bytes_sent() + host.bytes_received()


def jobs(world: World, system: str, count: int) -> Figures:
    keeper, devices, contact = serve(world, system)
    before = devices.processor_ms(), keeper.processor_ms(), traffic(keeper)
    succeeded = devices.ask("run_jobs", count=count, contact=contact, options=LEAF)
    return {
        "succeed": succeeded,
        "ms for a job": (devices.processor_ms() - before[0]) / count,
        "keeper's ms for a job": (keeper.processor_ms() - before[1]) / count,
        "keeper's kB for a job": (traffic(keeper) - before[2]) / count / 1e3,
    }


def sensors(world: World, system: str, count: int) -> Figures:
    keeper, devices, contact = serve(world, system)
    empty = keeper.resident_mib()
    devices.ask("start", count=count, contact=contact, options=LEAF)
    figures = {}
    for kind in ("message", "value"):
        # A sensor's first reading begins its session, or looks its key up.
        devices.ask("report", seconds=PERIOD, as_values=kind == "value")
        before = keeper.processor_ms(), traffic(keeper)
        devices.ask("report", seconds=PERIOD, as_values=kind == "value")
        figures[f"keeper's ms for a {kind}"] = (keeper.processor_ms() - before[0]) / count
        figures[f"keeper's kB for a {kind}"] = (traffic(keeper) - before[1]) / count / 1e3
    figures["keeper's KiB of memory for a sensor"] = (keeper.resident_mib() - empty) * 1024 / count
    before = keeper.processor_ms(), traffic(keeper)
    time.sleep(IDLE)
    figures["keeper's idle ms a minute for a sensor"] = (keeper.processor_ms() - before[0]) / count * 60 / IDLE
    figures["keeper's idle MB a day for a sensor"] = (traffic(keeper) - before[1]) / count * 86_400 / IDLE / 1e6
    return figures


def members(world: World, system: str, count: int) -> Figures:
    _, devices, contact = serve(world, system)
    seconds, lost = devices.ask("settle", count=count, contact=contact, quiet=15, limit=150)
    return {"s until they have settled": seconds, "lost neighbors": lost}


def confirmations(world: World, system: str, count: int) -> Figures:
    keeper, devices, contact = serve(world, system)
    for started in range(0, count, 100):
        devices.ask("add", count=min(100, count - started), contact=contact, options=LEAF)
    time.sleep(PERIOD)
    before = keeper.processor_ms()
    time.sleep(PERIOD)
    figures = {"keeper's idle % of a core": (keeper.processor_ms() - before) / PERIOD / 10}
    before = keeper.processor_ms()
    figures["ms until confirmed"] = devices.ask("time_readings", count=RATE * PERIOD, seconds=PERIOD)
    figures["keeper's ms for a message"] = (keeper.processor_ms() - before) / (RATE * PERIOD)
    figures["one in a loop, messages/s"] = devices.ask("publish_in_loops", count=1, seconds=PERIOD / 2)
    figures["all in a loop, messages/s"] = devices.ask("publish_in_loops", count=count, seconds=PERIOD / 2)
    figures["keeper's MiB"] = keeper.resident_mib()
    return figures


def counters(server: Host, devices: Host) -> Figures:
    link = devices.interface("net0")
    loopback = devices.interface("lo")
    link_packets = link.packets_sent + link.packets_received
    link_bytes = link.bytes_sent + link.bytes_received - ETHERNET_HEADER * link_packets
    return {
        "server ms": server.processor_ms(),
        "written": server.bytes_written(),
        "packets": link_packets + loopback.packets_sent,
        "bytes": link_bytes + loopback.bytes_sent,
    }


def everyday_job(name: str, server: Host, devices: Host, contact: str) -> Figures:
    devices.ask("prepare_job", name=name, contact=contact)
    # The preparation's last acknowledgments are not to be counted.
    time.sleep(1)

    switches = server.switches()
    before = counters(server, devices)
    totals = {"ms": devices.ask("time_job")}
    for column, count in counters(server, devices).items():
        totals[column] = count - before[column]
    totals["switches"] = (server.switches() - switches).total()
    devices.ask("end_job")

    job = JOBS[name]
    return {column: total / job.steps / job.units for column, total in totals.items()}


def everyday_jobs(system: str, names: list[str]) -> dict[str, Figures]:
    with World("fleet", "near") as world:
        server, devices, contact = serve(world, system)
        return {name: everyday_job(name, server, devices, contact) for name in names}


def row(*cells: str) -> str:
    return f"| {' | '.join(cells)} |"


def rounded(figures: Figures) -> list[str]:
    return [f"{figures[column]:,.{places}f}" for column, places in COLUMNS.items()]


def ratios(dtt: Figures, nats: Figures) -> list[str]:
    return [f"{dtt[column] / nats[column]:.2f}" if nats[column] else "" for column in COLUMNS]


def compare_everyday_jobs(names: list[str]) -> None:
    dtt = everyday_jobs("dtt", names)
    nats = everyday_jobs("nats", names)

    lines = [row("job", "system", *COLUMNS), "|---|---|" + "--:|" * len(COLUMNS)]
    for name in names:
        lines.append(row(f"{name}: {JOBS[name].description}", "dtt", *rounded(dtt[name])))
        lines.append(row("", "NATS", *rounded(nats[name])))
        lines.append(row("", "ratio", *ratios(dtt[name], nats[name])))

    table = "\n".join(lines)
    (BUILD / "everyday.md").write_text(f"{table}\n")
    print(f"{table}\n", flush=True)


def main() -> None:
    known = ["jobs", "sensors", "members", "confirmations", "everyday", *JOBS]
    parts = sys.argv[1:] or known
    for part in parts:
        if part not in known:
            sys.exit(f"unknown part {part!r}: choose from {', '.join(known)}")

    BUILD.mkdir(parents=True, exist_ok=True)
    subprocess.run(["openssl", *CERTIFICATE.split()], cwd=BUILD, check=True, capture_output=True)

    names = [name for name in JOBS if name in parts or "everyday" in parts]
    if names:
        compare_everyday_jobs(names)

    both = ["dtt", "mosquitto"]
    runs = [(jobs, "city", both, [10, 80]), (sensors, "city", both, [20, 200]), (members, "city", ["dtt"], [100])]
    fleets = [int(count) for count in os.environ.get("DTT_SENSORS", "20,200,2000").split(",")]
    for link in os.environ.get("DTT_LINKS", "near,city").split(","):
        runs.append((confirmations, link, ["dtt", "nats"], fleets))
    for measure, link, systems, counts in runs:
        if measure.__name__ not in parts:
            continue
        for system in systems:
            for count in counts:
                with World("fleet", link) as world:
                    figures = measure(world, system, count)
                for unit, figure in figures.items():
                    print(f"| {system}, {link}, {measure.__name__} of {count}, {unit} | {figure:.4g} |", flush=True)


if __name__ == "__main__":
    main()
