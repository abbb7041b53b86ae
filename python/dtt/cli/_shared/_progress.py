"""A progress bar on the standard error output, if that is a terminal."""

from __future__ import annotations

import os
import sys

from dtt.cli._shared import _amounts, _files
from dtt.cli._shared._printable import printable

BAR_WIDTH = 20
#: The width of a terminal that does not tell its own.
DEFAULT_COLUMNS = 80


def shown_note(note: bytes) -> str:
    """A file's note as a part of one line. Any member may have written it."""
    return printable(_files.displayed(note))


class ProgressBar:
    """It overwrites its own line, so call :meth:`clear` before any other output."""

    def __init__(self) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._line = ""

    def draw(self, note: bytes, done: int, size: int) -> None:
        if not self._is_terminal:
            return

        share = done / size if size else 1.0
        bar = ("#" * int(share * BAR_WIDTH)).ljust(BAR_WIDTH, ".")
        line = f"[{bar}] {int(share * 100):3} % of {_amounts.size(size)} {shown_note(note)}"
        # A line that wraps could not be overwritten.
        columns = os.get_terminal_size(sys.stderr.fileno()).columns or DEFAULT_COLUMNS
        self._replace(line[: columns - 1])

    def clear(self) -> None:
        self._replace("")

    def _replace(self, line: str) -> None:
        if line != self._line:
            print(f"\r{line.ljust(len(self._line))}", end="" if line else "\r", file=sys.stderr, flush=True)
            self._line = line
