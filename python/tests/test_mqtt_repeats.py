"""``dtt mqtt`` publishes no command twice without need."""

from __future__ import annotations

import shutil
import threading

import pytest
from conftest import eventually
from mqtt_proxy import interpose
from mqtt_sites import Sites, assert_all_arrive, content, heard, start

pytestmark = pytest.mark.mqtt

PUBACK = 0x40
UNSUBACK = 0xB0


def test_every_puback_code_is_a_success_or_a_refusal(sites: Sites) -> None:
    codes: dict[bytes, bytes] = {}

    def note_code(packet: bytes) -> bytes:
        """Each message's payload is the code that it gets."""
        if packet[4:8] == b"code":
            codes[packet[8:10]] = bytes([int(packet[-3:])])
        return packet

    def answer(packet: bytes) -> bytes:
        return b"\x40\x03" + packet[2:4] + codes.get(packet[2:4], b"\x01") if packet[0] == PUBACK else packet

    home = sites.add("home", "--in", "#")
    interpose(sites, home, from_broker=answer, to_broker=note_code)
    start(home)
    at_home = home.listen()
    member = sites.member()
    for code in range(256):
        member.broadcast(content("code", b"%03d" % code))

    assert_all_arrive(at_home, "code", 256)
    eventually(lambda: home.counts("in") == {"forwarded": 128, "dropped": 0, "refused": 128}, "all are counted")
    assert not home.bridge.count("reconnecting")


@pytest.mark.parametrize("interruption", ["disconnect", "kill"])
def test_qos_0_is_never_repeated(sites: Sites, interruption: str) -> None:
    is_in_doubt = threading.Event()

    def note(packet: bytes) -> bytes:
        if b"toggle" in packet and not at_home.count("toggle"):
            is_in_doubt.set()
        return packet

    def interrupt(packet: bytes) -> bytes:
        """The broker has the message, but the bridge never learns that."""
        if not is_in_doubt.is_set() or packet[0] != UNSUBACK:
            return packet
        is_in_doubt.clear()
        if interruption == "kill":
            home.bridge.popen.kill()
        raise ConnectionResetError

    home = sites.add("home", "--in", "#")
    at_home = home.listen()
    interpose(sites, home, from_broker=interrupt, to_broker=note)
    start(home)
    member = sites.member()
    member.broadcast(content("toggle", qos=0))
    at_home.wait_for("toggle")
    if interruption == "kill":
        home.bridge.wait()
        start(home)

    member.broadcast(content("end"))
    at_home.wait_for("end")
    assert heard(at_home) == ["toggle x", "end x"]


def test_steady_traffic_does_not_prolong_the_wait_for_an_acknowledgment(sites: Sites) -> None:
    has_swallowed = threading.Event()

    def swallow_once(packet: bytes) -> bytes:
        if b"unlucky" not in packet or has_swallowed.is_set():
            return packet
        has_swallowed.set()
        return b""

    home = sites.add("home", "--both", "#")
    interpose(sites, home, to_broker=swallow_once)
    home.launch("from dtt.cli._mqtt import connection\nconnection.TIMEOUT = 5").wait_for("connected to")
    at_home = home.listen()
    home.publish_steadily("tick")
    member = sites.member()
    for name in ("unlucky", "lucky/one"):
        member.broadcast(content(name))

    at_home.wait_for("unlucky")
    member.broadcast(content("end"))
    at_home.wait_for("end")
    assert home.bridge.count("no answer within")
    assert at_home.count("lucky/one") == 1


@pytest.mark.parametrize("restored", ["the machine", "the log"])
def test_a_restored_site_skips_the_commands_that_have_run(sites: Sites, restored: str) -> None:
    cabin, home = sites.pair()
    at_cabin = cabin.listen()
    home.publish("before", "x")
    at_cabin.wait_for("before")
    cabin.bridge.stop()
    backup = shutil.copytree(cabin.folder, sites.folder / "backup")

    # The commands belong to two runs of their author.
    start(cabin)
    home.publish_each("gate", range(25))
    at_cabin.wait_for("gate 24")
    home.bridge.stop()
    start(home)
    home.publish_each("gate", range(25, 50))
    assert_all_arrive(at_cabin, "gate", 50)
    cabin.bridge.stop()
    assert not cabin.bridge.count("skipped")

    if restored == "the log":
        shutil.copy(cabin.folder / "mqtt-state", backup)
    shutil.rmtree(cabin.folder)
    backup.rename(cabin.folder)
    cabin.empty_broker()
    home.publish("gate", "new")
    at_cabin = cabin.listen()
    start(cabin)
    at_cabin.wait_for("gate new")
    assert heard(at_cabin) == ["gate new"]
    assert cabin.bridge.count("has published before is skipped")
    assert cabin.bridge.count("restore from a backup") == (restored == "the machine")


def test_a_killed_bridge_that_has_lost_only_its_log_repeats_no_command(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_cabin = cabin.listen()
    cabin.bridge.stop()
    # No record reaches the other members, as in the minute before a crash.
    cabin.launch("from dtt.cli._mqtt import progress\nprogress.DELAY = 3600").wait_for("connected to")
    home.publish_each("gate", range(5))
    at_cabin.wait_for("gate 4")
    # The bridge has saved its progress before it takes the next message, which may repeat.
    home.publish("next", "x")
    at_cabin.wait_for("next")

    cabin.bridge.kill()
    for path in cabin.folder.glob("messages*"):
        path.unlink()
    start(cabin)
    home.publish("end", "x")
    at_cabin.wait_for("end x")
    assert at_cabin.count("gate") == 5


def test_mixed_messages_share_a_window_of_which_a_kill_repeats_only_qos_1(sites: Sites) -> None:
    cabin, home = sites.pair()
    home.bridge.stop()
    for number in range(3):
        cabin.publish("toggle", str(number), "-q", "0")
        cabin.publish("level", str(number))
    cabin.drain()

    # The log is filled first, so that the next bridge reads all messages at once.
    home.broker.stop()
    home.launch()
    eventually(lambda: "drain" in home.stored(), "the log has the messages")
    home.bridge.stop()
    home.start_broker()
    at_home = home.listen()

    imports = "import os\nfrom dtt.cli._mqtt.state import State"
    assert home.launch(f"{imports}\nState.save_cursor = lambda *_: os._exit(9)").wait() == 9
    start(home)
    cabin.publish("end", "x")
    at_home.wait_for("end x")
    assert (at_home.count("toggle"), at_home.count("level")) == (3, 6)
