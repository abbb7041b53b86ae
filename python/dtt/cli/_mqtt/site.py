"""What the bridge's threads share."""

from __future__ import annotations

import threading
from dataclasses import dataclass, field

from dtt import blocking
from dtt.cli._mqtt.settings import Settings
from dtt.cli._mqtt.state import State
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
    stopping: threading.Event = field(default_factory=threading.Event)

    def sleep(self, seconds: float) -> None:
        if self.stopping.wait(seconds):
            raise Stopped
