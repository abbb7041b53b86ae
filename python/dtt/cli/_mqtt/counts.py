"""What has become of the messages of this run, for ``dtt status``."""

from __future__ import annotations

import threading
from typing import Literal


class Counts:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._counts = {"out": {"forwarded": 0, "dropped": 0}, "in": {"forwarded": 0, "dropped": 0, "refused": 0}}

    def add(
        self, direction: Literal["out", "in"], outcome: Literal["forwarded", "dropped", "refused"], count: int = 1
    ) -> None:
        with self._lock:
            self._counts[direction][outcome] += count

    def summary(self) -> dict[str, dict[str, int]]:
        with self._lock:
            return {direction: dict(counts) for direction, counts in self._counts.items()}
