"""The commands of the tutorial and the README run as written. Each machine is a folder, and the DHT is a testnet."""

from __future__ import annotations

import contextlib
import os
import re
import select
import signal
import subprocess
import sys
from pathlib import Path

from conftest import PATIENCE

import dtt
from dtt import _dtt

ROOT = Path(__file__).parents[2]
RUNS_ON = re.compile(r"dtt (chat|keep|sub(?!.*--until-caught-up))")


class Terminals:
    """The last command of each terminal. A terminal's name is "MACHINE" or "MACHINE, terminal N"."""

    def __init__(self, testnet: dtt.Testnet, folder: Path, stack: contextlib.ExitStack) -> None:
        self.folder, self.stack = folder, stack
        self.commands: dict[str, subprocess.Popen[bytes]] = {}
        self.environment = os.environ | {
            "PATH": f"{folder}:{os.environ['PATH']}",
            "DTT_BOOTSTRAP": ",".join(testnet.bootstrap),
            "DTT_CONFIG": "lan=false",
        }
        programs = {"dtt": f'exec "{sys.executable}" -m dtt "$@"', "scp": 'cp "$1" "../${2%:*}/${2#*:}" "$3"'}
        for name, source in programs.items():
            (folder / name).write_text(f"#!/bin/sh\n{source}\n")
            (folder / name).chmod(0o755)

    def run(self, terminal: str, line: str) -> None:
        home = self.folder / terminal.partition(",")[0]
        home.mkdir(exist_ok=True)
        process = subprocess.Popen(
            ["sh", "-c", f"exec {line}" if line.startswith("dtt") else line],
            cwd=home,
            env=self.environment | {"XDG_STATE_HOME": str(home), "HOME": str(home)},
            stdin=subprocess.PIPE if line.startswith("dtt chat") else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        self.commands[terminal] = self.stack.enter_context(process)
        self.stack.callback(process.kill)
        if not RUNS_ON.match(line):
            assert process.wait(PATIENCE) == 0, line

    def read(self, terminal: str) -> str:
        output = self.commands[terminal].stdout
        assert output is not None
        assert select.select([output], [], [], PATIENCE)[0], f"{terminal} prints nothing"
        return output.readline().decode()

    def type(self, terminal: str, line: str) -> None:
        keyboard = self.commands[terminal].stdin
        assert keyboard is not None
        keyboard.write(f"{line}\n".encode())

    def wait_for(self, terminal: str, words: str) -> None:
        """A chat also shows lines that differ from run to run, such as the ids of its neighbors."""
        while words not in (line := self.read(terminal)):
            assert line, f"{terminal} has ended without showing {words}"

    def interrupt(self, terminal: str) -> None:
        """Also checks that a command other than a chat has printed no more than the page says."""
        process = self.commands.pop(terminal)
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=PATIENCE)
        assert output == b"" or "dtt chat" in str(process.args)
        assert process.returncode in (0, 130)


def shell_blocks(page: str) -> list[list[str]]:
    text = (ROOT / page).read_text()
    return [block.splitlines() for block in re.findall(r"^```sh\n(.*?)^```", text, flags=re.MULTILINE | re.DOTALL)]


def test_the_tutorial(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with contextlib.ExitStack() as stack:
        terminals = Terminals(testnet, tmp_path, stack)
        for heading, *lines in shell_blocks("docs/tutorial.md"):
            terminal = heading.removeprefix("# ")
            for line in lines:
                if line == "# press Ctrl-C":
                    terminals.interrupt(terminal)
                elif line.startswith("# type: "):
                    terminals.type(terminal, line.removeprefix("# type: "))
                elif line.startswith("# shows: "):
                    terminals.wait_for(terminal, line.removeprefix("# shows: "))
                elif line.startswith("#"):
                    assert f"# prints: {terminals.read(terminal)}" == f"{line}\n"
                else:
                    terminals.run(terminal, line)
        assert terminals.commands
        for terminal in list(terminals.commands):
            terminals.interrupt(terminal)


def prepare_as_make_demo_does(clone: Path) -> None:
    """Runs the demo's script on this build of the package. Stand-ins replace the C compilers and the demo's program."""
    for name in "tools", "python":
        (clone / name).symlink_to(ROOT / name)
    built = clone / "built"
    built.mkdir()
    for suffix in "so", "dylib":
        (built / f"lib_dtt.{suffix}").symlink_to(_dtt.__file__)
    for name in "cc", "c++", "demo":
        (built / name).write_text("#!/bin/sh\n")
        (built / name).chmod(0o755)
    environment = os.environ | {"PATH": f"{built}:{os.environ['PATH']}", "DTT_DEMO": ""}
    subprocess.run([clone / "tools/demo", built], env=environment, check=True)


def test_the_first_screen_of_the_readme(tmp_path: Path) -> None:
    readme = (ROOT / "README.md").read_text()
    blocks = re.findall(r"^```\w+\n(.*?)^```", readme, flags=re.MULTILINE | re.DOTALL)
    two_commands, program, script = blocks[:3]
    assert two_commands == "make demo\nmake test\n"
    prepare_as_make_demo_does(tmp_path)
    (tmp_path / "hello.py").write_text(program)

    environment = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "SECRET")}
    done = subprocess.run(
        ["bash", "-ec", script], cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=2 * PATIENCE
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "door open\n", "")
    assert "# prints: door open" in program
