"""The content of docs/tables.json, which dtt-core/tests/generated.rs writes from the engine's tables."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
#: The oldest release that programs use. Only an option that came later says since when it exists.
FIRST_RELEASE = (0, 1, 12)
#: Options that came after their structure was released. Swift demands labeled arguments in order, so these come last,
#: and in this order. Add a new one at the end.
APPENDED = [
    "ca_file",
    "proxy",
    "forwarded_port",
    "bbr",
    "light",
    "neighbors",
    "pin_paths",
    "delivery.keepers",
    "log.lock_wait",
    "log.outbox",
    "values.keys",
    "dir",
    "log.reader",
    "delivery.confirm_on_close",
]
#: The fields of a node's options that are not in the table.
TOPICS_DOC = "The options of topics that are joined without options of their own, the DHT's among them."


@dataclass(frozen=True)
class Word:
    name: str
    text: str
    doc: str


@dataclass(frozen=True)
class Choice:
    """The enumeration of an option's words."""

    name: str
    doc: str
    words: list[Word]

    @property
    def texts(self) -> list[str]:
        return [word.text for word in self.words]


@dataclass(frozen=True)
class Option:
    key: str
    name: str
    kind: str
    #: What the manual calls the kind.
    kind_name: str
    #: As text. The word `default` stands for no value.
    default: str
    #: The default of a count or a size, or that of a time in milliseconds.
    default_number: float | None
    limits: str
    least: float | None
    most: float | None
    choice: Choice | None
    since: str
    doc: str

    @property
    def is_appended(self) -> bool:
        return self.key in APPENDED

    @property
    def rank(self) -> int:
        """Sorts the fields of a structure. It is the same for all options that are not appended."""
        return APPENDED.index(self.key) if self.is_appended else -1

    @property
    def is_switch(self) -> bool:
        """Whether it switches its whole group on and off."""
        return self.name == "enabled"

    @property
    def default_note(self) -> str:
        return "" if self.default == "default" else f" Default: {self.default}."

    @property
    def limits_note(self) -> str:
        return f" Limits: {self.limits}." if self.limits and not self.choice else ""

    @property
    def own_limits_note(self) -> str:
        """Leaves out the limits that an unsigned number or a duration has anyway."""
        return "" if self.least == 0 and self.kind != "size" else self.limits_note

    @property
    def since_note(self) -> str:
        version = tuple(int(part) for part in self.since.split("."))
        return f" Since {self.since}." if version > FIRST_RELEASE else ""

    @property
    def full_doc(self) -> str:
        return self.doc + self.default_note + self.own_limits_note + self.since_note


@dataclass(frozen=True)
class Group:
    """A structure of options."""

    name: str
    #: The field of a topic's options that holds it. Empty for the options of the node and of the topic themselves.
    field: str
    #: `node` or `topic`.
    of: str
    doc: str
    options: list[Option]

    @property
    def settings(self) -> list[Option]:
        settings = [option for option in self.options if not option.is_switch]
        return sorted(settings, key=lambda option: option.rank)

    @property
    def has_switch(self) -> bool:
        return any(option.is_switch for option in self.options)


@dataclass(frozen=True)
class Statistic:
    name: str
    #: `count`, `time` or `part`.
    kind: str
    #: The name of a nested record.
    part: str | None
    #: Its index in the arrays of C.
    place: int | None
    doc: str


@dataclass(frozen=True)
class Record:
    """A structure of statistics."""

    name: str
    doc: str
    fields: list[Statistic]


@dataclass(frozen=True)
class Tables:
    groups: list[Group]
    #: By name. A nested record comes before the one that holds it.
    records: dict[str, Record]
    #: The names of the kinds of errors.
    errors: list[str]

    @property
    def options(self) -> list[Option]:
        return [option for group in self.groups for option in group.options]

    @property
    def node(self) -> Group:
        return next(group for group in self.groups if not group.field and group.of == "node")

    @property
    def topic(self) -> Group:
        return next(group for group in self.groups if not group.field and group.of == "topic")

    @property
    def parts(self) -> list[Group]:
        """The groups within a topic's options."""
        return [group for group in self.groups if group.field]

    def flattened(self, record: Record) -> list[tuple[str, str, Statistic]]:
        """The numbers of a record and of its nested ones, each with its flat name and its path in the engine."""
        found = []
        for field in record.fields:
            if field.part is None:
                found.append((field.name, field.name, field))
                continue
            prefix = field.name.removeprefix("records_")
            for name, path, inner in self.flattened(self.records[field.part]):
                found.append((f"{prefix}_{name}", f"{field.name}.{path}", inner))
        return found


def _option(fields: dict[str, Any]) -> Option:
    if choice := fields["choice"]:
        choice = Choice(choice["name"], choice["doc"], [Word(**word) for word in choice["words"]])
    return Option(**fields | {"choice": choice})


def load() -> Tables:
    tables = json.loads((ROOT / "docs/tables.json").read_bytes())
    groups = [Group(**it | {"options": [_option(option) for option in it["options"]]}) for it in tables["options"]]
    records = [Record(it["name"], it["doc"], [Statistic(**row) for row in it["fields"]]) for it in tables["statistics"]]
    return Tables(groups, {record.name: record for record in records}, [error["name"] for error in tables["errors"]])
