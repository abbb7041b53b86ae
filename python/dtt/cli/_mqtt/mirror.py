"""What the broker retains, as one connection has seen it."""

from __future__ import annotations

import threading
from dataclasses import dataclass

from dtt.cli._mqtt import names
from dtt.cli._mqtt.connection import Arrival
from dtt.cli._mqtt.message import Message


@dataclass(frozen=True, eq=False)
class Retained:
    """One publication, which may be a deletion. It is unequal to a repetition of itself."""

    fingerprint: str
    local: Message | None
    """The message, if a client of this site has published it and it may leave the site."""


class Mirror:
    def __init__(self, outbound: list[str]) -> None:
        self._outbound = outbound
        self._lock = threading.Lock()
        self._retained: dict[str, Retained] = {}
        self._changed: set[str] = set()

    def note(self, arrival: Arrival) -> None:
        message = arrival.message
        if not message.retain:
            return

        is_local = arrival.mark is None and names.is_selected(self._outbound, message.name)
        with self._lock:
            self._retained[message.name] = Retained(arrival.mark or message.fingerprint, message if is_local else None)
            self._changed.add(message.name)

    def get(self, name: str) -> Retained | None:
        with self._lock:
            return self._retained.get(name)

    def take_changed(self) -> set[str]:
        with self._lock:
            changed = self._changed
            self._changed = set()
        return changed
