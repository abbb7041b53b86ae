"""The files that a release has left of a managed topic and of the command. The engine's tests open its plain logs."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import json
import os
import shutil
import subprocess
from datetime import timedelta
from pathlib import Path

import pytest
from conftest import PATIENCE
from test_cli import DTT, dtt_command, here
from test_cli_scripts import messages

import dtt
from dtt import blocking, cli
from dtt.cli import _health

DATA = Path(__file__).parents[2] / "tests/released/ffc4d814/data"
MANAGED = json.loads((DATA / "managed/managed.json").read_text())
#: The byte that each member's secret key repeats.
KEYS = {"owner": 1, "writer": 2, "reader": 3}
#: Otherwise the stored messages expire.
KEEP_DAYS = 36500


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Opening the files may change them."""
    return Path(shutil.copytree(DATA, tmp_path / "data"))


def member(testnet: dtt.Testnet, folder: Path, name: str) -> blocking.Node:
    state_dir = folder / "managed/reader" if name == "reader" else None
    return blocking.Node(testnet.node_config(secret_key=bytes([KEYS[name]]) * 32, state_dir=state_dir))


def join(node: blocking.Node, folder: Path, name: str) -> blocking.Topic:
    log = dtt.LogConfig(path=folder / f"managed/{name}.log", keep=timedelta(days=KEEP_DAYS))
    config = node.config.topics if name == "reader" else dataclasses.replace(node.config.topics, log=log)
    return node.join(dtt.Ticket(MANAGED["ticket"]), config=config)


@pytest.mark.parametrize("name", KEYS)
def test_a_member_alone_has_its_access_list_and_its_messages(testnet: dtt.Testnet, folder: Path, name: str) -> None:
    for _start in range(2):
        with member(testnet, folder, name) as node, join(node, folder, name) as topic:
            access = topic.access()
            assert access.version == MANAGED["version"]
            assert {str(key): role for key, role in access.members.items()} == MANAGED["members"]
            assert [str(key) for key in access.removed] == MANAGED["removed"]
            if name != "reader":
                stored = [it.content if isinstance(it, dtt.Received) else b"a gap" for it in topic.stored_after(0)]
                assert [hashlib.sha256(content).hexdigest() for content in stored] == MANAGED["messages"]


def test_another_key_finds_the_list_and_the_log_then_needs_no_other_file(testnet: dtt.Testnet, folder: Path) -> None:
    for name in "writer", "owner":
        with member(testnet, folder, name) as node, join(node, folder, "owner") as topic:
            assert topic.access().version == MANAGED["version"]
        assert [path.name for path in folder.glob("managed/owner.log*")] == ["owner.log"]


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
