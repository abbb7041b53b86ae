"""What is measured. Each function returns its figures by their units."""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise

import cost
import rates
from hosts import Host, World
from members import NET
from rates import Burst, processor_per_message

Figures = dict[str, float]
SIZES = {"256 B": 256, "3 KB": 3000, "8 KB": 8000, "100 KB": 100_000, "1 MiB": 1 << 20}
PUB_SUB = ("dtt", "gossipsub", "zenoh")
USUAL = (*PUB_SUB, "tcp")
SINGLE_SIGNATURES = "delivery.batch_signatures=false"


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


def collect(world: World, receiver: Host, count: int, since: int) -> list[tuple[int, int]]:
    """When each message of one author was sent and when it came, in the order of arrival. Call it after ``wait_for``.

    Raises ``ValueError`` unless exactly ``count`` messages that were sent after ``since`` came once and in order.
    """

    def take() -> list[tuple[int, int]]:
        return [(sent, came) for sent, came in receiver.ask("take") if sent >= since]

    heard = take()
    if len(heard) < count:
        # ``wait_for`` returns too early if it has counted a late greeting from ``World.members``.
        time.sleep(1)
        heard += take()
    if len(heard) != count:
        raise ValueError(f"{len(heard)} of {count} messages came")

    sent_times = [sent for sent, _ in heard]
    if world.system == "gossipsub":
        # It promises no order, and verifies messages in parallel. So it is only checked for duplicates.
        sent_times.sort()
    if any(earlier >= later for earlier, later in pairwise(sent_times)):
        raise ValueError("messages came twice or out of order")
    return heard


def send_at_once(world: World, sender: Host, receiver: Host, size: int, count: int) -> Figures:
    """The sender publishes as fast as it can."""
    began = time.time_ns()
    stop = processor_per_message(sender, receiver, count)
    sender.ask("send", size=size, count=count)
    receiver.wait_for(count, 30)
    costs = stop()
    heard = collect(world, receiver, count, began)
    return {"messages/s": per_second(heard)} | costs


def rate(world: World, burst: Burst) -> Figures:
    if world.system == "dtt":
        return rates.measure(world, burst)
    sender, receiver = world.members(2)
    return send_at_once(world, sender, receiver, burst.size, burst.count)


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


def transfer(world: World, size: int, count: int) -> list[tuple[int, int]]:
    """Publishes on a new connection, and waits for all messages."""
    sender, receiver = world.members(2, "event_capacity=65536")
    began = time.time_ns()
    sender.tell("send", size=size, count=count)
    receiver.wait_for(count, 60)
    return collect(world, receiver, count, began)


def flow(world: World, size: int, volume: int = 25_000_000, seconds: float = 4) -> Figures:
    """A short transfer on a new connection, with its slow start. It counts what comes in the first ``seconds``."""
    heard = transfer(world, size, min(volume // size, 60_000))
    end = heard[0][0] + seconds * 1e9
    in_time = [(sent, came) for sent, came in heard if came <= end]
    return {"MB/s": per_second(in_time) * size / 1e6}


def steady(world: World, size: int, volume: int = 96 << 20) -> Figures:
    """The rate of a long transfer after slow start, and the delay until the first message comes."""
    count = volume // size
    heard = transfer(world, size, count)
    began = min(sent for sent, _ in heard)
    arrivals = [(came - began) / 1e9 for _, came in heard]

    # The first third contains slow start. At the end, messages that were fetched in parallel finish close together.
    numbers = range(count // 3, count * 11 // 12)
    # Large messages come in groups. A fitted line depends less on where a group ends than two single arrivals do.
    line = statistics.linear_regression(numbers, [arrivals[number] for number in numbers])
    return {"MB/s": size / line.slope / 1e6, "ms until the first message": arrivals[0] * 1e3}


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
    stop = processor_per_message(author, newcomer, count)
    newcomer.wait_for(count, 30)
    costs = stop()
    heard = collect(world, newcomer, count, since=0)
    return {"MB/s": per_second([(began, came) for _, came in heard]) * 256 / 1e6} | costs


def single(world: World, size: int) -> Figures:
    """One message after the other. The best possible is half a round trip."""
    (sender, receiver), delays = world.members(2), []
    for _ in range(15):
        began = time.time_ns()
        sender.ask("send", size=size, count=1)
        receiver.wait_for(1, 20)
        delays += [(came - sent) / 1e6 for sent, came in collect(world, receiver, 1, began)]
    return {"ms": quantile(delays, 0.5)}


def paced(world: World, sender: Host, receivers: list[Host], count: int, gap: float) -> list[list[float]]:
    """The delays of messages of 256 bytes at each receiver, in milliseconds.

    The receivers get no command while the sender publishes, since answering it would delay a message.
    """
    began = time.time_ns()
    sender.ask("send", size=256, count=count, gap=gap)
    time.sleep(gap)
    delays = []
    for receiver in receivers:
        receiver.wait_for(count, 10)
        heard = collect(world, receiver, count, began)
        delays.append([(came - sent) / 1e6 for sent, came in heard])
    return delays


def lone(world: World) -> Figures:
    """Messages with pauses between them, on a link whose own delay is too short to hide that of the members."""
    sender, receiver = world.members(2)
    (delays,) = paced(world, sender, [receiver], count=100, gap=0.05)
    return {"p50 ms": quantile(delays, 0.5), "p90 ms": quantile(delays, 0.9)}


def group(world: World, members: int) -> Figures:
    """Members with default options take turns to send. The first round warms up.

    No system reports hops. A pair counts as two hops if its median delay is at least twice the link's.
    So the count also includes neighbors whose messages take a detour, or are announced first and then fetched.
    """
    assert world.link is not None
    two_hops_ms = 2 * world.link[0]
    hosts = world.members(members)
    time.sleep(3)
    for host in hosts:
        host.ask("take")

    for count in 5, 15:
        pairs = []
        for sender in hosts:
            receivers = [host for host in hosts if host is not sender]
            pairs += paced(world, sender, receivers, count, gap=0.1)

    delays = [delay for pair in pairs for delay in pair]
    slow_pairs = sum(quantile(pair, 0.5) >= two_hops_ms for pair in pairs)
    return {
        "p50 ms": quantile(delays, 0.5),
        "p99 ms": quantile(delays, 0.99),
        "% of pairs with the delay of two hops": 100 * slow_pairs / len(pairs),
    }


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
    return send_at_once(world, owner, receiver, 256, count)


def counted(
    what: str, measure: Callable[[World], Figures], systems: tuple[str, ...] = ("dtt",), start: float = 3
) -> Row:
    return Row("city", what, measure, systems, runs=3, is_count=True, start=start)


def burst_row(what: str, burst: Burst, systems: tuple[str, ...] = ("dtt",)) -> Row:
    return Row("near", f"burst, {what}", partial(rate, burst=burst), systems, runs=3)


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
    *(Row("far", f"steady, {name}", partial(steady, size=SIZES[name]), runs=3) for name in ("8 KB", "1 MiB")),
    Row("far", "a request of 16 MB", partial(request, megabytes=16), (*USUAL, "dtt-bbr")),
    Row("far", "catching up a log", log, ("dtt", "tcp"), runs=3),
    *(
        Row("far", f"one message of {name}", partial(single, size=SIZES[name]), runs=3)
        for name in ("3 KB", "8 KB", "100 KB")
    ),
    Row("far", "a group of five", partial(group, members=5), runs=3),
    Row("far", "12 members who all send, neighbors=11", partial(swarm, options="neighbors=11"), PUB_SUB, runs=3),
    Row("far", "12 members who all send", swarm, ("dtt", "tcp")),
    Row("far", "beside a TCP flow", shared, ("dtt", "tcp", "dtt-bbr", "tcp-bbr"), runs=3),
    Row("far", "a removal reaches 100 members", removal, ("dtt",)),
    Row("far", "from a log, 256 B, ordinary", partial(team_rate, is_managed=False), ("dtt",), runs=3),
    Row("far", "from a log, 256 B, managed", partial(team_rate, is_managed=True), ("dtt",), runs=3),
    Row("lossy", "a request of 4 MB", partial(request, megabytes=4), (*USUAL, "dtt-bbr", "tcp-bbr"), runs=3),
    burst_row("256 B", Burst(256, 60_000), USUAL),
    burst_row("256 B, unsigned", Burst(256, 60_000, "unsigned_messages=true")),
    burst_row("256 B, single signatures", Burst(256, 30_000, SINGLE_SIGNATURES)),
    burst_row("8 KB", Burst(8000, 4000), USUAL),
    burst_row("256 B from a log", Burst(256, 10_000, sender_has_log=True)),
    burst_row("256 B from a log, 32 pending calls", Burst(256, 15_000, sender_has_log=True, pending=32)),
    burst_row("100 KB between two logs", Burst(100_000, 600, sender_has_log=True, receiver_has_log=True)),
    Row("near", "catching up a log", log, ("dtt", "tcp"), runs=3),
    Row("near", "one message of 256 B", lone, runs=3),
    Row("near", "memory", memory, ("dtt",)),
]
