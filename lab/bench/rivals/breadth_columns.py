"""The columns of breadth.py: an interface on one build."""

from __future__ import annotations

import tempfile
from dataclasses import dataclass
from pathlib import Path

import breadth_programs as programs
from breadth_command import CommandStage
from breadth_nats import NatsStage
from breadth_stage import Stage

INTERFACES = ("c", "asyncio", "blocking", "go", "java", "node", "command", "nats")


@dataclass(frozen=True)
class Column:
    title: str
    interface: str
    #: The interface's libdtt, Python package or native half for Node.js. NATS has none.
    build: Path | None


@dataclass(frozen=True)
class Builds:
    """What the command line has named. An interface gets a column for each of its builds."""

    libraries: list[Path]
    packages: list[Path]
    node_libraries: list[Path]
    jar: Path | None

    def columns(self, interface: str) -> list[Column]:
        """Empty if the interface lacks a build."""
        if interface == "nats":
            return [Column(interface, interface, None)]
        paths = {
            "c": self.libraries,
            "asyncio": self.packages,
            "blocking": self.packages,
            "go": self.libraries,
            "java": self.libraries if self.jar else [],
            "node": self.node_libraries,
            "command": self.packages,
        }[interface]
        titles = [interface, *(f"{interface} {number}" for number in range(2, len(paths) + 1))]
        return [Column(title, interface, path) for title, path in zip(titles, paths, strict=False)]


def build_stage(column: Column, builds: Builds, spaces: list[str], work: Path) -> Stage:
    def new_folder() -> Path:
        return Path(tempfile.mkdtemp(dir=work))

    if column.build is None:
        return NatsStage(programs.nats(), spaces, work)

    match column.interface:
        case "c":
            program = programs.c(new_folder(), column.build)
        case "go":
            program = programs.go(new_folder(), column.build)
        case "java":
            assert builds.jar is not None
            program = programs.java(new_folder(), column.build, builds.jar)
        case "node":
            program = programs.node(new_folder(), column.build)
        case "command":
            other_member = programs.c(new_folder(), builds.libraries[0])
            command = programs.python(new_folder(), column.build, "-m", "dtt")
            return CommandStage(other_member, spaces, work, command)
        case _:
            program = programs.python(new_folder(), column.build, programs.SOURCES / f"{column.interface}_member.py")
    return Stage(program, spaces, work)
