"""``dtt mqtt`` with a bridge of the last release, and with a broker that is not mosquitto."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from mqtt_sites import Sites, assert_all_arrive, heard, start, wait_for_repairs, wait_for_state
from releases import COMMITS, LAST_RELEASE

pytestmark = pytest.mark.mqtt_long

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "dtt"
RELEASED_PACKAGE = CACHE / "released" / COMMITS[LAST_RELEASE]
HIVEMQ_JARS = CACHE / "hivemq"
HIVEMQ_SOURCES = Path(__file__).parents[2] / "tools/test/hivemq"


def test_a_bridge_of_the_last_release_works_beside_a_new_one(sites: Sites) -> None:
    assert RELEASED_PACKAGE.exists(), "run tools/test/released-python last"
    home = sites.add("home", "--both", "#")
    cabin = sites.add("cabin", "--both", "#", "--prefix", "cabin")
    large = "x" * 200_000
    home.environment = os.environ | {"PYTHONPATH": str(RELEASED_PACKAGE)}
    home.launch(f"import dtt\nassert dtt.__version__.startswith('{LAST_RELEASE}')").wait_for("connected to")
    home.retain("cabin/map", large)
    home.drain()
    start(cabin)
    at_home = home.listen()
    at_cabin = cabin.listen()

    cabin.retain("devices", large)
    cabin.publish_each("up", range(50), "-r")
    home.publish_each("cabin/down", range(50))
    assert_all_arrive(at_home, "cabin/up", 50)
    assert_all_arrive(at_cabin, "down", 50)
    cabin.wait_until_retained({"map": large, "devices": large, "up": "49"})
    wait_for_repairs(sites.member(), home)
    assert home.retained() == {"cabin/map": large, "cabin/devices": large, "cabin/up": "49"}
    assert not home.bridge.count("MQTT message")
    for listener in (at_home, at_cabin):
        assert (
            len({line for line in listener.lines() if line.startswith("dtt/sites/") and line.endswith(" online")}) == 2
        )

    assert home.status().returncode == 0
    subprocess.run([sys.executable, "-m", "dtt", "status", "--dir", cabin.folder], env=home.environment, check=True)


def test_hivemq(sites: Sites) -> None:
    """Unlike mosquitto, this broker handles packets in several threads."""
    assert HIVEMQ_JARS.exists(), "run tools/test/install javac mvn hivemq"
    folder = shutil.copytree(HIVEMQ_SOURCES, sites.folder / "hivemq")
    home = sites.add("home", "--both", "z/#", "--nick", "home")
    cabin = sites.add("cabin", "--both", "z/#")
    # HiveMQ disconnects a client that publishes a name with a leading `$`.
    cabin.fence = "fence"

    def replace_broker() -> None:
        cabin.broker.kill()
        java = ["java", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={folder}", "-cp", HIVEMQ_JARS / "*"]
        environment = os.environ | {"MQTT_PORT": str(cabin.port)}
        cabin.broker = sites.spawn("hivemq", *java, "Broker.java", folder, cwd=folder, env=environment)
        cabin.broker.wait_for("the broker is running")

    replace_broker()
    cabin.retain("z/before", "x")
    start(cabin, home)
    at_home = home.listen()
    at_cabin = cabin.listen()
    wait_for_state(at_cabin, "dtt/link", "online")
    wait_for_state(at_cabin, "dtt/sites/home", "online")

    home.publish_each("z/down", range(100), "-r")
    home.publish("z/toggle", "x", "-q", "0")
    at_cabin.wait_for("z/toggle")
    cabin.publish_each("z/up", range(100))
    assert_all_arrive(at_cabin, "z/down", 100)
    assert_all_arrive(at_home, "z/up", 100)
    home.wait_until_retained({"z/before": "x", "z/down": "99"})
    assert heard(at_cabin).count("z/toggle x") == 1
    assert not cabin.bridge.count("reconnecting") + cabin.bridge.count("refuses")
    assert cabin.status().returncode == 0

    cabin.bridge.stop()
    cabin.publish_each("z/queued", range(100))
    cabin.retain("z/before", "")
    start(cabin)
    assert_all_arrive(at_home, "z/queued", 100)
    home.wait_until_retained({"z/down": "99"})
    replace_broker()
    cabin.wait_until_retained({"z/down": "99"})
