"""What the bridge's threads share."""

from __future__ import annotations

import threading
from dataclasses import dataclass, field
from typing import Literal

from dtt import blocking
from dtt.cli._mqtt import names
from dtt.cli._mqtt.counts import Counts
from dtt.cli._mqtt.settings import Settings
from dtt.cli._mqtt.state import State
from dtt.cli._mqtt.table import Table
from dtt.cli._mqtt.throttle import Warnings


class Stopped(Exception):
    """Unwinds a thread when the command ends."""


@dataclass(frozen=True)
class Site:
    node: blocking.Node
    topic: blocking.Topic
    settings: Settings
    state: State
    warnings: Warnings
    table: Table
    counts: Counts = field(default_factory=Counts)
    stopping: threading.Event = field(default_factory=threading.Event)

    @property
    def client_id(self) -> str:
        return f"dtt-{self.node.id.short()}"

    @property
    def state_name(self) -> str:
        return names.of_site(self.settings.nick, self.node.id.short())

    def status(self) -> dict[str, object]:
        """The bridge's part of ``dtt status``."""
        return {"bridge": {**self.counts.summary(), "warnings": self.warnings.summary()}}

    def drop(self, direction: Literal["out", "in"], kind: str, detail: str) -> None:
        """Counts a message that is not forwarded, and warns of it."""
        self.counts.add(direction, "dropped")
        self.warnings.add(kind, detail)

    def warn_of_conflict(self, name: str) -> None:
        self.warnings.add_once("two sites write the same retained topic (--prefix keeps them apart)", names.shown(name))

    def sleep(self, seconds: float) -> None:
        if self.stopping.wait(seconds):
            raise Stopped
