"""A member's text stays text in a spreadsheet, and a table stays a list of members."""

from __future__ import annotations

import csv
import json
import re
import subprocess
from pathlib import Path

import pytest
from conftest import PATIENCE
from test_cli import DTT, dtt_command, here

import dtt
from dtt import blocking
from dtt.cli._keeper._contacts import listing
from dtt.cli._keeper._contacts.table import Row
from dtt.cli._shared import _member_list, _table

FORMULAS = ["=1+1", "+1+1", "-1+1", "@SUM(A1)", "\uff1d1+1", '"=1+1"', "'=1+1", "a,=1+1,b", "a; =1+1;b"]
QUOTES = ['"Ann', 'Ann"', '10" tablet']
ORDINARY = ["Ann's phone", "'Ann'", "Smith, Ann", "pump-3", "a=b", "-"]


def member_id(number: int) -> str:
    return str(dtt.SecretKey(bytes([number + 1]) * 32).id)


def cells_of(table: str, separator: str = "\t") -> list[list[str]]:
    return list(csv.reader(table.splitlines(keepends=True), delimiter=separator))


def assert_is_harmless(table: str, row_count: int) -> None:
    for separator in "\t,;":
        rows = cells_of(table, separator)
        assert len(rows) == row_count
        assert [cell for row in rows for cell in row if re.match(r" *[-+=@\uff1d].", cell)] == []


def test_a_table_is_harmless_and_gives_its_names_back() -> None:
    names = FORMULAS + QUOTES + ORDINARY
    table = "".join(f"{_table.line([member_id(number), 'writer', name])}\n" for number, name in enumerate(names))
    assert_is_harmless(table, len(names))

    for title in "", "ID\tRole\tName\n":
        found = _member_list.read(title + table)
        assert [row.name for row in found.rows] == names
        assert [row.ids for row in found.rows] == [[member_id(number)] for number in range(len(names))]
        assert found.errors + found.doubts + found.warnings == []


def test_ordinary_texts_are_printed_as_they_are() -> None:
    assert _table.line([*ORDINARY, ""]) == "\t".join([*ORDINARY, ""])


@pytest.mark.parametrize("field", ["name", "nick"])
def test_the_members_of_a_keeper(field: str) -> None:
    nameless = dict.fromkeys(Row.__dataclass_fields__) | {"id": member_id(0), "connected": True}
    rows = [Row(**nameless | {field: text}) for text in FORMULAS + QUOTES]  # type: ignore[arg-type]
    assert_is_harmless("".join(f"{listing._line('team', row, 0)}\n" for row in rows), len(rows))


def test_nick_and_status(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node:
        topic = node.join(dtt.Ticket.create(), nick="=1+1", status='"away')
        arguments = ("members", str(topic.ticket(addresses=True)), *here(testnet), "--wait", str(PATIENCE))
        assert cells_of(dtt_command(*arguments).stdout) == [[str(node.id), "'=1+1", '"away']]
        exact = json.loads(dtt_command(*arguments, "--json").stdout)
        assert (exact["nick"], exact["status"]) == ("=1+1", {"text": '"away'})


def test_the_names_of_an_access_list(testnet: dtt.Testnet, tmp_path: Path) -> None:
    def output(*arguments: str) -> str:
        return subprocess.check_output([*DTT, *arguments], cwd=tmp_path, text=True, timeout=PATIENCE)

    (tmp_path / "ticket").write_text(output("create", "--key-file", "key"))
    owner = ("--key-file", "key", "--ticket-file", "ticket", "--log", "log", "--wait", "0", *here(testnet))
    names = {member_id(0): '"Ann', member_id(1): "=1+1"}
    for key, name in names.items():
        output("grant", *owner, "--role", "writer", f"--name={name}", key)

    table = output("list", *owner, "--names")
    assert_is_harmless(table, 1 + len(names))
    assert {row.ids[0]: row.name for row in _member_list.read(table).rows if row.name} == names
    exact = map(json.loads, output("list", *owner, "--names", "--json").splitlines())
    assert {row["id"]: row["name"] for row in exact if row["name"]} == names
