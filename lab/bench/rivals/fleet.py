"""Measures a fleet of devices with one keeper, beside brokers with TLS. `make bench NAME=fleet` starts it.

usage: fleet.py [jobs] [sensors] [members] [confirmations]

mosquitto runs with QoS 1, and NATS JetStream with a flush for each message. DTT_SENSORS has the numbers of sensors whose
confirmations are measured (20,200,2000), and DTT_LINKS their links (near,city).
All devices are nodes of one process. Bytes are those of the keeper's link, in both directions, with IP headers.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from hosts import BUILD, HERE, Host, World
from members import NET

Figures = dict[str, float]

LEAF = "delivery.publish_only=true"
#: Seconds from one reading of a sensor to its next.
PERIOD = 10
#: Seconds in which the idle traffic is counted.
IDLE = 20
#: Readings a second of all sensors together, while the delay of a confirmation is measured.
RATE = 20
CERTIFICATE = (
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=rivals -keyout key.pem -out cert.pem"
)


def start(world: World, system: str, number: int) -> Host:
    return world.start("ip", "netns", "exec", world.spaces[number], sys.executable, HERE / "fleet_members.py", system)


def serve(world: World, system: str) -> tuple[Host, Host, str]:
    """The keeper or the broker, the process of the devices, and what the devices need to join."""
    folder = Path(world.enter_context(tempfile.TemporaryDirectory()))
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
    devices.ask("run_jobs", count=1, contact=contact, options=LEAF)
    return keeper, devices, contact


def processor_ms(host: Host) -> float:
    """Of all its threads, also those that have ended."""
    # The clock id of clock_getcpuclockid(3) on Linux.
    return time.clock_gettime(~int(host.proc.name) << 3 | 2) * 1e3


def traffic(host: Host) -> int:
    return host.bytes_sent() + host.bytes_received()


def jobs(world: World, system: str, count: int) -> Figures:
    keeper, devices, contact = serve(world, system)
    before = processor_ms(devices), processor_ms(keeper), traffic(keeper)
    succeeded = devices.ask("run_jobs", count=count, contact=contact, options=LEAF)
    return {
        "succeed": succeeded,
        "ms for a job": (processor_ms(devices) - before[0]) / count,
        "keeper's ms for a job": (processor_ms(keeper) - before[1]) / count,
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
        before = processor_ms(keeper), traffic(keeper)
        devices.ask("report", seconds=PERIOD, as_values=kind == "value")
        figures[f"keeper's ms for a {kind}"] = (processor_ms(keeper) - before[0]) / count
        figures[f"keeper's kB for a {kind}"] = (traffic(keeper) - before[1]) / count / 1e3
    figures["keeper's KiB of memory for a sensor"] = (keeper.resident_mib() - empty) * 1024 / count
    before = processor_ms(keeper), traffic(keeper)
    time.sleep(IDLE)
    figures["keeper's idle ms a minute for a sensor"] = (processor_ms(keeper) - before[0]) / count * 60 / IDLE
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
    before = processor_ms(keeper)
    time.sleep(PERIOD)
    figures = {"keeper's idle % of a core": (processor_ms(keeper) - before) / PERIOD / 10}
    before = processor_ms(keeper)
    figures["ms until confirmed"] = devices.ask("time_readings", count=RATE * PERIOD, seconds=PERIOD)
    figures["keeper's ms for a message"] = (processor_ms(keeper) - before) / (RATE * PERIOD)
    figures["one in a loop, messages/s"] = devices.ask("publish_in_loops", count=1, seconds=PERIOD / 2)
    figures["all in a loop, messages/s"] = devices.ask("publish_in_loops", count=count, seconds=PERIOD / 2)
    figures["keeper's MiB"] = keeper.resident_mib()
    return figures


def main() -> None:
    BUILD.mkdir(parents=True, exist_ok=True)
    subprocess.run(["openssl", *CERTIFICATE.split()], cwd=BUILD, check=True, capture_output=True)
    both = ["dtt", "mosquitto"]
    runs = [(jobs, "city", both, [10, 80]), (sensors, "city", both, [20, 200]), (members, "city", ["dtt"], [100])]
    fleets = [int(count) for count in os.environ.get("DTT_SENSORS", "20,200,2000").split(",")]
    for link in os.environ.get("DTT_LINKS", "near,city").split(","):
        runs.append((confirmations, link, ["dtt", "nats"], fleets))
    for measure, link, systems, counts in runs:
        if measure.__name__ not in (sys.argv[1:] or [measure.__name__]):
            continue
        for system in systems:
            for count in counts:
                with World("fleet", link) as world:
                    figures = measure(world, system, count)
                for unit, figure in figures.items():
                    print(f"| {system}, {link}, {measure.__name__} of {count}, {unit} | {figure:.4g} |", flush=True)


if __name__ == "__main__":
    main()
