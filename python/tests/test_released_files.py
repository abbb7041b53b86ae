"""The files that releases have left of nodes, managed topics, values and the command. The engine's tests open plain logs."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from clocks import needs_faketime, with_clock
from conftest import PATIENCE, eventually
from releases import RELEASED, releases_with
from test_cli import DTT, dtt_command, here
from test_cli_keeper import says
from test_cli_scripts import messages

import dtt
from dtt import blocking, cli
from dtt.cli._keeper._contacts import expected as expected_lists
from dtt.cli._shared import _health

#: The byte that each member's secret key repeats.
KEYS = {"owner": 1, "writer": 2, "reader": 3}
#: Otherwise the stored messages expire.
KEEP_DAYS = 36500
#: Version 0.1.0-5 kept a log's access list in files beside it.
with_access_files = pytest.mark.parametrize("folder", ["0.1.0-5"], indirect=True)
with_values = pytest.mark.parametrize("folder", releases_with("values"), indirect=True)
with_fleet = pytest.mark.parametrize("folder", releases_with("fleet"), indirect=True)
with_nodes = pytest.mark.parametrize("folder", releases_with("nodes"), indirect=True)
#: Nothing answers there.
NO_DHT = "127.0.0.1:1"
#: Prints whom each device finds with a ticket that names nobody. The keeper has a new log, so it knows no device to dial.
FLEET = f"""
import json, pathlib, dtt.blocking
written = json.loads(pathlib.Path("fleet.json").read_text())
ticket = dtt.Ticket(pathlib.Path("ticket").read_text().strip())
key = pathlib.Path("keeper/key").read_bytes()
config = dtt.Testnet.node_config_for("{NO_DHT}")
with dtt.blocking.Node(config, secret_key=key, bind_addresses=["127.0.0.1:%d" % written["port"]]) as keeper:
    kept = keeper.join(ticket, log="new.log")
    for options in written["devices"].values():
        with dtt.blocking.Node(config.with_options(options)) as device:
            print(*device.join(ticket, timeout={PATIENCE}).neighbors)
"""
#: Prints whom each node finds with a ticket that names nobody. The author has no files, so it knows no node to dial.
NODES = f"""
import json, pathlib, dtt.blocking
written = json.loads(pathlib.Path("nodes.json").read_text())
ticket = dtt.Ticket(written["ticket"])
config = dtt.Testnet.node_config_for("{NO_DHT}")
for name in written["ids"]:
    with dtt.blocking.Node(config, secret_key=bytes([1]) * 32, bind_addresses=["127.0.0.1:%d" % written["port"]]) as author:
        kept = author.join(ticket)
        with dtt.blocking.Node(config, dir=name) as node:
            print(*node.join(ticket, timeout={PATIENCE}).neighbors)
"""


@pytest.fixture(params=releases_with("managed"))
def folder(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A copy of a release's data, since opening the files may change them."""
    return Path(shutil.copytree(RELEASED / request.param / "data", tmp_path / "data"))


def managed(folder: Path) -> Any:
    return json.loads((folder / "managed/managed.json").read_text())


def member(testnet: dtt.Testnet, folder: Path, name: str) -> blocking.Node:
    state_dir = folder / "managed/reader" if name == "reader" else None
    return blocking.Node(testnet.node_config(secret_key=bytes([KEYS[name]]) * 32, state_dir=state_dir))


def join(node: blocking.Node, folder: Path, name: str) -> blocking.Topic:
    log = dtt.LogConfig(path=folder / f"managed/{name}.log", keep=timedelta(days=KEEP_DAYS))
    config = node.config.topics if name == "reader" else dataclasses.replace(node.config.topics, log=log)
    return node.join(dtt.Ticket(managed(folder)["ticket"]), config=config)


@pytest.mark.parametrize("name", KEYS)
def test_a_member_alone_has_its_access_list_and_its_messages(testnet: dtt.Testnet, folder: Path, name: str) -> None:
    for _start in range(2):
        with member(testnet, folder, name) as node, join(node, folder, name) as topic:
            access = topic.access()
            assert access.version == managed(folder)["version"]
            assert {str(key): role for key, role in access.members.items()} == managed(folder)["members"]
            assert [str(key) for key in access.removed] == managed(folder)["removed"]
            if name != "reader":
                stored = [it.content if isinstance(it, dtt.Received) else b"a gap" for it in topic.stored_after(0)]
                assert [hashlib.sha256(content).hexdigest() for content in stored] == managed(folder)["messages"]


@with_access_files
def test_another_key_finds_the_list_and_the_log_then_needs_no_other_file(testnet: dtt.Testnet, folder: Path) -> None:
    for name in "writer", "owner":
        with member(testnet, folder, name) as node, join(node, folder, "owner") as topic:
            assert topic.access().version == managed(folder)["version"]
        assert [path.name for path in folder.glob("managed/owner.log*")] == ["owner.log"]


@with_access_files
@pytest.mark.parametrize("are_empty", [False, True])
def test_a_log_needs_its_access_files_though_they_may_be_empty(
    testnet: dtt.Testnet, folder: Path, are_empty: bool
) -> None:
    for path in list(folder.glob("managed/owner.log-access-*")):
        if are_empty:
            path.write_bytes(b"")
        else:
            path.unlink()
    for _start in range(2):
        with member(testnet, folder, "owner") as node, join(node, folder, "owner") as topic:
            with contextlib.nullcontext() if are_empty else pytest.raises(dtt.RefusedError, match="no access list"):
                topic.invite("reader")


def test_the_members_meet_again_without_a_new_invitation(testnet: dtt.Testnet, folder: Path) -> None:
    with member(testnet, folder, "writer") as one, member(testnet, folder, "reader") as two:
        with join(one, folder, "writer") as writes, join(two, folder, "reader") as reads:
            heard = messages(reads)
            reads.join_peers(one.address)
            reads.joined(PATIENCE)
            writes.joined(PATIENCE)
            writes.broadcast(b"after the upgrade")
            assert b"after the upgrade" in heard


@with_values
@pytest.mark.parametrize("file", ["closed.log", "killed.log"])
def test_a_log_has_its_values_names_and_messages(testnet: dtt.Testnet, folder: Path, file: str) -> None:
    written = json.loads((folder / "values/values.json").read_text())
    ticket, expected = dtt.Ticket(written["ticket"]), written["logs"][file]
    log = dtt.LogConfig(path=folder / "values" / file, keep=timedelta(days=KEEP_DAYS))

    def table(values: dict[str, dtt.Value]) -> dict[str, dict[str, str]]:
        return {
            key: {"author": str(value.author), "sha256": hashlib.sha256(value.content or b"").hexdigest()}
            for key, value in values.items()
        }

    for start in range(2):
        with member(testnet, folder, "owner") as owner:
            topic = owner.join(ticket, config=dataclasses.replace(owner.config.topics, log=log))
            assert table(topic.values(wait=False)) == expected["values"]
            assert {str(key): name for key, name in topic.access().names.items()} == expected["names"]
            stored = [it.content.decode() if isinstance(it, dtt.Received) else it for it in topic.stored_after(0)]
            assert stored == expected["messages"]
            # Another member verifies each signature, and the removed writer's manifest.
            with member(testnet, folder, "writer") as writer:
                fetching = writer.join(topic.ticket(addresses=True), log=folder / f"new-{start}.log")
                assert table(fetching.values(timeout=PATIENCE)) == expected["values"]


def test_a_key_file_is_that_of_the_same_node(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["id", "--key-file", str(RELEASED / "0.1.0-2/data/node.key")]) == 0
    assert capsys.readouterr().out == "0bf11862fa27a8958242b5d79aac79696dd71f3dcc169586e667809ca74a38b2\n"


@with_nodes
@pytest.mark.parametrize("name", ["closed", "killed"])
def test_a_nodes_folder_has_its_key_and_its_readers_positions(testnet: dtt.Testnet, folder: Path, name: str) -> None:
    written = json.loads((folder / "nodes/nodes.json").read_text())
    ticket = dtt.Ticket(written["ticket"])
    for _start in range(2):
        for reader, committed in written["readers"].items():
            with blocking.Node(testnet.node_config(), dir=folder / "nodes" / name) as node:
                assert str(node.id) == written["ids"][name]
                topic = node.join(ticket, log="notes.log", options=f"log.reader={reader},log.keep={KEEP_DAYS}d")
                stored = [it.content.decode() if isinstance(it, dtt.Received) else it for it in topic.stored_after(0)]
                assert stored == written["messages"]

                unread = written["messages"][committed:]
                entries = (
                    it for it in topic.events(PATIENCE) if isinstance(it, dtt.Received | dtt.Missed | dtt.Lagged)
                )
                first = [next(entries) for _ in unread]
                assert [it.content.decode() if isinstance(it, dtt.Received) else it for it in first] == unread, reader


@with_nodes
@needs_faketime
def test_a_nodes_folder_has_its_saved_peer(folder: Path) -> None:
    written = json.loads((folder / "nodes/nodes.json").read_text())
    # Saved peers expire, so the members run an hour after the files were written.
    clock = with_clock(FAKETIME=f"{written['written_at'] + 3600 - int(time.time()):+}")
    found = subprocess.check_output([*clock, sys.executable, "-c", NODES], cwd=folder / "nodes", text=True)
    assert found.split() == [str(dtt.SecretKey(bytes([1]) * 32).id)] * 2


def test_sub_resumes_at_the_saved_cursor(testnet: dtt.Testnet, folder: Path) -> None:
    words = "sub --ticket-file ticket --log sub.log --resume --count 3".split()
    (folder / "command/ticket").chmod(0o600)
    done = subprocess.run(
        [*DTT, *words, *here(testnet)],
        cwd=folder / "command",
        env=os.environ | {"DTT_CONFIG": f"log.keep={KEEP_DAYS}d"},
        capture_output=True,
        timeout=PATIENCE,
    )
    assert (done.returncode, done.stdout) == (0, b"3\n4\n5\n"), done.stderr


@with_access_files
def test_the_command_reports_a_log_without_its_list_and_takes_one_from_a_member(
    testnet: dtt.Testnet, folder: Path
) -> None:
    def run(*words: str) -> subprocess.CompletedProcess[str]:
        files = ["--ticket-file", str(folder / "ticket"), "--log", str(folder / "managed/owner.log")]
        return dtt_command(*words, *files, DTT_CONFIG=f"log.keep={KEEP_DAYS}d")

    (folder / "key").write_bytes(bytes([KEYS["owner"]]) * 32)
    with member(testnet, folder, "writer") as node, join(node, folder, "writer") as topic:
        (folder / "ticket").write_text(str(topic.ticket(addresses=True)))
        assert run("log", "check").returncode == 0
        for path in list(folder.glob("managed/owner.log-access-*")):
            path.unlink()
        checked = run("log", "check")
        assert (checked.returncode, "access list" in checked.stderr) == (cli.MISSING, True), checked
        with member(testnet, folder, "owner") as owner, join(owner, folder, "owner") as waiting:
            assert _health.standing(waiting, owner.id) == (None, _health.NO_LIST)
        listed = run("list", "--key-file", str(folder / "key"), "--list-from", str(node.id), *here(testnet))
        assert f"{node.id}\twriter" in listed.stdout, listed
    assert run("log", "check").returncode == 0


@with_fleet
def test_a_keeper_has_its_limits_and_its_messages(testnet: dtt.Testnet, folder: Path) -> None:
    fleet = folder / "fleet"
    written = json.loads((fleet / "fleet.json").read_text())
    words = ["keep", "--dir", "keeper", "--no-lan", "--bootstrap", NO_DHT, "ticket"]
    for _start in range(2):
        with subprocess.Popen([*DTT, *words], cwd=fleet, stderr=subprocess.PIPE) as keeper:
            try:
                announcement = says(keeper, "the limits of each topic")
            finally:
                keeper.terminate()
                keeper.wait(PATIENCE)
        assert all(limit in announcement for limit in written["limits"]), announcement

    ticket = dtt.Ticket((fleet / "ticket").read_text().strip())
    with blocking.Node(testnet.node_config()) as node:
        topic = node.join(ticket, log=fleet / "keeper/messages", options=",".join(written["limits"]))
        stored = [it.content.decode() if isinstance(it, dtt.Received) else it for it in topic.stored_after(0)]
    assert stored == list(written["devices"])


@with_fleet
@needs_faketime
def test_devices_dial_the_keeper_that_they_saved(folder: Path) -> None:
    fleet = folder / "fleet"
    written = json.loads((fleet / "fleet.json").read_text())
    # Saved peers expire, so the members run an hour after the files were written.
    clock = with_clock(FAKETIME=f"{written['written_at'] + 3600 - int(time.time()):+}")
    found = subprocess.check_output([*clock, sys.executable, "-c", FLEET], cwd=fleet, text=True)
    keeper_id = dtt.SecretKey((fleet / "keeper/key").read_bytes()).id
    assert found.split() == [str(keeper_id)] * 2


@pytest.mark.parametrize("folder", releases_with("fleet/keeper/members"), indirect=True)
def test_a_keeper_has_its_contacts_and_the_limits_inside_its_log(folder: Path) -> None:
    fleet = folder / "fleet"
    written = json.loads((fleet / "fleet.json").read_text())
    (contacts,) = (fleet / "keeper/members").iterdir()
    rows = [json.loads(line) for line in contacts.read_text().splitlines()]
    expected = {row[1]: row[3:5] for row in rows if row[0] == "member"}
    assert len(expected) == len(written["devices"])
    (fleet / "keeper/limits").unlink()

    words = ["keep", "--dir", "keeper", "--no-lan", "--bootstrap", NO_DHT, "ticket"]
    with subprocess.Popen([*DTT, *words], cwd=fleet, stderr=subprocess.PIPE) as keeper:
        try:
            announcement = says(keeper, "the limits of each topic")
            ask = ["status", "--dir", str(fleet / "keeper"), "--members", "--json"]
            eventually(lambda: '"members"' in dtt_command(*ask).stdout, "the keeper has opened its topic")
            status = dtt_command(*ask)
        finally:
            keeper.terminate()
            keeper.wait(PATIENCE)
    assert all(limit in announcement for limit in written["limits"]), announcement
    members = json.loads(status.stdout)["topics"][0]["members"]
    fields = ("last_seen", "last_message")
    listed = {it["id"]: [datetime.fromisoformat(it[field]).timestamp() for field in fields] for it in members}
    assert listed == expected


@pytest.mark.parametrize("folder", releases_with("contacts"), indirect=True)
def test_a_keeper_has_its_expected_devices_and_the_cursor_of_its_contacts(folder: Path) -> None:
    contacts = folder / "contacts"
    written = json.loads((contacts / "contacts.json").read_text())
    for name, devices in written["lists"].items():
        assert expected_lists.decode((contacts / "lists" / name).read_bytes())[:2] == (devices, []), name

    def members(*flags: str) -> dict[str, str | None]:
        status = dtt_command("status", "--dir", str(contacts / "keeper"), "--members", "--json", *flags)
        assert status.stderr == ""
        return {it["id"]: it["name"] for it in json.loads(status.stdout)["topics"][0]["members"]}

    words = ["keep", "--dir", "keeper", "--no-lan", "--bootstrap", NO_DHT, "ticket"]
    with subprocess.Popen([*DTT, *words], cwd=contacts, stderr=subprocess.PIPE) as keeper:
        try:
            says(keeper, "the limits of each topic")
            listed, silent = members(), members("--silent", "2999-01-01T00:00Z")
        finally:
            keeper.terminate()
            keeper.wait(PATIENCE)

    assert (listed, silent) == (written["members"], written["lists"]["spreadsheet"])
    assert listed.keys() == {written["ids"][name] for name in ("early", "late", "never")}
    assert not list(contacts.glob("keeper/members/*.lost"))
