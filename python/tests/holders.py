"""Runs a command of a test through a holder, so that one test covers both ways."""

from __future__ import annotations

import contextlib
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from conftest import PATIENCE, eventually

import dtt
from dtt import cli
from dtt.cli._shared import _key_file
from dtt.cli._shared._control import client, record

#: The commands that can go through a holder.
SHARED = "pub set delete get request members log invite accept cancel grant remove collect leave list".split()

Test = TypeVar("Test", bound=Callable[..., None])


def one_way(reason: str) -> Callable[[Test], Test]:
    """Marks a test whose commands get no holder."""

    def mark(test: Test) -> Test:
        test.__dict__["one_way"] = reason
        return test

    return mark


def is_held(path: Path) -> bool:
    """Whether a holder of this key or log takes jobs."""
    with contextlib.suppress(OSError, dtt.InvalidArgumentError):
        is_key = path.stat().st_size == 32
        subject = key_subject(path) if is_key else record.Subject.of_log(path)
        if (connection := client.connect(subject)) is not None:
            return bool(connection.ask("status")["topics"])
    return False


def key_subject(path: Path) -> record.Subject:
    return record.Subject.of_key(_key_file.existing_key(str(path)).id, str(path))


class ThroughHolder(subprocess.Popen[bytes]):
    """A command whose holder has the command's key, log and options, and ends with the command.

    The holder is a ``dtt pub --lines`` without input. Like the command's own node, it confirms and answers nothing.
    """

    def __init__(self, arguments: list[str], ticket: dtt.Ticket, network: list[str], **streams: Any) -> None:
        self._cleanup = contextlib.ExitStack()
        options = cli.parser().parse_args(arguments)
        folder = Path(self._cleanup.enter_context(tempfile.TemporaryDirectory()))
        key = getattr(options, "key_file", None)
        if key is None:
            key = folder / "key"
            if options.command != "log":
                arguments = [arguments[0], "--key-file", str(key), *arguments[1:]]
        if options.ticket_file != "/dev/stdin":
            ticket = dtt.Ticket(Path(options.ticket_file).read_text())
        # The holder gets neither addresses nor an invitation. Those are the command's arguments.
        (folder / "ticket").write_text(str(ticket._identify()[0]))
        line = ["pub", "--lines", "--wait", "0", "--ticket-file", folder / "ticket", "--key-file", key, *network]
        for name in "log", "config":
            if (path := getattr(options, name, None)) is not None:
                line += [f"--{name}", path]
        if getattr(options, "no_internet", False):
            line.append("--no-internet")
        self.has_holder = is_held(Path(key))
        if not self.has_holder and (options.command != "log" or Path(options.log).is_file()):
            self._start_holder(line, Path(key))
        super().__init__([sys.executable, "-m", "dtt", *arguments], **streams)

    def _start_holder(self, line: list[Any], key: Path) -> None:
        holder = subprocess.Popen(
            [sys.executable, "-m", "dtt", *line], stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
        self._cleanup.callback(holder.communicate, timeout=PATIENCE)
        # With a log that does not open, there can be no holder.
        eventually(lambda: holder.poll() is not None or is_held(key), "the holder starts")
        self.has_holder = holder.poll() is None

    def wait(self, timeout: float | None = None) -> int:
        code = super().wait(timeout)
        self._cleanup.close()
        return code
