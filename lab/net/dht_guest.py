#!/usr/bin/env python3
"""What members ask of DHT nodes that block and drop as libtorrent does, each with an address of its own on loopback.

usage: dht_guest.py SCENARIO     (as root)

SCENARIO is one of
  first       one process opens one topic for 3 s, and nobody else is there
  lonely N    one process opens N topics for 30 s, and nobody else is there
  met N       one process opens N topics, and then another one opens them, too
  nat N       N processes behind one address join one topic within 5 s
  quiet N M [PAUSE]
              N processes with an address each are members of one topic for M minutes, and say nothing. They start at
              once, or with so many seconds between them. The first minute ends when the last has stood for one.

It prints the packets to DHT nodes, to how many addresses they went, how many one node got in 10 s, the worst second, and how many
nodes block the address: nodes that got 50 packets in 10 s, as libtorrent counts.

DHT_NODES is the number of nodes. DTT_PYTHON runs them: it needs the package libtorrent.
This script's own interpreter runs the members: it needs the package dtt, which PYTHONPATH may name.
DTT_CONFIG sets options, such as protocol=v1.
"""

import asyncio
import json
import os
import random
import socket
import subprocess
import sys
import threading
import time
from collections import Counter, deque
from pathlib import Path

NODES, PREFIX, PORT = int(os.environ.get("DHT_NODES", "100")), "127.77.1.", 6881
ETH_P_ALL = 3


class Capture:
    """Counts what others send to the DHT's nodes."""

    def __init__(self) -> None:
        self.packets: list[tuple[float, str]] = []
        self.answers: Counter[str] = Counter()
        self.others = 0
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
        self.socket.setsockopt(socket.SOL_SOCKET, 33, 1 << 26)  # SO_RCVBUFFORCE
        self.socket.bind(("lo", 0))
        threading.Thread(target=self.run, daemon=True).start()

    def run(self) -> None:
        prefix = socket.inet_aton(PREFIX + "0")[:3]
        while True:
            packet, (_, _, kind, _, _) = self.socket.recvfrom(64)
            # Each packet on loopback goes out and comes in.
            if kind != socket.PACKET_OUTGOING or packet[9] != socket.IPPROTO_UDP:
                continue
            source, target = packet[12:16], packet[16:20]
            if source == target:
                # Members talk from one address. What they ask as DHT nodes comes from others, and DHT nodes ask themselves, too.
                self.others += source[:3] != prefix
            elif source[:3] != prefix:
                self.packets.append((time.monotonic(), socket.inet_ntoa(target)))
            elif target[:3] != prefix:
                self.answers[socket.inet_ntoa(source)] += 1

    def take(self) -> tuple[list[tuple[float, str]], Counter[str], int]:
        """What was sent to nodes, what they answered, and how many packets members sent to each other, since the last call."""
        taken = self.packets, self.answers, self.others
        self.packets, self.answers, self.others = [], Counter(), 0
        return taken

    def report(self, what: str) -> None:
        time.sleep(0.3)
        packets, answers, _ = self.take()
        last: dict[str, deque[float]] = {}
        busiest: Counter[str] = Counter()
        for at, node in packets:
            times = last.setdefault(node, deque())
            times.append(at)
            while times[0] < at - 10:
                times.popleft()
            busiest[node] = max(busiest[node], len(times))
        seconds = Counter(int(at) for at, _ in packets)
        print(
            f"{what}: {len(packets)} packets, {answers.total()} answers, {len(busiest)} addresses, "
            f"busiest node in 10 s {max(busiest.values(), default=0)}, worst second {max(seconds.values(), default=0)}, "
            f"nodes that block {sum(most >= 50 for most in busiest.values())}",
            flush=True,
        )


async def member(topics: int, seconds: float, name: str, address: str) -> None:
    """Opens topics, and prints when each found somebody. If it stays, it answers each line with its reads and stores."""
    import dtt

    bootstrap = ",".join(f"{PREFIX}{node}:{PORT}" for node in random.sample(range(1, NODES + 1), 4))
    config = dtt.Testnet.node_config_for(bootstrap).with_options(f"dht.request_timeout=1s,dht.bind_address={address}")
    config = config.with_options(os.environ.get("DTT_CONFIG", ""))
    async with dtt.Node(config) as node:
        begin = time.monotonic()
        joined: list[float] = []
        handles: list[dtt.Topic] = []

        async def join(topic: int) -> None:
            handle = await node.join(f"{name} {topic}", secret="secret")
            handles.append(handle)
            try:
                await handle.joined(timeout=seconds)
                joined.append(time.monotonic() - begin)
            except (dtt.DttError, TimeoutError) as error:
                print("alone:", error, file=sys.stderr)

        tasks = [asyncio.create_task(join(topic)) for topic in range(topics)]
        await asyncio.wait(tasks, timeout=seconds)
        joined.sort()
        print(json.dumps(joined), flush=True)
        while name.startswith("stay") and await asyncio.to_thread(sys.stdin.readline):
            stats = [handle.stats() for handle in handles]
            print(json.dumps([sum(one.lookups for one in stats), sum(one.stores for one in stats)]), flush=True)


def start(topics: int, seconds: float, name: str, address: str = "127.0.0.9") -> subprocess.Popen[str]:
    arguments = [sys.executable, __file__, "member", str(topics), str(seconds), name, address]
    return subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def times(process: subprocess.Popen[str]) -> list[float]:
    assert process.stdout
    return json.loads(process.stdout.readline() or "[]")


def told(what: str, joined: list[float], of: int) -> None:
    half, last = (f"{joined[len(joined) // 2]:.2f}", f"{max(joined):.2f}") if joined else ("-", "-")
    print(f"{what}: joined {len(joined)} of {of}, half within {half} s, the last after {last} s", flush=True)


def quiet(members: int, minutes: int, pause: float, capture: Capture) -> None:
    """Prints for each minute what a member did in the mean."""
    processes = []
    for number in range(1, members + 1):
        time.sleep(pause if processes else 0)
        processes.append(start(1, 20, "stay quiet", f"127.0.1.{number}"))
    begin = time.monotonic()
    told("all of them", [joined for process in processes for joined in times(process)], members)
    before, sums = [0, 0], [0.0] * 4
    for minute in range(1, minutes + 1):
        time.sleep(max(0, begin + 60 * minute - time.monotonic()))
        counts = [0, 0]
        for process in processes:
            assert process.stdin and process.stdout
            print(file=process.stdin, flush=True)
            counts = [sum(both) for both in zip(counts, json.loads(process.stdout.readline()), strict=True)]
        asked, _, others = capture.take()
        done = [counts[0] - before[0], counts[1] - before[1], len(asked), others]
        before = counts
        tell_quiet(f"minute {minute}", [one / members for one in done])
        if minute > 1:
            sums = [all_ + one / members for all_, one in zip(sums, done, strict=True)]
    if minutes > 1:
        tell_quiet("a minute after the first", [one / (minutes - 1) for one in sums])
    for process in processes:
        process.kill()


def tell_quiet(when: str, done: list[float]) -> None:
    reads, stores, asked, others = done
    print(
        f"{when}, each member: {reads:.1f} reads, {stores:.1f} stores, {asked:.0f} packets to DHT nodes, {others:.0f} to members",
        flush=True,
    )


def main() -> None:
    scenario, number = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 1
    script = Path(__file__).with_name("libtorrent_dht.py")
    dht = subprocess.Popen(
        [os.environ.get("DTT_PYTHON", sys.executable), str(script), "--limits", str(NODES), PREFIX],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert dht.stdout and dht.stdin
    if dht.stdout.readline().strip() != "ready":
        sys.exit("the DHT does not start")
    # What the nodes did meanwhile counts for their limits, too.
    time.sleep(12)
    capture = Capture()
    if scenario in ("first", "lonely"):
        process = start(number, 30 if scenario == "lonely" else 3, "lonely")
        times(process)
        capture.report(f"{number} topics, nobody there")
        process.kill()
    elif scenario == "met":
        standing = start(number, 20, "stay met")
        times(standing)
        capture.report(f"the first process with {number} topics")
        time.sleep(15)
        capture.report("at rest for 15 s")
        newcomer = start(number, 30, "stay met")
        told("the second process", times(newcomer), number)
        capture.report("the second process")
        standing.kill()
        newcomer.kill()
    elif scenario == "nat":
        processes = []
        for _ in range(number):
            processes.append(start(1, 30, "stay nat"))
            time.sleep(5 / number)
        told(f"{number} processes", [joined for process in processes for joined in times(process)], number)
        capture.report("all of them")
        for process in processes:
            process.kill()
    elif scenario == "quiet":
        quiet(number, int(sys.argv[3]), float(sys.argv[4]) if len(sys.argv) > 4 else 0, capture)
    dht.stdin.close()
    dht.wait()


if __name__ == "__main__":
    if sys.argv[1] == "member":
        asyncio.run(member(int(sys.argv[2]), float(sys.argv[3]), sys.argv[4], sys.argv[5]))
    else:
        main()
