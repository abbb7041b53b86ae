"""A team's topic, day after day: names, open invitations, leaving, and removals."""

from __future__ import annotations

import contextlib
import json
import subprocess
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from holders import one_way
from test_cli import dtt_command, here
from test_cli_scripts import PATIENT, Shell, announced

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _access
from dtt.cli._shared import _key_file
from dtt.cli._shared._console import Terminal
from dtt.cli._shared._job import Host


class Team:
    """A keeper owns the topic, so commands with the key `owner` go through its control socket."""

    def __init__(self, shell: Shell, folder: Path) -> None:
        self.shell, self.folder = shell, folder
        shell.ticket_file.write_text(str(dtt.Ticket.managed(self.id("owner"), "Team")))
        self.keeper = self.keep("owner")
        shell.ticket_file = folder / "owner.dir/invitations" / shell.ticket_file.name

    def keep(self, who: str) -> subprocess.Popen[bytes]:
        files = ("--dir", self.folder / f"{who}.dir", "--key-file", self.folder / who, self.shell.ticket_file)
        announced(keeper := self.shell.start("keep", "--nick", who, *files))
        return keeper

    def stop(self, keeper: subprocess.Popen[bytes]) -> None:
        keeper.terminate()
        assert keeper.wait(PATIENCE) == 0

    def id(self, who: str) -> dtt.NodeId:
        return _key_file.key(str(self.folder / who)).id

    def run(self, who: str, command: str, *arguments: str | Path) -> tuple[int, str, str]:
        """Unlike the shell's call, it lets a command print a ticket."""
        log = [] if who == "owner" else ["--log", str(self.folder / f"{who}.log")]
        process = self.shell.start(command, "--key-file", self.folder / who, *log, *PATIENT, *arguments)
        output, errors = process.communicate(b"", 2 * PATIENCE)
        assert b"Traceback" not in errors, errors.decode()
        return process.returncode, output.decode(), errors.decode()

    def ok(self, who: str, command: str, *arguments: str | Path) -> str:
        code, output, errors = self.run(who, command, *arguments)
        assert code == 0, errors
        return output

    def invite(self, role: str, *arguments: str) -> tuple[str, Path]:
        (path := self.folder / "invitation").write_text(self.ok("owner", "invite", "--role", role, *arguments))
        return "--invitation-file", path


@pytest.fixture
def team(shell: Shell, tmp_path: Path) -> Team:
    return Team(shell, tmp_path)


def test_invitations_are_listed_canceled_and_raise_a_role(team: Team) -> None:
    invitation = team.invite("reader", "--name", "Bo", "--expires", "2d")
    handle, role, _, issuer, name = team.ok("owner", "list", "--invitations").rstrip("\n").split("\t")
    assert (role, issuer, name) == ("reader", str(team.id("owner")), "Bo")
    code, _, errors = team.run("owner", "cancel", invitation[1].read_text())
    assert (code, errors) == (
        2,
        "dtt: HANDLE: 16 hexadecimal digits are needed, as dtt list --invitations shows them\n",
    )
    team.ok("owner", "cancel", handle)
    assert team.ok("owner", "list", "--invitations") == ""

    assert dtt.Ticket(team.ok("guest", "accept", *team.invite("reader", "--name", "Ann"))).name == "Team"
    assert team.run("guest", "accept", *team.invite("writer"))[::2] == (0, "")
    listed = json.loads(team.ok("guest", "list", "--names", "--json").splitlines()[1])
    assert listed == {"id": str(team.id("guest")), "role": "writer", "name": "Ann"}
    invitation = team.invite("admin")
    team.stop(team.keeper)
    code, _, errors = team.run("guest", "accept", *invitation, "--wait", "0")
    assert (code, "its role stays writer" in errors) == (0, True), errors


def test_a_member_leaves_and_its_messages_stay(team: Team) -> None:
    team.ok("owner", "grant", "--role", "writer", str(team.id("guest")))
    team.ok("guest", "pub", "-m", "goodbye")
    team.ok("guest", "leave")
    assert team.ok("owner", "list").splitlines()[1:] == [f"{team.id('guest')}\tremoved"]
    team.ok("owner", "grant", "--role", "reader", str(team.id("newcomer")))
    assert team.ok("newcomer", "sub", "--resume", "--count", "1") == "goodbye\n"


def test_a_name_removes_only_the_one_member_that_has_it(testnet: dtt.Testnet, tmp_path: Path) -> None:
    old, new, one, other = (dtt.SecretKey.generate().id for _ in range(4))
    with blocking.Node(testnet.node_config(secret_key=dtt.SecretKey.generate())) as node:
        topic = node.create_topic(log=tmp_path / "log")
        topic.grant([one, other], "reader", name="sensor")
        topic.grant(old, "reader", name="Zo\u00eb")
        topic.remove(old)
        assert list(_access._named(topic.access(), ["Zoe\u0308"])) == [old]
        topic.grant(new, "reader", name="Zo\u00eb")
        assert list(_access._named(topic.access(), ["Zo\u00eb"])) == [new]
        for name, told in ("sensor", f"2 members have this name.*{one}"), ("Zoe", "no key has this name"):
            with pytest.raises(cli.Failed, match=told) as failure:
                _access._named(topic.access(), [name])
            assert failure.value.code == cli.REFUSED
        with pytest.raises(dtt.InvalidArgumentError, match="name: 65 bytes, the limit is 64 bytes"):
            topic.invite("reader", name=65 * "x")


def test_a_name_is_looked_up_in_the_owners_list(shell: Shell, tmp_path: Path) -> None:
    owner, member = (shell.testnet.node_config(secret_key=dtt.SecretKey.generate()) for _ in range(2))
    old, new = (dtt.SecretKey.generate().id for _ in range(2))
    admin = _key_file.key(str(tmp_path / "admin")).id
    files = ("--key-file", tmp_path / "admin", "--log", tmp_path / "admin.log", *PATIENT)
    with blocking.Node(owner) as server, blocking.Node(member) as desk:
        topic = server.create_topic(log=tmp_path / "owner")
        topic.grant(admin, "admin")
        topic.grant(old, "writer", name="phone")
        ticket = topic.ticket()
        desk.accept(topic.invite("reader"), log=tmp_path / "desk", timeout=PATIENCE)
        desk.close()
        topic.grant(old, "writer", name="spare")
        topic.grant(new, "writer", name="phone")
    with blocking.Node(member) as desk:
        outdated = desk.join(ticket, log=tmp_path / "desk")
        shell.ticket_file.write_text(str(outdated.ticket(addresses=True)))
        removal = shell.start("remove", *files, "--name", "phone")
        eventually(lambda: admin in outdated.neighbors, "the admin has the outdated list")
        with pytest.raises(subprocess.TimeoutExpired):
            removal.wait(2)
        with blocking.Node(owner) as server:
            topic = server.join(outdated.ticket(addresses=True), log=tmp_path / "owner")
            assert (removal.wait(2 * PATIENCE), topic.access().removed) == (0, frozenset([new]))


@pytest.mark.parametrize("new_name", ["laptop", "phone"])
def test_a_removal_by_name_is_for_one_version_of_the_list(
    testnet: dtt.Testnet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, new_name: str
) -> None:
    old, new = (dtt.SecretKey.generate().id for _ in range(2))
    with blocking.Node(testnet.node_config(secret_key=dtt.SecretKey.generate())) as node:
        topic = node.create_topic(log=tmp_path / "log")
        topic.grant(old, "reader", name="phone")
        removal = _access._Removal(Host(node, topic), False, 0, Terminal())
        outdated = 2 * [topic.access()]
        if new_name == "phone":
            topic.grant(old, "reader", name="spare")
        topic.grant(new, "reader", name=new_name)
        monkeypatch.setattr(removal, "_owner_access", lambda: outdated.pop() if outdated else topic.access())
        is_handed_down = new_name == "phone"
        with pytest.raises(cli.Failed, match="gone to another key") if is_handed_down else contextlib.nullcontext():
            removal.run({}, ["phone"])
        assert topic.access().removed == (set() if is_handed_down else {old})


def test_remove_says_what_stays_and_collect_takes_the_rest(team: Team) -> None:
    team.ok("owner", "grant", "--role", "writer", "--name", "phone", str(team.id("phone")))
    team.ok("owner", "grant", "--role", "admin", "--name", "spare", str(team.id("spare")))
    team.ok("phone", "pub", "-m", "one")
    spare = team.keep("spare")
    team.ok("phone", "pub", "-m", "two", "--stores", "2")
    team.stop(team.keeper)
    team.shell.ticket_file = team.folder / "spare.dir/invitations" / team.shell.ticket_file.name
    team.ok("phone", "pub", "-m", "three", "--stores", "1")
    team.stop(spare)
    team.keep("owner")
    phone = f"dtt: {team.id('phone')} (phone) is removed; messages that stay:"
    assert team.run("owner", "remove", "--name", "phone", "--stolen") == (0, "", f"{phone} 2\n")
    code, _, errors = team.run("owner", "collect", str(team.id("phone")), "--from", str(team.id("spare")))
    assert (code, f"the keeper {team.id('spare')} (spare) did not answer" in errors) == (0, True), errors
    team.keep("spare")
    eventually(lambda: "spare" in team.ok("owner", "members"), "the keeper is back")
    assert team.run("owner", "collect", str(team.id("phone")), "--from", str(team.id("spare"))) == (
        0,
        "",
        f"{phone} 3\n",
    )


@one_way("it starts its commands by itself")
def test_a_removal_holds_for_every_command_of_the_user(shell: Shell, tmp_path: Path) -> None:
    owner, member, lost = (_key_file.key(str(tmp_path / who)).id for who in ("owner", "member", "lost"))
    shell.ticket_file.write_text(str(dtt.Ticket.managed(owner)))

    def run(who: str, *words: str) -> subprocess.CompletedProcess[str]:
        network = [word for word in here(shell.testnet) if word != "--no-state"]
        files = ["--key-file", str(tmp_path / who), "--log", str(tmp_path / f"{who}.log")]
        topic = ["--ticket-file", str(shell.ticket_file), "--wait", "0"]
        return dtt_command(*words, *files, *topic, *network, XDG_STATE_HOME=str(tmp_path))

    assert run("owner", "grant", "--role", "writer", str(member), str(lost)).returncode == 0
    assert run("owner", "remove", str(lost)).returncode == 0
    # Neither key has ever met a member.
    assert run("member", "pub", "-m", "hello").returncode == 0
    refused = run("lost", "pub", "-m", "hello")
    assert (refused.returncode, refused.stderr.count("removed")) == (cli.REFUSED, 1), refused
