"""The dataclasses of Python's options and statistics."""

from model import TOPICS_DOC, Group, Option, Record, Tables
from text import comment, doc_lines, pascal, wrapped

OPTIONS_HEAD = '''\
"""The options: frozen dataclasses, checked when they are made. Made from the table of options by \
`make options`: do not edit."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from os import PathLike
from typing import Literal, TypedDict

from dtt._checks import Duration, NodeBase, Options, TopicBase
from dtt._dtt import SecretKey
'''
MERGE = '''\


@dataclass(frozen=True, kw_only=True)
class MergeConfig(Options):
    """Both ways in which a split swarm finds itself again; None switches one off."""

'''
STATISTICS_HEAD = '''\
"""What nodes and topics have done, in numbers: frozen snapshots. Times are in seconds. Made from the table of statistics by
`make options`: do not edit."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import astuple, dataclass
from typing import Any


@dataclass(frozen=True)
class _Refused:
    @property
    def total(self) -> int:
        """All of them."""
        return sum(astuple(self))
'''
STATISTICS_TAIL = '''\


def topic_stats(found: Mapping[str, Any]) -> TopicStats:
    return TopicStats(**_with(found, records_refused=RefusedRecords, messages_refused=RefusedMessages))


def node_stats(found: Mapping[str, Any]) -> NodeStats:
    return NodeStats(**_with(found, first_neighbors=FirstNeighbors, dht=DhtHealth))


def _with(found: Mapping[str, Any], **groups: Callable[..., object]) -> dict[str, Any]:
    """What the engine gave, with a class for each group in it."""
    return {**found, **{name: make(**found[name]) for name, make in groups.items()}}
'''
RELAYS = """
#: Which relay servers are used: iroh's public ones, none, or a list of URLs.
Relays = Literal["default", "disabled"] | Sequence[str]
"""
KEYWORDS_HEAD = '''

class NodeOptions(TypedDict, total=False):
    """The fields of :class:`NodeConfig`, as keyword arguments."""

    secret_key: SecretKey | bytes | None
'''

#: The annotation and the default of each kind of option that has no value by default.
OPTIONAL_KINDS = {
    "address": ("str | None", "None"),
    "filters": ("Sequence[str]", "()"),
    "hosts": ("Sequence[str] | None", "None"),
    "ids": ("Sequence[str]", "()"),
    "name": ("str | None", "None"),
    "path": ("str | PathLike[str] | None", "None"),
    "port": ("int | None", "None"),
    "proxy": ("str | None", "None"),
    "sockets": ("Sequence[str]", "()"),
}


def files(tables: Tables) -> dict[str, str]:
    statistics = "".join(map(statistics_class, tables.records.values()))
    return {
        "python/dtt/_options.py": options(tables),
        "python/dtt/_stats.py": STATISTICS_HEAD + statistics + STATISTICS_TAIL,
    }


def options(tables: Tables) -> str:
    text = OPTIONS_HEAD + "".join(map(alias, tables.options))
    for part in tables.parts:
        text += "\n\n@dataclass(frozen=True, kw_only=True)\n" + class_head(part, f'Options, prefix="{part.field}."')
        text += "".join(map(option_field, part.settings))
    text += MERGE + "".join(group_field(part) for part in tables.parts if is_merge(part))
    return text + topic_class(tables) + node_class(tables.node) + keywords(tables.node)


def is_merge(part: Group) -> bool:
    """Python has both merges in a group of their own, as Rust has."""
    return part.field.endswith("_merge")


def topic_class(tables: Tables) -> str:
    parts = [part for part in tables.parts if not is_merge(part)]
    text = "\n\n@dataclass(frozen=True, kw_only=True)\n" + class_head(tables.topic, "TopicBase")
    text += "".join(map(option_field, tables.topic.settings))
    text += "".join(map(group_field, parts))
    return text + field("merge", "MergeConfig", "MergeConfig()", "How a split swarm finds itself again.")


def node_class(node: Group) -> str:
    key_doc = (
        "The node's secret key, which makes its id: a :class:`SecretKey` or its 32 bytes. "
        "None stands for the one in `dir`, or else for a new one."
    )
    text = "\n\n@dataclass(frozen=True, kw_only=True, repr=False)\n" + class_head(node, "NodeBase")
    text += field("secret_key", "SecretKey | bytes | None", "None", key_doc)
    text += "".join(map(option_field, node.settings))
    return text + field("topics", "TopicConfig", "field(default_factory=TopicConfig)", TOPICS_DOC)


def keywords(node: Group) -> str:
    fields = "".join(f"    {option.name}: {typed(option)[0]}\n" for option in node.settings)
    return KEYWORDS_HEAD + fields + "    topics: TopicConfig\n"


def alias(option: Option) -> str:
    """The type of an option that takes words."""
    if option.choice:
        words = ", ".join(f'"{word}"' for word in option.choice.texts)
        return f"\n{comment('#:', option.doc)}{pascal(option.name)} = Literal[{words}]\n"
    return RELAYS if option.kind == "relays" else ""


def typed(option: Option) -> tuple[str, str]:
    """The annotation of an option, and its default."""
    if option.name == "close_timeout":
        # A given value also limits the wait for an acknowledgment, and a dataclass cannot tell it from an equal default.
        return "Duration | None", "None"
    match option.kind, option.default_number:
        case "flag", _:
            return "bool", option.default.title()
        case (("count" | "size"), int(number)):
            return "int", str(number)
        case "time", float(milliseconds):
            return "Duration", str(milliseconds / 1000)
        case (("choice" | "relays"), _):
            return pascal(option.name), f'"{option.default}"'
    return OPTIONAL_KINDS[option.kind]


def class_head(group: Group, bases: str) -> str:
    return f"class {group.name}({bases}):\n{docstring(group.doc)}\n"


def group_field(part: Group) -> str:
    if part.has_switch:
        return field(part.field, f"{part.name} | None", f"{part.name}()", f"{part.doc} None switches it off.")
    return field(part.field, part.name, f"{part.name}()", part.doc)


def option_field(option: Option) -> str:
    return field(option.name, *typed(option), option.doc + option.own_limits_note + option.since_note)


def field(name: str, annotation: str, default: str, doc: str) -> str:
    return f"    {name}: {annotation} = {default}\n{docstring(doc)}"


def docstring(doc: str) -> str:
    restructured = doc.replace("`", "``").replace(":class:``SecretKey``", ":class:`SecretKey`")
    return '    """' + "\n    ".join(wrapped(restructured)) + '"""\n'


def statistics_class(record: Record) -> str:
    base = "(_Refused)" if record.name.startswith("Refused") else ""
    lines = doc_lines(record, lambda name: f"``{name}``")
    doc = "\n".join(f"    {line}".rstrip() for line in lines).strip()
    end = "\n    " if len(lines) > 1 else ""
    text = f'\n\n@dataclass(frozen=True)\nclass {record.name}{base}:\n    """{doc}{end}"""\n\n'
    for statistic in record.fields:
        if statistic.part:
            text += field(statistic.name, statistic.part, f"{statistic.part}()", statistic.doc)
        elif statistic.kind == "time":
            text += field(statistic.name, "float | None", "None", statistic.doc)
        else:
            text += field(statistic.name, "int", "0", statistic.doc)
    return text
