"""What ``dtt mqtt`` shows of other sites, and of trouble with its own broker."""

from __future__ import annotations

import pytest
from conftest import eventually
from mqtt_proxy import interpose
from mqtt_sites import Sites, content, run_dtt, start, wait_for_state

import dtt

pytestmark = pytest.mark.mqtt


def test_the_state_of_each_site_beside_a_keeper(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#", "--nick", "cabin")
    home = sites.add("home", "--both", "#")
    start(cabin, home)
    keeper = sites.member()
    home_id = dtt.NodeId(run_dtt("id", "--key-file", home.folder / "key").stdout.strip())
    eventually(lambda: home_id in keeper.neighbors, "the keeper is a neighbor")
    at_home = home.listen()
    wait_for_state(at_home, "dtt/sites/cabin", "online")

    cabin.broker.kill()
    wait_for_state(at_home, "dtt/sites/cabin", "offline")
    cabin.start_broker()
    wait_for_state(at_home, "dtt/sites/cabin", "online")
    at_cabin = cabin.listen()
    wait_for_state(at_cabin, f"dtt/sites/{home_id.short()}", "online")

    cabin.bridge.kill()
    wait_for_state(at_cabin, "dtt/sites/cabin", "offline")
    wait_for_state(at_home, "dtt/sites/cabin", "offline")
    wait_for_state(at_home, "dtt/link", "online")
    listed = {line.split()[0] for line in at_home.lines() if line.startswith("dtt/sites/")}
    assert listed == {"dtt/sites/cabin", f"dtt/sites/{home_id.short()}"}
    assert "dtt/sites" not in home.stored()

    home.bridge.stop()
    home.empty_broker()
    start(home)
    wait_for_state(home.listen(), "dtt/sites/cabin", "offline")

    # Deleting the topic retires the site.
    home.retain("dtt/sites/cabin", "")
    home.drain()
    home.bridge.stop()
    home.flags += ["--nick", "home"]
    start(home)
    at_home = home.listen()
    wait_for_state(at_home, "dtt/sites/home", "online")
    assert not at_home.count("cabin")


def test_a_broker_that_disconnects_over_the_states_causes_only_a_warning(sites: Sites) -> None:
    def deny(packet: bytes) -> bytes:
        if b"dtt/sites" in packet:
            raise ConnectionResetError
        return packet

    home = sites.add("home", "--in", "#")
    interpose(sites, home, to_broker=deny)
    home.launch().wait_for("refuses a topic of the bridge itself: 'dtt/sites/")
    at_home = home.listen()
    member = sites.member()
    member.broadcast(content("command"))
    at_home.wait_for("command")
    wait_for_state(at_home, "dtt/link", "online")
    eventually(lambda: home.status().returncode == 0, "the bridge is healthy")


def test_refused_states_are_given_up_if_the_broker_then_disconnects(sites: Sites) -> None:
    """mosquitto does that if its queues have no limit."""
    acl = sites.folder / "acl"
    acl.write_text("topic readwrite open/#\ntopic readwrite $fence\n")
    home = sites.add("home", "--in", "open/#", config=f"acl_file {acl}\nmax_queued_messages 0")
    start(home)
    member = sites.member()
    member.set("open/x", content("open/x", retain=True))
    # A repair needs a connection that lasts.
    home.wait_until_retained({"open/x": "x"})
    assert home.bridge.count("refuses a topic of the bridge itself")


def test_a_lost_session_is_reported(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#")
    start(cabin)
    cabin.restart_broker("")
    cabin.drain()
    cabin.bridge.stop()
    assert not cabin.bridge.count("session")

    cabin.empty_broker()
    start(cabin)
    cabin.drain()
    assert cabin.bridge.count("the broker has lost the bridge's session")
    status = cabin.status()
    assert status.returncode == 0
    assert "warning: the broker has lost the bridge's session" in status.stdout
    assert "mosquitto's persistence" in status.stdout
    assert "messages out: 1 forwarded, 0 dropped" in status.stdout


def test_denied_messages_of_qos_0_are_reported(sites: Sites) -> None:
    acl = sites.folder / "acl"
    acl.write_text("topic read #\ntopic write dtt/#\ntopic write open/#\n")
    home = sites.add("home", "--in", "#", config=f"acl_file {acl}\nmax_queued_messages 100000")
    start(home)
    member = sites.member()
    for name in ["open/x"] * 3 + ["closed/x"] * 5:
        member.broadcast(content(name, qos=0))

    home.bridge.wait_for("the broker refuses a message: 'closed/x'")
    eventually(lambda: home.counts("in") == {"forwarded": 3, "dropped": 0, "refused": 5}, "all are counted")
    assert "acl_file" in home.status().stdout


@pytest.mark.parametrize("filter", ["#", "z/#"])
def test_retained_messages_that_the_broker_drops_are_trouble(sites: Sites, filter: str) -> None:
    cabin = sites.add("cabin", "--both", filter)
    cabin.retain("z/state", "x")
    is_limited = True
    is_full = False

    def overflow(packet: bytes) -> bytes:
        """Like a full queue, it drops the rest of a subscription's retained messages, but answers the next request."""
        nonlocal is_full
        is_full = is_limited and packet[0] == 0x31 and (is_full or b"z/state" in packet)
        return b"" if is_full else packet

    interpose(sites, cabin, from_broker=overflow)
    cabin.launch("from dtt.cli._mqtt import broker\nbroker.REFETCH_INTERVAL = 3").wait_for("max_queued_messages")
    status = cabin.status()
    assert status.returncode == 7
    assert "max_queued_messages" in status.stdout
    cabin.drain("z/drain")

    is_limited = False
    cabin.bridge.wait_for("ok again")
    assert cabin.status().returncode == 0
    eventually(lambda: "z/state" in cabin.stored(), "the retained message leaves")


def test_a_running_bridge_retries_a_refused_login(sites: Sites) -> None:
    home = sites.add("home", "--out", "#")
    start(home)
    home.restart_broker("allow_anonymous false")
    home.bridge.wait_for("refuses the bridge: Not authorized")
    assert home.status().returncode == 7

    home.restart_broker("")
    home.bridge.wait_for("ok again")
    home.drain()


def test_the_deleted_state_of_a_running_site_returns(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#", "--nick", "cabin")
    home = sites.add("home", "--both", "#")
    start(cabin, home)
    at_home = home.listen()
    wait_for_state(at_home, "dtt/sites/cabin", "online")

    home.retain("dtt/sites/cabin", "")
    eventually(lambda: "dtt/sites/cabin " in at_home.lines(), "the topic is deleted")
    wait_for_state(at_home, "dtt/sites/cabin", "online")
    cabin.bridge.stop()
    wait_for_state(at_home, "dtt/sites/cabin", "offline")


def test_the_queue_needs_room_only_for_the_retained_messages_of_one_filter(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "a/#", "--out", "b/#", "--out", "c/#")
    names = ["a/state", "b/state", "c/state"]
    for name in names:
        cabin.retain(name, "x")
    queued = 0

    def overflow(packet: bytes) -> bytes:
        """Passes on two retained messages after each answer of the broker."""
        nonlocal queued
        queued = queued + 1 if packet[0] == 0x31 else 0
        return packet if queued <= 2 else b""

    interpose(sites, cabin, from_broker=overflow)
    start(cabin)
    assert cabin.status().returncode == 0
    eventually(lambda: all(name in cabin.stored() for name in names), "the retained messages leave")


def test_a_full_table_does_not_stop_a_restarted_bridge(sites: Sites) -> None:
    cabin, home = sites.pair()
    home.bridge.stop()
    cabin.retain("large", "x" * 9000)
    cabin.drain()

    at_home = home.listen()
    home.launch(options="values.size=1KiB").wait_for("values have not come")
    at_home.wait_for("drain")
    home.bridge.stop()


def test_the_wait_for_an_absent_keeper_does_not_make_a_command_stale(sites: Sites) -> None:
    cabin, home = sites.pair()
    home.bridge.stop()
    absent = run_dtt("id", "--key-file", sites.folder / "absent").stdout.strip()
    at_home = home.listen()
    home.flags += ["--max-age", "20s"]
    home.launch(options=f"delivery.keepers={absent}").wait_for("connected to")
    wait_for_state(at_home, "dtt/link", "online")

    cabin.publish("command", "x")
    eventually(lambda: at_home.count("command") + home.bridge.count("--max-age") > 0, "the command is handled")
    assert at_home.count("command")
