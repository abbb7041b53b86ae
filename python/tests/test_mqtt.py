"""The guarantees M1 to M4 of spec/mqtt.md, between real brokers."""

from __future__ import annotations

import re
import shutil
import signal
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from mqtt_sites import Site, Sites, assert_all_arrive, heard, run_dtt, start, wait_for_state

pytestmark = pytest.mark.mqtt

SPECIFICATION = Path(__file__).parents[2] / "spec/mqtt.md"

#: Only what a flush has covered reaches the file `durable`. The power fails during the fourth flush.
POWER_CUT = """
import itertools, os
from dtt import blocking

def flush(topic, calls=itertools.count(1), flush=blocking.Topic.flush):
    if next(calls) == 4:
        os._exit(9)
    flush(topic)
    topic.backup({durable!r})

blocking.Topic.flush = flush
"""


def expiry(seconds: int) -> list[str]:
    return ["-D", "publish", "message-expiry-interval", str(seconds)]


def test_kills_lose_nothing_and_repeat_little(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_cabin = cabin.listen()
    at_home = home.listen()

    for round, victim in enumerate([cabin, home, cabin, home]):
        # It is killed while it works off a backlog in both directions.
        victim.bridge.popen.send_signal(signal.SIGSTOP)
        numbers = range(300 * round, 300 * (round + 1))
        cabin.publish_each("up", numbers)
        home.publish_each("down", numbers)
        victim.bridge.popen.send_signal(signal.SIGCONT)
        at_home.wait_for(f"up {numbers[0]}")
        victim.bridge.kill()
        start(victim)

    # A kill interrupts one window, and the broker may not have read the acknowledgments of the one before.
    assert_all_arrive(at_home, "up", 1200, repeats=4 * 40)
    assert_all_arrive(at_cabin, "down", 1200, repeats=4 * 40)


def test_a_power_cut_loses_nothing_that_was_acknowledged(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_home = home.listen()
    home.bridge.stop()
    cabin.bridge.stop()
    cabin.publish_each("n", range(200))

    durable = sites.folder / "durable"
    assert cabin.launch(POWER_CUT.format(durable=str(durable))).wait() == 9
    for path in cabin.folder.glob("messages*"):
        if path.is_file():
            path.unlink()
    shutil.copy(durable, cabin.folder / "messages")

    start(cabin, home)
    assert_all_arrive(at_home, "n", 200, repeats=40)


def test_an_absent_broker_is_reported_and_gets_its_messages_later(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_cabin = cabin.listen()
    at_home = home.listen("-R", "-c", "-i", "lasting", "-x", "3600")
    at_cabin.wait_for("dtt/link online")

    home.broker.stop()
    home.bridge.wait_for("cannot be reached")
    status = home.status()
    assert status.returncode == 7
    assert f"the broker {home.url} cannot be reached" in status.stdout

    cabin.publish_each("n", range(100), "-r")
    eventually(lambda: "\\n99" in home.stored(), "the messages wait in the log")
    home.bridge.stop()
    home.launch().wait_for("cannot be reached")
    home.start_broker()
    assert_all_arrive(at_home, "n", 100)
    home.bridge.wait_for("ok again")
    assert home.status().returncode == 0

    home.bridge.stop()
    wait_for_state(at_home, "dtt/link", "offline")
    wait_for_state(at_cabin, "dtt/link", "offline")


def test_a_backlog_beyond_the_memory_stays_in_the_broker(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_home = home.listen()
    cabin.bridge.stop()
    cabin.publish_each("n", range(60))

    # A slow disk, and room for 10 messages.
    imports = "import time, dtt.blocking\nfrom dtt.cli._mqtt import outbound"
    cabin.launch(f"{imports}\noutbound.MAX_QUEUED_BYTES = 10_000\ndtt.blocking.Topic.flush = lambda _: time.sleep(0.2)")
    assert_all_arrive(at_home, "n", 60)
    assert cabin.bridge.count("more messages than fit into memory")


def test_a_loss_is_reported(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_home = home.listen()
    cabin.publish("first", "x")
    at_home.wait_for("first")
    home.bridge.stop()
    cabin.bridge.stop()

    cabin.launch(options="log.size=20KiB")
    cabin.publish_each("n", ["x" * 1000] * 100)
    cabin.drain()
    cabin.bridge.stop()

    start(cabin)
    home.launch(options="delivery.gap_wait=5s").wait_for("messages are missing")
    at_home.wait_for("drain")
    assert home.bridge.count(f"messages are missing: {100 - at_home.count('n x')} of the member")


def test_retained_messages_converge_after_edits_on_both_sides(sites: Sites) -> None:
    cabin, home = sites.pair()
    old = dict.fromkeys(["edited", "deleted", "revived", "quiet"], "old")
    for name, payload in old.items():
        cabin.retain(name, payload)
    home.wait_until_retained(old)

    home.bridge.stop()
    for name, payload in {"edited": "first", "deleted": "first", "revived": ""}.items():
        cabin.retain(name, payload)
    cabin.drain()
    cabin.bridge.stop()

    # The broker does not queue this one for the bridge.
    cabin.retain("quiet", "new", "-q", "0")
    start(home)
    for name, payload in {"edited": "second", "deleted": "", "revived": "second"}.items():
        home.retain(name, payload)
    home.drain()

    start(cabin)
    expected = {"edited": "second", "revived": "second", "quiet": "new"}
    home.wait_until_retained(expected)
    cabin.wait_until_retained(expected)

    # The broker has saved nothing. The bridge needs no neighbor to fill it with the other site's messages.
    cabin.bridge.stop()
    home.broker.kill()
    home.start_broker()
    home.wait_until_retained({"quiet": "new"})


@pytest.mark.parametrize("slow_call", ["outbound.Outbound._write", "inbound.Inbound._admit"])
def test_a_repair_does_not_overtake_a_backlog(sites: Sites, slow_call: str) -> None:
    cabin, home = sites.pair()
    at_home = home.listen()
    slow = cabin if slow_call.startswith("outbound") else home
    slow.bridge.stop()
    cabin.publish_each("filler", range(300))
    cabin.publish_each("n", range(10), "-r")

    imports = "import time\nfrom dtt.cli._mqtt import inbound, outbound"
    slow.launch(f"{imports}\n{slow_call} = lambda *given, call={slow_call}: time.sleep(0.025) or call(*given)")
    assert_all_arrive(at_home, "n", 10)


def test_steady_traffic_does_not_hold_up_a_repair(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#")
    home = sites.add("home", "--both", "#")
    start(cabin)

    # While a named keeper is absent, each `sync` times out.
    absent = run_dtt("id", "--key-file", sites.folder / "keeper.key").stdout.strip()
    prelude = "from dtt.cli._mqtt import inbound\ninbound.SYNC_TIMEOUT = 3"
    home.launch(prelude, options=f"delivery.keepers={absent}").wait_for("connected to")
    cabin.retain("state", "x")
    home.wait_until_retained({"state": "x"})

    cabin.publish_steadily("tick")
    home.broker.kill()
    home.start_broker()
    home.wait_until_retained({"state": "x"})


def test_a_broker_that_queues_qos_0_keeps_edits_for_a_stopped_bridge(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#", config="queue_qos0_messages true")
    home = sites.add("home", "--both", "#")
    start(cabin, home)
    cabin.retain("deleted", "x")
    cabin.retain("light", "on")
    home.wait_until_retained({"deleted": "x", "light": "on"})
    home.retain("light", "off")
    cabin.wait_until_retained({"deleted": "x", "light": "off"})

    cabin.bridge.stop()
    cabin.retain("deleted", "", "-q", "0")
    cabin.retain("light", "on", "-q", "0")
    start(cabin)
    home.wait_until_retained({"light": "on"})
    cabin.wait_until_retained({"light": "on"})


def test_a_new_site_gets_the_retained_state_and_no_old_commands(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#")
    home = sites.add("home", "--both", "#")
    cabin.retain("before/cabin", "x")
    home.retain("before/home", "x")

    start(cabin)
    cabin.publish("door", "open")
    cabin.publish_each("meter", range(5), "-r")
    cabin.retain("deleted", "x")
    cabin.retain("deleted", "")
    cabin.drain()

    at_home = home.listen()
    start(home)
    expected = {"before/cabin": "x", "before/home": "x", "meter": "4"}
    home.wait_until_retained(expected)
    cabin.wait_until_retained(expected)
    assert sorted(heard(at_home)) == ["before/cabin x", "before/home x", "meter 4"]


def test_stale_messages_are_dropped(sites: Sites) -> None:
    cabin, home = sites.pair()
    cabin.retain("replaced", "old")
    home.wait_until_retained({"replaced": "old"})
    at_home = home.listen("-R")
    home.bridge.stop()

    cabin.publish("command", "x")
    cabin.retain("replaced", "new", *expiry(60))
    cabin.retain("gone", "x", *expiry(60))
    cabin.retain("state", "x")
    cabin.drain()

    home.flags += ["--max-age", "10min"]
    home.launch("import time\ntime.time = lambda now=time.time: now() + 601")
    home.wait_until_retained({"state": "x"})
    at_home.wait_for("replaced")
    assert heard(at_home) == ["state x", "replaced "]
    home.bridge.stop()

    cabin.publish("command", "expired", *expiry(60))
    cabin.publish("command", "fresh")
    home.launch("import time\ntime.time = lambda now=time.time: now() + 61")
    at_home.wait_for("fresh")
    assert not at_home.count("expired")


def test_three_sites_with_overlapping_filters(sites: Sites) -> None:
    a = sites.add("a", "--both", "all/#", "--both", "all/+", "--out", "+/a", "--out", "all/a")
    b = sites.add("b", "--both", "#", "--out", "all/#")
    c = sites.add("c", "--in", "all/#", "--out", "all/c")
    everywhere = {"a": a, "b": b, "c": c}
    start(a, b, c)
    listeners = {label: site.listen() for label, site in everywhere.items()}

    for label, site in everywhere.items():
        site.retain(f"some/{label}", "x")
        site.retain(f"all/{label}", "x")
    c.retain("all/private", "x")

    # Only a repair delivers a bare value, so each site has had its chance to echo something.
    member = sites.member()
    for listener in listeners.values():
        for label in everywhere:
            listener.wait_for(f"all/{label}")
    member.set("all/end", b'{"mqtt":1,"topic":"all/end","retain":true}\nx')

    further = {"a": ["some/a"], "b": ["some/a", "some/b"], "c": ["all/private", "some/c"]}
    for label, listener in listeners.items():
        listener.wait_for("all/end")
        names = ["all/a", "all/b", "all/c", "all/end", *further[label]]
        assert sorted(heard(listener)) == [f"{name} x" for name in names]
    keys = [key for key in member.values(timeout=PATIENCE) if not key.startswith("$dtt/progress/")]
    assert sorted(keys) == ["all/a", "all/b", "all/c", "all/end", "some/a", "some/b"]


def test_changed_filters_apply_to_what_the_broker_has_queued(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "public/x", "--out", "private/#")
    start(cabin)
    cabin.bridge.stop()
    cabin.publish("private/x", "secret")
    cabin.publish("public/x", "queued")

    cabin.flags = ["--out", "public/#", "--out", "public/x"]
    start(cabin)
    cabin.drain("public/drain")
    stored = cabin.stored()
    assert stored.count("queued") == 1
    assert "secret" not in stored


def test_a_new_ticket_with_other_filters_loses_and_repeats_nothing(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "a/#", "--out", "b/#")
    start(cabin)
    cabin.retain("b/state", "lasting")
    cabin.drain("b/drain")
    cabin.bridge.stop()
    cabin.publish("b/x", "queued")

    sites.ticket.write_text(run_dtt("ticket").stdout)
    cabin.flags = ["--out", "#"]
    start(cabin)
    cabin.publish("a/x", "toggle")
    cabin.drain()
    stored = cabin.stored()
    assert (stored.count("queued"), stored.count("toggle")) == (1, 1)
    eventually(lambda: "lasting" in cabin.stored(), "the new topic gets the retained state")


def test_properties_and_payloads_are_kept(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_cabin = cabin.listen()
    at_home = home.listen(format="%t|%q|%F|%C|%R|%D|%P|%E|%x")

    properties = ["payload-format-indicator 1", "content-type text/plain", "response-topic re/ply"]
    properties += ["correlation-data 17", "user-property k 2", "user-property k 1", "message-expiry-interval 1000"]
    cabin.publish("/küche//温度 x", "a", *(word for text in properties for word in ("-D", "publish", *text.split())))
    cabin.publish("exactly", bytes(range(256)), "-q", "2")
    at_home.wait_for("exactly")
    cabin.publish("maybe", "", "-q", "0")
    at_home.wait_for("maybe")

    first, second, third = (line.split("|") for line in heard(at_home))
    assert first[:6] == ["/küche//温度 x", "1", "1", "text/plain", "re/ply", "17"]
    pairs, _, mark = first[6].partition(" dtt:")
    assert pairs == "k:2 k:1"
    assert 0 < int(first[7]) <= 1000
    assert (second[1], second[-1]) == ("1", bytes(range(256)).hex())
    assert (third[1], third[-1]) == ("0", "")

    # The mark keeps the same message from leaving again, but not a response that has copied it.
    home.publish(first[0], "a", "-D", "publish", "user-property", "dtt", mark)
    home.publish("re/ply", "b", "-D", "publish", "user-property", "dtt", mark)
    at_cabin.wait_for("re/ply b")
    assert at_cabin.count(first[0]) == 1


def test_a_managed_topic_with_a_keeper(sites: Sites) -> None:
    def key_of(site: Site) -> str:
        site.folder.mkdir(exist_ok=True)
        return run_dtt("id", "--key-file", site.folder / "key").stdout.strip()

    def administer(*arguments: str) -> None:
        done = run_dtt(*arguments, *owner, "--ticket-file", sites.ticket, *sites.network)
        assert done.returncode == 0, done.stderr

    owner = ["--key-file", sites.folder / "owner.key"]
    sites.ticket.write_text(run_dtt("create", *owner).stdout)
    keep = ["keep", "--dir", sites.folder / "keeper", *owner, sites.ticket, *sites.network]
    sites.spawn("keeper", sys.executable, "-m", "dtt", *keep).wait_for("keeping")

    cabin = sites.add("cabin", "--out", "#")
    home = sites.add("home", "--in", "#")
    administer("grant", "--role", "writer", key_of(cabin))
    administer("grant", "--role", "reader", key_of(home))
    at_home = home.listen()
    start(home)
    home.bridge.stop()

    # The two bridges never run at the same time.
    start(cabin)
    cabin.publish_each("n", range(10), "-r")
    export = ["log", "export", "--log", sites.folder / "keeper/messages", "--ticket-file", sites.ticket]
    eventually(lambda: "\\n9" in run_dtt(*export).stdout, "the keeper has the messages")
    administer("remove", key_of(cabin))
    assert cabin.bridge.wait() == 4
    assert cabin.bridge.count("removed")

    home.flags = ["--both", "#"]
    start(home)
    assert_all_arrive(at_home, "n", 10)
    home.publish("forbidden", "x")
    assert home.bridge.wait() == 4
    assert home.bridge.count("this key is a reader")


def test_the_program_of_the_specification(sites: Sites) -> None:
    home = sites.add("home", "--in", "cabin/#")
    start(home)
    [program] = re.findall(r"^```python\n(.*?)^```", SPECIFICATION.read_text(), re.MULTILINE | re.DOTALL)
    exec(program, {"topic": sites.member()})
    home.wait_until_retained({"cabin/temp": "4.5"})
