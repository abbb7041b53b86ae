"""A machine gets another default network, while its old network keeps its address.

The program runs in a network namespace of its own, whose two interfaces lead nowhere.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest
from conftest import PATIENCE

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or os.geteuid() != 0 or not all(map(shutil.which, ["ip", "unshare"])),
    reason="it needs Linux, root and iproute2",
)

#: The remote member's address lies in none of the machine's networks, since it exists only as a route.
NETWORKS = """
ip link set lo up
ip tuntap add wifi mode tun; ip address add 192.168.1.2/24 dev wifi; ip link set wifi up
ip tuntap add cable mode tun; ip address add 10.64.0.2/24 dev cable; ip link set cable up
ip route add local 203.0.113.2 dev lo
ip route add 0.0.0.0/1 dev wifi; ip route add 128.0.0.0/1 dev wifi
exec "$@"
"""

PROGRAM = """
import asyncio, logging, subprocess, sys, dtt

def node_at(address, options="relays=disabled"):
    config = dtt.Testnet.node_config_for("127.0.0.1:1", bind_addresses=[address])
    return dtt.Node(config.with_options(options))

async def main(patience):
    loop = asyncio.get_running_loop()
    has_dropped_remote = asyncio.Event()

    class Observer(logging.Handler):
        def emit(self, record):
            if "has not moved with this machine" in record.getMessage():
                loop.call_soon_threadsafe(has_dropped_remote.set)

    logging.getLogger("dtt.node").setLevel(logging.DEBUG)
    logging.getLogger("dtt.node").addHandler(Observer())

    async def answer(request):
        subprocess.run(["ip", "route", "replace", "0.0.0.0/1", "dev", "cable"], check=True)
        subprocess.run(["ip", "route", "replace", "128.0.0.0/1", "dev", "cable"], check=True)
        subprocess.run(["ip", "route", "del", "local", "203.0.113.2", "dev", "lo"], check=True)
        await phone.network_changed()
        await has_dropped_remote.wait()
        # A new endpoint would follow that verdict at once.
        await asyncio.sleep(2)
        return b"answer"

    phone = node_at("192.168.1.2:0", "relays=http://127.0.0.1:1")
    async with phone, node_at("192.168.1.2:0") as local, node_at("203.0.113.2:0") as remote:
        nearby = await local.join(dtt.Ticket.create(), on_request=answer)
        distant = await remote.join(dtt.Ticket.create())
        at_home = await phone.join(nearby.ticket(addresses=True), timeout=patience)
        abroad = await phone.join(distant.ticket(addresses=True), timeout=patience)
        assert await at_home.request(local.id, b"question", patience) == b"answer"
        await abroad.close()

asyncio.run(main(float(sys.argv[1])))
"""


def test_a_silent_remote_neighbor_costs_no_request_on_the_local_network() -> None:
    command = ["unshare", "-n", "sh", "-ec", NETWORKS, "sh", sys.executable, "-c", PROGRAM, str(PATIENCE)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)
    assert done.returncode == 0, done.stderr
