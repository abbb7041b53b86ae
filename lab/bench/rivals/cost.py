"""What a member costs while little happens. These are counts, so their runs may share the machine."""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
from collections.abc import Callable

from hosts import BUILD, Host, World
from members import NET

#: Seconds after the last join, and of the measurement.
SETTLE, WINDOW = 90, 120


def megabytes_per_second(counter: Callable[[], float]) -> float:
    time.sleep(SETTLE)
    before = counter()
    time.sleep(WINDOW)
    return (counter() - before) / WINDOW / 1e6


def crowd(world: World, members: int, options: str = "") -> Host:
    """The DHT is on another host, so the loopback device counts the members alone."""
    world.wire(2)
    (host := world.host("dtt", 1)).ask("start", address=f"{NET}2", others=[], options=options)
    host.ask("crowd", count=members - 1, options=options)
    return host


def quiet(world: World, members: int, options: str = "") -> dict[str, float]:
    """What a member sends and receives."""
    hosts, device = (
        ([crowd(world, members, options)], "lo") if world.system == "dtt" else (world.members(members), "net0")
    )
    rate = megabytes_per_second(lambda: sum(host.bytes_sent(device) for host in hosts))
    return {"MB a day": 2 * rate * 86400 / members}


def at_home(world: World, members: int, family: str, options: str = "") -> dict[str, float]:
    """What a member behind a NAT sends and receives. The window is its longest cycle: that of address discovery."""
    window = 615
    services, routers = world.wire_homes(members, family)
    parts = {
        "address discovery": "udp {}port 7842",
        "relays": "tcp {}port {{ 80, 443 }}",
        "the DHT": "udp {}port {{ 6881, 25401 }}",
    }
    rules = ["add table inet cost", "add chain inet cost parts { type filter hook forward priority -1; }"]
    for number, match in enumerate([*parts.values(), ""]):
        rules += [f"add counter inet cost part{number}"]
        rules += [f"add rule inet cost parts {match.format(side)} counter name part{number} accept" for side in "sd"]
    hosts = [world.join(f"{services},{options}" if options else services) for _ in range(members)]
    time.sleep(SETTLE)
    for router in routers:
        nft(router, ";".join(rules))
    time.sleep(window)
    daily = dict.fromkeys(names := [*parts, "neighbors"], 0.0)
    for router in routers:
        counters = [it["counter"] for it in json.loads(nft(router, "list counters"))["nftables"] if "counter" in it]
        for name, counter in zip(names, counters, strict=True):
            daily[name] += counter["bytes"] / 1e6 / members / window * 86400
    figures = {"MB a day": sum(daily.values())} | {f"MB a day for {name}": part for name, part in daily.items()}
    return figures | {"connections": mean_connections(hosts)}


def mean_connections(hosts: list[Host]) -> float:
    """No statistic has a node's connections, so this closes all nodes at once, and counts the connections that end."""
    for command in ("begin_logging", "close"):
        for host in hosts:
            host.tell(command)
        for host in hosts:
            host.answer()

    # The last lines may still be queued.
    time.sleep(1)
    ended = [int(host.ask("count_lines", text="a connection has ended")) for host in hosts]
    if not all(ended):
        raise ValueError(f"a member has logged the end of no connection: {ended}")
    return sum(ended) / len(hosts)


def nft(namespace: str, command: str) -> str:
    return subprocess.check_output(["ip", "netns", "exec", namespace, "nft", "--json", command], text=True)


def job(world: World, members: int = 20) -> dict[str, float]:
    """What all members send in ten seconds with a job, beyond what they send without one."""
    host = crowd(world, members)
    idle = megabytes_per_second(lambda: host.bytes_sent("lo"))
    before, began = host.bytes_sent("lo"), time.time()
    host.ask("job")
    time.sleep(10)
    return {"kB": (host.bytes_sent("lo") - before) / 1e3 - idle * (time.time() - began) * 1e3}


def dht(world: World, topics: int, servers: int = 8) -> dict[str, float]:
    """Two nodes on one host share the topics. What leaves that host is for the DHT."""
    world.wire(servers + 1)
    for number in range(1, servers):
        world.host("dht-node", number).ask("start", address=f"{NET}{number + 1}", others=[])
    for _ in range(2):
        (host := world.host("dtt", servers)).ask("start", address=f"{NET}{servers + 1}", others=[])
        host.ask("join_by_name", count=topics)
    return {"MB an hour": megabytes_per_second(lambda: host.bytes_sent() + host.bytes_received()) * 3600 / 2}


def disk(world: World, count: int = 400) -> dict[str, float]:
    """A log with 5,000 messages gets lone ones of 100 bytes. The count spans several checkpoints."""
    folder = world.enter_context(tempfile.TemporaryDirectory(dir=BUILD))
    world.wire(2)
    keeper, sensor = world.join(f"log.path={folder}/log"), world.join()
    keeper.ask("send", size=100, count=5000)
    keeper.wait_for(5000, 60)
    before = keeper.bytes_written()
    sensor.ask("send", size=100, count=count, gap=0.25)
    return {"kB": (keeper.bytes_written() - before) / (keeper.ask("count") - 5000) / 1e3}


def joins(world: World) -> dict[str, float]:
    world.wire(2)
    before = (host := world.join()).resident_mib()
    host.ask("join_by_name", count=10)
    return {"MiB more resident": host.resident_mib() - before}
