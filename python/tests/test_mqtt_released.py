"""Today's bridges continue in the folders that released bridges have left."""

from __future__ import annotations

import json
import shutil

import pytest
from mqtt_sites import Sites, heard, run_dtt, start
from releases import RELEASED, releases_with

pytestmark = pytest.mark.mqtt

FIRST_BRIDGES = RELEASED / "0.1.9/data/first-bridges"


@pytest.mark.parametrize("cabin_folder", ["cabin", "backup"])
@pytest.mark.parametrize("release", releases_with("bridges"))
def test_the_state_returns_and_no_command_repeats(sites: Sites, release: str, cabin_folder: str) -> None:
    stored = RELEASED / release / "data/bridges"
    home = sites.add("home", "--both", "#")
    cabin = sites.add("cabin", "--both", "#")
    shutil.copy(stored / "ticket", sites.ticket)
    shutil.copytree(stored / "home", home.folder)
    shutil.copytree(stored / cabin_folder, cabin.folder)

    at_cabin = cabin.listen()
    start(home, cabin)
    home.publish("gate", "new")
    at_cabin.wait_for("gate new")
    at_cabin.wait_for("heating 21")
    assert [line for line in heard(at_cabin) if line.startswith("gate")] == ["gate new"]
    assert cabin.bridge.count("restore from a backup") == (cabin_folder == "backup")
    assert home.stored().count("gate") == 3


def test_the_large_message_that_the_first_bridge_has_skipped_is_retained(sites: Sites) -> None:
    home = sites.add("home", "--both", "#", "--refill", "own")
    cabin = sites.add("cabin", "--both", "#")
    shutil.copy(FIRST_BRIDGES / "skipped.ticket", sites.ticket)
    shutil.copytree(FIRST_BRIDGES / "skipped", home.folder)

    at_home = home.listen()
    start(home, cabin)
    home.wait_until_retained({"own": "x", "devices": "x" * 200_000})
    cabin.publish("up", "new")
    at_home.wait_for("up new")
    assert at_home.count("theirs x") == 0
    assert home.bridge.count("backup") == 0
    # The folder has had a session, and this broker is new.
    assert home.bridge.count("the broker has lost the bridge's session") == 1


def test_what_the_first_bridge_has_refilled_leaves_with_a_new_ticket(sites: Sites) -> None:
    cabin = sites.add("cabin", "--out", "#")
    home = sites.add("home", "--in", "#")
    shutil.copytree(FIRST_BRIDGES / "refilled", cabin.folder)
    refilled = json.loads((FIRST_BRIDGES / "refilled.json").read_text())
    (mark,) = refilled["user_properties"].items()
    cabin.retain(refilled["name"], refilled["payload"], "-D", "publish", "user-property", *mark)

    sites.ticket.write_text(run_dtt("ticket").stdout)
    start(cabin, home)
    home.wait_until_retained({"state": "x"})
