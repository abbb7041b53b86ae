"""The commands of docs/guides/mqtt.md. Each machine is a folder, and has its broker at another port."""

from __future__ import annotations

import os
import re
import shutil
import sys
from pathlib import Path

import pytest
from mqtt_sites import Site, Sites, wait_for_state

pytestmark = pytest.mark.mqtt

GUIDE = Path(__file__).parents[2] / "docs/guides/mqtt.md"


def blocks(heading: str) -> list[tuple[str, str]]:
    """The code blocks of a section, each with the place that its first line names."""
    section = GUIDE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0].replace("\\\n", "")
    found = re.findall(r"^```\w+\n# (.+?)\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    assert 2 * len(found) == section.count("```")
    return found


class Machines:
    def __init__(self, sites: Sites) -> None:
        self._sites = sites
        [(_, config)] = blocks("Prepare both sites")
        self.cabin = sites.add("cabin", config=config)
        self.home = sites.add("home", config=config)
        for site in (self.cabin, self.home):
            site.folder.mkdir()
            shutil.copy(sites.ticket, site.folder)

    def follow(self, heading: str) -> None:
        places = {"cabin": self.cabin, "home": self.home}
        for place, content in blocks(heading):
            if "configuration.yaml" not in place:
                for line in content.splitlines():
                    self.run(places[place], line)

    def run(self, site: Site, line: str) -> None:
        line = line.replace("mqtt://localhost", site.url).replace("-h localhost", f"-h 127.0.0.1 -p {site.port}")
        assert str(site.port) in line or not re.search("mosquitto_|--broker", line), "it would use another broker"

        functions = f'dtt() {{ exec "{sys.executable}" -m dtt "$@"; }}; scp() {{ cp "$1" "../${{2%:}}"; }}'
        environment = os.environ | {"DTT_BOOTSTRAP": self._sites.network[1], "DTT_CONFIG": "lan=false"}
        process = self._sites.spawn(
            site.folder.name, "sh", "-ec", f"{functions}; {line}", cwd=site.folder, env=environment
        )
        if line.startswith("dtt mqtt"):
            process.wait_for("connected to")
            site.bridge = process
            return

        assert process.wait() == 0, line
        if "# prints: " in line:
            assert process.lines() == [line.partition("# prints: ")[2]]


def test_the_first_steps_and_the_service(sites: Sites) -> None:
    machines = Machines(sites)
    machines.follow("Start the bridges")
    machines.home.bridge.stop()

    [(_, unit), _] = blocks("Run the bridge as a service")
    [command] = re.findall(r"ExecStart=/usr/local/bin/(.*)", unit)
    machines.run(machines.home, command.replace("/var/lib/dtt-mqtt/", ""))
    machines.cabin.retain("cabin/temp", "5")
    machines.home.wait_until_retained({"cabin/temp": "5"})


def test_the_prefix(sites: Sites) -> None:
    machines = Machines(sites)
    machines.follow("Sites with the same topic names")
    at_cabin = machines.cabin.listen()
    machines.cabin.retain("tele/pump/STATE", "OFF")
    machines.home.publish("cabin/cmnd/pump/POWER", "ON")
    machines.home.wait_until_retained({"cabin/tele/pump/STATE": "OFF"})
    wait_for_state(at_cabin, "cmnd/pump/POWER", "ON")


def test_deleted_and_dead_devices_do_not_return(sites: Sites) -> None:
    machines = Machines(sites)
    cabin, home = machines.cabin, machines.home
    machines.follow("Home Assistant with zigbee2mqtt")
    configs = {"homeassistant/light/a/config": "{}", "homeassistant/light/b/config": "{}"}
    online = {"zigbee-cabin/pump/availability": "online", "zigbee-cabin/bridge/state": "online"}
    state = {"zigbee-cabin/valve": "open"}
    for name, payload in (configs | online | state).items():
        cabin.retain(name, payload, "-q", "0")
    home.wait_until_retained(configs | online | state)

    for site, name in zip((cabin, home), configs, strict=True):
        site.bridge.stop()
        site.retain(name, "", "-q", "0")
    machines.follow("Home Assistant with zigbee2mqtt")
    at_cabin = cabin.listen()
    home.publish("homeassistant/status", "online")
    at_cabin.wait_for("homeassistant/status online")
    home.wait_until_retained(online | state)

    # Repairs come in the order of their names, so this one would be the last.
    target = {"zigbee-cabin/zone/target": "21"}
    home.retain("zigbee-cabin/zone/target", "21")
    at_cabin.wait_for("zigbee-cabin/zone/target 21")
    cabin.empty_broker()
    cabin.wait_until_retained(target)
    assert home.retained() == online | state | target
