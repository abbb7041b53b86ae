"""The TypeScript types of options, statistics and errors, for Node.js and the browser."""

import re

from model import Group, Option, Record, Tables
from text import camel, with_code, wrapped

HEAD = "// Made from docs/tables.json by `make options`: do not edit.\n\n"
UNITS = """\
/** A time: milliseconds, or a text with a unit: `250ms`, `1.5s`, `2min`, `12h`, `90d`. */
export type Duration = number | `${number}${'d' | 'h' | 'min' | 's' | 'ms' | 'us' | 'ns'}`;

/** A size: bytes, or a text with a unit: `4KiB`, `1MiB`. */
export type Size = number | `${number}${'KiB' | 'MiB'}`;

"""
#: The types of the kinds of options.
KINDS = {
    "address": "string",
    "count": "number",
    "filters": "readonly string[]",
    "flag": "boolean",
    "hosts": "readonly string[]",
    "ids": "readonly string[]",
    "name": "string",
    "path": "string | URL",
    "port": "number | 'default'",
    "proxy": "string",
    "relays": "'default' | 'disabled' | readonly string[]",
    "size": "Size",
    "sockets": "readonly string[]",
    "time": "Duration",
}
STATISTIC_KINDS = {"count": "number", "time": "number | undefined"}
MAX_WIDTH = 120


def files(tables: Tables) -> dict[str, str]:
    writer = Writer(tables)
    codes = "".join(f"  'DTT_{name}',\n" for name in tables.errors)
    codes = f"/** The codes of all errors of the engine. */\nexport const codes = [\n{codes}] as const;\n"
    return {
        "node/lib/codes.ts": HEAD + codes,
        "node/lib/options.ts": HEAD + UNITS + writer.options(),
        "node/lib/statistics.ts": HEAD + "\n".join(map(writer.statistics, tables.records.values())),
    }


def interface_name(group: Group) -> str:
    return group.name.replace("Config", "Options")


class Writer:
    """Writes interfaces whose comments spell the engine's names in camel case."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        self.names = {group.field for group in tables.groups} | {option.name for option in tables.options}
        self.names |= {field.name for record in tables.records.values() for field in record.fields}

    def translated(self, code: str) -> str:
        return f"`{camel(code) if self.names.issuperset(code.split('.')) else code}`"

    def comment(self, doc: str, indent: str = "") -> str:
        lines: list[str] = []
        for paragraph in re.split(r"\n\s*\n", with_code(doc, self.translated).strip()):
            if lines:
                lines.append("")
            for item in re.split(r"\n\s*(?=- )", paragraph):
                lines += wrapped(item, MAX_WIDTH - len(f"{indent} * "))
        single = f"{indent}/** {lines[0]} */"
        if len(lines) == 1 and len(single) <= MAX_WIDTH:
            return single + "\n"
        return f"{indent}/**\n" + "".join(f"{indent} * {line}".rstrip() + "\n" for line in lines) + f"{indent} */\n"

    def interface(self, doc: str, name: str, fields: list[str]) -> str:
        return f"{self.comment(doc)}export interface {name} {{\n{''.join(fields)}}}\n"

    def option_field(self, option: Option) -> str:
        kind = " | ".join(f"'{word}'" for word in option.choice.texts) if option.choice else KINDS[option.kind]
        doc = option.doc + option.default_note + option.limits_note
        return f"{self.comment(doc, '  ')}  {camel(option.name)}?: {kind};\n"

    def group_field(self, part: Group) -> str:
        doc, kind = part.doc, interface_name(part)
        if part.has_switch:
            doc += " `false` switches it off."
            kind += " | boolean"
        return f"{self.comment(doc, '  ')}  {camel(part.field)}?: {kind};\n"

    def options(self) -> str:
        interfaces = []
        for part in self.tables.parts:
            interfaces.append(self.interface(part.doc, interface_name(part), [*map(self.option_field, part.settings)]))
        fields = [*map(self.option_field, self.tables.topic.options), *map(self.group_field, self.tables.parts)]
        interfaces.append(self.interface("The options of a topic.", "TopicOptions", fields))
        doc = "The options of a node. Its topics have the topic options among them, unless they set their own."
        fields = [*map(self.option_field, self.tables.node.options)]
        interfaces.append(self.interface(doc, "NodeOptions extends TopicOptions", fields))
        return "\n".join(interfaces)

    def statistics(self, record: Record) -> str:
        fields = []
        for field in record.fields:
            doc = field.doc + (" In milliseconds." if field.kind == "time" else "")
            kind = field.part or STATISTIC_KINDS[field.kind]
            fields.append(f"{self.comment(doc, '  ')}  {camel(field.name)}: {kind};\n")
        return self.interface(record.doc, record.name, fields)
