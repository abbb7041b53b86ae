#!/usr/bin/env python3
"""Wrote the folder `contacts`, a keeper's folder with the files that 0.1.10 did not have.

- `keeper/expected` has a spreadsheet's list of expected devices. `lists` has further forms that this release accepted.
- The keeper was killed after the device `late` had published. So the file in `keeper/members` lacks that device, and only the
  cursor in that file leads to it. The device `retired` has published before that cursor, and its line was deleted.
- `contacts.json` has the devices' ids, and what this release has read from these files.

usage: PYTHONPATH=target/released/0.1.11/site write_contacts.py FOLDER
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import dtt

NAMES = ("early", "retired", "late", "never", "removed")
KEYS = {name: bytes([number]) * 32 for number, name in enumerate(NAMES, 1)}
IDS = {name: str(dtt.SecretKey(key).id) for name, key in KEYS.items()}
LISTS = {
    "spreadsheet": '\ufeffID;Role;Name\r\n{early};Writer;"Pumpe Süd; 7"\r\n{never};Reader;\r\n{removed};Removed;old\r\n',
    "other-titles": "Gerät,Bezeichnung\n{early},Pumpe Süd\n{never}\n",
    "dtt-list": "{early}\twriter\tpump #7\n{never}\treader\t\n{removed}\tremoved\told\n",
    "json": '{{"id": "{early}", "role": "writer", "name": "pump"}}\n{{"id": "{never}", "name": null}}\n',
    "typed": "# the cellar\n{early}  pump 7\n\n{never}\n{never}\n#{removed} old\n",
}
DTT = [sys.executable, "-m", "dtt"]
LOCAL = ["--no-internet", "--no-lan"]


@contextlib.contextmanager
def keeping(folder: str) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen([*DTT, "keep", *LOCAL, "--dir", folder, "ticket"], stderr=subprocess.PIPE) as keeper:
        try:
            assert keeper.stderr is not None
            assert any(b"the limits" in line for line in keeper.stderr)
            yield keeper
        finally:
            keeper.terminate()


def publish(name: str) -> None:
    key = Path("device.key")
    key.write_bytes(KEYS[name])
    words = f"--ticket-file keeper/invitations/ticket --key-file {key} --stores 1 -m {name}".split()
    subprocess.check_call([*DTT, "pub", *LOCAL, *words])
    key.unlink()


def members(folder: str, *flags: str) -> dict[str, str | None]:
    command = [*DTT, "status", "--dir", folder, "--members", "--json", *flags]
    answer = subprocess.run(command, stdout=subprocess.PIPE, check=False)
    return {member["id"]: member["name"] for member in json.loads(answer.stdout)["topics"][0]["members"]}


def main(folder: Path) -> None:
    (folder / "lists").mkdir(parents=True)
    os.chdir(folder)
    os.umask(0o077)
    os.environ.update(DTT_CONFIG="log.keep=36500d,bind_addresses=127.0.0.1:0", XDG_STATE_HOME=str(Path.cwd() / "home"))
    Path("ticket").write_text(f"{dtt.Ticket.create()}\n")

    with keeping("keeper"):
        publish("early")
        publish("retired")
    [contacts] = Path("keeper/members").iterdir()
    lines = contacts.read_text().splitlines(keepends=True)
    contacts.write_text("".join(line for line in lines if IDS["retired"] not in line))

    with keeping("keeper") as keeper:
        publish("late")
        keeper.kill()
    assert IDS["late"] not in contacts.read_text()
    for leftover in Path("keeper").glob("*-control*"):
        leftover.unlink()

    Path("keeper/expected").mkdir()
    for name, text in LISTS.items():
        Path("lists", name).write_bytes(text.format(**IDS).encode())
    shutil.copy("lists/spreadsheet", "keeper/expected/ticket.csv")

    # Opening the files changes them.
    shutil.copytree("keeper", "copy")
    with keeping("copy"):
        listed = members("copy")
        expected = {}
        for name in LISTS:
            shutil.copy(f"lists/{name}", "copy/expected/ticket.csv")
            expected[name] = members("copy", "--silent", "2999-01-01T00:00Z")
    shutil.rmtree("copy")
    shutil.rmtree("home", ignore_errors=True)
    Path("contacts.json").write_text(json.dumps({"ids": IDS, "members": listed, "lists": expected}, indent=1) + "\n")


main(Path(sys.argv[1]) / "contacts")
