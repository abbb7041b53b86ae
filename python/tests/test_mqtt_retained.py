"""Which retained messages ``dtt mqtt`` writes, which it leaves alone, and under which names."""

from __future__ import annotations

import shutil

import pytest
from conftest import eventually
from mqtt_sites import Process, Sites, content, heard, run_dtt, start, wait_for_repairs, wait_for_state

pytestmark = pytest.mark.mqtt


def payloads(listener: Process, name: str) -> list[str]:
    return [line.removeprefix(f"{name} ") for line in listener.lines() if line.startswith(f"{name} ")]


def test_local_edits_of_entering_names_last_until_a_newer_edit(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#")
    home = sites.add("home", "--in", "#")
    start(cabin, home)
    member = sites.member()
    for name in ("moved", "removed", "returns"):
        cabin.retain(name, "cabin")
    cabin.retain("moved", "")
    home.wait_until_retained({"removed": "cabin", "returns": "cabin"})

    home.retain("moved", "home")
    home.retain("returns", "home")
    home.retain("removed", "")
    wait_for_repairs(member, home)
    assert home.retained() == {"moved": "home", "returns": "home"}
    assert home.bridge.count("two sites write the same retained topic")

    home.bridge.stop()
    cabin.retain("returns", "again")
    cabin.drain()
    start(home)
    home.wait_until_retained({"moved": "home", "returns": "again"})
    wait_for_repairs(member, home)
    assert home.retained() == {"moved": "home", "returns": "again"}


@pytest.mark.parametrize("flag", ["--in", "--both"])
def test_a_delayed_deletion_does_not_remove_a_newer_local_message(sites: Sites, flag: str) -> None:
    cabin = sites.add("cabin", "--out", "#")
    home = sites.add("home", flag, "#")
    start(cabin, home)
    cabin.retain("sensor", "cabin")
    home.wait_until_retained({"sensor": "cabin"})
    home.bridge.stop()
    cabin.retain("sensor", "")
    cabin.drain()

    home.retain("sensor", "home")
    at_home = home.listen()
    start(home)
    at_home.wait_for("drain")
    wait_for_repairs(sites.member(), home)
    assert payloads(at_home, "sensor") == ["home", "", "home"]
    assert home.retained() == {"sensor": "home"}
    assert home.bridge.count("since this site has a newer one: 'sensor'")


def test_a_delayed_message_does_not_undo_a_deletion_of_an_earlier_run(sites: Sites) -> None:
    cabin, home = sites.pair()
    home.bridge.stop()
    cabin.retain("sensor", "cabin")
    cabin.drain("end")
    cabin.bridge.stop()
    start(home)
    home.retain("sensor", "")
    home.drain()
    home.bridge.stop()

    at_home = home.listen()
    start(cabin, home)
    at_home.wait_for("end")
    wait_for_state(at_home, "sensor", "")
    assert payloads(at_home, "sensor") == ["cabin", ""]
    assert home.retained() == {}
    cabin.wait_until_retained({})


@pytest.mark.parametrize("is_stale", [False, True])
def test_messages_that_lose_to_a_local_edit_arrive_without_being_retained(sites: Sites, is_stale: bool) -> None:
    cabin = sites.add("cabin", "--out", "#")
    home = sites.add("home", "--in", "#", "--max-age", "10min")
    start(cabin, home)
    home.bridge.stop()
    home.retain("level", "home")
    cabin.retain("level", "lossy", "-q", "0")
    cabin.publish_each("level", range(50), "-r")
    cabin.retain("end", "x")
    cabin.drain()

    at_home = home.listen("--retain-as-published", format="%t %r %p")
    home.launch("import time\ntime.time = lambda now=time.time: now() + 601" if is_stale else "")
    at_home.wait_for("end 1 x")
    if is_stale:
        assert payloads(at_home, "level") == ["1 home"]
    else:
        wait_for_state(at_home, "level", "0 home")
        remote = [payload for payload in payloads(at_home, "level")[1:] if payload != "0 home"]
        assert remote == [f"0 {number}" for number in range(50)]
    assert home.retained() == {"level": "home", "end": "x"}


@pytest.mark.parametrize("is_refilled", [False, True])
def test_a_message_that_no_longer_leaves_does_not_become_newer(sites: Sites, is_refilled: bool) -> None:
    cabin, home = sites.pair()
    home.retain("mode", "older")
    cabin.wait_until_retained({"mode": "older"})
    home.bridge.stop()
    cabin.retain("mode", "newer")
    cabin.drain()
    cabin.bridge.stop()

    if is_refilled:
        home.empty_broker()
    home.flags = ["--in", "#", "--refill", "#"]
    start(home)
    home.wait_until_retained({"mode": "older"})
    at_home = home.listen()
    start(cabin)
    at_home.wait_for("drain")
    assert home.retained() == {"mode": "newer"}


def test_of_stale_retained_messages_only_the_latest_arrives(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_home = home.listen()
    home.bridge.stop()
    cabin.publish_each("door", ["closed", "open"] * 50, "-r")
    cabin.drain()
    cabin.retain("door", "closed")
    cabin.retain("end", "x")
    cabin.drain()

    home.flags += ["--max-age", "10min"]
    home.launch("import time\ntime.time = lambda now=time.time: now() + 601")
    at_home.wait_for("end x")
    assert heard(at_home) == ["door closed", "end x"]


def test_large_retained_messages_reach_a_later_site(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#")
    home = sites.add("home", "--in", "#")
    start(cabin)
    largest = (1 << 20) - len(content("fits", b"", retain=True))
    latest = {"fits": "x" * largest, "over": "x" * (largest + 1), "deleted": "", "shrunk": "x"}
    for name, payload in latest.items():
        cabin.retain(name, "old" * 30_000)
        cabin.retain(name, payload)
    cabin.drain()

    at_home = home.listen(format="%t %l")
    start(home)
    expected = {name: latest[name] for name in ("fits", "shrunk")}
    home.wait_until_retained(expected)
    assert sorted(heard(at_home)) == [f"fits {largest}", "shrunk 1"]

    cabin.bridge.stop()
    home.bridge.stop()
    home.empty_broker()
    start(home)
    home.wait_until_retained(expected)


@pytest.mark.parametrize("is_bridge_stopped", [False, True])
def test_an_emptied_broker_gets_only_the_messages_of_other_sites(sites: Sites, is_bridge_stopped: bool) -> None:
    cabin, home = sites.pair()
    member = sites.member()
    cabin.retain("pump/LWT", "Online")
    home.retain("mode", "eco")
    for site in (cabin, home):
        site.wait_until_retained({"pump/LWT": "Online", "mode": "eco"})

    if is_bridge_stopped:
        cabin.bridge.stop()
    cabin.empty_broker()
    if is_bridge_stopped:
        start(cabin)
    cabin.wait_until_retained({"mode": "eco"})
    wait_for_repairs(member, cabin, home)
    assert cabin.retained() == {"mode": "eco"}

    # A device that has survived says the same as before.
    cabin.retain("pump/LWT", "Online")
    wait_for_repairs(member, cabin, home)
    assert cabin.retained() == home.retained() == {"pump/LWT": "Online", "mode": "eco"}


def test_excluded_names_reach_a_new_site_but_are_not_refilled(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#", "--refill", "#", "--no-refill", "+/LWT")
    home = sites.add("home", "--in", "#", "--no-refill", "+/LWT")
    start(cabin)
    cabin.retain("pump/LWT", "Online")
    cabin.retain("pump/level", "3")
    cabin.drain()
    start(home)
    home.wait_until_retained({"pump/LWT": "Online", "pump/level": "3"})

    for site in (cabin, home):
        site.bridge.stop()
        site.empty_broker()
        start(site)
    # Repairs come in the order of their names, so the excluded name would come first.
    for site in (cabin, home):
        site.wait_until_retained({"pump/level": "3"})


def test_repairs_keep_the_qos_and_refilled_messages_leave_with_a_new_ticket(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#", "--refill", "#")
    home = sites.add("home", "--in", "#")
    cabin.retain("one", "x")
    cabin.retain("zero", "x", "-q", "0")
    start(cabin)
    eventually(lambda: "zero" in cabin.stored(), "the bridge takes both")
    cabin.empty_broker()
    cabin.wait_until_retained({"one": "x", "zero": "x"})

    cabin.bridge.stop()
    shutil.rmtree(cabin.folder)
    sites.ticket.write_text(run_dtt("ticket").stdout)
    start(cabin, home)
    home.wait_until_retained({"one": "x", "zero": "x"})
    for site in (cabin, home):
        assert sorted(heard(site.listen(format="%t %q"))) == ["one 1", "zero 0"]


def test_a_prefix_keeps_equal_names_apart(sites: Sites) -> None:
    cabin = sites.add("cabin", "--prefix", "cabin", "--both", "z/#", "--refill", "z/state")
    home = sites.add("home", "--both", "#")
    cabin.retain("z/state", "cabin")
    home.retain("z/state", "home")
    start(cabin, home)
    home.retain("cabin/z/mode", "eco")
    home.wait_until_retained({"z/state": "home", "cabin/z/state": "cabin", "cabin/z/mode": "eco"})
    cabin.wait_until_retained({"z/state": "cabin", "z/mode": "eco"})

    at_cabin = cabin.listen("-R", format="%t %R")
    at_home = home.listen("-R", format="%t %R")
    home.publish("z/unprefixed", "x")
    home.publish("cabin/unselected", "x")
    home.publish("cabin/z/set", "x", "-D", "publish", "response-topic", "cabin/z/done")
    at_cabin.wait_for("z/set")
    assert heard(at_cabin) == ["z/set z/done"]
    cabin.publish("z/ask", "x", "-D", "publish", "response-topic", "z/answer")
    at_home.wait_for("cabin/z/ask cabin/z/answer")

    cabin.empty_broker()
    cabin.wait_until_retained({"z/state": "cabin", "z/mode": "eco"})
    assert not cabin.bridge.count("two sites") + home.bridge.count("two sites")
