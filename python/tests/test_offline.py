"""``dtt chat`` on the local network, and with members of earlier chats."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import cli
from dtt.cli._shared import _configs

#: A chat with a secret: one without is warned.
TICKET = str(dtt.Ticket.create())


def chat(home: Path, *options: str) -> subprocess.Popen[str]:
    """A chat without the DHT, on loopback, which stays until its input ends."""
    environment = {"XDG_STATE_HOME": str(home), "HOME": str(home), "DTT_CONFIG": "bind_addresses=127.0.0.1:0"}
    return subprocess.Popen(
        [sys.executable, "-m", "dtt", "chat", TICKET, "--json", "--no-internet", *options],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, **environment},
    )


def found_by(one: subprocess.Popen[str]) -> str:
    """How a chat found its first neighbor."""
    assert one.stdout is not None
    events = map(json.loads, one.stdout)
    return next(str(event["found_by"]) for event in events if event["event"] == "first_neighbor")


def test_chats_without_the_internet_find_and_remember_each_other(tmp_path: Path) -> None:
    ann, bob = chat(tmp_path), chat(tmp_path)
    assert {found_by(ann), found_by(bob)} <= {"lan", "came"}
    # On a busy disk, writing takes longer than closing may.
    eventually(lambda: len(list(tmp_path.glob("**/chat-*/*.topic"))) == 2, "both have written whom they met")
    assert (bob.communicate(timeout=PATIENCE)[1], bob.returncode) == ("", 0)
    # He has the folder that is free, and remembers her.
    bob = chat(tmp_path, "--no-lan")
    assert found_by(bob) == "remembered"
    for one in (bob, ann):
        # Nobody is warned of a folder that another chat uses.
        assert (one.communicate(timeout=PATIENCE)[1], one.returncode) == ("", 0)
    assert len(list(tmp_path.glob("**/chat-*/*.topic"))) == 2


def test_a_chat_without_a_folder_remembers_nothing_and_says_so(tmp_path: Path) -> None:
    no_folder = tmp_path / "file"
    no_folder.touch()
    one = chat(no_folder, "--no-lan")
    errors = one.communicate(timeout=PATIENCE)[1]
    assert errors.startswith("dtt: whom this chat meets is not remembered: ")
    assert errors.count("\n") == 1
    assert one.returncode == 0
    one = chat(no_folder, "--no-lan", "--no-state")
    assert (one.communicate(timeout=PATIENCE)[1], one.returncode) == ("", 0)


def test_what_a_chat_uses_can_be_chosen(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("DTT_BOOTSTRAP", raising=False)

    def config(*options: str, **environment: str) -> dtt.NodeConfig:
        monkeypatch.setenv("DTT_CONFIG", environment.get("DTT_CONFIG", ""))
        return _configs.node(cli.parser().parse_args(["chat", "x", *options]))

    usual = config()
    assert (usual.lan, usual.relays, usual.address_lookups) == (True, "default", "default")
    assert str(usual.state_dir).startswith(str(tmp_path))
    assert usual.state_dir != config().state_dir
    less = config("--no-lan", "--no-state", DTT_CONFIG="lan=true,state_dir=/somewhere")
    assert (less.lan, less.state_dir) == (False, None)
    others = config(DTT_CONFIG="lan=false,state_dir=/somewhere")
    assert (others.lan, others.state_dir) == (False, "/somewhere")
    offline = config("--no-internet", "--relay", "https://relay.example", "--bootstrap", "192.0.2.1:1")
    assert (offline.relays, offline.address_lookups, offline.port_mapping) == ("disabled", "disabled", False)
    assert (offline.topics.dht.bootstrap, offline.topics.dht.bind_address) == ((), "127.0.0.1")
