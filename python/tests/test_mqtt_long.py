"""``dtt mqtt`` behind NATs, with many retained messages, and on a full disk. These tests need root."""

from __future__ import annotations

import errno
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import eventually
from mqtt_sites import Site, Sites, assert_all_arrive, start
from paho.mqtt import publish

pytestmark = pytest.mark.mqtt_long

#: Like a home router, it drops whatever answers nothing from inside.
NAT = """
add table ip home
add chain ip home out { type nat hook postrouting priority 100; }
add rule ip home out oifname wan masquerade
add chain ip home here { type filter hook input priority 0; }
add rule ip home here iifname wan ct state new drop
add chain ip home through { type filter hook forward priority 0; }
add rule ip home through iifname wan ct state new drop
"""

DHT = """
import signal, dtt
from dtt import blocking

common = "relays=disabled,address_lookups=disabled,port_mapping=false,dht.server_mode=true,dht.port=6881"
topics = []
for number in range(1, 5):
    entry = "none" if number == 1 else "10.77.0.1:6881"
    options = f"{common},dht.bind_address=10.77.0.{number},dht.bootstrap={entry}"
    topics.append(blocking.Node(dtt.NodeConfig().with_options(options)).join(dtt.Ticket.create()))
print("ready", flush=True)
signal.pause()
"""


class Namespace:
    """It ends with its processes."""

    def __init__(self, sites: Sites, kind: str) -> None:
        holder = sites.spawn("namespace", "unshare", f"--{kind}", "sh", "-c", "echo ready; exec sleep infinity")
        holder.wait_for("ready")
        self.pid = holder.popen.pid
        self.prefix = ["nsenter", f"--{kind}", "--target", str(self.pid)]

    def run(self, *commands: str) -> None:
        subprocess.run([*self.prefix, "sh", "-ec", "\n".join(commands)], check=True)


def host_behind_nat(sites: Sites, internet: Namespace, number: int) -> Namespace:
    router = Namespace(sites, "net")
    host = Namespace(sites, "net")
    internet.run(f"ip link add port{number} up master switch type veth peer name wan netns {router.pid}")
    router.run(
        f"ip link add lan up type veth peer name net0 netns {host.pid}",
        f"ip addr add 10.77.0.{number}/24 dev wan",
        f"ip addr add 192.168.{number}.1/24 dev lan",
        "ip link set wan up",
        "echo 1 >/proc/sys/net/ipv4/ip_forward",
        f"nft '{NAT}'",
    )
    host.run(
        "ip link set lo up",
        "ip link set net0 up",
        f"ip addr add 192.168.{number}.2/24 dev net0",
        f"ip route add default via 192.168.{number}.1",
    )
    return host


def test_two_sites_behind_nats_and_an_outage(sites: Sites) -> None:
    """They have only a DHT: no relay, and no member with a public address."""
    internet = Namespace(sites, "net")
    internet.run("ip link set lo up", "ip link add switch up type bridge")
    internet.run(*(f"ip addr add 10.77.0.{number}/24 dev switch" for number in range(1, 5)))
    sites.spawn("dht", *internet.prefix, sys.executable, "-c", DHT).wait_for("ready")

    options = sites.folder / "options"
    options.write_text("relays=disabled\naddress_lookups=disabled\nport_mapping=false\n")
    sites.network = ["--bootstrap", ",".join(f"10.77.0.{n}:6881" for n in range(1, 5)), "--config", str(options)]
    cabin = sites.add("cabin", "--both", "#", prefix=host_behind_nat(sites, internet, 11).prefix)
    home = sites.add("home", "--both", "#", prefix=host_behind_nat(sites, internet, 12).prefix)
    start(cabin, home)
    cabin.retain("deleted", "old")
    home.wait_until_retained({"deleted": "old"})

    at_cabin = cabin.listen()
    at_home = home.listen()
    internet.run("ip link set port11 nomaster")
    cabin.retain("edited", "first")
    cabin.publish_each("up", range(2000))
    cabin.drain()
    home.retain("edited", "second")
    home.retain("deleted", "")
    home.publish_each("down", range(2000))
    eventually(lambda: "neighbors: 0" in home.status().stdout, "the outage is noticed")
    assert not at_home.count("up ")

    internet.run("ip link set port11 master switch")
    assert_all_arrive(at_home, "up", 2000)
    assert_all_arrive(at_cabin, "down", 2000)
    assert not cabin.bridge.count("missing") + home.bridge.count("missing")
    cabin.wait_until_retained({"edited": "second"})
    home.wait_until_retained({"edited": "second"})


def test_5000_retained_topics(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#", "--refill", "#")
    home = sites.add("home", "--both", "#")
    expected = {f"sensor/{number:04}/config": f"{number:0300}" for number in range(5000)}
    # mosquitto_pub would need a process for each.
    publish.multiple([(name, payload, 1, True) for name, payload in expected.items()], "127.0.0.1", cabin.port)

    def wait_until_filled(site: Site) -> None:
        listener = site.listen(format="%t")
        for name in list(expected)[::500]:
            listener.wait_for(name)
        listener.kill()
        site.wait_until_retained(expected)

    start(home, cabin)
    wait_until_filled(home)

    van = sites.add("van", "--in", "#")
    start(van)
    wait_until_filled(van)

    cabin.broker.kill()
    cabin.start_broker()
    wait_until_filled(cabin)


def test_more_retained_messages_than_the_queue_of_mosquitto_holds(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "z/#", config="max_queued_messages 10")
    # The socket's buffers have to overflow first.
    publish.multiple([(f"z/{number}", bytes(50_000), 1, True) for number in range(1000)], "127.0.0.1", cabin.port)
    imports = "import time\nfrom dtt.cli._mqtt.mirror import Mirror"
    slow_reader = "Mirror._note = lambda *given, call=Mirror._note: time.sleep(0.02) or call(*given)"
    cabin.launch(f"{imports}\n{slow_reader}").wait_for("max_queued_messages")
    assert cabin.status().returncode == 7


@pytest.mark.parametrize("ending", ["recovers", "is killed"])
def test_a_full_disk(sites: Sites, ending: str) -> None:
    machine = Namespace(sites, "mount")
    cabin = sites.add("cabin", "--both", "#", prefix=machine.prefix)
    home = sites.add("home", "--both", "#")
    cabin.folder.mkdir()
    machine.run(f"mount -t tmpfs -o size=32m,mode=700 disk '{cabin.folder}'")
    start(cabin, home)
    at_cabin = cabin.listen()
    at_home = home.listen()
    at_cabin.wait_for("dtt/link online")

    filler = Path(f"/proc/{machine.pid}/root{cabin.folder}/filler")
    with pytest.raises(OSError, match=f"Errno {errno.ENOSPC}"):
        filler.write_bytes(bytes(32 << 20))

    payloads = [f"{number} {'x' * 900}" for number in range(2000)]
    cabin.publish_each("up", payloads, "-r")
    home.publish_each("down", payloads)
    cabin.bridge.wait_for("messages wait in the broker")
    cabin.bridge.wait_for("the log cannot be written")

    if ending == "is killed":
        cabin.bridge.kill()
    filler.unlink()
    if ending == "is killed":
        start(cabin)

    assert_all_arrive(at_home, "up", 2000, repeats=40 if ending == "is killed" else 0)
    # The cursor could not be saved either.
    assert_all_arrive(at_cabin, "down", 2000, repeats=2000 if ending == "is killed" else 0)
    home.wait_until_retained({"up": payloads[-1]})


def test_a_flood_of_qos_0_takes_bounded_memory(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#")
    stalled_disk = "import time, dtt.blocking\ndtt.blocking.Topic.flush = lambda _: time.sleep(3600)"
    cabin.launch(stalled_disk).wait_for("connected to")
    cabin.publish("first", "x")
    cabin.publish("flood", bytes(1 << 19), "-q", "0", "--repeat", "100")
    cabin.bridge.wait_for("a message of QoS 0 is dropped")
    cabin.bridge.stop()
