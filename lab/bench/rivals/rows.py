"""What is measured. Each function returns its figures by their units."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

import cost
from hosts import Host, World
from members import NET

Figures = dict[str, float]
SIZES = {"256 B": 256, "3 KB": 3000, "8 KB": 8000, "100 KB": 100_000, "1 MiB": 1 << 20}
PUB_SUB = ("dtt", "gossipsub", "zenoh")
USUAL = (*PUB_SUB, "tcp")


@dataclass(frozen=True)
class Row:
    link: str
    what: str
    measure: Callable[[World], Figures]
    systems: tuple[str, ...] = USUAL
    #: Its figures are the medians of so many.
    runs: int = 1
    #: Whether it measures no time, and so may run beside others.
    is_count: bool = False
    #: Seconds for which the start of such a run needs the processor.
    start: float = 3

    @property
    def name(self) -> str:
        return f"{self.link}, {self.what}"


def quantile(values: list[float], share: float) -> float:
    return sorted(values)[int(len(values) * share)]


def per_second(heard: Sequence[Sequence[int]]) -> float:
    """From when the first message was sent until the last one came."""
    return len(heard) / (heard[-1][1] - heard[0][0]) * 1e9 if heard else 0


def rate(world: World, size: int, count: int, options: str = "delivery.batch_signatures=false") -> Figures:
    sender, receiver = world.members(2, f"event_capacity={count},{options}")
    sender.ask("send", size=size, count=count)
    receiver.wait_for(count, 30)
    return {"messages/s": per_second(receiver.ask("take"))}


def memory(world: World) -> Figures:
    """What two members hold more after 100 MB and after 1 GB, in messages of 3 KB that were all read.

    Resident memory includes what the allocator keeps for later, in an arena for each thread.
    """
    hosts = sender, receiver = world.members(2)

    def held() -> Figures:
        return {
            "allocated": sum(host.ask("allocated_mib") for host in hosts),
            "resident": sum(host.resident_mib() for host in hosts),
        }

    before = held()
    figures: Figures = {}
    for hundreds in range(1, 11):
        sender.ask("send", size=3000, count=33_333)
        receiver.wait_for(33_333, 10)
        receiver.ask("take")
        if hundreds in (1, 10):
            figures |= {f"MiB {kind} after {hundreds}00 MB": mib - before[kind] for kind, mib in held().items()}
    return figures


def flow(world: World, size: int, volume: int = 25_000_000, seconds: float = 4) -> Figures:
    """Publishes on a new connection, until the volume has come or the time is over."""
    sender, receiver = world.members(2, "event_capacity=65536")
    sender.tell("send", size=size, count=(count := min(volume // size, 60_000)))
    receiver.wait_for(count, seconds)
    return {"MB/s": per_second(receiver.ask("take")) * size / 1e6}


def shared(world: World, size: int = 100_000, seconds: float = 20) -> Figures:
    """A flow shares its uplink with one of TCP with Cubic. The first quarter of the time warms up."""
    flows = {"MB/s": world.members(2, "event_capacity=65536")}
    flows["MB/s left to TCP"] = others = [world.host("tcp", number) for number in range(2)]
    for number, host in enumerate(others):
        host.ask("start", address=f"{NET}{number + 1}", others=[f"{NET}1"][:number], port=7001)
    time.sleep(0.5)
    for sender, _ in flows.values():
        sender.tell("send", size=size, count=10**6)
    time.sleep(seconds / 4)
    for _, receiver in flows.values():
        receiver.ask("take")
    time.sleep(measured := seconds * 3 / 4)
    return {unit: receiver.ask("count") * size / measured / 1e6 for unit, (_, receiver) in flows.items()}


def request(world: World, megabytes: int) -> Figures:
    asker, _ = world.members(2, "delivery.max_payload=16MiB")
    return {"MB/s": megabytes / asker.ask("request", size=megabytes * 1_000_000)}


def log(world: World, count: int = 20_000) -> Figures:
    """A newcomer gets messages of 256 bytes from a log. TCP just sends them."""
    if world.system == "tcp":
        return flow(world, 256, count * 256, 20)
    folder = world.enter_context(tempfile.TemporaryDirectory())
    world.wire(2)
    (author := world.join(f"log.path={folder}/author")).ask("send", size=256, count=count)
    author.wait_for(count, 20)
    time.sleep(4)  # longer than delivery.recent
    newcomer, began = world.join(f"log.path={folder}/newcomer"), time.time_ns()
    newcomer.wait_for(count, 20)
    return {"MB/s": per_second([(began, came) for _, came in newcomer.ask("take")]) * 256 / 1e6}


def single(world: World, size: int) -> Figures:
    """One message after the other. The best possible is half a round trip."""
    (sender, receiver), delays = world.members(2), []
    for _ in range(15):
        sender.ask("send", size=size, count=1)
        receiver.wait_for(1, 20)
        delays += [(came - sent) / 1e6 for sent, came in receiver.ask("take")]
    return {"ms": quantile(delays, 0.5)}


def swarm(world: World, size: int = 256, pace: int = 5, members: int = 12, options: str = "") -> Figures:
    """Each member sends ``pace`` messages a second. The first two seconds warm up."""
    hosts = world.members(members, options)
    time.sleep(3)
    for host in hosts:
        host.ask("take")
    for count in 2 * pace, 8 * pace:
        began, before = time.time_ns(), sum(host.bytes_sent() for host in hosts)
        for host in hosts:
            host.tell("send", size=size, count=count, gap=1 / pace)
            time.sleep(1 / pace / members)
        for host in hosts:
            host.answer()
        for host in hosts:
            host.wait_for(count * (members - 1), 1)
        wire = sum(host.bytes_sent() for host in hosts) - before
        delays = [(came - sent) / 1e6 for host in hosts for sent, came in host.ask("take") if sent > began]
    return {
        "p50 ms": quantile(delays, 0.5),
        "p99 ms": quantile(delays, 0.99),
        "bytes sent per byte delivered": wire / len(delays) / size,
        "undelivered": count * members * (members - 1) - len(delays),
    }


def beside_slow(world: World, pace: int = 40, seconds: int = 15) -> Figures:
    """One of four members has 2 Mbit/s, and another one offers 5."""
    author, fast, _, _ = world.members(4)
    world.slow_down(3, 2)
    fast.ask("take")
    author.tell("send", size=16_000, count=pace * seconds, gap=1 / pace)
    time.sleep(seconds + 0.5)
    delays = [(came - sent) / 1e6 for sent, came in fast.ask("take")]
    return {"% of the rate": 100 * len(delays) / (pace * seconds), "longest delay, ms": max(delays)}


def team(world: World, sizes: list[int], is_managed: bool) -> tuple[Host, list[Host], list[str]]:
    """An owner with a log, hosts with so many members each, and all ids."""
    folder = world.enter_context(tempfile.TemporaryDirectory())
    world.wire(len(sizes) + 1)
    owner, *hosts = (world.host("dtt", number) for number in range(len(sizes) + 1))
    ids = owner.ask("keyed_nodes", address=f"{NET}1", count=1, options=f"log.path={folder}/log")
    for number, (host, size) in enumerate(zip(hosts, sizes, strict=True), 2):
        options = f"event_capacity=65536,state_dir={folder}/{number}-{{}}"
        ids += host.ask("keyed_nodes", address=f"{NET}{number}", count=size, options=options)
    ticket = owner.ask("found", ids=ids if is_managed else [])
    for host in hosts:
        ticket = host.ask("join_all", ticket=ticket)
    return owner, hosts, ids


def removal(world: World) -> Figures:
    """Until 100 members on ten hosts have installed the removal of a writer with 100 messages: the median of three."""
    owner, hosts, ids = team(world, [10] * 10 + [1] * 3, True)
    for writer in hosts[10:]:
        writer.ask("send", size=256, count=100)
    time.sleep(20)
    seconds = []
    for version, key in enumerate(ids[-3:], 1):
        began = time.perf_counter()
        owner.ask("remove", key=key)
        for host in hosts[:10]:
            host.ask("wait_for_access", after=version)
        seconds.append(time.perf_counter() - began)
        time.sleep(3)
    return {"s": quantile(seconds, 0.5)}


def team_rate(world: World, is_managed: bool, count: int = 30_000) -> Figures:
    owner, (receiver,), _ = team(world, [1], is_managed)
    time.sleep(1)
    owner.ask("send", size=256, count=count)
    receiver.wait_for(count, 30)
    return {"messages/s": per_second(receiver.ask("take"))}


def counted(
    what: str, measure: Callable[[World], Figures], systems: tuple[str, ...] = ("dtt",), start: float = 3
) -> Row:
    return Row("city", what, measure, systems, runs=3, is_count=True, start=start)


ROWS = [
    *(
        Row(
            "homes",
            what + suffix,
            partial(cost.at_home, members=12, family=family, options=options),
            ("dtt",),
            runs=3,
            is_count=True,
            start=15,
        )
        for family, suffix in (("ipv4", ""), ("ipv6", " with IPv6"))
        for what, options in (("a quiet topic of 12", ""), ("a light and quiet topic of 12", "light=true"))
    ),
    counted("a quiet topic of 100", partial(cost.quiet, members=100), start=55),
    counted("a quiet topic of 20", partial(cost.quiet, members=20), PUB_SUB),
    counted("a quiet topic of 20, light", partial(cost.quiet, members=20, options="light=true")),
    counted("a quiet topic of 12, neighbors=11", partial(cost.quiet, members=12, options="neighbors=11")),
    counted("one job among 20", cost.job),
    *(counted(f"the DHT for {topics} topics", partial(cost.dht, topics=topics)) for topics in (20, 200)),
    counted("disk writes for a lone message", cost.disk),
    counted("ten joins by name", cost.joins),
    Row("city", "beside a slow member", beside_slow, PUB_SUB, runs=3),
    *(
        Row("far", name, partial(flow, size=size), (*USUAL, "dtt-bbr"), runs=3 if name == "1 MiB" else 1)
        for name, size in SIZES.items()
    ),
    Row("far", "a request of 16 MB", partial(request, megabytes=16), (*USUAL, "dtt-bbr")),
    Row("far", "catching up a log", log, ("dtt", "tcp"), runs=3),
    *(
        Row("far", f"one message of {name}", partial(single, size=SIZES[name]), runs=3)
        for name in ("3 KB", "8 KB", "100 KB")
    ),
    Row("far", "12 members who all send, neighbors=11", partial(swarm, options="neighbors=11"), PUB_SUB, runs=3),
    Row("far", "12 members who all send", swarm, ("dtt", "tcp")),
    Row("far", "beside a TCP flow", shared, ("dtt", "tcp", "dtt-bbr", "tcp-bbr"), runs=3),
    Row("far", "a removal reaches 100 members", removal, ("dtt",)),
    Row("far", "from a log, 256 B, ordinary", partial(team_rate, is_managed=False), ("dtt",), runs=3),
    Row("far", "from a log, 256 B, managed", partial(team_rate, is_managed=True), ("dtt",), runs=3),
    Row("lossy", "a request of 4 MB", partial(request, megabytes=4), (*USUAL, "dtt-bbr", "tcp-bbr"), runs=3),
    Row("near", "256 B", partial(rate, size=256, count=30_000), runs=3),
    Row(
        "near",
        "256 B, unsigned",
        partial(rate, size=256, count=60_000, options="unsigned_messages=true"),
        ("dtt",),
        runs=3,
    ),
    Row(
        "near",
        "256 B, batch_signatures",
        partial(rate, size=256, count=60_000, options="delivery.batch_signatures=true"),
        ("dtt",),
        runs=3,
    ),
    Row("near", "8 KB", partial(rate, size=8000, count=4000)),
    Row("near", "memory", memory, ("dtt",)),
]
