//! The statistics of C, Swift, Kotlin and Python, and those in docs/tables.json.

use dtt_core::{
    DhtHealth, FirstNeighbors, NodeStats, RefusedMessages, RefusedRecords, TopicStats,
    statistics::{Statistic, Statistics, Value},
};

use super::{camel, wrapped};

const C_HEAD: &str = "\
//! The places of statistics in arrays. Made from the table of statistics by `make options`: do not edit.
";

const MOBILE_HEAD: &str = "\
//! What happened, in numbers. Made from the table of statistics by `make options`: do not edit.

// Some of the engine's counts are of the type usize.
#![allow(clippy::unnecessary_cast)]

use super::millis::Millis;
";

const PYTHON_HEAD: &str = "\
\"\"\"What nodes and topics have done, in numbers: frozen snapshots. Times are in seconds. Made from the table of statistics by
`make options`: do not edit.\"\"\"

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import astuple, dataclass
from typing import Any


@dataclass(frozen=True)
class _Refused:
    @property
    def total(self) -> int:
        \"\"\"All of them.\"\"\"
        return sum(astuple(self))
";

const PYTHON_TAIL: &str = "

def topic_stats(found: Mapping[str, Any]) -> TopicStats:
    return TopicStats(**_with(found, records_refused=RefusedRecords, messages_refused=RefusedMessages))


def node_stats(found: Mapping[str, Any]) -> NodeStats:
    return NodeStats(**_with(found, first_neighbors=FirstNeighbors, dht=DhtHealth))


def _with(found: Mapping[str, Any], **groups: Callable[..., object]) -> dict[str, Any]:
    \"\"\"What the engine gave, with a class for each group in it.\"\"\"
    return {**found, **{name: make(**found[name]) for name, make in groups.items()}}
";

/// A statistic outside of its structure.
struct Line {
    name: &'static str,
    doc: &'static str,
    place: Option<usize>,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    Count,
    Time,
    Part(&'static str),
}

fn lines(of: &dyn Statistics) -> Vec<Line> {
    let mut lines = Vec::new();
    of.each(&mut |Statistic { name, doc, place, value, .. }| {
        let kind = match value {
            Value::Count(_) => Kind::Count,
            Value::Time(_) => Kind::Time,
            Value::Part(part) => Kind::Part(part.name()),
            other => panic!("{name}: {other:?} is not known"),
        };
        lines.push(Line { name, doc, place, kind });
    });
    lines
}

/// The lines of a structure and of its parts, each with its name outside of Rust and Python, where parts are taken apart.
fn flat(of: &dyn Statistics) -> Vec<(String, Line)> {
    let mut all = Vec::new();
    of.each(&mut |statistic| {
        let Value::Part(part) = statistic.value else { return };
        let part_of = statistic.name.trim_start_matches("records_");
        all.extend(flat(part).into_iter().map(|(name, line)| (format!("{part_of}_{name}"), line)));
    });
    let own = lines(of).into_iter().filter(|line| !matches!(line.kind, Kind::Part(_)));
    all.extend(own.map(|line| (line.name.to_owned(), line)));
    all
}

pub(crate) fn c() -> String {
    let mut text = C_HEAD.to_owned();
    let topic = "The places of a topic's statistics, for dtt_topic_stats. Times are milliseconds from joining, DTT_NEVER if it has \
                 not happened.";
    text += &places("dtt_topic_stat_t", "DTT_TOPIC_STATS", topic, "dtt_topic_stats", "", &TopicStats::default());
    let node = "The places of a node's statistics, for dtt_node_stats and dtt_topic_dht_health. The latter has those of the DHT \
                alone. Times are milliseconds, DTT_NEVER if it has not happened.";
    let functions = "dtt_node_stats and dtt_topic_dht_health";
    text + &places("dtt_node_stat_t", "DTT_NODE_STATS", node, functions, "node_", &NodeStats::default())
}

/// `own`: what the names of numbers begin with that are in no part.
fn places(kind: &str, count: &str, doc: &str, functions: &str, own: &str, of: &dyn Statistics) -> String {
    let mut all = flat(of);
    all.sort_by_key(|(_, line)| line.place);
    let doc = format!("{doc} Places never change; new ones come at the end.");
    let mut text = format!("\n{}#[derive(Debug, Clone, Copy)]\n#[repr(i32)]\npub enum {kind} {{\n", comment("", &doc));
    for (place, (name, line)) in all.iter().enumerate() {
        assert_eq!(line.place, Some(place), "{name}: this is the next free place in the table of statistics");
        let own = if name == line.name { own } else { "" };
        let unit = if matches!(line.kind, Kind::Time) { "_ms" } else { "" };
        let name = format!("DTT_STAT_{own}{name}{unit}").to_uppercase();
        text += &format!("{}    {name} = {place},\n", comment("    ", &line.doc.replace('`', "")));
    }
    text += &format!("}}\n\n/// How many places this header knows for {functions}.\n");
    text + &format!("pub const {count}: usize = {};\n", all.len())
}

pub(crate) fn mobile() -> String {
    let mut text = MOBILE_HEAD.to_owned();
    for of in [&DhtHealth::default() as &dyn Statistics, &FirstNeighbors::default(), &NodeStats::default()] {
        let fields = lines(of).into_iter().map(|line| (line.name.to_owned(), line.name.to_owned(), line));
        text += &record(of, fields.collect());
    }
    let topic = TopicStats::default();
    let mut fields = Vec::new();
    topic.each(&mut |statistic| match statistic.value {
        Value::Part(part) => fields.extend(lines(part).into_iter().map(|line| {
            let path = format!("{}.{}", statistic.name, line.name);
            (path.replace('.', "_").trim_start_matches("records_").to_owned(), path, line)
        })),
        _ => {
            let line = lines(&topic).into_iter().find(|line| line.name == statistic.name).unwrap();
            fields.push((statistic.name.to_owned(), statistic.name.to_owned(), line));
        }
    });
    text + &record(&topic, fields)
}

/// `fields`: each with the path by which the engine has it.
fn record(of: &dyn Statistics, fields: Vec<(String, String, Line)>) -> String {
    let name = of.name();
    let doc: String = paragraphs(of, |name| {
        let flat = name.replace("records_refused.", "refused_").replace('.', "_");
        format!("`{}`", camel(&flat))
    })
    .iter()
    .map(|line| format!("/// {line}").trim_end().to_owned() + "\n")
    .collect();
    let mut text = format!("\n{doc}#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]\npub struct {name} {{\n");
    let mut made = String::new();
    for (field, path, line) in &fields {
        let (kind, value) = match line.kind {
            Kind::Count => ("u64", format!("stats.{path} as u64")),
            Kind::Time => ("Option<Millis>", format!("stats.{path}.map(Millis::from)")),
            Kind::Part(part) => (part, format!("stats.{path}.into()")),
        };
        let about = super::mobile::with_their_names(line.doc);
        // A program that makes one need not know those that are new.
        let default = match line.kind {
            Kind::Count => "    #[uniffi(default = 0)]\n",
            Kind::Time => "    #[uniffi(default = None)]\n",
            Kind::Part(_) => "",
        };
        text += &format!("{}{default}    pub {field}: {kind},\n", comment("    ", &about));
        made += &format!("            {field}: {value},\n");
    }
    text +=
        &format!("}}\n\nimpl From<dtt_core::{name}> for {name} {{\n    fn from(stats: dtt_core::{name}) -> Self {{\n");
    text + &format!("        Self {{\n{made}        }}\n    }}\n}}\n")
}

pub(crate) fn python() -> String {
    let mut text = PYTHON_HEAD.to_owned();
    for of in [
        &RefusedRecords::default() as &dyn Statistics,
        &RefusedMessages::default(),
        &TopicStats::default(),
        &DhtHealth::default(),
        &FirstNeighbors::default(),
        &NodeStats::default(),
    ] {
        let base = if of.name().starts_with("Refused") { "(_Refused)" } else { "" };
        let doc = paragraphs(of, |name| format!("``{name}``"));
        let doc: String = doc.iter().map(|line| format!("    {line}").trim_end().to_owned() + "\n").collect();
        let end = if doc.trim_end().contains('\n') { "\n    " } else { "" };
        let doc = format!("    \"\"\"{}{end}\"\"\"\n", doc.trim());
        text += &format!("\n\n@dataclass(frozen=True)\nclass {}{base}:\n{doc}\n", of.name());
        for Line { name, doc, kind, .. } in lines(of) {
            text += &match kind {
                Kind::Count => format!("    {name}: int = 0\n"),
                Kind::Time => format!("    {name}: float | None = None\n"),
                Kind::Part(part) => format!("    {name}: {part} = {part}()\n"),
            };
            text += &format!("    \"\"\"{}\"\"\"\n", wrapped(&doc.trim().replace('`', "``"), 110).join("\n    "));
        }
    }
    text + PYTHON_TAIL
}

/// A structure as a part of docs/tables.json.
pub(crate) fn json(of: &dyn Statistics) -> serde_json::Value {
    let fields = lines(of).into_iter().map(|line| {
        let (kind, part) = match line.kind {
            Kind::Count => ("count", None),
            Kind::Time => ("time", None),
            Kind::Part(part) => ("part", Some(part)),
        };
        serde_json::json!({"name": line.name, "kind": kind, "part": part, "place": line.place, "doc": line.doc.trim()})
    });
    serde_json::json!({"name": of.name(), "doc": of.doc().trim(), "fields": fields.collect::<Vec<_>>()})
}

/// A structure's documentation, line by line, with the names in it as a language has them.
fn paragraphs(of: &dyn Statistics, shown: impl Fn(&str) -> String) -> Vec<String> {
    let part = |(place, part): (usize, &str)| if place % 2 == 1 { shown(part) } else { part.to_owned() };
    let line =
        |line: &str| line.trim_end().trim_start_matches(' ').split('`').enumerate().map(part).collect::<String>();
    // What continues an entry of a list is indented.
    let indented = |text: &str| if text.starts_with("   ") { "  " } else { "" };
    of.doc().trim_end().lines().map(|text| indented(text).to_owned() + &line(text)).collect()
}

fn comment(indent: &str, doc: &str) -> String {
    wrapped(doc, 110).iter().map(|line| format!("{indent}/// {line}\n")).collect()
}
