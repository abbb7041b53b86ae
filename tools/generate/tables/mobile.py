"""The records and enumerations in dtt-ffi/src/mobile, which UniFFI turns into those of Swift and Kotlin."""

from typing import NamedTuple

from model import TOPICS_DOC, Choice, Group, Option, Record, Statistic, Tables, Word
from text import camel, comment, doc_lines, with_code, wrapped

OPTIONS_HEAD = """\
//! The options of nodes and topics. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::{AddressHints, AddressLookups, ProtocolVersion},
    config::{Record, Relays, get, get_group, set, set_group},
    groups::{
        GROUPS,
    },
    key::RawSecretKey,
    millis::Millis,
};
"""
GROUPS_HEAD = """\
//! The groups of a topic's options. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::SlowMembers,
    config::{Record, get, set},
    millis::Millis,
};
"""
CHOICES_HEAD = """\
//! The words that options take. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::config::Value;
"""
STATISTICS_HEAD = """\
//! What happened, in numbers. Made from the table of statistics by `make options`: do not edit.

// Some of the engine's counts are of the type usize.
#![allow(clippy::unnecessary_cast)]

use super::millis::Millis;
"""

#: The types of the kinds of options.
KINDS = {
    "address": "String",
    "count": "u32",
    "filters": "Vec<String>",
    "flag": "bool",
    "hosts": "Vec<String>",
    "ids": "Vec<String>",
    "name": "String",
    "path": "String",
    "port": "u16",
    "proxy": "String",
    "relays": "Relays",
    "size": "u32",
    "sockets": "Vec<String>",
    "time": "Millis",
}
#: As in rustfmt.toml.
MAX_WIDTH = 120


class Field(NamedTuple):
    name: str
    kind: str
    doc: str


def files(tables: Tables) -> dict[str, str]:
    choices = "".join(enumeration(option.choice) for option in tables.options if option.choice)
    return {
        "dtt-ffi/src/mobile/choices.rs": CHOICES_HEAD + choices,
        "dtt-ffi/src/mobile/groups.rs": GROUPS_HEAD + "".join(options_record(part, [], []) for part in tables.parts),
        "dtt-ffi/src/mobile/options.rs": options(tables),
        "dtt-ffi/src/mobile/stats.rs": statistics(tables),
    }


def with_camel_case(doc: str) -> str:
    return with_code(doc, lambda code: f"`{camel(code)}`")


def enumeration_name(choice: Choice) -> str:
    """`Protocol` is a keyword of Swift."""
    return "ProtocolVersion" if choice.name == "Protocol" else choice.name


def case_name(word: Word) -> str:
    """`default` is a keyword of Swift."""
    return "Public" if word.name == "Default" else word.name


def enumeration(choice: Choice) -> str:
    name = enumeration_name(choice)
    cases = to_text = from_text = ""
    for word in choice.words:
        cases += comment("    ///", word.doc) + f"    {case_name(word)},\n"
        to_text += f'            Self::{case_name(word)} => "{word.text}",\n'
        from_text += f'            "{word.text}" => Some(Self::{case_name(word)}),\n'
    return f"""
{comment("///", choice.doc)}#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
pub enum {name} {{
{cases}}}

impl Value for {name} {{
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {{
        let word = match self {{
{to_text}        }};
        options.set(key, word)
    }}

    fn of(text: &str) -> Option<Self> {{
        match text {{
{from_text}            _ => None,
        }}
    }}
}}
"""


def options(tables: Tables) -> str:
    imports = wrapped(", ".join(sorted(part.name for part in tables.parts)), MAX_WIDTH - 9)
    parts = [Field(part.field, part.name, part.doc) for part in tables.parts]
    key = Field(
        "secret_key",
        "RawSecretKey",
        "The node's secret key, which makes its id. Default: the one in `dir`, or else a new one.",
    )
    text = OPTIONS_HEAD.replace("GROUPS", "\n        ".join(imports))
    text += options_record(tables.topic, [], parts)
    return text + options_record(tables.node, [key], [Field("topics", tables.topic.name, TOPICS_DOC)])


def option_field(option: Option) -> Field:
    kind = enumeration_name(option.choice) if option.choice else KINDS[option.kind]
    return Field(option.name, kind, with_camel_case(option.full_doc))


def options_record(group: Group, first: list[Field], nested: list[Field]) -> str:
    """`first` are fields that the table lacks, and `nested` those that hold other groups."""
    released = [option_field(option) for option in group.options if not option.is_appended]
    appended = [option_field(option) for option in group.settings if option.is_appended]
    fields = ""
    for field in first + released + nested + appended:
        fields += comment("    ///", field.doc)
        fields += f"    #[uniffi(default = None)]\n    pub {field.name}: Option<{field.kind}>,\n"
    setters = [f'        set(options, "{option.key}", &self.{option.name})?;\n' for option in group.options]
    setters += [f"        set_group(options, &self.{field.name})?;\n" for field in nested]
    values = [f"{field.name}: None" for field in first]
    values += [f'{option.name}: get(options, "{option.key}")' for option in group.options]
    values += [f"{field.name}: get_group(options)" for field in nested]
    literal = f"        Self {{ {', '.join(values)} }}"
    if len(literal) > MAX_WIDTH:
        literal = "        Self {\n" + "".join(f"            {value},\n" for value in values) + "        }"
    return f"""
{comment("///", group.doc)}#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
pub struct {group.name} {{
{fields}}}

impl Record for {group.name} {{
    fn set_all(&self, options: &mut Options) -> Outcome {{
{"".join(setters)}        Ok(())
    }}

    fn of(options: &Options) -> Self {{
{literal}
    }}
}}
"""


def statistics(tables: Tables) -> str:
    """The records of a node are nested, and that of a topic is flat."""
    text = STATISTICS_HEAD
    for name in ("DhtHealth", "FirstNeighbors", "NodeStats"):
        record = tables.records[name]
        text += statistics_record(record, [(field.name, field.name, field) for field in record.fields])
    topic = tables.records["TopicStats"]
    return text + statistics_record(topic, tables.flattened(topic))


def flat_name(path: str) -> str:
    return camel(path.replace("records_refused.", "refused_").replace(".", "_"))


def statistics_record(record: Record, numbers: list[tuple[str, str, Statistic]]) -> str:
    """Each of `numbers` has its name here, and its path in the engine's record."""
    doc = "".join(f"/// {line}".rstrip() + "\n" for line in doc_lines(record, lambda path: f"`{flat_name(path)}`"))
    fields = values = ""
    for name, path, statistic in numbers:
        fields += comment("    ///", with_camel_case(statistic.doc))
        # With defaults, a program that constructs a record need not know the fields that are new.
        if statistic.part:
            kind, value = statistic.part, f"stats.{path}.into()"
        elif statistic.kind == "time":
            kind, value = "Option<Millis>", f"stats.{path}.map(Millis::from)"
            fields += "    #[uniffi(default = None)]\n"
        else:
            kind, value = "u64", f"stats.{path} as u64"
            fields += "    #[uniffi(default = 0)]\n"
        fields += f"    pub {name}: {kind},\n"
        values += f"            {name}: {value},\n"
    return f"""
{doc}#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct {record.name} {{
{fields}}}

impl From<dtt_core::{record.name}> for {record.name} {{
    fn from(stats: dtt_core::{record.name}) -> Self {{
        Self {{
{values}        }}
    }}
}}
"""
