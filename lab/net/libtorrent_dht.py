#!/usr/bin/env python3
"""A DHT of real libtorrent nodes, which are most of the public mainline DHT. They keep the first writer's value.

usage: libtorrent_dht.py [--limits] NODES PREFIX [NUMBER ENTRY]     (needs the package libtorrent; 2.1.1 was used)

Node i listens on PREFIXi:6881, and the others enter by node 1. PREFIX may be several, as in 10.1.0.,fd00:: for nodes
with IPv4 and IPv6. With NUMBER, this process is that node alone. It enters by the node at the address ENTRY, or by none
if ENTRY is "-".
With --limits, the nodes block and drop as libtorrent does by default. Otherwise they answer everybody.
It prints "ready" when every node here knows some others, and then runs until its input ends.
"""

import os
import sys
import time
import warnings
from collections.abc import Iterable

import libtorrent

# There is no newer call that tells at once how many nodes are known.
warnings.simplefilter("ignore", DeprecationWarning)

SETTINGS = {
    "enable_dht": True,
    "enable_lsd": False,
    "enable_upnp": False,
    "enable_natpmp": False,
    # All nodes live on one machine, so the limits that are meant for one address per node are lifted.
    "dht_restrict_routing_ips": False,
    "dht_restrict_search_ips": False,
    "dht_ignore_dark_internet": False,
    "dht_prefer_verified_node_ids": False,
    "dht_enforce_node_id": False,
    "alert_mask": 0,
}
UNLIMITED = {"dht_block_ratelimit": 100_000, "dht_upload_rate_limit": 10_000_000}


def endpoints(addresses: list[str]) -> str:
    return ",".join(f"[{address}]:6881" if ":" in address else f"{address}:6881" for address in addresses)


def main(nodes: int, prefixes: list[str], numbers: Iterable[int], entries: list[str], limits: bool) -> None:
    sessions = []
    for number in numbers:
        addresses = [f"{prefix}{number}" for prefix in prefixes]
        others = [entry for entry in entries if entry != "-" and entry not in addresses]
        own = {"listen_interfaces": endpoints(addresses), "dht_bootstrap_nodes": endpoints(others)}
        session = libtorrent.session(SETTINGS | ({} if limits else UNLIMITED) | own)
        for entry in others:
            session.add_dht_node((entry, 6881))
        sessions.append(session)
    deadline = time.monotonic() + 60
    while min(session.status().dht_nodes for session in sessions) < min(8, nodes - 1):
        if time.monotonic() > deadline:
            sys.exit("the routing tables do not fill")
        # Nodes that came early know few others. Every lookup makes more nodes known.
        for session in sessions:
            session.dht_get_peers(libtorrent.sha1_hash(os.urandom(20)))
        time.sleep(0.5)
    print("ready", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    arguments = [argument for argument in sys.argv[1:] if argument != "--limits"]
    limited = len(arguments) < len(sys.argv) - 1
    count, places = int(arguments[0]), arguments[1].split(",")
    if len(arguments) > 2:
        main(count, places, [int(arguments[2])], arguments[3].split(","), limited)
    else:
        main(count, places, range(1, count + 1), [f"{place}1" for place in places], limited)
