"""Warnings that a flood of messages cannot multiply."""

from __future__ import annotations

import math
import threading
import time
from collections import defaultdict
from dataclasses import dataclass

from dtt.cli._shared import _notices
from dtt.cli._shared._printable import printable

#: The least time between two lines of one kind, in seconds.
INTERVAL = 60

#: The most characters of a warning's detail.
MAX_DETAIL = 300


@dataclass
class _Tally:
    printed_at: float = -math.inf
    count: int = 0
    detail: str = ""
    total: int = 0
    added_at: float = 0


class Warnings:
    """Prints the first warning of a kind at once, and then a count of the further ones."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._tallies: defaultdict[str, _Tally] = defaultdict(_Tally)
        self._told: set[tuple[str, str]] = set()

    def add(self, kind: str, detail: str, count: int = 1) -> None:
        """``kind`` is a constant text."""
        with self._lock:
            tally = self._tallies[kind]
            tally.count += count
            tally.total += count
            tally.detail = detail[:MAX_DETAIL]
            tally.added_at = time.monotonic()
        self.flush()

    def add_once(self, kind: str, detail: str) -> None:
        """For a lasting condition, which would otherwise take a line each minute."""
        if (kind, detail) not in self._told:
            self._told.add((kind, detail))
            self.add(kind, detail)

    def summary(self) -> list[dict[str, object]]:
        """Each kind of this run with its last detail, for ``dtt status``."""
        with self._lock:
            now = time.monotonic()
            return [
                {"kind": kind, "detail": tally.detail, "count": tally.total, "age": now - tally.added_at}
                for kind, tally in self._tallies.items()
            ]

    def flush(self, interval: float = INTERVAL) -> None:
        now = time.monotonic()
        with self._lock:
            for kind, tally in self._tallies.items():
                if tally.count and now - tally.printed_at >= interval:
                    others = f" (and {tally.count - 1} more)" if tally.count > 1 else ""
                    _notices.tell(f"{kind}: {printable(tally.detail)}{others}")
                    tally.count = 0
                    tally.printed_at = now
