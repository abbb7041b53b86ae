"""Lists of members as people and spreadsheets save them, for a keeper's alarm and for ``dtt grant``."""

from __future__ import annotations

import ast
import json
import os
import random
import re
from pathlib import Path

import pytest

import dtt
from dtt.cli import _shared
from dtt.cli._keeper._contacts import expected
from dtt.cli._scripts import _given_ids


def device(number: int) -> str:
    return str(dtt.SecretKey(number.to_bytes(32, "big")).id)


PUMP, VALVE, RETIRED, KEEPER = map(device, (1, 2, 3, 20_000))
NAME = "Pump #7, Süd"
LISTS = {
    "dtt list": f"{PUMP}\twriter\t{NAME}\n{VALVE}\treader\t\n{RETIRED}\tremoved\told\n",
    "commas": f'ID,Role,Name\r\n{PUMP},Writer,"{NAME}"\r\n{VALVE},READER,\r\n,,\r\n{RETIRED},Removed,old\r\n',
    "semicolons": f'sep=;\r"Gerät";"Rolle";"Name"\r"{PUMP.upper()}";"Writer";"{NAME}"\r"{VALVE}";;',
    "typed": f"#TODO the cellar\n{PUMP}  {NAME}\n\n{VALVE}\n#{RETIRED},Writer\n",
    "json": f"{json.dumps({'id': PUMP, 'role': 'writer', 'name': NAME})}\n{json.dumps({'id': VALVE, 'name': None})}",
    "role last": f'ID,Name,Role\n{PUMP},"{NAME}",Writer\n{VALVE}\n{RETIRED},old,Removed\n',
    "more columns": f"Asset ID\tName\tDevice ID\tRoom\n1\t{NAME}\t{PUMP}\tcellar\n2\t\t{VALVE}\troof\n",
    "a gateway": f"Gateway;ID;Name\n{RETIRED};{PUMP};{NAME}\n{RETIRED};{VALVE};\n",
    "appended": f"ID,Name,Role\n{VALVE},,Reader\n{PUMP}\twriter\t{NAME}\n",
    "too few titles": f'ID,Name\n{PUMP},"{NAME}"\n{VALVE},Reader,\n{RETIRED},Removed,old\n',
    "one title": f'Key\n{PUMP},"{NAME}"\n{VALVE},Reader\n',
    "an empty column": f';{PUMP};Writer;"{NAME}"\n;{VALVE};;\n',
    "one cell": f'"{PUMP};Writer;{NAME}"\n"{VALVE};Reader;"\n',
}


def granted(folder: Path, content: bytes) -> list[str]:
    (folder / "ids").write_bytes(content)
    return list(map(str, _given_ids.listed([], str(folder / "ids"), skipped_roles=("owner", "removed"))))


def read(folder: Path, files: dict[str, str]) -> dict[str, expected.Expected]:
    (folder / "expected").mkdir(exist_ok=True)
    for name, text in files.items():
        (folder / "expected" / name).write_bytes(text.encode())
    return expected.Lists(folder, KEEPER).read(["family.ticket", "work"])


@pytest.mark.parametrize("text", LISTS.values(), ids=LISTS)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_the_forms_of_the_list(tmp_path: Path, text: str, encoding: str) -> None:
    content = text.encode(encoding)
    devices, doubts, warnings = expected.decode(content)
    assert (devices, doubts) == ({PUMP: NAME, VALVE: None}, [])
    assert ["windows-1252" in it.text for it in warnings] == [True] * (encoding == "cp1252" and not text.isascii())
    assert set(granted(tmp_path, content)) == {PUMP, VALVE}


@pytest.mark.parametrize(("name", "code_page"), [("Hélène", "cp1252"), ("Tromsø", "cp1252"), ("Двигатель", "cp1251")])
def test_a_name_in_excels_plain_csv_is_read_with_a_warning(name: str, code_page: str) -> None:
    devices, _, warnings = expected.decode(f"ID,Name\r\n{PUMP},{name}\r\n".encode(code_page))
    assert devices == {PUMP: name}
    assert [(it.number, f"read as windows-{code_page[2:]}" in it.text) for it in warnings] == [(2, True)]


def test_a_line_in_another_encoding_costs_no_member_and_causes_a_warning() -> None:
    content = f"ID,Name\r\n{PUMP},Süd\r\n".encode("utf-8-sig") + f"{VALVE},Küche\r\n".encode("cp1252")
    devices, _, warnings = expected.decode(content)
    assert (set(devices), devices[PUMP], [it.number for it in warnings]) == ({PUMP, VALVE}, "Süd", [3])


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (PUMP[:-1], "line 1: .* is no id"),
        ("1.23E+63,writer,pump", "line 1: .* is no id"),
        (f"pump,{PUMP}", "line 1: 'pump' is no id"),
        ("ID,Name\n,pump", "line 2: the id is empty"),
        (",Writer,pump", "line 1: the id is empty"),
        ("\twriter\tpump", "line 1: the id is empty"),
        (",cellar", "line 1: the id is empty"),
        ("TBD,cellar", "line 1: 'tbd' is no id"),
        ("ordered,Writer,door key", "line 1: 'ordered' is no id"),
        *(
            (it, "line 1: the line may be a title row")
            for it in ("ordered,pump-8", "ordered,cellar", "ordered,no name")
        ),
        ("ordered,door key", "line 1: the line may be a title row"),
        ("no id,cellar", "line 1: 'no' is no id"),
        *((f"{it},pump\nID,Name", "line 1: the line stands above") for it in ("", "TBD", "#N/A", "1.2E+63")),
        (f"Name,ID\n#3,\npump,{PUMP}", "line 2: the line may be a comment"),
        ("#N/A pump", "line 1: .*formula"),
        (",Writer,pump\nID,Role,Name", "line 1: the line has a role"),
        *((f"ID,Name\n{it},pump", "line 2: .*formula") for it in ("#N/A", '"#REF!"', "#NV", "#DIV/0!", "#¿NOMBRE?")),
        *((it, "line 1: .*formula") for it in ("#N/A", "#BEZUG!;pump", "#N/D!", "#ИМЯ?", "#HIÁNYZIK", "#ERROR!")),
        (f"Name,ID\n#3,{PUMP}", "line 2: the line may be a comment"),
        (f"New ID,Old ID\n{PUMP},{RETIRED}", "line 1: several columns"),
        (f"{PUMP},the pump in the north cellar{RETIRED},pump-8", f"line 1: the id {RETIRED} needs a line"),
        (f"ID,Room\n{PUMP},cellar{RETIRED}", f"line 2: the id {RETIRED} needs a line"),
        (f"{PUMP} {RETIRED[:-1]}", "line 1: .* is no id"),
        (json.dumps({"id": KEEPER, "topics": [{"name": "fleet", "members": []}]}), "line 1: .*output of dtt status"),
        ("PK\3\4\0\0", "save it as CSV"),
    ],
)
def test_no_wrong_line_is_skipped(tmp_path: Path, text: str, cause: str) -> None:
    content = f"{text}\n{VALVE}\n"
    [problem] = read(tmp_path, {"work": content})["work"].problems
    assert re.search(cause, problem)
    with pytest.raises(dtt.InvalidArgumentError, match=cause):
        granted(tmp_path, content.encode())


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (f"{PUMP} {VALVE}", "line 1: the line has several ids"),
        (f"{PUMP},{RETIRED},removed\n{VALVE}", "line 1: the line has several ids"),
        (f"{PUMP},pump-7\n{PUMP.upper()},pump-8", "line 2: the id stands in line 1 too, under another name"),
        (f"{PUMP},Writer,pump-7{VALVE},Writer,pump-8", "line 1: .* needs a line of its own"),
        ("ID,Role,Name", "no device"),
        (f"{PUMP}\n" + 12 * "1\n", "line 2: .*line 11: [^;]*; [^;]*; and 2 more"),
    ],
)
def test_what_only_a_list_of_expected_devices_refuses(tmp_path: Path, text: str, cause: str) -> None:
    [problem] = read(tmp_path, {"work": text})["work"].problems
    assert re.search(cause, problem)


@pytest.mark.parametrize("line", ["Pumpe;Ort 1", f"{PUMP};valve", f"{PUMP};the pump in the north cellar{VALVE}"])
def test_a_list_that_may_lack_a_device_stays_in_use(tmp_path: Path, line: str) -> None:
    found = read(tmp_path, {"work": f"{line}\n{PUMP};pump"})["work"]
    assert (list(found.devices or ()), len(found.problems)) == ([PUMP], 1)


@pytest.mark.parametrize(
    "line",
    [
        *("Gerät,Bezeichnung", "Pump,Location", "Pump ID,Floor", "Device,Owner", "Node,IPv4", "Expected devices"),
        *("#I/O modules", "#w/o battery", "#NV site", "#TODO! the cellar", "#IMPORTANT!"),
        *("#R/W", "#I/O", "#ADMINS!", "#OK?", "#R/O, for guests", "#重要!"),
    ],
)
def test_a_usual_title_or_comment_is_no_slip(tmp_path: Path, line: str) -> None:
    content = f"{line}\n{PUMP},pump".encode()
    assert expected.decode(content) == ({PUMP: "pump"}, [], [])
    assert granted(tmp_path, content) == [PUMP]


def test_a_later_column_gives_no_role(tmp_path: Path) -> None:
    content = f"ID,Name,Note\n{PUMP},pump,removed\n{VALVE},valve,Owner".encode()
    assert list(expected.decode(content)[0]) == [PUMP, VALVE]
    assert granted(tmp_path, content.replace(b"removed", b"")) == [PUMP, VALVE]
    with pytest.raises(dtt.InvalidArgumentError, match="line 2: the key may be removed"):
        granted(tmp_path, content)


@pytest.mark.parametrize("role", ["removed", "owner"])
@pytest.mark.parametrize(
    "rest", [",dora,{}", ", {} bob", ",{};", ';dora;"{}"', ",dora {}", " {},dora", f",{{}} {VALVE}"]
)
def test_grant_skips_a_role_that_lacks_its_own_column(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], role: str, rest: str
) -> None:
    content = f"{RETIRED}{rest.format(role)}\n{PUMP}".encode()
    assert granted(tmp_path, content) == [PUMP]
    assert f"line 1 is skipped, since that key is listed as {role}" in capsys.readouterr().err
    assert RETIRED in expected.decode(content)[0], "only the column of roles ends a device's alarm"


@pytest.mark.parametrize(
    "text",
    [
        *(RETIRED + it for it in (" dora removed", "\tdora\tremoved", ",dora,Removed", ",dora (removed)")),
        f"{RETIRED},pump #7,removed",
        f"ID,Role\n{RETIRED},removed in May",
    ],
)
def test_grant_admits_no_key_that_may_be_removed(tmp_path: Path, text: str) -> None:
    with pytest.raises(dtt.InvalidArgumentError, match="the key may be removed"):
        granted(tmp_path, text.encode())
    assert list(map(str, _given_ids.listed([], str(tmp_path / "ids")))) == [RETIRED], "dtt remove takes the key"


@pytest.mark.parametrize(
    "rest",
    [
        *(f",{VALVE[:digits]}" for digits in (8, 10, 40, 47)),
        f" {VALVE[:10]}…",
        f",0x{VALVE[:40]}",
        f",{VALVE[:40]},writer",
        f" and {VALVE}",
        f"\t{VALVE}\twriter",
    ],
)
def test_no_part_of_an_id_passes_for_a_name(tmp_path: Path, rest: str) -> None:
    (tmp_path / "ids").write_bytes(f"{PUMP}{rest}".encode())
    for arguments, path in ([PUMP + rest], None), ([], str(tmp_path / "ids")):
        with pytest.raises(dtt.InvalidArgumentError, match=r"is no id|may be a further id|needs a line"):
            _given_ids.listed(arguments, path)


@pytest.mark.parametrize("text", [f"{PUMP},writer,{{}}", f"{PUMP}, writer {{}}", f"ID,Name\n{PUMP},{{}}"])
@pytest.mark.parametrize("name", ["0004A30B001C0530", "ann"])
def test_a_role_or_a_title_shows_what_is_a_name(text: str, name: str) -> None:
    assert list(map(str, _given_ids.listed([text.format(name)], None))) == [PUMP]


@pytest.mark.parametrize("argument", [f"{VALVE},bob", f"{VALVE} {RETIRED[:6]}", "id,name"])
def test_no_word_of_an_argument_is_ignored(argument: str) -> None:
    with pytest.raises(dtt.InvalidArgumentError, match=r"ID 2: .* is no id"):
        _given_ids.listed([PUMP, argument], None)


def test_a_last_column_without_a_title_may_have_an_id() -> None:
    devices, doubts, [warning] = expected.decode(f"{PUMP},pump,{RETIRED}".encode())
    assert (list(devices), doubts, "a part of the name" in warning.text) == ([PUMP], [], True)


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        (f"{PUMP},pump\n{PUMP},pump", 2, "stands in line 1"),
        (f"{PUMP},Writer,pump\n{PUMP},Removed,pump", 2, "the device counts"),
        (f"Our devices, May 2027\nID,Name\n{PUMP},pump", 1, "above the title row"),
        (f"{PUMP},pump\n{PUMP},Pump", 2, "stands in line 1"),
        (f"ID,Role,Name\n{PUMP},Remvoed,pump", 2, "'Remvoed' is no role"),
    ],
)
def test_a_slip_that_hides_no_device_is_a_warning(text: str, line: int, cause: str) -> None:
    devices, doubts, [warning] = expected.decode(text.encode())
    assert (devices, doubts, warning.number, cause in warning.text) == ({PUMP: "pump"}, [], line, True)


@pytest.mark.parametrize(
    "text",
    [
        f"{PUMP},{VALVE} #{RETIRED}",
        f"{PUMP}#old {RETIRED}\n,{VALVE},",
        f"'{PUMP}','writer'\n<{VALVE}> reader, x\n{RETIRED} removed, lost",
        json.dumps({"id": f"{PUMP} {VALVE}"}),
        f"{PUMP} # removed in May\n{VALVE},writer removed,{RETIRED}",
        f"{PUMP},{VALVE},writer\n{RETIRED},removed # lost",
        json.dumps({"id": PUMP, "topics": [{"name": "fleet", "trouble": []}]}) + f"\n{VALVE}",
    ],
)
def test_typed_lists_for_grant(tmp_path: Path, text: str) -> None:
    assert granted(tmp_path, text.encode()) == [PUMP, VALVE]


@pytest.mark.parametrize(
    ("name", "text", "without_list", "with_list"),
    [
        ("family.csv", VALVE, "problems", "problems"),
        ("Family (1).csv", PUMP, "problems", "warnings"),
        ("family.xlsx", "PK\0", "problems", "warnings"),
        ("devices.csv", VALVE, "problems", "warnings"),
        ("family.ticket.bak", VALVE, "warnings", "warnings"),
        ("README", "Lists go here.", "warnings", "warnings"),
        ("work.old.csv", VALVE, None, None),
        (".~lock.family.ticket.csv#", "ann", None, None),
        ("~$family.xlsx", "\0", None, None),
    ],
)
def test_a_file_of_no_ticket(tmp_path: Path, name: str, text: str, without_list: str, with_list: str) -> None:
    for files, kind in ({name: text}, without_list), ({"family.ticket.csv": PUMP}, with_list):
        found = read(tmp_path, files)["family.ticket"]
        reports = {"problems": found.problems, "warnings": found.warnings}
        assert [key for key in reports if reports[key]] == ([kind] if kind else [])
        assert not kind or f"{name} is ignored" in reports[kind][0]
    assert found.devices == {PUMP: None}


def test_a_workbook_or_a_subfolder_beside_another_topics_list(tmp_path: Path) -> None:
    (tmp_path / "expected/archive").mkdir(parents=True)
    for files, counts in ({"devices.xlsx": "PK\0"}, (2, 0)), ({"work.csv": PUMP}, (0, 2)):
        found = read(tmp_path, files)["family.ticket"]
        assert (len(found.problems), len(found.warnings)) == counts


@pytest.mark.parametrize(
    "name", [RETIRED, f"{RETIRED}-0123abcd", f"replaces {RETIRED}", f"#{RETIRED}", "0004A30B001C0530"]
)
def test_a_name_may_mention_an_id(name: str) -> None:
    assert expected.decode(f"{PUMP}\twriter\t{name}".encode()) == ({PUMP: name}, [], [])


def test_a_list_needs_another_device_than_the_keeper(tmp_path: Path) -> None:
    found = read(tmp_path, {"work": KEEPER, "family.ticket": f"{KEEPER}\towner\n{PUMP}\twriter"})
    assert "only this keeper's own id" in found["work"].problems[0]
    assert found["family.ticket"] == expected.Expected({KEEPER: None, PUMP: None})


def test_the_limits_of_the_list(tmp_path: Path) -> None:
    full = "".join(f"{device(number)}\n" for number in range(1, 10_001))
    assert len(read(tmp_path, {"work": full.ljust(4 << 20)})["work"].devices or {}) == 10_000

    for text, limit in (full + device(10_001), "10000"), (full.ljust((4 << 20) + 1), "4194304"):
        [problem] = read(tmp_path, {"work": text})["work"].problems
        assert f"the limit is {limit}" in problem


def test_a_linked_folder_that_is_not_there_is_no_missing_list(tmp_path: Path) -> None:
    lists = expected.Lists(tmp_path, KEEPER)
    assert lists.read(["fleet"]) == {"fleet": expected.Expected()}

    lists.folder.symlink_to("not mounted")
    assert "No such file" in lists.read(["fleet"])["fleet"].problems[0]


def test_cycles_of_fuzzed_lists_are_refused_or_can_be_shown() -> None:
    chance = random.Random(1)
    pieces = [b"", b'"', b",", b";", b"\t", b"\r", b"\0", b"\xff", b"\x1c", b"{", b"#", b" ", b"\\ud800", b"[" * 2000]
    outcomes = set()
    for _ in range(100 * int(os.environ.get("DTT_CYCLES", "20"))):
        content = bytearray(chance.choice(list(LISTS.values())).encode())
        for _ in range(chance.randrange(1, 4)):
            place = chance.randrange(len(content))
            content[place : place + chance.randrange(4)] = chance.choice(pieces)

        try:
            devices, _, _ = expected.decode(bytes(content))
        except ValueError:
            outcomes.add("refused")
        else:
            outcomes.add("taken")
            assert devices and set(devices) <= {PUMP, VALVE, RETIRED}
            assert all(name is None or name.encode() for name in devices.values())
    assert outcomes == {"refused", "taken"}


def test_the_shared_modules_import_from_no_command() -> None:
    trees = [ast.parse(path.read_bytes()) for path in Path(_shared.__file__).parent.rglob("*.py")]
    modules = {node.module or "" for tree in trees for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    assert {module.split(".")[2] for module in modules if module.startswith("dtt.cli.")} == {"_shared"}
