#!/usr/bin/env python3
"""What one member of a quiet topic sends and receives, and how fast it resumes.

usage: quiet.py MEMBERS MINUTES [OPTIONS]      as in: quiet.py 6 10 light=true

It needs root, the package dtt, and cargo.
The member has the options, and a network namespace of its own. The other members and a DHT of 12 nodes are in a second one.
Neither has a way out, so there is no relay. Bytes are those of IPv4 packets.
"""

import asyncio
import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import dtt

DHT_NODES = 12
ETH_P_ALL, ETH_P_IP = 3, 0x800
#: Seconds in which the swarm forms, and which are not counted.
SETTLE = 120


def config(ip: str, options: str = "") -> dtt.NodeConfig:
    base = dtt.Testnet.node_config_for([f"10.77.1.{n}:6881" for n in (1, 2, 3, 4)])
    return base.with_options(f"dht.request_timeout=1s,dht.bind_address={ip},bind_addresses={ip}:0").with_options(
        options
    )


async def others(members: int) -> None:
    topics = []
    for n in range(1, DHT_NODES + 1):
        node = await dtt.Node(config(f"10.77.1.{n}", "dht.server_mode=true,dht.port=6881")).start()
        topics.append(await node.join(dtt.Ticket.create()))
    await asyncio.sleep(5)
    for n in range(1, members):
        node = await dtt.Node(config(f"10.77.2.{n}")).start()
        topics.append(await node.join("quiet", secret="s"))
    print(flush=True)
    await asyncio.to_thread(sys.stdin.read)
    os._exit(0)


async def phone(minutes: int, options: str) -> None:
    #: The size of each packet, and whether this member has sent it. The kernel's ICMP errors are not its own.
    packets: list[tuple[int, bool]] = []
    tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
    tap.bind(("net0", 0))

    def listen() -> None:
        while True:
            packet, (_, protocol, kind, *_) = tap.recvfrom(65536)
            if protocol == ETH_P_IP:
                packets.append((len(packet), kind == socket.PACKET_OUTGOING and packet[9] != socket.IPPROTO_ICMP))

    threading.Thread(target=listen, daemon=True).start()
    async with dtt.Node(config("10.77.0.2", options)) as node, node.join("quiet", secret="s") as topic:
        await topic.joined(90)
        await asyncio.sleep(SETTLE)
        packets.clear()
        await asyncio.sleep(60 * minutes)
        a_day, size = 1440 / minutes, sum(size for size, _ in packets)
        print(
            f"{len(topic.neighbors)} neighbors, a day: {len(packets) * a_day:.0f} packets, {size * a_day / 1e6:.1f} MB"
        )
        await node.suspend()
        await asyncio.sleep(0.1)
        packets.clear()
        await asyncio.sleep(60)
        print(f"suspended for a minute: {sum(is_own for _, is_own in packets)} packets sent")
        begin = time.monotonic()
        await node.resume()
        await topic.joined(90)
        joined = time.monotonic() - begin
        is_done = await node.sync(30)
        print(f"resumed: a neighbor after {joined:.2f} s, sync {is_done} after {time.monotonic() - begin:.2f} s")


def main(members: int) -> int:
    addresses = [f"10.77.1.{n}" for n in range(1, DHT_NODES + 1)] + [f"10.77.2.{n}" for n in range(1, members)]

    def command(space: str, role: str) -> list[str]:
        return ["ip", "netns", "exec", space, "env", f"ROLE={role}", sys.executable, *sys.argv]

    hosts = "cargo run --quiet --locked --package dtt-lab-net -- hosts".split()
    pipe, here = subprocess.PIPE, Path(__file__).parent
    # In its own session it survives Ctrl-C, and removes the namespaces.
    with subprocess.Popen(hosts, stdin=pipe, stdout=pipe, text=True, cwd=here, start_new_session=True) as lab:
        assert lab.stdout
        far, near = lab.stdout.readline().split()
        for address in addresses:
            subprocess.run(["ip", "-n", far, "addr", "add", f"{address}/16", "dev", "net0"], check=True)
        with subprocess.Popen(command(far, "others"), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as swarm:
            assert swarm.stdout and swarm.stdout.readline(), "the other members have not started"
            return subprocess.run(command(near, "phone"), check=False).returncode


if len(sys.argv) not in (3, 4):
    sys.exit(__doc__)
match os.environ.get("ROLE"):
    case "others":
        asyncio.run(others(int(sys.argv[1])))
    case "phone":
        asyncio.run(phone(int(sys.argv[2]), "".join(sys.argv[3:])))
    case _:
        sys.exit(main(int(sys.argv[1])))
