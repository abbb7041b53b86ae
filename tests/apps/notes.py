#!/usr/bin/env python3
"""Runs two copies of the program `notes` of a language's page, kills both, and checks what they print after a restart.

usage: notes.py TESTNET_PROGRAM FOLDER COMMAND ...
"""

import os
import secrets
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

#: Seconds after which the test counts as hanging.
PATIENCE = 600


class Process:
    def __init__(self, stack: ExitStack, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(self.kill)
        self.folder = command[-1]
        self.lines: list[str] = []
        self.first_line = self.read()

    def read(self) -> str:
        assert self.process.stdout
        line: str = self.process.stdout.readline()
        assert line, f"the program has ended after {self.lines}"

        print(self.process.pid, line, end="", flush=True)
        self.lines.append(line.strip())
        return self.lines[-1]

    def expect(self, line: str) -> None:
        while line not in self.lines:
            self.read()

    def enter(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def main(stack: ExitStack, testnet: str, folder: str, *command: str) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    os.environ["DTT_BOOTSTRAP"] = Process(stack, [testnet]).first_line
    os.environ["SECRET"] = secrets.token_hex(16)

    def start(name: str) -> Process:
        return Process(stack, [*command, f"{folder}/{name}"])

    def identities_of(*programs: Process) -> list[tuple[str, bytes]]:
        """The first line has the node's id, except in C."""
        return [(program.first_line, Path(program.folder, "key").read_bytes()) for program in programs]

    ada, bob = start("ada"), start("bob")
    identities = identities_of(ada, bob)
    assert identities[0] != identities[1]
    for note in ("one", "two"):
        ada.enter(note)
        bob.expect(f"note: {note}")
    ada.expect("confirmed: two")

    bob.kill()
    ada.enter("three")
    ada.expect("note: three")
    ada.kill()

    ada, bob = start("ada"), start("bob")
    assert identities_of(ada, bob) == identities, "a key has changed"
    bob.expect("note: three")
    # Bob may have been killed before he committed "two".
    assert "note: one" not in bob.lines, "the program has not resumed from its cursor"

    bob.enter("four")
    bob.expect("confirmed: four")
    ada.expect("note: four")
    for program in (ada, bob):
        program.process.communicate()
        assert program.process.returncode == 0


if __name__ == "__main__":
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"notes.py: no result after {PATIENCE} s"))
    signal.alarm(PATIENCE)
    with ExitStack() as processes:
        main(processes, *sys.argv[1:])
