"""Lists of ids, the checksum of an id, and the times of the commands that manage a topic."""

from __future__ import annotations

import hashlib
import subprocess
from pathlib import Path

import pytest
from conftest import PATIENCE
from test_cli_scripts import PATIENT, Shell, ended

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _given_ids
from dtt.cli._shared import _ids, _key_file


def keys(count: int) -> list[dtt.NodeId]:
    return [dtt.SecretKey(hashlib.sha256(b"%d" % number).digest()).id for number in range(count)]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_a_list_as_people_save_it(tmp_path: Path, encoding: str, end: str) -> None:
    a, b, c, d, e = keys(5)
    pasted = f"\u202a{str(c)[:9]}\u200b\u00ad{str(c)[9:]}\u202c\u00a0"
    lines = ["# sensors", "", f"  {a}\t# Ann's", f'"{str(b).upper()}";', pasted, f"{_ids.with_checksum(d)}, {e} {a}"]
    (path := tmp_path / "ids").write_bytes(end.join(lines).encode(encoding))
    assert list(_given_ids.listed([], str(path))) == [a, b, c, d, e]
    assert list(_given_ids.listed([end.join(lines), f"{a}\r"], None)) == [a, b, c, d, e]
    path.write_bytes(end.join([*lines, str(a)[1:]]).encode(encoding))
    with pytest.raises(dtt.InvalidArgumentError, match=f"ids, line 7: '{str(a)[1:]}' is no id"):
        _given_ids.listed([], str(path))


def test_an_empty_list_is_an_error_and_a_ticket_is_not_quoted() -> None:
    with pytest.raises(dtt.InvalidArgumentError, match="at least 1"):
        _given_ids.listed(["# nobody"], None)
    with pytest.raises(dtt.InvalidArgumentError, match="ID 1: '<a ticket>' is no id"):
        _given_ids.listed([str(dtt.Ticket.create())], None)


def test_the_checksum_catches_each_typing_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "key").write_bytes(bytes(range(32)))
    key = dtt.SecretKey(bytes(range(32))).id
    assert cli.main(["id", "--key-file", str(tmp_path / "key"), "--checksum"]) == 0
    text = capsys.readouterr().out.strip()
    assert (text, _ids.parse(text)) == (f"{key}-{hashlib.sha256(b'dtt id' + bytes(key)).hexdigest()[:8]}", key)
    for place, sign in enumerate(text):
        for other in {*"0123456789abcdef", ""} - {sign}:
            with pytest.raises(ValueError, match=r"digit"):
                _ids.parse(text[:place] + other + text[place + 1 :])
    wrong = text[:-1] + ("1" if text.endswith("0") else "0")
    assert cli.main(["request", "topic", "-m", "", "--to", wrong]) == 2
    assert "--to: the checksum" in capsys.readouterr().err


def test_a_long_list_is_checked_whole_before_any_change(shell: Shell, tmp_path: Path) -> None:
    owner = _key_file.key(str(tmp_path / "owner")).id
    shell.ticket_file.write_text(str(dtt.Ticket.managed(owner)))
    common, fleet = ("--key-file", tmp_path / "owner", "--log", tmp_path / "log", "--wait", "0"), keys(1025)

    def change(command: str, some: list[dtt.NodeId], *role: str) -> tuple[int, str]:
        code, _, errors = shell.run(command, *common, *role, "-", input="\r\n".join(map(str, some)).encode())
        return code, errors

    assert change("grant", fleet[:300], "--role", "writer")[0] == 0
    for (code, errors), told in (
        (change("remove", [fleet[0], fleet[300], owner]), f"line 2: {fleet[300]} is not on the list"),
        (change("grant", [*fleet[300:600], fleet[0]], "--role", "reader"), f"line 301: {fleet[0]} is writer"),
        (change("grant", fleet, "--role", "writer"), "1025 keys, the limit is 1024"),
    ):
        assert (code, told in errors) == (cli.REFUSED, True), errors
    assert change("remove", fleet[:2])[0] == 0
    roles = dict(line.split("\t") for line in shell.run("list", *common)[1].decode().splitlines())
    assert roles == {str(owner): "owner"} | {
        str(key): "removed" if key in fleet[:2] else "writer" for key in fleet[:300]
    }


def test_accept_waits_for_an_owner_that_comes_late(shell: Shell, tmp_path: Path) -> None:
    line = "invite --key-file k --ticket-file t --role reader --expires 2d"
    assert cli.parser().parse_args(line.split()).expires == 172_800
    config = shell.testnet.node_config(secret_key=dtt.SecretKey.generate())
    member = shell.stack.enter_context(blocking.Node(shell.testnet.node_config(secret_key=dtt.SecretKey.generate())))
    with blocking.Node(config) as owner:
        topic = owner.create_topic(log=tmp_path / "owner")
        joined = member.accept(topic.invite("reader"), log=tmp_path / "member", timeout=PATIENCE)
        (tmp_path / "invitation").write_text(str(topic.invite("reader")))
    accept = ("--key-file", tmp_path / "guest", "--invitation-file", tmp_path / "invitation")
    hasty = ("--key-file", tmp_path / "hasty", "--log", tmp_path / "hasty.log")
    patient = shell.start("accept", *accept, "--log", tmp_path / "guest.log", "--wait", "1h", stdout=subprocess.DEVNULL)
    code, _, errors = ended(shell.start("accept", *accept, *hasty, "--wait", "1"))
    assert (code, "(--wait)" in errors) == (cli.NOBODY, True), errors
    # A single attempt ends after 15 s at most.
    with pytest.raises(subprocess.TimeoutExpired):
        patient.wait(16)
    with blocking.Node(config) as owner:
        topic = owner.join(joined.ticket(addresses=True), log=tmp_path / "owner")
        assert (patient.wait(2 * PATIENCE), len(topic.access().members)) == (0, 3)


def test_a_new_writer_with_a_log_waits_for_the_list(shell: Shell, tmp_path: Path) -> None:
    config, key = shell.testnet.node_config(secret_key=dtt.SecretKey.generate()), _key_file.key(str(tmp_path / "key"))
    with blocking.Node(config) as owner:
        topic = owner.create_topic(log=tmp_path / "owner")
        topic.grant(key.id, "writer")
        ticket = topic.ticket()
    shell.ticket_file.write_text(str(ticket))
    pub = shell.start("pub", "--key-file", tmp_path / "key", "--log", tmp_path / "outbox", "-m", "first", *PATIENT)
    # A broadcast alone waits 5 s.
    with pytest.raises(subprocess.TimeoutExpired):
        pub.wait(8)
    with blocking.Node(config) as owner, owner.join(ticket, log=tmp_path / "owner"):
        assert ended(pub) == (0, b"", "")


@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("quote", ["", '"'])
def test_a_list_that_a_spreadsheet_has_saved(tmp_path: Path, delimiter: str, quote: str) -> None:
    owner, ann, bo, removed, stranger = (dtt.SecretKey.generate().id for _ in range(5))
    rows = [(owner, "owner", ""), (ann, "writer", f"removed {stranger} #2"), (bo, "reader"), (removed, "removed", "Cy")]
    lines = [delimiter.join(f"{quote}{field}{quote}" for field in row) for row in rows]
    (tmp_path / "list.csv").write_text("\r\n".join(lines), encoding="utf-8-sig")

    assert list(_given_ids.listed([], str(tmp_path / "list.csv"), skipped_roles=("owner", "removed"))) == [ann, bo]
