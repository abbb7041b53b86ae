"""A keeper's topic, as ``dtt status``, the metrics and the page see it."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from dtt.cli._keeper._contacts.expected import Expected
from dtt.cli._keeper._contacts.recorder import Recorder
from dtt.cli._keeper._contacts.table import Members
from dtt.cli._shared import _files
from dtt.cli._shared._health import Served
from dtt.cli._shared._printable import printable


def shown(text: str) -> str:
    return printable(_files.without_secrets(text))


@dataclass(frozen=True)
class Kept(Served):
    contacts: Recorder | None = None
    """Only ``dtt keep`` records them, and only in a topic that it has joined."""
    expected: Expected = field(default_factory=Expected)

    def with_list(self, expected: Expected) -> Kept:
        """Adds what the folder of expected devices says about this topic.

        No slip makes the topic unhealthy, since a supervisor would then restart a keeper that serves well.
        """
        reports = tuple(map(shown, expected.reports(self.name)))
        return replace(self, warnings=self.warnings + reports, expected=expected)

    def members(self, now: int) -> Members | None:
        return None if self.contacts is None else self.contacts.members(self.name, self.expected, now)
