"""The guide to fleets runs as written. Each machine is a folder with a shell of its own."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import eventually
from test_cli import free_port
from test_cli_guide import end_group

GUIDE = Path(__file__).parents[2] / "docs/guides/fleets.md"
PROGRAMS = {
    "dtt": f'exec "{sys.executable}" -m dtt "$@"',
    "python3": f'exec "{sys.executable}" "$@"',
    "scp": 'flags=-p; if [ "$1" = -r ]; then flags=-R; shift; fi; cp $flags "../${1%:*}/${1#*:}" "$2"',
}


class Machine:
    def __init__(self, folder: Path, programs: Path, stack: contextlib.ExitStack) -> None:
        folder.mkdir()
        self._folder, self._port = folder, free_port()
        environment = os.environ | {
            "PATH": f"{programs}:{os.environ['PATH']}",
            "HOME": str(folder),
            "XDG_STATE_HOME": str(folder),
            "DTT_CONFIG": "lan=false,bind_addresses=127.0.0.1:0",
        }
        self._shell = subprocess.Popen(
            ["sh", "-e"], cwd=folder, env=environment, stdin=subprocess.PIPE, text=True, start_new_session=True
        )
        stack.callback(end_group, stack.enter_context(self._shell).pid)

    def run(self, block: str) -> list[str]:
        """Returns the lines that the block prints."""
        output = self._folder / "output"
        output.unlink(missing_ok=True)
        script = block.replace("4433", str(self._port))
        print(f"{{\n{script}\n}} </dev/null >partial; mv partial output", file=self._shell.stdin, flush=True)
        eventually(lambda: output.exists() or self._shell.poll() is not None, block)
        assert output.exists(), block
        return output.read_text().splitlines()


def test_the_guide(tmp_path: Path) -> None:
    for name, source in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{source}\n")
        (tmp_path / name).chmod(0o755)
    text = GUIDE.read_text()
    blocks = re.findall(r"^```sh\n# (\S+)\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert 2 * len(blocks) == text.count("```")

    def names_both_keepers() -> bool:
        return (tmp_path / "north/keeper/invitations/fleet").stat().st_size > (tmp_path / "south/fleet").stat().st_size

    with contextlib.ExitStack() as stack:
        machines = {name: Machine(tmp_path / name, tmp_path, stack) for name in dict(blocks)}
        for name, block in blocks:
            # A person takes longer to reach the next machine than a keeper takes to start.
            if name == "office" and "scp" in block:
                eventually(names_both_keepers, "the ticket names both keepers")
            output = machines[name].run(block)
            if "dtt keep" in block:
                machines[name].run("until dtt status --dir keeper; do kill -0 $!; sleep 1; done")
            else:
                assert output == re.findall("^# prints: (.*)", block, re.MULTILINE), block

        office, sensor = (machines[name].run("dtt id --key-file key")[0] for name in ("office", "pump-7"))
        waiting = (tmp_path / "south/waiting").read_text()
        assert office in waiting and sensor not in waiting
        for keeper in "south", "spare":
            assert (tmp_path / keeper / "keeper/expected/fleet").read_text() == f"{sensor},pump-7\n"


@pytest.mark.parametrize("state", ["complete", "restored", "not joined"])
def test_the_check_for_a_replaced_keeper_fails_if_the_members_are_unknown(tmp_path: Path, state: str) -> None:
    [script] = re.findall("absent.py <<END\n(.*?)^END", GUIDE.read_text(), re.MULTILINE | re.DOTALL)
    (tmp_path / "keeper/members").mkdir(parents=True)
    if state == "restored":
        (tmp_path / "keeper/members/topic.lost").touch()

    members = [] if state == "not joined" else [{"id": "sensor", "connected": True}]
    status = json.dumps({"topics": [{"members": members}]}).encode()
    check = subprocess.run([sys.executable, "-c", script, "2027-01-01"], cwd=tmp_path, input=status, check=False)
    assert check.returncode == (0 if state == "complete" else 1)
